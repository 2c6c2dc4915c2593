//! Erases secrets from the files of the nodes of a run.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use memchr::memmem;
use splitbrain_drivers::secrets::known;
use splitbrain_nemesis::data::{is_mount_point, unshare};

use super::{RunDirectory, system_files};

const CHUNK_BYTES: usize = 1 << 20;

/// An empty file in each directory that may contain secrets, such as a run that was killed. No archive includes these.
pub const UNMASKED: &str = "secrets-not-masked";

/// Overwrites each secret in the files that nodes and commands wrote. They must have exited.
pub(crate) fn erase(run: &RunDirectory) -> io::Result<()> {
    let secrets = known();
    if !secrets.is_empty() {
        overwrite_run(run, &secrets)?;
    }
    let marker = run.path().join(UNMASKED);
    if marker.exists() {
        fs::remove_file(marker)
    } else {
        Ok(())
    }
}

fn overwrite_run(run: &RunDirectory, secrets: &[String]) -> io::Result<()> {
    // If the store is full, the logs can still be overwritten in place.
    let masked = system_files::mask_stored(run);
    for entry in fs::read_dir(run.path())? {
        let path = entry?.path();
        if path.is_dir() || path.extension().is_some_and(|extension| extension == "log") {
            overwrite(&path, secrets)?;
        }
    }
    masked
}

/// Keeps the length of each file. Links and mounts may lead to the files of the user, so nothing is written through them.
fn overwrite(path: &Path, secrets: &[String]) -> io::Result<()> {
    let metadata = path.symlink_metadata()?;
    if is_mount_point(path) {
        return Ok(());
    }
    if metadata.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| overwrite(&entry?.path(), secrets));
    }
    if !metadata.is_file() {
        return Ok(());
    }
    let (file, mut output) = (File::open(path)?, None);
    let overlap = secrets.iter().map(String::len).max().unwrap_or(0);
    for start in (0..metadata.len()).step_by(CHUNK_BYTES) {
        let mut chunk = vec![0; (CHUNK_BYTES + overlap).min((metadata.len() - start) as usize)];
        file.read_exact_at(&mut chunk, start)?;
        for secret in secrets {
            for at in memmem::find_iter(&chunk, secret) {
                let output = match &mut output {
                    Some(output) => output,
                    none => {
                        unshare(path)?;
                        // The user is root in the sandbox, so this also opens read-only files.
                        none.insert(File::options().write(true).open(path)?)
                    }
                };
                output.write_all_at(&vec![b'*'; secret.len()], start + at as u64)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_overwritten_across_chunks_and_links_are_not_followed() {
        let (dir, outside) = (
            tempfile::tempdir().unwrap(),
            tempfile::NamedTempFile::new().unwrap(),
        );
        let (file, filler) = (dir.path().join("data"), "x".repeat(CHUNK_BYTES - 3));
        fs::write(&file, format!("{filler}hunter2 hunter2")).unwrap();
        fs::write(&outside, "hunter2").unwrap();
        std::os::unix::fs::symlink(&outside, dir.path().join("link")).unwrap();
        fs::hard_link(&outside, dir.path().join("hard")).unwrap();
        overwrite(dir.path(), &["hunter2".to_owned()]).unwrap();
        assert!(fs::read_to_string(file).unwrap() == filler + "******* *******");
        assert_eq!(fs::read_to_string(outside).unwrap(), "hunter2");
        assert_eq!(fs::read_to_string(dir.path().join("hard")).unwrap(), "*******");
    }
}
