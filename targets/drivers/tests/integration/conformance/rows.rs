//! The rows of the suite: what it must know about each driver and its protocol.

use std::net::SocketAddr;

use bson::{Document, doc};
use serde_json::{Value, json};

use super::mocks::amqp_frame;
use super::probes::OWN_WORKLOAD;
use super::scenarios::Scenario::{self, HostAuthorities, LongSecret, MovedHost, Redirect};
use super::servers::Server;

pub(super) struct Row {
    /// Its `[client]` table.
    pub(super) client: fn() -> Value,
    pub(super) server: Server,
    /// A request that a new server needs before the driver can use it.
    pub(super) initiation: Option<fn(SocketAddr) -> Vec<u8>>,
    /// The workloads of its server, if the driver does not know them.
    pub(super) workloads: &'static [&'static str],
    /// Whether TLS begins within the protocol, so that the server must provide it instead of a relay.
    pub(super) negotiates_tls: bool,
    /// Whether it delivers a response that arrives after its timeout.
    pub(super) records_late_responses: bool,
    /// Error responses with this text, which say nothing about the outcome.
    pub(super) errors: fn(&str) -> Vec<Vec<u8>>,
    /// The scenarios that cannot apply, each with the reason.
    pub(super) not_applicable: &'static [(Scenario, &'static str)],
}

impl Row {
    /// Whether its client is `programs/client.py`, which connects by itself.
    pub(super) fn is_program(&self) -> bool {
        (self.client)()["driver"] == "command"
    }
}

const NO_REDIRECTS: (Scenario, &str) = (Redirect, "the protocol has no redirects");
const OWN_CONNECTIONS: &str = "the user's program opens the connections";

pub(super) const HTTP: Row = Row {
    client: || {
        let (register, list) = ("/{{ key_prefix }}{{ key }}", "/{{ key_prefix }}list");
        let append = json!({"post": list, "body": "{{ value }}"});
        json!({
            "driver": "http",
            "read": {"get": register, "missing": 404},
            "write": {"put": register, "body": "{{ value }}"},
            "cas": {"put": register, "headers": {"if-value": "{{ from }}"}, "body": "{{ to }}", "mismatch": 412},
            "set-add": append,
            "set-read": {"get": format!("{list}?list")},
            "counter-add": append,
            "counter-read": {"get": format!("{list}?sum")},
            "enqueue": append,
            "dequeue": {"delete": list, "missing": 404},
        })
    },
    server: Server::HttpMock,
    initiation: None,
    workloads: &[],
    negotiates_tls: false,
    records_late_responses: false,
    errors: |text| {
        let (xml, json) = (
            format!("<Error><Code>InternalError</Code><Message>{text}</Message></Error>"),
            json!({"message": text}),
        );
        let responses = crate::http(&[
            &format!("500 {text}"),
            &format!("500 {xml}"),
            &format!("503 {json}"),
        ]);
        responses.into_iter().map(String::into_bytes).collect()
    },
    not_applicable: &[],
};

pub(super) const S3: Row = Row {
    client: || json!({"driver": "s3", "access-key": "test", "secret-key": "test"}),
    ..HTTP
};

pub(super) const COMMAND: Row = Row {
    client: || json!({"driver": "command", "command": ["{{ python }}", "tests/programs/client.py"]}),
    workloads: &["register"],
    errors: |text| vec![crate::http(&[&format!("500 {text}")]).concat().into()],
    records_late_responses: true,
    not_applicable: &[(HostAuthorities, OWN_CONNECTIONS), (MovedHost, OWN_CONNECTIONS)],
    ..HTTP
};

pub(super) const PYTHON_WORKLOAD: Row = Row {
    client: || json!({"driver": "command"}),
    workloads: &[OWN_WORKLOAD],
    ..COMMAND
};

pub(super) const ETCD: Row = Row {
    client: || json!({"driver": "etcd"}),
    server: Server::Script(
        "exec etcd --listen-client-urls http://$IP:$PORT --advertise-client-urls http://$IP:$PORT \
           --listen-peer-urls http://$IP:0 --heartbeat-interval 10 --election-timeout 100",
    ),
    ..HTTP
};

pub(super) const JSON_LINES: Row = Row {
    client: || json!({"driver": "json-lines"}),
    server: Server::JsonLinesMock,
    workloads: &["register", "list-append", "set", "counter", "log", "queue"],
    records_late_responses: true,
    errors: |text| {
        // The first request of a connection is `init`.
        let body = json!({"type": "error", "in_reply_to": 2, "code": 13, "text": text});
        let message = json!({"src": "n1", "dest": "c1", "body": body});
        vec![format!("{message}\n").into(), format!("{text}\n").into()]
    },
    not_applicable: &[NO_REDIRECTS],
    ..HTTP
};

pub(super) const AMQP: Row = Row {
    client: || json!({"driver": "amqp"}),
    server: Server::AmqpMock,
    errors: |text| {
        // channel.close with INTERNAL_ERROR. The broker must truncate the text to 255 bytes.
        let text = &text.as_bytes()[..text.len().min(255)];
        let close = [&[0, 20, 0, 40, 2, 29, text.len() as u8], text, &[0; 4]].concat();
        vec![amqp_frame(1, &close)]
    },
    not_applicable: &[NO_REDIRECTS],
    ..HTTP
};

pub(super) const RESP: Row = Row {
    client: || json!({"driver": "resp"}),
    server: Server::Script("exec valkey-server --bind $IP --port $PORT --protected-mode no --save ''"),
    errors: |text| vec![format!("-ERR {text}\r\n").into(), format!("+{text}\r\n").into()],
    not_applicable: &[(
        Redirect,
        "by the Cluster specification, MOVED and ASK replace the execution",
    )],
    ..HTTP
};

fn op_msg(document: &Document) -> Vec<u8> {
    let document = document.to_vec().unwrap();
    let header = [21 + document.len() as u32, 0, 0, 2013, 0].map(u32::to_le_bytes);
    [header.as_flattened(), &[0], &document].concat()
}

pub(super) const MONGODB: Row = Row {
    client: || json!({"driver": "mongodb"}),
    server: Server::Script(
        "exec mongod --replSet rs --bind_ip $IP --port $PORT --dbpath . --nounixsocket --wiredTigerCacheSizeGB 0.25",
    ),
    initiation: Some(|addr| {
        let config = doc! {"_id": "rs", "members": [{"_id": 0, "host": addr.to_string()}]};
        op_msg(&doc! {"replSetInitiate": config, "$db": "admin"})
    }),
    errors: |text| {
        // In the second, the primary stepped down after it had executed the write.
        let concern = doc! {"code": 10_107, "errmsg": text};
        vec![
            op_msg(&doc! {"ok": 0, "code": 1, "errmsg": text}),
            op_msg(&doc! {"ok": 1, "writeConcernError": concern}),
        ]
    },
    not_applicable: &[(
        Redirect,
        "a former primary reports an executed write with an error, not a redirect",
    )],
    ..HTTP
};

pub(super) const ZOOKEEPER: Row = Row {
    client: || json!({"driver": "zookeeper"}),
    server: Server::Script(
        "printf '%s\\n' dataDir=./data clientPortAddress=$IP clientPort=$PORT maxClientCnxns=0 forceSync=no \
           preAllocSize=1024 admin.enableServer=false >zoo.cfg
         exec java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -cp /usr/share/java/zookeeper.jar \
           org.apache.zookeeper.server.ZooKeeperServerMain ./zoo.cfg",
    ),
    errors: |_| Vec::new(),
    not_applicable: &[NO_REDIRECTS, (LongSecret, "an error is a number without text")],
    ..HTTP
};

pub(super) const NATS: Row = Row {
    client: || json!({"driver": "nats"}),
    server: Server::Script(
        "echo 'allow_non_tls: true, tls {cert_file: cert.pem, key_file: key.pem, timeout: 60}' >nats.conf
         exec nats-server --config nats.conf --addr $IP --port $PORT --jetstream --store_dir .",
    ),
    negotiates_tls: true,
    records_late_responses: true,
    errors: |text| vec![format!("-ERR '{text}'\r\n").into(), format!("{text}\r\n").into()],
    not_applicable: &[NO_REDIRECTS],
    ..HTTP
};

pub(super) const POSTGRES: Row = Row {
    client: || json!({"driver": "postgres", "password": "test"}),
    // A login with a password takes the most round trips, and much CPU time, so only connections with TLS need one.
    server: Server::Script(
        "for bin in /usr/lib/postgresql/*/bin; do PATH=$bin:$PATH; done
         echo test >password; chmod 600 key.pem
         initdb --pgdata=data --username=postgres --pwfile=password --auth=scram-sha-256 --encoding=UTF8 --locale=C --no-sync
         printf 'hostssl all all all scram-sha-256\\nhostnossl all all all trust\\n' >data/pg_hba.conf
         exec postgres -D data --listen_addresses=$IP --port=$PORT --unix_socket_directories= --fsync=off \
           --dynamic_shared_memory_type=sysv --ssl=on --ssl_cert_file=../cert.pem --ssl_key_file=../key.pem",
    ),
    negotiates_tls: true,
    errors: |text| {
        let fields = format!("SERROR\0CXX000\0M{text}\0\0");
        vec![[b"E", &(fields.len() as u32 + 4).to_be_bytes()[..], fields.as_bytes()].concat()]
    },
    not_applicable: &[NO_REDIRECTS],
    ..HTTP
};

pub(super) const MYSQL: Row = Row {
    client: || json!({"driver": "mysql"}),
    // Without accounts, the server needs no system tables.
    server: Server::Script(
        "mkdir -p data/splitbrain
         exec mariadbd --no-defaults --datadir=$PWD/data --tmpdir=$PWD --socket=$PWD/socket --bind-address=$IP --port=$PORT \
           --skip-grant-tables --skip-name-resolve --ssl-cert=$PWD/cert.pem --ssl-key=$PWD/key.pem",
    ),
    negotiates_tls: true,
    errors: |text| {
        // ER_UNKNOWN_ERROR, as packet 1 of its exchange.
        let packet = [b"\xff\x51\x04#HY000", text.as_bytes()].concat();
        vec![[&(packet.len() as u32).to_le_bytes()[..3], &[1], &packet].concat()]
    },
    not_applicable: &[NO_REDIRECTS],
    ..HTTP
};
