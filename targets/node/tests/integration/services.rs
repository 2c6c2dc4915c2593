//! Tests the `kv` and `znodes` services at the wire level, for behavior that the harness does not exercise.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread::{sleep, spawn};
use std::time::Duration;

use serde_json::{Value, json};
use splitbrain_consensus::NodeId;
use splitbrain_node::{ClockRate, NodeArgs, run_named};

const TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);

/// Starts a single node, which runs until the tests end, and returns its client address.
pub(crate) fn start(protocol: &str, options: &[(String, String)]) -> SocketAddr {
    static LAST: AtomicU8 = AtomicU8::new(1);
    let ip = [127, 83, 2, LAST.fetch_add(1, Ordering::Relaxed)];
    let [client, peer] = [7000, 7001].map(|port| SocketAddr::from((ip, port)));
    let dir = tempfile::tempdir().unwrap();
    let args = NodeArgs {
        protocol: protocol.to_owned(),
        id: 1,
        members: vec![1],
        observers: Vec::new(),
        client_addr: client,
        peers: vec![(NodeId(1), peer)],
        data: dir.path().join("data"),
        seed: 1,
        mutant: None,
        options: options.to_vec(),
        clock_rate: ClockRate::default(),
        clock_control: None,
        log: tracing::Level::WARN,
    };
    spawn(move || {
        let _dir = dir;
        run_named(&args).unwrap();
    });
    client
}

pub(crate) fn connect(addr: SocketAddr) -> TcpStream {
    let mut tries = 0;
    loop {
        match TcpStream::connect(addr) {
            Ok(stream) => {
                stream.set_read_timeout(Some(TIMEOUT)).unwrap();
                return stream;
            }
            Err(error) => {
                tries += 1;
                assert!(tries < 1000, "{error}");
                sleep(POLL);
            }
        }
    }
}

/// Sends a request over HTTP on a connection of its own.
fn post(addr: SocketAddr, path: &str, body: &Value) -> TcpStream {
    let body = body.to_string();
    let mut stream = connect(addr);
    let length = body.len();
    write!(
        stream,
        "POST {path} HTTP/1.1\r\nhost: kv\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
    )
    .unwrap();
    stream
}

/// Returns the status and body of the response.
fn request_json(addr: SocketAddr, path: &str, body: &Value) -> (u16, Value) {
    let mut raw_response = String::new();
    post(addr, path, body).read_to_string(&mut raw_response).unwrap();
    let (head, body) = raw_response.split_once("\r\n\r\n").expect("a head and a body");
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    (status, serde_json::from_str(body).unwrap())
}

#[test]
fn a_compacted_revision_is_neither_read_nor_watched() {
    let addr = start("kv", &[]);
    // `a` in base64.
    let key = json!({ "key": "YQ==" });
    for revision in 2..=4 {
        let (status, reply) = request_json(addr, "/v3/kv/put", &key);
        assert_eq!(
            (status, &reply["header"]["revision"]),
            (200, &json!(revision.to_string()))
        );
    }
    let (status, _) = request_json(addr, "/v3/kv/compaction", &json!({ "revision": "3" }));
    assert_eq!(status, 200);
    let read = |revision: &str| {
        request_json(
            addr,
            "/v3/kv/range",
            &json!({ "key": "YQ==", "revision": revision }),
        )
    };
    assert_eq!(read("3").1["kvs"][0]["mod_revision"], json!("3"));
    let (status, reply) = read("2");
    assert_eq!(status, 400);
    assert!(
        reply["message"].as_str().unwrap().contains("compacted"),
        "{reply}"
    );

    let create = json!({ "create_request": { "key": "YQ==", "start_revision": "2" } });
    let mut reply = String::new();
    post(addr, "/v3/watch", &create)
        .read_to_string(&mut reply)
        .unwrap();
    assert!(
        reply.contains(r#""canceled":true"#) && reply.contains(r#""compact_revision":"4""#),
        "{reply}"
    );
}

#[test]
fn a_lease_expires_by_the_leader_clock_unless_kept_alive() {
    let addr = start("kv", &[]);
    let lease = |id: u64| {
        let (status, _) = request_json(
            addr,
            "/v3/lease/grant",
            &json!({ "ID": id.to_string(), "TTL": "1" }),
        );
        assert_eq!(status, 200);
        let key = ["YQ==", "Yg=="][id as usize - 1];
        request_json(
            addr,
            "/v3/kv/put",
            &json!({ "key": key, "lease": id.to_string() }),
        );
    };
    lease(1);
    lease(2);
    let is_there = |key: &str| {
        request_json(addr, "/v3/kv/range", &json!({ "key": key }))
            .1
            .get("kvs")
            .is_some()
    };
    // The second is renewed until the first has ended, which no renewal may outlast.
    while is_there("YQ==") {
        let (_, reply) = request_json(addr, "/v3/lease/keepalive", &json!({ "ID": "2" }));
        assert_eq!(reply["result"]["TTL"], json!("1"), "{reply}");
        sleep(POLL);
    }
    assert!(is_there("Yg=="));
    while is_there("Yg==") {
        sleep(POLL);
    }
    let (_, reply) = request_json(addr, "/v3/lease/leases", &json!({}));
    assert_eq!(reply.get("leases"), None);
}

#[test]
fn unsupported_requests_are_rejected_by_name() {
    let addr = start("kv", &[]);
    let (status, reply) = request_json(addr, "/v3/auth/enable", &json!({}));
    assert_eq!(status, 404);
    assert!(
        reply["message"].as_str().unwrap().contains("/v3/auth/enable"),
        "{reply}"
    );
    let (status, _) = request_json(addr, "/v3/lease/revoke", &json!({ "ID": "77" }));
    assert_eq!(status, 404);
}

/// A client of ZooKeeper's protocol.
struct Session(TcpStream);

impl Session {
    /// Starts a session, once the server is serving.
    fn begin(addr: SocketAddr) -> Self {
        loop {
            let mut session = Self(connect(addr));
            let mut frame = vec![0; 12];
            frame.extend(30_000_i32.to_be_bytes());
            frame.extend([0; 8]);
            frame.extend(16_i32.to_be_bytes());
            frame.extend([0; 17]);
            session.send(&frame);
            if session.receive().is_some() {
                return session;
            }
            sleep(POLL);
        }
    }

    fn send(&mut self, frame: &[u8]) {
        let length = i32::try_from(frame.len()).unwrap().to_be_bytes();
        self.0.write_all(&[&length, frame].concat()).unwrap();
    }

    /// The next frame; `None` where the server closed the connection.
    fn receive(&mut self) -> Option<Vec<u8>> {
        let mut length = [0; 4];
        self.0.read_exact(&mut length).ok()?;
        let mut frame = vec![0; i32::from_be_bytes(length) as usize];
        self.0.read_exact(&mut frame).ok()?;
        Some(frame)
    }

    fn request(&mut self, xid: i32, operation: i32, fields: &[&[u8]]) {
        let mut frame = [xid.to_be_bytes(), operation.to_be_bytes()].concat();
        fields.iter().for_each(|field| frame.extend(*field));
        self.send(&frame);
    }

    /// The xid and the error of the next frame, and what follows.
    fn reply(&mut self) -> (i32, i32, Vec<u8>) {
        let frame = self.receive().expect("the server answers");
        let int = |at: usize| i32::from_be_bytes(frame[at..at + 4].try_into().unwrap());
        (int(0), int(12), frame[16..].to_vec())
    }
}

fn text(text: &str) -> Vec<u8> {
    let length = i32::try_from(text.len()).unwrap().to_be_bytes();
    [&length, text.as_bytes()].concat()
}

const CREATE: i32 = 1;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;
const ANY_VERSION: [u8; 4] = (-1_i32).to_be_bytes();
const NO_NODE: i32 = -101;

/// An open ACL, and the flags of a persistent node.
fn open_and_persistent() -> Vec<u8> {
    let [one, all, persistent] = [1_i32, 31, 0].map(i32::to_be_bytes);
    [
        one.to_vec(),
        all.to_vec(),
        text("world"),
        text("anyone"),
        persistent.to_vec(),
    ]
    .concat()
}

#[test]
fn a_watch_fires_before_its_client_sees_the_new_data() {
    let addr = start("znodes", &[]);
    let [mut watcher, mut writer] = [Session::begin(addr), Session::begin(addr)];
    watcher.request(1, GET_DATA, &[&text("/a"), &[0]]);
    assert_eq!(watcher.reply().1, NO_NODE);
    writer.request(1, CREATE, &[&text("/a"), &text("old"), &open_and_persistent()]);
    assert_eq!(writer.reply(), (1, 0, text("/a")));
    watcher.request(2, GET_DATA, &[&text("/a"), &[1]]);
    let (_, _, data) = watcher.reply();
    assert!(data.starts_with(&text("old")));

    writer.request(2, SET_DATA, &[&text("/a"), &text("new"), &ANY_VERSION]);
    assert_eq!(writer.reply().1, 0);
    watcher.request(3, GET_DATA, &[&text("/a"), &[0]]);
    // Data changed, and the session is connected.
    let event = [
        3_i32.to_be_bytes().to_vec(),
        3_i32.to_be_bytes().to_vec(),
        text("/a"),
    ]
    .concat();
    assert_eq!(watcher.reply(), (-1, 0, event));
    let (xid, _, data) = watcher.reply();
    assert!(xid == 3 && data.starts_with(&text("new")));

    // The watch fires once, so no event precedes the next response.
    writer.request(3, SET_DATA, &[&text("/a"), &text("newer"), &ANY_VERSION]);
    assert_eq!(writer.reply().1, 0);
    watcher.request(4, GET_DATA, &[&text("/a"), &[0]]);
    assert_eq!(watcher.reply().0, 4);
}

#[test]
fn an_invalid_frame_closes_only_its_connection() {
    let addr = start("znodes", &[]);
    let mut session = Session::begin(addr);
    session.0.write_all(&[0xff; 8]).unwrap();
    assert_eq!(session.receive(), None);
    let mut other = Session::begin(addr);
    other.request(1, 99, &[]);
    assert_eq!(other.reply().1, -6, "unimplemented");
}
