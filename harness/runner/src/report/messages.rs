//! Reads the message journals of a run of a Maelstrom program. Memory does not grow with their length.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::PathBuf;

use splitbrain_node::maelstrom::journal::{NO_SUCH_NODE, NOT_A_RESPONSE, Record, Step};
use splitbrain_reports::messages::{Diagram, Message, MessageCounts, MessageStats};
use splitbrain_reports::results::Counterexample;

use crate::cluster::maelstrom::journal;
use crate::config::plan::Plan;
use crate::output::plural;
use crate::store::RunDirectory;

/// The most messages in a diagram.
const DIAGRAM_MAX: usize = 3000;
/// The most invalid destinations that a note names.
const DESTINATIONS_MAX: usize = 5;
/// What happens after an operation begins, such as the spread of a broadcast, is more telling than what happened before.
const EARLIER_WEIGHT: u64 = 8;

/// The journals of all nodes.
pub(crate) struct Journals(Vec<PathBuf>);

/// What the journals contain.
#[derive(Default)]
pub(crate) struct Summary {
    pub(crate) stats: MessageStats,
    pub(crate) diagram: Diagram,
    invalid_destinations: BTreeSet<String>,
    /// How many messages to clients were not responses, and the type of the first.
    unsolicited: (u64, String),
}

impl Journals {
    pub(crate) fn of(plan: &Plan, folder: &RunDirectory) -> Self {
        Self(
            plan.all_nodes()
                .iter()
                .map(|node| journal(folder.path(), node))
                .collect(),
        )
    }

    fn read(&self, take: &mut dyn FnMut(Record<'_>)) -> io::Result<()> {
        let mut line = Vec::new();
        // A node may not have been started.
        for path in self.0.iter().filter(|path| path.exists()) {
            let mut reader = BufReader::new(File::open(path)?);
            while reader.read_until(b'\n', &mut line)? > 0 {
                // A kill may have cut a line short.
                let record = str::from_utf8(&line)
                    .ok()
                    .and_then(|line| Record::parse(line.strip_suffix('\n')?));
                record.into_iter().for_each(&mut *take);
                line.clear();
            }
        }
        Ok(())
    }

    /// Counts the messages of a run of `ops` operations, and selects those nearest to the counterexample, or else the first ones.
    pub(crate) fn summarize(&self, ops: u64, counterexample: Option<&Counterexample>) -> io::Result<Summary> {
        let shown = counterexample.iter().flat_map(|found| &found.ops);
        let mut moments: Vec<u64> = shown
            .flat_map(|op| [Some(op.start_ns), op.end_ns])
            .flatten()
            .collect();
        moments.sort_unstable();
        let (mut summary, mut nearest, mut latency_ns) = (Summary::default(), BTreeMap::new(), 0);
        self.read(&mut |record| {
            summary.count(&record);
            if record.step == Step::Receive && !record.involves_client {
                latency_ns += record.time_ns.saturating_sub(record.sent_ns);
            }
            let key = (distance(&moments, record.time_ns), summary.stats.all.sent);
            let is_nearer =
                nearest.len() < DIAGRAM_MAX || nearest.last_key_value().is_some_and(|(last, _)| key < *last);
            if record.step == Step::Send && is_nearer {
                nearest.insert(key, message(&record));
                if nearest.len() > DIAGRAM_MAX {
                    nearest.pop_last();
                }
            }
        })?;
        let stats = &mut summary.stats;
        stats.latency_ms_mean =
            (stats.servers.received > 0).then(|| latency_ns as f64 / 1e6 / stats.servers.received as f64);
        for counts in [&mut stats.all, &mut stats.clients, &mut stats.servers] {
            counts.per_op = counts.sent as f64 / ops.max(1) as f64;
        }
        summary.diagram.messages = self.with_outcomes(nearest.into_values().collect())?;
        Ok(summary)
    }

    /// Adds when each message was received, or why it was dropped.
    fn with_outcomes(&self, mut messages: Vec<Message>) -> io::Result<Vec<Message>> {
        messages.sort_by_key(|message| message.sent_ns);
        let mut first_at: HashMap<u64, usize> = HashMap::new();
        for (at, message) in messages.iter().enumerate() {
            first_at.entry(message.sent_ns).or_insert(at);
        }
        self.read(&mut |record| {
            let Some(first) = first_at.get(&record.sent_ns) else {
                return;
            };
            let mut candidates = messages[*first..]
                .iter_mut()
                .take_while(|message| message.sent_ns == record.sent_ns);
            match (
                candidates.find(|it| it.from == record.from && it.to == record.to),
                record.step,
            ) {
                (Some(message), Step::Receive) => message.received_ns = Some(record.time_ns),
                (Some(message), Step::Drop) => message.dropped = Some(record.text.to_owned()),
                _ => {}
            }
        })?;
        Ok(messages)
    }
}

/// How far `time_ns` is from the nearest of the sorted `moments`, or else from the start.
fn distance(moments: &[u64], time_ns: u64) -> u64 {
    let (before, after) = moments.split_at(moments.partition_point(|moment| *moment <= time_ns));
    let since = before.last().map(|moment| time_ns - moment);
    let until = after
        .first()
        .map(|moment| (moment - time_ns).saturating_mul(EARLIER_WEIGHT));
    since.into_iter().chain(until).min().unwrap_or(time_ns)
}

fn message(record: &Record<'_>) -> Message {
    Message {
        from: record.from.to_owned(),
        to: record.to.to_owned(),
        kind: record.kind.to_owned(),
        body: record.text.to_owned(),
        sent_ns: record.sent_ns,
        received_ns: None,
        dropped: None,
    }
}

impl Summary {
    fn count(&mut self, record: &Record<'_>) {
        let MessageStats {
            all,
            clients,
            servers,
            dropped,
            ..
        } = &mut self.stats;
        let counts: [&mut MessageCounts; 2] = [all, if record.involves_client { clients } else { servers }];
        match record.step {
            Step::Send => counts.into_iter().for_each(|counts| counts.sent += 1),
            Step::Receive => counts.into_iter().for_each(|counts| counts.received += 1),
            Step::Drop => *dropped += 1,
        }
        match (record.step, record.text) {
            (Step::Drop, NO_SUCH_NODE) => {
                self.invalid_destinations.insert(record.to.to_owned());
                if self.invalid_destinations.len() > DESTINATIONS_MAX {
                    self.invalid_destinations.pop_last();
                }
            }
            (Step::Drop, NOT_A_RESPONSE) => {
                self.unsolicited.0 += 1;
                if self.unsolicited.0 == 1 {
                    record.kind.clone_into(&mut self.unsolicited.1);
                }
            }
            _ => {}
        }
    }

    /// Why the run says nothing about the program, if that expects Maelstrom's node names and got others.
    pub(crate) fn misnamed(&self) -> Option<String> {
        self.invalid_destinations.contains("n0").then(|| {
            "the program sent messages to n0, but the nodes are named from n1; add `maelstrom.first-node = 0` to the system file, \
             or use `splitbrain maelstrom test --node-count N`"
                .to_owned()
        })
    }

    /// Notes about messages that could not be delivered.
    pub(crate) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        let invalid: Vec<String> = self
            .invalid_destinations
            .iter()
            .map(|name| format!("`{name}`"))
            .collect();
        if !invalid.is_empty() && self.misnamed().is_none() {
            notes.push(format!(
                "messages to {} were dropped, because there is no such node or service; use the names in `node_ids` of `init`",
                invalid.join(", ")
            ));
        }
        if let (count @ 1.., kind) = &self.unsolicited {
            notes.push(format!(
                "clients ignored {} (the first of type `{kind}`); a response must have the `msg_id` of its request as `in_reply_to`",
                plural(*count, "message")
            ));
        }
        notes
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;

    #[test]
    fn a_long_journal_is_counted_whole_and_the_diagram_keeps_the_counterexample() {
        let (file, mut text) = (tempfile::NamedTempFile::new().unwrap(), String::new());
        for ns in (0..20_000).map(|ms| ms * 1_000_000_u64) {
            let (step, why) = if ns == 15_000_000_000 {
                ("drop", "partition")
            } else {
                ("receive", "")
            };
            writeln!(text, "{ns}\tsend\tn0\tn1\t{ns}\tserver\tping\t{{}}").unwrap();
            writeln!(
                text,
                "{}\t{step}\tn0\tn1\t{ns}\tserver\tping\t{why}",
                ns + 2_000_000
            )
            .unwrap();
        }
        std::fs::write(
            file.path(),
            text + "1\tsend\tn0\tc1\t1\tclient\tok\t{}\n2\tsend\tn0",
        )
        .unwrap();
        let found = r#"{"read_mode":"read","model":"eventual","key":0,"reason":"","ops":[
            {"index":0,"process":0,"text":"","outcome":"ok","start_ns":15000000000,"end_ns":null,"culprit":true}]}"#;
        let found = serde_json::from_str(found).unwrap();
        let summary = Journals(vec![file.path().to_owned()])
            .summarize(100, Some(&found))
            .unwrap();
        assert_eq!(
            summary.stats.to_string(),
            "messages per op: 200.01 (clients 0.01, servers 200.00); 20001 sent, 1 dropped; mean latency between servers 2.0 ms"
        );
        let messages = summary.diagram.messages;
        assert_eq!(messages.len(), DIAGRAM_MAX);
        let undelivered: Vec<_> = messages
            .iter()
            .filter(|message| message.received_ns.is_none())
            .collect();
        assert_eq!(undelivered.len(), 1);
        assert_eq!(
            (undelivered[0].sent_ns, undelivered[0].dropped.as_deref()),
            (15_000_000_000, Some("partition"))
        );
    }
}
