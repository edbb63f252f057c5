//! The applications, written with `dohle-client`. Each is a process that exits at an error, and is restarted.

mod consumers;
mod producers;
mod share;
mod streams;
mod supervisor;
pub(crate) mod tables;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use dohle_client::{Admin, Consumer, ConsumerRecord, Properties, TopicPartition};

use crate::deletions::Deletions;
use crate::durability::Durability;
use crate::history::{Checked, History, RecordId};
use crate::losses::Losses;
use crate::os::{self, MachineId};
use crate::plan::Client;
use crate::{Cluster, WorkloadOptions, status, trace};

pub(crate) const CONSUMER_GROUP: &str = "readers";
pub(crate) const COPIER_GROUP: &str = "copiers";
pub(crate) const SHARE_GROUP: &str = "workers";
pub(crate) const STREAMS_GROUP: &str = "processors";
pub(crate) const POLL_TIMEOUT: Duration = Duration::from_secs(1);
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);

pub(crate) struct Shared {
    pub(crate) cluster: Cluster,
    pub(crate) clients: Vec<Client>,
    pub(crate) options: WorkloadOptions,
    /// The topics that have settings of their own. Only these may lose records to faults.
    pub(crate) drawn_topics: BTreeMap<String, Durability>,
    /// The nodes that lose power after the next successful operation.
    pub(crate) cut_on_success: RefCell<Vec<MachineId>>,
    /// The partitions in which a batch was corrupted on purpose.
    pub(crate) corrupted: RefCell<Vec<TopicPartition>>,
    losses: RefCell<Losses>,
    pub(crate) deletions: RefCell<Deletions>,
    applications: RefCell<Vec<supervisor::Application>>,
    copiers_are_classic: bool,
    pub(crate) history: RefCell<History>,
    /// The kinds of clients that have completed some work since this was cleared.
    pub(crate) progress: RefCell<BTreeSet<Client>>,
    /// The broker that has acknowledged the latest record.
    pub(crate) leader: Cell<MachineId>,
    /// New connections go to the second cluster.
    pub(crate) uses_mirror: Cell<bool>,
    /// The settings that [`Operation::ChangeSettings`](crate::Operation::ChangeSettings) gives some of the drawn topics, and takes back.
    pub(crate) later_topics: RefCell<BTreeMap<String, Durability>>,
    /// One entry for each removal of a controller's vote that may be in force.
    pub(crate) removed_voters: RefCell<Vec<MachineId>>,
    /// The operator has set the copiers' offsets after a restore.
    pub(crate) has_reset_copiers: Cell<bool>,
    /// The operator's latest choice for the table of `events`, which had stopped after a loss of records.
    table_resume: RefCell<Option<String>>,
}

impl Shared {
    pub(crate) fn new(
        cluster: &Cluster,
        clients: &[Client],
        options: WorkloadOptions,
        drawn_topics: BTreeMap<String, Durability>,
    ) -> Rc<Shared> {
        let shared = Rc::new(Shared {
            cluster: cluster.clone(),
            clients: clients.to_vec(),
            options,
            drawn_topics,
            cut_on_success: RefCell::default(),
            corrupted: RefCell::default(),
            losses: RefCell::default(),
            deletions: RefCell::default(),
            applications: RefCell::default(),
            copiers_are_classic: os::below(2) == 0,
            leader: Cell::new(*cluster.brokers().end()),
            uses_mirror: Cell::new(false),
            later_topics: RefCell::default(),
            removed_voters: RefCell::default(),
            has_reset_copiers: Cell::new(false),
            table_resume: RefCell::default(),
            history: RefCell::default(),
            progress: RefCell::default(),
        });
        supervisor::start(Rc::clone(&shared));
        shared
    }

    /// Tells the checker what faults and operators have destroyed by now.
    pub(crate) fn inspect_disks(&self) {
        self.losses.borrow_mut().update(self);
        self.deletions.borrow_mut().update(self);
    }

    pub(crate) fn has_destroyed_log(&self, partition: &TopicPartition, id: MachineId) -> bool {
        self.losses.borrow().has_destroyed_log(partition, id)
    }

    pub(crate) fn lost_end(&self, partition: &TopicPartition) -> Option<i64> {
        self.losses.borrow().lost_end(partition)
    }

    /// Forgets the faults before a restore, which has its own rules.
    pub(crate) fn forget_losses(&self) {
        self.losses.take();
    }

    pub(crate) fn check(&self, check: impl FnOnce(&mut History) -> Checked) {
        if let Err(violation) = check(&mut self.history.borrow_mut()) {
            trace::fail(violation.0);
        }
    }

    fn completed(&self, client: Client) {
        trace::count(&format!("client: rounds of {client:?}"));
        self.progress.borrow_mut().insert(client);
    }

    pub(crate) fn mirror(&self) -> &Cluster {
        self.options.mirror.as_ref().expect("the workload's options name no mirror")
    }

    /// The cluster to which new connections go.
    pub(crate) fn active(&self) -> &Cluster {
        if self.uses_mirror.get() { self.mirror() } else { &self.cluster }
    }

    fn properties(&self, settings: &[(&str, &str)]) -> Properties {
        self.active().client_properties(settings)
    }

    pub(crate) async fn admin(&self) -> Result<Admin> {
        self.active().connect_admin().await
    }

    pub(crate) async fn consumer(&self, settings: &[(&str, &str)]) -> Result<Consumer> {
        self.active().connect_consumer(settings).await
    }
}

/// `index` tells the clients of a workload apart.
pub(crate) async fn run(shared: Rc<Shared>, client: Client, index: usize) -> Result<()> {
    match client {
        Client::Producer => producers::produce(&shared).await,
        Client::Transactor => producers::transact(&shared, index).await,
        Client::OffsetCommitter => consumers::commit_offsets(&shared).await,
        Client::ClassicMember | Client::ConsumerMember => consumers::consume(&shared, client).await,
        Client::ShareMember => share::work(&shared).await,
        Client::StreamsMember => streams::process(&shared, index).await,
        Client::Copier => consumers::copy(&shared, index).await,
        Client::Replayer => consumers::replay(&shared).await,
        Client::TableWriter => tables::write(&shared).await,
        Client::Monitor => loop {
            status::check_outages(&shared).await?;
            shared.completed(client);
            think(6_000).await;
        },
    }
}

/// Some values span several sectors.
pub(crate) fn value_of(id: RecordId) -> Bytes {
    id.to_be_bytes().repeat(if id.is_multiple_of(11) { 200 } else { 1 + id % 5 }).into()
}

/// `None` unless the value is intact.
pub(crate) fn id_in(value: &[u8]) -> Option<RecordId> {
    let id = value.first_chunk().map(|bytes| RecordId::from_be_bytes(*bytes));
    id.filter(|id| value_of(*id) == value)
}

/// Fails the run unless the value is intact. A tombstone has that value in a header.
pub(crate) fn id_of(record: &ConsumerRecord) -> RecordId {
    let value = record.value.as_deref().or_else(|| record.headers.first()?.value.as_deref());
    id_in(value.unwrap_or_default()).unwrap_or_else(|| trace::fail(format!("corrupt record: {record:?}")))
}

async fn think(max_ms: usize) {
    tokio::time::sleep(Duration::from_millis(os::below(max_ms) as u64)).await;
}
