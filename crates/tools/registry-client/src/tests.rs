//! The client against scripted HTTP servers.

use std::sync::Arc;

use bytes::Bytes;
use dohle_client::{ConsumerRecord, Properties};
use dohle_protocol::batch::TimestampType;
use dohle_schema::framing::SchemaId;
use dohle_schema::{JsonStyle, SchemaType};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use crate::{DecodeError, Decoder, Part, RegistryClient, RegistrySettings, SchemaSource, Selector, SubjectName, path_segment};

type Requests = Arc<Mutex<Vec<String>>>;

/// `respond` gets the method and the target.
async fn serve(respond: impl Fn(&str) -> (u16, Value) + Send + 'static) -> (String, Requests) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let requests = Requests::default();
    let received = requests.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut stream, mut head) = (BufReader::new(stream), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
            let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
            stream.read_exact(&mut body).await.unwrap();
            let (status, body) = respond(head.split(" HTTP/").next().unwrap());
            received.lock().push(head);
            let body = body.to_string();
            let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    (url, requests)
}

fn settings(pairs: &[(&str, &str)]) -> Result<RegistrySettings, String> {
    let mut kafka = Properties::default();
    kafka.set("sasl.jaas.config", "PlainLoginModule required username=sasl password=pw;");
    let mut setting = |key: &str| pairs.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned());
    RegistrySettings::read(&mut setting, &kafka).map_err(|error| error.to_string())
}

fn client(url: &str) -> RegistryClient {
    settings(&[("schema.registry.url", url)]).unwrap().client().unwrap()
}

fn error(code: u16) -> (u16, Value) {
    (code / 100, json!({"error_code": code, "message": "no\u{1b}[2J"}))
}

fn record(value: &'static [u8]) -> ConsumerRecord {
    ConsumerRecord {
        topic: "t".into(),
        partition: 0,
        offset: 0,
        leader_epoch: 0,
        timestamp_ms: 0,
        timestamp_type: TimestampType::CreateTime,
        key: None,
        value: Some(Bytes::from_static(value)),
        headers: Vec::new(),
    }
}

#[tokio::test]
async fn a_failing_server_is_left_for_the_next_and_a_refusal_is_final() {
    let (failing, failed) = serve(|_| error(50001)).await;
    let (working, _) = serve(|request| {
        if request == "GET /sr/subjects" {
            (200, json!(["a"]))
        } else {
            error(40401)
        }
    })
    .await;
    let client = client(&format!("{failing},{working}/sr/"));
    assert_eq!(client.request("GET", "/subjects", None).await.unwrap(), json!(["a"]));
    let refused = client.request("GET", "/subjects/b", None).await.unwrap_err();
    assert_eq!(
        (refused.status(), refused.code(), refused.is_transient()),
        (Some(404), Some(40401), false)
    );
    assert_eq!(refused.to_string(), "no\\u{1b}[2J (schema registry error 40401)");
    assert_eq!(failed.lock().len(), 1);
    assert!(client.request("GET", "@host/", None).await.unwrap_err().is_invalid_request());
}

#[tokio::test]
async fn a_silent_server_times_out() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://me:secret@{}", listener.local_addr().unwrap());
    let pairs = [
        ("schema.registry.url", &*url),
        ("http.connect.timeout.ms", "20"),
        ("http.read.timeout.ms", "1"),
    ];
    let client = settings(&pairs).unwrap().client().unwrap();
    let error = client.request("GET", "/subjects", None).await.unwrap_err();
    assert!(error.is_transient() && !format!("{error} {client:?}").contains("secret"), "{error}");
}

#[tokio::test]
async fn credentials_come_from_each_source() {
    let (url, requests) = serve(|_| (200, json!([]))).await;
    let with_user = url.replace("://", "://url:pw@");
    for (pair, expected) in [
        (("basic.auth.credentials.source", "URL"), "Basic dXJsOnB3"),
        (("schema.registry.basic.auth.user.info", "me:pw"), "Basic bWU6cHc="),
        (("basic.auth.credentials.source", "SASL_INHERIT"), "Basic c2FzbDpwdw=="),
        (("bearer.auth.token", "abc"), "Bearer abc"),
    ] {
        let client = settings(&[("schema.registry.url", &with_user), pair]).unwrap().client().unwrap();
        client.request("GET", "/subjects", None).await.unwrap();
        let head = requests.lock().pop().unwrap();
        assert!(
            head.contains(&format!("authorization: {expected}\r\n")) && !head.contains('@'),
            "{head}"
        );
    }
}

#[tokio::test]
async fn a_token_is_fetched_from_its_issuer() {
    let (issuer, _) = serve(|_| (200, json!({"access_token": "issued", "expires_in": 3600}))).await;
    let (url, requests) = serve(|_| (200, json!([]))).await;
    let settings = settings(&[
        ("schema.registry.url", &url),
        ("bearer.auth.issuer.endpoint.url", &issuer),
        ("bearer.auth.client.id", "me"),
        ("bearer.auth.client.secret", "pw"),
        ("bearer.auth.logical.cluster", "tenant"),
    ]);
    settings.unwrap().client().unwrap().request("GET", "/subjects", None).await.unwrap();
    let head = requests.lock().pop().unwrap();
    assert!(
        head.contains("Bearer issued\r\n") && head.contains("target-sr-cluster: tenant\r\n"),
        "{head}"
    );
}

#[tokio::test]
async fn a_header_may_have_text_outside_ascii() {
    let (url, requests) = serve(|_| (200, json!([]))).await;
    let settings = settings(&[
        ("schema.registry.url", &url),
        ("bearer.auth.token", "clé"),
        ("bearer.auth.logical.cluster", "Zürich"),
    ]);
    settings.unwrap().client().unwrap().request("GET", "/subjects", None).await.unwrap();
    let head = requests.lock().pop().unwrap();
    assert!(
        head.contains("Bearer clé\r\n") && head.contains("target-sr-cluster: Zürich\r\n"),
        "{head}"
    );
}

#[test]
fn wrong_settings_are_named() {
    for (key, value) in [
        ("basic.auth.credentials.source", "CUSTOM"),
        ("basic.auth.user.info", "me"),
        ("bearer.auth.credentials.source", "SASL_OAUTHBEARER_INHERIT"),
        ("http.read.timeout.ms", "0"),
        ("schema.registry.ssl.keystore.type", "DER"),
        ("schema.registry.url", "ftp://a"),
    ] {
        let error = settings(&[(key, value)]).unwrap_err();
        assert!(error.contains(key), "{error}");
    }
    assert!(settings(&[("basic.auth.user.info", "a:b"), ("bearer.auth.token", "c")]).is_err());
    assert_eq!([":.a:b/c d", ".."].map(path_segment), ["%3A.a%3Ab%2Fc%20d", "%2E%2E"]);
}

#[tokio::test]
async fn a_cached_schema_is_served_only_to_the_user_who_read_it() {
    let (url, requests) = serve(|_| (200, json!({"schema": "\"int\""}))).await;
    let client = client(&url);
    for user in [Some("Bearer a"), Some("Bearer b"), None, Some("Bearer a"), None] {
        client.with_authorization(user).schema(SchemaId::Id(1)).await.unwrap();
    }
    let requests = requests.lock();
    let users = requests
        .iter()
        .map(|head| head.lines().find_map(|line| line.strip_prefix("authorization: ")));
    assert_eq!(users.collect::<Vec<_>>(), [Some("Bearer a"), Some("Bearer b"), None]);
}

#[tokio::test]
async fn references_are_fetched_once_and_in_their_context() {
    let (url, requests) = serve(|request| {
        let record = |name: &str, uses: &[&str]| {
            let fields: Vec<_> = uses.iter().map(|name| json!({"name": name, "type": name})).collect();
            let references: Vec<_> = uses
                .iter()
                .map(|name| json!({"name": name, "subject": name, "version": 1}))
                .collect();
            let schema = json!({"type": "record", "name": name, "fields": fields});
            (200, json!({"schema": schema.to_string(), "references": references}))
        };
        match request {
            "GET /schemas/ids/1?subject=%3A.c%3As" => record("A", &["B", "C"]),
            "GET /subjects/%3A.c%3AB/versions/1?deleted=true" => record("B", &["C"]),
            "GET /subjects/%3A.c%3AC/versions/1?deleted=true" => record("C", &[]),
            _ => error(40401),
        }
    })
    .await;
    let schema = client(&url).schema_in(SchemaId::Id(1), ":.c:s").await.unwrap();
    assert_eq!(schema.decode(&[], JsonStyle::Avro).unwrap(), r#"{"B":{"C":{}},"C":{}}"#);
    assert_eq!(requests.lock().len(), 3);
}

#[tokio::test]
async fn only_the_registrys_own_word_makes_a_record_undecodable() {
    let (url, _) = serve(|request| match request.split('?').next().unwrap() {
        "GET /schemas/ids/1" => (200, json!({"schema": "\"string\""})),
        "GET /schemas/ids/2" => error(40403),
        "GET /schemas/ids/3" => (404, json!("a gateway's page")),
        "GET /schemas/ids/4" => error(if request.contains("?subject") { 40301 } else { 40403 }),
        "GET /schemas/ids/5" => (200, json!({"status": "another service"})),
        _ => error(50001),
    })
    .await;
    let mut decoder = Decoder::new(client(&url), JsonStyle::Avro);
    let decoded = decoder.decode(&record(b"\0\0\0\0\x01\x02a"), Part::Value).await.unwrap().unwrap();
    assert_eq!((decoded.id, &*decoded.json), (SchemaId::Id(1), "\"a\""));
    assert_eq!(decoder.decode(&record(b""), Part::Key).await, Ok(None));
    for bad in [&b"text"[..], b"", b"\0\0\0\0\x01\x08a", b"\0\0\0\0\x02"] {
        let decoded = decoder.decode(&record(bad), Part::Value).await;
        assert!(matches!(decoded, Err(DecodeError::Record(_))), "{bad:?}: {decoded:?}");
    }
    for good in [b"\0\0\0\0\x03", b"\0\0\0\0\x04", b"\0\0\0\0\x05", b"\0\0\0\0\x06"] {
        let decoded = decoder.decode(&record(good), Part::Value).await;
        assert!(matches!(decoded, Err(DecodeError::Registry(_))), "{good:?}: {decoded:?}");
    }
}

#[tokio::test]
async fn a_schema_is_registered_only_if_the_subject_lacks_it() {
    let is_registered = Mutex::new(false);
    let (url, requests) = serve(move |request| match request {
        "POST /subjects/t-n.R" if *is_registered.lock() => (200, json!({"id": 7, "version": 2})),
        "POST /subjects/t-n.R/versions" => {
            *is_registered.lock() = true;
            (200, json!({"id": 7}))
        }
        _ => error(40401),
    })
    .await;
    let client = client(&url);
    let source = SchemaSource {
        kind: SchemaType::Avro,
        text: r#"{"type":"record","name":"n.R","fields":[{"name":"a","type":"int"}]}"#.to_owned(),
        references: Vec::new(),
    };
    let resolve = async |register| {
        let (source, normalize) = (source.clone(), false);
        let selector = Selector::Text {
            source,
            register,
            normalize,
        };
        client
            .resolve("t", Part::Value, SubjectName::strategy("TOPIC_RECORD_NAME").unwrap(), selector)
            .await
    };
    assert_eq!(resolve(false).await.unwrap_err().code(), Some(40401));
    for _ in 0..2 {
        let registered = resolve(true).await.unwrap();
        assert_eq!((&*registered.subject, registered.version), ("t-n.R", 2));
        assert_eq!(registered.encode(r#"{"a":1}"#, JsonStyle::Avro, None).unwrap(), [0, 0, 0, 0, 7, 2]);
    }
    assert_eq!(requests.lock().iter().filter(|head| head.contains("/versions")).count(), 1);
    let nameless = client.resolve("t", Part::Value, SubjectName::Record, Selector::Latest).await;
    assert!(nameless.unwrap_err().is_invalid_request());
}

#[tokio::test]
async fn references_lie_in_the_context_where_the_id_was_found() {
    let symbol = |name: &str| json!({"schema": json!({"type": "enum", "name": "E", "symbols": [name]}).to_string()});
    let (url, _) = serve(move |request| match request {
        "GET /schemas/ids/1?subject=t-value" => {
            let references = json!([{"name": "E", "subject": "e", "version": 1}]);
            (200, json!({"schema": "\"E\"", "references": references, "subject": ":.c:t-value"}))
        }
        "GET /subjects/%3A.c%3Ae/versions/1?deleted=true" => (200, symbol("RIGHT")),
        _ => (200, symbol("WRONG")),
    })
    .await;
    let mut decoder = Decoder::new(client(&url), JsonStyle::Plain);
    let decoded = decoder.decode(&record(b"\0\0\0\0\x01\0"), Part::Value).await.unwrap();
    assert_eq!(decoded.unwrap().json, "\"RIGHT\"");
}

#[tokio::test]
async fn a_schema_with_a_rule_for_writing_is_only_read() {
    for (list, rule, is_writable) in [
        (
            "domainRules",
            json!({"name": "hide", "type": "ENCRYPT", "mode": "WRITEREAD"}),
            false,
        ),
        ("encodingRules", json!({"name": "hide", "type": "ENCRYPT_PAYLOAD"}), false),
        ("domainRules", json!({"name": "hide", "type": "ENCRYPT", "disabled": true}), true),
        ("domainRules", json!({"name": "check", "type": "CEL", "mode": "READ"}), true),
        (
            "migrationRules",
            json!({"name": "rename", "type": "JSONATA", "mode": "UPGRADE"}),
            true,
        ),
    ] {
        let response = json!({"id": 7, "version": 1, "schema": "\"string\"", "ruleSet": {list: [rule]}});
        let source = SchemaSource::from_json(&response).unwrap();
        let client = client(&serve(move |_| (200, response.clone())).await.0);
        let (register, normalize) = (true, false);
        for selector in [
            Selector::Latest,
            Selector::Id(7),
            Selector::Text {
                source,
                register,
                normalize,
            },
        ] {
            let resolved = client.resolve("t", Part::Value, SubjectName::Topic, selector).await;
            assert_eq!(resolved.is_ok(), is_writable, "{rule}");
            assert!(resolved.err().is_none_or(|error| error.to_string().contains("the rule \"hide\"")));
        }
        assert_eq!(client.schema_to_write(SchemaId::Id(7), "").await.is_ok(), is_writable);
        assert!(client.latest("t", Part::Value).await.is_ok() && client.schema(SchemaId::Id(7)).await.is_ok());
    }
}
