//! Servers behind scripts that restart them.

use super::containers::{build, expect};
use crate::support::{Workspace, assert_contains};

const PROGRAM: &str = env!("CARGO_BIN_EXE_splitbrain");
const RUN: &str = "run system.toml --seed 1 --rate 50 --schedule faults.toml --time-limit 5s";

/// One Raft node whose script runs `first`, and then restarts it forever. The action `signal` sends it this signal.
fn restarted(fault: &str, signal: &str, keys: &str, first: &str) -> Workspace {
    let workspace = Workspace::with_faults(&[fault]);
    let script = format!(
        "ulimit -c 0\n{first}\nwhile :; do\n\
        $1 node --protocol raft --id 1 --members 1 --data $2/raft --client-addr $3:7000 --peer=1=$3:7001 &\n\
        echo $! >$2/pid\nwait $!\ndone"
    );
    let program = if keys.contains("image") {
        "/server"
    } else {
        PROGRAM
    };
    let system = format!(
        "name = 'wrapped'\nnodes = 1\nclient = {{ driver = 'json-lines', port = 7000 }}\n\
        read-mode = [{{ name = 'log', claim = 'linearizable' }}]\n\
        action = [{{ name = 'signal', on-node = true, command = ['sh', '-c', 'kill -{signal} $(cat {{{{ data }}}}/pid)'] }}]\n\
        {keys}\n[[process]]\nname = 'script'\nready.port = 7000\n\
        command = ['sh', '-c', '''{script}''', 'script', '{program}', '{{{{ data }}}}', '{{{{ ip }}}}']"
    );
    workspace.write("system.toml", &system);
    workspace
}

const SIGNAL: &str = "action signal 500ms 600ms";

#[test]
fn a_server_that_dies_by_a_signal_has_crashed() {
    for (signal, number) in [("ABRT", 6), ("KILL", 9)] {
        let output = restarted(SIGNAL, signal, "", "").expect(RUN, 4);
        assert_contains(
            &output,
            &[&format!("n1: splitbrain was killed by signal {number} ")],
        );
    }
}

#[test]
fn so_has_one_in_a_container() {
    let workspace = restarted(SIGNAL, "KILL", "image = 'box.tar'", "");
    build(&workspace, "box", "{}", &format!("{PROGRAM}=/server"));
    assert_contains(
        &expect(&workspace, RUN, 4),
        &["n1: server was killed by signal 9 "],
    );
}

#[test]
fn a_declared_exit_is_left_to_the_script() {
    let workspace = restarted(
        SIGNAL,
        "KILL",
        "expected-exits = ['signal 9']",
        "echo script started",
    );
    workspace.expect(RUN, 0);
    assert_contains(
        &workspace.read("store/latest/results.json"),
        &["the system file declares it"],
    );
    assert_eq!(
        workspace
            .read("store/latest/nodes/n1/stdout.log")
            .matches("script started")
            .count(),
        1
    );
}

#[test]
fn helpers_commands_and_stop_requests_are_no_crashes() {
    let helpers =
        "while :; do for signal in TERM PIPE KILL; do sleep 9 & sleep 0.3; kill -$signal $!; done; done &";
    let test = "test = [{ when = 'during', on-node = true, command = ['sh', '-c', 'sleep 9 & sleep 0.3; kill -ABRT $!'] }]";
    restarted(SIGNAL, "TERM", test, helpers).expect(RUN, 0);
}

#[test]
fn the_kills_of_faults_are_no_crashes() {
    let workspace = restarted("kill one 500ms 2s", "0", "", "");
    workspace.expect(RUN, 0);
    let other = "\n[[process]]\nname = 'other'\ncommand = ['sleep', '600']";
    workspace.write("system.toml", &(workspace.read("system.toml") + other));
    workspace.write(
        "faults.toml",
        &(workspace.read("faults.toml") + "scope = 'app.script'"),
    );
    workspace.expect(RUN, 0);
}
