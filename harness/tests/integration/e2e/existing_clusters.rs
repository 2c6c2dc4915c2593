//! Clusters that Splitbrain does not start. Each test starts its own, on loopback or in namespaces.

use std::io::{BufRead as _, BufReader};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};

use nix::sys::signal::Signal;

use crate::support::{Workspace, assert_contains, finish, repository, signal, wait_until};

const LONG_RUN: &str =
    "run system.toml --allow-external --schedule faults.toml --time-limit 601s --op-timeout 5s";
const PENDING: &str = "store/latest/pending-heals.json";

/// A system file whose fault `pause` is a file named `fault`. It cannot be healed while a file named `stuck` exists.
fn workspace(port: u16, faults: &[&str]) -> Workspace {
    let workspace = Workspace::with_faults(faults);
    let text = format!(
        r#"name = "existing"
addresses = ["127.0.0.1:{port}"]
leader = false
versions = "none"
client.driver = "json-lines"
[[fault]]
name = "pause"
inject = ["touch", "fault"]
confirm = ["test", "-e", "fault"]
heal = ["sh", "-c", "test ! -e stuck && rm -f fault"]
"#
    );
    workspace.write("system.toml", &text);
    workspace
}

fn on_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn nothing_connects_without_the_flag_or_for_what_needs_the_sandbox() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let workspace = workspace(listener.local_addr().unwrap().port(), &[]);
    workspace.write("config.toml", "allow-external = true");
    for (line, expected) in [
        ("run system.toml", "add --allow-external"),
        ("doctor system.toml", "add --allow-external"),
        ("hunt system.toml", "need new clusters"),
        (
            "run system.toml --config config.toml",
            "unknown field `allow-external`",
        ),
        (
            "doctor system.toml --controls --allow-external",
            "replaces the data",
        ),
        (
            "run system.toml --allow-external --nemesis power",
            "needs the sandbox",
        ),
        (
            "run system.toml --allow-external --nemesis kill",
            "add a [[fault]] named kill",
        ),
        (
            "run system.toml --allow-external --speed 2",
            "cannot be accelerated",
        ),
    ] {
        assert_contains(&on_one_line(&workspace.expect(line, 2)), &[expected]);
    }
    listener.set_nonblocking(true).unwrap();
    assert!(listener.accept().is_err());
}

#[test]
fn an_unreachable_address_is_named_before_the_load() {
    // A connected socket keeps its port from other tests, and accepts nothing.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let socket = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let port = socket.local_addr().unwrap().port();
    let output = workspace(port, &[]).expect("run system.toml --allow-external", 4);
    assert_contains(
        &on_one_line(&output),
        &[&format!("cannot connect to n1 at 127.0.0.1, port {port}")],
    );
}

/// `programs/prefixed.py`, until it is dropped.
struct Server(Child, u16);

impl Server {
    fn start(argument: &str) -> Self {
        let mut command = Command::new("python3");
        command
            .arg("-B")
            .arg(repository("harness/tests/programs/prefixed.py"))
            .arg(argument);
        command.env("PYTHONPATH", repository("targets/systems/starters"));
        let mut server = Self(command.stdout(Stdio::piped()).spawn().unwrap(), 0);
        let line = BufReader::new(server.0.stdout.take().unwrap()).lines().next();
        server.1 = line.unwrap().unwrap().parse().unwrap();
        wait_until("the server listens", || {
            TcpStream::connect(("127.0.0.1", server.1)).is_ok()
        });
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_distant_server_becomes_ready() {
    let server = Server::start("distant");
    let run = "run system.toml --allow-external --time-limit 4s --op-timeout 5s --keys 4 --seed 1";
    workspace(server.1, &[]).expect(run, 0);
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn each_run_has_its_own_keys() {
    let run = "run system.toml --allow-external --time-limit 3s --op-timeout 5s --keys 4 --seed 1";
    let (prefixed, shared) = (Server::start("prefixed"), Server::start("shared"));
    for _ in 0..2 {
        workspace(prefixed.1, &[]).expect(run, 0);
    }
    let workspace = workspace(shared.1, &[]);
    workspace.write(
        "system.toml",
        &format!("start-timeout = '5s'\n{}", workspace.read("system.toml")),
    );
    assert_contains(&workspace.expect(run, 4), &["node.prefix"]);
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_fault_that_stops_the_server_takes_effect() {
    let server = Server::start("prefixed");
    let workspace = workspace(server.1, &["pause one 1 4"]);
    let run = "system.toml --nodes 1 --allow-external --schedule faults.toml --time-limit 6s --op-timeout 5s --rate 50";
    let pid = server.0.id();
    let stopping = (workspace.read("system.toml"))
        .replace(
            r#""touch", "fault""#,
            &format!(r#""sh", "-c", "touch fault; kill -STOP {pid}""#),
        )
        .replace("rm -f fault", &format!("rm -f fault; kill -CONT {pid}"));
    workspace.write("system.toml", &stopping);
    assert!(workspace.run(run, 0).0.faults[0].took_effect());
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn faults_are_healed_however_the_run_ends() {
    let server = Server::start("prefixed");
    let workspace = workspace(server.1, &["pause one 1 600"]);
    let is_in_effect = || workspace.path("fault").exists();
    let start = || {
        let child = workspace.command(LONG_RUN).spawn().unwrap();
        wait_until("the fault is injected", is_in_effect);
        child
    };
    for (sent, code) in [(Signal::SIGINT, 130), (Signal::SIGTERM, 143)] {
        let child = start();
        signal(&child, sent);
        finish(child, code);
        assert!(!is_in_effect(), "{sent}");
    }

    let mut child = start();
    child.kill().unwrap();
    child.wait().unwrap();
    assert_contains(
        &workspace.expect("heal store/latest", 2),
        &["rm -f fault", "--allow-external"],
    );
    assert!(is_in_effect());
    workspace.expect("heal store/latest --allow-external", 0);
    assert!(!is_in_effect());

    let child = start();
    workspace.write("stuck", "");
    signal(&child, Signal::SIGINT);
    child.wait_with_output().unwrap();
    let reason = workspace.results().reason;
    assert!(
        reason.starts_with("the pause of n1 may still be in effect"),
        "{reason}"
    );
    assert_contains(&reason, &["splitbrain heal /", "--allow-external"]);
    workspace.expect("heal store/latest --allow-external", 4);
    std::fs::remove_file(workspace.path("stuck")).unwrap();
    workspace.expect("heal store/latest --allow-external", 0);
    assert!(!is_in_effect());
}

/// A workspace in which this command of the fault creates the file `blocked`, and waits for the file `released`.
fn blocking_workspace(server: &Server, command: &str) -> Workspace {
    let workspace = workspace(server.1, &["pause one 1 600"]);
    let text = workspace.read("system.toml");
    let text = text.replace(r#""touch", "fault""#, r#""sh", "-c", "touch fault""#);
    // The loop also ends when a failed test removes the directory.
    let wait = "touch blocked; while [ -e blocked -a ! -e released ]; do sleep 0.05; done";
    workspace.write(
        "system.toml",
        &text.replace(command, &format!("{{ {wait}; {command}; }}")),
    );
    workspace
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_repeated_sigterm_does_not_interrupt_the_healing() {
    let server = Server::start("prefixed");
    let workspace = blocking_workspace(&server, "rm -f fault");
    let child = workspace.command(LONG_RUN).spawn().unwrap();
    wait_until("the fault is injected", || workspace.path("fault").exists());
    signal(&child, Signal::SIGTERM);
    wait_until("the healing begins", || workspace.path("blocked").exists());
    // An earlier signal would be ignored as a duplicate.
    std::thread::sleep(std::time::Duration::from_millis(1_100));
    signal(&child, Signal::SIGTERM);
    workspace.write("released", "");
    finish(child, 143);
    assert!(workspace.results().faults[0].stop_ns.is_some());
    assert!(!workspace.path("fault").exists() && !workspace.path(PENDING).exists());
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_hangup_or_a_quit_heals_the_faults() {
    let server = Server::start("prefixed");
    let workspace = workspace(server.1, &["pause one 1 600"]);
    for sent in [Signal::SIGHUP, Signal::SIGQUIT] {
        // The tests may have inherited these signals as ignored.
        let mut command = Command::new("env");
        command
            .args(["--default-signal", env!("CARGO_BIN_EXE_splitbrain")])
            .args(LONG_RUN.split(' '));
        let child = command
            .current_dir(&workspace.0)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        wait_until("the fault is injected", || workspace.path("fault").exists());
        signal(&child, sent);
        finish(child, 143);
        assert!(!workspace.path("fault").exists(), "{sent}");
    }
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_fault_whose_inject_command_timed_out_stays_pending() {
    let server = Server::start("prefixed");
    let workspace = blocking_workspace(&server, "touch fault");
    workspace.expect(LONG_RUN, 4);
    assert_contains(&workspace.results().reason, &["may take effect later"]);
    assert!(workspace.path(PENDING).exists());
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn heal_waits_for_the_inject_command_of_a_killed_run() {
    let server = Server::start("prefixed");
    let workspace = blocking_workspace(&server, "touch fault");
    let mut child = workspace.command(LONG_RUN).spawn().unwrap();
    wait_until("the injection begins", || workspace.path("blocked").exists());
    child.kill().unwrap();
    child.wait().unwrap();
    let mut heal = workspace
        .command("heal store/latest --allow-external")
        .spawn()
        .unwrap();
    let mut note = String::new();
    BufReader::new(heal.stderr.as_mut().unwrap())
        .read_line(&mut note)
        .unwrap();
    assert_contains(&note, &["waiting for `inject`"]);
    assert!(workspace.path(PENDING).exists());
    workspace.write("released", "");
    finish(heal, 0);
    assert!(!workspace.path("fault").exists() && !workspace.path(PENDING).exists());
}

#[test]
#[ignore = "needs python3; run make test-systems"]
fn a_run_heals_and_ends_when_its_python_process_is_killed() {
    let server = Server::start("prefixed");
    let workspace = workspace(server.1, &["pause one 1 600"]);
    let script = "import sys, testing; testing.binary = lambda: sys.argv[1]; \
        testing.run('system.toml', allow_external=True, schedule='faults.toml', time_limit='601s', op_timeout='5s')";
    let mut python = Command::new("python3")
        .args(["-B", "-c", script, env!("CARGO_BIN_EXE_splitbrain")])
        .env("PYTHONPATH", repository("deploy/python"))
        .current_dir(&workspace.0)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    wait_until("the fault is injected", || workspace.path("fault").exists());
    python.kill().unwrap();
    wait_until("the fault is healed", || !workspace.path("fault").exists());
    // The run inherits the pipe, so this also waits for its exit.
    python.wait_with_output().unwrap();
    assert_contains(&workspace.results().reason, &["the run was interrupted"]);
}

/// Servers start slowly on a busy machine, so these tests run alone.
mod exclusive {
    use super::super::deploy::shell;
    use crate::support::{Workspace, assert_contains, schedule};

    #[test]
    #[ignore = "needs sshd and etcd; run make test-systems"]
    fn etcd_over_ssh_is_linearizable_except_for_serializable_reads() {
        let workspace = Workspace::with_faults(&[
            "partition isolated-leader 2 9",
            "kill primaries 12 17",
            "pause one 21 23",
        ]);
        workspace.write("partition.toml", &schedule(&["partition isolated-leader 2 9"]));
        workspace.expect("init ssh", 0);
        let text = (workspace.read("system.toml").replace(".example", ""))
            .replace("ssh -o BatchMode=yes", "ssh -F ssh_config")
            .replace("sudo -n", "")
            .replace("systemctl stop etcd", "")
            .replace("systemctl start --no-block etcd", "sh start-etcd");
        let modes = "[[read-mode]]\nname = 'linearizable'\n[[read-mode]]\nname = 'serializable'\n";
        workspace.write("system.toml", &(text + modes));
        let script = r#"
            etcdctl --endpoints node1:2379 put r1 foreign
            run="$BINARY run system.toml --allow-external --keys 8 --seed 1"
            $run --read-mode linearizable --schedule faults.toml --time-limit 26s
            $run --read-mode serializable --consistency linearizable --schedule partition.toml --time-limit 11s || echo "stale: $?"
            echo "other data: $(etcdctl --endpoints node1:2379 get ! splitbrain_ | xargs)."

            # A partition from the controlling machine itself must leave SSH open, and expire.
            export SSH='ssh -F ssh_config' AS_ROOT= SERVER_PIDS= SERVER_STOP= SERVER_START=
            fault() { sh ssh-fault.sh node1 "$1" partition token 5 10.99.0.254; }
            fault inject
            while fault confirm || [ $? = 10 ]; do sleep 1; done
            fault confirm || echo "expired: $?"

            # These partitions block addresses that the nodes do not use.
            sed "s/each('{ip}')/each('10.99.1.{id}')/" system.toml >unused.toml
            $BINARY run unused.toml --allow-external --keys 8 --schedule short.toml --time-limit 5s 2>&1 || echo "idle: $?"
            sed 's/sh start-etcd/no-such-program etcd/' system.toml >typo.toml
            $BINARY doctor typo.toml --allow-external || echo "doctor: $?""#;
        workspace.write("short.toml", &schedule(&["partition one 1 3 n1"]));
        workspace.write("test.sh", script);
        let output = shell(
            &workspace,
            r#"timeout 300 sh "$REPOSITORY/harness/tests/programs/ssh-cluster.sh" sh -e test.sh"#,
        );
        assert_contains(
            &output,
            &["✓ pass", "stale: 1", "other data: r1 foreign.", "expired: 1"],
        );
        assert_contains(
            &super::on_one_line(&output),
            &[
                "partition had no effect",
                "idle: 3",
                "correct SERVER_START",
                "doctor: 5",
            ],
        );
    }
}
