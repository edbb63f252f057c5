//! Writes rows through HBase's REST gateway.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dohle_hbase_client::Row;
use futures_util::future::BoxFuture;
use hyper::{Method, StatusCode};
use serde_json::{Value, json};

use super::GATEWAY_KEY;
use super::row::{Form, Rows};
use crate::event::Taken;
use crate::failure::Failure;
use crate::settings::Settings;
use crate::sink::{Delivered, Sink, probe_name};
use crate::sinks::hadoop::spnego::Spnego;
use crate::sinks::http_client::{HttpClient, HttpResponse, encode_path};

struct GatewaySink {
    client: HttpClient,
    path: String,
    rows: Rows,
    batch_size: usize,
}

const GATEWAY_PORT: u16 = 8080;

pub(super) fn make(settings: &mut Settings, table: &str, batch_size: usize) -> Option<Box<dyn Sink>> {
    let mut client = HttpClient::read(settings, GATEWAY_KEY, GATEWAY_PORT, 60_000).with_spnego(Spnego::read(settings, ""), settings);
    client.identity_path = Some("/version/rest");
    client.is_service = Some(|response| response.mentions("JVM") && response.mentions("Jersey"));
    // The gateway has its own settings for reaching HBase.
    for key in ["zookeeperQuorum", "znodeParent", "enableWal", "timeout", "serializer.incrementRow"] {
        settings.optional(key);
    }
    settings.group("async.");
    let rows = Rows::read(settings)?;
    if matches!(rows.form, Form::Simple { .. }) && settings.non_empty("serializer.incrementColumn").is_some() {
        settings.refuse(
            "serializer.incrementColumn",
            "through the gateway, retries would count events twice; remove this key or restGateway",
        );
    }
    let table: String = form_urlencoded::byte_serialize(table.as_bytes()).collect();
    Some(Box::new(GatewaySink {
        client,
        // The gateway wants the name of a row there, and takes the rows from the body.
        path: format!("/{table}/rows"),
        rows,
        batch_size,
    }))
}

/// The event's row in the gateway's format, or why it has none.
fn json_row(rows: &Rows, taken: &Taken) -> Result<Value, String> {
    let mut row = Row::default();
    rows.fill(taken, &mut row)?;
    let cells = row.cells().map(|(qualifier, value)| {
        let column = [rows.family.as_bytes(), b":", qualifier].concat();
        let mut cell = json!({"column": STANDARD.encode(column), "$": STANDARD.encode(value)});
        if let Some(time_ms) = row.time_ms {
            cell["timestamp"] = time_ms.into();
        }
        cell
    });
    Ok(json!({"key": STANDARD.encode(&row.key), "Cell": Vec::from_iter(cells)}))
}

impl Sink for GatewaySink {
    fn time_header(&self) -> Option<&str> {
        self.rows.timestamp_header.as_deref()
    }

    fn probe(&mut self) -> BoxFuture<'_, Result<String, Failure>> {
        Box::pin(async move {
            // Deleting a cell takes the same permission as writing it.
            let path = format!("{}{}/{}:probe", self.path, probe_name(), encode_path(&self.rows.family));
            for mut client in self.client.for_each_server() {
                let response = client.send(&Method::DELETE, &path, "application/json", Bytes::new()).await?;
                if !response.is_api_success() {
                    return Err(Failure::new(format!(
                        "{} responded with {}",
                        client.server().host(),
                        response.summary()
                    )));
                }
            }
            Ok(format!("may write to column family {}", self.rows.family))
        })
    }

    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let mut refused = Vec::new();
            let mut body = b"{\"Row\":[".to_vec();
            for (index, taken) in batch.iter().enumerate() {
                match json_row(&self.rows, taken) {
                    Ok(row) => {
                        body.extend((index > refused.len()).then_some(b','));
                        body.extend_from_slice(row.to_string().as_bytes());
                    }
                    Err(reason) => refused.push((index, reason)),
                }
            }
            body.extend_from_slice(b"]}");
            if refused.len() == batch.len() {
                return Ok(Delivered::except(refused));
            }
            let response = self.client.send(&Method::PUT, &self.path, "application/json", body.into()).await?;
            let failure = || Failure::new(format!("HBase responded with {}", response.summary()));
            match response.status.as_u16() {
                _ if response.is_api_success() => Ok(Delivered::except(refused)),
                400 | 413 if is_about_rows(&response) => Err(Failure::new(response.summary()).rejecting(0..batch.len())),
                // A coprocessor or a firewall may fail for one row.
                403 | 500 => Err(failure().suspecting(0..batch.len())),
                _ => Err(failure()),
            }
        })
    }

    fn batch_size(&self) -> usize {
        self.batch_size
    }
}

/// The gateway maps every `RuntimeException` to 400, its own failures included, and sends the stack trace after the first line. HBase rejects an
/// invalid row with an `IllegalArgumentException`. A 400 that does not begin like the gateway's comes from a proxy.
fn is_about_rows(response: &HttpResponse) -> bool {
    let text = String::from_utf8_lossy(&response.body);
    if response.status == StatusCode::BAD_REQUEST && !text.starts_with("Bad request") {
        return false;
    }
    let class = text.lines().nth(1).and_then(|line| line.split(':').next()).unwrap_or_default();
    !class.ends_with("Exception") || class.ends_with(".IllegalArgumentException")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sinks::hbase::make;
    use crate::sinks::test_server::{Responder, batch, serve};

    #[tokio::test]
    async fn rows_have_the_ids_of_events_as_keys() {
        let responder: Responder = |number, _| {
            if number == 0 {
                (404, "Not found".to_owned())
            } else {
                (200, String::new())
            }
        };
        let (address, asked) = serve(responder).await;
        let pairs = [
            ("restGateway", address.as_str()),
            ("table", "t:a"),
            ("columnFamily", "d"),
            ("serializer.rowPrefix", ""),
            ("idHeader", "id"),
        ];
        let mut settings = Settings::of_pairs("a1.sinks.k1", &pairs);
        let mut sink = make(&mut settings).unwrap();
        assert_eq!(settings.finish(), []);
        let mut events = batch(&["one", "two"]);
        events[0].event.headers.insert("timestamp".to_owned(), "7".to_owned());
        events[1].event.headers.insert("id".to_owned(), String::new());
        assert!(sink.deliver(&events).await.unwrap_err().to_string().contains("404"));
        assert_eq!(sink.deliver(&events).await.unwrap(), Delivered::all());
        let (line, body) = asked.lock()[1].clone();
        assert_eq!(line, "PUT /t%3Aa/rows");
        let rows: Value = serde_json::from_str(&body).unwrap();
        let expected = json!({"Row": [
            {"key": "ZXZlbnRzLTAtMA==", "Cell": [{"column": "ZDpwQ29s", "$": "b25l"}]},
            {"key": "ZXZlbnRzLTAtMQ==", "Cell": [{"column": "ZDpwQ29s", "$": "dHdv"}]},
        ]});
        assert_eq!(rows, expected);
    }

    #[tokio::test]
    async fn only_invalid_rows_are_refused() {
        let responder: Responder = |number, body| match number {
            0 => (
                400,
                "Bad request\r\njava.util.concurrent.RejectedExecutionException: shut down".to_owned(),
            ),
            1 => (400, "<html>The plain HTTP request was sent to HTTPS port".to_owned()),
            // "bad" in base64.
            _ if body.contains("YmFk") => (400, "Bad request\r\njava.lang.IllegalArgumentException: too large".to_owned()),
            _ => (200, String::new()),
        };
        let (address, _) = serve(responder).await;
        let pairs = [("restGateway", address.as_str()), ("table", "t"), ("columnFamily", "d")];
        let mut sink = make(&mut Settings::of_pairs("a1.sinks.k1", &pairs)).unwrap();
        let events = batch(&["one", "bad"]);
        for words in ["shut down", "HTTPS port"] {
            assert!(sink.deliver(&events).await.unwrap_err().to_string().contains(words));
        }
        let refused = crate::delivery::deliver_to(&mut *sink, &events).await.unwrap().refused;
        assert!(matches!(&refused[..], [(1, reason)] if reason.contains("too large")), "{refused:?}");
    }

    #[test]
    fn cell_time_comes_from_a_header_only_on_request() {
        let pairs = [("columnFamily", "d"), ("serializer.timestampHeader", "at")];
        let rows = Rows::read(&mut Settings::of_pairs("a1.sinks.k1", &pairs)).unwrap();
        let mut taken = batch(&["one"]).remove(0);
        assert!(json_row(&rows, &taken).unwrap()["Cell"][0].get("timestamp").is_none());
        taken.event.headers.insert("at".to_owned(), "7".to_owned());
        assert_eq!(json_row(&rows, &taken).unwrap()["Cell"][0]["timestamp"], 7);
        taken.event.headers.insert("at".to_owned(), "-5".to_owned());
        assert!(json_row(&rows, &taken).unwrap_err().contains("milliseconds"));
    }

    #[test]
    fn each_mistake_is_reported_once() {
        let pairs = [
            ("restGateway", "ftp://h"),
            ("table", "my table"),
            ("columnFamily", "d"),
            ("serializer", "org.example.Mine"),
        ];
        let mut settings = Settings::of_pairs("a1.sinks.k1", &pairs);
        make(&mut settings);
        let problems: Vec<String> = settings.finish().iter().map(ToString::to_string).collect();
        assert_eq!(problems.len(), 3, "{problems:?}");
        assert!(problems[2].contains("serializer=json"), "{problems:?}");
    }
}
