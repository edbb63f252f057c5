//! Checks that a partition has a leader soon after its available replicas provably have every acknowledged record.
//!
//! A process polls the metadata as any client may, and compares it with the state of the machines. It judges only while the cluster is
//! calm: the same nodes serve, among them a majority of the controllers, and no link or disk has a fault. `proof` has the rules.

mod proof;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, ensure};
use dohle_client::admin::entity_configs::EntityType;
use dohle_client::admin::topics::{PartitionDescription, TopicDescription};
use dohle_client::cluster::Topics;
use dohle_client::{Admin, ClientConfig, TopicPartition};
use tokio::time::timeout;

use crate::clients::{SHARE_GROUP, Shared};
use crate::durability::Durability;
use crate::losses::{hidden_end, local_offsets};
use crate::os::{self, CLIENT_PORT, MachineId, host_name, now};
use crate::time::{retry_within, secs};
use crate::{Cluster, operator, topics, trace};
use proof::{Evidence, Replica, State};

/// The calm after which a partition must have its leader. It covers a failover of the controller, and a broker's session.
pub(crate) const ELECTION_TIME: Duration = secs(25);
/// The calm after which a broker that is down has been fenced, and the leaders have reacted.
pub(crate) const FENCING_TIME: Duration = secs(15);
/// The calm after which all brokers have the current metadata.
const PROPAGATION_TIME: Duration = secs(3);
/// The time in which [`check_others`] must succeed.
pub(crate) const CHECK_TIME: Duration = secs(30);
const POLL_INTERVAL: Duration = secs(1);
const REQUEST_TIMEOUT: Duration = secs(3);

struct Watcher {
    shared: Rc<Shared>,
    /// The nodes that serve, each with its number of starts.
    serving: BTreeMap<MachineId, u32>,
    calm_since: Duration,
    admin: Option<Admin>,
    /// By topic id and partition.
    evidence: BTreeMap<(u128, i32), Evidence>,
    /// When each partition last had all replicas in sync. Earlier settings no longer matter.
    whole_at: BTreeMap<(u128, i32), Duration>,
}

/// Runs until it is killed, or fails the run.
pub(crate) async fn watch(shared: Rc<Shared>) -> Result<()> {
    let mut watcher = Watcher {
        shared,
        serving: BTreeMap::new(),
        calm_since: now(),
        admin: None,
        evidence: BTreeMap::new(),
        whole_at: BTreeMap::new(),
    };
    loop {
        if watcher.calm_for() >= PROPAGATION_TIME
            && let Ok(Ok(topics)) = timeout(REQUEST_TIMEOUT, watcher.describe_topics()).await
            // A fault may have struck during the request.
            && watcher.calm_for() >= PROPAGATION_TIME
        {
            for topic in &topics {
                topic
                    .partitions
                    .iter()
                    .for_each(|partition| watcher.check_partition(topic, partition));
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Fails the run if the fault of node `sick` keeps another broker fenced, or without a controller.
pub(crate) fn check_others(cluster: &Cluster, sick: MachineId) {
    let others = Vec::from_iter(cluster.brokers().filter(|id| *id != sick));
    let servers = Vec::from_iter(others.iter().map(|id| format!("{}:{CLIENT_PORT}", host_name(*id)))).join(",");
    let properties = cluster.client_properties(&[("bootstrap.servers", &servers)]);
    let attempt = async || -> Result<()> {
        let admin = Admin::connect(ClientConfig::from_properties(&properties)?).await?;
        let listed = Vec::from_iter(admin.cluster().refresh(Topics::None).await?.brokers.keys().copied());
        ensure!(
            others.iter().all(|id| listed.contains(&(*id as i32))),
            "only the brokers {listed:?} are unfenced"
        );
        let unchanged = operator::set("share.auto.offset.reset", "earliest");
        Ok(admin
            .alter_entity_configs(EntityType::Group, SHARE_GROUP, &unchanged, false)
            .await?)
    };
    retry_within(CHECK_TIME, &format!("the cluster to work without node {sick}"), async || {
        timeout(REQUEST_TIMEOUT, attempt()).await?
    });
    trace::count("checker: saw the others work beside a firewall");
}

impl Watcher {
    fn calm_for(&mut self) -> Duration {
        let cluster = &self.shared.cluster;
        let ready = cluster.nodes().filter(|id| cluster.node(*id).is_ready());
        let serving = BTreeMap::from_iter(ready.map(|id| (id, cluster.node(id).starts)));
        // A controller on another disk may serve, but is sure to vote only while all others run.
        let is_complete = cluster.controllers().all(|id| serving.contains_key(&id));
        let votes = |id: &MachineId| serving.contains_key(id) && (is_complete || !cluster.node(*id).has_changed_first_disk);
        let removed = self.shared.removed_voters.borrow().clone();
        let has_majority = |without: &[MachineId]| {
            let voters = cluster.controllers().filter(|id| !without.contains(id));
            2 * voters.clone().filter(votes).count() > voters.count()
        };
        let has_quorum = has_majority(&[]) && has_majority(&removed);
        if serving != self.serving || !has_quorum {
            (self.serving, self.calm_since, self.admin) = (serving, now(), None);
        }
        let ends_of_faults = cluster.nodes().map(|id| cluster.node(id).impaired_until());
        let end = ends_of_faults.fold(os::with(|os| os.machines.impaired_until()), Duration::max);
        self.calm_since = self.calm_since.max(end.min(now()));
        now() - self.calm_since
    }

    /// Keeps its connection only if the requests succeed.
    async fn describe_topics(&mut self) -> Result<Vec<TopicDescription>> {
        let admin = match self.admin.take() {
            Some(admin) => admin,
            None => self.shared.cluster.connect_admin().await?,
        };
        let names = Vec::from_iter(admin.list_topics().await?.iter().map(|topic| topic.name.to_string()));
        let topics = admin.describe_topics(&names, i32::MAX).await?;
        self.admin = Some(admin);
        Ok(topics)
    }

    fn check_partition(&mut self, topic: &TopicDescription, partition: &PartitionDescription) {
        let name = TopicPartition::new(topic.name.as_str(), partition.index);
        let (key, calm) = ((topic.id.as_u128(), partition.index), now() - self.calm_since);
        let whole_at = self.whole_at.entry(key).or_default();
        // After a change, a proof must hold for both settings, and only the higher minimum shows that the partition takes writes.
        let mut settings = topics::durabilities(&self.shared, &name.topic, whole_at.saturating_sub(PROPAGATION_TIME)..now());
        settings.sort_by_key(|it| it.min_isr);
        let mut states = Vec::from_iter(settings.iter().map(|it| state_of(&self.shared, &name, partition, it)));
        let state = states.pop().expect("some settings are always in force");
        if partition.leader >= 0 && state.replicas.iter().all(|it| it.is_up && it.is_in_sync) {
            *whole_at = now();
        }
        let evidence = self.evidence.entry(key).or_default();
        let proof = evidence
            .proof(&state)
            .filter(|_| states.iter().all(|other| evidence.proof(other).is_some()));
        if let Some(leader) = state.replicas.iter().find(|it| it.is_up && it.id as i32 == partition.leader) {
            if let Some(proof) = proof.filter(|_| evidence.is_elected_after_restart(leader)) {
                trace::count(&format!("checker: saw a restarted leader, as {proof}"));
            }
            evidence.observe_leader(&state, leader, calm >= FENCING_TIME);
        } else if calm >= ELECTION_TIME {
            match proof {
                Some(proof) => trace::fail(format!(
                    "needless wait: {name} has no leader, although {proof}: {state:?} {evidence:?}"
                )),
                None => trace::count("checker: let a partition wait"),
            }
        }
    }
}

fn state_of(shared: &Shared, name: &TopicPartition, partition: &PartitionDescription, settings: &Durability) -> State {
    let cluster = &shared.cluster;
    let broker_policy = cluster.setting("log.flush.policy");
    let is_degraded = partition.leader < 0 || partition.replicas.iter().any(|id| !cluster.node(*id as MachineId).is_ready());
    let replicas = partition.replicas.iter().map(|raw_id| {
        let id = *raw_id as MachineId;
        let offsets = if is_degraded { local_offsets(shared, name, id) } else { 0..0 };
        let hidden_end = hidden_end(shared, name, id);
        let is_destroyed = shared.has_destroyed_log(name, id);
        let node = cluster.node(id);
        // The broker cannot know whether it had created an empty log on the volume.
        let may_be_hidden = node.lacks_a_volume() && offsets.is_empty();
        let is_missing = is_destroyed || hidden_end.is_some() || may_be_hidden;
        Replica {
            id,
            is_up: node.is_ready(),
            starts: node.starts,
            is_missing,
            is_intact: !is_missing && !node.has_altered_files,
            is_in_sync: partition.in_sync.contains(raw_id),
            is_eligible: partition.eligible.iter().flatten().any(|other| other == raw_id),
            was_eligible: partition.last_known_eligible.iter().flatten().any(|other| other == raw_id),
            log_end: offsets.end,
            hidden_end,
        }
    });
    State {
        replicas: replicas.collect(),
        replication_factor: settings.replicas,
        min_isr: settings.min_isr,
        syncs_on_commit: settings.syncs_on_commit(broker_policy.as_deref()),
        lost_end: shared.lost_end(name),
    }
}
