//! Replies and their encoding.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Number, Value};
use splitbrain_consensus::{CatchUp, Incarnation, Members, NodeId, Role, Version};

use super::digest::Digest;
use super::error_codes::ErrorCode;
use super::names::{Named, catch_up_named, role_named};
use crate::objects::Refused;
use crate::operation::Response;

/// A node's reply to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The `msg_id` of the request; `None` only in the error for a line whose `msg_id` could not be read.
    pub in_reply_to: Option<u64>,
    /// The node that served it.
    pub served: Served,
    /// The body.
    pub body: ReplyBody,
}

/// The node that served a request, as far as known. Errors may omit all fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Served {
    /// The node whose state machine produced the result.
    pub node: Option<NodeId>,
    /// The incarnation of that node, if it is the one that the client is connected to. A node's guarantees for local
    /// reads hold within one incarnation.
    pub incarnation: Option<Incarnation>,
    /// Its role, in its own view.
    pub role: Option<Role>,
    /// The term or epoch in which it had that role.
    pub era: Option<Era>,
}

/// A term or an epoch, depending on the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Era {
    /// Raft's current term.
    Term(u64),
    /// ZAB's current epoch.
    Epoch(u64),
}

impl Era {
    /// The number itself.
    #[must_use]
    pub fn number(self) -> u64 {
        match self {
            Self::Term(number) | Self::Epoch(number) => number,
        }
    }
}

/// The body of a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplyBody {
    /// The session can continue on this node.
    ConnectOk,
    /// The value of a register.
    ReadOk {
        /// Its value, or `None` at version 0 if it was never written.
        value: Option<i64>,
        /// The version of the write that put it there.
        version: Version,
    },
    /// The value is stored.
    WriteOk {
        /// The version of this write.
        version: Version,
    },
    /// The compare succeeded and the new value is stored.
    CasOk {
        /// The version of this write.
        version: Version,
    },
    /// The node's status. The remaining fields are in [`Reply::served`], and are always present.
    StatusOk {
        /// Its leader, which may be the node itself.
        leader: Option<NodeId>,
        /// The highest version that it knows to be committed.
        committed: Version,
        /// The highest version applied to its state machine.
        applied: Version,
        /// The highest version in its log.
        last: Version,
        /// How the node is catching up with its leader. The default is not at all.
        catch_up: CatchUp,
        /// A digest of its state up to `applied`, if it reports one.
        digest: Option<Digest>,
        /// How long the oldest in-doubt transaction has held its locks, in milliseconds. Only nodes that take locks
        /// report it.
        in_doubt_ms: Option<u64>,
    },
    /// The cluster's membership, as the node knows it.
    MembersOk(Members),
    /// The membership change was accepted, or is already in effect.
    ChangeMembersOk,
    /// The leadership transfer was accepted.
    TransferLeadershipOk,
    /// The reply for a workload other than registers: all fields except the common ones.
    Other(Map<String, Value>),
    /// There is no result.
    Error {
        /// The error code.
        code: ErrorCode,
        /// The error message.
        text: String,
        /// The value that a failed compare (22) found, with its version. It is equivalent to a read.
        found: Option<(i64, Version)>,
    },
}

impl ReplyBody {
    /// An error that carries nothing but its reason.
    #[must_use]
    pub fn error(code: ErrorCode, text: impl Into<String>) -> Self {
        Self::Error {
            code,
            text: text.into(),
            found: None,
        }
    }
}

impl From<Response> for ReplyBody {
    fn from(response: Response) -> Self {
        match response {
            Response::Value { value, version } => Self::ReadOk { value, version },
            Response::Written { version } => Self::WriteOk { version },
            Response::Swapped { version } => Self::CasOk { version },
            Response::Mismatch { found, version } => Self::Error {
                code: ErrorCode::PRECONDITION_FAILED,
                text: format!("the register holds {found}"),
                found: Some((found, version)),
            },
            Response::Missing => Self::error(ErrorCode::KEY_DOES_NOT_EXIST, "the register was never written"),
            Response::Malformed => Self::error(
                ErrorCode::MALFORMED_REQUEST,
                "the state machine does not know the request",
            ),
            Response::Refused(Refused::Held(token)) => Self::error(
                ErrorCode::PRECONDITION_FAILED,
                format!("the lock is held by the token {token}"),
            ),
            Response::Refused(Refused::NotHeld) => Self::error(
                ErrorCode::PRECONDITION_FAILED,
                "the token does not currently hold the lock",
            ),
            // The results of steps are returned in the format of their request. See `forms`.
            Response::Refused(Refused::TypeMismatch) | Response::Steps(_) => {
                Self::error(ErrorCode::PRECONDITION_FAILED, "the object has a different type")
            }
        }
    }
}

/// Why a line is not a valid reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a reply: {0}")]
pub struct UnreadableReply(String);

#[derive(Serialize, Deserialize)]
struct Envelope<'a> {
    #[serde(borrow)]
    src: Cow<'a, str>,
    #[serde(borrow)]
    dest: Cow<'a, str>,
    #[serde(borrow)]
    body: Fields<'a>,
}

/// All fields of all bodies, as in requests.
#[derive(Default, Serialize, Deserialize)]
struct Fields<'a> {
    #[serde(rename = "type", borrow)]
    kind: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    in_reply_to: Option<u64>,
    /// The outer option is whether the field is present, and the inner one is `None` for null.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    value: Option<Option<i64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<Number>,
    #[serde(borrow, skip_serializing_if = "Option::is_none")]
    text: Option<Cow<'a, str>>,
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    found: Option<Option<i64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<Named>,
    #[serde(borrow, skip_serializing_if = "Option::is_none")]
    role: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    term: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    epoch: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    incarnation: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    leader: Option<Named>,
    #[serde(skip_serializing_if = "Option::is_none")]
    committed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    applied: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last: Option<u64>,
    #[serde(borrow, skip_serializing_if = "Option::is_none")]
    catch_up: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    digest: Option<Digest>,
    #[serde(skip_serializing_if = "Option::is_none")]
    in_doubt_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    voters: Option<Vec<Named>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    outgoing: Option<Vec<Named>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    observers: Option<Vec<Named>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    is_committed: Option<bool>,
}

impl Fields<'_> {
    fn era(&self) -> Option<Era> {
        self.term.map(Era::Term).or(self.epoch.map(Era::Epoch))
    }
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<i64>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// Appends a reply of node `src` to client `dest` as a line, newline included.
pub fn encode_reply(out: &mut Vec<u8>, src: NodeId, dest: &str, reply: &Reply) {
    match &reply.body {
        ReplyBody::Other(body) => encode(out, src, dest, &completed(fields(reply), body)),
        _ => encode(out, src, dest, &fields(reply)),
    }
}

fn encode(out: &mut Vec<u8>, src: NodeId, dest: &str, body: &impl Serialize) {
    #[derive(Serialize)]
    struct Outgoing<'a, B> {
        src: Named,
        dest: &'a str,
        body: &'a B,
    }
    let src = Named(src);
    serde_json::to_writer(&mut *out, &Outgoing { src, dest, body })
        .expect("plain fields always encode into a vector");
    out.push(b'\n');
}

/// The common fields, followed by those of this reply.
fn completed(common: Fields<'_>, body: &Map<String, Value>) -> Map<String, Value> {
    let mut message = match serde_json::to_value(common) {
        Ok(Value::Object(common)) => common,
        _ => Map::new(),
    };
    message.extend(body.clone());
    message
}

fn fields(reply: &Reply) -> Fields<'_> {
    let Served {
        node,
        incarnation,
        role,
        era,
    } = reply.served;
    let (term, epoch) = match era {
        None => (None, None),
        Some(Era::Term(term)) => (Some(term), None),
        Some(Era::Epoch(epoch)) => (None, Some(epoch)),
    };
    let mut fields = Fields {
        in_reply_to: reply.in_reply_to,
        node: node.map(Named),
        role: role.map(|role| Cow::Borrowed(role.name())),
        term,
        epoch,
        incarnation: incarnation.map(|Incarnation(number)| number),
        ..Fields::default()
    };
    let kind = match &reply.body {
        ReplyBody::ConnectOk => "connect_ok",
        ReplyBody::ReadOk { value, version } => {
            (fields.value, fields.version) = (Some(*value), Some(version.0));
            "read_ok"
        }
        ReplyBody::WriteOk { version } => {
            fields.version = Some(version.0);
            "write_ok"
        }
        ReplyBody::CasOk { version } => {
            fields.version = Some(version.0);
            "cas_ok"
        }
        ReplyBody::StatusOk {
            leader,
            committed,
            applied,
            last,
            catch_up,
            digest,
            in_doubt_ms,
        } => {
            fields.leader = leader.map(Named);
            fields.in_doubt_ms = *in_doubt_ms;
            fields.digest = *digest;
            fields.catch_up = Some(Cow::Borrowed(catch_up.name()));
            (fields.committed, fields.applied, fields.last) =
                (Some(committed.0), Some(applied.0), Some(last.0));
            "status_ok"
        }
        ReplyBody::MembersOk(Members {
            voters,
            outgoing,
            observers,
            since,
            committed,
        }) => {
            fields.voters = Some(named(voters));
            fields.outgoing = Some(named(outgoing));
            fields.observers = Some(named(observers));
            (fields.version, fields.is_committed) = (Some(since.0), Some(*committed));
            "members_ok"
        }
        ReplyBody::ChangeMembersOk => "change_members_ok",
        ReplyBody::TransferLeadershipOk => "transfer_leadership_ok",
        // Its own `type` field replaces this.
        ReplyBody::Other(_) => "",
        ReplyBody::Error { code, text, found } => {
            (fields.code, fields.text) = (Some(code.0.into()), Some(Cow::Borrowed(text.as_str())));
            if *code == ErrorCode::PRECONDITION_FAILED || *code == ErrorCode::KEY_DOES_NOT_EXIST {
                fields.found = Some(found.map(|(value, _)| value));
                fields.version = found.map(|(_, version)| version.0);
            }
            "error"
        }
    };
    fields.kind = Cow::Borrowed(kind);
    fields
}

fn named(nodes: &[NodeId]) -> Vec<Named> {
    nodes.iter().copied().map(Named).collect()
}

/// Parses a line, without its newline, as a reply. The serving node may be omitted, and unknown fields are ignored. The
/// version is required, because no default would be correct.
///
/// # Errors
/// If the line is not JSON, lacks a required field, or has an unknown type.
pub fn decode_reply(line: &[u8]) -> Result<Reply, UnreadableReply> {
    let Envelope { body: fields, .. } = read(line)?;
    Ok(Reply {
        in_reply_to: fields.in_reply_to,
        served: served(&fields)?,
        body: body(fields)?,
    })
}

/// Parses a line as the reply for a workload other than registers. Errors have the usual format.
///
/// # Errors
/// If the line is not JSON, or not a reply.
pub fn decode_other_reply(line: &[u8]) -> Result<Reply, UnreadableReply> {
    #[derive(Deserialize)]
    struct Envelope {
        body: Map<String, Value>,
    }
    #[derive(Deserialize)]
    struct Common<'a> {
        #[serde(borrow)]
        body: CommonFields<'a>,
    }
    /// The common fields of a reply whose other fields may have any type.
    #[derive(Deserialize)]
    struct CommonFields<'a> {
        in_reply_to: Option<u64>,
        node: Option<Named>,
        #[serde(borrow)]
        role: Option<Cow<'a, str>>,
        term: Option<u64>,
        epoch: Option<u64>,
        incarnation: Option<u64>,
    }
    let Envelope { mut body } = read(&super::big_integers::wrap(line))?;
    match body.get("type").and_then(Value::as_str) {
        None => return Err(UnreadableReply("it has no `type`".to_owned())),
        Some("error") => return decode_reply(line),
        Some(_) => {}
    }
    let Common { body: common } = read(line)?;
    let fields = Fields {
        node: common.node,
        role: common.role,
        term: common.term,
        epoch: common.epoch,
        incarnation: common.incarnation,
        ..Fields::default()
    };
    for name in ["in_reply_to", "node", "role", "term", "epoch", "incarnation"] {
        body.remove(name);
    }
    Ok(Reply {
        in_reply_to: common.in_reply_to,
        served: served(&fields)?,
        body: ReplyBody::Other(body),
    })
}

fn read<'a, T: Deserialize<'a>>(line: &'a [u8]) -> Result<T, UnreadableReply> {
    serde_json::from_slice(line).map_err(|error| UnreadableReply(error.to_string()))
}

fn served(fields: &Fields<'_>) -> Result<Served, UnreadableReply> {
    let role = match fields.role.as_deref() {
        None => None,
        Some(name) => {
            Some(role_named(name).ok_or_else(|| UnreadableReply(format!("unknown role {name:?}")))?)
        }
    };
    Ok(Served {
        node: fields.node.as_ref().map(|Named(id)| *id),
        incarnation: fields.incarnation.map(Incarnation),
        role,
        era: fields.era(),
    })
}

fn body(fields: Fields<'_>) -> Result<ReplyBody, UnreadableReply> {
    let lacks = |field| UnreadableReply(format!("{} lacks the field `{field}`", fields.kind));
    let version = || fields.version.map(Version).ok_or_else(|| lacks("version"));
    Ok(match fields.kind.as_ref() {
        "connect_ok" => ReplyBody::ConnectOk,
        "read_ok" => ReplyBody::ReadOk {
            value: fields.value.ok_or_else(|| lacks("value"))?,
            version: version()?,
        },
        "write_ok" => ReplyBody::WriteOk { version: version()? },
        "cas_ok" => ReplyBody::CasOk { version: version()? },
        "status_ok" => {
            fields.role.as_ref().ok_or_else(|| lacks("role"))?;
            fields.era().ok_or_else(|| lacks("term` or `epoch"))?;
            ReplyBody::StatusOk {
                leader: fields.leader.map(|Named(id)| id),
                committed: Version(fields.committed.ok_or_else(|| lacks("committed"))?),
                applied: Version(fields.applied.ok_or_else(|| lacks("applied"))?),
                last: Version(fields.last.ok_or_else(|| lacks("last"))?),
                catch_up: match fields.catch_up.as_deref() {
                    None => CatchUp::None,
                    Some(name) => catch_up_named(name)
                        .ok_or_else(|| UnreadableReply(format!("unknown catch_up {name:?}")))?,
                },
                digest: fields.digest,
                in_doubt_ms: fields.in_doubt_ms,
            }
        }
        "members_ok" => {
            let since = version()?;
            let nodes = |field: Option<Vec<Named>>, name| {
                let nodes = field.ok_or_else(|| lacks(name))?;
                Ok(nodes.into_iter().map(|Named(id)| id).collect())
            };
            ReplyBody::MembersOk(Members {
                voters: nodes(fields.voters.clone(), "voters")?,
                outgoing: nodes(fields.outgoing.clone(), "outgoing")?,
                observers: nodes(fields.observers.clone(), "observers")?,
                since,
                committed: fields.is_committed.ok_or_else(|| lacks("is_committed"))?,
            })
        }
        "change_members_ok" => ReplyBody::ChangeMembersOk,
        "transfer_leadership_ok" => ReplyBody::TransferLeadershipOk,
        "error" => {
            let number = fields.code.as_ref().ok_or_else(|| lacks("code"))?;
            let found = match fields.found.flatten() {
                Some(value) => Some((value, version()?)),
                None => None,
            };
            let text = fields.text.unwrap_or_default();
            // A third-party system may have its own codes, of any size. The number is kept for debugging.
            let (code, text) = match number.as_u64().and_then(|code| u16::try_from(code).ok()) {
                Some(code) => (ErrorCode(code), text.into_owned()),
                None => (ErrorCode::BEYOND, format!("error {number}: {text}")),
            };
            ReplyBody::Error { code, text, found }
        }
        other => return Err(UnreadableReply(format!("unknown type {other:?}"))),
    })
}

#[cfg(test)]
mod tests;
