//! The history of each failure across campaign runs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use splitbrain_reports::results::{ClaimVerdict, JOINT, RunVerdict};

use crate::campaign::planning::hunts;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::record::Record;
use crate::campaign::storage::results::Night;
use crate::campaign::tracking::signature::Signature;

/// A failure that returns after this many campaign runs without it has regressed. A lower limit would classify
/// intermittent failures as regressions.
pub const QUIET_NIGHTS_MIN: u64 = 3;

/// The state of a failure in the current campaign run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "state")]
pub enum State {
    /// Seen for the first time.
    New,
    /// Seen in this and in earlier campaign runs.
    Ongoing,
    /// Seen again after at least [`QUIET_NIGHTS_MIN`] campaign runs without it.
    Regressed,
    /// Not seen.
    Quiet {
        /// The number of consecutive campaign runs that could have detected it and did not. Those without a relevant
        /// unit do not count.
        nights: u64,
    },
}

/// A failure and its history up to a campaign run.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Sighting {
    /// The failure's signature.
    pub signature: Signature,
    /// Whether it is the failure of a mutant.
    pub planted: bool,
    /// Its state in the current campaign run.
    #[serde(flatten)]
    pub state: State,
    /// The first campaign run in which it was seen.
    pub first_seen: String,
    /// The last campaign run in which it was seen.
    pub last_seen: String,
    /// The total number of runs that detected it.
    pub count: u64,
    /// The percentage of runs that detected it, among all that could have.
    pub per_hundred_runs: f64,
    /// The units of the current campaign run that detected it.
    pub tonight: Vec<String>,
    /// The shapes of its minimal counterexamples, most frequent first.
    pub(crate) shapes: Vec<SeenShape>,
}

/// A counterexample shape of a failure. A new shape may be another bug of the same kind, or chance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SeenShape {
    /// The shape, such as `write a > write b > read a`.
    pub shape: String,
    /// The first campaign run in which it was seen.
    pub first_seen: String,
    /// The total number of runs with this shape.
    pub count: u64,
}

#[derive(Default)]
struct Seen {
    /// For each campaign run, the number of runs that detected the failure and the number that could have.
    counts: Vec<(u64, u64)>,
    current: Vec<String>,
    /// For each shape, the first campaign run with it and the number of runs with it.
    shapes: BTreeMap<String, (usize, u64)>,
}

/// The history of each failure over these campaign runs, which are ordered oldest first and end with the current one.
/// Failures of clean systems come first, starting with new ones, so that a truncated list includes them.
#[must_use]
pub fn sightings(history: &[Night]) -> Vec<Sighting> {
    let mut all: BTreeMap<Signature, Seen> = BTreeMap::new();
    for (_, record) in history.iter().flat_map(Night::units) {
        for finding in record.iter().flat_map(|record| &record.findings) {
            all.entry(finding.into()).or_default();
        }
    }
    for (at, night) in history.iter().enumerate() {
        let mut by_subject: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for (unit, record) in night.units() {
            by_subject.entry(unit.subject()).or_default().push((unit, record));
        }
        for (signature, seen) in &mut all {
            seen.counts.push((0, 0));
            for (unit, record) in by_subject.get(&signature.subject).into_iter().flatten() {
                let Some(record) = record.filter(|record| could_detect(unit, record, signature)) else {
                    continue;
                };
                seen.counts[at].1 += 1;
                if let Some(found) = record.findings.iter().find(|found| found.id == signature.id) {
                    seen.counts[at].0 += 1;
                    if let Some(shape) = &found.shape {
                        seen.shapes.entry(shape.clone()).or_insert((at, 0)).1 += 1;
                    }
                    if at + 1 == history.len() {
                        seen.current.push(unit.id.clone());
                    }
                }
            }
        }
    }
    let units = history.iter().flat_map(Night::units);
    let mutants: BTreeSet<String> = units
        .filter(|(unit, _)| unit.mutant.is_some())
        .map(|(unit, _)| unit.subject())
        .collect();
    let mut found: Vec<Sighting> = all
        .into_iter()
        .filter_map(|(signature, seen)| {
            let is_mutant = mutants.contains(&signature.subject);
            sighting(signature, is_mutant, seen, history)
        })
        .collect();
    found.sort_by_key(|sighting| (sighting.planted, sighting.state.rank()));
    found
}

fn sighting(signature: Signature, planted: bool, seen: Seen, history: &[Night]) -> Option<Sighting> {
    let name = |at: usize| history[at].plan.header.night.clone();
    let detected_in: Vec<usize> = (0..history.len()).filter(|at| seen.counts[*at].0 > 0).collect();
    let (first, last) = (*detected_in.first()?, *detected_in.last()?);
    let count: u64 = seen.counts.iter().map(|(detected, _)| detected).sum();
    let runs: u64 = seen.counts.iter().map(|(_, possible)| possible).sum();
    let mut shapes: Vec<SeenShape> = seen
        .shapes
        .into_iter()
        .map(|(shape, (at, count))| SeenShape {
            shape,
            first_seen: name(at),
            count,
        })
        .collect();
    shapes.sort_by_key(|shape| Reverse(shape.count));
    Some(Sighting {
        shapes,
        state: state(&seen.counts),
        first_seen: name(first),
        last_seen: name(last),
        count,
        per_hundred_runs: count as f64 * 100.0 / runs.max(1) as f64,
        tonight: seen.current,
        signature,
        planted,
    })
}

/// The state of a failure in the last campaign run, given the actual and possible detections in each.
fn state(history: &[(u64, u64)]) -> State {
    let quiet_before = |end: usize| {
        let quiet = history[..end]
            .iter()
            .rev()
            .take_while(|(detected, _)| *detected == 0);
        quiet.filter(|(_, possible)| *possible > 0).count() as u64
    };
    let Some(current) = history.len().checked_sub(1) else {
        return State::Quiet { nights: 0 };
    };
    if history[current].0 == 0 {
        State::Quiet {
            nights: quiet_before(history.len()),
        }
    } else if history[..current].iter().all(|(detected, _)| *detected == 0) {
        State::New
    } else if quiet_before(current) >= QUIET_NIGHTS_MIN {
        State::Regressed
    } else {
        State::Ongoing
    }
}

/// Whether a run of the same system could have detected a failure. Each affected read mode needs a verdict for the
/// violated model. If updates or the cluster are at fault, a verdict for any read mode and model suffices. An
/// unrestricted hunt tests all of them.
fn could_detect(unit: &Unit, record: &Record, signature: &Signature) -> bool {
    let decided = (record.claims.iter()).filter(|claim| claim.verdict != ClaimVerdict::Unknown);
    let is_decided = |mode: &str| {
        let mut claims = decided.clone();
        claims.any(|claim| claim.read_mode == mode && claim.claim == signature.model)
    };
    let was_tested =
        || match signature.is_of_updates() || signature.is_of_cluster() || signature.is_system_error() {
            _ if hunts::is_of_all(unit) || unit.compared.is_some() => record.verdict == RunVerdict::Pass,
            true => decided.clone().next().is_some(),
            false => signature.read_mode.split(JOINT).all(is_decided),
        };
    record.findings.iter().any(|it| it.id == signature.id) || was_tested()
}

impl State {
    /// The sort key: detected failures come first, and those that have been quiet longest come last.
    fn rank(self) -> u64 {
        match self {
            Self::New => 0,
            Self::Regressed => 1,
            Self::Ongoing => 2,
            Self::Quiet { nights } => nights.saturating_add(3),
        }
    }

    /// A short description of the state.
    #[must_use]
    pub fn text(self) -> String {
        match self {
            Self::New => "new".to_owned(),
            Self::Ongoing => "ongoing".to_owned(),
            Self::Regressed => "regressed".to_owned(),
            Self::Quiet { nights } => format!("quiet for {}", crate::output::plural(nights, "nightly run")),
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::RunVerdict;

    use super::*;
    use crate::campaign::synthetic;

    #[test]
    fn a_failure_is_new_then_ongoing_then_quiet_and_regresses() {
        let cases: &[(&[(u64, u64)], State)] = &[
            (&[(1, 9)], State::New),
            (&[(0, 9), (0, 9), (2, 9)], State::New),
            (&[(1, 9), (0, 9), (0, 9), (1, 9)], State::Ongoing),
            (&[(1, 9), (0, 9), (0, 9), (0, 9), (1, 9)], State::Regressed),
            // Campaign runs that could not have detected it do not count as quiet.
            (&[(1, 9), (0, 9), (0, 0), (0, 9), (0, 0), (1, 9)], State::Ongoing),
            (&[(1, 9), (0, 9), (0, 0), (0, 9)], State::Quiet { nights: 2 }),
            (&[(1, 9), (0, 0)], State::Quiet { nights: 0 }),
        ];
        for (history, expected) in cases {
            assert_eq!(state(history), *expected, "{history:?}");
        }
    }

    #[test]
    fn the_detection_rate_counts_only_relevant_runs() {
        let night = |date: &str, violations: usize| {
            let plan = synthetic::plan(date, 20);
            let records = plan.units.iter().enumerate().map(|(at, unit)| {
                let verdict = match at / 2 {
                    at if at < violations => RunVerdict::Violation,
                    9 => RunVerdict::Unknown,
                    _ => RunVerdict::Pass,
                };
                Some(synthetic::record(&plan, unit, verdict, "a"))
            });
            let records = records.collect();
            Night { plan, records }
        };
        let found = sightings(&[night("2026-01-30", 1), night("2026-01-31", 2)]);
        assert_eq!(found.len(), 2, "of the clean system and of the planted bug");
        for sighting in &found {
            assert_eq!((sighting.count, sighting.tonight.len()), (3, 2));
            // Each campaign run has ten runs, of which one has no verdict.
            assert!((sighting.per_hundred_runs - 300.0 / 18.0).abs() < 1e-9);
            assert_eq!(sighting.state, State::Ongoing);
            assert_eq!(
                (sighting.first_seen.as_str(), sighting.last_seen.as_str()),
                ("2026-01-30", "2026-01-31")
            );
        }
    }

    #[test]
    fn shapes_are_reported_with_their_first_occurrence() {
        let night = |date: &str, shapes: [&str; 2]| {
            let plan = synthetic::plan(date, 4);
            let mut shapes = shapes.into_iter();
            let clean = |unit: &Unit| unit.mutant.is_none();
            let records = plan.units.iter().map(|unit| {
                let shape = clean(unit).then(|| shapes.next()).flatten()?;
                let mut record = synthetic::record(&plan, unit, RunVerdict::Violation, "a");
                record.findings[0].shape = Some(shape.to_owned());
                Some(record)
            });
            let records = records.collect();
            Night { plan, records }
        };
        let found = sightings(&[night("2026-01-30", ["x", "x"]), night("2026-01-31", ["y", "x"])]);
        assert_eq!((found.len(), found[0].state), (1, State::Ongoing));
        let shapes = found[0].shapes.iter();
        let shapes: Vec<_> = shapes
            .map(|seen| (seen.shape.as_str(), seen.first_seen.as_str(), seen.count))
            .collect();
        assert_eq!(shapes, [("x", "2026-01-30", 3), ("y", "2026-01-31", 1)]);
    }

    #[test]
    fn a_run_checked_against_another_model_does_not_count() {
        let night = |date: &str, claim: &str| {
            let plan = synthetic::plan(date, 2);
            let records = plan.units.iter().map(|unit| {
                let strict = claim == "linearizable";
                let verdict = if strict {
                    RunVerdict::Violation
                } else {
                    RunVerdict::Pass
                };
                let mut record = synthetic::record(&plan, unit, verdict, "a");
                record.claims[0].claim = claim.to_owned();
                Some(record)
            });
            let records = records.collect();
            Night { plan, records }
        };
        let loose = ["2026-01-28", "2026-01-29", "2026-01-30"].map(|date| night(date, "legal"));
        let history = [
            &[night("2026-01-27", "linearizable")][..],
            &loose,
            &[night("2026-01-31", "linearizable")],
        ]
        .concat();
        for sighting in sightings(&history) {
            assert_eq!((sighting.state, sighting.count), (State::Ongoing, 2));
            assert!((sighting.per_hundred_runs - 100.0).abs() < 1e-9);
        }
    }

    #[test]
    fn failures_sort_clean_systems_first_then_new_before_old() {
        let night = |date: &str, shapes: [&str; 2]| {
            let plan = synthetic::plan(date, 4);
            let mut shapes = shapes.into_iter();
            let records = plan.units.iter().map(|unit| {
                // The mutant's IDs sort first, and it has a new failure in each campaign run.
                let shape = if unit.mutant.is_some() {
                    date
                } else {
                    shapes.next().unwrap()
                };
                let mut record = synthetic::record(&plan, unit, RunVerdict::Violation, shape);
                let clean = if unit.mutant.is_some() { "0" } else { "9" };
                record.findings[0].id = format!("{clean}-{shape}");
                Some(record)
            });
            let records = records.collect();
            Night { plan, records }
        };
        let found = sightings(&[
            night("2026-01-29", ["a", "b"]),
            night("2026-01-30", ["a", "a"]),
            night("2026-01-31", ["a", "c"]),
        ]);
        let order: Vec<(&str, bool)> = found
            .iter()
            .map(|sighting| (sighting.signature.id.as_str(), sighting.planted))
            .collect();
        assert_eq!(
            order,
            [
                ("9-c", false),
                ("9-a", false),
                ("9-b", false),
                ("0-2026-01-31", true),
                ("0-2026-01-30", true),
                ("0-2026-01-29", true),
            ]
        );
    }
}
