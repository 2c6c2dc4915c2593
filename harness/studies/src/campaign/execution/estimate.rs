//! Estimates the remaining time of a campaign from its finished units.

use std::time::Duration;

use crate::campaign::planning::plan::Unit;

/// The time that finished units took beyond their planned workload: startup, healing, checking and rendering.
#[derive(Clone, Debug, Default)]
pub(crate) struct Estimate {
    overheads: Vec<Duration>,
}

impl Estimate {
    /// Records the wall time of a finished unit.
    pub(crate) fn finished(&mut self, unit: &Unit, wall: Duration) {
        self.overheads.push(wall.saturating_sub(unit.time_limit.0));
        self.overheads.sort();
    }

    /// The expected duration of a unit. Until one has finished, this is only the workload time, an underestimate.
    pub(crate) fn of(&self, unit: &Unit) -> Duration {
        let median = self.overheads.get(self.overheads.len() / 2);
        unit.time_limit.0 + median.copied().unwrap_or_default()
    }

    /// The expected time to run these units, `jobs` at a time. `None` until a unit has finished.
    pub(crate) fn of_all<'a>(&self, units: impl Iterator<Item = &'a Unit>, jobs: usize) -> Option<Duration> {
        if self.overheads.is_empty() {
            return None;
        }
        let all: Duration = units.map(|unit| self.of(unit)).sum();
        Some(all.div_f64(jobs.max(1) as f64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::synthetic;

    #[test]
    fn an_estimate_is_the_workload_time_plus_the_median_overhead() {
        let plan = synthetic::plan("2026-01-31", 10);
        let unit = &plan.units[0];
        let mut estimate = Estimate::default();
        assert_eq!(estimate.of_all(plan.units.iter(), 1), None);
        for overhead in [3, 1, 90] {
            estimate.finished(unit, unit.time_limit.0 + Duration::from_secs(overhead));
        }
        let one = unit.time_limit.0 + Duration::from_secs(3);
        assert_eq!(estimate.of(unit), one);
        assert_eq!(estimate.of_all(plan.units.iter(), 2), Some(one * 5));
    }
}
