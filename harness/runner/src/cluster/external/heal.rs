//! The command `heal`.

use std::path::Path;

use splitbrain_nemesis::node::Node;

use super::{External, Pending};
use crate::config::registry::Registry;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output::Print;
use crate::store::{RunDirectory, secrets};

/// Heals the faults that a run left in an existing cluster. Without `is_allowed`, it only shows the commands.
///
/// # Errors
/// [`Failure::Usage`] if there are any and `is_allowed` is false, and [`Failure::Host`] if one fails.
pub fn heal(run: &Path, is_allowed: bool, registry: &Registry, print: Print<'_>) -> Result<Exit> {
    let run = RunDirectory::open(run)?;
    let Some(pending) = Pending::read(run.path())? else {
        print("the run left no fault to heal\n");
        return Ok(Exit::Pass);
    };
    let injections = pending.injections();
    let (external, _) = External::new(
        &crate::read_plan(&run, registry)?.unmasked()?,
        run.path(),
        pending,
    )?;
    for injection in injections.iter().rev() {
        let tasks = external.tasks(injection).map_err(Failure::Usage)?;
        let commands = [tasks.heal, tasks.confirm]
            .map(|task| external.script(&task))
            .join("\n  ");
        print(&format!(
            "the {} of {}:\n  {commands}\n",
            injection.name,
            Node(injection.node)
        ));
    }
    if !is_allowed {
        return Err(Failure::Usage(
            "these commands come from the run's directory; to run them, add --allow-external".to_owned(),
        ));
    }
    let healed = external.heal_all();
    secrets::erase(&run).map_err(|error| crate::failure::host("removing secrets from the logs", &error))?;
    healed?;
    print("all faults are healed\n");
    Ok(Exit::Pass)
}
