//! Keeping the load of a hunt's runs within what the system and its clients sustain.

use splitbrain_reports::results::RunResults;

use super::field::Field;
use super::trial::Trial;
use crate::config::usual_rate;

/// A run has sustained its rate if this share of its requests succeeded. Its faults account for the rest.
const SUSTAINED: f64 = 0.5;
/// A run is overloaded below the first share, or below the second if its requests were also slow.
const FAILING: f64 = super::effort::SUCCESSES_MIN;
const QUEUEING: f64 = 0.25;
const SLOW_MS: f64 = 100.0;
/// With fewer requests per second, a run gathers too little evidence.
pub(super) const RATE_MIN: f64 = 15.0;

/// Rates are in requests per second.
#[derive(Default)]
pub(super) struct Throttle {
    /// The highest rate that a run has sustained.
    sustained: f64,
    /// The highest rate for further runs, once a run was overloaded.
    pub(super) limit: Option<f64>,
}

pub(super) fn rate(trial: &Trial, field: &Field) -> Option<f64> {
    // A flood has most of the requests of its run.
    let stated = |name: &str| trial.load.iter().find(|(flag, _)| flag == name);
    match stated("flood-rate").or(stated("rate")) {
        Some((_, rate)) => rate.parse().ok(),
        None => {
            let workload = field
                .workloads
                .iter()
                .find(|it| Some(it.name) == trial.workload())?;
            usual_rate(&field.system, workload, None)
        }
    }
}

/// Lowers the load of a run. Returns its new rate, if that has changed.
pub(super) fn apply(trial: &mut Trial, field: &Field) -> Option<f64> {
    // Each client is a process, which a timeout replaces. Starting those can take all CPU time.
    if field.system.properties().driver.starts_programs() {
        trial
            .load
            .retain(|(flag, _)| flag != "concurrency" && flag != "op-timeout");
    }
    let limit = field
        .throttle
        .limit
        .filter(|limit| rate(trial, field) > Some(*limit))?;
    if trial.load.iter().all(|(flag, _)| flag != "rate") {
        trial.load.push(("rate".to_owned(), limit.to_string()));
    }
    // The final reads of many keys would take longer than the load.
    for (flag, value) in &mut trial.load {
        if ["rate", "flood-rate", "keys"].contains(&flag.as_str()) && value.parse().ok() > Some(limit) {
            *value = limit.floor().to_string();
        }
    }
    Some(limit)
}

impl Throttle {
    /// Takes a run with this rate into account.
    pub(super) fn learn(&mut self, rate: f64, results: &RunResults) {
        let Some(share) = results.availability else {
            return;
        };
        if share >= SUSTAINED {
            self.sustained = self.sustained.max(rate);
            // A fault may have caused the failures that set the limit.
            self.limit = self.limit.map(|limit| {
                if rate >= limit {
                    (1.5 * limit).round().max(rate)
                } else {
                    limit
                }
            });
        } else if rate > self.sustained
            && (share < FAILING || share < QUEUEING && results.latency_ms.p50 > SLOW_MS)
        {
            let lower = (rate / 2.0).round().max(self.sustained).max(RATE_MIN);
            self.limit = Some(self.limit.map_or(lower, |limit| limit.min(lower)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_halves_after_an_overload_but_never_below_what_was_sustained() {
        let mut field = Field::unrestricted("etcd");
        let mut run = |wanted: u32, share| {
            let mut trial = Trial {
                load: vec![("rate".to_owned(), wanted.to_string())],
                ..Trial::default()
            };
            let applied = apply(&mut trial, &field);
            let results = RunResults {
                availability: Some(share),
                ..RunResults::default()
            };
            let rate = rate(&trial, &field).unwrap();
            assert_eq!(applied, (rate < wanted.into()).then_some(rate));
            field.throttle.learn(rate, &results);
            rate as u32
        };
        let runs = [
            (400, 0.9),
            (90, 0.01),
            (2_000, 0.02),
            (2_000, 0.02),
            (2_000, 0.08),
            (2_000, 0.9),
            (2_000, 0.3),
        ];
        assert_eq!(
            runs.map(|(rate, share)| run(rate, share)),
            [400, 90, 2_000, 1_000, 500, 400, 600]
        );
    }
}
