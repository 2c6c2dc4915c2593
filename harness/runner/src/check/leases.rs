//! How much the clock faults of a run may have shortened its leases.
//!
//! A fast clock shortens a lease by its drift. Unless a system declares that it measures leases with the monotonic clock of
//! one process, it may also compare the times of different clocks. The offset that drift has accumulated then counts too, and a
//! jump voids every lease that overlaps it.

use std::ops::Range;
use std::path::Path;

use splitbrain_checker::call::{Call, Datum};

use splitbrain_nemesis::schedule::FaultSpec;
use splitbrain_nemesis::schedule::{DRIFT, FaultKind};
use splitbrain_reports::assessment::Limit;
use splitbrain_reports::results::NemesisEvent;

use crate::config::plan::Plan;
use crate::history::read_nemesis;
use crate::store::compaction;

/// A fault is logged once it is confirmed, which may take this long.
const CONFIRMATION_NS: u64 = 3_000_000_000;

/// The clock faults of a run, as far as they affect its leases.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Tolerance {
    has_drift: bool,
    /// The drift whose offset may shorten later leases.
    offsets: Vec<Range<u64>>,
    /// The times at which no duration is checked.
    jumps: Vec<Range<u64>>,
    /// The longest lease so far. A renewal does not repeat its duration.
    longest_ns: u64,
}

impl Tolerance {
    /// The tolerance of the run with this history file or directory; `None` unless it has leases and clock faults. If its faults cannot
    /// be read, no duration is checked.
    pub(crate) fn of_run(plan: &Plan, history: &Path) -> Option<Self> {
        let has_faults = plan
            .faults
            .schedule
            .kinds()
            .into_iter()
            .any(FaultKind::strikes_clocks);
        if !has_faults || !plan.ops()?.model.has_leases() {
            return None;
        }
        if plan
            .faults
            .schedule
            .events
            .iter()
            .any(|it| it.variant == FaultSpec::LEADER_STALLS)
        {
            return Some(Self::unlimited());
        }
        let file = match history.is_dir() {
            true => history.join("nemesis.jsonl"),
            false => history.with_file_name("nemesis.jsonl"),
        };
        // The history of a run in progress has only a name.
        let events = (history.exists() || compaction::compressed(history).is_some())
            .then(|| read_nemesis(&file).ok())
            .flatten();
        Some(events.map_or_else(Self::unlimited, |events| Self::of_events(plan, &events)))
    }

    /// Checks no duration.
    pub(super) fn unlimited() -> Self {
        Self {
            jumps: Vec::from_iter(Some(0..u64::MAX)),
            ..Self::default()
        }
    }

    fn of_events(plan: &Plan, events: &[NemesisEvent]) -> Self {
        let is_monotonic = plan.spec().monotonic_leases;
        let kinds = plan.faults.schedule.kinds();
        // A restart resets the clock of a bundled node.
        let has_one_clock = plan.all_nodes().len() == 1 && kinds.iter().all(|kind| kind.strikes_clocks());
        let mut tolerance = Self::default();
        for event in events {
            let NemesisEvent::Start {
                time, fault, kind, ..
            } = event
            else {
                continue;
            };
            let stop = |event: &NemesisEvent| match event {
                NemesisEvent::Stop { time, fault: id, .. } if id == fault => Some(*time),
                _ => None,
            };
            let (start_ns, stop_ns) = (time.saturating_sub(CONFIRMATION_NS), events.iter().find_map(stop));
            let stop_ns = stop_ns.unwrap_or(u64::MAX);
            match kinds.iter().find(|it| it.name() == kind && it.strikes_clocks()) {
                None => {}
                Some(FaultKind::Drift) => {
                    tolerance.has_drift = true;
                    tolerance
                        .offsets
                        .extend((!is_monotonic && !has_one_clock).then_some(start_ns..stop_ns));
                }
                Some(FaultKind::Clock) if is_monotonic => {}
                // Only the jump of a virtual clock is reverted.
                Some(FaultKind::Clock) if plan.skews_virtual_clocks() => {
                    tolerance.jumps.push(start_ns..stop_ns);
                }
                Some(_) => tolerance.jumps.push(start_ns..u64::MAX),
            }
        }
        tolerance
    }

    /// Reduces a call to what is certain about the duration of its lease.
    pub(super) fn apply(&mut self, call: &mut Call) {
        let is_request = matches!(&*call.f, "acquire" | "grant");
        let answer = call.answer.as_ref().filter(|_| &*call.f == "grant");
        let granted_ms = answer.and_then(|answer| answer.get("ttl").unwrap_or(answer).as_int());
        let duration_ns = (call.argument.as_int().max(granted_ms))
            .and_then(|ms| u64::try_from(ms).ok().filter(|_| is_request))
            .map(|ms| ms.saturating_mul(1_000_000));
        self.longest_ns = self.longest_ns.max(duration_ns.unwrap_or(0));
        let start_ns = call.invoked_ns;
        let end_ns = start_ns.saturating_add(duration_ns.unwrap_or(self.longest_ns));
        let has_jump = self.jumps.iter().any(|it| it.start < end_ns && start_ns < it.end);
        let drifted_ns = self
            .offsets
            .iter()
            .map(|it| it.end.min(end_ns).saturating_sub(it.start));
        let offset_ms = DRIFT * drifted_ns.sum::<u64>() as f64 / 1e6;
        match &*call.f {
            "acquire" | "grant" => {
                let rate = if self.has_drift { 1.0 + DRIFT } else { 1.0 };
                let least = |ms: i64| (ms as f64 / rate - offset_ms).max(0.0) as i64;
                if let Some(ms) = granted_ms {
                    let term = answer.and_then(|answer| answer.get("term")).cloned();
                    let fields = [
                        ("ttl", ms.into()),
                        ("least-ttl", least(ms).into()),
                        ("term", term.unwrap_or(Datum::Nil)),
                    ];
                    call.answer = Some(Datum::map(Vec::from(
                        fields.map(|(name, value)| (Datum::Keyword(name.into()), value)),
                    )));
                }
                call.argument = (call.argument.as_int().map(least))
                    .filter(|ms| *ms > 0 && !has_jump)
                    .map_or(Datum::Nil, Datum::Int);
            }
            // It still may have extended its lease, but no longer promises a duration.
            "renew" if (has_jump || offset_ms > 0.0) && call.answer == Some(Datum::Bool(true)) => {
                call.answer = Some(Datum::Keyword("untimed".into()));
            }
            // A jump backward extends a lease by any amount, as does the end of a jump forward.
            "read"
                if call.answer == Some(Datum::Bool(true))
                    && self.jumps.iter().any(|it| it.start <= start_ns) =>
            {
                call.argument = Datum::Keyword("untimed".into());
            }
            _ => {}
        }
    }

    /// The limit that the tolerance puts on the test.
    pub(crate) fn limit(&self, plan: &Plan) -> Option<Limit> {
        let detail = match (self.jumps.is_empty(), self.offsets.is_empty()) {
            (true, true) => return None,
            (true, false) => "leases may expire early by the offset that drift has accumulated",
            (false, _) => "early expiry is not checked around clock jumps, nor late expiry after one",
        };
        let advice = plan
            .spec()
            .has_file()
            .then(|| "if they use the monotonic clock, set `monotonic-leases = true`".to_owned());
        Some(Limit::of_configuration("lease-durations", detail, advice))
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::Verdict;
    use splitbrain_checker::codec::Format;
    use splitbrain_checker::model::BuiltIn;

    use super::*;
    use crate::check::run_history::content;
    use crate::workload::Model;

    const SECOND: u64 = 1_000_000_000;

    /// The duration that remains of a grant of 2 s at this second, and whether a renewal then still promises one.
    fn remaining(tolerance: &Tolerance, second: u64) -> (Option<i64>, bool) {
        let event = |kind, f, value| {
            let time = second * SECOND;
            format!(r#"{{"type":"{kind}","f":"{f}","value":{value},"key":1,"process":0,"time":{time}}}"#)
        };
        let lines = [
            event("invoke", "grant", "2000"),
            event("ok", "grant", "2000"),
            event("invoke", "renew", "null"),
            event("ok", "renew", "true"),
        ];
        let model = Model::from(BuiltIn::LeaseExpiry);
        let read = model
            .read(&mut lines.join("\n").as_bytes(), Some(Format::ElleJson), "a")
            .unwrap();
        let mut calls = content(&read).unwrap().calls.clone();
        let mut tolerance = tolerance.clone();
        calls.iter_mut().for_each(|call| tolerance.apply(call));
        (
            calls[0].argument.as_int(),
            calls[1].answer == Some(Datum::Bool(true)),
        )
    }

    #[test]
    fn drift_shortens_a_lease_by_its_rate_and_by_the_offset_so_far() {
        let mut tolerance = Tolerance {
            has_drift: true,
            ..Tolerance::default()
        };
        assert_eq!(remaining(&tolerance, 60), (Some(1851), true));
        tolerance.offsets = vec![10 * SECOND..15 * SECOND, 30 * SECOND..60 * SECOND];
        assert_eq!(remaining(&tolerance, 1), (Some(1851), true));
        assert_eq!(remaining(&tolerance, 20), (Some(1451), false));
        assert_eq!(remaining(&tolerance, 60), (None, false));
    }

    #[test]
    fn drift_excuses_an_early_expiry_only_by_its_share_of_the_granted_ttl() {
        use splitbrain_checker::model::check_rule;
        let is_violated = |has_drift, expired_ms: u64| {
            let event = |kind, f, value, ms: u64| {
                format!(
                    r#"{{"type":"{kind}","f":"{f}","value":{value},"key":1,"process":0,"time":{ms}000000}}"#
                )
            };
            let lines = [
                event("invoke", "grant", "2000", 1),
                event("ok", "grant", r#"{"ttl":10000,"term":1}"#, 2),
                event("invoke", "read", "null", expired_ms),
                event("ok", "read", "false", expired_ms + 1),
            ];
            let model = Model::from(BuiltIn::LeaseExpiry);
            let read = (model.read(&mut lines.join("\n").as_bytes(), Some(Format::ElleJson), "a")).unwrap();
            let mut calls = content(&read).unwrap().clone();
            let mut tolerance = Tolerance {
                has_drift,
                ..Tolerance::default()
            };
            calls.calls.iter_mut().for_each(|call| tolerance.apply(call));
            let options = splitbrain_checker::linearizable::Options::default();
            let report = check_rule(&calls, read.marks(), BuiltIn::LeaseExpiry, &options).unwrap();
            matches!(report.verdict, Verdict::Invalid(_))
        };
        assert!(is_violated(false, 9_500) && !is_violated(true, 9_500) && is_violated(true, 9_000));
    }

    #[test]
    fn a_lease_that_a_jump_has_extended_is_not_late_and_a_long_one_is_not_early() {
        let apply = |jump: Range<u64>| {
            let lines = [
                r#"{"type":"invoke","f":"grant","value":10000,"key":1,"process":0,"time":0}"#,
                r#"{"type":"ok","f":"grant","value":10000,"key":1,"process":0,"time":1}"#,
                r#"{"type":"invoke","f":"read","value":null,"key":1,"process":0,"time":40000000000}"#,
                r#"{"type":"ok","f":"read","value":true,"key":1,"process":0,"time":40000000001}"#,
            ];
            let model = Model::from(BuiltIn::LeaseExpiry);
            let read = model
                .read(&mut lines.join("\n").as_bytes(), Some(Format::ElleJson), "a")
                .unwrap();
            let mut tolerance = Tolerance {
                jumps: Vec::from_iter(Some(jump)),
                ..Tolerance::default()
            };
            let mut calls = content(&read).unwrap().calls.clone();
            calls.iter_mut().for_each(|call| tolerance.apply(call));
            (calls[0].argument.as_int(), calls[1].argument == Datum::Nil)
        };
        assert_eq!(apply(6 * SECOND..7 * SECOND), (None, false));
        assert_eq!(apply(50 * SECOND..60 * SECOND), (Some(10000), true));
    }

    #[test]
    fn a_jump_voids_only_the_leases_that_overlap_it() {
        let jumps = vec![10 * SECOND..15 * SECOND, 40 * SECOND..41 * SECOND];
        let tolerance = Tolerance {
            jumps,
            ..Tolerance::default()
        };
        let checked = [7, 9, 14, 16].map(|second| remaining(&tolerance, second));
        assert_eq!(
            checked,
            [
                (Some(2000), true),
                (None, false),
                (None, false),
                (Some(2000), true)
            ]
        );
    }
}
