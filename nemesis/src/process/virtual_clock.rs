//! Skewing the virtual clock of a node, which works for any program. See [`splitbrain_clock`].

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Instant, UNIX_EPOCH};

use splitbrain_clock::Clock;

use super::clock::{ClockOrder, ClockReading};

#[derive(Debug)]
pub(super) struct VirtualClock {
    pub(super) clock: Clock,
    /// The node's current first process.
    pub(super) pid: AtomicU32,
}

impl VirtualClock {
    pub(super) fn order(&self, order: ClockOrder) -> ClockReading {
        let (pid, asked) = (self.pid.load(Ordering::Relaxed), Instant::now());
        match order {
            ClockOrder::Show => {}
            ClockOrder::Jump(micros) => self.clock.jump(micros.saturating_mul(1_000)),
            ClockOrder::Rate(rate) => self.clock.set_rate(rate),
        }
        let shown = self.clock.wall().duration_since(UNIX_EPOCH).unwrap_or_default();
        ClockReading {
            pid,
            asked,
            answered: Instant::now(),
            shown_us: shown.as_micros() as u64,
        }
    }
}
