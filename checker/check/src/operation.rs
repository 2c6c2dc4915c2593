//! The recorded operations of a run, in one form for every workload. Rules, statistics and reports read this form.

use splitbrain_checker::history::{
    Action, History, Key, NodeName, Op, OpIndex, Outcome, ProcessId, ReadModeId, Value, Version,
};

use crate::Effect;

/// The class of an operation in statistics and evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum OpKind {
    /// It returns data. A transaction that also writes is of this kind.
    Read,
    /// It only writes.
    Write,
    /// A compare-and-set of a register.
    Cas,
}

impl From<Effect> for OpKind {
    fn from(effect: Effect) -> Self {
        match effect {
            Effect::Reads | Effect::Both => Self::Read,
            Effect::Writes => Self::Write,
        }
    }
}

impl From<Action> for OpKind {
    fn from(action: Action) -> Self {
        match action {
            Action::Read => Self::Read,
            Action::Write { .. } => Self::Write,
            Action::Cas { .. } => Self::Cas,
        }
    }
}

/// An invocation with its completion. Times are nanoseconds on the clock of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The client process.
    pub process: ProcessId,
    /// Its object. It is 0 if the workload has only one, or has its keys inside its values.
    pub key: Key,
    /// Its class.
    pub kind: OpKind,
    /// Whether it only changes its client, so that its success says nothing about the system.
    pub is_local: bool,
    /// Its outcome.
    pub outcome: Outcome,
    /// The time of its invocation.
    pub invoked_ns: u64,
    /// When the response arrived or the client gave up. `None` if no completion was recorded.
    pub completed_ns: Option<u64>,
    /// The read mode of its process. It is set on updates too.
    pub read_mode: Option<ReadModeId>,
    /// The node that the client is connected to.
    pub node: Option<NodeName>,
    /// The node that served it, if that is known.
    pub served_by: Option<NodeName>,
    /// The term or epoch of that node.
    pub term: Option<u64>,
    /// The error code of the client protocol.
    pub error: Option<u16>,
    /// Its values, if it is an operation on a register.
    pub register: Option<RegisterValues>,
}

/// What an operation on a register requested and observed. The fields are those of [`Op`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegisterValues {
    /// The request.
    pub action: Action,
    /// The value that a read or a failed cas found. The inner `None` is nil.
    pub observed: Option<Option<Value>>,
    /// The version that it wrote or observed.
    pub version: Option<Version>,
}

impl Operation {
    /// Whether it is of the kind [`OpKind::Read`].
    #[must_use]
    pub fn is_read(&self) -> bool {
        self.kind == OpKind::Read
    }

    /// Whether its process has one of these read modes.
    #[must_use]
    pub fn has_read_mode(&self, modes: &[usize]) -> bool {
        self.read_mode.is_some_and(|mode| modes.contains(&mode.0.into()))
    }

    /// The end of its interval: the completion time, or `u64::MAX` if it is indeterminate.
    #[must_use]
    pub fn end_ns(&self) -> u64 {
        let completed_ns = self.completed_ns.filter(|_| self.outcome != Outcome::Info);
        completed_ns.unwrap_or(u64::MAX)
    }

    /// The value that it found in a register. The inner `None` is nil.
    #[must_use]
    pub fn observed(&self) -> Option<Option<Value>> {
        self.register?.observed
    }

    /// Its form for the checkers of registers, if it is an operation on one.
    #[must_use]
    pub fn to_register(&self) -> Option<Op> {
        let register = self.register?;
        Some(Op {
            process: self.process,
            key: self.key,
            action: register.action,
            outcome: self.outcome,
            invoked_ns: self.invoked_ns,
            completed_ns: self.completed_ns,
            observed: register.observed,
            version: register.version,
            read_mode: self.read_mode,
            node: self.node,
            served_by: self.served_by,
            term: self.term,
            error: self.error,
        })
    }
}

impl From<&Op> for Operation {
    fn from(op: &Op) -> Self {
        Self {
            process: op.process,
            key: op.key,
            kind: op.action.into(),
            is_local: false,
            outcome: op.outcome,
            invoked_ns: op.invoked_ns,
            completed_ns: op.completed_ns,
            read_mode: op.read_mode,
            node: op.node,
            served_by: op.served_by,
            term: op.term,
            error: op.error,
            register: Some(RegisterValues {
                action: op.action,
                observed: op.observed,
                version: op.version,
            }),
        }
    }
}

/// The operations of a run, or some of them, in the order of their invocations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Operations {
    /// The operations.
    pub ops: Vec<Operation>,
    /// If this is a sample, the index of each operation in the history. Otherwise it is empty.
    pub origin: Vec<OpIndex>,
    /// The names of the read modes, indexed by [`Operation::read_mode`].
    pub read_modes: Vec<String>,
    /// The names of the nodes, indexed by [`Operation::node`].
    pub nodes: Vec<String>,
}

impl Operations {
    /// The position in [`ops`](Self::ops) of the operation with this index in the history.
    #[must_use]
    pub fn position(&self, index: u64) -> Option<usize> {
        let index = u32::try_from(index).ok()?;
        match self.origin.is_empty() {
            true => Some(index as usize).filter(|position| *position < self.ops.len()),
            false => self.origin.binary_search(&OpIndex(index)).ok(),
        }
    }

    /// The index in the history of the operation at `position`.
    #[must_use]
    pub fn index_of(&self, position: usize) -> OpIndex {
        let own = || OpIndex(u32::try_from(position).unwrap_or(u32::MAX));
        self.origin.get(position).copied().unwrap_or_else(own)
    }

    /// Their form for the checkers of registers, if all are operations on registers.
    #[must_use]
    pub fn to_registers(&self) -> Option<History> {
        Some(History {
            ops: self
                .ops
                .iter()
                .map(Operation::to_register)
                .collect::<Option<_>>()?,
            origin: self.origin.clone(),
            read_modes: self.read_modes.clone(),
            nodes: self.nodes.clone(),
            is_untimed: false,
        })
    }
}

impl From<&History> for Operations {
    fn from(history: &History) -> Self {
        Self {
            ops: history.ops.iter().map(Operation::from).collect(),
            origin: history.origin.clone(),
            read_modes: history.read_modes.clone(),
            nodes: history.nodes.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed_cas() -> Op {
        Op {
            process: ProcessId(1),
            key: Key(2),
            action: Action::Cas {
                from: Value(3),
                to: Value(4),
            },
            outcome: Outcome::Fail,
            invoked_ns: 5,
            completed_ns: Some(6),
            observed: Some(Some(Value(7))),
            version: Some(Version(8)),
            read_mode: Some(ReadModeId(9)),
            node: Some(NodeName(10)),
            served_by: Some(NodeName(11)),
            term: Some(12),
            error: Some(22),
        }
    }

    #[test]
    fn registers_keep_all_their_fields() {
        let history = History {
            ops: vec![failed_cas()],
            origin: vec![OpIndex(40)],
            nodes: vec!["n1".to_owned()],
            read_modes: vec!["log".to_owned()],
            is_untimed: false,
        };
        let mut operations = Operations::from(&history);
        assert_eq!((operations.position(40), operations.position(0)), (Some(0), None));
        assert_eq!(operations.to_registers(), Some(history));
        operations.ops[0].register = None;
        assert_eq!(operations.to_registers(), None);
    }

    #[test]
    fn an_interval_ends_as_that_of_a_register() {
        for outcome in [Outcome::Ok, Outcome::Fail, Outcome::Info] {
            for completed_ns in [None, Some(6)] {
                let op = Op {
                    outcome,
                    completed_ns,
                    ..failed_cas()
                };
                assert_eq!(Operation::from(&op).end_ns(), op.end_ns());
            }
        }
    }
}
