//! The command line of `maelstrom test`, with Maelstrom's names and defaults.

use std::path::PathBuf;

use clap::{Args, value_parser};

use crate::config::availability::Availability;
use crate::units::{Concurrency, Span};

const WORKLOADS: [&str; 10] = [
    "broadcast",
    "echo",
    "g-counter",
    "g-set",
    "kafka",
    "lin-kv",
    "pn-counter",
    "txn-list-append",
    "txn-rw-register",
    "unique-ids",
];

/// The arguments of `maelstrom test`.
#[derive(Args, Clone, Debug)]
#[command(args_override_self = true)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(in crate::cli) struct TestArgs {
    /// Workload
    #[arg(short, long, value_name = "NAME", default_value = "lin-kv", value_parser = WORKLOADS)]
    pub(super) workload: String,
    /// Executable file that runs one node
    #[arg(long, value_name = "FILE")]
    pub(super) bin: PathBuf,
    /// Arguments of that program; put `--` before any that begin with a hyphen
    #[arg(value_name = "ARG")]
    pub(super) arguments: Vec<String>,
    /// Number of nodes, which are named from n0; overrides --nodes [default: 5]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..))]
    pub(super) node_count: Option<u16>,
    /// Names of the nodes, which must count up from n0 or n1
    #[arg(
        short,
        long,
        visible_alias = "node",
        value_name = "NAME,…",
        value_delimiter = ','
    )]
    pub(super) nodes: Vec<String>,
    /// Duration of the load
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = seconds)]
    pub(super) time_limit: u32,
    /// Requests per second
    #[arg(long, value_name = "RATE", default_value_t = 5.0)]
    pub(super) rate: f64,
    /// Number of clients; 2n means two per node
    #[arg(long, value_name = "N|Nn", default_value = "1n")]
    pub(super) concurrency: Concurrency,
    /// Mean latency of messages that involve no client
    #[arg(long, value_name = "MILLIS", default_value_t = 0, value_parser = value_parser!(u32).range(..=3_600_000))]
    pub(super) latency: u32,
    /// Distribution of that latency
    #[arg(long, value_name = "TYPE", default_value = "constant", value_parser = ["constant", "uniform", "exponential"])]
    pub(super) latency_dist: String,
    /// Neighbors in the `topology` message of the broadcast workload
    #[arg(
        long,
        value_name = "SPEC",
        default_value = "grid",
        value_parser = ["grid", "line", "total", "tree", "tree2", "tree3", "tree4"]
    )]
    pub(super) topology: String,
    /// Faults to inject: partition, or any other from `list faults` [default: none]
    #[arg(long, value_name = "FAULT,…", value_delimiter = ',')]
    pub(super) nemesis: Vec<String>,
    /// Mean duration of each fault and of the gap after it; at most a third of the time limit is used
    #[arg(long, value_name = "SECONDS", default_value_t = 10.0, value_parser = positive)]
    pub(super) nemesis_interval: f64,
    /// Require this fraction of the requests to succeed: total, or a number from 0 to 1 [default: none]
    #[arg(long, value_name = "FRACTION")]
    pub(super) availability: Option<Availability>,
    /// Isolation levels of the transaction workloads; one must imply the others [default: strict-serializable]
    #[arg(long, value_name = "MODEL,…", value_delimiter = ',')]
    pub(super) consistency_models: Vec<String>,
    /// Number of keys in use at a time [default: 10; lin-kv: one for every 2n clients]
    #[arg(long, value_name = "N")]
    pub(super) key_count: Option<usize>,
    /// Maximum number of micro-operations in a transaction
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = value_parser!(u16).range(1..))]
    pub(super) max_txn_length: u16,
    /// Replace a key after this many writes, in the transaction and kafka workloads
    #[arg(long, value_name = "N", default_value_t = 16, value_parser = value_parser!(u64).range(1..))]
    pub(super) max_writes_per_key: u64,
    /// Number of runs; the first that does not pass is the last
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u32).range(1..))]
    pub(super) test_count: u32,
    /// Show what the nodes write to standard error
    #[arg(long)]
    pub(super) log_stderr: bool,
    /// Show each message when it is sent
    #[arg(long)]
    pub(super) log_net_send: bool,
    /// Show each message when it is received
    #[arg(long)]
    pub(super) log_net_recv: bool,
    /// Request timeout. Reads of a large set get a multiple of it [default: 5s, or ten times the latency]
    #[arg(
        long,
        value_name = "TIME",
        help_heading = "Options that Maelstrom does not have"
    )]
    pub(super) op_timeout: Option<Span>,
    /// Seed of the first run [default: random, and printed]
    #[arg(long, value_name = "N", help_heading = "Options that Maelstrom does not have")]
    pub(super) seed: Option<u64>,
    /// Directory in which runs are stored
    #[arg(
        long,
        value_name = "DIR",
        default_value = "store",
        env = "SPLITBRAIN_STORE",
        hide_env = true,
        help_heading = "Options that Maelstrom does not have"
    )]
    pub(super) store: PathBuf,
    /// Print the results of each run as one line of JSON
    #[arg(long, help_heading = "Options that Maelstrom does not have")]
    pub(super) json: bool,
}

fn positive(text: &str) -> Result<f64, &'static str> {
    let number = text.parse().ok().filter(|number: &f64| *number > 0.0);
    number.ok_or("expected a number of seconds greater than 0")
}

fn seconds(text: &str) -> Result<u32, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| *seconds > 0);
    seconds.ok_or("Maelstrom takes whole seconds without a unit; write a number such as 20")
}
