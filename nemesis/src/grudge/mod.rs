//! The shapes of network partitions. As in Jepsen, a *grudge* says which nodes drop packets from which others. This
//! module only computes grudges; the firewall applies them.

mod cut;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub use cut::CutShape;
pub(crate) use cut::{flapping_links, without_clients};

use crate::node::{Node, majority};
use crate::rng;

/// For each node, the nodes whose packets it drops. A link is cut if either end drops the other's packets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grudge {
    drops: BTreeMap<Node, BTreeSet<Node>>,
}

impl Grudge {
    /// Makes `by` drop packets from `from`. It has no effect if they are the same node.
    pub fn drop_packets(&mut self, by: Node, from: Node) {
        if by != from {
            self.drops.entry(by).or_default().insert(from);
        }
    }

    /// Cuts the link between `a` and `b` in both directions.
    pub fn cut(&mut self, a: Node, b: Node) {
        self.drop_packets(a, b);
        self.drop_packets(b, a);
    }

    /// Whether `by` drops packets from `from`.
    #[must_use]
    pub fn drops(&self, by: Node, from: Node) -> bool {
        self.drops.get(&by).is_some_and(|sources| sources.contains(&from))
    }

    /// Whether packets pass both ways between `a` and `b`.
    #[must_use]
    pub fn connects(&self, a: Node, b: Node) -> bool {
        !self.drops(a, b) && !self.drops(b, a)
    }

    /// The nodes that drop packets, each with the senders that it blocks, in order.
    pub fn by_node(&self) -> impl Iterator<Item = (Node, &BTreeSet<Node>)> {
        self.drops.iter().map(|(by, sources)| (*by, sources))
    }

    /// All `(by, from)` such that `by` drops packets from `from`, in order.
    pub fn pairs(&self) -> impl Iterator<Item = (Node, Node)> {
        self.drops
            .iter()
            .flat_map(|(by, sources)| sources.iter().map(move |from| (*by, *from)))
    }

    /// The same without the links that `keeps` rejects.
    pub(crate) fn only(&self, keeps: impl Fn(Node, Node) -> bool) -> Self {
        let mut grudge = Self::default();
        for (by, from) in self.pairs().filter(|(by, from)| keeps(*by, *from)) {
            grudge.drop_packets(by, from);
        }
        grudge
    }

    /// Whether no link is blocked.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.drops.is_empty()
    }

    /// The nodes that `node` can reach in both directions, including itself.
    #[must_use]
    pub fn visible(&self, node: Node, all: &[Node]) -> BTreeSet<Node> {
        all.iter()
            .copied()
            .filter(|other| *other == node || self.connects(node, *other))
            .collect()
    }

    /// The nodes to report as affected: those of `all` with the most blocked links. If the partition is symmetric, that
    /// is all of them.
    #[must_use]
    pub fn affected_nodes(&self, all: &[Node]) -> Vec<Node> {
        let cut_off = |node: &Node| {
            let pairs = self.pairs();
            pairs.filter(|(by, from)| by == node || from == node).count()
        };
        let most = all.iter().map(cut_off).max().unwrap_or(0);
        let named = all.iter().filter(|node| most > 0 && cut_off(node) == most);
        named.copied().collect()
    }

    /// Isolates each node of `alone`, and leaves the others connected.
    #[must_use]
    pub fn isolating(alone: &[Node], nodes: &[Node]) -> Self {
        let mut components: Vec<Vec<Node>> = alone.iter().map(|node| vec![*node]).collect();
        let rest = nodes.iter().copied().filter(|node| !alone.contains(node));
        components.push(rest.collect());
        Self::between(&components)
    }

    /// Cuts every link between nodes of different `components`.
    #[must_use]
    pub fn between(components: &[Vec<Node>]) -> Self {
        let mut grudge = Self::default();
        for (index, component) in components.iter().enumerate() {
            for other in &components[index + 1..] {
                for a in component {
                    for b in other {
                        grudge.cut(*a, *b);
                    }
                }
            }
        }
        grudge
    }
}

/// The shapes of a partition.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    strum::Display,
    strum::IntoStaticStr,
)]
#[strum(serialize_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
pub enum PartitionShape {
    /// Isolates one random node.
    One,
    /// Separates two random halves. With an odd number of nodes, one has a majority.
    Halves,
    /// Isolates every leader, and leaves the others connected.
    IsolatedLeader,
    /// Every node reaches a majority, and no two reach the same one.
    MajoritiesRing,
    /// Two halves reach one common node, but not each other.
    Bridge,
    /// Drops the packets from one random half to the other, but not in the opposite direction.
    OneWay,
    /// The leader can send, but not receive.
    OneWayLeader,
}

impl PartitionShape {
    /// The shapes that generators choose from.
    pub const ALL: [Self; 6] = [
        Self::One,
        Self::Halves,
        Self::IsolatedLeader,
        Self::MajoritiesRing,
        Self::Bridge,
        Self::OneWay,
    ];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether a cluster of `count` nodes can be cut in this shape.
    #[must_use]
    pub fn exists(self, count: usize) -> bool {
        match self {
            Self::MajoritiesRing | Self::Bridge => count >= 3,
            _ => count >= 2,
        }
    }

    /// Whether it blocks only one direction of its links.
    #[must_use]
    pub fn is_one_way(self) -> bool {
        matches!(self, Self::OneWay | Self::OneWayLeader)
    }

    /// Whether it separates the current leader, unless a schedule names its nodes.
    pub(crate) fn seeks_leader(self) -> bool {
        matches!(self, Self::IsolatedLeader | Self::OneWayLeader)
    }

    /// Whether a schedule can name the nodes to separate.
    #[must_use]
    pub fn takes_names(self) -> bool {
        matches!(
            self,
            Self::One | Self::Halves | Self::IsolatedLeader | Self::OneWay | Self::OneWayLeader
        )
    }

    /// A grudge of this shape against the `named` nodes. It isolates each of them or, for `Halves`, separates them as a
    /// group from the rest. Under `OneWay`, they receive nothing from the rest. The result is empty for shapes that
    /// take no names.
    #[must_use]
    pub fn grudge_against(self, named: &[Node], nodes: &[Node]) -> Grudge {
        match self {
            Self::One | Self::IsolatedLeader => Grudge::isolating(named, nodes),
            Self::Halves => {
                let rest = nodes.iter().copied().filter(|node| !named.contains(node));
                Grudge::between(&[named.to_vec(), rest.collect()])
            }
            Self::OneWay | Self::OneWayLeader => {
                let rest: Vec<Node> = nodes
                    .iter()
                    .copied()
                    .filter(|node| !named.contains(node))
                    .collect();
                blocking(&rest, named)
            }
            Self::MajoritiesRing | Self::Bridge => Grudge::default(),
        }
    }

    /// A random grudge of this shape. `primaries` are the nodes that claim to be the leader. The result is empty if
    /// there are too few nodes for the shape.
    #[must_use]
    pub fn grudge(self, nodes: &[Node], primaries: &[Node], rng: &mut ChaCha8Rng) -> Grudge {
        if !self.exists(nodes.len()) {
            return Grudge::default();
        }
        let mut shuffled = nodes.to_vec();
        rng::shuffle(&mut shuffled, rng);
        match self {
            Self::One => Grudge::isolating(&shuffled[..1], &shuffled),
            Self::Halves => {
                let (a, b) = halves(&shuffled);
                Grudge::between(&[a, b])
            }
            Self::IsolatedLeader | Self::OneWayLeader => {
                let leading: Vec<Node> = nodes
                    .iter()
                    .copied()
                    .filter(|node| primaries.contains(node))
                    .collect();
                let alone = if leading.is_empty() {
                    &shuffled[..1]
                } else {
                    &leading
                };
                self.grudge_against(alone, &shuffled)
            }
            Self::MajoritiesRing => majorities_ring(&shuffled),
            Self::Bridge => {
                let (a, b) = halves(&shuffled[1..]);
                Grudge::between(&[a, b])
            }
            Self::OneWay => one_way(&shuffled, rng),
        }
    }
}

fn halves(nodes: &[Node]) -> (Vec<Node>, Vec<Node>) {
    let (a, b) = nodes.split_at(nodes.len() / 2);
    (a.to_vec(), b.to_vec())
}

fn one_way(shuffled: &[Node], rng: &mut ChaCha8Rng) -> Grudge {
    let (a, b) = halves(shuffled);
    let (senders, receivers) = if rng::below(2, rng) == 0 { (a, b) } else { (b, a) };
    blocking(&senders, &receivers)
}

/// Drops the packets from `senders` to `receivers`.
fn blocking(senders: &[Node], receivers: &[Node]) -> Grudge {
    let mut grudge = Grudge::default();
    for by in receivers {
        for from in senders {
            grudge.drop_packets(*by, *from);
        }
    }
    grudge
}

/// Links between the positions `0..count` of a ring, such that each has at least `majority(count) - 1` links and no two
/// have the same closed neighborhood, for any `count >= 3`.
///
/// The links form the Harary graph of that degree (F. Harary, "The maximum connectivity of a graph", PNAS 48, 1962),
/// which has the fewest possible. Each position is linked to its nearest neighbors on both sides. An odd degree adds
/// links across the ring, and if `count` is also odd, one position gets an extra link.
fn majorities_ring_links(count: usize) -> BTreeSet<(usize, usize)> {
    let degree = majority(count) - 1;
    let mut links = BTreeSet::new();
    let mut link = |a: usize, b: usize| {
        let (a, b) = (a % count, b % count);
        links.insert((a.min(b), a.max(b)));
    };
    for place in 0..count {
        for distance in 1..=degree / 2 {
            link(place, place + distance);
        }
    }
    if degree % 2 == 1 {
        for place in 0..count.div_ceil(2) {
            link(place, place + count / 2);
        }
    }
    links
}

fn majorities_ring(shuffled: &[Node]) -> Grudge {
    let links = majorities_ring_links(shuffled.len());
    let mut grudge = Grudge::default();
    for a in 0..shuffled.len() {
        for b in a + 1..shuffled.len() {
            if !links.contains(&(a, b)) {
                grudge.cut(shuffled[a], shuffled[b]);
            }
        }
    }
    grudge
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn generate(shape: PartitionShape, count: u16, primaries: &[Node], seed: u64) -> (Vec<Node>, Grudge) {
        let nodes = Node::range(count);
        let grudge = shape.grudge(&nodes, primaries, &mut rng::from_seed(seed));
        (nodes, grudge)
    }

    fn is_symmetric(grudge: &Grudge) -> bool {
        grudge.pairs().all(|(by, from)| grudge.drops(from, by))
    }

    #[test]
    fn majorities_ring_links_are_distinct_majorities_for_any_count() {
        for count in 3..=64 {
            let links = majorities_ring_links(count);
            let neighborhoods: BTreeSet<Vec<usize>> = (0..count)
                .map(|a| {
                    (0..count)
                        .filter(|b| a == *b || links.contains(&(a.min(*b), a.max(*b))))
                        .collect::<Vec<_>>()
                })
                .inspect(|seen| assert!(seen.len() >= majority(count), "{count}"))
                .collect();
            assert_eq!(neighborhoods.len(), count, "two nodes of {count} see the same");
        }
    }

    proptest! {
        #[test]
        fn one_isolates_a_single_node(count in 2..10_u16, seed: u64) {
            let (nodes, grudge) = generate(PartitionShape::One, count, &[], seed);
            let alone = nodes.iter().filter(|node| grudge.visible(**node, &nodes).len() == 1).count();
            prop_assert_eq!(alone, if count == 2 { 2 } else { 1 });
            prop_assert_eq!(grudge.pairs().count(), 2 * (nodes.len() - 1));
            prop_assert!(is_symmetric(&grudge));
        }

        #[test]
        fn halves_are_two_components_of_even_size(count in 2..10_u16, seed: u64) {
            let (nodes, grudge) = generate(PartitionShape::Halves, count, &[], seed);
            let components: BTreeSet<_> = nodes.iter().map(|node| grudge.visible(*node, &nodes)).collect();
            let sizes: Vec<usize> = components.iter().map(BTreeSet::len).collect();
            prop_assert_eq!(sizes.len(), 2);
            prop_assert_eq!(sizes.iter().sum::<usize>(), nodes.len());
            prop_assert!(sizes[0].abs_diff(sizes[1]) <= 1);
            prop_assert!(is_symmetric(&grudge));
        }

        #[test]
        fn isolated_leader_isolates_each_leader(count in 2..10_u16, seed: u64, leaders in 1..3_u16) {
            let primaries = Node::range(leaders.min(count - 1));
            let (nodes, grudge) = generate(PartitionShape::IsolatedLeader, count, &primaries, seed);
            for node in &nodes {
                let seen = grudge.visible(*node, &nodes).len();
                let expected = if primaries.contains(node) { 1 } else { nodes.len() - primaries.len() };
                prop_assert_eq!(seen, expected);
            }
        }

        #[test]
        fn named_nodes_are_partitioned_according_to_the_shape(count in 3..10_u16, named in 1..3_u16) {
            let (nodes, named) = (Node::range(count), Node::range(named));
            for shape in PartitionShape::ALL.into_iter().filter(|shape| shape.takes_names()) {
                let grudge = shape.grudge_against(&named, &nodes);
                for node in &nodes {
                    let expected = match named.contains(node) {
                        true if matches!(shape, PartitionShape::Halves | PartitionShape::OneWay) => named.len(),
                        true => 1,
                        false => nodes.len() - named.len(),
                    };
                    prop_assert_eq!(grudge.visible(*node, &nodes).len(), expected);
                }
            }
            let one_way = PartitionShape::OneWay.grudge_against(&named, &nodes);
            prop_assert!(one_way.pairs().all(|(by, from)| named.contains(&by) && !named.contains(&from)));
        }

        #[test]
        fn isolated_leader_without_a_leader_isolates_another_node(count in 3..10_u16, seed: u64) {
            let (nodes, grudge) = generate(PartitionShape::IsolatedLeader, count, &[Node(99)], seed);
            let alone = nodes.iter().filter(|node| grudge.visible(**node, &nodes).len() == 1).count();
            prop_assert_eq!(alone, 1);
        }

        #[test]
        fn majorities_ring_shows_each_node_another_majority(count in 3..10_u16, seed: u64) {
            let (nodes, grudge) = generate(PartitionShape::MajoritiesRing, count, &[], seed);
            let seen: BTreeSet<_> = nodes.iter().map(|node| grudge.visible(*node, &nodes)).collect();
            prop_assert_eq!(seen.len(), nodes.len());
            prop_assert!(seen.iter().all(|visible| visible.len() >= majority(nodes.len())));
            prop_assert!(seen.iter().filter(|visible| visible.len() > majority(nodes.len())).count() <= 1);
            prop_assert!(is_symmetric(&grudge));
        }

        #[test]
        fn bridge_joins_two_halves_by_one_node(count in 3..10_u16, seed: u64) {
            let (nodes, grudge) = generate(PartitionShape::Bridge, count, &[], seed);
            let bridges: Vec<Node> =
                nodes.iter().copied().filter(|node| grudge.visible(*node, &nodes).len() == nodes.len()).collect();
            prop_assert_eq!(bridges.len(), 1);
            let rest: Vec<Node> = nodes.iter().copied().filter(|node| *node != bridges[0]).collect();
            let components: BTreeSet<_> = rest.iter().map(|node| grudge.visible(*node, &rest)).collect();
            prop_assert_eq!(components.len(), 2);
            prop_assert_eq!(components.iter().map(BTreeSet::len).sum::<usize>(), rest.len());
        }

        #[test]
        fn one_way_never_blocks_the_reverse_direction(count in 2..10_u16, seed: u64) {
            let (nodes, grudge) = generate(PartitionShape::OneWay, count, &[], seed);
            prop_assert!(grudge.pairs().all(|(by, from)| !grudge.drops(from, by)));
            let receivers = grudge.by_node().count();
            prop_assert_eq!(grudge.pairs().count(), receivers * (nodes.len() - receivers));
            prop_assert!(receivers.abs_diff(nodes.len() - receivers) <= 1);
        }

        #[test]
        fn every_shape_is_nonempty_and_has_only_known_nodes(count in 1..10_u16, seed: u64) {
            for shape in PartitionShape::ALL {
                let (nodes, grudge) = generate(shape, count, &[Node(1)], seed);
                prop_assert_eq!(grudge.is_empty(), !shape.exists(nodes.len()), "{}", shape);
                prop_assert!(grudge.pairs().all(|(by, from)| by != from && nodes.contains(&by) && nodes.contains(&from)));
            }
        }
    }
}
