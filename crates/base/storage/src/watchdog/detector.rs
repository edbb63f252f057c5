//! Distinguishes a hung disk from a busy one. It counts ticks instead of time, so that a suspended process does not look like a hang.

use crate::limits::DISK_CALL_TIMEOUTS_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Responsiveness {
    Responsive,
    /// The disk is slow to respond, and may be about to hang.
    Stalled,
    Hung,
}

pub(super) struct Detector {
    timeout_ticks: u64,
    /// The age of the oldest call.
    call_ticks: u64,
    probe_ticks: u64,
}

impl Detector {
    pub(super) fn new(timeout_ticks: u64) -> Detector {
        Detector {
            timeout_ticks,
            call_ticks: 0,
            probe_ticks: 0,
        }
    }

    /// Advances by one tick. A sync of gigabytes may legitimately exceed the timeout, but a probe, which syncs one byte, may not.
    pub(super) fn tick(&mut self, has_old_calls: bool, is_probing: bool) -> Responsiveness {
        self.call_ticks = if has_old_calls { self.call_ticks + 1 } else { 0 };
        self.probe_ticks = if is_probing { self.probe_ticks + 1 } else { 0 };
        let timeouts = self.call_ticks / self.timeout_ticks;
        let call_and_probe_timed_out = timeouts > 0 && self.probe_ticks >= self.timeout_ticks;
        if call_and_probe_timed_out || timeouts >= DISK_CALL_TIMEOUTS_MAX {
            Responsiveness::Hung
        } else if is_probing || timeouts > 0 {
            Responsiveness::Stalled
        } else {
            Responsiveness::Responsive
        }
    }

    /// For how many ticks neither the oldest call nor the probe has returned. On a disk that is only busy, one of them does.
    pub(super) fn silent_ticks(&self) -> u64 {
        self.call_ticks.min(self.probe_ticks)
    }
}

#[cfg(test)]
mod tests {
    use super::Responsiveness::*;
    use super::*;

    #[test]
    fn a_disk_hangs_when_neither_a_call_nor_a_probe_returns_within_the_timeout() {
        let mut detector = Detector::new(3);
        let states = [false, true, true, true].map(|is_probing| detector.tick(true, is_probing));
        assert_eq!(states, [Responsive, Stalled, Stalled, Hung]);
        assert_eq!(detector.tick(false, false), Responsive);
    }

    #[test]
    fn a_long_call_is_no_hang_while_probes_return_unless_it_never_ends() {
        let mut detector = Detector::new(3);
        let hung_at = (1..1000).find(|tick| detector.tick(true, tick % 3 != 0) == Hung);
        assert_eq!(hung_at, Some(3 * DISK_CALL_TIMEOUTS_MAX));
    }

    #[test]
    fn a_disk_is_silent_only_while_both_its_calls_and_its_probe_are() {
        let longest_silence = |calls_return: bool, probes_return: bool| {
            let mut detector = Detector::new(40);
            let silences = (1..=20).map(|tick| {
                detector.tick(!calls_return || tick % 3 != 0, !probes_return || tick % 3 != 0);
                detector.silent_ticks()
            });
            silences.max()
        };
        let cases = [(false, false), (true, false), (false, true)];
        assert_eq!(cases.map(|(calls, probes)| longest_silence(calls, probes)), [20, 2, 2].map(Some));
    }

    #[test]
    fn a_slow_probe_is_no_hang_while_calls_return() {
        let mut detector = Detector::new(3);
        assert!((1..1000).all(|tick| detector.tick(tick % 3 != 0, true) == Stalled));
    }
}
