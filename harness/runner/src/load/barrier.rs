//! Shows that the nodes have caught up. Until then, a read that misses a write proves no loss.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use splitbrain_checker::history::{Action, Key, Outcome, Value};
use tokio::task::JoinSet;
use tokio::time::{self, Instant};

use super::Client;
use super::final_reads::PAUSE;
use crate::workload::Request;
use crate::workload::ops::Op;

/// Writes a key that the load has not used, and waits until every client has read it, or until the deadline.
///
/// # Errors
/// If the history can no longer be written.
pub(crate) async fn pass(clients: &mut Vec<Client>, deadline: Instant) -> io::Result<()> {
    let Some(key) = clients
        .first()
        .map(|client| Key(client.load.next_key.load(Ordering::Relaxed)))
    else {
        return Ok(());
    };
    let (is_written, mut tasks) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
    for mut client in clients.drain(..) {
        let is_written = Arc::clone(&is_written);
        tasks.spawn(async move {
            write_and_read(&mut client, key, &is_written, deadline)
                .await
                .map(|()| client)
        });
    }
    while let Some(client) = tasks.join_next().await {
        clients.push(client.map_err(io::Error::other)??);
    }
    Ok(())
}

async fn write_and_read(
    client: &mut Client,
    key: Key,
    is_written: &AtomicBool,
    deadline: Instant,
) -> io::Result<()> {
    let read = Op::register(Request {
        key,
        action: Action::Read,
    });
    // The values of a key must be unique.
    let mut values = (client.thread.0 as i64 + 1..)
        .step_by(client.load.concurrency)
        .map(Value);
    while Instant::now() < deadline {
        if let Some(value) = values.next().filter(|_| !is_written.load(Ordering::Relaxed)) {
            let write = Op::register(Request {
                key,
                action: Action::Write { value },
            });
            let outcome = client.invoke(&write, None).await?.response.outcome;
            is_written.fetch_or(outcome == Outcome::Ok, Ordering::Relaxed);
        }
        if is_written.load(Ordering::Relaxed) {
            let response = client.invoke(&read, None).await?.response;
            if response.answer.observed.flatten().is_some() || client.is_at_standby(&read) {
                break;
            }
        }
        time::sleep(PAUSE).await;
    }
    Ok(())
}
