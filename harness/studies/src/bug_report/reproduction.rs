//! The command and the files that reproduce a run on another machine.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use super::archive::NAME;
use crate::config::plan::Plan;
use crate::config::secrets::references;
use crate::output::{markdown_block, markdown_code};
use crate::system_files::{SUPPLIED, StoredFile};
use crate::{rerun, schedule_file};

/// The size limit of the system file and of the schedule in a report, in bytes.
const TOML_MAX: usize = 64 * 1024;
/// Their names in a report.
const SYSTEM_FILE: &str = "system.toml";
const SCHEDULE_FILE: &str = "schedule.toml";

/// Whether the system is the user's own. Every Splitbrain has the files of the catalog.
fn has_own_file(test: &Plan) -> bool {
    test.spec().path().is_some()
}

/// The command that reproduces the run, without the store and the directories of this machine.
pub(super) fn steps(test: &Plan, scripts: &[StoredFile]) -> String {
    let mut files = Vec::new();
    let arguments = test.options.arguments().into_iter();
    let arguments: Vec<(&str, String)> = arguments
        .filter(|(flag, _)| *flag != "store")
        .map(|(flag, value)| match flag {
            "system" if has_own_file(test) => (flag, SYSTEM_FILE.to_owned()),
            "schedule" => (flag, SCHEDULE_FILE.to_owned()),
            "upgrade-to" => (flag, portable_upgrade(&value, &mut files)),
            _ => (flag, without_directory(&value, &mut files)),
        })
        .collect();
    let attached = match files.is_empty() {
        true => String::new(),
        false => format!(" Ask the reporter for {}.", files.join(", ")),
    };
    format!(
        "Run this command with Splitbrain {}. It needs one Linux machine, and for disk faults access to /dev/fuse.\n\n{}\n\nIt starts the \
         nodes, repeats the load and the faults, and writes an HTML report with a timeline of the operations. The seed \
         determines the requests and the fault schedule but not the timing of processes, so it may take several runs.{attached}\n\n\
         {}\
         If you have `{NAME}.tar.gz`, unpack it and run `splitbrain repro {NAME}` instead. It also has the history, the logs and that HTML report.",
        test.splitbrain,
        markdown_block("sh", &rerun::line("run", &arguments)),
        needed_secrets(test, scripts)
    )
}

/// A paragraph that names the values which a reproduction needs, if there are any.
fn needed_secrets(test: &Plan, scripts: &[StoredFile]) -> String {
    let text = test.to_json() + &String::from_iter(scripts.iter().filter_map(|file| file.text.as_deref()));
    let names = references::names(&text);
    if names.is_empty() {
        return String::new();
    }
    format!(
        "Secrets were replaced by references such as `[secret:NAME]`. Set their values first. If you copy a script from \
         this report, write the values into it.\n\n{}\n\n",
        markdown_block("sh", &references::export_command(names))
    )
}

/// The value of `--upgrade-to` without the directories of this machine. A second system file is added to `files`. It gets
/// its own directory, because it and its scripts may have the same names as those of the first.
pub(super) fn portable_upgrade(target: &str, files: &mut Vec<String>) -> String {
    let Some(name) = Path::new(target).file_name().filter(|_| target.starts_with('/')) else {
        return without_directory(target, files);
    };
    let path = format!("upgrade/{}", name.to_string_lossy());
    files.push(format!(
        "the second system file, {}, with its scripts",
        markdown_code(&path)
    ));
    path
}

/// Replaces a path in a flag's value with its file name, `binary=etcd` for `binary=/home/me/etcd`, and adds it to `files`.
pub(super) fn without_directory(value: &str, files: &mut Vec<String>) -> String {
    let (setting, path) = match value.split_once('=') {
        Some((name, path)) => (format!("{name}="), path),
        None => (String::new(), value),
    };
    let name = Path::new(path).file_name().filter(|_| path.contains('/'));
    // `raft/commit-older-term` is not a path.
    match name.filter(|_| Path::new(path).exists() || path.starts_with('/')) {
        Some(name) => {
            let name = name.to_string_lossy();
            files.push(markdown_code(&name));
            setting + &name
        }
        None => value.to_owned(),
    }
}

/// The files that the command needs: the system file, the files that it names, and the schedule.
/// The `scripts` are original if they were copied when the run started.
pub(super) fn files(test: &Plan, scripts: &[StoredFile], are_original: bool) -> String {
    let toml = |name: &str, text: String| StoredFile {
        path: name.into(),
        bytes: text.len() as u64,
        text: Some(text).filter(|text| text.len() <= TOML_MAX),
        ..StoredFile::default()
    };
    let system = has_own_file(test).then(|| test.spec()).cloned().map(|mut own| {
        (own.folder, own.file, own.secrets_from) = (PathBuf::new(), PathBuf::new(), None);
        toml(SYSTEM_FILE, own.to_toml())
    });
    let schedule = (test.options.schedule.as_ref()).map(|_| {
        toml(
            SCHEDULE_FILE,
            schedule_file::to_toml(&test.faults.schedule, &[], test.first_node()),
        )
    });
    let mut text = String::new();
    if !are_original && !scripts.is_empty() {
        text += "The scripts were read when this report was written and may have changed since the run.\n\n";
    }
    let (included, listed): (Vec<_>, Vec<_>) = scripts.iter().partition(|it| it.text.is_some());
    if !listed.is_empty() {
        let _ = write!(
            text,
            "These files of the system are not included. Ask the reporter for them, and put them next to `{SYSTEM_FILE}`, or for \
             the archive in `{NAME}/{SUPPLIED}`.\n\n"
        );
        for file in listed {
            let digest = file
                .sha256
                .as_deref()
                .map(|it| format!(", SHA-256 {}", markdown_code(it)));
            let name = markdown_code(&file.path.to_string_lossy());
            let _ = writeln!(
                text,
                "- {name}: {} bytes{}",
                file.bytes,
                digest.unwrap_or_default()
            );
        }
        text.push('\n');
    }
    for file in system.iter().chain(included).chain(&schedule) {
        let extension = file.path.extension().and_then(|extension| extension.to_str());
        let language = extension.filter(|extension| extension.chars().all(char::is_alphanumeric));
        let body = match &file.text {
            Some(content) => markdown_block(language.unwrap_or("text"), content),
            None => format!("It is too large to show here ({} bytes).", file.bytes),
        };
        let _ = write!(
            text,
            "### {}\n\n{body}\n\n",
            markdown_code(&file.path.to_string_lossy())
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::options::Options;
    use splitbrain_runner::config::registry::Registry;

    #[test]
    fn an_inline_private_key_is_requested_instead_of_quoted() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("system.toml");
        let system =
            "name = 'mine'\ncommand = ['sh', '-----BEGIN PRIVATE KEY-----']\nread-mode = [{ name = 'any' }]";
        std::fs::write(&path, system).unwrap();
        let line = format!("splitbrain run --system {}", path.display());
        let test = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        let text = steps(&test, &[]) + &files(&test.masked(), &[], true);
        assert!(
            text.contains("export SPLITBRAIN_SECRET_PRIVATE_KEY=VALUE\n") && !text.contains("BEGIN"),
            "{text}"
        );
    }
}
