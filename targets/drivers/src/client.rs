//! What most drivers share: the dispatch of calls, their time limit, and the outcome of an error.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use http_body_util::LengthLimitError;
use splitbrain_consensus::{NodeId, Version};
use splitbrain_service::forms;
use splitbrain_service::objects::{Content, Step};
use splitbrain_service::wire::{ErrorCode, LineTooLong, Reply, ReplyBody, RequestBody, Served};
use tokio::time::{Instant, timeout, timeout_at};

use crate::call::{Call, Completion, TOO_LARGE};
use crate::connector::{Connector, rejection};
use crate::driver::Connection;
use crate::key_access::KeyAccess;
use crate::optimistic::{RequestError, without_effect};
use crate::status::StatusError;
use crate::stream::Stream;

/// Marks a response or a stored value that cannot be decoded. It is a finding that ends the run, and never reaches a history.
pub(crate) const MALFORMED: ErrorCode = ErrorCode(u16::MAX - 1);
/// Marks credentials or TLS settings that the server does not accept.
pub(crate) const UNAUTHORIZED: ErrorCode = ErrorCode(u16::MAX - 2);
/// The size limit of a response.
pub(crate) const RESPONSE_BYTES_MAX: usize = 64 << 20;
/// How often a client asks its own node again which node is the primary.
pub(crate) const ROUTE_INTERVAL: Duration = Duration::from_millis(250);

/// The circumstances of one operation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Context<'a> {
    /// Empty for an operation that writes.
    pub(crate) read_mode: &'a str,
    pub(crate) deadline: Instant,
}

/// The operations of a store without versions. The code of an error decides its outcome.
#[async_trait]
pub(crate) trait Client: Send {
    async fn read(&mut self, _key: u64, _context: Context<'_>) -> Result<Option<i64>, RequestError> {
        Err(unsupported())
    }

    async fn write(&mut self, _key: u64, _value: i64, _context: Context<'_>) -> Result<(), RequestError> {
        Err(unsupported())
    }

    async fn delete(&mut self, _key: u64, _context: Context<'_>) -> Result<(), RequestError> {
        Err(unsupported())
    }

    /// Returns whether the value was set. `false` is no observation of the register: it says only that nothing was written.
    async fn cas(
        &mut self,
        _key: u64,
        _from: i64,
        _to: i64,
        _context: Context<'_>,
    ) -> Result<bool, RequestError> {
        Err(unsupported())
    }

    /// Executes the steps of any other workload, and returns a result for each.
    async fn execute(&mut self, steps: &[Step], context: Context<'_>) -> Result<Vec<Content>, RequestError>;

    /// The node that served the last operation, if that is certain.
    fn server(&self) -> Option<NodeId> {
        None
    }
}

pub(crate) fn unsupported() -> RequestError {
    let text = "the driver does not support this request; choose another workload";
    (ErrorCode::NOT_SUPPORTED, text.to_owned())
}

pub(crate) fn malformed(text: impl Into<String>) -> RequestError {
    (MALFORMED, text.into())
}

pub(crate) fn too_large() -> RequestError {
    let text = format!(
        "a response exceeds Splitbrain's limit of {} MiB",
        RESPONSE_BYTES_MAX >> 20
    );
    (TOO_LARGE, text)
}

/// Whether reading failed at the size limit of a line.
pub(crate) fn is_too_long(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<LineTooLong>())
}

/// Whether reading failed because a response is invalid. TLS reports a corrupted record as invalid data too.
pub(crate) fn is_malformed(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidData
        && !is_too_long(error)
        && !error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>())
}

/// A connection failed while a request may have been in flight.
#[expect(clippy::needless_pass_by_value, reason = "it is an argument of `map_err`")]
pub(crate) fn connection_failed(error: io::Error) -> RequestError {
    failure(&error)
}

/// The same for the error of a library.
pub(crate) fn failure(error: &(dyn std::error::Error + 'static)) -> RequestError {
    match rejection(error) {
        Some(text) => (UNAUTHORIZED, text),
        None if error.is::<LengthLimitError>() => too_large(),
        None => (ErrorCode::CRASH, format!("the connection failed: {error}")),
    }
}

/// Nothing was sent, or the server rejected the request before it executed it.
pub(crate) fn unavailable(text: impl std::fmt::Display) -> RequestError {
    (ErrorCode::TEMPORARILY_UNAVAILABLE, text.to_string())
}

pub(crate) async fn dial(connector: &Connector, addr: SocketAddr) -> Result<Stream, RequestError> {
    let connected = connector.connect(addr).await;
    connected.map_err(|error| unreachable(addr, &error))
}

pub(crate) fn unreachable(addr: SocketAddr, error: &io::Error) -> RequestError {
    match rejection(error) {
        Some(text) => (UNAUTHORIZED, text),
        None => (
            ErrorCode::NODE_NOT_FOUND,
            format!("cannot connect to {addr}: {error}"),
        ),
    }
}

/// Awaits the part of an operation that precedes its write. However that fails, the operation has no effect.
pub(crate) async fn before_write<T>(
    context: Context<'_>,
    work: impl Future<Output = Result<T, RequestError>>,
) -> Result<T, RequestError> {
    let result = timeout_at(context.deadline, work).await;
    let result = result.unwrap_or_else(|_| Err(unavailable("timed out before the write was sent")));
    result.map_err(without_effect)
}

/// Awaits a status request or a preparation.
pub(crate) async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, RequestError>>,
) -> Result<T, StatusError> {
    match timeout(limit, work).await {
        Ok(result) => result.map_err(no_status),
        Err(_) => Err(StatusError::NoAnswer("the request timed out".to_owned())),
    }
}

pub(crate) fn no_status((code, text): RequestError) -> StatusError {
    match code {
        MALFORMED | UNAUTHORIZED => StatusError::Rejected(text),
        _ => StatusError::NoAnswer(text),
    }
}

/// A [`Client`] as a [`Connection`].
pub(crate) struct Calls {
    client: Box<dyn Client>,
    is_usable: bool,
}

impl Calls {
    pub(crate) fn of(client: impl Client + 'static) -> Box<dyn Connection> {
        Box::new(Self {
            client: Box::new(client),
            is_usable: true,
        })
    }

    async fn serve(&mut self, body: &RequestBody<'_>, deadline: Instant) -> Result<ReplyBody, RequestError> {
        let version = Version(0);
        let read_mode = match body {
            RequestBody::Read { read_mode, .. } => read_mode.as_deref(),
            RequestBody::Other { body, .. } => body.get("read_mode").and_then(|mode| mode.as_str()),
            _ => None,
        };
        let context = Context {
            read_mode: read_mode.unwrap_or_default(),
            deadline,
        };
        Ok(match *body {
            RequestBody::Read { key, .. } => ReplyBody::ReadOk {
                value: self.client.read(key, context).await?,
                version,
            },
            RequestBody::Write { key, value } => {
                self.client.write(key, value, context).await?;
                ReplyBody::WriteOk { version }
            }
            RequestBody::Cas { key, from, to } => match self.client.cas(key, from, to, context).await? {
                true => ReplyBody::CasOk { version },
                false => ReplyBody::error(ErrorCode::PRECONDITION_FAILED, "the register holds another value"),
            },
            RequestBody::Other { ref body, .. } => {
                if let Some((key, access)) = KeyAccess::parse(body)? {
                    let mut found = None;
                    match access {
                        KeyAccess::Get => found = self.client.read(key, context).await?,
                        KeyAccess::Set(value) => self.client.write(key, value, context).await?,
                        KeyAccess::Unset => self.client.delete(key, context).await?,
                    }
                    return Ok(access.reply(found));
                }
                let asked = forms::asked(body)?;
                ReplyBody::Other(
                    asked
                        .form
                        .answer(self.client.execute(&asked.steps, context).await?),
                )
            }
            _ => return Err(unsupported()),
        })
    }
}

#[async_trait]
impl Connection for Calls {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        let deadline = Instant::now() + call.timeout;
        self.is_usable = false;
        let result = timeout_at(deadline, self.serve(&call.body, deadline)).await;
        let result = result.unwrap_or_else(|_| Err((ErrorCode::TIMEOUT, "the request timed out".to_owned())));
        // After any other error, a response may still arrive, or the primary may have changed.
        self.is_usable = matches!(result, Ok(_) | Err((ErrorCode::TXN_CONFLICT, _)));
        let result = match result {
            Err((code @ ErrorCode::NOT_SUPPORTED, text)) => Ok(ReplyBody::error(code, text)),
            result => result,
        };
        match result {
            Ok(body) => {
                let served = Served {
                    node: self.client.server(),
                    ..Served::default()
                };
                let reply = Reply {
                    in_reply_to: None,
                    served,
                    body,
                };
                Completion::of(reply, call.body.is_read())
            }
            Err((code, text)) => call.error(code, text),
        }
    }

    fn is_usable(&self) -> bool {
        self.is_usable
    }
}

/// The name of a register in a store.
pub(crate) fn register_name(key: u64) -> String {
    format!("Register-{key}")
}

/// The integer that a stored text spells.
pub(crate) fn integer(text: &str) -> Result<i64, RequestError> {
    text.trim().parse().map_err(|_| {
        let text = crate::transcript::excerpt(text.as_bytes());
        malformed(format!("`{text}` is not a value that was written"))
    })
}
