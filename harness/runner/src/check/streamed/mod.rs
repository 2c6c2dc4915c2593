//! Checks a long history of operations with JSON values without loading it.
//!
//! A [`Screen`] reads the file once. If it finds no suspects, the claim holds. Otherwise a second pass projects the history onto the
//! suspects, and the ordinary checker examines that excerpt. Only the checker reports a violation.

mod lines;
mod log;
mod screen;
mod set;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::HashMap;
use std::io::BufRead;
use std::path::{Path, PathBuf};

use splitbrain_checker::call::Call;
use splitbrain_checker::codec::Format;
use splitbrain_checker::history::{History, Op, OpIndex};
use splitbrain_collections::SortedMap;
use splitbrain_reports::results::{Claim, ClaimVerdict, CounterexampleOp};

use self::lines::{Entry, Line, Stage};
use self::log::Logs;
use self::screen::{Kept, Screen, Stateless, Suspects, UniqueIds};
use self::set::Set;
use super::claim_checker::{ClaimChecker, Finding};
use super::claims::context;
use super::memory::{self, WithinRoom};
use super::partition::{empty, sample::Sample};
use super::{JudgeOptions, RunHistory, run_history};
use crate::config::test_file::Test;
use crate::failure::{Failure, Result};
use crate::output;
use crate::workload::Operations;
use crate::workload::abbreviate::shortened;
use crate::workload::ops::{EVENTUAL, Effect};

/// Callers see the ops in batches of this size.
const BATCH_OPS: usize = 4096;
/// The report shows this many ops before and after each op of a counterexample.
const NEAR_OPS: u64 = 200;
/// The report shows only the size of a list whose text is longer than this, and only this much of any other text.
const TEXT_BYTES_MAX: usize = 200;

/// The history of a run, on disk.
pub(super) struct Streamed<'a> {
    test: &'a Test,
    ops: &'static Operations,
    file: PathBuf,
}

fn screen(test: &Test, claim: &str) -> Option<Box<dyn Screen>> {
    Some(match test.workload.as_str() {
        "set" | "broadcast" => Box::new(Set::new(claim != EVENTUAL)),
        "log" => Box::new(Logs::new(false)),
        "watch" => Box::new(Logs::new(true)),
        "bank" => Box::new(Stateless::BANK),
        "echo" => Box::new(Stateless::ECHO),
        "unique-ids" => Box::<UniqueIds>::default(),
        _ => return None,
    })
}

impl<'a> Streamed<'a> {
    /// `None` if the workload has no screen, or the file is not as the recorder writes it.
    pub(super) fn of(test: &'a Test, file: &Path) -> Option<Self> {
        // Maelstrom programs have other generators, and their stable latencies depend on every read.
        screen(test, EVENTUAL).filter(|_| test.maelstrom().is_none())?;
        Line::parse(0, run_history::open(file).ok()?.0.lines().next()?.ok()?)?;
        Some(Self {
            test,
            ops: test.ops()?,
            file: file.to_owned(),
        })
    }

    /// Returns whether the last line is truncated.
    fn visit(&self, each: &mut dyn FnMut(&Entry, Stage)) -> Result<bool> {
        let (mut input, name) =
            run_history::open(&self.file).map_err(|error| Failure::Input(error.to_string()))?;
        lines::visit(&mut input, each).map_err(|(line, why)| Failure::Input(format!("{name}:{line}: {why}")))
    }

    /// Visits all updates, and the reads of these modes.
    fn visit_modes(&self, modes: &[usize], each: &mut dyn FnMut(&Entry, Stage)) -> Result<bool> {
        self.visit(&mut |entry, stage| {
            let call = entry.outline();
            if (self.ops.effect)(&call) != Effect::Reads
                || run_history::place(&call, self.test)
                    .0
                    .is_some_and(|mode| modes.contains(&mode.0.into()))
            {
                each(entry, stage);
            }
        })
    }

    fn op(&self, entry: &Entry) -> Op {
        let call = entry.outline();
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
        let (mut screened, mut suspects, mut ops) = (screen(self.test, claim), Suspects::default(), 0);
        self.visit_modes(modes, &mut |entry, stage| {
            ops += u64::from(stage == Stage::Invoked);
            screened.take_if(|screen| match stage {
                Stage::Invoked => screen.invoke(entry).is_none(),
                Stage::Ended => screen.end(entry, &mut suspects).is_none(),
            });
        })?;
        let Some(mut screen) = screened else {
            return Ok(None);
        };
        screen.finish(&mut suspects);
        if suspects.is_empty() {
            return Ok(Some(match suspects.doubt {
                Some(doubt) => plain(ClaimVerdict::Unknown, doubt.to_owned()),
                None => plain(
                    ClaimVerdict::Valid,
                    format!("held over {}", output::plural(ops, "op")),
                ),
            }));
        }
        let (lines, indices) = self.excerpt(modes, &*screen, &suspects)?;
        drop(screen);
        let mut finding = self.check_loaded(Some(&lines), claim, modes, limits)?;
        if finding.verdict == ClaimVerdict::Valid {
            // Other suspects may have been left out.
            return Ok(None);
        }
        // The checker counted only the violations in the excerpt.
        finding.reason = finding.reason.replace("; in total: ", "; in total at least: ");
        if let Some(found) = &mut finding.counterexample {
            found.reason.clone_from(&finding.reason);
            self.restore(&mut found.ops, &indices)?;
        }
        Ok(Some(finding))
    }

    /// The lines of the ops that concern the suspects, and the index of each of these ops.
    fn excerpt(
        &self,
        modes: &[usize],
        screen: &dyn Screen,
        suspects: &Suspects,
    ) -> Result<(String, Vec<u32>)> {
        let mut lines: SortedMap<u64, (Option<u32>, String)> = SortedMap::new();
        let mut keep = |entry: &Entry, value: Option<&str>| {
            lines.insert(entry.start.number, (Some(entry.index), entry.start.text.clone()));
            if let Some(end) = &entry.end {
                lines.insert(end.number, (None, end.with_value(value.unwrap_or(end.value()))));
            }
        };
        // The last seek of each process, and the failed poll that may have consumed the latest messages.
        let (mut seeks, mut failed) = (HashMap::<u64, Entry>::new(), None::<Entry>);
        self.visit_modes(modes, &mut |entry, stage| {
            let process = entry.start.process;
            match (stage == Stage::Ended).then(|| screen.excerpt(entry, suspects)) {
                None | Some(Kept::Nothing) => {}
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
        Ok((lines.values().map(|(_, line)| line.as_str()).collect(), indices))
    }

    /// Checks these lines, or the whole file, with the ordinary checker.
    fn check_loaded(
        &self,
        lines: Option<&str>,
        claim: &str,
        modes: &[usize],
        limits: &JudgeOptions,
    ) -> Result<Finding> {
        let run = match lines {
            None => RunHistory::read(self.test, &self.file),
            Some(lines) => {
                let read = self.ops.model.read(
                    &mut WithinRoom::new(lines.as_bytes()),
                    Some(Format::ElleJson),
                    "the excerpt",
                );
                read.map(|read| RunHistory::of_run(Cow::Owned(read), self.test, self.ops, &self.file))
            }
        };
        match run {
            Ok(run) => run
                .checker(context(self.test)?)
                .check(claim, modes, &limits.renewed()),
            Err(error) if memory::is_shortage(&error) => {
                Ok(plain(ClaimVerdict::Unknown, memory::SHORTAGE.to_owned()))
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
        anomaly: None,
        shape: None,
        counterexample: None,
    }
}

impl ClaimChecker for Streamed<'_> {
    fn check(&self, claim: &str, modes: &[usize], limits: &JudgeOptions) -> Result<Finding> {
        let found = self.check_by_screen(claim, modes, limits)?;
        found.map_or_else(|| self.check_loaded(None, claim, modes, limits), Ok)
    }

    fn is_joint(&self, _claim: &str) -> bool {
        true
    }

    fn too_few_reads(&self, reads: u64) -> String {
        format!("too few informative ops to check: {reads}")
    }

    fn describe(&self, claim: &mut Claim, _: &[usize], _: bool, _: &JudgeOptions) {
        claim.strongest_model = (claim.verdict == ClaimVerdict::Valid).then(|| claim.claim.clone());
    }
}
