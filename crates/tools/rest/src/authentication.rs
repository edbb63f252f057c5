//! Authenticates callers against the cluster with their own credentials, and caches recent successes.
//!
//! A broker keeps a connection open when its password changes. So a login is trusted for a short time only, and then tried again on a
//! new connection.
//!
//! In a node, a token goes to the SASL listener that expects its issuer. The inter-broker listener is used only for an issuer that no other
//! has, or if no other accepts passwords. A password that was refused over TLS is never tried with PLAIN in clear text. A proxy with its
//! own bootstrap servers or security settings uses one listener.

mod proof;
mod recent;
mod route;

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use dohle_auth::HttpCredentials;
use dohle_client::{ClientConfig, ClientError, Cluster, Connection, Security, Stream};
use dohle_protocol::ErrorCode;
use dohle_service::clock;
use futures_util::FutureExt;
use futures_util::future::select_ok;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::config::{AuthenticationConfig, ClientSettings, Propagation, RestConfig};
use crate::error::RestError;
use crate::limits::{FURTHER_ROUTE_TIMEOUT, NEW_SESSIONS_MAX, SESSION_IDLE_MAX, SESSIONS_MAX};
use crate::user::{User, Validity};
pub(crate) use proof::{Proof, UserMechanisms};
use recent::Recent;
pub(crate) use route::Route;
use route::routes_for;

pub(crate) struct Authenticator {
    pub(crate) config: Arc<AuthenticationConfig>,
    settings: ClientSettings,
    user_mechanisms: Option<UserMechanisms>,
    main: Route,
    routes: Vec<Route>,
    /// Only what the cluster has accepted: wrong passwords push nobody out.
    accepted: Mutex<Recent<Proof, Arc<Session>>>,
    /// By their ids. Logins, requests and instances keep them.
    users: Mutex<HashMap<String, Weak<User>>>,
    newcomers: Semaphore,
}

/// A proof that the cluster has accepted.
pub(crate) struct Session {
    pub(crate) proof: Proof,
    pub(crate) user: Arc<User>,
    /// The name of its principal.
    pub(crate) user_name: Option<String>,
    /// Locked while the cluster is asked again. `None`: it has refused.
    trusted_until: tokio::sync::Mutex<Option<Instant>>,
}

struct Accepted {
    user: Arc<User>,
    name: Option<String>,
    trusted_until: Instant,
}

/// Why a caller is not let in. The texts are for the log: a stranger learns nothing of users or brokers.
pub(crate) enum AuthenticationError {
    Refused(String),
    Unchecked(String),
    Busy,
    /// The access token of a console session has expired, and cannot be refreshed at present.
    ProviderUnavailable,
}

impl From<AuthenticationError> for RestError {
    fn from(reason: AuthenticationError) -> RestError {
        match reason {
            AuthenticationError::Refused(_) => RestError::unauthenticated(),
            AuthenticationError::Unchecked(_) => RestError::unavailable("Cannot authenticate: the cluster is unavailable."),
            AuthenticationError::Busy => RestError::too_many("Too many authentication attempts are in progress."),
            AuthenticationError::ProviderUnavailable => {
                RestError::unavailable("Cannot renew your session: the identity provider is unavailable.")
            }
        }
    }
}

impl Authenticator {
    pub(crate) fn new(config: Arc<AuthenticationConfig>, server: &RestConfig) -> Authenticator {
        Authenticator {
            main: Route {
                config: Arc::clone(&config),
                bootstrap_servers: server.clients.connection.bootstrap_servers.clone(),
            },
            routes: server.routes.clone(),
            user_mechanisms: server.user_mechanisms.clone(),
            config,
            settings: server.clients.clone(),
            accepted: Mutex::new(Recent::new(SESSIONS_MAX)),
            users: Mutex::default(),
            newcomers: Semaphore::new(NEW_SESSIONS_MAX),
        }
    }

    pub(crate) async fn log_in(&self, proof: Proof) -> Result<Arc<Session>, AuthenticationError> {
        let known = || self.accepted.lock().get(&proof, Instant::now());
        if let Some(session) = known() {
            return self.confirm(&session).await.map(|()| session);
        }
        let _permit = timeout(self.settings.wait_max, self.newcomers.acquire())
            .await
            .map_err(|_| AuthenticationError::Busy)?;
        if let Some(session) = known() {
            return self.confirm(&session).await.map(|()| session);
        }
        let accepted = self.check(&proof, None).boxed().await?;
        let session = Arc::new(Session {
            proof: proof.clone(),
            user: accepted.user,
            user_name: accepted.name,
            trusted_until: Some(accepted.trusted_until).into(),
        });
        self.accepted.lock().insert(proof, session.clone(), Instant::now());
        Ok(session)
    }

    /// Asks the cluster again if it is time for that.
    pub(crate) async fn confirm(&self, session: &Session) -> Result<(), AuthenticationError> {
        let came = Instant::now();
        let guard = timeout(self.settings.wait_max, session.trusted_until.lock()).await;
        let mut trusted_until = guard.map_err(|_| AuthenticationError::Unchecked("the cluster does not respond".to_owned()))?;
        if came < trusted_until.ok_or_else(|| AuthenticationError::Refused("its credentials are no longer valid".to_owned()))? {
            return Ok(());
        }
        let checked = self.check(&session.proof, Some(&session.user.id)).boxed().await;
        if let Err(AuthenticationError::Refused(_)) = checked {
            *trusted_until = None;
            self.accepted.lock().remove(&session.proof);
        }
        *trusted_until = Some(checked?.trusted_until);
        Ok(())
    }

    /// Whom the cluster takes the caller for, and until when that is trusted. `known_id` is what an earlier check has found.
    async fn check(&self, proof: &Proof, known_id: Option<&str>) -> Result<Accepted, AuthenticationError> {
        if time_left(proof.ends_s()).is_zero() {
            return Err(AuthenticationError::Refused("its token has expired".to_owned()));
        }
        let mut reasons = Vec::new();
        for route in routes_for(proof, &self.main, &self.routes) {
            let checked = self.check_at(route, proof, known_id);
            let checked = if reasons.is_empty() {
                Ok(checked.await)
            } else {
                timeout(FURTHER_ROUTE_TIMEOUT, checked).await
            };
            match checked {
                Ok(Ok(Some(accepted))) => return Ok(accepted),
                Ok(Ok(None)) => {}
                Ok(Err(AuthenticationError::Refused(reason))) => reasons.push(reason),
                Ok(Err(error)) if reasons.is_empty() => return Err(error),
                _ => reasons.push(format!("{} is unavailable", route.1.bootstrap_servers.join(","))),
            }
        }
        Err(AuthenticationError::Refused(reasons.join("; ")))
    }

    /// Returns `None` if `known_id` belongs to another route.
    async fn check_at(
        &self,
        (number, route): (usize, &Route),
        proof: &Proof,
        known_id: Option<&str>,
    ) -> Result<Option<Accepted>, AuthenticationError> {
        let (ends_s, mut reasons) = (proof.ends_s(), Vec::new());
        for attempt in proof
            .attempts(&route.config, self.user_mechanisms.as_ref())
            .await
            .map_err(AuthenticationError::Refused)?
        {
            let id = format!("{number} {}", attempt.id);
            if known_id.is_some_and(|known| known != id) {
                continue;
            }
            let mut settings = self.settings.clone();
            if number > 0 {
                settings.connection.bootstrap_servers.clone_from(&route.bootstrap_servers);
                settings.consumer_connection.bootstrap_servers.clone_from(&route.bootstrap_servers);
            }
            settings.consumer_connection.security = attempt.security.clone();
            settings.connection.security = attempt.security;
            match Cluster::connect(settings.connection.clone()).await {
                Ok(_) => {
                    let trusted_until = Instant::now() + self.config.trusted_for.min(time_left(ends_s));
                    let user = self.user(id, settings);
                    if let Some(secret) = proof.secret() {
                        user.renew(secret, Validity { trusted_until, ends_s });
                    }
                    let name = proof.user_name(route.config.user_claim.as_deref());
                    return Ok(Some(Accepted { user, name, trusted_until }));
                }
                Err(error) if error.code() == Some(ErrorCode::SaslAuthenticationFailed) => reasons.push(error.to_string()),
                Err(error) => return Err(AuthenticationError::Unchecked(error.to_string())),
            }
        }
        reasons.dedup();
        if reasons.is_empty() {
            Ok(None)
        } else {
            Err(AuthenticationError::Refused(reasons.join("; ")))
        }
    }

    fn connection(&self, security: Security) -> ClientConfig {
        ClientConfig {
            security,
            ..self.settings.connection.clone()
        }
    }

    fn user(&self, id: String, settings: ClientSettings) -> Arc<User> {
        let mut users = self.users.lock();
        users.get(&id).and_then(Weak::upgrade).unwrap_or_else(|| {
            let user = User::new(id.clone(), settings);
            users.insert(id, Arc::downgrade(&user));
            user
        })
    }

    pub(crate) fn users(&self) -> Vec<Arc<User>> {
        self.users.lock().values().filter_map(Weak::upgrade).collect()
    }

    pub(crate) fn forget_passwords(&self, name: &str) {
        let is_of_user = |proof: &Proof| matches!(proof, Proof::Header(HttpCredentials::Basic { user, .. }) if user == name);
        self.accepted.lock().remove_if(is_of_user);
    }

    /// A user's connections close with its last login, request and instance.
    pub(crate) fn forget_idle(&self) {
        self.accepted.lock().remove_idle(SESSION_IDLE_MAX, Instant::now());
        self.users.lock().retain(|_, user| user.strong_count() > 0);
    }

    /// Goes as far towards a bootstrap server as one can without being somebody.
    pub(crate) async fn reach_cluster(&self) -> Result<(), ClientError> {
        let config = &self.connection(Security {
            tls: self.config.tls.clone(),
            login: None,
        });
        let attempts = config.bootstrap_servers.iter().map(|server| match self.config.certificates {
            Some(Propagation::Keys(_)) => async move { Stream::dial(server, config.connect_timeout, None).await.map(drop) }.boxed(),
            _ => async move { Connection::open(server, config).await.map(drop) }.boxed(),
        });
        let attempts: Vec<_> = attempts.collect();
        select_ok(attempts).await.map(drop)
    }
}

fn time_left(ends_s: Option<i64>) -> Duration {
    let now = clock::since_epoch();
    ends_s.map_or(Duration::MAX, |ends_s| {
        Duration::from_secs(u64::try_from(ends_s).unwrap_or_default()).saturating_sub(now)
    })
}
