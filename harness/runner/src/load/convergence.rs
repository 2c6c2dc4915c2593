//! Repeats the final reads of registers until they show every acknowledged write, because a weak read mode may lag.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use splitbrain_checker::consistency::{Consistency, FinalState};
use splitbrain_checker::history::{
    Action, CompletionDetails, History, Key, NodeName, Op, Outcome, ProcessId, ReadModeId, Value,
    VersionScope,
};
use tokio::time::{Instant, sleep};

use super::Client;
use super::final_reads::Attempt;
use crate::config::plan::Plan;
use crate::failure::Result;
use crate::history::Response;
use crate::workload::{Request, ops};

/// How many keys are read again in one round.
const KEYS_PER_ROUND: usize = 16;
/// The pause after a round without progress.
const PAUSE: Duration = Duration::from_millis(500);

/// The acknowledged writes, and what the read modes must show of them.
pub(crate) struct Convergence {
    versions: VersionScope,
    /// For each read mode, whether every node must return the final value.
    is_eventual: Vec<bool>,
    keys: Mutex<BTreeMap<Key, Writes>>,
}

/// What the final value of a key depends on.
#[derive(Default)]
struct Writes {
    /// The acknowledged write with the highest version.
    newest: Option<Op>,
    /// The values that may be final without versions. An acknowledged one has its node and its time of completion.
    candidates: BTreeMap<Value, Option<(usize, u64)>>,
}

/// How the wait ended.
pub(crate) struct Converged {
    /// The reads from this time on have had the whole wait.
    pub(crate) from_ns: u64,
    /// Describes the keys that still lack a write.
    pub(crate) problem: Option<String>,
}

fn op(request: Request, time_ns: u64, details: &CompletionDetails) -> Op {
    Op {
        process: ProcessId(0),
        key: request.key,
        action: request.action,
        outcome: Outcome::Ok,
        invoked_ns: time_ns,
        completed_ns: Some(time_ns),
        observed: details.observed,
        version: details.version,
        read_mode: None,
        node: None,
        served_by: None,
        term: None,
        error: None,
    }
}

impl Convergence {
    /// `None` unless the test needs the wait. A read mode that is never stale shows a lost write by itself.
    pub(super) fn of(plan: &Plan) -> Result<Option<Self>> {
        let claims = Vec::from_iter(
            plan.read_modes
                .iter()
                .filter_map(|mode| mode.claim.parse::<Consistency>().ok()),
        );
        let is_needed = claims.contains(&Consistency::Eventual)
            || !claims.iter().any(|it| it.implies(Consistency::Regular));
        let versions = plan.versions()?.unwrap_or(VersionScope::None);
        Ok((is_needed && plan.ops().is_none()).then(|| Self {
            versions,
            is_eventual: claims.iter().map(|it| *it == Consistency::Eventual).collect(),
            keys: Mutex::default(),
        }))
    }

    /// Records an update that a node received during this period.
    pub(super) fn record(&self, request: Request, node: usize, period_ns: Range<u64>, response: &Response) {
        let (Action::Write { value } | Action::Cas { to: value, .. }) = request.action else {
            return;
        };
        let mut keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        let Writes { newest, candidates } = keys.entry(request.key).or_default();
        match response.outcome {
            Outcome::Fail => {}
            Outcome::Info => drop(candidates.insert(value, None)),
            Outcome::Ok => {
                candidates.retain(|_, it| {
                    it.is_none_or(|(other, end_ns)| other != node || end_ns >= period_ns.start)
                });
                candidates.insert(value, Some((node, period_ns.end)));
                newest.take_if(|it| it.version <= response.answer.version);
                newest.get_or_insert_with(|| op(request, 0, &response.answer));
            }
        }
    }

    /// The keys for which these reads lack a write, or disagree although they must not.
    fn lagging(&self, attempts: &[Attempt]) -> BTreeSet<Key> {
        let keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        let read = |it: &Attempt| {
            let (key, action) = (it.key, Action::Read);
            let read = op(Request { key, action }, 1, &it.answer);
            let may_be_final = |value: &Value| {
                keys.get(&key).is_none_or(|writes| {
                    let has_versions = writes
                        .newest
                        .as_ref()
                        .and_then(|it| it.version)
                        .and(read.version)
                        .is_some();
                    has_versions && self.versions != VersionScope::None
                        || writes.candidates.contains_key(value)
                })
            };
            Op {
                node: Some(NodeName(it.node as u16)),
                read_mode: Some(ReadModeId(it.read_mode as u8)),
                // Most writes are not kept, so a value that was overwritten is presented as nil.
                observed: read.observed.map(|value| value.filter(may_be_final)),
                ..read
            }
        };
        let reads = attempts.iter().filter(|it| it.outcome == Outcome::Ok).map(read);
        let all = History {
            ops: keys
                .values()
                .filter_map(|it| it.newest.clone())
                .chain(reads)
                .collect(),
            ..History::default()
        };
        let eventual = all.filter(|op| {
            op.read_mode
                .is_none_or(|mode| self.is_eventual[usize::from(mode.0)])
        });
        let [all, eventual] = [&all, &eventual].map(|history| FinalState::new(history, self.versions, 0));
        all.losses()
            .chain(eventual.divergences())
            .map(|it| it.key)
            .collect()
    }

    /// Reads the keys that lag in the `first` attempts again, at each node and in each read mode, for at most `limit`.
    pub(super) async fn wait(
        &self,
        clients: &mut [Client],
        first: &[Attempt],
        limit: Duration,
    ) -> io::Result<Option<Converged>> {
        let Some(clock) = clients.first().map(|it| it.load.pen.clock()) else {
            return Ok(None);
        };
        let (mut lagging, deadline) = (self.lagging(first), Instant::now() + limit);
        while let Some(key) = lagging.first().copied() {
            let keys = Vec::from_iter(lagging.iter().copied().take(KEYS_PER_ROUND));
            let is_last = Instant::now() >= deadline;
            let from_ns = clock.now_ns();
            let attempts = read_everywhere(clients, &keys, deadline).await?;
            let (before, still) = (lagging.len(), self.lagging(&attempts));
            lagging.retain(|key| {
                let mut of_key = attempts.iter().filter(|it| it.key == *key).peekable();
                of_key.peek().is_none() || of_key.any(|it| it.outcome != Outcome::Ok) || still.contains(key)
            });
            if is_last && !lagging.is_empty() {
                let (count, seconds) = (lagging.len(), limit.as_secs());
                let problem = format!(
                    "the reads of {count} keys, such as key {key}, had not converged after {seconds} s"
                );
                return Ok(Some(Converged {
                    from_ns,
                    problem: Some(problem),
                }));
            }
            if lagging.len() == before {
                sleep(PAUSE).await;
            }
        }
        Ok(Some(Converged {
            from_ns: clock.now_ns(),
            problem: None,
        }))
    }
}

/// Reads the keys through one client of each node and read mode. After the `deadline`, it reads no further key.
async fn read_everywhere(
    clients: &mut [Client],
    keys: &[Key],
    deadline: Instant,
) -> io::Result<Vec<Attempt>> {
    let mut attempts = Vec::new();
    for key in keys {
        let (read, mut places) = (
            ops::Op::register(Request {
                key: *key,
                action: Action::Read,
            }),
            BTreeSet::new(),
        );
        for client in clients
            .iter_mut()
            .filter(|it| places.insert((it.node(), it.placement.read_mode)))
        {
            let node = client.node();
            let response = client.invoke(&read, None).await?.response;
            attempts.extend((!client.is_at_standby(&read)).then_some(Attempt {
                node,
                read_mode: client.placement.read_mode,
                key: *key,
                outcome: response.outcome,
                answer: response.answer,
            }));
        }
        if Instant::now() >= deadline {
            break;
        }
    }
    Ok(attempts)
}
