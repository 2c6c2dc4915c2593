//! The polls that read a log again from its beginning, after the last send. They show a tail that was lost after it had been polled.

use rustc_hash::FxHashMap;

use super::log::Logs;
use super::steps::name;
use super::{Step, Whole};
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::rules::Findings;

/// Doubts a history whose final polls did not return a message that earlier polls did. An empty poll does not prove that a log ends.
pub(super) fn check(whole: &Whole<'_>, all: &[Vec<Step<'_>>], logs: &mut Logs<'_>, findings: &mut Findings) {
    let mut starts_ns: FxHashMap<u32, u64> = FxHashMap::default();
    for assign in finished_rewinds(whole, all, findings) {
        for log in assign.argument.elements().unwrap_or_default() {
            let start_ns = starts_ns.entry(logs.number(&name(log))).or_insert(u64::MAX);
            *start_ns = assign.invoked_ns.min(*start_ns);
        }
    }
    for message in logs
        .messages
        .iter()
        .filter(|message| message.acknowledged.is_some())
    {
        let times = message.last_polled_ns.zip(starts_ns.get(&message.log));
        if times.is_some_and(|(polled_ns, start_ns)| polled_ns < *start_ns) {
            findings.count("unseen", 1);
            findings.doubt(|| {
                format!(
                    "the final polls did not return the acknowledged {}, which an earlier poll did, so the end of a log may be lost",
                    logs.describe(message)
                )
            });
        }
    }
}

/// The seeks to the beginning, after the last send, whose consumer then polled until it received nothing.
fn finished_rewinds<'a>(whole: &Whole<'a>, all: &[Vec<Step<'_>>], findings: &mut Findings) -> Vec<&'a Call> {
    let calls = || whole.calls.calls.iter().zip(all);
    let sends = calls().filter(|(call, steps)| {
        call.outcome != Outcome::Fail && steps.iter().any(|step| matches!(step, Step::Send { .. }))
    });
    let last_send_ns = sends
        .map(|(call, _)| call.end_ns().unwrap_or(call.invoked_ns))
        .max();
    let (mut rewinds, mut finished) = (FxHashMap::<&Datum, &Call>::default(), Vec::new());
    for (call, steps) in calls().filter(|(call, _)| Some(call.invoked_ns) > last_send_ns) {
        let is_ok = call.outcome == Outcome::Ok;
        match (&*call.f, &steps[..]) {
            ("assign", _) if is_ok && whole.marks.seeks_to_beginning(call) => {
                rewinds.insert(&call.process, call);
            }
            ("assign" | "subscribe" | "crash", _) => _ = rewinds.remove(&call.process),
            (_, [Step::Poll(Some(polled))]) if is_ok && polled.iter().all(|log| log.messages.is_empty()) => {
                finished.extend(rewinds.remove(&call.process));
            }
            _ => {}
        }
    }
    if finished.is_empty() && !rewinds.is_empty() {
        findings.warn("the loss of messages that had been polled was not checked, because no final poll reached the end of a log");
    }
    finished
}
