//! The archive of a run, which `repro`, `shrink` and `report` accept on another machine.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::failure::{Failure, Result};
use crate::store::RunDirectory;
use crate::system_files::has_private_key;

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

fn has_key(path: &Path) -> io::Result<bool> {
    for line in BufReader::new(File::open(path)?).split(b'\n') {
        if has_private_key(&String::from_utf8_lossy(&line?)) {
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

/// Writes the archive into the directory of the run. Declared secrets were masked when its files were stored.
///
/// # Errors
/// If a file has a private key, or cannot be read or written.
pub fn write(run: &RunDirectory) -> Result<PathBuf> {
    let unreadable =
        |error: io::Error| Failure::Input(format!("cannot read {}: {error}", run.path().display()));
    let files = files(run.path(), Path::new("")).map_err(unreadable)?;
    for file in &files {
        if has_key(&run.path().join(file)).map_err(unreadable)? {
            return Err(Failure::Input(format!(
                "{} contains a private key; keep the key in a file of its own and out of the logs, and repeat the run",
                file.display()
            )));
        }
    }
    let (partial, path) = (
        run.path().join(format!("{NAME}.tar.part")),
        run.path().join(format!("{NAME}.tar.gz")),
    );
    let written = pack(run.path(), &files, &partial).and_then(|()| fs::rename(&partial, &path));
    written.map_err(|error| Failure::not_writable(&path, &error))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_has_no_data_no_links_no_sockets_and_no_keys() {
        let store = tempfile::tempdir().unwrap();
        let run = RunDirectory::create(store.path(), "a", "t", 1, &[]).unwrap();
        for file in [
            "test.json",
            "logs/n1/stdout.jsonl",
            "nodes/n1/data/password",
            "repro/test.json",
        ] {
            fs::create_dir_all(run.path().join(file).parent().unwrap()).unwrap();
            fs::write(run.path().join(file), "text").unwrap();
        }
        std::os::unix::fs::symlink("nodes/n1/data/password", run.path().join("link")).unwrap();
        std::os::unix::net::UnixListener::bind(run.path().join("socket")).unwrap();
        write(&run).unwrap();
        let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(
            File::open(write(&run).unwrap()).unwrap(),
        ));
        let names = Vec::from_iter(
            archive
                .entries()
                .unwrap()
                .map(|it| it.unwrap().path().unwrap().display().to_string()),
        );
        assert_eq!(names, ["bug-report/logs/n1/stdout.jsonl", "bug-report/test.json"]);
        fs::write(run.test_json(), "-----BEGIN PRIVATE KEY-----").unwrap();
        assert!(
            write(&run)
                .unwrap_err()
                .to_string()
                .contains("test.json contains a private key")
        );
    }
}
