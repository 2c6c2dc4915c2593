//! The validator's interpretation of register operations. It shares no code with the lowering that the algorithms
//! use.

use std::collections::BTreeMap;

use crate::history::{Action, History, Key, Op, Outcome, ProcessId, Value, sane_interval};
use crate::model::{Model, TimedOp};

/// The error code "precondition failed": at some point, the register held another value.
const PRECONDITION_FAILED: u16 = 22;

/// The constraints and effect of an operation in a linearization.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Constraints {
    /// The register held this before it. The inner `None` is nil.
    pub(super) saw: Option<Option<Value>>,
    /// The register did not hold this before it.
    pub(super) saw_not: Option<Value>,
    /// The register holds this after it, which differs from the previous value.
    pub(super) writes: Option<Value>,
}

impl Constraints {
    /// Returns `None` if the operation has no constraint and no effect.
    fn of(op: &Op) -> Option<Self> {
        let nothing = Self {
            saw: None,
            saw_not: None,
            writes: None,
        };
        let may_have_happened = op.outcome != Outcome::Fail;
        let constraints = match op.action {
            Action::Read if op.outcome == Outcome::Ok => Self {
                saw: Some(op.observed?),
                ..nothing
            },
            Action::Read => return None,
            Action::Write { value } if may_have_happened => Self {
                writes: Some(value),
                ..nothing
            },
            Action::Write { .. } => return None,
            Action::Cas { from, to } if may_have_happened => Self {
                saw: Some(Some(from)),
                writes: Some(to).filter(|to| *to != from),
                ..nothing
            },
            Action::Cas { from, .. } if op.observed.is_some() || op.error == Some(PRECONDITION_FAILED) => {
                Self {
                    saw: op.observed,
                    saw_not: Some(from),
                    ..nothing
                }
            }
            Action::Cas { .. } => return None,
        };
        (end(op).is_some() || constraints.writes.is_some()).then_some(constraints)
    }

    /// Whether no register can respond this way.
    pub(super) fn is_impossible(&self) -> bool {
        self.saw_not.is_some() && self.saw == Some(self.saw_not)
    }

    /// The same without what it saw.
    pub(super) fn as_write(self) -> Self {
        Self { saw: None, ..self }
    }
}

/// The definition of a register with read, write and compare-and-set. Its initial value is nil.
pub(super) struct Register;

impl Model for Register {
    type State = Option<Value>;
    type Op = Constraints;

    fn initial(&self) -> Option<Value> {
        None
    }

    fn step(&self, held: &Option<Value>, op: &Constraints) -> Vec<Option<Value>> {
        if op.saw.is_some_and(|seen| seen != *held) || op.saw_not.is_some_and(|not| *held == Some(not)) {
            return vec![];
        }
        vec![op.writes.or(*held)]
    }

    fn is_pure(&self, op: &Constraints) -> bool {
        op.writes.is_none()
    }
}

/// The relevant operations on one register, in history order.
#[derive(Default)]
pub(super) struct RegisterOps {
    pub(super) ops: Vec<TimedOp<Constraints>>,
    /// Their indices in the recorded history, ascending.
    pub(super) indices: Vec<u32>,
    /// Their processes.
    pub(super) processes: Vec<ProcessId>,
}

impl RegisterOps {
    /// All registers of a history.
    pub(super) fn of(history: &History) -> BTreeMap<Key, Self> {
        let mut registers: BTreeMap<Key, Self> = BTreeMap::new();
        for (position, op) in history.ops.iter().enumerate() {
            let register = registers.entry(op.key).or_default();
            let Some(constraints) = Constraints::of(op) else {
                continue;
            };
            let (start_ns, end_ns) = sane_interval(op.invoked_ns, end(op));
            register.ops.push(TimedOp {
                op: constraints,
                start_ns,
                end_ns,
            });
            register.indices.push(history.index_of(position).0);
            register.processes.push(op.process);
        }
        registers
    }

    /// The position of the operation with this index.
    pub(super) fn place(&self, index: u32) -> Option<usize> {
        self.indices.binary_search(&index).ok()
    }
}

/// An operation's completion time, or `None` if it may take effect at any later time, or never.
fn end(op: &Op) -> Option<u64> {
    op.completed_ns.filter(|_| op.outcome != Outcome::Info)
}
