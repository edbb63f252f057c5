//! The machines: their names, addresses and clocks, and how long their disks and links take.

use std::net::IpAddr;
use std::ops::{Index, IndexMut};
use std::time::Duration;

use dohle_sim_core::random::Random;

use super::{Firewall, Mounts, Os, now, up_to};

/// Identifies a machine. A node's machine has its `node.id`: 1 to 5 in the first cluster, and 7 to 9 in later ones.
pub type MachineId = usize;
/// The machine of the script, the tools and all clients.
pub const CLIENTS: MachineId = 0;
pub const STORE: MachineId = 6;
pub(crate) const LAST: MachineId = STORE + 3;
const COUNT: usize = LAST + 1;

/// The end of a fault that lasts until the script ends it.
pub(crate) const NEVER: Duration = Duration::from_secs(1 << 32);
/// How long TCP may take to retransmit once a link works again.
pub(super) const RETRANSMISSION_MAX: Duration = Duration::from_secs(1);
const DISK_DELAY_MAX: Duration = Duration::from_millis(2);

pub(crate) fn host_name(machine: MachineId) -> String {
    format!("machine-{machine}.invalid")
}

/// An added delay of up to `max` for each operation.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Slowdown {
    pub(crate) until: Duration,
    pub(crate) max: Duration,
}

impl Slowdown {
    fn draw(self, random: &mut Random) -> Duration {
        if now() < self.until {
            up_to(random, self.max)
        } else {
            Duration::ZERO
        }
    }
}

pub(crate) struct Machine {
    pub(super) address: IpAddr,
    /// What its name resolves to on other machines, and until when.
    stale_address: (IpAddr, Duration),
    pub(crate) clock_skew: Duration,
    pub(crate) off_until: Duration,
    /// By destination.
    pub(crate) cut_until: [Duration; COUNT],
    /// Each with the time at which it ends.
    pub(crate) firewalls: Vec<(Firewall, Duration)>,
    pub(crate) slow_network: Slowdown,
    /// The constant delay of its packets to each other machine.
    pub(crate) delay_to: [Duration; COUNT],
    pub(crate) slow_disk: Slowdown,
    /// Until then no step of blocking work that begins completes.
    pub(crate) disk_hung_until: Duration,
    pub(crate) mounts: Mounts,
}

pub(crate) struct Machines {
    all: [Machine; COUNT],
    pub(crate) latency: Duration,
    /// How far all wall clocks have jumped ahead together.
    pub(crate) skipped_time: Duration,
}

impl Machines {
    pub(super) fn new(latency: Duration) -> Machines {
        let all = std::array::from_fn(|id| {
            // Reserved for documentation (RFC 5737).
            let address = IpAddr::from([192, 0, 2, 10 + id as u8]);
            Machine {
                address,
                stale_address: (address, Duration::ZERO),
                clock_skew: Duration::ZERO,
                off_until: Duration::ZERO,
                cut_until: [Duration::ZERO; COUNT],
                firewalls: Vec::new(),
                slow_network: Slowdown::default(),
                delay_to: [Duration::ZERO; COUNT],
                slow_disk: Slowdown::default(),
                disk_hung_until: Duration::ZERO,
                mounts: Mounts::default(),
            }
        });
        Machines {
            all,
            latency,
            skipped_time: Duration::ZERO,
        }
    }

    pub(crate) fn swap_addresses(&mut self, one: MachineId, other: MachineId, stale_until: Duration) {
        for (id, address) in [(one, self[other].address), (other, self[one].address)] {
            self[id].stale_address = (self[id].address, stale_until);
            self[id].address = address;
        }
    }

    /// When the last fault of a link, a name or a disk's speed ends or has ended, with the delays that it has caused.
    pub(crate) fn impaired_until(&self) -> Duration {
        let ends = self.all.iter().flat_map(|machine| {
            let slowdowns = [machine.slow_network, machine.slow_disk].map(|slowdown| slowdown.until + 2 * slowdown.max);
            let firewalls = machine.firewalls.iter().map(|(_, until)| *until);
            machine
                .cut_until
                .into_iter()
                .chain(firewalls)
                .chain(slowdowns)
                .chain([machine.stale_address.1])
        });
        ends.max().unwrap_or_default()
    }

    pub(super) fn resolve(&self, from: MachineId, host: &str) -> Option<IpAddr> {
        let id = (0..COUNT).find(|id| host_name(*id) == host)?;
        let (stale, until) = self[id].stale_address;
        Some(if id != from && now() < until { stale } else { self[id].address })
    }

    pub(super) fn at(&self, from: MachineId, address: IpAddr) -> Option<MachineId> {
        let local = (address.is_loopback() || address.is_unspecified()).then_some(from);
        local.or_else(|| self.all.iter().position(|machine| machine.address == address))
    }
}

impl Index<MachineId> for Machines {
    type Output = Machine;

    fn index(&self, id: MachineId) -> &Machine {
        &self.all[id]
    }
}

impl IndexMut<MachineId> for Machines {
    fn index_mut(&mut self, id: MachineId) -> &mut Machine {
        &mut self.all[id]
    }
}

impl Os {
    /// When a packet arrives that is sent now. As with TCP, a cut link delays it and does not lose it.
    pub(super) fn arrival(&mut self, from: MachineId, to: MachineId) -> Duration {
        if from == to {
            return now();
        }
        let (sender, receiver, random) = (&self.machines[from], &self.machines[to], &mut self.random);
        let sent = match sender.cut_until[to].max(receiver.off_until) {
            healed if healed > now() => healed + up_to(random, RETRANSMISSION_MAX),
            _ => now(),
        };
        let jitter = up_to(random, self.machines.latency) + sender.slow_network.draw(random) + receiver.slow_network.draw(random);
        sent + sender.delay_to[to] + jitter
    }

    /// The duration of one step of blocking work in the running process.
    pub(super) fn disk_delay(&mut self) -> Duration {
        let machine = &self.machines[self.scheduler.machine];
        let hang = machine.disk_hung_until.saturating_sub(now());
        hang + up_to(&mut self.random, DISK_DELAY_MAX) + machine.slow_disk.draw(&mut self.random)
    }
}
