//! Running test commands, and deciding what their exit statuses mean.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;

use nix::libc::SIGKILL;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::last_lines;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::assertions::Violation;
use splitbrain_reports::results::FaultRecord;

use super::Context;
use super::ledger::{COMMAND, Ledger};
use super::selection::TestCommand;
use super::watch::Watcher;
use crate::cluster::exec::{End, Execution};
use crate::logs::search::COMMAND_HEADING;
use crate::store::COMMANDS_LOG;

/// How much of each command's output the log gets, and its own size limit.
const LINES_MAX: usize = 200;
const LOG_BYTES_MAX: usize = 16 << 20;

pub(super) struct Running {
    pub(super) command: TestCommand,
    execution: Execution,
    start_ns: u64,
    /// Whether the exit status is ignored: the command was cancelled.
    is_cancelled: bool,
    /// Whether a failure is no violation, because the command will be tried again.
    may_fail: bool,
}

/// A failure on a node that a fault may have hit. The nemesis records a fault only after it has taken effect.
struct Suspect {
    name: String,
    node: Node,
    start_ns: u64,
    status: ExitStatus,
    violation: Violation,
}

/// The commands of a suite, and everything that it observes.
pub(super) struct Executor<'a> {
    context: &'a Context,
    pub(super) ledger: Ledger,
    pub(super) watcher: Watcher<'a>,
    pub(super) running: Vec<Running>,
    suspects: Vec<Suspect>,
    /// How many commands were stopped or disturbed by a fault at their node.
    pub(super) interrupted: u64,
    log: Option<(File, usize)>,
}

impl<'a> Executor<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        let watcher = Watcher::new(context);
        Self {
            context,
            ledger: Ledger::default(),
            watcher,
            running: Vec::new(),
            suspects: Vec::new(),
            interrupted: 0,
            log: None,
        }
    }

    /// Starts a command. Returns `false` if its node is down.
    pub(super) fn start(&mut self, command: &TestCommand, may_fail: bool) -> io::Result<bool> {
        let start_ns = self.context.clock.now_ns();
        let execution = Execution::start(
            &self.context.cluster,
            &command.task,
            self.context.cluster.directory(),
            None,
        )?;
        let running = execution.map(|execution| Running {
            command: command.clone(),
            execution,
            start_ns,
            is_cancelled: false,
            may_fail,
        });
        Ok(running.map(|running| self.running.push(running)).is_some())
    }

    pub(super) fn cancel(&mut self, is_meant: fn(&TestCommand) -> bool) -> io::Result<()> {
        for running in self
            .running
            .iter_mut()
            .filter(|running| is_meant(&running.command))
        {
            running.is_cancelled = true;
            running.execution.cancel()?;
        }
        Ok(())
    }

    /// Reads all new output, and takes the commands that have ended into account.
    pub(super) fn poll(&mut self, is_last: bool) -> io::Result<()> {
        let logs: Vec<_> = self
            .running
            .iter()
            .map(|it| (it.command.task.node, it.execution.log()))
            .collect();
        let mut ended = Vec::new();
        for mut running in std::mem::take(&mut self.running) {
            match running.execution.poll(&self.context.cluster)? {
                Some(end) => ended.push((running, end)),
                None => self.running.push(running),
            }
        }
        let closed: Vec<_> = ended
            .iter()
            .map(|(it, _)| it.execution.sdk_output(&it.command.task))
            .collect();
        self.watcher.read(&mut self.ledger, &logs, &closed, is_last);
        if is_last {
            // They have been cancelled, and their output may explain a violation.
            ended.extend(self.running.drain(..).map(|running| (running, End::Lost)));
        }
        ended
            .into_iter()
            .try_for_each(|(running, end)| self.take_end(&running, end))
    }

    fn take_end(&mut self, running: &Running, end: End) -> io::Result<()> {
        let task = &running.command.task;
        let how = match end {
            End::Unstarted(problem) => {
                return Err(io::Error::other(format!("test command {}: {problem}", task.name)));
            }
            _ if running.is_cancelled => "was cancelled".to_owned(),
            End::Lost => {
                self.interrupted += 1;
                "was stopped with its node".to_owned()
            }
            End::Exited(status) => {
                let how = status.code().map_or_else(
                    || format!("was killed ({status})"),
                    |code| format!("exited with status {code}"),
                );
                if status.success() {
                    self.ledger.pass(COMMAND, &task.name);
                } else if !running.may_fail {
                    let violation =
                        self.context
                            .violation(task.node, &format!("it {how}"), &[running.execution.log()]);
                    match task
                        .node
                        .map(Node)
                        .filter(|node| self.context.cluster.has_faults(*node))
                    {
                        Some(node) => self.suspects.push(Suspect {
                            name: task.name.clone(),
                            node,
                            start_ns: running.start_ns,
                            status,
                            violation,
                        }),
                        None => self.fail(&task.name, status, &violation),
                    }
                }
                how
            }
        };
        self.write_log(running, &how)
    }

    fn fail(&mut self, name: &str, status: ExitStatus, violation: &Violation) {
        match status.signal() {
            Some(SIGKILL) => self.ledger.doubt(format!(
                "`{name}` was killed by SIGKILL, so the host may be short of memory"
            )),
            _ => self.ledger.fail(COMMAND, name, &|| violation.clone()),
        }
    }

    /// Decides about the failures on nodes with faults. Must be called when no fault is being injected.
    pub(super) fn resolve_suspects(&mut self) {
        let faults = self.context.journal.faults();
        for Suspect {
            name,
            node,
            start_ns,
            status,
            violation,
        } in std::mem::take(&mut self.suspects)
        {
            match faults
                .iter()
                .any(|fault| disturbs(fault, node, start_ns, violation.at_ns))
            {
                true => self.interrupted += 1,
                false => self.fail(&name, status, &violation),
            }
        }
    }

    fn write_log(&mut self, running: &Running, how: &str) -> io::Result<()> {
        let (file, length) = match &mut self.log {
            Some(log) => log,
            none => none.insert((
                File::create(self.context.cluster.directory().join(COMMANDS_LOG))?,
                0,
            )),
        };
        if *length >= LOG_BYTES_MAX {
            return Ok(());
        }
        let [start, end] = [running.start_ns, self.context.clock.now_ns()].map(|ns| ns as f64 / 1e9);
        let node = running
            .command
            .task
            .node
            .map_or_else(String::new, |node| format!(" on {}", Node(node)));
        let mut text = format!(
            "{COMMAND_HEADING}{start:.3} s to {end:.3} s: {}{node} {how}\n",
            running.command.task.name
        );
        text.extend(
            last_lines(&running.execution.log(), 0, LINES_MAX)
                .into_iter()
                .map(|line| line + "\n"),
        );
        *length += text.len();
        if *length >= LOG_BYTES_MAX {
            text += &format!("{COMMAND_HEADING}the log has reached its size limit\n");
        }
        file.write_all(text.as_bytes())
    }
}

/// Whether a fault acted on the processes or the disk of a node within this time. A command must tolerate network faults.
fn disturbs(fault: &FaultRecord, node: Node, start_ns: u64, end_ns: u64) -> bool {
    let is_network = FaultKind::ALL
        .into_iter()
        .any(|kind| kind.name() == fault.kind && kind.strikes_the_network());
    !is_network
        && fault.nodes.contains(&node.to_string())
        && fault.felt_ns().start <= end_ns
        && start_ns <= fault.felt_ns().end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_overlapping_fault_of_the_node_itself_excuses_a_failure() {
        let fault = |kind: &str| FaultRecord {
            id: 0,
            kind: kind.to_owned(),
            nodes: vec!["n2".to_owned()],
            start_asked_ns: Some(10),
            start_ns: 15,
            stop_asked_ns: Some(20),
            stop_ns: Some(25),
            proven: true,
            ..FaultRecord::default()
        };
        assert!(disturbs(&fault("kill"), Node(2), 0, 12) && disturbs(&fault("disk-full"), Node(2), 22, 30));
        assert!(!disturbs(&fault("kill"), Node(2), 0, 9) && !disturbs(&fault("kill"), Node(2), 26, 30));
        assert!(!disturbs(&fault("kill"), Node(1), 0, 30) && !disturbs(&fault("partition"), Node(2), 0, 30));
    }
}
