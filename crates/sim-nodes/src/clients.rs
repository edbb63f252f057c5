//! The applications, written with `dohle-client`. Each is a process that exits at an error, and is restarted.

mod consumers;
mod producers;
mod streams;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use dohle_client::{Admin, ClientConfig, Consumer, ConsumerConfig, ConsumerRecord, Properties};

use crate::history::{Checked, History, RecordId};
use crate::node::CLIENT_PORT;
use crate::os::{self, MachineId, host_name};
use crate::plan::{Client, Plan};
use crate::{status, trace};

pub(crate) const CONSUMER_GROUP: &str = "readers";
pub(crate) const COPIER_GROUP: &str = "copiers";
pub(crate) const SHARE_GROUP: &str = "workers";
pub(crate) const STREAMS_GROUP: &str = "processors";
pub(crate) const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// What all clients share with the scenario.
pub(crate) struct Shared {
    pub(crate) plan: Plan,
    pub(crate) history: RefCell<History>,
    /// The kinds of clients that have completed some work since this was cleared.
    pub(crate) progress: RefCell<BTreeSet<Client>>,
    /// The broker that has acknowledged the latest record.
    pub(crate) leader: Cell<MachineId>,
    /// New connections go to the second cluster.
    pub(crate) uses_mirror: Cell<bool>,
    /// The nodes whose process is not running.
    pub(crate) down_since: RefCell<BTreeMap<MachineId, Duration>>,
}

impl Shared {
    pub(crate) fn new(plan: Plan) -> Rc<Shared> {
        Rc::new(Shared {
            leader: Cell::new(plan.nodes),
            uses_mirror: Cell::new(false),
            plan,
            history: RefCell::default(),
            progress: RefCell::default(),
            down_since: RefCell::default(),
        })
    }

    /// Fails the run at a violation.
    pub(crate) fn check(&self, check: impl FnOnce(&mut History) -> Checked) {
        if let Err(violation) = check(&mut self.history.borrow_mut()) {
            trace::fail(violation.0);
        }
    }

    fn completed(&self, client: Client) {
        trace::count(&format!("client: rounds of {client:?}"));
        self.progress.borrow_mut().insert(client);
    }

    pub(crate) fn servers(&self, of_mirror: bool) -> String {
        let ids = if of_mirror {
            self.plan.mirror_ids()
        } else {
            self.plan.broker_ids()
        };
        Vec::from_iter(ids.map(|id| format!("{}:{CLIENT_PORT}", host_name(id)))).join(",")
    }

    fn properties(&self, settings: &[(&str, &str)]) -> Properties {
        let mut properties = Properties::default();
        properties.set("bootstrap.servers", self.servers(self.uses_mirror.get()));
        let common = [
            ("request.timeout.ms", "8000"),
            ("default.api.timeout.ms", "20000"),
            ("metadata.max.age.ms", "10000"),
        ];
        common.iter().chain(settings).for_each(|(key, value)| properties.set(*key, *value));
        properties
    }

    pub(crate) async fn admin(&self) -> Result<Admin> {
        Ok(Admin::connect(ClientConfig::from_properties(&self.properties(&[]))?).await?)
    }

    pub(crate) async fn consumer(&self, settings: &[(&str, &str)]) -> Result<Consumer> {
        let common = [
            ("isolation.level", "read_committed"),
            ("auto.offset.reset", "earliest"),
            ("enable.auto.commit", "false"),
        ];
        let properties = self.properties(&[&common, settings].concat());
        Ok(Consumer::connect(ConsumerConfig::from_properties(&properties)?).await?)
    }
}

/// `index` tells the clients of a plan apart.
pub(crate) async fn run(shared: Rc<Shared>, client: Client, index: usize) -> Result<()> {
    match client {
        Client::Producer => producers::produce(&shared).await,
        Client::Transactor => producers::transact(&shared, index).await,
        Client::OffsetCommitter => consumers::commit_offsets(&shared).await,
        Client::ClassicMember | Client::ConsumerMember => consumers::consume(&shared, client).await,
        Client::ShareMember => consumers::share(&shared).await,
        Client::StreamsMember => streams::process(&shared, index).await,
        Client::Copier => consumers::copy(&shared, index).await,
        Client::Replayer => consumers::replay(&shared).await,
        Client::Monitor => loop {
            status::check_outages(&shared).await?;
            shared.completed(client);
            think(6_000).await;
        },
    }
}

/// Some values span several sectors.
fn value_of(id: RecordId) -> Bytes {
    id.to_be_bytes().repeat(if id.is_multiple_of(11) { 200 } else { 1 + id % 5 }).into()
}

/// Fails the run unless the value is intact.
pub(crate) fn id_of(record: &ConsumerRecord) -> RecordId {
    let value = record.value.as_deref().unwrap_or_default();
    let id = value.first_chunk().map(|bytes| RecordId::from_be_bytes(*bytes));
    id.filter(|id| value_of(*id) == value)
        .unwrap_or_else(|| trace::fail(format!("corrupt record: {record:?}")))
}

async fn think(max_ms: usize) {
    tokio::time::sleep(Duration::from_millis(os::below(max_ms) as u64)).await;
}
