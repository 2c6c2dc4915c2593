//! The JSON data that the timeline's scripts read.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use splitbrain_check::{OpKind, Operation};
use splitbrain_checker::history::{Action, Outcome};

use super::columns::{Column, PackedColumn};
use super::lanes::Lanes;
use super::selection::Selection;
use crate::faults::{self, RoleSpan};
use crate::format::shorten;
use crate::report::{ReadStaleness, RunData, TimeRange};
use crate::results::RunResults;

/// The approximate character budget for the texts of all ops, and the limits for a single op.
const TEXT_CHARS: usize = 3_000_000;
const TEXT_CHARS_MOST: usize = 200;
const TEXT_CHARS_LEAST: usize = 24;

/// Everything the timeline shows. All times are microseconds from the start of the page's span.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct TimelineData {
    rows: usize,
    of: usize,
    end_us: u64,
    origin_ns: String,
    nodes: Vec<String>,
    /// The system's name for a period of leadership, such as `term`.
    era: String,
    modes: Vec<String>,
    keys: Vec<String>,
    /// The nodes in order, each with the lanes of its clients.
    groups: Vec<Group>,
    /// The client of each lane.
    clients: Vec<usize>,
    faults: Vec<FaultBand>,
    culprits: Vec<usize>,
    members: Vec<usize>,
    stale: Vec<(usize, u64, f64)>,
    /// The text of each op, if the ops are not register ops.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    texts: Vec<String>,
    columns: BTreeMap<&'static str, PackedColumn>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
struct FaultBand {
    id: u32,
    kind: String,
    variant: String,
    nodes: Vec<String>,
    start: u64,
    injected: u64,
    stop: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
struct Group {
    /// Empty for ops without a recorded node.
    node: String,
    /// The name of its group in the system file, if it is the first node of one.
    #[serde(skip_serializing_if = "Option::is_none")]
    heading: Option<String>,
    /// The roles that the node was seen in: start, end, role, term.
    spans: Vec<(u64, u64, String, u64)>,
    /// The first of its lanes.
    first: usize,
    /// The number of its lanes.
    lanes: usize,
}

/// Bits of the `flags` column, read by `assets/columns.js`.
mod flag {
    /// The action is in bits 0 and 1 (0 read, 1 write, 2 cas), the outcome in bits 2 and 3 (0 ok, 1 fail, 2 info).
    pub(super) const OUTCOME_SHIFT: u64 = 2;
    /// A completion was recorded.
    pub(super) const COMPLETED: u64 = 1 << 4;
    /// The register was observed, and held a value.
    pub(super) const OBSERVED: u64 = 1 << 5;
    /// The register was observed, and was nil.
    pub(super) const NIL: u64 = 1 << 6;
}

/// The columns of a table of ops, one row an op.
#[derive(Default)]
struct Columns {
    index: Column,
    start: Column,
    length: Column,
    flags: Column,
    lane: Column,
    process: Column,
    key: Column,
    argument: Column,
    replacement: Column,
    observed: Column,
    version: Column,
    mode: Column,
    node: Column,
    served_by: Column,
    term: Column,
    error: Column,
}

/// Packs the ops of `selection`.
pub(crate) fn build(report: &RunData<'_>, selection: &Selection) -> TimelineData {
    let span = report.span();
    let ops = || selection.rows.iter().map(|&at| &report.history.ops[at]);
    let keys: BTreeSet<u64> = ops().map(|op| op.key.0).collect();
    let keys: Vec<u64> = keys.into_iter().collect();
    let roles = faults::roles(report.results, report.nemesis, span.end_ns);
    let mut nodes: Vec<String> = roles.iter().map(|(node, _)| node.clone()).collect();
    let lanes = Lanes::new(report.history, ops(), report.concurrency, &mut nodes);
    let row_of = |index: u64| {
        usize::try_from(index)
            .ok()
            .and_then(|index| selection.rows.binary_search(&index).ok())
    };
    let row_of_index = |index: u64| row_of(report.history.position(index)? as u64);
    let counterexample = report.results.counterexample.iter().flat_map(|found| &found.ops);
    let culprits = counterexample
        .clone()
        .filter(|op| op.culprit)
        .filter_map(|op| row_of_index(op.index))
        .collect();
    let chars = (TEXT_CHARS / selection.rows.len().max(1)).clamp(TEXT_CHARS_LEAST, TEXT_CHARS_MOST);
    let members = counterexample.filter_map(|op| row_of_index(op.index)).collect();
    TimelineData {
        rows: selection.rows.len(),
        of: report.ops(),
        end_us: span.micros(span.end_ns).max(1),
        origin_ns: span.start_ns.to_string(),
        nodes: report.history.nodes.clone(),
        era: report.results.era.clone(),
        modes: report.history.read_modes.clone(),
        columns: columns(report, selection, span, &keys, &lanes),
        keys: keys.iter().map(u64::to_string).collect(),
        clients: lanes.clients(),
        groups: groups(report.results, nodes, roles, &lanes, span),
        faults: fault_bands(report, span),
        culprits,
        members,
        texts: (selection.rows.iter())
            .filter_map(|&at| report.texts.get(at))
            .map(|text| shorten(text, chars))
            .collect(),
        stale: report
            .staleness
            .iter()
            .filter_map(|read| stale_row(read, row_of))
            .collect(),
    }
}

fn stale_row(read: &ReadStaleness, row_of: impl Fn(u64) -> Option<usize>) -> Option<(usize, u64, f64)> {
    let row = read
        .is_stale()
        .then(|| row_of(u64::from(read.op_index.0)))
        .flatten()?;
    Some((row, read.versions_behind, (read.ms_behind * 1e3).round() / 1e3))
}

fn columns(
    report: &RunData<'_>,
    selection: &Selection,
    span: TimeRange,
    keys: &[u64],
    lanes: &Lanes,
) -> BTreeMap<&'static str, PackedColumn> {
    let mut columns = Columns::default();
    let (mut last_index, mut last_start) = (0, 0);
    for &at in &selection.rows {
        let op = &report.history.ops[at];
        let index = report.history.index_of(at).0;
        columns.index.push((index - last_index).into());
        last_index = index;
        let start = span.micros(op.invoked_ns);
        // Signed, since a history that was merged from several clocks may step back.
        columns.start.push_signed(start.wrapping_sub(last_start) as i64);
        last_start = start;
        let end = op.completed_ns.map_or(start, |end| span.micros(end));
        columns.length.push(end.saturating_sub(start));
        columns.lane.push(lanes.of(op) as u64);
        columns
            .key
            .push(keys.partition_point(|&other| other < op.key.0) as u64);
        columns.push_op(op);
    }
    columns.pack()
}

impl Columns {
    /// Appends the columns that depend only on the op.
    fn push_op(&mut self, op: &Operation) {
        let action = match op.kind {
            OpKind::Read => 0,
            OpKind::Write => 1,
            OpKind::Cas => 2,
        };
        let (argument, replacement) = match op.register.map(|it| it.action) {
            Some(Action::Write { value }) => (value.0, 0),
            Some(Action::Cas { from, to }) => (from.0, to.0),
            Some(Action::Read) | None => (0, 0),
        };
        let outcome = match op.outcome {
            Outcome::Ok => 0,
            Outcome::Fail => 1,
            Outcome::Info => 2,
        };
        let (observed, value) = match op.observed() {
            None => (0, 0),
            Some(None) => (flag::NIL, 0),
            Some(Some(value)) => (flag::OBSERVED, value.0),
        };
        let completed = if op.completed_ns.is_some() {
            flag::COMPLETED
        } else {
            0
        };
        self.flags
            .push(action | outcome << flag::OUTCOME_SHIFT | completed | observed);
        self.argument.push_signed(argument);
        self.replacement.push_signed(replacement);
        self.observed.push_signed(value);
        self.process.push(op.process.0);
        self.version
            .push_option(op.register.and_then(|it| it.version).map(|version| version.0));
        self.mode.push_option(op.read_mode.map(|mode| u64::from(mode.0)));
        self.node.push_option(op.node.map(|node| u64::from(node.0)));
        self.served_by
            .push_option(op.served_by.map(|node| u64::from(node.0)));
        self.term.push_option(op.term);
        self.error.push_option(op.error.map(u64::from));
    }

    fn pack(&self) -> BTreeMap<&'static str, PackedColumn> {
        [
            ("index", &self.index),
            ("start", &self.start),
            ("length", &self.length),
            ("flags", &self.flags),
            ("lane", &self.lane),
            ("process", &self.process),
            ("key", &self.key),
            ("argument", &self.argument),
            ("replacement", &self.replacement),
            ("observed", &self.observed),
            ("version", &self.version),
            ("mode", &self.mode),
            ("node", &self.node),
            ("servedBy", &self.served_by),
            ("term", &self.term),
            ("error", &self.error),
        ]
        .map(|(name, column)| (name, column.pack()))
        .into()
    }
}

fn fault_bands(report: &RunData<'_>, span: TimeRange) -> Vec<FaultBand> {
    let band = |band: faults::Band| FaultBand {
        id: band.id,
        start: span.micros(band.start_ns),
        injected: span.micros(band.injected_ns),
        stop: band.stop_ns.map(|at| span.micros(at)),
        kind: band.kind,
        variant: band.variant,
        nodes: band.nodes,
    };
    report.bands().into_iter().map(band).collect()
}

/// The nodes with their roles and lanes, followed by the lanes of ops without a recorded node.
fn groups(
    results: &RunResults,
    nodes: Vec<String>,
    roles: Vec<(String, Vec<RoleSpan>)>,
    lanes: &Lanes,
    span: TimeRange,
) -> Vec<Group> {
    let packed = |role: RoleSpan| {
        (
            span.micros(role.start_ns),
            span.micros(role.end_ns),
            role.role,
            role.term,
        )
    };
    // Nodes without a known role come last.
    let spans = roles
        .into_iter()
        .map(|(_, spans)| spans.into_iter().map(packed).collect());
    let spans = spans.chain(std::iter::repeat_with(Vec::new));
    let nodes = nodes.into_iter().chain([String::new()]);
    nodes
        .zip(spans)
        .enumerate()
        .map(|(at, (node, spans))| {
            let (first, lanes) = lanes.below(at);
            Group {
                heading: (results.group_of(&node))
                    .and_then(|it| (it.nodes[0] == node).then(|| it.name.clone())),
                node,
                spans,
                first,
                lanes,
            }
        })
        .filter(|group| group.lanes > 0 || !group.node.is_empty())
        .collect()
}
