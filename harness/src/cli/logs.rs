//! `logs`: the merged event log of a stored run.

use std::io::{self, BufWriter, Write as _};
use std::path::PathBuf;

use clap::Args;
use regex_lite::Regex;
use splitbrain_reports::event_log::Entry;
use splitbrain_runner::logs::{self, source};

use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output;
use crate::report::cause;
use crate::report::redraw::read_results;
use crate::store::RunDirectory;
use crate::units::Span;
use splitbrain_runner::config::registry::Registry;
use splitbrain_runner::history::read_nemesis;

/// What `--around` shows before and after its time.
const BEFORE_NS: u64 = 5_000_000_000;
const AFTER_NS: u64 = 1_000_000_000;

/// The arguments of `logs`.
#[derive(Args, Debug)]
pub(super) struct LogsArgs {
    /// Directory of a run
    #[arg(default_value = "store/latest")]
    run: PathBuf,
    /// Show from 5 s before to 1 s after `violation` (the first anomaly) or a time. The range begins earlier if the summary names an earlier fault
    #[arg(long, value_name = "violation|TIME")]
    around: Option<String>,
    /// Begin at this time since the start of the run, such as 12.5s
    #[arg(long, value_name = "TIME", value_parser = time_ns)]
    from: Option<u64>,
    /// End at this time
    #[arg(long, value_name = "TIME", value_parser = time_ns)]
    to: Option<u64>,
    /// Omit the events of other nodes
    #[arg(long, value_name = "NODE,...", value_delimiter = ',')]
    node: Vec<String>,
    /// Show the operations and errors of this key instead of log lines
    #[arg(long)]
    key: Option<String>,
    /// Show only events whose text matches this regular expression
    #[arg(long, value_name = "REGEX", value_parser = Regex::new)]
    grep: Option<Regex>,
    /// Print one JSON object per event, with the time in nanoseconds
    #[arg(long)]
    json: bool,
}

/// A duration, or a number of seconds as the log prints it.
fn time_ns(text: &str) -> std::result::Result<u64, String> {
    let seconds = text
        .parse()
        .ok()
        .and_then(|seconds| std::time::Duration::try_from_secs_f64(seconds).ok());
    let time = seconds.or_else(|| Some(text.parse::<Span>().ok()?.0));
    let time = time.ok_or_else(|| {
        format!("`{text}` is not a time; give seconds since the start of the run, such as 12.5s")
    })?;
    Ok(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX))
}

pub(super) fn logs(args: &LogsArgs, registry: &Registry) -> Result<Exit> {
    let run = RunDirectory::open(&args.run)?;
    let (test, results) = (
        splitbrain_runner::read_plan(&run, registry)?,
        read_results(&run).ok(),
    );
    let nemesis = if run.nemesis().exists() {
        read_nemesis(&run.nemesis())?
    } else {
        Vec::new()
    };
    let nodes = test.all_nodes();
    if let Some(unknown) = args
        .node
        .iter()
        .find(|node| !nodes.contains(node) && !run.node(node).is_dir())
    {
        return Err(Failure::Usage(format!(
            "the run has no node `{unknown}`; choose among {}",
            nodes.join(", ")
        )));
    }
    let around = args.around.as_deref().map(|around| match around {
        "violation" => {
            let time = cause::stored(&run)
                .anomaly_ns
                .or_else(|| cause::first_anomaly_ns(results.as_ref()?, &nemesis));
            time.ok_or_else(|| {
                "the run has no anomaly at a known time; omit --around, or give it a time".to_owned()
            })
        }
        time => time_ns(time),
    });
    let around = around.transpose().map_err(Failure::Usage)?;
    let named = results
        .iter()
        .filter(|_| args.around.as_deref() == Some("violation"));
    let named = named.flat_map(|results| cause::named_faults(&cause::stored(&run), results));
    let starts = named
        .map(|fault| fault.felt_ns().start)
        .chain(around.map(|at| at.saturating_sub(BEFORE_NS)));
    let from = args.from.or(starts.min()).unwrap_or(0);
    let to = args
        .to
        .or(around.map(|at| at.saturating_add(AFTER_NS)))
        .unwrap_or(u64::MAX);
    if from > to {
        return Err(Failure::Usage(
            "the time range is empty; give a --from that is earlier than --to".to_owned(),
        ));
    }
    if !run.event_logs().exists() {
        output::note(
            "note: this run has no log lines with times; its nodes logged nothing, or it was compacted or recorded by an earlier release",
        );
    }

    let operations = args.key.iter().flat_map(|key| logs::of_key(&run, key));
    let timed = logs::timeline(&run, results.as_ref(), &nemesis, operations);
    let timed = timed
        .skip_while(|entry| entry.time < from)
        .take_while(|entry| entry.time <= to);
    let untimed = logs::untimed_lines(&run, if (from, to) == (0, u64::MAX) { &nodes } else { &[] });
    let all = timed
        .map(|entry| (entry, true))
        .chain(untimed.map(|entry| (entry, false)));
    let mut out = BufWriter::new(io::stdout().lock());
    let written = all
        .filter(|(entry, _)| args.selects(entry))
        .try_for_each(|(entry, has_time)| writeln!(out, "{}", args.line(&entry, has_time)));
    match written.and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(Failure::host(format!("the log cannot be written: {error}")))
        }
        _ => Ok(Exit::Pass),
    }
}

impl LogsArgs {
    fn selects(&self, entry: &Entry) -> bool {
        // With a key, the history has the operations of the counterexample too.
        let is_context = source::is_harness(&entry.source) && entry.source != source::OPERATION;
        (self.node.is_empty() || entry.node.as_ref().is_none_or(|node| self.node.contains(node)))
            && (self.key.is_none() || is_context || entry.key == self.key)
            && self
                .grep
                .as_ref()
                .is_none_or(|pattern| pattern.is_match(&entry.text))
    }

    fn line(&self, entry: &Entry, has_time: bool) -> String {
        output::printable(&match (self.json, has_time) {
            (true, true) => serde_json::to_string(entry).expect("events are plain data"),
            (true, false) => {
                serde_json::json!({"node": entry.node, "source": entry.source, "text": entry.text})
                    .to_string()
            }
            (false, _) => {
                let time = if has_time {
                    entry.seconds()
                } else {
                    "–".to_owned()
                };
                format!(
                    "{time:>9} {:<3} {:<7} {}",
                    entry.place(),
                    entry.source,
                    entry.text
                )
            }
        })
    }
}
