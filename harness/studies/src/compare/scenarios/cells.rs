//! From the history of a scenario to the cell of each read mode.

use std::path::Path;

use splitbrain_checker::consistency::{Consistency, Models};
use splitbrain_checker::history::{Action, History, Op, Outcome as OpOutcome, ReadModeId};
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::comparison::{Cell, Example, Outcome, Row, RowDetails};
use splitbrain_reports::results::{ClaimVerdict, FaultRecord, RunResults, RunVerdict};

use super::definition::Scenario;
use super::plan::{Group, breaks_assumption};
use crate::check::anomaly_names::Naming;
use crate::check::results;
use crate::check::sessions::{clients_moved, is_reportable};
use crate::claims::model_of;
use crate::failure::Result;
use crate::report::responders;
use crate::test_file::Test;

/// The models to refute, from the most serious anomaly to the least.
const CANDIDATES: [Consistency; 3] = [
    Consistency::Session,
    Consistency::OrderedSequential,
    Consistency::Linearizable,
];
const NOT_REACHED: &str = "no read reached the faulty node after another node had acknowledged a write";

/// What a scenario showed about a read mode.
#[derive(Clone, Debug)]
pub(in crate::compare) struct Observation {
    pub(in crate::compare) cell: Cell,
    /// Every model that held; `None` if the scenario says nothing about the mode's guarantees.
    pub(in crate::compare) held: Option<Vec<Consistency>>,
}

impl Observation {
    pub(super) fn not_tested(label: &str, read_mode: &str, reason: &str) -> Self {
        Self {
            cell: Cell::not_tested(label, read_mode, reason),
            held: None,
        }
    }
}

/// A finished run of a scenario.
pub(super) struct Finished<'a> {
    pub(super) scenario: Scenario,
    pub(super) label: &'a str,
    pub(super) test: &'a Test,
    pub(super) results: &'a RunResults,
    pub(super) history: &'a History,
    /// Whether the driver sends requests to other nodes than the client's own.
    pub(super) is_routed: bool,
    pub(super) directory: &'a Path,
    /// Its report, relative to the comparison's.
    pub(super) report: &'a str,
}

impl Finished<'_> {
    /// The observation of each read mode.
    ///
    /// # Errors
    /// If the system is unknown.
    pub(super) fn observations(&self, group: &Group) -> Result<Vec<Observation>> {
        let ordered = Ordered::new(
            self.history,
            self.test.versions()?,
            self.test.has_exact_versions(),
        );
        let modes = self.test.read_modes.iter().enumerate();
        let observe = |(index, mode): (usize, &crate::test_file::JudgedMode)| {
            let mut infos = group.iter().filter(|info| info.name == mode.name);
            let is_assumption_broken = infos.any(|info| breaks_assumption(self.scenario, info));
            self.observe(&ordered, index, is_assumption_broken)
        };
        Ok(modes.map(observe).collect())
    }

    fn observe(&self, ordered: &Ordered<'_>, index: usize, is_assumption_broken: bool) -> Observation {
        let (claim, id) = (&self.results.claims[index], ReadModeId(index as u8));
        let part = ordered.history.for_read_mode(id);
        let options = Options {
            time_limit: Some(self.test.check_time_limit.0),
            ..Options::default()
        };
        let models = Models::new(&part, ordered.versions.unwrap_or_default(), &options);
        let naming = Naming::new(&ordered.history, ordered.versions, &self.test.read_modes);
        let is_violated = claim.verdict == ClaimVerdict::Invalid;
        let violated = model_of(&claim.claim).filter(|_| is_violated);
        let refutation = violated.into_iter().chain(CANDIDATES).find_map(|model| {
            let found = naming.name(models.check(model)).counterexample()?.clone();
            Some((model, found))
        });
        let untested = self
            .inconclusive(index)
            .filter(|_| refutation.is_none() && !is_violated);
        if let Some(reason) = untested {
            return Observation::not_tested(self.label, &claim.read_mode, reason);
        }
        let held = Consistency::ALL.into_iter();
        let held: Vec<Consistency> = held.filter(|model| models.holds(*model) == Some(true)).collect();
        let have_moved = clients_moved(&part, &[index]);
        let model = held
            .iter()
            .find(|model| is_reportable(**model, &claim.claim, have_moved));
        let mut cell = Cell::not_tested(self.label, &claim.read_mode, &claim.reason);
        cell.outcome = match &refutation {
            _ if is_violated => Outcome::Violation,
            None => Outcome::Held,
            Some(_) if is_assumption_broken => Outcome::AssumptionBroken,
            Some(_) => Outcome::Allowed,
        };
        cell.model = model.map(|model| model.name().to_owned());
        cell.clients_moved = have_moved;
        if let Some((model, found)) = refutation {
            cell.refuted = Some(model.name().to_owned());
            cell.anomaly = Some(found.class.name().to_owned());
            cell.reason.clone_from(&found.reason);
            let mut ops = results::counterexample(&found, &claim.read_mode, model);
            ops.answered = responders::in_folder(self.directory, self.history, &ops);
            cell.example = Some(Example {
                seed: self.test.seed,
                report: Some(self.report.to_owned()),
                ops,
            });
        }
        Observation {
            cell,
            held: (!is_assumption_broken).then_some(held),
        }
    }

    /// Why the absence of an anomaly in this read mode is no evidence, if that is so.
    fn inconclusive(&self, index: usize) -> Option<&str> {
        let (results, claim) = (self.results, &self.results.claims[index]);
        let unmet = results.evidence.iter().find(|it| it.prevents_pass());
        let is_reached = |fault| {
            is_reached(
                self.scenario,
                self.history,
                self.is_routed,
                fault,
                ReadModeId(index as u8),
            )
        };
        if results.verdict == RunVerdict::HarnessError {
            Some(&results.reason)
        } else if let Some(condition) = unmet {
            Some(&condition.detail)
        } else if claim.verdict == ClaimVerdict::Unknown {
            Some(&claim.reason)
        } else if self.scenario.needs_failover() && results.failovers == Some(0) {
            Some("no other node took over from the leader")
        } else {
            (!results.faults.iter().any(is_reached)).then_some(NOT_REACHED)
        }
    }
}

/// Whether a read of this mode could have been stale because of the fault: it was sent to the fault's target after another node had
/// acknowledged a write that the target cannot have seen.
fn is_reached(
    scenario: Scenario,
    history: &History,
    is_routed: bool,
    fault: &FaultRecord,
    mode: ReadModeId,
) -> bool {
    let active = fault.in_force_ns();
    let is_at_target = |op: &Op| {
        let node = op.served_by.filter(|_| is_routed).or(op.node);
        let node = node.and_then(|node| history.nodes.get(usize::from(node.0)));
        node.is_some_and(|node| fault.nodes.contains(node))
    };
    let is_unseen_write = |op: &&Op| {
        op.action != Action::Read
            && op.outcome == OpOutcome::Ok
            && !is_at_target(op)
            && op.invoked_ns >= active.start
    };
    let written_ns = history.ops.iter().filter(is_unseen_write).map(Op::end_ns).min();
    let Some(written_ns) = written_ns.filter(|ns| active.contains(ns)) else {
        return false;
    };
    let mut reads = (history.ops.iter()).filter(|op| op.action == Action::Read && op.read_mode == Some(mode));
    reads.any(|op| {
        let is_in_window = match scenario.stops_node() {
            true => op.end_ns() >= active.end,
            false => op.invoked_ns < active.end,
        };
        is_at_target(op) && op.invoked_ns > written_ns && is_in_window
    })
}

/// The cell of a read mode under the random faults, from its `rows` in all cluster sizes: the worst of them.
pub(super) fn of_random_faults<'a>(rows: impl Iterator<Item = &'a (Row, RowDetails)>) -> Option<Cell> {
    let rank = |(row, _): &&(Row, RowDetails)| {
        let model = row
            .strongest_model
            .as_ref()
            .and_then(|name| name.parse::<Consistency>().ok());
        let is_violated = row.verdict == ClaimVerdict::Invalid;
        (
            is_violated,
            row.staleness.stale_reads > 0,
            row.verdict == ClaimVerdict::Unknown,
            model,
        )
    };
    let (row, details) = rows.max_by_key(rank)?;
    let (outcome, example, anomaly) = match row.verdict {
        ClaimVerdict::Invalid => (
            Outcome::Violation,
            &row.counterexample,
            details.anomaly.as_deref(),
        ),
        _ if row.stale_example.is_some() => (Outcome::Allowed, &row.stale_example, Some("stale-read")),
        ClaimVerdict::Valid => (Outcome::Held, &None, None),
        ClaimVerdict::Unknown => (Outcome::NotTested, &None, None),
    };
    let reason = example
        .as_ref()
        .map_or(&row.reason, |example| &example.ops.reason);
    let mut cell = Cell::not_tested(&row.contestant, &row.read_mode, reason);
    cell.outcome = outcome;
    cell.model.clone_from(&row.strongest_model);
    cell.clients_moved = details.clients_moved;
    cell.refuted = example.as_ref().map(|example| example.ops.model.clone());
    cell.anomaly = anomaly.map(str::to_owned);
    cell.example.clone_from(example);
    Some(cell)
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{Key, NodeName, ProcessId, Value};

    use super::*;

    /// Whether a fault at n1 from 100 to 200 is reached by a write at n2 and a read at `node`, each with its interval.
    fn reached(scenario: Scenario, write: (u64, u64), node: u16, read: (u64, u64)) -> bool {
        let op = |action, node, (invoked_ns, completed_ns)| Op {
            process: ProcessId(0),
            key: Key(0),
            action,
            outcome: OpOutcome::Ok,
            invoked_ns,
            completed_ns: Some(completed_ns),
            observed: None,
            version: None,
            read_mode: Some(ReadModeId(0)),
            node: Some(NodeName(node)),
            served_by: None,
            term: None,
            error: None,
        };
        let history = History {
            ops: vec![
                op(Action::Write { value: Value(1) }, 1, write),
                op(Action::Read, node, read),
            ],
            nodes: vec!["n1".into(), "n2".into()],
            ..History::default()
        };
        let fault = FaultRecord {
            nodes: vec!["n1".into()],
            start_ns: 100,
            stop_ns: Some(200),
            ..FaultRecord::default()
        };
        let mut routed = history.clone();
        routed.ops[0].served_by = Some(NodeName(0));
        assert!(
            !is_reached(scenario, &routed, true, &fault, ReadModeId(0)),
            "the faulty node took the write"
        );
        is_reached(scenario, &history, false, &fault, ReadModeId(0))
    }

    #[test]
    fn a_read_tests_an_isolated_node_only_between_a_new_write_and_the_heal() {
        let reached = |write, node, read| reached(Scenario::IdleLeader, write, node, read);
        assert!(reached((110, 120), 0, (130, 140)));
        assert!(!reached((90, 120), 0, (130, 140)), "the node may have the write");
        assert!(!reached((110, 135), 0, (130, 140)), "the read is concurrent");
        assert!(!reached((110, 120), 1, (130, 140)), "another node");
        assert!(!reached((110, 120), 0, (210, 220)), "after the heal");
    }

    #[test]
    fn a_read_tests_a_stopped_node_only_if_the_node_could_respond() {
        let reached = |write, read| reached(Scenario::PausedLeader, write, 0, read);
        assert!(reached((110, 120), (130, 205)));
        assert!(!reached((110, 120), (130, 190)), "it timed out during the pause");
        assert!(
            !reached((205, 210), (220, 230)),
            "nothing was written during the pause"
        );
    }
}
