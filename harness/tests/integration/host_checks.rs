//! The checks that `make demo` runs before it compiles, on hosts that mock programs simulate.

use std::process::Command;

use crate::support::{Workspace, assert_contains, repository, said};

const DENIED: (&str, &str) = ("unshare", "echo 'unshare: Operation not permitted' >&2; exit 1");
const BUILD: &str = "the build has started";

/// The output of `make demo` with these shell scripts in place of programs. It ends at the build, if not before.
fn demo(mocks: &[(&str, &str)]) -> String {
    let workspace = Workspace::new();
    let cargo = format!("echo {BUILD}; exit 1");
    for (name, script) in [("cargo", cargo.as_str()), ("iptables", "")].iter().chain(mocks) {
        workspace.write(&format!("{name}.sh"), &format!("#!/bin/sh\n{script}\n"));
    }
    // A file that this process wrote may still be open in another thread's child, and could not be executed.
    let script =
        r#"for mock in *.sh; do install "$mock" "${mock%.sh}"; done; PATH=$PWD:$PATH make -C "$0" demo"#;
    let mut command = Command::new("sh");
    command
        .args(["-c", script])
        .arg(repository(""))
        .current_dir(&workspace.0);
    said(
        &command
            .env_remove("RUSTC")
            .env_remove("MAKEFLAGS")
            .output()
            .unwrap(),
    )
}

#[test]
fn only_a_recent_compiler_reaches_the_build() {
    let oldest = concat!(env!("CARGO_PKG_RUST_VERSION"), ".0");
    for (version, builds) in [
        ("1.75.0", false),
        ("1.9.0", false),
        (oldest, true),
        ("1.200.0-nightly", true),
    ] {
        let output = demo(&[("rustc", &format!("echo rustc {version}")), ("unshare", "")]);
        assert_eq!(output.contains(BUILD), builds, "{output}");
        assert_eq!(output.contains("rustup update"), !builds, "{output}");
    }
}

#[test]
fn each_restriction_of_namespaces_has_its_fix() {
    for (files, fix) in [
        (
            "*apparmor*) echo 1",
            "sysctl -w kernel.apparmor_restrict_unprivileged_userns=0",
        ),
        ("*apparmor* | /.dockerenv) echo 1", "docker run --privileged"),
        (
            "*userns_clone) echo 0",
            "sysctl -w kernel.unprivileged_userns_clone=1",
        ),
        (
            "*max_user_namespaces) echo 0",
            "sysctl -w user.max_user_namespaces=",
        ),
    ] {
        let output = demo(&[DENIED, ("cat", &format!("case $1 in {files};; *) exit 1;; esac"))]);
        assert_contains(&output, &["Operation not permitted", fix]);
        assert!(!output.contains(BUILD), "{output}");
    }
}
