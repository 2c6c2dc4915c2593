//! Runs of workloads whose ops are none of registers: what their history tells, and whether it keeps the claims.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::{self, Content, Format, Imported};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{
    Action, History, Key, NodeName, Op, Outcome, ProcessId, ReadError, ReadModeId,
};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::{
    Claim, ClaimVerdict, Counterexample, CounterexampleOp, LatencyMs, StalenessFigures,
};

use super::abbreviate::shortened;
use super::results::{Judgement, latency_ms};
use super::{JudgeOptions, JudgedCalls, isolation, judge_calls};
use crate::config::defaults::OK_OPS_MIN;
use crate::config::test_file::{JudgedMode, Test};
use crate::failure::Result;
use crate::load::Latencies;
use crate::output;
use crate::store::compaction;
use crate::workload::Ops;
use crate::workload::ops::{EVENTUAL, Effect};

/// The history of such a run, also of one that was made smaller.
pub fn read(history: &Path) -> std::result::Result<Imported, ReadError> {
    match compaction::compressed(history) {
        Some((packed, name)) => codec::read_from(packed, Some(Format::ElleJson), &name),
        None => codec::read_file(history, Some(Format::ElleJson)),
    }
}

/// What such a history tells.
pub struct Told<'a> {
    read: &'a Imported,
    /// The same ops in the same order, as far as they are like those of registers: who asked whom, when, and how it ended.
    pub history: History,
    /// Each op in words.
    pub texts: Vec<String>,
    /// Whether no fault bent the clocks of the nodes.
    has_right_clocks: bool,
    /// Whether nothing comes after it.
    is_whole: bool,
}

/// By which read mode somebody asked, and at which node, as far as that is known.
pub type Place = (Option<ReadModeId>, Option<NodeName>);

impl<'a> Told<'a> {
    /// What was `read` of a run of this test.
    pub fn new(read: &'a Imported, test: &Test, ops: &Ops) -> Self {
        let places: Vec<Place> = calls(read).iter().map(|call| place(call, test)).collect();
        Self {
            has_right_clocks: !test.schedule.kinds().into_iter().any(FaultKind::strikes_clocks),
            ..Self::of(read, ops, without_ops(test), &places)
        }
    }

    /// What was `read` of a run that goes on: to be judged, and not to be told.
    pub fn so_far(read: &'a Imported, test: &Test, ops: &Ops) -> Self {
        Self {
            is_whole: false,
            ..Self::new(read, test, ops)
        }
    }

    /// What was `read` of a run whose ops were asked for at these places, in their order; `without_ops` is its history but for them.
    pub fn of(read: &'a Imported, ops: &Ops, without_ops: History, places: &[Place]) -> Self {
        let calls = calls(read);
        let all = calls.iter().zip(places);
        Self {
            history: History {
                ops: all.map(|(call, place)| as_op(call, *place, ops)).collect(),
                ..without_ops
            },
            texts: calls
                .iter()
                .map(|call| shortened(call, &[]).unwrap_or_else(|| call.to_string()))
                .collect(),
            read,
            has_right_clocks: true,
            is_whole: true,
        }
    }

    /// What was lost of the file, a sentence each.
    pub fn warnings(&self) -> impl Iterator<Item = String> + '_ {
        self.read.warnings.iter().map(ToString::to_string)
    }

    /// What most ops without an answer said of it, as the end of a sentence.
    fn usual_trouble(&self) -> String {
        let mut counts: BTreeMap<(&str, &Datum), u64> = BTreeMap::new();
        for call in calls(self.read) {
            if let Some(error) = &call.error {
                *counts.entry((&call.f, error)).or_default() += 1;
            }
        }
        let most = counts.into_iter().max_by_key(|(_, count)| *count);
        most.map_or_else(String::new, |((f, error), count)| {
            format!("; {} of `{f}` ended with {error}", output::plural(count, "op"))
        })
    }

    /// All ops with an effect, and those that only read by these modes; each with its place in the whole.
    fn part(&self, ops: &Ops, modes: &[usize]) -> (Calls, Vec<u32>) {
        let is_in = |(call, op): &(&Call, &Op)| {
            let mode = op.read_mode.map(|mode| usize::from(mode.0));
            (ops.effect)(call) != Effect::Reads || mode.is_some_and(|mode| modes.contains(&mode))
        };
        let all = calls(self.read).iter().zip(&self.history.ops);
        let kept = (0..).zip(all).filter(|(_, both)| is_in(both));
        let (places, mut calls): (_, Vec<Call>) = kept.map(|(at, (call, _))| (at, call.clone())).unzip();
        if !self.has_right_clocks {
            // How long a lease lasts is not known then.
            let leases = calls.iter_mut().filter(|call| &*call.f == "acquire");
            leases.for_each(|call| call.argument = Datum::Nil);
        }
        let part = Calls {
            calls,
            has_times: true,
            initial: ops.initial.map(Datum::Int),
            ..Calls::default()
        };
        (part, places)
    }

    /// Whether the reads of these modes keep a claim.
    ///
    /// # Errors
    /// If the history, which `file` names, holds ops that the workload does not have.
    pub fn judge(
        &self,
        ops: &Ops,
        file: &Path,
        claim: &str,
        modes: &[usize],
        limits: &JudgeOptions,
    ) -> Result<JudgedCalls> {
        let (calls, places) = self.part(ops, modes);
        let by = |claim: &str| judge_calls(self.read, &calls, file, ops.model, claim, limits);
        // What is lost for good is found at once, while the search for an order may be long.
        let is_searched =
            claim == Consistency::Linearizable.name() && ops.model.is_eventual() && self.is_whole;
        let lost = if is_searched { Some(by(EVENTUAL)?) } else { None };
        let mut judged = match lost.filter(|found| found.verdict == ClaimVerdict::Invalid) {
            Some(lost) => lost,
            None => by(claim)?,
        };
        if let Some(found) = &mut judged.counterexample {
            let call = |op: &CounterexampleOp| &calls.calls[op.index as usize];
            let changes = found
                .ops
                .iter()
                .map(call)
                .filter(|call| (ops.effect)(call) == Effect::Writes);
            let changes: Vec<&Call> = changes.collect();
            for op in &mut found.ops {
                op.text = shortened(call(op), &changes).unwrap_or_else(|| op.text.clone());
                op.index = u64::from(places[op.index as usize]);
            }
        }
        Ok(judged)
    }

    /// The strongest isolation levels that the transactions of these modes kept, as far as that is known.
    fn levels_held(&self, ops: &Ops, modes: &[usize], limits: &JudgeOptions) -> Option<String> {
        isolation::strongest_held(&self.part(ops, modes).0, ops.model, limits)
    }
}

/// What a history tells of a run in which nobody asked for anything.
pub fn without_ops(test: &Test) -> History {
    History {
        nodes: test.all_nodes(),
        read_modes: test.read_mode_names(),
        ..History::default()
    }
}

fn calls(read: &Imported) -> &[Call] {
    match &read.content {
        Content::Calls(calls) => &calls.calls,
        // A run that recorded no op at all.
        Content::Native(_) => &[],
    }
}

/// Where a call of a run was asked for. The client of a thread has one read mode for ever, and one node unless clients move on.
fn place(call: &Call, test: &Test) -> Place {
    let place = test.threads.get(process(call) as usize % test.concurrency.max(1));
    let node = place.filter(|_| test.move_every.is_none());
    let node = node.and_then(|place| test.nodes.iter().position(|node| *node == place.node));
    let mode = place.and_then(|place| {
        test.read_modes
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
fn as_op(call: &Call, (read_mode, node): Place, ops: &Ops) -> Op {
    let action = (ops.effect)(call).as_action();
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
        error: None,
    }
}

/// Judges the read modes of `test`, all of them within these limits. Those that claim the same are judged together first: what holds for the ops of all holds for
/// any of them that keep the updates. Only where it does not, each is judged on its own.
///
/// # Errors
/// If the history holds ops that the workload does not have.
pub fn judge(
    test: &Test,
    ops: &Ops,
    told: &Told<'_>,
    file: &Path,
    latencies: &Latencies,
    limits: &JudgeOptions,
) -> Result<Judgement> {
    let started = Instant::now();
    let judge = Judge {
        test,
        ops,
        told,
        file,
    };
    let mut judgement = Judgement {
        claims: Vec::new(),
        judged_together: 0,
        counterexample: None,
        stale_reads: Vec::new(),
        check_time: Duration::ZERO,
    };
    let mut groups: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (at, mode) in test.read_modes.iter().enumerate() {
        groups.entry(&mode.claim).or_default().push(at);
    }
    let mut claims = BTreeMap::new();
    let mut left = groups.len() as u32;
    for (claim, modes) in groups {
        let limits = limits.for_part(left);
        left -= 1;
        let whole = judge.part(claim, &modes, &limits.for_part(2))?;
        let is_kept = whole.verdict == ClaimVerdict::Valid;
        if is_kept || modes.len() == 1 {
            claims.extend(
                modes
                    .iter()
                    .map(|at| (*at, judge.claim(&[*at], whole.clone(), &limits))),
            );
            continue;
        }
        for (left, at) in (1..=modes.len() as u32).rev().zip(&modes) {
            let limits = limits.for_part(left);
            let alone = judge.part(claim, &[*at], &limits)?;
            claims.insert(*at, judge.claim(&[*at], alone, &limits));
        }
        let with = |verdict| modes.iter().filter(|at| claims[*at].0.verdict == verdict).count();
        let is_broken = whole.verdict == ClaimVerdict::Invalid;
        if with(ClaimVerdict::Valid) == modes.len() || is_broken && with(ClaimVerdict::Invalid) == 0 {
            // None is to blame alone, so this is a claim of its own, after all others.
            claims.insert(
                test.read_modes.len() + modes[0],
                judge.claim(&modes, whole, &limits),
            );
        }
    }
    for (at, (mut claim, counterexample)) in claims {
        if at < test.read_modes.len() {
            claim.read_latency_ms = latency_ms(latencies.reads(at));
        }
        judgement.claims.push(claim);
        judgement.counterexample = judgement.counterexample.or(counterexample);
    }
    judgement.check_time = started.elapsed();
    Ok(judgement)
}

/// That there is nothing to judge.
pub fn unjudged(test: &Test) -> Judgement {
    let claim = |mode: &JudgedMode| Claim {
        system: test.system.clone(),
        read_mode: mode.name.clone(),
        claim: mode.claim.clone(),
        claim_overridden: mode.claim_overridden,
        promise: mode.promise.clone(),
        verdict: ClaimVerdict::Unknown,
        reason: "there are no ops to check".to_owned(),
        anomaly: None,
        shape: None,
        shown_by: Vec::new(),
        strongest_model: None,
        staleness: StalenessFigures::default(),
        read_latency_ms: LatencyMs::default(),
    };
    Judgement {
        claims: test.read_modes.iter().map(claim).collect(),
        judged_together: 0,
        counterexample: None,
        stale_reads: Vec::new(),
        check_time: Duration::ZERO,
    }
}

struct Judge<'a> {
    test: &'a Test,
    ops: &'a Ops,
    told: &'a Told<'a>,
    file: &'a Path,
}

impl Judge<'_> {
    /// Whether the reads of these modes keep a claim.
    fn part(&self, claim: &str, modes: &[usize], limits: &JudgeOptions) -> Result<JudgedCalls> {
        self.told.judge(self.ops, self.file, claim, modes, limits)
    }

    /// The claim of these read modes, with its counterexample.
    fn claim(
        &self,
        modes: &[usize],
        judged: JudgedCalls,
        limits: &JudgeOptions,
    ) -> (Claim, Option<Counterexample>) {
        let of = |at: &usize| &self.test.read_modes[*at];
        let names: Vec<&str> = modes.iter().map(|at| of(at).name.as_str()).collect();
        let JudgedMode {
            claim,
            claim_overridden,
            promise,
            ..
        } = of(&modes[0]);
        let is_read = |op: &&Op| {
            let mode = op.read_mode.map(|mode| usize::from(mode.0));
            op.outcome == Outcome::Ok
                && op.action == Action::Read
                && mode.is_some_and(|mode| modes.contains(&mode))
        };
        let reads = self.told.history.ops.iter().filter(is_read).count() as u64;
        let is_enough = reads >= OK_OPS_MIN;
        let (verdict, reason) = match judged.verdict {
            ClaimVerdict::Valid if !is_enough => (
                ClaimVerdict::Unknown,
                format!(
                    "too few informative ops to check: {reads}{}",
                    self.told.usual_trouble()
                ),
            ),
            ClaimVerdict::Unknown => {
                let advice = "; lower --rate so that there is less to check";
                (ClaimVerdict::Unknown, judged.reason + advice)
            }
            verdict if modes.len() > 1 => (verdict, format!("together: {}", judged.reason)),
            verdict => (verdict, judged.reason),
        };
        let counterexample = judged.counterexample.map(|found| Counterexample {
            read_mode: names.join(" + "),
            model: claim.clone(),
            ..found
        });
        let claim = Claim {
            system: self.test.system.clone(),
            read_mode: names.join(" + "),
            claim: claim.clone(),
            claim_overridden: *claim_overridden,
            promise: match modes.len() {
                1 => promise.clone(),
                _ => "these read modes expose the same objects".to_owned(),
            },
            verdict,
            reason,
            anomaly: (verdict == ClaimVerdict::Invalid).then(|| {
                let kind = judged.kind.unwrap_or("wrong");
                format!("{kind}-{}", self.ops.model)
            }),
            shape: None,
            shown_by: counterexample
                .as_ref()
                .map_or_else(Vec::new, |found| found.ops.clone()),
            strongest_model: match verdict {
                ClaimVerdict::Valid => Some(claim.clone()),
                ClaimVerdict::Invalid if self.told.is_whole => self.told.levels_held(self.ops, modes, limits),
                ClaimVerdict::Invalid | ClaimVerdict::Unknown => None,
            },
            staleness: StalenessFigures::default(),
            read_latency_ms: LatencyMs::default(),
        };
        (claim, counterexample)
    }
}

/// What `check` says of a run that it judges again: the verdict on the first claim that did not hold, or on all.
pub fn in_short(judgement: &Judgement, ops: usize) -> (ClaimVerdict, String) {
    let with = |verdict| judgement.claims.iter().find(|claim| claim.verdict == verdict);
    match with(ClaimVerdict::Invalid).or_else(|| with(ClaimVerdict::Unknown)) {
        Some(claim) => (claim.verdict, format!("{}: {}", claim.read_mode, claim.reason)),
        None => {
            let modes: Vec<&str> = judgement
                .claims
                .iter()
                .map(|claim| claim.read_mode.as_str())
                .collect();
            let ops = output::plural(ops as u64, "op");
            (
                ClaimVerdict::Valid,
                format!("held over {ops}, for reads by {}", modes.join(", ")),
            )
        }
    }
}
