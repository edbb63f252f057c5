//! Which failures a partition survives, for `dohle status` and the console.
//!
//! More replicas than `min.insync.replicas` promise that writes survive the failure of a broker. Racks promise that a partition survives
//! the failure of one as well as it would with its replicas spread evenly.

use std::collections::BTreeMap;
use std::fmt;

use dohle_protocol::messages::balancer::BalancerResponse;

use crate::cluster_metadata::Broker;

/// The racks of the registered brokers. Brokers without one form a rack, as they do when replicas are placed.
pub struct Racks<'a> {
    by_broker: BTreeMap<i32, Option<&'a str>>,
    /// The number of brokers that are not draining, by rack.
    sizes: BTreeMap<Option<&'a str>, usize>,
}

/// A rack whose failure would leave too few members of a partition, or of the quorum.
#[derive(Debug, PartialEq, Eq)]
pub struct CriticalRack<'a> {
    name: Option<&'a str>,
    members: usize,
    total: usize,
    /// An even spread would keep enough members, or at least one where now none is left.
    pub is_avoidable: bool,
}

impl fmt::Display for CriticalRack<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name {
            Some(name) => write!(f, "{} of {} are in rack {name}", self.members, self.total),
            None => write!(f, "{} of {} have no rack", self.members, self.total),
        }
    }
}

impl<'a> Racks<'a> {
    /// `None` with fewer than two named racks, which promise nothing.
    pub fn of(brokers: impl Iterator<Item = &'a Broker>, balancer: Option<&BalancerResponse>) -> Option<Racks<'a>> {
        let by_broker = BTreeMap::from_iter(brokers.map(|broker| (broker.id, broker.rack.as_deref())));
        let marked = balancer.map_or(&[][..], |state| &state.marked_brokers);
        let mut sizes = BTreeMap::<Option<&str>, usize>::new();
        for (id, rack) in &by_broker {
            *sizes.entry(*rack).or_default() += usize::from(!marked.iter().any(|broker| broker.id == *id && broker.is_draining));
        }
        (sizes.keys().flatten().count() >= 2).then_some(Racks { by_broker, sizes })
    }

    /// The rack that has several of `nodes`, and without which fewer than `needed` are left. Nodes that are not brokers are in no rack.
    pub fn critical(&self, nodes: &[i32], needed: usize) -> Option<CriticalRack<'a>> {
        let racks = || nodes.iter().filter_map(|id| self.by_broker.get(id).copied());
        let (members, name) = racks().map(|rack| (racks().filter(|other| *other == rack).count(), rack)).max()?;
        let total = nodes.len();
        let left = total - members;
        if members < 2 || left >= needed {
            return None;
        }
        let fits = |per_rack: &usize| self.sizes.values().map(|size| size.min(per_rack)).sum::<usize>() >= total;
        let is_avoidable = (1..members)
            .find(fits)
            .is_some_and(|per_rack| left == 0 || total - per_rack >= needed);
        Some(CriticalRack {
            name,
            members,
            total,
            is_avoidable,
        })
    }
}

/// Whether the quorum breaks a partition's promise to survive a failure. Two voters need each other for every election of a leader.
/// A single voter is a deliberate choice, and promises nothing.
pub fn is_quorum_too_small(voters: usize, replicas: usize, min_in_sync: usize) -> bool {
    voters == 2 && replicas > min_in_sync
}

#[cfg(test)]
mod tests {
    use dohle_protocol::messages::balancer::MarkedBroker;

    use super::*;

    /// `racks` has a letter for each broker from 1 on: a capital one if it is draining, and a dash for no rack.
    fn is_avoidable(racks: &str, replicas: &[i32], needed: usize) -> Option<bool> {
        let mut brokers = Vec::new();
        let mut balancer = BalancerResponse::default();
        for (letter, id) in racks.chars().zip(1..) {
            let rack = (letter != '-').then(|| letter.to_lowercase().to_string());
            brokers.push(Broker {
                id,
                host: "h".into(),
                port: 1,
                rack,
            });
            balancer.marked_brokers.push(MarkedBroker {
                id,
                is_draining: letter.is_uppercase(),
                ..MarkedBroker::default()
            });
        }
        Some(Racks::of(brokers.iter(), Some(&balancer))?.critical(replicas, needed)?.is_avoidable)
    }

    #[test]
    fn a_shared_rack_is_a_fault_only_if_spreading_would_help() {
        assert_eq!(is_avoidable("abca", &[1, 2, 3], 2), None);
        assert_eq!(is_avoidable("abca", &[1, 2, 4], 2), Some(true));
        assert_eq!(is_avoidable("abca", &[1, 2, 4], 1), None);
        assert_eq!(is_avoidable("abCa", &[1, 2, 4], 2), Some(false), "rack c is being retired");
        assert_eq!(is_avoidable("abaa", &[1, 2, 3], 2), Some(false));
        assert_eq!(is_avoidable("abaa", &[1, 3, 4], 2), Some(true), "the records could survive");
        assert_eq!(is_avoidable("aaabb", &[1, 2, 3, 4], 2), Some(true));
        assert_eq!(is_avoidable("aaab", &[1, 2, 3, 4], 2), Some(false));
        assert_eq!(is_avoidable("abc", &[1], 1), None);
        assert_eq!(is_avoidable("a---", &[2, 3, 4], 2), None);
    }
}
