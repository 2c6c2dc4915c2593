//! Where the nodes that run clients are during a partition.

use super::Arena;
use crate::grudge::{Grudge, PartitionShape};
use crate::node::{Node, names};
use crate::rng;
use crate::schedule::FaultSpec;
use crate::schedule::Target;

/// The random stream of a fault's seed that places the workloads. Lower ones belong to nodes.
const STREAM: u64 = 1 << 16;

/// Whether clients keep their links under this variant. Some must, because only a client that reaches both sides of a partition
/// can expose a deposed leader.
pub(super) fn spares_clients(variant: FaultSpec, has_leader: bool) -> bool {
    match variant.target() {
        Target::Partition(PartitionShape::IsolatedLeader) => has_leader,
        Target::Partition(shape) => shape == PartitionShape::Bridge || shape.is_one_way(),
        _ => false,
    }
}

/// `grudge` with each workload next to a random node, whose blocked links it shares, and a sentence about each. A scope
/// excludes the links of workloads.
pub(super) fn place(grudge: &Grudge, arena: Arena<'_>, seed: u64) -> (Grudge, Vec<String>) {
    let (mut extended, mut sentences) = (grudge.clone(), Vec::new());
    let mut rng = rng::from_seed_and_stream(seed, STREAM);
    let nodes = arena.network.nodes();
    let is_partitioned = |node: &&Node| grudge.visible(**node, nodes).len() < nodes.len();
    let candidates: Vec<Node> = nodes.iter().filter(is_partitioned).copied().collect();
    for workload in arena
        .network
        .workloads()
        .iter()
        .filter(|_| !candidates.is_empty() && !arena.network.is_scoped())
    {
        let neighbor = candidates[rng::below(candidates.len() as u64, &mut rng) as usize];
        for (by, from) in grudge.pairs() {
            if by == neighbor {
                extended.drop_packets(*workload, from);
            } else if from == neighbor {
                extended.drop_packets(by, *workload);
            }
        }
        let mut lost = nodes.to_vec();
        lost.retain(|node| !extended.connects(*workload, *node));
        sentences.push(format!(
            "the clients on {workload} were partitioned from {}",
            names(&lost)
        ));
    }
    (extended, sentences)
}
