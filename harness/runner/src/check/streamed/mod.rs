//! Checks a long history of operations with JSON values without loading it.
//!
//! A [`Screen`] reads the file once. If it finds no suspects, the claim holds. Otherwise a second pass projects the history onto the
//! suspects, and the ordinary checker examines that excerpt. Transactions are checked in independent parts instead. Only the checker reports a violation.

mod eventual;
mod lines;
mod lock;
mod log;
mod screen;
mod set;
#[cfg(test)]
mod tests;
mod transactions;
mod windows;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::io::{BufRead, Read};
use std::path::{Path, PathBuf};

use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::codec::{Content, Format};
use splitbrain_checker::history::{History, Op, OpIndex, Problem, ReadError};
use splitbrain_checker::model::BuiltIn;
use splitbrain_reports::results::{Claim, ClaimVerdict, CounterexampleOp};

use self::lines::{Entry, Line, Stage};
use self::lock::Locks;
use self::log::Logs;
use self::screen::{Kept, Screen, Stateless, Suspects, UniqueIds};
use self::set::Set;
use self::windows::Windows;
use super::call_claims::{advise_lower_rate, too_few_informative};
use super::claim_checker::{ClaimChecker, Context, Finding};
use super::claims::context;
use super::memory::{self, WithinRoom};
use super::partition::{empty, sample::Sample};
use super::{JudgeOptions, RunHistory, run_history};
use crate::config::test_file::Test;
use crate::failure::{Failure, Result};
use crate::output;
use crate::workload::abbreviate::shortened;
use crate::workload::ops::{EVENTUAL, Effect};
use crate::workload::{Operations, WORKLOADS};

/// Callers see the ops in batches of this size.
const BATCH_OPS: usize = 4096;
/// The report shows this many ops before and after each op of a counterexample.
const NEAR_OPS: u64 = 200;
/// The report shows only the size of a list whose text is longer than this, and only this much of any other text.
const TEXT_BYTES_MAX: usize = 200;

/// Only this many different errors are counted.
const ERRORS_MAX: usize = 1000;
/// If a screen gives up on a file of this size, the lines up to there are checked before all are loaded.
const PREFIX_FROM_BYTES: u64 = if cfg!(test) { 0 } else { 32 << 20 };

const TOO_LONG: &str =
    "only the whole history can decide this claim, but it is larger than 2 GiB; lower --time-limit";

/// The history of a run, on disk.
pub(super) struct Streamed<'a> {
    test: &'a Test,
    ops: &'static Operations,
    file: PathBuf,
    /// Where a history of transactions is divided.
    cuts: Vec<u32>,
}

impl<'a> Streamed<'a> {
    /// `None` if the workload needs its whole history, or the file is not as the recorder writes it.
    pub(super) fn of(test: &'a Test, file: &Path) -> Option<Self> {
        // Screens rely on the built-in generators. The stable latencies of a Maelstrom program depend on every read.
        let is_built_in = WORKLOADS.iter().any(|workload| workload.name == test.workload);
        Line::parse(0, run_history::open(file).ok()?.0.lines().next()?.ok()?)?;
        let mut streamed = Self {
            test,
            ops: test.ops().filter(|_| is_built_in && test.maelstrom().is_none())?,
            file: file.to_owned(),
            cuts: Vec::new(),
        };
        if streamed.ops.model.has_transactions() {
            streamed.cuts = streamed.find_cuts().ok().filter(|cuts| !cuts.is_empty())?;
        }
        Some(streamed)
    }

    fn screen(&self, claim: &str, limits: &JudgeOptions) -> Option<Box<dyn Screen>> {
        Some(match (self.ops.model.built_in()?, claim == EVENTUAL) {
            (BuiltIn::Set | BuiltIn::Broadcast, is_eventual) => Box::new(Set::new(!is_eventual)),
            (BuiltIn::Kafka, _) => Box::new(Logs::new(false)),
            (BuiltIn::Watch, _) => Box::new(Logs::new(true)),
            (BuiltIn::OverdraftBank, _) => Box::new(Stateless::BANK),
            (BuiltIn::Echo, _) => Box::new(Stateless::ECHO),
            (BuiltIn::UniqueIds, _) => Box::<UniqueIds>::default(),
            (BuiltIn::LeasedLock, _) => Box::new(Locks::new(!context(self.test).ok()?.has_clock_faults)),
            (BuiltIn::Counter, true) => Box::<eventual::Counter>::default(),
            (BuiltIn::Queue, true) => Box::<eventual::Queue>::default(),
            (model @ (BuiltIn::Counter | BuiltIn::Queue | BuiltIn::FifoQueue), false) => {
                Box::new(Windows::new(model, limits))
            }
            _ => return None,
        })
    }

    /// As much of a call as shows its effect.
    fn outline(&self, entry: &Entry) -> Call {
        match self.ops.model.has_transactions() {
            true => entry.request(),
            false => entry.outline(),
        }
    }

    /// Returns whether the last line is truncated.
    fn visit(&self, each: &mut dyn FnMut(&Entry, Stage)) -> Result<bool> {
        let (mut input, name) = self.open()?;
        lines::visit(&mut input, each).map_err(|(line, why)| Failure::Input(format!("{name}:{line}: {why}")))
    }

    /// Visits all updates, and the reads of these modes.
    fn visit_modes(&self, modes: &[usize], each: &mut dyn FnMut(&Entry, Stage)) -> Result<bool> {
        self.visit(&mut |entry, stage| {
            let (mode, _) = run_history::place(&entry.outline(), self.test);
            if mode.is_some_and(|mode| modes.contains(&mode.0.into()))
                || (self.ops.effect)(&self.outline(entry)) != Effect::Reads
            {
                each(entry, stage);
            }
        })
    }

    fn op(&self, entry: &Entry) -> Op {
        let call = self.outline(entry);
        run_history::as_op(&call, run_history::place(&call, self.test), self.ops)
    }

    /// A sample of a history of so many `ops`, without their descriptions. `each` sees all ops, in batches.
    pub(super) fn sample(&self, ops: u64, each: &mut dyn FnMut(&History)) -> Result<RunHistory<'static>> {
        let (mut sample, mut batch) = (Sample::new(ops), empty(self.test));
        let is_truncated = self.visit(&mut |entry, stage| {
            if stage == Stage::Ended {
                let op = self.op(entry);
                sample.push(OpIndex(entry.index), &op);
                batch.ops.push(op);
            }
            if batch.ops.len() == BATCH_OPS {
                each(&batch);
                batch.ops.clear();
            }
        })?;
        each(&batch);
        let mut run = RunHistory::of_registers(sample.finish(empty(self.test)).0);
        run.warnings
            .extend(is_truncated.then(|| "the last line is truncated and was not checked".to_owned()));
        Ok(run)
    }

    /// Adds the ops around those that a counterexample shows to a sample, and describes all of its ops.
    pub(super) fn describe(&self, run: &mut RunHistory<'_>, shown: &[CounterexampleOp]) -> Result<()> {
        let sampled = std::mem::take(&mut run.history.origin);
        run.history.ops = Vec::new();
        let is_kept = |index: u32| {
            sampled.binary_search(&OpIndex(index)).is_ok()
                || shown.iter().any(|op| op.index.abs_diff(index.into()) <= NEAR_OPS)
        };
        let (history, texts, mut total) = (&mut run.history, &mut run.sample_texts, 0);
        self.visit(&mut |entry, stage| match stage {
            Stage::Invoked => {
                total += 1;
                if is_kept(entry.index) {
                    history.origin.push(OpIndex(entry.index));
                    history.ops.push(self.op(entry));
                    texts.push(String::new());
                }
            }
            Stage::Ended => {
                if let Ok(at) = history.origin.binary_search(&OpIndex(entry.index)) {
                    (history.ops[at], texts[at]) = (self.op(entry), text(entry));
                }
            }
        })?;
        if history.ops.len() == total {
            history.origin.clear();
        }
        Ok(())
    }

    /// `None` if only a check of the whole history can decide the claim.
    fn check_by_screen(
        &self,
        claim: &str,
        modes: &[usize],
        limits: &JudgeOptions,
    ) -> Result<Option<Finding>> {
        let Some(mut screen) = self.screen(claim, limits) else {
            return Ok(None);
        };
        let (mut ops, mut lines, mut suspects, mut gave_up) = (0, 0, Suspects::default(), false);
        self.visit_modes(modes, &mut |entry, stage| {
            if !gave_up {
                ops += u64::from(stage == Stage::Invoked);
                lines = lines.max(1 + entry.end.as_ref().unwrap_or(&entry.start).number);
                gave_up = match stage {
                    Stage::Invoked => screen.invoke(entry).is_none(),
                    Stage::Ended => screen.end(entry, &mut suspects).is_none(),
                };
            }
        })?;
        if gave_up || screen.finish(&mut suspects).is_none() {
            return match self.refute(screen, claim, modes, limits)? {
                None if gave_up => self.check_prefix(lines, claim, modes, limits),
                found => Ok(found),
            };
        }
        if suspects.is_empty() {
            return Ok(Some(match suspects.doubt {
                Some(doubt) => plain(ClaimVerdict::Unknown, doubt.to_owned()),
                None => {
                    let unchecked = suspects
                        .unchecked
                        .map_or(String::new(), |rule| format!("; {rule}"));
                    plain(
                        ClaimVerdict::Valid,
                        format!("held over {}{unchecked}", output::plural(ops, "op")),
                    )
                }
            }));
        }
        let finding = self.check_excerpt(screen, &suspects, claim, modes, limits, true)?;
        // A valid excerpt proves nothing, because other suspects may have been omitted.
        Ok(Some(finding).filter(|finding| finding.verdict != ClaimVerdict::Valid))
    }

    /// Looks for a violation where a screen gave up.
    fn refute(
        &self,
        mut screen: Box<dyn Screen>,
        claim: &str,
        modes: &[usize],
        limits: &JudgeOptions,
    ) -> Result<Option<Finding>> {
        let is_violation = |found: &Finding| found.verdict == ClaimVerdict::Invalid;
        // A check of the whole history prefers a permanent loss, and the name of an anomaly must not depend on the size
        // of the file.
        if claim != EVENTUAL && self.ops.model.is_eventual() {
            let lost = self.check_by_screen(EVENTUAL, modes, limits)?;
            let lost = lost.map_or_else(|| self.check_whole(EVENTUAL, modes, limits), Ok)?;
            if is_violation(&lost) {
                return Ok(Some(lost));
            }
        }
        let Some(suspects) = screen.locate() else {
            return Ok(None);
        };
        let found = self.check_excerpt(screen, &suspects, claim, modes, limits, false)?;
        Ok(Some(found).filter(is_violation))
    }

    fn check_excerpt(
        &self,
        screen: Box<dyn Screen>,
        suspects: &Suspects,
        claim: &str,
        modes: &[usize],
        limits: &JudgeOptions,
        is_complete: bool,
    ) -> Result<Finding> {
        let (lines, indices, initial) = self.excerpt(modes, &*screen, suspects)?;
        drop(screen);
        if indices.is_empty() {
            return Ok(plain(ClaimVerdict::Valid, String::new()));
        }
        let mut finding = self.check_lines(
            &mut lines.as_bytes(),
            initial,
            claim,
            modes,
            &limits.renewed(),
            is_complete,
        )?;
        // The checker counted only the violations in the excerpt.
        finding.reason = match finding.reason.split_once("; in total: ") {
            Some((reason, counts)) if is_complete => format!("{reason}; in total at least: {counts}"),
            Some((reason, _)) => reason.to_owned(),
            None if initial != 0 && claim != EVENTUAL => format!(
                "{}; earlier increments that sum to {initial} are not shown",
                finding.reason
            ),
            None => finding.reason,
        };
        if let Some(found) = &mut finding.counterexample {
            found.reason.clone_from(&finding.reason);
            self.restore(&mut found.ops, &indices)?;
        }
        Ok(finding)
    }

    /// The lines of the ops that concern the suspects, the index of each of these ops, and the initial value of a
    /// counter.
    fn excerpt(
        &self,
        modes: &[usize],
        screen: &dyn Screen,
        suspects: &Suspects,
    ) -> Result<(String, Vec<u32>, i64)> {
        let mut lines: BTreeMap<u64, (Option<u32>, String)> = BTreeMap::new();
        let mut keep = |entry: &Entry, value: Option<&str>| {
            lines.insert(entry.start.number, (Some(entry.index), entry.start.text.clone()));
            if let Some(end) = &entry.end {
                lines.insert(end.number, (None, end.with_value(value.unwrap_or(end.value()))));
            }
        };
        let mut initial = 0;
        // The last seek of each process, and the failed poll that may have consumed the latest messages.
        let (mut seeks, mut failed) = (HashMap::<u64, Entry>::new(), None::<Entry>);
        self.visit_modes(modes, &mut |entry, stage| {
            let process = entry.start.process;
            match (stage == Stage::Ended).then(|| screen.excerpt(entry, suspects)) {
                None | Some(Kept::Nothing) => {}
                Some(Kept::Initial(delta)) => initial += delta,
                Some(Kept::Whole) => keep(entry, None),
                Some(Kept::Projected(value)) => {
                    seeks.remove(&process).inspect(|seek| keep(seek, None));
                    keep(entry, Some(&value));
                }
                Some(Kept::Seek) => {
                    let end_ns = |entry: &Entry| entry.outline().end_ns().unwrap_or(u64::MAX);
                    if entry.ok().is_none()
                        && entry.start.f() == "poll"
                        && failed.as_ref().map(end_ns) < Some(end_ns(entry))
                    {
                        failed = Some(entry.clone());
                    }
                    seeks.insert(process, entry.clone());
                }
            }
        })?;
        failed.inspect(|poll| keep(poll, None));
        let indices = lines.values().filter_map(|(index, _)| *index).collect();
        Ok((
            lines.values().map(|(_, line)| line.as_str()).collect(),
            indices,
            initial,
        ))
    }

    /// A violation that so many lines at the start of a large file prove.
    fn check_prefix(
        &self,
        lines: u64,
        claim: &str,
        modes: &[usize],
        limits: &JudgeOptions,
    ) -> Result<Option<Finding>> {
        let is_small = self
            .file
            .metadata()
            .is_ok_and(|file| (0..PREFIX_FROM_BYTES).contains(&file.len()));
        if is_small || claim == EVENTUAL || !self.ops.model.is_rule_prefix_closed() {
            return Ok(None);
        }
        let (mut input, _) = self.open()?;
        let bytes: u64 = (0..lines)
            .map_while(|_| input.skip_until(b'\n').ok())
            .map(|length| length as u64)
            .sum();
        let found = self.check_lines(
            &mut self.open()?.0.take(bytes),
            0,
            claim,
            modes,
            &limits.renewed().for_part(4),
            false,
        )?;
        Ok(Some(found).filter(|found| found.verdict == ClaimVerdict::Invalid))
    }

    fn check_whole(&self, claim: &str, modes: &[usize], limits: &JudgeOptions) -> Result<Finding> {
        self.check_lines(&mut self.open()?.0, 0, claim, modes, &limits.renewed(), true)
    }

    fn open(&self) -> Result<(Box<dyn BufRead>, String)> {
        run_history::open(&self.file).map_err(|error| Failure::Input(error.to_string()))
    }

    fn read_lines(
        &self,
        lines: &mut dyn Read,
        initial: i64,
    ) -> std::result::Result<RunHistory<'static>, ReadError> {
        let name = self.file.display().to_string();
        let mut read = (self.ops.model).read(&mut WithinRoom::new(lines), Some(Format::ElleJson), &name)?;
        if let Content::Calls(calls) = &mut read.content
            && initial != 0
        {
            calls.initial = Some(Datum::Int(initial));
        }
        Ok(RunHistory::of_run(
            Cow::Owned(read),
            self.test,
            self.ops,
            &self.file,
        ))
    }

    /// Checks some or all lines of the file with the ordinary checker. A counter starts at `initial`.
    fn check_lines(
        &self,
        lines: &mut dyn Read,
        initial: i64,
        claim: &str,
        modes: &[usize],
        limits: &JudgeOptions,
        is_complete: bool,
    ) -> Result<Finding> {
        let context = Context {
            is_complete,
            ..context(self.test)?
        };
        match self.read_lines(lines, initial) {
            Ok(run) => run.checker(context).check(claim, modes, limits),
            Err(error) if memory::is_shortage(&error) => {
                Ok(plain(ClaimVerdict::Unknown, memory::SHORTAGE.to_owned()))
            }
            Err(error) if matches!(error.problem, Problem::FileTooLong) => {
                Ok(plain(ClaimVerdict::Unknown, TOO_LONG.to_owned()))
            }
            Err(error) => Err(Failure::Input(error.to_string())),
        }
    }

    /// Makes the ops of a counterexample, which are those of an excerpt, refer to the whole history.
    fn restore(&self, shown: &mut [CounterexampleOp], indices: &[u32]) -> Result<()> {
        for op in shown.iter_mut() {
            op.index = indices[op.index as usize].into();
        }
        let mut entries = Vec::new();
        self.visit(&mut |entry, stage| {
            if stage == Stage::Ended && shown.iter().any(|op| op.index == u64::from(entry.index)) {
                entries.push(entry.clone());
            }
        })?;
        let updates = entries
            .iter()
            .filter(|entry| (self.ops.effect)(&entry.outline()) == Effect::Writes);
        let updates: Vec<Call> = updates.map(Entry::call).collect();
        for entry in &entries {
            let call = entry.call();
            let text =
                shortened(&call, &updates.iter().collect::<Vec<_>>()).unwrap_or_else(|| call.to_string());
            shown
                .iter_mut()
                .filter(|op| op.index == u64::from(entry.index))
                .for_each(|op| op.text.clone_from(&text));
        }
        Ok(())
    }
}

/// An op as the timeline shows it.
fn text(entry: &Entry) -> String {
    let read = entry.ok().filter(|end| end.f() == "read").map(Line::value);
    if let Some(list) = read.filter(|value| value.starts_with('[') && value.len() > TEXT_BYTES_MAX) {
        return format!("read -> {} elements", list.split(',').count());
    }
    let call = entry.call();
    let text = shortened(&call, &[]).unwrap_or_else(|| call.to_string());
    match text.char_indices().nth(TEXT_BYTES_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

fn plain(verdict: ClaimVerdict, reason: String) -> Finding {
    Finding {
        verdict,
        reason,
        allowed: Vec::new(),
        anomaly: None,
        shape: None,
        counterexample: None,
    }
}

impl ClaimChecker for Streamed<'_> {
    fn check(&self, claim: &str, modes: &[usize], limits: &JudgeOptions) -> Result<Finding> {
        if self.ops.model.has_transactions() {
            return self.check_transactions(claim, modes, limits);
        }
        let found = self.check_by_screen(claim, modes, limits)?;
        found.map_or_else(|| self.check_whole(claim, modes, limits), Ok)
    }

    fn is_joint(&self, _claim: &str) -> bool {
        true
    }

    fn too_few_reads(&self, reads: u64) -> String {
        let mut errors = BTreeMap::new();
        // The counts only add a hint, so a file that can no longer be read is no error.
        let _ = self.visit(&mut |entry, _| {
            if let Some((end, error)) = entry.end.as_ref().and_then(|end| Some((end, end.error()?))) {
                let is_full = errors.len() == ERRORS_MAX;
                let key = (end.f().to_owned(), error.to_owned());
                if !is_full || errors.contains_key(&key) {
                    *errors.entry(key).or_default() += 1;
                }
            }
        });
        too_few_informative(reads, errors)
    }

    fn describe(&self, claim: &mut Claim, modes: &[usize], has_enough_reads: bool, limits: &JudgeOptions) {
        if claim.verdict == ClaimVerdict::Unknown && has_enough_reads && claim.reason != memory::SHORTAGE {
            advise_lower_rate(claim, self.ops.model);
        }
        claim.strongest_model = match claim.verdict {
            ClaimVerdict::Valid => Some(claim.claim.clone()),
            ClaimVerdict::Invalid if self.ops.model.has_transactions() => {
                self.strongest_held(modes, &limits.renewed())
            }
            _ => None,
        };
    }
}
