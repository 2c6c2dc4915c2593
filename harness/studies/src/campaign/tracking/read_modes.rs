//! Notices when a bug returns to one of its read modes. Read modes that went stale together are one bug, which stays open
//! if a commit fixes only some of them.

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;

use super::reproducer::Reproducer;
use super::targets::TargetId;
use crate::bugs::FailureRate;

/// A read mode was fixed if its absence would have at most this probability otherwise.
const ABSENCE_RISK: f64 = 0.1;

/// In which read modes the runs of a bug have shown it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ReadModes(Vec<Affected>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Affected {
    target: TargetId,
    read_mode: String,
    /// The latest build that showed the bug in this read mode.
    build: Build,
    /// How many runs that showed the bug did so in this read mode.
    rate: FailureRate,
    /// How many later runs tested this read mode on other builds, and showed the bug only in others.
    absences: u32,
    /// The build of the latest of them, and how many it had.
    latest_absences: (Build, u32),
}

impl ReadModes {
    /// Adds a run that showed the bug in these read modes, and returns those to which it has returned.
    pub(super) fn add_run(
        &mut self,
        shown: &[&str],
        test: &Reproducer,
        target: TargetId,
        build: &Build,
    ) -> Vec<String> {
        let mut returned = Vec::new();
        for known in self.0.iter_mut().filter(|it| it.target == target) {
            let (latest, count) = &known.latest_absences;
            let on_this_build = if latest == build { *count } else { 0 };
            if !shown.contains(&known.read_mode.as_str()) {
                match known.build == *build {
                    _ if !test.has_read_mode(&known.read_mode) => {}
                    true => known.rate.runs += 1,
                    false => {
                        (known.absences, known.latest_absences) =
                            (known.absences + 1, (build.clone(), on_this_build + 1));
                    }
                }
                continue;
            }
            match known.rate.chance_of_clean(known.absences - on_this_build) <= ABSENCE_RISK {
                true => returned.push(known.read_mode.clone()),
                false => known.rate.runs += known.absences,
            }
            (known.absences, known.latest_absences) = Default::default();
            (known.rate.failed, known.rate.runs) = (known.rate.failed + 1, known.rate.runs + 1);
            known.build.clone_from(build);
        }
        for read_mode in shown {
            if self
                .0
                .iter()
                .all(|it| it.target != target || it.read_mode != *read_mode)
            {
                self.0.push(Affected {
                    target,
                    read_mode: (*read_mode).to_owned(),
                    build: build.clone(),
                    rate: FailureRate { failed: 1, runs: 1 },
                    absences: 0,
                    latest_absences: Default::default(),
                });
            }
        }
        returned
    }
}
