//! A scenario for a node that consists of several processes.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use splitbrain_nemesis::network::Network;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::{LogFiles, NodeProcess, NodeState, ProcessError};

use crate::{Outcome, ensure};

/// One process that exits on SIGTERM, and three that ignore it. One of those forks continuously, and one
/// repeatedly prints the PID of the main process. The third prints it too, but as an orphan in its own
/// session.
///
/// The writers start last, so that at least three processes exist once the first line is written.
const NODE: &str = r#"
(trap "" TERM; while :; do /bin/true; done) &
(trap "" TERM; exec "$0" write-on $$) &
(trap "" TERM; setsid "$0" write-on $$ &)
exec sleep 1000"#;
/// The file that receives the children's output.
const WRITTEN: &str = "/run/group.stdout";
const TIMEOUT: Duration = Duration::from_secs(10);

fn lines() -> usize {
    fs::read_to_string(WRITTEN).unwrap_or_default().lines().count()
}

/// Prints `text` repeatedly until the process is killed.
pub(crate) fn write_on(text: &str) -> Outcome {
    loop {
        println!("{text}");
        thread::sleep(Duration::from_millis(5));
    }
}

/// Waits for a new line, which must come from a child of the process `by`.
fn wait_until_written(by: u32) -> Outcome {
    let (since, began) = (lines(), Instant::now());
    loop {
        let text = fs::read_to_string(WRITTEN)?;
        let mut new = text.lines().skip(since);
        if let Some(line) = new.next() {
            ensure!(line == by.to_string(), "{line} wrote, and not {by}");
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "nothing is written");
        thread::sleep(Duration::from_millis(1));
    }
}

/// Whether the output has stopped.
fn is_quiet() -> bool {
    let before = lines();
    thread::sleep(Duration::from_millis(100));
    lines() == before
}

/// The PIDs and kernel states of the other members of the process group of `first`.
fn others(first: u32) -> Result<Vec<(u32, char)>, Box<dyn Error>> {
    let mut others = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else {
            continue;
        };
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        let fields: Vec<&str> = stat.rsplit(") ").next().unwrap_or_default().split(' ').collect();
        if let [state, _, group, ..] = fields[..]
            && pid != first
            && group == first.to_string()
        {
            others.push((pid, state.chars().next().unwrap_or_default()));
        }
    }
    Ok(others)
}

/// Throttling a node also throttles its children.
fn throttled(node: &mut NodeProcess) -> Outcome {
    let pid = node.pid()?;
    let (throttle, began) = (node.throttle()?, Instant::now());
    while !others(pid)?.iter().any(|(_, state)| *state == 'T') {
        ensure!(began.elapsed() < TIMEOUT, "no child is ever stopped");
    }
    while throttle.statistics().stops < 3 {
        ensure!(began.elapsed() < TIMEOUT, "it is stopped too seldom");
        thread::sleep(Duration::from_millis(1));
    }
    let got = throttle.end();
    ensure!(got.seen_stopped == got.stops, "{got:?}");
    let states = node.thread_states()?;
    ensure!(states.stopped == 0, "{states:?}");
    wait_until_written(pid)
}

/// The data size limit of a process, as /proc reports it.
fn limit(pid: u32) -> std::io::Result<String> {
    let limits = fs::read_to_string(format!("/proc/{pid}/limits"))?;
    let line = limits.lines().find(|line| line.starts_with("Max data size"));
    Ok(line.unwrap_or_default().to_owned())
}

/// The limits of the children are lowered and restored with the node's.
fn without_memory(node: &mut NodeProcess) -> Outcome {
    let pid = node.pid()?;
    // The oldest child is the one that starts processes.
    let child = others(pid)?
        .iter()
        .map(|(pid, _)| *pid)
        .min()
        .ok_or("it has no child")?;
    let before = limit(child)?;
    node.deny_memory()?;
    let memory = node.memory()?;
    ensure!(
        memory.processes > 1 && memory.denied == memory.processes,
        "{memory:?}"
    );
    ensure!(limit(child)? != before, "a child may have more memory");
    // It is a shell, whose programs must still start.
    ensure!(!limit(child)?.contains(" 4096 "), "a shell was denied memory");
    node.restore_memory()?;
    let memory = node.memory()?;
    ensure!(memory.denied == 0, "{memory:?}");
    ensure!(limit(child)? == before, "{}, and before {before}", limit(child)?);
    wait_until_written(pid)
}

/// A fault affects all processes of a node, and none of them survives into its next incarnation.
pub(crate) fn group() -> Outcome {
    let network = Network::new(1)?;
    let mut command = Command::new("sh");
    command.args(["-c", NODE]).arg(std::env::current_exe()?);
    let logs = LogFiles {
        stdout: WRITTEN.into(),
        stderr: Path::new("/run/group.stderr").into(),
    };
    let mut node = NodeProcess::new(Node(1), command, logs, network.namespace(Node(1)))?;

    wait_until_written(node.start()?)?;
    let (mut states, began) = (node.pause()?, Instant::now());
    // A process that waits for the disk is counted only once it has stopped.
    while states.threads < 3 || states.stopped < states.threads {
        ensure!(began.elapsed() < TIMEOUT, "{states:?}");
        states = node.thread_states()?;
    }
    ensure!(is_quiet(), "a child goes on while the node is paused");
    node.resume()?;
    wait_until_written(node.pid()?)?;
    throttled(&mut node)?;
    without_memory(&mut node)?;
    node.kill()?;
    ensure!(is_quiet(), "a child outlives a kill");

    let pid = node.start()?;
    wait_until_written(pid)?;
    node.terminate()?;
    wait_until_written(pid)?;
    ensure!(
        node.state()? == NodeState::Running { pid },
        "it has not ended as a whole"
    );
    ensure!(
        matches!(node.kill(), Err(ProcessError::NotRunning(_))) && node.state()? == NodeState::Down,
        "its first process had ended as it was asked to"
    );
    ensure!(is_quiet(), "a child outlives the node's end");

    let pid = node.start()?;
    wait_until_written(pid)?;
    kill(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL)?;
    while !matches!(node.state()?, NodeState::Died(_)) {}
    ensure!(is_quiet(), "a child outlives a node that died");
    wait_until_written(node.start()?)
}
