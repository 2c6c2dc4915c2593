//! A request, and what its result says about the operation.
//!
//! An operation is `fail` only if it certainly had no effect. Once a byte of the request may have been sent, only the node's
//! response is certain, so a broken connection or a timeout is `info`. A read that returns no value is always `fail`.

use std::borrow::Cow;
use std::io;
use std::time::Duration;

use splitbrain_service::wire::{ErrorCode, Outcome, Reply, ReplyBody, RequestBody, Served, outcome_of};

use crate::client::{MALFORMED, UNAUTHORIZED};
use crate::secrets::redact;

/// The error of a call whose client failed, as opposed to the server. It ends the run with an error.
pub const CLIENT_FAILED: ErrorCode = ErrorCode(u16::MAX - 4);

/// Marks a response beyond the size limit. Its outcome is unknown.
pub(crate) const TOO_LARGE: ErrorCode = ErrorCode(u16::MAX - 5);

/// One request and its time limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call<'a> {
    /// The request.
    pub body: RequestBody<'a>,
    /// Counted from the start of the call.
    pub timeout: Duration,
}

impl Call<'_> {
    /// The completion for a response, which may be an error.
    #[must_use]
    pub fn respond(&self, body: ReplyBody) -> Completion {
        let reply = Reply {
            in_reply_to: None,
            served: Served::default(),
            body,
        };
        Completion::of(reply, self.body.is_read())
    }

    /// The completion for a call without a response. The code decides the outcome: a write is `info` after
    /// [`ErrorCode::TIMEOUT`] or [`ErrorCode::CRASH`], and `fail` after a [definite](ErrorCode::is_definite) error.
    #[must_use]
    pub fn error(&self, code: ErrorCode, text: impl Into<String>) -> Completion {
        Completion::without_reply(code, self.body.is_read(), text.into())
    }
}

/// How a call ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completion {
    /// The outcome of the operation.
    pub outcome: Outcome,
    /// The node's response, which may be an error; `None` if there was none.
    pub reply: Option<Reply>,
    /// The error code, unless the operation is ok.
    pub error: Option<ErrorCode>,
    /// The error message; empty if the operation is ok.
    pub text: String,
    /// Whether the response was malformed. That ends the run.
    pub is_unreadable: bool,
}

impl Completion {
    /// The completion of an operation whose node could not be reached. It had no effect.
    #[must_use]
    pub fn unreachable(error: &io::Error) -> Self {
        Self::without_reply(
            ErrorCode::NODE_NOT_FOUND,
            true,
            format!("cannot connect: {error}"),
        )
    }

    /// The completion of a call without a response.
    #[must_use]
    pub fn without_reply(code: ErrorCode, is_read: bool, text: String) -> Self {
        let is_unreadable = matches!(code, MALFORMED | CLIENT_FAILED);
        let code = match code {
            UNAUTHORIZED => ErrorCode::ABORT,
            MALFORMED => ErrorCode::CRASH,
            _ => code,
        };
        Self {
            outcome: outcome_of(if is_unreadable { ErrorCode::CRASH } else { code }, is_read),
            reply: None,
            error: Some(code),
            text,
            is_unreadable,
        }
        .masked()
    }

    /// Both constructors end with this call, so no error message of a driver has a secret.
    fn masked(mut self) -> Self {
        if let Cow::Owned(text) = redact(&self.text) {
            self.text = text;
        }
        self
    }

    /// Whether the client failed, as opposed to the server, whose own error codes may include [`CLIENT_FAILED`].
    #[must_use]
    pub fn is_client_failure(&self) -> bool {
        self.is_unreadable && self.error == Some(CLIENT_FAILED)
    }

    /// Whether the node responded, but with more than a driver accepts.
    #[must_use]
    pub fn is_too_large(&self) -> bool {
        self.reply.is_none() && self.error == Some(TOO_LARGE)
    }

    /// The completion of a call with this response.
    #[must_use]
    pub fn of(reply: Reply, is_read: bool) -> Self {
        let (outcome, error, text) = match &reply.body {
            ReplyBody::Error { code, text, .. } => (outcome_of(*code, is_read), Some(*code), text.clone()),
            _ => (Outcome::Ok, None, String::new()),
        };
        Self {
            outcome,
            reply: Some(reply),
            error,
            text,
            is_unreadable: false,
        }
        .masked()
    }
}
