//! Transactions in SQL databases. Each runs statement by statement, as an application's would, at the isolation level
//! that its read mode names.
//!
//! Every object is a row of one table, with its name and its value as text. An increment reads the number and then
//! writes it, so that an update is lost if the isolation level allows that.

use std::sync::Arc;

use serde_json::Value;
use splitbrain_consensus::{NodeId, Version};
use splitbrain_service::forms;
use splitbrain_service::objects::{Content, Kind, Object, Objects, Step};
use splitbrain_service::wire::{ErrorCode, Reply, ReplyBody, RequestBody, Served};
use tokio::sync::Mutex;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout_at};

use super::SINGLE_ROW;
use super::rows::{RowStep, Table};
use crate::call::{Call, Completion};
use crate::client::MALFORMED;
use crate::client::register_name;
use crate::optimistic::{decode, encode, name};
use crate::padding::Padding;

/// Why a statement failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StatementError {
    /// The transaction was rolled back because of a conflict.
    Conflict(String),
    /// The database rejected the statement.
    Refused(String),
    /// There was no response.
    NoResponse(String),
}

/// A session with a database, which has one transaction at a time.
pub(super) trait Session {
    /// How the values of registers are padded.
    fn padding(&self) -> Padding;

    /// The lock to hold from a `COMMIT` to its response, if clients commit one at a time.
    fn commit_lock(&self) -> Option<Arc<Mutex<()>>> {
        None
    }

    /// Begins a transaction of the level that this read mode names.
    async fn begin(&mut self, read_mode: &str, is_read_only: bool) -> Result<(), StatementError>;

    /// Reads the row with this name, if it exists.
    async fn read(&mut self, name: &str) -> Result<Option<String>, StatementError>;

    /// Sets the row's value.
    async fn write(&mut self, name: &str, text: &str) -> Result<(), StatementError>;

    /// Appends to the row's value.
    async fn append(&mut self, name: &str, text: &str) -> Result<(), StatementError>;

    /// Executes a statement that names the tables as they are called in the sandbox.
    async fn query(&mut self, sql: &str) -> Result<Table, StatementError>;

    /// Commits the transaction.
    async fn commit(&mut self) -> Result<(), StatementError>;

    /// Rolls the transaction back.
    async fn roll_back(&mut self) -> Result<(), StatementError>;
}

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RequestFailure {
    code: ErrorCode,
    text: String,
    /// Whether a transaction may still be open, in which case the session cannot be reused.
    is_open: bool,
    /// The value that a register held instead of the expected one.
    found: Option<i64>,
}

impl RequestFailure {
    pub(super) fn new(code: ErrorCode, text: impl Into<String>) -> Self {
        Self {
            code,
            text: text.into(),
            is_open: false,
            found: None,
        }
    }

    /// A transaction cannot take effect before its `COMMIT` is sent.
    pub(super) fn before_commit(error: StatementError) -> Self {
        match error {
            StatementError::Conflict(text) => Self::new(ErrorCode::TXN_CONFLICT, text),
            StatementError::Refused(text) => Self::new(ErrorCode::ABORT, text),
            StatementError::NoResponse(text) => Self::new(ErrorCode::TEMPORARILY_UNAVAILABLE, text),
        }
    }

    /// A commit that failed with a conflict had no effect. After any other error, the outcome is unknown.
    fn at_commit(error: StatementError) -> Self {
        match error {
            StatementError::Conflict(text) => Self::new(ErrorCode::TXN_CONFLICT, text),
            StatementError::Refused(text) | StatementError::NoResponse(text) => Self {
                is_open: true,
                ..Self::new(ErrorCode::CRASH, text)
            },
        }
    }
}

/// Executes a call. Returns its completion, and whether the session can be reused.
pub(super) async fn complete(
    session: &mut impl Session,
    call: &Call<'_>,
    node: NodeId,
) -> (Completion, bool) {
    let is_read = call.body.is_read();
    let served = serve(session, &call.body, Instant::now() + call.timeout).await;
    match served {
        Ok(body) => {
            let served = Served {
                node: Some(node),
                ..Served::default()
            };
            let reply = Reply {
                in_reply_to: None,
                served,
                body,
            };
            (Completion::of(reply, is_read), true)
        }
        Err(RequestFailure {
            code, text, is_open, ..
        }) => (Completion::without_reply(code, is_read, text), !is_open),
    }
}

async fn serve(
    session: &mut impl Session,
    body: &RequestBody<'_>,
    deadline: Instant,
) -> Result<ReplyBody, RequestFailure> {
    let register = |key: &u64| Object {
        kind: Kind::Key,
        key: register_name(*key),
    };
    let (version, single_row) = (Version(0), SINGLE_ROW.name);
    match body {
        RequestBody::Other { body, .. } => {
            let read_mode = body.get("read_mode").and_then(Value::as_str).unwrap_or_default();
            if let Some(steps) = body.get("txn").and_then(RowStep::all) {
                let executed = timeout_at(deadline, execute_row_steps(session, read_mode, &steps)).await;
                let txn = conclude(session, executed, deadline).await?;
                let fields = [
                    ("type".to_owned(), "txn_ok".into()),
                    ("txn".to_owned(), txn.into()),
                ];
                return Ok(ReplyBody::Other(fields.into_iter().collect()));
            }
            let asked = forms::asked(body).map_err(|(code, text)| RequestFailure::new(code, text))?;
            let results = transact(session, read_mode, None, &asked.steps, deadline).await?;
            Ok(ReplyBody::Other(asked.form.answer(results)))
        }
        RequestBody::Read { key, .. } => {
            let value = match transact(session, single_row, None, &[Step::Read(register(key))], deadline)
                .await?[..]
            {
                [Content::Number(value)] => Some(value),
                [Content::Nothing] => None,
                _ => {
                    return Err(RequestFailure::new(
                        MALFORMED,
                        "a register holds a list, which no client writes",
                    ));
                }
            };
            Ok(ReplyBody::ReadOk { value, version })
        }
        RequestBody::Write { key, value } => {
            transact(
                session,
                single_row,
                None,
                &[Step::Write(register(key), *value)],
                deadline,
            )
            .await?;
            Ok(ReplyBody::WriteOk { version })
        }
        RequestBody::Cas { key, from, to } => {
            match transact(
                session,
                single_row,
                Some(*from),
                &[Step::Write(register(key), *to)],
                deadline,
            )
            .await
            {
                Ok(_) => Ok(ReplyBody::CasOk { version }),
                Err(RequestFailure {
                    code: code @ ErrorCode::PRECONDITION_FAILED,
                    text,
                    is_open: false,
                    found,
                }) => Ok(ReplyBody::Error {
                    code,
                    text,
                    found: found.map(|value| (value, version)),
                }),
                Err(failure) => Err(failure),
            }
        }
        _ => Err(RequestFailure::new(
            ErrorCode::NOT_SUPPORTED,
            "the SQL client does not support this request",
        )),
    }
}

/// Runs the steps as one transaction. If a value is `expected`, the object of each step must hold it.
async fn transact(
    session: &mut impl Session,
    read_mode: &str,
    expected: Option<i64>,
    steps: &[Step],
    deadline: Instant,
) -> Result<Vec<Content>, RequestFailure> {
    let executed = timeout_at(deadline, execute_steps(session, read_mode, expected, steps)).await;
    conclude(session, executed, deadline).await
}

/// Commits a transaction whose steps were executed, and otherwise rolls it back.
async fn conclude<T>(
    session: &mut impl Session,
    executed: Result<Result<T, RequestFailure>, Elapsed>,
    deadline: Instant,
) -> Result<T, RequestFailure> {
    let open = |code, text: &str| RequestFailure {
        is_open: true,
        ..RequestFailure::new(code, text)
    };
    let results = match executed {
        Ok(Ok(results)) => results,
        Ok(Err(mut failure)) => {
            let rollback = timeout_at(deadline, session.roll_back()).await;
            failure.is_open = !matches!(rollback, Ok(Ok(())));
            return Err(failure);
        }
        Err(_) => {
            let text = "timed out before COMMIT, so nothing was committed";
            return Err(open(ErrorCode::TEMPORARILY_UNAVAILABLE, text));
        }
    };
    let _guard = match session.commit_lock() {
        Some(lock) => Some(timeout_at(deadline, lock.lock_owned()).await.map_err(|_| {
            let text = "timed out while another client was committing, so nothing was committed";
            open(ErrorCode::TEMPORARILY_UNAVAILABLE, text)
        })?),
        None => None,
    };
    match timeout_at(deadline, session.commit()).await {
        Ok(Ok(())) => Ok(results),
        Ok(Err(error)) => Err(RequestFailure::at_commit(error)),
        Err(_) => Err(open(ErrorCode::TIMEOUT, "COMMIT timed out")),
    }
}

/// Begins the transaction and executes its steps, without committing it.
async fn execute_steps(
    session: &mut impl Session,
    read_mode: &str,
    expected: Option<i64>,
    steps: &[Step],
) -> Result<Vec<Content>, RequestFailure> {
    session
        .begin(read_mode, steps.iter().all(Step::is_read))
        .await
        .map_err(RequestFailure::before_commit)?;
    let mut results = Vec::with_capacity(steps.len());
    for step in steps {
        if let Some(expected) = expected
            && let held = read_object(session, step.object()).await?
            && held != Content::Number(expected)
        {
            let found = if let Content::Number(value) = held {
                Some(value)
            } else {
                None
            };
            return Err(RequestFailure {
                found,
                ..RequestFailure::new(ErrorCode::PRECONDITION_FAILED, "the register holds another value")
            });
        }
        results.push(execute_step(session, step).await?);
    }
    Ok(results)
}

/// The same for steps on rows.
async fn execute_row_steps(
    session: &mut impl Session,
    read_mode: &str,
    steps: &[RowStep<'_>],
) -> Result<Vec<Value>, RequestFailure> {
    let begun = session.begin(read_mode, steps.iter().all(RowStep::is_read)).await;
    begun.map_err(RequestFailure::before_commit)?;
    let mut results = Vec::with_capacity(steps.len());
    for step in steps {
        results.push(step.execute(session).await?);
    }
    Ok(results)
}

async fn execute_step(session: &mut impl Session, step: &Step) -> Result<Content, RequestFailure> {
    let failed = RequestFailure::before_commit;
    match step {
        Step::Read(object) => read_object(session, object).await,
        Step::Write(object, value) => {
            let text = padding_of(session, object).encode(*value);
            session.write(&name(object), &text).await.map_err(failed)?;
            Ok(Content::Nothing)
        }
        Step::Append(object, value) if object.kind != Kind::Log => {
            let text = encode(&Content::List(vec![*value]));
            session.append(&name(object), &text).await.map_err(failed)?;
            Ok(Content::Nothing)
        }
        Step::Add(object, _) | Step::Append(object, _) | Step::Take(object) | Step::ReadFrom(object, _) => {
            let mut objects = Objects::from_iter([(object.clone(), read_object(session, object).await?)]);
            let results = objects.execute(Version(0), &[step.clone(), Step::Read(object.clone())]);
            let Ok(Ok([result, after])) = results.map(<[Content; 2]>::try_from) else {
                return Err(RequestFailure::new(
                    MALFORMED,
                    "a row does not have the type that was written",
                ));
            };
            if !step.is_read() {
                session
                    .write(&name(object), &encode(&after))
                    .await
                    .map_err(failed)?;
            }
            Ok(result)
        }
        _ => Err(RequestFailure::new(
            ErrorCode::NOT_SUPPORTED,
            "the SQL client does not support this request",
        )),
    }
}

/// Only registers are padded.
fn padding_of(session: &impl Session, object: &Object) -> Padding {
    match object.kind {
        Kind::Key => session.padding(),
        _ => Padding::NONE,
    }
}

/// The content of an object's row. A text that cannot be decoded is quoted in the error.
async fn read_object(session: &mut impl Session, object: &Object) -> Result<Content, RequestFailure> {
    let text = session
        .read(&name(object))
        .await
        .map_err(RequestFailure::before_commit)?;
    let text = text.unwrap_or_default();
    // The key of a transaction may hold a list.
    let text = match text.is_empty() || text.ends_with(',') {
        true => &text,
        false => padding_of(session, object).strip_text(&text),
    };
    decode(text.as_bytes()).map_err(|(code, text)| RequestFailure::new(code, text))
}

#[cfg(test)]
mod tests;
