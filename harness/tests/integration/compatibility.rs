//! Everything that a release offered still works, and everything that it stored still opens.
//!
//! `tests/fixtures/record` made the archives in `tests/fixtures`, each with the release that it is named after.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use splitbrain_nemesis::node::names;
use splitbrain_reports::store;
use splitbrain_runner::config::schedule_file;
use splitbrain_workloads::units::Span;

use crate::support::{self, Workspace, assert_contains, repository};
use splitbrain_runner::config::registry::Registry;

pub(crate) fn unpack_archive(archive: &Path) -> Workspace {
    let workspace = Workspace::new();
    let status = Command::new("tar")
        .arg("-xf")
        .arg(archive)
        .current_dir(&workspace.0)
        .status();
    assert!(status.unwrap().success(), "cannot unpack {}", archive.display());
    workspace
}

/// Unpacks each archive in a directory.
fn unpack(directory: &Path) -> Vec<Workspace> {
    let files = fs::read_dir(directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    let files = files.map(|file| file.unwrap().path());
    let archives = files.filter(|file| file.file_stem().unwrap().to_string_lossy().ends_with(".tar"));
    let releases: Vec<Workspace> = archives.map(|it| unpack_archive(&it)).collect();
    assert!(!releases.is_empty(), "no archive in {}", directory.display());
    releases
}

fn releases() -> Vec<Workspace> {
    unpack(&repository("harness/tests/fixtures"))
}

/// The relative path of the only entry in a directory, apart from symbolic links.
fn only(release: &Workspace, directory: &str) -> String {
    let mut entries = fs::read_dir(release.path(directory)).unwrap().map(Result::unwrap);
    let entry = entries.find(|entry| !entry.path().is_symlink()).unwrap();
    format!("{directory}/{}", entry.file_name().display())
}

/// The options that were renamed. CHANGELOG.md lists their replacements.
const REMOVED: [&str; 7] = ["claim", "only", "repeat", "sights", "threads", "times", "whole"];

/// Each line of `flags` is a command, followed by one of its flags or by nothing.
fn assert_flags_exist(flags: &str) {
    assert!(flags.lines().count() > 200, "{flags}");
    let mut helps = BTreeMap::new();
    for line in flags.lines().filter(|line| *line != "-") {
        let (command, flag) = line.split_once("--").unwrap_or((line, "help"));
        let help = helps.entry(command.trim()).or_insert_with(|| {
            let words = Vec::from_iter(command.split_whitespace().chain(["--help"]));
            support::said(&support::output(&words))
        });
        let mut words = help.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        let exists = words.any(|word| word.strip_prefix("--") == Some(flag));
        assert_eq!(exists, !REMOVED.contains(&flag), "{line}");
    }
}

/// Checks the runs, comparison, campaign, witness and pages that every release stored.
fn assert_store_opens(release: &Workspace) {
    // `serve` must allow the scripts and styles of the stored pages.
    let mut pages = Vec::new();
    collect_pages(release.0.path(), &mut pages);
    assert!(pages.len() >= 3, "{pages:?}");
    for page in pages {
        let html = fs::read_to_string(&page).unwrap();
        assert!(store::admits(&html), "{}", page.display());
        let policy = html.split("Content-Security-Policy").nth(1).unwrap();
        let policy = policy.split('>').next().unwrap().replace("&#39;", "'");
        let hashes: Vec<&str> = policy
            .split('\'')
            .filter(|part| part.starts_with("sha256-"))
            .collect();
        assert_contains(&store::pages_policy(), &hashes);
    }
    let [clean, planted, comparison, night] = ["store/clean", "store/planted", "store/raft-vs-zab", "nights"]
        .map(|directory| only(release, directory));
    for stored in [&clean, &planted, &comparison, &night, "nights.sqlite"] {
        let output = release.expect(&format!("report {stored}"), 0);
        let page = release.read(output.lines().next().unwrap());
        assert!(page.len() > 10_000, "{output}");
    }
    release.expect(&format!("check --read-mode log {clean}"), 0);
    release.expect(&format!("check --read-mode log {planted}"), 1);
    let verified = release.expect(&format!("check --verify w.json {planted}/history.jsonl"), 1);
    assert_contains(&verified, &["accepted"]);
    // The database already contains this campaign run, so a merge changes nothing.
    let status = release.expect("campaign status nights.sqlite", 0);
    release.expect(&format!("campaign merge {night} -o nights.sqlite"), 0);
    assert_eq!(release.expect("campaign status nights.sqlite", 0), status);
    release.expect("campaign plan c.toml -o again", 0);
}

#[test]
fn released_flags_exist_and_stored_files_open() {
    for release in releases() {
        assert_flags_exist(&release.read("flags.txt"));
        assert_store_opens(&release);
        let clean = only(&release, "store/clean");
        let schedule = release.path(&format!("{clean}/schedule.toml"));
        let schedule = schedule_file::read(
            &schedule,
            (3, 1),
            Span::seconds(4),
            1,
            &Registry::default().fault_kinds(),
        )
        .unwrap();
        let results: Value = release.read(&format!("{clean}/results.json")).parse().unwrap();
        let leader = results["faults"][0]["nodes"][0].as_str().unwrap().to_owned();
        let faults = Vec::from_iter(schedule.events.iter().map(|it| (names(&it.nodes), it.seed)));
        assert_eq!(faults, [(leader, 15_050_028_188_156_646_032)]);
        for (name, code) in [
            ("workload-set", 0),
            ("workload-lock", 0),
            ("workload-log", 0),
            ("workload-list-append", 0),
            ("broken-txn", 1),
        ] {
            let run = only(&release, &format!("store/{name}"));
            release.expect(&format!("check {run}"), code);
            release.expect(&format!("report {run}"), 0);
        }
        let history = only(&release, "store/broken-txn") + "/history.jsonl";
        let verified = release.expect(&format!("check --verify isolation-witness.json {history}"), 1);
        assert_contains(&verified, &["accepted"]);
        let replay = only(&release, &only(&release, "replays"));
        release.expect(&format!("simulate --replay {replay}"), 1);
    }
}

#[test]
#[ignore = "needs ../shared; run make test-smoke"]
fn the_full_size_samples_of_every_release_open() {
    let directory =
        std::env::var_os("SPLITBRAIN_RELEASED").map_or(repository("../shared/released"), PathBuf::from);
    let releases = unpack(&directory);
    releases.iter().for_each(assert_store_opens);
    // Release 4c60f84 gave one panic two IDs. Either one acknowledges it.
    let release = releases.iter().find(|it| it.path("tracked").exists()).unwrap();
    for id in ["8920e0ef", "3a14eb84"] {
        release.write("known.toml", &format!("[[issue]]\nid = '{id}'\nlink = 'T-1'"));
        let status = release.expect(
            "campaign status tracked/nights.sqlite --known-issues known.toml",
            0,
        );
        assert_contains(&status, &["only 1 known issue"]);
    }
    assert_flags_exist(&fs::read_to_string(directory.join("flags.txt")).unwrap());
}

mod e2e {
    use super::*;

    #[test]
    fn a_run_of_released_input_files_writes_every_released_field() {
        for release in releases() {
            let old = only(&release, "store/clean");
            // `failover_ms` needs a failover. The stored schedule names a node that may not lead in this run.
            release.hold_until_failover();
            release.expect("run --config options.toml --schedule faults.toml", 0);
            for file in ["results.json", "test.json"] {
                let [before, after] = [&old, "store/latest"].map(|run| {
                    let mut fields = BTreeSet::new();
                    collect_fields(
                        &release.read(&format!("{run}/{file}")).parse().unwrap(),
                        file,
                        &mut fields,
                    );
                    fields
                });
                // That field is present only with --coverage, so the tests of stalls check it, on a small program.
                let missing =
                    Vec::from_iter(before.difference(&after).filter(|it| *it != "test.json.sights"));
                assert!(missing.is_empty(), "{missing:?}");
            }
        }
    }

    #[test]
    fn a_hunt_resumes_its_corpus_and_a_known_failure_keeps_its_signature() {
        for release in releases() {
            let runs = || {
                release.read("corpus.json").parse::<Value>().unwrap()["runs"]
                    .as_u64()
                    .unwrap()
            };
            let before = runs();
            let hunt = "hunt raft --workload set --nemesis pause --budget 1s --jobs 1 --no-simulator --corpus corpus.json";
            // The budget ends before the default run, which a pass requires.
            release.expect(hunt, 3);
            assert_eq!(runs(), before + 1);

            release.expect("campaign plan c.toml -o next --night 2026-02-01", 0);
            release.expect("campaign run next", 0);
            release.expect("campaign merge next -o nights.sqlite", 0);
            let status: Value = release
                .expect("campaign status nights.sqlite --json", 0)
                .parse()
                .unwrap();
            let signatures = status["signatures"].as_array().unwrap();
            assert!(
                signatures.len() == 1 && signatures[0]["state"] != "new",
                "{status}"
            );
        }
    }

    #[test]
    #[ignore = "needs Python; run make test-systems"]
    fn the_released_examples_pass_without_faults() {
        for release in releases() {
            for system in ["primary-copy", "quorum", "maelstrom"] {
                release.run(&format!("examples/{system}/system.toml --time-limit 2s"), 0);
            }
        }
    }
}

fn collect_pages(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let path = entry.path();
        if entry.file_type().unwrap().is_dir() {
            collect_pages(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "html") {
            found.push(path);
        }
    }
}

/// The paths of all fields; those of a list are those of its elements.
fn collect_fields(value: &Value, path: &str, found: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields {
                let path = format!("{path}.{name}");
                collect_fields(value, &path, found);
                found.insert(path);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| collect_fields(item, path, found)),
        _ => {}
    }
}
