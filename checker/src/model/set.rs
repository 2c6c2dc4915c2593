//! A set, initially empty: `add v`, `remove v`, `contains v` (true or false), and `read` of all elements. If no op
//! reads all elements, each element is a separate object. `write`, `insert` and `broadcast` are accepted as other names
//! for `add`.

use super::lower::{
    BadCall, Named, Names, Object, Part, Symbols, may_have_happened, no_such, objects, ok_result, wrong_value,
};
use super::why::{Case, Change, QUESTIONS_MAX, Question, value};
use super::{Model, Shortcut, TimedOp, grow_only};
use crate::budget::{Budget, LimitExceeded};
use crate::call::{Call, Calls, Datum};
use crate::necessary::Access;
use rustc_hash::FxHashSet;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Op {
    Add(u32),
    Remove(u32),
    Contains(u32, bool),
    /// All elements, sorted. A response with a duplicate element is never valid.
    Read(Box<[u32]>),
    /// Replaces an op on an element that was omitted.
    Nothing,
}

impl Op {
    /// The element, if the op concerns exactly one.
    fn element(&self) -> Option<u32> {
        match self {
            Self::Add(element) | Self::Remove(element) | Self::Contains(element, _) => Some(*element),
            Self::Read(_) | Self::Nothing => None,
        }
    }
}

pub(super) struct Set {
    names: Names,
}

impl Model for Set {
    /// The elements, sorted.
    type State = Vec<u32>;
    type Op = Op;

    fn initial(&self) -> Vec<u32> {
        Vec::new()
    }

    fn step(&self, elements: &Vec<u32>, op: &Op) -> Vec<Vec<u32>> {
        let mut next = elements.clone();
        match self.advance(&mut next, op) {
            Some(true) => vec![next],
            _ => vec![],
        }
    }

    fn advance(&self, elements: &mut Vec<u32>, op: &Op) -> Option<bool> {
        Some(match op {
            Op::Add(value) => {
                if let Err(at) = elements.binary_search(value) {
                    elements.insert(at, *value);
                }
                true
            }
            Op::Remove(value) => {
                if let Ok(at) = elements.binary_search(value) {
                    elements.remove(at);
                }
                true
            }
            Op::Contains(value, result) => elements.binary_search(value).is_ok() == *result,
            Op::Read(all) => **all == **elements,
            Op::Nothing => true,
        })
    }

    fn is_pure(&self, op: &Op) -> bool {
        matches!(op, Op::Contains(..) | Op::Read(_) | Op::Nothing)
    }

    /// An update helps a response that needs it, and an opposite update of its element.
    fn may_help(&self, elements: &Vec<u32>, op: &Op, other: &Op) -> bool {
        let (Op::Add(element) | Op::Remove(element)) = op else {
            return false;
        };
        let (adds, is_in) = (matches!(op, Op::Add(_)), elements.binary_search(element).is_ok());
        match other {
            Op::Read(all) => adds != is_in && all.binary_search(element).is_ok() == adds,
            Op::Contains(queried, result) => adds != is_in && queried == element && *result == adds,
            _ => other.element() == Some(*element) && other != op,
        }
    }

    fn shortcut(&self, ops: &[TimedOp<Op>], budget: &Budget) -> Result<Option<Shortcut>, LimitExceeded> {
        grow_only::decide(ops, budget)
    }

    /// Elements are independent, so an element can be removed from every response, together with all ops on it.
    fn without<'a>(
        &self,
        kept: &[TimedOp<Op>],
        gone: &mut dyn Iterator<Item = &'a Op>,
    ) -> Option<(Self, Vec<TimedOp<Op>>)>
    where
        Op: 'a,
    {
        let updated = gone.filter(|op| !self.is_pure(op));
        let out: FxHashSet<u32> = updated.filter_map(Op::element).collect();
        let op = |op: &Op| match op {
            Op::Read(all) => Op::Read(
                all.iter()
                    .copied()
                    .filter(|element| !out.contains(element))
                    .collect(),
            ),
            op if op.element().is_some_and(|element| out.contains(&element)) => Op::Nothing,
            op => op.clone(),
        };
        let ops = kept.iter().map(|timed| TimedOp {
            op: op(&timed.op),
            ..*timed
        });
        let names = self.names.clone();
        Some((Self { names }, ops.collect()))
    }

    fn state_bytes(&self, elements: &Vec<u32>) -> usize {
        size_of::<Vec<u32>>() + 4 * elements.len()
    }
}

impl Named for Set {
    fn parts(calls: &Calls) -> Result<Vec<Part<Self>>, BadCall> {
        let alone = !calls
            .calls
            .iter()
            .any(|call| is_read(&call.f) && ok_result(call).is_some());
        let mut symbols = Symbols::new();
        let objects = objects(calls, |call| {
            let Some(op) = op(call, &mut symbols)? else {
                return Ok(None);
            };
            let key = match (&call.key, alone) {
                (key, false) => key.clone(),
                (None, true) => Some(call.argument.clone()),
                (Some(key), true) => Some(Datum::Vector(vec![key.clone(), call.argument.clone()])),
            };
            Ok(Some((key, op)))
        })?;
        let names = symbols.names();
        let part = |object: Object<Op>| object.by(Self { names: names.clone() });
        Ok(objects.into_iter().map(part).collect())
    }

    fn show(&self, elements: &Vec<u32>) -> String {
        format!("#{{{}}}", self.names.list(elements.iter().copied()))
    }

    fn accesses(&self, op: &Op, each: &mut dyn FnMut(Access)) {
        match op {
            Op::Add(element) => each(Access::Writes((*element).into(), 1)),
            Op::Remove(element) => each(Access::Writes((*element).into(), 0)),
            Op::Contains(element, is_in) => each(Access::Sees((*element).into(), (*is_in).into())),
            Op::Read(all) => all
                .iter()
                .for_each(|element| each(Access::Sees((*element).into(), 1))),
            Op::Nothing => {}
        }
    }

    fn why(&self, case: &Case<'_, Op>) -> Option<String> {
        match case.culprit() {
            Op::Contains(element, is_in) => self.explain_element(case, *element, *is_in),
            Op::Read(all) => {
                // Do not blame an element whose ops are not shown.
                let hidden = case.others().filter(|(at, _)| !case.is_shown(*at));
                let hidden: FxHashSet<u32> = hidden.filter_map(|(_, op)| op.op.element()).collect();
                if let Some(element) = doubled(all).find(|element| !hidden.contains(element)) {
                    let (who, element) = (case.who(case.culprit), value(self.names.of(element)));
                    return Some(format!(
                        "{who}'s read has {element} twice, but a set has no duplicates"
                    ));
                }
                let surplus = all.iter().filter(|element| !hidden.contains(element));
                let surplus = surplus.map(|element| (*element, true));
                let seen = case.shown().flat_map(|(_, op)| match &op.op {
                    Op::Read(all) => all.to_vec(),
                    op => op.element().into_iter().collect(),
                });
                let lacking = seen.filter(|element| all.binary_search(element).is_err());
                let mut queried = surplus
                    .chain(lacking.map(|element| (element, false)))
                    .take(QUESTIONS_MAX);
                let element = queried.find_map(|(element, is_in)| self.explain_element(case, element, is_in));
                element.or_else(|| self.why_not_both(case, all))
            }
            Op::Add(_) | Op::Remove(_) | Op::Nothing => None,
        }
    }
}

impl Set {
    /// The element with this number.
    pub(super) fn name(&self, element: u32) -> &Datum {
        self.names.of(element)
    }

    /// Explains two responses that each contain an element missing from the other, although neither element is removed.
    fn why_not_both(&self, case: &Case<'_, Op>, all: &[u32]) -> Option<String> {
        let removes = |element: u32| case.others().any(|(_, op)| op.op == Op::Remove(element));
        let only = |some: &[u32], others: &[u32]| {
            let mut only = some
                .iter()
                .filter(|element| others.binary_search(element).is_err());
            only.find(|element| !removes(**element)).copied()
        };
        // An element that was removed later may be missing from a later response.
        let mut returned = case
            .shown()
            .filter(|(_, op)| op.end_ns.is_some_and(|end| end <= case.end_ns()));
        returned.find_map(|(at, op)| {
            let Op::Read(other) = &op.op else { return None };
            let (own, theirs) = (only(all, other)?, only(other, all)?);
            let (own, theirs) = (value(self.names.of(own)), value(self.names.of(theirs)));
            Some(format!(
                "{}'s read has {own} and lacks {theirs}, {}'s has {theirs} and lacks {own}, and neither was \
                 removed",
                case.who(case.culprit),
                case.who(at)
            ))
        })
    }

    /// Explains why the culprit cannot have observed this element as present, or as absent.
    fn explain_element(&self, case: &Case<'_, Op>, element: u32, is_in: bool) -> Option<String> {
        let name = self.names.of(element);
        let who = case.who(case.culprit);
        let change = |op: &Op| match op {
            Op::Add(other) | Op::Remove(other) if *other != element => Change::Nothing,
            Op::Add(_) if is_in => Change::So,
            Op::Remove(_) if !is_in => Change::So,
            Op::Add(_) | Op::Remove(_) => Change::Not,
            Op::Contains(..) | Op::Read(_) | Op::Nothing => Change::Nothing,
        };
        let shows_not = |op: &Op| match op {
            Op::Contains(other, found) => *other == element && *found != is_in,
            Op::Read(all) => all.binary_search(&element).is_ok() != is_in,
            _ => false,
        };
        case.explain_question(&Question {
            saw: match (case.culprit(), is_in) {
                (Op::Read(_), true) => format!("{who}'s read has {}", value(name)),
                (Op::Read(_), false) => format!("{who}'s read lacks {}", value(name)),
                (_, true) => format!("{who} found {} in the set", value(name)),
                (_, false) => format!("{who} did not find {} in the set", value(name)),
            },
            made: if is_in { "added it" } else { "removed it" }.to_owned(),
            at_first: !is_in,
            change: &change,
            shows_not: &shows_not,
            showed: if is_in { "missed it" } else { "found it" },
            ended: "",
            failed: &|call| is_in && is_addition(&call.f) && call.argument == *name,
        })
    }
}

/// Whether a function of this name adds its argument to a set.
pub(super) fn is_addition(f: &str) -> bool {
    matches!(f, "add" | "write" | "w" | "insert" | "broadcast")
}

/// Whether a function of this name returns all elements of a set.
pub(super) fn is_read(f: &str) -> bool {
    matches!(f, "read" | "read-all")
}

/// The elements in the result of a read.
pub(super) fn elements<'a>(call: &Call, result: &'a Datum) -> Result<Vec<&'a Datum>, String> {
    match result {
        Datum::Nil => Ok(Vec::new()),
        all => all
            .elements()
            .ok_or_else(|| wrong_value(call, "a collection", all)),
    }
}

/// The duplicate elements of a sorted list.
pub(super) fn doubled(all: &[u32]) -> impl Iterator<Item = u32> {
    all.array_windows()
        .filter(|[a, b]| a == b)
        .map(|&[element, _]| element)
}

pub(super) fn op(call: &Call, symbols: &mut Symbols) -> Result<Option<Op>, String> {
    Ok(match &*call.f {
        f if is_addition(f) => may_have_happened(call).then(|| Op::Add(symbols.number(&call.argument))),
        "remove" => may_have_happened(call).then(|| Op::Remove(symbols.number(&call.argument))),
        "contains" => match ok_result(call) {
            Some(Datum::Bool(result)) => Some(Op::Contains(symbols.number(&call.argument), *result)),
            Some(other) => return Err(wrong_value(call, "true or false", other)),
            None => None,
        },
        f if is_read(f) => match ok_result(call) {
            Some(all) => {
                let elements = elements(call, all)?;
                let mut elements: Vec<u32> =
                    elements.into_iter().map(|value| symbols.number(value)).collect();
                elements.sort_unstable();
                Some(Op::Read(elements.into()))
            }
            None => None,
        },
        _ => return Err(no_such("set", call, "add, remove, contains and read")),
    })
}
