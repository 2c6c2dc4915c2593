//! Snapshots of behavior that a change of the design must preserve. Review a difference with `cargo insta review`.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};
use splitbrain_runner::config::configure;
use splitbrain_runner::config::options::Options;

use crate::compatibility::unpack_archive;
use crate::support::{Workspace, repository};
use splitbrain_runner::config::registry::Registry;

/// The fields of `test.json` that depend on the host or the time, or that other fields determine.
const OMITTED: [&str; 6] = [
    "host",
    "own_system",
    "splitbrain",
    "started",
    "system_extensions",
    "threads",
];

fn resolve(line: &str) -> Result<Map<String, Value>, String> {
    let options = Options::from_command(&format!("splitbrain run --seed 1 --system {line}")).unwrap();
    let test = configure(options, &Registry::default()).map_err(|error| error.to_string())?;
    let mut fields: Map<String, Value> = serde_json::from_str(&test.to_json()).unwrap();
    // The command has the arguments too.
    fields.retain(|name, _| !OMITTED.contains(&name.as_str()) && name != "arguments");
    let modes = fields["read_modes"].as_array().unwrap().iter();
    let modes = modes.map(|mode| words(mode, "name claim claim_overridden per_connection"));
    fields["read_modes"] = modes.collect();
    let faults = fields["schedule"]["events"].as_array().unwrap().iter();
    let faults = faults.map(|fault| words(fault, "kind variant nodes start_ms stop_ms at until"));
    fields["schedule"]["events"] = faults.collect();
    Ok(fields)
}

/// The values of these fields of an object, without the absent ones.
fn words(object: &Value, fields: &str) -> String {
    let values = fields
        .split(' ')
        .map(|name| &object[name])
        .filter(|it| !it.is_null());
    Vec::from_iter(values.map(|it| it.to_string().replace('"', ""))).join(" ")
}

/// Each configuration is shown as its differences from the first.
#[test]
fn command_lines_resolve_to_the_same_configurations() {
    let (mut text, mut first) = (String::new(), Map::new());
    for line in include_str!("configurations.txt").lines() {
        writeln!(text, "$ {line}").unwrap();
        match resolve(line) {
            Ok(fields) => {
                for name in std::collections::BTreeSet::from_iter(fields.keys().chain(first.keys())) {
                    if fields.get(name) != first.get(name) {
                        writeln!(text, "  {name}: {}", fields.get(name).unwrap_or(&Value::Null)).unwrap();
                    }
                }
                if first.is_empty() {
                    first = fields;
                }
            }
            Err(error) => writeln!(text, "  error: {}", error.lines().next().unwrap()).unwrap(),
        }
    }
    let root = repository("").canonicalize().unwrap();
    insta::assert_snapshot!(text.replace(root.to_str().unwrap(), ".."));
}

/// The files with this name below a directory, relative to `root` and sorted.
fn find(root: &Path, directory: &Path, name: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        if entry.file_type().unwrap().is_dir() {
            found.extend(find(root, &entry.path(), name));
        } else if entry.file_name() == name {
            found.push(entry.path().strip_prefix(root).unwrap().to_owned());
        }
    }
    found.sort();
    found
}

/// The exit code of a command, and the JSON that it printed, if any.
fn execute(release: &Workspace, command: &str, path: &Path) -> (i32, Value) {
    let output = release.command(command).arg(path).output().unwrap();
    let json = serde_json::from_slice(&output.stdout).unwrap_or_default();
    (output.status.code().unwrap(), json)
}

fn list(text: &mut String, object: &Value, name: &str, fields: &str) {
    for element in object[name].as_array().into_iter().flatten() {
        writeln!(text, "  {name}: {}", words(element, fields)).unwrap();
    }
}

/// What `check`, `report` and `campaign status` conclude from the data in an archive.
fn conclusions(name: &str) -> String {
    let release = unpack_archive(&repository(&format!("../shared/released/{name}.tar.xz")));
    let (root, mut text) = (release.0.path(), String::new());
    for file in find(root, root, "results.json") {
        let run = file.parent().unwrap();
        let (check, json) = execute(&release, "check --json", run);
        let (report, _) = execute(&release, "report", run);
        let verdict = words(&json, "verdict model consistency ops");
        writeln!(
            text,
            "{}: report {report}, check {check}: {verdict}",
            run.display()
        )
        .unwrap();
        list(
            &mut text,
            &json["assessment"],
            "findings",
            "kind subject rule anomaly confirmed",
        );
        for name in ["warnings", "gaps", "limits"] {
            list(&mut text, &json["assessment"], name, "name");
        }
    }
    for database in find(root, root, "nights.sqlite") {
        let (status, json) = execute(&release, "campaign status --json", &database);
        writeln!(
            text,
            "{}: status {status}: {}",
            database.display(),
            words(&json, "verdict")
        )
        .unwrap();
        list(
            &mut text,
            &json,
            "bugs",
            "id other-ids state title faults shrunk reproduce",
        );
        list(&mut text, &json, "signatures", "signature state");
    }
    text.replace(root.to_str().unwrap(), ".")
}

#[test]
#[ignore = "needs ../shared; run make test-smoke"]
fn released_archives_give_the_same_conclusions() {
    for name in ["1d8a3df", "3574462", "6a9949f", "ee5fc29", "4c60f84", "cf58f9a"] {
        insta::assert_snapshot!(name, conclusions(name));
    }
}
