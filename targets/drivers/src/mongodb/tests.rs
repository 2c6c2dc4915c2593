//! The commands that the client sends to a scripted server, and the outcomes that it reports.

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use splitbrain_service::wire::{Outcome, RequestBody};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::call::{Call, Completion};
use crate::settings::Table;
use crate::template::Variables;

/// Responds to every command with `response`, and records those other than `isMaster`. The response to a
/// commit is not BSON.
async fn serve(mut stream: TcpStream, response: Value, commands: Arc<Mutex<Vec<Value>>>) {
    let mut prefix = [0; 21];
    while stream.read_exact(&mut prefix).await.is_ok() {
        let mut body = vec![0; usize::from(u16::from_le_bytes([prefix[0], prefix[1]])) - prefix.len()];
        stream.read_exact(&mut body).await.unwrap();
        commands
            .lock()
            .unwrap()
            .extend(document::decode(&body).filter(|command| command.get("isMaster").is_none()));
        let (mut message, fields) = (prefix.to_vec(), response.as_object().unwrap());
        let document = document::of(fields.iter().map(|(name, value)| (name.as_str(), value)));
        document.to_writer(&mut message).unwrap();
        let length = message.len() as u32;
        message[..4].copy_from_slice(&length.to_le_bytes());
        if document::decode(&body).is_some_and(|command| command.get("commitTransaction").is_some()) {
            message[prefix.len()..].fill(0xff);
        }
        stream.write_all(&message).await.unwrap();
    }
}

async fn call(body: RequestBody<'_>, replica_set: Option<&str>) -> (Completion, Vec<Value>) {
    let mut response = json!({"ok": 1, "ismaster": true, "n": 0, "cursor": {"firstBatch": []}});
    if let Some(name) = replica_set {
        response["setName"] = name.into();
    }
    let (listener, commands) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::default());
    let (addr, recorded) = (listener.local_addr().unwrap(), Arc::clone(&commands));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, response.clone(), Arc::clone(&recorded)));
        }
    });
    let driver = MongoDb(Some(Arc::new(Config {
        shards: Vec::new(),
        migrations: AtomicUsize::new(0),
        hosts: Hosts(Vec::new()),
        removed: membership::Removed::default(),
        connector: Connector::PLAIN,
        account: None,
        database: "test".to_owned(),
        collection: "objects".to_owned(),
        write_concern: json!({"w": 1}),
        padding: Padding::NONE,
        replica_set: Map::new(),
        transactions: AtomicI64::new(0),
    })));
    let (node, timeout) = (NodeId(1), Duration::from_secs(60));
    let mut connection = driver
        .connect(Endpoint { node, addr, timeout }, "c1")
        .await
        .unwrap();
    let completion = connection.call(&Call { body, timeout }).await;
    (completion, commands.lock().unwrap().clone())
}

#[test]
fn unacknowledged_writes_are_rejected() {
    for (w, is_accepted) in [
        (json!(0), false),
        (json!("0"), false),
        (json!(1), true),
        (json!("majority"), true),
    ] {
        let (client, variables) = (
            Map::from_iter([("write-concern".to_owned(), w)]),
            Variables::default(),
        );
        let settings = Settings {
            table: Table::client(&client, &variables),
            hosts: &Hosts(Vec::new()),
            has_leader: true,
            read_modes: &[],
            dir: Path::new("/"),
            logs: Path::new("/"),
        };
        assert_eq!(MONGODB.configure(&settings).is_ok(), is_accepted, "{client:?}");
    }
}

#[tokio::test]
async fn a_linearizable_read_of_a_standalone_server_waits_for_the_journal() {
    let read = RequestBody::Read {
        key: 1,
        read_mode: Some("linearizable".into()),
    };
    let (completion, commands) = call(read.clone(), None).await;
    assert_eq!(
        (completion.outcome, commands[0].get("readConcern")),
        (Outcome::Ok, None)
    );
    assert_eq!(commands[1]["writeConcern"]["j"], true);
    let (_, commands) = call(read, Some("rs")).await;
    assert_eq!(
        (commands.len(), &commands[0]["readConcern"]),
        (1, &json!({"level": "linearizable"}))
    );
}

#[tokio::test]
async fn a_malformed_response_to_a_commit_is_reported() {
    let body = json!({"type": "txn", "txn": [["append", 1, 2]]});
    let (body, is_read) = (body.as_object().unwrap().clone(), false);
    let (completion, commands) = call(RequestBody::Other { body, is_read }, Some("rs")).await;
    assert_eq!(commands[1]["commitTransaction"], 1);
    assert_eq!(
        (completion.outcome, completion.is_unreadable),
        (Outcome::Info, true)
    );
}
