//! The NATS client protocol: lines, some of which give the length of a payload that follows. `async-nats` reconnects and resends
//! buffered messages without reporting it, and its parser is private.

/// What a server says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Said {
    /// Who it is, in JSON.
    Info(String),
    /// Whether the client is there.
    Ping,
    /// That it is there itself.
    Pong,
    /// That it does not like something.
    Trouble(String),
    /// A message.
    Message {
        /// To whom.
        subject: String,
        /// That nobody is there who serves what was asked for.
        is_unserved: bool,
        payload: Vec<u8>,
    },
}

/// The longest line that is read.
const LINE_MAX: usize = 64 << 10;

/// Takes the first thing that the server said from what has arrived; `None` while that is not whole.
///
/// # Errors
/// If it is none of NATS's protocol.
pub(super) fn next(received: &mut Vec<u8>) -> Result<Option<Said>, String> {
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
    let said = match kind {
        "INFO" => Said::Info(rest.to_owned()),
        "PING" => Said::Ping,
        "PONG" => Said::Pong,
        "-ERR" => Said::Trouble(rest.trim_matches('\'').to_owned()),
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
            let said = Said::Message {
                subject: fields[0].to_owned(),
                is_unserved: headers.starts_with(b"NATS/1.0 503"),
                payload: payload.to_vec(),
            };
            used += total + 2;
            said
        }
        _ => return Err(unreadable()),
    };
    received.drain(..used);
    Ok(Some(said))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_server_says_is_read_when_it_is_whole() {
        let whole =
            b"PING\r\nMSG a.1 1 5\r\nhe\r\n!\r\nHMSG a.2 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n-ERR 'No'\r\n";
        let (mut received, mut said) = (Vec::new(), Vec::new());
        for byte in whole {
            received.push(*byte);
            said.extend(next(&mut received).unwrap());
        }
        let message = |subject: &str, is_unserved, payload: &[u8]| Said::Message {
            subject: subject.to_owned(),
            is_unserved,
            payload: payload.to_vec(),
        };
        let expected = [
            Said::Ping,
            message("a.1", false, b"he\r\n!"),
            message("a.2", true, b""),
            Said::Trouble("No".to_owned()),
        ];
        assert_eq!(said, expected);
        assert!(received.is_empty());
    }

    #[test]
    fn what_is_none_of_it_is_an_error() {
        for line in ["HTTP/1.1 200 OK\r\n", "MSG a 1 x\r\n", "HMSG a 1 9 3\r\nabc\r\n"] {
            assert!(next(&mut line.as_bytes().to_vec()).is_err(), "{line}");
        }
    }
}
