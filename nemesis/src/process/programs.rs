//! Distinguishes the programs of a node from its supervisor and its shell scripts, which only start them.

use std::fs;

use super::NodeProcess;

const SHELLS: [&str; 7] = ["sh", "ash", "bash", "dash", "ksh", "zsh", "busybox"];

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
