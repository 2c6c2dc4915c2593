//! Commands in `OP_MSG` messages, and the outcome of their errors. The official client retries writes and follows failovers
//! without reporting either, so only its BSON crate is used.

use std::net::SocketAddr;

use serde_json::{Map, Value, json};
use splitbrain_service::wire::ErrorCode;
use tokio::io::{AsyncReadExt as _, BufReader};

use super::document;
use crate::client::{RESPONSE_BYTES_MAX, UNAUTHORIZED, connection_failed, dial, malformed, unavailable};
use crate::connector::Connector;
use crate::optimistic::RequestError;
use crate::stream::Stream;
use crate::transcript;

const OP_MSG: u32 = 2013;
/// The header, the flags and the kind of the first section.
const PREFIX_BYTES: usize = 21;

const UNAUTHORIZED_CODE: i64 = 13;
const WRITE_CONFLICT: i64 = 112;
const DUPLICATE_KEY: i64 = 11_000;
const NOT_WRITABLE_PRIMARY: i64 = 10_107;

/// A connection to one server.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) addr: SocketAddr,
    stream: BufReader<Stream>,
    /// Whether the server is neither a member of a replica set nor a router, according to `hello`.
    pub(super) is_standalone: bool,
}

impl Link {
    pub(super) async fn open(connector: &Connector, addr: SocketAddr) -> Result<Self, RequestError> {
        Ok(Self {
            addr,
            stream: BufReader::new(dial(connector, addr).await?),
            is_standalone: false,
        })
    }

    /// Runs the command `name`, which is one of its `fields`. The response may be an error.
    pub(super) async fn run(&mut self, name: &str, fields: &Value) -> Result<Value, RequestError> {
        transcript::sent(|| format!("{} {fields}", self.addr));
        let mut message = vec![0; PREFIX_BYTES];
        // The name of the command must be the first field.
        let others = fields
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(key, _)| *key != name);
        let others = others.map(|(key, value)| (key.as_str(), value));
        let command = document::of([(name, &fields[name])].into_iter().chain(others));
        (command.to_writer(&mut message))
            .map_err(|error| malformed(format!("the command {name} cannot be encoded: {error}")))?;
        let length = message.len() as u32;
        message[..4].copy_from_slice(&length.to_le_bytes());
        message[12..16].copy_from_slice(&OP_MSG.to_le_bytes());
        self.stream
            .get_mut()
            .send(&message)
            .await
            .map_err(connection_failed)?;

        let mut prefix = [0; PREFIX_BYTES];
        self.stream
            .read_exact(&mut prefix)
            .await
            .map_err(connection_failed)?;
        let addr = self.addr;
        let invalid = || {
            malformed(format!(
                "{addr} does not speak MongoDB's protocol; check `driver` and `port`"
            ))
        };
        let length = u32::from_le_bytes([prefix[0], prefix[1], prefix[2], prefix[3]]) as usize;
        if prefix[12..16] != OP_MSG.to_le_bytes() || !(PREFIX_BYTES..RESPONSE_BYTES_MAX).contains(&length) {
            return Err(invalid());
        }
        message.resize(length - PREFIX_BYTES, 0);
        self.stream
            .read_exact(&mut message)
            .await
            .map_err(connection_failed)?;
        let response = document::decode(&message).ok_or_else(invalid)?;
        transcript::received(|| without_metadata(&response).to_string());
        Ok(response)
    }

    /// Runs a command that must succeed.
    pub(super) async fn succeed(&mut self, name: &str, fields: &Value) -> Result<Value, RequestError> {
        accepted(self.run(name, fields).await?)
    }

    /// The server's view of its replica set.
    pub(super) async fn hello(&mut self) -> Result<Value, RequestError> {
        // `hello` is missing before 4.2.10, and all versions accept the older name.
        let hello = self
            .succeed("isMaster", &json!({"isMaster": 1, "$db": "admin"}))
            .await?;
        self.is_standalone =
            hello["ismaster"] == true && hello.get("setName").is_none() && hello["msg"] != "isdbgrid";
        Ok(hello)
    }
}

fn without_metadata(response: &Value) -> Value {
    let is_shown =
        |name: &str| !name.starts_with('$') && !["operationTime", "opTime", "electionId"].contains(&name);
    let fields = response
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, _)| is_shown(name));
    fields
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect::<Map<_, _>>()
        .into()
}

/// The response, unless it reports an error. docs/reference/drivers.md has the sources of the definite ones.
pub(super) fn accepted(response: Value) -> Result<Value, RequestError> {
    let describe = |error: &Value| {
        format!(
            "{} ({})",
            error["errmsg"].as_str().unwrap_or_default(),
            error["code"]
        )
    };
    // The write was executed, and may or may not survive. This takes precedence over any other error.
    if let Some(error) = response.get("writeConcernError") {
        return Err((ErrorCode::CRASH, describe(error)));
    }
    let error = match response["writeErrors"].get(0) {
        Some(error) => error,
        None if response["ok"].as_f64() == Some(1.0) => return Ok(response),
        None => &response,
    };
    let text = describe(error);
    Err(match error["code"].as_i64() {
        Some(NOT_WRITABLE_PRIMARY) => unavailable(text),
        Some(WRITE_CONFLICT | DUPLICATE_KEY) => (ErrorCode::TXN_CONFLICT, text),
        Some(UNAUTHORIZED_CODE) => (
            UNAUTHORIZED,
            format!("{text}; set `user` and `password` in [client] to an account with that privilege"),
        ),
        _ => (ErrorCode::CRASH, text),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rejections_are_definite() {
        for (response, is_definite) in [
            (json!({"ok": 0.0, "code": 10_107}), true),
            (json!({"ok": 1.0, "writeErrors": [{"code": 11_000}]}), true),
            (
                json!({"ok": 1.0, "n": 1, "writeConcernError": {"code": 189}}),
                false,
            ),
            (
                json!({"ok": 0.0, "code": 10_107, "writeConcernError": {"code": 10_107}}),
                false,
            ),
            (json!({"ok": 0.0, "code": 11_602}), false),
            (json!({}), false),
        ] {
            assert_eq!(
                accepted(response.clone()).unwrap_err().0.is_definite(),
                is_definite,
                "{response}"
            );
        }
    }
}
