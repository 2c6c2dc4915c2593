//! Checks the register history of a long run in bounded memory.
//!
//! One pass sorts the ops by key into temporary files, and each file is then checked like a whole history. That is exact for the
//! models that hold whenever they hold on each key. For the others, the pass computes [`Floors`], and two keys that together may
//! violate a claim are checked together. Only a sample of the ops stays in memory.

mod merge;
mod spill;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::io;
use std::path::Path;

use splitbrain_check::CheckOptions;
use splitbrain_checker::consistency::{Consistency, Floor, Floors, Models};
use splitbrain_checker::history::{
    Action, History, Key, Op, OpIndex, Outcome, Version, VersionScope, stream_native,
};
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::results::{ClaimVerdict, CounterexampleOp};

use self::merge::{Lags, merge};
use self::spill::{Record, Spill};
use super::claims::{Checked, check_claims_with, context};
use super::invariants::DURABILITY;
use super::long;
use super::register_claims::too_few_reads;
use super::results::stale_reads;
use super::run_history::Omitted;
use super::sample::Sample;
use super::sessions::{clients_moved, is_reportable};
use super::{RunHistory, memory, run_history};
use crate::config::catalog;
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use crate::output;

/// The average size of a part is at most this. It grows with the square root of the history, because each part has a
/// write buffer.
const PART_OPS: u64 = 100_000;
/// When memory is short, parts are smaller, down to this size.
const PART_OPS_MIN: u64 = 5_000;

/// What checking a history as a whole and drawing its report takes, with a margin.
const BYTES_PER_OP: u64 = 750;

/// The reason of a claim that only a check of the whole history can decide.
const KEYS_UNCHECKED: &str = "it held on each key, but the history is too long to check its keys together; run `splitbrain check` on the run directory, on a machine with more memory";

/// How many ops fit into the available memory.
pub(super) fn ops_that_fit() -> u64 {
    memory::at_most(usize::MAX) as u64 / BYTES_PER_OP
}

/// Whether the history of a run of `plan` can be checked in parts.
pub(super) fn is_possible(plan: &Plan) -> bool {
    let is_local = |claim: &str| catalog::model(claim).is_ok_and(|model| Floors::new(model).is_none());
    let is_divisible = match plan.versions() {
        Ok(Some(VersionScope::AllKeys)) => has_floors(plan),
        _ => plan.read_modes.iter().all(|mode| is_local(&mode.claim)),
    };
    plan.ops().is_none() && is_divisible
}

/// Whether [`Floors`] apply. A user's system may give one version to several writes, which changes the meaning of all
/// others.
fn has_floors(plan: &Plan) -> bool {
    matches!(plan.versions(), Ok(Some(VersionScope::AllKeys))) && plan.has_exact_versions()
}

/// A history on disk that is checked in parts.
pub(super) struct Parts<'a> {
    pub(super) plan: &'a Plan,
    pub(super) file: &'a Path,
    /// How many ops it has, how many a part is to have, and how many a part may have.
    pub(super) ops: u64,
    pub(super) part_ops: u64,
    pub(super) part_ops_max: u64,
    pub(super) load_end_ns: u64,
}

/// The state of a check.
struct Progress<'a> {
    plan: &'a Plan,
    /// Without them, the history is only sampled.
    limits: Option<&'a CheckOptions>,
    spill: Spill,
    /// The floors of each read mode whose claim has any, with two keys that may violate it.
    floors: Vec<(usize, Floors, Option<[Key; 2]>)>,
    checked: Checked,
    /// The ops and the ok reads of each read mode.
    counts: Vec<(u64, usize)>,
    lags: Vec<Lags>,
    /// Whether a part was skipped for lack of memory.
    is_short: bool,
}

impl<'a> Parts<'a> {
    pub(super) fn new(plan: &'a Plan, file: &'a Path, ops: u64) -> Self {
        let part_ops_max = ops_that_fit();
        let part_ops = (part_ops_max / 4)
            .min(32 * ops.isqrt())
            .clamp(PART_OPS_MIN, PART_OPS);
        Self {
            plan,
            file,
            ops,
            part_ops,
            part_ops_max,
            load_end_ns: u64::MAX,
        }
    }

    /// Samples the history, including the ops that are `shown`, and checks its claims if there are `limits`. `each` sees every part.
    ///
    /// # Errors
    /// If the history cannot be read, the temporary files cannot be used, or a claim is unknown. An error after a violation was found
    /// is only a gap in the result.
    pub(super) fn check(
        &self,
        limits: Option<&CheckOptions>,
        shown: &[CounterexampleOp],
        each: &mut dyn FnMut(&RunHistory<'_>),
    ) -> Result<long::Outcome> {
        let plan = self.plan;
        let mut progress = self.begin(limits)?;
        let mut sample = Sample::new(self.ops);
        for (at, mode) in plan.read_modes.iter().enumerate().filter(|_| limits.is_some()) {
            progress
                .floors
                .extend(Floors::new(catalog::model(&mode.claim)?).map(|floors| (at, floors, None)));
        }
        let (warnings, shared) = progress.sort(self.file, &mut |index, op| {
            sample.push(index, op.into());
            true
        })?;
        let visited = self.visit(&mut progress, &mut sample, shared, shown, each);
        let is_short = visited.is_ok() && progress.is_short;
        let gap = match visited {
            Ok(()) => is_short.then(|| memory::SHORTAGE.to_owned()),
            Err(failure) if progress.checked.counterexample.is_some() => Some(failure.to_string()),
            Err(failure) => return Err(failure),
        };
        let omitted = Omitted {
            part: is_short,
            keys_together: progress.conclude(gap.as_deref()),
        };
        drop(progress.spill);
        let (operations, stale) = sample.finish(run_history::empty(plan.header()));
        for (mode, claim) in (0..plan.read_modes.len()).zip(&mut progress.checked.claims) {
            let on_each_part = claim.strongest_model.as_ref().and_then(|name| name.parse().ok());
            if !matches!(
                on_each_part,
                None | Some(Consistency::Linearizable | Consistency::Regular)
            ) {
                let strongest = limits
                    .and_then(|limits| self.strongest(mode, clients_moved(&operations, &[mode]), limits));
                claim.strongest_model = strongest.map(|model| model.name().to_owned());
            }
        }
        let mut run = RunHistory::of_register_sample(operations);
        (run.warnings, run.stale_reads, run.omitted) = (warnings, Some(stale), omitted);
        Ok(long::Outcome {
            run,
            checked: progress.checked,
            gap,
        })
    }

    fn begin(&self, limits: Option<&'a CheckOptions>) -> Result<Progress<'a>> {
        let (parts, modes) = (
            self.ops.div_ceil(self.part_ops).max(1) as usize,
            self.plan.read_modes.len(),
        );
        Ok(Progress {
            plan: self.plan,
            limits,
            spill: Spill::create(self.file, parts)
                .map_err(|error| Failure::not_writable(&std::env::temp_dir(), &error))?,
            floors: Vec::new(),
            checked: Checked::default(),
            counts: vec![(0, 0); modes],
            lags: vec![Lags::default(); modes],
            is_short: false,
        })
    }

    /// The strongest model that holds for a read mode across keys, if that can be determined. It takes another pass,
    /// which computes the floors of every model.
    fn strongest(&self, mode: usize, have_moved: bool, limits: &CheckOptions) -> Option<Consistency> {
        has_floors(self.plan).then_some(())?;
        // The floors double the memory of an op.
        let mut progress = Self {
            part_ops: self.part_ops.div_ceil(2),
            ..*self
        }
        .begin(None)
        .ok()?;
        let mut held = Consistency::ALL.to_vec();
        let across: Vec<Consistency>;
        (across, progress.floors) = held
            .iter()
            .filter_map(|model| Some((*model, (mode, Floors::new(*model)?, None))))
            .unzip();
        progress.sort(self.file, &mut |_, op| is_of(op, mode)).ok()?;
        for part in 0..progress.spill.parts() {
            (progress.spill.counts[part] <= self.part_ops_max / 2).then_some(())?;
            let (history, _, floors) = progress.load(&[part], &|_| true).ok()?;
            progress.screen(&history, &floors);
            let of_part =
                Models::new(&history, VersionScope::AllKeys, &limits.renewed().limits()).strongest();
            held.retain(|model| of_part.iter().any(|stronger| stronger.implies(*model)));
        }
        for (model, (_, floors, suspects)) in across.iter().zip(&progress.floors) {
            if suspects.is_some() || !floors.is_complete() {
                held.retain(|stronger| !stronger.implies(*model));
            }
        }
        let claim = &self.plan.read_modes[mode].claim;
        held.into_iter()
            .find(|model| is_reportable(*model, claim, have_moved))
    }

    /// Checks each part, and then the pairs of keys that may violate a claim together.
    fn visit(
        &self,
        progress: &mut Progress<'_>,
        sample: &mut Sample,
        shared: Option<Version>,
        shown: &[CounterexampleOp],
        each: &mut dyn FnMut(&RunHistory<'_>),
    ) -> Result<()> {
        let (plan, mut sharing) = (self.plan, Vec::new());
        let failed = |error: io::Error| {
            Failure::host(format!(
                "cannot read the temporary files next to the history: {error}; run `splitbrain check` on the run directory"
            ))
        };
        for part in 0..progress.spill.parts() {
            if progress.spill.counts[part] > self.part_ops_max {
                progress.is_short = true;
                continue;
            }
            let (history, indices, floors) = progress.load(&[part], &|_| true).map_err(failed)?;
            let run = RunHistory::of_registers(history);
            let history = registers(&run);
            each(&run);
            progress.check(&run, &indices, sample, &|_| true)?;
            progress.screen(history, &floors);
            let ordered = Ordered::new(history, plan.versions()?, plan.has_exact_versions());
            let stale = stale_reads(&ordered.history);
            let limits = progress.limits;
            let is_of_load = |op: &Op| limits.is_none_or(|it| it.is_of_load(op.invoked_ns));
            for read in &stale {
                let op = &history.ops[read.op_index.0 as usize];
                if let Some(mode) = op.read_mode.filter(|_| is_of_load(op)) {
                    progress.lags[usize::from(mode.0)].push(read);
                }
            }
            sample.take(
                &ordered.history,
                &indices,
                &stale,
                progress.spill.parts(),
                self.load_end_ns,
            );
            let position = |op: &CounterexampleOp| indices.binary_search(&OpIndex(op.index as u32)).ok();
            sample.keep(
                history,
                &indices,
                &shown.iter().filter_map(position).collect::<Vec<_>>(),
            );
            let shares = |op: &&Op| shared.is_some() && numbered(op) == shared;
            sharing.extend(history.ops.iter().filter(shares).map(|op| op.key).take(2));
            for (mode, (ops, reads)) in progress.counts.iter_mut().enumerate() {
                let of_mode = history.ops.iter().filter(|op| is_of(op, mode));
                *ops += of_mode.clone().count() as u64;
                let ok_reads = of_mode.filter(|op| op.action == Action::Read && op.outcome == Outcome::Ok);
                *reads += ok_reads.clone().count();
                progress.lags[mode].reads += ok_reads.filter(|op| is_of_load(op)).count() as u64;
            }
        }
        let suspects = progress.floors.iter().filter_map(|(.., keys)| *keys);
        for keys in suspects.chain(sharing.first_chunk().copied()).collect::<Vec<_>>() {
            let parts = keys.map(|key| progress.spill.part_of(key));
            let parts = &parts[..1 + usize::from(parts[0] != parts[1])];
            if parts
                .iter()
                .all(|part| progress.spill.counts[*part] <= self.part_ops_max)
            {
                let (history, indices, _) =
                    progress.load(parts, &|key| keys.contains(&key)).map_err(failed)?;
                progress.check(&RunHistory::of_registers(history), &indices, sample, &|verdict| {
                    verdict == ClaimVerdict::Invalid
                })?;
            }
        }
        Ok(())
    }
}

/// A part, the index of each of its ops in the whole history, and their floors.
type Loaded = (History, Vec<OpIndex>, Vec<Vec<[Floor; 2]>>);

impl Progress<'_> {
    /// Sorts the ops that `keep` accepts into parts. Returns the file's warnings, and a version that two acknowledged
    /// writes share although none may.
    fn sort(
        &mut self,
        file: &Path,
        keep: &mut dyn FnMut(OpIndex, &Op) -> bool,
    ) -> Result<(Vec<String>, Option<Version>)> {
        let must_differ = self.plan.versions()? == Some(VersionScope::AllKeys);
        // A bit for each version, since most systems count densely.
        let (mut taken, mut shared, mut floors) = (HashMap::<u64, u64>::new(), None, Vec::new());
        let warning = run_history::open(file).and_then(|(mut input, name)| {
            stream_native(&mut input, &name, &mut |streamed| {
                let op = streamed.op;
                if !keep(streamed.index, op) {
                    return Ok(());
                }
                if let Some(version) = numbered(op).filter(|_| must_differ) {
                    let (word, bit) = (taken.entry(version.0 / 64).or_default(), 1 << (version.0 % 64));
                    shared = shared.or((*word & bit != 0).then_some(version));
                    *word |= bit;
                }
                floors.clear();
                for (mode, of_mode, _) in &mut self.floors {
                    floors.push(if is_of(op, *mode) {
                        of_mode.push(op, streamed.horizon_ns)
                    } else {
                        [None; 2]
                    });
                }
                self.spill.push(streamed.index, op, &floors).map_err(|error| {
                    let text = format!("cannot write the temporary files next to the history: {error}; free disk space and run `splitbrain check` on the run directory");
                    io::Error::new(error.kind(), text)
                })
            })
        });
        let warning = warning.map_err(|error| Failure::Input(error.to_string()))?;
        Ok((warning.iter().map(ToString::to_string).collect(), shared))
    }

    fn load(&self, parts: &[usize], is_wanted: &dyn Fn(Key) -> bool) -> io::Result<Loaded> {
        let mut records: Vec<Record> = Vec::new();
        for part in parts {
            let mut read = self.spill.read(*part, self.floors.len())?;
            read.retain(|record| is_wanted(record.op.key));
            read.append(&mut records);
            records = read;
        }
        records.sort_by_key(|record| record.index);
        let (ops, (indices, floors)) = records
            .into_iter()
            .map(|record| (record.op, (record.index, record.floors)))
            .unzip();
        let header = self.plan.header();
        let history = History {
            ops,
            nodes: header.nodes,
            read_modes: header.read_modes,
            ..History::default()
        };
        Ok((history, indices, floors))
    }

    /// Checks a part, and merges those of its claims whose verdict `counts`.
    fn check(
        &mut self,
        run: &RunHistory<'_>,
        indices: &[OpIndex],
        sample: &mut Sample,
        counts: &dyn Fn(ClaimVerdict) -> bool,
    ) -> Result<()> {
        let Some(limits) = self.limits.filter(|_| !run.operations.ops.is_empty()) else {
            return Ok(());
        };
        // Only the whole history must have enough reads.
        let checker = run.checker(context(self.plan)?);
        let mut checked = check_claims_with(self.plan, &run.operations, &*checker, 0, &limits.renewed())?;
        checked.claims.retain(|claim| counts(claim.verdict));
        if !counts(ClaimVerdict::Valid) {
            // These ops were counted before.
            for claim in &mut checked.claims {
                let figures = &mut claim.staleness;
                (
                    figures.reads,
                    figures.stale_reads,
                    figures.future_reads,
                    figures.phantom_reads,
                ) = (0, 0, 0, 0);
            }
        }
        let known = self.checked.counterexample.as_ref();
        if let Some(found) = &checked.counterexample
            && known.is_none_or(|it| it.read_mode != DURABILITY.of && found.read_mode == DURABILITY.of)
        {
            let shown: Vec<usize> = found.ops.iter().map(|op| op.index as usize).collect();
            sample.keep(registers(run), indices, &shown);
        }
        let of_claims = checked.claims.iter_mut().flat_map(|claim| &mut claim.shown_by);
        for op in of_claims.chain(checked.counterexample.iter_mut().flat_map(|found| &mut found.ops)) {
            op.index = indices[op.index as usize].0.into();
        }
        merge(&mut self.checked, checked);
        Ok(())
    }

    /// Looks for ops of a part that are below their floors.
    fn screen(&mut self, part: &History, all: &[Vec<[Floor; 2]>]) {
        for (at, (mode, floors, keys)) in self
            .floors
            .iter_mut()
            .enumerate()
            .filter(|(_, (.., keys))| keys.is_none())
        {
            let of_mode = part.ops.iter().zip(all).filter(|(op, _)| is_of(op, *mode));
            let of_mode: Vec<[Floor; 2]> = of_mode.map(|(_, floors)| floors[at]).collect();
            *keys = floors.suspects(&part.filter(|op| is_of(op, *mode)), &of_mode);
        }
    }

    /// Says of each read mode only what is known of the whole history. `gap` says why some ops were not checked.
    /// Returns whether a claim is unknown because the keys were not checked together.
    fn conclude(&mut self, gap: Option<&str>) -> bool {
        let mut needs_whole = false;
        let is_empty = self.checked.claims.is_empty();
        if is_empty {
            self.checked = Checked::empty(self.plan);
        }
        for (mode, (claim, (ops, reads))) in self.checked.claims.iter_mut().zip(&self.counts).enumerate() {
            self.lags[mode].set_rates(&mut claim.staleness);
            let too_few = ((*reads as u64) < self.plan.ok_ops_min()).then(|| too_few_reads(*reads as u64));
            // That the checker did not finish matters more than the number of reads.
            let is_undecided = gap.is_none() && !is_empty && claim.verdict == ClaimVerdict::Unknown;
            let is_complete = gap.is_none();
            if let Some(gap) = gap.or(too_few.as_deref()) {
                claim.strongest_model = None;
                if claim.verdict != ClaimVerdict::Invalid && !is_undecided {
                    (claim.verdict, claim.reason) = (ClaimVerdict::Unknown, gap.to_owned());
                    claim.lacks_operations = is_complete;
                }
            }
            let strongest = claim
                .strongest_model
                .as_ref()
                .and_then(|name| name.parse::<Consistency>().ok());
            let is_doubtful = |(of, floors, keys): &(usize, Floors, Option<_>)| {
                *of == mode && (keys.is_some() || !floors.is_complete())
            };
            if claim.verdict == ClaimVerdict::Valid {
                claim.reason = format!(
                    "held over {}, {reads} of them ok reads",
                    output::plural(*ops, "op")
                );
                if strongest != Some(Consistency::Linearizable) && self.floors.iter().any(is_doubtful) {
                    claim.verdict = ClaimVerdict::Unknown;
                    KEYS_UNCHECKED.clone_into(&mut claim.reason);
                    needs_whole = true;
                }
            }
        }
        needs_whole
    }
}

fn registers<'a>(part: &'a RunHistory<'_>) -> &'a History {
    part.registers().expect("the parts have only registers")
}

/// Whether an op counts for a read mode: all updates do.
fn is_of(op: &Op, mode: usize) -> bool {
    op.action != Action::Read || op.read_mode.is_some_and(|of| usize::from(of.0) == mode)
}

/// The version of an acknowledged update.
fn numbered(op: &Op) -> Option<Version> {
    op.version
        .filter(|version| op.outcome == Outcome::Ok && op.action != Action::Read && version.0 > 0)
}
