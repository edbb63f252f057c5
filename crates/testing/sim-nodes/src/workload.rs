//! Clients that work in the background of a script, and the check of their history.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use crate::clients::Shared;
use crate::damage::Damage;
use crate::durability::Durability;
use crate::os::{self, CLIENTS, MachineId, Pid, now};
use crate::plan::{Action, Client, NodeFault, Operation};
use crate::time::{millis, retry, secs, sleep};
use crate::{Cluster, advice, availability, checks, corruption, mirror, network, operator, restore, store, topics, trace, voters};

/// Long enough for the most delayed packet to arrive.
const DRAIN_TIME: Duration = secs(8);

/// What a [`Workload`] must know before it creates its topics.
#[derive(Clone, Default)]
pub struct WorkloadOptions {
    /// The operations that the script may run. Some need a topic of their own.
    pub operations: Vec<Operation>,
    /// Whether the script may call [`Workload::restore_after`].
    pub is_restorable: bool,
    /// A second cluster, which is to mirror the first.
    pub mirror: Option<Cluster>,
}

/// The clients of seeded runs, on their own topics. A client that exits is restarted, and one that sees a wrong record fails the test.
///
/// End all faults, and then call [`Workload::check`]. A tiered cluster needs [`short_intervals`](crate::ClusterBuilder::short_intervals).
#[must_use = "only its final check finds lost records"]
pub struct Workload {
    shared: Rc<Shared>,
    operators: Vec<Pid>,
    /// The process that demands leaders.
    checker: Option<Pid>,
    is_restored: bool,
    /// The topics whose segments are never damaged.
    pub(crate) fragile_topics: Vec<String>,
}

impl Workload {
    /// Creates the topics, starts the clients, and waits until each kind has made progress.
    #[track_caller]
    pub fn start(cluster: &Cluster, clients: &[Client]) -> Workload {
        Workload::start_with(cluster, clients, WorkloadOptions::default())
    }

    #[track_caller]
    pub fn start_with(cluster: &Cluster, clients: &[Client], options: WorkloadOptions) -> Workload {
        Workload::start_on_topics(cluster, clients, options, BTreeMap::new())
    }

    #[track_caller]
    pub(crate) fn start_on_topics(
        cluster: &Cluster,
        clients: &[Client],
        options: WorkloadOptions,
        topics: BTreeMap<String, Durability>,
    ) -> Workload {
        assert!(clients.contains(&Client::Producer), "the clients must include a Producer");
        let shared = Shared::new(cluster, clients, options, topics);
        retry("the topics", async || operator::set_up(&shared).await);
        if shared.options.mirror.is_some() {
            mirror::create(&shared);
        }
        shared.start_clients();
        checks::wait_for_progress(&shared);
        Workload {
            shared,
            operators: Vec::new(),
            checker: None,
            is_restored: false,
            fragile_topics: Vec::new(),
        }
    }

    pub(crate) fn set_later_topics(&self, topics: BTreeMap<String, Durability>) {
        self.shared.later_topics.replace(topics);
    }

    /// The broker that has acknowledged the latest record.
    pub fn leader(&self) -> MachineId {
        self.shared.leader.get()
    }

    /// How many records have been acknowledged so far.
    pub fn acknowledged(&self) -> usize {
        let history = self.shared.history.borrow();
        topics::of(&self.shared)
            .iter()
            .map(|topic| history.acknowledged_in(topic).len())
            .sum()
    }

    /// Starts an operation in the background. It may fail; otherwise the trace says that it "has succeeded".
    #[track_caller]
    pub fn operate(&mut self, operation: Operation) {
        assert!(
            self.shared.options.operations.contains(&operation),
            "the workload's options lack {operation:?}"
        );
        trace::line(format_args!("begins {operation:?}"));
        let main = operator::run(Rc::clone(&self.shared), operation);
        self.operators.push(os::with(|os| os.spawn("operator".to_owned(), CLIENTS, main)));
    }

    /// From now until the final check, fails the test if a partition waits for a replica that cannot add a record.
    ///
    /// It knows the settings that the workload gives its topics, and the faults of [`Cluster::inject`] and [`network`].
    pub fn demand_leaders(&mut self) {
        let main = availability::watch(Rc::clone(&self.shared));
        self.checker = Some(os::with(|os| os.spawn("checker".to_owned(), CLIENTS, main)));
    }

    /// Follows a schedule of overlapping faults until all are over. A step is `(at_ms, for_ms, action)`, as in a reduced plan.
    pub fn play(&mut self, steps: &[(u64, u64, Action)]) {
        let mut start = now();
        let mut end = start;
        for &(at_ms, for_ms, action) in steps {
            if start + millis(at_ms) > now() {
                sleep(start + millis(at_ms) - now());
            }
            let duration = millis(for_ms.max(1));
            let before = now();
            self.inject(action, duration);
            // The later steps keep their distances, however long the tools take.
            if action == Action::FollowAdvice {
                start += now() - before;
            }
            self.shared.inspect_disks();
            end = end.max(now() + duration);
        }
        sleep(end.saturating_sub(now()));
    }

    fn inject(&mut self, action: Action, duration: Duration) {
        let cluster = &self.shared.cluster;
        match action {
            Action::Node(id, fault) if cluster.nodes().contains(&id) => cluster.inject(id, fault, duration),
            Action::Node(id, fault) => self.shared.mirror().inject(id, fault, duration),
            Action::Leader(fault) => self.inject(Action::Node(self.leader(), fault), duration),
            Action::AllNodes(fault) => cluster.nodes().for_each(|id| cluster.inject(id, fault, duration)),
            Action::Damage(id, files, harm) => {
                let spared_topics = self.fragile_topics.clone();
                cluster.node(id).damage = Some(Damage {
                    files,
                    harm,
                    spared_topics,
                });
                cluster.inject(id, [NodeFault::Shutdown, NodeFault::Crash][os::below(2)], duration);
            }
            Action::CorruptBatch(spared) => {
                corruption::corrupt_batch(&self.shared, spared);
                let main = corruption::discover(Rc::clone(&self.shared));
                self.operators.push(os::with(|os| os.spawn("reader".to_owned(), CLIENTS, main)));
            }
            Action::FollowAdvice => advice::follow(&self.shared),
            Action::PowerCutOnSuccess(id) => self.shared.cut_on_success.borrow_mut().push(id),
            Action::Cut(from, to) => network::cut_one_way_for(from, to, duration),
            Action::Isolate(id) => network::isolate_for(id, duration),
            Action::Firewall(id, firewall) => network::add_firewall_for(id, firewall, duration),
            Action::CheckOthers(id) => availability::check_others(cluster, id),
            Action::SlowNetwork(id, max_ms) => network::slow_down_for(id, millis(max_ms.into()), duration),
            Action::ResetConnections(id) => network::reset_connections(id),
            Action::SkewClock(id, ms) => {
                trace::line(format_args!("sets the clock of {id} {ms} ms ahead"));
                os::with(|os| os.machines[id].clock_skew = millis(ms.into()));
                let history = &mut *self.shared.history.borrow_mut();
                history.clock_skew_max = history.clock_skew_max.max(millis(ms.into()));
            }
            Action::SkipDays(days) => {
                trace::line(format_args!("skips {days} days"));
                let time = days * secs(86_400);
                os::with(|os| os.machines.skipped_time += time);
                self.shared.history.borrow_mut().clock_skew_max += time;
            }
            Action::SwapAddresses(one, other) => {
                cluster.inject(one, NodeFault::Crash, duration / 4);
                cluster.inject(other, NodeFault::Crash, duration / 4);
                network::swap_addresses(one, other, duration);
            }
            Action::FailStore(percent) => store::fail_for(percent, duration),
            Action::KillClient(client) => self.shared.kill_one_for(client, duration),
            Action::PauseClient(client) => self.shared.pause_one_for(client, duration),
            Action::Operate(operation) => self.operate(operation),
            Action::RemoveVoter(id) => {
                let main = voters::remove_for(Rc::clone(&self.shared), id, duration);
                self.operators.push(os::with(|os| os.spawn("operator".to_owned(), CLIENTS, main)));
            }
        }
    }

    /// After `delay`, destroys all disks, restores the cluster from its store, and checks what was lost.
    ///
    /// The operator accepts the risks that the restore names. This returns false if those rule out the final check of the copiers.
    #[must_use]
    #[track_caller]
    pub fn restore_after(&mut self, delay: Duration) -> bool {
        assert!(self.shared.options.is_restorable, "the workload's options allow no restore");
        // A partition without a leader uploads nothing, which a restore reports as a risk.
        if delay >= restore::LOSS_WINDOW {
            self.recover();
        }
        self.stop_operators();
        self.stop_checker();
        self.is_restored = true;
        restore::run(&self.shared, delay)
    }

    /// Waits until the cluster is healthy, stops the clients, and checks their history against the logs of all replicas in turn.
    pub fn check(mut self) {
        if !self.is_restored {
            self.recover();
        }
        checks::run(&self.shared);
    }

    /// Promotes the mirror while its nodes crash, checks the history there, and fails back.
    pub fn check_promotion(mut self) {
        self.recover();
        mirror::switch_and_fail_back(&self.shared, &self.fragile_topics, false);
    }

    /// Crashes the first cluster under load, fails over to the mirror, checks that it has a prefix of each log, and fails back.
    pub fn check_failover(mut self) {
        self.recover();
        mirror::switch_and_fail_back(&self.shared, &self.fragile_topics, true);
    }

    /// Waits for the effects of the faults. Only seeded runs have an operator; a script runs the commands that it expects itself.
    fn recover(&mut self) {
        self.stop_operators();
        trace::line(format_args!("the faults are over"));
        sleep(DRAIN_TIME);
        if !self.shared.drawn_topics.is_empty() {
            advice::recover(&self.shared);
        }
        voters::add_all(&self.shared);
        self.stop_checker();
    }

    fn stop_operators(&mut self) {
        self.operators.drain(..).for_each(|pid| os::with(|os| os.kill(pid)));
    }

    fn stop_checker(&mut self) {
        if let Some(pid) = self.checker.take() {
            os::with(|os| os.kill(pid));
        }
    }
}
