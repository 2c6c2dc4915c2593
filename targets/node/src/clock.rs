//! The shell's clock, which is the core's only source of time. Skewing it therefore affects the entire node, without a
//! preloaded library or privileges.

use std::str::FromStr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use splitbrain_consensus::Time;
use tokio::sync::Notify;

/// The rate of a node's clock: 1 is correct, and 1.05 gains 5 %.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ClockRate(f64);

impl ClockRate {
    const MIN: f64 = 0.01;
    const MAX: f64 = 100.0;
}

impl Default for ClockRate {
    fn default() -> Self {
        Self(1.0)
    }
}

impl FromStr for ClockRate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(rate) if (Self::MIN..=Self::MAX).contains(&rate) => Ok(Self(rate)),
            _ => Err(format!(
                "the clock rate must be a number from {} to {}",
                Self::MIN,
                Self::MAX
            )),
        }
    }
}

/// A monotonic clock in microseconds since the node started, with an adjustable rate. It can be adjusted while it runs,
/// but never runs backward: if it is set back, it stalls until the adjusted time has caught up. Clones share the same
/// clock.
#[derive(Clone, Debug)]
pub struct ShellClock {
    state: Arc<Mutex<ClockState>>,
    /// Notified at each adjustment, because a task that sleeps until a time of this clock must recompute its deadline.
    changed: Arc<Notify>,
}

/// The parameters of the clock since its last adjustment.
#[derive(Clone, Copy, Debug)]
struct ClockState {
    since: Instant,
    /// The adjusted time at that instant, in microseconds. It is negative if the clock was set back further than it had
    /// run.
    micros: i64,
    rate: ClockRate,
    /// The time that the clock had reached by then, which is a lower bound for later readings.
    floor: Time,
}

impl ShellClock {
    /// A clock that shows 0 now.
    #[must_use]
    pub fn start(rate: ClockRate) -> Self {
        let state = ClockState {
            since: Instant::now(),
            micros: 0,
            rate,
            floor: Time(0),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            changed: Arc::new(Notify::new()),
        }
    }

    /// The time that the clock shows.
    #[must_use]
    pub fn now(&self) -> Time {
        self.state().at(Instant::now())
    }

    /// The earliest real instant at which the clock reaches `time`, at its current rate.
    #[must_use]
    pub fn instant_of(&self, time: Time) -> Instant {
        self.state().instant_of(time, Instant::now())
    }

    /// Adds `micros` microseconds to the clock. A negative value sets it back.
    pub fn jump(&self, micros: i64) {
        self.alter(|state| state.micros = state.micros.saturating_add(micros));
    }

    /// Changes the rate of the clock.
    pub fn set_rate(&self, rate: ClockRate) {
        self.alter(|state| state.rate = rate);
    }

    /// Waits until the clock has been adjusted since the last wait.
    pub(crate) async fn adjusted(&self) {
        self.changed.notified().await;
    }

    fn alter(&self, change: impl FnOnce(&mut ClockState)) {
        {
            let mut state = self.state();
            *state = state.anchored_at(Instant::now());
            change(&mut state);
        }
        self.changed.notify_one();
    }

    fn state(&self) -> MutexGuard<'_, ClockState> {
        // The state is updated atomically, so it is valid even if the lock is poisoned.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClockState {
    fn at(&self, now: Instant) -> Time {
        Time(u64::try_from(self.should_show(now)).unwrap_or(0)).max(self.floor)
    }

    fn should_show(&self, now: Instant) -> i64 {
        let micros = now.saturating_duration_since(self.since).as_micros() as f64;
        self.micros.saturating_add((micros * self.rate.0) as i64)
    }

    fn anchored_at(&self, now: Instant) -> Self {
        Self {
            since: now,
            micros: self.should_show(now),
            rate: self.rate,
            floor: self.at(now),
        }
    }

    fn instant_of(&self, time: Time, now: Instant) -> Instant {
        // Distant enough to be irrelevant, and near enough not to overflow: a core may request Time(u64::MAX).
        const HORIZON: Duration = Duration::from_secs(24 * 60 * 60);
        if time <= self.floor {
            return self.since;
        }
        let micros = ((time.0 as f64 - self.micros as f64) / self.rate.0).ceil();
        let mut elapsed = Duration::try_from_secs_f64(micros / 1e6).unwrap_or(Duration::MAX);
        if elapsed < HORIZON && self.at(self.since + elapsed) < time {
            elapsed += Duration::from_micros(1);
        }
        self.since + elapsed.min(now.saturating_duration_since(self.since) + HORIZON)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn state(rate: f64) -> ClockState {
        ClockState {
            since: Instant::now(),
            micros: 0,
            rate: ClockRate(rate),
            floor: Time(0),
        }
    }

    fn after(state: &ClockState, elapsed: Duration) -> Time {
        state.at(state.since + elapsed)
    }

    #[test]
    fn the_rate_scales_the_clock() {
        let second = Duration::from_secs(1);
        assert_eq!(after(&state(1.0), second), Time(1_000_000));
        assert_eq!(after(&state(0.5), second), Time(500_000));
        assert_eq!(after(&state(2.0), second), Time(2_000_000));
    }

    #[test]
    fn an_unreachable_time_still_maps_to_an_instant() {
        let clock = ShellClock::start(ClockRate(0.01));
        assert!(clock.instant_of(Time(u64::MAX)) > Instant::now());
    }

    #[test]
    fn a_clock_that_is_set_back_stalls_until_it_catches_up() {
        let millis = Duration::from_millis;
        let before = state(1.0);
        let mut state = before.anchored_at(before.since + millis(700));
        state.micros -= 500_000;
        assert_eq!(after(&state, millis(0)), Time(700_000));
        assert_eq!(after(&state, millis(500)), Time(700_000));
        assert_eq!(after(&state, millis(600)), Time(800_000));
        // This also holds for a time before the clock started.
        state.micros -= 500_000;
        assert_eq!(after(&state, millis(999)), Time(700_000));
        assert_eq!(after(&state, millis(1_500)), Time(1_200_000));
    }

    #[test]
    fn an_earlier_adjustment_wakes_the_next_waiter() {
        let clock = ShellClock::start(ClockRate::default());
        clock.jump(60_000_000);
        assert!(clock.now() >= Time(60_000_000));
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(clock.adjusted());
    }

    #[test]
    fn invalid_rates_are_rejected() {
        assert_eq!("1.05".parse(), Ok(ClockRate(1.05)));
        for text in ["0", "-1", "NaN", "inf", "1e9", "fast", ""] {
            assert!(text.parse::<ClockRate>().is_err(), "{text}");
        }
    }

    proptest! {
        // The range keeps even the slowest clock within the horizon of one day.
        #[test]
        fn instant_of_is_the_inverse_of_now(
            rate in 0.01..100.0f64, micros in 0..860_000_000u64, shown in -1_000_000..1_000_000i64,
        ) {
            let state = ClockState { micros: shown, ..state(rate) };
            let instant = state.instant_of(Time(micros), state.since);
            prop_assert!(state.at(instant) >= Time(micros));
        }

        #[test]
        fn a_clock_never_runs_backward(
            adjustments in prop::collection::vec((0..2_000_000u64, -3_000_000..3_000_000i64, 0.01..100.0f64), 1..20),
        ) {
            let mut state = state(1.0);
            let (mut now, mut shown) = (state.since, Time(0));
            for (elapsed, jump, rate) in adjustments {
                now += Duration::from_micros(elapsed);
                state = state.anchored_at(now);
                state.micros = state.micros.saturating_add(jump);
                state.rate = ClockRate(rate);
                prop_assert!(state.at(now) >= shown);
                shown = state.at(now);
            }
        }
    }
}
