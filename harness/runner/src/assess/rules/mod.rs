//! The rules of a run, one in each file. The manual states them in `reference/results.md`.

mod availability;
pub(super) mod claims;
mod client_errors;
mod clients_moved;
pub(super) mod completeness;
mod control;
pub(super) mod corruption_read;
pub(super) mod crashes;
mod duplicates;
mod early_stop;
mod elections;
mod errors;
mod failover;
mod faults_scheduled;
mod faults_took_effect;
mod final_reads;
mod group_failover;
pub(super) mod host_capacity;
mod limits;
mod one_way_failover;
pub(super) mod reach;
mod read_back;
mod recovery;
mod replicas;
pub(super) mod served;
mod service;
mod speed;
pub(super) mod suite;
mod triggers;
mod upgrades;

use super::Recording;
use super::outcome::Outcome;

/// A pure function of the recording, which sees no outcome of another rule.
type Rule = fn(&Recording) -> Vec<Outcome>;

/// The results list the outcomes in this order, and a run names only its first gap. A rule therefore precedes those whose gaps can
/// be consequences of its own.
pub(super) const ALL: &[Rule] = &[
    completeness::check,
    host_capacity::check,
    errors::check,
    limits::check,
    claims::check,
    speed::check,
    client_errors::check,
    early_stop::check,
    served::check_before_faults,
    control::check,
    triggers::check,
    faults_took_effect::check,
    replicas::check,
    recovery::check,
    service::check,
    faults_scheduled::check,
    failover::check,
    group_failover::check,
    one_way_failover::check,
    served::check_after_faults,
    final_reads::check,
    read_back::check,
    availability::check,
    elections::check,
    suite::check,
    crashes::check,
    clients_moved::check,
    duplicates::check,
    reach::check,
    upgrades::check,
    corruption_read::check,
    claims::check_decided,
];
