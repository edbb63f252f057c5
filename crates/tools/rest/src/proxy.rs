//! The state shared by all requests.

use std::sync::Arc;

use futures_util::future::join_all;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::authentication::Authenticator;
use crate::byte_budget::ByteBudget;
use crate::config::RestConfig;
use crate::console::{Attempts, GroupListings};
use crate::error::RestError;
use crate::instances::Instances;
use crate::limits::{
    BODIES_BYTES_MAX, CLUSTER_WAIT_MAX, CONSOLE_SCANS_MAX, READS_IN_FLIGHT_MAX, REAPER_INTERVAL, RESPONSES_BYTES_MAX, SESSION_IDLE_MAX,
    STREAMS_MAX,
};
use crate::metrics::Metrics;
use crate::oidc::RelyingParty;
use crate::refusals::Refusals;
use crate::user::User;

pub(crate) struct Proxy {
    pub(crate) config: RestConfig,
    pub(crate) bodies: ByteBudget,
    pub(crate) response_budget: ByteBudget,
    pub(crate) instances: Instances,
    pub(crate) metrics: Metrics,
    pub(crate) group_listings: GroupListings,
    pub(crate) attempts: Attempts,
    reads: Arc<Semaphore>,
    scans: Arc<Semaphore>,
    streams: Arc<Semaphore>,
    /// Streams of records end.
    pub(crate) closing: CancellationToken,
    pub(crate) access: Access,
    pub(crate) oidc: Option<RelyingParty>,
    pub(crate) refusals: Refusals,
}

/// With whose rights callers act.
pub(crate) enum Access {
    /// With those of the proxy's own user.
    Open(Arc<User>),
    /// With their own. The proxy has no user then.
    Authenticator(Box<Authenticator>),
}

impl Proxy {
    pub(crate) fn new(config: RestConfig) -> Arc<Proxy> {
        Arc::new(Proxy {
            bodies: ByteBudget::new(BODIES_BYTES_MAX, "requests"),
            response_budget: ByteBudget::new(RESPONSES_BYTES_MAX, "answers"),
            instances: Instances::new(&config),
            metrics: Metrics::new(),
            group_listings: GroupListings::default(),
            attempts: Attempts::default(),
            reads: Arc::new(Semaphore::new(READS_IN_FLIGHT_MAX)),
            scans: Arc::new(Semaphore::new(CONSOLE_SCANS_MAX)),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            closing: CancellationToken::new(),
            access: match &config.authentication {
                Some(authentication) => Access::Authenticator(Box::new(Authenticator::new(authentication.clone(), &config))),
                None => Access::Open(User::new(String::new(), config.clients.clone())),
            },
            oidc: config.oidc.clone().map(RelyingParty::new),
            refusals: Refusals::new(Arc::clone(&config.audit), config.interface),
            config,
        })
    }

    /// Lets one more read wait; it counts until what is returned is dropped.
    pub(crate) fn begin_read(&self) -> Result<tokio::sync::OwnedSemaphorePermit, RestError> {
        let permit = self.reads.clone().try_acquire_owned();
        permit.map_err(|_| RestError::too_many("Too many reads are in progress."))
    }

    /// Waits until the console may hold the records of one more scan; it counts until what is returned is dropped.
    pub(crate) async fn begin_scan(&self) -> Result<tokio::sync::OwnedSemaphorePermit, RestError> {
        let permit = tokio::time::timeout(CLUSTER_WAIT_MAX, self.scans.clone().acquire_owned()).await;
        let permit = permit.ok().and_then(Result::ok);
        permit.ok_or_else(|| RestError::unavailable("Too many searches are in progress."))
    }

    /// Opens one more stream of records; it counts until what is returned is dropped.
    pub(crate) fn begin_stream(&self) -> Result<tokio::sync::OwnedSemaphorePermit, RestError> {
        let permit = self.streams.clone().try_acquire_owned();
        permit.map_err(|_| RestError::too_many("Too many streams of records are open."))
    }

    /// Makes the user's next request prove its password to the cluster again.
    pub(crate) fn forget_passwords(&self, user: &str) {
        if let Access::Authenticator(authenticator) = &self.access {
            authenticator.forget_passwords(user);
        }
    }

    /// Closes all instances, and delivers what is on its way.
    pub(crate) async fn close(&self) {
        self.closing.cancel();
        self.instances.close_all().await;
        let users = match &self.access {
            Access::Open(own) => vec![own.clone()],
            Access::Authenticator(authentication) => authentication.users(),
        };
        join_all(users.iter().map(|user| user.clients.flush())).await;
    }

    /// Lets go of instances and logins that nobody uses; until `stop`.
    pub(crate) async fn expire_idle(&self, stop: CancellationToken) {
        let interval = match (&self.config.console, &self.access) {
            (None, _) => REAPER_INTERVAL,
            // A console has no instances.
            (Some(_), Access::Authenticator(_)) => SESSION_IDLE_MAX,
            (Some(_), Access::Open(_)) => return,
        };
        while stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
            self.instances.close_idle();
            if let Some(oidc) = &self.oidc {
                oidc.remove_expired();
            }
            if let Access::Authenticator(authentication) = &self.access {
                authentication.forget_idle();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dohle_client::Properties;

    #[test]
    fn reads_that_wait_are_bounded() {
        let proxy = Proxy::new(RestConfig::from_properties(&Properties::default()).unwrap());
        let waiting: Vec<_> = (0..READS_IN_FLIGHT_MAX).map(|_| proxy.begin_read().unwrap()).collect();
        let refused = proxy.begin_read().unwrap_err();
        assert_eq!((refused.status().as_u16(), refused.code()), (429, 429));
        drop(waiting);
        assert!(proxy.begin_read().is_ok());
    }

    #[tokio::test]
    async fn a_scan_beyond_the_limit_waits_for_a_permit() {
        let proxy = Proxy::new(RestConfig::from_properties(&Properties::default()).unwrap());
        let mut running = join_all((0..CONSOLE_SCANS_MAX).map(|_| proxy.begin_scan())).await;
        let mut waiting = std::pin::pin!(proxy.begin_scan());
        assert!(futures_util::FutureExt::now_or_never(&mut waiting).is_none());
        running.pop();
        assert!(waiting.await.is_ok());
    }

    #[test]
    fn streams_are_bounded() {
        let proxy = Proxy::new(RestConfig::from_properties(&Properties::default()).unwrap());
        let open: Vec<_> = (0..STREAMS_MAX).map(|_| proxy.begin_stream().unwrap()).collect();
        let refused = proxy.begin_stream().unwrap_err();
        assert_eq!((refused.status().as_u16(), refused.code()), (429, 429));
        drop(open);
        assert!(proxy.begin_stream().is_ok());
    }
}
