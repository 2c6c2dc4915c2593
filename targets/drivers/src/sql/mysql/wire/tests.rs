//! The client against a scripted server.

use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;

const GREETING: &[u8] = b"\x0a8.4.0\0\x01\0\0\0abcdefgh\0\x09\xa2\x21\x02\0\x08\0\x15\0\0\0\0\0\0\0\0\0\0\
                          abcdefghijkl\0caching_sha2_password\0";
const DONE: &[u8] = &[OK, 3, 0, 2, 0, 0, 0];
const END: &[u8] = &[EOF, 0, 0, 2, 0];
const TEXT: &[u8] = b"\x03def\0\0\0\0\0\x0c\x21\0\0\0\0\0\xfd\0\0\0\0\0";
const SMALLINT: &[u8] = b"\x03def\0\0\0\0\0\x0c\x21\0\0\0\0\0\x02\0\0\0\0\0";
const DEADLOCK: &[u8] = b"\xff\xbd\x04#40001Deadlock found";
const PREPARED: &[u8] = &[OK, 7, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0];

const LOGIN: Login<'_> = Login {
    user: "tester",
    password: Some("secret"),
    database: Some("db"),
};

/// Sends the first group of packets at once, and each further group in response to a packet. Returns those packets.
async fn serve(script: &[&[&[u8]]]) -> (SocketAddr, JoinHandle<Vec<Vec<u8>>>) {
    let script: Vec<Vec<Vec<u8>>> = script
        .iter()
        .map(|group| group.iter().map(|packet| packet.to_vec()).collect())
        .collect();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let (mut received, mut sequence) = (Vec::new(), 0);
        for group in script {
            let mut bytes = Vec::new();
            for (sequence, packet) in (sequence..).zip(group) {
                bytes.extend([u8::try_from(packet.len()).unwrap(), 0, 0, sequence]);
                bytes.extend(packet);
            }
            let mut header = [0; 4];
            if stream.write_all(&bytes).await.is_err() || stream.read_exact(&mut header).await.is_err() {
                break;
            }
            let mut packet = vec![0; header[0].into()];
            stream.read_exact(&mut packet).await.unwrap();
            received.push(packet);
            sequence = header[3] + 1;
        }
        received
    });
    (addr, server)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn row(values: &[Option<&str>]) -> Row {
    values.iter().map(|value| value.map(str::to_owned)).collect()
}

/// The expected scrambles were computed with Python's `hashlib`.
#[tokio::test]
async fn authenticates_with_both_plugins_and_quits() {
    let switch = b"\xfemysql_native_password\0abcdefghabcdefghijkl\0";
    let (addr, server) = serve(&[&[GREETING], &[switch], &[DONE]]).await;
    drop(Client::connect(addr, LOGIN).await.unwrap());
    let received = server.await.unwrap();
    let scramble = received[0][32..].strip_prefix(b"tester\0\x20").unwrap();
    let scramble = scramble.strip_suffix(b"db\0caching_sha2_password\0").unwrap();
    assert_eq!(
        hex(scramble),
        "602de5e3015e1b90513ca4633e8cd03c629eb2523c8d45c0eb4d31e57e20e4e8"
    );
    assert_eq!(hex(&received[1]), "169db9177907779146a2c6a0e6516f2c6b92c84f");
    assert_eq!(received[2], [COM_QUIT]);

    let (addr, _) = serve(&[&[GREETING], &[&[1, 3], DONE]]).await;
    Client::connect(addr, LOGIN).await.unwrap();
}

#[tokio::test]
async fn login_errors_name_their_cause() {
    for (script, cause) in [
        (
            &[&[&b"\xff\x10\x04Too many"[..]][..]][..],
            "ERROR 1040 (HY000): Too many",
        ),
        (&[&[GREETING], &[&[1, 4]]], "full caching_sha2_password"),
        (&[&[GREETING], &[b"\xfeclient_ed25519\0"]], "`client_ed25519`"),
        (&[&[GREETING]], "closed the connection"),
    ] {
        let (addr, _) = serve(script).await;
        let error = Client::connect(addr, LOGIN).await.unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn queries_return_rows_counts_and_errors() {
    let rows: &[&[u8]] = &[&[2], TEXT, SMALLINT, END, b"\0\x02-1", b"\x01a\xfb", END];
    let aborted: &[&[u8]] = &[&[1], TEXT, END, b"\x01a", DEADLOCK];
    let (addr, _) = serve(&[&[GREETING], &[DONE], rows, aborted, &[DONE]]).await;
    let mut client = Client::connect(addr, LOGIN).await.unwrap();
    let rows = client.query("SELECT").await.unwrap().rows;
    assert_eq!(rows, [row(&[Some(""), Some("-1")]), row(&[Some("a"), None])]);
    let error = client.query("SELECT").await.unwrap_err();
    assert_eq!(error.to_string(), "ERROR 1213 (40001): Deadlock found");
    assert_eq!(client.query("UPDATE").await.unwrap().affected_rows, 3);
}

#[tokio::test]
async fn prepared_statements_use_the_binary_protocol() {
    let rows: &[&[u8]] = &[
        &[2],
        TEXT,
        SMALLINT,
        END,
        b"\0\0\x01a\xfe\xff",
        b"\0\x04\x05\0",
        END,
    ];
    let (addr, server) = serve(&[&[GREETING], &[DONE], &[PREPARED, TEXT, END], rows]).await;
    let mut client = Client::connect(addr, LOGIN).await.unwrap();
    let statement = client.prepare("SELECT ?").await.unwrap();
    client.execute(statement, &[]).await.unwrap_err();
    let rows = client.execute(statement, &["key"]).await.unwrap().rows;
    assert_eq!(rows, [row(&[Some("a"), Some("-2")]), row(&[None, Some("5")])]);
    client.close(statement).await.unwrap();
    let received = server.await.unwrap();
    assert_eq!(received[2], b"\x17\x07\0\0\0\0\x01\0\0\0\0\x01\xfd\0\x03key");
    assert_eq!(received[3], b"\x19\x07\0\0\0");
}

#[tokio::test]
async fn a_cancelled_command_makes_the_connection_unusable() {
    let (addr, _) = serve(&[&[GREETING], &[DONE], &[], &[DONE]]).await;
    let mut client = Client::connect(addr, LOGIN).await.unwrap();
    let cancelled = tokio::time::timeout(Duration::from_millis(1), client.query("UPDATE")).await;
    cancelled.unwrap_err();
    assert!(matches!(client.query("COMMIT").await, Err(Error::Interrupted)));
}

#[tokio::test]
async fn truncated_packets_are_errors() {
    for length in 0..GREETING.len() - b"caching_sha2_password\0".len() {
        let (addr, _) = serve(&[&[&GREETING[..length]]]).await;
        let result = Client::connect(addr, LOGIN).await;
        assert!(matches!(result, Err(Error::Protocol(_))), "{length}");
    }
    let columns = [TEXT, SMALLINT].map(|packet| decode::column(packet).unwrap());
    for length in 0..6 {
        assert!(decode::column(&TEXT[..3 * length]).is_err());
        assert!(decode::text_row(&b"\x01a\x03-10"[..length], &columns).is_err());
        assert!(decode::binary_row(&b"\0\0\x01a\xfe\xff"[..length], &columns).is_err());
    }
    assert!(decode::text_row(b"\xfe\xff\xff\xff\xff\xff\xff\xff\xff", &columns).is_err());
    assert!(decode::server_error(b"\xbd\x04#40").is_err());
}

#[test]
fn lengths_round_trip() {
    for length in [0, 0xfa, 0xfb, 0xffff, 0x1_0000, 0xff_ffff, 0x100_0000] {
        let mut buffer = Vec::new();
        put_string(&mut buffer, &vec![0; length]);
        let mut fields = Fields(&buffer);
        assert_eq!(fields.integer().unwrap(), length as u64);
        assert_eq!(fields.0.len(), length);
    }
}
