//! The scripts and configuration files that a system file names. A run stores a copy, because they may have changed by
//! the time that a bug is reported.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use splitbrain_drivers::secrets::redact;
use splitbrain_reports::results::EndedNode;
use splitbrain_systems::SystemSpec;

use super::RunDirectory;
pub use super::restored_files::{SUPPLIED, restore};
use crate::config::plan::Plan;
use crate::config::referenced_files;
pub use crate::config::referenced_files::StoredFile;
use crate::config::secrets::Secrets;
use crate::failure::{Failure, Result};

/// The copy, in the run's directory.
pub const STORED: &str = "system-files.json";
/// Marks a directory of restored files. It names the system's original directory, or is empty if that run did not start.
pub(super) const ORIGIN: &str = ".restored-from";

/// Stores the files of the run's system, if a file describes it.
pub(crate) fn store(plan: &Plan, run: &RunDirectory) -> Result<()> {
    if !plan.spec().has_file() {
        return Ok(());
    }
    let json = serde_json::to_vec_pretty(&collect(plan)).expect("the paths come from UTF-8 text");
    RunDirectory::write(&run.path().join(STORED), &json)
}

/// Masks the stored files again. A template may have read a secret after they were stored.
pub(super) fn mask_stored(run: &RunDirectory) -> io::Result<()> {
    let Some(files) = stored(run, &Secrets::default()) else {
        return Ok(());
    };
    fs::write(run.path().join(STORED), serde_json::to_vec_pretty(&files)?)
}

fn masked(mut files: Vec<StoredFile>, secrets: &Secrets) -> Vec<StoredFile> {
    for file in &mut files {
        let text = file
            .text
            .as_ref()
            .and_then(|text| secrets.masked_file(&file.path, text));
        file.text = text.map(|text| redact(&text).into_owned());
    }
    files
}

/// The files as they were at the start of a run, if it stored them. They are masked again, whatever wrote them.
#[must_use]
pub fn stored(run: &RunDirectory, secrets: &Secrets) -> Option<Vec<StoredFile>> {
    let json = fs::read_to_string(run.path().join(STORED)).ok()?;
    Some(masked(serde_json::from_str(&json).ok()?, secrets))
}

/// The SHA-256 of a file of a system. That of a large file is not stored, so it is that of the current one.
#[must_use]
pub fn digest(file: &StoredFile, spec: &SystemSpec) -> Option<String> {
    let path = spec.folder.join(&file.path);
    let is_unchanged = fs::metadata(&path).is_ok_and(|it| it.is_file() && it.len() == file.bytes);
    let current = || is_unchanged.then(|| crate::fetch::sha256(&path).ok()).flatten();
    file.sha256.clone().or_else(current)
}

/// The files as they are now, without their secrets.
#[must_use]
pub fn collect(plan: &Plan) -> Vec<StoredFile> {
    let own = Some(plan.spec()).filter(|own| own.path().is_some());
    let files = own.map(|own| referenced_files::collect(own, &Vec::from_iter(plan.settings.clone())));
    masked(files.unwrap_or_default(), plan.secrets())
}

pub(super) fn named(spec: &SystemSpec, plan: &Plan) -> Vec<PathBuf> {
    referenced_files::named(spec, &Vec::from_iter(plan.settings.clone()))
}

/// The error in the configuration that explains why these nodes exited before the load, if there is one.
pub(crate) fn start_error(plan: &Plan, exits: &[&EndedNode]) -> Option<String> {
    let output = Vec::from_iter(exits.iter().flat_map(|it| &it.last_lines));
    if let Some(path) = missing(plan, &output) {
        return Some(format!(
            "{} does not exist; restore it, or correct the command in the system file",
            path.display()
        ));
    }
    plan.spec().path()?;
    let original = fs::read_to_string(plan.spec().folder.join(ORIGIN)).ok()?;
    let exit = exits.first().filter(|_| !original.is_empty())?;
    let line = exit.last_lines.last().map(|line| format!(" (`{}`)", line.trim()));
    Some(format!(
        "{} before the load{}, although the original run started; the stored files are probably incomplete, so put the \
         system's files in {original} again, or install what they need",
        exit.how,
        line.unwrap_or_default()
    ))
}

/// A file that the commands of a system name and that does not exist, if a failed node has reported that. The paths of a
/// container are not those of the host.
fn missing(plan: &Plan, output: &[&String]) -> Option<PathBuf> {
    const ERRORS: [&str; 4] = ["no such file", "not found", "cannot find", "unable to access"];
    let spec = Some(plan.spec()).filter(|spec| spec.has_file() && !spec.has_containers())?;
    let commands = spec.processes.iter().map(|it| &it.command).chain([&spec.command]);
    let words = commands
        .flatten()
        .chain(plan.settings.values())
        .map(PathBuf::from);
    let named = named(spec, plan).into_iter().map(|path| spec.folder.join(path));
    let errors = output
        .iter()
        .filter(|line| ERRORS.iter().any(|it| line.to_lowercase().contains(it)));
    let errors = Vec::from_iter(errors.map(|line| line.replace("//", "/")));
    // A script may need a file beside it that no command names.
    let quoted = errors.iter().flat_map(|line| line.split([' ', ':', '\'', '"']));
    let neighbors = quoted
        .map(PathBuf::from)
        .filter(|path| path.starts_with(&spec.folder) && spec.folder.join(ORIGIN).exists());
    named
        .chain(neighbors)
        .chain(words.filter(|path| path.is_absolute()))
        .find(|path| !path.exists() && errors.iter().any(|line| line.contains(&*path.to_string_lossy())))
}

/// Writes the system file into `directory` as it was when the test was created. The original may have been
/// changed or removed since.
///
/// # Errors
/// If it cannot be written.
pub fn keep_system(plan: &mut Plan, folder: &Path) -> Result<()> {
    // A system of the catalog keeps its name, by which commands and failure signatures refer to it.
    if let Some(mut spec) = Some(plan.spec()).filter(|spec| spec.path().is_some()).cloned() {
        let path = folder.join("system.toml");
        fs::create_dir_all(folder).map_err(|error| Failure::not_writable(folder, &error))?;
        RunDirectory::write(&path, spec.to_toml().as_bytes())?;
        spec.file = path;
        *plan = plan.with_spec(spec);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::config::registry::Registry;
    use splitbrain_drivers::secrets::MASK;
    use splitbrain_drivers::template::Variables;

    use super::*;
    use crate::config::configure;
    use crate::config::options::Options;
    use crate::config::referenced_files::FILE_MAX;

    #[test]
    fn a_secret_is_masked_in_the_stored_files_even_if_it_is_read_later() {
        // A test cannot set a variable, so it uses one that is always set.
        let secret = std::env::var("PATH").unwrap();
        let dir = tempfile::tempdir().unwrap();
        let system = "name = 'mine'\ncommand = ['./node.sh']\nread-mode = [{ name = 'any' }]";
        fs::write(dir.path().join("system.toml"), system).unwrap();
        fs::write(dir.path().join("node.sh"), format!("login {secret}")).unwrap();
        let line = format!("splitbrain run --system {}/system.toml", dir.path().display());
        let plan = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        let run = RunDirectory::create(&dir.path().join("store"), "mine", "now", 1, &[]).unwrap();
        fs::write(run.nemesis(), "").unwrap();
        store(&plan, &run).unwrap();
        Variables::default().render("{{ secret('PATH') }}").unwrap();
        crate::store::secrets::erase(&run).unwrap();
        for files in [stored(&run, plan.secrets()).unwrap(), collect(&plan)] {
            assert_eq!(files[0].text.as_deref(), Some("login [secret]"));
        }
    }

    #[test]
    fn the_files_that_a_system_names_are_collected_within_the_limits() {
        let dir = tempfile::tempdir().unwrap();
        let system = r#"
            name = "mine"
            command = ["./node.sh", "--config={dir}/{config}", "{folder}/large", "/etc/passwd", "{data}/x"]
            options.config = "a.conf"
            [[read-mode]]
            name = "any"
        "#;
        for (name, text) in [
            ("system.toml", system),
            ("node.sh", ". $HERE/.env; python3 $HERE/adapter.py"),
            ("adapter.py", "import json, proto"),
            ("proto.py", "import adapter"),
            ("a.conf", "a"),
            ("b.conf", "b"),
            (".env", "A=1"),
            ("large", &"x".repeat(FILE_MAX as usize + 1)),
        ] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let line = format!(
            "splitbrain run --system {}/system.toml --option config=b.conf",
            dir.path().display()
        );
        let files = collect(&configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap());
        let found: Vec<_> = (files.iter())
            .map(|file| (file.path.to_str().unwrap(), file.text.is_some()))
            .collect();
        let expected = ["node.sh", "b.conf", "large", ".env", "adapter.py", "proto.py"];
        assert_eq!(found, expected.map(|name| (name, name != "large")));
    }

    #[test]
    fn stored_files_replace_missing_originals_unless_they_are_incomplete_or_lead_outside() {
        let dir = tempfile::tempdir().unwrap();
        let system = "name = 'mine'\ncommand = ['./bin/node.sh']\nread-mode = [{ name = 'any' }]";
        fs::create_dir(dir.path().join("bin")).unwrap();
        fs::write(dir.path().join("system.toml"), system).unwrap();
        fs::write(dir.path().join("bin/node.sh"), "#!/bin/sh\necho stored").unwrap();
        let line = format!("splitbrain run --system {}/system.toml", dir.path().display());
        let plan = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        let run = RunDirectory::create(&dir.path().join("store"), "mine", "now", 1, &[]).unwrap();
        store(&plan, &run).unwrap();
        let directory = || {
            let mut plan = plan.clone();
            restore(&mut plan, &run, run.path()).map(|()| plan.spec().folder.clone())
        };
        assert_eq!(directory().unwrap(), plan.spec().folder);
        fs::remove_file(dir.path().join("bin/node.sh")).unwrap();
        let script = directory().unwrap().join("bin/node.sh");
        assert_eq!(
            std::process::Command::new("sh")
                .arg(script)
                .output()
                .unwrap()
                .stdout,
            b"stored\n"
        );
        for (path, text, problem) in [
            ("../escaped", Some(""), "leads outside"),
            ("/nonexistent/escaped", Some(""), "leads outside"),
            ("bin/node.sh", None, "was not stored"),
            ("bin/node.sh", Some(MASK), "without a secret"),
        ] {
            let files = serde_json::json!([{"path": "bin/node.sh", "bytes": 0, "text": ""}, {"path": path, "bytes": 0, "text": text}]);
            fs::write(run.path().join(STORED), files.to_string()).unwrap();
            assert!(directory().unwrap_err().to_string().contains(problem), "{path}");
        }
        let files = serde_json::json!([{"path": "bin/node.sh", "bytes": 0, "text": ""}, {"path": "server", "bytes": 9}]);
        fs::write(run.path().join(STORED), files.to_string()).unwrap();
        let mut restored = plan.clone();
        restore(&mut restored, &run, run.path()).unwrap();
        let server = restored.spec().folder.join("server");
        assert!(!server.exists());
        let error = format!("sh: 1: {}: not found", server.display());
        assert_eq!(missing(&restored, &[&error]), Some(server));
    }

    #[test]
    fn withheld_files_are_named_until_they_are_supplied() {
        let dir = tempfile::tempdir().unwrap();
        let original = dir.path().join("original");
        fs::create_dir_all(original.join("conf")).unwrap();
        let system = "name = 'mine'\ncommand = ['./node.sh']\nread-mode = [{ name = 'any' }]";
        for (name, text) in [
            ("system.toml", system),
            ("node.sh", "cat $here/conf/a.conf"),
            ("conf/a.conf", "a"),
        ] {
            fs::write(original.join(name), text).unwrap();
        }
        let line = format!("splitbrain run --system {}/system.toml", original.display());
        let plan = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        let run = RunDirectory::create(&dir.path().join("store"), "mine", "now", 1, &[]).unwrap();
        let mut files = collect(&plan);
        (files[1].text, files[1].is_withheld) = (None, true);
        fs::write(run.path().join(STORED), serde_json::to_vec(&files).unwrap()).unwrap();
        fs::remove_dir_all(original).unwrap();
        let mut restored = plan.clone();
        let error = restore(&mut restored, &run, run.path()).unwrap_err().to_string();
        assert!(
            error.contains("conf/a.conf (SHA-256 ca978112") && !error.contains("node.sh ("),
            "{error}"
        );
        fs::create_dir_all(run.path().join(SUPPLIED).join("conf")).unwrap();
        fs::write(run.path().join(SUPPLIED).join("conf/a.conf"), "a").unwrap();
        restore(&mut restored, &run, run.path()).unwrap();
        assert!(
            ["node.sh", "conf/a.conf"]
                .iter()
                .all(|name| restored.spec().folder.join(name).is_file())
        );
    }

    #[test]
    fn an_imported_package_is_stored() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("store/disk")).unwrap();
        fs::create_dir_all(dir.path().join("store/net")).unwrap();
        for (name, text) in [
            (
                "system.toml",
                "name = 'mine'\ncommand = ['./node.py']\nread-mode = [{ name = 'any' }]",
            ),
            ("node.py", "from store.wal import Log\nfrom store.net import peer"),
            ("store/net/peer.py", ""),
            ("store/wal.py", ""),
            ("store/data.bin", ""),
            ("store/disk/__init__.py", ""),
        ] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let line = format!("splitbrain run --system {}/system.toml", dir.path().display());
        let files = collect(&configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap());
        assert_eq!(
            Vec::from_iter(files.iter().map(|it| &it.path)),
            [
                "node.py",
                "store/disk/__init__.py",
                "store/net/peer.py",
                "store/wal.py"
            ]
            .map(Path::new)
        );
    }

    #[test]
    fn a_private_key_is_listed_without_its_content() {
        let dir = tempfile::tempdir().unwrap();
        let system = "name = 'mine'\ncommand = ['./node.sh']\nread-mode = [{ name = 'any' }]";
        for (name, text) in [
            ("system.toml", system),
            ("node.sh", "serve a.crt a.key"),
            ("a.crt", "-----BEGIN CERTIFICATE-----"),
            ("a.key", "-----BEGIN EC PRIVATE KEY-----"),
        ] {
            fs::write(dir.path().join(name), text).unwrap();
        }
        let line = format!("splitbrain run --system {}/system.toml", dir.path().display());
        let files = collect(&configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap());
        let has_text: Vec<bool> = files.iter().map(|file| file.text.is_some()).collect();
        assert_eq!(has_text, [true, true, false]);
    }
}
