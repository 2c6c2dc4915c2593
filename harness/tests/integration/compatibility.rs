//! What the released program offered is still there, and what users stored with it opens.
//!
//! The samples are no part of the project: `SPLITBRAIN_RELEASED` names their folder, else it is `shared/released` beside the
//! workspace. Without them the tests are skipped, and say so.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use splitbrain_reports::store;
use tempfile::TempDir;

use crate::support::{self, output, said, skipped};

/// A folder of samples, and the released commit, which they are named after.
fn released() -> Option<PathBuf> {
    let beside = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../../shared/released");
    let folder = std::env::var_os("SPLITBRAIN_RELEASED").map_or_else(beside, PathBuf::from);
    let found = folder.join("flags.txt").is_file().then_some(folder);
    if found.is_none() {
        skipped("there are no samples of released versions; set SPLITBRAIN_RELEASED to their folder");
    }
    found
}

/// What each released version stored, unpacked.
fn stored() -> Vec<TempDir> {
    let Some(folder) = released() else {
        return Vec::new();
    };
    let archives = fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    let archives = archives.filter(|file| file.extension().is_some_and(|extension| extension == "xz"));
    let unpacked = archives.map(|archive| {
        let into = tempfile::tempdir().unwrap();
        let mut tar = Command::new("tar");
        tar.arg("-xJf").arg(archive).arg("-C").arg(into.path());
        let status = tar.status().unwrap();
        assert!(status.success(), "tar cannot unpack the samples: {status}");
        into
    });
    unpacked.collect()
}

/// The only folder in a folder of runs, whose name is a time.
fn only(folder: &Path) -> String {
    let mut entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let found = entries.find(|path| !path.is_symlink()).unwrap();
    found.to_str().unwrap().to_owned()
}

#[test]
fn every_released_command_and_flag_is_still_there() {
    let Some(folder) = released() else { return };
    let expected = fs::read_to_string(folder.join("flags.txt")).unwrap();
    let mut found = BTreeSet::new();
    collect_flags(&[], &mut found);
    let gone: Vec<&str> = expected
        .lines()
        .filter(|line| !found.contains(line.trim()))
        .collect();
    assert!(gone.is_empty(), "{gone:?}");
    assert!(found.len() > 100, "{found:?}");
}

/// Every flag of a command and of those below it, with the command's words before it.
fn collect_flags(words: &[&str], found: &mut BTreeSet<String>) {
    let mut command = support::splitbrain(words);
    let help = command.arg("--help").env("COLUMNS", "200").output().unwrap();
    let help = String::from_utf8(help.stdout).unwrap();
    let name = words.join(" ");
    found.insert(if name.is_empty() {
        "-".to_owned()
    } else {
        name.clone()
    });
    let mut in_commands = false;
    for line in help.lines() {
        let word = |text: &str| text.split([' ', '=', ',']).next().unwrap_or_default().to_owned();
        // Aliases stand behind the text of their flag.
        for at in line.match_indices("--").map(|(at, _)| at) {
            let flag = line[at..].trim_end_matches([']', ')']);
            found.insert(format!("{name} {}", word(flag)).trim().to_owned());
        }
        in_commands = line == "Commands:" || in_commands && !line.is_empty();
        if in_commands && line.starts_with("  ") && !line.starts_with("   ") && !line.starts_with("  help") {
            let mut below = words.to_vec();
            let next = word(line.trim_start());
            below.push(&next);
            collect_flags(&below, found);
        }
    }
}

#[test]
fn everything_that_was_stored_opens() {
    for folder in stored() {
        let at = |path: &str| folder.path().join(path).to_str().unwrap().to_owned();
        let run = |name: &str| only(&folder.path().join("store").join(name));
        let succeeds = |args: &[&str], code: i32| {
            let found = output(args);
            assert_eq!(found.status.code(), Some(code), "{args:?}: {}", said(&found));
            String::from_utf8(found.stdout).unwrap()
        };
        let (clean, planted) = (run("clean"), run("planted"));
        let night = only(&folder.path().join("nights"));
        for stored in [
            &clean,
            &planted,
            &run("raft-vs-zab"),
            &night,
            &at("nights.sqlite"),
        ] {
            let page = succeeds(&["report", stored], 0);
            assert!(fs::metadata(page.trim()).unwrap().len() > 10_000, "{page}");
        }
        succeeds(&["check", "--read-mode", "log", &clean], 0);
        succeeds(&["check", "--read-mode", "log", &planted], 1);
        let history = format!("{planted}/history.jsonl");
        let accepted = succeeds(&["check", "--verify", &at("w.json"), &history], 1);
        assert!(accepted.contains("accepted"), "{accepted}");
        // The night is in the file of all nights already, and stays there as it is.
        let told = succeeds(&["campaign", "status", &at("nights.sqlite")], 0);
        succeeds(&["campaign", "merge", &night, "-o", &at("nights.sqlite")], 0);
        assert_eq!(succeeds(&["campaign", "status", &at("nights.sqlite")], 0), told);
        succeeds(&["campaign", "plan", &at("c.toml"), "-o", &at("again")], 0);
    }
}

/// `serve` admits the scripts and styles of every page that was stored, so that all of it works as before.
#[test]
fn pages_that_were_stored_keep_their_scripts() {
    let policy = store::pages_policy();
    for folder in stored() {
        let mut pages = Vec::new();
        collect_pages(folder.path(), &mut pages);
        assert!(pages.len() > 5, "{pages:?}");
        for page in pages {
            let html = fs::read_to_string(&page).unwrap();
            assert!(store::admits(&html), "{}", page.display());
            let own = html.split("Content-Security-Policy").nth(1).unwrap();
            let own = own.split('>').next().unwrap().replace("&#39;", "'");
            for hash in own.split('\'').filter(|part| part.starts_with("sha256-")) {
                assert!(policy.contains(hash), "{}: {hash}", page.display());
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

#[test]
fn what_a_run_writes_has_every_released_field() {
    for folder in stored() {
        let old = only(&folder.path().join("store/clean"));
        let store = folder.path().join("new");
        let schedule = format!("{old}/schedule.toml");
        let run = "run --nodes 3 --rate 800 --keys 20 --time-limit 10s --seed 5 --name again --schedule";
        let mut args: Vec<&str> = run.split(' ').collect();
        args.extend([&schedule, "--store", store.to_str().unwrap()]);
        let found = output(&args);
        // A machine that is too busy leaves a run without a verdict, but not without its files.
        assert!(matches!(found.status.code(), Some(0 | 3)), "{}", said(&found));
        let new = only(&store.join("again"));
        for file in ["results.json", "test.json"] {
            let read = |run: &str| -> Value {
                serde_json::from_slice(&fs::read(format!("{run}/{file}")).unwrap()).unwrap()
            };
            let (mut before, mut after) = (BTreeSet::new(), BTreeSet::new());
            collect_fields(&read(&old), file, &mut before);
            collect_fields(&read(&new), file, &mut after);
            // What only some runs have, such as a counterexample, need not be in this one.
            let gone: Vec<&String> = before
                .difference(&after)
                .filter(|field| !field.contains("shown_by"))
                .collect();
            assert!(gone.is_empty(), "{gone:?}");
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
