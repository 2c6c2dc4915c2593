//! The actions in a schedule: each must be one of the system's.

use splitbrain_nemesis::schedule::{ANY_ACTION, FaultKind, FaultSpec, Schedule};

use crate::config::registry::Registry;
use crate::failure::{Failure, Result, contradiction};
use crate::names;
use splitbrain_nemesis::schedule::Target;
use splitbrain_systems::TestedSystem;

/// Rejects a value of `--nemesis` that names an action without its type.
///
/// # Errors
/// [`Failure::Usage`] with the correct spelling.
pub fn reject_bare_actions(wanted: &[String], system: &TestedSystem, registry: &Registry) -> Result<()> {
    let is_action = |name: &&String| {
        system.properties().actions.iter().any(|it| it.name == **name)
            && registry.fault_kinds().iter().all(|kind| kind.name() != *name)
    };
    match wanted.iter().find(is_action) {
        Some(name) => Err(Failure::Usage(format!(
            "`{name}` is an action of {}; write --nemesis action:{name}",
            system.name()
        ))),
        None => Ok(()),
    }
}

/// Checks the name of each action, and replaces `any` by the system's actions in turn.
///
/// # Errors
/// [`Failure::Usage`] if the system has no such action.
pub(super) fn name_actions(schedule: &mut Schedule, system: &TestedSystem) -> Result<()> {
    let actions = system.properties().actions;
    let mut turn = None;
    for fault in &mut schedule.events {
        let Target::Action(name) = fault.variant.target() else {
            continue;
        };
        if actions.is_empty() {
            return Err(contradiction(format!(
                "the fault {} is impossible with {}, which has no actions; omit the fault, or add an [[action]] to a system file",
                FaultKind::Action,
                system.name()
            )));
        } else if *name == *ANY_ACTION {
            let turn = turn.get_or_insert(fault.seed % actions.len() as u64);
            fault.variant = FaultSpec::action(&actions[*turn as usize % actions.len()].name);
            *turn += 1;
        } else {
            names::find(
                &format!("action of {}", system.name()),
                &name,
                actions,
                |action| &action.name,
            )?;
        }
    }
    // Only the first repetition is recorded, so all must have the same actions.
    if let Some(times) = schedule.repeat {
        *schedule = schedule.once().repeated(times);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_action_without_its_type_gets_the_correct_spelling() {
        let etcd = Registry::default().system("etcd").unwrap();
        let check = |name: &str| {
            reject_bare_actions(&[name.to_owned()], &etcd, &Registry::default()).map_err(|it| it.to_string())
        };
        assert!(check("compact").unwrap_err().contains("--nemesis action:compact"));
        assert_eq!(check("kill"), Ok(()));
    }
}
