//! What the reads after the last update of a register show.
//!
//! A read *lacks* an acknowledged write if it returns nil or a lower version. Without versions, it also does if the node that
//! acknowledged its value received that write afterwards. Real time does not order the writes of different nodes, because a store
//! may resolve conflicts by logical clocks.

use std::collections::BTreeMap;

use super::finding::Known;
use crate::counterexample::{AnomalyClass, Counterexample};
use crate::history::{Action, History, Key, NodeName, Op, Outcome, ProcessId, VersionScope};
use crate::linearizable::UnknownReason;

/// The final reads of a history, compared with its acknowledged writes. Its violations are certain only if the replicas had
/// time to converge before those reads.
pub struct FinalState<'a> {
    known: Known<'a>,
    registers: BTreeMap<Key, Register>,
}

/// The operations of one key, by their positions.
#[derive(Default)]
struct Register {
    /// The acknowledged write with the highest version, or else the last one.
    newest: Option<u32>,
    /// The acknowledged write that began last at each replica.
    latest: BTreeMap<Replica, u32>,
    /// The successful reads after its last update.
    reads: Vec<u32>,
}

/// The node of an operation, or its process if no node is recorded.
type Replica = Result<NodeName, ProcessId>;

fn replica(op: &Op) -> Replica {
    op.node.ok_or(op.process)
}

fn registers(history: &History, from_ns: u64) -> BTreeMap<Key, Register> {
    let (mut registers, mut updated_ns) = (BTreeMap::<Key, Register>::new(), BTreeMap::new());
    for (at, op) in (0..).zip(&history.ops) {
        if op.action == Action::Read || op.outcome == Outcome::Fail {
            continue;
        }
        let Register { newest, latest, .. } = registers.entry(op.key).or_default();
        let last_ns = updated_ns.entry(op.key).or_default();
        *last_ns = op.invoked_ns.max(*last_ns);
        if op.outcome == Outcome::Ok {
            *last_ns = op.end_ns().max(*last_ns);
            newest.take_if(|other| history.ops[*other as usize].version <= op.version);
            newest.get_or_insert(at);
            latest.insert(replica(op), at);
        }
    }
    for (at, op) in (0..).zip(&history.ops) {
        let is_final =
            op.invoked_ns >= from_ns && updated_ns.get(&op.key).is_some_and(|ns| op.invoked_ns > *ns);
        if op.action == Action::Read && op.outcome == Outcome::Ok && is_final {
            registers.entry(op.key).or_default().reads.push(at);
        }
    }
    registers
}

impl<'a> FinalState<'a> {
    /// The final reads are those that were invoked at `from_ns` or later.
    #[must_use]
    pub fn new(history: &'a History, versions: VersionScope, from_ns: u64) -> Self {
        Self {
            known: Known::new(history, versions),
            registers: registers(history, from_ns),
        }
    }

    /// A counterexample for each key whose final reads all lack an acknowledged write.
    pub fn losses(&self) -> impl Iterator<Item = Counterexample> {
        self.registers.values().filter_map(|it| it.loss(&self.known))
    }

    /// The same for each key whose last read at some replica lacks one, or differs from that at another replica.
    pub fn divergences(&self) -> impl Iterator<Item = Counterexample> {
        self.registers
            .values()
            .filter_map(|it| it.divergence(&self.known))
    }
}

impl std::fmt::Debug for FinalState<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FinalState")
            .field("keys", &self.registers.len())
            .finish_non_exhaustive()
    }
}

/// Why the history does not show that its registers converge.
pub(super) fn doubt(known: &Known<'_>) -> Option<UnknownReason> {
    let doubt = |(key, register): (&Key, &Register)| match register.reads.is_empty() {
        true => register
            .newest
            .map(|_| format!("no read of key {key} began after its last update")),
        false => register.divergence(known).map(|found| found.reason),
    };
    registers(known.history(), 0)
        .iter()
        .find_map(doubt)
        .map(UnknownReason::NotConverged)
}

impl Register {
    /// An acknowledged write that a read lacks.
    fn lacked(&self, known: &Known<'_>, read: u32) -> Option<u32> {
        let op = |at| known.write_index.op(at);
        let (newest, read) = (self.newest?, op(read));
        let Some(value) = read.observed? else {
            return Some(newest);
        };
        if known.versions != VersionScope::None
            && let Some((seen, written)) = read.version.zip(op(newest).version)
        {
            return (seen < written).then_some(newest);
        }
        let writers = known
            .write_index
            .writers(read.key, value)
            .filter(|it| it.count == 1)?;
        let writer = Some(op(writers.first)).filter(|it| it.outcome == Outcome::Ok)?;
        let latest = *self.latest.get(&replica(writer))?;
        (writer.end_ns() < op(latest).invoked_ns).then_some(latest)
    }

    fn loss(&self, known: &Known<'_>) -> Option<Counterexample> {
        let read = *self.reads.last()?;
        let write = self.lacked(known, read)?;
        // Without versions, the reads may lack different writes, so that each write survives somewhere.
        self.reads
            .iter()
            .all(|it| self.lacked(known, *it) == Some(write))
            .then(|| {
                let reason = format!(
                    "{} was lost: no final read has it, and {}",
                    describe(known, write),
                    describe_read(known, read)
                );
                known.violation(AnomalyClass::LostWrite, read, &[write], reason)
            })
    }

    fn divergence(&self, known: &Known<'_>) -> Option<Counterexample> {
        if let Some(loss) = self.loss(known) {
            return Some(loss);
        }
        let op = |at| known.write_index.op(at);
        let last = BTreeMap::from_iter(
            self.reads
                .iter()
                .map(|at| ((op(*at).read_mode, replica(op(*at))), *at)),
        );
        // The counterexample blames a read of an older value.
        let written_at = |at: &&u32| {
            Some(
                known
                    .write_index
                    .writers(op(**at).key, op(**at).observed??)?
                    .first,
            )
        };
        let newest = *last.values().max_by_key(written_at)?;
        let (read, other, why) = match last.values().find_map(|it| Some((*it, self.lacked(known, *it)?))) {
            Some((read, write)) => (
                read,
                write,
                format!("{} had been acknowledged", describe(known, write)),
            ),
            None => (
                *last
                    .values()
                    .find(|it| op(**it).observed != op(newest).observed)?,
                newest,
                describe_read(known, newest),
            ),
        };
        let reason = format!("{}, but {why}", describe_read(known, read));
        Some(known.violation(AnomalyClass::NotConverged, read, &[other], reason))
    }
}

fn describe(known: &Known<'_>, write: u32) -> String {
    known.write_index.op(write).action.to_string()
}

fn describe_read(known: &Known<'_>, read: u32) -> String {
    let op = known.write_index.op(read);
    let node = op
        .node
        .and_then(|node| known.history().nodes.get(usize::from(node.0)));
    let place = node.map_or_else(
        || format!("by process {}", op.process.0),
        |name| format!("at {name}"),
    );
    let value = op
        .observed
        .flatten()
        .map_or_else(|| "nil".to_owned(), |it| it.0.to_string());
    format!("the last read of key {} {place} returned {value}", op.key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consistency::{Consistency, Models};
    use crate::history::{NodeName, ProcessId, Value, Version};
    use crate::linearizable::Options;

    /// The values 1, 2 and 3 are written with these versions, the first at another node. Then each node reads a value.
    fn history(reads: &[(u16, Option<i64>)]) -> History {
        let writes = [1, 2, 3].map(|value| {
            (
                Action::Write { value: Value(value) },
                u16::from(value == 1),
                Some(value),
            )
        });
        let reads = reads.iter().map(|(node, value)| (Action::Read, *node, *value));
        let op = |(at, (action, node, value)): (u64, (Action, u16, Option<i64>))| Op {
            process: ProcessId(at),
            key: Key(1),
            action,
            outcome: Outcome::Ok,
            invoked_ns: 2 * at,
            completed_ns: Some(2 * at + 1),
            observed: (action == Action::Read).then_some(value.map(Value)),
            version: Some(Version(value.unwrap_or(0).cast_unsigned())),
            read_mode: None,
            node: Some(NodeName(node)),
            served_by: None,
            term: None,
            error: None,
        };
        History {
            ops: (0..).zip(writes.into_iter().chain(reads)).map(op).collect(),
            ..History::default()
        }
    }

    #[test]
    fn a_write_is_lost_if_no_node_has_it_and_every_node_must_have_it_eventually() {
        use VersionScope::{None as Unordered, PerKey};
        for (reads, versions, is_lost, has_diverged) in [
            (&[(0, None), (0, Some(3)), (1, Some(3))][..], PerKey, false, false),
            (&[(0, Some(3)), (1, None)], PerKey, false, true),
            (&[(0, None), (1, None)], Unordered, true, true),
            (&[(0, Some(1)), (1, Some(1))], PerKey, true, true),
            (&[(0, Some(1)), (1, Some(1))], Unordered, false, false),
            (&[(0, Some(2)), (1, Some(2))], Unordered, true, true),
            (&[(0, Some(1)), (1, Some(3))], Unordered, false, true),
        ] {
            let history = history(reads);
            let state = FinalState::new(&history, versions, 0);
            let found = (
                state.losses().next().is_some(),
                state.divergences().next().is_some(),
            );
            assert_eq!(found, (is_lost, has_diverged), "{reads:?}");
            let holds = Models::new(&history, versions, &Options::default()).holds(Consistency::Eventual);
            assert_eq!(holds, (!has_diverged).then_some(true), "{reads:?}");
            assert!(
                FinalState::new(&history, versions, 99)
                    .divergences()
                    .next()
                    .is_none()
            );
        }
    }
}
