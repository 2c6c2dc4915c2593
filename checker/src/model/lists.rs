//! Lists with append and read, alone or in atomic transactions as in Elle. All lists are initially empty.

use rustc_hash::FxHashSet;

use super::lower::{
    BadCall, Named, Names, Object, Part, Symbols, may_have_happened, no_such, objects, ok_result, wrong_value,
};
use super::sequence::{EMPTY, Tree, UNREAD};
use super::tied::{self, Tied};
use super::why::{Case, Change, QUESTIONS_MAX, Question, describe_call, value};
use super::{Model, Shortcut, TimedOp, append_order};
use crate::budget::{Budget, LimitExceeded};
use crate::call::{Call, Calls, Datum};
use crate::history::Outcome;
use crate::necessary::Access;

/// A read of a list, as the node of what it returned, or an append of an element to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Step {
    Read(u32, u32),
    Append(u32, u32),
}

impl tied::Step for Step {
    fn key(&mut self) -> &mut u32 {
        let (Self::Read(key, _) | Self::Append(key, _)) = self;
        key
    }
}

pub(super) type Op = Vec<Step>;

/// One list.
pub(super) struct List {
    key: Datum,
    pub(super) tree: Tree,
}

pub(super) struct ListAppend {
    lists: Vec<List>,
    names: Names,
}

impl Model for ListAppend {
    /// Per list its node, or [`UNREAD`].
    type State = Vec<u32>;
    type Op = Op;

    fn initial(&self) -> Vec<u32> {
        vec![EMPTY; self.lists.len()]
    }

    fn step(&self, state: &Vec<u32>, op: &Op) -> Vec<Vec<u32>> {
        let mut after = state.clone();
        for step in op {
            match *step {
                Step::Read(key, node) if after[key as usize] != node => return vec![],
                Step::Read(..) => {}
                Step::Append(key, element) => {
                    let node = &mut after[key as usize];
                    *node = self.lists[key as usize].tree.grow(*node, &[element]);
                }
            }
        }
        vec![after]
    }

    fn is_pure(&self, op: &Op) -> bool {
        op.iter().all(|step| matches!(step, Step::Read(..)))
    }

    fn is_blind(&self, op: &Op) -> bool {
        op.iter().all(|step| matches!(step, Step::Append(..)))
    }

    /// A list that is not a prefix of any read never becomes one by appending.
    fn sink(&self) -> Option<Vec<u32>> {
        Some(vec![UNREAD; self.lists.len()])
    }

    fn shortcut(&self, ops: &[TimedOp<Op>], budget: &Budget) -> Result<Option<Shortcut>, LimitExceeded> {
        append_order::decide(&self.lists, ops, budget)
    }

    /// Lists only grow at the end, so removing some elements leaves the result of the other appends. These elements can
    /// therefore be removed from every list, together with their appenders.
    fn without<'a>(
        &self,
        kept: &[TimedOp<Op>],
        gone: &mut dyn Iterator<Item = &'a Op>,
    ) -> Option<(Self, Vec<TimedOp<Op>>)>
    where
        Op: 'a,
    {
        let appended = gone.flatten().filter_map(|step| match *step {
            Step::Append(key, element) => Some((key, element)),
            Step::Read(..) => None,
        });
        let appended: FxHashSet<(u32, u32)> = appended.collect();
        let is_kept = |key: u32, element: &u32| !appended.contains(&(key, *element));
        let to_request = |step: &Step| match *step {
            Step::Append(key, element) => is_kept(key, &element).then_some(Request::Append(key, element)),
            Step::Read(key, node) => {
                let mut list = self.lists[key as usize].tree.elements(node);
                list.retain(|element| is_kept(key, element));
                Some(Request::Read(key, list))
            }
        };
        let op = |op: &TimedOp<Op>| TimedOp {
            op: op.op.iter().filter_map(to_request).collect(),
            start_ns: op.start_ns,
            end_ns: op.end_ns,
        };
        let object = Object {
            key: None,
            ops: kept.iter().map(op).collect(),
            calls: Vec::new(),
        };
        let (object, trees) = read_all(object, self.lists.len());
        let lists = self.lists.iter().zip(trees).map(|(list, tree)| List {
            key: list.key.clone(),
            tree,
        });
        let model = Self {
            lists: lists.collect(),
            names: self.names.clone(),
        };
        Some((model, object.ops))
    }

    fn state_bytes(&self, state: &Vec<u32>) -> usize {
        size_of::<Vec<u32>>() + 4 * state.len()
    }
}

/// A step before interning.
enum Request {
    Read(u32, Vec<u32>),
    Append(u32, u32),
}

impl Named for ListAppend {
    fn parts(calls: &Calls) -> Result<Vec<Part<Self>>, BadCall> {
        let (mut keys, mut symbols) = (Symbols::new(), Symbols::new());
        let all = objects(calls, |call| {
            let to_request = to_request(call, &mut keys, &mut symbols)?;
            Ok((!to_request.is_empty()).then_some((None, to_request)))
        })?;
        let (keys, names) = (keys.names(), symbols.names());
        let mut parts = Vec::new();
        for object in all {
            let (object, mut trees) = read_all(object, keys.len());
            parts.extend(tied::split(object).into_iter().map(|tied: Tied<Step>| {
                let list = |key: &u32| List {
                    key: keys.of(*key).clone(),
                    tree: std::mem::take(&mut trees[*key as usize]),
                };
                Part {
                    label: Some(tied::label(&tied.keys, &keys)),
                    model: Self {
                        lists: tied.keys.iter().map(list).collect(),
                        names: names.clone(),
                    },
                    ops: tied.ops,
                    calls: tied.calls,
                }
            }));
        }
        Ok(parts)
    }

    fn show(&self, state: &Vec<u32>) -> String {
        let held = self.lists.iter().zip(state).map(|(list, node)| match *node {
            UNREAD => "something that was never read".to_owned(),
            node => format!("[{}]", self.names.list(list.tree.elements(node))),
        });
        self.show_lists(held)
    }

    fn show_after(&self, _: &Vec<u32>, order: &mut dyn Iterator<Item = (&Op, &Call)>) -> String {
        let mut held: Vec<Vec<u32>> = vec![Vec::new(); self.lists.len()];
        for step in order.flat_map(|(op, _)| op) {
            if let Step::Append(key, element) = *step {
                held[key as usize].push(element);
            }
        }
        self.show_lists(
            held.into_iter()
                .map(|list| format!("[{}]", self.names.list(list))),
        )
    }

    fn accesses(&self, op: &Op, each: &mut dyn FnMut(Access)) {
        let cell = |key: u32, element: u32| u64::from(key) << 32 | u64::from(element);
        for step in op {
            match *step {
                Step::Append(key, element) => each(Access::Writes(cell(key, element), 1)),
                Step::Read(key, node) => {
                    let list = self.lists[key as usize].tree.elements(node).into_iter();
                    let of_others = list.filter(|element| !op.contains(&Step::Append(key, *element)));
                    of_others.for_each(|element| each(Access::Sees(cell(key, element), 1)));
                }
            }
        }
    }

    fn why(&self, case: &Case<'_, Op>) -> Option<String> {
        let reads = self.reads(case.culprit());
        let single = (reads.iter()).find_map(|(key, list)| self.why_not_this(case, *key, list));
        single.or_else(|| self.why_not_half(case, &reads))
    }
}

impl ListAppend {
    /// What the lists hold, by key where there are several.
    fn show_lists(&self, mut held: impl Iterator<Item = String>) -> String {
        if let [_] = self.lists[..] {
            return held.next().unwrap_or_default();
        }
        let held = self.lists.iter().zip(held);
        let held: Vec<String> = held.map(|(list, held)| format!("{} {held}", list.key)).collect();
        format!("{{{}}}", held.join(", "))
    }

    /// The lists that an op read, with their keys.
    fn reads(&self, op: &Op) -> Vec<(u32, Vec<u32>)> {
        let read = |step: &Step| match *step {
            Step::Read(key, node) => Some((key, self.lists[key as usize].tree.elements(node))),
            Step::Append(..) => None,
        };
        op.iter().filter_map(read).collect()
    }

    /// Why the culprit cannot have read this list.
    fn why_not_this(&self, case: &Case<'_, Op>, key: u32, list: &[u32]) -> Option<String> {
        let read = format!(
            "{}'s read of {}",
            case.who(case.culprit),
            value(&self.lists[key as usize].key)
        );
        // Ignore elements that only omitted operations append.
        let hidden = case.others().filter(|(at, _)| !case.is_shown(*at));
        let hidden: FxHashSet<u32> = hidden.flat_map(|(_, op)| appended(&op.op, key)).collect();
        let own: Vec<u32> = appended(case.culprit(), key).collect();
        let surplus = list
            .iter()
            .filter(|element| !hidden.contains(element) && !own.contains(element));
        let surplus = surplus.map(|element| (*element, true));
        let others = || {
            let reads = case
                .shown()
                .flat_map(|(at, op)| self.reads(&op.op).into_iter().map(move |read| (at, read)));
            reads
                .filter(|(_, (of, _))| *of == key)
                .map(|(at, (_, list))| (at, list))
        };
        let seen = others().flat_map(|(_, list)| list);
        let seen = seen.chain(case.shown().flat_map(|(_, op)| appended(&op.op, key)));
        let lacking = seen
            .filter(|element| !list.contains(element))
            .map(|element| (element, false));
        let mut to_request = surplus.chain(lacking).take(QUESTIONS_MAX);
        let element =
            to_request.find_map(|(element, is_in)| self.explain_element(case, &read, (key, element), is_in));
        let name = |element: u32| value(self.names.of(element));
        element
            .or_else(|| self.why_not_in_this_order(case, &read, key, list))
            .or_else(|| {
                // Lists only grow, so one of any two reads is a prefix of the other.
                others().find_map(|(at, other)| {
                    let place = other.iter().zip(list).position(|(a, b)| a != b)?;
                    Some(format!(
                        "{read} has {} at position {}, where another read, of {}, has {}, though a list only \
                     grows at its end",
                        name(list[place]),
                        place + 1,
                        case.who(at),
                        name(other[place])
                    ))
                })
            })
    }

    /// Explains two elements that appear in the opposite order of their appends, or a duplicate.
    fn why_not_in_this_order(
        &self,
        case: &Case<'_, Op>,
        read: &str,
        key: u32,
        list: &[u32],
    ) -> Option<String> {
        let is_only = |element: u32| is_appended_once(case, key, element);
        let name = |element: u32| value(self.names.of(element));
        let shown = case
            .shown()
            .flat_map(|(at, op)| appended(&op.op, key).map(move |element| (at, op, element)));
        let shown: Vec<(u32, &TimedOp<Op>, u32)> = shown.take(QUESTIONS_MAX).collect();
        let place = |element: u32| list.iter().position(|other| *other == element);
        shown.iter().find_map(|(first, op, element)| {
            let own = place(*element)?;
            if !is_only(*element) {
                return None;
            }
            if list[own + 1..].contains(element) {
                return Some(format!(
                    "{read} has {} twice, though it was appended only once",
                    name(*element)
                ));
            }
            let is_later = |later: &TimedOp<Op>| op.end_ns.is_some_and(|end| end < later.start_ns);
            let (second, _, other) = shown.iter().find(|(_, later, other)| {
                is_later(later) && place(*other).is_some_and(|at| at < own) && is_only(*other)
            })?;
            Some(format!(
                "{read} has {} before {}, though {} had returned before {} began",
                name(*other),
                name(*element),
                describe_call(case.call(*first)),
                describe_call(case.call(*second))
            ))
        })
    }

    /// Explains a read of only some of one transaction's appends.
    fn why_not_half(&self, case: &Case<'_, Op>, reads: &[(u32, Vec<u32>)]) -> Option<String> {
        case.shown().find_map(|(at, op)| {
            let seen = |has: bool| {
                reads.iter().find_map(|(key, list)| {
                    let mut elements = appended(&op.op, *key);
                    let found = elements.find(|element| {
                        list.contains(element) == has && (!has || is_appended_once(case, *key, *element))
                    });
                    found.map(|_| value(&self.lists[*key as usize].key))
                })
            };
            let (new, old) = (seen(true)?, seen(false)?);
            if new == old {
                let (who, describe_call) = (case.who(case.culprit), describe_call(case.call(at)));
                return Some(format!(
                    "{who} saw only part of what {describe_call} appended to {new}"
                ));
            }
            Some(format!(
                "{} saw what {} appended to {new}, but not what it appended to {old}",
                case.who(case.culprit),
                describe_call(case.call(at))
            ))
        })
    }

    /// Explains why the culprit cannot have seen, or missed, this element.
    fn explain_element(
        &self,
        case: &Case<'_, Op>,
        read: &str,
        (key, element): (u32, u32),
        is_in: bool,
    ) -> Option<String> {
        let name = self.names.of(element);
        let change = |op: &Op| match op.contains(&Step::Append(key, element)) {
            true if is_in => Change::So,
            true => Change::Not,
            false => Change::Nothing,
        };
        let is_shown = |(of, list): &(u32, Vec<u32>)| *of == key && list.contains(&element);
        case.explain_question(&Question {
            saw: format!("{read} {} {}", if is_in { "has" } else { "lacks" }, value(name)),
            made: if is_in { "appended it" } else { "" }.to_owned(),
            at_first: !is_in,
            change: &change,
            shows_not: &|op| !is_in && self.reads(op).iter().any(is_shown),
            showed: "read it",
            ended: "appended it",
            failed: &|call| appends(call, &self.lists[key as usize].key, name),
        })
    }
}

/// Whether one op alone may have appended this element to this list, and not the culprit itself.
fn is_appended_once(case: &Case<'_, Op>, key: u32, element: u32) -> bool {
    let appends = |op: &Op| {
        op.iter()
            .filter(|step| **step == Step::Append(key, element))
            .count()
    };
    let others: usize = case.others().map(|(_, op)| appends(&op.op)).sum();
    others == 1 && appends(case.culprit()) == 0
}

/// What an op appends to this list.
fn appended(op: &Op, key: u32) -> impl Iterator<Item = u32> {
    op.iter().filter_map(move |step| match *step {
        Step::Append(of, element) if of == key => Some(element),
        _ => None,
    })
}

/// Whether a call appends this element to this list.
fn appends(call: &Call, key: &Datum, element: &Datum) -> bool {
    let is_it = |step: &&Datum| match step.elements().as_deref() {
        Some([f, k, value]) => {
            f.as_name() == Some("append") && *tied::within(call, k) == *key && *value == element
        }
        _ => false,
    };
    match &*call.f {
        "append" => call.key.as_ref() == Some(key) && call.argument == *element,
        _ => call
            .argument
            .elements()
            .is_some_and(|steps| steps.iter().any(is_it)),
    }
}

/// Builds the tree of each key from its reads, and replaces lists with nodes.
fn read_all(object: Object<Vec<Request>>, keys: usize) -> (Object<Op>, Vec<Tree>) {
    let mut read: Vec<Vec<&[u32]>> = vec![Vec::new(); keys];
    for step in object.ops.iter().flat_map(|op| &op.op) {
        if let Request::Read(key, list) = step {
            read[*key as usize].push(list);
        }
    }
    let mut trees: Vec<Tree> = (0..keys).map(|_| Tree::default()).collect();
    let nodes = trees.iter_mut().zip(read);
    let mut nodes: Vec<_> = nodes
        .map(|(tree, read)| tree.insert_all(read.into_iter()).into_iter())
        .collect();
    let mut step = |to_request: Request| match to_request {
        Request::Read(key, _) => Step::Read(key, nodes[key as usize].next().expect("each read was inserted")),
        Request::Append(key, element) => Step::Append(key, element),
    };
    let ops = object.ops.into_iter().map(|op| TimedOp {
        op: op.op.into_iter().map(&mut step).collect(),
        start_ns: op.start_ns,
        end_ns: op.end_ns,
    });
    let object = Object {
        key: object.key,
        ops: ops.collect(),
        calls: object.calls,
    };
    (object, trees)
}

fn to_request(call: &Call, keys: &mut Symbols, symbols: &mut Symbols) -> Result<Vec<Request>, String> {
    if !may_have_happened(call) {
        return Ok(Vec::new());
    }
    let is_known = call.outcome == Outcome::Ok;
    let mut step = |f: &str, key: &Datum, value: &Datum| {
        let key = keys.number(key);
        Ok(match f {
            "append" => Some(Request::Append(key, symbols.number(value))),
            "r" | "read" if !is_known => None,
            "r" | "read" if *value == Datum::Nil => Some(Request::Read(key, Vec::new())),
            "r" | "read" => {
                let list = value.elements();
                let list = list.ok_or_else(|| wrong_value(call, "a list or nil where it reads", value))?;
                Some(Request::Read(
                    key,
                    list.into_iter().map(|v| symbols.number(v)).collect(),
                ))
            }
            other => {
                return Err(format!(
                    "a transaction of the model `list-append` has no `{other}`, only append and r"
                ));
            }
        })
    };
    if let "append" | "read" | "r" = &*call.f {
        let key = call
            .key
            .as_ref()
            .ok_or_else(|| format!("`{}` has no key", call.f))?;
        let value = match &*call.f {
            "append" => &call.argument,
            _ => ok_result(call).unwrap_or(&Datum::Nil),
        };
        return Ok(step(&call.f, key, value)?.into_iter().collect());
    }
    if &*call.f != "txn" {
        return Err(no_such("list-append", call, "append, read and txn"));
    }
    let mut steps = Vec::new();
    for (f, key, value) in tied::steps(call, "a list of [:append key value] and [:r key list]")? {
        steps.extend(step(f, &key, value)?);
    }
    Ok(steps)
}
