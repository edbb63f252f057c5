//! Hadoop's file system over HTTP (<https://hadoop.apache.org/docs/stable/hadoop-project-dist/hadoop-hdfs/WebHDFS.html>).
//!
//! The name node says which data node takes the content.

use bytes::Bytes;
use hyper::{Method, StatusCode, Uri};
use serde_json::Value;

use crate::failure::Failure;
use crate::sinks::http_client::{Answer, HttpClient, encode_path};

pub(super) struct WebHdfs {
    name_node: HttpClient,
    user: String,
}

impl WebHdfs {
    pub(super) fn new(name_node: HttpClient, user: &str) -> WebHdfs {
        let user = form_urlencoded::byte_serialize(user.as_bytes()).collect();
        WebHdfs { name_node, user }
    }

    /// Makes a file with this content, whether there was one or not.
    pub(super) async fn create(&mut self, path: &str, content: Bytes) -> Result<(), Failure> {
        self.send(&Method::PUT, path, "CREATE&overwrite=true", content).await
    }

    pub(super) async fn append(&mut self, path: &str, content: Bytes) -> Result<(), Failure> {
        self.send(&Method::POST, path, "APPEND", content).await
    }

    pub(super) async fn length(&mut self, path: &str) -> Result<u64, Failure> {
        let status = self.ask(&Method::GET, path, "GETFILESTATUS").await?;
        status["FileStatus"]["length"]
            .as_u64()
            .ok_or_else(|| Failure::new(format!("the length of {path} is not told")))
    }

    /// An error while the blocks of the file are still changed.
    pub(super) async fn truncate(&mut self, path: &str, length: u64) -> Result<(), Failure> {
        self.done(&Method::POST, path, &format!("TRUNCATE&newlength={length}"), "is still being cut")
            .await
    }

    /// An error if there is a file of the new name.
    pub(super) async fn rename(&mut self, path: &str, name: &str) -> Result<(), Failure> {
        let name = encode_path(name);
        self.done(&Method::PUT, path, &format!("RENAME&destination={name}"), "cannot be renamed")
            .await
    }

    async fn done(&mut self, method: &Method, path: &str, operation: &str, otherwise: &str) -> Result<(), Failure> {
        match self.ask(method, path, operation).await?["boolean"].as_bool() {
            Some(true) => Ok(()),
            _ => Err(Failure::new(format!("{path} {otherwise}"))),
        }
    }

    /// Gives the content to the node that the name node names.
    async fn send(&mut self, method: &Method, path: &str, operation: &str, content: Bytes) -> Result<(), Failure> {
        let answer = self.ask(method, path, &format!("{operation}&noredirect=true")).await?;
        let location = answer["Location"].as_str().unwrap_or_default();
        let uri: Uri = location
            .parse()
            .map_err(|_| Failure::new(format!("the name node answers {answer}, which names no data node")))?;
        let target = uri.path_and_query().map_or("", |target| target.as_str());
        let mut data_node = self.name_node.beside(location).map_err(Failure::new)?;
        let answer = data_node.send(method, target, "application/octet-stream", content).await?;
        if answer.status.is_success() {
            return Ok(());
        }
        Err(refusal(&answer))
    }

    async fn ask(&mut self, method: &Method, path: &str, operation: &str) -> Result<Value, Failure> {
        let target = format!("/webhdfs/v1{}?op={operation}&user.name={}", encode_path(path), self.user);
        let answer = self.name_node.send(method, &target, "application/json", Bytes::new()).await?;
        if answer.status != StatusCode::OK {
            // A name node that only stands by refuses everything. After 5xx the client has left it already.
            if !answer.status.is_server_error() {
                self.name_node.take_next();
            }
            return Err(refusal(&answer));
        }
        Ok(serde_json::from_slice(&answer.body)?)
    }
}

fn refusal(answer: &Answer) -> Failure {
    let error: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    match error["RemoteException"]["message"].as_str() {
        Some(message) => Failure::new(format!(
            "Hadoop answers {}: {}",
            answer.status,
            message.lines().next().unwrap_or_default()
        )),
        None => Failure::new(format!("Hadoop answers {}", answer.summary())),
    }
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
        let (active, _) = serve(|_, _| (200, r#"{"FileStatus":{"length":7}}"#.to_owned())).await;
        let servers = [standby, broken, active].map(|address| Server::parse(&address, 80).unwrap());
        let client = HttpClient::new(servers.into(), Duration::from_secs(60), Duration::from_secs(60));
        let mut hdfs = WebHdfs::new(client, "me");
        for words in ["standby", "broken"] {
            let error = hdfs.length("/a").await.unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
        assert_eq!(hdfs.length("/a").await.unwrap(), 7);
    }
}
