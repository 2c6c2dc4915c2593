//! The parts of a sequence: one for each requested scope, and the episodes that cover the groups of a cluster by default.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{
    Builder, ISOLATE_LEADER, ISOLATE_ONE, NO_RESPONSE_MS, OVERLAP_MS, SHORT_MS, Sequence, Step, TAKEOVER_MS,
};
use crate::groups::NodeGroup;
use crate::grudge::PartitionShape;
use crate::node::{Node, NodeSet};
use crate::rng;
use crate::schedule::generate::Bag;
use crate::schedule::{DelayVariant, FaultKind, FaultSpec, Request, ScheduleError, Scope};

/// The most nodes of a group without a leader that get a turn in one pass.
const GROUP_TURNS_MAX: usize = 3;
/// How often a pass interrupts the requests of an application in each way. Only few are at the step that a bug needs.
const ROUNDS: usize = 4;
/// How long the delay precedes the faults of the first round, and how much longer in each next one. Clients that time out send
/// their requests in waves, and the rounds divide the default timeout evenly.
const LEAD_MS: u64 = 1_000;
const LEAD_STEP_MS: u64 = 125;
/// A pause of a dependency, which outlasts the timeouts of most requests to it.
const STALL_MS: (u64, u64) = (2_500, 3_000);

pub(super) const CUT_OFF: FaultSpec = FaultSpec::partition(PartitionShape::Halves);
pub(super) const LOSE_RESPONSES: FaultSpec = FaultSpec::partition(PartitionShape::OneWay);

/// The faults of one scope. Its sequence describes that scope as if it were the whole cluster.
#[derive(Default)]
pub(super) struct Part {
    pub(super) scope: Option<Scope>,
    pub(super) sequence: Sequence,
    pub(super) bags: BTreeMap<FaultKind, Bag>,
    /// How many nodes get a turn.
    pub(super) turns: usize,
    /// The faults that accompany its next episodes, one each.
    pub(super) background: VecDeque<FaultSpec>,
}

impl Part {
    pub(super) fn new(whole: &Sequence, request: &Request) -> Result<Self, ScheduleError> {
        let mut sequence = Sequence {
            kinds: request.kinds.clone(),
            variants: request.variants.clone(),
            ..whole.clone()
        };
        let resolved = request
            .scope
            .and_then(|it| it.resolve(ISOLATE_ONE, &whole.groups).ok());
        let first = whole.groups.first().filter(|_| whole.groups.len() > 1);
        let group = resolved.map(|(group, _)| group).or(first);
        if let Some(group) = group {
            // Not every node of a group need run the process.
            let may_name = !matches!(request.scope, Some(Scope::Process(..)));
            sequence
                .nodes
                .retain(|node| may_name && group.nodes.contains(node));
        }
        if let Some((group, peers)) = resolved {
            let clients = usize::from(matches!(request.scope, Some(Scope::Clients(_))));
            sequence.count = group.nodes.len() + peers.map_or(clients, |it| it.nodes.len());
            (sequence.has_leader, sequence.groups) = (group.has_leader, Vec::new());
        }
        let mut bags = BTreeMap::new();
        for kind in request.kinds.iter().copied() {
            let nodes = sequence.count;
            let possible = request.possible(kind, &whole.groups);
            let possible = possible.map_err(|_| ScheduleError::TooFewNodes { kind, nodes })?;
            bags.insert(kind, Bag::of(kind, nodes, &BTreeSet::from_iter(possible))?);
        }
        Ok(Self {
            scope: request.scope,
            turns: group.map_or(whole.count, |group| group.nodes.len()),
            sequence,
            bags,
            background: VecDeque::new(),
        })
    }
}

impl Step {
    fn within(self, scope: Scope) -> Self {
        Self(self.0.within(scope), self.1, self.2)
    }
}

impl Builder {
    /// Interrupts the requests of an application, which are exchanges of several steps with other groups. Delayed packets keep
    /// many of them in progress. One of several nodes is spared, so that it can overtake the others.
    pub(super) fn interrupt_requests(&mut self) {
        let Sequence {
            groups,
            links,
            nodes,
            has_leader,
            pause_ms,
            ..
        } = self.part.sequence.clone();
        let peers = Vec::from_iter(links.iter().filter(|(first, second)| *first == 0 && *second > 0));
        if has_leader || peers.is_empty() || groups.len() < 2 || nodes.is_empty() {
            return;
        }
        // A paused group executes each request and each retry when it resumes. A crash leaves updates that may never take
        // effect, and in a counter, those would hide the duplicates.
        for (_, peer) in &peers {
            let pause = Step(FaultKind::Pause.at(NodeSet::All), None, STALL_MS);
            self.interrupt(pause.within(Scope::group(&groups[*peer].name)), &[], LEAD_MS);
        }
        for round in 0..ROUNDS.max(peers.len()) {
            let mut targets = nodes.clone();
            if nodes.len() > 1 {
                targets.remove(round % nodes.len());
            }
            let peer = &groups[peers[round % peers.len()].1];
            let scope = Scope::links(&groups[0].name, &peer.name);
            // A lock or a session must expire during a pause.
            let pause_ms = (pause_ms / if round + 1 == ROUNDS { 1 } else { 2 }).max(TAKEOVER_MS.0);
            let restart = match round % 2 {
                0 => self
                    .stop(NodeSet::All, SHORT_MS, false)
                    .map(|it| it.within(Scope::group(&peer.name))),
                _ => Some(Step(FaultKind::Kill.at(NodeSet::Named), None, SHORT_MS)),
            };
            let steps = restart.into_iter().chain([
                Step(LOSE_RESPONSES.within(scope), None, NO_RESPONSE_MS),
                Step(FaultKind::Pause.at(NodeSet::Named), None, (pause_ms, pause_ms)),
            ]);
            for step in steps {
                self.interrupt(step, &targets, LEAD_MS + (round % ROUNDS) as u64 * LEAD_STEP_MS);
            }
        }
    }

    /// Adds an episode if its type is requested, with a delay that begins `lead_ms` earlier. Unless the fault selects a whole
    /// group, it affects `targets`.
    fn interrupt(&mut self, step: Step, targets: &[Node], lead_ms: u64) {
        if !self.has_all_variants(step.0.kind()) {
            return;
        }
        let (first, mut start_ms) = (self.faults.len(), self.now_ms);
        if self.has_all_variants(FaultKind::Delay) {
            let range_ms = (lead_ms + OVERLAP_MS.0, lead_ms + OVERLAP_MS.1);
            self.push(
                Step(FaultSpec::delay(DelayVariant::AllLinks), None, range_ms),
                start_ms,
            );
            start_ms += lead_ms;
        }
        self.push(step, start_ms);
        let fault = self.faults.last_mut().expect("it was just added");
        if step.0.stops() != Some(NodeSet::All) {
            fault.nodes = targets.to_vec();
        }
        // The first fault of a type is otherwise a long one.
        fault.stop_ms = fault.stop_ms.min(start_ms + step.2.1);
        self.end_episode(first);
    }

    /// Faults for each group but the first, whose nodes have had their turns, and for each pair of groups that communicates.
    pub(super) fn cover_groups(&mut self) {
        let Sequence { groups, links, .. } = self.part.sequence.clone();
        if groups.len() < 2 {
            return;
        }
        for (index, group) in groups.iter().enumerate().skip(1) {
            self.cover_group(group, links.contains(&(index, index)));
        }
        if !self.has_all_variants(FaultKind::Partition) {
            return;
        }
        for (first, second) in links.into_iter().filter(|(first, second)| first != second) {
            let scope = Scope::links(&groups[first].name, &groups[second].name);
            self.episode(Step(CUT_OFF.within(scope), None, TAKEOVER_MS), None);
            // The nodes of the first group have lost their responses in turn.
            if first > 0 {
                self.episode(Step(LOSE_RESPONSES.within(scope), None, NO_RESPONSE_MS), None);
            }
        }
    }

    fn cover_group(&mut self, group: &NodeGroup, has_links: bool) {
        let scope = Scope::group(&group.name);
        let may_isolate = has_links && self.has_all_variants(FaultKind::Partition);
        if group.has_leader && group.nodes.len() > 1 {
            // The other groups still reach the isolated leader, and can read outdated data from it.
            if may_isolate {
                self.episode(Step(ISOLATE_LEADER, None, TAKEOVER_MS).within(scope), None);
            }
            if let Some(stop) = self.stop(NodeSet::Primaries, TAKEOVER_MS, true) {
                self.episode(stop.within(scope), None);
            }
        } else {
            let mut turns = group.nodes.clone();
            rng::shuffle(&mut turns, &mut self.rng);
            for node in turns.into_iter().take(GROUP_TURNS_MAX) {
                if may_isolate {
                    self.episode(Step(ISOLATE_ONE, Some(node), TAKEOVER_MS).within(scope), None);
                }
                if self.has_all_variants(FaultKind::Pause) {
                    let pause = Step(FaultKind::Pause.at(NodeSet::Named), Some(node), TAKEOVER_MS);
                    self.episode(pause.within(scope), None);
                }
            }
        }
        // The other groups keep running, with whatever they have cached or locked.
        self.stops[1] = 0;
        if let Some(stop) = self.stop(NodeSet::All, SHORT_MS, false) {
            self.episode(stop.within(scope), None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `app` talks to `db` and to `cache`, and the nodes of `db` to each other.
    fn tiers(kinds: &[FaultKind], variants: impl IntoIterator<Item = FaultSpec>) -> Sequence {
        let mut db = NodeGroup::new("db", vec![Node(3), Node(4), Node(5)]);
        db.has_leader = true;
        Sequence {
            kinds: kinds.to_vec(),
            variants: variants.into_iter().collect(),
            count: 6,
            nodes: Node::range(6),
            groups: vec![
                NodeGroup::new("app", Node::range(2)),
                db,
                NodeGroup::new("cache", vec![Node(6)]),
            ],
            links: [(0, 1), (0, 2), (1, 1)].into(),
            ..Sequence::default()
        }
    }

    fn names(sequence: &Sequence, seed: u64, end_ms: u64) -> BTreeSet<String> {
        let schedule = sequence.generate(seed, end_ms).unwrap();
        assert_eq!(schedule.validate(6), Ok(()));
        for fault in &schedule.events {
            assert_eq!(fault.variant.check_scope(&sequence.groups), Ok(()));
        }
        schedule.events.iter().map(|it| it.variant.to_string()).collect()
    }

    #[test]
    fn the_first_pass_covers_each_group_and_each_pair_that_communicates() {
        for seed in 0..20 {
            let kinds = [FaultKind::Partition, FaultKind::Kill, FaultKind::Pause];
            let names = names(&tiers(&kinds, []), seed, 0);
            for expected in [
                "partition isolated-leader@db",
                "kill all@db",
                "pause named@cache",
                "kill all@cache",
                "partition halves@app/db",
                "partition halves@app/cache",
            ] {
                assert!(names.contains(expected), "{expected}: {names:?}");
            }
            assert!(!names.iter().any(|name| name.contains("db/cache")), "{names:?}");
        }
    }

    #[test]
    fn the_dependencies_of_an_application_are_paused_before_anything_crashes() {
        let schedule = tiers(&[FaultKind::Kill, FaultKind::Pause], [])
            .generate(1, 0)
            .unwrap();
        let first = Vec::from_iter(schedule.events[..2].iter().map(|it| it.variant.to_string()));
        assert_eq!(first, ["pause all@db", "pause all@cache"]);
    }

    #[test]
    fn an_application_with_one_node_loses_the_responses_of_each_peer() {
        let mut sequence = tiers(&[FaultKind::Partition], []);
        sequence.groups[0].nodes.pop();
        sequence.groups[2].nodes.push(Node(2));
        let names = names(&sequence, 1, 0);
        for peer in ["db", "cache"] {
            assert!(
                names.contains(&format!("partition one-way@app/{peer}")),
                "{names:?}"
            );
        }
    }

    #[test]
    fn a_scoped_type_stays_in_its_scope() {
        for text in ["app", "db", "cache", "app/db", "db/cache", "clients"] {
            let scope: Scope = text.parse().unwrap();
            for kind in FaultKind::ALL {
                let sequence = tiers(
                    &[kind],
                    kind.default_variants().into_iter().map(|it| it.within(scope)),
                );
                let request = &Request::split(&sequence.kinds, &sequence.variants)[0];
                if request.possible(kind, &sequence.groups).is_ok() {
                    let names = names(&sequence, 1, 60_000);
                    assert!(
                        !names.is_empty() && names.iter().all(|name| name.contains('@')),
                        "{names:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_variant_on_request_occurs_beside_its_whole_type() {
        let variants = FaultKind::Kill
            .default_variants()
            .into_iter()
            .chain([FaultSpec::WIPES[0]]);
        let names = names(&tiers(&[FaultKind::Kill], variants), 1, 0);
        assert!(
            names.contains("kill wipe") && names.contains("kill all"),
            "{names:?}"
        );
    }
}
