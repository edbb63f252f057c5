//! What plans keep, and what they reach.

use proptest::prelude::*;

use super::*;

/// Brokers from 1 on; `-` is no rack. Every twelve partitions are a topic.
fn layout(racks: &str, partitions: &[Vec<i32>]) -> Layout {
    let named = |(at, replicas): (i32, &Vec<i32>)| (TopicPartition::new(format!("t{}", at / 12), at % 12), replicas.clone());
    Layout {
        brokers: (1..)
            .zip(racks.chars().map(|rack| (rack != '-').then(|| rack.to_string())))
            .collect(),
        replicas: (0..).zip(partitions).map(named).collect(),
    }
}

fn after(before: &Layout, plan: Plan) -> Layout {
    let mut after = before.clone();
    after.replicas.extend(plan);
    after
}

#[test]
fn a_new_broker_gets_its_share_of_every_topic_and_no_more_is_copied() {
    let before = layout("----", &vec![vec![1, 2, 3]; 36]);
    let after = after(&before, before.balanced());
    assert_eq!([1, 2, 3, 4].map(|id| (after.replicas_on(id), after.preferred_on(id))), [(27, 9); 4]);
    assert!(Counts::of(&after.replicas).of_topic.values().all(|count| *count == 9));
}

#[test]
fn a_rack_counts_more_than_an_empty_broker() {
    let before = layout("abab", &[vec![1, 2], vec![4], vec![4]]);
    assert_eq!(before.without(2).unwrap().into_values().collect::<Vec<_>>(), [[1, 4]]);
}

#[test]
fn no_topic_loses_a_replica_for_lack_of_brokers() {
    assert_eq!(layout("--", &[vec![1, 2], vec![2]]).without(2), Err(BTreeSet::from(["t0".into()])));
}

proptest! {
    #[test]
    fn plans_keep_replicas_and_racks(
        racks in "[abc]{6}|-{6}",
        partitions in prop::collection::vec(prop::sample::subsequence(vec![1, 2, 3, 4, 5], 1..=4).prop_shuffle(), 0..50),
    ) {
        let before = layout(&racks, &partitions);
        let (balanced, emptied) = (after(&before, before.balanced()), after(&before, before.without(1).unwrap()));
        let spread = |replicas: &[i32]| replicas.iter().map(|id| &before.brokers[id]).collect::<BTreeSet<_>>().len();
        for (tp, replicas) in &before.replicas {
            for now in [&balanced.replicas[tp], &emptied.replicas[tp]] {
                prop_assert_eq!(now.iter().collect::<BTreeSet<_>>().len(), replicas.len());
            }
            prop_assert!(spread(&balanced.replicas[tp]) >= spread(replicas));
            prop_assert!(replicas.iter().all(|id| emptied.replicas[tp].contains(id) == (*id != 1)));
        }
        prop_assert_eq!(balanced.balanced(), Plan::new());
        let counts: BTreeSet<usize> = (1..=6).map(|id| balanced.replicas_on(id)).collect();
        prop_assert!(!racks.contains('-') || counts.last().unwrap() - counts.first().unwrap() <= 1);
    }
}
