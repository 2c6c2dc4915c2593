//! What is promised while nodes lie.

use std::collections::BTreeSet;

use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_systems::OfferedMode;

use super::plan::Plan;
use crate::failure::Result;
use crate::failure::contradiction;
use crate::output;
use splitbrain_nemesis::schedule::Target;
use splitbrain_systems::TestedSystem;

/// Refuses the fault where no node of the system can be told to lie.
pub(super) fn nodes_can_lie(system: &TestedSystem, nemesis: &[FaultKind]) -> Result<()> {
    match nemesis.contains(&FaultKind::Traitor) && !system.is_bundled() {
        true => Err(contradiction(format!(
            "the fault traitor is impossible with {}: only bundled systems have a Byzantine mode; omit the \
             fault",
            system.name()
        ))),
        false => Ok(()),
    }
}

/// The read modes whose claims stand though nodes lie, fewer than the system bears.
///
/// # Errors
/// [`Failure::Usage`](crate::failure::Failure::Usage) if one was asked for whose claim does not.
pub fn without_trust_in_nodes(
    system: &TestedSystem,
    modes: Vec<OfferedMode>,
    were_asked_for: bool,
) -> Result<Vec<OfferedMode>> {
    let (trusting, others): (Vec<_>, Vec<_>) = modes.into_iter().partition(|mode| {
        system
            .properties()
            .modes_that_trust_nodes
            .contains(&mode.name.as_str())
    });
    for mode in &trusting {
        if were_asked_for {
            return Err(contradiction(format!(
                "the read mode {} is {}, but the fault traitor makes some nodes Byzantine; omit the read \
                 mode, or check it anyway with --consistency MODEL",
                mode.name, mode.promise
            )));
        }
        output::note(&format!(
            "note: skipping the read mode {}: it is {}",
            mode.name, mode.promise
        ));
    }
    Ok(others)
}

/// That nothing is promised where so many of the voters lie, if so.
#[must_use]
pub fn unpromised(system: &TestedSystem, liars: usize, voters: usize) -> Option<String> {
    let borne = (system.properties().byzantine_nodes_max)(voters);
    (liars > borne).then(|| {
        let bears = match borne {
            0 => "none".to_owned(),
            borne => format!("at most {borne}"),
        };
        format!(
            "{liars} of {voters} nodes were Byzantine, and {} tolerates {bears}",
            system.name()
        )
    })
}

/// The same of a run of this plan, by whom its schedule lets lie.
///
/// # Errors
/// [`Failure::Usage`](crate::failure::Failure::Usage) if nobody knows its system.
pub fn unpromised_by(plan: &Plan) -> Result<Option<String>> {
    let voters = plan.layout().voters;
    let (mut drawn, mut named) = (0, BTreeSet::<Node>::new());
    for event in &plan.faults.schedule.events {
        match event.variant.target() {
            Target::Traitor(variant) if event.nodes.is_empty() => {
                drawn = drawn.max(variant.liars(voters));
            }
            Target::Traitor(_) => named.extend(&event.nodes),
            _ => {}
        }
    }
    match drawn.max(named.len()) {
        0 => Ok(None),
        liars => Ok(unpromised(plan.system()?, liars, voters)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::registry::Registry;

    #[test]
    fn the_command_keeps_the_claim_that_allows_a_trusting_read_mode() {
        let plan = |command: &str| {
            let options = Options::from_command(command);
            options
                .and_then(|options| configure(options, &Registry::default()))
                .unwrap()
        };
        let first = plan(
            "splitbrain run --system pbft --nemesis traitor --read-mode read-only --consistency linearizable",
        );
        assert_eq!(plan(&first.command).command, first.command);
    }

    use crate::config::configure;
    use crate::config::options::Options;

    #[test]
    fn what_a_system_does_not_bear_is_told() {
        let told =
            |name, liars, voters| unpromised(&Registry::default().system(name).unwrap(), liars, voters);
        assert_eq!(
            told("raft", 1, 5).unwrap(),
            "1 of 5 nodes were Byzantine, and raft tolerates none"
        );
        assert_eq!(
            told("pbft", 2, 4).unwrap(),
            "2 of 4 nodes were Byzantine, and pbft tolerates at most 1"
        );
        assert_eq!((told("pbft", 1, 4), told("raft", 0, 3)), (None, None));
    }

    #[test]
    fn a_test_tells_whether_too_many_will_lie() {
        let is_promised = |line: &str| {
            let options = Options::from_command(&format!("splitbrain run --nodes 4 {line}")).unwrap();
            unpromised_by(&configure(options, &Registry::default()).unwrap())
                .unwrap()
                .is_none()
        };
        assert!(is_promised("--system pbft --nemesis traitor"));
        assert!(!is_promised("--system pbft --nemesis traitor:third"));
        assert!(!is_promised("--system raft --nemesis traitor"));
        assert!(is_promised("--system raft --nemesis kill"));
    }

    #[test]
    fn foreign_systems_refuse_the_fault_with_the_reason() {
        let refused = |name| {
            let refused = nodes_can_lie(&Registry::default().system(name).unwrap(), &[FaultKind::Traitor]);
            refused.map_err(|failure| failure.to_string())
        };
        assert!(refused("etcd").unwrap_err().contains("impossible with etcd"));
        assert_eq!(refused("raft"), Ok(()));
    }

    #[test]
    fn a_mode_that_trusts_all_nodes_is_left_out_or_refused() {
        let pbft = Registry::default().system("pbft").unwrap();
        let modes = || pbft.read_modes().to_vec();
        let left: Vec<_> = without_trust_in_nodes(&pbft, modes(), false).unwrap();
        assert_eq!(
            left.iter().map(|mode| mode.name.clone()).collect::<Vec<_>>(),
            ["log", "local"]
        );
        assert!(without_trust_in_nodes(&pbft, modes(), true).is_err());
    }
}
