//! The packages that a system file lists under `install`. Each set gets an environment of its own in the cache.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::Command;

use splitbrain_systems::SystemSpec;

use super::tools::run;
use super::{cache, conda};
use crate::failure::{Failure, Result};
use crate::output;

/// Marks an environment as complete. It cannot be built elsewhere and renamed, because its programs contain its path.
const COMPLETE: &str = ".complete";

/// Installs the file's packages, unless they are cached. Concurrent callers wait.
pub(super) fn provide(file: &SystemSpec) -> Result<()> {
    let (Some(Ok([conda, pip])), Some(prefix)) = (
        file.install.as_ref().map(|it| it.packages()),
        file.package_directory(),
    ) else {
        return Ok(());
    };
    if prefix.join(COMPLETE).exists() {
        return Ok(());
    }
    let unwritable = |error: io::Error| Failure::Host {
        problem: format!("cannot write {}: {error}", cache().display()),
        fix: Some("export SPLITBRAIN_CACHE=/a/writable/directory".to_owned()),
    };
    let name = prefix.file_name().unwrap_or_default().to_string_lossy();
    let archives = cache().join(format!(".{name}"));
    fs::create_dir_all(cache()).map_err(unwritable)?;
    let lock = File::create(cache().join(format!(".{name}.lock"))).map_err(unwritable)?;
    lock.lock().map_err(unwritable)?;
    if prefix.join(COMPLETE).exists() {
        return Ok(());
    }
    output::note(&format!(
        "downloading {} into {}",
        [&conda[..], &pip].concat().join(", "),
        prefix.display()
    ));
    let remove = |dir: &Path| {
        if dir.exists() {
            fs::remove_dir_all(dir).map_err(unwritable)
        } else {
            Ok(())
        }
    };
    // A process that was killed may have left them.
    remove(&archives).and(remove(&prefix))?;
    fs::create_dir(&archives).map_err(unwritable)?;
    let installed = conda::install(&file.name, &conda, &[], &archives, &prefix)
        .and_then(|()| install_with_pip(&file.name, &pip, &prefix));
    remove(&archives)?;
    let Err(failure) = installed else {
        return fs::write(prefix.join(COMPLETE), "").map_err(unwritable);
    };
    remove(&prefix)?;
    Err(match failure {
        Failure::Host { problem, fix } if problem.contains("failed to download") => Failure::Host {
            problem,
            fix: Some(format!(
                "check that these packages and versions exist; {}",
                fix.unwrap_or_default()
            )),
        },
        other => other,
    })
}

fn install_with_pip(name: &str, packages: &[String], prefix: &Path) -> Result<()> {
    if packages.is_empty() {
        return Ok(());
    }
    output::note("note: packages from PyPI are verified only against its index");
    let mut pip = Command::new(prefix.join("bin/python"));
    pip.args([
        "-I",
        "-m",
        "pip",
        "--disable-pip-version-check",
        "install",
        "--prefer-binary",
    ]);
    run(name, pip.args(packages))
}
