//! Checking strict serializability as linearizability: the store is one object, and each transaction is one operation.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_checker::call::Datum;
use splitbrain_checker::history::Outcome;
use splitbrain_checker::model::{Model, ModelVerdict, TimedOp, check_model};
use splitbrain_checker::sort::SortByInts;

use super::Counted;
use crate::anomaly::{Anomaly, AnomalyKind};
use crate::level::Level;
use crate::limits::{LimitExceeded, Limits};
use crate::micro_ops::{MicroOp, MicroOpKind, sequence};

/// The anomaly that violates strict serializability, or `None` if it holds. Versions are ignored.
///
/// # Errors
/// The limit that was reached first.
pub(super) fn search(counted: &Counted<'_>, limits: &Limits) -> Result<Option<Anomaly>, String> {
    let (store, places) = Store::of(counted);
    let txns: Vec<u32> = (0..counted.ops.len() as u32)
        .filter(|txn| counted.call(*txn).outcome != Outcome::Fail)
        .collect();
    let timed = |txn: &u32| TimedOp {
        op: counted.ops[*txn as usize]
            .iter()
            .map(|op| (places[op.key], *op))
            .collect(),
        start_ns: counted.call(*txn).invoked_ns,
        end_ns: counted.call(*txn).end_ns(),
    };
    let ops: Vec<_> = txns.iter().map(timed).collect();
    match check_model(&store, &ops, &limits.for_search()) {
        ModelVerdict::Linearizable(order)
            if keeps_sessions(counted, order.iter().map(|at| txns[*at as usize])) =>
        {
            Ok(None)
        }
        ModelVerdict::NotLinearizable(stuck) => {
            let Level { isolation, order } = Level::STRICT;
            let sentence = "no serial order of transactions that respects real time explains the reads up to the \
                 completion of T1";
            let culprit = [txns[stuck.culprit as usize]];
            Ok(Some(Anomaly::with_explanation(
                AnomalyKind::against(isolation, false),
                order,
                &culprit,
                sentence.to_owned(),
            )))
        }
        ModelVerdict::Unknown(_) => Err(limits.check(0).err().unwrap_or(LimitExceeded::Memory).to_string()),
        ModelVerdict::Linearizable(_) | ModelVerdict::Disagreement => {
            Err(LimitExceeded::Inconclusive.to_string())
        }
    }
}

/// Whether the order respects each process's order. Real time does not imply that if two events have the same
/// timestamp.
fn keeps_sessions(counted: &Counted<'_>, mut order: impl Iterator<Item = u32>) -> bool {
    let mut latest = BTreeMap::new();
    order.all(|txn| {
        let call = counted.call(txn);
        let latest = latest.entry(&call.process).or_insert(txn);
        *latest = txn.max(*latest);
        *latest == txn || call.outcome != Outcome::Ok
    })
}

/// The value of a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Object<'a> {
    /// `None` for an account with an unknown initial balance, until it is read.
    Counter(Option<i128>),
    Register(&'a Datum),
    List(Vec<&'a Datum>),
    Set(BTreeSet<&'a Datum>),
}

impl<'a> Object<'a> {
    /// Applies a micro-op, and returns whether its result is legal.
    fn apply(&mut self, op: &MicroOp<'a>) -> bool {
        let number = i128::from(op.value.as_int().unwrap_or(0));
        if op.kind == MicroOpKind::Read {
            return match self {
                Self::Counter(sum) => *sum.get_or_insert(number) == number,
                Self::Register(value) => *value == op.value,
                Self::List(list) => list.iter().copied().eq(sequence(op.value).unwrap_or_default()),
                Self::Set(set) => *set == op.value.elements().into_iter().flatten().collect(),
            };
        }
        match self {
            Self::Counter(sum) => *sum = sum.map(|sum| sum + number),
            Self::Register(value) => *value = op.value,
            Self::List(list) => list.push(op.value),
            Self::Set(set) => set.extend([op.value]),
        }
        true
    }
}

/// The initial state of all objects.
struct Store<'a>(Vec<Object<'a>>);

impl<'a> Store<'a> {
    /// Also returns the index of each key.
    fn of(counted: &Counted<'a>) -> (Self, BTreeMap<&'a Datum, usize>) {
        let register = Object::Register(counted.initial_of_registers().unwrap_or(&Datum::Nil));
        let mut objects = BTreeMap::new();
        // The type of a key follows from its writes, or from its reads if it is never written.
        let mut ops: Vec<&MicroOp<'a>> = counted.ops.iter().flatten().collect();
        ops.sort_by_ints(|op| (op.kind == MicroOpKind::Read, *op.value == Datum::Nil));
        for op in ops {
            objects.entry(op.key).or_insert_with(|| {
                match (counted.counters.get(op.key), op.kind, op.value) {
                    (Some(counter), ..) => Object::Counter(counter.initial),
                    (_, MicroOpKind::Read, value) if register == Object::Register(value) => register.clone(),
                    (_, MicroOpKind::Append, _)
                    | (_, MicroOpKind::Read, Datum::Vector(_) | Datum::List(_)) => Object::List(Vec::new()),
                    (_, MicroOpKind::Add, _) | (_, MicroOpKind::Read, Datum::Set(_)) => {
                        Object::Set(BTreeSet::new())
                    }
                    _ => register.clone(),
                }
            });
        }
        let places = objects.keys().copied().zip(0..).collect();
        (Self(objects.into_values().collect()), places)
    }
}

impl<'a> Model for Store<'a> {
    type State = Vec<Object<'a>>;
    type Op = Vec<(usize, MicroOp<'a>)>;

    fn initial(&self) -> Self::State {
        self.0.clone()
    }

    fn step(&self, state: &Self::State, txn: &Self::Op) -> Vec<Self::State> {
        let mut after = state.clone();
        let is_legal = txn.iter().all(|(place, op)| after[*place].apply(op));
        is_legal.then_some(after).into_iter().collect()
    }

    fn is_pure(&self, txn: &Self::Op) -> bool {
        txn.iter()
            .all(|(place, op)| op.kind == MicroOpKind::Read && self.0[*place] != Object::Counter(None))
    }

    fn state_bytes(&self, state: &Self::State) -> usize {
        let elements = |object: &Object<'_>| match object {
            Object::List(list) => list.len(),
            Object::Set(set) => 2 * set.len(),
            Object::Counter(_) | Object::Register(_) => 0,
        };
        size_of_val(&state[..]) + size_of::<&Datum>() * state.iter().map(elements).sum::<usize>()
    }
}
