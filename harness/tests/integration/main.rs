//! End-to-end tests of the `splitbrain` binary.

mod bad_input;
#[path = "../../../reports/tests/integration/browser/mod.rs"]
mod browser;
mod check_files;
mod compatibility;
mod counterexamples;
mod docs;
mod e2e;
mod evidence_rule;
mod fetch;
mod host_checks;
mod ignored_evidence;
mod isolation;
mod known_bugs;
mod pages_and_exports;
mod recordings;
mod serve;
mod servers;
mod simulate;
mod snapshots;
mod support;
mod system_files;
mod weak_models;
mod witness;
mod workloads;
