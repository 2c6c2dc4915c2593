//! The merge stage, in which a new leader combines the logs of a majority.
//!
//! For each index the leader takes the entry with the highest term, as in phase 1 of Paxos. If no voter has an entry,
//! none can have committed, and a no-op fills the hole.
//!
//! *Ghost entries* are the exception (Gu et al., 2021). An entry that reached only one node, and that a later leader's
//! merge missed, may reappear after later entries were applied using look-behind buffers that omit it. Adopting it
//! would reorder entries that some nodes have already applied. So each node records where the merged log of its latest
//! term ended. Entries of earlier terms beyond that index were not committed and never will be.

use crate::leader::Leader;
use crate::log::NOOP;
use crate::message::{Entry, Index, Message, Payload, Report};
use crate::node::RoleState;
use crate::{Mutant, ParallelRaft};

/// The merged log after `whole`, the end of the candidate's committed prefix.
pub(crate) fn merge(whole: Index, own: &Report, others: &[Report], mutant: Option<Mutant>) -> Vec<Payload> {
    let reports = || [own].into_iter().chain(others);
    let is_ghost = |index: Index, entry: &Entry| {
        let ended_before = |report: &Report| report.began.term > entry.term && report.began.last < index;
        mutant != Some(Mutant::GhostRevived) && reports().any(ended_before)
    };
    let mut latest: std::collections::BTreeMap<Index, &Entry> = std::collections::BTreeMap::new();
    let is_consulted =
        |report: &&Report| mutant != Some(Mutant::HoleFilledBlindly) || std::ptr::eq(*report, own);
    for (index, entry) in reports().filter(is_consulted).flat_map(|report| &report.entries) {
        let is_later = latest.get(index).is_none_or(|known| known.term < entry.term);
        if *index > whole && is_later && !is_ghost(*index, entry) {
            latest.insert(*index, entry);
        }
    }
    let last_of = |report: &Report| report.entries.last().map_or(whole, |(index, _)| *index);
    let last = match mutant {
        Some(Mutant::MergeForgetsTail) => last_of(own).max(whole),
        Some(Mutant::HoleFilledBlindly) => reports().map(last_of).max().unwrap_or(whole).max(whole),
        _ => latest.last_key_value().map_or(whole, |(index, _)| *index),
    };
    let at = |index| {
        latest
            .get(&Index(index))
            .map_or(NOOP, |entry| entry.payload.clone())
    };
    (whole.0 + 1..=last.0).map(at).collect()
}

impl ParallelRaft {
    /// Starts the term with the merged log. It is committed as a unit before new entries are appended, so that none
    /// overtakes an uncommitted entry of an earlier term.
    pub(crate) fn become_leader_with(&mut self, own: &Report, others: &[Report]) {
        let whole = self.log.committed_prefix();
        let entries = merge(whole, own, others, self.options.mutant);
        let last = whole.plus(entries.len());
        self.role = RoleState::Leader(Box::new(Leader::new(whole.next(), last, &self.members, self.now)));
        self.install_merged(self.term, whole.next(), entries);
        let term = self.term;
        self.acknowledge(self.id, Message::Merged { term });
        for id in self.others() {
            self.send_merged(id);
        }
        self.heartbeat();
        if let RoleState::Leader(leader) = &mut self.role {
            leader.next_check = leader.next_heartbeat;
        }
    }

    /// Sends a follower the merged log, except for compacted entries, which are already committed.
    pub(crate) fn send_merged(&mut self, to: splitbrain_consensus::NodeId) {
        if let RoleState::Leader(leader) = &self.role {
            let end = leader.merged_last.next();
            let first = leader.merged_first.max(self.log.base().next()).min(end);
            let entries = self.log.range(first, end, usize::MAX, usize::MAX);
            let entries = entries.into_iter().map(|entry| entry.payload).collect();
            let term = self.term;
            self.out.send(to, Message::Merge { term, first, entries });
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_consensus::{Incarnation, NodeId, RequestId};

    use super::*;
    use crate::message::{Beginning, Term};

    fn payload(name: u8) -> Payload {
        let id = RequestId {
            node: NodeId(1),
            incarnation: Incarnation(1),
            seq: u64::from(name),
        };
        let command = vec![name];
        Payload::Command { id, command }
    }

    /// A log whose merged part for `term` ends at `last`, with `(index, term, name)` entries.
    fn report(term: u64, last: u64, entries: &[(u64, u64, u8)]) -> Report {
        let entry = |(index, term, name): &(u64, u64, u8)| {
            let (term, payload) = (Term(*term), payload(*name));
            (Index(*index), Entry { term, payload })
        };
        Report {
            began: Beginning {
                term: Term(term),
                last: Index(last),
            },
            entries: entries.iter().map(entry).collect(),
        }
    }

    fn merged(own: &Report, other: &Report) -> String {
        let entries = merge(Index(0), own, std::slice::from_ref(other), None);
        let name = |payload: &Payload| match payload {
            Payload::Command { command, .. } => char::from(command[0]),
            _ => '-',
        };
        entries.iter().map(name).collect()
    }

    #[test]
    fn holes_are_filled_from_any_voter() {
        let own = report(1, 0, &[(1, 1, b'a'), (4, 1, b'd')]);
        let other = report(1, 0, &[(2, 1, b'b'), (4, 1, b'd'), (5, 1, b'e')]);
        assert_eq!(merged(&own, &other), "ab-de");
        assert_eq!(merged(&other, &own), "ab-de");
    }

    #[test]
    fn the_entry_of_the_latest_term_counts() {
        let own = report(2, 2, &[(1, 2, b'x'), (2, 2, b'y')]);
        let other = report(1, 0, &[(1, 1, b'a'), (2, 1, b'b')]);
        assert_eq!(merged(&own, &other), "xy");
        assert_eq!(merged(&other, &own), "xy");
    }

    #[test]
    fn a_ghost_entry_is_not_merged() {
        let own = report(1, 0, &[(2, 1, b'g')]);
        let other = report(2, 1, &[(1, 2, b'x'), (3, 2, b'z')]);
        assert_eq!(merged(&own, &other), "x-z");
        let whole = report(2, 2, &[(1, 2, b'x'), (3, 2, b'z')]);
        assert_eq!(merged(&own, &whole), "xgz", "the merged log covered this index");
    }
}
