//! Schedules that repeat their faults, so that a failure which depends on a race appears in nearly every run.

use std::num::NonZeroU32;

use super::{Schedule, ScheduledFault};

impl Schedule {
    /// When its last fault stops.
    #[must_use]
    pub fn end_ms(&self) -> u64 {
        self.events.iter().map(|fault| fault.stop_ms).max().unwrap_or(0)
    }

    /// Its faults `times` in a row. The times of each repetition count from the end of the one before.
    #[must_use]
    pub fn repeated(&self, times: NonZeroU32) -> Self {
        let (mut events, period_ms) = (Vec::new(), self.end_ms());
        for round in 0..u64::from(times.get()) {
            let offset_ms = period_ms.saturating_mul(round);
            for fault in &self.events {
                events.push(ScheduledFault {
                    id: events.len() as u32,
                    start_ms: fault.start_ms.saturating_add(offset_ms),
                    stop_ms: fault.stop_ms.saturating_add(offset_ms),
                    // A fixed choice of a node could miss in every repetition.
                    seed: fault.seed.wrapping_add(round),
                    ..fault.clone()
                });
            }
        }
        Self {
            events,
            repeat: Some(times),
            fit: None,
            ..*self
        }
    }

    /// The first repetition, which is everything unless it is [repeated](Self::repeated).
    #[must_use]
    pub fn once(&self) -> Self {
        let len = self.events.len() / self.repeat.map_or(1, |times| times.get() as usize);
        Self {
            events: self.events[..len].to_vec(),
            repeat: None,
            fit: None,
            ..*self
        }
    }
}
