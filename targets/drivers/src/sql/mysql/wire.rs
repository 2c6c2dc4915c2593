//! A minimal client for the MySQL client/server protocol, version 4.1: TCP without TLS or compression, text queries and
//! prepared statements. The general client libraries add about 40 CPU-seconds to a cold build.
//!
//! The packet layouts are from "Client/Server Protocol" in the MariaDB and MySQL manuals.

mod auth;
mod decode;

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use decode::{Column, Fields};

const COM_QUIT: u8 = 0x01;
const COM_QUERY: u8 = 0x03;
const COM_STMT_PREPARE: u8 = 0x16;
const COM_STMT_EXECUTE: u8 = 0x17;
const COM_STMT_CLOSE: u8 = 0x19;

const OK: u8 = 0x00;
const EOF: u8 = 0xfe;
const ERR: u8 = 0xff;

/// A packet of this length is continued by the next one.
const PACKET_BYTES_MAX: usize = 0xff_ffff;
/// The limit on all packets of one response together.
const RESPONSE_BYTES_MAX: usize = 256 << 20;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    /// An ERR packet. The session remains usable, unless the server closes it.
    #[error("ERROR {code} ({sqlstate}): {message}")]
    Server {
        code: u16,
        /// `HY000` if the server sent none.
        sqlstate: String,
        message: String,
    },
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the server sent {0}; check that the address is that of a MySQL-compatible server")]
    Protocol(&'static str),
    /// The text names the feature and an alternative.
    #[error("{0}")]
    Unsupported(String),
    #[error("an earlier command on this connection did not finish; open a new connection")]
    Interrupted,
}

/// The credentials and the default database of a session.
#[derive(Clone, Copy)]
pub(super) struct Login<'a> {
    pub(super) user: &'a str,
    pub(super) password: Option<&'a str>,
    pub(super) database: Option<&'a str>,
}

/// The columns of a row as text, or `None` for `NULL`. Bytes that are not UTF-8 are replaced with U+FFFD.
pub(super) type Row = Vec<Option<String>>;

/// The result of one statement.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Response {
    pub(super) rows: Vec<Row>,
    /// The number of rows that were changed, not merely matched. It is 0 for a result set.
    pub(super) affected_rows: u64,
}

/// A prepared statement. It is valid only on the connection that prepared it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Statement {
    id: u32,
    parameters: u16,
}

/// One session. If a command is cancelled or fails with anything but [`Error::Server`], all later commands fail, so
/// that a late response is never attributed to the wrong command.
#[derive(Debug)]
pub(super) struct Client {
    stream: BufReader<TcpStream>,
    /// The sequence number of the next packet, in either direction.
    sequence: u8,
    /// How many more bytes the current response may have.
    bytes_left: usize,
    /// Whether the last exchange was completed.
    is_idle: bool,
}

impl Client {
    /// Connects and authenticates.
    pub(super) async fn connect(addr: SocketAddr, login: Login<'_>) -> Result<Self, Error> {
        let stream = TcpStream::connect(addr).await?;
        stream.set_nodelay(true)?;
        let mut client = Self {
            stream: BufReader::new(stream),
            sequence: 0,
            bytes_left: RESPONSE_BYTES_MAX,
            is_idle: false,
        };
        auth::log_in(&mut client, login).await?;
        client.is_idle = true;
        Ok(client)
    }

    /// Executes one statement with the text protocol.
    pub(super) async fn query(&mut self, sql: &str) -> Result<Response, Error> {
        self.command(COM_QUERY, sql.as_bytes()).await?;
        let response = self.response(decode::text_row).await;
        self.finish(response)
    }

    /// Prepares a statement on the server.
    pub(super) async fn prepare(&mut self, sql: &str) -> Result<Statement, Error> {
        self.command(COM_STMT_PREPARE, sql.as_bytes()).await?;
        let statement = self.prepared().await;
        self.finish(statement)
    }

    /// Executes a prepared statement. The parameters are sent as strings, which the server converts as needed.
    pub(super) async fn execute(&mut self, statement: Statement, values: &[&str]) -> Result<Response, Error> {
        /// `MYSQL_TYPE_VAR_STRING`, without flags.
        const STRING: [u8; 2] = [0xfd, 0];
        if values.len() != usize::from(statement.parameters) {
            return Err(Error::Unsupported(format!(
                "the statement has {} parameters, but {} values were given; pass one value for each `?`",
                statement.parameters,
                values.len()
            )));
        }
        let mut body = statement.id.to_le_bytes().to_vec();
        body.extend_from_slice(&[0, 1, 0, 0, 0]); // no cursor, one iteration
        if !values.is_empty() {
            body.resize(body.len() + values.len().div_ceil(8), 0); // no value is NULL
            body.push(1); // the types follow
            body.extend_from_slice(&STRING.repeat(values.len()));
            for value in values {
                put_string(&mut body, value.as_bytes());
            }
        }
        self.command(COM_STMT_EXECUTE, &body).await?;
        let response = self.response(decode::binary_row).await;
        self.finish(response)
    }

    /// Deallocates a prepared statement. The server sends no response.
    pub(super) async fn close(&mut self, statement: Statement) -> Result<(), Error> {
        self.command(COM_STMT_CLOSE, &statement.id.to_le_bytes()).await?;
        self.finish(Ok(()))
    }

    async fn command(&mut self, command: u8, body: &[u8]) -> Result<(), Error> {
        if !self.is_idle {
            return Err(Error::Interrupted);
        }
        self.is_idle = false;
        self.sequence = 0;
        self.bytes_left = RESPONSE_BYTES_MAX;
        self.send(&[&[command], body].concat()).await
    }

    fn finish<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        self.is_idle = matches!(result, Ok(_) | Err(Error::Server { .. }));
        result
    }

    async fn prepared(&mut self) -> Result<Statement, Error> {
        let packet = self.receive().await?;
        let mut fields = Fields(&packet);
        if fields.array()? != [OK] {
            return Err(Error::Protocol("an invalid response to COM_STMT_PREPARE"));
        }
        let id = u32::from_le_bytes(fields.array()?);
        let columns = u16::from_le_bytes(fields.array()?);
        let parameters = u16::from_le_bytes(fields.array()?);
        for count in [parameters, columns] {
            if count > 0 {
                self.columns(count.into()).await?;
            }
        }
        Ok(Statement { id, parameters })
    }

    /// Reads an OK packet or a result set. There is only one, because `CLIENT_MULTI_RESULTS` is not requested.
    async fn response(&mut self, row: fn(&[u8], &[Column]) -> Result<Row, Error>) -> Result<Response, Error> {
        let mut response = Response::default();
        let packet = self.receive().await?;
        if let [OK, rest @ ..] = &packet[..] {
            response.affected_rows = Fields(rest).integer()?;
            return Ok(response);
        }
        let columns = self.columns(Fields(&packet).integer()?).await?;
        // `bytes_left` bounds this loop.
        loop {
            let packet = self.receive().await?;
            if is_eof(&packet) {
                return Ok(response);
            }
            response.rows.push(row(&packet, &columns)?);
        }
    }

    /// Reads column definitions and the EOF packet after them.
    async fn columns(&mut self, count: u64) -> Result<Vec<Column>, Error> {
        let mut columns = Vec::new();
        for _ in 0..count {
            columns.push(decode::column(&self.receive().await?)?);
        }
        if !is_eof(&self.receive().await?) {
            return Err(Error::Protocol("more column definitions than it announced"));
        }
        Ok(columns)
    }

    async fn send(&mut self, mut payload: &[u8]) -> Result<(), Error> {
        loop {
            let (part, rest) = payload.split_at(payload.len().min(PACKET_BYTES_MAX));
            let header = [&part.len().to_le_bytes()[..3], &[self.sequence]].concat();
            self.sequence = self.sequence.wrapping_add(1);
            self.stream.write_all(&[&header, part].concat()).await?;
            if part.len() < PACKET_BYTES_MAX {
                return Ok(());
            }
            payload = rest;
        }
    }

    /// Reads one payload. An ERR packet, which can replace any other, becomes [`Error::Server`].
    async fn receive(&mut self) -> Result<Vec<u8>, Error> {
        let mut payload = Vec::new();
        let mut is_in_sequence = true;
        loop {
            let mut header = [0; 4];
            self.read(&mut header).await?;
            let [low, middle, high, sequence] = header;
            is_in_sequence &= sequence == self.sequence;
            self.sequence = sequence.wrapping_add(1);
            let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
            let start = payload.len();
            payload.resize(start + length, 0);
            self.read(&mut payload[start..]).await?;
            if length < PACKET_BYTES_MAX {
                break;
            }
        }
        match &payload[..] {
            // This includes an unsolicited ERR packet, which says nothing about the outcome of the command.
            _ if !is_in_sequence => Err(Error::Protocol("a packet out of sequence")),
            [ERR, rest @ ..] => Err(decode::server_error(rest)?),
            _ => Ok(payload),
        }
    }

    async fn read(&mut self, buffer: &mut [u8]) -> Result<(), Error> {
        self.bytes_left = self.bytes_left.checked_sub(buffer.len()).ok_or_else(|| {
            let mib = RESPONSE_BYTES_MAX >> 20;
            Error::Unsupported(format!("the response exceeds {mib} MiB; select fewer rows"))
        })?;
        match self.stream.read_exact(buffer).await {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(io::Error::new(error.kind(), "the server closed the connection").into())
            }
            result => Ok(result.map(drop)?),
        }
    }
}

impl Drop for Client {
    /// Without `COM_QUIT`, the server logs a warning for every connection.
    fn drop(&mut self) {
        if self.is_idle {
            let _ = self.stream.get_ref().try_write(&[1, 0, 0, 0, COM_QUIT]);
        }
    }
}

/// A row can start with the same byte, but then it has at least nine.
fn is_eof(packet: &[u8]) -> bool {
    packet.first() == Some(&EOF) && packet.len() < 9
}

/// Appends a length-encoded string.
fn put_string(buffer: &mut Vec<u8>, bytes: &[u8]) {
    let (prefix, width): (&[u8], _) = match bytes.len() {
        0..0xfb => (&[], 1),
        0xfb..0x1_0000 => (&[0xfc], 2),
        0x1_0000..0x100_0000 => (&[0xfd], 3),
        _ => (&[0xfe], 8),
    };
    buffer.extend_from_slice(prefix);
    buffer.extend_from_slice(&(bytes.len() as u64).to_le_bytes()[..width]);
    buffer.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests;
