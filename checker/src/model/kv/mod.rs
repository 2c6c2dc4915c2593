//! A key-value store of strings, with get, put and append. Every key is initially the empty string, and a get of nil is
//! equivalent to that. A delete is a put of the empty string.

mod epochs;
mod pieces;

use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::lower::{
    BadCall, Named, Object, Part, may_have_happened, no_such, objects, ok_result, wrong_value,
};
use super::sequence::{EMPTY, Tree, UNREAD};
use super::why::{Case, Change, QUESTIONS_MAX, Question, describe_call};
use super::{Model, Shortcut, TimedOp};
use crate::budget::{Budget, LimitExceeded};
use crate::call::{Call, Calls, Datum};
use crate::necessary::Access;

/// The prefix of a number's digits, which is distinct from every byte of a string.
const NUMBER: u32 = 256;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Op {
    /// The sequence is this.
    Is(u32),
    /// It becomes this.
    Put(u32),
    /// It grows by this.
    Append(Box<[u32]>),
}

/// The string of one key.
pub(super) struct KeyValue {
    tree: Tree,
    /// If the elements of the sequences are [`pieces`] instead of bytes, the text of each.
    texts: Option<Arc<Vec<Vec<u32>>>>,
}

impl KeyValue {
    fn new(requests: Vec<TimedOp<Request>>, texts: Option<Arc<Vec<Vec<u32>>>>) -> (Self, Vec<TimedOp<Op>>) {
        let mut tree = Tree::default();
        let mut nodes = tree
            .insert_all(requests.iter().filter_map(|op| op.op.got()))
            .into_iter();
        let ops = requests.into_iter().map(|op| TimedOp {
            op: match op.op {
                Request::Get(_) => Op::Is(nodes.next().expect("each was inserted")),
                Request::Put(sequence) => Op::Put(tree.grow(EMPTY, &sequence)),
                Request::Append(elements) => Op::Append(elements.into()),
            },
            start_ns: op.start_ns,
            end_ns: op.end_ns,
        });
        let ops = ops.collect();
        (Self { tree, texts }, ops)
    }

    /// An append that the string lacks, although it came before the get, and after the only op that can have written its first piece.
    fn why_skipped(&self, case: &Case<'_, Op>, seen: &[u32], saw: &str) -> Option<String> {
        let first = self.texts.as_ref().and(seen.get(..1))?;
        let writes_first = |op: &Op| match op {
            Op::Put(node) => *node == self.tree.grow(EMPTY, first),
            Op::Append(piece) => **piece == *first,
            Op::Is(_) => false,
        };
        let [(origin, op)] = case
            .others()
            .filter(|(_, op)| writes_first(&op.op))
            .collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let (skipped, _) = case.before().find(|(_, other)| {
            matches!(&other.op, Op::Append(piece) if !has(seen, piece))
                && op.end_ns.is_some_and(|end| end < other.start_ns)
        })?;
        Some(format!(
            "{saw}, which lacks an append that came after {}: {}",
            describe_call(case.call(origin)),
            case.returned(skipped)
        ))
    }
}

impl Model for KeyValue {
    type State = u32;
    type Op = Op;

    fn initial(&self) -> u32 {
        EMPTY
    }

    fn step(&self, state: &u32, op: &Op) -> Vec<u32> {
        let after = match op {
            Op::Is(node) => (state == node).then_some(*state),
            Op::Put(node) => Some(*node),
            Op::Append(elements) => Some(self.tree.grow(*state, elements)),
        };
        after.into_iter().collect()
    }

    fn is_pure(&self, op: &Op) -> bool {
        matches!(op, Op::Is(_)) || matches!(op, Op::Append(nothing) if nothing.is_empty())
    }

    fn is_blind(&self, op: &Op) -> bool {
        !matches!(op, Op::Is(_))
    }

    fn overwrites(&self, op: &Op) -> bool {
        matches!(op, Op::Put(_))
    }

    /// A string that is not a prefix of any read never becomes one by appending.
    fn sink(&self) -> Option<u32> {
        Some(UNREAD)
    }

    fn shortcut(&self, ops: &[TimedOp<Op>], budget: &Budget) -> Result<Option<Shortcut>, LimitExceeded> {
        budget.spend_steps(ops.len(), 0)?;
        Ok(self.texts.as_ref().and_then(|_| epochs::decide(&self.tree, ops)))
    }

    /// The pieces of appends that are gone are removed from all strings. A get that may follow a put that is gone does nothing.
    fn without<'a>(
        &self,
        kept: &[TimedOp<Op>],
        gone: &mut dyn Iterator<Item = &'a Op>,
    ) -> Option<(Self, Vec<TimedOp<Op>>)>
    where
        Op: 'a,
    {
        let texts = self.texts.clone()?;
        let (mut appended, mut put) = (FxHashSet::<u32>::default(), FxHashSet::default());
        for op in gone {
            match op {
                Op::Append(piece) => appended.extend(piece.first()),
                Op::Put(node) => _ = put.insert(*node),
                Op::Is(_) => {}
            }
        }
        let rest = |mut pieces: Vec<u32>| {
            pieces.retain(|piece| !appended.contains(piece));
            pieces
        };
        let op = |op: &TimedOp<Op>| {
            let requests = match &op.op {
                // No get can follow it, whatever is removed.
                Op::Put(UNREAD) => Request::Put(vec![UNREAD]),
                Op::Put(node) => Request::Put(rest(self.tree.elements(*node))),
                Op::Append(piece) => Request::Append(rest(piece.to_vec())),
                Op::Is(node) => {
                    let pieces = self.tree.elements(*node);
                    let first = self.tree.grow(EMPTY, pieces.get(..1).unwrap_or_default());
                    match put.contains(&first) || put.contains(&EMPTY) {
                        true => Request::Append(Vec::new()),
                        false => Request::Get(rest(pieces)),
                    }
                }
            };
            let does_nothing = matches!(&requests, Request::Append(nothing) if nothing.is_empty());
            TimedOp {
                op: requests,
                start_ns: op.start_ns,
                end_ns: op.end_ns.filter(|_| !does_nothing),
            }
        };
        Some(Self::new(kept.iter().map(op).collect(), Some(texts)))
    }
}

/// Whether `full_text` contains `part`.
fn has(full_text: &[u32], part: &[u32]) -> bool {
    part.is_empty() || full_text.windows(part.len()).any(|window| window == part)
}

/// An operation before interning.
enum Request {
    Get(Vec<u32>),
    Put(Vec<u32>),
    Append(Vec<u32>),
}

impl Request {
    fn got(&self) -> Option<&[u32]> {
        match self {
            Self::Get(sequence) => Some(sequence),
            Self::Put(_) | Self::Append(_) => None,
        }
    }
}

impl Named for KeyValue {
    fn parts(calls: &Calls) -> Result<Vec<Part<Self>>, BadCall> {
        let part = |mut object: Object<Request>| {
            let texts = pieces::split(&mut object.ops).map(Arc::new);
            let (model, ops) = Self::new(object.ops, texts);
            Part {
                label: object.key.map(|key| key.to_string()),
                ops,
                calls: object.calls,
                model,
            }
        };
        Ok(objects(calls, requests)?.into_iter().map(part).collect())
    }

    fn show(&self, state: &u32) -> String {
        if *state == UNREAD {
            return "something that was never read".to_owned();
        }
        let mut elements = self.tree.elements(*state);
        if let Some(texts) = &self.texts {
            elements = elements
                .iter()
                .flat_map(|piece| &texts[*piece as usize])
                .copied()
                .collect();
        }
        let bytes: Vec<u8> = elements.iter().filter_map(|b| u8::try_from(*b).ok()).collect();
        let text = String::from_utf8_lossy(&bytes);
        if elements.first() == Some(&NUMBER) {
            return text.into_owned();
        }
        Datum::string(&text).to_string()
    }

    fn show_after(&self, state: &u32, order: &mut dyn Iterator<Item = (&Op, &Call)>) -> String {
        if *state != UNREAD {
            return self.show(state);
        }
        let mut held = Datum::string("");
        for (op, call) in order {
            held = match (op, &held, &call.argument) {
                (Op::Is(_), ..) => continue,
                (Op::Append(_), Datum::Str(held), Datum::Str(end)) => Datum::string(&format!("{held}{end}")),
                (Op::Append(_), ..) => return self.show(state),
                (Op::Put(EMPTY), ..) | (Op::Put(_), _, Datum::Nil) => Datum::string(""),
                (Op::Put(_), _, put) => put.clone(),
            };
        }
        held.to_string()
    }

    /// The cell is the last element of the string.
    fn accesses(&self, op: &Op, each: &mut dyn FnMut(Access)) {
        let last = |node: u32| self.tree.last(node).map_or(0, |(_, element)| element + 1);
        match op {
            Op::Is(node) => each(Access::Sees(0, last(*node))),
            Op::Put(UNREAD) => each(Access::Writes(0, UNREAD)),
            Op::Put(node) => each(Access::Writes(0, last(*node))),
            Op::Append(elements) => elements
                .last()
                .into_iter()
                .for_each(|last| each(Access::Writes(0, last + 1))),
        }
    }

    fn why(&self, case: &Case<'_, Op>) -> Option<String> {
        let Op::Is(node) = *case.culprit() else {
            return None;
        };
        let seen = self.tree.elements(node);
        let change = |op: &Op| match op {
            Op::Put(put) if *put == node => Change::So,
            Op::Append(end) if seen.ends_with(end) => Change::So,
            Op::Put(_) | Op::Append(_) => Change::Not,
            Op::Is(_) => Change::Nothing,
        };
        let result = case.call(case.culprit).answer.as_ref().unwrap_or(&Datum::Nil);
        let saw = format!("{} got {}", case.who(case.culprit), case.value(result));
        let full_text = case.explain_question(&Question {
            saw: saw.clone(),
            made: "wrote that".to_owned(),
            at_first: node == EMPTY,
            change: &change,
            shows_not: &|op| matches!(op, Op::Is(other) if *other != node),
            showed: "",
            ended: "",
            failed: &|call| matches!(&*call.f, "put" | "write" | "append") && call.argument == *result,
        });
        // A string only loses a part of it if another is put in its place.
        let lacking = || {
            let appended = case.before().filter_map(|(_, op)| match &op.op {
                Op::Append(part) if !has(&seen, part) => Some(part),
                _ => None,
            });
            appended.take(QUESTIONS_MAX).find_map(|part| {
                let change = |op: &Op| match op {
                    Op::Put(_) => Change::So,
                    Op::Append(other) if other == part => Change::Not,
                    Op::Append(_) | Op::Is(_) => Change::Nothing,
                };
                case.explain_question(&Question {
                    saw: saw.clone(),
                    made: "replaced it".to_owned(),
                    at_first: true,
                    change: &change,
                    shows_not: &|_| false,
                    showed: "",
                    ended: "",
                    failed: &|_| false,
                })
            })
        };
        full_text
            .or_else(lacking)
            .or_else(|| self.why_skipped(case, &seen, &saw))
    }
}

fn requests(call: &Call) -> Result<Option<(Option<Datum>, Request)>, String> {
    let text = |value: &Datum| match value {
        Datum::Nil => Ok(Vec::new()),
        Datum::Str(text) => Ok(text.bytes().map(u32::from).collect()),
        Datum::Int(number) if &*call.f != "append" => {
            let digits = number.to_string();
            Ok(std::iter::once(NUMBER)
                .chain(digits.bytes().map(u32::from))
                .collect())
        }
        other => Err(wrong_value(call, "a string", other)),
    };
    let step = match &*call.f {
        "get" | "read" => match ok_result(call) {
            Some(value) => Some(Request::Get(text(value)?)),
            None => None,
        },
        "put" | "write" if may_have_happened(call) => Some(Request::Put(text(&call.argument)?)),
        "append" if may_have_happened(call) => Some(Request::Append(text(&call.argument)?)),
        "delete" if may_have_happened(call) => Some(Request::Put(Vec::new())),
        "put" | "write" | "append" | "delete" => None,
        _ => return Err(no_such("kv", call, "get, put, append and delete")),
    };
    let key = call
        .key
        .clone()
        .ok_or_else(|| format!("`{}` has no key", call.f))?;
    Ok(step.map(|step| (Some(key), step)))
}
