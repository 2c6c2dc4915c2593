//! The NATS client protocol: lines, some of which give the length of a payload that follows. `async-nats` reconnects and resends
//! buffered messages without reporting it, and its parser is private.

/// A protocol message from the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ServerMessage {
    /// The server's description, in JSON.
    Info(String),
    /// A keep-alive request.
    Ping,
    /// The response to a keep-alive request.
    Pong,
    /// An error (`-ERR`).
    Error(String),
    /// A message.
    Message {
        /// The subject that it was published to.
        subject: String,
        /// Whether it reports that the request had no responders.
        has_no_responders: bool,
        payload: Vec<u8>,
    },
}

/// The longest line that is read.
const LINE_MAX: usize = 64 << 10;

/// Removes the first message from `received` and parses it. Returns `None` while it is incomplete.
///
/// # Errors
/// If the bytes are not valid in the NATS protocol.
pub(super) fn next(received: &mut Vec<u8>) -> Result<Option<ServerMessage>, String> {
    let Some(end) = received.windows(2).position(|pair| pair == b"\r\n") else {
        return match received.len() > LINE_MAX {
            true => Err("unterminated protocol line".to_owned()),
            false => Ok(None),
        };
    };
    let line = String::from_utf8_lossy(&received[..end]).into_owned();
    let unreadable = || format!("{line:?} is not valid in the NATS protocol");
    let (kind, rest) = line.split_once(' ').unwrap_or((&line, ""));
    let length = |text: Option<&str>| {
        text.and_then(|text| text.parse::<usize>().ok())
            .ok_or_else(unreadable)
    };
    let mut used = end + 2;
    let parsed = match kind {
        "INFO" => ServerMessage::Info(rest.to_owned()),
        "PING" => ServerMessage::Ping,
        "PONG" => ServerMessage::Pong,
        "-ERR" => ServerMessage::Error(rest.trim_matches('\'').to_owned()),
        "MSG" | "HMSG" => {
            let fields: Vec<&str> = rest.split(' ').collect();
            let total = length(fields.last().copied())?;
            let headers = match kind {
                "HMSG" => length(fields.len().checked_sub(2).map(|at| fields[at]))?,
                _ => 0,
            };
            let Some(all) = received.get(used..used + total + 2) else {
                return Ok(None);
            };
            let (headers, payload) = all[..total].split_at_checked(headers).ok_or_else(unreadable)?;
            let parsed = ServerMessage::Message {
                subject: fields[0].to_owned(),
                has_no_responders: headers.starts_with(b"NATS/1.0 503"),
                payload: payload.to_vec(),
            };
            used += total + 2;
            parsed
        }
        _ => return Err(unreadable()),
    };
    received.drain(..used);
    Ok(Some(parsed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_message_is_parsed_once_it_is_complete() {
        let complete =
            b"PING\r\nMSG a.1 1 5\r\nhe\r\n!\r\nHMSG a.2 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n-ERR 'No'\r\n";
        let (mut received, mut parsed) = (Vec::new(), Vec::new());
        for byte in complete {
            received.push(*byte);
            parsed.extend(next(&mut received).unwrap());
        }
        let message = |subject: &str, has_no_responders, payload: &[u8]| ServerMessage::Message {
            subject: subject.to_owned(),
            has_no_responders,
            payload: payload.to_vec(),
        };
        let expected = [
            ServerMessage::Ping,
            message("a.1", false, b"he\r\n!"),
            message("a.2", true, b""),
            ServerMessage::Error("No".to_owned()),
        ];
        assert_eq!(parsed, expected);
        assert!(received.is_empty());
    }

    #[test]
    fn an_invalid_server_message_is_an_error() {
        for line in ["HTTP/1.1 200 OK\r\n", "MSG a 1 x\r\n", "HMSG a 1 9 3\r\nabc\r\n"] {
            assert!(next(&mut line.as_bytes().to_vec()).is_err(), "{line}");
        }
    }
}
