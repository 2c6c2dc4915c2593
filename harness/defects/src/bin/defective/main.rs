//! A single-node server with one switchable defect, for Splitbrain's own tests.
//!
//! ```text
//! defective tcp DEFECT DATA ADDRESS   serves the client protocol
//! defective stdio DEFECT DATA         runs as a Maelstrom program
//! defective relay ADDRESS SERVER      forwards connections to the server
//! defective add|check ADDRESS FILE    the commands of a test suite
//! ```

mod leases;
mod relay;
mod server;
mod store;
mod suite;
mod watches;

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::{env, thread};

use serde_json::{Value, json};

use server::Server;

fn main() -> io::Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["tcp", defect, data, address] => {
            let server = &Mutex::new(Server::open(defect, Path::new(data))?);
            let listener = TcpListener::bind(address)?;
            thread::scope(|scope| {
                for stream in listener.incoming() {
                    let stream = stream?;
                    stream.set_nodelay(true)?;
                    // A client may disconnect at any time.
                    scope.spawn(move || serve(server, BufReader::new(&stream), &stream).ok());
                }
                Ok(())
            })
        }
        ["stdio", defect, data] => {
            let server = Mutex::new(Server::open(defect, Path::new(data))?);
            serve(&server, io::stdin().lock(), io::stdout())
        }
        ["relay", address, server] => relay::run(address, server),
        ["add", address, file] => suite::add(address, Path::new(file)),
        ["check", address, file] => suite::check(address, Path::new(file)),
        _ => Err(io::Error::other(
            "unknown command; use tcp, stdio, relay, add or check",
        )),
    }
}

fn serve(server: &Mutex<Server>, requests: impl BufRead, mut responses: impl Write) -> io::Result<()> {
    for line in requests.lines() {
        let message: Value = serde_json::from_str(&line?)?;
        let request = &message["body"];
        let response = server
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .respond(request)?;
        let Some(mut body) = response else { continue };
        if body["type"].is_null() {
            body["type"] = format!("{}_ok", request["type"].as_str().unwrap_or_default()).into();
        }
        body["in_reply_to"] = request["msg_id"].clone();
        let response = json!({"src": message["dest"], "dest": message["src"], "body": body});
        responses.write_all(format!("{response}\n").as_bytes())?;
    }
    Ok(())
}
