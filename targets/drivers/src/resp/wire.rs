//! RESP2: commands as arrays of strings, and their responses.

use std::fmt;
use std::io::Write as _;
use std::net::SocketAddr;

use tokio::io::AsyncReadExt as _;

use crate::client::{RESPONSE_BYTES_MAX, connection_failed, dial, malformed, too_large};
use crate::connector::Connector;
use crate::optimistic::RequestError;
use crate::stream::Stream;
use crate::transcript;

/// How deeply arrays may be nested.
const DEPTH_MAX: usize = 8;

/// A response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Frame {
    Nil,
    Text(String),
    Integer(i64),
    Error(String),
    Array(Vec<Frame>),
}

impl Frame {
    /// Its value. What it displays is an excerpt, in which secrets are masked.
    pub(super) fn text(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            other => other.to_string(),
        }
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("(nil)"),
            Self::Text(text) => f.write_str(&transcript::excerpt(text.as_bytes())),
            Self::Integer(integer) => write!(f, "{integer}"),
            Self::Error(text) => write!(f, "(error) {text}"),
            Self::Array(frames) => {
                let frames: Vec<String> = frames.iter().map(Self::to_string).collect();
                write!(f, "[{}]", frames.join(", "))
            }
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum ParseError {
    Incomplete,
    Invalid,
}

/// Parses one frame, and advances `input` past it.
fn parse(input: &mut &[u8], depth: usize) -> Result<Frame, ParseError> {
    let kind = *input.first().ok_or(ParseError::Incomplete)?;
    if !b"+-:$*".contains(&kind) || depth > DEPTH_MAX {
        return Err(ParseError::Invalid);
    }
    let end = input
        .windows(2)
        .position(|pair| pair == b"\r\n")
        .ok_or(ParseError::Incomplete)?;
    let line = String::from_utf8_lossy(&input[1..end]);
    *input = &input[end + 2..];
    match kind {
        b'+' => return Ok(Frame::Text(line.into_owned())),
        b'-' => return Ok(Frame::Error(line.into_owned())),
        _ => {}
    }
    let number: i64 = line.parse().map_err(|_| ParseError::Invalid)?;
    match (kind, usize::try_from(number)) {
        (b':', _) => Ok(Frame::Integer(number)),
        (_, Err(_)) => Ok(Frame::Nil),
        (_, Ok(length)) if length > RESPONSE_BYTES_MAX => Err(ParseError::Invalid),
        (b'$', Ok(length)) => {
            let (text, rest) = input.split_at_checked(length + 2).ok_or(ParseError::Incomplete)?;
            *input = rest;
            Ok(Frame::Text(String::from_utf8_lossy(&text[..length]).into_owned()))
        }
        (_, Ok(length)) => (0..length)
            .map(|_| parse(input, depth + 1))
            .collect::<Result<_, _>>()
            .map(Frame::Array),
    }
}

/// A command and its arguments.
pub(super) type Command = Vec<String>;

pub(super) fn command(words: &[&(dyn fmt::Display + Sync)]) -> Command {
    words.iter().map(ToString::to_string).collect()
}

/// A connection to one server.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) addr: SocketAddr,
    stream: Stream,
    received: Vec<u8>,
    has_responded: bool,
}

impl Link {
    pub(super) async fn open(connector: &Connector, addr: SocketAddr) -> Result<Self, RequestError> {
        Ok(Self {
            addr,
            stream: dial(connector, addr).await?,
            received: Vec::new(),
            has_responded: false,
        })
    }

    /// Sends the commands together, and returns a response for each.
    pub(super) async fn exchange(&mut self, commands: &[Command]) -> Result<Vec<Frame>, RequestError> {
        let mut request = Vec::with_capacity(128);
        for command in commands {
            transcript::sent(|| match command[0].as_str() {
                "AUTH" => format!("{} AUTH …", self.addr),
                _ => format!("{} {}", self.addr, command.join(" ")),
            });
            let _ = write!(request, "*{}\r\n", command.len());
            for word in command {
                let _ = write!(request, "${}\r\n{word}\r\n", word.len());
            }
        }
        self.stream.send(&request).await.map_err(connection_failed)?;
        let mut frames = Vec::with_capacity(commands.len());
        while frames.len() < commands.len() {
            let frame = self.receive().await?;
            transcript::received(|| frame.to_string());
            // In protected mode, this is the only response before the server closes the connection.
            let is_first = !std::mem::replace(&mut self.has_responded, true);
            if is_first && matches!(&frame, Frame::Error(text) if text.starts_with("DENIED ")) {
                return super::accepted(frame).map(|frame| vec![frame]);
            }
            frames.push(frame);
        }
        Ok(frames)
    }

    /// Sends one command.
    pub(super) async fn request(&mut self, command: Command) -> Result<Frame, RequestError> {
        Ok(self.exchange(&[command]).await?.swap_remove(0))
    }

    async fn receive(&mut self) -> Result<Frame, RequestError> {
        loop {
            let mut rest = self.received.as_slice();
            match parse(&mut rest, 0) {
                Ok(frame) => {
                    self.received.drain(..self.received.len() - rest.len());
                    return Ok(frame);
                }
                Err(ParseError::Incomplete) if self.received.len() <= RESPONSE_BYTES_MAX => {}
                Err(ParseError::Incomplete) => return Err(too_large()),
                Err(ParseError::Invalid) => {
                    return Err(malformed(format!(
                        "{} responded `{}`, which is not RESP; check `driver` and `port`",
                        self.addr,
                        transcript::excerpt(&self.received)
                    )));
                }
            }
            // A long response is parsed again after each read, so the reads must grow with it.
            self.received.reserve(self.received.len().max(4096));
            if self
                .stream
                .read_buf(&mut self.received)
                .await
                .map_err(connection_failed)?
                == 0
            {
                return Err(connection_failed(std::io::ErrorKind::UnexpectedEof.into()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[test]
    fn a_frame_is_incomplete_until_its_last_byte() {
        let bytes = b"*4\r\n$3\r\na\r\n\r\n$-1\r\n:-7\r\n*1\r\n-ERR no\r\n";
        for end in 0..bytes.len() {
            assert_eq!(parse(&mut &bytes[..end], 0), Err(ParseError::Incomplete), "{end}");
        }
        let nested = Frame::Array(vec![Frame::Error("ERR no".to_owned())]);
        let expected = vec![
            Frame::Text("a\r\n".to_owned()),
            Frame::Nil,
            Frame::Integer(-7),
            nested,
        ];
        assert_eq!(parse(&mut &bytes[..], 0), Ok(Frame::Array(expected)));
    }

    #[tokio::test]
    async fn protected_mode_is_reported_although_the_server_responds_only_once() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut link = Link::open(&Connector::PLAIN, listener.local_addr().unwrap())
            .await
            .unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        server
            .write_all(b"-DENIED Redis is running in protected mode\r\n")
            .await
            .unwrap();
        server.shutdown().await.unwrap();
        let commands = [command(&[&"PING"]), command(&[&"ROLE"])];
        let (_, text) = link.exchange(&commands).await.unwrap_err();
        assert!(text.contains("protected-mode no"), "{text}");
    }

    #[test]
    fn other_protocols_and_oversized_frames_are_invalid() {
        for text in ["HTTP/1.1 400", "$99999999999\r\n", ":x\r\n", &"*1\r\n".repeat(20)] {
            assert_eq!(parse(&mut text.as_bytes(), 0), Err(ParseError::Invalid), "{text}");
        }
    }
}
