//! The balancer under load.

use dohle_sim_nodes::Client::{Producer, Transactor};
use dohle_sim_nodes::NodeFault::Crash;
use dohle_sim_nodes::{Cluster, Workload, millis, secs, simulate, sleep};

use crate::assert_contains;

#[test]
fn the_balancer_empties_a_dead_broker_refills_it_and_then_moves_nothing_under_steady_load() {
    simulate(|| {
        let cluster = Cluster::builder(5)
            .controllers(1)
            .brokers(4)
            .short_intervals()
            .set("cluster.balancer.mode", "continuous")
            .set("cluster.balancer.interval.ms", "1000")
            .set("cluster.balancer.node.timeout.ms", "2000")
            .set("cluster.balancer.throttled.rate", "20000")
            .start();
        let load = Workload::start(&cluster, &[Producer, Transactor]);
        sleep(secs(2));
        cluster.crash(3);
        sleep(millis(4_500));
        cluster.inject(1, Crash, secs(1));
        sleep(millis(15_500));
        cluster.restart(3);

        load.check();
        assert_contains(&cluster.log(1), "reason: lost");
        assert_contains(&cluster.log(1), "to broker 3, reason: replicas");
    });
}
