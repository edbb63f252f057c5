//! Remembers which clients have changed the cluster through this node, for `dohle explain`. The metadata log does not store that.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use dohle_audit::Change;
use dohle_network::ClientIdentity;
use dohle_network::audit::{AuditContext, Audited, made_changes};
use dohle_protocol::ApiKey;
use dohle_protocol::client_observations::ObservedClient;
use dohle_protocol::observations::HISTORY_MS;
use dohle_service::clock;
use parking_lot::Mutex;

use crate::client::ControllerClient;
use crate::limits::{AUTHORED_CHANGES_MAX, AUTHORED_TEXT_BYTES_MAX};

/// One change that a client has made.
#[derive(Debug, Clone)]
pub struct AuthoredChange {
    pub time_ms: i64,
    pub api: ApiKey,
    /// The type and the name of the resource, and the details without secrets, as in the audit log.
    pub resource_type: &'static str,
    pub resource: String,
    pub details: String,
    /// The offsets of the metadata log that this node had applied before and after the request.
    pub offsets: (i64, i64),
    pub client: Arc<ObservedClient>,
    /// Whether the node has created the topic because the client needed it.
    pub is_automatic: bool,
}

/// The changes by API key. Each API has its own limit, so that a flood of one does not displace the others.
#[derive(Debug, Default)]
pub struct Authors(Mutex<BTreeMap<i16, VecDeque<Arc<AuthoredChange>>>>);

impl Authors {
    /// The changes of the last hour, in the order of time for each API.
    pub fn recent(&self, now_ms: i64) -> Vec<Arc<AuthoredChange>> {
        let all = self.0.lock();
        all.values()
            .flatten()
            .filter(|it| it.time_ms > now_ms - HISTORY_MS)
            .cloned()
            .collect()
    }

    fn record(&self, change: AuthoredChange) {
        let mut all = self.0.lock();
        let changes = all.entry(change.api.code()).or_default();
        if changes.len() == AUTHORED_CHANGES_MAX {
            changes.pop_front();
        }
        changes.push_back(Arc::new(change));
    }
}

/// The changes of an authorized request that is being handled.
pub struct PendingChanges {
    changes: Vec<Change>,
    after_offset: i64,
    is_automatic: bool,
}

impl PendingChanges {
    /// `None` unless the request makes changes that timelines show.
    #[inline]
    pub fn of<R: Audited>(controller: &ControllerClient, request: &R) -> Option<Box<PendingChanges>> {
        let is_shown = matches!(
            R::KEY,
            ApiKey::CreateTopics
                | ApiKey::DeleteTopics
                | ApiKey::CreatePartitions
                | ApiKey::DeleteRecords
                | ApiKey::AlterPartitionReassignments
                | ApiKey::AlterConfigs
                | ApiKey::IncrementalAlterConfigs
                | ApiKey::AlterClientQuotas
                | ApiKey::CreateAcls
                | ApiKey::DeleteAcls
        );
        if !is_shown {
            return None;
        }
        let context = AuditContext {
            image: controller.quorum.image(),
            is_node: false,
        };
        let pending = request.is_change(&context).then(|| PendingChanges {
            changes: request.changes(&context).take(AUTHORED_CHANGES_MAX).collect(),
            after_offset: controller.applied_offset.offset().0,
            is_automatic: false,
        });
        pending.map(Box::new)
    }

    pub(crate) fn set_automatic(&mut self) {
        self.is_automatic = true;
    }

    /// Records the changes that have succeeded. This node must have applied them.
    pub fn finish<R: Audited>(self, controller: &ControllerClient, client: &ClientIdentity, response: &R::Response) {
        let cut = |text: &str| text[..text.floor_char_boundary(AUTHORED_TEXT_BYTES_MAX)].to_owned();
        let client = Arc::new(client.observed());
        let offsets = (self.after_offset, controller.applied_offset.offset().0);
        let time_ms = clock::now_ms();
        for change in made_changes::<R>(self.changes, response) {
            controller.authors.record(AuthoredChange {
                time_ms,
                api: R::KEY,
                resource_type: change.resource_type,
                resource: cut(&change.resource),
                details: cut(&change.details.to_string()),
                offsets,
                client: Arc::clone(&client),
                is_automatic: self.is_automatic,
            });
        }
    }
}
