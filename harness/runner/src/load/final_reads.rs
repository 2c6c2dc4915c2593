//! The final reads, after the last write. They reveal lost writes that no client had read, and nodes that hold different data.
//!
//! While time remains, every key is read at every node, the written ones first, and each client invokes the last operations of its
//! workload. Then every written key is read once more, however long that takes. That also shows data that was lost meanwhile.
//!
//! A standby is asked too, until another node has served the reads, because it may have taken over.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use splitbrain_checker::history::{Action, CompletionDetails, Key, Outcome};
use splitbrain_service::wire::ErrorCode;
use tokio::task::JoinSet;
use tokio::time::{self, Instant};

use super::Client;
use super::final_keys::FinalKeys;
use super::large_reads::LargeReads;
use crate::cluster::replicas::LastRead;
use crate::workload::Request;
use crate::workload::ops::{Mark, Op};

/// How long a client pauses before it repeats an operation that failed.
pub(super) const PAUSE: Duration = Duration::from_millis(50);

/// How the last operations of a client ended, from worst to best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ending {
    Stalled,
    /// Its node refused them, as its role allows.
    Standby,
    /// They still succeeded when the time was up.
    Unfinished,
    Complete,
}

/// One attempt to read a key at a node.
pub(super) struct Attempt {
    pub(super) node: usize,
    pub(super) read_mode: usize,
    pub(super) key: Key,
    pub(super) outcome: Outcome,
    pub(super) answer: CompletionDetails,
}

/// The result of the final reads.
pub(crate) struct FinalReads {
    /// The registers that were read.
    pub(crate) registers: Vec<LastRead>,
    /// A sentence for each thing that could not be read.
    pub(crate) problems: Vec<String>,
    /// From when the reads of registers show their final state, if that was awaited.
    pub(crate) final_state_ns: Option<u64>,
}

/// When the final reads end.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    /// A client gives up after this long without a successful operation.
    pub(crate) stall: Duration,
    /// The duration of the load. Reading a log or draining a queue may take as long.
    pub(crate) load: Duration,
    /// How many reads of each mode must succeed after the faults.
    pub(crate) reads_min: u64,
    /// How long registers may take to converge; `None` if that is not awaited.
    pub(crate) convergence: Option<Duration>,
}

/// Runs the final reads.
///
/// # Errors
/// If the history can no longer be written.
pub(crate) async fn run(
    clients: &mut Vec<Client>,
    keys: FinalKeys,
    nodes: &[String],
    limits: Limits,
) -> io::Result<FinalReads> {
    let deadline = Instant::now() + limits.stall.max(limits.load);
    let load = clients.first().map(|client| Arc::clone(&client.load));
    let elements = load.as_ref().and_then(|load| load.generator().large_read());
    let large = elements.map(|elements| Arc::new(LargeReads::new(elements, limits)));
    let (keys, is_served) = (Arc::new(keys), Arc::new(AtomicBool::new(false)));
    let mut tasks = JoinSet::new();
    for mut client in clients.drain(..) {
        let (large, keys, is_served) = (large.clone(), Arc::clone(&keys), Arc::clone(&is_served));
        tasks.spawn(async move {
            let ended = match large {
                Some(large) => (Vec::new(), Some(large.run(&mut client, &is_served).await?)),
                None => finish(&mut client, &keys, &is_served, (limits.stall, deadline)).await?,
            };
            io::Result::Ok((client, ended))
        });
    }
    let (mut attempts, mut endings) = (Vec::new(), BTreeMap::<usize, Ending>::new());
    while let Some(ended) = tasks.join_next().await {
        let (client, (of_client, last_ops)) = ended.map_err(io::Error::other)??;
        clients.push(client);
        attempts.extend(of_client);
        if let Some((node, ending)) = last_ops {
            let best = endings.entry(node).or_insert(ending);
            *best = ending.max(*best);
        }
    }
    let read = |attempt: &Attempt| {
        Some(LastRead {
            node: nodes[attempt.node].clone(),
            key: attempt.key,
            value: attempt.answer.observed?,
            version: attempt.answer.version?.0,
        })
    };
    let mut reads: Vec<LastRead> = attempts.iter().filter_map(read).collect();
    // In the order of the nodes, whichever responded first.
    reads.sort_by(|a, b| (a.key, &a.node).cmp(&(b.key, &b.node)));
    let mut problems = if keys.is_empty() {
        Vec::new()
    } else {
        missing(&attempts, nodes)
    };
    problems.extend(keys.unread().filter(|_| problems.is_empty()));
    for (node, ending) in endings {
        let cause = match ending {
            Ending::Complete => continue,
            Ending::Standby if is_served.load(Ordering::Relaxed) => continue,
            Ending::Stalled | Ending::Standby => "",
            Ending::Unfinished => {
                ": it was still serving them when their time was up, so lower --rate or --concurrency"
            }
        };
        problems.push(format!("{} did not complete the final reads{cause}", nodes[node]));
    }
    let mut converged = None;
    if let Some(load) = load.filter(|_| problems.is_empty()) {
        load.generator().finish();
        if let Some((convergence, limit)) = load.convergence.get().zip(limits.convergence) {
            converged = convergence.wait(clients, &attempts, limit).await?;
        }
    }
    let final_state_ns = converged.as_ref().map(|it| it.from_ns);
    problems.extend(converged.and_then(|it| it.problem));
    Ok(FinalReads {
        registers: reads,
        problems,
        final_state_ns,
    })
}

/// Reads the client's share of the keys, and then invokes the workload's last operations. What fails is repeated until the deadline.
/// Returns the reads of keys and, if the workload has last operations, the client's node and how they ended.
/// `is_served` is set once any client has completed them.
async fn finish(
    client: &mut Client,
    keys: &FinalKeys,
    is_served: &AtomicBool,
    (limit, deadline): (Duration, Instant),
) -> io::Result<(Vec<Attempt>, Option<(usize, Ending)>)> {
    let (mut attempts, mut failed) = (Vec::new(), None);
    let (mut previous, mut has_last_ops) = (None, false);
    let (mut progressed, mut ending) = (Instant::now(), Ending::Stalled);
    let read_mode = client.placement.read_mode;
    while Instant::now() < progressed + limit {
        let (node, has_time) = (client.node(), Instant::now() < deadline);
        let at_node = has_time.then(|| failed.or_else(|| keys.next_at(node))).flatten();
        let required = at_node.is_none().then(|| keys.next_required(read_mode)).flatten();
        let key = at_node.or(required);
        if key.is_none() && !has_time {
            break;
        }
        let op = match key {
            Some(key) => Some(Op::register(Request {
                key,
                action: Action::Read,
            })),
            None => client.load.generator().last(client.thread, previous.as_ref()),
        };
        // A workload without final reads, such as unique IDs, must still show that the node has not stopped responding.
        let needs_probe = op.is_none() && keys.is_empty() && !has_last_ops && client.is_unanswered;
        if needs_probe {
            let op = client
                .load
                .generator()
                .next(client.thread, client.placement.reader);
            client.invoke(&op, None).await?;
            time::sleep(PAUSE).await;
            continue;
        }
        let Some(op) = op else {
            is_served.fetch_or(has_last_ops, Ordering::Relaxed);
            return Ok((attempts, has_last_ops.then_some((node, Ending::Complete))));
        };
        let is_probe = client.must_probe(&op);
        let op = if is_probe { op.unmarked() } else { op };
        let response = client.invoke(&op, None).await?.response;
        let (outcome, answer) = (response.outcome, response.answer);
        match key {
            Some(key) => attempts.push(Attempt {
                node,
                read_mode,
                key,
                outcome,
                answer,
            }),
            None => has_last_ops = true,
        }
        failed = at_node.filter(|_| outcome != Outcome::Ok);
        if let (Some(key), Outcome::Ok) = (required, outcome) {
            keys.was_read(key);
        }
        ending = Ending::Stalled;
        if outcome == Outcome::Ok {
            (progressed, ending) = (Instant::now(), Ending::Unfinished);
        }
        match outcome {
            Outcome::Ok if key.is_none() && !is_probe => {
                let value = response.value.ok();
                // The client is waiting for something that may never arrive, so more time would not help.
                if value.is_some() && value == previous {
                    ending = Ending::Stalled;
                    time::sleep(PAUSE).await;
                }
                previous = value;
            }
            Outcome::Ok => {}
            _ if client.is_at_standby(&op) => {
                ending = Ending::Standby;
                if key.map_or_else(|| is_served.load(Ordering::Relaxed), |_| keys.unread().is_none()) {
                    break;
                }
                time::sleep(PAUSE).await;
            }
            Outcome::Fail | Outcome::Info => time::sleep(PAUSE).await,
        }
    }
    let is_incomplete = has_last_ops || keys.is_empty();
    Ok((attempts, is_incomplete.then(|| (client.node(), ending))))
}

impl Client {
    /// Whether a final read must first succeed without its mark. A marked one that fails leaves the state of a replica unknown.
    pub(super) fn must_probe(&self, op: &Op) -> bool {
        op.mark == Some(Mark::Final) && self.is_at_standby(op)
    }
}

/// Whether a request with this error got no response: it timed out, or could not be sent.
pub(super) fn is_unanswered(error: Option<ErrorCode>) -> bool {
    [Some(ErrorCode::TIMEOUT), Some(ErrorCode::NODE_NOT_FOUND)].contains(&error)
}

/// What the final reads failed to read. A node may reject them, as followers of many systems do, but it must respond.
fn missing(attempts: &[Attempt], nodes: &[String]) -> Vec<String> {
    if !attempts.iter().any(|attempt| attempt.outcome == Outcome::Ok) {
        return vec!["no final read succeeded".to_owned()];
    }
    let mut responds: BTreeMap<usize, bool> = BTreeMap::new();
    for attempt in attempts {
        *responds.entry(attempt.node).or_default() |= !is_unanswered(attempt.answer.error.map(ErrorCode));
    }
    let silent = responds.into_iter().filter(|(_, responds)| !responds);
    silent
        .map(|(node, _)| format!("{} responded to no final read", nodes[node]))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is missing after attempts at `(node, key)` that ended with these errors.
    fn missing_after(attempts: &[(usize, u64, Option<ErrorCode>)]) -> Vec<String> {
        let attempt = |&(node, key, error): &(usize, u64, Option<ErrorCode>)| Attempt {
            node,
            read_mode: 0,
            key: Key(key),
            outcome: error.map_or(Outcome::Ok, |_| Outcome::Fail),
            answer: CompletionDetails {
                error: error.map(|code| code.0),
                ..CompletionDetails::default()
            },
        };
        missing(
            &attempts.iter().map(attempt).collect::<Vec<_>>(),
            &["n1".into(), "n2".into()],
        )
    }

    #[test]
    fn a_follower_may_reject_the_final_reads_but_not_hang() {
        let (rejected, timeout) = (Some(ErrorCode::TEMPORARILY_UNAVAILABLE), Some(ErrorCode::TIMEOUT));
        assert_eq!(
            missing_after(&[(0, 1, None), (1, 1, rejected), (1, 1, rejected)]),
            [""; 0]
        );
        assert_eq!(
            missing_after(&[
                (0, 1, None),
                (1, 1, timeout),
                (1, 1, Some(ErrorCode::NODE_NOT_FOUND))
            ]),
            ["n2 responded to no final read"]
        );
        assert_eq!(
            missing_after(&[(0, 1, rejected), (1, 1, rejected)]),
            ["no final read succeeded"]
        );
    }
}
