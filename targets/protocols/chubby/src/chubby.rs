//! Node state and shared helpers.

use std::collections::BTreeSet;

use splitbrain_consensus::{Effect, Incarnation, NodeId, Protocol, Ready, Refusal, RequestId, Setup, Time};
use splitbrain_paxos::Paxos;

use crate::Mutant;
use crate::entry::SessionTable;
use crate::lease::GrantedLease;
use crate::library::Library;
use crate::master::Master;
use crate::message::{Epoch, Message, Record};
use crate::options::Options;

/// A Chubby node, as a state machine without I/O: a replica of the cell, a client library, and possibly the master.
#[derive(Debug)]
pub struct Chubby {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) members: Vec<NodeId>,
    pub(crate) options: Options,
    pub(crate) now: Time,

    /// The Paxos replica.
    pub(crate) cell: Paxos,
    /// The replicated session table: the current one, and a copy from the last snapshot request.
    pub(crate) session_table: SessionTable,
    pub(crate) sessions_at_snapshot: SessionTable,
    /// The master lease that this replica has granted.
    pub(crate) granted: GrantedLease,

    pub(crate) library: Library,
    /// The master's state, while this node leads the cell.
    pub(crate) master_state: Option<Master>,
    pub(crate) out: Ready<Message, Record>,
}

impl Chubby {
    pub(crate) fn restore(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        let Setup {
            id,
            members,
            observers,
            incarnation,
            seed,
            options,
        } = setup;
        let distinct: BTreeSet<NodeId> = members.iter().copied().collect();
        let cell = Setup {
            id,
            members,
            observers,
            incarnation,
            seed,
            options: options.cell.clone(),
        };
        Self {
            id,
            incarnation,
            members: distinct.into_iter().collect(),
            now,
            cell: Paxos::start(cell, records, now),
            session_table: SessionTable::default(),
            sessions_at_snapshot: SessionTable::default(),
            granted: GrantedLease::unknown(now, options.master_lease_us),
            library: Library::default(),
            master_state: None,
            out: Ready::empty(0),
            options,
        }
    }

    pub(crate) fn is(&self, mutant: Mutant) -> bool {
        self.options.mutant == Some(mutant)
    }

    /// Whether the request is from a client of this incarnation of this node.
    pub(crate) fn is_local_request(&self, id: RequestId) -> bool {
        id.node == self.id && id.incarnation == self.incarnation
    }

    /// The master and its epoch, as known to the local replica.
    pub(crate) fn master(&self) -> Option<(NodeId, Epoch)> {
        let status = self.cell.status();
        Some((status.leader?, Epoch(status.term)))
    }

    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        self.out.messages.push((to, message));
    }

    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        debug_assert!(self.is_local_request(id), "only the client's node responds to it");
        self.out.effects.push(Effect::Refuse { id, refusal });
    }

    /// Runs all pending work and takes the resulting output.
    pub(crate) fn take_ready(&mut self) -> Ready<Message, Record> {
        loop {
            self.update_master_role();
            self.serve_clients();
            self.run_master();
            if !self.collect_replica_output() {
                break;
            }
        }
        self.serve_reads();
        self.answer_keep_alives();
        let position = self.out.position;
        std::mem::replace(&mut self.out, Ready::empty(position))
    }
}
