//! Describing operations and durations in explanations.

use super::Shown;
use crate::history::{Action, History, Op, Outcome, Value};

/// Describes the operations of a history, given by position.
#[derive(Clone, Copy)]
pub(crate) struct Explainer<'a> {
    pub(crate) history: &'a History,
}

impl<'a> Explainer<'a> {
    /// The anomaly of a `later` read that saw less than an `earlier` one. Monotonic reads are a guarantee for one process.
    pub(super) fn regression(self, earlier: u32, later: u32) -> super::AnomalyClass {
        match self.op(earlier).process == self.op(later).process {
            true => super::AnomalyClass::NonMonotonicReads,
            false => super::AnomalyClass::StaleRead,
        }
    }

    pub(crate) fn op(self, position: u32) -> &'a Op {
        &self.history.ops[position as usize]
    }

    /// "process 3 read 4", "process 1's cas 4 -> 5 succeeded".
    pub(crate) fn sentence(self, position: u32) -> String {
        let op = self.op(position);
        let process = op.process;
        match (op.action, op.outcome, op.observed) {
            (Action::Read, _, Some(value)) => format!("process {process} read {}", Shown(value)),
            (Action::Cas { .. }, Outcome::Fail, Some(found)) => {
                format!(
                    "process {process}'s {} reported a mismatch and found {}",
                    op.action,
                    Shown(found)
                )
            }
            (Action::Cas { .. }, Outcome::Fail, None)
                if op.error == Some(crate::lower::PRECONDITION_FAILED) =>
            {
                format!("process {process}'s {} reported a mismatch", op.action)
            }
            (Action::Cas { .. }, Outcome::Fail, None) => format!("process {process}'s {} failed", op.action),
            (Action::Cas { .. }, Outcome::Ok, _) => format!("process {process}'s {} succeeded", op.action),
            (action, ..) => format!("process {process} did {action}"),
        }
    }

    /// The same where the process was named before: "it read 4", "its cas 4 -> 5 succeeded".
    pub(crate) fn describe_action(self, position: u32) -> String {
        let sentence = self.sentence(position);
        let named = format!("process {}", self.op(position).process);
        match sentence.strip_prefix(&named) {
            Some(rest) => format!("it{}", rest.replacen("'s ", "s ", 1)),
            None => sentence,
        }
    }

    /// "write 5", "cas 4 -> 5", "the read of 4 by process 3".
    pub(crate) fn noun(self, position: u32) -> String {
        let op = self.op(position);
        match (op.action, op.observed) {
            (Action::Read, Some(value)) => format!("the read of {} by process {}", Shown(value), op.process),
            (action @ Action::Cas { .. }, _) if op.outcome == Outcome::Fail => format!("the failed {action}"),
            (action, _) => action.to_string(),
        }
    }

    /// "the read", "the write", "the cas".
    pub(crate) fn short(self, position: u32) -> &'static str {
        match self.op(position).action {
            Action::Read => "the read",
            Action::Write { .. } => "the write",
            Action::Cas { .. } => "the cas",
        }
    }

    /// The time from the completion of `earlier` to the invocation of `later`.
    pub(crate) fn gap(self, earlier: u32, later: u32) -> String {
        let end = self.op(earlier).completed_ns.unwrap_or(0);
        gap(
            self.op(later).invoked_ns.saturating_sub(end),
            !self.history.is_untimed,
        )
    }

    /// The value that the operation observed.
    pub(crate) fn seen(self, position: u32) -> Option<Option<Value>> {
        seen(self.op(position))
    }
}

/// The value that an operation observed, if it took effect or failed and reported one.
pub(crate) fn seen(op: &Op) -> Option<Option<Value>> {
    match (op.action, op.outcome) {
        (Action::Cas { from, .. }, Outcome::Ok | Outcome::Info) => Some(Some(from)),
        (Action::Cas { .. }, Outcome::Fail) | (Action::Read, _) => op.observed,
        (Action::Write { .. }, _) => None,
    }
}

/// Formats a gap as a duration, or as "3 events" in a history without times. Less than a microsecond may be an artifact
/// of ordering equal timestamps.
pub(crate) fn gap(later: u64, has_times: bool) -> String {
    match (has_times, later) {
        (true, 0..1_000) => "just".to_owned(),
        (true, ns) => duration(ns),
        (false, 1) => "1 event".to_owned(),
        (false, events) => format!("{events} events"),
    }
}

/// Formats nanoseconds as explanations do: `12 ms`, `340 µs`, `1.20 s`.
#[must_use]
pub fn duration(ns: u64) -> String {
    match ns {
        0..1_000 => format!("{ns} ns"),
        1_000..1_000_000 => format!("{} µs", ns / 1_000),
        1_000_000..10_000_000 => format!("{}.{} ms", ns / 1_000_000, ns / 100_000 % 10),
        10_000_000..1_000_000_000 => format!("{} ms", ns / 1_000_000),
        _ => format!("{}.{:02} s", ns / 1_000_000_000, ns / 10_000_000 % 100),
    }
}

#[cfg(test)]
mod tests {
    use super::duration;

    #[test]
    fn durations_have_two_or_three_significant_digits() {
        let shown: Vec<String> = [
            0,
            999,
            1_000,
            999_999,
            1_250_000,
            12_900_000,
            999_999_999,
            61_239_000_000,
        ]
        .map(duration)
        .to_vec();
        assert_eq!(
            shown,
            [
                "0 ns", "999 ns", "1 µs", "999 µs", "1.2 ms", "12 ms", "999 ms", "61.23 s"
            ]
        );
    }
}
