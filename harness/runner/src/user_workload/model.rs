//! Checks a history with the model of a workload's program.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use serde::Deserialize;
use splitbrain_check::custom::describe;
use splitbrain_checker::call::Call;
use splitbrain_checker::history::Outcome;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::BadCall;
use splitbrain_reports::results::ViolatedRule;

use super::json::{Event, Op, text};
use super::process::{Launch, NoResponse, Process};
use super::search::{Restart, Search, Transitions};
use crate::output;
use crate::workload::checker::{Verdict, Violation};

/// How many operations the finding of a rule quotes.
const RULE_OPERATIONS_MAX: usize = 6;

/// The program is restarted between two searches once it holds about this much memory in states.
const RETAINED_BYTES_MAX: usize = 256 << 20;

/// A program may restart a search once for processes, and twice to distinguish its states.
const RESTARTS_MAX: usize = 3;

/// Why a check ended without a verdict.
pub(super) enum Stop {
    Error(BadCall),
    /// A request exceeded the time limit, with the reason for the unknown verdict.
    Timeout(String),
    /// The search reached a limit.
    Limit,
    Restart(Restart),
}

impl From<NoResponse> for Stop {
    fn from(failure: NoResponse) -> Self {
        match failure {
            NoResponse::Timeout(why) => Self::Timeout(why),
            NoResponse::Error(why) => Self::Error(model_error(why)),
        }
    }
}

/// A running model.
pub(super) struct Session {
    launch: Launch,
    process: Process,
    transitions: Transitions,
    /// Whether a request timed out, so that the program must be started again.
    is_interrupted: bool,
    /// The rules that the last history violated.
    pub(super) violated: Vec<ViolatedRule>,
}

/// An error of the model that concerns no particular call.
pub(super) fn model_error(why: String) -> BadCall {
    BadCall {
        call: 0,
        event: u64::MAX,
        why,
    }
}

impl Session {
    pub(super) fn start(launch: &Launch) -> Result<Self, BadCall> {
        // Otherwise the order of a Python set of strings, and with it the verdict, may differ between checks.
        let mut seeded = launch.clone();
        seeded
            .task
            .env
            .insert(0, ("PYTHONHASHSEED".to_owned(), "0".to_owned()));
        Ok(Self {
            launch: launch.clone(),
            process: Process::start(&seeded).map_err(model_error)?,
            transitions: Transitions::default(),
            is_interrupted: false,
            violated: Vec::new(),
        })
    }

    /// The names of the read-only operations.
    pub(super) fn reads(&self) -> &BTreeSet<String> {
        &self.process.description.reads
    }

    pub(super) fn check(&mut self, calls: &[Call], limits: &Options) -> Result<Verdict, BadCall> {
        if self.is_interrupted {
            *self = Self::start(&self.launch)?;
        }
        let deadline = (limits.time_limit).and_then(|limit| Instant::now().checked_add(limit));
        let checked = match self.process.description.sequential {
            true => self.check_parts(calls, limits, deadline),
            false => self.check_whole(calls, deadline),
        };
        checked.or_else(|stop| match stop {
            Stop::Error(error) => Err(error),
            Stop::Timeout(why) => {
                self.is_interrupted = true;
                Ok(Verdict::Unknown(why))
            }
            Stop::Limit => {
                let mut why =
                    "the search reached its time or memory limit; raise --check-time-limit".to_owned();
                why += if self.launch.is_of_run() {
                    ", or lower --rate"
                } else {
                    " or --memory-limit"
                };
                if !self.process.description.partitioned {
                    why += ", or define `partition`";
                }
                Ok(Verdict::Unknown(why))
            }
            Stop::Restart(_) => Err(model_error(
                self.process
                    .error("it keeps restarting the search; send `restart` at most three times"),
            )),
        })
    }

    fn check_parts(
        &mut self,
        calls: &[Call],
        limits: &Options,
        deadline: Option<Instant>,
    ) -> Result<Verdict, Stop> {
        let mut result = Ok(Verdict::Valid);
        self.transitions.begin(calls, &self.process.description.reads);
        let assumed = self.transitions.without_result.clone();
        for part in self.partition(calls, deadline)? {
            if self.transitions.bytes > RETAINED_BYTES_MAX {
                let with_result = std::mem::take(&mut self.transitions.with_result);
                *self = Self::start(&self.launch).map_err(Stop::Error)?;
                self.transitions.with_result = with_result;
                self.transitions.begin(calls, &self.process.description.reads);
            }
            match self.search(calls, &part, limits, deadline) {
                Ok(Verdict::Valid) => {}
                undecided @ (Ok(Verdict::Unknown(_)) | Err(Stop::Limit)) => result = undecided,
                Ok(Verdict::Invalid(mut found)) => {
                    let keys = BTreeSet::from_iter(calls.iter().map(|call| &call.key)).len();
                    if keys > 1 && !self.process.description.partitioned {
                        found.reason += &format!(
                            ". All {keys} keys share one state; if they are independent, define `partition(op)` \
                             to return `op.key`"
                        );
                    }
                    return Ok(Verdict::Invalid(found));
                }
                stop @ Err(_) => return stop,
            }
        }
        // An update that was assumed to have no result has one. Each repetition assumes that of fewer updates.
        if !assumed.is_disjoint(&self.transitions.with_result) {
            return self.check_parts(calls, limits, deadline);
        }
        result
    }

    fn search(
        &mut self,
        calls: &[Call],
        part: &[u32],
        limits: &Options,
        deadline: Option<Instant>,
    ) -> Result<Verdict, Stop> {
        let mut restarts = 0;
        loop {
            let search = Search::new(&mut self.process, &mut self.transitions, calls, part, deadline)?;
            let (result, is_interrupted) = search.run(limits);
            self.is_interrupted = is_interrupted;
            match result {
                Err(Stop::Restart(cause)) if restarts < RESTARTS_MAX => self.transitions.restart(cause),
                result => return result,
            }
            restarts += 1;
        }
    }

    /// The indices of the calls that may have taken effect, for each independent object.
    fn partition(&mut self, calls: &[Call], deadline: Option<Instant>) -> Result<Vec<Vec<u32>>, Stop> {
        #[derive(Deserialize)]
        struct Keys {
            keys: Vec<String>,
        }
        let possible = || (0..).zip(calls).filter(|(_, call)| call.outcome != Outcome::Fail);
        let mut keys = vec![String::new(); possible().count()];
        if self.process.description.partitioned {
            let ops = text(&Vec::from_iter(possible().map(|(_, call)| Op::new(call, true))));
            let response: Keys = self
                .process
                .ask_until("partition", &format!(",\"ops\":{ops}"), deadline)?;
            if std::mem::replace(&mut keys, response.keys).len() != keys.len() {
                let problem = "`partition` must return one key for each operation";
                return Err(Stop::Error(model_error(self.process.error(problem))));
            }
        }
        let mut parts: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for ((index, _), key) in possible().zip(keys) {
            parts.entry(key).or_default().push(index);
        }
        Ok(parts.into_values().collect())
    }

    /// Checks the history with the program's own function.
    fn check_whole(&mut self, calls: &[Call], deadline: Option<Instant>) -> Result<Verdict, Stop> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Checked {
            violation: Option<Found>,
            #[serde(default)]
            violations: Vec<Found>,
        }
        #[derive(Deserialize)]
        struct Found {
            rule: Option<String>,
            reason: String,
            ops: Vec<u32>,
        }
        let history = text(&Vec::from_iter(calls.iter().map(Event::new)));
        let checked: Checked =
            self.process
                .ask_until("check", &format!(",\"history\":{history}"), deadline)?;
        let (mut verdict, hides_no_rule) = (Verdict::Valid, checked.violation.is_none());
        for Found { rule, reason, ops } in checked.violation.into_iter().chain(checked.violations) {
            let shown: Option<Vec<&Call>> = ops.iter().map(|op| calls.get(*op as usize)).collect();
            let times = shown
                .iter()
                .flatten()
                .map(|call| call.completed_ns.unwrap_or(call.invoked_ns));
            let Some((&culprit, time_ns)) = ops.last().zip(times.max()) else {
                let problem = "a violation must list operations of the history";
                return Err(Stop::Error(model_error(self.process.error(problem))));
            };
            let described =
                |call: &&Call| output::shortened(&format!("process {}: {}", call.process, describe(call)));
            let shown = shown.unwrap_or_default();
            let operations = shown[shown.len().saturating_sub(RULE_OPERATIONS_MAX)..]
                .iter()
                .map(described)
                .collect();
            let name = rule.unwrap_or_else(|| output::normalized(&reason));
            if verdict == Verdict::Valid {
                let (kind, reason) = ("violation", reason.clone());
                verdict = Verdict::Invalid(Violation {
                    kind,
                    reason,
                    culprit,
                    calls: ops,
                });
            }
            if self.violated.iter().all(|it| it.name != name) {
                self.violated.push(ViolatedRule {
                    name,
                    reason,
                    time_ns,
                    operations,
                    hides_no_rule,
                });
            }
        }
        Ok(verdict)
    }
}
