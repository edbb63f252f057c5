//! The part of S3 that nodes use, served over the simulated network to their real client.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use dohle_client_core::Stream;
use dohle_service::system::BoundPort;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::{Request, Response, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;

use crate::os::{self, STORE, host_name, now};
use crate::trace;

const PORT: u16 = 9000;
/// S3 may return fewer entries than it is asked for.
const PAGE_ENTRIES: usize = 20;

pub(crate) fn endpoint() -> String {
    format!("http://{}:{PORT}", host_name(STORE))
}

thread_local! {
    static BUCKET: RefCell<Bucket> = RefCell::default();
}

#[derive(Default)]
struct Bucket {
    objects: BTreeMap<String, Object>,
    lost: Vec<(String, Object)>,
    writes: u64,
    failing_percent: usize,
    failing_until: Duration,
}

struct Object {
    bytes: Bytes,
    etag: String,
    modified: Timestamp,
}

type Reply = Result<Response<Full<Bytes>>>;

/// The names of the objects that begin with `prefix`, in order.
pub fn list(prefix: &str) -> Vec<String> {
    BUCKET.with_borrow(|bucket| bucket.objects.keys().filter(|name| name.starts_with(prefix)).cloned().collect())
}

pub(crate) fn get(name: &str) -> Option<Bytes> {
    BUCKET.with_borrow(|bucket| bucket.objects.get(name).map(|object| object.bytes.clone()))
}

/// Deletes an object without the nodes' knowledge.
#[track_caller]
pub fn lose(name: &str) {
    trace::line(format_args!("the store loses {name}"));
    BUCKET.with_borrow_mut(|bucket| {
        let object = bucket.objects.remove(name);
        bucket
            .lost
            .push((name.to_owned(), object.unwrap_or_else(|| panic!("the store has no object {name}"))));
    });
}

/// Undoes every [`lose`].
pub fn put_back() {
    trace::line(format_args!("the lost objects are put back"));
    BUCKET.with_borrow_mut(|bucket| bucket.objects.extend(bucket.lost.drain(..)));
}

/// Fails this percentage of requests, some after they have taken effect. It replaces an earlier call.
pub fn fail_for(percent: usize, duration: Duration) {
    trace::line(format_args!("the store fails {percent} % of requests for {duration:?}"));
    BUCKET.with_borrow_mut(|bucket| (bucket.failing_percent, bucket.failing_until) = (percent, now() + duration));
}

pub(crate) async fn serve() -> Result<()> {
    let listener = BoundPort::bind(([0, 0, 0, 0], PORT).into())?.into_listener()?;
    loop {
        let (socket, _) = listener.accept(drop).await;
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(Stream::from(socket)), service_fn(respond)));
    }
}

async fn respond(request: Request<Incoming>) -> Reply {
    let (request, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    BUCKET.with_borrow_mut(|bucket| {
        let fails = now() < bucket.failing_until && os::below(100) < bucket.failing_percent;
        if fails && os::below(2) == 0 {
            return status(503);
        }
        let response = bucket.execute(&request, body)?;
        tracing::debug!(fails, "{} {} {}", request.method, request.uri, response.status());
        trace::count(&format!("store: {} {}", request.method, response.status().as_u16()));
        anyhow::ensure!(!fails, "the connection is closed without a response");
        Ok(response)
    })
}

impl Bucket {
    fn execute(&mut self, request: &Parts, bytes: Bytes) -> Reply {
        let path = percent_encoding::percent_decode_str(request.uri.path()).decode_utf8()?;
        let name = path.splitn(3, '/').nth(2).unwrap_or_default();
        let header = |name: &str| request.headers.get(name).and_then(|value| value.to_str().ok());
        match (request.method.as_str(), self.objects.get(name)) {
            ("GET", _) if name.is_empty() => self.list(request.uri.query().unwrap_or_default()),
            ("PUT", Some(_)) if header("if-none-match").is_some() => status(412),
            (_, Some(object)) if header("if-match").is_some_and(|etag| etag != object.etag) => status(412),
            ("PUT", None) if header("if-match").is_some() => status(404),
            ("GET" | "HEAD", None) => status(404),
            ("GET" | "HEAD", Some(object)) => object.read(header("range")),
            ("PUT", _) => {
                self.writes += 1;
                let etag = format!("\"{}\"", self.writes);
                let response = Response::builder().header("etag", &etag).body(Full::default())?;
                self.objects.insert(
                    name.to_owned(),
                    Object {
                        bytes,
                        etag,
                        modified: Timestamp::now(),
                    },
                );
                Ok(response)
            }
            ("DELETE", _) => {
                self.objects.remove(name);
                status(204)
            }
            (method, _) => panic!("the store does not implement {method}"),
        }
    }

    /// ListObjectsV2, in short pages. The nodes' names need no escaping.
    fn list(&self, query: &str) -> Reply {
        let query = BTreeMap::from_iter(form_urlencoded::parse(query.as_bytes()));
        let [prefix, after, token] = ["prefix", "start-after", "continuation-token"].map(|key| query.get(key).map_or("", |value| &**value));
        let mut entries = BTreeMap::new();
        for (name, object) in self
            .objects
            .iter()
            .filter(|(name, _)| name.starts_with(prefix) && name.as_str() > after)
        {
            match name[prefix.len()..].split_once('/').filter(|_| query.contains_key("delimiter")) {
                Some((folder, _)) => entries.insert(format!("{prefix}{folder}/"), None),
                None => entries.insert(name.clone(), Some(object)),
            };
        }
        entries.retain(|name, _| name.as_str() > token);
        let (mut xml, mut folders) = (String::from("<ListBucketResult>"), String::new());
        if let Some(last) = entries.keys().nth(PAGE_ENTRIES - 1).filter(|_| entries.len() > PAGE_ENTRIES) {
            trace::count("store: listed a page of several");
            write!(
                xml,
                "<IsTruncated>true</IsTruncated><NextContinuationToken>{last}</NextContinuationToken>"
            )?;
        }
        for (name, object) in entries.iter().take(PAGE_ENTRIES) {
            match object.map(|object| (object.bytes.len(), object.modified)) {
                Some((size, time)) => write!(
                    xml,
                    "<Contents><Key>{name}</Key><Size>{size}</Size><LastModified>{time}</LastModified></Contents>"
                )?,
                None => write!(folders, "<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>")?,
            }
        }
        Ok(Response::new(format!("{xml}{folders}</ListBucketResult>").into()))
    }
}

impl Object {
    fn read(&self, range: Option<&str>) -> Reply {
        let modified = self.modified.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string();
        let response = Response::builder().header("etag", &self.etag).header("last-modified", modified);
        let size = self.bytes.len();
        let (start, end) = match range.and_then(|range| range.strip_prefix("bytes=")?.split_once('-')) {
            None => return Ok(response.body(self.bytes.clone().into())?),
            Some(("", length)) => (size.saturating_sub(length.parse()?), size),
            Some((first, "")) => (first.parse()?, size),
            Some((first, last)) => (first.parse()?, size.min(last.parse::<usize>()? + 1)),
        };
        if start >= end {
            return status(416);
        }
        let response = response
            .status(206)
            .header("content-range", format!("bytes {start}-{}/{size}", end - 1));
        Ok(response.body(self.bytes.slice(start..end).into())?)
    }
}

fn status(code: u16) -> Reply {
    Ok(Response::builder().status(code).body(Full::default())?)
}
