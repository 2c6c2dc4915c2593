//! The search for a linearization under a program's sequential model. The program is asked once for each transition.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::Value;
use splitbrain_checker::call::Call;
use splitbrain_checker::evidence::has_dependent_result;
use splitbrain_checker::history::Outcome;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::{BadCall, Model, ModelVerdict, TimedOp, check_model};
use splitbrain_clock::real;

use super::json::{self, Op};
use super::model::Stop;
use super::process::{Description, NoResponse, Process};
use crate::workload::checker::{Verdict, describe};

/// What a state or a transition costs in both processes, besides its text.
const ENTRY_BYTES: usize = 200;
/// How many copies of a state's text, or of its size in objects, the two processes hold.
const STATE_COPIES: usize = 8;

/// How many steps of omitted reads are checked before a violation is reported.
const OMITTED_STEPS_MAX: usize = 1_000;

/// The explanation of a violation may take this long after the time limit.
const EXPLANATION_TIME: Duration = Duration::from_secs(2);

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
    /// Whether operations include their process. Without it, those of different processes share their transitions.
    has_processes: bool,
    /// The updates that have no result, because each completes with its own argument, as is usual in Jepsen.
    pub(super) without_result: BTreeSet<Arc<str>>,
    /// The operations for which the model has returned the recorded result, which shows that they have one.
    pub(super) with_result: BTreeSet<Arc<str>>,
    /// The operations after which a state contained an unknown result.
    guessed: BTreeSet<u32>,
}

/// Why the program's earlier responses no longer apply.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Restart {
    /// It needs the process of each operation.
    Process,
    /// It identifies states differently.
    States,
}

impl Transitions {
    pub(super) fn restart(&mut self, cause: Restart) {
        *self = Self {
            has_processes: self.has_processes || cause == Restart::Process,
            without_result: std::mem::take(&mut self.without_result),
            with_result: std::mem::take(&mut self.with_result),
            ..Self::default()
        };
    }

    /// Prepares for a history.
    pub(super) fn begin(&mut self, calls: &[Call], model: &Description) {
        let updates = calls.iter().filter(|call| {
            !model.exact_results && call.outcome == Outcome::Ok && !super::is_read(&model.reads, &call.f)
        });
        let (repeating, others): (Vec<&Call>, Vec<&Call>) =
            updates.partition(|call| call.answer.as_ref() == Some(&call.argument));
        let mut names = BTreeSet::from_iter(repeating.iter().map(|call| Arc::clone(&call.f)));
        others.iter().for_each(|call| _ = names.remove(&call.f));
        names.retain(|name| !self.with_result.contains(name));
        if std::mem::replace(&mut self.without_result, names) != self.without_result {
            self.successors.clear();
        }
    }
}

/// A state after an operation, the result that the operation then has, and whether that is the observed one.
pub(super) type Successor = (u32, Value, bool);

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
    /// Whether it visits states that no order of the history may reach. A model need not handle those, so an error means that the
    /// step is impossible.
    is_lenient: bool,
    /// The results that the culprit of a violation could have had.
    pub(super) expected: RefCell<Vec<String>>,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        process: &'a mut Process,
        transitions: &'a mut Transitions,
        history: &'a [Call],
        part: &[u32],
        deadline: Option<Instant>,
    ) -> Result<Self, Stop> {
        #[derive(Deserialize)]
        struct Initial {
            state: Value,
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Err(Stop::Limit);
        }
        let Initial { state } = process.ask_until("initial", "", deadline)?;
        let calls: Vec<(u32, &Call)> = part
            .iter()
            .map(|index| (*index, &history[*index as usize]))
            .collect();
        let (mut ops, mut about) = (Vec::new(), HashMap::new());
        for (position, (_, call)) in calls.iter().enumerate() {
            let op = transitions
                .ops
                .number(&json::text(&Op::new(call, transitions.has_processes)));
            about
                .entry(op)
                .or_insert((position, super::is_read(&process.description.reads, &call.f)));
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
            is_lenient: false,
            expected: RefCell::default(),
        })
    }

    /// Whether a result of the calls depends on an update. Some others may have failed.
    pub(super) fn has_dependent_result(mut self, has_failures: bool) -> Result<bool, Stop> {
        self.is_lenient = true;
        let request = |at: usize| {
            let call = self.calls[at].1;
            (&call.f, &call.key, &call.argument)
        };
        let found = has_dependent_result(&self, &self.ops, request, has_failures);
        self.stop.take().map_or(Ok(found), Err)
    }

    /// Returns the result, and whether the program was interrupted.
    pub(super) fn run(&mut self, limits: &Options) -> (Result<Verdict, Stop>, bool) {
        self.bytes_max = limits.memory_limit_bytes;
        let limits = Options {
            time_limit: self
                .deadline
                .map(|deadline| deadline.saturating_duration_since(Instant::now())),
            // Without knowledge of the model, only reads could be removed. `explain` does better.
            shrink_time_limit: Duration::ZERO,
            ..limits.clone()
        };
        let verdict = check_model(&*self, &self.ops, &limits);
        let result = match verdict {
            _ if self.stop.get_mut().is_some() => Err(Stop::Limit),
            ModelVerdict::Unknown(_) => Err(Stop::Limit),
            ModelVerdict::Linearizable(_) => Ok(Verdict::Valid),
            ModelVerdict::Disagreement => Ok(Verdict::Unknown(
                "two algorithms disagree; please report this with the history".to_owned(),
            )),
            ModelVerdict::NotLinearizable(stuck) if self.guess_before(stuck.culprit).is_some() => Ok(
                Verdict::Unknown(self.guess_before(stuck.culprit).unwrap_or_default()),
            ),
            ModelVerdict::NotLinearizable(mut stuck) => {
                let earliest = Instant::now() + real(EXPLANATION_TIME);
                (self.deadline, self.bytes_max) = (self.deadline.map(|it| it.max(earliest)), usize::MAX);
                self.is_lenient = true;
                let mut found = self.explain(&stuck);
                if self.stop.get_mut().is_some() {
                    // The explanation rests on transitions that the program did not provide.
                    stuck.dead.clear();
                    found = self.explain(&stuck);
                }
                if self.stop.get_mut().is_none() {
                    *self.stop.get_mut() = self.check_omitted_reads().err();
                }
                Ok(Verdict::Invalid(found))
            }
        };
        match self.stop.take() {
            Some(Stop::Timeout(_)) if result.is_ok() => (result, true),
            None | Some(Stop::Limit) => (result, false),
            Some(stop) => (Err(stop), false),
        }
    }

    /// Why a violation at `culprit` may be false: the model stored the unknown result of an earlier operation.
    fn guess_before(&self, culprit: u32) -> Option<String> {
        let (end_ns, program) = (self.ops[culprit as usize].end_ns?, self.program.borrow());
        let is_guessed = |it: &TimedOp<u32>| it.start_ns <= end_ns && program.1.guessed.contains(&it.op);
        let [guessed, culprit] =
            [self.ops.iter().position(is_guessed)?, culprit as usize].map(|at| self.calls[at].1);
        Some(format!(
            "no linearization explains process {}'s {}, but the model stored the unknown result of process {}'s {} in \
             its state; if `op.result is UNKNOWN`, yield each possible outcome",
            culprit.process,
            describe(culprit),
            guessed.process,
            describe(guessed)
        ))
    }

    /// The search omits the reads of unknown outcome. If one of them is really an update, a violation may be false.
    fn check_omitted_reads(&self) -> Result<(), Stop> {
        let omitted = self
            .ops
            .iter()
            .filter(|it| it.end_ns.is_none() && self.is_pure(&it.op));
        let omitted = BTreeSet::from_iter(omitted.map(|it| it.op));
        let mut states = BTreeSet::from([self.initial]);
        let is_own = |(state, op): &(u32, u32)| self.about.contains_key(op).then_some(*state);
        states.extend(self.program.borrow().1.successors.keys().filter_map(is_own));
        let steps = states
            .iter()
            .flat_map(|state| omitted.iter().map(move |op| (*state, *op)));
        for (state, op) in steps.take(OMITTED_STEPS_MAX) {
            match self.request_step(state, op) {
                Ok(successors) => self.check_read(state, op, &successors)?,
                // A model need not handle a read without a result.
                Err(Stop::Error(_)) => {}
                Err(stop) => return Err(stop),
            }
        }
        Ok(())
    }

    fn check_read(&self, state: u32, op: u32, successors: &[Successor]) -> Result<(), Stop> {
        let (position, is_read) = self.about[&op];
        if !is_read || successors.iter().all(|(next, ..)| *next == state) {
            return Ok(());
        }
        let problem = format!(
            "`{}` changed the state; remove it from the reads",
            self.calls[position].1.f
        );
        Err(self.error(position, self.program.borrow().0.error(&problem)))
    }

    fn error(&self, position: usize, why: String) -> Stop {
        let (index, call) = self.calls[position];
        Stop::Error(BadCall {
            call: index,
            event: call.events.0,
            why,
        })
    }

    /// The first call of an operation.
    pub(super) fn first_call(&self, op: u32) -> &Call {
        self.calls[self.about[&op].0].1
    }

    /// A state as the model displays it.
    pub(super) fn display(&self, state: u32) -> String {
        let text = Arc::clone(&self.program.borrow().1.states.texts[state as usize]);
        serde_json::from_str(&text).unwrap_or_else(|_| text.to_string())
    }

    /// The possible outcomes of an operation. `None` after an error, or once the search has stopped.
    pub(super) fn outcomes(&self, state: u32, op: u32) -> Option<Vec<Successor>> {
        let mut stop = self.stop.borrow_mut();
        if stop.is_some() {
            return None;
        }
        self.request_step(state, op)
            .and_then(|successors| self.check_read(state, op, &successors).map(|()| successors))
            .map_err(|why| {
                *stop = Some(why).filter(|why| !(self.is_lenient && matches!(why, Stop::Error(_))));
            })
            .ok()
    }

    fn request_step(&self, state: u32, number: u32) -> Result<Vec<Successor>, Stop> {
        #[derive(Deserialize)]
        struct Stepped {
            outcomes: Option<Vec<(Value, Value)>>,
            #[serde(default)]
            matches: Vec<bool>,
            restart: Option<Restart>,
            #[serde(default)]
            guessed: bool,
        }
        let (process, known) = &mut *self.program.borrow_mut();
        if known.bytes > self.bytes_max || self.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Err(Stop::Limit);
        }
        let position = self.about[&number].0;
        let (call, error) = (self.calls[position].1, |why| self.error(position, why));
        let fields = format!(
            ",\"state\":{},\"op\":{}",
            known.states.texts[state as usize], known.ops.texts[number as usize]
        );
        let stepped: Stepped = match process.ask_until("step", &fields, self.deadline) {
            Err(NoResponse::Error(why)) => return Err(error(why)),
            response => response?,
        };
        let outcomes = match (stepped.restart, stepped.outcomes) {
            (Some(cause), _) => return Err(Stop::Restart(cause)),
            (None, Some(outcomes)) => outcomes,
            (None, None) => {
                return Err(error(
                    process.error("its response to `step` must have `outcomes`"),
                ));
            }
        };
        known.guessed.extend(stepped.guessed.then_some(number));
        let (mut successors, mut matches) = (Vec::new(), stepped.matches.into_iter());
        for (next, result) in outcomes {
            let (text, count) = (next.to_string(), known.states.texts.len());
            let next = known.states.number(&text);
            known.bytes += ENTRY_BYTES + (known.states.texts.len() - count) * STATE_COPIES * text.len();
            let is_observed = match (matches.next(), Op::new(call, false).result) {
                (Some(is_observed), _) => is_observed,
                (None, Some(observed)) if observed.has_large_integer() => {
                    let problem = "a result has an integer beyond 64 bits; compare it in `step`, and respond with `matches`";
                    return Err(error(process.error(problem)));
                }
                (None, observed) => {
                    observed.is_none_or(|it| serde_json::to_value(it).is_ok_and(|it| is_same(&result, &it)))
                }
            };
            if is_observed && call.outcome == Outcome::Ok && !result.is_null() {
                known.with_result.insert(Arc::clone(&call.f));
            }
            let has_no_result = result.is_null() && known.without_result.contains(&call.f);
            successors.push((next, result, is_observed || has_no_result));
        }
        Ok(successors)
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
        let Some(outcomes) = self.outcomes(*state, *number) else {
            return Vec::new();
        };
        let mut successors: Vec<u32> = outcomes
            .into_iter()
            .filter_map(|(state, _, is_observed)| is_observed.then_some(state))
            .collect();
        successors.sort_unstable();
        successors.dedup();
        let (_, known) = &mut *self.program.borrow_mut();
        known.successors.insert((*state, *number), successors.clone());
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
