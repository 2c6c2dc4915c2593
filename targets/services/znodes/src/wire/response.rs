//! Response frames.

use splitbrain_consensus::Version;

use super::jute::Writer;
use super::operation as op;
use super::request::{Request, What};
use crate::operation::{Error, Output, Response};
use crate::watches::Event;

/// The xid of a watch event.
const EVENT_XID: i32 = -1;
/// `KeeperState.SyncConnected`.
const CONNECTED: i32 = 3;

/// The password with which a client resumes a session. It prevents accidental use of another client's session, and is
/// not secret.
pub(super) fn password(session: u64) -> [u8; 16] {
    let mut password = [0; 16];
    password[..8].copy_from_slice(&session.to_be_bytes());
    password[8..].copy_from_slice(&(!session).to_be_bytes());
    password
}

/// The response to the connect request: the session, or none if the session to resume has expired.
#[must_use]
pub fn connected(session: Option<u64>, timeout_ms: u32) -> Vec<u8> {
    let frame = Writer::new().int(0);
    let frame = match session {
        Some(id) => frame
            .int(i32::try_from(timeout_ms).unwrap_or(i32::MAX))
            .long(id)
            .buffer(&password(id)),
        None => frame.int(0).long(0).buffer(&[0; 16]),
    };
    frame.flag(false).bytes()
}

/// The frame of a watch event.
#[must_use]
pub fn event(event: Event, path: &str) -> Vec<u8> {
    let header = Writer::new().int(EVENT_XID).long(u64::MAX).int(0);
    let event = header.int(event as i32).int(CONNECTED).buffer(path.as_bytes());
    event.bytes()
}

/// The response to a request.
#[must_use]
pub fn reply(request: &Request, response: &Response) -> Vec<u8> {
    let Version(zxid) = response.zxid;
    let header = |error: Error| Writer::new().int(request.xid).long(zxid).int(error as i32);
    match &response.output {
        Err(error) => header(*error),
        Ok(Output::All(all)) if matches!(request.operation, op::MULTI | op::MULTI_READ) => {
            let parts = request.parts.iter().zip(all);
            let parts = parts.fold(header(Error::None), |frame, (of, part)| several(frame, *of, part));
            parts.int(-1).flag(true).int(-1)
        }
        // A request of one step.
        Ok(Output::All(all)) => match all.first() {
            Some(Ok(output)) => encode_output(header(Error::None), request.operation, output),
            Some(Err(error)) => header(*error),
            None => header(Error::None),
        },
        Ok(output) => match &request.what {
            What::Sync(path) => header(Error::None).buffer(path.as_bytes()),
            _ => encode_output(header(Error::None), request.operation, output),
        },
    }
    .bytes()
}

/// Encodes the result of one step of a multi, after its header.
fn several(frame: Writer, operation: i32, part: &Result<Output, Error>) -> Writer {
    match part {
        Ok(output) => encode_output(frame.int(operation).flag(false).int(0), operation, output),
        Err(error) => {
            let error = *error as i32;
            frame.int(op::ERROR).flag(false).int(error).int(error)
        }
    }
}

/// Encodes an operation's result as the record for its type.
fn encode_output(frame: Writer, operation: i32, output: &Output) -> Writer {
    match output {
        Output::Created(path, _) if operation == op::CREATE => frame.buffer(path.as_bytes()),
        Output::Created(path, stat) => frame.buffer(path.as_bytes()).stat(stat),
        Output::Stat(stat) => frame.stat(stat),
        Output::Data(data, stat) => frame.buffer(data).stat(stat),
        Output::Children(names, _) if operation == op::GET_CHILDREN => frame.texts(names),
        Output::Children(names, stat) => frame.texts(names).stat(stat),
        Output::Done | Output::Session(_) | Output::All(_) | Output::Changes(_) => frame,
    }
}
