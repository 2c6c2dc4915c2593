//! Subordinate user and group IDs (subuid(5)), with which programs in the sandbox can change owners and drop privileges.

use std::fs;
use std::process::{Command, Stdio};

use nix::unistd::{Gid, Pid, Uid, User};

/// Images use the IDs up to that of `nobody`.
const IDS: u32 = 65_536;
/// The default in login.defs(5).
const SUB_UID_MIN: u64 = 100_000;

/// The ranges of IDs that the host has delegated to this user.
#[derive(Clone, Debug)]
pub struct SubordinateIds {
    /// For users and for groups: the program that maps them, the user's own ID, and the first subordinate one.
    maps: [(&'static str, u32, u32); 2],
}

impl SubordinateIds {
    /// Looks them up.
    ///
    /// # Errors
    /// A message that names the file without a range for this user.
    pub fn find() -> Result<Self, String> {
        let uid = Uid::effective();
        let name = User::from_uid(uid).ok().flatten().map(|user| user.name);
        let first = |file: &str| {
            let text = fs::read_to_string(file).unwrap_or_default();
            let found = first_id(&text, &[name.as_deref().unwrap_or_default(), &uid.to_string()]);
            found.ok_or_else(|| format!("{file} has no range of {IDS} IDs for this user"))
        };
        Ok(Self {
            maps: [
                ("newuidmap", uid.as_raw(), first("/etc/subuid")?),
                ("newgidmap", Gid::effective().as_raw(), first("/etc/subgid")?),
            ],
        })
    }

    /// A range that the host has not delegated to any user, as `FIRST-LAST`.
    #[must_use]
    pub fn free_range() -> String {
        let files = ["/etc/subuid", "/etc/subgid"].map(|file| fs::read_to_string(file).unwrap_or_default());
        let first = first_free(&files.join("\n"));
        format!("{first}-{}", first + u64::from(IDS) - 1)
    }

    /// Maps them in the new user namespace of a process.
    pub(super) fn map(&self, pid: Pid) -> Result<(), String> {
        for (program, own, first) in self.maps {
            let numbers =
                [pid.as_raw().cast_unsigned(), 0, own, 1, 1, first, IDS - 1].map(|number| number.to_string());
            let output = Command::new(program).args(numbers).stdin(Stdio::null()).output();
            let output = output.map_err(|error| format!("{program} cannot be run: {error}"))?;
            if !output.status.success() {
                return Err(String::from_utf8_lossy(&output.stderr).trim().to_owned());
            }
        }
        Ok(())
    }

    /// Maps them for a process that does nothing, to find out whether the host allows that.
    ///
    /// # Errors
    /// A description of the failure.
    pub fn probe(&self) -> Result<(), String> {
        use std::os::unix::process::CommandExt as _;
        let mut command = Command::new("cat");
        // SAFETY: unshare(2) is a bare system call, and turning its error number into an `io::Error` does not allocate.
        unsafe { command.pre_exec(|| Ok(nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWUSER)?)) };
        let mut child = command
            .stdin(Stdio::piped())
            .spawn()
            .map_err(|error| format!("no user namespace: {error}"))?;
        let mapped = self.map(Pid::from_raw(child.id().cast_signed()));
        // Waiting closes its input, which ends it.
        let _ = child.wait();
        mapped
    }
}

fn first_id(ranges: &str, owners: &[&str]) -> Option<u32> {
    ranges
        .lines()
        .find_map(|line| match line.trim().split(':').collect::<Vec<_>>()[..] {
            [owner, first, count] if owners.contains(&owner) && count.parse::<u32>().ok()? >= IDS - 1 => {
                first.parse().ok()
            }
            _ => None,
        })
}

fn first_free(ranges: &str) -> u64 {
    let end = |line: &str| {
        line.trim()
            .split(':')
            .skip(1)
            .map(|number| number.parse::<u32>().ok().map(u64::from))
            .sum::<Option<u64>>()
    };
    ranges.lines().filter_map(end).fold(SUB_UID_MIN, u64::max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_sufficient_range_of_the_user_is_taken() {
        let ranges = "bob:100000:65536\nann:200000:10\n# comment\n1000:300000:65536\nann:400000:65536\n";
        assert_eq!(first_id(ranges, &["ann", "1000"]), Some(300_000));
        assert_eq!(first_id(ranges, &["eve", "1001"]), None);
        assert_eq!((first_free(ranges), first_free("")), (465_536, 100_000));
    }
}
