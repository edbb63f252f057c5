//! Collects the configuration and the metrics of each broker.

use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dohle_auth::scram::HttpMessage;
use dohle_auth::{ClientExchange, Mechanism};
use dohle_client::admin::configs::{ConfigEntry, Resource};
use dohle_client::{Admin, ClientConfig, LoginModules, LoginSource, Properties};
use dohle_service::host_port;
use futures_util::future::join_all;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::{Response, header};
use uuid::Uuid;

use super::Part;
use super::redactor::HIDDEN;
use crate::limits::BUNDLE_PART_BYTES_MAX;

struct Cluster<'a> {
    admin: Admin,
    config: ClientConfig,
    client: &'a Properties,
    timeout: Duration,
}

pub(super) async fn collect(servers: &str, client: &Properties, timeout: Duration) -> Vec<Part> {
    let connect = async {
        let mut properties = client.clone();
        properties.remove("bootstrap.controllers");
        properties.set("bootstrap.servers", servers);
        let config = ClientConfig::from_properties(&properties)?;
        let admin = Admin::connect(config.clone()).await?.within_permissions(timeout).await;
        let brokers = admin.describe_cluster(false).await?.brokers;
        Ok((
            Cluster {
                admin,
                config,
                client,
                timeout,
            },
            brokers,
        ))
    };
    match within(timeout, connect).await {
        Ok((cluster, brokers)) => {
            let parts = brokers
                .iter()
                .map(|described| cluster.parts(described.broker.id, &described.broker.host));
            join_all(parts).await.into_iter().flatten().collect()
        }
        Err(error) => vec![Part::new("brokers/", Err(error))],
    }
}

async fn within<T>(timeout: Duration, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let result = tokio::time::timeout(timeout, Box::pin(work)).await;
    result.map_err(|_| anyhow!("no response within {} ms", timeout.as_millis()))?
}

impl Cluster<'_> {
    async fn parts(&self, id: i32, host: &str) -> Vec<Part> {
        let describe = async { Ok(self.admin.describe_configs(&[Resource::Broker(id)], false).await?.concat()) };
        let entries = match within(self.timeout, describe).await {
            Ok(entries) => entries,
            Err(error) => return vec![Part::new(format!("brokers/{id}/"), Err(error))],
        };
        let line = |entry: &ConfigEntry| {
            let value = if entry.is_sensitive {
                HIDDEN
            } else {
                entry.value.as_deref().unwrap_or_default()
            };
            format!("{:?}: {}={value}\n", entry.source, entry.name)
        };
        vec![
            Part::new(format!("brokers/{id}/config.txt"), Ok(entries.iter().map(line).collect())),
            Part::new(
                format!("brokers/{id}/metrics.txt"),
                within(self.timeout, self.metrics(host, &entries)).await,
            ),
        ]
    }

    /// Asks only the host that the broker advertises, and sends the password without TLS only if it travels in clear text anyway.
    async fn metrics(&self, host: &str, entries: &[ConfigEntry]) -> anyhow::Result<String> {
        let setting = |name: &str| {
            entries
                .iter()
                .find(|entry| entry.name == name)?
                .value
                .as_deref()
                .filter(|value| !value.is_empty())
        };
        let listener = setting("metrics.listener").context("metrics.listener is not set")?;
        let port = listener.rsplit_once(':').and_then(|(_, port)| port.trim().parse::<u16>().ok());
        let address = host_port::join(host, port.context("metrics.listener has no port")?);
        let is_secured = setting("metrics.security.listener.name").is_some();
        let tls = self.config.security.tls.as_ref().filter(|_| is_secured);
        let url = format!("{}://{address}/metrics", if tls.is_some() { "https" } else { "http" });
        let get = async |authorization: Option<String>| {
            let mut request = hyper::Request::builder();
            if let Some(authorization) = authorization {
                request = request.header(header::AUTHORIZATION, authorization);
            }
            let response = dohle_client::http::send(&url, tls, self.timeout, request, Bytes::new()).await;
            response.map_err(|error| anyhow!("{url}: {error}"))
        };
        let response = if !is_secured {
            get(None).await?
        } else if tls.is_some() || self.client.get("sasl.mechanism") == Some("PLAIN") {
            get(self.basic_authorization()).await?
        } else {
            self.with_scram(get).await?
        };
        ensure!(
            response.status().is_success(),
            "{url}: the response status is {}",
            response.status()
        );
        let body = Limited::new(response.into_body(), BUNDLE_PART_BYTES_MAX).collect().await;
        let body = body.map_err(|error| anyhow!("{url}: {error}"))?.to_bytes();
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    /// Logs in with two requests, if the client has a SCRAM password. Returns the last response.
    async fn with_scram(
        &self,
        get: impl AsyncFn(Option<String>) -> anyhow::Result<Response<Incoming>>,
    ) -> anyhow::Result<Response<Incoming>> {
        let Some(LoginSource::Password(login)) = &self.config.security.login else {
            return get(None).await;
        };
        let Mechanism::Scram(mechanism) = login.mechanism else {
            return get(None).await;
        };
        let send = async |session, data| get(Some(HttpMessage { mechanism, session, data }.to_string())).await;
        let nonce = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
        let (mut exchange, first) = ClientExchange::begin(login, &nonce);
        let response = send(None, first).await?;
        let challenge = response.headers().get(header::WWW_AUTHENTICATE);
        let Some(challenge) = challenge.and_then(|value| HttpMessage::parse(value.as_bytes())) else {
            return Ok(response);
        };
        send(challenge.session, exchange.take(&challenge.data)?.unwrap_or_default()).await
    }

    fn basic_authorization(&self) -> Option<String> {
        let modules = LoginModules::find(self.client.get("sasl.jaas.config"), &["KafkaClient"]).ok()?;
        let module = modules.all().iter().find(|module| module.option("username").is_some())?;
        let pair = format!("{}:{}", module.option("username")?, module.option("password")?);
        Some(format!("Basic {}", STANDARD.encode(pair)))
    }
}
