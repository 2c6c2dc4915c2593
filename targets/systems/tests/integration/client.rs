//! Tests the outcome of an op for each way in which a call to a faulty node can end.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread::{JoinHandle, spawn};
use std::time::Duration;

use splitbrain_consensus::{NodeId, Version};
use splitbrain_drivers::json_lines::{ClientConn, JsonLines};
use splitbrain_drivers::{Call, Completion, Connection as _, Driver as _, Endpoint};
use splitbrain_service::wire::{ErrorCode, Outcome, ReplyBody, RequestBody};

const READ: RequestBody<'static> = RequestBody::Read {
    key: 1,
    read_mode: None,
};
const WRITE: RequestBody<'static> = RequestBody::Write { key: 1, value: 5 };
/// Longer than any test takes: it ends by what the node does.
const LONG: Duration = Duration::from_secs(60);

/// A node that serves one connection by `script` and then closes it.
fn node(script: impl FnOnce(BufReader<TcpStream>) + Send + 'static) -> (SocketAddr, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    (
        addr,
        spawn(move || script(BufReader::new(listener.accept().unwrap().0))),
    )
}

fn take_request(stream: &mut BufReader<TcpStream>) {
    assert!(stream.read_line(&mut String::new()).unwrap() > 0);
}

fn respond(stream: &mut BufReader<TcpStream>, body: &str) {
    let line = format!("{{\"src\":\"n1\",\"dest\":\"c1\",\"body\":{{{body}}}}}\n");
    stream.get_mut().write_all(line.as_bytes()).unwrap();
}

async fn connect(addr: SocketAddr) -> ClientConn {
    ClientConn::connect(addr, NodeId(1), "c1", LONG).await.unwrap()
}

async fn call(conn: &mut ClientConn, body: RequestBody<'_>, timeout: Duration) -> Completion {
    conn.call(&Call { body, timeout }).await
}

/// Makes one call to a node that responds with `reply`.
async fn call_with_reply(request: RequestBody<'_>, reply: &'static str) -> Completion {
    let (addr, node) = node(move |mut stream| {
        take_request(&mut stream);
        respond(&mut stream, reply);
    });
    let completion = call(&mut connect(addr).await, request, LONG).await;
    node.join().unwrap();
    completion
}

#[tokio::test]
async fn a_response_is_ok() {
    let completion = call_with_reply(
        READ,
        r#""type":"read_ok","in_reply_to":1,"value":5,"version":3,"node":"n2""#,
    )
    .await;
    assert_eq!((completion.outcome, completion.error), (Outcome::Ok, None));
    let reply = completion.reply.unwrap();
    assert_eq!(
        reply.body,
        ReplyBody::ReadOk {
            value: Some(5),
            version: Version(3)
        }
    );
    assert_eq!(reply.served.node, Some(NodeId(2)));
}

#[tokio::test]
async fn the_code_of_an_error_decides() {
    for (code, write, error) in [
        ("11", Outcome::Fail, ErrorCode(11)),
        ("13", Outcome::Info, ErrorCode::CRASH),
        ("999", Outcome::Info, ErrorCode(999)),
        // 11, if all but the lowest 16 bits were dropped.
        ("65547", Outcome::Info, ErrorCode::BEYOND),
        ("-1", Outcome::Info, ErrorCode::BEYOND),
    ] {
        let reply: &'static str = format!(r#""type":"error","in_reply_to":1,"code":{code}"#).leak();
        let completion = call_with_reply(WRITE, reply).await;
        assert_eq!((completion.outcome, completion.error), (write, Some(error)));
        assert!(!completion.is_unreadable);
        assert_eq!(call_with_reply(READ, reply).await.outcome, Outcome::Fail);
    }
}

#[tokio::test]
async fn a_refused_connection_is_fail() {
    let addr = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let error = ClientConn::connect(addr, NodeId(1), "c1", LONG)
        .await
        .unwrap_err();
    assert_eq!(Completion::unreachable(&error).outcome, Outcome::Fail);
}

#[tokio::test]
async fn a_connection_closed_after_the_request_is_info_and_no_more_usable() {
    for (request, outcome) in [(WRITE, Outcome::Info), (READ, Outcome::Fail)] {
        let (addr, node) = node(|mut stream| take_request(&mut stream));
        let mut conn = connect(addr).await;
        let completion = call(&mut conn, request, LONG).await;
        assert_eq!(
            (completion.outcome, completion.error),
            (outcome, Some(ErrorCode::CRASH))
        );
        assert!(!conn.is_usable());
        assert_eq!(
            call(&mut conn, WRITE, LONG).await.outcome,
            Outcome::Fail,
            "nothing was sent"
        );
        node.join().unwrap();
    }
}

#[tokio::test]
async fn an_invalid_response_is_indeterminate() {
    for reply in [
        r#""type":"read_ok","in_reply_to":1,"value":5,"version":1"#,
        r#""type":"write_ok","in_reply_to":7,"version":1"#,
        r#""type":"write_ok","version":1"#,
        r#""type":"huh","in_reply_to":1"#,
    ] {
        let completion = call_with_reply(WRITE, reply).await;
        assert_eq!(
            (completion.outcome, completion.error),
            (Outcome::Info, Some(ErrorCode::CRASH)),
            "{reply}"
        );
    }
}

#[tokio::test]
async fn a_status_is_read() {
    let (addr, node) = node(|mut stream| {
        take_request(&mut stream);
        respond(
            &mut stream,
            r#""type":"status_ok","in_reply_to":1,"role":"leader","term":4,"leader":"n1","committed":3,
               "applied":2,"last":5,"incarnation":6"#
                .replace('\n', " ")
                .as_str(),
        );
    });
    let status = JsonLines
        .status(Endpoint {
            node: NodeId(1),
            addr,
            timeout: LONG,
        })
        .await
        .unwrap();
    assert_eq!(
        (status.term, status.leader, status.last),
        (4, Some(NodeId(1)), Version(5))
    );
    node.join().unwrap();
}
