//! The processes of a run. It keeps them running, and injects the faults.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use dohle_storage::FaultyDisk;
use tokio::time::{sleep, timeout};

use crate::clients::{self, Shared};
use crate::node::{Node, RESTART_DELAY};
use crate::os::{self, CLIENTS, LAST, MachineId, Pid, STORE, Slowdown, now};
use crate::plan::{Action, Client, NodeFault};
use crate::store::Store;
use crate::{operator, trace};

const SUPERVISION_INTERVAL: Duration = Duration::from_millis(200);
/// Without faults, whatever is waited for must happen within this time.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) struct World {
    pub(crate) shared: Rc<Shared>,
    pub(crate) nodes: Vec<Node>,
    mirror_nodes: Vec<Node>,
    store: Store,
    applications: Vec<Application>,
    operators: Vec<Pid>,
}

struct Application {
    client: Client,
    index: usize,
    pid: Pid,
    down_until: Duration,
}

impl World {
    pub(crate) fn new(shared: Rc<Shared>) -> World {
        let store = Store::default();
        os::with(|os| os.spawn("store".to_owned(), STORE, store.clone().serve()));
        let nodes = (1..=shared.plan.nodes).map(|id| Node::new(id, FaultyDisk::new())).collect();
        World {
            mirror_nodes: shared.plan.mirror_ids().map(|id| Node::new(id, FaultyDisk::new())).collect(),
            shared,
            nodes,
            store,
            applications: Vec::new(),
            operators: Vec::new(),
        }
    }

    pub(crate) fn start_clients(&mut self) {
        // Epochs begin again in a restored or mirrored cluster.
        self.shared.history.borrow_mut().task_owners.clear();
        for (index, client) in self.shared.plan.clients.iter().copied().enumerate() {
            self.applications.push(Application {
                client,
                index,
                pid: Pid::default(),
                down_until: now(),
            });
        }
    }

    pub(crate) fn kill_clients(&mut self, matches: impl Fn(Client) -> bool) {
        for application in self.applications.extract_if(.., |application| matches(application.client)) {
            os::with(|os| os.kill(application.pid));
        }
    }

    pub(crate) fn kill_operators(&mut self) {
        self.operators.drain(..).for_each(|pid| os::with(|os| os.kill(pid)));
    }

    fn supervise(&mut self) {
        for node in self.nodes.iter_mut().chain(&mut self.mirror_nodes) {
            node.supervise(&self.shared.plan);
            let mut down_since = self.shared.down_since.borrow_mut();
            if node.is_running() {
                down_since.remove(&node.id);
            } else {
                down_since.entry(node.id).or_insert_with(now);
            }
        }
        for Application {
            client,
            index,
            pid,
            down_until,
        } in &mut self.applications
        {
            if *down_until <= now() && !os::with(|os| os.is_running(*pid)) {
                let main = clients::run(Rc::clone(&self.shared), *client, *index);
                *pid = os::with(|os| os.spawn(format!("{client:?} {index}"), CLIENTS, main));
                *down_until = now() + RESTART_DELAY;
            }
        }
    }

    async fn supervising<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            self.supervise();
            if let Ok(result) = timeout(SUPERVISION_INTERVAL, &mut work).await {
                return result;
            }
        }
    }

    pub(crate) async fn run_until(&mut self, time: Duration) {
        self.supervising(sleep(time.saturating_sub(now()))).await;
    }

    /// Repeats `attempt` until it succeeds, and fails the run if that takes too long.
    pub(crate) async fn wait_for<T>(&mut self, what: &str, attempt: impl AsyncFnMut() -> Result<T>) -> T {
        self.wait_within(PROGRESS_TIMEOUT, what, attempt).await
    }

    /// Waits for a group to catch up. Its backlog grows with the run, and its members pause after each fetch.
    pub(crate) async fn wait_for_backlog(&mut self, what: &str, attempt: impl AsyncFnMut() -> Result<()>) {
        self.wait_within(PROGRESS_TIMEOUT.max(now() / 4), what, attempt).await;
    }

    async fn wait_within<T>(&mut self, limit: Duration, what: &str, mut attempt: impl AsyncFnMut() -> Result<T>) -> T {
        trace::line(format_args!("waits for {what}"));
        let mut last_error = anyhow!("no response");
        let attempts = Box::pin(async {
            loop {
                match attempt().await {
                    Ok(result) => return result,
                    Err(error) => last_error = error,
                }
                sleep(Duration::from_secs(1)).await;
            }
        });
        let result = self.supervising(timeout(limit, attempts)).await;
        result.unwrap_or_else(|_| trace::fail(format!("timed out waiting for {what}: {last_error:#}")))
    }

    pub(crate) fn inject(&mut self, action: Action, duration: Duration) {
        trace::line(format_args!("{action:?} for {duration:?}"));
        let until = now() + duration;
        match action {
            Action::Node(id, fault) if id > STORE => self.mirror_nodes[id - STORE - 1].inject(fault, until),
            Action::Node(id, fault) => self.nodes[id - 1].inject(fault, until),
            Action::Leader(fault) => self.inject(Action::Node(self.shared.leader.get(), fault), duration),
            Action::AllNodes(fault) => self.nodes.iter_mut().for_each(|node| node.inject(fault, until)),
            Action::Cut(from, to) => cut(from, to, until),
            Action::Isolate(id) => {
                for other in CLIENTS..=LAST {
                    cut(id, other, until);
                    cut(other, id, until);
                }
            }
            Action::SlowNetwork(id, max_ms) => {
                let max = Duration::from_millis(max_ms.into());
                os::with(|os| os.machines[id].slow_network = Slowdown { until, max });
            }
            Action::ResetConnections(id) => os::with(|os| os.reset_connections(id)),
            Action::SkewClock(id, ms) => os::with(|os| os.machines[id].clock_skew = Duration::from_millis(ms.into())),
            Action::SwapAddresses(one, other) => {
                for id in [one, other] {
                    self.nodes[id - 1].inject(NodeFault::Crash, now() + duration / 4);
                }
                os::with(|os| os.machines.swap_addresses(one, other, until));
            }
            Action::FailStore(percent) => self.store.fail(percent, until),
            Action::KillClient(client) => {
                if let Some(application) = self.pick(client) {
                    application.down_until = until;
                    os::with(|os| os.kill(application.pid));
                }
            }
            Action::PauseClient(client) => {
                if let Some(application) = self.pick(client) {
                    os::with(|os| os.pause(application.pid, until));
                }
            }
            Action::Operate(operation) => {
                let main = operator::run(Rc::clone(&self.shared), operation);
                self.operators.push(os::with(|os| os.spawn("operator".to_owned(), CLIENTS, main)));
            }
        }
    }

    fn pick(&mut self, client: Client) -> Option<&mut Application> {
        self.applications
            .iter_mut()
            .filter(|application| application.client == client)
            .min_by_key(|_| os::below(100))
    }
}

fn cut(from: MachineId, to: MachineId, until: Duration) {
    os::with(|os| os.machines[from].cut_until[to] = os.machines[from].cut_until[to].max(until));
}
