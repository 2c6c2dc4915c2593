//! Limits on a namespace's outgoing bandwidth. A token bucket (tc-tbf(8)) is attached to one class of the link's
//! root discipline (tc-htb(8)), so only the packets that the firewall assigns to that class are limited.

use std::path::PathBuf;
use std::process::Command;

use crate::firewall::{self, FirewallAction, FirewallError};
use crate::network::Namespace;

/// The limited class. Unclassified packets are sent immediately.
const CLASS: &str = "1:4";
/// The firewall action that assigns packets to it.
pub(crate) const FIREWALL_ACTION: FirewallAction = FirewallAction::Classify(CLASS);
/// The size of the bucket, in bytes, which is a little more than two packets.
pub(crate) const BURST_BYTES: u64 = 4_096;
/// The maximum queueing delay, in milliseconds. A packet that would wait longer is dropped.
pub(crate) const LATENCY_MS: u64 = 200;

/// The `tc` program.
#[derive(Clone, Debug)]
pub(crate) struct Shaper {
    tc: PathBuf,
}

impl Shaper {
    /// Looks for `tc`.
    ///
    /// # Errors
    /// If it is not installed.
    pub(crate) fn find() -> Result<Self, FirewallError> {
        Ok(Self {
            tc: firewall::find("tc")?,
        })
    }

    /// Limits the class of `link` to `bits_per_s`. The link must not have a limit yet. A `namespace` of `None` is
    /// the caller's.
    ///
    /// # Errors
    /// If tc fails, for example because the kernel lacks a discipline. The limit may then be partly installed.
    pub(crate) fn add(
        &self,
        namespace: Option<&Namespace>,
        link: &str,
        bits_per_s: u64,
    ) -> Result<(), FirewallError> {
        let orders = format!(
            "qdisc add dev {link} root handle 1: htb default 0\n\
             class add dev {link} parent 1: classid {CLASS} htb rate 1gbit quantum 60000\n\
             qdisc add dev {link} parent {CLASS} handle 40: tbf rate {bits_per_s}bit burst {BURST_BYTES} \
             latency {LATENCY_MS}ms\n"
        );
        let mut command = Command::new(&self.tc);
        command.args(["-batch", "-"]);
        firewall::run(namespace, command, &orders).map(|_| ())
    }

    /// Removes the limit. Queued packets are lost.
    ///
    /// # Errors
    /// If tc fails, for example because there is no limit.
    pub(crate) fn remove(&self, namespace: Option<&Namespace>, link: &str) -> Result<(), FirewallError> {
        let mut command = Command::new(&self.tc);
        command.args(["qdisc", "del", "dev", link, "root"]);
        firewall::run(namespace, command, "").map(|_| ())
    }

    /// The number of times that a packet had to wait since the limit was added, or `None` if there is no limit.
    ///
    /// # Errors
    /// If tc fails.
    pub(crate) fn waits(
        &self,
        namespace: Option<&Namespace>,
        link: &str,
    ) -> Result<Option<u64>, FirewallError> {
        Ok(parse_waits(&self.show_qdiscs(namespace, link)?))
    }

    /// Whether any part of a limit is installed.
    ///
    /// # Errors
    /// If tc fails.
    pub(crate) fn is_shaped(&self, namespace: Option<&Namespace>, link: &str) -> Result<bool, FirewallError> {
        Ok(self.show_qdiscs(namespace, link)?.contains("qdisc htb 1:"))
    }

    fn show_qdiscs(&self, namespace: Option<&Namespace>, link: &str) -> Result<String, FirewallError> {
        let mut command = Command::new(&self.tc);
        command.args(["-s", "qdisc", "show", "dev", link]);
        let output = firewall::run(namespace, command, "")?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// Reads `qdisc tbf 40: ...`, and on the next line `... (dropped 0, overlimits 7 requeues 0)`.
fn parse_waits(show_qdiscs: &str) -> Option<u64> {
    let (_, of_bucket) = show_qdiscs.split_once("qdisc tbf ")?;
    let (_, waits) = of_bucket.split_once("overlimits ")?;
    waits.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_are_read_from_the_token_bucket() {
        let show_qdiscs = "qdisc htb 1: root refcnt 3 r2q 10 default 0 direct_packets_stat 0\n \
                     Sent 9 bytes 1 pkt (dropped 0, overlimits 99 requeues 0)\n\
                     qdisc tbf 40: parent 1:4 rate 1Mbit burst 4Kb lat 200ms\n \
                     Sent 0 bytes 0 pkt (dropped 2, overlimits 7 requeues 0)\n";
        assert_eq!(parse_waits(show_qdiscs), Some(7));
        assert_eq!(
            parse_waits("qdisc noqueue 0: root refcnt 2\n overlimits 1\n"),
            None
        );
    }
}
