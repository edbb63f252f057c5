//! Elects partition leaders when a broker leaves, returns, or may have lost records.

use std::collections::BTreeMap;

use dohle_protocol::id::BrokerId;

use super::Controller;
use super::draft::Draft;
use super::partition_change::{Cause, Leaving, PartitionChange, TopicRules};
use crate::config::broker::BrokerView;
use crate::config::replication::min_isr;
use crate::config::topic::topic_key;
use crate::image::ClusterImage;
use crate::image::topics::PartitionImage;
use crate::mutant::{Mutant, mutant_is};

impl Controller {
    /// Removes the broker from its leaderships, and from the ISRs in which it is not the last replica.
    pub(super) fn leave(&self, draft: &mut Draft, broker: BrokerId, leaving: Leaving) {
        let concerned = |draft: &Draft, topic: &str, partition: &PartitionImage| match partition.leader == broker {
            // An eligible replica would lack what this leader has acknowledged with `acks=1`, so it is released first.
            true => leaving != Leaving::Clean || (partition.successor.is_none() && !awaits_release(draft, topic, partition)),
            false => partition.isr.contains(&broker) || partition.successor == Some(broker),
        };
        self.change_partitions(draft, Cause::Leaving(broker, leaving), concerned);
    }

    /// Handles a broker that may have lost records: removes its leaderships, and moves it from the ISR or ELR to the last known ELR.
    pub(super) fn mark_possible_loss(&self, draft: &mut Draft, broker: BrokerId) {
        self.change_partitions(draft, Cause::Crash(broker), |_, _, partition| partition.counts_as_complete(broker));
    }

    /// Elects leaders for the partitions that have no active leader, where a replica is available.
    pub(super) fn elect(&self, draft: &mut Draft) {
        let brokers = draft.image().brokers().clone();
        self.change_partitions(draft, Cause::Routine, |_, _, partition| !brokers.is_active(partition.leader));
    }

    /// Elects leaders for the partitions that have waited for the log or the report of a broker that is now gone.
    pub(super) fn elect_without(&self, draft: &mut Draft, gone: BrokerId) {
        self.change_partitions(draft, Cause::Routine, |_, _, it| it.leader.is_none() && it.replicas.contains(&gone));
    }

    /// Clears the ELRs where the ISR is large enough after a change of `min.insync.replicas`.
    pub(super) fn review_eligible(&self, draft: &mut Draft) {
        self.change_partitions(draft, Cause::NewMinimum, |_, _, it| {
            !it.elr.is_empty() || !it.last_known_elr.is_empty()
        });
    }

    /// Prepares for the level at which unclean recovery compares only the last known ELR. A lone leader of 0.7.0 may not have synced.
    pub(super) fn keep_second_copies(&self, draft: &mut Draft) {
        self.change_partitions(draft, Cause::Upgrade, |_, _, it| it.replicas.len() > 1 && it.has_no_second_copy());
    }

    /// Writes a record for each partition that matches `concerned`, and changes for this cause.
    pub(super) fn change_partitions(&self, draft: &mut Draft, cause: Cause, concerned: impl Fn(&Draft, &str, &PartitionImage) -> bool) {
        let mut records = Vec::new();
        for topic in draft.image().topics().iter() {
            let mut of_topic = topic
                .partitions
                .iter()
                .filter(|(_, it)| concerned(draft, &topic.name, it))
                .peekable();
            if of_topic.peek().is_some() {
                let rules = self.rules(draft, &topic.name);
                let changes = of_topic.map(|(index, partition)| PartitionChange::new((topic.id, *index), partition, rules, cause));
                records.extend(changes.filter_map(PartitionChange::record).map(Into::into));
            }
        }
        draft.extend(records);
    }

    pub(super) fn rules<'a>(&self, draft: &'a Draft, topic: &str) -> TopicRules<'a> {
        let (image, view) = (draft.image(), self.view(draft.image()));
        let allows_unclean = topic_value(image, view, topic, "unclean.leader.election.enable");
        TopicRules {
            image,
            observations: &draft.observations,
            min_insync_replicas: min_isr(image, topic, view),
            unclean_election: allows_unclean.trim().eq_ignore_ascii_case("true"),
        }
    }
}

/// Whether a partition that `broker` leads, or for which it is eligible, commits nothing until its leader has released the ELR.
pub(super) fn awaits_releases(draft: &Draft, broker: BrokerId) -> bool {
    draft.image().topics().iter().any(|topic| {
        let mut concerned = topic
            .partitions
            .values()
            .filter(|it| it.leader == broker || it.elr.contains(&broker));
        concerned.any(|partition| awaits_release(draft, &topic.name, partition))
    })
}

/// Whether the leader is about to release the ELR, by the `min.insync.replicas` that it has reported.
fn awaits_release(draft: &Draft, topic: &str, partition: &PartitionImage) -> bool {
    let (image, no_settings) = (draft.image(), BTreeMap::new());
    let view = BrokerView::of(
        image,
        partition.leader,
        draft.broker_files.get(partition.leader).unwrap_or(&no_settings),
    );
    partition.needs_release(image)
        && image.broker(partition.leader).is_some_and(|leader| !leader.fenced)
        && partition.isr.len() >= min_isr(image, topic, view)
        && !mutant_is(Mutant::StopsBeforeRelease)
}

fn topic_value(image: &ClusterImage, view: BrokerView<'_>, topic: &str, name: &str) -> String {
    match image.topic_config(topic).get(name) {
        Some(value) => value.clone(),
        None => topic_key(name).map_or_else(String::new, |key| view.topic_default(key)),
    }
}
