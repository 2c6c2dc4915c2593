//! Tests that run real processes in namespaces. They mostly wait, so `scripts/test` runs several per core.

mod campaign;
mod cluster_claims;
mod compare;
mod counterexamples;
mod coverage;
mod deploy;
mod evidence;
mod hunt;
mod maelstrom;
mod membership;
mod robustness;
mod runs;
mod shrink;
mod system_files;
mod tutorial;
mod workload_runs;
