//! The second version of a system, to which the fault `upgrade` restarts its nodes.

use std::path::Path;

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_systems::NodePlan;
use splitbrain_systems::TestedSystem;

use super::catalog;
use super::plan::{Plan, Resolved};
use super::resolve::system_options;
use crate::failure::{Result, contradiction};

/// The plan as it is on upgraded nodes, if it has an upgrade. `--upgrade-to` is a version, a system or an option.
///
/// # Errors
/// [`Failure::Usage`](crate::failure::Failure::Usage) if that is unknown, or cannot replace the system in a running cluster.
pub(crate) fn upgraded(plan: &Plan) -> Result<Option<Plan>> {
    let Some(target) = &plan.upgrade_to else {
        return match plan.faults.kinds.contains(&FaultKind::Upgrade) {
            true => Err(contradiction(
                "the fault upgrade needs a second version; add --upgrade-to",
            )),
            false => Ok(None),
        };
    };
    let (old, mut upgraded) = (plan.system()?, plan.clone());
    let unchanged = || {
        contradiction(format!(
            "--upgrade-to {target} is what the nodes already run; give another version"
        ))
    };
    if target
        .split_once('=')
        .is_some_and(|(name, _)| !name.contains('/'))
    {
        upgraded
            .draft()
            .settings
            .extend(system_options(old, std::slice::from_ref(target))?);
        upgraded.find_secrets();
        return if upgraded.settings == plan.settings {
            Err(unchanged())
        } else {
            Ok(Some(upgraded))
        };
    }
    let new = match target.starts_with(|c: char| c.is_ascii_digit()) && !catalog::names_a_file(target) {
        true => plan.registry().system(&format!(
            "{}@{target}",
            old.name().split('@').next().unwrap_or_default()
        ))?,
        false => plan.registry().system(target)?,
    };
    if (old.name(), old.spec()) == (new.name(), new.spec()) {
        return Err(unchanged());
    }
    if layout(old) != layout(&new) {
        return Err(contradiction(format!(
            "{} cannot replace {} in a running cluster; give --upgrade-to another version of the same system, with the same driver and groups",
            new.name(),
            old.name()
        )));
    }
    let parts = upgraded.draft();
    new.name().clone_into(&mut parts.system);
    parts.spec = new.spec().clone();
    parts.resolved = Resolved {
        registry: plan.registry().clone(),
        system: new.into(),
        ..Resolved::default()
    };
    upgraded.find_secrets();
    Ok(Some(upgraded))
}

/// Rejects an upgraded node whose program is missing, which would otherwise look like a crash of the new version.
pub(crate) fn check_programs(node: &NodePlan) -> Result<()> {
    // The program may be in the image, or the node may create it.
    if node.container.is_some() || !node.before_start.is_empty() {
        return Ok(());
    }
    let mut programs = node
        .processes
        .iter()
        .filter_map(|task| task.words.first().map(Path::new));
    match programs.find(|path| path.is_absolute() && !path.starts_with(&node.data) && !path.exists()) {
        Some(path) => Err(contradiction(format!(
            "the upgraded nodes would run {}, which does not exist; correct --upgrade-to",
            path.display()
        ))),
        None => Ok(()),
    }
}

/// Rejects an upgrade after which every node would run as before.
pub(crate) fn check_differs(old: &[NodePlan], new: &[NodePlan]) -> Result<()> {
    let at_restart = |node: &NodePlan| {
        let mut node = node.clone();
        node.files.retain(|(_, _, once)| !once);
        node.before_start.clear();
        serde_json::to_value(node).ok()
    };
    match old.iter().map(at_restart).eq(new.iter().map(at_restart)) {
        true => Err(contradiction(
            "--upgrade-to changes no command, environment or image, and no file that is written at a restart; use the new value in one of them, or set `once = false` in its [[file]]",
        )),
        false => Ok(()),
    }
}

/// What both versions must have in common.
fn layout(system: &TestedSystem) -> impl PartialEq {
    let spec = system.spec();
    (
        (system.family(), system.properties().driver.name(), spec.protocol),
        (
            spec.processes.is_empty(),
            spec.has_containers(),
            spec.groups.clone(),
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_must_change_what_a_restart_uses() {
        let rendered = |content: &str, once| {
            [NodePlan {
                name: "n1".to_owned(),
                ip: [10, 77, 0, 1].into(),
                data: "data".into(),
                dir: ".".into(),
                unprivileged: false,
                files: vec![("start.sh".into(), content.to_owned(), once)],
                before_start: Vec::new(),
                processes: Vec::new(),
                container: None,
                test_templates: None,
                awaits: Vec::new(),
            }]
        };
        assert!(check_differs(&rendered("old", true), &rendered("new", true)).is_err());
        assert!(check_differs(&rendered("old", false), &rendered("new", false)).is_ok());
    }
}
