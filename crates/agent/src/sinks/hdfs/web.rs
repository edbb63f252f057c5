//! Hadoop's file system over HTTP (<https://hadoop.apache.org/docs/stable/hadoop-project-dist/hadoop-hdfs/WebHDFS.html>).
//!
//! The name node says which data node takes the content.

use bytes::Bytes;
use hyper::{Method, StatusCode, Uri};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use serde_json::Value;

use crate::failure::Failure;
use crate::sinks::http_client::{Answer, HttpClient, encode_path};

/// Parts of the messages that say that no file can have this name. A data node passes most of them on without their class.
const BAD_NAMES: [&str; 4] = [
    "Invalid path name",
    "The maximum path component name limit",
    "is a reserved name",
    "Pathname too long",
];

/// Exceptions while a file belongs to a writer, who may have died.
const LEASED: [&str; 2] = ["AlreadyBeingCreatedException", "RecoveryInProgressException"];

/// Why something was not done, or is not known to be.
#[derive(Debug)]
pub(super) struct Trouble {
    pub(super) failure: Failure,
    pub(super) cause: Cause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// There is no such file.
    Missing,
    BadName,
    /// Something keeps this one file as it is, for now.
    Busy,
    /// Any other answer of Hadoop.
    Refused,
    NoAnswer,
}

impl From<Failure> for Trouble {
    fn from(failure: Failure) -> Trouble {
        Trouble {
            failure,
            cause: Cause::NoAnswer,
        }
    }
}

pub(super) struct WebHdfs {
    name_node: HttpClient,
    user: String,
}

impl WebHdfs {
    pub(super) fn new(name_node: HttpClient, user: &str) -> WebHdfs {
        let user = form_urlencoded::byte_serialize(user.as_bytes()).collect();
        WebHdfs { name_node, user }
    }

    /// Makes an empty file. A data node that wakes up may do that long after the request was given up, so it brings no events and replaces nothing.
    pub(super) async fn create(&mut self, path: &str) -> Result<(), Trouble> {
        self.send(&Method::PUT, path, "CREATE&overwrite=false", Bytes::new()).await
    }

    pub(super) async fn append(&mut self, path: &str, content: Bytes) -> Result<(), Trouble> {
        self.send(&Method::POST, path, "APPEND", content).await
    }

    /// No error if there is no such file.
    pub(super) async fn delete(&mut self, path: &str) -> Result<(), Trouble> {
        self.ask(&Method::DELETE, path, "DELETE").await.map(drop)
    }

    /// An error while somebody writes the file, or its blocks are still changed.
    pub(super) async fn truncate(&mut self, path: &str, length: u64) -> Result<(), Trouble> {
        self.done(&Method::POST, path, &format!("TRUNCATE&newlength={length}"), "is still being cut")
            .await
    }

    /// An error if there is a file of the new name.
    pub(super) async fn rename(&mut self, path: &str, name: &str) -> Result<(), Trouble> {
        let name = encode_path(name);
        self.done(&Method::PUT, path, &format!("RENAME&destination={name}"), "cannot be renamed")
            .await
    }

    async fn done(&mut self, method: &Method, path: &str, operation: &str, otherwise: &str) -> Result<(), Trouble> {
        if self.ask(method, path, operation).await?["boolean"] == true {
            return Ok(());
        }
        // The answer has no reason. This tells whether the file is missing.
        self.ask(&Method::GET, path, "GETFILESTATUS").await?;
        Err(Trouble {
            failure: Failure::new(format!("{path} {otherwise}")),
            cause: Cause::Busy,
        })
    }

    /// Gives the content to the node that the name node names.
    async fn send(&mut self, method: &Method, path: &str, operation: &str, content: Bytes) -> Result<(), Trouble> {
        let answer = self.ask(method, path, &format!("{operation}&noredirect=true")).await?;
        // The name node leaves letters beyond ASCII as they are, and a data node would read their bytes as Latin-1.
        let location = utf8_percent_encode(answer["Location"].as_str().unwrap_or_default(), CONTROLS).to_string();
        let uri: Uri = location
            .parse()
            .map_err(|_| Failure::new(format!("the name node answers {answer}, which names no data node")))?;
        let target = uri.path_and_query().map_or("", |target| target.as_str());
        let mut data_node = self.name_node.beside(&location).map_err(Failure::new)?;
        let answer = data_node.send(method, target, "application/octet-stream", content).await?;
        if answer.status.is_success() {
            return Ok(());
        }
        Err(refusal(&answer))
    }

    async fn ask(&mut self, method: &Method, path: &str, operation: &str) -> Result<Value, Trouble> {
        let target = format!("/webhdfs/v1{}?op={operation}&user.name={}", encode_path(path), self.user);
        let answer = self.name_node.send(method, &target, "application/json", Bytes::new()).await?;
        if answer.status != StatusCode::OK {
            let trouble = refusal(&answer);
            // A name node that only stands by refuses everything. After 5xx the client has left it already.
            if !answer.status.is_server_error() && matches!(trouble.cause, Cause::Refused | Cause::NoAnswer) {
                self.name_node.take_next();
            }
            return Err(trouble);
        }
        Ok(serde_json::from_slice(&answer.body).map_err(Failure::new)?)
    }
}

fn refusal(answer: &Answer) -> Trouble {
    let error: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    let said = |field: &str| error["RemoteException"][field].as_str();
    let Some(message) = said("message").and_then(|message| message.lines().next()) else {
        return Failure::new(format!("Hadoop answers {}", answer.summary())).into();
    };
    let cause = match said("exception").unwrap_or_default() {
        "FileNotFoundException" => Cause::Missing,
        class if LEASED.contains(&class) => Cause::Busy,
        _ if BAD_NAMES.iter().any(|words| message.contains(words)) => Cause::BadName,
        _ => Cause::Refused,
    };
    let failure = Failure::new(format!("Hadoop answers {}: {message:.500}", answer.status));
    Trouble { failure, cause }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sinks::http_client::Server;
    use crate::sinks::test_server::serve;
    use std::time::Duration;

    #[tokio::test]
    async fn a_name_node_that_refuses_is_left_for_the_next() {
        let (standby, _) = serve(|_, _| (403, "standby".to_owned())).await;
        let (broken, _) = serve(|_, _| (500, "broken".to_owned())).await;
        let (active, _) = serve(|_, _| (200, r#"{"boolean":true}"#.to_owned())).await;
        let servers = [standby, broken, active].map(|address| Server::parse(&address, 80).unwrap());
        let client = HttpClient::new(servers.into(), Duration::from_secs(60), Duration::from_secs(60));
        let mut hdfs = WebHdfs::new(client, "me");
        for words in ["standby", "broken"] {
            let error = hdfs.delete("/a").await.unwrap_err().failure.to_string();
            assert!(error.contains(words), "{error}");
        }
        hdfs.delete("/a").await.unwrap();
    }
}
