//! Measuring how often the whole fails again.

use std::time::Duration;

use super::bug::{Bug, Scope, is_lost_service};
use super::player::Stop;
use super::record::Step;
use super::rule::Tally;
use super::setup::Setup;
use super::trial::{Bench, Best, Shown, empty_step};
use crate::failure::Failure;
use crate::trials::retention::remove;

/// How often the whole is run.
pub(super) const MEASURED: u32 = 3;
/// So many failures in a row are as much evidence as the confirmation of a result needs.
const RELIABLE_RUNS: u32 = 6;

/// What a measurement is to establish.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    /// How often a run fails.
    Rate,
    /// That it fails almost always, so that it can replace the original without measuring that.
    Reliable,
}

/// A bug of the whole that showed again.
pub(super) struct Measured {
    pub(super) bug: Bug,
    /// Whether it came as more than one kind of violation, so that any is looked for.
    pub(super) varies: bool,
    pub(super) tally: Tally,
    /// The last run that showed it.
    pub(super) best: Best,
}

impl Measured {
    /// Whether most of the runs failed.
    pub(super) fn is_reliable(&self) -> bool {
        2 * self.tally.failed > self.tally.of
    }
}

impl Bench {
    /// Runs the whole a few times. Of the bugs that the stored run may have shown, the one that showed again most often, if one
    /// did; of several alike, the first. By any kind of violation, if it came as others too.
    pub(super) fn measure(
        &mut self,
        what: &str,
        setup: &Setup,
        bugs: &[Bug],
        (goal, is_part): (Goal, bool),
    ) -> Result<Option<Measured>, Stop> {
        let (mut step, mut failed) = (empty_step(what), Vec::new());
        let measured = self.run_whole(setup, bugs, goal, &mut step, &mut failed);
        self.progress.counted(&step, self.player.runs());
        let of = step.tally.of;
        self.steps.push(step);
        let chosen = match measured {
            // A part that never shows the original anomaly may have found another bug.
            Ok(())
                if !is_part
                    || failed
                        .iter()
                        .any(|it| bugs.iter().any(|bug| bug.is_in(&it.results))) =>
            {
                choose(bugs, &mut failed, of)
            }
            _ => None,
        };
        // The budget may have ended the measurement early.
        // Each loss of service takes the whole recovery time, so a usual budget allows only one or two.
        let is_enough = |Measured { tally, best, .. }: &Measured| {
            let is_slow = best.results.assessment.confirmed().any(is_lost_service);
            goal == Goal::Rate || tally.failed == tally.of && (tally.of >= MEASURED || is_slow)
        };
        let chosen = match chosen {
            Some(weak) if !is_enough(&weak) => {
                failed.push(weak.best);
                None
            }
            chosen => chosen,
        };
        let bug = chosen.as_ref().map(|chosen| &chosen.bug);
        self.discard(bug);
        for best in failed.iter().chain(chosen.iter().map(|chosen| &chosen.best)) {
            self.note_others(&best.results, &best.folder, bug);
        }
        failed.iter().for_each(|best| remove(&best.folder));
        measured.map(|()| chosen)
    }

    /// Runs the whole, and leaves all runs that failed as the stored one did.
    fn run_whole(
        &mut self,
        setup: &Setup,
        bugs: &[Bug],
        goal: Goal,
        step: &mut Step,
        failed: &mut Vec<Best>,
    ) -> Result<(), Stop> {
        let options = self.player.options(setup, &self.name).map_err(Stop::Failed)?;
        let (each, left) = (self.player.estimate(setup), self.player.left());
        let runs = if goal == Goal::Rate {
            MEASURED
        } else {
            RELIABLE_RUNS
        };
        self.progress.trying(&step.change, runs, each, left);
        // One pass rules a candidate out, because the next one or the original is then the cheaper way.
        while step.tally.of < runs && (goal == Goal::Rate || step.tally.failed == step.tally.of) {
            let is_same = match self.run(setup, &options, Duration::ZERO, step) {
                Ok(Shown::Broken(results, folder)) => {
                    // Which kind of violation it was is looked at when all have ended.
                    let is_same = bugs
                        .iter()
                        .any(|bug| bug.widened(Scope::Anomalies).is_in(&results));
                    if is_same {
                        failed.push(Best {
                            setup: setup.clone(),
                            results: *results,
                            folder,
                        });
                    } else {
                        step.otherwise += 1;
                        self.note_others(&results, &folder, None);
                        remove(&folder);
                    }
                    is_same
                }
                Ok(Shown::Held) => false,
                Ok(Shown::Impossible(why)) => {
                    let problem =
                        format!("the run can no longer be repeated with its original configuration: {why}");
                    return Err(Stop::Failed(Failure::Input(problem)));
                }
                // What was measured so far counts.
                Err(Stop::Budget) if step.tally.of > 0 => break,
                Err(stop) => return Err(stop),
            };
            step.tally.count(is_same);
        }
        Ok(())
    }
}

/// Takes out the last run that showed the bug which showed most often in so many runs. One that came as other kinds of
/// violation as well is looked for by any: by the kind of the stored run alone, most smaller runs would seem to pass.
fn choose(bugs: &[Bug], failed: &mut Vec<Best>, of: u32) -> Option<Measured> {
    let times = |bug: &Bug| failed.iter().filter(|best| bug.is_in(&best.results)).count();
    // The first of the greatest is the last of the reversed.
    let by_its_kind = bugs
        .iter()
        .rev()
        .max_by_key(|bug| (times(bug), times(&bug.widened(Scope::Anomalies))))?;
    let by_any = by_its_kind.widened(Scope::Anomalies);
    let varies = times(&by_any) > times(by_its_kind);
    let bug = if varies { by_any } else { by_its_kind.clone() };
    let tally = Tally {
        failed: u32::try_from(times(&bug)).unwrap_or(of),
        of,
    };
    let place = failed.iter().rposition(|best| bug.is_in(&best.results))?;
    let best = failed.remove(place);
    Some(Measured {
        bug,
        varies,
        tally,
        best,
    })
}

#[cfg(test)]
mod tests {
    use splitbrain_runner::config::registry::Registry;
    use std::path::PathBuf;

    use splitbrain_nemesis::schedule::Schedule;

    use super::*;
    use crate::config::configure;
    use crate::options::Options;
    use crate::shrink::bug::tests::bug;
    use crate::shrink::target::Target;
    use crate::shrink::target::tests::{breaking, target};

    fn run(number: u32, targets: &[Target]) -> Best {
        let test = configure(
            Options::from_command("splitbrain run --seed 1").unwrap(),
            &Registry::default(),
        )
        .unwrap();
        Best {
            setup: Setup::new(&test, Schedule::default()),
            results: breaking(targets),
            folder: PathBuf::from(number.to_string()),
        }
    }

    #[test]
    fn the_failure_that_comes_again_most_often_is_looked_for() {
        let (lost, stale) = (target("log", "phantom-value"), target("lease", "stale-read"));
        let known = [bug(&lost), bug(&stale)];
        let both = [lost.clone(), stale.clone()];
        let mut failed = vec![run(1, &both), run(2, std::slice::from_ref(&stale)), run(3, &[])];
        let chosen = choose(&known, &mut failed, 4).unwrap();
        assert_eq!(
            (chosen.bug, chosen.tally),
            (bug(&stale), Tally { failed: 2, of: 4 })
        );
        assert_eq!(chosen.best.folder, PathBuf::from("2"));
        assert_eq!(failed.len(), 2, "what was not chosen is left to be removed");
        let chosen = choose(&known, &mut vec![run(1, &both)], 1).unwrap();
        assert_eq!(chosen.bug, bug(&lost), "of two alike the first");
        assert!(choose(&known, &mut Vec::new(), 3).is_none());
    }

    #[test]
    fn a_failure_that_comes_in_several_kinds_is_looked_for_by_any() {
        let (lost, phantom) = (target("log", "lost-write"), target("log", "phantom-read"));
        let known = [bug(&lost)];
        let by_any = bug(&lost).widened(Scope::Anomalies);
        let runs = || {
            [&lost, &phantom, &target("lease", "phantom-read")]
                .map(|each| run(1, std::slice::from_ref(each)))
                .to_vec()
        };
        let chosen = choose(&known, &mut runs(), 3).unwrap();
        assert!(chosen.varies);
        assert_eq!(
            (chosen.bug, chosen.tally),
            (by_any.clone(), Tally { failed: 2, of: 3 })
        );
        let chosen = choose(&known, &mut runs()[1..].to_vec(), 2).unwrap();
        assert_eq!(chosen.bug, by_any, "also where its own kind never came again");
        let chosen = choose(&known, &mut runs()[..1].to_vec(), 1).unwrap();
        assert!(!chosen.varies && chosen.bug == known[0]);
        assert!(
            choose(&known, &mut runs()[2..].to_vec(), 1).is_none(),
            "another read mode is another failure"
        );
    }
}
