//! Atomic transactions on several registers: `[[:r key value] [:w key value]]`. The initial value is nil, or
//! [`Calls::initial`].

use std::borrow::Cow;

use rustc_hash::FxHashSet;

use super::initial::{Touch, unwritten};
use super::lower::{
    BadCall, Named, Names, Part, Symbols, may_have_happened, no_such, objects, ok_result, wrong_value,
};
use super::tied::{self, Tied};
use super::why::{Case, Change, Question, describe_call, value};
use super::{Model, TimedOp};
use crate::call::{Call, Calls, Datum};
use crate::history::Outcome;
use crate::necessary::Access;

/// One read or write of a transaction: the register and the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Step {
    Read(u32, u32),
    Write(u32, u32),
}

impl tied::Step for Step {
    fn key(&mut self) -> &mut u32 {
        let (Self::Read(key, _) | Self::Write(key, _)) = self;
        key
    }
}

pub(super) type Op = Vec<Step>;

pub(super) struct MultiRegister {
    keys: Vec<Datum>,
    names: Names,
}

impl Model for MultiRegister {
    /// The value of each register.
    type State = Vec<u32>;
    type Op = Op;

    fn initial(&self) -> Vec<u32> {
        vec![0; self.keys.len()]
    }

    fn step(&self, state: &Vec<u32>, op: &Op) -> Vec<Vec<u32>> {
        let mut after = state.clone();
        for step in op {
            match *step {
                Step::Read(key, value) if after[key as usize] != value => return vec![],
                Step::Read(..) => {}
                Step::Write(key, value) => after[key as usize] = value,
            }
        }
        vec![after]
    }

    fn is_pure(&self, op: &Op) -> bool {
        op.iter().all(|step| matches!(step, Step::Read(..)))
    }

    fn is_blind(&self, op: &Op) -> bool {
        op.iter().all(|step| matches!(step, Step::Write(..)))
    }

    fn overwrites(&self, op: &Op) -> bool {
        let writes = |key| (op.iter()).any(|step| matches!(step, Step::Write(k, _) if *k == key));
        self.is_blind(op) && (0..self.keys.len() as u32).all(writes)
    }

    fn state_bytes(&self, state: &Vec<u32>) -> usize {
        size_of::<Vec<u32>>() + 4 * state.len()
    }
}

impl Named for MultiRegister {
    fn parts(calls: &Calls) -> Result<Vec<Part<Self>>, BadCall> {
        let initial = calls.initial.as_ref().unwrap_or(&Datum::Nil);
        let (mut keys, mut symbols) = (Symbols::new(), Symbols::beginning_with(initial));
        let collections = unwritten_collections(calls);
        let all = objects(calls, |call| {
            let op = op(call, &collections, &mut keys, &mut symbols)?.filter(|op| !op.is_empty());
            Ok(op.map(|op| (None, op)))
        })?;
        let (keys, names) = (keys.names(), symbols.names());
        let part = |tied: Tied<Step>| Part {
            label: Some(tied::label(&tied.keys, &keys)),
            model: Self {
                keys: tied.keys.iter().map(|key| keys.of(*key).clone()).collect(),
                names: names.clone(),
            },
            ops: tied.ops,
            calls: tied.calls,
        };
        Ok(all.into_iter().flat_map(tied::split).map(part).collect())
    }

    fn show(&self, state: &Vec<u32>) -> String {
        let held = self.keys.iter().zip(state);
        let held: Vec<String> = held
            .map(|(key, value)| format!("{key} {}", self.names.of(*value)))
            .collect();
        format!("{{{}}}", held.join(", "))
    }

    fn accesses(&self, op: &Op, each: &mut dyn FnMut(Access)) {
        for (at, step) in op.iter().enumerate() {
            match *step {
                Step::Read(key, value) if written(&op[..at], key).is_none() => {
                    each(Access::Sees(key.into(), value));
                }
                Step::Write(key, value) if written(&op[at + 1..], key).is_none() => {
                    each(Access::Writes(key.into(), value));
                }
                _ => {}
            }
        }
    }

    fn why(&self, case: &Case<'_, Op>) -> Option<String> {
        let op = case.culprit();
        // A read of its own write says nothing about other transactions.
        let reads = (op.iter().enumerate()).filter_map(|(at, step)| match *step {
            Step::Read(key, seen) if written(&op[..at], key).is_none() => Some((key, seen)),
            _ => None,
        });
        let reads: Vec<(u32, u32)> = reads.collect();
        let single = reads
            .iter()
            .find_map(|(key, seen)| self.explain_read(case, *key, *seen));
        single.or_else(|| self.why_not_half(case, &reads))
    }

    fn beginnings(&self, ops: &[TimedOp<Op>]) -> Vec<Datum> {
        let touch = |step: &Step| match *step {
            Step::Read(key, value) => Touch::Sees(key, value),
            Step::Write(key, value) => Touch::Writes(key, value),
        };
        unwritten(ops, &self.names, |op| op.iter().map(touch).collect())
    }
}

impl MultiRegister {
    /// The key with this number.
    pub(super) fn key(&self, key: u32) -> &Datum {
        &self.keys[key as usize]
    }

    /// Explains a read of only some of one transaction's writes.
    fn why_not_half(&self, case: &Case<'_, Op>, reads: &[(u32, u32)]) -> Option<String> {
        let writers = |(key, value): (u32, u32)| {
            let writes = move |(_, op): &(u32, &TimedOp<Op>)| written(&op.op, key) == Some(value);
            case.others().filter(writes)
        };
        let is_before = |op: &TimedOp<Op>, of: &TimedOp<Op>| op.end_ns.is_some_and(|end| end < of.start_ns);
        let name = |key: u32| value(&self.keys[key as usize]);
        reads.iter().filter(|(_, seen)| *seen != 0).find_map(|new| {
            let (at, of) = writers(*new).next().filter(|_| writers(*new).count() == 1)?;
            let mut others = reads
                .iter()
                .filter(|(key, seen)| *key != new.0 && written(&of.op, *key).is_some_and(|new| new != *seen));
            let old = others.find(|old| writers(**old).all(|(_, op)| is_before(op, of)))?;
            Some(format!(
                "{} saw what {} wrote to {}, but saw the earlier value of {}",
                case.who(case.culprit),
                describe_call(case.call(at)),
                name(new.0),
                name(old.0)
            ))
        })
    }

    /// Why the culprit cannot have read this value.
    fn explain_read(&self, case: &Case<'_, Op>, key: u32, seen: u32) -> Option<String> {
        let (name, of) = (value(self.names.of(seen)), value(&self.keys[key as usize]));
        let change = |op: &Op| match written(op, key) {
            Some(new) if new == seen => Change::So,
            Some(_) => Change::Not,
            None => Change::Nothing,
        };
        let saw = format!("{} read {name} from {of}", case.who(case.culprit));
        let leaves = |op: &Op| written(op, key) == Some(seen);
        if seen != 0 && !case.others().any(|(_, op)| leaves(&op.op)) {
            let writes = |op: &Op| op.contains(&Step::Write(key, seen));
            if let Some((at, _)) = case.others().find(|(_, op)| writes(&op.op)) {
                let describe_call = describe_call(case.call(at));
                return Some(format!(
                    "{saw}, which {describe_call} had overwritten itself before it completed"
                ));
            }
            if writes(&case.ops[case.culprit as usize].op) {
                return Some(format!(
                    "{saw} before it wrote that value itself, and no other op left it there"
                ));
            }
        }
        let reads_other = |step: &Step| matches!(*step, Step::Read(k, other) if k == key && other != seen);
        case.explain_question(&Question {
            saw,
            made: format!("wrote {name} to {of}"),
            at_first: seen == 0,
            change: &change,
            shows_not: &|op| op.iter().any(reads_other),
            showed: "",
            ended: "",
            failed: &|_| false,
        })
    }
}

/// What a transaction leaves in a register, if it writes it.
fn written(op: &[Step], key: u32) -> Option<u32> {
    op.iter().rev().find_map(|step| match *step {
        Step::Write(k, value) if k == key => Some(value),
        _ => None,
    })
}

/// The keys that are read as empty collections and never written. They are unused lists or sets, so empty is equivalent
/// to nil.
fn unwritten_collections(calls: &Calls) -> FxHashSet<Datum> {
    let is_empty = |value: &Datum| value.elements().is_some_and(|elements| elements.is_empty());
    if calls
        .initial
        .as_ref()
        .is_some_and(|initial| initial.elements().is_some())
    {
        // Then registers hold collections.
        return FxHashSet::default();
    }
    let (mut found, mut others) = (FxHashSet::default(), FxHashSet::default());
    for (call, is_ok) in calls.calls.iter().map(|call| (call, call.outcome == Outcome::Ok)) {
        let single = call.key.as_ref().filter(|_| &*call.f != "txn");
        let steps = match single {
            Some(key) if call.f.starts_with('r') => {
                vec![(
                    &*call.f,
                    Cow::Borrowed(key),
                    ok_result(call).unwrap_or(&Datum::Nil),
                )]
            }
            Some(key) => vec![(&*call.f, Cow::Borrowed(key), &call.argument)],
            // An invalid call is reported later, when it is parsed.
            None => tied::steps(call, "").unwrap_or_default(),
        };
        for (f, key, value) in steps {
            if f.starts_with('w') || (is_ok && *value != Datum::Nil && !is_empty(value)) {
                others.insert(key.into_owned());
            } else if is_ok && is_empty(value) {
                found.insert(key.into_owned());
            }
        }
    }
    found.retain(|key| !others.contains(key));
    found
}

fn op(
    call: &Call,
    collections: &FxHashSet<Datum>,
    keys: &mut Symbols,
    symbols: &mut Symbols,
) -> Result<Option<Op>, String> {
    if !may_have_happened(call) {
        return Ok(None);
    }
    let is_known = call.outcome == Outcome::Ok;
    let single = match &*call.f {
        "txn" => None,
        "read" | "r" | "write" | "w" if call.key.is_some() => Some(&*call.f),
        "read" | "r" | "write" | "w" => return Err(format!("`{}` has no key", call.f)),
        _ => return Err(no_such("multi-register", call, "txn, read and write")),
    };
    let mut steps = Vec::new();
    let mut push = |f: &str, key: &Datum, value: &Datum| {
        let (number, is_read) = (keys.number(key), f.starts_with('r'));
        if !is_read {
            steps.push(Step::Write(number, symbols.number(value)));
        } else if is_known {
            let seen = match collections.contains(key) {
                true => 0,
                false => symbols.number(value),
            };
            steps.push(Step::Read(number, seen));
        }
    };
    if let (Some(f), Some(key)) = (single, &call.key) {
        let value = if f.starts_with('r') {
            ok_result(call).unwrap_or(&Datum::Nil)
        } else {
            &call.argument
        };
        push(f, key, value);
        return Ok(Some(steps));
    }
    const EXPECTED: &str = "a list of [:r key value] and [:w key value]";
    for (f, key, value) in tied::steps(call, EXPECTED)? {
        match f {
            "r" | "read" | "w" | "write" => push(f, &key, value),
            _ => return Err(wrong_value(call, EXPECTED, tied::recorded(call))),
        }
    }
    Ok(Some(steps))
}
