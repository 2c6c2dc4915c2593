//! `bisect` in a real repository. Its decisions for intermittent bugs are tested by simulation, in `splitbrain-studies`.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::support::{Workspace, assert_contains, finish, signal, wait_until};

const SYSTEM: &str = r#"
name = "mock"
forbidden-logs = ["lost a write", "bad checksum"]
[[process]]
command = ["sh", "{{ dir }}/built.sh"]
[[test]]
command = ["true"]
"#;
const BUILD: &str = "sh -n server.sh && cp server.sh built.sh && echo changed >notes";
/// What the server of each commit does. Commit 3 does not build.
const COMMITS: [&str; 7] = [
    "true",
    "true",
    "echo lost a write",
    "if",
    "echo lost a write",
    "echo lost a write",
    r"printf 'lost a write\nbad checksum\n'",
];

fn git(workspace: &Workspace, line: &str) -> String {
    let mut command = Command::new("git");
    command.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
    command
        .env_clear()
        .envs(std::env::vars().filter(|(name, _)| name == "PATH"));
    let output = command
        .args(line.split(' '))
        .current_dir(&workspace.0)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// A repository with the tags `c0` to `c6`, an uncommitted change, and a failing run of `c6`.
fn repository() -> Workspace {
    let workspace = Workspace::new();
    git(&workspace, "init -q");
    workspace.write("system.toml", SYSTEM);
    workspace.write("notes", "committed");
    for (number, code) in COMMITS.iter().enumerate() {
        workspace.write("server.sh", &format!("# {number}\n{code}\nexec sleep 1000\n"));
        git(&workspace, "add .");
        git(&workspace, &format!("commit -qm change-{number}"));
        git(&workspace, &format!("tag c{number}"));
    }
    workspace.write("notes", "uncommitted");
    workspace.write("built.sh", &workspace.read("server.sh"));
    fs::create_dir(workspace.path("tmp")).unwrap();
    workspace.expect("run system.toml --nodes 1 --time-limit 200ms --build mine", 1);
    workspace
}

fn bisect(workspace: &Workspace, options: &str, build: &str) -> std::process::Child {
    let mut command = workspace.command(&format!("bisect store/latest --bug lost {options}"));
    command
        .args(["--build", build])
        .env("TMPDIR", workspace.path("tmp"));
    command.spawn().unwrap()
}

fn has_worktree(workspace: &Workspace) -> bool {
    workspace.path(".git/worktrees").exists() || fs::read_dir(workspace.path("tmp")).unwrap().next().is_some()
}

#[track_caller]
fn assert_unchanged(workspace: &Workspace) {
    assert!(!has_worktree(workspace));
    assert_eq!(
        git(workspace, "status --short"),
        " M notes\n?? built.sh\n?? store/\n"
    );
    assert_eq!(git(workspace, "rev-parse HEAD"), git(workspace, "rev-parse c6"));
    assert_eq!(workspace.read("notes"), "uncommitted");
    assert_eq!(workspace.read("built.sh"), workspace.read("server.sh"));
}

#[test]
fn the_first_bad_commit_is_found_and_other_bugs_are_kept() {
    let workspace = repository();
    let output = finish(bisect(&workspace, "--good c0 --bad c6 --json", BUILD), 1);
    let report: Value = serde_json::from_str(output.lines().next().unwrap()).unwrap();
    let id = |tag: &str| git(&workspace, &format!("rev-parse {tag}")).trim().to_owned();
    assert_eq!(report["first_bad"], id("c2"), "{output}");
    let commits = report["commits"].as_array().unwrap();
    let tested = |tag| commits.iter().find(|commit| commit["id"] == id(tag)).unwrap();
    let states = ["c1", "c2", "c3"].map(|tag| tested(tag)["state"].as_str().unwrap());
    assert_eq!(states, ["good", "bad", "build-failed"]);
    let other = &report["other_bugs"][0];
    assert_contains(other["bug"].as_str().unwrap(), &["bad checksum"]);
    for run in [&other["run"], &tested("c2")["run"]] {
        assert!(
            workspace
                .path(run.as_str().unwrap())
                .join("report.html")
                .is_file()
        );
    }
    // The same code has the same digest in another directory.
    let original: Value = serde_json::from_str(&workspace.read("store/latest/results.json")).unwrap();
    assert_eq!(original["build"]["label"], "mine");
    assert_eq!(tested("c6")["build"]["digest"], original["build"]["digest"]);
    assert_ne!(tested("c2")["build"]["digest"], original["build"]["digest"]);
    assert_unchanged(&workspace);
}

#[test]
fn wrong_ends_are_named_and_no_ending_leaves_a_worktree() {
    let workspace = repository();
    let stale = format!("cp {} built.sh", workspace.path("built.sh").display());
    for (options, build, expected) in [
        ("--good c6 --bad c0", BUILD, "is not an ancestor of --bad c0"),
        ("--good c9 --bad c6", BUILD, "--good c9 is not a commit"),
        ("--good c0 --bad c3", BUILD, "Correct --build"),
        ("--good c2 --bad c4", BUILD, "Give an earlier commit as --good"),
        ("--good c0 --bad c1 --runs 1", BUILD, "did not fail in 1 run"),
        ("--good c0 --bad c6", &stale, "the same digest as --bad"),
    ] {
        let output = finish(bisect(&workspace, options, build), 2);
        assert_contains(&Vec::from_iter(output.split_whitespace()).join(" "), &[expected]);
        assert_unchanged(&workspace);
    }
    let marker = workspace.path("store/building");
    let endless = format!(
        "touch {0}; while test -e {0}; do sleep 0.1; done",
        marker.display()
    );
    for (stop, code) in [(Signal::SIGINT, Some(130)), (Signal::SIGKILL, None)] {
        let mut child = bisect(&workspace, "--good c0 --bad c6", &endless);
        wait_until("the build has begun", || marker.exists());
        assert!(has_worktree(&workspace));
        signal(&child, stop);
        assert_eq!(child.wait().unwrap().code(), code);
        fs::remove_file(&marker).unwrap();
        wait_until("the worktree is removed", || !has_worktree(&workspace));
        assert_unchanged(&workspace);
    }
}
