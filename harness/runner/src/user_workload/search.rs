//! The search for a linearization under a program's sequential model. The program is asked once for each transition.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::Value;
use splitbrain_checker::call::Call;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::{BadCall, Model, ModelVerdict, TimedOp, check_model};

use super::model::{model_error, op};
use super::process::{Process, STEP_TIMEOUT};
use crate::workload::checker::Verdict;

/// What a state or a transition costs in both processes, besides its text.
const ENTRY_BYTES: usize = 200;
/// How many copies of a state's text, or of its size in objects, the two processes hold.
const STATE_COPIES: usize = 8;

/// Texts, numbered in the order of their first occurrence.
#[derive(Default)]
struct Numbered {
    numbers: HashMap<Arc<str>, u32>,
    texts: Vec<Arc<str>>,
}

impl Numbered {
    fn number(&mut self, text: &str) -> u32 {
        self.numbers.get(text).copied().unwrap_or_else(|| {
            let (text, number) = (Arc::<str>::from(text), self.texts.len() as u32);
            self.texts.push(Arc::clone(&text));
            self.numbers.insert(text, number);
            number
        })
    }
}

/// What a program has responded so far.
#[derive(Default)]
pub(super) struct Transitions {
    /// States and operations as JSON.
    states: Numbered,
    ops: Numbered,
    /// The states after an operation in a state.
    successors: HashMap<(u32, u32), Vec<u32>>,
    pub(super) bytes: usize,
}

/// Why a search ended without a verdict.
enum Stop {
    Error(BadCall),
    Limit,
}

/// The search in the calls of one object. States and operations are numbers in [`Transitions`].
pub(super) struct Search<'a> {
    program: RefCell<(&'a mut Process, &'a mut Transitions)>,
    /// The calls by position, each with its index in the history.
    pub(super) calls: Vec<(u32, &'a Call)>,
    pub(super) ops: Vec<TimedOp<u32>>,
    /// The position of the first call of each operation, and whether it only reads.
    about: HashMap<u32, (usize, bool)>,
    initial: u32,
    deadline: Option<Instant>,
    bytes_max: usize,
    /// Once it is set, no step is possible, which ends the search.
    stop: RefCell<Option<Stop>>,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        process: &'a mut Process,
        transitions: &'a mut Transitions,
        history: &'a [Call],
        part: &[u32],
        deadline: Option<Instant>,
    ) -> Result<Self, BadCall> {
        #[derive(Deserialize)]
        struct Initial {
            state: Value,
        }
        let Initial { state } = process.ask("initial", "", STEP_TIMEOUT).map_err(model_error)?;
        let calls: Vec<(u32, &Call)> = part
            .iter()
            .map(|index| (*index, &history[*index as usize]))
            .collect();
        let (mut ops, mut about) = (Vec::new(), HashMap::new());
        for (position, (_, call)) in calls.iter().enumerate() {
            let op = transitions.ops.number(&op(call).to_string());
            about
                .entry(op)
                .or_insert((position, process.description.reads.contains(&*call.f)));
            ops.push(TimedOp {
                op,
                start_ns: call.invoked_ns,
                end_ns: call.end_ns(),
            });
        }
        Ok(Self {
            initial: transitions.states.number(&state.to_string()),
            program: RefCell::new((process, transitions)),
            calls,
            ops,
            about,
            deadline,
            bytes_max: usize::MAX,
            stop: RefCell::new(None),
        })
    }

    pub(super) fn run(mut self, limits: &Options) -> Result<Verdict, BadCall> {
        self.bytes_max = limits.memory_limit_bytes;
        let limits = Options {
            time_limit: self
                .deadline
                .map(|deadline| deadline.saturating_duration_since(Instant::now())),
            // Without knowledge of the model, only reads could be removed. `explain` does better.
            shrink_time_limit: Duration::ZERO,
            ..limits.clone()
        };
        let verdict = check_model(&self, &self.ops, &limits);
        let undecided = || {
            let reason = "the search reached its time or memory limit; raise --check-time-limit, lower --rate, or define `partition`";
            Verdict::Unknown(reason.to_owned())
        };
        let verdict = match (self.stop.take(), verdict) {
            (Some(Stop::Error(error)), _) => return Err(error),
            (Some(Stop::Limit), _) | (None, ModelVerdict::Unknown(_)) => undecided(),
            (None, ModelVerdict::Linearizable(_)) => Verdict::Valid,
            (None, ModelVerdict::Disagreement) => {
                Verdict::Unknown("two algorithms disagree; please report this with the history".to_owned())
            }
            (None, ModelVerdict::NotLinearizable(stuck)) => {
                (self.deadline, self.bytes_max) = (None, usize::MAX);
                Verdict::Invalid(self.explain(&stuck))
            }
        };
        match self.stop.take() {
            Some(Stop::Error(error)) => Err(error),
            _ => Ok(verdict),
        }
    }

    /// A state as the model displays it.
    pub(super) fn display(&self, state: u32) -> String {
        let text = Arc::clone(&self.program.borrow().1.states.texts[state as usize]);
        serde_json::from_str(&text).unwrap_or_else(|_| text.to_string())
    }

    /// Each state that an operation may lead to, with the result that it then has.
    pub(super) fn outcomes(&self, state: u32, op: u32) -> Vec<(u32, Value)> {
        #[derive(Deserialize)]
        struct Stepped {
            outcomes: Vec<(Value, Value)>,
        }
        let (mut program, mut stop) = (self.program.borrow_mut(), self.stop.borrow_mut());
        let (process, known) = &mut *program;
        if known.bytes > self.bytes_max || self.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            stop.get_or_insert(Stop::Limit);
        }
        if stop.is_some() {
            return Vec::new();
        }
        let (position, is_read) = self.about[&op];
        let (index, call) = self.calls[position];
        let fields = format!(
            ",\"state\":{},\"op\":{}",
            known.states.texts[state as usize], known.ops.texts[op as usize]
        );
        let outcomes = process
            .ask::<Stepped>("step", &fields, STEP_TIMEOUT)
            .and_then(|stepped| {
                let mut outcomes = Vec::new();
                for (next, result) in stepped.outcomes {
                    let (text, count) = (next.to_string(), known.states.texts.len());
                    let next = known.states.number(&text);
                    known.bytes +=
                        ENTRY_BYTES + (known.states.texts.len() - count) * STATE_COPIES * text.len();
                    if is_read && next != state {
                        return Err(process.error(&format!(
                            "`{}` changed the state; remove it from the reads",
                            call.f
                        )));
                    }
                    outcomes.push((next, result));
                }
                Ok(outcomes)
            });
        outcomes.unwrap_or_else(|why| {
            *stop = Some(Stop::Error(BadCall {
                call: index,
                event: call.events.0,
                why,
            }));
            Vec::new()
        })
    }
}

impl Model for Search<'_> {
    type State = u32;
    type Op = u32;

    fn initial(&self) -> u32 {
        self.initial
    }

    fn step(&self, state: &u32, number: &u32) -> Vec<u32> {
        if let Some(successors) = self.program.borrow().1.successors.get(&(*state, *number)) {
            return successors.clone();
        }
        let call = op(self.calls[self.about[number].0].1);
        let mut outcomes = self.outcomes(*state, *number);
        outcomes.retain(|(_, result)| {
            call.get("result")
                .is_none_or(|observed| is_same(result, observed))
        });
        let mut successors: Vec<u32> = outcomes.into_iter().map(|(state, _)| state).collect();
        successors.sort_unstable();
        successors.dedup();
        if self.stop.borrow().is_none() {
            self.program
                .borrow_mut()
                .1
                .successors
                .insert((*state, *number), successors.clone());
        }
        successors
    }

    fn is_pure(&self, op: &u32) -> bool {
        self.about[op].1
    }
}

/// JSON has one type of number, so 1 equals 1.0.
fn is_same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) if a.is_f64() || b.is_f64() => a.as_f64() == b.as_f64(),
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a, b))
        }
        (Value::Object(a), Value::Object(b)) => {
            a.len() == b.len() && a.iter().all(|(key, a)| b.get(key).is_some_and(|b| is_same(a, b)))
        }
        _ => a == b,
    }
}
