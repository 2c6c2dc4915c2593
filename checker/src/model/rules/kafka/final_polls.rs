//! The polls that read a log again from its beginning, after the last send. They show a tail that was lost after it had been polled.

use rustc_hash::FxHashMap;

use super::Step;
use super::log::Logs;
use super::steps::name;
use crate::call::{Call, Marks, Process};
use crate::history::Outcome;
use crate::model::rules::Findings;

/// Finds the seeks to the beginning whose consumer then polled until it received nothing.
#[derive(Default)]
pub(super) struct FinalPolls {
    /// The last seek of each consumer that is still polling.
    open: FxHashMap<Process, Call>,
    finished: Vec<Call>,
}

impl FinalPolls {
    /// Records a call that began after the last send.
    pub(super) fn note(&mut self, marks: &Marks, call: &Call, steps: &[Step<'_>]) {
        let is_ok = call.outcome == Outcome::Ok;
        match (&*call.f, steps) {
            ("assign", _) if is_ok && marks.seeks_to_beginning(call) => {
                self.open.insert(call.process.clone(), call.clone());
            }
            ("assign" | "subscribe" | "crash", _) => _ = self.open.remove(&call.process),
            (_, [Step::Poll(Some(polled))]) if is_ok && polled.iter().all(|log| log.messages.is_empty()) => {
                self.finished.extend(self.open.remove(&call.process));
            }
            _ => {}
        }
    }

    /// Makes the verdict unknown if the final polls did not return a message that earlier polls did. An empty poll
    /// does not prove that a log ends.
    pub(super) fn report(self, logs: &mut Logs, findings: &mut Findings) {
        if self.finished.is_empty() && !self.open.is_empty() {
            findings.warn("the loss of messages that had been polled was not checked, because no final poll reached the end of a log");
        }
        let mut starts_ns: FxHashMap<u32, u64> = FxHashMap::default();
        for assign in &self.finished {
            for log in assign.argument.elements().unwrap_or_default() {
                let start_ns = starts_ns.entry(logs.number(&name(log))).or_insert(u64::MAX);
                *start_ns = assign.invoked_ns.min(*start_ns);
            }
        }
        for (number, message) in (0..).zip(&logs.messages) {
            if message.polled.get().is_some()
                && starts_ns
                    .get(&message.log)
                    .is_some_and(|start_ns| message.last_polled_ns < *start_ns)
            {
                findings.count("unseen", 1);
                findings.inconclusive(|| {
                    format!(
                        "the final polls did not return {}, which an earlier poll did, so the end of a log may be lost",
                        logs.describe(number)
                    )
                });
            }
        }
    }
}
