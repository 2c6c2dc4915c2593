//! Checks a history with the model of a workload's program.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use serde::Deserialize;
use splitbrain_check::custom::Details;
use splitbrain_checker::call::Call;
use splitbrain_checker::history::Outcome;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::BadCall;
use splitbrain_reports::results::ViolatedRule;

use super::finals::Progress;
use super::json::{Op, text};
use super::process::{Launch, NoResponse, Process};
use super::rules::{self, Checked};
use super::search::{Restart, Search, Transitions};
use crate::workload::checker::Verdict;

/// The name of the sequential model among the rules of a workload that has both.
const MODEL_RULE: &str = "step";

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
    /// The results that the culprit of the model's last violation could have had.
    expected: Vec<String>,
}

/// An error of the model that concerns no particular call.
pub(super) fn model_error(why: String) -> BadCall {
    BadCall {
        call: 0,
        event: u64::MAX,
        why,
    }
}

fn deadline(limits: &Options) -> Option<Instant> {
    limits
        .time_limit
        .and_then(|limit| Instant::now().checked_add(limit))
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
            expected: Vec::new(),
        })
    }

    /// The names of the read-only operations.
    pub(super) fn reads(&self) -> &BTreeSet<String> {
        &self.process.description.reads
    }

    /// Checks the rules and the model. The verdict is the first violation, or else the first reason why one is undecided.
    pub(super) fn check(
        &mut self,
        calls: &[Call],
        finals: &Progress,
        limits: &Options,
    ) -> Result<(Verdict, Details), BadCall> {
        let deadline = deadline(limits);
        let description = self.process.description.clone();
        let mut checked: Vec<Checked> = match rules::check(self.running()?, calls, finals, deadline) {
            Ok(checked) => checked,
            Err(stop) => vec![(self.undecided(stop)?, None)],
        };
        if description.sequential {
            self.running()?;
            let verdict = self
                .check_parts(calls, limits, deadline)
                .or_else(|stop| self.undecided(stop))?;
            let rule = match &verdict {
                Verdict::Invalid(found) if description.has_check || description.has_eventually => {
                    let shown = Vec::from_iter(
                        found
                            .calls
                            .iter()
                            .chain([&found.culprit])
                            .map(|at| &calls[*at as usize]),
                    );
                    Some(ViolatedRule {
                        name: MODEL_RULE.to_owned(),
                        reason: found.reason.clone(),
                        time_ns: rules::end_ns(&calls[found.culprit as usize]),
                        operations: rules::quoted(&shown),
                        hides_no_rule: true,
                    })
                }
                _ => None,
            };
            checked.insert(0, (verdict, rule));
        }
        let is_complete = checked.iter().all(|(verdict, rule)| {
            !matches!(verdict, Verdict::Unknown(_)) && rule.as_ref().is_none_or(|it| it.hides_no_rule)
        });
        let (verdicts, rules): (Vec<Verdict>, Vec<_>) = checked.into_iter().unzip();
        let rank = |verdict: &Verdict| {
            (
                !matches!(verdict, Verdict::Invalid(_)),
                *verdict == Verdict::Valid,
            )
        };
        let rules = rules.into_iter().flatten().map(|rule| ViolatedRule {
            hides_no_rule: is_complete,
            ..rule
        });
        Ok((
            verdicts.into_iter().min_by_key(rank).unwrap_or(Verdict::Valid),
            Details {
                rules: rules.collect(),
                expected: std::mem::take(&mut self.expected),
            },
        ))
    }

    /// Whether a result of a valid history depends on an update. Rules have no states, so it is not required of a program with any.
    pub(super) fn has_dependent_result(&mut self, calls: &[Call], limits: &Options) -> Result<bool, BadCall> {
        let description = &self.running()?.description;
        if description.responds_to_check() || description.has_eventually {
            return Ok(true);
        }
        self.transitions.begin(calls, &self.process.description);
        let possible =
            Vec::from_iter((0..calls.len() as u32).filter(|at| calls[*at as usize].outcome != Outcome::Fail));
        for _ in 0..=RESTARTS_MAX {
            let search = Search::new(
                &mut self.process,
                &mut self.transitions,
                calls,
                &possible,
                deadline(limits),
            );
            match search.and_then(|search| search.has_dependent_result(possible.len() < calls.len())) {
                Err(Stop::Restart(cause)) => self.transitions.restart(cause),
                found => return found.or_else(|stop| self.undecided(stop).map(|_| false)),
            }
        }
        Ok(false)
    }

    /// Whether a rule that must eventually hold does not hold yet.
    pub(super) fn is_lagging(&mut self, calls: &[Call], limits: &Options) -> Result<bool, BadCall> {
        let process = self.running()?;
        match rules::violations(
            process,
            rules::EVENTUALLY,
            &Vec::from_iter(calls),
            &[],
            deadline(limits),
        ) {
            Ok(violations) => Ok(!violations.is_empty()),
            Err(stop) => self.undecided(stop).map(|_| true),
        }
    }

    /// The program, which is started again if it was interrupted.
    fn running(&mut self) -> Result<&mut Process, BadCall> {
        if self.is_interrupted {
            *self = Self::start(&self.launch)?;
        }
        Ok(&mut self.process)
    }

    fn undecided(&mut self, stop: Stop) -> Result<Verdict, BadCall> {
        match stop {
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
        }
    }

    fn check_parts(
        &mut self,
        calls: &[Call],
        limits: &Options,
        deadline: Option<Instant>,
    ) -> Result<Verdict, Stop> {
        let mut result = Ok(Verdict::Valid);
        self.transitions.begin(calls, &self.process.description);
        let assumed = self.transitions.without_result.clone();
        for part in self.partition(calls, deadline)? {
            if self.transitions.bytes > RETAINED_BYTES_MAX {
                let with_result = std::mem::take(&mut self.transitions.with_result);
                *self = Self::start(&self.launch).map_err(Stop::Error)?;
                self.transitions.with_result = with_result;
                self.transitions.begin(calls, &self.process.description);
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
            let mut search = Search::new(&mut self.process, &mut self.transitions, calls, part, deadline)?;
            let (result, is_interrupted) = search.run(limits);
            (self.is_interrupted, self.expected) = (is_interrupted, search.expected.take());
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
}
