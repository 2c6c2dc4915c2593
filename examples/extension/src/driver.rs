//! The client for the server's protocol.

use std::io;

use serde_json::Map;
use splitbrain::drivers::wire::{ErrorCode, ReplyBody};
use splitbrain::drivers::{
    Call, Completion, Connection, Driver, Endpoint, NodeStatus, Role, StatusError, async_trait,
};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub struct TicketDriver;

#[async_trait]
impl Driver for TicketDriver {
    fn name(&self) -> &'static str {
        "tickets"
    }

    async fn connect(&self, to: Endpoint, _client: &str) -> io::Result<Box<dyn Connection>> {
        Ok(Box::new(Lines::open(to).await?))
    }

    async fn status(&self, of: Endpoint) -> Result<NodeStatus, StatusError> {
        let mut lines = Lines::open(of).await?;
        let response = timeout(of.timeout, lines.exchange("PING\n")).await;
        response.map_err(io::Error::from)??;
        Ok(NodeStatus::new(Role::Follower, 1))
    }
}

struct Lines {
    stream: BufReader<TcpStream>,
    is_usable: bool,
}

impl Lines {
    async fn open(to: Endpoint) -> io::Result<Self> {
        let stream = timeout(to.timeout, TcpStream::connect(to.addr)).await??;
        Ok(Self {
            stream: BufReader::new(stream),
            is_usable: true,
        })
    }

    async fn exchange(&mut self, request: &str) -> io::Result<String> {
        // After a timeout, the late response would be mistaken for that of the next request.
        self.is_usable = false;
        self.stream.write_all(request.as_bytes()).await?;
        let mut line = String::new();
        self.stream.read_line(&mut line).await?;
        if line.pop() != Some('\n') {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.is_usable = true;
        Ok(line)
    }
}

#[async_trait]
impl Connection for Lines {
    async fn call(&mut self, call: &Call<'_>) -> Completion {
        // The request may have arrived, so neither error is definite.
        match timeout(call.timeout, self.exchange("TAKE\n")).await {
            Ok(Ok(ticket)) => call.respond(ReplyBody::Other(Map::from_iter([(
                "ticket".to_owned(),
                ticket.into(),
            )]))),
            Ok(Err(error)) => call.error(ErrorCode::CRASH, error.to_string()),
            Err(_) => call.error(ErrorCode::TIMEOUT, "the request timed out"),
        }
    }

    fn is_usable(&self) -> bool {
        self.is_usable
    }
}
