//! Tests eligible leader replicas (KIP-966).

use super::alter_partition::propose;
use super::*;

/// A cluster with `t` on brokers 1, 2 and 3, and `min.insync.replicas=2`.
fn committed_by_two() -> Cluster {
    let mut cluster = Cluster::of(4);
    cluster.on_replicas(&[1, 2, 3]);
    cluster.set_topic_config("t", "min.insync.replicas", "2");
    cluster
}

#[test]
fn a_replica_that_leaves_the_isr_below_the_minimum_joins_the_elr() {
    let mut cluster = committed_by_two();
    propose(&mut cluster, &[1, 2]).unwrap();
    assert_eq!(cluster.holders("t"), [vec![1, 2], vec![], vec![]]);
    propose(&mut cluster, &[1]).unwrap();
    assert_eq!(cluster.holders("t"), [vec![1], vec![2], vec![]]);
    // The last ISR member is fenced, but broker 2 is in the ELR.
    cluster.fence(1);
    assert_eq!(cluster.led("t"), (2, vec![2]));
    assert_eq!(cluster.holders("t"), [vec![2], vec![1], vec![]]);
    assert!(!cluster.partition("t").recovering);
    // The ISR reaches the minimum again, which clears the ELR.
    propose(&mut cluster, &[2, 3]).unwrap();
    assert_eq!(cluster.holders("t"), [vec![2, 3], vec![], vec![]]);
}

#[test]
fn after_all_are_fenced_the_first_eligible_replica_to_return_leads() {
    let mut cluster = committed_by_two();
    for id in [3, 2, 1] {
        cluster.fence(id);
    }
    assert_eq!((cluster.led("t"), cluster.holders("t")[1].clone()), ((-1, vec![1]), vec![2]));
    cluster.alive(3);
    assert_eq!(cluster.led("t"), (-1, vec![1]), "3 may have missed what 1 and 2 committed");
    cluster.alive(2);
    assert_eq!((cluster.led("t"), cluster.holders("t")[1].clone()), ((2, vec![2]), vec![1]));
}

#[test]
fn nobody_else_is_eligible_once_a_lone_leader_has_released_the_elr() {
    let mut cluster = Cluster::of(3);
    cluster.on_replicas(&[1, 2, 3]);
    cluster.set_topic_config("t", "min.insync.replicas", "1");
    for id in [3, 2, 1] {
        cluster.fence(id);
    }
    assert_eq!(cluster.holders("t"), [vec![1], vec![], vec![]]);
    cluster.alive(2);
    assert_eq!(cluster.led("t"), (-1, vec![1]));
}

#[test]
fn the_elr_is_cleared_when_all_replicas_are_in_sync() {
    let mut cluster = Cluster::of(2);
    cluster.on_replicas(&[1, 2]);
    cluster.set_topic_config("t", "min.insync.replicas", "3");
    propose(&mut cluster, &[1]).unwrap();
    assert_eq!(cluster.holders("t"), [vec![1], vec![2], vec![]]);
    propose(&mut cluster, &[1, 2]).unwrap();
    assert_eq!(cluster.holders("t"), [vec![1, 2], vec![], vec![]]);
}

#[test]
fn a_lower_minimum_lets_the_leader_end_eligibility_and_a_higher_one_grants_none() {
    for broker_wide in [false, true] {
        let mut cluster = Cluster::of(3);
        cluster.on_replicas(&[1, 2, 3]);
        let set = |cluster: &mut Cluster, value: &str| {
            let (resource, name) = if broker_wide { (4, "") } else { (2, "t") };
            let outcome = cluster.set_config(resource, name, &[("min.insync.replicas", 0, Some(value))]);
            assert_eq!(outcome.0, ErrorCode::None, "{}", outcome.1);
        };
        set(&mut cluster, "2");
        propose(&mut cluster, &[1, 2]).unwrap();
        set(&mut cluster, "3");
        assert_eq!(cluster.holders("t"), [vec![1, 2], vec![], vec![]]);
        propose(&mut cluster, &[1]).unwrap();
        assert_eq!(cluster.holders("t"), [vec![1], vec![2], vec![]]);
        set(&mut cluster, "2");
        assert_eq!(cluster.holders("t"), [vec![1], vec![2], vec![]]);
        set(&mut cluster, "1");
        assert_eq!(cluster.holders("t"), [vec![1], vec![], vec![]]);
        cluster.fence(1);
        assert_eq!(cluster.led("t"), (-1, vec![1]));
    }
}
