//! Which node and read mode each client of a plan uses.

use std::collections::BTreeSet;

use super::plan::{JudgedMode, Plan, ThreadPlace};
use crate::workload::{Layout, Placement};

impl Plan {
    /// The nodes and read modes among which the client threads are placed.
    #[must_use]
    pub fn layout(&self) -> Layout {
        Layout {
            voters: self.cluster.nodes.len().saturating_sub(self.cluster.observers),
            observers: self.cluster.observers,
            on_observers: self.read_modes.iter().map(|mode| mode.on_observers).collect(),
        }
    }

    /// The place of each client thread.
    #[must_use]
    pub fn placements(&self) -> Vec<Placement> {
        let layout = self.layout();
        let mut places = self.load.mix.place(&layout, self.load.concurrency);
        // The observers of a database are standbys, which take no writes.
        if self
            .system()
            .is_ok_and(|system| system.properties().driver.has_isolation_levels())
        {
            for place in &mut places {
                place.reader |= layout.on_observers[place.read_mode];
            }
        }
        if self.has_clients_at_spare() {
            move_to_spare(&mut places, self.cluster.nodes.len());
        }
        places
    }

    /// Whether the node with this index is a spare, which is a member only after a membership change.
    pub(crate) fn is_spare(&self, index: usize) -> bool {
        index >= self.cluster.nodes.len()
    }

    /// Whether it has a spare node that runs no server until it joins.
    pub(super) fn has_idle_spare(&self) -> bool {
        self.faults.schedule.spares() > 0 && self.spec().supervises_members()
    }

    /// Whether it has such a node, and clients, but none of them uses that node.
    pub(crate) fn has_unread_spare(&self) -> bool {
        self.has_idle_spare()
            && !self.is_driverless()
            && self.placements().iter().all(|it| !self.is_spare(it.node))
    }

    /// Whether some clients wait for the spare node to join. Other workloads need every client for their final operations.
    pub(super) fn has_clients_at_spare(&self) -> bool {
        self.has_idle_spare() && self.ops().is_none()
    }

    /// Names for the placements of the threads.
    #[must_use]
    pub fn name_threads(
        placements: &[Placement],
        nodes: &[String],
        modes: &[JudgedMode],
    ) -> Vec<ThreadPlace> {
        let named = placements.iter().enumerate().map(|(thread, place)| ThreadPlace {
            thread,
            node: nodes[place.node].clone(),
            read_mode: modes[place.read_mode].name.clone(),
        });
        named.collect()
    }
}

/// Moves one client of each read mode to the spare node, if an equal client stays at its node.
fn move_to_spare(places: &mut [Placement], spare: usize) {
    let mut moved = BTreeSet::new();
    for index in (0..places.len()).rev() {
        if places[..index].contains(&places[index]) && moved.insert(places[index].read_mode) {
            places[index].node = spare;
        }
    }
}
