//! One question by HTTP, as those ask it who log in with tokens: small answers, and clear words when there is none.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use dohle_lean::boxed;
use dohle_tls::{ClientTls, TlsError, TlsSettings};
use http_body_util::{BodyExt, Full, Limited};
use hyper::http::request::Builder;
use hyper::{Method, Request, Uri, header};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;

use crate::limits::{HTTP_ANSWER_BYTES_MAX, HTTP_TIMEOUT};
use crate::login_modules::LoginModules;
use crate::stream::Stream;

/// An `http` or `https` URL at a provider of tokens, and whom to believe there.
#[derive(Debug)]
pub struct Provider {
    url: String,
    /// `None` for `http`.
    tls: Option<Arc<ClientTls>>,
    /// Said with the first question: a node has no log yet while it reads its settings.
    warnings: Mutex<Vec<String>>,
}

impl Provider {
    /// As in Kafka, TLS follows the options `ssl.*` of the login module. The stores that they do not name are those of the settings, see
    /// [`TlsSettings::outside_of`]. The sentence says what is wrong.
    pub fn new(url: &str, modules: &LoginModules, setting: &mut dyn FnMut(&str) -> Option<String>) -> Result<Provider, String> {
        let module = modules.of_class("OAuthBearerLoginModule").next();
        let mut options = module.map(|module| module.options.clone()).unwrap_or_default();
        let has_own = options.keys().any(|name| name.starts_with("ssl."));
        let wrong = |error: TlsError| match has_own {
            true => format!("{}: {error}", modules.place()),
            false => error.to_string(),
        };
        let tls = match url.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase()).as_deref() {
            Some("http") => None,
            Some("https") => {
                let cluster = TlsSettings::read(setting).map_err(|error| error.to_string())?;
                let own = TlsSettings::read(&mut |key| options.remove(key)).map_err(wrong)?;
                Some(Arc::new(ClientTls::new(own.outside_of(cluster)).map_err(wrong)?))
            }
            _ => return Err(format!("{url}: it must begin with https://, http:// or file://")),
        };
        let left: Vec<&str> = options.keys().map(String::as_str).filter(|name| name.starts_with("ssl.")).collect();
        let mut warnings = Vec::new();
        if !left.is_empty() {
            warnings.push(format!("{}: not acted on for {url}: {}", modules.place(), left.join(", ")));
        }
        if tls.is_none() && !is_on_this_machine(url) {
            warnings.push(format!(
                "{url} is asked in plain text: whoever is on the way can read and forge what logins rest on. Use https://"
            ));
        }
        Ok(Provider {
            url: url.to_owned(),
            tls,
            warnings: Mutex::new(warnings),
        })
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    /// What the server answers with. The sentence says why there is nothing.
    pub async fn get(&self) -> Result<Bytes, String> {
        self.exchange(Request::builder(), Bytes::new()).await
    }

    /// The answer to a form. `authorization` is the value of that header.
    pub(crate) async fn post_form(&self, authorization: &str, form: String) -> Result<Bytes, String> {
        let request = Request::builder()
            .method(Method::POST)
            .header(header::AUTHORIZATION, authorization)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        self.exchange(request, form.into()).await
    }

    async fn exchange(&self, request: Builder, body: Bytes) -> Result<Bytes, String> {
        let warnings = std::mem::take(&mut *self.warnings.lock());
        for warning in warnings {
            tracing::warn!("{warning}");
        }
        let url = &self.url;
        match tokio::time::timeout(HTTP_TIMEOUT, Box::pin(ask(url, self.tls.as_ref(), request, body))).await {
            Ok(answer) => answer.map_err(|reason| format!("{url}: {reason}")),
            Err(_) => Err(format!("{url}: no answer within {} s", HTTP_TIMEOUT.as_secs())),
        }
    }
}

fn is_on_this_machine(url: &str) -> bool {
    let uri = url.parse::<Uri>().unwrap_or_default();
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

async fn ask(url: &str, tls: Option<&Arc<ClientTls>>, request: Builder, body: Bytes) -> Result<Bytes, String> {
    let uri: Uri = url.parse().map_err(|error: hyper::http::uri::InvalidUri| error.to_string())?;
    let port = if tls.is_some() { 443 } else { 80 };
    let host = uri.host().ok_or("it names no host")?;
    let address = format!("{host}:{}", uri.port_u16().unwrap_or(port));
    let stream = Stream::dial(&address, HTTP_TIMEOUT, tls).await;
    let stream = TokioIo::new(stream.map_err(|error| error.to_string())?);
    let failed = |error: hyper::Error| error.to_string();
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await.map_err(failed)?;
    tokio::spawn(boxed(connection));
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let request = request
        .uri(path)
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Nobody is asked.
    #[test]
    fn plain_text_to_another_machine_is_worth_a_warning() {
        let modules = LoginModules::find(Some("OAuthBearerLoginModule required;"), &[]).unwrap();
        let warns = |url| !Provider::new(url, &modules, &mut |_| None).unwrap().warnings.lock().is_empty();
        let far = ["http://provider.example/keys", "HTTP://192.0.2.1:8080", "http://localhost.example"];
        assert_eq!(far.map(warns), [true; 3]);
        let near = ["http://localhost:8080/keys", "http://127.0.0.1/keys", "http://[::1]:8080/keys"];
        assert_eq!(near.map(warns), [false; 3]);
    }
}
