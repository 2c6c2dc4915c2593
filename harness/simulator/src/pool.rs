//! The client pool of a simulated run, for any workload: the clients' nodes and processes, and the timestamps of their
//! events.

use splitbrain_checker::history::{Outcome, ProcessId};
use splitbrain_systems::Asked;

use super::client_config::ClientConfig;
use crate::workload::{Layout, Placement};

/// A client that moves between nodes does so after this many operations, and after each one that does not succeed.
const MOVE_EVERY_OPS: u64 = 5;

/// One closed-loop client.
#[derive(Clone, Copy, Debug)]
pub(super) struct Member {
    pub(super) process: ProcessId,
    pub(super) place: Placement,
    /// The number of operations that it has completed.
    pub(super) ops: u64,
}

/// All clients.
pub(super) struct ClientPool {
    pub(super) members: Vec<Member>,
    layout: Layout,
    /// Whether they move from node to node.
    pub(super) moves: bool,
    last_ns: u64,
}

impl ClientPool {
    /// The pool that `client_config` describes.
    pub(super) fn generate(client_config: &ClientConfig) -> Self {
        let on_observers = client_config.read_modes.iter();
        let layout = Layout {
            voters: client_config.nodes.into(),
            observers: client_config.observers.into(),
            on_observers: on_observers.map(|mode| mode.asked == Asked::Observers).collect(),
        };
        let places = client_config.mix.place(&layout, client_config.threads);
        Self::with(places, layout, client_config.moves)
    }

    /// Clients with these placements, which move only when the caller changes them.
    pub(super) fn at(places: Vec<Placement>) -> Self {
        Self::with(places, Layout::of_voters(0, 0), false)
    }

    fn with(places: Vec<Placement>, layout: Layout, moves: bool) -> Self {
        let member = |(thread, place)| Member {
            process: ProcessId(thread as u64),
            place,
            ops: 0,
        };
        Self {
            members: places.into_iter().enumerate().map(member).collect(),
            layout,
            moves,
            last_ns: 0,
        }
    }

    /// A unique timestamp for the history. Events within one virtual microsecond are executed sequentially, so their
    /// order is real.
    pub(super) fn timestamp(&mut self, now_us: u64) -> u64 {
        self.last_ns = (now_us * 1000).max(self.last_ns + 1);
        self.last_ns
    }

    /// Records the completion of a client's operation. A client that moves switches to the next node that serves its
    /// read mode, periodically and after an operation that did not succeed. Returns whether it moved.
    pub(super) fn complete(&mut self, thread: usize, outcome: Outcome) -> bool {
        let count = self.members.len() as u64;
        let member = &mut self.members[thread];
        member.ops += 1;
        if outcome == Outcome::Info {
            member.process.0 += count;
        }
        let moves_now = self.moves && (outcome != Outcome::Ok || member.ops.is_multiple_of(MOVE_EVERY_OPS));
        if moves_now {
            let nodes = self.layout.nodes_asked(member.place.read_mode);
            let next = member.place.node + 1;
            member.place.node = if nodes.contains(&next) { next } else { nodes.start };
        }
        moves_now
    }
}
