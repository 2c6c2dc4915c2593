//! The iptables chains that drop, reject, queue or classify packets in a node's namespace.
//!
//! Each fault type has its own chain, so that faults can overlap independently. A chain and the jump to it exist only
//! while the fault is active. Each change is one atomic `iptables-restore` transaction.
//!
//! A chain passes the probes of other faults ([`Channel`]), so that a partition can be confirmed during packet loss,
//! and vice versa.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use crate::network::{Channel, Namespace};

/// The prefix of the names of the fault chains.
const PREFIX: &str = "SPLITBRAIN";
/// The chains that only count the packets of clients, and of nodes. They lack the prefix, because they outlast the faults.
pub(crate) const CLIENT_METER: &str = "METER";
pub(crate) const GROUP_METER: &str = "GROUPS";
/// The chain of the queue that delays packets for a whole run. It lacks the prefix for the same reason.
const LATENCY: &str = "LATENCY";

/// An action on the packets from or to some peers. Each has its own chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirewallAction {
    /// Drops all packets from the peers, for a partition.
    Drop,
    /// Drops each packet from the peers with this probability, in percent.
    DropFraction(u8),
    /// Like [`FirewallAction::Drop`], in a separate chain for the `cut` fault.
    Sever,
    /// Rejects TCP packets with a reset, and drops all others.
    Reset,
    /// Drops all packets from and to the peers.
    SeverBidirectional,
    /// Sends packets from the peers to the queue with this number. They pass if the queue has no reader.
    Queue(u16),
    /// Assigns packets to the peers to this class of the link's queueing discipline, such as `1:4`.
    Classify(&'static str),
}

impl FirewallAction {
    fn chain(self) -> String {
        let name = match self {
            Self::Drop => "CUT",
            Self::DropFraction(_) => "LOSS",
            Self::Sever => "SEVER",
            Self::Reset => "RESET",
            Self::SeverBidirectional => "CLIENTS",
            Self::Queue(_) => "QUEUE",
            Self::Classify(_) => "SLOW",
        };
        format!("{PREFIX}-{name}")
    }

    /// A packet that returns from a queue skips the rest of its table. Queueing rules are therefore in a separate
    /// table, which precedes the one that drops packets.
    fn table(self) -> &'static str {
        match self {
            Self::Queue(_) | Self::Classify(_) => "mangle",
            _ => "filter",
        }
    }

    /// The built-in chains that jump to this one.
    fn hooks(self) -> &'static [&'static str] {
        match self {
            Self::SeverBidirectional => &["INPUT", "OUTPUT"],
            Self::Classify(_) => &["POSTROUTING"],
            _ => &["INPUT"],
        }
    }

    /// The probe channels that it applies to; all others pass. The reader of a queue distinguishes its channels itself.
    fn channels(self) -> &'static [Channel] {
        match self {
            Self::Drop => &[Channel::Partitions],
            Self::DropFraction(_) => &[Channel::Losses],
            Self::Sever | Self::Reset | Self::SeverBidirectional => &[Channel::Cuts],
            Self::Queue(_) => &[
                Channel::Delays,
                Channel::Orders,
                Channel::Copies,
                Channel::Corruptions,
                Channel::Holds,
            ],
            Self::Classify(_) => &[Channel::Rates],
        }
    }

    /// A rule without a target only counts.
    fn rules(self, peer: Ipv4Addr) -> Vec<String> {
        let (from, to) = (format!("-s {peer}/32"), format!("-d {peer}/32"));
        match self {
            Self::Drop | Self::Sever => vec![format!("{from} -j DROP")],
            Self::DropFraction(percent) => {
                let probability = f64::from(percent) / 100.0;
                let random_match = format!("-m statistic --mode random --probability {probability}");
                vec![from.clone(), format!("{from} {random_match} -j DROP")]
            }
            // The resets from the other side must pass.
            Self::Reset => vec![
                format!("{from} -p tcp --tcp-flags RST RST -j RETURN"),
                format!("{from} -p tcp -j REJECT --reject-with tcp-reset"),
                format!("{from} -j DROP"),
            ],
            Self::SeverBidirectional => vec![format!("{from} -j DROP"), format!("{to} -j DROP")],
            // Duplicates are injected through the loopback interface, and must not be queued again.
            Self::Queue(number) => {
                vec![format!(
                    "{from} ! -i lo -j NFQUEUE --queue-num {number} --queue-bypass"
                )]
            }
            Self::Classify(class) => vec![format!("{to} -j CLASSIFY --set-class {class}")],
        }
    }
}

/// The packet counters for one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// The packets that `DropFraction` or `Classify` applied to.
    pub seen: u64,
    /// The packets from the peer that were dropped or reset.
    pub dropped: u64,
    /// The packets to the peer that were dropped.
    pub dropped_to: u64,
}

/// Why packet filtering, queueing or rate limiting failed.
#[derive(Debug, thiserror::Error)]
pub enum FirewallError {
    /// This program is not installed.
    #[error("{0} was not found in PATH, /usr/sbin or /sbin")]
    Missing(&'static str),
    /// iptables is installed, but does not work on this host.
    #[error("iptables does not work on this machine: {0}")]
    Unusable(String),
    /// The host does not support packet queues.
    #[error("packets cannot be queued on this machine (NFQUEUE): {0}")]
    NoQueue(String),
    /// The host does not support rate limiting.
    #[error("tc cannot rate-limit links on this machine (htb, tbf): {0}")]
    NoRate(String),
    /// A program could not be executed.
    #[error("running {program} failed")]
    Run {
        /// The program.
        program: String,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A program exited with an error.
    #[error("{program} failed: {stderr}")]
    Refused {
        /// The program.
        program: String,
        /// The first line of its error output.
        stderr: String,
    },
}

impl FirewallError {
    /// A one-line fix, if there is one.
    #[must_use]
    pub fn fix(&self) -> Option<&'static str> {
        match self {
            Self::Missing("tc") => Some("sudo apt-get install iproute2"),
            Self::Missing(_) => Some("sudo apt-get install iptables"),
            Self::NoQueue(_) => Some("sudo modprobe -a nfnetlink_queue xt_NFQUEUE nft_compat iptable_mangle"),
            Self::NoRate(_) => Some("sudo modprobe -a sch_htb sch_tbf xt_CLASSIFY nft_compat iptable_mangle"),
            Self::Unusable(_) => Some("sudo modprobe -a nf_tables nft_compat ip_tables iptable_filter"),
            Self::Run { .. } | Self::Refused { .. } => None,
        }
    }
}

/// The iptables programs, with the operations that faults need.
#[derive(Clone, Debug)]
pub struct Firewall {
    restore: PathBuf,
    save: PathBuf,
}

impl Firewall {
    /// Searches for iptables in `PATH` and in the `sbin` directories, which are often not in an unprivileged user's
    /// `PATH`.
    ///
    /// # Errors
    /// If it is not installed.
    pub fn find() -> Result<Self, FirewallError> {
        Ok(Self {
            restore: find("iptables-restore")?,
            save: find("iptables-save")?,
        })
    }

    /// Applies an action to the traffic of `peers`, with counters that start at 0. No action of the same type may be
    /// active, even with another percentage. A `namespace` of `None` is the caller's.
    ///
    /// # Errors
    /// If iptables fails. Nothing is changed then.
    pub fn add(
        &self,
        namespace: Option<&Namespace>,
        action: FirewallAction,
        peers: &[Ipv4Addr],
    ) -> Result<(), FirewallError> {
        self.add_chain(namespace, &action.chain(), action, peers)
    }

    /// Sends the packets from `peers` to a queue for the rest of the run.
    pub(crate) fn add_permanent_queue(
        &self,
        namespace: &Namespace,
        queue: u16,
        peers: &[Ipv4Addr],
    ) -> Result<(), FirewallError> {
        self.add_chain(Some(namespace), LATENCY, FirewallAction::Queue(queue), peers)
    }

    fn add_chain(
        &self,
        namespace: Option<&Namespace>,
        chain: &str,
        action: FirewallAction,
        peers: &[Ipv4Addr],
    ) -> Result<(), FirewallError> {
        let mut rules = format!(":{chain} - [0:0]\n");
        for rule in passes(action) {
            writeln!(rules, "-A {chain} {rule} -j RETURN").expect("writing to a string succeeds");
        }
        for rule in peers.iter().flat_map(|peer| action.rules(*peer)) {
            writeln!(rules, "-A {chain} {rule}").expect("writing to a string succeeds");
        }
        for hook in action.hooks() {
            writeln!(rules, "-I {hook} 1 -j {chain}").expect("writing to a string succeeds");
        }
        self.transact(namespace, action.table(), &rules)
    }

    /// Removes the chain and the jumps to it.
    ///
    /// # Errors
    /// If iptables fails, for example because the action is not active.
    pub fn remove(&self, namespace: Option<&Namespace>, action: FirewallAction) -> Result<(), FirewallError> {
        let chain = action.chain();
        let mut rules = String::new();
        for hook in action.hooks() {
            writeln!(rules, "-D {hook} -j {chain}").expect("writing to a string succeeds");
        }
        writeln!(rules, "-F {chain}\n-X {chain}").expect("writing to a string succeeds");
        self.transact(namespace, action.table(), &rules)
    }

    /// The packet counters of each peer, since the action was added.
    ///
    /// # Errors
    /// If iptables fails.
    pub fn counts(
        &self,
        namespace: Option<&Namespace>,
        action: FirewallAction,
    ) -> Result<BTreeMap<Ipv4Addr, Count>, FirewallError> {
        Ok(parse_counters(&self.saved(namespace)?, &action.chain()))
    }

    /// Counts the packets from `sources`, other than probes and ICMP errors, whether or not a fault drops them.
    pub(crate) fn add_meter(
        &self,
        namespace: &Namespace,
        chain: &str,
        sources: &[Ipv4Addr],
    ) -> Result<(), FirewallError> {
        let ignored = Channel::ALL.map(|channel| format!("-p udp --dport {} -j RETURN", channel.port()));
        let counted = sources.iter().map(|source| format!("-s {source}/32 ! -p icmp"));
        let rules: String = ignored
            .into_iter()
            .chain(counted)
            .map(|rule| format!("-A {chain} {rule}\n"))
            .collect();
        self.transact(
            Some(namespace),
            "mangle",
            &format!(":{chain} - [0:0]\n{rules}-I PREROUTING 1 -j {chain}\n"),
        )
    }

    /// The sources of which a [meter](Self::add_meter) has counted a packet.
    pub(crate) fn metered(&self, namespace: &Namespace, chain: &str) -> Result<Vec<Ipv4Addr>, FirewallError> {
        let mut counts = parse_counters(&self.saved(Some(namespace))?, chain);
        counts.retain(|_, count| count.seen > 0);
        Ok(counts.into_keys().collect())
    }

    /// Whether any table has a fault chain or a reference to one.
    ///
    /// # Errors
    /// If iptables fails.
    pub fn has_chains(&self, namespace: Option<&Namespace>) -> Result<bool, FirewallError> {
        Ok(self.saved(namespace)?.contains(PREFIX))
    }

    fn saved(&self, namespace: Option<&Namespace>) -> Result<String, FirewallError> {
        let mut command = Command::new(&self.save);
        command.arg("--counters");
        let output = run(namespace, command, "")?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn transact(&self, namespace: Option<&Namespace>, table: &str, rules: &str) -> Result<(), FirewallError> {
        let mut command = Command::new(&self.restore);
        // The legacy backend takes a lock that all namespaces of the sandbox share.
        command.args(["--noflush", "--wait", "5"]);
        run(namespace, command, &format!("*{table}\n{rules}COMMIT\n")).map(|_| ())
    }
}

/// The matches for other faults' probes: their datagrams, and the connections that confirm resets.
fn passes(action: FirewallAction) -> impl Iterator<Item = String> {
    let others = Channel::ALL.into_iter();
    let others = others.filter(move |channel| !action.channels().contains(channel));
    others.flat_map(|channel| {
        let port = channel.port();
        let mut rules = vec![format!("-p udp --dport {port}")];
        if channel == Channel::Cuts {
            rules.extend([format!("-p tcp --dport {port}"), format!("-p tcp --sport {port}")]);
        }
        rules
    })
}

/// Runs a system program to completion, with this input.
pub(crate) fn run(
    namespace: Option<&Namespace>,
    command: Command,
    input: &str,
) -> Result<Output, FirewallError> {
    let program = command.get_program().to_string_lossy().into_owned();
    let work = || run_with_input(command, input);
    // Spawn it from a thread in the namespace instead of forking. A fork of this process, which holds all disks in
    // memory, takes a second.
    let output = match namespace {
        Some(namespace) => namespace.run(work),
        None => work(),
    };
    let output = output.map_err(|source| FirewallError::Run {
        program: program.clone(),
        source,
    })?;
    if output.status.success() {
        return Ok(output);
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    let stderr = stderr
        .trim()
        .lines()
        .next()
        .unwrap_or("no error message")
        .to_owned();
    Err(FirewallError::Refused { program, stderr })
}

fn run_with_input(mut command: Command, input: &str) -> io::Result<Output> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    // The input is much smaller than a pipe buffer, so this cannot block. A program that does not read it reports its
    // own error.
    let written = child
        .stdin
        .take()
        .map_or(Ok(()), |mut stdin| stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output()?;
    match written {
        Err(error) if output.status.success() => Err(error),
        _ => Ok(output),
    }
}

/// Searches for a program in `PATH` and in the `sbin` directories, which are often not in an unprivileged user's
/// `PATH`.
///
/// # Errors
/// If it is not installed.
pub(crate) fn find(program: &'static str) -> Result<PathBuf, FirewallError> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let system = ["/usr/sbin", "/sbin", "/usr/local/sbin"].map(PathBuf::from);
    std::env::split_paths(&path)
        .filter(|directory| directory.is_absolute())
        .chain(system)
        .map(|directory| directory.join(program))
        .find(|file| is_executable(file))
        .ok_or(FirewallError::Missing(program))
}

fn is_executable(file: &Path) -> bool {
    file.is_file() && nix::unistd::access(file, nix::unistd::AccessFlags::X_OK).is_ok()
}

/// Reads lines like `[131:7860] -A SPLITBRAIN-CUT -s 10.77.0.2/32 -j DROP`.
fn parse_counters(saved: &str, chain: &str) -> BTreeMap<Ipv4Addr, Count> {
    let mut counts: BTreeMap<Ipv4Addr, Count> = BTreeMap::new();
    for line in saved.lines() {
        let Some((peer, is_source, packets, rest)) = parse_counter(line, chain) else {
            continue;
        };
        let count = counts.entry(peer).or_default();
        let stops = rest.contains(" -j DROP") || rest.contains(" -j REJECT");
        match (stops, is_source) {
            (true, true) => count.dropped += packets,
            (true, false) => count.dropped_to += packets,
            (false, _) if !rest.contains(" -j ") || rest.contains(" -j CLASSIFY") => count.seen += packets,
            (false, _) => {}
        }
    }
    counts
}

/// Returns the peer, whether it is the source, the packet count, and the rest of the rule.
fn parse_counter<'a>(line: &'a str, chain: &str) -> Option<(Ipv4Addr, bool, u64, &'a str)> {
    let (counters, rule) = line.strip_prefix('[')?.split_once("] ")?;
    let rule = rule.strip_prefix("-A ")?.strip_prefix(chain)?;
    let (address, is_source) = match rule.strip_prefix(" -s ") {
        Some(address) => (address, true),
        None => (rule.strip_prefix(" -d ")?, false),
    };
    let (peer, rest) = address.split_once("/32")?;
    let packets = counters.split(':').next()?.parse().ok()?;
    Some((peer.parse().ok()?, is_source, packets, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_read_only_from_the_requested_chain() {
        let saved = "# Generated by iptables-save\n*filter\n:INPUT ACCEPT [9:540]\n:SPLITBRAIN-CUT - [0:0]\n\
                     [140:8400] -A INPUT -j SPLITBRAIN-CUT\n\
                     [9:99] -A SPLITBRAIN-CUT -p udp -m udp --dport 7702 -j RETURN\n\
                     [131:7860] -A SPLITBRAIN-CUT -s 10.77.0.2/32 -j DROP\n\
                     [0:0] -A SPLITBRAIN-CUT -s 10.77.0.3/32 -j DROP\n\
                     [50:4200] -A SPLITBRAIN-LOSS -s 10.77.0.2/32\n\
                     [6:420] -A SPLITBRAIN-LOSS -s 10.77.0.2/32 -m statistic --mode random --probability \
                     0.10000000009 -j DROP\n\
                     [7:420] -A OTHER -s 10.77.0.4/32 -j DROP\n\
                     [3:120] -A SPLITBRAIN-RESET -s 10.77.0.2/32 -p tcp -m tcp --tcp-flags RST RST -j RETURN\n\
                     [5:300] -A SPLITBRAIN-RESET -s 10.77.0.2/32 -p tcp -j REJECT --reject-with tcp-reset\n\
                     [2:72] -A SPLITBRAIN-RESET -s 10.77.0.2/32 -j DROP\n\
                     [4:160] -A SPLITBRAIN-CLIENTS -s 10.77.0.254/32 -j DROP\n\
                     [6:240] -A SPLITBRAIN-CLIENTS -d 10.77.0.254/32 -j DROP\nCOMMIT\n";
        let count = |seen, dropped| Count {
            seen,
            dropped,
            dropped_to: 0,
        };
        let cut = [
            (Ipv4Addr::new(10, 77, 0, 2), count(0, 131)),
            (Ipv4Addr::new(10, 77, 0, 3), count(0, 0)),
        ];
        assert_eq!(
            parse_counters(saved, &FirewallAction::Drop.chain()),
            BTreeMap::from(cut)
        );
        let reset = [(Ipv4Addr::new(10, 77, 0, 2), count(0, 7))];
        assert_eq!(
            parse_counters(saved, &FirewallAction::Reset.chain()),
            BTreeMap::from(reset)
        );
        let both = Count {
            seen: 0,
            dropped: 4,
            dropped_to: 6,
        };
        assert_eq!(
            parse_counters(saved, &FirewallAction::SeverBidirectional.chain()),
            BTreeMap::from([(Ipv4Addr::new(10, 77, 0, 254), both)])
        );
        let lost = [(Ipv4Addr::new(10, 77, 0, 2), count(50, 6))];
        assert_eq!(
            parse_counters(saved, &FirewallAction::DropFraction(10).chain()),
            BTreeMap::from(lost)
        );
    }

    #[test]
    fn a_missing_tool_is_reported_with_its_fix() {
        let error = find("no-such-tool-of-splitbrain").unwrap_err();
        assert!(matches!(
            error,
            FirewallError::Missing("no-such-tool-of-splitbrain")
        ));
        assert_eq!(error.fix(), Some("sudo apt-get install iptables"));
    }
}
