//! Checks that a cluster recovers by itself once all its nodes are back and no further fault happens.

use std::collections::HashMap;

use crate::broker::Broker;
use crate::search::Finding;
use crate::step::Step;
use crate::world::World;

/// More steps than any recovery needs.
const STEPS_MAX: usize = 100;

/// The outcomes of recoveries, by the states that they have passed through.
#[derive(Default)]
pub(crate) struct Recoveries(HashMap<u64, Option<Finding>>);

impl Recoveries {
    /// What is wrong after the recovery from this state, if anything.
    pub(crate) fn check(&mut self, world: &World, fingerprint: u64) -> Option<Finding> {
        let mut passed = vec![fingerprint];
        let mut next = None;
        let finding = loop {
            let (world, last) = (next.as_ref().unwrap_or(world), passed[passed.len() - 1]);
            if let Some(known) = self.0.get(&last) {
                break *known;
            }
            if world.clients.is_contradicted() {
                break Some(Finding::Loss);
            }
            match advance(world, last).filter(|_| passed.len() < STEPS_MAX) {
                Some((world, fingerprint)) => {
                    passed.push(fingerprint);
                    next = Some(world);
                }
                None => break use_cluster(world.clone()),
            }
        };
        self.0.extend(passed.into_iter().map(|fingerprint| (fingerprint, finding)));
        finding
    }
}

/// Takes the first harmless step that changes the state.
fn advance(world: &World, fingerprint: u64) -> Option<(World, u64)> {
    let is_unmounted = |at: u8| world.brokers[at as usize].is_unmounted();
    let mut steps = world.steps();
    steps.retain(|step| match *step {
        Step::Stop(at) => is_unmounted(at) || world.brokers[at as usize].volume.is_offline,
        Step::Swap(at) => is_unmounted(at),
        Step::Start(at) => !is_unmounted(at),
        Step::Reconnect(_) | Step::DeliverFetch | Step::Sync(_) | Step::Fetch(_) | Step::RaiseLevel => true,
        _ => false,
    });
    steps.sort_by_key(|step| matches!(step, Step::Fetch(_)));
    // Some waits end only with time, such as that for an AlterPartition request that may still be in flight.
    steps.extend(u8::try_from(world.partition().leader.0).map(Step::Lag));
    steps.into_iter().find_map(|step| {
        let mut next = world.clone();
        next.take(step);
        let changed = next.fingerprint();
        (changed != fingerprint).then_some((next, changed))
    })
}

/// Writes one more record, and reads the partition from its start.
fn use_cluster(mut world: World) -> Option<Finding> {
    let leader = world.partition().leader;
    let is_damaged = |broker: &Broker| broker.id == leader && broker.volume.log.damage_end().is_some();
    if leader.is_none() || (world.partition().isr == [leader] && world.brokers.iter().any(is_damaged)) {
        return Some(Finding::NeedsOperator);
    }
    (world.writes, world.faults) = (u8::MAX, Vec::new());
    world.take(Step::Write(leader.0 as u8));
    world.replicate();
    let read = Vec::from_iter(world.brokers[leader.0 as usize].read());
    let partition = world.partition();
    if world.clients.is_contradicted() || (read.contains(&Some(u8::MAX)) && !world.clients.finds_all_in(&read)) {
        Some(Finding::Loss)
    } else if !read.contains(&Some(u8::MAX)) || partition.isr.len() < partition.replicas.len() || partition.is_reassigning() {
        Some(Finding::Stuck)
    } else {
        None
    }
}
