//! Byzantine mode. A bundled node accepts the commands `lie on`, `lie off` and `lie show` on its clock control socket.
//! It responds with its mode and the number of messages that the process has forged: `lying 120` or `honest 120`.

use std::io;
use std::time::Duration;

use super::ClockControl;
use super::clock::{makes_no_sense, say};

/// A node's report of its Byzantine mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candor {
    /// The process.
    pub pid: u32,
    /// Whether it is in Byzantine mode.
    pub lies: bool,
    /// How many messages it has forged since it started.
    pub forged: u64,
}

impl ClockControl {
    /// Turns Byzantine mode on or off, or only queries it if `lies` is `None`. Returns `None` if the node has no
    /// control socket.
    ///
    /// # Errors
    /// If the node cannot be reached, does not respond within `patience`, or rejects the command.
    pub fn candor(&self, lies: Option<bool>, patience: Duration) -> Option<io::Result<Candor>> {
        let order = match lies {
            Some(true) => "lie on",
            Some(false) => "lie off",
            None => "lie show",
        };
        let socket = self.socket()?;
        Some(say(socket, order, patience).and_then(|answered| {
            let candor = parse(answered.pid, &answered.text);
            candor.ok_or_else(|| makes_no_sense(order, &answered.text))
        }))
    }
}

fn parse(pid: u32, answer: &str) -> Option<Candor> {
    let (stance, forged) = answer.split_once(' ')?;
    Some(Candor {
        pid,
        lies: match stance {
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
    fn only_a_plain_answer_is_understood() {
        let lying = Candor {
            pid: 7,
            lies: true,
            forged: 120,
        };
        assert_eq!(parse(7, "lying 120"), Some(lying));
        assert_eq!(parse(7, "honest 0").map(|candor| candor.lies), Some(false));
        for wrong in [
            "",
            "120",
            "lying",
            "lying much",
            "error: `lie on` is not a command",
        ] {
            assert_eq!(parse(7, wrong), None, "{wrong}");
        }
    }
}
