//! Combines the results for the independent parts of a long history of transactions.

use std::ops::ControlFlow;

use splitbrain_checker::ClaimVerdict;
use splitbrain_isolation::{Level, check_levels};

use super::{Streamed, calls};
use crate::{CheckOptions, Claim, Outcome, Result, isolation};

impl Streamed<'_> {
    /// The first violation, or else the first part without a verdict.
    pub(super) fn check_transactions(&self, claim: &Claim, limits: &CheckOptions) -> Result<Outcome> {
        let (mut worst, mut allowed, mut total) = (None::<Result<Outcome>>, Vec::new(), 0);
        self.selection.parts(self.cuts, |part| {
            total += part.positions.len();
            // Each part has the whole time limit, until one exceeds it.
            let limits = match worst {
                Some(_) => limits.clone(),
                None => limits.renewed(),
            };
            match self.selected(&part).check(claim, &limits) {
                Ok(mut found) if found.verdict == ClaimVerdict::Valid => {
                    found.allowed.retain(|name| !allowed.contains(name));
                    allowed.append(&mut found.allowed);
                }
                Ok(found) if found.verdict == ClaimVerdict::Unknown => _ = worst.get_or_insert(Ok(found)),
                found => {
                    worst = Some(found);
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        })?;
        let held = Outcome::new(
            total,
            ClaimVerdict::Valid,
            isolation::held_despite(total, &allowed),
        );
        worst.unwrap_or(Ok(Outcome { allowed, ..held }))
    }

    /// The strongest isolation levels that held in every part, and whether all levels were decided.
    #[must_use]
    pub fn strongest_levels(&self, limits: &CheckOptions) -> (Option<String>, bool) {
        let (mut held, mut undecided) = (Vec::from_iter(Level::all()), Vec::new());
        let visited = self.selection.parts(self.cuts, |part| {
            let report = check_levels(
                calls(&part),
                &isolation::limits_of_description(limits, calls(&part)),
            )
            .ok();
            let standing = |level: &Level| report.as_ref().and_then(|report| report.verdict(*level));
            undecided.extend(
                held.iter()
                    .filter(|it| standing(it) == Some(ClaimVerdict::Unknown)),
            );
            undecided.retain(|it| matches!(standing(it), Some(ClaimVerdict::Valid | ClaimVerdict::Unknown)));
            held.retain(|it| standing(it) == Some(ClaimVerdict::Valid));
            match held.is_empty() {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        });
        match visited {
            Ok(()) => (isolation::strongest(&held), undecided.is_empty()),
            Err(_) => (None, false),
        }
    }
}
