//! One question by HTTP, as those ask it who log in with tokens: small answers, and clear words when there is none.

use std::sync::Arc;

use bytes::Bytes;
use dohle_lean::boxed;
use dohle_tls::ClientTls;
use http_body_util::{BodyExt, Full, Limited};
use hyper::http::request::Builder;
use hyper::{Request, Uri, header};
use hyper_util::rt::TokioIo;

use crate::limits::{HTTP_ANSWER_BYTES_MAX, HTTP_TIMEOUT};
use crate::stream::Stream;

/// What the server of an `http` or `https` URL answers with. The sentence says why there is nothing.
pub async fn get(url: &str, tls: &Arc<ClientTls>) -> Result<Bytes, String> {
    exchange(url, tls, |path| Request::get(path), Bytes::new()).await
}

/// The answer to a form. `authorization` is the value of that header.
pub(crate) async fn post_form(url: &str, tls: &Arc<ClientTls>, authorization: &str, form: String) -> Result<Bytes, String> {
    let request = |path: &str| {
        Request::post(path)
            .header(header::AUTHORIZATION, authorization)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
    };
    exchange(url, tls, request, form.into()).await
}

/// `request` begins one for a path.
async fn exchange(url: &str, tls: &Arc<ClientTls>, request: impl Fn(&str) -> Builder, body: Bytes) -> Result<Bytes, String> {
    match tokio::time::timeout(HTTP_TIMEOUT, Box::pin(ask(url, tls, request, body))).await {
        Ok(answer) => answer.map_err(|reason| format!("{url}: {reason}")),
        Err(_) => Err(format!("{url}: no answer within {} s", HTTP_TIMEOUT.as_secs())),
    }
}

async fn ask(url: &str, tls: &Arc<ClientTls>, request: impl Fn(&str) -> Builder, body: Bytes) -> Result<Bytes, String> {
    let uri: Uri = url.parse().map_err(|error: hyper::http::uri::InvalidUri| error.to_string())?;
    let (port, tls) = match uri.scheme_str() {
        Some("https") => (443, Some(tls)),
        Some("http") => (80, None),
        _ => return Err("it must begin with https:// or http://".to_owned()),
    };
    let host = uri.host().ok_or("it names no host")?;
    let address = format!("{host}:{}", uri.port_u16().unwrap_or(port));
    let stream = Stream::dial(&address, HTTP_TIMEOUT, tls).await;
    let stream = TokioIo::new(stream.map_err(|error| error.to_string())?);
    let failed = |error: hyper::Error| error.to_string();
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await.map_err(failed)?;
    tokio::spawn(boxed(connection));
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let request = request(path)
        .header(header::HOST, uri.authority().map_or(host, |authority| authority.as_str()))
        .header(header::ACCEPT, "application/json")
        .body(Full::new(body))
        .map_err(|error| error.to_string())?;
    let response = sender.send_request(request).await.map_err(failed)?;
    let status = response.status();
    if !status.is_success() {
        return Err(format!("the answer is {status}"));
    }
    let body = Limited::new(response.into_body(), HTTP_ANSWER_BYTES_MAX).collect().await;
    body.map(|body| body.to_bytes()).map_err(|error| error.to_string())
}
