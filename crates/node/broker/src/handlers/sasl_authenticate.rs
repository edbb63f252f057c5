//! SaslAuthenticate: one step of the SASL exchange that SaslHandshake began, or a new node's proof that it has a join token.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use dohle_auth::scram::{ScramCredential, ScramMechanism, ScramShape};
use dohle_auth::{Delegation, DelegationKey, Token, TokenError, Users};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::scram::ScramCredential as StoredCredential;
use dohle_network::{AuthenticationError, HandlerResponse, RequestContext, SaslResponse};
use dohle_node_config::config::{OutgoingSecurity, SaslConfig};
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use dohle_service::clock::now_ms;

use crate::state::BrokerState;

pub(crate) async fn handle(
    broker: &Arc<BrokerState>,
    ctx: &RequestContext,
    request: SaslAuthenticateRequest,
) -> HandlerResponse<SaslAuthenticateResponse> {
    let refused = |error: ErrorCode, message: &str| SaslAuthenticateResponse {
        error_code: error.code(),
        error_message: Some(message.to_string()),
        ..SaslAuthenticateResponse::default()
    };
    let Some(sasl) = &ctx.connection.sasl else {
        return refused(ErrorCode::IllegalSaslState, "SASL is not enabled on this listener.").into();
    };
    if let Some(tokens) = &sasl.rules.tokens
        && let Some(token) = dohle_auth::token_of(&request.auth_bytes)
        && let Err(reason) = tokens.keys.prepare_for(token).await
    {
        tracing::warn!("failed to refresh the OAUTHBEARER signing keys, keeping the old ones: {reason}");
    }
    let image = broker.quorum.access_image();
    let is_starting = !broker.quorum.has_caught_up();
    let known = KnownUsers {
        rules: &sasl.rules,
        image: &image,
        outgoing: (is_starting && ctx.connection.listener.is_controller).then_some(&broker.config.outgoing),
        delegation_key: broker.config.delegation_key.as_deref(),
    };
    let handshake = broker
        .config
        .join_handshake
        .as_ref()
        .filter(|_| ctx.connection.listener.is_controller);
    let step = match handshake.and_then(|handshake| handshake.redeem(&request.auth_bytes, SystemTime::now())) {
        Some(Ok(secrets)) => {
            tracing::info!(peer = %ctx.connection.peer_addr, "a node presented a valid join token and receives the cluster's secrets");
            Ok(SaslResponse {
                token: secrets.into(),
                session: Duration::ZERO,
            })
        }
        Some(Err(reason)) => Err(sasl.refuse_ticket(reason)),
        None => sasl.on_token(&request.auth_bytes, &known),
    };
    dohle_network::audit::on_reauthentication(&broker.audit, ctx);
    let response = match step {
        Ok(step) => SaslAuthenticateResponse {
            auth_bytes: step.token.into(),
            session_lifetime_ms: i64::try_from(step.session.as_millis()).unwrap_or(i64::MAX),
            ..SaslAuthenticateResponse::default()
        },
        Err(AuthenticationError::NoHandshake) => refused(ErrorCode::IllegalSaslState, "SaslHandshake must come first."),
        // An error response is fatal for a client, but it retries after a closed connection.
        Err(AuthenticationError::Kerberos(error)) if error.is_transient() => return HandlerResponse::Close(error.to_string()),
        Err(error) => {
            // The delay slows password guessing. The client is not given the reason, which is only logged.
            tokio::time::sleep(sasl.rules.failure_delay).await;
            let message = match error {
                AuthenticationError::Kerberos(_) | AuthenticationError::KerberosName(_) => {
                    "Authentication failed: invalid credentials with SASL mechanism GSSAPI"
                }
                _ => "Authentication failed: Invalid username or password",
            };
            refused(ErrorCode::SaslAuthenticationFailed, message)
        }
    };
    response.into()
}

/// The users of a listener, without delegation tokens.
pub fn users<'a>(rules: &'a SaslConfig, image: &'a ClusterImage) -> impl Users + 'a {
    KnownUsers {
        rules,
        image,
        outgoing: None,
        delegation_key: None,
    }
}

struct KnownUsers<'a> {
    rules: &'a SaslConfig,
    image: &'a ClusterImage,
    /// This node's own SASL credentials; set on a controller listener until this voter has caught up. A voter with a new disk, or one that
    /// missed a password change, must authenticate the quorum leader before it can fetch the stored credential from it.
    outgoing: Option<&'a OutgoingSecurity>,
    delegation_key: Option<&'a DelegationKey>,
}

impl Users for KnownUsers<'_> {
    fn password(&self, user: &str) -> Option<String> {
        self.rules.passwords.get(user).cloned()
    }

    fn alternate_password(&self, user: &str) -> Option<String> {
        self.rules.alternate_passwords.get(user).cloned()
    }

    fn credential(&self, user: &str, mechanism: ScramMechanism) -> Option<ScramCredential> {
        let own = self.outgoing.and_then(|outgoing| outgoing.own_credential(user, mechanism));
        own.cloned()
            .or_else(|| self.image.scram_credential(user, mechanism).map(credential))
    }

    fn shapes(&self, mechanism: ScramMechanism) -> Vec<ScramShape> {
        self.image.scram().shapes(mechanism)
    }

    fn delegation(&self, token_id: &str, mechanism: ScramMechanism) -> Result<Delegation, &'static str> {
        let key = self.delegation_key.ok_or("delegation.token.secret.key is not set on this node")?;
        let token = self
            .image
            .delegation_tokens()
            .get(token_id)
            .ok_or("there is no such delegation token")?;
        if token.is_expired(now_ms()) {
            return Err("the delegation token has expired");
        }
        Ok(Delegation {
            owner: token
                .owner
                .strip_prefix("User:")
                .ok_or("the owner of the token is not a user")?
                .to_owned(),
            expiry_ms: token.expiry_timestamp_ms,
            credential: key.credential(token_id, mechanism),
        })
    }

    fn token(&self, token: &str) -> Result<Token, TokenError> {
        let tokens = self.rules.tokens.as_ref().ok_or(TokenError::UnknownKey)?;
        tokens.verify(token, now_ms() / 1000)
    }

    fn secret(&self) -> &[u8] {
        // An empty secret is harmless here: a cluster without an id has no users yet.
        self.image.cluster_id().unwrap_or_default().as_bytes()
    }
}

fn credential(stored: &StoredCredential) -> ScramCredential {
    ScramCredential {
        salt: stored.salt.to_vec(),
        stored_key: stored.stored_key.to_vec(),
        server_key: stored.server_key.to_vec(),
        iterations: u32::try_from(stored.iterations).unwrap_or_default(),
    }
}
