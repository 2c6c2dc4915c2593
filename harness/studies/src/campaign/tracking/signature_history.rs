//! What was seen of each failure, night by night.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use splitbrain_reports::results::{ClaimVerdict, JOINT, RunVerdict};

use crate::campaign::planning::hunts;
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::record::Record;
use crate::campaign::storage::results::Night;
use crate::campaign::tracking::signature::Signature;

/// After so many nights without it, a failure that comes back has regressed. Fewer would call every failure so that
/// shows in one run of some.
pub const QUIET_NIGHTS_MIN: u64 = 3;

/// What a failure is, this night.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "state")]
pub enum State {
    /// Seen for the first time.
    New,
    /// Seen as on nights before.
    Ongoing,
    /// Seen again after [`QUIET_NIGHTS_MIN`] nights or more without it.
    Regressed,
    /// Not seen.
    Quiet {
        /// On how many nights in a row runs could have shown it and did not. A night on which nothing of its kind was
        /// run says nothing.
        nights: u64,
    },
}

/// A failure, and what was seen of it up to a night.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Sighting {
    /// What it is known by.
    pub signature: Signature,
    /// Whether it is one of a planted bug.
    pub planted: bool,
    /// What it is this night.
    #[serde(flatten)]
    pub state: State,
    /// The first night with it.
    pub first_seen: String,
    /// The last night with it.
    pub last_seen: String,
    /// How many runs showed it, over all nights.
    pub count: u64,
    /// How many runs of a hundred that could have shown it did, over all nights.
    pub per_hundred_runs: f64,
    /// The units of this night that showed it.
    pub tonight: Vec<String>,
    /// The shapes of the smallest histories that showed it, the most frequent first.
    pub(crate) shapes: Vec<SeenShape>,
}

/// A shape in which a failure was seen. One that is new may be another bug of the same kind, or chance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SeenShape {
    /// `write a > write b > read a`.
    pub shape: String,
    /// The first night with it.
    pub first_seen: String,
    /// How many runs showed it so, over all nights.
    pub count: u64,
}

#[derive(Default)]
struct Seen {
    /// For each night, in how many runs it was seen, and in how many it could have been.
    nights: Vec<(u64, u64)>,
    tonight: Vec<String>,
    /// For each shape the first night with it, and in how many runs it was seen.
    shapes: BTreeMap<String, (usize, u64)>,
}

/// What was seen of each failure on these nights, oldest first; the last one is the night that is told of. What matters most
/// stands first: failures of clean systems, and of them those that are new, so that they are there wherever a list is cut.
#[must_use]
pub fn sightings(nights: &[Night]) -> Vec<Sighting> {
    let mut all: BTreeMap<Signature, Seen> = BTreeMap::new();
    for (_, record) in nights.iter().flat_map(Night::units) {
        for signature in record.iter().flat_map(|record| record.failures()) {
            all.entry(signature.clone()).or_default();
        }
    }
    for (at, night) in nights.iter().enumerate() {
        let mut by_subject: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for (unit, record) in night.units() {
            by_subject.entry(unit.subject()).or_default().push((unit, record));
        }
        for (signature, seen) in &mut all {
            seen.nights.push((0, 0));
            for (unit, record) in by_subject.get(&signature.subject).into_iter().flatten() {
                let Some(record) = record.filter(|record| could_show(unit, record, signature)) else {
                    continue;
                };
                seen.nights[at].1 += 1;
                if let Some(found) = record.signatures.iter().find(|found| *found == signature) {
                    seen.nights[at].0 += 1;
                    if let Some(shape) = &found.shape {
                        seen.shapes.entry(shape.clone()).or_insert((at, 0)).1 += 1;
                    }
                    if at + 1 == nights.len() {
                        seen.tonight.push(unit.id.clone());
                    }
                }
            }
        }
    }
    let units = nights.iter().flat_map(Night::units);
    let planted: BTreeSet<String> = units
        .filter(|(unit, _)| unit.mutant.is_some())
        .map(|(unit, _)| unit.subject())
        .collect();
    let mut found: Vec<Sighting> = all
        .into_iter()
        .filter_map(|(signature, seen)| {
            let is_planted = planted.contains(&signature.subject);
            sighting(signature, is_planted, seen, nights)
        })
        .collect();
    found.sort_by_key(|sighting| (sighting.planted, sighting.state.rank()));
    found
}

fn sighting(signature: Signature, planted: bool, seen: Seen, nights: &[Night]) -> Option<Sighting> {
    let name = |at: usize| nights[at].plan.header.night.clone();
    let with: Vec<usize> = (0..nights.len()).filter(|at| seen.nights[*at].0 > 0).collect();
    let (first, last) = (*with.first()?, *with.last()?);
    let count: u64 = seen.nights.iter().map(|(shown, _)| shown).sum();
    let runs: u64 = seen.nights.iter().map(|(_, could)| could).sum();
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
        state: state(&seen.nights),
        first_seen: name(first),
        last_seen: name(last),
        count,
        per_hundred_runs: count as f64 * 100.0 / runs.max(1) as f64,
        tonight: seen.tonight,
        signature,
        planted,
    })
}

/// What a failure is on the last of these nights, each with how often it was and could have been seen.
fn state(nights: &[(u64, u64)]) -> State {
    let quiet_before = |end: usize| {
        let quiet = nights[..end].iter().rev().take_while(|(shown, _)| *shown == 0);
        quiet.filter(|(_, could)| *could > 0).count() as u64
    };
    let Some(tonight) = nights.len().checked_sub(1) else {
        return State::Quiet { nights: 0 };
    };
    if nights[tonight].0 == 0 {
        State::Quiet {
            nights: quiet_before(nights.len()),
        }
    } else if nights[..tonight].iter().all(|(shown, _)| *shown == 0) {
        State::New
    } else if quiet_before(tonight) >= QUIET_NIGHTS_MIN {
        State::Regressed
    } else {
        State::Ongoing
    }
}

/// Whether a run of its system could have shown a failure: each read mode concerned got a verdict by the model that
/// was broken; any read mode by any, where updates are at fault, or the cluster as a whole. A search of everything tries them all.
fn could_show(unit: &Unit, record: &Record, signature: &Signature) -> bool {
    let decided = (record.claims.iter()).filter(|claim| claim.verdict != ClaimVerdict::Unknown);
    let is_decided = |mode: &str| {
        let mut claims = decided.clone();
        claims.any(|claim| claim.read_mode == mode && claim.claim == signature.model)
    };
    let was_tested =
        || match signature.is_of_updates() || signature.is_of_cluster() || signature.is_system_error() {
            _ if hunts::is_of_all(unit) => record.verdict == RunVerdict::Pass,
            true => decided.clone().next().is_some(),
            false => signature.read_mode.split(JOINT).all(is_decided),
        };
    record.signatures.contains(signature) || was_tested()
}

impl State {
    /// The order of lists: what is seen stands before what is not, and what was not seen for longest last.
    fn rank(self) -> u64 {
        match self {
            Self::New => 0,
            Self::Regressed => 1,
            Self::Ongoing => 2,
            Self::Quiet { nights } => nights.saturating_add(3),
        }
    }

    /// In a word or two.
    #[must_use]
    pub fn text(self) -> String {
        match self {
            Self::New => "new".to_owned(),
            Self::Ongoing => "ongoing".to_owned(),
            Self::Regressed => "regressed".to_owned(),
            Self::Quiet { nights } => format!("quiet for {}", crate::output::plural(nights, "campaign run")),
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
            // Nights on which nothing could show it are not quiet.
            (&[(1, 9), (0, 9), (0, 0), (0, 9), (0, 0), (1, 9)], State::Ongoing),
            (&[(1, 9), (0, 9), (0, 0), (0, 9)], State::Quiet { nights: 2 }),
            (&[(1, 9), (0, 0)], State::Quiet { nights: 0 }),
        ];
        for (nights, expected) in cases {
            assert_eq!(state(nights), *expected, "{nights:?}");
        }
    }

    #[test]
    fn detections_are_counted_among_the_runs_that_could_show_them() {
        let night = |date: &str, broken: usize| {
            let plan = synthetic::plan(date, 20);
            let records = plan.units.iter().enumerate().map(|(at, unit)| {
                let verdict = match at / 2 {
                    at if at < broken => RunVerdict::Violation,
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
            // Ten runs a night, of which one has no verdict.
            assert!((sighting.per_hundred_runs - 300.0 / 18.0).abs() < 1e-9);
            assert_eq!(sighting.state, State::Ongoing);
            assert_eq!(
                (sighting.first_seen.as_str(), sighting.last_seen.as_str()),
                ("2026-01-30", "2026-01-31")
            );
        }
    }

    #[test]
    fn the_shapes_of_a_failure_are_told_with_when_each_came_first() {
        let night = |date: &str, shapes: [&str; 2]| {
            let plan = synthetic::plan(date, 4);
            let mut shapes = shapes.into_iter();
            let clean = |unit: &Unit| unit.mutant.is_none();
            let records = plan.units.iter().map(|unit| {
                let shape = clean(unit).then(|| shapes.next()).flatten()?;
                let mut record = synthetic::record(&plan, unit, RunVerdict::Violation, "a");
                record.signatures[0].shape = Some(shape.to_owned());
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
    fn a_run_that_was_judged_by_another_model_could_not_have_shown_it() {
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
        let nights = [
            &[night("2026-01-27", "linearizable")][..],
            &loose,
            &[night("2026-01-31", "linearizable")],
        ]
        .concat();
        for sighting in sightings(&nights) {
            assert_eq!((sighting.state, sighting.count), (State::Ongoing, 2));
            assert!((sighting.per_hundred_runs - 100.0).abs() < 1e-9);
        }
    }

    #[test]
    fn failures_of_clean_systems_stand_first_and_the_new_ones_before_the_others() {
        let night = |date: &str, shapes: [&str; 2]| {
            let plan = synthetic::plan(date, 4);
            let mut shapes = shapes.into_iter();
            let records = plan.units.iter().map(|unit| {
                // The planted bug's names come first in the alphabet, and show something new each night.
                let shape = if unit.mutant.is_some() {
                    date
                } else {
                    shapes.next().unwrap()
                };
                let mut record = synthetic::record(&plan, unit, RunVerdict::Violation, shape);
                let clean = if unit.mutant.is_some() { "0" } else { "9" };
                record.signatures[0].id = format!("{clean}-{shape}");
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
