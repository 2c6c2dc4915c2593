//! Distinguishes the programs of a node from its supervisor and its shell scripts, which only start them.

use std::fs;

use splitbrain_stall::SHELLS;

use super::{ClockControl, NodeProcess, inspection, preload, threads};

/// The name of the process is not used, because it is that of the script.
fn is_shell(pid: u32) -> bool {
    fs::read_link(format!("/proc/{pid}/exe")).is_ok_and(|path| SHELLS.iter().any(|name| path.ends_with(name)))
}

impl NodeProcess {
    /// Whether `pid` is the node's supervisor or a fork of it, such as the init process of a container.
    pub(super) fn is_supervisor(&self, first: u32, pid: u32) -> bool {
        let arguments = |pid: u32| fs::read(format!("/proc/{pid}/cmdline")).ok();
        self.has_supervisor && arguments(pid) == arguments(first)
    }

    /// Whether `pid` is the supervisor or a shell.
    pub(super) fn is_launcher(&self, first: u32, pid: u32) -> bool {
        self.is_supervisor(first, pid) || is_shell(pid)
    }

    /// The first process and the others, if the node is running.
    fn processes(&mut self) -> Option<(u32, Vec<u32>)> {
        let first = self.pid().ok()?;
        Some((first, self.group(first).others().ok()?))
    }

    /// Whether it runs processes that its supervisor did not start, and whose exit statuses this kernel does not keep.
    pub(super) fn has_unwatched_processes(&mut self) -> bool {
        let is_blind = self.has_supervisor && !inspection::keeps_exit_statuses();
        let Some((first, others)) = is_blind.then(|| self.processes()).flatten() else {
            return false;
        };
        let is_indirect = |pid: u32| threads::stat(pid).is_ok_and(|stat| stat.ppid.cast_unsigned() != first);
        others
            .into_iter()
            .any(|pid| is_indirect(pid) && !self.is_supervisor(first, pid))
    }

    /// Whether its clock uses libfaketime, and it runs programs of which that library affects none.
    pub(super) fn ignores_libfaketime(&mut self) -> bool {
        let programs = self.preloaded_programs();
        !programs.is_empty() && programs.into_iter().all(preload::is_unaffected)
    }

    /// Whether its clock uses libfaketime, and it runs a program that this library does not affect.
    pub(super) fn partly_ignores_libfaketime(&mut self) -> bool {
        self.preloaded_programs().into_iter().any(preload::is_unaffected)
    }

    /// The processes other than launchers, if its clock uses libfaketime.
    fn preloaded_programs(&mut self) -> Vec<u32> {
        let is_preloaded = self.clock.as_ref().is_some_and(ClockControl::is_preloaded);
        let Some((first, mut programs)) = self.processes().filter(|_| is_preloaded) else {
            return Vec::new();
        };
        programs.push(first);
        programs.retain(|pid| !self.is_launcher(first, *pid));
        programs
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn a_shell_is_recognized() {
        let mut shell = Command::new("sh");
        shell
            .args(["-c", "echo; read line"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut shell = shell.spawn().unwrap();
        std::io::Read::read_exact(shell.stdout.as_mut().unwrap(), &mut [0]).unwrap();
        assert!(is_shell(shell.id()) && !is_shell(std::process::id()));
        shell.wait().unwrap();
    }
}
