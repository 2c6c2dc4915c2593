//! Tests that run real processes in namespaces.

mod campaign;
mod cluster_claims;
mod compare;
mod counterexamples;
mod coverage;
mod evidence;
mod hunt;
mod maelstrom;
mod membership;
mod robustness;
mod runs;
mod server_workloads;
mod servers;
mod shrink;
mod sql;
mod system_files;
mod workload_runs;
