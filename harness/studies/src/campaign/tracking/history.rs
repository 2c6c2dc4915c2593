//! The clean runs of recent builds, which show where a bisection can start.

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;

use super::bug::Bug;
use super::evidence::GOOD_BUILD_RISK;
use super::targets::TargetId;
use crate::bugs::{Checks, FailureRate};

/// How many builds of each target are kept.
const BUILDS_MAX: usize = 20;

/// The oldest build first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct History(Vec<Tested>);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Tested {
    target: TargetId,
    build: Build,
    /// The number of runs with each set of checks.
    runs: Vec<(Checks, u32)>,
}

impl History {
    pub(super) fn add(&mut self, target: TargetId, build: &Build, (checks, count): (&Checks, u32)) {
        let latest = self.0.iter().rposition(|it| it.target == target);
        let at = latest
            .filter(|at| self.0[*at].build == *build)
            .unwrap_or_else(|| {
                if self.0.iter().filter(|it| it.target == target).count() == BUILDS_MAX {
                    let oldest = self.0.iter().position(|it| it.target == target);
                    self.0.remove(oldest.unwrap_or_default());
                }
                let (build, runs) = (build.clone(), Vec::new());
                self.0.push(Tested { target, build, runs });
                self.0.len() - 1
            });
        match self.0[at].runs.iter_mut().find(|it| it.0 == *checks) {
            Some(known) => known.1 += count,
            None => self.0[at].runs.push((checks.clone(), count)),
        }
    }

    /// The latest build that probably lacks a new bug. If a build had it, all later ones would too, so their runs count as well.
    pub(super) fn last_good(&self, bug: &Bug, target: TargetId, rate: FailureRate) -> Option<Build> {
        let is_earlier = |it: &&Tested| it.target == target && it.build != bug.first_bad_build;
        let mut clean = 0;
        let good = self.0.iter().rev().filter(is_earlier).find(|tested| {
            let runs = tested.runs.iter().filter(|it| bug.could_show_in(&it.0));
            clean += runs.map(|it| it.1).sum::<u32>();
            bug.is_failed_start || rate.chance_of_clean(clean) <= GOOD_BUILD_RISK
        });
        good.map(|it| it.build.clone())
            .filter(|it| *it != Build::default())
    }
}
