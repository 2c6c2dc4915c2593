//! Reading what the programs of a run write: their SDK output, their forbidden log lines, and their requests for quiet periods.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use splitbrain_drivers::secrets::{Length, truncated};
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::process::last_lines;
use splitbrain_reports::assertions::Violation;

use super::Context;
use super::ledger::Ledger;
use super::tail::Tail;
use crate::cluster::{exec, sdk};
use crate::logs::search::Found;
use crate::store::LOGS;

const DETAILS_CHARS_MAX: usize = 4_000;
const LOG_LINES: usize = 20;

/// A node, or the clients' side.
struct Place {
    node: Option<u16>,
    outputs: Vec<Tail>,
}

pub(super) struct Watcher<'a> {
    context: &'a Context,
    places: Vec<Place>,
    /// How many quiet periods were granted.
    pub(super) quiet_periods: u64,
}

impl Context {
    /// The standard output and the standard error of a node.
    fn output_of(&self, node: Option<u16>) -> Vec<PathBuf> {
        let dir = node.map(|node| {
            self.cluster
                .directory()
                .join("nodes")
                .join(Node(node).to_string())
        });
        dir.iter().flat_map(|dir| LOGS.map(|log| dir.join(log))).collect()
    }

    /// Records what the search of the logs has found since the last call.
    pub(super) fn take_forbidden_lines(&self, ledger: &mut Ledger) {
        for found in self.found.try_iter() {
            let (line, pattern) = match found {
                Found::Line(line, pattern) => (line, pattern),
                Found::Gap(reason) => {
                    ledger.doubt(reason);
                    continue;
                }
            };
            ledger.forbid(&pattern, &line.text, &|| {
                let mut nodes = self.cluster.all_nodes().into_iter();
                let node = nodes.find(|it| it.to_string() == line.place()).map(|it| it.0);
                Violation {
                    at_ns: line.time,
                    ..self.violation(node, &line.text, &self.output_of(node))
                }
            });
        }
    }

    /// A violation that is seen now.
    pub(super) fn violation(&self, node: Option<u16>, details: &str, logs: &[PathBuf]) -> Violation {
        let place = node.map_or_else(
            || "on the clients' side".to_owned(),
            |node| format!("on {}", self.cluster.label(Node(node))),
        );
        logs.iter().for_each(|log| exec::flush(log));
        let log = logs
            .iter()
            .flat_map(|log| last_lines(log, 0, LOG_LINES / logs.len().min(4)))
            .collect();
        Violation {
            at_ns: self.clock.now_ns(),
            place,
            details: truncated(details, Length::Chars(DETAILS_CHARS_MAX), ""),
            log,
            faults: Vec::new(),
        }
    }
}

impl<'a> Watcher<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        let place = |node| Place {
            node,
            outputs: Vec::new(),
        };
        let nodes = context.cluster.all_nodes().into_iter().map(|node| Some(node.0));
        Self {
            context,
            places: nodes.chain([None]).map(place).collect(),
            quiet_periods: 0,
        }
    }

    /// Reads what is new. `commands` are the node and the log of each running command. The SDK output files in `closed` are complete,
    /// and are removed; with `is_last`, all files are complete.
    pub(super) fn read(
        &mut self,
        ledger: &mut Ledger,
        commands: &[(Option<u16>, PathBuf)],
        closed: &[PathBuf],
        is_last: bool,
    ) {
        let context = self.context;
        context.take_forbidden_lines(ledger);
        for Place { node, outputs } in &mut self.places {
            let files = fs::read_dir(sdk::dir(&exec::state_of(*node)))
                .into_iter()
                .flatten()
                .flatten();
            for path in files.map(|entry| entry.path()) {
                if sdk::is_output(&path) && !outputs.iter().any(|tail| tail.path == path) {
                    outputs.push(Tail::new(path));
                } else if path.extension().is_some_and(|extension| extension == sdk::QUIET) {
                    self.quiet_periods += u64::from(grant_quiet(context, ledger, &path));
                }
            }
            let of_commands = commands
                .iter()
                .filter(|(at, _)| at == node)
                .map(|(_, log)| log.clone());
            let all_logs: Vec<PathBuf> = context.output_of(*node).into_iter().chain(of_commands).collect();
            for tail in outputs.iter_mut() {
                if tail.rewind_if_rewritten() {
                    ledger.doubt("a program overwrote SDK output, so assertions may be lost; let each command run one program with an SDK".to_owned());
                }
                tail.read(is_last || closed.contains(&tail.path), &mut |line| {
                    ledger.take_message(line, &|details| context.violation(*node, &details, &all_logs));
                });
            }
            outputs.retain(|tail| !closed.contains(&tail.path) || fs::remove_file(&tail.path).is_err());
        }
    }
}

/// Returns whether the quiet period has begun, which lets the program that requested it go on.
fn grant_quiet(context: &Context, ledger: &mut Ledger, request: &Path) -> bool {
    let Some(text) = fs::read_to_string(request)
        .ok()
        .filter(|text| text.ends_with('\n'))
    else {
        return false;
    };
    let duration = text
        .trim()
        .parse()
        .ok()
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    if duration.is_none() {
        ledger.doubt(format!(
            "ANTITHESIS_STOP_FAULTS was called with `{}` instead of a number of seconds",
            truncated(text.trim(), Length::Chars(40), "")
        ));
    }
    context.quiet.request(duration.unwrap_or_default()) && fs::remove_file(request).is_ok()
}
