//! Commands neither damage nor publish the files of the user.

use std::fs;

use super::deploy::shell;
use crate::support::{Workspace, assert_contains};

/// A system in `app` whose node runs `script`, and whose test fails.
fn failing(script: &str) -> Workspace {
    let workspace = Workspace::new();
    fs::create_dir_all(workspace.path("app/conf")).unwrap();
    let system = "name = 'mine'\nnodes = 1\ntest = [{ command = ['false'] }]\n\
        process = [{ command = ['sh', '{{ dir }}/start.sh'], ready.log = 'ready' }]";
    workspace.write("app/system.toml", system);
    workspace.write(
        "app/start.sh",
        &format!("here=${{0%/*}}\n{script}\necho ready\nexec sleep 600"),
    );
    workspace
}

#[test]
fn masking_and_reproduction_leave_the_originals_unchanged() {
    let workspace = failing("ln $here/conf/a.conf hard; ln -s $here/conf/a.conf soft");
    workspace.write("app/conf/a.conf", "password = medlar-77");
    let system = workspace.read("app/system.toml");
    workspace.expect("run app/system.toml --time-limit 1s", 1);
    assert_eq!(
        workspace.read("store/latest/nodes/n1/data/hard"),
        "password = *********"
    );
    workspace.expect("repro store/latest --runs 1 --store app", 1);
    assert_eq!(workspace.read("app/conf/a.conf"), "password = medlar-77");
    assert_eq!(workspace.read("app/system.toml"), system);
}

#[test]
fn a_bug_report_has_only_the_files_that_the_user_includes() {
    let workspace = failing(
        r#"cat $here/users.xml $here/conf/*
        echo "logging in with $(cut -d ' ' -f 3 $here/accounts)""#,
    );
    workspace.write("app/users.xml", "<users><login>medlar-1</login></users>\n");
    workspace.write("app/conf/unmentioned", "login: >-\n  medlar-2\n");
    workspace.write("app/accounts", "user app medlarmedlar on\n");
    workspace.expect("run app/system.toml --time-limit 1s", 1);
    workspace.write("store/latest/notes.txt", "medlar-3");
    assert_eq!(workspace.expect("logs", 0).matches("medlar").count(), 4);
    let published = |options: &str| {
        workspace.expect(&format!("report --bug store/latest {options}"), 0);
        shell(
            &workspace,
            "cat store/latest/bug-report.md; tar -xzOf store/latest/bug-report.tar.gz",
        )
    };
    let text = published("");
    assert!(!text.contains("medlar") && !text.contains("exec sleep 600"));
    assert_contains(
        &text,
        &[
            "logging in with [omitted]",
            "- `users.xml`: 39 bytes, SHA-256 `",
            "<!doctype html>",
        ],
    );
    let text = published("--include start.sh");
    assert!(!text.contains("medlar") && text.contains("exec sleep 600"));
    assert_contains(
        &workspace.expect("report --bug store/latest --include other", 2),
        &["start.sh, users.xml"],
    );

    shell(&workspace, "tar -xf store/latest/bug-report.tar.gz; mv app gone");
    let error = workspace.expect("repro bug-report --runs 1", 2);
    assert_contains(&error, &["users.xml (SHA-256 ", "put them in bug-report/files"]);
    shell(
        &workspace,
        "mkdir bug-report/files; cp gone/users.xml bug-report/files",
    );
    assert_contains(
        &workspace.expect("repro bug-report --runs 1", 1),
        &["1 of 1 run reproduced"],
    );
}

#[test]
fn a_bug_report_has_no_variable_that_a_compose_file_interpolates() {
    let workspace = Workspace::new();
    super::containers::build(&workspace, "box", "{}", "");
    workspace.write(".env", "LOGIN=medlar-4\n");
    let compose = "services:\n  db: { image: box, command: [sh, -c, 'echo fatal: ${LOGIN}; exec sleep 600'] }\n\
        x-splitbrain: { forbidden-logs: [fatal] }";
    workspace.write("compose.yaml", compose);
    super::containers::expect(&workspace, "run compose.yaml --time-limit 1s", 1);
    workspace.expect("report --bug store/latest", 0);
    let text = shell(&workspace, "tar -xzOf store/latest/bug-report.tar.gz");
    assert_eq!(text.lines().find(|line| line.contains("medlar")), None);
    assert_contains(&text, &["fatal: [secret:LOGIN]", "fatal: [omitted]"]);
}

#[test]
fn an_output_is_rejected_before_any_work_unless_it_replaces_its_own_kind() {
    let workspace = Workspace::new();
    let history = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n\
        {:process 0 :type :invoke :f :read :value nil}\n{:process 0 :type :ok :f :read :value 1}\n";
    let names = ["a.edn", "b.edn", "campaign.json", "latest", "splitbrain.1"];
    names.iter().for_each(|name| workspace.write(name, history));
    for line in [
        "check --html a.edn b.edn",
        "check --witness a.edn b.edn",
        "export --to jepsen-edn -o a.edn b.edn",
        "run --junit a.edn",
        "campaign nightly raft --junit a.edn",
        "campaign nightly raft --markdown a.edn",
        "campaign nightly raft --prometheus a.edn",
        "campaign nightly raft --step-summary a.edn",
        "campaign nightly raft -o .",
        "campaign plan raft -o .",
        "man .",
    ] {
        assert_contains(
            &workspace.expect(line, 2),
            &["left unchanged", "choose another path"],
        );
    }
    assert_contains(
        &workspace.expect("run --store .", 4),
        &["not the link to the newest run"],
    );
    assert!(names.iter().all(|name| workspace.read(name) == history));
    assert_eq!(fs::read_dir(workspace.path("")).unwrap().count(), names.len());
    for line in [
        "check b.edn --html page --witness witness",
        "export b.edn --to jepsen-edn -o export",
        "man pages",
    ] {
        workspace.expect(line, 0);
        workspace.expect(line, 0);
    }
}

#[test]
fn a_system_file_may_have_crlf_line_ends() {
    let workspace = Workspace::new();
    let system = "name = 'mine'\nnodes = 1\ntest = [{ command = ['true'] }]\nprocess = [{ command = ['{{ data }}/start'] }]\n\
        [[file]]\npath = 'start'\ntemplate = '''#!/bin/sh\nexec sleep 600\n'''\n";
    workspace.write("system.toml", &system.replace('\n', "\r\n"));
    workspace.expect("run system.toml --time-limit 1s", 0);
}
