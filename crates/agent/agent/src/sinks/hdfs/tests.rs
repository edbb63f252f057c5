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
    /// Appends that succeed before that one.
    appends_before_break: usize,
    style: Style,
}

/// How a server responds to the first step of a write.
#[derive(Default, Clone, Copy, Debug, PartialEq)]
enum Style {
    #[default]
    Json,
    /// Hadoop 2, which does not know `noredirect`.
    Redirect,
    /// A proxy that leaves the host out.
    RelativeRedirect,
    /// HttpFS, if it leaves `noredirect` in the location.
    Echo,
    EndlessRedirect,
    /// A proxy that wants the user to log in.
    SignIn,
    Standby,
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
            let service = service_fn(move |request| respond(request, hadoop.clone(), address.clone()));
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    (address, shared)
}

async fn respond(request: Request<Incoming>, hadoop: Shared, address: String) -> Result<Response<Full<Bytes>>, Infallible> {
    let query: BTreeMap<String, String> = form_urlencoded::parse(request.uri().query().unwrap().as_bytes())
        .into_owned()
        .collect();
    let path = request.uri().path().strip_prefix("/webhdfs/v1").unwrap().to_owned();
    let is_name_node = query.contains_key("noredirect");
    let target = request.uri().to_string().replace("&noredirect=true", "").replace("%C3%A9", "é");
    let content = request.into_body().collect().await.unwrap().to_bytes();
    let mut hadoop = hadoop.lock();
    let is_write = matches!(query["op"].as_str(), "CREATE" | "APPEND");
    let location = match hadoop.style {
        Style::Redirect if is_name_node => Some(format!("http://{address}{target}")),
        Style::RelativeRedirect if !query.contains_key("hop") => Some(format!("{target}&hop=1")),
        Style::EndlessRedirect => Some(target.clone()),
        Style::SignIn if path == "/login" => return Ok(Response::new(Full::from("<h1>Sign in</h1>"))),
        Style::SignIn => Some("/webhdfs/v1/login?op=none".to_owned()),
        _ => None,
    };
    if let Some(location) = location {
        let redirect = Response::builder().status(307).header("Location", location);
        return Ok(redirect.body(Full::default()).unwrap());
    }
    let (status, value) = match query["op"].as_str() {
        _ if hadoop.style == Style::Standby => (
            403,
            json!({"RemoteException": {"exception": "StandbyException", "message": "standby"}}),
        ),
        _ if is_write && is_name_node && hadoop.style == Style::Echo => (
            200,
            json!({"Location": format!("http://{address}{target}&noredirect=true&data=true")}),
        ),
        "CREATE" | "APPEND" if is_name_node => (200, json!({"Location": format!("http://{address}{target}")})),
        "CREATE" if path.contains("long") => (403, json!({"RemoteException": {"message": "create: Pathname too long."}})),
        "APPEND" | "TRUNCATE" | "GETFILESTATUS" if !hadoop.files.contains_key(&path) => (
            404,
            json!({"RemoteException": {"exception": "FileNotFoundException", "message": path}}),
        ),
        "CREATE" => {
            hadoop.files.insert(path, content.to_vec());
            (201, Value::Null)
        }
        "APPEND" if hadoop.appends_before_break == 0 && std::mem::take(&mut hadoop.breaks_next_append) => {
            hadoop
                .files
                .get_mut(&path)
                .unwrap()
                .extend_from_slice(&content[..content.len() / 2]);
            (500, json!({"RemoteException": {"message": "broken off"}}))
        }
        "APPEND" => {
            hadoop.appends_before_break = hadoop.appends_before_break.saturating_sub(1);
            hadoop.files.get_mut(&path).unwrap().extend_from_slice(&content);
            (200, Value::Null)
        }
        "GETFILESTATUS" => (200, json!({"FileStatus": {"length": hadoop.files[&path].len()}})),
        "DELETE" => (200, json!({"boolean": hadoop.files.remove(&path).is_some()})),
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
    let defaults = [("webhdfs", address), ("hdfs.fileType", "DataStream")];
    let mut settings = Settings::of_pairs("a1.sinks.k1", &[&defaults, pairs].concat());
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
    assert!(refused.iter().map(|(index, _)| *index).eq([0, 2]), "{refused:?}");
    hadoop.lock().files.clear();
    assert!(sink.deliver(&of_hosts(&["a"])).await.is_err());
    for host in ["a", "b", "c", "a"] {
        assert_eq!(sink.deliver(&of_hosts(&[host])).await.unwrap(), Delivered::all());
    }
    sink.close().await;
    assert_eq!(hadoop.lock().contents(), ["a\n", "a\n", "b\n", "c\n"], "c has taken the place of a");
}

#[test]
fn a_path_has_no_colon_after_its_port() {
    let mut settings = Settings::of_pairs("a1.sinks.k1", &[("hdfs.path", "webhdfs://h:1/%H:%M")]);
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

#[tokio::test]
async fn files_roll_within_a_batch_and_a_retry_repeats_no_event() {
    for limit in [("hdfs.rollCount", "2"), ("hdfs.rollSize", "3")] {
        let (address, hadoop) = hadoop().await;
        let mut sink = sink(&address, &[("hdfs.path", "/logs"), ("hdfs.rollInterval", "0"), limit]);
        let events = batch(&["aa", "bb", "cc", "dd", "ee", "ff"]);
        sink.deliver(&events[..1]).await.unwrap();
        hadoop.lock().breaks_next_append = true;
        hadoop.lock().appends_before_break = 2;
        assert!(sink.deliver(&events[1..]).await.is_err());
        assert_eq!(sink.deliver(&events[1..]).await.unwrap(), Delivered::all());
        sink.close().await;
        assert_eq!(hadoop.lock().contents(), ["aa\nbb\n", "cc\ndd\n", "ee\nff\n"], "{limit:?}");
    }
}

#[tokio::test]
async fn redirects_are_followed_but_not_for_ever() {
    for style in [Style::Redirect, Style::RelativeRedirect, Style::Echo] {
        let (address, hadoop) = hadoop().await;
        hadoop.lock().style = style;
        let mut sink = sink(
            &address,
            &[("hdfs.path", "logs"), ("hdfs.proxyUser", "etl"), ("hdfs.rollCount", "2")],
        );
        sink.deliver(&batch(&["one", "two"])).await.unwrap();
        let name = hadoop.lock().files.keys().next().cloned().unwrap();
        assert!(
            name.starts_with("/user/etl/logs/FlumeData.") && !name.ends_with(".tmp"),
            "{style:?}: {name}"
        );
        assert_eq!(hadoop.lock().contents(), ["one\ntwo\n"], "{style:?}");
        hadoop.lock().style = Style::EndlessRedirect;
        let failure = sink.deliver(&batch(&["three"])).await.unwrap_err().to_string();
        assert!(failure.contains("redirects more than"), "{failure}");
    }
}

#[tokio::test]
async fn a_sign_in_page_acknowledges_no_events() {
    let (address, hadoop) = hadoop().await;
    let mut sink = sink(&address, &[("hdfs.path", "/logs"), ("hdfs.rollInterval", "0")]);
    sink.deliver(&batch(&["one"])).await.unwrap();
    hadoop.lock().style = Style::SignIn;
    let failure = sink.deliver(&batch(&["two"])).await.unwrap_err().to_string();
    assert!(failure.contains("Sign in"), "{failure}");
    hadoop.lock().style = Style::Json;
    sink.deliver(&batch(&["two"])).await.unwrap();
    sink.close().await;
    assert_eq!(hadoop.lock().contents(), ["one\n", "two\n"]);
}

#[tokio::test]
async fn the_active_name_node_is_found_within_one_attempt() {
    let (broken, _) = crate::sinks::test_server::serve(|_, _| (502, "no upstream".to_owned())).await;
    let ((first_address, first), (second_address, second)) = (hadoop().await, hadoop().await);
    let mut sink = sink(
        &format!("{broken} {first_address} {second_address}"),
        &[("hdfs.path", "/logs"), ("hdfs.rollInterval", "0")],
    );
    first.lock().style = Style::Standby;
    sink.deliver(&batch(&["one"])).await.unwrap();
    second.lock().style = Style::Standby;
    let failure = sink.deliver(&batch(&["two"])).await.unwrap_err().to_string();
    assert!(
        [&broken, &first_address, &second_address]
            .iter()
            .all(|address| failure.contains(*address)),
        "{failure}"
    );
    let files = std::mem::take(&mut second.lock().files);
    *first.lock() = Hadoop {
        files,
        ..Hadoop::default()
    };
    sink.deliver(&batch(&["two"])).await.unwrap();
    sink.close().await;
    assert_eq!(first.lock().contents(), ["one\n", "two\n"]);
}

#[tokio::test]
async fn a_file_uri_is_written_to_the_local_disk() {
    let folder = tempfile::tempdir().unwrap();
    let path = format!("file://{}/a:b/%{{host}}", folder.path().display());
    let pairs = [
        ("hdfs.path", path.as_str()),
        ("hdfs.fileType", "DataStream"),
        ("hdfs.rollCount", "2"),
        ("hdfs.rollInterval", "0"),
    ];
    let mut sink = make(&mut Settings::of_pairs("a1.sinks.k1", &pairs)).unwrap();
    let mut events = batch(&["one", "two", "three", "impossible"]);
    events[3].event.headers.insert("host".to_owned(), "x".repeat(300));
    let refused = sink.deliver(&events).await.unwrap().refused;
    assert!(refused.iter().map(|(index, _)| *index).eq([3]), "{refused:?}");
    let files = || {
        let paths: std::collections::BTreeSet<_> = std::fs::read_dir(folder.path().join("a:b"))
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect();
        let file = |path: &std::path::PathBuf| (path.extension().unwrap() == "tmp", std::fs::read_to_string(path).unwrap());
        paths.iter().map(file).collect::<Vec<_>>()
    };
    assert_eq!(files(), [(false, "one\ntwo\n".to_owned()), (true, "three\n".to_owned())]);
    sink.close().await;
    assert_eq!(files()[1], (false, "three\n".to_owned()));
}

/// A sink that is dropped without being closed leaves what a killed one does.
#[tokio::test]
async fn the_next_start_finishes_the_files_of_a_killed_sink() {
    for (batches, is_torn, unknown_to_the_journal, expected) in [
        (2, false, "", &["one\none\n"][..]),
        (2, true, "", &["one\n"]),
        (1, true, "", &[]),
        // The journal is from an old copy of the disk.
        (1, false, "later\n", &["one\nlater\n"]),
    ] {
        let ((address, hadoop), state) = (hadoop().await, tempfile::tempdir().unwrap());
        let start = || {
            let mut sink = sink(&address, &[("hdfs.path", "/logs"), ("hdfs.rollInterval", "0")]);
            sink.start(state.path());
            sink
        };
        let mut killed = start();
        for _ in 0..batches {
            killed.deliver(&batch(&["one"])).await.unwrap();
        }
        start().close().await;
        let (name, mut content) = hadoop.lock().files.pop_first().unwrap();
        assert!(name.ends_with(".tmp"), "the file of a running sink is left alone");
        drop(killed);
        content.truncate(content.len() - usize::from(is_torn));
        content.extend_from_slice(unknown_to_the_journal.as_bytes());
        hadoop.lock().files.insert(name, content);
        // The lock goes with the task that closes files.
        let journals = || std::fs::read_dir(state.path().join("open-files")).unwrap().count();
        while journals() > 0 {
            tokio::task::yield_now().await;
            start().close().await;
        }
        let hadoop = hadoop.lock();
        assert_eq!(hadoop.contents(), expected);
        assert!(!hadoop.files.keys().any(|name| name.ends_with(".tmp")));
    }
}
