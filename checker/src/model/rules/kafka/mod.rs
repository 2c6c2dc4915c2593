//! Logs that clients send messages to and poll, like Kafka's partitions. The rules are those of Jepsen's Kafka workload:
//!
//! - No poll returns a message that was never sent, or whose send failed.
//! - An offset holds one message, and a message that was sent once has one offset.
//! - Later sends have greater offsets. No consumer rewinds or skips a message, unless its assignment changes.
//! - Every acknowledged message is polled.
//! - Transactions are atomic, and do not poll one another's messages in a cycle.
//!
//! A message that no poll returned is certainly lost if a consumer skipped it, or if a later one was polled and no poll with an
//! unknown result can have consumed it. Otherwise it may still arrive, and the verdict is unknown.

mod consumers;
mod final_polls;
mod log;
mod missing;
mod steps;
mod transactions;

use super::{Findings, RuleReport, Stop, Whole};
use crate::call::Call;
use crate::model::lower::BadCall;
use log::Logs;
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

/// The memory of a call's steps, without the messages that it polled.
const BYTES_PER_CALL: usize = 128;

pub(in crate::model) fn check(whole: &Whole<'_>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(&FIGURES, &KINDS);
    let mut all = Vec::with_capacity(whole.calls.calls.len());
    for (at, call) in (0..).zip(&whole.calls.calls) {
        whole.budget.spend(all.len() * BYTES_PER_CALL)?;
        all.push(steps(call).map_err(|why| BadCall::of(at, call, why))?);
    }
    let dependencies = Dependencies::new(whole, &all)?;
    dependencies.find_cycles(whole, &mut findings)?;
    let mut logs = Logs::sent(whole, &all, &dependencies, &mut findings)?;
    drop(dependencies);
    logs.poll(whole, &all, &mut findings)?;
    logs.place(whole, &mut findings)?;
    transactions::find_reordered_sends(whole, &all, &logs, &mut findings)?;
    let scans = consumers::follow(whole, &all, &mut logs, &mut findings)?;
    missing::find(whole, &all, &logs, &scans, &mut findings)?;
    final_polls::check(whole, &all, &mut logs, &mut findings);
    if all.iter().any(|steps| steps.len() > 1) {
        findings.warn("cycles with write-write dependencies (G0) were not checked, because Kafka interleaves the sends of transactions");
    }
    Ok(findings.report(logs.count()))
}

/// Whether a call is an operation on logs.
pub(in crate::model) fn is_on_logs(call: &Call) -> bool {
    matches!(&*call.f, "send" | "poll" | "txn") && steps(call).is_ok_and(|steps| !steps.is_empty())
}

/// "process 1's poll".
fn who(call: &Call) -> String {
    format!("process {}'s {}", call.process, call.f)
}
