//! Splitbrain's client protocol. This file depends only on `serde_json`, so it can also be copied into a project.
//!
//! Implement [`Store`], and pass it to [`run_client`] (`driver = "command"`) or to [`serve`] (`driver = "json-lines"`, with
//! `versions = "none"`). Turn off the client library's retries of writes: a write that is applied twice looks like a bug of the
//! server.
//!
//! ```no_run
//! use std::collections::HashMap;
//! use std::sync::{Arc, Mutex};
//!
//! use splitbrain_adapter::{Result, Store};
//!
//! #[derive(Clone, Default)]
//! struct Node(Arc<Mutex<HashMap<u64, i64>>>);
//!
//! impl Store for Node {
//!     fn read(&mut self, key: u64, _read_mode: &str) -> Result<Option<i64>> {
//!         Ok(self.0.lock()?.get(&key).copied())
//!     }
//!
//!     fn write(&mut self, key: u64, value: i64) -> Result<()> {
//!         self.0.lock()?.insert(key, value);
//!         Ok(())
//!     }
//! }
//!
//! splitbrain_adapter::serve(&Node::default(), "0.0.0.0:7000").unwrap();
//! ```

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, ToSocketAddrs};
use std::thread;

pub use serde_json::{Value, json};

/// Why a request has no result. `?` turns any other error into [`Unknown`](Self::Unknown), which is always safe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The request may take effect, now or later.
    Unknown(String),
    /// The request had no effect and never will.
    Rejected(String),
    /// The store does not implement the request.
    Unsupported,
}

impl<E: std::error::Error> From<E> for Error {
    fn from(error: E) -> Self {
        Self::Unknown(error.to_string())
    }
}

/// The result of a request.
pub type Result<T> = std::result::Result<T, Error>;

/// The role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The node is the leader, or believes that it is.
    Leader,
    /// The node follows a leader.
    Follower,
    /// The node knows of no leader.
    Candidate,
}

/// The operations of the system under test. Implement those that it supports: the others return `Error::Unsupported`.
pub trait Store {
    /// Returns the value of a register, or `None` if it was never written.
    fn read(&mut self, _key: u64, _read_mode: &str) -> Result<Option<i64>> {
        Err(Error::Unsupported)
    }

    /// Sets a register.
    fn write(&mut self, _key: u64, _value: i64) -> Result<()> {
        Err(Error::Unsupported)
    }

    /// Atomically sets a register to `value` if it holds `expected`. Returns whether the register was set.
    fn cas(&mut self, _key: u64, _expected: i64, _value: i64) -> Result<bool> {
        Err(Error::Unsupported)
    }

    /// Returns the role and the term of the node. It is needed unless the system file has `leader = false`.
    fn status(&mut self) -> Result<(Role, u64)> {
        Err(Error::Unsupported)
    }

    /// Handles a request of a workload other than registers, and returns the fields of the response as a JSON object.
    fn other(&mut self, _request: &Value) -> Result<Value> {
        Err(Error::Unsupported)
    }
}

/// Serves one client on standard input and output, so the program must print only to standard error.
///
/// `connect` receives the host name of the client's node. It is called again after any error with an unknown outcome.
///
/// # Errors
/// If a request is not valid JSON, or a stream fails.
pub fn run_client<S: Store>(connect: impl FnMut(&str) -> Result<S>) -> io::Result<()> {
    serve_lines(connect, io::stdin().lock(), io::stdout())
}

/// Serves clients over TCP. Each connection has its own thread and its own clone of `store`.
///
/// # Errors
/// If it cannot listen on `address` or accept a connection. It never returns otherwise.
pub fn serve<S: Store + Clone + Send + 'static>(store: &S, address: impl ToSocketAddrs) -> io::Result<()> {
    let listener = TcpListener::bind(address)?;
    loop {
        let ((stream, _), store) = (listener.accept()?, store.clone());
        // A client may disconnect at any time, so the result does not matter.
        thread::spawn(move || {
            stream.set_nodelay(true)?;
            serve_lines(|_| Ok(store.clone()), BufReader::new(&stream), &stream)
        });
    }
}

fn serve_lines<S: Store>(
    mut connect: impl FnMut(&str) -> Result<S>,
    input: impl BufRead,
    mut output: impl Write,
) -> io::Result<()> {
    let mut store = None;
    for line in input.lines() {
        let message: Value = serde_json::from_str(&line?)?;
        let request = &message["body"];
        let kind = request["type"].as_str().unwrap_or_default();
        let result = match &mut store {
            _ if kind == "init" => Ok(json!({})),
            Some(store) => dispatch(store, kind, request),
            None => match connect(message["dest"].as_str().unwrap_or_default()) {
                Ok(connected) => dispatch(store.insert(connected), kind, request),
                Err(error) => Err(Error::Rejected(format!("cannot connect: {error:?}"))),
            },
        };
        let fields = result.unwrap_or_else(|failure| match failure {
            Error::Unsupported => error(10, &format!("`{kind}` is not implemented")),
            Error::Rejected(text) => error(11, &text),
            Error::Unknown(text) => {
                // A late response could still arrive on the store's connection.
                store = None;
                error(13, &text)
            }
        });
        let mut body = json!({"type": format!("{kind}_ok"), "in_reply_to": request["msg_id"], "version": 0});
        for (name, value) in fields.as_object().into_iter().flatten() {
            body[name] = value.clone();
        }
        let response = json!({"src": message["dest"], "dest": message["src"], "body": body});
        output.write_all(format!("{response}\n").as_bytes())?;
        output.flush()?;
    }
    Ok(())
}

fn dispatch(store: &mut impl Store, kind: &str, request: &Value) -> Result<Value> {
    let lacks = |name: &str| Error::Rejected(format!("the request lacks the integer `{name}`"));
    let key = || request["key"].as_u64().ok_or_else(|| lacks("key"));
    let integer = |name| request[name].as_i64().ok_or_else(|| lacks(name));
    Ok(match kind {
        "read" if request.get("workload").is_none() => {
            json!({"value": store.read(key()?, request["read_mode"].as_str().unwrap_or_default())?})
        }
        "write" => store.write(key()?, integer("value")?).map(|()| json!({}))?,
        "cas" if store.cas(key()?, integer("from")?, integer("to")?)? => json!({}),
        "cas" => error(22, "the register holds another value"),
        "status" => {
            let (role, term) = store.status()?;
            let role = format!("{role:?}").to_lowercase();
            json!({"role": role, "term": term, "committed": 0, "applied": 0, "last": 0})
        }
        _ => store.other(request)?,
    })
}

fn error(code: u16, text: &str) -> Value {
    json!({"type": "error", "code": code, "text": text})
}

#[cfg(test)]
mod tests {
    use splitbrain_service::wire::{ReplyBody, decode_reply};

    use super::*;

    struct Register(Option<i64>);

    impl Store for Register {
        fn read(&mut self, _key: u64, _read_mode: &str) -> Result<Option<i64>> {
            Ok(self.0)
        }

        fn write(&mut self, _key: u64, value: i64) -> Result<()> {
            self.0 = Some(i64::from(u8::try_from(value)?));
            Ok(())
        }

        fn cas(&mut self, _key: u64, expected: i64, value: i64) -> Result<bool> {
            Ok(self
                .0
                .as_mut()
                .filter(|held| **held == expected)
                .map(|held| *held = value)
                .is_some())
        }

        fn status(&mut self) -> Result<(Role, u64)> {
            Ok((Role::Leader, 3))
        }
    }

    #[test]
    fn responses_follow_the_protocol_and_an_unknown_outcome_reconnects() {
        let requests = [
            json!({"type": "write", "key": 1, "value": 5}),
            json!({"type": "cas", "key": 1, "from": 4, "to": 6}),
            json!({"type": "cas", "key": 1, "from": 5, "to": 6}),
            json!({"type": "read", "key": 1}),
            json!({"type": "status"}),
            json!({"type": "generate"}),
            json!({"type": "write", "key": 1, "value": -1}),
            json!({"type": "read", "key": 1}),
        ];
        let input = requests
            .map(|body| format!("{}\n", json!({"src": "c1", "dest": "n1", "body": body})))
            .concat();
        let mut output = Vec::new();
        serve_lines(|_| Ok(Register(None)), input.as_bytes(), &mut output).unwrap();
        let describe = |line: io::Result<String>| match decode_reply(line.unwrap().as_bytes()).unwrap().body {
            ReplyBody::ReadOk { value, .. } => format!("{value:?}"),
            ReplyBody::Error { code, .. } => code.0.to_string(),
            _ => "ok".to_owned(),
        };
        let responses: Vec<String> = output.lines().map(describe).collect();
        assert_eq!(responses, ["ok", "22", "ok", "Some(6)", "ok", "10", "13", "None"]);
    }
}
