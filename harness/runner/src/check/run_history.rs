//! The history of a run, in either encoding.

use std::borrow::Cow;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use splitbrain_check::abbreviate::shortened;
use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::{Content, Format, Imported};
use splitbrain_checker::history::{
    Header, History, Key, NodeName, Op, Problem, ProcessId, ReadError, ReadModeId, read_native,
};

use splitbrain_reports::ReadStaleness;

use super::call_claims::CallClaims;
use super::claim_checker::{ClaimChecker, Context};
use super::leases::Tolerance;
use super::memory::WithinRoom;
use super::register_claims::RegisterClaims;
use crate::config::plan::Plan;
use crate::store::compaction;
use crate::workload::Ops;
use crate::workload::ops::Effect;

const BUFFER_BYTES: usize = 256 << 10;

/// The read mode and the node of an operation, as far as they are known.
pub type Place = (Option<ReadModeId>, Option<NodeName>);

/// The history of a run.
#[derive(Default)]
pub struct RunHistory<'a> {
    /// Its operations. Of those with JSON values, this has the process, times, outcome, node and read mode.
    pub history: History,
    /// What was wrong with its file, a sentence each.
    pub warnings: Vec<String>,
    /// If `history` is a sample of a long run, its stale reads, which it cannot show by itself.
    pub stale_reads: Option<Vec<ReadStaleness>>,
    /// The operations with JSON values, their workload, and the name of their file.
    imported: Option<(Cow<'a, Imported>, &'static Ops, PathBuf)>,
    /// If `history` is a sample of operations with JSON values, their descriptions.
    pub(super) sample_texts: Vec<String>,
    /// If `history` is a sample of registers, what the check of its parts omitted.
    pub(super) omitted: Omitted,
    /// How clock faults may have shortened its leases.
    leases: Option<Tolerance>,
}

/// What the check of a long history omitted.
#[derive(Clone, Copy, Default)]
pub(super) struct Omitted {
    /// A part did not fit into memory.
    pub(super) part: bool,
    /// A claim held on each key, but the keys were not checked together.
    pub(super) keys_together: bool,
}

impl<'a> RunHistory<'a> {
    /// Reads the history of a run of `plan`, which may have been compressed.
    ///
    /// # Errors
    /// If the file cannot be read or parsed.
    pub fn read(plan: &Plan, file: &Path) -> Result<Self, ReadError> {
        let (input, name) = open(file)?;
        let mut input = WithinRoom::new(input);
        let Some(ops) = plan.ops() else {
            let parsed = read_native(input, &name)?;
            return Ok(Self {
                warnings: parsed.warnings.iter().map(ToString::to_string).collect(),
                ..Self::of_registers(parsed.history)
            });
        };
        let imported = ops.model.read(&mut input, Some(Format::ElleJson), &name)?;
        Ok(Self::of_run(Cow::Owned(imported), plan, ops, file))
    }

    /// A history of registers.
    #[must_use]
    pub fn of_registers(history: History) -> Self {
        Self {
            history,
            ..Self::default()
        }
    }

    /// Operations with JSON values, from a run of `plan`.
    #[must_use]
    pub fn of_run(imported: Cow<'a, Imported>, plan: &Plan, ops: &'static Ops, file: &Path) -> Self {
        let places: Vec<Place> = calls(&imported).iter().map(|call| place(call, plan)).collect();
        Self {
            leases: Tolerance::of_run(plan, file),
            ..Self::of_calls(imported, ops, plan.header(), &places, file)
        }
    }

    /// Operations with JSON values, which were invoked at these places.
    #[must_use]
    pub fn of_calls(
        imported: Cow<'a, Imported>,
        ops: &'static Ops,
        header: Header,
        places: &[Place],
        file: &Path,
    ) -> Self {
        let all = calls(&imported).iter().zip(places);
        Self {
            history: History {
                ops: all.map(|(call, place)| as_op(call, *place, ops)).collect(),
                nodes: header.nodes,
                read_modes: header.read_modes,
                ..History::default()
            },
            warnings: imported.warnings.iter().map(ToString::to_string).collect(),
            imported: Some((imported, ops, file.to_owned())),
            sample_texts: Vec::new(),
            stale_reads: None,
            omitted: Omitted::default(),
            leases: None,
        }
    }

    /// Its requests to the system, for the figures of reads and writes. One that does both is listed once as each.
    #[must_use]
    pub fn into_requests(mut self) -> History {
        if let Some((imported, ops, _)) = &self.imported {
            let all = std::mem::take(&mut self.history.ops)
                .into_iter()
                .zip(calls(imported));
            self.history.ops = all.flat_map(|(op, call)| requests(op, call, ops)).collect();
        }
        self.history
    }

    /// A description of each operation that has a JSON value.
    #[must_use]
    pub fn texts(&self) -> Cow<'_, [String]> {
        let Some((imported, ..)) = &self.imported else {
            return Cow::Borrowed(&self.sample_texts);
        };
        let text = |call| shortened(call, &[]).unwrap_or_else(|| call.to_string());
        calls(imported).iter().map(text).collect()
    }

    /// Its operations, if they have JSON values.
    #[cfg(test)]
    pub(super) fn calls(&self) -> Option<&Calls> {
        content(&self.imported.as_ref()?.0)
    }

    /// The stable latencies, if it is a history of a set that has all its reads.
    #[must_use]
    pub fn stable_latency(&self) -> Option<splitbrain_reports::results::StableLatencyMs> {
        let (imported, ops, _) = self.imported.as_ref().filter(|(_, ops, _)| ops.model.is_set())?;
        let is_read = |call: &Call| ops.effect_of(call) == Effect::Reads;
        super::stable_latency::stable_latency(calls(imported), is_read)
    }

    /// What checks claims on it.
    #[must_use]
    pub fn checker<'s>(&'s self, context: Context<'s>) -> Box<dyn ClaimChecker + 's> {
        match &self.imported {
            None => Box::new(RegisterClaims::new(&self.history, context)),
            Some((imported, ops, file)) => Box::new(CallClaims {
                imported,
                calls: calls(imported),
                history: &self.history,
                ops,
                file,
                leases: self
                    .leases
                    .clone()
                    .or_else(|| context.has_clock_faults.then(Tolerance::unlimited))
                    .filter(|_| ops.model.has_leases()),
                context,
            }),
        }
    }
}

/// The history file, which may have been compressed, and its name.
pub(crate) fn open(file: &Path) -> Result<(Box<dyn BufRead>, String), ReadError> {
    if let Some((packed, name)) = compaction::compressed(file) {
        return Ok((Box::new(packed), name));
    }
    let name = file.display().to_string();
    match File::open(file) {
        Ok(opened) => Ok((Box::new(BufReader::with_capacity(BUFFER_BYTES, opened)), name)),
        Err(error) => Err(ReadError {
            file: name,
            line: 0,
            problem: Problem::Io(error),
        }),
    }
}

/// `None` for a run that recorded no op at all.
pub(super) fn content(read: &Imported) -> Option<&Calls> {
    match &read.content {
        Content::Calls(calls) => Some(calls),
        Content::Native(_) => None,
    }
}

fn calls(read: &Imported) -> &[Call] {
    content(read).map_or(&[], |whole| &whole.calls)
}

/// Where a call of a run was asked for. The client of a thread has one read mode for ever, and one node unless clients move on.
pub(super) fn place(call: &Call, plan: &Plan) -> Place {
    let place = plan
        .load
        .threads
        .get(process(call) as usize % plan.load.concurrency.max(1));
    let node = place.filter(|_| plan.options.move_every.is_none());
    let node = node.and_then(|place| plan.cluster.nodes.iter().position(|node| *node == place.node));
    let mode = place.and_then(|place| {
        plan.read_modes
            .iter()
            .position(|mode| mode.name == place.read_mode)
    });
    (
        mode.map(|mode| ReadModeId(mode as u8)),
        node.map(|node| NodeName(node as u16)),
    )
}

fn process(call: &Call) -> u64 {
    let process = call.process.as_int();
    process
        .and_then(|process| u64::try_from(process).ok())
        .unwrap_or(0)
}

/// What evidence, figures and plots need of an op.
pub(super) fn as_op(call: &Call, (read_mode, node): Place, ops: &Ops) -> Op {
    let action = ops.effect_of(call).as_action();
    Op {
        process: ProcessId(process(call)),
        key: Key(call
            .key
            .as_ref()
            .and_then(Datum::as_int)
            .and_then(|key| u64::try_from(key).ok())
            .unwrap_or(0)),
        action,
        outcome: call.outcome,
        invoked_ns: call.invoked_ns,
        completed_ns: call.completed_ns,
        observed: None,
        version: None,
        read_mode,
        node,
        served_by: None,
        term: None,
        // An error with a code is recorded as `CODE: TEXT`.
        error: call
            .error
            .as_ref()
            .and_then(Datum::as_name)
            .and_then(|text| text.split_once(':')?.0.parse().ok()),
    }
}

/// The read and the write that `op`, the form of `call` that [`as_op`] returns, requests from the system.
pub(super) fn requests(op: Op, call: &Call, ops: &Ops) -> Vec<Op> {
    if ops
        .model
        .built_in()
        .is_some_and(|model| model.is_guarded_access(call))
    {
        return Vec::new();
    }
    let write = (ops.effect_of(call) == Effect::Both).then(|| Op {
        action: Effect::Writes.as_action(),
        ..op.clone()
    });
    [op].into_iter().chain(write).collect()
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{Action, Outcome};

    use super::*;
    use crate::workload::ops::LOCK;

    #[test]
    fn an_acquisition_reads_and_writes_and_a_guarded_access_is_no_request() {
        let are_reads = |f: &str| {
            let call = Call {
                process: Datum::Int(0),
                f: f.into(),
                key: None,
                argument: Datum::Nil,
                answer: None,
                outcome: Outcome::Ok,
                invoked_ns: 0,
                completed_ns: Some(1),
                error: None,
                events: (0, Some(1)),
            };
            let all = requests(as_op(&call, (None, None), &LOCK), &call, &LOCK);
            Vec::from_iter(all.iter().map(|op| op.action == Action::Read))
        };
        assert_eq!(are_reads("acquire"), [true, false]);
        assert_eq!(are_reads("release"), [false]);
        assert!(are_reads("read").is_empty() && are_reads("write").is_empty());
    }
}
