//! The tokens of one console session, and when they are refreshed.

use std::time::Duration;

use dohle_auth::oidc::TokenResponse;
use dohle_auth::{audiences, claim_path, unverified_claims};
use dohle_service::clock;
use tokio::time::Instant;

use super::provider::Provider;
use crate::authentication::AuthenticationError;
use crate::limits::{OIDC_REFRESH_MARGIN_MAX, OIDC_RETRY_BACKOFF, OIDC_TOKEN_LIFETIME_MAX};

pub(super) struct Tokens {
    /// The user name in the access token.
    pub(super) user: String,
    access_token: String,
    refresh_token: Option<String>,
    /// The granted scopes, if the provider has listed them.
    scope: Option<String>,
    /// The ID token, for the provider's sign-out page. That URL enters the browser's history, so this is `None` if the token shares an
    /// audience with the access token, and the brokers might accept it.
    pub(super) logout_hint: Option<String>,
    expires_at: Instant,
    refresh_at: Instant,
}

impl Tokens {
    pub(super) fn new(response: TokenResponse, user_claim: &str) -> Tokens {
        let claims = unverified_claims(&response.access_token).unwrap_or_default();
        let expiry = Duration::from_secs(u64::try_from(response.expiry_s).unwrap_or_default());
        let lifetime = expiry.saturating_sub(clock::since_epoch()).min(OIDC_TOKEN_LIFETIME_MAX);
        let now = Instant::now();
        let is_for_client_alone = |token: &String| {
            let own = unverified_claims(token).unwrap_or_default();
            audiences(&own).all(|audience| audiences(&claims).all(|other| other != audience))
        };
        Tokens {
            scope: response.scope,
            logout_hint: response.id_token.filter(is_for_client_alone),
            user: claim_path::find(&claims, user_claim).as_str().unwrap_or_default().to_owned(),
            access_token: response.access_token,
            refresh_token: response.refresh_token,
            expires_at: now + lifetime,
            refresh_at: now + lifetime.saturating_sub(OIDC_REFRESH_MARGIN_MAX).max(lifetime / 2),
        }
    }

    /// Refreshes the access token if that is due. `Refused` ends the session; an outage of the provider does not.
    pub(super) async fn access_token(&mut self, provider: &Provider, user_claim: &str) -> Result<String, AuthenticationError> {
        if Instant::now() >= self.refresh_at {
            match self.refresh(provider, user_claim).await {
                Err(AuthenticationError::Unchecked(reason)) => {
                    tracing::warn!("the console failed to refresh an access token: {}", reason.escape_debug());
                    self.refresh_at = Instant::now() + OIDC_RETRY_BACKOFF;
                }
                Err(error) => {
                    // Requests that are waiting for these tokens must fail too.
                    (self.refresh_token, self.expires_at) = (None, Instant::now());
                    return Err(error);
                }
                Ok(()) => {}
            }
        }
        match self.refresh_token {
            _ if Instant::now() < self.expires_at => Ok(self.access_token.clone()),
            Some(_) => Err(AuthenticationError::ProviderUnavailable),
            None => Err(AuthenticationError::Refused(
                "its access token has expired, and it has no refresh token".to_owned(),
            )),
        }
    }

    async fn refresh(&mut self, provider: &Provider, user_claim: &str) -> Result<(), AuthenticationError> {
        let Some(refresh_token) = &self.refresh_token else { return Ok(()) };
        let mut refreshed = Tokens::new(provider.refresh(refresh_token, self.scope.as_deref()).await?, user_claim);
        if refreshed.user != self.user {
            return Err(AuthenticationError::Refused("its refreshed token names another user".to_owned()));
        }
        // A provider that does not rotate refresh tokens sends none.
        refreshed.refresh_token = refreshed.refresh_token.or(self.refresh_token.take());
        refreshed.scope = self.scope.take();
        refreshed.logout_hint = refreshed.logout_hint.or(self.logout_hint.take());
        *self = refreshed;
        Ok(())
    }

    pub(super) async fn revoke(&mut self, provider: &Provider) {
        self.expires_at = Instant::now();
        if let Some(token) = self.refresh_token.take()
            && let Err(AuthenticationError::Refused(reason) | AuthenticationError::Unchecked(reason)) = provider.revoke(&token).await
        {
            tracing::warn!("the console failed to revoke a refresh token: {}", reason.escape_debug());
        }
    }
}
