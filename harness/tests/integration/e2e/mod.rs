//! Tests that run real processes in namespaces. They mostly wait, so `scripts/test` runs several per core.

mod application_rules;
mod bisect;
mod bug_reports;
mod campaign;
mod catalog;
mod client_programs;
mod cluster_claims;
mod compare;
mod containers;
mod controls;
mod deploy;
mod drivers;
mod event_log;
mod evidence;
mod existing_clusters;
mod fault_effects;
mod findings;
mod forbidden_logs;
mod groups;
mod hunt;
mod long_runs;
mod maelstrom;
mod maelstrom_test;
mod membership;
mod nightly;
mod own_workloads;
mod plain_files;
mod processes;
mod robustness;
mod runs;
mod safe_defaults;
mod scenarios;
mod secrets;
mod sessions;
mod shrink;
mod speed;
mod stalls;
mod suites;
mod system_files;
mod tls;
mod triggers;
mod tutorial;
mod user_files;
mod workload_runs;
mod wrappers;

/// The longest test. It is declared here so that it starts first, since tests start in the order of their names.
#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_failing_run_shrinks_to_a_minimal_run() {
    shrink::shrink_to_a_minimal_run();
}
