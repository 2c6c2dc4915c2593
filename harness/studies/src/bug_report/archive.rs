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
use crate::system_files::{self, STORED};
use splitbrain_runner::config::registry::Registry;

/// The name of the archive, and of the directory in it.
pub(super) const NAME: &str = "bug-report";
/// The subdirectories that are included. The others hold further runs, or the nodes' data with its secrets and sockets.
const DIRECTORIES: [&str; 2] = ["logs", "plots"];

/// The regular files in a directory of the run, relative to the run. Links are not followed.
fn files(run: &Path, directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(run.join(directory))? {
        let entry = entry?;
        let (path, kind) = (directory.join(entry.file_name()), entry.file_type()?);
        if kind.is_dir() && DIRECTORIES.iter().any(|it| path.starts_with(it)) {
            found.extend(files(run, &path)?);
        } else if kind.is_file() && !path.to_string_lossy().starts_with(&format!("{NAME}.tar")) {
            found.push(path);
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

/// The files of the configuration, which are masked again because an earlier release may have stored them.
fn configuration(run: &RunDirectory, registry: &Registry) -> Result<Vec<(&'static str, String)>> {
    let test = super::masked_test(run, registry)?;
    let scripts = system_files::stored(run, test.secrets());
    let scripts = scripts.map(|it| {
        (
            STORED,
            serde_json::to_string_pretty(&it).expect("they were read from JSON"),
        )
    });
    Ok([("test.json", test.to_json())]
        .into_iter()
        .chain(scripts)
        .collect())
}

fn pack(run: &Path, files: &[PathBuf], texts: &[(&str, String)], to: &Path) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(File::create(to)?, Compression::default()));
    // This omits the user's name and ID.
    archive.mode(tar::HeaderMode::Deterministic);
    for file in files {
        archive.append_path_with_name(run.join(file), Path::new(NAME).join(file))?;
    }
    for (name, text) in texts {
        let mut header = tar::Header::new_gnu();
        header.set_metadata_in_mode(&run.join(name).metadata()?, tar::HeaderMode::Deterministic);
        header.set_size(text.len() as u64);
        archive.append_data(&mut header, Path::new(NAME).join(name), text.as_bytes())?;
    }
    archive.into_inner()?.finish().map(drop)
}

/// Writes the archive into the directory of the run.
///
/// # Errors
/// If a secret was not masked, or a file cannot be read or written. No archive exists then.
pub fn write(run: &RunDirectory, registry: &Registry) -> Result<PathBuf> {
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
    let texts = configuration(run, registry)?;
    let mut files = files(run.path(), Path::new("")).map_err(unreadable)?;
    files.retain(|file| texts.iter().all(|(name, _)| file != Path::new(name)));
    let check = |name: &Path, content: &mut dyn BufRead| match has_secret(content).map_err(unreadable)? {
        false => Ok(()),
        true => Err(refusal(&format!(
            "{} contains a secret or a private key; keep it out of the output of your programs, repeat the run with \
             `splitbrain repro`, and report the new run",
            name.display()
        ))),
    };
    for file in &files {
        check(
            file,
            &mut BufReader::new(File::open(run.path().join(file)).map_err(unreadable)?),
        )?;
    }
    for (name, text) in &texts {
        check(Path::new(name), &mut text.as_bytes())?;
    }
    let written = pack(run.path(), &files, &texts, &partial).and_then(|()| fs::rename(&partial, &path));
    written.map_err(|error| Failure::not_writable(&path, &error))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::options::Options;

    #[test]
    fn an_archive_has_no_data_no_links_no_sockets_and_no_secrets() {
        let store = tempfile::tempdir().unwrap();
        let run = RunDirectory::create(store.path(), "a", "t", 1, &[]).unwrap();
        let system = store.path().join("system.toml");
        let text = "name = 'a'\ncommand = ['serve', '--token=damson-1']\nread-mode = [{ name = 'any' }]";
        fs::write(&system, text).unwrap();
        let line = format!("splitbrain run --system {}", system.display());
        let test = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        // Earlier releases stored the secret.
        fs::write(run.test_json(), serde_json::to_string(&*test).unwrap()).unwrap();
        for file in [
            "logs/n1/stdout.jsonl",
            "nodes/n1/data/password",
            "repro/test.json",
        ] {
            fs::create_dir_all(run.path().join(file).parent().unwrap()).unwrap();
            fs::write(run.path().join(file), "text").unwrap();
        }
        std::os::unix::fs::symlink("nodes/n1/data/password", run.path().join("link")).unwrap();
        std::os::unix::net::UnixListener::bind(run.path().join("socket")).unwrap();
        write(&run, &Registry::default()).unwrap();
        let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(
            File::open(write(&run, &Registry::default()).unwrap()).unwrap(),
        ));
        let names = Vec::from_iter(
            archive
                .entries()
                .unwrap()
                .map(|it| it.unwrap().path().unwrap().display().to_string()),
        );
        assert_eq!(names, ["bug-report/logs/n1/stdout.jsonl", "bug-report/test.json"]);
        for (file, text, problem) in [
            (
                "logs/n1/stdout.jsonl",
                "-----BEGIN PRIVATE KEY-----",
                "stdout.jsonl contains a secret",
            ),
            (
                "logs/n1/stdout.jsonl",
                "login damson-1",
                "stdout.jsonl contains a secret",
            ),
            (UNMASKED, "", "did not finish masking"),
        ] {
            fs::write(run.path().join(file), text).unwrap();
            assert!(
                write(&run, &Registry::default())
                    .unwrap_err()
                    .to_string()
                    .contains(problem),
                "{text}"
            );
            assert!(!run.path().join("bug-report.tar.gz").exists());
        }
    }
}
