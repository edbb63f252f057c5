//! Hadoop's file system over HTTP (<https://hadoop.apache.org/docs/stable/hadoop-project-dist/hadoop-hdfs/WebHDFS.html>).
//!
//! The name node says which data node takes the content, in JSON or by a redirect. HttpFS names itself.

use bytes::Bytes;
use hyper::{Method, StatusCode, Uri};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use serde_json::Value;

use super::caller::Caller;
use super::location::SERVERS_KEY;
use super::name_nodes::HTTP_PORTS;
use crate::failure::Failure;
use crate::settings::Settings;
use crate::sinks::hadoop::spnego::Spnego;
use crate::sinks::http_client::{HttpClient, HttpResponse, encode_path};

/// Parts of the messages that say that no file can have this name. A data node passes most of them on without their class.
const BAD_NAMES: [&str; 4] = [
    "Invalid path name",
    "The maximum path component name limit",
    "is a reserved name",
    "Pathname too long",
];

/// Parts of the messages that say that a directory takes no files.
const DENIALS: [&str; 4] = ["Permission denied", "Space quota", "is not a directory", "The directory item limit"];

/// Exceptions while a file belongs to a writer, who may have died.
const LEASED: [&str; 2] = ["AlreadyBeingCreatedException", "RecoveryInProgressException"];

/// Exceptions of a name node that is not the active one, or not yet.
const INACTIVE: [&str; 3] = ["StandbyException", "ObserverRetryOnActiveException", "RetriableException"];

/// Each gateway in front of Hadoop may add one.
const REDIRECTS_MAX: usize = 5;

/// Why something was not done, or is not known to be.
#[derive(Debug)]
pub(super) struct FileError {
    pub(super) failure: Failure,
    pub(super) cause: Cause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// There is no such file.
    Missing,
    BadName,
    /// This directory takes no files, but others may.
    Denied,
    /// Something keeps this one file as it is, for now.
    Busy,
    /// Another name node may be the active one.
    Standby,
    /// Any other answer of Hadoop.
    Refused,
    NoResponse,
}

impl From<Failure> for FileError {
    fn from(failure: Failure) -> FileError {
        FileError {
            failure,
            cause: Cause::NoResponse,
        }
    }
}

pub(super) struct WebHdfs {
    /// The first one gets the next request.
    name_nodes: Vec<Endpoint>,
    caller: Caller,
}

struct Endpoint {
    client: HttpClient,
    is_encrypted: bool,
}

impl Endpoint {
    fn origin(&self) -> String {
        format!(
            "{}://{}",
            if self.is_encrypted { "https" } else { "http" },
            self.client.server().host()
        )
    }

    /// The server and the request target for a location that this server has sent.
    fn follow(&self, location: &str) -> Result<(Endpoint, String), Failure> {
        // The name node leaves letters beyond ASCII as they are, and a data node would read their bytes as Latin-1.
        let mut url = utf8_percent_encode(location, CONTROLS).to_string();
        if url.starts_with('/') {
            url.insert_str(0, &self.origin());
        }
        // The query may hold a delegation token.
        let location = location.split('?').next().unwrap_or_default();
        let invalid = || Failure::new(format!("{} redirects to {location:?}, which is not a URL", self.origin()));
        let uri = url.parse::<Uri>().ok().filter(|uri| uri.scheme().is_some()).ok_or_else(invalid)?;
        // With this parameter, HttpFS responds with the location once more and writes nothing.
        let query = uri
            .query()
            .unwrap_or_default()
            .split('&')
            .filter(|pair| !pair.starts_with("noredirect="));
        let target = format!("{}?{}", uri.path(), query.collect::<Vec<_>>().join("&"));
        let endpoint = Endpoint {
            client: self.client.for_address(&url).map_err(Failure::new)?,
            is_encrypted: uri.scheme_str() == Some("https"),
        };
        if self.is_encrypted && !endpoint.is_encrypted && target.split(['?', '&']).any(|pair| pair.starts_with("delegation=")) {
            return Err(Failure::new(format!(
                "{} redirects to {location:?}, which would send the delegation token without TLS",
                self.origin()
            )));
        }
        Ok((endpoint, target))
    }

    /// Sends a request without content. If the delegation token has expired or was cancelled, sends it again without one.
    async fn send_as(&mut self, caller: &mut Caller, method: &Method, target: &str) -> Result<HttpResponse, Failure> {
        loop {
            let path = |has_ticket| format!("{target}{}", caller.query(has_ticket));
            let response = self.client.send_with(method, path, "application/json", Bytes::new()).await?;
            if !(rejects_token(&response) && caller.forget_token()) {
                return Ok(response);
            }
        }
    }

    /// Sends a request to a location that this server has sent, and follows further redirects.
    async fn send_to(&self, location: &str, method: &Method, content: Bytes) -> Result<HttpResponse, Failure> {
        let (mut endpoint, mut target) = self.follow(location)?;
        for _ in 0..REDIRECTS_MAX {
            let response = endpoint
                .client
                .send(method, &target, "application/octet-stream", content.clone())
                .await?;
            match redirect(&response) {
                Some(location) => (endpoint, target) = endpoint.follow(location)?,
                None if is_web_page(&response) => {
                    let reason = format!(
                        "{} responded with a web page, perhaps for authentication: {}",
                        endpoint.origin(),
                        response.summary()
                    );
                    return Err(Failure::new(reason));
                }
                None => return Ok(response),
            }
        }
        Err(Failure::new(format!(
            "{} redirects more than {REDIRECTS_MAX} times",
            endpoint.origin()
        )))
    }
}

/// Only 307 and 308 repeat the request. Others, such as 302 to a login page, would end in a success that wrote nothing.
fn redirect(response: &HttpResponse) -> Option<&str> {
    let repeats = matches!(response.status, StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT);
    response.location.as_deref().filter(|_| repeats)
}

fn is_from_webhdfs(response: &HttpResponse) -> bool {
    let fields = ["\"Location\"", "\"RemoteException\"", "\"boolean\""];
    redirect(response).is_some_and(|location| location.contains("/webhdfs/")) || fields.iter().any(|field| response.mentions(field))
}

/// Depending on its version, Hadoop responds to an invalid token with 401, or with 403 and one of several exceptions.
fn rejects_token(response: &HttpResponse) -> bool {
    let mentions_token = || response.summary().to_ascii_lowercase().contains("token");
    response.status == StatusCode::UNAUTHORIZED || (response.status == StatusCode::FORBIDDEN && mentions_token())
}

/// Some proxies redirect to their login page with 307. Its 200 acknowledges nothing: Hadoop's has JSON or no body.
fn is_web_page(response: &HttpResponse) -> bool {
    let body = response.body.trim_ascii();
    response.status == StatusCode::OK && !body.is_empty() && serde_json::from_slice::<Value>(body).is_err()
}

impl WebHdfs {
    /// `servers` are the URLs of the name nodes or gateways of one file system.
    pub(super) fn read(settings: &mut Settings, servers: &[String]) -> WebHdfs {
        let key = if settings.optional(SERVERS_KEY).is_some() {
            SERVERS_KEY
        } else {
            "hdfs.path"
        };
        if servers.is_empty() {
            settings.refuse(key, "it must name at least one server, such as http://namenode:9870");
        }
        let spnego = Spnego::read(settings, "hdfs.");
        let endpoint = |server: &String| {
            let mut client = HttpClient::of_names(settings, key, std::slice::from_ref(server), HTTP_PORTS[0], 30_000);
            client.is_service = Some(is_from_webhdfs);
            Endpoint {
                client: client.with_spnego(spnego.clone(), settings),
                is_encrypted: server.starts_with("https://"),
            }
        };
        WebHdfs {
            name_nodes: servers.iter().map(endpoint).collect(),
            caller: Caller::read(settings),
        }
    }

    /// Makes an empty file. A data node that wakes up may do that long after the request was given up, so it brings no events and replaces nothing.
    pub(super) async fn create(&mut self, path: &str) -> Result<(), FileError> {
        self.send(&Method::PUT, path, "CREATE&overwrite=false", Bytes::new()).await
    }

    pub(super) async fn append(&mut self, path: &str, content: Bytes) -> Result<(), FileError> {
        self.send(&Method::POST, path, "APPEND", content).await
    }

    /// It includes every append that was acknowledged, but perhaps not one in progress.
    pub(super) async fn length(&mut self, path: &str) -> Result<u64, FileError> {
        let length = self.ask(&Method::GET, path, "GETFILESTATUS").await?["FileStatus"]["length"].as_u64();
        Ok(length.ok_or_else(|| Failure::new(format!("Hadoop reports no length for {path}")))?)
    }

    /// No error if there is no such file.
    pub(super) async fn delete(&mut self, path: &str) -> Result<(), FileError> {
        self.ask(&Method::DELETE, path, "DELETE").await.map(drop)
    }

    /// An error while somebody writes the file, or its blocks are still changed.
    pub(super) async fn truncate(&mut self, path: &str, length: u64) -> Result<(), FileError> {
        self.done(
            &Method::POST,
            path,
            &format!("TRUNCATE&newlength={length}"),
            "is still being truncated",
        )
        .await
    }

    /// An error if there is a file of the new name.
    pub(super) async fn rename(&mut self, path: &str, name: &str) -> Result<(), FileError> {
        let name = encode_path(name);
        self.done(&Method::PUT, path, &format!("RENAME&destination={name}"), "cannot be renamed")
            .await
    }

    async fn done(&mut self, method: &Method, path: &str, operation: &str, otherwise: &str) -> Result<(), FileError> {
        if self.ask(method, path, operation).await?["boolean"] == true {
            return Ok(());
        }
        // The answer has no reason. This tells whether the file is missing.
        self.ask(&Method::GET, path, "GETFILESTATUS").await?;
        Err(FileError {
            failure: Failure::new(format!("{path} {otherwise}")),
            cause: Cause::Busy,
        })
    }

    /// Gives the content to the node that the name node names.
    async fn send(&mut self, method: &Method, path: &str, operation: &str, content: Bytes) -> Result<(), FileError> {
        // Hadoop 2 ignores the parameter, and redirects.
        let response = self.request(method, path, &format!("{operation}&noredirect=true")).await?;
        let json: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let name_node = &self.name_nodes[0];
        let Some(location) = redirect(&response).or(json["Location"].as_str()) else {
            let reason = format!("{} names no data node, but responds {}", name_node.origin(), response.summary());
            self.name_nodes.rotate_left(1);
            return Err(Failure::new(reason).into());
        };
        self.caller.remember_token(location);
        let response = name_node.send_to(location, method, content).await?;
        if response.status.is_success() {
            return Ok(());
        }
        let error = refusal(&response);
        if rejects_token(&response) {
            self.caller.forget_token();
        }
        // A standby may name a data node, which then asks the same standby.
        if error.cause == Cause::Standby {
            self.name_nodes.rotate_left(1);
        }
        Err(error)
    }

    async fn ask(&mut self, method: &Method, path: &str, operation: &str) -> Result<Value, FileError> {
        let mut response = self.request(method, path, operation).await?;
        if let Some(location) = redirect(&response) {
            response = self.name_nodes[0].send_to(location, method, Bytes::new()).await?;
        }
        if response.status != StatusCode::OK {
            return Err(refusal(&response));
        }
        Ok(serde_json::from_slice(&response.body).map_err(Failure::new)?)
    }

    /// Tries each name node once, until the active one responds with 200 or a redirect. That one is then the first.
    async fn request(&mut self, method: &Method, path: &str, operation: &str) -> Result<HttpResponse, FileError> {
        let target = format!("/webhdfs/v1{}?op={operation}", encode_path(path));
        let mut reasons = Vec::new();
        for _ in 0..self.name_nodes.len() {
            let name_node = &mut self.name_nodes[0];
            let reason = match name_node.send_as(&mut self.caller, method, &target).await {
                Ok(response) if response.status == StatusCode::OK || redirect(&response).is_some() => return Ok(response),
                Ok(response) => match refusal(&response) {
                    FileError {
                        cause: Cause::Standby | Cause::NoResponse,
                        failure,
                    } => format!("{}: {failure}", name_node.origin()),
                    error => {
                        // A gateway may refuse what another one allows.
                        self.name_nodes
                            .rotate_left(usize::from(matches!(error.cause, Cause::Refused | Cause::Denied)));
                        return Err(error);
                    }
                },
                Err(failure) => failure.to_string(),
            };
            reasons.push(reason);
            self.name_nodes.rotate_left(1);
        }
        Err(Failure::new(reasons.join("; ")).into())
    }
}

fn refusal(response: &HttpResponse) -> FileError {
    let error: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let field_of = |field: &str| error["RemoteException"][field].as_str();
    let Some(message) = field_of("message").and_then(|message| message.lines().next()) else {
        return Failure::new(format!("Hadoop responded with {}", response.summary())).into();
    };
    let cause = match field_of("exception").unwrap_or_default() {
        "FileNotFoundException" => Cause::Missing,
        class if LEASED.contains(&class) => Cause::Busy,
        class if INACTIVE.contains(&class) || message.contains("is not supported in state standby") => Cause::Standby,
        _ if BAD_NAMES.iter().any(|words| message.contains(words)) => Cause::BadName,
        _ if DENIALS.iter().any(|words| message.contains(words)) => Cause::Denied,
        _ => Cause::Refused,
    };
    let failure = Failure::new(format!("Hadoop responded with {}: {message:.500}", response.status));
    FileError { failure, cause }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::sinks::http_client::Server;

    #[test]
    fn a_delegation_token_does_not_follow_a_redirect_out_of_tls() {
        let name_node = Endpoint {
            client: HttpClient::new(vec![Server::parse("https://localhost", 1).unwrap()], Duration::ZERO, Duration::ZERO),
            is_encrypted: true,
        };
        assert!(name_node.follow("https://localhost/f?op=CREATE&delegation=secret").is_ok());
        assert!(name_node.follow("http://localhost/f?op=CREATE").is_ok());
        let error = name_node
            .follow("http://localhost/f?op=CREATE&delegation=secret")
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("without TLS") && !error.contains("secret"), "{error}");
    }
}
