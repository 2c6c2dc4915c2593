//! Notices when a bug returns to one of its read modes. Read modes that went stale together are one bug, which stays open
//! if a commit fixes only some of them.

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;

use crate::bugs::FailureRate;

/// A read mode was fixed if its absence would have at most this probability otherwise.
const ABSENCE_RISK: f64 = 0.1;

/// In which read modes the runs of a bug have shown it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct ReadModes(Vec<Affected>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Affected {
    read_mode: String,
    /// The latest build that showed the bug in this read mode.
    build: Build,
    /// How many runs that showed the bug did so in this read mode.
    rate: FailureRate,
    /// The builds of the later runs that showed it only in other read modes.
    absences: Vec<Build>,
}

impl ReadModes {
    /// Adds a run that showed the bug in these read modes, and returns those to which it has returned.
    pub(super) fn add_run(&mut self, shown: &[&str], build: &Build) -> Vec<String> {
        let mut returned = Vec::new();
        for known in &mut self.0 {
            if !shown.contains(&known.read_mode.as_str()) {
                match known.build == *build {
                    true => known.rate.runs += 1,
                    false => known.absences.push(build.clone()),
                }
                continue;
            }
            let absences = std::mem::take(&mut known.absences);
            let on_other_builds = absences.iter().filter(|it| *it != build).count() as u32;
            match known.rate.chance_of_clean(on_other_builds) <= ABSENCE_RISK {
                true => returned.push(known.read_mode.clone()),
                false => known.rate.runs += absences.len() as u32,
            }
            (known.rate.failed, known.rate.runs) = (known.rate.failed + 1, known.rate.runs + 1);
            known.build.clone_from(build);
        }
        for read_mode in shown {
            if self.0.iter().all(|it| it.read_mode != *read_mode) {
                self.0.push(Affected {
                    read_mode: (*read_mode).to_owned(),
                    build: build.clone(),
                    rate: FailureRate { failed: 1, runs: 1 },
                    absences: Vec::new(),
                });
            }
        }
        returned
    }
}
