//! The sink against a file system in memory that speaks WebHDFS, and breaks off an append when it is told.

use super::*;
use crate::sinks::test_server::batch;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::convert::Infallible;
use tokio::net::TcpListener;

#[derive(Default)]
struct Hadoop {
    files: BTreeMap<String, Vec<u8>>,
    breaks_next_append: bool,
}

impl Hadoop {
    fn contents(&self) -> Vec<&str> {
        self.files.values().map(|content| str::from_utf8(content).unwrap()).collect()
    }
}

type Shared = Arc<Mutex<Hadoop>>;

async fn hadoop() -> (String, Shared) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (shared, own_address) = (Shared::default(), address.clone());
    let served = shared.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (hadoop, address) = (served.clone(), own_address.clone());
            let service = service_fn(move |request| answer(request, hadoop.clone(), address.clone()));
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    (address, shared)
}

async fn answer(request: Request<Incoming>, hadoop: Shared, address: String) -> Result<Response<Full<Bytes>>, Infallible> {
    let query: BTreeMap<String, String> = form_urlencoded::parse(request.uri().query().unwrap().as_bytes())
        .into_owned()
        .collect();
    let path = request.uri().path().strip_prefix("/webhdfs/v1").unwrap().to_owned();
    let is_name_node = query.contains_key("noredirect");
    let target = request.uri().to_string().replace("&noredirect=true", "").replace("%C3%A9", "é");
    let content = request.into_body().collect().await.unwrap().to_bytes();
    let mut hadoop = hadoop.lock();
    let (status, value) = match query["op"].as_str() {
        "CREATE" | "APPEND" if is_name_node => (200, json!({"Location": format!("http://{address}{target}")})),
        "CREATE" if path.contains("long") => (403, json!({"RemoteException": {"message": "create: Pathname too long."}})),
        "APPEND" | "TRUNCATE" if !hadoop.files.contains_key(&path) => (
            404,
            json!({"RemoteException": {"exception": "FileNotFoundException", "message": path}}),
        ),
        "CREATE" => {
            hadoop.files.insert(path, content.to_vec());
            (201, Value::Null)
        }
        "APPEND" if std::mem::take(&mut hadoop.breaks_next_append) => {
            hadoop
                .files
                .get_mut(&path)
                .unwrap()
                .extend_from_slice(&content[..content.len() / 2]);
            (500, json!({"RemoteException": {"message": "broken off"}}))
        }
        "APPEND" => {
            hadoop.files.get_mut(&path).unwrap().extend_from_slice(&content);
            (200, Value::Null)
        }
        "TRUNCATE" => {
            hadoop.files.get_mut(&path).unwrap().truncate(query["newlength"].parse().unwrap());
            (200, json!({"boolean": true}))
        }
        _ => {
            let content = hadoop.files.remove(&path).unwrap();
            hadoop.files.insert(query["destination"].clone(), content);
            (200, json!({"boolean": true}))
        }
    };
    let mut response = Response::new(Full::new(Bytes::from(value.to_string())));
    *response.status_mut() = StatusCode::from_u16(status).unwrap();
    Ok(response)
}

fn sink(address: &str, pairs: &[(&str, &str)]) -> Box<dyn Sink> {
    let given = [("webhdfs", address), ("hdfs.fileType", "DataStream")];
    let mut settings = Settings::of_pairs("a1.sinks.k1", &[&given, pairs].concat());
    let sink = make(&mut settings).unwrap();
    assert_eq!(settings.finish(), []);
    sink
}

#[tokio::test]
async fn batches_are_whole_though_an_append_breaks_off() {
    let (address, hadoop) = hadoop().await;
    let mut sink = sink(
        &address,
        &[("hdfs.path", "hdfs://cluster:8020/logs/%{host}"), ("hdfs.rollInterval", "0")],
    );
    let mut events = batch(&["one", "two", "three"]);
    events[1].event.headers.insert("host".to_owned(), "wéb 1".to_owned());
    assert_eq!(sink.deliver(&events).await.unwrap(), Delivered::all());
    let names: Vec<String> = hadoop.lock().files.keys().cloned().collect();
    assert!(names[0].starts_with("/logs/FlumeData.") && names[0].ends_with(".tmp"), "{names:?}");
    assert!(names[1].starts_with("/logs/w%C3%A9b%201/FlumeData."), "{names:?}");
    hadoop.lock().breaks_next_append = true;
    let more = batch(&["four", "five"]);
    assert!(sink.deliver(&more).await.unwrap_err().to_string().contains("broken off"));
    assert_eq!(sink.deliver(&more).await.unwrap(), Delivered::all());
    sink.close().await;
    let hadoop = hadoop.lock();
    assert!(!hadoop.files.keys().any(|name| name.ends_with(".tmp")));
    assert_eq!(hadoop.contents(), ["one\nthree\n", "four\nfive\n", "two\n"]);
}

#[tokio::test]
async fn neither_an_impossible_name_nor_a_removed_file_holds_up_other_events() {
    let (address, hadoop) = hadoop().await;
    let pairs = [
        ("hdfs.path", "/logs/%{host}"),
        ("hdfs.rollInterval", "0"),
        ("hdfs.maxOpenFiles", "2"),
    ];
    let mut sink = sink(&address, &pairs);
    let of_hosts = |hosts: &[&str]| {
        let mut events = batch(hosts);
        for (taken, host) in events.iter_mut().zip(hosts) {
            taken.event.headers.insert("host".to_owned(), host.to_string());
        }
        events
    };
    let refused = sink.deliver(&of_hosts(&["::1", "a", "long"])).await.unwrap().refused;
    assert!(refused.iter().map(|(place, _)| *place).eq([0, 2]), "{refused:?}");
    hadoop.lock().files.clear();
    assert!(sink.deliver(&of_hosts(&["a"])).await.is_err());
    for host in ["a", "b", "c", "a"] {
        assert_eq!(sink.deliver(&of_hosts(&[host])).await.unwrap(), Delivered::all());
    }
    sink.close().await;
    assert_eq!(hadoop.lock().contents(), ["a\n", "a\n", "b\n", "c\n"], "c has taken the place of a");
}

#[test]
fn a_path_says_where_webhdfs_is_and_has_no_colon_behind_that() {
    let found = ["hdfs", "webhdfs", "swebhdfs"].map(|scheme| name_node(&format!("{scheme}://h:1/x"), "h:1"));
    let expected = [("h", 9870), ("http://h:1", 9870), ("https://h:1", 9871)];
    assert_eq!(found, expected.map(|(server, port)| (server.to_owned(), port)));
    let mut settings = Settings::of_pairs("a1.sinks.k1", &[("hdfs.path", "hdfs://h:1/%H:%M")]);
    make(&mut settings);
    assert_eq!(settings.finish()[0].reason, NO_COLONS);
}

#[tokio::test]
async fn a_full_file_gets_its_last_name_at_once() {
    let (address, hadoop) = hadoop().await;
    let pairs = [
        ("hdfs.path", "/logs"),
        ("hdfs.rollCount", "2"),
        ("hdfs.fileSuffix", ".log"),
        ("hdfs.inUsePrefix", "_"),
    ];
    let mut sink = sink(&address, &pairs);
    for _ in 0..2 {
        sink.deliver(&batch(&["one", "two"])).await.unwrap();
    }
    let names: Vec<String> = hadoop.lock().files.keys().cloned().collect();
    assert!(
        names.len() == 2 && names.iter().all(|name| name.starts_with("/logs/F") && name.ends_with(".log")),
        "{names:?}"
    );
}
