//! Packages of the machine's distribution, unpacked into the cache without root. apt verifies them against its signed index.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};

use super::tools::run;
use crate::failure::{Failure, Result};
use crate::output;

/// Unpacks these packages, and those of their dependencies that are not installed, into `root`, unless it exists.
pub(super) fn provide(name: &str, packages: &[String], root: &Path) -> Result<()> {
    let unwritable = |error: io::Error| Failure::not_writable(root, &error);
    let part = root.with_added_extension("part");
    fs::create_dir_all(root.parent().unwrap_or(root)).map_err(unwritable)?;
    let lock = File::create(root.with_added_extension("lock")).map_err(unwritable)?;
    lock.lock().map_err(unwritable)?;
    if root.exists() {
        return Ok(());
    }
    let all = with_dependencies(packages).ok_or_else(|| Failure::Host {
        problem: format!(
            "{name} is not installed, and apt cannot download {} here",
            packages.join(", ")
        ),
        fix: Some(
            "run `sudo apt-get update`, or install the server with your distribution's package manager"
                .to_owned(),
        ),
    })?;
    output::note(&format!("downloading {} into {}", all.join(", "), root.display()));
    // A process that was killed may have left it.
    let _ = fs::remove_dir_all(&part);
    let archives = part.join("archives");
    fs::create_dir_all(&archives).map_err(unwritable)?;
    let mut apt = Command::new("apt-get");
    apt.args(["-o", "APT::Get::AllowUnauthenticated=false", "download"]);
    run(name, apt.args(all).current_dir(&archives))?;
    for archive in fs::read_dir(&archives).map_err(unwritable)? {
        run(
            name,
            Command::new("dpkg-deb")
                .arg("-x")
                .arg(archive.map_err(unwritable)?.path())
                .arg(&part),
        )?;
    }
    fs::remove_dir_all(archives)
        .and_then(|()| fs::rename(part, root))
        .map_err(unwritable)
}

/// What apt would install.
fn with_dependencies(packages: &[String]) -> Option<Vec<String>> {
    let mut apt = Command::new("apt-get");
    apt.args(["install", "--simulate", "--reinstall", "--no-install-recommends"]);
    let output = apt.args(packages).stdin(Stdio::null()).output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let names = text
        .lines()
        .filter_map(|line| line.strip_prefix("Inst ")?.split(' ').next());
    Some(names.map(str::to_owned).collect())
        .filter(|names: &Vec<String>| output.status.success() && !names.is_empty())
}
