//! The constraint graph of a register, and its shortest cycle.
//!
//! Nodes are operations, and edges follow the rules of [`crate::certificate`]. Write-read, session and real-time edges
//! come directly from the operations. Read-write and write-write edges follow from paths, and are added in rounds until
//! there is a cycle or a fixed point. Each round starts from an acyclic graph, so that no explanation is circular.
//!
//! Real time would need an edge for each pair of operations. Instead it passes through *barriers*, one for each
//! completion time: an operation leads to its barrier, each barrier to the next, and the last barrier before an
//! invocation to that operation. That takes O(n) edges, and a path through barriers is one real-time step.
//!
//! The graph contains only the few operations of a counterexample. The possible writers of each value come from the
//! whole register, so that the proof holds for the whole history.

mod prove;
mod walk;

pub(crate) use prove::prove;

#[cfg(test)]
mod tests;
