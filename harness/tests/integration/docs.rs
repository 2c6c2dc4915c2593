//! Checks the manual against the program: the bundled files, links, commands, configuration keys and the tutorial.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::support::{self, has_python, said, skipped};
use clap::error::ErrorKind;
use clap::{CommandFactory as _, Parser as _};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use splitbrain::cli::Cli;
use splitbrain_studies::campaign::file::CampaignFile;
use splitbrain_systems::OwnSystem;

/// The project's own folder.
fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("..")
        .canonicalize()
        .unwrap()
}

/// All files below a folder, by their names within it.
fn files(folder: &Path) -> BTreeSet<PathBuf> {
    let mut found = BTreeSet::new();
    let mut open = vec![folder.to_owned()];
    while let Some(next) = open.pop() {
        for entry in fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                open.push(path);
            } else {
                found.insert(path.strip_prefix(folder).unwrap().to_owned());
            }
        }
    }
    found
}

#[test]
fn the_program_brings_its_manual_along() {
    let place = tempfile::tempdir().unwrap();
    let folder = place.path().join("manual");
    let unpack = || support::output(&["unpack", folder.to_str().unwrap()]);
    let first = unpack();
    assert!(first.status.success(), "{}", said(&first));
    let manual = Path::new(env!("CARGO_MANIFEST_DIR")).join("manual");
    // Python leaves what it has compiled beside an example that was run.
    let expected: BTreeSet<PathBuf> = files(&manual)
        .into_iter()
        .filter(|name| !name.to_string_lossy().contains("__pycache__"))
        .collect();
    assert_eq!(files(&folder), expected, "harness/src/main.rs lists the files");
    for name in expected {
        assert!(
            fs::read(folder.join(&name)).unwrap() == fs::read(manual.join(&name)).unwrap(),
            "{name:?}"
        );
    }
    let again = unpack();
    assert_eq!(again.status.code(), Some(2), "{}", said(&again));
    assert!(said(&again).contains("exists already"), "{}", said(&again));
}

/// Every Markdown page, with its path relative to the project's root.
fn pages() -> Vec<(PathBuf, String)> {
    files(&root().join("harness/manual"))
        .into_iter()
        .filter(|name| name.extension().is_some_and(|extension| extension == "md"))
        .map(|name| {
            let page = fs::read_to_string(root().join(&name)).unwrap();
            (name, page)
        })
        .collect()
}

/// The fenced code blocks of a page, as language and text.
fn blocks(page: &str) -> Vec<(&str, &str)> {
    let inside = page.split("```").skip(1).step_by(2);
    inside.filter_map(|block| block.split_once('\n')).collect()
}

/// A page without its fenced code blocks.
fn prose(page: &str) -> String {
    page.split("```").step_by(2).collect()
}

/// The code spans of a text without fenced blocks.
fn spans(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// The anchors that GitHub derives from the headings of a page.
fn anchors(page: &str) -> BTreeSet<String> {
    prose(page)
        .lines()
        .filter_map(|line| line.strip_prefix('#'))
        .map(|heading| {
            let text = heading.trim_start_matches('#').trim().to_lowercase();
            let kept = text.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
            kept.map(|c| if c == ' ' { '-' } else { c }).collect()
        })
        .collect()
}

/// The relative links of a page.
fn links(page: &str) -> Vec<String> {
    prose(page)
        .split("](")
        .skip(1)
        .filter_map(|rest| rest.split(')').next())
        .filter(|link| !link.contains("://"))
        .map(str::to_owned)
        .collect()
}

#[test]
fn every_link_and_anchor_resolves() {
    let mut checked = 0;
    for (name, page) in pages() {
        let path = root().join(&name);
        for link in links(&page) {
            let (file, anchor) = link.split_once('#').unwrap_or((link.as_str(), ""));
            let target = match file {
                "" => path.clone(),
                _ => path.parent().unwrap().join(file),
            };
            assert!(target.exists(), "{}: {link} does not exist", name.display());
            if !anchor.is_empty() {
                let known = anchors(&fs::read_to_string(&target).unwrap());
                assert!(
                    known.contains(anchor),
                    "{}: {link} matches none of {known:?}",
                    name.display()
                );
            }
            checked += 1;
        }
    }
    assert!(checked > 50, "only {checked} links were found");
}

#[test]
fn the_readme_links_to_every_page() {
    let linked = links(&fs::read_to_string(root().join("README.md")).unwrap());
    for (name, _) in pages() {
        assert!(
            !name.starts_with("docs") || linked.iter().any(|link| Path::new(link) == name.as_path()),
            "add {} to the table in README.md",
            name.display()
        );
    }
}

/// The pages that are not generated from the program's own help.
fn written_pages() -> Vec<(PathBuf, String)> {
    let mut pages = pages();
    pages.retain(|(name, _)| !name.ends_with("cli.md"));
    pages
}

/// The `splitbrain` commands of a shell script, without comments and redirections.
fn commands(script: &str) -> Vec<String> {
    script
        .replace("\\\n", " ")
        .lines()
        .filter_map(|line| line.split(['#', '>']).next())
        .flat_map(|line| line.split(['|', '&']))
        .map(str::trim)
        .filter(|command| command.starts_with("splitbrain "))
        .map(str::to_owned)
        .collect()
}

#[test]
fn every_command_parses() {
    let mut checked = 0;
    for (name, page) in written_pages() {
        let scripts = blocks(&page)
            .into_iter()
            .filter(|(language, _)| matches!(*language, "sh" | "yaml"));
        let in_blocks = scripts.flat_map(|(_, script)| commands(script));
        let text = prose(&page);
        let in_prose = spans(&text).flat_map(commands);
        let all = in_blocks
            .map(|command| (command, false))
            .chain(in_prose.map(|command| (command, true)));
        for (command, is_prose) in all {
            if let Err(error) = Cli::try_parse_from(command.split_whitespace()) {
                // A sentence can name a command without its arguments.
                let is_incomplete = matches!(
                    error.kind(),
                    ErrorKind::MissingRequiredArgument | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
                );
                assert!(
                    is_prose && is_incomplete,
                    "{}: {command}\n{error}",
                    name.display()
                );
            }
            checked += 1;
        }
    }
    assert!(checked > 50, "only {checked} commands were found");
}

/// The long options of a command and its subcommands, including aliases.
fn long_options(command: &clap::Command) -> BTreeSet<String> {
    let mut options: BTreeSet<String> = command.get_subcommands().flat_map(long_options).collect();
    for argument in command.get_arguments() {
        options.extend(argument.get_long().map(str::to_owned));
        let aliases = argument.get_all_aliases().unwrap_or_default();
        options.extend(aliases.into_iter().map(str::to_owned));
    }
    options
}

#[test]
fn every_option_mentioned_exists() {
    let known = long_options(&Cli::command());
    for (name, page) in written_pages() {
        let text = prose(&page);
        for option in spans(&text).filter_map(|span| span.strip_prefix("--")) {
            let option = option.split([' ', '=']).next().unwrap();
            assert!(
                known.contains(option),
                "{}: no command has --{option}",
                name.display()
            );
        }
    }
}

/// The keys in the first column of the table under a heading of the configuration reference.
fn documented_keys(heading: &str) -> BTreeSet<String> {
    let page = fs::read_to_string(root().join("docs/reference/configuration.md")).unwrap();
    let text = prose(&page);
    let (_, section) = text.split_once(&format!("# {heading}\n")).unwrap();
    section
        .lines()
        .take_while(|line| !line.starts_with('#'))
        .filter_map(|line| line.strip_prefix('|')?.split('|').next())
        .flat_map(spans)
        .map(str::to_owned)
        .collect()
}

/// The keys that serde lists in its error about a field named `unknown`.
fn expected_keys(error: &str) -> BTreeSet<String> {
    let Some((_, list)) = error.split_once("`unknown`,") else {
        panic!("expected an error about an unknown field: {error}");
    };
    spans(list).map(str::to_owned).collect()
}

/// The keys that `T` accepts in the table where `file` has a field named `unknown`.
fn accepted_keys<T: DeserializeOwned>(file: Value) -> BTreeSet<String> {
    let error = serde_json::from_value::<T>(file).err().unwrap();
    expected_keys(&error.to_string())
}

/// The same for a schedule, whose types are private.
fn accepted_schedule_keys(schedule: &str) -> BTreeSet<String> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("faults.toml"), schedule).unwrap();
    let output = support::splitbrain(&["run", "--schedule", "faults.toml"])
        .current_dir(dir.path())
        .output()
        .unwrap();
    // Undo line wrapping.
    expected_keys(&said(&output).split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn the_configuration_reference_lists_exactly_the_accepted_keys() {
    let system = accepted_keys::<OwnSystem>;
    let campaign = accepted_keys::<CampaignFile>;
    for (heading, accepted) in [
        ("System file", system(json!({"unknown": 0}))),
        ("Read modes", system(json!({"read-mode": [{"unknown": 0}]}))),
        ("Schedule file", accepted_schedule_keys("unknown = 0\n")),
        ("Faults", accepted_schedule_keys("[[fault]]\nunknown = 0\n")),
        ("Campaign file", campaign(json!({"unknown": 0}))),
        ("Thresholds", campaign(json!({"thresholds": {"unknown": 0}}))),
        ("Matrix", campaign(json!({"matrix": [{"unknown": 0}]}))),
        ("Hunt", campaign(json!({"hunt": [{"unknown": 0}]}))),
    ] {
        assert_eq!(
            documented_keys(heading),
            accepted,
            "update \"{heading}\" in docs/reference/configuration.md"
        );
    }
}

/// Makes the change that a block of `-`, `+` and unmarked lines shows.
fn change(text: &str, diff: &str) -> String {
    let side = |gone: char| -> String {
        let lines = diff.lines().filter(|line| !line.starts_with(gone));
        lines
            .map(|line| format!("{}\n", line.get(1..).unwrap_or("")))
            .collect()
    };
    let (old, new) = (side('+'), side('-'));
    assert_eq!(
        text.matches(&old).count(),
        1,
        "there must be one such place:\n{old}"
    );
    text.replace(&old, &new)
}

/// A command of the tutorial, in the folder where its reader works. A bug that needs the right moment has three chances.
fn follow(command: &str, folder: &Path, finds_a_bug: bool) -> Output {
    let words: Vec<&str> = command.split_whitespace().skip(1).collect();
    let run = || support::splitbrain(&words).current_dir(folder).output().unwrap();
    let tries = if finds_a_bug { 3 } else { 1 };
    let outputs = std::iter::repeat_with(run).take(tries);
    let mut last = None;
    for output in outputs {
        let found = output.status.code() == Some(1);
        last = Some(output);
        if found {
            break;
        }
    }
    last.unwrap()
}

#[test]
fn the_tutorial_happens_as_it_says() {
    if !has_python() {
        return;
    }
    let page = fs::read_to_string(root().join("docs/getting-started/tutorial.md")).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("kv.py");
    let (mut command, mut runs) = ("", Vec::new());
    for (language, text) in blocks(&page) {
        match language {
            "python" => fs::write(&program, text).unwrap(),
            "toml" => fs::write(folder.path().join("kv.toml"), text).unwrap(),
            "diff" => {
                let changed = change(&fs::read_to_string(&program).unwrap(), text);
                fs::write(&program, changed).unwrap();
            }
            "sh" => command = text.trim(),
            // What the command before it says.
            "text" => {
                let finds_a_bug = text.starts_with("✗ violation");
                let output = follow(command, folder.path(), finds_a_bug);
                let code = output.status.code();
                // A machine that is busy with other tests may show too little for a pass.
                let as_told = if finds_a_bug {
                    code == Some(1)
                } else {
                    matches!(code, Some(0 | 3))
                };
                assert!(as_told, "{command}: {}", said(&output));
                runs.push(finds_a_bug);
            }
            other => panic!("a block of {other}"),
        }
    }
    assert_eq!(runs, [true, false, true, false]);
}

#[test]
fn packages_hold_a_program_that_finds_all_that_it_needs() {
    let place = tempfile::tempdir().unwrap();
    // The program of the tests is large: a script that starts it is packed in its place.
    let program = place.path().join("splitbrain");
    fs::write(
        &program,
        format!("#!/bin/sh\nexec {} \"$@\"\n", env!("CARGO_BIN_EXE_splitbrain")),
    )
    .unwrap();
    let run = |name: &str, args: &[&str]| {
        let output = Command::new(name)
            .args(args)
            .env("SPLITBRAIN", &program)
            .current_dir(place.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{name} {args:?}: {}", said(&output));
        output
    };
    run("chmod", &["+x", program.to_str().unwrap()]);
    let script = root().join("scripts/package");
    let made = run(script.to_str().unwrap(), &["--without-crates", "dist"]);
    let made = String::from_utf8(made.stdout).unwrap();
    let packages: Vec<&str> = made.lines().collect();
    run("mkdir", &["tar", "deb"]);
    run("tar", &["-xzf", packages[0], "-C", "tar", "--strip-components=1"]);
    let mut trees = vec!["tar"];
    match packages.get(1) {
        Some(package) => {
            run("dpkg-deb", &["--extract", package, "deb"]);
            trees.push("deb/usr");
        }
        None => skipped("the Debian package: dpkg-deb is not in any folder of the PATH"),
    }
    for tree in trees {
        let tree = place.path().join(tree);
        run(
            tree.join("bin/splitbrain").to_str().unwrap(),
            &["list", "systems"],
        );
        let has = |name: &str| {
            files(&tree)
                .iter()
                .any(|file| file.to_string_lossy().starts_with(name))
        };
        for name in [
            "share/man/man1/splitbrain-run.1",
            "share/bash-completion/completions/splitbrain",
            "share/doc/splitbrain/docs/getting-started/tutorial.md",
            "share/doc/splitbrain/examples/primary-copy/node.py",
        ] {
            assert!(has(name), "{name} is missing below {}", tree.display());
        }
    }
}
