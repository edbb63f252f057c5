//! Authentication and authorization for the metrics port. It admits the users of `metrics.security.listener.name` who may describe the
//! cluster.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::http::{HeaderMap, StatusCode, header};
use dohle_audit::{AuditLog, Event, Interface, Kind, Outcome, Source};
use dohle_auth::limits::SCRAM_ITERATIONS_MIN;
use dohle_auth::scram::{HttpMessage, ScramCredential, ScramMechanism};
use dohle_auth::{HttpCredentials, Mechanism, is_same_secret};
use dohle_broker::handlers::sasl_authenticate;
use dohle_metadata::image::ClusterImage;
use dohle_network::limits::UNAUTHENTICATED_TEXT_MAX;
use dohle_network::{Authorizer, ClientIdentity, Groups, Principal, RateLimitedLog};
use dohle_node_config::config::SaslConfig;
use dohle_protocol::ApiKey;
use dohle_protocol::acl::Operation;
use dohle_replication_runtime::ReplicaNode;
use dohle_service::clock::now_ms;
use dohle_service::system;
use dohle_tls::ServerTls;
use tokio::sync::Mutex;

use super::scram::{ScramLogins, ScramStep};

pub(super) struct HttpAuth {
    node: Arc<ReplicaNode>,
    authorizer: Arc<Authorizer>,
    audit: Arc<AuditLog>,
    rate_limited_log: Arc<RateLimitedLog>,
    /// One password is hashed at a time, so unauthenticated peers keep at most one processor busy.
    hashing: Arc<Mutex<()>>,
    scram: ScramLogins,
}

pub(super) enum Refusal {
    /// 401, 403, or 400 for plaintext on a TLS port.
    Status(StatusCode),
    /// The login goes on with another request.
    Challenge(HttpMessage),
}

#[derive(Clone)]
pub(super) struct HttpPeer {
    pub(super) address: SocketAddr,
    pub(super) is_encrypted: bool,
    /// The principal of the peer's client certificate.
    pub(super) certified: Option<String>,
}

impl HttpAuth {
    pub(super) fn new(node: Arc<ReplicaNode>, authorizer: Arc<Authorizer>, audit: Arc<AuditLog>) -> HttpAuth {
        HttpAuth {
            node,
            authorizer,
            audit,
            rate_limited_log: Arc::default(),
            hashing: Arc::default(),
            scram: ScramLogins::default(),
        }
    }

    pub(super) fn tls(&self) -> Option<&Arc<ServerTls>> {
        self.node.config.metrics_security()?.security.tls.as_ref()
    }

    pub(super) fn is_open(&self) -> bool {
        self.node.config.metrics_security().is_none()
    }

    /// Authenticates and authorizes a request. Nothing is cached.
    pub(super) async fn admit(&self, peer: &HttpPeer, headers: &HeaderMap) -> Result<(), Refusal> {
        let Some(listener) = self.node.config.metrics_security() else {
            return Ok(());
        };
        // Return 400 instead of 401, which would invite a password in plain text.
        if listener.security.tls.is_some() && !peer.is_encrypted {
            return Err(Refusal::Status(StatusCode::BAD_REQUEST));
        }
        let (principal, groups) = match &listener.security.sasl {
            None => (
                peer.certified.as_deref().map_or(Principal::ANONYMOUS, Principal::user),
                Groups::default(),
            ),
            Some(rules) => {
                let header = headers
                    .get(header::AUTHORIZATION)
                    .ok_or(Refusal::Status(StatusCode::UNAUTHORIZED))?;
                let outcome = match HttpMessage::parse(header.as_bytes()).map(|message| self.scram_step(rules, &message)) {
                    Some(Ok(ScramStep::Challenge(challenge))) => return Err(Refusal::Challenge(challenge)),
                    Some(Ok(ScramStep::Authenticated(user))) => Ok((user, Groups::default())),
                    Some(Err(reason)) => Err(reason),
                    None => self.authenticate(rules, header.as_bytes()).await,
                };
                match outcome {
                    Ok((user, groups)) => (Principal::user(&user), groups),
                    Err(reason) => {
                        self.log_failure(peer.address, &reason);
                        tokio::time::sleep(rules.failure_delay).await;
                        return Err(Refusal::Status(StatusCode::UNAUTHORIZED));
                    }
                }
            }
        };
        if principal != Principal::ANONYMOUS {
            self.audit(principal.as_str(), peer.address, Outcome::Success, "");
        }
        let client = ClientIdentity {
            principal,
            groups,
            client_id: String::new(),
            retries_throttled: false,
            address: peer.address.to_string(),
        };
        let authorizer = self.authorizer.for_remote_client(ApiKey::DescribeCluster, 0, &client);
        authorizer
            .is_none_or(|authorizer| authorizer.may_cluster(Operation::Describe))
            .then_some(())
            .ok_or(Refusal::Status(StatusCode::FORBIDDEN))
    }

    fn scram_step(&self, rules: &SaslConfig, message: &HttpMessage) -> Result<ScramStep, String> {
        if !rules.mechanisms.contains_key(&Mechanism::Scram(message.mechanism)) {
            return Err(format!("{} is not enabled", message.mechanism));
        }
        let image = self.node.quorum.access_image();
        self.scram.take(message, &sasl_authenticate::users(rules, &image))
    }

    /// Verifies an `Authorization` header. Returns the user name and its groups, or the reason for the log.
    async fn authenticate(&self, rules: &Arc<SaslConfig>, header: &[u8]) -> Result<(String, Groups), String> {
        match HttpCredentials::parse(header).ok_or("the Authorization header has neither Basic credentials nor a Bearer token")? {
            HttpCredentials::Bearer(token) => {
                let tokens = rules
                    .tokens
                    .as_ref()
                    .ok_or("it sent a Bearer token, but OAUTHBEARER is not enabled")?;
                if let Err(reason) = tokens.keys.prepare_for(&token).await {
                    tracing::warn!("failed to refresh the OAUTHBEARER signing keys, keeping the old ones: {reason}");
                }
                let verified = tokens.verify(&token, now_ms() / 1000);
                verified
                    .map(|token| (token.user, token.groups))
                    .map_err(|error| error.reason().to_owned())
            }
            HttpCredentials::Basic { user, password } => {
                let name: String = user.escape_debug().take(UNAUTHENTICATED_TEXT_MAX).collect();
                let guard = Arc::clone(&self.hashing).lock_owned().await;
                let rules = Arc::clone(rules);
                let image = self.node.quorum.access_image();
                let checked = system::spawn_blocking(move || {
                    let _guard = guard;
                    is_password(&rules, &image, &user, &password).then(|| (user, Groups::default()))
                });
                checked
                    .await
                    .ok()
                    .flatten()
                    .ok_or_else(|| format!("there is no user {name} with that password"))
            }
        }
    }

    fn audit(&self, principal: &str, peer: SocketAddr, outcome: Outcome, message: &str) {
        let source = Source {
            interface: Interface::Metrics,
            principal,
            address: peer.ip(),
            client_id: "",
        };
        self.audit.count(&Event {
            message,
            ..Event::new(Kind::Authentication, source, "", outcome)
        });
    }

    pub(super) fn log_failure(&self, peer: SocketAddr, reason: &str) {
        self.audit("", peer, Outcome::Failure, reason);
        const WHAT: &str = "authentication failed on the metrics port";
        if self.rate_limited_log.should_log(WHAT, peer.ip()) {
            tracing::warn!(%peer, "{WHAT}: {reason}");
        }
    }
}

fn is_password(rules: &SaslConfig, image: &ClusterImage, user: &str, password: &str) -> bool {
    rules.mechanisms.keys().any(|mechanism| match mechanism {
        Mechanism::Plain => [&rules.passwords, &rules.alternate_passwords]
            .into_iter()
            .filter_map(|passwords| passwords.get(user))
            .any(|known| is_same_secret(password.as_bytes(), known.as_bytes())),
        Mechanism::Scram(mechanism) => is_scram_password(image, *mechanism, user, password),
        Mechanism::OAuthBearer | Mechanism::Gssapi => false,
    })
}

/// Checks a password against the SCRAM credential. An unknown user's is hashed too, so that timing does not reveal which users exist.
fn is_scram_password(image: &ClusterImage, mechanism: ScramMechanism, user: &str, password: &str) -> bool {
    let own = image.scram_credential(user, mechanism);
    let Some(stored) = own.or_else(|| image.scram().iter().find_map(|(_, of_user)| of_user.get(&mechanism))) else {
        return false;
    };
    let iterations = u32::try_from(stored.iterations).unwrap_or(SCRAM_ITERATIONS_MIN);
    let presented = ScramCredential::of_password(mechanism, password, stored.salt.to_vec(), iterations);
    is_same_secret(&presented.stored_key, &stored.stored_key) && own.is_some()
}
