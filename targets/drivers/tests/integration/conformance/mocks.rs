//! Correct servers in memory, for the protocols that have no standard server, or only one that is slow to start.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex};

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use splitbrain_drivers::Version;
use splitbrain_service::forms::asked;
use splitbrain_service::objects::Objects;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::servers::Listener;

type Shared<T> = Arc<Mutex<T>>;

async fn start<T, F>(serve: fn(TcpStream, Shared<T>) -> F) -> Listener
where
    T: Default + Send + 'static,
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let state = Shared::default();
    Listener::start(move |socket| serve(socket, Arc::clone(&state))).await
}

/// An object store with the part of S3's API that the driver uses, and with lists for the `http` driver.
#[derive(Default)]
struct HttpStore {
    /// The content and the ETag of each path.
    objects: BTreeMap<String, (String, String)>,
    lists: BTreeMap<String, VecDeque<u64>>,
    writes: u64,
}

impl HttpStore {
    fn respond(&mut self, request: &Parts, body: String) -> (u16, String) {
        let (path, query) = (request.uri.path(), request.uri.query().unwrap_or_default());
        let missing = (404, "<Error><Code>NoSuchKey</Code></Error>".to_owned());
        let (content, etag) = self.objects.get(path).cloned().unzip();
        let list = self.lists.entry(path.to_owned()).or_default();
        let header = |name| Some(request.headers.get(name)?.to_str().unwrap());
        match (request.method.as_str(), query) {
            ("HEAD", _) => (200, String::new()),
            ("GET", "") => content.map_or(missing, |content| (200, content)),
            ("GET", "list") => (200, json!(list).to_string()),
            ("GET", "sum") => (200, list.iter().sum::<u64>().to_string()),
            ("GET", _) => {
                let prefix = query.strip_prefix("list-type=2&prefix=").unwrap();
                let keys = self
                    .objects
                    .keys()
                    .filter_map(|it| it.strip_prefix(path)?.strip_prefix('/'));
                let entry = |key| format!("<Contents><Key>{key}</Key></Contents>");
                let entries: String = keys.filter(|key| key.starts_with(prefix)).map(entry).collect();
                let page = format!("<IsTruncated>false</IsTruncated>{entries}");
                (200, format!("<ListBucketResult>{page}</ListBucketResult>"))
            }
            ("POST", _) => {
                list.push_back(body.parse().unwrap());
                (200, String::new())
            }
            ("DELETE", _) => list.pop_front().map_or(missing, |first| (200, first.to_string())),
            _ if header("if-match").is_some_and(|expected| Some(expected) != etag.as_deref())
                || header("if-none-match").is_some() && content.is_some()
                || header("if-value").is_some_and(|expected| Some(expected) != content.as_deref()) =>
            {
                (412, String::new())
            }
            _ => {
                self.writes += 1;
                self.objects
                    .insert(path.to_owned(), (body, self.writes.to_string()));
                (200, String::new())
            }
        }
    }
}

pub(super) async fn http() -> Listener {
    start(|socket, store: Shared<HttpStore>| async move {
        let respond = |request: hyper::Request<Incoming>| async {
            let (head, body) = request.into_parts();
            let body = String::from_utf8(body.collect().await?.to_bytes().to_vec()).unwrap();
            let mut store = store.lock().unwrap();
            let (status, body) = store.respond(&head, body);
            let etag = store.objects.get(head.uri.path()).map_or("0", |(_, etag)| etag);
            let response = hyper::Response::builder().status(status).header("etag", etag);
            Ok::<_, hyper::Error>(response.body(Full::new(Bytes::from(body))).unwrap())
        };
        let connection = http1::Builder::new().serve_connection(TokioIo::new(socket), service_fn(respond));
        connection.await.map_err(io::Error::other)
    })
    .await
}

/// The register and the other objects of one run.
#[derive(Default)]
struct Keys(Value, Objects);

impl Keys {
    fn respond(&mut self, request: &Value) -> Value {
        let Self(register, objects) = self;
        match request["type"].as_str().unwrap() {
            "init" => json!({"prefix": request["prefix"]}),
            "status" => json!({}),
            "read" if request.get("workload").is_none() => json!({"value": register}),
            "cas" if *register != request["from"] => json!({"type": "error", "code": 22}),
            "write" | "cas" => {
                register.clone_from(request.get("to").unwrap_or(&request["value"]));
                json!({})
            }
            _ => {
                let request = asked(request.as_object().unwrap()).unwrap();
                let results = objects.execute(Version(0), &request.steps).unwrap();
                request.form.answer(results).into()
            }
        }
    }
}

pub(super) async fn json_lines() -> Listener {
    start(|mut socket, runs: Shared<BTreeMap<String, Keys>>| async move {
        let (requests, mut responses) = socket.split();
        let (mut lines, mut prefix) = (BufReader::new(requests).lines(), None);
        while let Some(line) = lines.next_line().await? {
            let request = serde_json::from_str::<Value>(&line)?["body"].take();
            let prefix = prefix
                .get_or_insert_with(|| request["prefix"].to_string())
                .clone();
            let mut body = runs.lock().unwrap().entry(prefix).or_default().respond(&request);
            if body.get("type").is_none() {
                body["type"] = format!("{}_ok", request["type"].as_str().unwrap()).into();
            }
            (body["in_reply_to"], body["version"]) = (request["msg_id"].clone(), 0.into());
            let line = format!("{}\n", json!({"src": "n1", "dest": "c1", "body": body}));
            responses.write_all(line.as_bytes()).await?;
        }
        Ok(())
    })
    .await
}

/// An AMQP frame on channel 1. The driver ignores the channel.
pub(super) fn amqp_frame(kind: u8, payload: &[u8]) -> Vec<u8> {
    [
        &[kind, 0, 1],
        &(payload.len() as u32).to_be_bytes()[..],
        payload,
        &[0xce],
    ]
    .concat()
}

/// A broker that never requeues a message, so every `basic.get` that it executes has an effect.
pub(super) async fn amqp() -> Listener {
    start(
        |mut socket, queues: Shared<BTreeMap<Vec<u8>, VecDeque<Vec<u8>>>>| async move {
            let method = |class, method, arguments: &[u8]| {
                amqp_frame(1, &[&[0, class, 0, method], arguments].concat())
            };
            let name = |bytes: &[u8]| bytes[1..=bytes[0].into()].to_vec();
            socket.read_exact(&mut [0; 8]).await?;
            let (mut response, mut routing_key) = (method(10, 10, &[]), Vec::new());
            loop {
                socket.write_all(&response).await?;
                let (kind, _channel) = (socket.read_u8().await?, socket.read_u16().await?);
                let mut payload = vec![0; socket.read_u32().await? as usize];
                socket.read_exact(&mut payload).await?;
                socket.read_u8().await?;
                let mut queues = queues.lock().unwrap();
                response = match (kind, &payload[..]) {
                    // connection.start-ok gets connection.tune.
                    (1, [0, 10, 0, 11, ..]) => method(10, 30, &[]),
                    // Each of open, close, declare and select gets the next method of its class.
                    (
                        1,
                        [0, class @ 10, 0, id @ (40 | 50), ..] | [0, class @ (20 | 50 | 85), 0, id @ 10, ..],
                    ) => method(*class, id + 1, &[]),
                    // basic.publish to the default exchange.
                    (1, [0, 60, 0, 40, 0, 0, 0, rest @ ..]) => {
                        routing_key = name(rest);
                        Vec::new()
                    }
                    // Its body gets basic.ack.
                    (3, body) => {
                        queues
                            .entry(routing_key.clone())
                            .or_default()
                            .push_back(body.to_vec());
                        method(60, 80, &[0; 9])
                    }
                    // basic.get gets basic.get-empty, or basic.get-ok with a header and a body.
                    (1, [0, 60, 0, 70, 0, 0, rest @ ..]) => {
                        match queues.entry(name(rest)).or_default().pop_front() {
                            None => method(60, 72, &[0]),
                            Some(body) => {
                                let header =
                                    [&[0, 60, 0, 0], &(body.len() as u64).to_be_bytes()[..], &[0, 0]]
                                        .concat();
                                [
                                    method(60, 71, &[0; 8]),
                                    amqp_frame(2, &header),
                                    amqp_frame(3, &body),
                                ]
                                .concat()
                            }
                        }
                    }
                    _ => Vec::new(),
                };
            }
        },
    )
    .await
}
