//! Choosing the speed of a hunt's runs from the load that they cause. The pool then adds clusters while CPUs are idle.

use std::time::Duration;

use super::throttle::RATE_MIN;
use super::trial::Trial;
use crate::assess::acceleration::Acceleration;
use crate::calibrate::SLOW_FAILOVER;
use crate::config::Speed;
use crate::failure::Result;

/// The speed of the first runs. The first one measures the failover time, which a starved run would distort.
const FIRST_SPEED: u32 = 5;
/// Above this, the fixed costs of a run outweigh its waiting.
const SPEED_MAX: u32 = 20;
/// The CPUs that one cluster should use. Much of its work is sequential, so it cannot use many more.
const CPUS_PER_CLUSTER: f64 = 0.7;

/// Fewer keys than this cost little, and were chosen for their contention.
const KEYS_MIN: f64 = 30.0;

pub(super) struct Governor {
    speed: u32,
    /// The highest speed that may still be tried; `None` if the user has chosen one.
    limit: Option<u32>,
}

impl Governor {
    /// `may_be_slow` is whether the system fails over, and is not known to do so quickly.
    ///
    /// # Errors
    /// [`Failure::Host`](crate::failure::Failure::Host) if the wanted speed is impossible here.
    pub(super) fn new(wanted: Speed, may_be_slow: bool) -> Result<Self> {
        let speed = wanted.resolve(if may_be_slow { FIRST_SPEED } else { 1 })?;
        Ok(Self {
            speed,
            limit: (wanted == Speed::Auto).then_some(SPEED_MAX),
        })
    }

    pub(super) fn speed(&self) -> u32 {
        self.speed
    }

    /// Lowers the rate of a slow system's accelerated run. The CPU time goes to more failovers instead, each of which still
    /// has as many requests as one of [`SLOW_FAILOVER`] would.
    ///
    /// The keys are reduced alike. Otherwise the final reads of keys that were never written would be most of the requests.
    pub(super) fn thin_load(&self, trial: &mut Trial, failover_time: Option<Duration>) {
        let slowness = failover_time.map_or(f64::MAX, |time| time.div_duration_f64(SLOW_FAILOVER));
        for (flag, value) in &mut trial.load {
            let least = match flag.as_str() {
                "rate" | "flood-rate" => RATE_MIN,
                "keys" => KEYS_MIN,
                _ => continue,
            };
            if let Ok(number) = value.parse::<f64>() {
                let thinned = number / slowness.clamp(1.0, self.speed.into());
                *value = thinned.round().max(least.min(number)).to_string();
            }
        }
    }

    /// Stops accelerating a system that turns out to be fast.
    pub(super) fn observe(&mut self, failover_time: Option<Duration>) {
        if self.limit.is_some() && failover_time.is_some_and(|time| time < SLOW_FAILOVER) {
            (self.speed, self.limit) = (1, Some(1));
        }
    }

    /// Halves the speed after a run whose cluster served too few requests for any fault to start. Servers that wait for the
    /// disk or for each other can be overloaded while no thread waits for a CPU.
    pub(super) fn back_off(&mut self, run: &Acceleration) {
        if self.limit.is_some() {
            self.speed = self.speed.min(run.speed / 2).max(1);
        }
    }

    /// Takes an accelerated run into account, which ran beside `others` more clusters.
    pub(super) fn learn(&mut self, run: &Acceleration, others: usize) {
        let Some(limit) = &mut self.limit else { return };
        // With other clusters, the pool is at fault too, and a lower speed would only make room for more of them.
        if let Some(suggested) = run
            .suggested_speed
            .filter(|suggested| others == 0 || *suggested == 1)
        {
            *limit = suggested.min(*limit);
        }
        let fitting = f64::from(run.speed) * CPUS_PER_CLUSTER / run.cpus;
        // Loads differ from run to run, so it moves only halfway. A run that did not start has no measurement.
        let next = if run.cpus > 0.0 {
            (f64::from(self.speed) * fitting.min(SPEED_MAX.into()))
                .sqrt()
                .round() as u32
        } else {
            self.speed
        };
        // A starved run does not count toward a pass, whatever starved it.
        self.speed = next.min(run.suggested_speed.unwrap_or(next)).clamp(1, *limit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(
        wanted: Option<u32>,
        cpus_at_speed_one: f64,
        suggested_speed: Option<u32>,
        failover_seconds: u64,
    ) -> u32 {
        let mut governor = Governor {
            speed: wanted.unwrap_or(FIRST_SPEED),
            limit: wanted.is_none().then_some(SPEED_MAX),
        };
        for _ in 0..10 {
            let (speed, cpus) = (governor.speed, cpus_at_speed_one * f64::from(governor.speed));
            let run = serde_json::json!({"speed": speed, "cpus": cpus, "delay_ms": 0, "suggested_speed": suggested_speed});
            governor.learn(&serde_json::from_value(run).unwrap(), 0);
            governor.observe(Some(Duration::from_secs(failover_seconds)));
        }
        governor.speed()
    }

    #[test]
    fn only_auto_backs_off_after_an_overloaded_run() {
        let run = serde_json::json!({"speed": 8, "cpus": 0.5, "delay_ms": 0});
        let run: Acceleration = serde_json::from_value(run).unwrap();
        for (limit, expected) in [(Some(SPEED_MAX), 4), (None, 8)] {
            let mut governor = Governor { speed: 8, limit };
            governor.back_off(&run);
            assert_eq!(governor.speed(), expected);
        }
    }

    #[test]
    fn auto_follows_the_load_and_an_explicit_speed_stays() {
        assert!(after(None, 0.01, None, 30) >= SPEED_MAX - 1);
        assert_eq!(after(None, 0.24, None, 30), 3);
        assert_eq!(after(None, 0.01, Some(2), 30), 2);
        assert_eq!(after(None, 0.01, None, 1), 1);
        assert_eq!(after(Some(7), 1.0, Some(2), 1), 7);
    }

    #[test]
    fn a_starved_run_beside_others_lowers_the_speed_but_not_its_limit() {
        let run = serde_json::json!({"speed": 8, "cpus": 0.5, "delay_ms": 20, "suggested_speed": 4});
        let mut governor = Governor {
            speed: 8,
            limit: Some(SPEED_MAX),
        };
        governor.learn(&serde_json::from_value(run).unwrap(), 2);
        assert_eq!((governor.speed, governor.limit), (4, Some(SPEED_MAX)));
    }
}
