//! Queues: `enqueue v` and `dequeue`, which returns an element, or nil from an empty queue. The plain queue returns
//! elements in any order, the fifo queue in the order of their insertion, the stack (`push`, `pop`) in the reverse.

use std::marker::PhantomData;

use super::collection::{self, Action};
use super::lower::{
    BadCall, Named, Names, Object, Part, Symbols, inserts_nil, may_have_happened, no_such, objects, ok_result,
};
use super::occupancy::impossible_empty;
use super::why::{Case, Change, Question, describe_call};
use super::{Model, Shortcut, TimedOp, stack};
use crate::budget::{Budget, LimitExceeded};
use crate::call::{Call, Calls, Datum};
use crate::lower::NEVER;
use crate::necessary::Access;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Op {
    Insert(u32),
    Remove(u32),
    /// An indeterminate removal with an unknown result.
    RemoveSome,
    Empty,
}

/// Which element is removed.
pub(super) trait Discipline: Send + Sync {
    const NAME: &'static str;
    /// The positions of the elements that may be removed from `len` many.
    fn next(len: usize) -> std::ops::Range<usize>;
    /// Whether the order of elements matters.
    const IS_ORDERED: bool;
    /// `None` for a stack, and otherwise whether the order is FIFO.
    const AS_QUEUE: Option<bool>;
}

/// In any order.
pub(super) struct Any;
/// First in, first out.
pub(super) struct First;
/// Last in, first out.
pub(super) struct Last;

impl Discipline for Any {
    const NAME: &'static str = "queue";
    const IS_ORDERED: bool = false;
    const AS_QUEUE: Option<bool> = Some(false);
    fn next(len: usize) -> std::ops::Range<usize> {
        0..len
    }
}

impl Discipline for First {
    const NAME: &'static str = "fifo-queue";
    const IS_ORDERED: bool = true;
    const AS_QUEUE: Option<bool> = Some(true);
    fn next(len: usize) -> std::ops::Range<usize> {
        0..len.min(1)
    }
}

impl Discipline for Last {
    const NAME: &'static str = "stack";
    const IS_ORDERED: bool = true;
    const AS_QUEUE: Option<bool> = None;
    fn next(len: usize) -> std::ops::Range<usize> {
        len.saturating_sub(1)..len
    }
}

pub(super) struct Queue<D> {
    names: Names,
    discipline: PhantomData<D>,
}

impl<D: Discipline> Model for Queue<D> {
    type State = Vec<u32>;
    type Op = Op;

    fn initial(&self) -> Vec<u32> {
        Vec::new()
    }

    fn step(&self, elements: &Vec<u32>, op: &Op) -> Vec<Vec<u32>> {
        let mut next = elements.clone();
        match self.advance(&mut next, op) {
            Some(true) => vec![next],
            Some(false) => vec![],
            // Any of those that may be removed.
            None => D::next(elements.len())
                .filter(|at| D::IS_ORDERED || *at == 0 || elements[*at - 1] != elements[*at])
                .map(|at| {
                    let mut rest = elements.clone();
                    rest.remove(at);
                    rest
                })
                .collect(),
        }
    }

    fn advance(&self, elements: &mut Vec<u32>, op: &Op) -> Option<bool> {
        match *op {
            Op::Insert(value) => {
                let at = match D::IS_ORDERED {
                    true => elements.len(),
                    false => elements.partition_point(|other| *other < value),
                };
                elements.insert(at, value);
                Some(true)
            }
            Op::Remove(value) => {
                let at = D::next(elements.len()).find(|at| elements[*at] == value);
                at.map(|at| elements.remove(at));
                Some(at.is_some())
            }
            Op::RemoveSome => None,
            Op::Empty => Some(elements.is_empty()),
        }
    }

    fn is_pure(&self, op: &Op) -> bool {
        *op == Op::Empty
    }

    fn shortcut(&self, ops: &[TimedOp<Op>], budget: &Budget) -> Result<Option<Shortcut>, LimitExceeded> {
        let timed = ops.iter().map(|op| collection::Timed {
            action: match op.op {
                Op::Insert(value) => Action::Insert(value),
                Op::Remove(value) => Action::Remove(value),
                Op::RemoveSome => Action::RemoveSome,
                Op::Empty => Action::Empty,
            },
            start: op.start_ns,
            end: op.end_ns.unwrap_or(NEVER),
        });
        let timed: Vec<collection::Timed> = timed.collect();
        let decided = match D::AS_QUEUE {
            Some(is_queue) => collection::decide(&timed, is_queue, budget)?,
            None => stack::decide(&timed, budget)?,
        };
        if decided.is_some() {
            return Ok(decided);
        }
        Ok(impossible_empty(&timed, budget)?.map(|empty| Shortcut::NotLinearizable(vec![empty])))
    }

    /// Removing a value preserves the order of the rest, and any empty state. An unknown removal that took it need not
    /// have happened.
    fn group(&self, op: &Op) -> Option<u32> {
        match op {
            Op::Insert(value) | Op::Remove(value) => Some(*value),
            Op::RemoveSome | Op::Empty => None,
        }
    }

    /// A removal of an unknown element needs one that no other removal took.
    fn effects_max(&self, op: &Op, ops: &[TimedOp<Op>]) -> Option<usize> {
        let count = |is_counted: fn(&TimedOp<Op>) -> bool| ops.iter().filter(|op| is_counted(op)).count();
        let inserted = count(|op| matches!(op.op, Op::Insert(_)));
        let removed = count(|op| matches!(op.op, Op::Remove(_)) && op.end_ns.is_some());
        (*op == Op::RemoveSome).then(|| inserted.saturating_sub(removed))
    }

    fn state_bytes(&self, elements: &Vec<u32>) -> usize {
        size_of::<Vec<u32>>() + 4 * elements.len()
    }
}

impl<D: Discipline> Named for Queue<D> {
    fn parts(calls: &Calls) -> Result<Vec<Part<Self>>, BadCall> {
        // If a bag is never found empty, each value is a separate object, and unknown removals are irrelevant.
        let alone = D::AS_QUEUE == Some(false) && !calls.calls.iter().any(finds_nothing);
        let mut symbols = Symbols::new();
        let objects = objects(calls, |call| {
            let Some(op) = op::<D>(call, &mut symbols)? else {
                return Ok(None);
            };
            let value = match op {
                Op::RemoveSome if alone => return Ok(None),
                Op::Insert(_) => &call.argument,
                _ => ok_result(call).unwrap_or(&Datum::Nil),
            };
            let key = match (&call.key, alone) {
                (key, false) => key.clone(),
                (None, true) => Some(value.clone()),
                (Some(key), true) => Some(Datum::Vector(vec![key.clone(), value.clone()])),
            };
            Ok(Some((key, op)))
        })?;
        let names = symbols.names();
        let part = |object: Object<Op>| {
            let model = Self {
                names: names.clone(),
                discipline: PhantomData,
            };
            object.by(model)
        };
        Ok(objects.into_iter().map(part).collect())
    }

    fn show(&self, elements: &Vec<u32>) -> String {
        format!("[{}]", self.names.list(elements.iter().copied()))
    }

    fn accesses(&self, op: &Op, each: &mut dyn FnMut(Access)) {
        // The cell of an element says whether it was ever inserted.
        match *op {
            Op::Insert(element) => each(Access::Writes(element.into(), 1)),
            Op::Remove(element) => each(Access::Sees(element.into(), 1)),
            Op::RemoveSome | Op::Empty => {}
        }
    }

    fn why(&self, case: &Case<'_, Op>) -> Option<String> {
        match *case.culprit() {
            Op::Remove(element) => self.why_not_this(case, element),
            Op::Empty => {
                let staying = case.before().find(|(_, op)| match op.op {
                    Op::Insert(element) => is_kept(case, element),
                    _ => false,
                });
                let because = match staying {
                    Some((at, _)) => format!("{}, and no op had begun to remove it", case.returned(at)),
                    None => too_few_removals(case)?,
                };
                let (who, f) = (case.who(case.culprit), &case.call(case.culprit).f);
                Some(format!("{who} found nothing to {f}, but {because}"))
            }
            Op::Insert(_) | Op::RemoveSome => None,
        }
    }
}

impl<D: Discipline> Queue<D> {
    /// Why the culprit cannot have removed this element.
    fn why_not_this(&self, case: &Case<'_, Op>, element: u32) -> Option<String> {
        let name = self.names.of(element);
        let (removed, inserted) = match &*case.call(case.culprit).f {
            "pop" => ("popped", "pushed"),
            _ => ("dequeued", "enqueued"),
        };
        let saw = format!("{} {removed} {}", case.who(case.culprit), case.value(name));
        let last = (case.end_ns(), case.culprit);
        let has_returned = |at: u32, op: &TimedOp<Op>| op.end_ns.is_some_and(|end| (end, at) < last);
        let inserts = || case.others().filter(|(_, op)| op.op == Op::Insert(element));
        let removes = || {
            case.others()
                .filter(|(at, op)| op.op == Op::Remove(element) && has_returned(*at, op))
        };
        if let (1.., Some((other, _)), true) = (
            inserts().count(),
            removes().last(),
            removes().count() >= inserts().count(),
        ) {
            return Some(match (removes().count(), inserts().count()) {
                (1, 1) => format!(
                    "{saw}, and so did {}, though it had been {inserted} only once by then",
                    case.who(other)
                ),
                (before, times) => format!(
                    "{saw}, and others had {before} times, though it had been {inserted} only {times} times by then"
                ),
            });
        }
        let never = case.explain_question(&Question {
            saw: saw.clone(),
            made: format!("{inserted} it"),
            at_first: false,
            change: &|op| match *op == Op::Insert(element) {
                true => Change::So,
                false => Change::Nothing,
            },
            shows_not: &|_| false,
            showed: "",
            ended: "",
            failed: &|call| matches!(&*call.f, "enqueue" | "push") && call.argument == *name,
        });
        never.or_else(|| {
            // Find an element that had to be removed first: it was certainly present, and closer to the removal end.
            let is_first = |op: &TimedOp<Op>| match D::AS_QUEUE {
                Some(true) => inserts().all(|(_, own)| op.end_ns.is_some_and(|end| end < own.start_ns)),
                Some(false) => false,
                None => inserts().all(|(_, own)| own.end_ns.is_some_and(|end| end < op.start_ns)),
            };
            let mut others = case.shown().filter(|(_, op)| match op.op {
                Op::Insert(other) => other != element && is_first(op) && is_kept(case, other),
                _ => false,
            });
            let is_within = |op: &TimedOp<Op>| {
                op.end_ns
                    .is_some_and(|end| end < case.ops[case.culprit as usize].start_ns)
            };
            let (other, _) = others.find(|(_, op)| D::AS_QUEUE == Some(true) || is_within(op))?;
            let (own, _) = inserts().next()?;
            let (first, second) = match D::AS_QUEUE {
                Some(_) => (other, own),
                None => (own, other),
            };
            Some(format!(
                "{saw} while {} was still there, though {} had returned before {} began",
                case.value(&case.call(other).argument),
                describe_call(case.call(first)),
                describe_call(case.call(second)),
            ))
        })
    }
}

/// Whether no removal that could take this element had begun when the culprit completed.
fn is_kept(case: &Case<'_, Op>, element: u32) -> bool {
    let removes = |op: &TimedOp<Op>| matches!(op.op, Op::RemoveSome) || op.op == Op::Remove(element);
    !case.others().any(|(_, op)| removes(op))
}

/// Why indeterminate removals cannot have emptied the collection before the culprit returned.
fn too_few_removals(case: &Case<'_, Op>) -> Option<String> {
    let is_left = |(_, op): &(u32, &TimedOp<Op>)| match op.op {
        Op::Insert(element) => !case.others().any(|(_, other)| other.op == Op::Remove(element)),
        _ => false,
    };
    let left = case.before().filter(is_left).count();
    let unknown = case.others().filter(|(_, op)| op.op == Op::RemoveSome).count();
    (left > unknown).then(|| {
        format!("at least {left} elements had been inserted and not returned, and indeterminate ops can have removed only {unknown}")
    })
}

/// Whether the call found that there is nothing to remove.
fn finds_nothing(call: &Call) -> bool {
    matches!(&*call.f, "dequeue" | "pop") && ok_result(call) == Some(&Datum::Nil)
}

fn op<D: Discipline>(call: &Call, symbols: &mut Symbols) -> Result<Option<Op>, String> {
    if !may_have_happened(call) {
        return Ok(None);
    }
    match &*call.f {
        "enqueue" | "push" if call.argument == Datum::Nil => Err(inserts_nil(call)),
        "enqueue" | "push" => Ok(Some(Op::Insert(symbols.number(&call.argument)))),
        "dequeue" | "pop" => Ok(Some(match ok_result(call) {
            None => Op::RemoveSome,
            Some(Datum::Nil) => Op::Empty,
            Some(value) => Op::Remove(symbols.number(value)),
        })),
        _ => Err(no_such(D::NAME, call, "enqueue and dequeue, or push and pop")),
    }
}

#[cfg(test)]
mod tests {
    use std::marker::PhantomData;

    use super::super::check::check_model;
    use super::super::lower::Symbols;
    use super::super::search::{Found, by_search};
    use super::super::subject::Subject;
    use super::super::{Model, Shortcut, TimedOp, validate};
    use super::{Any, Discipline, First, Last, Op, Queue};
    use crate::budget::Budget;
    use crate::linearizable::Options;
    use crate::testing::generate::Choices;
    use crate::testing::{cases, coverage};
    use splitbrain_search::model::culprit;

    /// Each op takes effect at some point in its interval. Some intervals are then swapped or truncated.
    fn sample<D: Discipline>(choices: &mut Choices, clients: u64, count: usize) -> Vec<TimedOp<Op>> {
        let (mut held, mut now): (Vec<u32>, u64) = (Vec::new(), 0);
        let mut ops: Vec<TimedOp<Op>> = Vec::new();
        let mut open: Vec<Option<(usize, bool)>> = vec![None; clients as usize];
        while ops.len() < count || open.iter().any(Option::is_some) {
            now += choices.below(3);
            let client = choices.below(clients) as usize;
            match open[client] {
                None if ops.len() < count => {
                    let insert = Op::Insert(ops.len() as u32 + 1);
                    ops.push(TimedOp {
                        op: if choices.percent(50) {
                            insert
                        } else {
                            Op::RemoveSome
                        },
                        start_ns: now,
                        end_ns: None,
                    });
                    open[client] = Some((ops.len() - 1, false));
                }
                None => {}
                Some((at, false)) => {
                    let next = D::next(held.len());
                    ops[at].op = match ops[at].op {
                        Op::Insert(value) => {
                            held.push(value);
                            Op::Insert(value)
                        }
                        _ if held.is_empty() => Op::Empty,
                        _ => Op::Remove(held.remove(next.start + choices.below(next.len() as u64) as usize)),
                    };
                    open[client] = Some((at, true));
                }
                Some((at, true)) => {
                    if choices.percent(95) {
                        ops[at].end_ns = Some(now);
                    } else if choices.percent(50) && !matches!(ops[at].op, Op::Insert(_)) {
                        ops[at].op = Op::RemoveSome;
                    }
                    open[client] = None;
                }
            }
        }
        for _ in 0..choices.below(4) {
            let (a, b) = (
                choices.below(count as u64) as usize,
                choices.below(count as u64) as usize,
            );
            match choices.below(2) {
                0 if ops[a].end_ns.is_some() && ops[b].end_ns.is_some() => {
                    let of = |op: &TimedOp<Op>| (op.start_ns, op.end_ns);
                    let (first, second) = (of(&ops[a]), of(&ops[b]));
                    (ops[a].start_ns, ops[a].end_ns) = second;
                    (ops[b].start_ns, ops[b].end_ns) = first;
                }
                _ => ops[a].end_ns = ops[a].end_ns.map(|_| ops[a].start_ns),
            }
        }
        ops
    }

    fn agree<D: Discipline>() {
        let queue: Queue<D> = Queue {
            names: Symbols::new().names(),
            discipline: PhantomData,
        };
        let (mut valid, mut invalid, mut by_few) = (0, 0, 0);
        for seed in 0..cases(5_000) {
            let mut choices = Choices::new(seed + (1 << 45));
            let clients = 1 + choices.below(4);
            let count = 4 + choices.below(if seed % 4 == 0 { 80 } else { 16 }) as usize;
            let mut ops = sample::<D>(&mut choices, clients, count);
            // Sort as in a real history. Of two ops that return at the same time, the later one is the culprit.
            ops.sort_by_key(|op| op.start_ns);
            let endless = Budget::new(None, usize::MAX);
            let Ok(Some(found)) = queue.shortcut(&ops, &endless) else {
                continue;
            };
            // Removals of unknown values can exceed the search's budget.
            let Ok(searched) = by_search(&queue, &ops, &Budget::new(None, 1 << 18), false) else {
                continue;
            };
            match (found, searched) {
                (Shortcut::Linearizable(order), Found::Linearizable(_)) => {
                    assert_eq!(validate(&queue, &ops, &order), Ok(()), "seed {seed}: {ops:#?}");
                    valid += 1;
                }
                (Shortcut::NotLinearizable(evidence), Found::Stuck { culprit, .. }) => {
                    let blame = culprit::find(&Subject::new(&queue, &ops), &evidence, &endless);
                    assert_eq!(
                        (blame.culprit, blame.is_first),
                        (culprit, true),
                        "{}, seed {seed}: {ops:#?}",
                        D::NAME
                    );
                    if let Some(kept) = blame.kept {
                        let kept: Vec<TimedOp<Op>> =
                            kept.iter().map(|at| ops[*at as usize].clone()).collect();
                        let alone = by_search(&queue, &kept, &endless, false);
                        assert!(matches!(alone, Ok(Found::Stuck { .. })), "seed {seed}: {ops:#?}");
                        by_few += 1;
                    }
                    invalid += 1;
                }
                _ => panic!("{}, seed {seed}: {ops:#?}", D::NAME),
            }
        }
        let fair = valid.min(invalid) * 5 > valid.max(invalid) && by_few > coverage(100);
        assert!(
            fair,
            "{}: {valid} valid, {invalid} invalid, {by_few} by a few ops",
            D::NAME
        );
    }

    /// Indeterminate ops leave a queue in any of millions of states, but one linearization is enough.
    #[test]
    fn an_obvious_linearization_is_found_among_millions() {
        let queue: Queue<First> = Queue {
            names: Symbols::new().names(),
            discipline: PhantomData,
        };
        let op = |op, start_ns, end_ns| TimedOp { op, start_ns, end_ns };
        let mut ops: Vec<TimedOp<Op>> = (0..10)
            .map(|at| op(Op::Insert(1 + at % 9), at.into(), None))
            .collect();
        ops.extend((10..18).map(|at| op(Op::RemoveSome, at, None)));
        for round in 0..10 {
            let start = 20 + 10 * round;
            ops.push(op(Op::Insert(20), start, Some(start + 4)));
            ops.push(op(Op::Remove(20), start + 2, Some(start + 6)));
        }
        let budget = Budget::new(None, 1 << 20);
        assert!(matches!(
            by_search(&queue, &ops, &budget, false),
            Ok(Found::Linearizable(_))
        ));
        assert_eq!(Subject::new(&queue, &ops).refute(&budget), Ok(None));
    }

    /// A counterexample omits nothing that could explain it: it remains non-linearizable with all removals of unknown
    /// elements restored.
    fn needs_no_more<D: Discipline>() {
        let queue: Queue<D> = Queue {
            names: Symbols::new().names(),
            discipline: PhantomData,
        };
        let (mut removed, mut kept) = (0, 0);
        for seed in 0..cases(500) {
            let mut choices = Choices::new(seed + (1 << 46));
            let mut ops = sample::<D>(&mut choices, 4, 14);
            for op in &mut ops {
                if choices.percent(20) && matches!(op.op, Op::Remove(_)) {
                    (op.op, op.end_ns) = (Op::RemoveSome, None);
                }
            }
            ops.sort_by_key(|op| op.start_ns);
            let verdict = check_model(&queue, &ops, &Options::default());
            let Some(stuck) = verdict.stuck() else { continue };
            let last = (ops[stuck.culprit as usize].end_ns, stuck.culprit);
            let is_unknown = |at: &u32| ops[*at as usize].op == Op::RemoveSome;
            let part = (0..ops.len() as u32).filter(|at| stuck.ops.contains(at) || is_unknown(at));
            let part: Vec<TimedOp<Op>> = part
                .map(|at| {
                    let op = ops[at as usize].clone();
                    let end_ns = op.end_ns.filter(|end| (Some(*end), at) <= last);
                    TimedOp { end_ns, ..op }
                })
                .collect();
            let alone = by_search(&queue, &part, &Budget::new(None, usize::MAX), false);
            assert!(matches!(alone, Ok(Found::Stuck { .. })), "seed {seed}: {ops:#?}");
            removed += part.len() - stuck.ops.len();
            kept += stuck.ops.iter().filter(|at| is_unknown(at)).count();
        }
        assert!(
            removed > 2 * kept && kept > 0,
            "{}: {removed} spared, {kept} kept",
            D::NAME
        );
    }

    #[test]
    fn counterexamples_contain_no_irrelevant_removals() {
        needs_no_more::<First>();
        needs_no_more::<Any>();
    }

    #[test]
    fn nil_cannot_be_inserted() {
        let text = r#"{"type":"invoke","process":0,"f":"enqueue","value":null,"index":0}
{"type":"ok","process":0,"f":"enqueue","value":null,"index":1}"#;
        let file = format!("[{}]", text.replace('\n', ","));
        let read = crate::codec::read_from(file.as_bytes(), None, "queue.json").unwrap();
        let crate::codec::Content::Calls(calls) = &read.content else {
            panic!("no calls")
        };
        let options = Options::default();
        let refused = crate::model::check_calls(calls, crate::model::BuiltIn::Queue, &options);
        assert!(refused.unwrap_err().to_string().contains("enqueue of nil"));
    }

    #[test]
    fn longer_histories_of_queues_agree_with_the_search() {
        agree::<First>();
    }

    #[test]
    fn longer_histories_of_bags_agree_with_the_search() {
        agree::<Any>();
    }

    #[test]
    fn longer_histories_of_stacks_agree_with_the_search() {
        agree::<Last>();
    }

    #[test]
    fn a_deep_stack_needs_no_search() {
        let stack: Queue<Last> = Queue {
            names: Symbols::new().names(),
            discipline: PhantomData,
        };
        let ops = (0..5_000).map(Op::Insert).chain((0..5_000).rev().map(Op::Remove));
        let ops = Vec::from_iter(ops.zip(0..).map(|(op, time)| TimedOp {
            op,
            start_ns: time,
            end_ns: Some(time + 8),
        }));
        let Ok(Some(Shortcut::Linearizable(order))) = stack.shortcut(&ops, &Budget::new(None, 1 << 22))
        else {
            panic!("it is linearizable")
        };
        assert_eq!(validate(&stack, &ops, &order), Ok(()));
    }
}
