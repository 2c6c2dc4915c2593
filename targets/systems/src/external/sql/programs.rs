//! Where the programs of a database lie, and how they are started: they refuse to run as root.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::installation::{Missing, find_program};

/// The account that everybody has and that owns nothing, and its group: to the server, it is its own.
const NOBODY: u32 = 65_534;

/// A command that runs another one, to be added with its arguments, in a namespace of users of its own: whoever starts it is not root
/// there, but owns the same files. `more` are further options of `unshare`.
pub(super) fn as_nobody(more: &[&str]) -> Command {
    let mut command = Command::new("unshare");
    command
        .arg("--user")
        .arg(format!("--map-user={NOBODY}"))
        .arg(format!("--map-group={NOBODY}"))
        .args(more)
        .arg("--");
    command
}

/// What is missing if that command is.
pub(super) fn find_unshare(system: &str) -> Option<Missing> {
    find_program("unshare", system, "util-linux")
}

/// The file of a program: the one that was chosen, else the first in the `PATH`, else in one of these folders. Links are followed, since
/// other programs lie beside it.
pub(super) fn find(name: &str, chosen: Option<&Path>, folders: &[PathBuf]) -> Option<PathBuf> {
    if let Some(chosen) = chosen {
        return Some(chosen.canonicalize().unwrap_or_else(|_| chosen.to_owned()));
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(folders.iter().cloned())
        .map(|folder| folder.join(name))
        .find(|file| file.is_file())
        .and_then(|file| file.canonicalize().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_found_where_its_links_lead() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().canonicalize().unwrap();
        let [real, linked] = ["real", "linked"].map(|name| folder.join(name));
        std::fs::create_dir(&real).unwrap();
        std::fs::write(real.join("no-such-server"), "").unwrap();
        std::os::unix::fs::symlink(&real, &linked).unwrap();
        let found = |chosen, folders: &[PathBuf]| find("no-such-server", chosen, folders);
        assert_eq!(found(None, &[]), None);
        assert_eq!(
            found(None, std::slice::from_ref(&linked)),
            Some(real.join("no-such-server"))
        );
        let chosen = linked.join("no-such-server");
        assert_eq!(found(Some(&chosen), &[]), Some(real.join("no-such-server")));
    }
}
