//! The frames of AMQP 0-9-1, on one channel. With `amq-protocol`, the methods that the driver uses take as many lines.

use std::net::SocketAddr;

use serde_json::{Map, Value};
use splitbrain_service::wire::ErrorCode;
use tokio::io::{AsyncReadExt as _, BufReader};

use crate::client::{UNAUTHORIZED, connection_failed, dial, malformed};
use crate::connector::Connector;
use crate::optimistic::RequestError;
use crate::stream::Stream;
use crate::transcript;

/// The frame size that the client asks for.
pub(super) const FRAME_BYTES_MAX: u32 = 128 * 1024;
/// The largest payload that every broker must accept.
const PAYLOAD_BYTES: usize = 4_088;
/// Larger than any message that a client sends.
const MESSAGE_BYTES_MAX: u64 = 1 << 20;
const FRAME_END: u8 = 0xCE;
const METHOD: u8 = 1;
const HEADER: u8 = 2;
const BODY: u8 = 3;
const HEARTBEAT: u8 = 8;

/// The ids of a class and of one of its methods.
pub(super) type Method = (u16, u16);

const CONNECTION_CLASS: u16 = 10;
const BASIC_CLASS: u16 = 60;
const CLOSES: [Method; 2] = [(10, 50), (20, 40)];
/// ACCESS_REFUSED and NOT_ALLOWED.
const REFUSALS: [u16; 2] = [403, 530];

/// The arguments of a method.
#[derive(Default)]
pub(super) struct Arguments(Vec<u8>);

impl Arguments {
    pub(super) fn bytes(mut self, bytes: &[u8]) -> Self {
        self.0.extend(bytes);
        self
    }

    /// A string of at most 255 bytes.
    pub(super) fn short(self, text: &str) -> Self {
        let length = u8::try_from(text.len()).unwrap_or(u8::MAX);
        self.bytes(&[length]).bytes(&text.as_bytes()[..length.into()])
    }

    pub(super) fn long(self, bytes: &[u8]) -> Self {
        self.bytes(&(bytes.len() as u32).to_be_bytes()).bytes(bytes)
    }

    pub(super) fn table(self, fields: &Map<String, Value>) -> Self {
        let table = fields.iter().fold(Self::default(), |table, (name, value)| {
            let table = table.short(name);
            match value {
                Value::Bool(flag) => table.bytes(&[b't', u8::from(*flag)]),
                Value::Number(number) => table
                    .bytes(b"l")
                    .bytes(&number.as_i64().unwrap_or_default().to_be_bytes()),
                Value::Object(fields) => table.bytes(b"F").table(fields),
                text => table
                    .bytes(b"S")
                    .long(text.as_str().unwrap_or_default().as_bytes()),
            }
        });
        self.long(&table.0)
    }
}

/// A connection to one broker.
pub(super) struct Link {
    addr: SocketAddr,
    stream: BufReader<Stream>,
    /// Frames that are not sent yet.
    pending: Vec<u8>,
    /// Whether the broker has closed the channel or the connection.
    pub(super) is_closed: bool,
}

impl Link {
    pub(super) async fn open(connector: &Connector, addr: SocketAddr) -> Result<Self, RequestError> {
        Ok(Self {
            addr,
            stream: BufReader::new(dial(connector, addr).await?),
            pending: b"AMQP\x00\x00\x09\x01".to_vec(),
            is_closed: false,
        })
    }

    fn push_frame(&mut self, kind: u8, channel: u8, payload: &Arguments) {
        let frame = Arguments::default()
            .bytes(&[kind, 0, channel])
            .long(&payload.0)
            .bytes(&[FRAME_END]);
        self.pending.extend(frame.0);
    }

    pub(super) fn push(&mut self, (class, method): Method, arguments: &Arguments) {
        let payload = Arguments::default()
            .bytes(&class.to_be_bytes())
            .bytes(&method.to_be_bytes());
        self.push_frame(
            METHOD,
            u8::from(class != CONNECTION_CLASS),
            &payload.bytes(&arguments.0),
        );
    }

    /// Adds the content of a persistent message.
    pub(super) fn push_content(&mut self, body: &str) {
        const PERSISTENT: [u8; 3] = [0x10, 0, 2];
        let header = Arguments::default()
            .bytes(&BASIC_CLASS.to_be_bytes())
            .bytes(&[0, 0]);
        self.push_frame(
            HEADER,
            1,
            &header
                .bytes(&(body.len() as u64).to_be_bytes())
                .bytes(&PERSISTENT),
        );
        for part in body.as_bytes().chunks(PAYLOAD_BYTES) {
            self.push_frame(BODY, 1, &Arguments::default().bytes(part));
        }
    }

    pub(super) async fn flush(&mut self) -> Result<(), RequestError> {
        let pending = std::mem::take(&mut self.pending);
        self.stream
            .get_mut()
            .send(&pending)
            .await
            .map_err(connection_failed)
    }

    fn invalid(&self) -> RequestError {
        malformed(format!(
            "{} does not follow AMQP 0-9-1; check `driver` and `port`",
            self.addr
        ))
    }

    async fn frame(&mut self, expected: u8) -> Result<Vec<u8>, RequestError> {
        loop {
            let mut head = [0; 7];
            self.stream
                .read_exact(&mut head)
                .await
                .map_err(connection_failed)?;
            let length = u32::from_be_bytes([head[3], head[4], head[5], head[6]]);
            if ![expected, HEARTBEAT].contains(&head[0]) || length > FRAME_BYTES_MAX {
                return Err(self.invalid());
            }
            let mut payload = vec![0; length as usize + 1];
            self.stream
                .read_exact(&mut payload)
                .await
                .map_err(connection_failed)?;
            if payload.pop() != Some(FRAME_END) {
                return Err(self.invalid());
            }
            if head[0] == expected {
                return Ok(payload);
            }
        }
    }

    /// Sends what is pending, and waits for one of the `expected` methods. Returns it with its arguments.
    pub(super) async fn expect(&mut self, expected: &[Method]) -> Result<(Method, Vec<u8>), RequestError> {
        self.flush().await?;
        let payload = self.frame(METHOD).await?;
        let Some(([a, b, c, d], arguments)) = payload.split_first_chunk() else {
            return Err(self.invalid());
        };
        let method = (u16::from_be_bytes([*a, *b]), u16::from_be_bytes([*c, *d]));
        match arguments {
            _ if expected.contains(&method) => Ok((method, arguments.to_vec())),
            [high, low, length, text @ ..] if CLOSES.contains(&method) => {
                self.is_closed = true;
                let text = transcript::excerpt(&text[..text.len().min((*length).into())]);
                transcript::received(|| format!("close: {text}"));
                Err(match REFUSALS.contains(&u16::from_be_bytes([*high, *low])) {
                    true => (
                        UNAUTHORIZED,
                        format!("{text} Check `user`, `password` and `vhost` in [client]"),
                    ),
                    false => (ErrorCode::CRASH, text),
                })
            }
            _ => Err((
                ErrorCode::CRASH,
                format!("the broker sent the unexpected method {method:?}"),
            )),
        }
    }

    /// Receives the body of a message.
    pub(super) async fn content(&mut self) -> Result<String, RequestError> {
        let header = self.frame(HEADER).await?;
        let size = header.get(4..12).and_then(|bytes| bytes.try_into().ok());
        let size = size
            .map(u64::from_be_bytes)
            .filter(|size| *size <= MESSAGE_BYTES_MAX);
        let (size, mut body) = (size.ok_or_else(|| self.invalid())?, Vec::new());
        while (body.len() as u64) < size {
            body.extend(self.frame(BODY).await?);
        }
        Ok(String::from_utf8_lossy(&body).into_owned())
    }
}
