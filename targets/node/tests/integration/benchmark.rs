//! Nodes as `scripts/hunt-benchmark` starts them.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::SocketAddr;
use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};

use crate::services::{connect, start};

const POLL: Duration = Duration::from_millis(20);
const POLLS_MAX: usize = 3000;

fn request(addr: SocketAddr, body: &Value) -> Value {
    let mut stream = connect(addr);
    writeln!(stream, "{}", json!({ "src": "c1", "dest": "n1", "body": body })).unwrap();
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).unwrap();
    serde_json::from_str::<Value>(&line).unwrap()["body"].take()
}

#[test]
fn a_benchmark_node_reports_no_digest_and_no_term() {
    let benchmark = [("benchmark".to_owned(), String::new())];
    for options in [&benchmark[..], &[]] {
        let addr = start("raft", options);
        let write = json!({ "type": "write", "msg_id": 1, "key": 1, "value": 1 });
        let is_written = (0..POLLS_MAX).any(|_| {
            sleep(POLL);
            request(addr, &write)["type"] == "write_ok"
        });
        assert!(is_written, "the node did not elect itself");
        let status = request(addr, &json!({ "type": "status", "msg_id": 1 }));
        let is_plain = !options.is_empty();
        assert_eq!(status["digest"].is_null(), is_plain, "{status}");
        assert_eq!(status["term"] == 0, is_plain, "{status}");
    }
}
