//! What clients ask for at last: when nobody writes any more, every key in use is read at every node. So what was lost is missed,
//! also where nobody had come to read it, and nodes that hold different things are seen to. Other workloads end with ops of their
//! own.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use splitbrain_checker::history::{Key, Outcome};
use splitbrain_service::wire::ErrorCode;
use tokio::task::JoinSet;
use tokio::time::{self, Instant};

use super::Called;
use super::clients::Rested;
use crate::cluster::replicas::LastRead;

/// How long a client rests whose node refused it.
const REST: Duration = Duration::from_millis(50);

/// One attempt to read a key at a node.
struct Attempt {
    node: usize,
    key: Key,
    called: Called,
}

/// Reads each key once at every node that has clients, until `limit` has passed; the keys that are used most come first. A read
/// that fails is repeated. Returns what was read, and what could not be, a sentence each.
///
/// # Errors
/// If the history can no longer be written.
pub(crate) async fn read_everywhere(
    clients: Vec<Rested>,
    keys: Vec<Key>,
    nodes: &[String],
    limit: Duration,
) -> io::Result<(Vec<LastRead>, Vec<String>)> {
    let deadline = Instant::now() + limit;
    let keys = Arc::new(keys);
    // How many of the keys the clients of each node have taken.
    let taken: Arc<Vec<AtomicUsize>> = Arc::new(nodes.iter().map(|_| AtomicUsize::new(0)).collect());
    let mut tasks = JoinSet::new();
    for client in clients {
        let Rested::Registers(mut client) = client else {
            continue;
        };
        let (keys, taken) = (Arc::clone(&keys), Arc::clone(&taken));
        tasks.spawn(async move {
            let (mut attempts, mut failed) = (Vec::new(), None);
            while Instant::now() < deadline {
                let node = client.node();
                let next = || keys.get(taken[node].fetch_add(1, Ordering::Relaxed)).copied();
                let Some(key) = failed.or_else(next) else {
                    break;
                };
                let called = client.read(key).await?;
                failed = (called.outcome != Outcome::Ok).then_some(key);
                attempts.push(Attempt { node, key, called });
                if failed.is_some() {
                    time::sleep(REST).await;
                }
            }
            Ok::<_, io::Error>(attempts)
        });
    }
    let mut attempts = Vec::new();
    while let Some(ended) = tasks.join_next().await {
        attempts.extend(ended.map_err(io::Error::other)??);
    }
    let read = |attempt: &Attempt| {
        Some(LastRead {
            node: nodes[attempt.node].clone(),
            key: attempt.key,
            value: attempt.called.answer.observed?,
            version: attempt.called.answer.version?.0,
        })
    };
    let mut reads: Vec<LastRead> = attempts.iter().filter_map(read).collect();
    // In the order of the nodes, whoever was first.
    reads.sort_by(|a, b| (a.key, &a.node).cmp(&(b.key, &b.node)));
    Ok((reads, missing(&attempts, nodes)))
}

/// What the final reads failed to read. A node may reject them, as followers of many systems do, but some node must serve each key.
fn missing(attempts: &[Attempt], nodes: &[String]) -> Vec<String> {
    let is_ok = |attempt: &&Attempt| attempt.called.outcome == Outcome::Ok;
    let read: BTreeSet<Key> = attempts.iter().filter(is_ok).map(|attempt| attempt.key).collect();
    if read.is_empty() {
        return vec!["no final read succeeded".to_owned()];
    }
    let mut failures: BTreeMap<Key, usize> = BTreeMap::new();
    let mut responds: BTreeMap<usize, bool> = BTreeMap::new();
    for attempt in attempts {
        *responds.entry(attempt.node).or_default() |=
            attempt.called.answer.error != Some(ErrorCode::TIMEOUT.0);
        if !read.contains(&attempt.key) {
            *failures.entry(attempt.key).or_default() += 1;
        }
    }
    let silent = responds.into_iter().filter(|(_, responds)| !responds);
    // A key that failed only once had no time for a second attempt.
    let unread = failures.into_iter().find(|(_, failures)| *failures > 1);
    silent
        .map(|(node, _)| format!("every final read at {} timed out", nodes[node]))
        .chain(unread.map(|(key, _)| format!("no node served the final read of key {key}")))
        .collect()
}

/// Lets the clients end in the way of their workload. Returns the nodes of which no client had an answer to all that it asked.
///
/// # Errors
/// If the history can no longer be written.
pub(crate) async fn end(clients: Vec<Rested>, nodes: &[String], limit: Duration) -> io::Result<Vec<String>> {
    let deadline = Instant::now() + limit;
    let mut tasks = JoinSet::new();
    for client in clients {
        if let Rested::Ops(client) = client {
            tasks.spawn(client.end(deadline));
        }
    }
    let mut answered: BTreeMap<usize, bool> = BTreeMap::new();
    while let Some(ended) = tasks.join_next().await {
        if let Some((node, has_all)) = ended.map_err(io::Error::other)?? {
            *answered.entry(node).or_default() |= has_all;
        }
    }
    let silent = answered.into_iter().filter(|(_, has_all)| !has_all);
    Ok(silent.map(|(node, _)| nodes[node].clone()).collect())
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::Answer;

    use super::*;

    /// What is missing after attempts at `(node, key)` that ended with these errors.
    fn missing_after(attempts: &[(usize, u64, Option<ErrorCode>)]) -> Vec<String> {
        let attempt = |&(node, key, error): &(usize, u64, Option<ErrorCode>)| Attempt {
            node,
            key: Key(key),
            called: Called {
                outcome: error.map_or(Outcome::Ok, |_| Outcome::Fail),
                answer: Answer {
                    error: error.map(|code| code.0),
                    ..Answer::default()
                },
                malformed: None,
                refused: false,
                session_over: false,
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
            missing_after(&[(0, 1, None), (1, 1, timeout)]),
            ["every final read at n2 timed out"]
        );
        assert_eq!(
            missing_after(&[(0, 1, rejected), (1, 1, rejected)]),
            ["no final read succeeded"]
        );
        assert_eq!(
            missing_after(&[(0, 1, None), (0, 2, rejected), (1, 2, rejected)]),
            ["no node served the final read of key 2"]
        );
    }
}
