//! Logs that clients send messages to and poll, like Kafka's partitions. The rules are those of Jepsen's Kafka workload:
//!
//! - No poll returns a message that was never sent, or whose send failed.
//! - An offset holds one message, and a message that was sent once has one offset.
//! - Later sends have greater offsets. No consumer rewinds or skips a message while a log remains assigned to it.
//! - Every acknowledged message is polled.
//! - Transactions are atomic, and do not poll one another's messages in a cycle.
//!
//! A message that no poll returned is certainly lost if a consumer skipped it, or if a later one was polled and no poll with an
//! unknown result can have consumed it. Otherwise it may still arrive, and the verdict is unknown.

mod consumers;
mod final_polls;
mod log;
mod missing;
mod real_time;
mod sends;
mod steps;
mod transactions;

use super::{Findings, RuleInput, RuleReport, Source, Stop};
use crate::call::Call;
use crate::history::Outcome;
use crate::model::lower::BadCall;
use consumers::Consumers;
use final_polls::FinalPolls;
use log::Logs;
use missing::Missing;
use real_time::RealTime;
use sends::Sends;
use steps::{Step, steps};
use transactions::Dependencies;

const FIGURES: [&str; 4] = ["acknowledged", "polled", "recovered", "unseen"];
const KINDS: [&str; 10] = [
    "lost",
    "torn",
    "aborted",
    "unexpected",
    "inconsistent-offset",
    "duplicated",
    "reordered",
    "skipped",
    "uncommitted",
    "G1c",
];

/// What the later passes must know about the whole history.
#[derive(Default)]
struct Summary {
    has_subscriptions: bool,
    has_transactions: bool,
    has_acknowledgements: bool,
    /// Whether some call both sends and polls.
    has_mixed_calls: bool,
    /// The end of the last send that did not fail, or its start if it has none.
    last_send_ns: Option<u64>,
}

impl Summary {
    fn note(&mut self, call: &Call, steps: &[Step<'_>]) {
        let sends = steps
            .iter()
            .filter(|step| matches!(step, Step::Send { .. }))
            .count();
        self.has_subscriptions |= &*call.f == "subscribe";
        self.has_acknowledgements |= sends > 0 && call.outcome == Outcome::Ok;
        self.has_transactions |= steps.len() > 1;
        self.has_mixed_calls |= (1..steps.len()).contains(&sends);
        if sends > 0 && call.outcome != Outcome::Fail {
            self.last_send_ns = self.last_send_ns.max(call.end_ns().or(Some(call.invoked_ns)));
        }
    }
}

/// Makes three passes: over the sends, over the polled messages, and over what each consumer skipped.
pub(in crate::model) fn check(input: &RuleInput<'_, impl Source>) -> Result<RuleReport, Stop> {
    let (calls, mut findings) = (input.calls, Findings::new(&FIGURES, &KINDS));
    let (mut logs, mut sends, mut summary) = (Logs::default(), Sends::default(), Summary::default());
    pass(input, |at, call, steps| {
        summary.note(call, steps);
        sends.note(calls, (at, call), steps, &mut logs, &mut findings);
        logs.bytes()
    })?;
    let mut dependencies = Dependencies::new(summary.has_mixed_calls);
    pass(input, |at, call, steps| {
        dependencies.note_call(at, call);
        logs.poll(calls, (at, call), steps, &mut dependencies, &mut findings);
        logs.bytes() + dependencies.bytes()
    })?;
    dependencies.find_cycles(input, &mut findings)?;
    sends.finish(calls, &dependencies, &mut logs, &mut findings);
    logs.sort(calls, &mut findings);
    let mut consumers = Consumers::new(&logs, summary.has_subscriptions);
    let (mut missing, mut final_polls) = (Missing::default(), FinalPolls::default());
    let mut real_time = RealTime::default();
    pass(input, |at, call, steps| {
        let has_committed = dependencies.proof_of_commit(at).is_some();
        real_time.check(
            calls,
            (at, call),
            (steps, has_committed),
            &mut logs,
            &mut findings,
        );
        transactions::find_reordered_sends((at, call), steps, &logs, &mut findings);
        consumers.follow(input.marks, (at, call), steps, &mut logs, &mut findings);
        missing.note((at, call), steps, &logs, &dependencies);
        if Some(call.invoked_ns) > summary.last_send_ns {
            final_polls.note(input.marks, call, steps);
        }
        logs.bytes()
    })?;
    missing.report(calls, &logs, &consumers, &mut findings);
    final_polls.report(&mut logs, &mut findings);
    if summary.has_transactions {
        findings.warn("cycles with write-write dependencies (G0) were not checked, because Kafka interleaves the sends of transactions");
    }
    if !summary.has_acknowledgements {
        findings.inconclusive(|| "no send was acknowledged, so no message had to be delivered".to_owned());
    }
    Ok(findings.report(logs.count()))
}

/// Visits each call with its steps. `visit` returns the memory in use.
fn pass(
    input: &RuleInput<'_, impl Source>,
    mut visit: impl FnMut(u32, &Call, &[Step<'_>]) -> usize,
) -> Result<(), Stop> {
    input.calls.each(|at, call| {
        let steps = steps(call).map_err(|why| BadCall::of(at, call, why))?;
        let bytes = visit(at, call, &steps);
        Ok(input
            .budget
            .spend_steps(1 + steps.iter().map(Step::messages).sum::<usize>(), bytes)?)
    })
}

/// Whether a call is an operation on logs.
pub(in crate::model) fn is_on_logs(call: &Call) -> bool {
    matches!(&*call.f, "send" | "poll" | "txn") && steps(call).is_ok_and(|steps| !steps.is_empty())
}

/// "process 1's poll".
fn who(call: &Call) -> String {
    format!("process {}'s {}", call.process, call.f)
}
