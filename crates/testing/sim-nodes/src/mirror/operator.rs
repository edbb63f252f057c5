//! Runs the commands of a mirror, and deletes failed copies as the manual advises. A failure without a cause fails the run.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use dohle_client::Admin;
use dohle_protocol::messages::alter_mirror::{MirrorSettings, Setting};
use dohle_protocol::messages::mirror::{self, MirrorRequest, MirrorStatus};

use super::{random_node, sleep_up_to};
use crate::clients::Shared;
use crate::plan::NodeFault;
use crate::time::{block_on, millis, retry, secs};
use crate::topics::{self, ACCOUNTS, ARCHIVE, SCRATCH, TABLE, TRACES};
use crate::{Cluster, operator, os, trace};

pub(super) fn request(operation: i8) -> MirrorRequest {
    MirrorRequest {
        operation,
        name: "simulated".to_owned(),
        ..Default::default()
    }
}

pub(super) fn creation(source: &Cluster, target: &Cluster) -> MirrorRequest {
    let tiering = [("remote.storage.enable", "true"), ("local.retention.ms", "5000")].map(|(key, value)| Setting::new(key, value));
    MirrorRequest {
        settings: MirrorSettings {
            source: source.bootstrap_servers(),
            replication_factor: target.replication_factor() as i16,
            topic_config: if target.is_tiered() { tiering.into() } else { Vec::new() },
            ..Default::default()
        },
        ..request(mirror::CREATE)
    }
}

/// The operator of the cluster that has the copies.
pub(super) struct Operator<'a> {
    shared: &'a Shared,
    cluster: &'a Cluster,
    pub(super) admin: Admin,
    fragile_topics: &'a [String],
    /// Whether the cluster may have records that its source never got.
    pub(super) has_surplus: bool,
}

impl<'a> Operator<'a> {
    pub(super) fn new(shared: &'a Shared, cluster: &'a Cluster, fragile_topics: &'a [String]) -> Operator<'a> {
        Operator {
            shared,
            cluster,
            admin: cluster.admin(),
            fragile_topics,
            has_surplus: false,
        }
    }

    /// Fails the run unless something that happens to this topic explains why its copy has stopped.
    fn check_cause(&self, topic: &str, failure: &str) {
        let is_rewritten = self.cluster.is_tiered() || matches!(topic, TABLE | ACCOUNTS);
        let has_skipped_days = self.shared.history.borrow().clock_skew_max >= secs(86_400);
        let causes = [
            ("recreated", topic == SCRATCH),
            ("diverged", self.fragile_topics.iter().any(|it| it == topic)),
            ("deleted offsets", matches!(topic, ARCHIVE | TRACES)),
            ("delete.retention.ms", topic == ACCOUNTS || topic == TABLE && has_skipped_days),
            ("cannot be undone", is_rewritten),
            ("cannot be set aside", self.has_surplus && (is_rewritten || topic == TRACES)),
        ];
        match causes.iter().find(|(words, is_possible)| *is_possible && failure.contains(words)) {
            Some((words, _)) => trace::count(&format!("mirror: failure with \"{words}\"")),
            None => trace::fail(format!("wrong mirror: {topic} has failed: {failure}")),
        }
    }

    pub(super) async fn call(&self, request: &MirrorRequest) -> Result<MirrorStatus> {
        let status = self.admin.mirror(request).await?.pop().context("no mirror")?;
        for (topic, cause) in status.warnings.iter().filter_map(|it| it.split_once(" is copied anew: ")) {
            self.check_cause(topic.trim_start_matches("Topic "), cause);
        }
        Ok(status)
    }

    /// Fails if it has deleted a copy.
    async fn delete_failed_copies(&self) -> Result<MirrorStatus> {
        let status = self.call(&request(mirror::DESCRIBE)).await?;
        let mut deleted = Vec::new();
        for topic in status.topics.iter().filter(|topic| !topic.is_drill) {
            let failures = Vec::from_iter(topic.partitions.iter().filter_map(|it| it.stored.failure.as_ref()));
            failures.iter().for_each(|failure| self.check_cause(&topic.name, failure));
            if !failures.is_empty() && mirror::TopicState::from_code(topic.state).follows() {
                trace::line(format_args!("deletes the failed copy of {}", topic.name));
                self.admin.delete_topic(&topic.name).await?;
                deleted.push(&topic.name);
            }
        }
        ensure!(deleted.is_empty(), "{deleted:?} are copied anew");
        Ok(status)
    }

    /// A mirror copies no deletions, so the manual has the operator repeat them.
    pub(super) fn repeat_group_deletions(&self) {
        let groups = self.shared.history.borrow().deleted_groups.clone();
        retry("the deletion of groups", async || {
            self.admin.delete_groups(&groups).await?;
            let left = crate::audit::undeleted_group(&self.admin, self.shared).await?;
            ensure!(left.is_none(), "{left:?}");
            Ok(())
        });
    }

    async fn ensure_all_are_copying(&self, source: &Admin) -> Result<()> {
        let status = self.delete_failed_copies().await?;
        let names = topics::of(self.shared);
        let copied = BTreeSet::from_iter(status.topics.iter().map(|topic| (topic.source_id, topic.partitions.len())));
        for topic in source.list_topics().await?.iter().filter(|topic| names.contains(&&*topic.name)) {
            ensure!(
                copied.contains(&(topic.id, topic.partitions.len())),
                "no copy of {}: {:?}",
                topic.name,
                status.errors
            );
        }
        for topic in &status.topics {
            ensure!(topic.partitions.iter().all(|it| it.lag >= 0), "{topic:?}");
        }
        Ok(())
    }

    pub(super) fn wait_for_copies_of(&self, source: &Cluster) {
        let source = source.admin();
        retry("copies of all topics", async || self.ensure_all_are_copying(&source).await);
    }

    async fn ensure_equal(&self, topics: Option<Vec<String>>) -> Result<()> {
        let verify = MirrorRequest {
            topics,
            ..request(mirror::VERIFY)
        };
        for topic in self.call(&verify).await?.topics {
            for it in &topic.partitions {
                // A failure is the difference too. A partition that awaits its comparison has announced that it may have one.
                if it.difference.is_some() && it.stored.failure.is_none() && !it.stored.needs_comparison {
                    trace::fail(format!("wrong mirror: {} is {it:?}", topic.name));
                }
                let is_equal = it.verified_records >= 0 && (it.lag == 0 || it.stored.is_sealed);
                ensure!(
                    is_equal || it.stored.is_sealed && it.stored.failure.is_some(),
                    "{} is {it:?}",
                    topic.name
                );
            }
        }
        Ok(())
    }

    /// Waits until the copies have all records of a source to which nobody writes.
    pub(super) fn verify(&self, source: &Cluster) {
        let source = source.admin();
        retry("equal logs", async || {
            self.ensure_all_are_copying(&source).await?;
            self.ensure_equal(None).await
        });
    }

    /// Leaves out the topic whose later tombstones expire, on either side.
    pub(super) fn verify_stopped(&self) {
        let names = Vec::from_iter(
            topics::of(self.shared)
                .into_iter()
                .filter(|name| *name != ACCOUNTS)
                .map(str::to_owned),
        );
        retry("equal logs", async || self.ensure_equal(Some(names.clone())).await);
    }

    /// Runs `check` once for each replica, because all must have the same records.
    pub(super) fn with_each_leader(&self, check: impl Fn()) {
        check();
        for _ in 1..self.cluster.replication_factor() {
            retry("a reassignment", async || operator::prefer_followers(&self.admin).await);
            retry("new leaders", async || operator::elect_preferred(&self.admin).await);
            check();
        }
    }

    /// Crashes nodes at random points of an operation, and repeats it until it has succeeded.
    pub(super) fn run_despite_crashes(&self, request: &MirrorRequest) {
        let latency_ms = os::with(|os| os.machines.latency.as_millis() as usize);
        for _ in 0..os::below(4) {
            let after = millis(os::below(100 + 30 * latency_ms) as u64);
            let _ = block_on(async { tokio::time::timeout(after, self.call(request)).await });
            self.cluster.inject(random_node(self.cluster), NodeFault::Crash, secs(1));
            sleep_up_to(secs(5));
        }
        retry("the operation of the mirror", async || {
            self.delete_failed_copies().await?;
            self.call(request).await
        });
    }
}
