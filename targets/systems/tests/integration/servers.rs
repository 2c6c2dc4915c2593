//! Tests workloads other than registers on single nodes of etcd, ZooKeeper, and their bundled counterparts
//! `kv` and `znodes`.

use std::net::IpAddr;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use clap::Parser as _;
use serde_json::{Map, Value, json};
use splitbrain_consensus::{NodeId, Role, Version};
use splitbrain_drivers::{Call, Completion, Connection, DRIVERS, Driver};
use splitbrain_node::{NodeArgs, run_named};
use splitbrain_service::forms::{TranslatedRequest, asked};
use splitbrain_service::wire::{ErrorCode, Outcome, ReplyBody, RequestBody};
use splitbrain_service::{Command, Registers, Response};
use splitbrain_systems::{NodeAddrs, NodeSpec, System, systems};
use tempfile::TempDir;

/// The timeout of a request.
const LONG: Duration = Duration::from_secs(30);

/// A node of its own at this address of the loopback, which ends with the test.
struct Node {
    /// It has no settings, so it connects only to `at`.
    driver: &'static dyn Driver,
    at: NodeAddrs,
    process: Running,
    _data: TempDir,
}

/// What runs it.
enum Running {
    /// A program of its own.
    Process(Child),
    /// A thread, which ends with all tests.
    Thread,
}

/// The command line of a bundled node.
#[derive(clap::Parser)]
struct Bundled {
    #[command(flatten)]
    node: NodeArgs,
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Running::Process(process) = &mut self.process {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

fn start_bundled(system: &dyn System, at: NodeAddrs, data: &Path) -> Running {
    let command = system.node_command(&NodeSpec {
        binary: Path::new("splitbrain"),
        id: at.id,
        nodes: &[at],
        members: &[at.id],
        observers: &[],
        data,
        seed: 1,
        mutant: None,
        options: &[],
        log: "warn",
        clock_control: None,
        services: None,
        program: None,
    });
    let Bundled { node } = Bundled::parse_from(command.get_args());
    std::thread::spawn(move || run_named(&node).unwrap());
    Running::Thread
}

const ETCD: &str = "exec etcd --data-dir data --listen-client-urls http://$IP:$PORT --advertise-client-urls http://$IP:$PORT \
    --listen-peer-urls http://$PEER --initial-advertise-peer-urls http://$PEER --initial-cluster default=http://$PEER";
const ZOOKEEPER: &str = "printf '%s\\n' dataDir=./data clientPortAddress=$IP clientPort=$PORT tickTime=200 \
    '4lw.commands.whitelist=*' admin.enableServer=false >zoo.cfg
    exec java -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.server.ZooKeeperServerMain ./zoo.cfg";

/// Starts the installed etcd or ZooKeeper.
fn start_server(name: &str, at: NodeAddrs, data: &Path) -> (&'static dyn Driver, Running) {
    let driver = DRIVERS.iter().find(|driver| driver.name() == name).unwrap();
    let mut command = std::process::Command::new("sh");
    command
        .args(["-c", if name == "etcd" { ETCD } else { ZOOKEEPER }])
        .current_dir(data);
    command
        .env("IP", at.client.ip().to_string())
        .env("PORT", at.client.port().to_string());
    command
        .env("PEER", at.peer.to_string())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    (*driver, Running::Process(command.spawn().unwrap()))
}

impl Node {
    /// Starts one, and waits until it leads.
    async fn start(name: &str, address: [u8; 4]) -> Self {
        let data = tempfile::tempdir().unwrap();
        let at = NodeAddrs::at(NodeId(1), IpAddr::from(address));
        let (driver, process) = match systems().iter().find(|system| system.name() == name) {
            Some(bundled) => (
                bundled.properties().driver,
                start_bundled(*bundled, at, data.path()),
            ),
            None => start_server(name, at, data.path()),
        };
        let node = Self {
            driver,
            at,
            process,
            _data: data,
        };
        let leads = async {
            while !matches!(node.status().await, Some(Role::Leader)) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(LONG, leads).await.expect(
            "the node did not become the leader; if its server is missing, run scripts/setup-systems",
        );
        node
    }

    async fn status(&self) -> Option<Role> {
        let status = self.driver.status(self.at.endpoint(LONG)).await;
        status.ok().map(|status| status.role)
    }

    async fn connect(&self) -> Client {
        let mut conn = self.driver.connect(self.at.endpoint(LONG), "c1").await.unwrap();
        if self.driver.has_sessions() {
            let body = RequestBody::Connect {
                last_seen: Version(0),
            };
            let greeted = conn.call(&Call { body, timeout: LONG }).await;
            assert_eq!(greeted.outcome, Outcome::Ok, "{greeted:?}");
        }
        Client(conn)
    }
}

struct Client(Box<dyn Connection>);

impl Client {
    async fn call(&mut self, body: &Value) -> Completion {
        let body = RequestBody::Other {
            body: body.as_object().unwrap().clone(),
            is_read: false,
        };
        self.0.call(&Call { body, timeout: LONG }).await
    }

    async fn ok(&mut self, body: Value) -> Map<String, Value> {
        match self.call(&body).await {
            Completion {
                outcome: Outcome::Ok,
                reply: Some(reply),
                ..
            } => match reply.body {
                ReplyBody::Other(answer) => answer,
                other => panic!("{body} brought {other:?}"),
            },
            other => panic!("{body} brought {other:?}"),
        }
    }

    /// That it fails, with this code.
    async fn refused(&mut self, body: Value, code: ErrorCode) {
        let completion = self.call(&body).await;
        assert_eq!(
            (completion.outcome, completion.error),
            (Outcome::Fail, Some(code)),
            "{completion:?}"
        );
    }
}

/// Requests of all workloads whose responses are deterministic.
fn requests() -> Vec<Value> {
    let mut state = 7_u64;
    let mut below = |limit: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % limit
    };
    let request = |n| match below(10) {
        0 => json!({"type": "add", "element": n}),
        1 => json!({"type": "read", "workload": "set"}),
        2 => json!({"type": "add", "delta": below(9) as i64 - 4}),
        3 => json!({"type": "read", "workload": "counter"}),
        4 => json!({"type": "enqueue", "value": n}),
        5 => json!({"type": "dequeue"}),
        6 => json!({"type": "transfer", "from": below(3), "to": below(3), "amount": below(5)}),
        7 => json!({"type": "read", "workload": "bank", "accounts": [0, 1, 2]}),
        8 => {
            json!({"type": "txn", "txn": [["r", below(3), null], ["append", below(3), n], ["r", below(3), null]]})
        }
        _ => json!({"type": "txn", "txn": [["w", 3 + below(3), n], ["r", 3 + below(3), null]]}),
    };
    (0..200).map(request).collect()
}

/// Sorts the elements of a response, because a set is unordered.
fn sorted(mut answer: Map<String, Value>) -> Map<String, Value> {
    if let Some(elements) = answer.get_mut("value").and_then(Value::as_array_mut) {
        elements.sort_by_key(Value::as_i64);
    }
    answer
}

/// Checks that the responses to sequential requests match those of the bundled state machine.
async fn answers_as_the_bundled_systems_do(node: &Node) {
    let mut clients = [node.connect().await, node.connect().await];
    let mut state = Registers::new();
    for (at, request) in requests().into_iter().enumerate() {
        let TranslatedRequest { steps, form } = asked(request.as_object().unwrap()).unwrap();
        let Response::Steps(brought) = state.execute(Version(at as u64 + 1), Command::Steps(steps)) else {
            panic!("{request} is refused");
        };
        let answer = clients[at % 2].ok(request.clone()).await;
        assert_eq!(sorted(answer), sorted(form.answer(brought)), "{request}");
    }
    let [one, other] = &mut clients;
    let ids = [
        one.ok(json!({"type": "generate"})).await,
        other.ok(json!({"type": "generate"})).await,
    ];
    assert!(ids[0]["id"].as_i64() < ids[1]["id"].as_i64(), "{ids:?}");
}

/// Clients that add at the same time: none overwrites what another has added.
async fn loses_no_update(node: &Node) {
    const TIMES: i64 = 25;
    let before = node
        .connect()
        .await
        .ok(json!({"type": "read", "workload": "counter"}))
        .await;
    let mut clients = Vec::new();
    for _ in 0..4 {
        let mut client = node.connect().await;
        clients.push(tokio::spawn(async move {
            for _ in 0..TIMES {
                client.ok(json!({"type": "add", "delta": 1})).await;
            }
        }));
    }
    for client in clients {
        client.await.unwrap();
    }
    let after = node
        .connect()
        .await
        .ok(json!({"type": "read", "workload": "counter"}))
        .await;
    assert_eq!(
        after["value"].as_i64(),
        before["value"].as_i64().map(|before| before + 4 * TIMES)
    );
}

/// Clients that take at the same time: each element comes out once, and each client's in their order.
async fn queues(node: &Node) {
    const ELEMENTS: i64 = 40;
    let mut client = node.connect().await;
    while !client.ok(json!({"type": "dequeue"})).await["value"].is_null() {}
    for element in 0..ELEMENTS {
        client.ok(json!({"type": "enqueue", "value": element})).await;
    }
    let mut clients = Vec::new();
    for _ in 0..4 {
        let mut client = node.connect().await;
        clients.push(tokio::spawn(async move {
            let mut taken = Vec::new();
            while let Some(element) = client.ok(json!({"type": "dequeue"})).await["value"].as_i64() {
                taken.push(element);
            }
            taken
        }));
    }
    let mut all = Vec::new();
    for client in clients {
        let taken = client.await.unwrap();
        assert!(taken.is_sorted(), "{taken:?}");
        all.extend(taken);
    }
    all.sort_unstable();
    assert!(all.into_iter().eq(0..ELEMENTS));
}

/// One client at a time, until it gives the lock back or its lease is over.
async fn locks(node: &Node) {
    const HELD: ErrorCode = ErrorCode::PRECONDITION_FAILED;
    let [mut one, mut other] = [node.connect().await, node.connect().await];
    let acquire = |lease_ms: u64| json!({"type": "acquire", "key": 0, "lease_ms": lease_ms});
    let release = |token: &Value| json!({"type": "release", "key": 0, "token": token});
    let first = one.ok(acquire(60_000)).await["token"].clone();
    other.refused(acquire(60_000), HELD).await;
    assert_eq!(one.ok(release(&first)).await["type"], "release_ok");
    one.refused(release(&first), HELD).await;
    let second = other.ok(acquire(1_000)).await["token"].clone();
    assert!(first.as_i64() < second.as_i64());
    let third = async {
        loop {
            let completion = one.call(&acquire(60_000)).await;
            match completion.reply.unwrap().body {
                ReplyBody::Other(answer) => return answer["token"].clone(),
                _ => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    };
    let third = tokio::time::timeout(LONG, third)
        .await
        .expect("a lease that ends");
    assert!(second.as_i64() < third.as_i64());
    other.refused(release(&second), HELD).await;
    one.ok(release(&third)).await;
}

/// Tests all workloads of the etcd driver.
async fn serves_as_etcd(name: &str, address: [u8; 4]) {
    let node = Node::start(name, address).await;
    answers_as_the_bundled_systems_do(&node).await;
    loses_no_update(&node).await;
    queues(&node).await;
    locks(&node).await;
    reads_logs_by_offsets_with_gaps(&node).await;
    watches(&node).await;
}

#[tokio::test]
#[ignore = "needs etcd; run make test-systems"]
async fn etcd_serves_more_than_registers() {
    serves_as_etcd("etcd", [127, 83, 1, 1]).await;
}

#[tokio::test]
async fn kv_serves_what_etcd_does() {
    serves_as_etcd("kv", [127, 83, 1, 3]).await;
}

/// Reads now and then until the test ends, as ZooKeeper's own clients ping. Version 3.8.0 overlooks one commit in some thousand until the
/// next request of anybody wakes it (ZOOKEEPER-4537), so a client that is alone would wait for ever.
async fn keep_awake(mut client: Client) {
    loop {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let body = RequestBody::Read {
            key: 0,
            read_mode: Some("local".into()),
        };
        let read = client.0.call(&Call { body, timeout: LONG }).await;
        assert_eq!(read.outcome, Outcome::Ok, "{read:?}");
    }
}

/// Tests all workloads of the ZooKeeper driver.
async fn serves_as_zookeeper(name: &str, address: [u8; 4]) {
    let node = Node::start(name, address).await;
    let awake = tokio::spawn(keep_awake(node.connect().await));
    answers_as_the_bundled_systems_do(&node).await;
    loses_no_update(&node).await;
    queues(&node).await;
    locks(&node).await;
    let mut client = node.connect().await;
    client
        .refused(
            json!({"type": "send", "key": "1", "msg": 1}),
            ErrorCode::NOT_SUPPORTED,
        )
        .await;
    assert!(!awake.is_finished(), "a read of the other client has failed");
}

#[tokio::test]
#[ignore = "needs ZooKeeper; run make test-systems"]
async fn zookeeper_serves_more_than_registers() {
    serves_as_zookeeper("zookeeper", [127, 83, 1, 2]).await;
}

#[tokio::test]
async fn znodes_serves_what_zookeeper_does() {
    serves_as_zookeeper("znodes", [127, 83, 1, 4]).await;
}

async fn reads_logs_by_offsets_with_gaps(node: &Node) {
    let mut client = node.connect().await;
    let mut sent = Vec::new();
    for message in 0..150 {
        let log = if message % 3 == 0 { "5" } else { "50" };
        let answer = client
            .ok(json!({"type": "send", "key": log, "msg": message}))
            .await;
        if log == "50" {
            sent.push(json!([answer["offset"], message]));
        }
    }
    let mut poll = async |from: u64| {
        let answer = client
            .ok(json!({"type": "poll", "offsets": {"50": from, "none": 0}}))
            .await;
        assert_eq!(answer["msgs"]["none"], json!([]));
        answer["msgs"]["50"].as_array().unwrap().clone()
    };
    let after = |message: &Value| message[0].as_u64().unwrap() + 1;
    assert_eq!(poll(0).await, sent);
    assert_eq!(poll(after(&sent[9])).await, sent[10..]);
    assert!(poll(after(&sent[99])).await.is_empty());
}

async fn watches(node: &Node) {
    let [mut writer, mut reader] = [node.connect().await, node.connect().await];
    // How the events are split into responses depends on timing.
    let mut changes = async |from: u64, count: usize| {
        let (mut all, mut next) = (Vec::new(), from);
        while all.len() < count {
            let answer = reader.ok(json!({"type": "watch", "from": next})).await;
            all.extend(answer["events"].as_array().unwrap().iter().cloned());
            next = all
                .last()
                .map_or(next, |last: &Value| last[0].as_u64().unwrap() + 1);
        }
        (all, next)
    };
    let (mut written, mut from) = (Vec::new(), 0);
    for round in 0..3 {
        let before = written.len();
        for key in 0..5 {
            let answer = writer
                .ok(json!({"type": "put", "key": key, "value": round}))
                .await;
            written.push(json!([answer["revision"], key, round]));
        }
        let (told, next) = changes(from, 5).await;
        assert_eq!(told, written[before..]);
        from = next;
    }
    // Another place than where the last one ended: a watch of its own.
    assert_eq!(changes(1, written.len()).await.0, written);
    let none = reader.ok(json!({"type": "watch", "from": from})).await;
    assert_eq!(none["events"], json!([]));
}
