//! Authenticated JSON requests to a REST catalog: with a fixed token, OAuth client credentials, or AWS Signature Version 4.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dohle_client::http::{HttpClient, ProxyRules};
use dohle_remote_store::AwsSigner;
use dohle_tls::{ClientTls, TlsSettings};
use http_body_util::{BodyExt, Full};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use hyper::{Method, Request, StatusCode, Uri};
use serde_json::Value as Json;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::error::{Error, Result};
use crate::limits::{CATALOG_RESPONSE_BYTES_MAX, CONNECT_TIMEOUT, TOKEN_LIFETIME_MAX};
use crate::settings::Reader;

pub(super) struct Http {
    client: HttpClient,
    timeout: Duration,
    headers: HeaderMap,
    authentication: Authentication,
}

enum Authentication {
    None,
    Token(HeaderValue),
    OAuth(OAuth),
    Aws(Box<AwsSigner>),
}

struct OAuth {
    url: String,
    /// The credentials are in the form, where Iceberg's own clients put them.
    form: String,
    /// The last token, and when to replace it.
    token: Mutex<Option<(HeaderValue, Instant)>>,
}

pub(super) struct Response {
    pub(super) status: StatusCode,
    /// Null unless the body is JSON.
    pub(super) body: Json,
    /// The method and URL, for messages.
    request: String,
}

impl Http {
    /// The keys are those of Iceberg's clients, after `catalog.`. Signatures use the credentials in `store_options`.
    pub(super) fn read(reader: &mut Reader, uri: &str, mut store_options: BTreeMap<String, String>) -> Result<Http, String> {
        let token_url = read_url(reader, "catalog.oauth2-server-uri")?.unwrap_or_else(|| format!("{uri}/v1/oauth/tokens"));
        let tls = TlsSettings::read(&mut |key| reader.text(&format!("catalog.{key}"))).map_err(|error| format!("catalog.{error}"))?;
        let tls = (uri.starts_with("https") || token_url.starts_with("https")).then(|| ClientTls::new(tls).map(Arc::new));
        let tls = tls.transpose().map_err(|error| format!("catalog.{error}"))?;
        let scope = reader.text("catalog.scope").unwrap_or_else(|| "catalog".to_owned());
        let service = reader.text("catalog.rest.signing-name").unwrap_or_else(|| "execute-api".to_owned());
        store_options.extend(
            reader
                .text("catalog.rest.signing-region")
                .map(|region| ("region".to_owned(), region)),
        );
        let signs = reader.flag("catalog.rest.sigv4-enabled", false)?;
        let authentication = match (reader.text("catalog.token"), reader.text("catalog.credential"), signs) {
            (None, None, false) => Authentication::None,
            (Some(token), None, false) => Authentication::Token(bearer(&token).ok_or("catalog.token must be one line of text")?),
            (None, Some(credential), false) => {
                let mut form = form_urlencoded::Serializer::new(String::new());
                form.append_pair("grant_type", "client_credentials").append_pair("scope", &scope);
                match credential.split_once(':') {
                    Some((id, secret)) => form.append_pair("client_id", id).append_pair("client_secret", secret),
                    None => form.append_pair("client_secret", &credential),
                };
                Authentication::OAuth(OAuth {
                    url: token_url,
                    form: form.finish(),
                    token: Mutex::default(),
                })
            }
            (None, None, true) => {
                let signer = AwsSigner::new(&service, &store_options);
                Authentication::Aws(Box::new(
                    signer.map_err(|reason| format!("catalog.rest.sigv4-enabled uses the settings store.*: {reason}"))?,
                ))
            }
            _ => return Err("set only one of catalog.token, catalog.credential and catalog.rest.sigv4-enabled".to_owned()),
        };
        let mut headers = HeaderMap::new();
        for (name, value) in reader.section("catalog.header.") {
            let header = name.parse::<HeaderName>().ok().zip(value.parse::<HeaderValue>().ok());
            let (name, value) = header.ok_or_else(|| format!("catalog.header.{name} is not a valid HTTP header"))?;
            headers.insert(name, value);
        }
        Ok(Http {
            client: HttpClient::new(tls, ProxyRules::from_environment(), CONNECT_TIMEOUT, Duration::MAX),
            timeout: reader.duration("catalog.request.timeout.ms", Duration::from_secs(60))?,
            headers,
            authentication,
        })
    }

    /// A POST with a body, or else a GET. A token that is refused is replaced once.
    pub(super) async fn call(&self, url: &str, body: Option<&Json>) -> Result<Response> {
        let mut request = self.request(url, "application/json", body.map(Json::to_string))?;
        match &self.authentication {
            Authentication::None => {}
            Authentication::Token(token) => drop(request.headers_mut().insert(AUTHORIZATION, token.clone())),
            Authentication::Aws(signer) => Box::pin(signer.sign(&mut request)).await.map_err(Error::Unavailable)?,
            Authentication::OAuth(oauth) => {
                let token = self.token(oauth, None).await?;
                request.headers_mut().insert(AUTHORIZATION, token.clone());
                let response = self.send(request.clone()).await?;
                if !matches!(response.status.as_u16(), 401 | 419) {
                    return Ok(response);
                }
                let token = self.token(oauth, Some(&token)).await?;
                request.headers_mut().insert(AUTHORIZATION, token);
            }
        }
        self.send(request).await
    }

    async fn token(&self, oauth: &OAuth, refused: Option<&HeaderValue>) -> Result<HeaderValue> {
        let mut cached = oauth.token.lock().await;
        if let Some((token, _)) = cached
            .as_ref()
            .filter(|(token, until)| Instant::now() < *until && Some(token) != refused)
        {
            return Ok(token.clone());
        }
        let request = self.request(&oauth.url, "application/x-www-form-urlencoded", Some(oauth.form.clone()))?;
        let body = self.send(request).await?.success()?;
        let token = body["access_token"].as_str().and_then(bearer);
        let token = token.ok_or_else(|| Error::Unavailable(format!("the response of {} has no access_token", oauth.url)))?;
        let lifetime = Duration::from_secs(body["expires_in"].as_u64().unwrap_or(u64::MAX)).min(TOKEN_LIFETIME_MAX);
        *cached = Some((token.clone(), Instant::now() + lifetime * 4 / 5));
        Ok(token)
    }

    fn request(&self, url: &str, content_type: &'static str, body: Option<String>) -> Result<Request<Bytes>> {
        let builder = Request::builder()
            .uri(url)
            .method(if body.is_some() { Method::POST } else { Method::GET });
        let request = builder.body(Bytes::from(body.unwrap_or_default()));
        let mut request = request.map_err(|error| Error::Stopped(format!("{url}: {error}")))?;
        request.headers_mut().clone_from(&self.headers);
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        Ok(request)
    }

    async fn send(&self, request: Request<Bytes>) -> Result<Response> {
        let line = format!("{} {}", request.method(), request.uri());
        match timeout(self.timeout, Box::pin(self.exchange(request))).await {
            Ok(Ok((status, body))) => Ok(Response {
                status,
                body,
                request: line,
            }),
            Ok(Err(reason)) => Err(Error::Unavailable(format!("{line}: {reason}"))),
            Err(_) => Err(Error::Unavailable(format!(
                "{line}: no response within {} ms",
                self.timeout.as_millis()
            ))),
        }
    }

    async fn exchange(&self, request: Request<Bytes>) -> Result<(StatusCode, Json), String> {
        let mut response = self.client.send(request.map(Full::new)).await.map_err(|error| error.to_string())?;
        let mut bytes = Vec::new();
        while let Some(frame) = response.body_mut().frame().await {
            bytes.extend_from_slice(&frame.map_err(|error| error.to_string())?.into_data().unwrap_or_default());
            if bytes.len() > CATALOG_RESPONSE_BYTES_MAX {
                return Err(format!("the response has more than {CATALOG_RESPONSE_BYTES_MAX} bytes"));
            }
        }
        Ok((response.status(), serde_json::from_slice(&bytes).unwrap_or_default()))
    }
}

impl Response {
    /// The JSON object of a successful response.
    pub(super) fn success(self) -> Result<Json> {
        let Response { status, body, request } = self;
        if status.is_success() && body.is_object() {
            return Ok(body);
        }
        let texts = [
            &body["error"]["message"],
            &body["error_description"],
            &body["error"],
            &body["message"],
        ];
        let reason = texts
            .into_iter()
            .find_map(Json::as_str)
            .unwrap_or("this is no response of an Iceberg catalog");
        Err(Error::Unavailable(format!("{request}: {status}: {reason}")))
    }
}

/// The message does not repeat the URL, which may hold a password.
pub(super) fn read_url(reader: &mut Reader, key: &str) -> Result<Option<String>, String> {
    let Some(url) = reader.text(key) else { return Ok(None) };
    if url.parse::<Uri>().is_err() || !(url.starts_with("http://") || url.starts_with("https://")) || url.contains(['@', '?', '#']) {
        return Err(format!("{key} must be a URL such as https://HOST/PATH, without a user or a query"));
    }
    Ok(Some(url))
}

fn bearer(token: &str) -> Option<HeaderValue> {
    format!("Bearer {token}").parse().ok()
}
