//! The object `owner`, which says which cluster may write and delete under the store's prefix.
//!
//! It holds a token that the cluster also keeps in its metadata. Each broker replaces the token once after its start: first in the metadata,
//! then in the store with a conditional write. So of two clusters that were started from copies of the same disks, only one knows the token.
//! The token is also replaced after a pointer has moved, because an older copy of the disks would take the new objects for garbage.
//!
//! Only the broker that proposed the first token creates the object in an empty store. So a broker whose URL names another place, such as a
//! directory that is not mounted, uploads nothing there.

use std::collections::VecDeque;

use bytes::Bytes;
use dohle_metadata::controller::log_starts::Retention;
use dohle_metadata::record::TierOwnerRecord;
use dohle_protocol::id::LeaderEpoch;
use dohle_remote_store::{ErrorKind, Range, Store, Version};
use dohle_tier::TOPICS_PREFIX;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use crate::error::TierError;
use crate::limits;
use crate::metrics::StoreCheck;
use crate::service::TieredStorage;

const NAME: &str = "owner";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    pub cluster_id: String,
    pub token: Uuid,
}

/// What this broker has found out about the store's owner.
#[derive(Debug, Default)]
pub(crate) struct Ownership {
    confirmed_at: Option<Instant>,
    has_new_token: bool,
    /// The last tokens that this broker has tried to write. A store without conditional writes may apply such a write after later ones.
    written: VecDeque<Uuid>,
    /// When the last check failed, and why.
    failure: Option<(Instant, String)>,
}

impl Ownership {
    /// `None` if a new check is needed. Callers that have waited for a check share its failure, or each would wait for a timeout in turn.
    fn known(&self, asked_at: Instant) -> Option<Result<(), TierError>> {
        if self.confirmed_at.is_some_and(|at| at + limits::OWNER_CHECK_VALIDITY > asked_at) {
            return Some(Ok(()));
        }
        let (_, message) = self.failure.as_ref().filter(|(at, _)| *at > asked_at)?;
        Some(Err(TierError::Unusable(message.clone())))
    }

    fn record_write(&mut self, token: Uuid) {
        if !self.written.contains(&token) {
            self.written.push_front(token);
            self.written.truncate(limits::OWNER_TOKENS_REMEMBERED_MAX);
        }
    }
}

impl Owner {
    fn encode(&self) -> Bytes {
        format!("cluster.id={}\ntoken={}\n", self.cluster_id, self.token).into()
    }

    fn decode(bytes: &[u8]) -> Option<Owner> {
        let text = str::from_utf8(bytes).ok()?;
        let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key));
        Some(Owner {
            cluster_id: value("cluster.id=")?.to_owned(),
            token: value("token=")?.parse().ok()?,
        })
    }
}

/// `None` if no cluster has used the store.
pub async fn read_owner(store: &Store) -> Result<Option<Owner>, TierError> {
    Ok(read(store).await?.map(|(owner, _)| owner))
}

/// Makes a new cluster the owner, whose metadata has to hold the returned record. The former owner stops within seconds.
pub async fn take_over(store: &Store, cluster_id: &str) -> Result<TierOwnerRecord, TierError> {
    let (cluster_id, token) = (cluster_id.to_owned(), Uuid::new_v4());
    store.put(NAME, Owner { cluster_id, token }.encode()).await?;
    Ok(TierOwnerRecord {
        previous: token,
        current: token,
        ..TierOwnerRecord::default()
    })
}

async fn read(store: &Store) -> Result<Option<(Owner, Version)>, TierError> {
    let fetched = match store.get(NAME, Range::All).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        fetched => fetched?,
    };
    let owner = Owner::decode(&fetched.bytes).ok_or_else(|| TierError::Corrupt {
        url: store.url_of(NAME),
        reason: "it must have the lines cluster.id=ID and token=UUID".to_owned(),
    })?;
    Ok(Some((owner, fetched.version)))
}

impl TieredStorage {
    /// The store, if this cluster owns it. Ask before every write and deletion.
    pub(crate) async fn owned_store(&self) -> Result<&Store, TierError> {
        let store = self.bucket.store()?;
        let asked_at = Instant::now();
        let mut ownership = self.ownership.lock().await;
        if let Some(known) = ownership.known(asked_at) {
            return known.map(|()| store);
        }
        let confirmed = self.confirm(store, &mut ownership).await;
        ownership.failure = confirmed.as_ref().err().map(|error| (Instant::now(), error.to_string()));
        self.health.note_store(StoreCheck::Owner, confirmed.as_ref().err());
        confirmed.map(|()| store)
    }

    /// Call this after a pointer was proposed.
    pub(crate) fn record_token_use(&self) {
        self.used_token.send_replace(self.current_token());
    }

    /// Replaces the token one backup interval after this broker has moved a pointer, unless another broker has done so.
    ///
    /// It holds no lock while it waits for the controller, so that backups go on without one.
    pub(crate) async fn renew_token(&self) {
        let mut used = self.used_token.subscribe();
        while used.changed().await.is_ok() {
            let Some(token) = *used.borrow_and_update() else { continue };
            tokio::time::sleep(self.interval("remote.log.backup.interval.ms")).await;
            while let Err(error) = self.replace_token(token).await {
                tracing::debug!("cannot replace the token of the store's owner; retrying: {error}");
                tokio::time::sleep(limits::RETRY_DELAY_MAX).await;
            }
        }
    }

    /// Makes a pending replacement of the token before a shutdown.
    pub async fn finish(&self) {
        let Some(token) = self.current_token().filter(|token| *self.used_token.borrow() == Some(*token)) else {
            return;
        };
        if !matches!(timeout(limits::LAST_TOKEN_TIME_MAX, self.replace_token(token)).await, Ok(Ok(()))) {
            tracing::warn!("stopping without a new token in the store: an older copy of the disks would set the last uploads aside");
        }
    }

    async fn replace_token(&self, token: Uuid) -> Result<(), TierError> {
        // The store must hold a token before the metadata replaces it.
        self.confirm_again().await?;
        if self.current_token() == Some(token) {
            self.propose_token(token).await?;
            self.confirm_again().await?;
        }
        Ok(())
    }

    fn current_token(&self) -> Option<Uuid> {
        self.node.quorum.image().tiers().owner().map(|known| known.current)
    }

    async fn confirm_again(&self) -> Result<(), TierError> {
        self.ownership.lock().await.confirmed_at = None;
        self.owned_store().await.map(drop)
    }

    async fn confirm(&self, store: &Store, ownership: &mut Ownership) -> Result<(), TierError> {
        let url = store.url_of(NAME);
        let owned_by = |owner: String| TierError::NotOwner { url: url.clone(), owner };
        let mut failure = owned_by("another cluster".to_owned());
        for _ in 0..limits::OWNER_STEPS_MAX {
            let stored = read(store).await?;
            let image = self.node.quorum.image();
            let cluster_id = image.cluster_id().unwrap_or_default().to_owned();
            let (token, version) = match (stored, image.tiers().owner()) {
                (None, None) => {
                    self.propose_token(Uuid::nil()).await?;
                    continue;
                }
                (None, Some(known)) => {
                    let is_first = known.previous.is_nil() && known.current.as_u64_pair().1 == self.token_suffix();
                    if !is_first && store.list(TOPICS_PREFIX, None, 1).await?.is_empty() {
                        // Or another broker is about to create it.
                        let (url, token) = (url.clone(), known.current);
                        failure = TierError::OtherStore { url, cluster_id, token };
                        tokio::time::sleep(limits::RETRY_DELAY_MIN).await;
                        continue;
                    }
                    ownership.has_new_token = false;
                    (known.current, None)
                }
                (Some((stored, _)), _) if stored.cluster_id != cluster_id => {
                    failure = owned_by(format!("cluster {}", stored.cluster_id.escape_debug()));
                    break;
                }
                (Some((stored, _)), Some(known)) if stored.token == known.current => {
                    if ownership.has_new_token {
                        // A directory is checked before each write: after an unmount, one upload would make the mount point the store.
                        ownership.confirmed_at = (!store.is_directory()).then(Instant::now);
                        return Ok(());
                    }
                    self.propose_token(known.current).await?;
                    ownership.has_new_token = true;
                    continue;
                }
                (Some((stored, version)), Some(known)) if stored.token == known.previous || ownership.written.contains(&stored.token) => {
                    (known.current, Some(version))
                }
                (Some(_), _) => {
                    // Or another broker has replaced the token, and this one has not applied that yet.
                    failure = owned_by("a copy of this cluster, or a later state of it,".to_owned());
                    tokio::time::sleep(limits::RETRY_DELAY_MIN).await;
                    continue;
                }
            };
            ownership.record_write(token);
            match store.replace(NAME, Owner { cluster_id, token }.encode(), version.as_ref()).await {
                Err(error) if !matches!(error.kind(), ErrorKind::Exists | ErrorKind::Changed) => return Err(error.into()),
                _ => {}
            }
        }
        Err(failure)
    }

    /// The second half of every token that this broker proposes.
    fn token_suffix(&self) -> u64 {
        self.node.config.node_id.unsigned_abs().into()
    }

    /// It does not matter which broker's new token wins.
    async fn propose_token(&self, previous: Uuid) -> Result<(), TierError> {
        let record = TierOwnerRecord {
            previous,
            current: Uuid::from_u64_pair(Uuid::new_v4().as_u64_pair().0, self.token_suffix()),
            ..TierOwnerRecord::default()
        };
        match self.propose(LeaderEpoch::NONE, record.into(), Retention::NONE).await {
            Err(error) if error.is_outdated() => Ok(()),
            result => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_check_counts_for_those_who_waited_for_it() {
        let asked_at = Instant::now();
        let failed_at = asked_at + limits::RETRY_DELAY_MAX;
        let ownership = Ownership {
            failure: Some((failed_at, "timed out".to_owned())),
            ..Ownership::default()
        };
        assert_eq!(ownership.known(asked_at).unwrap().unwrap_err().to_string(), "timed out");
        assert!(ownership.known(failed_at).is_none());
    }

    #[test]
    fn a_confirmation_expires() {
        let now = Instant::now();
        let ownership = Ownership {
            confirmed_at: Some(now),
            ..Ownership::default()
        };
        assert!(matches!(ownership.known(now), Some(Ok(()))));
        assert!(ownership.known(now + limits::OWNER_CHECK_VALIDITY).is_none());
    }
}
