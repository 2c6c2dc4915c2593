//! The sources of the lines that `forbidden-logs` searches.

use crate::support::{Workspace, assert_contains};

const RUN: &str = "system.toml --nodes 1 --time-limit 1s --nemesis none";

/// A node that runs `script`, a set-up command and a final test command that run theirs.
fn system([script, setup, test]: [&str; 3]) -> Workspace {
    let workspace = Workspace::new();
    let system = format!(
        "name = 'logs'\nlogs = ['*.log']\nforbidden-logs = ['^ERROR index', 'fatal']\n\
        process = [{{ command = ['sh', '-c', '''{script}; echo ready; exec sleep 600'''], ready.log = 'ready' }}]\n\
        setup = [{{ command = ['sh', '-c', '{setup}'] }}]\n\
        test = [{{ name = 'nothing fatal', on-node = true, command = ['sh', '-c', '{test}'] }}]"
    );
    workspace.write("system.toml", &system);
    workspace
}

#[test]
fn a_line_that_the_event_log_shows_is_forbidden_in_every_source() {
    for scripts in [
        [r"printf '\033[1;31mERROR\033[0m index\r\n' >&2", ":", ":"],
        ["echo ERROR index >server.log", ":", ":"],
        [":", "echo ERROR index", ":"],
        [":", ":", "echo ERROR index"],
        // The last line of the run has no line end.
        [":", ":", "printf \"ERROR index\" >late.log"],
    ] {
        let workspace = system(scripts);
        assert_contains(&workspace.run(RUN, 1).1, &["forbidden-log `^ERROR index` failed"]);
        assert_contains(&workspace.expect("logs --grep ^ERROR", 0), &["ERROR index"]);
    }
}

#[test]
fn the_words_of_the_harness_are_not_forbidden() {
    let workspace = system(["echo no ERROR index >server.log", ":", ":"]);
    workspace.run(RUN, 0);
    assert_contains(&workspace.expect("logs", 0), &["nothing fatal"]);
}
