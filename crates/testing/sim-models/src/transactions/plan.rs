//! Draws the participants and the faults of a run from its seed.

use dohle_coordinator::txn::Protocol;

use crate::random::Random;

#[derive(Debug, Clone)]
pub(super) struct Plan {
    /// Partitions of records; one of offsets comes on top.
    pub(super) partitions: usize,
    pub(super) ids: usize,
    pub(super) protocols: Vec<Protocol>,
    /// A client switches protocols between two transactions, and keeps its epoch.
    pub(super) switch_per_mille: u32,
    pub(super) timeout_ms: i32,
    pub(super) chaos_ms: i64,
    /// The usual delay of a message.
    pub(super) delay_ms_max: i64,
    pub(super) drop_per_mille: u32,
    /// A message arrives after its sender has given it up.
    pub(super) delayed_per_mille: u32,
    pub(super) commit_delay_ms_max: i64,
    pub(super) leaders_change_every_ms: Option<i64>,
    pub(super) coordinator_changes_every_ms: Option<i64>,
    pub(super) clients_die_every_ms: Option<i64>,
    /// Between the steps of a client, now and then.
    pub(super) think_ms_max: i64,
    /// The coordinator loads again on its node while it has markers in flight, as after a change of its replicas.
    pub(super) reload_per_mille: u32,
    /// A marker waits behind others on its connection, but not until it times out.
    pub(super) queued_per_mille: u32,
}

impl Plan {
    pub(super) fn draw(random: &mut Random) -> Plan {
        let often = |random: &mut Random, from: i64, to: i64| random.chance(700).then(|| random.between(from..=to));
        let ids = 1 + random.below(3);
        Plan {
            partitions: 1 + random.below(3),
            ids,
            protocols: (0..ids)
                .map(|_| if random.chance(500) { Protocol::V1 } else { Protocol::V2 })
                .collect(),
            switch_per_mille: *random.pick(&[0, 0, 300]),
            timeout_ms: *random.pick(&[1_000, 3_000, 10_000]),
            chaos_ms: random.between(5_000..=20_000),
            delay_ms_max: *random.pick(&[1, 5, 50]),
            drop_per_mille: *random.pick(&[0, 10, 50]),
            delayed_per_mille: *random.pick(&[0, 20, 100]),
            commit_delay_ms_max: *random.pick(&[1, 10, 100]),
            leaders_change_every_ms: often(random, 500, 5_000),
            coordinator_changes_every_ms: often(random, 500, 5_000),
            clients_die_every_ms: often(random, 500, 5_000),
            think_ms_max: *random.pick(&[0, 100, 2_000]),
            reload_per_mille: *random.pick(&[0, 0, 200]),
            queued_per_mille: *random.pick(&[0, 300]),
        }
    }
}
