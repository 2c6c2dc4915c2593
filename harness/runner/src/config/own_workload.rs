//! The workload that a system file defines with a program of its own.

use splitbrain_systems::Site;

use super::plan::Plan;
use crate::failure::{Failure, Result};
use crate::user_workload::Program;

impl Plan {
    /// Whether its system file defines its workload.
    pub(crate) fn has_own_workload(&self) -> bool {
        self.spec().has_workload()
    }

    /// The program of its own workload, in a run that has loaded it.
    pub(crate) fn workload_program(&self) -> Option<&'static Program> {
        self.resolved.program
    }

    /// Whether `--keys` affects its workload.
    #[must_use]
    pub fn has_keys(&self) -> bool {
        !self.has_own_workload() && self.ops().is_none_or(|ops| ops.model.has_keys())
    }

    /// Renders templates outside the sandbox, where the nodes have placeholders for addresses and directories.
    pub(crate) fn at_sample_site<T>(&self, render: impl FnOnce(Site<'_>) -> T) -> T {
        let options = Vec::from_iter(self.settings.clone());
        let prefix = self.spec().package_directory();
        render(Site {
            seed: self.seed,
            ..Site::sample(self.layout().voters as u16, &options, prefix.as_deref())
        })
    }

    /// The same plan, with the program of its workload if it has one. This executes the program, so it is only for a run
    /// that is about to start.
    pub(crate) fn with_program(&self) -> Result<Self> {
        let mut plan = self.clone();
        let file = self.spec();
        if !self.has_own_workload() {
            return Ok(plan);
        }
        let driver = self.system()?.plain_driver();
        let rendered = self.at_sample_site(|site| file.plan(driver, &site, 0, 0));
        let task = rendered.and_then(|rendered| file.workload_task(&rendered.hosts.0[0]));
        if let Some(task) = task.map_err(|error| Failure::Usage(file.explain(&error)))? {
            let program = Program::load(&self.load.workload, task, file.folder.clone())?;
            plan.draft().load.workload_reads.clone_from(&program.reads);
            let resolved = &mut plan.draft().resolved;
            (resolved.workload, resolved.program) = (program.workload().into(), Some(program));
        }
        Ok(plan)
    }
}
