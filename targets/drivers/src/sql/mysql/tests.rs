//! Tests of when statements are prepared, as a server observes it.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::thread;

use super::*;

const OK: &[u8] = &[0, 0, 0, 2, 0, 0, 0];
const END: &[u8] = &[0xfe, 0, 0, 2, 0];
/// Protocol 10 of version 10.11.0, with the capabilities of 4.1 and the oldest kind of password.
const GREETING: &[u8] = b"\x0a10.11.0\0\x01\0\0\0abcdefgh\0\x09\xa2\x21\x02\0\x08\0\x15\0\0\0\0\0\0\0\0\0\0\
                          abcdefghijkl\0mysql_native_password\0";
/// A parameter without a name, which is a text.
const PARAMETER: &[u8] = b"\x03def\0\0\0\0\0\x0c\x21\0\0\0\0\0\xfd\0\0\0\0\0";

/// Sends packets, numbered from `first`.
fn send(stream: &mut TcpStream, first: u8, packets: &[&[u8]]) {
    let mut bytes = Vec::new();
    for (number, packet) in (first..).zip(packets) {
        bytes.extend([u8::try_from(packet.len()).unwrap(), 0, 0, number]);
        bytes.extend(*packet);
    }
    stream.write_all(&bytes).unwrap();
}

fn receive(stream: &mut TcpStream) -> Option<Vec<u8>> {
    let mut head = [0; 4];
    stream.read_exact(&mut head).ok()?;
    let mut packet = vec![0; usize::from(u16::from_le_bytes([head[0], head[1]]))];
    stream.read_exact(&mut packet).unwrap();
    Some(packet)
}

/// Accepts every command of one client, until it disconnects. Returns a word for each command about a transaction or a
/// statement.
fn serve(listener: &TcpListener) -> Vec<&'static str> {
    let (mut stream, _) = listener.accept().unwrap();
    send(&mut stream, 0, &[GREETING]);
    receive(&mut stream).unwrap();
    send(&mut stream, 2, &[OK]);
    let (mut received, mut statements) = (Vec::new(), 0);
    while let Some(packet) = receive(&mut stream) {
        match &packet[..] {
            [0x01] => break,
            [0x16, text @ ..] => {
                received.push("prepare");
                statements += 1;
                let marks: Vec<_> = text
                    .iter()
                    .filter(|byte| **byte == b'?')
                    .map(|_| PARAMETER)
                    .collect();
                let prepared = [0, statements, 0, 0, 0, 0, 0, marks.len() as u8, 0, 0, 0, 0];
                send(&mut stream, 1, &[&[&prepared[..]], &marks[..], &[END]].concat());
            }
            [0x19, ..] => received.push("close"),
            command => {
                received.extend(match command {
                    [0x17, ..] => Some("execute"),
                    b"\x03SET SESSION wsrep_sync_wait = 7" => Some("sync"),
                    b"\x03START TRANSACTION" => Some("begin"),
                    b"\x03COMMIT" => Some("commit"),
                    _ => None,
                });
                send(&mut stream, 1, &[OK]);
            }
        }
    }
    received
}

/// The commands that a server receives for two transactions: one that appends, and one that writes and reads.
async fn commands_sent(read_mode: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    let server = thread::spawn(move || serve(&listener));
    let (account, node, timeout) = (
        MYSQL.account.clone(),
        NodeId(1),
        std::time::Duration::from_secs(60),
    );
    let connected = MariaDbConn::connect(&account, Endpoint { node, addr, timeout });
    let mut client = connected.await.unwrap();
    client.begin(read_mode, false).await.unwrap();
    client.append("a", "1").await.unwrap();
    client.commit().await.unwrap();
    client.begin(read_mode, false).await.unwrap();
    client.write("b", "2").await.unwrap();
    client.read("a").await.unwrap();
    client.commit().await.unwrap();
    drop(client);
    // The library closes the connection in a task of its own.
    let received = tokio::task::spawn_blocking(|| server.join().unwrap());
    received.await.unwrap().join(" ")
}

#[tokio::test]
async fn statements_are_prepared_once_and_outside_of_transactions() {
    assert_eq!(
        commands_sent("repeatable-read").await,
        "prepare prepare prepare begin execute commit begin execute execute commit"
    );
}

#[tokio::test]
async fn in_one_read_mode_each_is_prepared_within_its_transaction() {
    assert_eq!(
        commands_sent(PREPARED).await,
        "sync begin prepare execute close commit begin prepare execute close prepare execute close commit"
    );
}
