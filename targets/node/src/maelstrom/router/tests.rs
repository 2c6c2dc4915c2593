use tempfile::NamedTempFile;

use super::super::journal::Record;
use super::super::settings::Latency;
use super::*;

const INIT_OK: &str = r#"{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}"#;

fn router(settings: Settings) -> (Router, NamedTempFile) {
    let file = NamedTempFile::new().unwrap();
    let names = vec!["n0".to_owned(), "n1".to_owned()];
    let journal = Journal::open(file.path(), 2).unwrap();
    (Router::new(Settings { names, ..settings }, 0, journal, 0), file)
}

/// The receiver and the type of each output.
fn outputs(router: &mut Router) -> Vec<String> {
    let kind = |line: &str| serde_json::from_str::<Value>(line).unwrap()["body"]["type"].to_string();
    let shown = router.outputs.drain(..).map(|output| match output {
        Output::Program(line) => format!("program {}", kind(&line)),
        Output::Services(line) => format!("services {}", kind(&line)),
        Output::Peer(host, packet) => format!("peer {host} {}", packet.body),
        Output::Client(client, body) => format!("c{client} {body}"),
    });
    shown.collect()
}

fn gossip() -> Packet {
    let packet = r#"{"src":"n1","from":"n1","dest":"n0","sent_ns":1,"involves_client":false,"kind":"gossip","body":{"type":"gossip"}}"#;
    serde_json::from_str(packet).unwrap()
}

#[test]
fn peers_wait_for_init_and_the_topology_comes_first() {
    let greeting = json!({"type": "topology"}).as_object().cloned();
    let (mut router, _file) = router(Settings {
        greeting,
        ..Settings::default()
    });
    router.take_from_peer(gossip()).unwrap();
    router
        .take_from_service(r#"{"src":"seq-kv","dest":"n0","body":{"type":"read_ok"}}"#)
        .unwrap();
    assert_eq!(
        outputs(&mut router),
        [r#"program "init""#, r#"program "read_ok""#]
    );
    // Some libraries respond to `init` even if the program's handler has done so.
    for _ in 0..2 {
        router.take_from_program(INIT_OK).unwrap();
    }
    assert_eq!(
        outputs(&mut router),
        [r#"program "topology""#, r#"program "gossip""#]
    );
    assert_eq!(router.awaited(), Some("topology"));
    let response = r#"{"src":"n0","dest":"c0","body":{"type":"topology_ok","in_reply_to":2}}"#;
    router.take_from_program(response).unwrap();
    assert_eq!(router.awaited(), None);
}

#[test]
fn a_program_that_sends_to_a_peer_during_init_gets_the_response() {
    let (mut router, _file) = router(Settings::default());
    router
        .take_from_program(r#"{"src":"n0","dest":"n1","body":{}}"#)
        .unwrap();
    router.take_from_peer(gossip()).unwrap();
    assert_eq!(outputs(&mut router)[1..], ["peer 1 {}", r#"program "gossip""#]);
}

#[test]
fn latency_applies_to_servers_only_and_bodies_stay_exact() {
    let latency = Latency::Constant(100);
    let (mut router, _file) = router(Settings {
        latency,
        ..Settings::default()
    });
    router.take_from_program(INIT_OK).unwrap();
    router.take_request(2, &json!({"type": "read", "msg_id": 1}));
    router.outputs.clear();
    for (dest, body) in [
        ("n1", r#"{"n": 36893488147419103233}"#),
        ("lin-kv", r#"{"type":"read"}"#),
        ("c2", r#"{"in_reply_to":1}"#),
    ] {
        router
            .take_from_program(&format!(r#"{{"src":"n0","dest":"{dest}","body":{body}}}"#))
            .unwrap();
    }
    router.advance(99_999_999).unwrap();
    assert_eq!(outputs(&mut router), [r#"c2 {"in_reply_to":1}"#]);
    router.advance(100_001_000).unwrap();
    assert_eq!(
        outputs(&mut router),
        [r#"peer 1 {"n": 36893488147419103233}"#, r#"services "read""#]
    );
    assert_eq!(router.next_due_ns(), None);
}

#[test]
fn undeliverable_messages_are_recorded_with_the_reason() {
    let (mut router, file) = router(Settings::default());
    router.take_request(2, &json!({"type": "read", "msg_id": 1}));
    router.outputs.clear();
    for (dest, body) in [
        ("c2", "{}"),
        ("c2", r#"{"in_reply_to":2}"#),
        (r"n\t9", r#"{"msg_id":1}"#),
    ] {
        router
            .take_from_program(&format!(r#"{{"src":"n0","dest":"{dest}","body":{body}}}"#))
            .unwrap();
    }
    assert_eq!(outputs(&mut router), [r#"program "error""#]);
    router.journal.flush().unwrap();
    let journal = std::fs::read_to_string(file.path()).unwrap();
    let records = journal.lines().map(|line| Record::parse(line).unwrap());
    let dropped: Vec<_> = records
        .filter(|record| record.step == Step::Drop)
        .map(|record| (record.to, record.text))
        .collect();
    assert_eq!(
        dropped,
        [
            ("c2", NOT_A_RESPONSE),
            ("c2", NOT_A_RESPONSE),
            ("n 9", NO_SUCH_NODE)
        ]
    );
}

#[test]
fn invalid_output_is_shown_with_the_fix() {
    let (mut router, _file) = router(Settings::default());
    for line in ["starting up", r#"{"src":"n0","dest":"n1","body":5}"#] {
        let error = router.take_from_program(line).unwrap_err();
        assert!(
            error.contains(line) && error.contains("log to standard error"),
            "{error}"
        );
    }
    let error = router
        .take_from_program(&INIT_OK.replace("init_ok", "echo_ok"))
        .unwrap_err();
    assert!(error.ends_with("it must respond with `init_ok`"), "{error}");
}
