//! The preflight check of a system file: each request of the load is tried once before the load starts. Otherwise, a wrong response
//! would show only as operations of unknown outcome, or as a pass of a system that served nothing.

use std::time::Duration;

use splitbrain_checker::history::VersionScope;
use splitbrain_consensus::Version;
use splitbrain_drivers::SharedDriver;
use splitbrain_drivers::{Call, Completion, Connection, transcript};
use splitbrain_reports::results::SystemError;
use splitbrain_service::wire::{ErrorCode, Outcome, ReplyBody, RequestBody, encode_reply};
use splitbrain_systems::NodeAddrs;
use tokio::time::{self, Instant};

use super::live::Stage;
use crate::cluster::view::View;
use crate::config::catalog;
use crate::config::derived::Adaptation;
use crate::config::profile::Profile;
use crate::output;
use crate::recording::Event;
use crate::workload::Weights;

/// A key that no workload uses, and that fits into a signed integer of 32 bits.
const KEY: u64 = (1 << 31) - 1;
/// A value that is never written to it. A node that lags behind may still hold any that was.
const NEVER_WRITTEN: i64 = 4;
/// Sets the key's first value to its second.
const CAS: RequestBody<'_> = RequestBody::Cas {
    key: KEY,
    from: 1,
    to: 2,
};
/// Expects the first value again. A driver that compares versions has read that value, so it sends an outdated version.
const OUTDATED_CAS: RequestBody<'_> = RequestBody::Cas {
    key: KEY,
    from: 1,
    to: 3,
};
/// How long a system that has just started may be unable to answer.
const LIMIT: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(100);
const IGNORED_CONDITION: &str = "the write succeeded although its condition was false. Check that the client sends the \
     condition as the server expects it, and recognizes a rejection. If it does, the server ignores the condition";

/// Whom to ask, and how.
struct Preflight {
    /// What the system speaks.
    driver: SharedDriver,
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
    /// For how long a request is repeated.
    limit: Duration,
    /// Whether a request that never succeeds is an error. It is when a file configures the driver, which is then the likely cause.
    must_succeed: bool,
    /// A run leaves this to its load, so that a server that ignores the condition gets a violation with a counterexample.
    tries_outdated_cas: bool,
    connection: Option<Box<dyn Connection>>,
    exchanges: Vec<Exchange>,
}

/// The last attempt at one request.
pub(super) struct Exchange {
    /// What was requested.
    pub(super) what: String,
    /// What the driver sent and received.
    pub(super) transcript: Vec<String>,
    /// The result, or what is wrong with it.
    pub(super) result: Result<String, String>,
}

/// The result of a call, for a person.
pub(super) fn describe(completion: &Completion) -> String {
    match completion.reply.as_ref().map(|reply| &reply.body) {
        Some(ReplyBody::ReadOk { value, .. }) => {
            value.map_or("ok, no value".to_owned(), |value| format!("ok, {value}"))
        }
        _ if completion.error.is_none() => "ok".to_owned(),
        _ if completion.error == Some(ErrorCode::NOT_SUPPORTED) => {
            format!("not supported: {}", completion.text)
        }
        _ if completion.outcome == Outcome::Info => format!("unknown outcome: {}", completion.text),
        _ => format!("failed: {}", completion.text),
    }
}

/// Why the preflight check ended early.
enum End {
    /// An answer does not fit: a sentence.
    Misfit(String),
    /// The client program has failed: a sentence.
    ClientFailed(String),
    /// A request that must succeed does not: a sentence.
    Unserved(String),
    /// The system did not answer, or not for certain. Such things happen, and say nothing of how it speaks.
    Unable,
}

impl Stage {
    /// Tries what the clients will ask for, where nobody knows whether the system understands it. What it does not have is not asked
    /// for thereafter.
    pub(super) async fn try_requests(
        &mut self,
        view: &View,
        is_doctor: bool,
    ) -> (Result<(), (Option<SystemError>, String)>, Vec<Exchange>) {
        let (file, is_needed) = (self.plan.spec(), Profile::of(&self.system).needs_preflight);
        let (Some(at), true, None) = (self.first_choice(view), is_needed, self.plan.ops()) else {
            return (Ok(()), Vec::new());
        };
        if file.maelstrom.is_some() || file.is_driverless() {
            // Maelstrom sends nothing but the load, and nothing can be sent without a driver.
            return (Ok(()), Vec::new());
        }
        let must_succeed = file.client.is_some();
        let mut preflight = Preflight {
            driver: self.cluster.driver().clone(),
            at,
            // The first requests to a server are often slow.
            timeout: self.plan.load.op_timeout.0 * if must_succeed { 4 } else { 1 },
            has_versions: catalog::versions(&self.system) != Some(VersionScope::None),
            has_sessions: self.system.has_sessions(),
            weights: self.plan.load.mix.weights,
            limit: if must_succeed {
                self.scale.start_timeout() / 4
            } else {
                LIMIT
            },
            must_succeed,
            tries_outdated_cas: must_succeed && is_doctor,
            connection: None,
            exchanges: Vec::new(),
        };
        let result = match preflight.ask_all(&self.plan.read_mode_names()).await {
            Ok(true) | Err(End::Unable) => Ok(()),
            Ok(false) => {
                output::note("note: the system has no cas, so the workload omits it");
                self.journal.record(Event::Adapted(Adaptation::NoCas));
                self.plan = self
                    .plan
                    .adapted(&[Adaptation::NoCas])
                    .expect("it names no fault");
                Ok(())
            }
            Err(End::Misfit(sentence)) => Err((Some(SystemError::MalformedResponse), sentence)),
            Err(End::Unserved(sentence)) => Err((Some(SystemError::NoStart), sentence)),
            Err(End::ClientFailed(sentence)) => Err((None, sentence)),
        };
        (result, preflight.exchanges)
    }

    /// The leader, or the first node of a system without one.
    pub(super) fn first_choice(&self, view: &View) -> Option<NodeAddrs> {
        let index = if view.has_leader {
            view.latest_leader()?.index()
        } else {
            0
        };
        self.cluster.addrs().get(index).copied()
    }
}

impl Preflight {
    /// Asks for what the clients will ask for, by these read modes. Returns whether all of that is served, which only a cas need not
    /// be.
    async fn ask_all(&mut self, read_modes: &[String]) -> Result<bool, End> {
        let has_versions = self.has_versions;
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
                    !has_versions || (*seen == Some(value)) == (*version == last)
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
    async fn compare_and_set(&mut self, first: Version) -> Result<Option<Version>, End> {
        let (has_versions, has_writes) = (self.has_versions, self.weights.write > 0);
        let is_later = |version: Version| version > first || !has_versions;
        let fits = |reply: &ReplyBody| match reply {
            ReplyBody::CasOk { version } => is_later(*version),
            ReplyBody::Error { code, .. } => *code == ErrorCode::NOT_SUPPORTED && has_writes,
            _ => false,
        };
        let what = "a cas that expects the current value";
        let expected = match self.has_versions {
            true => "cas_ok with a greater version",
            false => "cas_ok",
        };
        let set = self.ask(CAS, what, expected, fits).await?;
        if let ReplyBody::Error { .. } = set {
            return Ok(None);
        }
        // A driver that compares a value which may be stale can only abort.
        let abort = self.must_succeed.then_some(ErrorCode::ABORT);
        let fits = |reply: &ReplyBody| matches!(reply, ReplyBody::Error { code, .. } if *code == ErrorCode::PRECONDITION_FAILED || Some(*code) == abort);
        let what = "a cas that expects a value that was never written";
        let body = RequestBody::Cas {
            key: KEY,
            from: NEVER_WRITTEN,
            to: 3,
        };
        self.ask(body, what, "error 22", fits).await?;
        if self.tries_outdated_cas {
            let what = "a cas that expects an overwritten value";
            self.ask(OUTDATED_CAS, what, "error 22", fits).await?;
        }
        Ok(Some(version(&set)))
    }

    /// The answer to a request, if it fits. What certainly had no effect is asked for again, also a cas: the node may lack for a while
    /// what was written.
    async fn ask(
        &mut self,
        body: RequestBody<'_>,
        what: &str,
        expected: &str,
        fits: impl Fn(&ReplyBody) -> bool,
    ) -> Result<ReplyBody, End> {
        let deadline = Instant::now() + self.limit;
        let call = Call {
            body,
            timeout: self.timeout,
        };
        let (completion, transcript) = loop {
            let (completion, transcript) = transcript::record(self.call(&call)).await;
            let fits = completion.reply.as_ref().is_some_and(|reply| fits(&reply.body));
            if fits || !self.may_repeat(&call.body, &completion) || Instant::now() >= deadline {
                break (completion, transcript);
            }
            time::sleep(RETRY).await;
            if call.body == CAS && self.must_succeed && !self.has_versions {
                // An earlier attempt may have taken effect.
                let body = RequestBody::Write { key: KEY, value: 1 };
                self.call(&Call { body, ..call }).await;
            }
        };
        let result = match &completion.reply {
            Some(reply) if fits(&reply.body) => Ok(reply.body.clone()),
            _ => Err(self.explain(&call.body, &completion, what, expected)),
        };
        self.exchanges.push(Exchange {
            what: what.to_owned(),
            transcript,
            result: match &result {
                Ok(_) => Ok(describe(&completion)),
                Err(End::Misfit(_) | End::ClientFailed(_)) if completion.is_unreadable => {
                    Err(completion.text.clone())
                }
                Err(_) if has_ignored_condition(&call.body, &completion) => Err(IGNORED_CONDITION.to_owned()),
                Err(_) => Err(format!("expected {expected}, but got: {}", describe(&completion))),
            },
        });
        result
    }

    async fn call(&mut self, call: &Call<'_>) -> Completion {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let mut connection = match self
                    .driver
                    .connect(self.at.endpoint(self.timeout), "rehearsal")
                    .await
                {
                    Ok(connection) => connection,
                    Err(error) => return Completion::unreachable(&error),
                };
                let body = RequestBody::Connect {
                    last_seen: Version(0),
                };
                if self.has_sessions && connection.call(&Call { body, ..*call }).await.error.is_some() {
                    return call.error(ErrorCode::NODE_NOT_FOUND, "no session could be opened");
                }
                connection
            }
        };
        let completion = connection.call(call).await;
        self.connection =
            Some(connection).filter(|connection| connection.is_usable() && completion.reply.is_some());
        completion
    }

    fn may_repeat(&self, body: &RequestBody<'_>, completion: &Completion) -> bool {
        // Without versions, no later check depends on how often a write took effect.
        let is_harmless = completion.outcome == Outcome::Fail || !self.has_versions;
        !completion.is_unreadable
            && (completion.error.is_some_and(is_passing)
                // A replica that lags may still hold the overwritten value.
                || has_ignored_condition(body, completion)
                || completion
                    .reply
                    .as_ref()
                    .is_some_and(|reply| lacks_a_write(body, &reply.body))
                || self.must_succeed && is_harmless && completion.error != Some(ErrorCode::NOT_SUPPORTED))
    }

    /// Why a request did not get the expected response.
    fn explain(&self, body: &RequestBody<'_>, completion: &Completion, what: &str, expected: &str) -> End {
        let (node, text) = (self.at.id, &completion.text);
        if completion.is_client_failure() {
            return End::ClientFailed(format!("{what} at {node} failed: {text}"));
        }
        if has_ignored_condition(body, completion) {
            return End::Misfit(format!("{what} at {node}: {IGNORED_CONDITION}"));
        }
        let is_unserved = completion
            .error
            .is_some_and(|code| is_passing(code) || !code.is_definite());
        // A write that timed out and cannot be repeated says nothing about the settings.
        let was_slow = completion.error == Some(ErrorCode::TIMEOUT) && !self.may_repeat(body, completion);
        if self.must_succeed && !was_slow {
            let check = "Check [client] in the system file";
            return match (completion.is_unreadable, is_unserved) {
                (true, _) => End::Misfit(format!("{node}'s response to {what} cannot be used: {text}")),
                (_, true) => End::Unserved(format!(
                    "before the load, {what} did not succeed at {node}: {text}. {check}, and the node's log"
                )),
                _ => End::Misfit(format!(
                    "before the load, {what} at {node} returned `{}`, where {expected} is expected. {check}. \
                     If that is correct, the server is at fault",
                    describe(completion)
                )),
            };
        }
        let response = match &completion.reply {
            None if completion.is_unreadable => format!("a response that cannot be parsed ({text})"),
            Some(reply) if !is_unserved => {
                let mut line = Vec::new();
                encode_reply(&mut line, node, "rehearsal", reply);
                String::from_utf8_lossy(&line).trim_end().to_owned()
            }
            _ => return End::Unable,
        };
        End::Misfit(format!(
            "{node} does not follow the client protocol (docs/reference/protocol.md): {what} returned {response}, where {expected} is expected"
        ))
    }
}

fn has_ignored_condition(body: &RequestBody<'_>, completion: &Completion) -> bool {
    *body == OUTDATED_CAS && completion.outcome == Outcome::Ok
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
