//! What `dohle status` says during an outage. The `Monitor` fails a test at any report that hides a dead node.

use dohle_sim_nodes::Client::{Monitor, Producer};
use dohle_sim_nodes::NodeFault::Crash;
use dohle_sim_nodes::{Cluster, MachineId, Workload, millis, network, secs, simulate, sleep, wait_until};

#[test]
fn status_shows_no_dead_controller_in_service_with_or_without_a_majority() {
    let outcome = simulate(|| {
        let cluster = Cluster::builder(4).controllers(3).brokers(1).short_intervals().start();
        let load = Workload::start(&cluster, &[Producer, Monitor]);
        cluster.crash(1);
        sleep(secs(20));
        cluster.crash(2);
        sleep(secs(20));
        cluster.restart_all();
        load.check();
    });
    assert!(outcome.counts.contains_key("status: reported an outage with an active controller"));
    assert!(
        outcome
            .counts
            .contains_key("status: reported an outage without an active controller")
    );
}

#[test]
fn status_does_not_take_the_new_owner_of_an_address_for_a_dead_broker() {
    let outcome = simulate(|| {
        let cluster = Cluster::builder(4).controllers(1).brokers(3).short_intervals().start();
        let load = Workload::start(&cluster, &[Producer, Monitor]);
        lose_address(&cluster, 2, 3);
        load.check();
    });
    assert!(outcome.counts.contains_key("status: reported an outage with an active controller"));
}

#[test]
fn status_does_not_take_the_new_owner_of_an_address_for_a_dead_controller() {
    let outcome = simulate(|| {
        let cluster = Cluster::builder(4).controllers(3).brokers(1).short_intervals().start();
        let load = Workload::start(&cluster, &[Producer, Monitor]);
        cluster.crash(3);
        lose_address(&cluster, 1, 2);
        load.check();
    });
    assert!(
        outcome
            .counts
            .contains_key("status: reported an outage without an active controller")
    );
}

/// For 30 seconds the name of `dead` leads to `new_owner`. Then all nodes start again.
fn lose_address(cluster: &Cluster, dead: MachineId, new_owner: MachineId) {
    cluster.crash(dead);
    cluster.inject(new_owner, Crash, millis(7_500));
    network::swap_addresses(dead, new_owner, secs(30));
    sleep(secs(30));
    cluster.restart_all();
}

#[test]
fn a_paused_broker_is_a_problem_until_it_resumes() {
    simulate(|| {
        let cluster = Cluster::start(3);
        wait_until("there is no problem", || cluster.problems().is_empty());
        cluster.pause(3);
        wait_until("there is a problem", || !cluster.problems().is_empty());
        cluster.resume(3);
        wait_until("the problem is gone", || cluster.problems().is_empty());
    });
}
