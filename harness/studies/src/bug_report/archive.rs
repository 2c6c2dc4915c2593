//! The archive of a run, which `repro`, `shrink` and `report` accept on another machine.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::config::secrets::{has_private_key, is_plain, known};
use crate::failure::{Failure, Result};
use crate::store::RunDirectory;
use crate::store::secrets::UNMASKED;

/// The name of the archive, and of the directory in it.
pub(super) const NAME: &str = "bug-report";

/// The regular files in a run and below these of its directories, relative to the run. Links are not followed.
pub(super) fn files(run: &Path, directories: &[&str]) -> io::Result<Vec<PathBuf>> {
    let (mut found, mut pending) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(run.join(&directory))? {
            let entry = entry?;
            let (path, kind) = (directory.join(entry.file_name()), entry.file_type()?);
            if kind.is_dir() && directories.iter().any(|it| path.starts_with(it)) {
                pending.push(path);
            } else if kind.is_file() {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}

fn has_secret(content: impl BufRead) -> io::Result<bool> {
    let mut secrets = known();
    secrets.retain(|secret| !is_plain(secret));
    for line in content.split(b'\n') {
        let line = String::from_utf8_lossy(&line?).into_owned();
        if has_private_key(&line) || secrets.iter().any(|secret| line.contains(secret)) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn pack(run: &Path, files: &[PathBuf], to: &Path) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(File::create(to)?, Compression::default()));
    // This omits the user's name and ID.
    archive.mode(tar::HeaderMode::Deterministic);
    for file in files {
        archive.append_path_with_name(run.join(file), Path::new(NAME).join(file))?;
    }
    archive.into_inner()?.finish().map(drop)
}

/// Writes the archive of the public `copy` of a run into the directory of the run.
///
/// # Errors
/// If a secret was not masked, or a file cannot be read or written. No archive exists then.
pub(super) fn write(run: &RunDirectory, copy: &RunDirectory) -> Result<PathBuf> {
    let (partial, path) = (
        run.path().join(format!("{NAME}.tar.part")),
        run.path().join(format!("{NAME}.tar.gz")),
    );
    let unreadable =
        |error: io::Error| Failure::Input(format!("cannot read {}: {error}", run.path().display()));
    let refusal = |problem: &str| Failure::Input(format!("no archive was written, because {problem}"));
    if path.exists() {
        fs::remove_file(&path).map_err(|error| Failure::not_writable(&path, &error))?;
    }
    if run.path().join(UNMASKED).exists() {
        return Err(refusal(
            "the run did not finish masking its secrets; repeat it with `splitbrain repro`, and report the new run",
        ));
    }
    let files = files(copy.path(), &["logs", "plots"]).map_err(unreadable)?;
    for file in &files {
        let content = File::open(copy.path().join(file)).map(BufReader::new);
        if content.and_then(has_secret).map_err(unreadable)? {
            return Err(refusal(&format!(
                "{} contains a secret or a private key; keep it out of the output of your programs, repeat the run with \
                 `splitbrain repro`, and report the new run",
                file.display()
            )));
        }
    }
    let written = pack(copy.path(), &files, &partial).and_then(|()| fs::rename(&partial, &path));
    written.map_err(|error| Failure::not_writable(&path, &error))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_has_no_data_no_links_no_sockets_and_no_secrets() {
        let store = tempfile::tempdir().unwrap();
        let [run, copy] = [1, 2].map(|seed| RunDirectory::create(store.path(), "a", "t", seed, &[]).unwrap());
        for file in [
            "logs/n1/stdout.jsonl",
            "nodes/n1/data/password",
            "repro/test.json",
            "test.json",
        ] {
            fs::create_dir_all(copy.path().join(file).parent().unwrap()).unwrap();
            fs::write(copy.path().join(file), "text").unwrap();
        }
        std::os::unix::fs::symlink("nodes/n1/data/password", copy.path().join("link")).unwrap();
        std::os::unix::net::UnixListener::bind(copy.path().join("socket")).unwrap();
        let archive = File::open(write(&run, &copy).unwrap()).unwrap();
        let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(archive));
        let names = Vec::from_iter(
            archive
                .entries()
                .unwrap()
                .map(|it| it.unwrap().path().unwrap().display().to_string()),
        );
        assert_eq!(names, ["bug-report/logs/n1/stdout.jsonl", "bug-report/test.json"]);
        let system = store.path().join("system.toml");
        let text = "name = 'a'\ncommand = ['serve', '--token=damson-1']\nread-mode = [{ name = 'any' }]";
        fs::write(&system, text).unwrap();
        let options =
            crate::options::Options::from_command(&format!("splitbrain run --system {}", system.display()));
        crate::config::configure(options.unwrap(), &crate::config::registry::Registry::default()).unwrap();
        let log = copy.path().join("logs/n1/stdout.jsonl");
        for (file, text, problem) in [
            (
                &log,
                "-----BEGIN PRIVATE KEY-----",
                "stdout.jsonl contains a secret",
            ),
            (&log, "login damson-1", "stdout.jsonl contains a secret"),
            (&run.path().join(UNMASKED), "", "did not finish masking"),
        ] {
            fs::write(file, text).unwrap();
            assert!(
                write(&run, &copy).unwrap_err().to_string().contains(problem),
                "{text}"
            );
            assert!(!run.path().join("bug-report.tar.gz").exists());
        }
    }
}
