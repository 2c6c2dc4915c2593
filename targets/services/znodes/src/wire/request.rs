//! Request frames.

use splitbrain_consensus::Version;

use super::jute::Reader;
use super::operation as op;
use crate::operation::{Create, Error, Query, Step};

/// The longest frame that is read, bytes.
const FRAME_BYTES_MAX: usize = 4 << 20;
/// How many steps a request may have.
const STEPS_MAX: usize = 100_000;

/// Buffers received bytes, and splits them into frames.
#[derive(Debug, Default)]
pub struct Frames(Vec<u8>);

impl Frames {
    /// The buffer to which received bytes are appended.
    pub fn buffer_mut(&mut self) -> &mut Vec<u8> {
        &mut self.0
    }

    /// The next frame without its length, if all of it is there.
    ///
    /// # Errors
    /// If its declared length exceeds that of any request.
    pub fn next_frame(&mut self) -> Result<Option<Vec<u8>>, String> {
        let Some(length) = self
            .0
            .first_chunk()
            .map(|length| u32::from_be_bytes(*length) as usize)
        else {
            return Ok(None);
        };
        if length > FRAME_BYTES_MAX {
            return Err(format!(
                "a frame of {length} bytes; the limit is {FRAME_BYTES_MAX}"
            ));
        }
        if self.0.len() < 4 + length {
            return Ok(None);
        }
        let frame = self.0.drain(..4 + length).skip(4).collect();
        Ok(Some(frame))
    }
}

/// The first frame of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Connect {
    /// The highest zxid that the client has seen.
    pub last_seen: Version,
    /// The requested session timeout, in milliseconds.
    pub timeout_ms: u32,
    /// The session to resume, or 0 for a new one.
    pub session: u64,
}

/// Parses the first frame. Returns `None` if it is not a connect request, or has the wrong password.
#[must_use]
pub fn connect(frame: &[u8]) -> Option<Connect> {
    let mut reader = Reader(frame);
    let _protocol = reader.int()?;
    let connect = Connect {
        last_seen: Version(reader.long()?.cast_unsigned()),
        timeout_ms: reader.int()?.max(1).cast_unsigned(),
        session: reader.long()?.cast_unsigned(),
    };
    let password = reader.buffer()?;
    (connect.session == 0 || password == super::response::password(connect.session)).then_some(connect)
}

/// A request of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The id by which the client matches the response.
    pub xid: i32,
    /// Its number in `ZooDefs.OpCode`.
    pub operation: i32,
    /// The operation codes of its parts, if it is a multi.
    pub parts: Vec<i32>,
    /// The body.
    pub what: What,
}

/// The body of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// An update.
    Write(Vec<Step>),
    /// A read, which also sets a watch if `watches` is true.
    Read {
        /// The query.
        query: Query,
        /// Whether to set a watch.
        watches: bool,
    },
    /// Makes the server catch up with its leader.
    Sync(String),
    /// A heartbeat that keeps the session alive.
    Ping,
    /// Closes the session.
    Close,
    /// An unsupported request.
    Refused(Error),
}

/// Parses a request. Returns `None` if its header is incomplete.
#[must_use]
pub fn request(frame: &[u8]) -> Option<Request> {
    let mut reader = Reader(frame);
    let (xid, operation) = (reader.int()?, reader.int()?);
    let mut parts = Vec::new();
    let what = what(operation, &mut parts, &mut reader).unwrap_or(What::Refused(Error::Malformed));
    Some(Request {
        xid,
        operation,
        parts,
        what,
    })
}

fn what(operation: i32, parts: &mut Vec<i32>, reader: &mut Reader<'_>) -> Option<What> {
    let read = |query: fn(String) -> Query, reader: &mut Reader<'_>| {
        Some(What::Read {
            query: query(reader.text()?),
            watches: reader.flag()?,
        })
    };
    Some(match operation {
        op::EXISTS => read(Query::Exists, reader)?,
        op::GET_DATA => read(Query::Data, reader)?,
        op::GET_CHILDREN | op::GET_CHILDREN2 => read(Query::Children, reader)?,
        op::CREATE | op::CREATE2 | op::DELETE | op::SET_DATA => match step(operation, reader)? {
            Ok(step) => What::Write(vec![step]),
            Err(error) => What::Refused(error),
        },
        op::MULTI => match all(parts, reader, step)? {
            Ok(steps) => What::Write(steps),
            Err(error) => What::Refused(error),
        },
        op::MULTI_READ => match all(parts, reader, part)? {
            Ok(all) => What::Read {
                query: Query::All(all),
                watches: false,
            },
            Err(error) => What::Refused(error),
        },
        op::SYNC => What::Sync(reader.text()?),
        op::PING => What::Ping,
        op::CLOSE_SESSION => What::Close,
        _ => What::Refused(Error::Unimplemented),
    })
}

/// Parses the parts of a multi, each of which follows its operation code.
fn all<T>(
    parts: &mut Vec<i32>,
    reader: &mut Reader<'_>,
    read: fn(i32, &mut Reader<'_>) -> Option<Result<T, Error>>,
) -> Option<Result<Vec<T>, Error>> {
    let mut all = Vec::new();
    loop {
        let (operation, is_end, _error) = (reader.int()?, reader.flag()?, reader.int()?);
        if is_end {
            return Some(Ok(all));
        }
        match read(operation, reader)? {
            Ok(_) if all.len() == STEPS_MAX => return Some(Err(Error::BadArguments)),
            Ok(part) => {
                parts.push(operation);
                all.push(part);
            }
            Err(error) => return Some(Err(error)),
        }
    }
}

/// A part of a request that reads several nodes.
fn part(operation: i32, reader: &mut Reader<'_>) -> Option<Result<Query, Error>> {
    let path = reader.text()?;
    let _watches = reader.flag()?;
    Some(match operation {
        op::GET_DATA => Ok(Query::Data(path)),
        op::GET_CHILDREN => Ok(Query::Children(path)),
        _ => Err(Error::Unimplemented),
    })
}

fn step(operation: i32, reader: &mut Reader<'_>) -> Option<Result<Step, Error>> {
    Some(match operation {
        op::CREATE | op::CREATE2 => return create(reader),
        op::DELETE => Ok(Step::Delete {
            path: reader.text()?,
            version: reader.int()?,
        }),
        op::SET_DATA => Ok(Step::Set {
            path: reader.text()?,
            data: reader.buffer()?,
            version: reader.int()?,
        }),
        op::CHECK => Ok(Step::Check {
            path: reader.text()?,
            version: reader.int()?,
        }),
        _ => Err(Error::Unimplemented),
    })
}

fn create(reader: &mut Reader<'_>) -> Option<Result<Step, Error>> {
    let (path, data) = (reader.text()?, reader.buffer()?);
    let is_open = is_open_to_all(reader)?;
    // The bits of `CreateMode`. Higher values denote container and TTL nodes.
    let flags = reader.int()?;
    Some(match flags {
        _ if !is_open => Err(Error::InvalidAcl),
        0..=3 => Ok(Step::Create(Create {
            path,
            data,
            is_ephemeral: flags & 1 != 0,
            is_sequential: flags & 2 != 0,
        })),
        _ => Err(Error::Unimplemented),
    })
}

/// Whether the ACL is open to all. No other ACL is supported.
fn is_open_to_all(reader: &mut Reader<'_>) -> Option<bool> {
    const ALL_PERMISSIONS: i32 = 31;
    let count = reader.int()?;
    let mut is_open = count == 1;
    for _ in 0..count.max(0) {
        let granted = (reader.int()?, reader.text()?, reader.text()?);
        is_open &= granted == (ALL_PERMISSIONS, "world".to_owned(), "anyone".to_owned());
    }
    Some(is_open)
}
