//! Byzantine mode. A bundled node accepts the commands `lie on`, `lie off` and `lie show` on its clock control socket.
//! It responds with its mode and the number of messages that the process has forged: `lying 120` or `honest 120`.

use std::io;
use std::time::Duration;

use super::ClockControl;
use super::clock::{send_command, unexpected_response};

/// A node's report of its Byzantine mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ByzantineStatus {
    /// The process.
    pub pid: u32,
    /// Whether it is in Byzantine mode.
    pub is_enabled: bool,
    /// How many messages it has forged since it started.
    pub forged: u64,
}

impl ClockControl {
    /// Turns Byzantine mode on or off, or only queries it if `enable` is `None`. Returns `None` if the node has no
    /// control socket.
    ///
    /// # Errors
    /// If the node cannot be reached, does not respond within `timeout`, or rejects the command.
    pub fn byzantine_mode(
        &self,
        enable: Option<bool>,
        timeout: Duration,
    ) -> Option<io::Result<ByzantineStatus>> {
        let command = match enable {
            Some(true) => "lie on",
            Some(false) => "lie off",
            None => "lie show",
        };
        let socket = self.socket()?;
        Some(send_command(socket, command, timeout).and_then(|response| {
            let status = parse(response.pid, &response.text);
            status.ok_or_else(|| unexpected_response(command, &response.text))
        }))
    }
}

fn parse(pid: u32, response: &str) -> Option<ByzantineStatus> {
    let (mode, forged) = response.split_once(' ')?;
    Some(ByzantineStatus {
        pid,
        is_enabled: match mode {
            "lying" => true,
            "honest" => false,
            _ => return None,
        },
        forged: forged.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_well_formed_response_is_parsed() {
        let enabled = ByzantineStatus {
            pid: 7,
            is_enabled: true,
            forged: 120,
        };
        assert_eq!(parse(7, "lying 120"), Some(enabled));
        assert_eq!(parse(7, "honest 0").map(|status| status.is_enabled), Some(false));
        for invalid in [
            "",
            "120",
            "lying",
            "lying much",
            "error: `lie on` is not a command",
        ] {
            assert_eq!(parse(7, invalid), None, "{invalid}");
        }
    }
}
