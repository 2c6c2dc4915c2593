//! Reads the event log of a stored run, in time order and in bounded memory.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read as _};
use std::iter;
use std::path::Path;

use splitbrain_reports::event_log::Entry;
use splitbrain_reports::migrate;
use splitbrain_reports::results::{CounterexampleOp, FaultRecord, NemesisEvent, RunResults};

use super::follower::clean;
use super::source;
use crate::store::RunDirectory;

/// No stored line is longer, even if every character is escaped.
const LINE_BYTES_MAX: u64 = 32 << 10;
const GAP: &str = "[splitbrain dropped lines here: the log exceeded SPLITBRAIN_MAX_LOG_MIB]";

type Stream<'a> = Box<dyn Iterator<Item = Entry> + 'a>;

/// The log lines of a run and the events of the harness, merged with `more`, which must be in time order. A run that was never
/// checked has no `results`.
pub fn timeline<'a, More: Iterator<Item = Entry> + 'a>(
    run: &RunDirectory,
    results: Option<&RunResults>,
    nemesis: &[NemesisEvent],
    more: More,
) -> impl Iterator<Item = Entry> + use<'a, More> {
    let mut streams: Vec<Stream<'a>> =
        vec![Box::new(of_harness(results, nemesis).into_iter()), Box::new(more)];
    streams.extend(copies(&run.event_logs(), None));
    let mut next: Vec<Option<Entry>> = streams.iter_mut().map(Iterator::next).collect();
    let rank = |index: usize, entry: &Option<Entry>| entry.as_ref().map(|entry| Reverse((entry.time, index)));
    let mut order: BinaryHeap<_> = next
        .iter()
        .enumerate()
        .filter_map(|(index, entry)| rank(index, entry))
        .collect();
    iter::from_fn(move || {
        let Reverse((_, index)) = order.pop()?;
        let entry = std::mem::replace(&mut next[index], streams[index].next());
        order.extend(rank(index, &next[index]));
        entry
    })
}

/// The output of these nodes, if the run is too old to have recorded its times. The times of the entries are 0.
pub fn untimed_lines(run: &RunDirectory, nodes: &[String]) -> impl Iterator<Item = Entry> {
    let logs = if run.event_logs().exists() {
        Vec::new()
    } else {
        run.node_logs(nodes)
    };
    logs.into_iter().flat_map(|log| {
        let path = run.path().join(log);
        let (node, source) = (path.parent().map(stem), stem(&path));
        let entry = move |line: Vec<u8>| Entry::new(0, node.as_deref(), &source, clean(&line));
        File::open(path)
            .into_iter()
            .flat_map(|file| lines(BufReader::new(file)))
            .map(entry)
    })
}

fn stem(path: &Path) -> String {
    path.file_stem()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

/// The start of each line, up to the first error.
fn lines(mut input: impl BufRead) -> impl Iterator<Item = Vec<u8>> {
    iter::from_fn(move || {
        let mut line = Vec::new();
        (&mut input)
            .take(LINE_BYTES_MAX)
            .read_until(b'\n', &mut line)
            .ok()?;
        if *line.last()? != b'\n' {
            input.skip_until(b'\n').ok()?;
        }
        Some(line)
    })
}

/// A stream for each copy in a directory, and in the directories of the nodes.
fn copies(dir: &Path, node: Option<&str>) -> Vec<Stream<'static>> {
    let mut entries: Vec<_> = fs::read_dir(dir).into_iter().flatten().flatten().collect();
    entries.sort_by_key(fs::DirEntry::file_name);
    let mut streams = Vec::new();
    for (kind, path) in entries
        .iter()
        .filter_map(|entry| Some((entry.file_type().ok()?, entry.path())))
    {
        if kind.is_dir() && node.is_none() {
            streams.extend(copies(&path, Some(&stem(&path))));
        } else if kind.is_file()
            && let Ok(file) = File::open(&path)
        {
            streams.push(copy(BufReader::new(file), node.map(str::to_owned), stem(&path)));
        }
    }
    streams
}

fn copy(input: impl BufRead + 'static, node: Option<String>, source: String) -> Stream<'static> {
    let (mut last_ns, mut is_in_gap) = (0, false);
    Box::new(lines(input).filter_map(move |line| {
        let parsed = serde_json::from_slice::<Entry>(&line).ok();
        if std::mem::replace(&mut is_in_gap, parsed.is_none()) && is_in_gap {
            return None;
        }
        let mut entry = parsed.unwrap_or_else(|| Entry::new(last_ns, None, "", GAP.to_owned()));
        (last_ns, entry.node, entry.source) = (entry.time, node.clone(), source.clone());
        Some(entry)
    }))
}

/// An operation of a counterexample, at its completion.
pub(crate) fn of_op(op: &CounterexampleOp, node: Option<&str>) -> Entry {
    let (source, mark) = if op.culprit {
        (source::VIOLATION, "✗ ")
    } else {
        (source::OPERATION, "")
    };
    let outcome = if op.outcome == "ok" {
        String::new()
    } else {
        format!(" ({})", op.outcome)
    };
    let text = format!("{mark}process {}: {}{outcome}", op.shown_process(), op.shown());
    Entry::new(op.end_ns.unwrap_or(op.start_ns), node, source, text)
}

/// A role as a phrase. A system without terms reports 0.
pub(crate) fn role_in_term(role: &str, era: &str, term: u64) -> String {
    match (role, term) {
        ("unknown", _) => "is running; its role is unknown".to_owned(),
        ("down" | "paused" | "blocked", _) => format!("is {role}"),
        (_, 0) => format!("reports the role {role}"),
        _ => format!("reports the role {role} in {era} {term}"),
    }
}

pub(crate) fn of_harness(results: Option<&RunResults>, nemesis: &[NemesisEvent]) -> Vec<Entry> {
    let era = results.map_or("term", |results| &results.era);
    let (mut entries, mut started) = (Vec::new(), std::collections::BTreeMap::new());
    let fault = |time: u64, text: String| Entry::new(time, None, source::FAULT, text);
    let record = |id: u32| results.and_then(|results| results.faults.iter().find(|it| it.id == id));
    for event in nemesis {
        match event {
            NemesisEvent::Start {
                time,
                fault: id,
                kind,
                variant,
                nodes,
            } => {
                let name = format!("fault {id} ({kind} {variant})");
                let nodes = results.map_or_else(|| nodes.join(", "), |it| it.node_names(nodes));
                let record = record(*id);
                let start_ns = record.map_or(*time, |it| it.felt_ns().start);
                entries.push(fault(start_ns, format!("{name} began: {nodes}")));
                let is_gradual = record.is_some_and(|it| it.injection().is_some());
                entries.extend(is_gradual.then(|| fault(*time, format!("{name} is in full effect"))));
                started.insert(id, (*time, name));
            }
            NemesisEvent::Stop {
                time,
                fault: id,
                evidence,
                ..
            } => {
                let Some((start_ns, name)) = started.get(id) else {
                    continue;
                };
                let record = record(*id).cloned().unwrap_or_else(|| {
                    migrate::fault(FaultRecord {
                        evidence: evidence.clone(),
                        ..FaultRecord::default()
                    })
                });
                let losses = || record.data_losses.iter().map(|(_, text)| text);
                entries.extend(losses().map(|text| fault(*start_ns, text.clone())));
                entries.extend(record.stalls.iter().map(of_stall));
                let mut others = evidence.clone();
                others.retain(|sentence| !losses().any(|text| sentence.ends_with(text)));
                entries.push(fault(*time, format!("{name} ended: {}", others.join("; "))));
            }
            NemesisEvent::Node {
                time,
                node,
                role,
                term,
            } => {
                entries.push(Entry::new(
                    *time,
                    Some(node),
                    source::ROLE,
                    role_in_term(role, era, *term),
                ));
            }
            NemesisEvent::Seen { .. } | NemesisEvent::Clock { .. } => {}
        }
    }
    for found in results.iter().flat_map(|results| &results.counterexample) {
        let node = |index| {
            found
                .answered
                .iter()
                .find(|it| it.op == index)
                .map(|it| it.node.as_str())
        };
        entries.extend(found.ops.iter().map(|op| of_op(op, node(op.index))));
    }
    for assertion in results.iter().flat_map(|results| &results.assertions) {
        entries.extend(assertion.violation.iter().map(|it| {
            let text = format!("✗ {} failed, {}: {}", assertion.title(), it.place, it.details);
            Entry::new(it.at_ns, None, source::ASSERTION, text)
        }));
    }
    entries
        .iter_mut()
        .for_each(|entry| entry.text = clean(entry.text.as_bytes()));
    entries.sort_by_key(|entry| entry.time);
    entries
}

pub(crate) fn of_stall(stall: &splitbrain_reports::stall::Stall) -> Entry {
    Entry::new(
        stall.start_ns,
        Some(&stall.node),
        source::FAULT,
        stall.to_string(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_in_a_copy_is_one_event() {
        let text = format!(
            "{{\"time\":5,\"text\":\"a\"}}\n{{\"ti{}\nxt\n{{\"time\":9,\"text\":\"b\"}}",
            "\0".repeat(100_000)
        );
        let entries = copy(
            std::io::Cursor::new(text),
            Some("n1".to_owned()),
            "stderr".to_owned(),
        );
        let entries: Vec<_> = entries
            .map(|entry| format!("{} {} {}", entry.time, entry.place(), entry.text))
            .collect();
        assert_eq!(entries, ["5 n1 a", &format!("5 n1 {GAP}"), "9 n1 b"]);
    }
}
