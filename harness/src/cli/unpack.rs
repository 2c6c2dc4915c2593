//! `unpack`: writes the manual, the examples and the schedules, which are embedded in the program.

use std::fs::{self, OpenOptions, Permissions};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use clap::Args;

use super::manual::FILES;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::terminal;

/// The arguments of `unpack`.
#[derive(Args, Debug)]
pub(super) struct UnpackArgs {
    /// Directory to create
    #[arg(value_name = "DIR", default_value = "splitbrain-manual")]
    folder: PathBuf,
}

/// Writes the manual into the directory.
///
/// # Errors
/// [`Failure::Usage`] if the path already exists, and [`Failure::Host`] if it cannot be written.
pub(super) fn unpack(args: &UnpackArgs) -> Result<Exit> {
    let folder = &args.folder;
    if folder.symlink_metadata().is_ok() {
        return Err(Failure::Usage(format!(
            "{} exists already; choose another directory: splitbrain unpack DIR",
            folder.display()
        )));
    }
    for (name, content) in FILES {
        let path = folder.join(name);
        let write = || {
            fs::create_dir_all(path.parent().expect("it is in the folder"))?;
            let mut file = OpenOptions::new().write(true).create_new(true).open(&path)?;
            file.write_all(content)?;
            if content.starts_with(b"#!") {
                file.set_permissions(Permissions::from_mode(0o755))?;
            }
            Ok(())
        };
        write().map_err(|error: std::io::Error| {
            Failure::host(format!("cannot write {}: {error}", path.display()))
        })?;
    }
    terminal::print(&format!("Start with {}\n", folder.join("README.md").display()));
    Ok(Exit::Pass)
}
