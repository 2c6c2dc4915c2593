//! Checks a long history of transactions in parts.
//!
//! The generator replaces all of its keys at once from time to time. The history is cut where all later transactions have greater keys
//! than all earlier ones. No dependency leads back across such a cut: the parts share no key, and session order and real time only
//! lead forward. Every anomaly therefore lies within one part.

use std::collections::VecDeque;

use splitbrain_isolation::{Level, Standing, check_levels};
use splitbrain_reports::results::ClaimVerdict;

use super::lines::{Entry, Stage};
use super::{Streamed, plain};
use crate::check::claim_checker::Finding;
use crate::check::{JudgeOptions, isolation};
use crate::failure::Result;

/// Shorter parts are checked together.
const PART_OPS_MIN: u32 = if cfg!(test) { 8 } else { 2048 };

/// The transactions between two cuts, as far as they have been read.
#[derive(Default)]
struct Part {
    /// The index of the first transaction after it.
    end: u32,
    indices: Vec<u32>,
    lines: String,
    in_flight: usize,
}

/// The least and the greatest key of a transaction.
fn keys(entry: &Entry) -> Option<(u64, u64)> {
    let steps = entry.start.json()?;
    let keys: Option<Vec<u64>> = steps.as_array()?.iter().map(|step| step[1].as_u64()).collect();
    let keys = keys?;
    Some((*keys.iter().min()?, *keys.iter().max()?))
}

impl Streamed<'_> {
    /// The index of the first transaction of each part but the first.
    pub(super) fn find_cuts(&self) -> Result<Vec<u32>> {
        // The first index and the greatest key of each part so far.
        let mut parts: Vec<(u32, u64)> = Vec::new();
        self.visit(&mut |entry, stage| {
            if stage == Stage::Invoked {
                let (least, greatest) = keys(entry).unwrap_or((0, u64::MAX));
                let mut part = (entry.index, greatest);
                while let Some((first, key)) = parts.pop_if(|(_, key)| *key >= least) {
                    part = (first, key.max(part.1));
                }
                parts.push(part);
            }
        })?;
        let mut cuts = Vec::new();
        for (first, _) in parts {
            if first >= cuts.last().unwrap_or(&0) + PART_OPS_MIN {
                cuts.push(first);
            }
        }
        Ok(cuts)
    }

    /// Passes the lines of each part, and the index of each of its transactions, until `each` returns `false`.
    fn visit_parts(&self, modes: &[usize], each: &mut dyn FnMut(&str, &[u32]) -> bool) -> Result<()> {
        let part = |end| Part {
            end,
            ..Part::default()
        };
        let mut parts: VecDeque<Part> = self.cuts.iter().copied().chain([u32::MAX]).map(part).collect();
        let mut pass = |part: Part| part.indices.is_empty() || each(&part.lines, &part.indices);
        self.visit_modes(modes, &mut |entry, stage| {
            let Some(part) = parts.iter_mut().find(|part| entry.index < part.end) else {
                return;
            };
            if stage == Stage::Invoked {
                part.indices.push(entry.index);
                part.lines += &entry.start.text;
                part.in_flight += 1;
            } else {
                part.lines += entry.end.as_ref().map_or("", |end| &end.text);
                part.in_flight -= 1;
            }
            while let Some(part) = parts.pop_front_if(|part| part.in_flight == 0 && part.end <= entry.index) {
                if !pass(part) {
                    parts.clear();
                }
            }
        })?;
        parts.into_iter().all(pass);
        Ok(())
    }

    /// The first violation, or else the first part without a verdict.
    pub(super) fn check_transactions(
        &self,
        claim: &str,
        modes: &[usize],
        limits: &JudgeOptions,
    ) -> Result<Finding> {
        let (mut worst, mut allowed, mut total) = (None::<Result<Finding>>, Vec::new(), 0);
        self.visit_parts(modes, &mut |lines, indices| {
            total += indices.len();
            // Each part has the whole time limit, until one has used it up in vain.
            let limits = if worst.is_some() {
                limits.clone()
            } else {
                limits.renewed()
            };
            let mut found = self.check_lines(&mut lines.as_bytes(), 0, claim, modes, &limits, true);
            match &mut found {
                Ok(found) if found.verdict == ClaimVerdict::Valid => {
                    found.allowed.retain(|name| !allowed.contains(name));
                    allowed.append(&mut found.allowed);
                    return true;
                }
                Ok(unknown) if unknown.verdict == ClaimVerdict::Unknown => {
                    worst.get_or_insert(found);
                    return true;
                }
                Ok(found) => {
                    for op in found.counterexample.iter_mut().flat_map(|found| &mut found.ops) {
                        op.index = indices[op.index as usize].into();
                    }
                }
                Err(_) => {}
            }
            worst = Some(found);
            false
        })?;
        let held = plain(ClaimVerdict::Valid, isolation::held_despite(total, &allowed));
        worst.unwrap_or(Ok(Finding { allowed, ..held }))
    }

    /// The strongest isolation levels that held in every part.
    pub(super) fn strongest_held(&self, modes: &[usize], limits: &JudgeOptions) -> Option<String> {
        let mut held: Vec<Level> = Level::all().collect();
        let mut check = |lines: &str, _: &[u32]| {
            let run = self.read_lines(&mut lines.as_bytes(), 0).ok();
            let report = run.and_then(|run| check_levels(run.calls()?, &isolation::limits(limits)).ok());
            held.retain(|level| {
                report.as_ref().and_then(|report| report.standing(*level)) == Some(Standing::Held)
            });
            !held.is_empty()
        };
        self.visit_parts(modes, &mut check).ok()?;
        isolation::strongest(&held)
    }
}
