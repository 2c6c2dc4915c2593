//! Linearizations for display: an order of the ops on each object of a history, or the longest partial orders if the
//! object is not linearizable.
//!
//! A partial linearization is an order of some of the ops that respects real time and their responses. It contains
//! every op that precedes the culprit, and any others that could be ordered before it. Porcupine's visualizer shows the
//! same orders. They do not affect the verdict, which comes from [`crate::linearizable`] and [`crate::model`].

use crate::budget::{Budget, LimitExceeded};
use crate::frontier::{self, Register, register_ops};
use crate::history::{Action, History, Outcome, Value};
use crate::linearizable::Options;
use crate::lower::split;

/// The orders found for one object. Ops are identified by their positions in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectOrders {
    /// The name of the object, if the history has several.
    pub object: Option<String>,
    /// Its ops, except those that impose no constraint.
    pub ops: Vec<u32>,
    /// How the search ended.
    pub end: OrdersEnd,
    /// The orders, longest first. There is one if the object is linearizable, and none if the search reached a limit.
    pub orders: Vec<FoundOrder>,
}

/// How the search for the orders of one object ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrdersEnd {
    /// The order is a linearization.
    Linearizable,
    /// No order extends past the return of this op.
    Stuck(u32),
    /// A limit was reached.
    LimitExceeded(LimitExceeded),
}

/// An order of ops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundOrder {
    /// The ops.
    pub order: Vec<u32>,
    /// The state of the object after these ops. Empty after a complete linearization of an object other than a
    /// register.
    pub state: String,
}

/// Finds the orders for each key of a register history. The limits of `options` apply to all keys together. Ops that
/// impose no constraint, such as failed reads, appear in no order.
#[must_use]
pub fn register_orders(history: &History, options: &Options) -> Vec<ObjectOrders> {
    let deadline = options.time_limit.map(|limit| std::time::Instant::now() + limit);
    let of_key = |key: crate::lower::KeyOps| {
        let budget = Budget::new(deadline, options.memory_limit_bytes);
        let found = (budget.check_deadline())
            .and_then(|()| frontier::search(&Register, &register_ops(&key), &budget, true));
        let position = |tag: u32| key.ops[tag as usize].op;
        let order = |tags: Vec<u32>| {
            let order: Vec<u32> = tags.into_iter().map(position).collect();
            FoundOrder {
                state: held(history, &order).map_or_else(|| "nil".to_owned(), |value| value.to_string()),
                order,
            }
        };
        let (end, orders) = match found {
            Ok(frontier::SearchResult::Linearizable(tags)) => (OrdersEnd::Linearizable, vec![order(tags)]),
            Ok(frontier::SearchResult::Stuck(stuck)) => {
                let orders = stuck.longest.into_iter().map(|(_, tags)| order(tags));
                (OrdersEnd::Stuck(position(stuck.culprit)), orders.collect())
            }
            Err(exceeded) => (OrdersEnd::LimitExceeded(exceeded), Vec::new()),
        };
        ObjectOrders {
            object: Some(key.key.to_string()),
            ops: key.ops.iter().map(|op| op.op).collect(),
            end,
            orders,
        }
    };
    split(history).into_iter().map(of_key).collect()
}

/// The value of a register after an order of ops: the last value written.
fn held(history: &History, order: &[u32]) -> Option<Value> {
    let written = |at: &u32| {
        let op = &history.ops[*at as usize];
        match (op.action, op.outcome) {
            (Action::Write { value }, _) => Some(value),
            (Action::Cas { to, .. }, Outcome::Ok | Outcome::Info) => Some(to),
            (Action::Cas { .. }, Outcome::Fail) | (Action::Read, _) => None,
        }
    };
    order.iter().rev().find_map(written)
}

#[cfg(test)]
mod tests {
    use super::{OrdersEnd, held, register_orders};
    use crate::history::{Action, History, Op, Outcome, Value};
    use crate::linearizable::{Options, check_linearizable};
    use crate::lower::split;
    use crate::testing::generate::{Choices, Shape, arbitrary, linearizable};
    use crate::testing::{cases, coverage};

    /// The value that the op requires the register to hold, if any.
    fn seen(op: &Op) -> Option<Option<Value>> {
        match (op.action, op.outcome) {
            (Action::Cas { from, .. }, Outcome::Ok | Outcome::Info) => Some(Some(from)),
            (Action::Write { .. }, _) => None,
            _ => op.observed,
        }
    }

    /// Checks directly, without the search, that the order respects real time and register semantics.
    fn is_legal(history: &History, order: &[u32]) -> bool {
        let op = |at: usize| &history.ops[order[at] as usize];
        (0..order.len()).all(|at| {
            let in_time = (0..at).all(|before| op(at).end_ns() >= op(before).invoked_ns);
            let held = held(history, &order[..at]);
            in_time && seen(op(at)).is_none_or(|seen| seen == held)
        })
    }

    #[test]
    fn orders_are_legal_and_as_long_as_they_must_be() {
        let (mut complete, mut stuck) = (0, 0);
        for round in 0..cases(4_000) {
            let mut choices = Choices::new(round);
            let shape = Shape::any(&mut choices);
            let history = match round % 2 {
                0 => linearizable(&mut choices, shape),
                _ => arbitrary(&mut choices, shape),
            };
            let report = check_linearizable(&history, &Options::default());
            let found = register_orders(&history, &Options::default());
            assert_eq!(report.keys.len(), found.len());
            for ((key, found), ops) in report.keys.iter().zip(&found).zip(split(&history)) {
                for order in &found.orders {
                    assert!(
                        is_legal(&history, &order.order),
                        "{:?} of {history:?}",
                        order.order
                    );
                }
                let has = |at: u32| found.orders.iter().all(|order| order.order.contains(&at));
                match found.end {
                    OrdersEnd::Linearizable => {
                        assert_eq!(key.linearizable, Ok(true));
                        assert!(ops.ops.iter().all(|op| op.is_optional() || has(op.op)));
                        complete += 1;
                    }
                    OrdersEnd::Stuck(culprit) => {
                        assert_eq!(key.linearizable, Ok(false));
                        let end = history.ops[culprit as usize].end_ns();
                        let returned = ops
                            .ops
                            .iter()
                            .filter(|op| !op.is_optional() && history.ops[op.op as usize].end_ns() < end);
                        assert!(returned.into_iter().all(|op| has(op.op)));
                        assert!(!found.orders.is_empty());
                        assert!(found.orders.iter().all(|order| !order.order.contains(&culprit)));
                        stuck += 1;
                    }
                    OrdersEnd::LimitExceeded(exceeded) => panic!("{exceeded}"),
                }
            }
        }
        assert!(
            complete > coverage(500) && stuck > coverage(300),
            "{complete} whole, {stuck} stuck"
        );
    }
}
