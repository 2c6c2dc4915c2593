//! The variants of the `cut` fault: partitions that are irregular, intermittent or affect clients.

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::{Grudge, halves};
use crate::node::Node;
use crate::rng;

/// The range of the probability, in percent, that a link of a random grudge is blocked.
const RANDOM_PERCENT: (u64, u64) = (20, 80);

/// The shapes of a cut.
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
pub enum CutShape {
    /// Separates a random third of the nodes, rounded down but at least one, from the rest.
    MinorityThird,
    /// Blocks each direction of each link independently at random.
    Random,
    /// Separates the clients from a random minority. The nodes still reach each other.
    Clients,
    /// Takes random links down and up repeatedly.
    Flapping,
    /// Separates two random halves, and resets their connections instead of dropping packets silently.
    Reset,
}

impl CutShape {
    /// Every shape.
    pub const ALL: [Self; 5] = [
        Self::MinorityThird,
        Self::Random,
        Self::Clients,
        Self::Flapping,
        Self::Reset,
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
            Self::Clients => count >= 1,
            _ => count >= 2,
        }
    }

    /// Whether a schedule can name the nodes to separate.
    #[must_use]
    pub fn takes_names(self) -> bool {
        matches!(self, Self::MinorityThird | Self::Clients | Self::Reset)
    }

    /// The links that are blocked for the whole fault. It targets the `named` nodes, or random ones if there are none.
    /// The result is empty for [`CutShape::Clients`], which blocks no link between nodes, and for
    /// [`CutShape::Flapping`], which blocks none permanently.
    #[must_use]
    pub fn grudge(self, named: &[Node], nodes: &[Node], rng: &mut ChaCha8Rng) -> Grudge {
        if !self.exists(nodes.len()) {
            return Grudge::default();
        }
        let against_the_rest = |some: Vec<Node>| {
            let rest = nodes
                .iter()
                .copied()
                .filter(|node| !some.contains(node))
                .collect();
            Grudge::between(&[some, rest])
        };
        match self {
            Self::MinorityThird => against_the_rest(some_of(nodes, nodes.len() / 3, named, rng)),
            Self::Reset => {
                let mut shuffled = nodes.to_vec();
                rng::shuffle(&mut shuffled, rng);
                against_the_rest(if named.is_empty() {
                    halves(&shuffled).0
                } else {
                    named.to_vec()
                })
            }
            Self::Random => random(nodes, rng),
            Self::Clients | Self::Flapping => Grudge::default(),
        }
    }
}

/// The nodes that clients are cut off from: those `named`, or else a random minority, at least one.
pub(crate) fn without_clients(named: &[Node], nodes: &[Node], rng: &mut ChaCha8Rng) -> Vec<Node> {
    some_of(nodes, nodes.len().saturating_sub(1) / 2, named, rng)
}

/// Those of the `links` that flap. Each is chosen with a probability of one half, and there is at least one.
pub(crate) fn flapping_links(links: &[(Node, Node)], rng: &mut ChaCha8Rng) -> Grudge {
    let mut grudge = Grudge::default();
    for (a, b) in links {
        if rng::below(2, rng) == 0 {
            grudge.cut(*a, *b);
        }
    }
    if let (true, Some((a, b))) = (grudge.is_empty(), pick(links, rng)) {
        grudge.cut(a, b);
    }
    grudge
}

/// The nodes `named`, or a random `count` of all, at least one; in ascending order.
fn some_of(nodes: &[Node], count: usize, named: &[Node], rng: &mut ChaCha8Rng) -> Vec<Node> {
    if !named.is_empty() {
        return named.to_vec();
    }
    let mut shuffled = nodes.to_vec();
    rng::shuffle(&mut shuffled, rng);
    shuffled.truncate(count.max(1));
    shuffled.sort();
    shuffled
}

fn random(nodes: &[Node], rng: &mut ChaCha8Rng) -> Grudge {
    let percent = rng::between(RANDOM_PERCENT.0, RANDOM_PERCENT.1, rng);
    let mut directions = Vec::new();
    for by in nodes {
        directions.extend(nodes.iter().filter(|from| *from != by).map(|from| (*by, *from)));
    }
    let mut grudge = Grudge::default();
    for (by, from) in &directions {
        if rng::below(100, rng) < percent {
            grudge.drop_packets(*by, *from);
        }
    }
    if let (true, Some((by, from))) = (grudge.is_empty(), pick(&directions, rng)) {
        grudge.drop_packets(by, from);
    }
    grudge
}

fn pick<T: Copy>(items: &[T], rng: &mut ChaCha8Rng) -> Option<T> {
    let count = items.len() as u64;
    (count > 0).then(|| items[rng::below(count, rng) as usize])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn minority_third_is_a_third_against_the_rest(count in 2..12_u16, seed: u64) {
            let nodes = Node::range(count);
            let grudge = CutShape::MinorityThird.grudge(&[], &nodes, &mut rng::from_seed(seed));
            let components: BTreeSet<_> = nodes.iter().map(|node| grudge.visible(*node, &nodes)).collect();
            prop_assert_eq!(components.len(), 2);
            let least = components.iter().map(BTreeSet::len).min();
            prop_assert_eq!(least, Some((nodes.len() / 3).max(1)));
        }

        #[test]
        fn named_nodes_are_isolated_together(count in 3..10_u16, named in 1..3_u16, seed: u64) {
            let (nodes, named) = (Node::range(count), Node::range(named));
            for shape in [CutShape::MinorityThird, CutShape::Reset] {
                let grudge = shape.grudge(&named, &nodes, &mut rng::from_seed(seed));
                let expected: BTreeSet<Node> = named.iter().copied().collect();
                prop_assert_eq!(grudge.visible(named[0], &nodes), expected);
            }
            prop_assert_eq!(without_clients(&named, &nodes, &mut rng::from_seed(seed)), named);
        }

        #[test]
        fn reset_separates_two_halves(count in 2..10_u16, seed: u64) {
            let nodes = Node::range(count);
            let grudge = CutShape::Reset.grudge(&[], &nodes, &mut rng::from_seed(seed));
            let side = grudge.visible(nodes[0], &nodes).len();
            prop_assert!(side.abs_diff(nodes.len() - side) <= 1);
        }

        #[test]
        fn a_generated_grudge_is_not_empty_and_has_only_known_nodes(count in 2..10_u16, seed: u64) {
            let nodes = Node::range(count);
            let random = CutShape::Random.grudge(&[], &nodes, &mut rng::from_seed(seed));
            let flapping = flapping_links(&Vec::from_iter(Grudge::isolating(&nodes, &nodes).pairs().filter(|(a, b)| a < b)), &mut rng::from_seed(seed));
            prop_assert!(flapping.pairs().all(|(by, from)| flapping.drops(from, by)));
            for grudge in [random, flapping] {
                prop_assert!(!grudge.is_empty());
                prop_assert!(grudge.pairs().all(|(by, from)| nodes.contains(&by) && nodes.contains(&from)));
            }
            let clients = without_clients(&[], &nodes, &mut rng::from_seed(seed));
            prop_assert_eq!(clients.len(), ((nodes.len() - 1) / 2).max(1));
            prop_assert!(clients.is_sorted());
        }

        #[test]
        fn a_shape_that_separates_no_nodes_has_no_grudge(count in 1..10_u16, seed: u64) {
            let nodes = Node::range(count);
            for shape in [CutShape::Clients, CutShape::Flapping] {
                prop_assert!(shape.grudge(&[], &nodes, &mut rng::from_seed(seed)).is_empty());
            }
        }
    }

    /// Random grudges vary in the number of links that they block.
    #[test]
    fn random_grudges_differ_in_density() {
        let nodes = Node::range(5);
        let sizes: BTreeSet<usize> = (0..200)
            .map(|seed| {
                CutShape::Random
                    .grudge(&[], &nodes, &mut rng::from_seed(seed))
                    .pairs()
                    .count()
            })
            .collect();
        assert!(sizes.len() > 10 && sizes.iter().all(|size| (1..=20).contains(size)));
    }
}
