//! Protects the console against cross-site requests, and keeps its page from loading other origins.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dohle_auth::is_known_host;

use crate::error::RestError;
use crate::media::JSON;
use crate::proxy::Proxy;

/// A browser sends a header of this kind to another origin only with its consent (CORS), and the console gives none.
const FROM_PAGE: &str = "x-dohle-console";

/// The page loads and calls its own origin only, stands in no frame, and cannot turn text into markup.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
                      form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// The names by which browsers may reach a console without logins. A stranger's name may lead here too (DNS rebinding), and would make
/// the stranger's page one of the console's own origin. An address cannot be made to lead elsewhere.
#[derive(Debug, Clone)]
pub(crate) struct Hosts(pub(crate) Vec<String>);

impl Hosts {
    /// `host`: the header, with or without a port.
    fn allow(&self, host: &str) -> bool {
        is_known_host(host, &self.0)
    }
}

/// Stands before all routes.
pub(super) async fn confine(State(proxy): State<Arc<Proxy>>, request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let host = host.unwrap_or_default();
    // A login is held by the page of one origin, and is of no use to another.
    let is_allowed = proxy.config.authentication.is_some() || proxy.config.console.as_ref().is_some_and(|hosts| hosts.allow(host));
    let mut response = if is_allowed {
        next.run(request).await
    } else {
        let reason =
            format!("The console does not accept the host name {host}. Use its address, or add the name to console.allowed.hosts.");
        RestError::forbidden(reason).into_response()
    };
    let headers = response.headers_mut();
    // The page asks for the login. A browser that asked would send it along with the requests of any site.
    headers.remove(header::WWW_AUTHENTICATE);
    headers.entry(header::CONTENT_TYPE).or_insert(HeaderValue::from_static(JSON));
    for (name, value) in [
        ("content-security-policy", POLICY),
        ("x-content-type-options", "nosniff"),
        ("cross-origin-resource-policy", "same-origin"),
        ("referrer-policy", "no-referrer"),
        ("cache-control", "no-store"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Stands before every call, whether it changes something or not.
pub(super) async fn only_from_page(request: Request, next: Next) -> Response {
    if request.headers().contains_key(FROM_PAGE) {
        return next.run(request).await;
    }
    RestError::forbidden("This port serves the console's own page. Programs use the REST proxy (rest.listeners).").into_response()
}

/// For `console.read.only`. Some reads are POSTs, since their queries do not fit into a URL.
pub(super) async fn only_reads(request: Request, next: Next) -> Response {
    const READS: [&str; 3] = ["/api/messages", "/api/download", "/api/change/preview"];
    if request.method() == Method::GET || READS.contains(&request.uri().path()) {
        return next.run(request).await;
    }
    RestError::forbidden("The console is read-only (console.read.only).").into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_known_names_are_let_in() {
        let hosts = Hosts(vec!["events.example".to_owned(), String::new()]);
        for host in [
            "localhost",
            "LOCALHOST:80",
            "127.0.0.1:8080",
            "[::1]",
            "[::1]:1",
            "Events.Example:443",
        ] {
            assert!(hosts.allow(host), "{host}");
        }
        for host in [
            "",
            ":80",
            "other.example",
            "localhost.other.example:80",
            "127.0.0.1.other.example",
            "a@localhost",
            "[a]",
        ] {
            assert!(!hosts.allow(host), "{host}");
        }
    }
}
