//! From the history of a scenario to the cell of each read mode.

use std::collections::BTreeSet;
use std::path::Path;

use splitbrain_checker::consistency::{Consistency, Models};
use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_checker::history::{self, History, Op, ReadModeId};
use splitbrain_checker::staleness::staleness;
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::comparison::{Cell, Example, Isolation, Outcome, Row};
use splitbrain_reports::read_cost::Role;
use splitbrain_reports::results::{ClaimVerdict, Counterexample, NemesisEvent, RunResults, RunVerdict};
use splitbrain_runner::config::registry::Registry;
use splitbrain_systems::{Asked, OfferedMode};

use super::conditions::{Episode, unmet};
use super::definition::Scenario;
use super::isolation;
use super::plan::{Group, Subject};
use super::stalled_clock;
use crate::check::claim_checker::ClaimChecker;
use crate::check::claims::context;
use crate::check::sessions::{clients_moved, is_reportable};
use crate::check::{RunHistory, run_options};
use crate::claims::model_of;
use crate::compare::{example, joint};
use crate::config::plan::Plan;
use crate::failure::Result;
use crate::report::responders;
use crate::time_scale::{Failover, TimeScale};

/// The models to refute, from the most serious anomaly to the least.
const CANDIDATES: [Consistency; 3] = [
    Consistency::Session,
    Consistency::OrderedSequential,
    Consistency::Linearizable,
];

/// What a scenario showed about a read mode.
#[derive(Clone, Debug)]
pub(in crate::compare) struct Observation {
    pub(in crate::compare) cell: Cell,
    /// Every model that held; `None` if the scenario says nothing about the mode's guarantees.
    pub(in crate::compare) held: Option<Vec<Consistency>>,
    /// Whether another run may add something, because the condition of the scenario did not arise in this one.
    pub(in crate::compare) is_missed: bool,
    /// Whether it violates a claim that the run itself did not check, because the scenario breaks its assumption.
    pub(in crate::compare) is_unexcused: bool,
}

impl Observation {
    pub(super) fn not_tested(label: &str, read_mode: &str, reason: &str) -> Self {
        Self {
            cell: Cell::not_tested(label, read_mode, reason),
            held: None,
            is_missed: false,
            is_unexcused: false,
        }
    }
}

/// A finished run of a scenario.
pub(super) struct Finished<'a> {
    pub(super) scenario: Scenario,
    pub(super) label: &'a str,
    pub(super) test: &'a Plan,
    pub(super) results: &'a RunResults,
    pub(super) run: &'a RunHistory<'a>,
    /// The registers of `run`.
    pub(super) history: &'a History,
    /// Whether the driver sends requests to other nodes than the client's own.
    pub(super) is_routed: bool,
    /// Whether it sends all of them to the leader.
    pub(super) connects_to_leader: bool,
    /// Whether the clients are a user's programs, which may contact any node without reporting it.
    pub(super) has_client_programs: bool,
    pub(super) events: &'a [NemesisEvent],
    pub(super) directory: &'a Path,
    /// Its report, relative to the comparison's.
    pub(super) report: &'a str,
}

impl Finished<'_> {
    /// The observation of each read mode.
    ///
    /// # Errors
    /// If the system is unknown.
    pub(super) fn observations(
        &self,
        subject: &Subject<'_>,
        group: &Group,
        registry: &Registry,
    ) -> Result<Vec<Observation>> {
        let ordered = Ordered::new(
            self.history,
            self.test.versions()?,
            self.test.has_exact_versions(),
        );
        let checker = self.run.checker(context(self.test)?);
        let modes = self.test.read_modes.iter().enumerate();
        let observe = |(index, mode): (usize, &crate::config::plan::JudgedMode)| {
            let info = group.iter().find(|info| info.name == mode.name)?;
            let is_assumption_broken = subject.breaks_assumption(self.scenario, info);
            let mut observation =
                self.observe((&ordered, &*checker), index, info, is_assumption_broken, registry);
            self.add_joint_violation(&mut observation.cell, index);
            Some(observation)
        };
        Ok(modes.filter_map(observe).collect())
    }

    /// Marks the cell of a read mode that violates its claim only together with others.
    fn add_joint_violation(&self, cell: &mut Cell, index: usize) {
        let claims = &self.results.claims;
        let Some(claim) = joint::violation(&claims[index], claims) else {
            return;
        };
        cell.outcome = Outcome::Violation;
        cell.refused = false;
        cell.example = joint::counterexample(self.results, &claim.read_mode).map(|ops| Example {
            seed: self.test.seed,
            report: Some(self.report.to_owned()),
            ops,
        });
        cell.refuted = Some(claim.claim);
        cell.anomaly = claim.anomaly;
        cell.reason = claim.reason;
    }

    fn observe(
        &self,
        (ordered, checker): (&Ordered<'_>, &dyn ClaimChecker),
        index: usize,
        info: &OfferedMode,
        is_assumption_broken: bool,
        registry: &Registry,
    ) -> Observation {
        let (claim, id) = (&self.results.claims[index], ReadModeId(index as u8));
        let part = ordered.history.for_read_mode(id);
        let options = run_options(self.test.check_time_limit);
        let models = Models::new(&part, ordered.versions.unwrap_or_default(), &options.limits());
        let is_violated = claim.verdict == ClaimVerdict::Invalid;
        let violated = model_of(&claim.claim).filter(|_| is_violated);
        let refuted = CANDIDATES
            .into_iter()
            .filter(|model| models.holds(*model) == Some(false));
        let refutation = violated.into_iter().chain(refuted).find_map(|model| {
            let outcome = checker.check(model.name(), &[index], &options).ok()?;
            let found = Counterexample {
                read_mode: claim.read_mode.clone(),
                model: model.name().to_owned(),
                ..outcome.counterexample?
            };
            Some((model, outcome.anomaly?, found))
        });
        let (mut cell, inconclusive) = (
            Cell::not_tested(self.label, &claim.read_mode, &claim.reason),
            self.inconclusive(index),
        );
        if inconclusive.is_none() {
            self.add_measurements(&mut cell, &ordered.history, id, info);
        }
        cell.overloaded = self.results.overloaded;
        cell.only_at_leader |= self.connects_to_leader;
        let is_tested = self.is_tested(&cell, id, info);
        if refutation.is_none() && !is_violated {
            if let Some(reason) = inconclusive {
                return Observation {
                    is_missed: self.is_starved() || self.is_partly_triggered(),
                    ..Observation::not_tested(self.label, &claim.read_mode, reason)
                };
            }
            if !is_tested {
                let is_missed = cell.isolations.is_empty();
                let reason = match is_missed {
                    true if !cell.costs.is_empty()
                        && let Some(why) = cell.why_no_round_trips() =>
                    {
                        why
                    }
                    true => unmet(self.scenario, info.trusts_clocks),
                    false => {
                        "all clients stayed at the isolated leader, so no write could make its reads stale"
                    }
                };
                reason.clone_into(&mut cell.reason);
                return Observation {
                    cell,
                    held: None,
                    is_missed,
                    is_unexcused: false,
                };
            }
        }
        let held = Consistency::ALL.into_iter();
        let held: Vec<Consistency> = held.filter(|model| models.holds(*model) == Some(true)).collect();
        let have_moved = clients_moved(&self.run.operations, &[index]);
        let model = held
            .iter()
            .find(|model| is_reportable(**model, &claim.claim, have_moved));
        let unexcused = (is_assumption_broken && info.claim == Consistency::Linearizable.name())
            .then(|| self.unexcused(&part, &claim.read_mode))
            .flatten();
        let is_unexcused = unexcused.is_some();
        cell.outcome = match &refutation {
            _ if is_violated || is_unexcused => Outcome::Violation,
            None => Outcome::Held,
            Some(_) if is_assumption_broken => Outcome::AssumptionBroken,
            Some(_) => Outcome::Allowed,
        };
        cell.model = model.map(|model| model.name().to_owned());
        cell.clients_moved = have_moved;
        cell.refused = cell.outcome == Outcome::Held && self.has_refused(id, info);
        if let Some((model, anomaly, found)) = refutation {
            cell.refuted = Some(model.name().to_owned());
            // Stale reads also cause cycles, whose explanations assume that the reads are linearizable.
            let is_only_stale = !is_violated && model == Consistency::Linearizable;
            let stalest = || {
                let episodes = Vec::from_iter(self.episodes(self.history));
                is_only_stale.then(|| stale_example(&part, &episodes, &claim.read_mode))
            };
            let (anomaly, mut ops) = match unexcused.or_else(|| stalest().flatten()) {
                Some(ops) => (AnomalyClass::StaleRead.name().to_owned(), ops),
                None => (anomaly, found),
            };
            cell.anomaly = Some(anomaly);
            cell.reason.clone_from(&ops.reason);
            ops.answered = responders::in_folder(self.directory, self.history, &ops, registry);
            cell.example = Some(Example {
                seed: self.test.seed,
                report: Some(self.report.to_owned()),
                ops,
            });
        }
        // Whether a deposed leader serves a read before it steps down depends on a race.
        let may_serve =
            cell.refused && matches!(self.scenario, Scenario::IdleLeader | Scenario::PausedLeader);
        let lacks_bytes = cell.overloaded && cell.costs.iter().any(|it| it.bytes.is_none());
        Observation {
            cell,
            held: (!is_assumption_broken || is_violated || is_unexcused).then_some(held),
            is_unexcused,
            // An anomaly replaces neither a measurement nor the evidence of its run.
            is_missed: !is_tested && self.scenario.is_measurement()
                || self.is_starved()
                || may_serve
                || lacks_bytes,
        }
    }

    fn is_starved(&self) -> bool {
        self.results.overloaded && self.results.verdict == RunVerdict::Unknown
    }

    /// Whether only some of its equal episodes met their triggers, which shows that the system can run the scenario.
    fn is_partly_triggered(&self) -> bool {
        let length = self.scenario.faults().len();
        let is_triggered = |it: &Episode<'_>| {
            it.faults.len() == length && it.faults.iter().all(|fault| !fault.missed_trigger)
        };
        let triggered = length * self.episodes(self.history).filter(is_triggered).count();
        self.scenario.needs_failover() && (1..self.results.faults_scheduled).contains(&triggered)
    }

    fn unexcused(&self, part: &History, read_mode: &str) -> Option<Counterexample> {
        let episodes = Vec::from_iter(self.episodes(part));
        stalled_clock::unexplained(part, &episodes, !self.has_client_programs, read_mode)
    }

    /// The episodes, including those that lack a fault because a trigger did not fire.
    fn episodes<'a>(&'a self, history: &'a History) -> impl Iterator<Item = Episode<'a>> {
        let length = self.scenario.faults().len().max(1) as u32;
        let faults = (self.results.faults).chunk_by(move |one, next| one.id / length == next.id / length);
        faults.map(move |faults| Episode {
            history,
            is_routed: self.is_routed,
            events: self.events,
            faults,
        })
    }

    fn add_measurements(&self, cell: &mut Cell, history: &History, mode: ReadModeId, info: &OfferedMode) {
        let costs = self.results.read_costs.iter();
        cell.costs = costs
            .filter(|it| it.read_mode == cell.read_mode)
            .cloned()
            .collect();
        if self.scenario != Scenario::LongPartition {
            return;
        }
        // A driver that routes a mode's reads to the leader leaves nothing to measure at a follower.
        let is_skipped =
            |it: &Episode<'_>| it.led_until(it.partition_ns().start).is_none() && it.is_bypassed(mode);
        let skipped = self.episodes(history).filter(is_skipped).count();
        let only_at_leader = self.connects_to_leader || skipped > 0;
        let observe = |episode: Episode<'_>| {
            let role = match episode.led_until(episode.partition_ns().start) {
                Some(_) => Role::Leader,
                None if info.asked == Asked::Observers => Role::Observer,
                None if self.results.failovers.is_none() => Role::Node,
                None => Role::Follower,
            };
            let has_successor = self.results.failovers > Some(0) && !only_at_leader;
            isolation::observe(&episode, mode, role, has_successor)
        };
        // The node that was not observed might have kept serving.
        let all: Option<Vec<Isolation>> = self
            .episodes(history)
            .filter(|it| !is_skipped(it))
            .map(observe)
            .collect();
        let lacks_failover = self.results.failovers == Some(0)
            && TimeScale::of(self.test).is_ok_and(|it| it.failover == Failover::Expected);
        cell.isolations = all
            .filter(|it| !(lacks_failover && isolation::needs_failover(it)))
            .filter(|it| it.len() + skipped == self.results.faults_scheduled)
            .unwrap_or_default();
        cell.only_at_leader = skipped > 0 && !cell.isolations.is_empty();
    }

    /// Whether the condition of the scenario arose for a read mode.
    fn is_tested(&self, cell: &Cell, mode: ReadModeId, info: &OfferedMode) -> bool {
        match self.scenario {
            Scenario::ReadCost => {
                let needs_leader = self.results.failovers.is_some() && info.asked == Asked::Voters;
                cell.costs
                    .first()
                    .is_some_and(|it| it.role == Role::Leader || !needs_leader)
                    && cell.costs.iter().all(|it| it.round_trips.is_some())
            }
            Scenario::LongPartition => {
                let has_writes = |it: Episode<'_>| it.written_ns(it.partition_ns().start).is_some();
                !cell.isolations.is_empty()
                    && (!cell.only_at_leader || self.episodes(self.history).all(has_writes))
            }
            _ => !self.testing_reads(mode, info).is_empty(),
        }
    }

    /// The reads of a mode that could have shown the weakness that the scenario targets.
    fn testing_reads(&self, mode: ReadModeId, info: &OfferedMode) -> Vec<&Op> {
        let episodes = self.episodes(self.history);
        let complete = episodes.filter(|it| it.faults.len() == self.scenario.faults().len());
        Vec::from_iter(complete.flat_map(|it| it.testing_reads(self.scenario, mode, info.trusts_clocks)))
    }

    /// Whether a mode that may be stale served none of the reads that would have been.
    fn has_refused(&self, mode: ReadModeId, info: &OfferedMode) -> bool {
        // A node that responds only after the partition may have caught up.
        let partitions = Vec::from_iter(self.episodes(self.history).map(|it| it.partition_ns()));
        let is_served = |op: &&Op| {
            op.outcome == history::Outcome::Ok && partitions.iter().any(|it| it.contains(&op.end_ns()))
        };
        info.claim != Consistency::Linearizable.name()
            && !self.scenario.is_measurement()
            && !self.testing_reads(mode, info).iter().any(is_served)
    }

    /// Why the absence of an anomaly in this read mode is no evidence, if that is so.
    fn inconclusive(&self, index: usize) -> Option<&str> {
        let (results, claim) = (self.results, &self.results.claims[index]);
        let lacking = results.evidence.iter().find(|it| it.prevents_pass());

        if results.verdict == RunVerdict::HarnessError {
            Some(&results.reason)
        } else if let Some(condition) = lacking {
            Some(&condition.detail)
        } else if claim.verdict == ClaimVerdict::Unknown {
            Some(&claim.reason)
        } else if self.scenario.needs_failover() && results.failovers == Some(0) {
            Some("no other node took over from the leader")
        } else {
            None
        }
    }
}

/// The stalest read at the target of a fault. Otherwise it is the stalest of all, which the fault may not have caused.
fn stale_example(part: &History, episodes: &[Episode<'_>], read_mode: &str) -> Option<Counterexample> {
    let is_affected = |op: &Op| {
        episodes.iter().any(|it| {
            it.is_at_target(op) && (it.faults[0].start_ns..it.partition_ns().end).contains(&op.invoked_ns)
        })
    };
    let positions = (0..part.ops.len()).filter(|at| is_affected(&part.ops[*at]));
    let affected = BTreeSet::from_iter(positions.map(|at| part.index_of(at).0));
    let all = staleness(part);
    let mut at_targets = all.clone();
    at_targets.reads.retain(|read| affected.contains(&read.op.0));
    example::stalest(part, &at_targets, read_mode).or_else(|| {
        let mut found = example::stalest(part, &all, read_mode)?;
        if !episodes.is_empty() {
            found.reason += "; this read is not known to have reached the target of a fault while it lasted";
        }
        Some(found)
    })
}

/// The cell of a read mode under the random faults, from its `rows` in all cluster sizes: the worst of them.
pub(super) fn of_random_faults<'a>(rows: impl Iterator<Item = &'a Row>) -> Option<Cell> {
    let rank = |row: &&Row| {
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
    let row = rows.max_by_key(rank)?;
    let (outcome, example, anomaly) = match row.verdict {
        ClaimVerdict::Invalid => (Outcome::Violation, &row.counterexample, row.anomaly.as_deref()),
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
    cell.clients_moved = row.clients_moved;
    cell.refuted = example.as_ref().map(|example| example.ops.model.clone());
    cell.anomaly = anomaly.map(str::to_owned);
    cell.example.clone_from(example);
    Some(cell)
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{Action, Key, NodeName, ProcessId, Value, Version};
    use splitbrain_reports::results::FaultRecord;

    use super::*;

    #[test]
    fn a_stale_read_at_the_target_is_preferred_to_a_staler_one_elsewhere() {
        let op = |process: u64, node: u16, value: i64, is_read: bool| Op {
            process: ProcessId(process),
            key: Key(0),
            action: match is_read {
                true => Action::Read,
                false => Action::Write { value: Value(value) },
            },
            outcome: history::Outcome::Ok,
            invoked_ns: 10 * process,
            completed_ns: Some(10 * process + 1),
            observed: is_read.then_some(Some(Value(value))),
            version: Some(Version(value as u64)),
            read_mode: None,
            node: Some(NodeName(node)),
            served_by: None,
            term: None,
            error: None,
        };
        let history = History {
            ops: vec![
                op(1, 2, 1, false),
                op(2, 2, 2, false),
                op(3, 0, 1, true),
                op(4, 1, 1, true),
            ],
            nodes: vec!["n1".into(), "n2".into(), "n3".into()],
            ..History::default()
        };
        let reason = |target: &str| {
            let faults = [FaultRecord {
                nodes: vec![target.into()],
                stop_ns: Some(100),
                ..FaultRecord::default()
            }];
            let episode = Episode {
                history: &history,
                is_routed: false,
                events: &[],
                faults: &faults,
            };
            stale_example(&history, &[episode], "local").unwrap().reason
        };
        let (at_target, elsewhere) = (reason("n1"), reason("n3"));
        assert!(at_target.starts_with("process 3 ") && !at_target.contains("target"));
        assert!(elsewhere.starts_with("process 4 ") && elsewhere.contains("target"));
    }
}
