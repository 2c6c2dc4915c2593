//! Skewing the virtual clock of a node, which works for any program. See [`splitbrain_clock`].

use std::time::{Instant, UNIX_EPOCH};

use splitbrain_clock::Clock;

use super::clock::{ClockCommand, ClockReading};

/// Executes a command. The clock belongs to the node and outlives its processes, so a reading names none of them.
pub(super) fn execute(clock: &Clock, order: ClockCommand) -> ClockReading {
    let sent = Instant::now();
    match order {
        ClockCommand::Show => {}
        ClockCommand::Jump(micros) => clock.jump(micros.saturating_mul(1_000)),
        ClockCommand::Rate(rate) => clock.set_rate(rate),
    }
    let time = clock.wall().duration_since(UNIX_EPOCH).unwrap_or_default();
    ClockReading {
        pid: 0,
        sent,
        received: Instant::now(),
        time_us: time.as_micros() as u64,
    }
}
