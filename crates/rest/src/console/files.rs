//! The files of the page, which are part of the binary.

use std::sync::Arc;

use axum::Router;
use axum::http::header;
use axum::routing::get;

use crate::proxy::Proxy;

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../page/", $name)))),*]
    };
}

/// Name and text.
const FILES: &[(&str, &str)] = files![
    "api.js",
    "bytes.js",
    "change.js",
    "chart.js",
    "command.js",
    "configs.js",
    "console.css",
    "dom.js",
    "format.js",
    "group.js",
    "groups.js",
    "icon.svg",
    "index.html",
    "keys.js",
    "login.js",
    "main.js",
    "messages.js",
    "nodes.js",
    "overview.js",
    "rebalances.js",
    "table.js",
    "topic.js",
    "topics.js",
];

pub(super) fn routes() -> Router<Arc<Proxy>> {
    FILES.iter().fold(Router::new(), |router, &(name, text)| {
        let (path, content_type) = match name.rsplit('.').next() {
            Some("html") => ("", "text/html; charset=utf-8"),
            Some("css") => (name, "text/css; charset=utf-8"),
            Some("svg") => (name, "image/svg+xml"),
            _ => (name, "text/javascript; charset=utf-8"),
        };
        router.route(
            &format!("/{path}"),
            get(async move || ([(header::CONTENT_TYPE, content_type)], text)),
        )
    })
}
