//! A rehearsal for systems that a file describes: each request of the load once, before it begins. What an adapter answers wrongly
//! would otherwise only show as ops of unknown outcome, or as a system that holds what it promises because nobody could ask.

use std::time::Duration;

use splitbrain_checker::history::VersionScope;
use splitbrain_consensus::Version;
use splitbrain_drivers::{Call, Driver};
use splitbrain_service::wire::{ErrorCode, ReplyBody, RequestBody, encode_reply};
use splitbrain_systems::{NodeAddrs, System};
use tokio::time::{self, Instant};

use super::live::Stage;
use crate::cluster::view::View;
use crate::failure::{Failure, Result};
use crate::output;
use crate::workload::Weights;

/// A key that no workload uses.
const KEY: u64 = 1 << 40;
/// A value that is never written to it. A node that lags behind may still hold any that was.
const NEVER_WRITTEN: i64 = 4;
/// How long a system that has just started may be unable to answer.
const LIMIT: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(100);

/// Whom to ask, and how.
#[derive(Clone, Copy)]
struct Rehearsal {
    /// What the system speaks.
    driver: &'static dyn Driver,
    /// The node that leads; any, where none does.
    at: NodeAddrs,
    /// How long an answer may take.
    timeout: Duration,
    /// Whether the versions in its answers mean anything.
    has_versions: bool,
    /// Whether a connection must open a session first.
    has_sessions: bool,
    /// What clients will ask for.
    weights: Weights,
}

/// Why a rehearsal ended early.
enum End {
    /// An answer does not fit: a sentence.
    Misfit(String),
    /// The system did not answer, or not for certain. Such things happen, and say nothing of how it speaks.
    Unable,
}

impl Stage<'_> {
    /// Tries what the clients will ask for, where nobody knows whether the system understands it. What it does not have is not asked
    /// for thereafter.
    pub(super) async fn rehearse(&mut self, view: &View, system: &dyn System) -> Result<()> {
        let addrs = self.cluster.addrs();
        let asked = match view.has_leader {
            true => view.latest_leader().and_then(|node| addrs.get(node.index())),
            false => addrs.first(),
        };
        let (Some(at), true, None) = (asked, self.test.own_system.is_some(), self.test.ops()) else {
            return Ok(());
        };
        let rehearsal = Rehearsal {
            driver: system.properties().driver,
            at: *at,
            timeout: self.test.op_timeout.0,
            has_versions: self.test.versions()? != Some(VersionScope::None),
            has_sessions: system.has_sessions(),
            weights: self.test.mix.weights,
        };
        let played = rehearsal.play(&self.test.read_mode_names()).await;
        if !played.map_err(Failure::host)? {
            output::note("note: the system has no cas, so the workload omits it");
            self.test.to_mut().mix.weights.cas = 0;
        }
        Ok(())
    }
}

impl Rehearsal {
    /// Asks for what the clients will ask for, by these read modes. Returns whether all of that is served, which only a cas need not
    /// be.
    ///
    /// # Errors
    /// What does not fit, in a sentence.
    async fn play(self, read_modes: &[String]) -> std::result::Result<bool, String> {
        match self.ask_all(read_modes).await {
            Ok(is_all) => Ok(is_all),
            Err(End::Unable) => Ok(true),
            Err(End::Misfit(sentence)) => Err(sentence),
        }
    }

    async fn ask_all(self, read_modes: &[String]) -> std::result::Result<bool, End> {
        let read = |mode: &String| RequestBody::Read {
            key: KEY,
            read_mode: Some(mode.clone().into()),
        };
        for mode in read_modes {
            let what = format!("a read (`{mode}`) of a key that was never written");
            let fits = |reply: &ReplyBody| matches!(reply, ReplyBody::ReadOk { value: None, .. });
            self.ask(read(mode), &what, "the value null", fits).await?;
        }
        let body = RequestBody::Write { key: KEY, value: 1 };
        let fits = |reply: &ReplyBody| matches!(reply, ReplyBody::WriteOk { .. });
        let first = version(&self.ask(body, "a write", "write_ok", fits).await?);
        let set = match self.weights.cas {
            0 => None,
            _ => self.compare_and_set(first).await?,
        };
        let (value, last) = set.map_or((1, first), |last| (2, last));
        for mode in read_modes {
            // It may be stale: then it tells another value, by that one's version.
            let fits = |reply: &ReplyBody| match reply {
                ReplyBody::ReadOk { value: seen, version } => {
                    !self.has_versions || (*seen == Some(value)) == (*version == last)
                }
                _ => false,
            };
            let what = format!("a read (`{mode}`) after a write");
            let expected = "a value with the version of its write";
            self.ask(read(mode), &what, expected, fits).await?;
        }
        Ok(set.is_some() || self.weights.cas == 0)
    }

    /// Sets what holds 1 to 2, and tries again while that fails. Returns the version of the 2; none where the system has no cas, and
    /// the clients write besides.
    async fn compare_and_set(self, first: Version) -> std::result::Result<Option<Version>, End> {
        let cas = |from, to| RequestBody::Cas { key: KEY, from, to };
        let is_later = |version: Version| version > first || !self.has_versions;
        let fits = |reply: &ReplyBody| match reply {
            ReplyBody::CasOk { version } => is_later(*version),
            ReplyBody::Error { code, .. } => *code == ErrorCode::NOT_SUPPORTED && self.weights.write > 0,
            _ => false,
        };
        let what = "a cas that expects the current value";
        let expected = match self.has_versions {
            true => "cas_ok with a greater version",
            false => "cas_ok",
        };
        let set = self.ask(cas(1, 2), what, expected, fits).await?;
        if let ReplyBody::Error { .. } = set {
            return Ok(None);
        }
        let fits = |reply: &ReplyBody| matches!(reply, ReplyBody::Error { code, .. } if *code == ErrorCode::PRECONDITION_FAILED);
        let what = "a cas that expects a value that was never written";
        self.ask(cas(NEVER_WRITTEN, 3), what, "error 22", fits).await?;
        Ok(Some(version(&set)))
    }

    /// The answer to a request, if it fits. What certainly had no effect is asked for again, also a cas: the node may lack for a while
    /// what was written.
    async fn ask(
        self,
        body: RequestBody<'_>,
        what: &str,
        expected: &str,
        fits: impl Fn(&ReplyBody) -> bool,
    ) -> std::result::Result<ReplyBody, End> {
        let at = self.at;
        let misfit = |answer: &str| {
            End::Misfit(format!(
                "{} does not follow the client protocol (docs/reference/protocol.md): {what} returned {answer}, where {expected} is expected",
                at.id
            ))
        };
        let deadline = Instant::now() + LIMIT;
        loop {
            let mut in_vain = End::Unable;
            let call = Call {
                body: body.clone(),
                timeout: self.timeout,
            };
            let connected = self.driver.connect(at.endpoint(self.timeout), "rehearsal").await;
            if let Ok(mut connection) = connected {
                if self.has_sessions {
                    let body = RequestBody::Connect {
                        last_seen: Version(0),
                    };
                    if connection.call(&Call { body, ..call }).await.error.is_some() {
                        return Err(End::Unable);
                    }
                }
                let completion = connection.call(&call).await;
                match completion.reply {
                    Some(reply) if fits(&reply.body) => return Ok(reply.body),
                    Some(reply) => match &reply.body {
                        ReplyBody::Error { code, .. } if is_passing(*code) => {}
                        ReplyBody::Error { code, .. } if !code.is_definite() => return Err(End::Unable),
                        answer => {
                            let mut line = Vec::new();
                            encode_reply(&mut line, at.id, "rehearsal", &reply);
                            in_vain = misfit(String::from_utf8_lossy(&line).trim_end());
                            if !lacks_a_write(&body, answer) {
                                return Err(in_vain);
                            }
                        }
                    },
                    None if completion.is_unreadable => {
                        return Err(misfit(&format!(
                            "a response that cannot be parsed ({})",
                            completion.text
                        )));
                    }
                    None => return Err(End::Unable),
                }
            }
            if Instant::now() >= deadline {
                return Err(in_vain);
            }
            time::sleep(RETRY).await;
        }
    }
}

/// Whether a node may answer so that has not heard of a write yet.
fn lacks_a_write(body: &RequestBody<'_>, answer: &ReplyBody) -> bool {
    let codes = [ErrorCode::KEY_DOES_NOT_EXIST, ErrorCode::PRECONDITION_FAILED];
    matches!((body, answer), (RequestBody::Cas { .. }, ReplyBody::Error { code, .. }) if codes.contains(code))
}

/// Whether a system may say so for a moment, without effect.
fn is_passing(code: ErrorCode) -> bool {
    [
        ErrorCode::NODE_NOT_FOUND,
        ErrorCode::TEMPORARILY_UNAVAILABLE,
        ErrorCode::ABORT,
        ErrorCode::TXN_CONFLICT,
    ]
    .contains(&code)
}

fn version(reply: &ReplyBody) -> Version {
    match reply {
        ReplyBody::WriteOk { version } | ReplyBody::CasOk { version } => *version,
        _ => Version(0),
    }
}
