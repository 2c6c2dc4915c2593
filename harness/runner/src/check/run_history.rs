//! The history of a run, in either encoding.

use std::borrow::Cow;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use splitbrain_check::abbreviate::shortened;
use splitbrain_check::{OpKind, Operation, Operations};
use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::{Content, Format, Imported};
use splitbrain_checker::history::{
    Header, History, Key, NodeName, Problem, ProcessId, ReadError, ReadModeId, read_native,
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

/// The history of a run, or a part or a sample of it.
#[derive(Default)]
pub struct RunHistory<'a> {
    /// Its operations.
    pub operations: Operations,
    /// What was wrong with its file, a sentence each.
    pub warnings: Vec<String>,
    /// If this is a sample, its stale reads, which it cannot show by itself.
    pub stale_reads: Option<Vec<ReadStaleness>>,
    /// If this is a sample of registers, what the check of its parts omitted.
    pub(super) omitted: Omitted,
    values: Values<'a>,
}

/// The values of the operations, in the form that their checkers read.
enum Values<'a> {
    Registers(History),
    Calls(Box<WorkloadCalls<'a>>),
    /// Only a description of each operation, or nothing.
    Texts(Vec<String>),
}

impl Default for Values<'_> {
    fn default() -> Self {
        Self::Texts(Vec::new())
    }
}

/// Operations with JSON values.
pub(super) struct WorkloadCalls<'a> {
    pub(super) imported: Cow<'a, Imported>,
    pub(super) ops: &'static Ops,
    /// The name of the history in error messages.
    pub(super) file: PathBuf,
    /// How clock faults may have shortened its leases.
    pub(super) leases: Option<Tolerance>,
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
            operations: Operations::from(&history),
            values: Values::Registers(history),
            ..Self::default()
        }
    }

    /// A sample whose operations are all on registers.
    pub(super) fn of_register_sample(operations: Operations) -> Self {
        let history = operations.to_registers().expect("the sample has only registers");
        Self {
            operations,
            values: Values::Registers(history),
            ..Self::default()
        }
    }

    /// Operations that cannot be checked, because they have no values. `texts` describes each, or is empty.
    pub(crate) fn without_values(operations: Operations, texts: Vec<String>) -> Self {
        Self {
            operations,
            values: Values::Texts(texts),
            ..Self::default()
        }
    }

    /// Replaces the operations of a sample, with a description of each.
    pub(super) fn replace_sample(&mut self, operations: Operations, texts: Vec<String>) {
        (self.operations, self.values) = (operations, Values::Texts(texts));
    }

    /// Operations with JSON values, from a run of `plan`.
    #[must_use]
    pub fn of_run(imported: Cow<'a, Imported>, plan: &Plan, ops: &'static Ops, file: &Path) -> Self {
        let places: Vec<Place> = calls(&imported).iter().map(|call| place(call, plan)).collect();
        let mut run = Self::of_calls(imported, ops, plan.header(), &places, file);
        if let Values::Calls(calls) = &mut run.values {
            calls.leases = Tolerance::of_run(plan, file);
        }
        run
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
            operations: Operations {
                ops: all.map(|(call, place)| operation(call, *place, ops)).collect(),
                ..empty(header)
            },
            warnings: imported.warnings.iter().map(ToString::to_string).collect(),
            values: Values::Calls(Box::new(WorkloadCalls {
                imported,
                ops,
                file: file.to_owned(),
                leases: None,
            })),
            ..Self::default()
        }
    }

    /// Its form for the checkers of registers, if that is its workload.
    #[must_use]
    pub fn registers(&self) -> Option<&History> {
        match &self.values {
            Values::Registers(history) => Some(history),
            Values::Calls(_) | Values::Texts(_) => None,
        }
    }

    /// Its requests to the system, for the figures of reads and writes. One that does both is listed once as each.
    #[must_use]
    pub fn into_requests(self) -> Self {
        let Values::Calls(values) = &self.values else {
            return self;
        };
        let all = self.operations.ops.iter().zip(calls(&values.imported));
        let ops = all
            .flat_map(|(op, call)| requests(*op, call, values.ops))
            .collect();
        Self::without_values(
            Operations {
                ops,
                ..self.operations
            },
            Vec::new(),
        )
    }

    /// A description of each operation that has a JSON value.
    #[must_use]
    pub fn texts(&self) -> Cow<'_, [String]> {
        let text = |call| shortened(call, &[]).unwrap_or_else(|| call.to_string());
        match &self.values {
            Values::Registers(_) => Cow::default(),
            Values::Calls(values) => calls(&values.imported).iter().map(text).collect(),
            Values::Texts(texts) => Cow::Borrowed(texts),
        }
    }

    /// Its operations, if they have JSON values.
    #[cfg(test)]
    pub(super) fn calls(&self) -> Option<&Calls> {
        let Values::Calls(values) = &self.values else {
            return None;
        };
        content(&values.imported)
    }

    /// The stable latencies, if it is a history of a set that has all its reads.
    #[must_use]
    pub fn stable_latency(&self) -> Option<splitbrain_reports::results::StableLatencyMs> {
        match &self.values {
            Values::Calls(values) if values.ops.model.is_set() => {
                let is_read = |call: &Call| values.ops.effect_of(call) == Effect::Reads;
                super::stable_latency::stable_latency(calls(&values.imported), is_read)
            }
            _ => None,
        }
    }

    /// What checks claims on it.
    ///
    /// # Panics
    /// If it is a sample or a list of requests, which has no values.
    #[must_use]
    pub fn checker<'s>(&'s self, context: Context<'s>) -> Box<dyn ClaimChecker + 's> {
        match &self.values {
            Values::Registers(history) => Box::new(RegisterClaims::new(history, &self.operations, context)),
            Values::Calls(values) => Box::new(CallClaims::new(values, &self.operations, context)),
            Values::Texts(_) => unreachable!("operations without values are not checked"),
        }
    }
}

/// No operations, with the names of `header`.
pub(crate) fn empty(header: Header) -> Operations {
    Operations {
        nodes: header.nodes,
        read_modes: header.read_modes,
        ..Operations::default()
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

pub(super) fn calls(read: &Imported) -> &[Call] {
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

/// The operation that a call records.
pub(super) fn operation(call: &Call, (read_mode, node): Place, ops: &Ops) -> Operation {
    Operation {
        process: ProcessId(process(call)),
        key: Key(call
            .key
            .as_ref()
            .and_then(Datum::as_int)
            .and_then(|key| u64::try_from(key).ok())
            .unwrap_or(0)),
        kind: ops.effect_of(call).into(),
        is_local: ops.model.built_in().is_some_and(|model| model.is_local(call)),
        outcome: call.outcome,
        invoked_ns: call.invoked_ns,
        completed_ns: call.completed_ns,
        register: None,
        read_mode,
        node,
        served_by: None,
        term: None,
        // The history format records an error with a code as `CODE: TEXT`.
        error: call
            .error
            .as_ref()
            .and_then(Datum::as_name)
            .and_then(|text| text.split_once(':')?.0.parse().ok()),
    }
}

/// The read and the write that the [`operation`] of `call` requests from the system.
pub(super) fn requests(op: Operation, call: &Call, ops: &Ops) -> Vec<Operation> {
    if ops
        .model
        .built_in()
        .is_some_and(|model| model.is_guarded_access(call))
    {
        return Vec::new();
    }
    let write = (ops.effect_of(call) == Effect::Both).then_some(Operation {
        kind: OpKind::Write,
        ..op
    });
    [op].into_iter().chain(write).collect()
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::Outcome;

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
            let all = requests(operation(&call, (None, None), &LOCK), &call, &LOCK);
            Vec::from_iter(all.iter().map(Operation::is_read))
        };
        assert_eq!(are_reads("acquire"), [true, false]);
        assert_eq!(are_reads("release"), [false]);
        assert!(are_reads("read").is_empty() && are_reads("write").is_empty());
    }
}
