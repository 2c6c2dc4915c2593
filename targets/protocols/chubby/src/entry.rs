//! The replicated log entries: client commands, epochs and sessions.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::NodeId;

use crate::message::{Epoch, SessionId};

/// An entry of the cell's log. Once a new epoch begins, entries of earlier epochs are ignored, because their master's
/// knowledge of client caches is out of date (PML §5.3).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Entry {
    /// A master begins its epoch. This ends its own node's session, whose cache it has flushed.
    Begin { epoch: Epoch, master: NodeId },
    /// Opens a session for the node, replacing any previous one.
    Open {
        epoch: Epoch,
        node: NodeId,
        session: SessionId,
    },
    /// Ends a session.
    End {
        epoch: Epoch,
        node: NodeId,
        session: SessionId,
    },
    /// A client command. `write` numbers it within its epoch.
    Command {
        epoch: Epoch,
        write: u64,
        command: Vec<u8>,
    },
}

impl Entry {
    pub(crate) fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("plain integers and bytes always encode into a vector")
    }

    pub(crate) fn decode(bytes: &[u8]) -> Self {
        postcard::from_bytes(bytes).expect("only entries are proposed in this cell")
    }

    fn epoch(&self) -> Epoch {
        match self {
            Self::Begin { epoch, .. }
            | Self::Open { epoch, .. }
            | Self::End { epoch, .. }
            | Self::Command { epoch, .. } => *epoch,
        }
    }
}

/// The replicated state other than the files: the current epoch and the open sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SessionTable {
    epoch: Epoch,
    pub(crate) sessions: BTreeMap<NodeId, SessionId>,
}

impl SessionTable {
    /// Applies an entry. Returns whether it is valid in the current epoch.
    pub(crate) fn enter(&mut self, entry: &Entry) -> bool {
        let is_valid = match entry {
            Entry::Begin { epoch, .. } => *epoch > self.epoch,
            _ => entry.epoch() == self.epoch,
        };
        match entry {
            _ if !is_valid => {}
            Entry::Begin { epoch, master } => {
                self.epoch = *epoch;
                self.sessions.remove(master);
            }
            Entry::Open { node, session, .. } => {
                self.sessions.insert(*node, *session);
            }
            Entry::End { node, session, .. } if self.sessions.get(node) == Some(session) => {
                self.sessions.remove(node);
            }
            Entry::End { .. } | Entry::Command { .. } => {}
        }
        is_valid
    }
}

/// A snapshot: the session table and the state machine's snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    pub(crate) ledger: SessionTable,
    pub(crate) files: Vec<u8>,
}

impl Snapshot {
    pub(crate) fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("plain integers and bytes always encode into a vector")
    }

    pub(crate) fn decode(bytes: &[u8]) -> Self {
        postcard::from_bytes(bytes).expect("every snapshot of this cell is an image")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);

    fn session(number: u64) -> SessionId {
        let epoch = Epoch(4);
        SessionId { epoch, number }
    }

    #[test]
    fn entries_of_an_earlier_epoch_are_ignored() {
        let mut table = SessionTable::default();
        let open = |epoch, number| Entry::Open {
            epoch: Epoch(epoch),
            node: NODE,
            session: session(number),
        };
        let begin = |epoch| Entry::Begin {
            epoch: Epoch(epoch),
            master: NodeId(1),
        };
        let entries = [begin(4), open(4, 1), begin(7), open(4, 2), begin(4), begin(7)];
        let valid = entries.map(|entry| table.enter(&entry));
        assert_eq!(valid, [true, true, true, false, false, false]);
        assert_eq!(table.sessions, BTreeMap::from([(NODE, session(1))]));
    }

    #[test]
    fn a_delayed_end_does_not_close_the_next_session() {
        let (epoch, node) = (Epoch(0), NODE);
        let mut table = SessionTable::default();
        table.sessions.insert(node, session(2));
        let left_after_the_end_of = |number| {
            let session = session(number);
            table.enter(&Entry::End { epoch, node, session });
            table.sessions.len()
        };
        assert_eq!([1, 2].map(left_after_the_end_of), [1, 0]);
    }
}
