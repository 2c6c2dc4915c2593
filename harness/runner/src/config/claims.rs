//! What the read modes of a run are held to: what their system claims of them or the user says, as far as the workload shows it.

use splitbrain_checker::consistency::Consistency;
use splitbrain_systems::TestedSystem;
use splitbrain_systems::{Asked, OfferedMode};

use super::catalog;
use super::plan::JudgedMode;
use crate::failure::{Failure, Result};
use crate::names;
use crate::output;
use crate::workload::{Ops, Workload};

/// The suffix that limits the claim of a session model to one connection.
pub(crate) const PER_CONNECTION: &str = "-per-connection";

/// The name of the model in a claim, and whether the claim is limited to one connection.
pub(super) fn split(claim: &str) -> (&str, bool) {
    match claim.strip_suffix(PER_CONNECTION) {
        Some(model) if model.parse().is_ok_and(Consistency::is_session_model) => (model, true),
        _ => (claim, false),
    }
}

/// Whether the claim of a read mode, or the user's `claim` that replaces it, is limited to one connection.
fn is_per_connection(mode: &OfferedMode, claim: Option<&str>) -> bool {
    split(claim.unwrap_or(&mode.claim)).1
}

/// The model that a claim or a result names, with or without the suffix `-per-connection`.
#[must_use]
pub fn model_of(claim: &str) -> Option<Consistency> {
    split(claim).0.parse().ok()
}

/// The read modes with their claims; `claim` is one of the user's, in place of all. A mode whose claim the workload says nothing
/// of is left out, unless it `was_asked_for`.
///
/// # Errors
/// [`Failure::Usage`] if there is no such claim, or nothing is left to judge.
pub fn judged(
    system: &TestedSystem,
    workload: &Workload,
    modes: &[OfferedMode],
    was_asked_for: bool,
    claim: Option<&str>,
) -> Result<Vec<JudgedMode>> {
    let overriding = claim.map(|name| named(workload, split(name).0)).transpose()?;
    let (mut judged, mut left_out) = (Vec::new(), Vec::new());
    for mode in modes {
        if !is_usable(system, mode, workload) {
            let usable = system
                .properties()
                .driver
                .read_modes()
                .iter()
                .filter(|known| known.serves(workload.name));
            return Err(Failure::Usage(format!(
                "contradiction: the read mode {} cannot be used in the workload {}; use one of {}, which a system file with [[read-mode]] tables must list too",
                mode.name,
                workload.name,
                usable.map(|known| known.name).collect::<Vec<_>>().join(", ")
            )));
        }
        let own = of_workload(system, mode, workload);
        let per_connection = is_per_connection(mode, claim);
        let Some(claim) = overriding.or(own) else {
            left_out.push(mode.clone());
            continue;
        };
        let own_scope = split(&mode.claim).1;
        judged.push(JudgedMode {
            name: mode.name.to_owned(),
            claim: claim.to_owned(),
            claim_overridden: overriding.is_some() && (own, own_scope) != (overriding, per_connection),
            promise: mode.promise.to_owned(),
            on_observers: mode.asked == Asked::Observers,
            per_connection,
        });
    }
    let Some(first) = left_out.first() else {
        return Ok(judged);
    };
    if was_asked_for || judged.is_empty() {
        let claims = workload.ops.map_or_else(
            || Consistency::all().map(Consistency::name).collect(),
            Ops::claims,
        );
        return Err(Failure::Usage(format!(
            "contradiction: the read mode {} claims `{}`, which the workload {} cannot check; omit the read \
             mode, or choose a model with --consistency: {}",
            first.name,
            first.claim,
            workload.name,
            claims.join(", ")
        )));
    }
    let names: Vec<&str> = left_out.iter().map(|mode| mode.name.as_str()).collect();
    output::note_once(&format!(
        "note: skipping read modes whose claims the workload {} cannot check: {}",
        workload.name,
        names.join(", ")
    ));
    Ok(judged)
}

/// The claim of this name, one of those that the workload can be held to.
///
/// # Errors
/// [`Failure::Usage`] if there is none.
pub fn named(workload: &Workload, name: &str) -> Result<&'static str> {
    match workload.ops {
        None => catalog::model(name).map(|model| model.name()),
        Some(ops) => {
            let what = format!("claim for the workload {}", workload.name);
            names::find(&what, name, &ops.claims(), |claim| claim).copied()
        }
    }
}

/// Whether anything that the system claims can be judged by what the workload shows.
#[must_use]
pub fn can_judge(system: &TestedSystem, workload: &Workload) -> bool {
    let mut usable = system
        .read_modes()
        .iter()
        .filter(|mode| is_usable(system, mode, workload));
    usable.any(|mode| of_workload(system, mode, workload).is_some())
}

/// Drops the read modes that the system's driver cannot use in this workload. If that is all of them, [`judged`] reports it.
pub fn keep_usable(system: &TestedSystem, modes: &mut Vec<OfferedMode>, workload: &Workload) {
    if modes.iter().any(|mode| is_usable(system, mode, workload)) {
        modes.retain(|mode| is_usable(system, mode, workload));
    }
}

fn is_usable(system: &TestedSystem, mode: &OfferedMode, workload: &Workload) -> bool {
    system
        .properties()
        .driver
        .reads_in(&mode.name, workload.requests_of.unwrap_or(workload.name))
}

fn of_workload(system: &TestedSystem, mode: &OfferedMode, workload: &Workload) -> Option<&'static str> {
    match workload.ops {
        None => catalog::model(split(&mode.claim).0)
            .ok()
            .map(|model| model.name()),
        Some(ops) => of_ops(system, mode, ops),
    }
}

/// What a read mode is held to with these ops. Where the file of a user's own system does not say, that is what Maelstrom asks.
fn of_ops(system: &TestedSystem, mode: &OfferedMode, ops: &Ops) -> Option<&'static str> {
    let own = system.spec().read_modes.iter().find(|own| own.name == mode.name);
    match own {
        Some(own) if own.claim.is_none() => Some(ops.claim),
        None if system.properties().is_eventual => Some(ops.claim),
        _ if system
            .properties()
            .register_only_modes
            .contains(&mode.name.as_str()) =>
        {
            None
        }
        _ => (ops.held_to(&mode.claim)).or_else(|| ops.held_to((system.properties().fallback_claim)(mode)?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::registry::Registry;

    #[test]
    fn a_store_whose_nodes_agree_in_the_end_is_held_to_that() {
        let gossip = Registry::default().system("gossip").unwrap();
        let modes = gossip.read_modes().to_vec();
        for (workload, claim) in [
            ("register", "monotonic-per-node"),
            ("set", "eventual"),
            ("pn-counter", "eventual"),
            ("unique-ids", "own-rule"),
        ] {
            let workload = Registry::default().workload_of(&gossip, Some(workload)).unwrap();
            let judged = judged(&gossip, workload, &modes, false, None).unwrap();
            assert_eq!(judged[0].claim, claim, "{}", workload.name);
        }
        assert!(Registry::default().workload_of(&gossip, Some("queue")).is_err());
    }

    #[test]
    fn a_mode_for_registers_is_left_out_of_other_workloads() {
        let pbft = Registry::default().system("pbft").unwrap();
        let modes = pbft.read_modes().to_vec();
        let names = |workload| -> Vec<String> {
            let workload = Registry::default().workload_of(&pbft, Some(workload)).unwrap();
            let judged = judged(&pbft, workload, &modes, false, None).unwrap();
            judged.into_iter().map(|mode| mode.name).collect()
        };
        assert_eq!(names("register"), ["log", "read-only", "local"]);
        assert_eq!(names("pn-counter"), ["log"]);
    }
}
