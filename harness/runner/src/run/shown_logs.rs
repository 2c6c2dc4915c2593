//! Copies the logs of Maelstrom programs to the terminal while they grow.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use splitbrain_node::maelstrom::journal::{Record, Step};

use crate::cluster::maelstrom::journal;
use crate::config::options::ShownLogs;
use crate::config::plan::Plan;
use crate::output;
use crate::store::RunDirectory;

const INTERVAL: Duration = Duration::from_millis(50);

/// A file that is read as it grows.
struct Tail {
    path: PathBuf,
    /// The node whose standard error it is. Otherwise it is a journal.
    node: Option<String>,
    reader: Option<BufReader<File>>,
    line: Vec<u8>,
}

impl Tail {
    fn show_new_lines(&mut self, shown: ShownLogs) {
        self.reader = self
            .reader
            .take()
            .or_else(|| File::open(&self.path).ok().map(BufReader::new));
        while let Some(reader) = &mut self.reader
            && reader.read_until(b'\n', &mut self.line).is_ok()
            && let Some(line) = self.line.strip_suffix(b"\n")
        {
            let line = String::from_utf8_lossy(line);
            let text = match &self.node {
                Some(node) => Some(format!("{node}: {line}")),
                None => Record::parse(&line).and_then(|record| describe(&record, shown)),
            };
            text.inspect(|text| output::note(&output::printable(text)));
            self.line.clear();
        }
    }
}

fn describe(record: &Record<'_>, shown: ShownLogs) -> Option<String> {
    let step = match record.step {
        Step::Send => shown.sent.then_some("send"),
        Step::Receive => shown.received.then_some("recv"),
        Step::Drop => Some("drop"),
    }?;
    let seconds = record.time_ns as f64 / 1e9;
    Some(format!(
        "{seconds:.3} {step} {} -> {} {}",
        record.from, record.to, record.text
    ))
}

/// Shows the logs that `plan` asks for while `work` runs, and then the rest of them.
pub(super) fn show_during<T>(plan: &Plan, directory: &RunDirectory, work: impl FnOnce() -> T) -> T {
    let (shown, mut tails) = (plan.options.shown_logs, Vec::new());
    for node in plan.all_nodes() {
        let tail = |path, node| Tail {
            path,
            node,
            reader: None,
            line: Vec::new(),
        };
        tails.extend((shown.sent || shown.received).then(|| tail(journal(directory.path(), &node), None)));
        tails.extend(
            shown
                .stderr
                .then(|| tail(directory.node(&node).join("stderr.log"), Some(node))),
        );
    }
    if tails.is_empty() {
        return work();
    }
    thread::scope(|scope| {
        let (_running, stopped) = mpsc::channel::<()>();
        scope.spawn(move || {
            loop {
                let is_last = stopped.recv_timeout(INTERVAL) != Err(mpsc::RecvTimeoutError::Timeout);
                tails.iter_mut().for_each(|tail| tail.show_new_lines(shown));
                if is_last {
                    return;
                }
            }
        });
        work()
    })
}
