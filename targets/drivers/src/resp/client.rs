//! Operations as RESP commands.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use splitbrain_consensus::{NodeId, Role};
use splitbrain_service::objects::{Content, Kind, Step};
use splitbrain_service::wire::ErrorCode;
use tokio::time::Instant;

use super::topology::Report;
use super::wire::{Command, Frame, Link, command};
use super::{Config, LOCAL, accepted};
use crate::client::{
    Client, Context, ROUTE_INTERVAL, before_write, integer, malformed, register_name, unavailable,
    unsupported,
};
use crate::driver::Endpoint;
use crate::optimistic::{RequestError, decode, name};
use crate::padding::Padding;
use crate::transcript;

/// How many messages a poll returns of each log.
const POLLED_MAX: u64 = 100;

pub(super) struct RespClient {
    config: Arc<Config>,
    at: Endpoint,
    directory: Option<Link>,
    /// The primary, and when the directory last confirmed it.
    primary: Option<(NodeId, Link, Instant)>,
    local: Option<Link>,
    server: Option<NodeId>,
}

impl RespClient {
    pub(super) fn new(config: Arc<Config>, at: Endpoint) -> Self {
        Self {
            config,
            at,
            directory: None,
            primary: None,
            local: None,
            server: None,
        }
    }

    /// The connection for an operation.
    async fn link(&mut self, context: Context<'_>) -> Result<&mut Link, RequestError> {
        if context.read_mode == LOCAL {
            let link = match self.local.take() {
                Some(link) => link,
                None => {
                    let mut link = self.config.open(self.at.addr).await?;
                    // A replica in a Cluster redirects reads without this. Other servers reject it.
                    link.request(command(&[&"READONLY"])).await?;
                    link
                }
            };
            self.server = Some(self.at.node);
            return Ok(self.local.insert(link));
        }
        let primary = match self.primary.take() {
            Some(primary) if primary.2.elapsed() < ROUTE_INTERVAL => primary,
            known => {
                let route = self.route(known.map(|(_, link, _)| link));
                before_write(context, transcript::unless_ok(route)).await?
            }
        };
        self.server = Some(primary.0);
        Ok(&mut self.primary.insert(primary).1)
    }

    async fn route(&mut self, known: Option<Link>) -> Result<(NodeId, Link, Instant), RequestError> {
        let directory = match self.directory.take() {
            Some(link) => link,
            None => self.config.open_directory(self.at).await?,
        };
        let (node, addr) = self
            .config
            .locate(self.directory.insert(directory), self.at)
            .await?;
        let mut link = match known {
            Some(link) if link.addr == addr => link,
            _ => self.config.open(addr).await?,
        };
        // The directory may be out of date, and a replica would serve reads.
        match Report::of(&mut link, &self.config).await?.status().role {
            Role::Leader => Ok((node, link, Instant::now())),
            _ => Err(unavailable(format!("{node} is no longer the primary"))),
        }
    }

    /// Waits for replicas to acknowledge the last write, if the file requires that.
    async fn replicate(&mut self, context: Context<'_>) -> Result<(), RequestError> {
        let (wait @ 1.., Some((_, link, _))) = (self.config.wait, &mut self.primary) else {
            return Ok(());
        };
        let left_ms = context
            .deadline
            .saturating_duration_since(Instant::now())
            .as_millis()
            .max(1);
        match link.request(command(&[&"WAIT", &wait, &left_ms])).await? {
            Frame::Integer(count) if count >= i64::from(wait) => Ok(()),
            other => Err((
                ErrorCode::CRASH,
                format!("the write was executed, but WAIT returned {other}"),
            )),
        }
    }
}

/// Executes commands atomically. Returns `None` if a watched key was modified.
async fn transaction(link: &mut Link, commands: Vec<Command>) -> Result<Option<Vec<Frame>>, RequestError> {
    let commands = [vec![command(&[&"MULTI"])], commands, vec![command(&[&"EXEC"])]].concat();
    let mut frames = link.exchange(&commands).await?;
    let is_error = |frame: &&Frame| matches!(frame, Frame::Error(_));
    // Without MULTI, the commands ran one by one. An error within EXEC does not roll back the other commands.
    let partial = |error: &Frame| {
        (
            ErrorCode::CRASH,
            format!("the transaction may be partially applied: {error}"),
        )
    };
    if let Some(error) = frames.first().filter(is_error) {
        return Err(partial(error));
    }
    match accepted(frames.pop().unwrap_or(Frame::Nil))? {
        Frame::Nil => Ok(None),
        Frame::Array(results) => match results.iter().find(is_error) {
            Some(error) => Err(partial(error)),
            None if results.len() + 2 == commands.len() => Ok(Some(results)),
            None => Err(unexpected(&Frame::Array(results))),
        },
        other => Err(unexpected(&other)),
    }
}

/// Watches `key` and then modifies it, so that the server must abort the next transaction. Returns whether it did both.
///
/// RESP has no [versions](crate::versions), and this is its equivalent of an outdated one.
async fn invalidate_watch(link: &mut Link, key: &str) -> Result<bool, RequestError> {
    // A server may detect a modification by comparing values.
    static MODIFICATIONS: AtomicU64 = AtomicU64::new(0);
    let unique = MODIFICATIONS.fetch_add(1, Ordering::Relaxed);
    let commands = [command(&[&"WATCH", &key]), command(&[&"SET", &key, &unique])];
    let frames = link.exchange(&commands).await?;
    Ok(frames
        .iter()
        .all(|frame| matches!(frame, Frame::Text(text) if text == "OK")))
}

fn unexpected(frame: &Frame) -> RequestError {
    malformed(format!("the response {frame} does not match the command"))
}

fn register(tag: &str, key: u64) -> String {
    format!("{tag}{}", register_name(key))
}

fn value(frame: Frame, padding: Padding) -> Result<Option<i64>, RequestError> {
    match accepted(frame)? {
        Frame::Nil => Ok(None),
        Frame::Text(text) => integer(padding.strip_text(&text)).map(Some),
        other => Err(unexpected(&other)),
    }
}

/// The command for a step. The lists of transactions are strings, because a read does not say which type it expects.
fn command_of(tag: &str, step: &Step) -> Result<Command, RequestError> {
    let key = format!("{tag}{}", name(step.object()));
    Ok(match (step, step.object().kind) {
        (Step::Read(_), Kind::Set) => command(&[&"SMEMBERS", &key]),
        (Step::Read(_), _) => command(&[&"GET", &key]),
        (Step::ReadFrom(_, from), Kind::Log) => command(&[&"LRANGE", &key, from, &(from + POLLED_MAX - 1)]),
        (Step::Write(_, value), _) => command(&[&"SET", &key, value]),
        (Step::Append(_, value), Kind::Set) => command(&[&"SADD", &key, value]),
        (Step::Append(_, value), Kind::Key) => command(&[&"APPEND", &key, &format!("{value},")]),
        (Step::Append(_, value), _) => command(&[&"RPUSH", &key, value]),
        (Step::Take(_), _) => command(&[&"LPOP", &key]),
        (Step::Add(_, delta), _) => command(&[&"INCRBY", &key, delta]),
        _ => return Err(unsupported()),
    })
}

fn content_of(step: &Step, frame: Frame) -> Result<Content, RequestError> {
    Ok(match (step, accepted(frame)?) {
        (Step::Write(..), Frame::Text(_)) | (Step::Read(_) | Step::Take(_), Frame::Nil) => Content::Nothing,
        (Step::Read(_) | Step::Take(_), Frame::Text(text)) => decode(text.as_bytes())?,
        (Step::Read(_) | Step::ReadFrom(..), Frame::Array(elements)) => {
            let element = |frame| value(frame, Padding::NONE)?.ok_or_else(|| unexpected(&Frame::Nil));
            Content::List(elements.into_iter().map(element).collect::<Result<_, _>>()?)
        }
        (Step::Append(..), Frame::Integer(length)) => Content::Number(length.saturating_sub(1)),
        (Step::Add(..), Frame::Integer(sum)) => Content::Number(sum),
        (_, other) => return Err(unexpected(&other)),
    })
}

#[async_trait]
impl Client for RespClient {
    async fn read(&mut self, key: u64, context: Context<'_>) -> Result<Option<i64>, RequestError> {
        let request = command(&[&"GET", &register(&self.config.tag, key)]);
        let frame = self.link(context).await?.request(request).await?;
        value(frame, self.config.padding)
    }

    async fn write(&mut self, key: u64, value: i64, context: Context<'_>) -> Result<(), RequestError> {
        let request = command(&[
            &"SET",
            &register(&self.config.tag, key),
            &self.config.padding.encode(value),
        ]);
        match accepted(self.link(context).await?.request(request).await?)? {
            Frame::Text(text) if text == "OK" => self.replicate(context).await,
            other => Err(unexpected(&other)),
        }
    }

    async fn delete(&mut self, key: u64, context: Context<'_>) -> Result<(), RequestError> {
        let request = command(&[&"DEL", &register(&self.config.tag, key)]);
        match accepted(self.link(context).await?.request(request).await?)? {
            Frame::Integer(_) => self.replicate(context).await,
            other => Err(unexpected(&other)),
        }
    }

    async fn cas(
        &mut self,
        key: u64,
        from: i64,
        to: i64,
        context: Context<'_>,
    ) -> Result<bool, RequestError> {
        let (padding, conflict) = (self.config.padding, format!("{}Conflict", self.config.tag));
        let (key, link) = (register(&self.config.tag, key), self.link(context).await?);
        let compare = async {
            // UNWATCH ends the watch of an earlier cas that sent no transaction.
            let commands = [
                command(&[&"UNWATCH"]),
                command(&[&"WATCH", &key]),
                command(&[&"GET", &key]),
            ];
            let mut frames = link.exchange(&commands).await?;
            let found = frames.swap_remove(2);
            accepted(frames.swap_remove(1))?;
            Ok(value(found, padding)? == Some(from) || invalidate_watch(link, &conflict).await?)
        };
        if !before_write(context, compare).await? {
            return Ok(false);
        }
        let set = command(&[&"SET", &key, &padding.encode(to)]);
        match transaction(link, vec![set]).await? {
            Some(_) => self.replicate(context).await.map(|()| true),
            None => Ok(false),
        }
    }

    async fn execute(&mut self, steps: &[Step], context: Context<'_>) -> Result<Vec<Content>, RequestError> {
        let commands = steps
            .iter()
            .map(|step| command_of(&self.config.tag, step))
            .collect::<Result<Vec<_>, _>>()?;
        let link = self.link(context).await?;
        let frames = match commands.len() {
            1 => link.exchange(&commands).await?,
            _ => (transaction(link, commands).await?)
                .ok_or_else(|| (ErrorCode::TXN_CONFLICT, "EXEC returned nil".to_owned()))?,
        };
        let contents = steps
            .iter()
            .zip(frames)
            .map(|(step, frame)| content_of(step, frame));
        let contents = contents.collect::<Result<_, _>>()?;
        if !steps.iter().all(Step::is_read) {
            self.replicate(context).await?;
        }
        Ok(contents)
    }

    fn server(&self) -> Option<NodeId> {
        self.server
    }
}
