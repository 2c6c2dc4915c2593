//! Recreates the directory of a system from the copies that a run has stored, and from the files that the user supplies.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Component, Path, PathBuf};

use sha2::{Digest as _, Sha256};
use splitbrain_drivers::secrets::MASK;

use super::RunDirectory;
use super::secrets::UNMASKED;
use super::system_files::{ORIGIN, StoredFile, named, stored};
use crate::config::plan::Plan;
use crate::config::secrets::references;
use crate::failure::{FIX_PREFIX, Failure, Result};
use crate::fetch::sha256;
use crate::output::note;

/// The directory of a run in which the user puts the files that it lacks.
pub const SUPPLIED: &str = "files";

/// Makes the test of a `run` use its stored files if one that the system file names is gone, or their whole directory. They
/// are written to a directory in `parent`. A file in [`SUPPLIED`] takes the place of the stored one.
///
/// # Errors
/// [`Failure::Input`] if a file is neither stored nor supplied, or its name leads outside the system's directory.
/// [`Failure::Usage`] if the value of a secret is missing.
pub fn restore(plan: &mut Plan, run: &RunDirectory, parent: &Path) -> Result<()> {
    let (mut spec, Some(files)) = (plan.spec().clone(), stored(run, plan.secrets())) else {
        return plan.secret_values("").map(drop);
    };
    // The other files are only mentioned by these, and may be unnecessary.
    let mut needed = named(&spec, plan);
    needed.retain(|path| files.iter().any(|it| it.path == *path));
    let Some(missing) = needed
        .iter()
        .map(|path| spec.folder.join(path))
        .chain(spec.path().map(|_| spec.folder.clone()))
        .find(|it| !it.exists())
    else {
        return plan.secret_values("").map(drop);
    };
    let is_inside = |path: &Path| {
        path.components()
            .all(|it| matches!(it, Component::Normal(_) | Component::CurDir))
    };
    if let Some(file) = files.iter().find(|it| !is_inside(&it.path)) {
        return Err(Failure::Input(format!(
            "{} no longer exists, and {} leads outside the system's directory\n  {FIX_PREFIX}put the system's files in {} again",
            missing.display(),
            file.path.display(),
            spec.folder.display()
        )));
    }
    let supplied = run.path().join(SUPPLIED);
    let (given, others): (Vec<_>, Vec<_>) = files
        .into_iter()
        .partition(|it| supplied.join(&it.path).is_file());
    let mut usable = usable(others, &needed, &missing, &supplied)?;
    for file in &given {
        let path = supplied.join(&file.path);
        if file.sha256.is_some() && sha256(&path).ok() != file.sha256 {
            note(&format!(
                "note: {} differs from the file of the original run",
                path.display()
            ));
        }
    }
    insert_secrets(&mut usable, plan)?;
    let has_started = run.read_results().is_ok_and(|it| it.load_end_ns.is_some());
    let origin = if has_started {
        spec.folder.display().to_string()
    } else {
        String::new()
    };
    let is_complete = usable.is_empty() && !given.is_empty();
    usable.push(StoredFile {
        path: ORIGIN.into(),
        text: Some(origin),
        ..StoredFile::default()
    });
    let written = match is_complete {
        // It may have further files, which no stored one mentions.
        true => supplied.canonicalize(),
        false => write_all(&usable, &given, &supplied, parent),
    };
    spec.folder = written.map_err(|error| Failure::not_writable(parent, &error))?;
    note(&format!(
        "note: {} no longer exists; using the run's copies of its files, in {}",
        missing.display(),
        spec.folder.display()
    ));
    for (key, command) in spec.commands().iter().filter(|(_, it)| !it.is_empty()) {
        note(&format!("note: `{key}` executes: {}", command.join(" ")));
    }
    if let Some(workload) = spec.workload_file() {
        note(&format!("note: the workload is {}", workload.display()));
    }
    *plan = plan.with_spec(spec);
    Ok(())
}

/// The files whose content was stored. The error lists all others that are `needed`, or that a bug report has withheld.
fn usable(
    files: Vec<StoredFile>,
    needed: &[PathBuf],
    missing: &Path,
    supplied: &Path,
) -> Result<Vec<StoredFile>> {
    let (mut usable, mut lacking, mut advice) = (Vec::new(), String::new(), "");
    for file in files {
        let problem = match &file.text {
            None if file.is_withheld => "is not included in the bug report",
            None => "is binary, large or a key, and was not stored",
            Some(text) if text.contains(MASK) => "was stored without a secret that it contains",
            Some(_) => {
                usable.push(file);
                continue;
            }
        };
        if file.is_withheld {
            advice = ", or ask the reporter to add them with `splitbrain report --bug --include FILE`";
        }
        let digest = file
            .sha256
            .map(|it| format!(" (SHA-256 {it})"))
            .unwrap_or_default();
        match file.is_withheld || needed.contains(&file.path) {
            true => lacking += &format!("\n    {}{digest} {problem}", file.path.display()),
            false => note(&format!(
                "note: omitting {}, which {problem}",
                file.path.display()
            )),
        }
    }
    match lacking.is_empty() {
        true => Ok(usable),
        false => Err(Failure::Input(format!(
            "{} no longer exists, and the run lacks files of its system:{lacking}\n  {FIX_PREFIX}put them in {}{advice}",
            missing.display(),
            supplied.display()
        ))),
    }
}

/// Replaces the references in the files of a test with their values, and marks the files as secret if there were any.
fn insert_secrets(files: &mut Vec<StoredFile>, plan: &Plan) -> Result<()> {
    let texts = String::from_iter(files.iter().filter_map(|file| file.text.as_deref()));
    let values = plan.secret_values(&texts)?;
    for text in files.iter_mut().filter_map(|file| file.text.as_mut()) {
        *text = references::substituted(text, &values);
    }
    if !references::names(&texts).is_empty() {
        files.push(StoredFile {
            path: UNMASKED.into(),
            ..StoredFile::default()
        });
    }
    Ok(())
}

/// Creates a directory in `parent` with these files and those that are `given` in `supplied`, unless an earlier command has.
/// Returns its absolute path.
fn write_all(
    files: &[StoredFile],
    given: &[StoredFile],
    supplied: &Path,
    parent: &Path,
) -> io::Result<PathBuf> {
    let digests = Vec::from_iter(
        given
            .iter()
            .map(|it| (&it.path, sha256(&supplied.join(&it.path)).ok())),
    );
    let digest = Sha256::digest(serde_json::to_vec(&(files, digests))?);
    let directory = &parent.join(format!("system-files-{}", hex::encode(&digest[..6])));
    if directory.is_dir() {
        return directory.canonicalize();
    }
    // Another command may use the directory as soon as it exists.
    let partial = directory.with_extension(std::process::id().to_string());
    fs::create_dir_all(parent)?;
    fs::DirBuilder::new().mode(0o700).create(&partial)?;
    for StoredFile { path, text, .. } in files {
        let (path, text) = (partial.join(path), text.as_deref().unwrap_or_default());
        fs::create_dir_all(path.parent().unwrap_or(&partial))?;
        let mode = if text.starts_with("#!") { 0o755 } else { 0o644 };
        let mut file = fs::File::options()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(path)?;
        file.write_all(text.as_bytes())?;
    }
    for StoredFile { path, .. } in given {
        let copy = partial.join(path);
        fs::create_dir_all(copy.parent().unwrap_or(&partial))?;
        fs::copy(supplied.join(path), copy)?;
    }
    fs::rename(&partial, directory)?;
    directory.canonicalize()
}
