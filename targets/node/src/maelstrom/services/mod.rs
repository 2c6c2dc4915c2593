//! The services that Maelstrom provides to the programs that it runs, beside their nodes: `lin-kv`, `seq-kv`, `lww-kv` and
//! `lin-tso`.
//!
//! The services run outside the nodes, so killing, pausing or partitioning a node does not affect them. A host forwards
//! its program's requests as JSON lines over one connection, which also carries the responses.

mod last_write_wins;
mod link;
mod request;
mod sequential;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use splitbrain_service::wire::{ErrorCode, big_integers};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::packet::{Envelope, Header};
use last_write_wins::LastWriteWins;
pub(super) use link::forward;
use request::{Request, not_served};
use sequential::Sequential;

/// The interval between gossip steps of `lww-kv`. A write reaches all replicas within a fifth of a second.
const GOSSIP_INTERVAL: Duration = Duration::from_millis(20);
/// The delay after a failed accept, for example when no file descriptor is left.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// A request to a service, or its response.
#[derive(Deserialize, Serialize)]
struct Message {
    src: String,
    dest: String,
    body: Map<String, Value>,
}

/// The services.
struct Services {
    /// The value of each key of `lin-kv`.
    linearizable: BTreeMap<String, Value>,
    sequential: Sequential,
    last_write_wins: LastWriteWins,
    /// The next timestamp of `lin-tso`.
    timestamp: u64,
}

/// Whether there is a service of this name.
pub(super) fn has(name: &str) -> bool {
    ["lin-kv", "seq-kv", "lww-kv", "lin-tso"].contains(&name)
}

impl Services {
    fn new(seed: u64) -> Self {
        Self {
            linearizable: BTreeMap::new(),
            sequential: Sequential::new(seed),
            last_write_wins: LastWriteWins::new(seed),
            timestamp: 0,
        }
    }

    /// Executes a request and returns the response. A message without an id gets none.
    fn take(&mut self, message: Message) -> Option<Message> {
        let Message { src, dest, body } = message;
        let number = body.get("msg_id").cloned();
        let response = match (dest.as_str(), Request::read(&body)) {
            ("lin-tso", _) if body.get("type").is_some_and(|kind| kind == "ts") => {
                self.timestamp += 1;
                json!({"type": "ts_ok", "ts": self.timestamp - 1})
            }
            ("lin-tso", _) => not_served(&body, "ts"),
            (_, Err(refusal)) => refusal,
            ("seq-kv", Ok(request)) => self.sequential.respond(&src, &request),
            ("lww-kv", Ok(request)) => self.last_write_wins.respond(&request),
            (_, Ok(request)) => {
                let done = request.act(self.linearizable.get(&request.key));
                if let Some(value) = done.change {
                    self.linearizable.insert(request.key, value);
                }
                done.response
            }
        };
        let mut body = response.as_object().expect("every answer is one").clone();
        body.insert("in_reply_to".to_owned(), number?);
        Some(Message {
            src: dest,
            dest: src,
            body,
        })
    }
}

/// Serves the hosts that connect, until the future is dropped. Random choices are determined by the seed and the order
/// of requests.
pub async fn serve(listener: TcpListener, seed: u64) -> Infallible {
    let services = Arc::new(Mutex::new(Services::new(seed)));
    let mut hosts = JoinSet::new();
    let mut gossip = interval(GOSSIP_INTERVAL);
    gossip.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                // A failed connection is treated as closed.
                Ok((stream, _)) => drop(hosts.spawn(serve_connection(stream, Arc::clone(&services)))),
                Err(_) => sleep(ACCEPT_RETRY).await,
            },
            _ = gossip.tick() => locked(&services).last_write_wins.gossip(),
            Some(_) = hosts.join_next() => {}
        }
    }
}

fn locked(services: &Mutex<Services>) -> std::sync::MutexGuard<'_, Services> {
    services.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The response to a request whose body cannot be parsed.
fn malformed(line: &str, error: &serde_json::Error) -> io::Result<Message> {
    let Envelope { src, dest, body, .. } = serde_json::from_str(line)?;
    let (request, code) = (Header::of(body).msg_id, ErrorCode::MALFORMED_REQUEST.0);
    let body = json!({"type": "error", "in_reply_to": request, "code": code, "text": error.to_string()});
    Ok(serde_json::from_value(
        json!({"src": dest, "dest": src, "body": body}),
    )?)
}

/// Serves one host until its connection closes.
async fn serve_connection(mut stream: TcpStream, services: Arc<Mutex<Services>>) -> io::Result<()> {
    link::watch(&stream)?;
    let (reader, mut writer) = stream.split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        let response = match serde_json::from_slice(&big_integers::wrap(line.as_bytes())) {
            Ok(message) => locked(&services).take(message),
            // Such as a number out of range. The requests behind it must not be lost with the connection.
            Err(error) => Some(malformed(&line, &error)?),
        };
        if let Some(response) = response {
            let mut line = big_integers::unwrap(&serde_json::to_vec(&response)?).into_owned();
            line.push(b'\n');
            writer.write_all(&line).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::super::Event;
    use super::*;

    fn call(services: &mut Services, dest: &str, body: impl Into<Value>) -> Option<Value> {
        let body: Value = body.into();
        let message = json!({"src": "n1", "dest": dest, "body": body});
        let response = services.take(serde_json::from_value(message).unwrap())?;
        assert_eq!((response.src.as_str(), response.dest.as_str()), (dest, "n1"));
        Some(Value::Object(response.body))
    }

    #[test]
    fn each_service_has_its_own_keys_and_sets_in_reply_to() {
        let mut services = Services::new(1);
        let write = json!({"type": "write", "msg_id": 1, "key": "x", "value": null});
        let response = call(&mut services, "lin-kv", write).unwrap();
        assert_eq!(response, json!({"type": "write_ok", "in_reply_to": 1}));
        let read = json!({"type": "read", "msg_id": "two", "key": "x"});
        let response = call(&mut services, "lin-kv", read.clone()).unwrap();
        assert_eq!(
            response,
            json!({"type": "read_ok", "value": null, "in_reply_to": "two"})
        );
        assert_eq!(call(&mut services, "seq-kv", read.clone()).unwrap()["code"], 20);
        assert_eq!(call(&mut services, "lin-tso", read).unwrap()["code"], 10);
        let silent = json!({"type": "write", "key": "x", "value": 5});
        assert_eq!(call(&mut services, "lin-kv", silent), None);
        assert_eq!(services.linearizable["\"x\""], 5);
    }

    #[test]
    fn timestamps_count_from_0() {
        let mut services = Services::new(1);
        for expected in 0..3 {
            let response = call(&mut services, "lin-tso", json!({"type": "ts", "msg_id": 9}));
            assert_eq!(
                response.unwrap(),
                json!({"type": "ts_ok", "ts": expected, "in_reply_to": 9})
            );
        }
    }

    /// Forwarding also resumes after an outage of the services, during which requests were lost.
    #[tokio::test]
    async fn a_host_forwards_the_requests_of_its_program() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        let (requests, queue) = mpsc::unbounded_channel();
        let (events, mut inbox) = mpsc::channel(8);
        tokio::spawn(forward(at, queue, events));
        let mut served = tokio::spawn(serve(listener, 1));
        for incarnation in 0..2 {
            let request = r#"{"src":"n1","dest":"lin-tso","body":{"type":"ts","msg_id":1}}"#;
            let response = loop {
                requests.send(request.to_owned()).unwrap();
                let response = tokio::time::timeout(Duration::from_millis(500), inbox.recv()).await;
                if let Ok(response) = response {
                    break response;
                }
                assert_eq!(incarnation, 1, "nothing is lost while nothing is wrong");
            };
            let Some(Event::FromService(line)) = response else {
                panic!("it is an answer");
            };
            assert!(line.contains("ts_ok"), "{line}");
            served.abort();
            let _ = served.await;
            served = tokio::spawn(serve(TcpListener::bind(at).await.unwrap(), 1));
        }
    }
}
