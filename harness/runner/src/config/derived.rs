//! Plans that follow from another: as a run executed it, and as a moved or repeated run needs it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::schedule::{FaultName, Schedule};
use splitbrain_systems::SystemSpec;

use super::Speed;
use super::options::Options;
use super::plan::{Parts, Plan};
use super::sequence::Omission;
use crate::failure::{Failure, Result};
use crate::units::Span;

/// A way in which a run departed from its plan, because of what the cluster did. Runs record these as events.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Adaptation {
    /// The system has no compare-and-set, so the load has none.
    NoCas,
    /// Before the first fault, the episodes were generated again for the groups that communicate.
    Replanned {
        schedule: Schedule<FaultName>,
        time_limit: Span,
    },
    /// A failover took this long, which is more than the plan assumed.
    SlowFailover(Span),
    /// From this time of the schedule on, its steps were late by this total.
    Delayed { from_ms: u64, total_ms: u64 },
    /// This fault ended at this time, because a wait at or before its planned end did not apply to it.
    EndedAt { fault: u32, stop_ms: u64 },
    /// This fault and the later ones were omitted: for lack of time, or else for this reason.
    Dropped { fault: u32, reason: Option<Omission> },
    /// The load ended this long after this fault.
    EndedAfter { fault: u32, tail: Span },
}

impl Parts {
    /// Shifts the steps by the waits before them, so that the schedule can be replayed without waits.
    fn delay(&mut self, delays: &BTreeMap<u64, u64>, stops_ms: &BTreeMap<u32, u64>) {
        let delayed = |ms: u64| {
            ms + delays
                .range(..=ms)
                .next_back()
                .map_or(0, |(_, total_ms)| *total_ms)
        };
        for fault in &mut self.faults.schedule.events {
            fault.start_ms = delayed(fault.start_ms);
            fault.stop_ms = stops_ms.get(&fault.id).copied().unwrap_or(delayed(fault.stop_ms));
        }
        let last_ms = self.faults.schedule.end_ms();
        let end_ms = match self.load.has_derived_time_limit {
            true => delayed(self.load.time_limit.as_millis())
                .min(last_ms + super::faults::TAIL_MS)
                .max(last_ms),
            false => last_ms,
        };
        self.load.time_limit = self.load.time_limit.max(Span::seconds(end_ms.div_ceil(1_000)));
    }
}

impl Plan {
    /// The plan that a run executed, given its adaptations in order.
    pub(crate) fn adapted(&self, adaptations: &[Adaptation]) -> Result<Self> {
        let (mut plan, mut tail) = (self.clone(), None);
        let (mut delays, mut stops_ms) = (BTreeMap::new(), BTreeMap::new());
        for adaptation in adaptations {
            let Parts { load, faults, .. } = plan.draft();
            match *adaptation {
                Adaptation::NoCas => load.mix.weights.cas = 0,
                Adaptation::Replanned {
                    ref schedule,
                    time_limit,
                } => {
                    faults.schedule = schedule
                        .clone()
                        .resolve(&self.registry().fault_kinds())
                        .map_err(Failure::Input)?;
                    load.time_limit = time_limit;
                }
                Adaptation::SlowFailover(time) => faults.measured_failover_time = Some(time),
                Adaptation::Delayed { from_ms, total_ms } => _ = delays.insert(from_ms, total_ms),
                Adaptation::EndedAt { fault, stop_ms } => _ = stops_ms.entry(fault).or_insert(stop_ms),
                Adaptation::Dropped { fault, reason } => {
                    match reason {
                        None => faults.schedule.omit_from(fault),
                        Some(_) => faults.schedule.events.retain(|it| it.id < fault),
                    }
                    faults.omission = reason;
                }
                Adaptation::EndedAfter { fault, tail: time } => {
                    faults.schedule.events.retain(|it| it.id <= fault);
                    tail = Some(time);
                }
            }
        }
        if !delays.is_empty() {
            plan.draft().delay(&delays, &stops_ms);
        }
        if let Some(tail) = tail {
            let Parts {
                load,
                faults,
                options,
                ..
            } = plan.draft();
            load.time_limit = load
                .time_limit
                .min(Span::millis(faults.schedule.end_ms() + tail.as_millis()));
            options.time_limit = options.time_limit.map(|_| load.time_limit);
        }
        Ok(plan)
    }

    /// The options that repeat its load with the faults of a schedule file, and with the times that the run measured.
    #[must_use]
    pub fn options_for_schedule(&self, file: Option<PathBuf>) -> Options {
        Options {
            time_limit: Some(self.load.time_limit),
            failover_time: self.faults.measured_failover_time.or(self.options.failover_time),
            stop_on_violation: self.options.stop_on_violation.filter(|it| *it),
            schedule: file.filter(|_| self.options.control.is_none()),
            ..self.options.clone().without_faults()
        }
    }

    /// The same plan with options that change nothing that was planned, apart from what `change` does itself.
    fn with(&self, change: impl FnOnce(&mut Parts)) -> Self {
        let mut plan = self.clone();
        let parts = plan.draft();
        change(parts);
        parts.command = parts.options.command();
        plan
    }

    /// The same plan at this speed.
    #[must_use]
    pub fn at_speed(&self, speed: Speed) -> Self {
        self.with(|parts| {
            (parts.speed, parts.options.speed) = (speed, Some(speed).filter(|it| !it.is_real()));
        })
    }

    /// The same plan with the logs to show, which are not stored.
    pub(crate) fn showing(&self, logs: super::options::ShownLogs) -> Self {
        self.with(|parts| parts.options.shown_logs = logs)
    }

    /// The same plan with a copy of its system's description, which may name another file or directory.
    #[must_use]
    pub fn with_spec(&self, spec: SystemSpec) -> Self {
        self.with(|parts| {
            parts.options.system = Some(spec.reference());
            parts.resolved.system.take();
            parts.spec = spec;
        })
    }

    /// The plan of a run that was moved to another store, where its schedule file, if it has one, is `schedule`.
    #[must_use]
    pub fn moved(&self, store: &Path, schedule: PathBuf, shrunk_from: Option<PathBuf>) -> Self {
        self.with(|parts| {
            store.clone_into(&mut parts.store);
            parts.options.store =
                Some(store.to_owned()).filter(|it| it != Path::new(super::defaults::STORE_DEFAULT));
            parts.options.schedule = parts.options.schedule.is_some().then_some(schedule);
            parts.shrunk_from = shrunk_from;
        })
    }
}
