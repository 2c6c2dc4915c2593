use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use tempfile::TempDir;

use super::*;
use crate::config::registry::Registry;

const SHORT: &str = r#"
    name = "mine"
    command = ["sh", "{dir}/node.sh", "--config={dir}/a.conf", "{data}", "{seed}", "--log={dir}/{node}.log"]
    version-command = ["cat", "{dir}/version"]
    [[read-mode]]
    name = "any"
"#;
const PROCESSES: &str = r#"
    name = "mine"
    env.PATH = "{{ dir }}/bin:/usr/bin:/bin"
    [[process]]
    command = ["sh", "-c", "cd {{ data }}; exec server -cp '{{ dir }}/lib/*:{{ dir }}/classes' >> {{ dir }}/seeds"]
    [[read-mode]]
    name = "any"
"#;
const FILES: [(&str, &str); 11] = [
    (
        "node.sh",
        "$HERE/bin/server; python3 $HERE/adapter.py; echo 1 > seeds",
    ),
    ("adapter.py", "import json, package.module"),
    ("package/module.py", "module"),
    ("bin/server", "server"),
    ("a.conf", "configuration"),
    ("lib/a.jar", "archive"),
    ("classes/org/A.class", "class"),
    ("version", "\n store 1.4.0-7-gabc\nbuilt with Go\n"),
    ("seeds", "written by a run"),
    ("n1.log", "also written by a run"),
    ("README", "unrelated"),
];

fn checkout(system: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in FILES.into_iter().chain([("system.toml", system)]) {
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    fs::set_permissions(
        directory.path().join("bin/server"),
        fs::Permissions::from_mode(0o755),
    )
    .unwrap();
    directory
}

fn build(checkout: &TempDir, options: &str) -> Build {
    let line = format!(
        "splitbrain run --system {}/system.toml {options}",
        checkout.path().display()
    );
    identify(Options::from_command(&line).unwrap(), &Registry::default()).unwrap()
}

#[test]
fn the_digest_changes_exactly_with_the_code() {
    for (system, expected) in [
        (
            SHORT,
            &[
                "node.sh",
                "adapter.py",
                "package/module.py",
                "bin/server",
                "a.conf",
            ][..],
        ),
        (PROCESSES, &["bin/server", "lib/a.jar", "classes/org/A.class"]),
    ] {
        let original = build(&checkout(system), "--seed 1").digest;
        assert_eq!(original.as_ref().map(String::len), Some(64));
        let changes_digest = |(name, text): &(&str, &str)| {
            let other = checkout(system);
            fs::write(other.path().join(name), format!("{text}\n")).unwrap();
            build(&other, "--seed 2 --nodes 4").digest != original
        };
        let hashed: Vec<&str> = FILES
            .into_iter()
            .filter(changes_digest)
            .map(|(name, _)| name)
            .collect();
        assert_eq!(hashed, expected);
    }
}

#[test]
fn a_build_has_the_whole_version_and_the_label() {
    let build = build(&checkout(SHORT), "--build nightly-7");
    assert_eq!(
        build.version.as_deref(),
        Some("store 1.4.0-7-gabc\nbuilt with Go")
    );
    assert_eq!(build.label.as_deref(), Some("nightly-7"));
    assert_eq!(
        version("[0.002s][warning][os] stack\n3.9.5\n").as_deref(),
        Some("3.9.5")
    );
    assert_eq!(
        version(&"é".repeat(VERSION_BYTES_MAX)).unwrap().len(),
        VERSION_BYTES_MAX
    );
    assert_eq!(version(" \n"), None);
}

#[test]
fn bundled_systems_have_the_digest_of_this_program() {
    let digest = |line| {
        identify(Options::from_command(line).unwrap(), &Registry::default())
            .unwrap()
            .digest
            .unwrap()
    };
    assert_eq!(
        digest("splitbrain run --nodes 3"),
        digest("splitbrain run --system zab")
    );
}

#[test]
fn the_label_is_validated_and_not_part_of_the_command() {
    let with_label = |label: &str| {
        configure(
            Options {
                build: Some(label.to_owned()),
                ..Options::default()
            },
            &Registry::default(),
        )
    };
    assert!(!with_label("abc").unwrap().command.contains("--build"));
    for label in ["", "a\nb", &"x".repeat(201)] {
        assert!(
            with_label(label)
                .unwrap_err()
                .to_string()
                .contains("give one line")
        );
    }
}
