//! Workloads: seeded generators of client operations, each with the model that checks its history. The crate
//! also has the duration and concurrency types of Splitbrain's options.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! It uses no clock, sockets or async code. A generator depends only on its seed and on the responses that it
//! is given, so real runs and the simulator can share it.
//!
//! # Example
//!
//! ```
//! use splitbrain_workloads::{Thread, WORKLOADS};
//!
//! let workload = WORKLOADS.iter().find(|it| it.is_named("list-append")).unwrap();
//! let mut generator = workload.generator(&(workload.mix)(), 1);
//! let op = generator.next(Thread(0), false);
//! assert_eq!(op.f, "txn");
//! println!("{}", op.value);
//! ```

mod arrivals;
mod default_load;
mod doubts;
mod mix;
pub mod observations;
pub mod ops;
mod placement;
mod random;
mod register;
pub mod units;

pub use arrivals::{Arrivals, Spacing};
pub use default_load::default_load;
pub use doubts::Doubts;
pub use mix::{KeyDistribution, Mix, MixError, Weights};
pub use ops::{OpGenerator, Ops};
pub use placement::{Layout, Placement};
pub use random::{Random, mix_seed};
pub use register::Register;
pub use splitbrain_check::{Model, custom as checker};

use splitbrain_checker::history::{Action, Key, Outcome, Value};

/// A client thread, numbered from 0. After an operation with an unknown outcome, the same thread continues as a
/// new process of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Thread(pub usize);

/// A register operation for a client to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request {
    /// The register.
    pub key: Key,
    /// The read, write or compare-and-set.
    pub action: Action,
}

/// The result of a register operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Completion {
    /// The request.
    pub request: Request,
    /// Its outcome.
    pub outcome: Outcome,
    /// The value that it observed, as in [`splitbrain_checker::history::Op::observed`].
    pub observed: Option<Option<Value>>,
}

impl Completion {
    /// The value that it shows the key to have held.
    fn value(&self) -> Option<Value> {
        match (self.outcome, self.request.action, self.observed) {
            (_, _, Some(Some(value))) => Some(value),
            (Outcome::Ok, Action::Write { value } | Action::Cas { to: value, .. }, _) => Some(value),
            _ => None,
        }
    }
}

/// A workload that can be chosen by name.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// Its name on the command line.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// Its name in Maelstrom, if it has one.
    pub maelstrom: Option<&'static str>,
    /// Its default mix.
    pub mix: fn() -> Mix,
    /// Its operations, or `None` for the register workload.
    pub ops: Option<&'static Ops>,
    /// A built-in workload whose requests it sends. Every system that serves that workload serves this one too.
    pub requests_of: Option<&'static str>,
    /// Whether it fails on correct systems by design. `hunt` runs it only if asked to.
    pub is_unsafe: bool,
}

/// The built-in workloads that a system serves unless it lists its own, in the order of `list workloads`.
pub const WORKLOADS: &[Workload] = &[
    Workload {
        name: "register",
        about: "read, write and compare-and-set on many independent registers, with unique values",
        maelstrom: Some("lin-kv"),
        mix: Mix::default,
        ops: None,
        requests_of: None,
        is_unsafe: false,
    },
    workload(
        "list-append",
        "transactions that append to lists and read them",
        Some("txn-list-append"),
        &ops::LIST_APPEND,
    ),
    workload(
        "rw-register",
        "transactions that write and read registers",
        Some("txn-rw-register"),
        &ops::RW_REGISTER,
    ),
    workload(
        "set",
        "adds elements to one set; the final read on every node must contain them",
        Some("g-set"),
        &ops::SET,
    ),
    workload(
        "counter",
        "increments a counter; the final read on every node must return the sum",
        Some("g-counter"),
        &ops::COUNTER,
    ),
    workload(
        "pn-counter",
        "a counter with both increments and decrements",
        Some("pn-counter"),
        &ops::PN_COUNTER,
    ),
    workload(
        "log",
        "appends messages to logs and polls them in order by offset",
        Some("kafka"),
        &ops::LOG,
    ),
    workload(
        "queue",
        "enqueues elements; each must be dequeued exactly once",
        None,
        &ops::QUEUE,
    ),
    workload(
        "fifo-queue",
        "a queue that must also preserve FIFO order",
        None,
        &ops::FIFO_QUEUE,
    ),
    workload(
        "bank",
        "transfers money between accounts; the total must not change",
        None,
        &ops::BANK,
    ),
    workload(
        "lock",
        "a leased lock guards a register that rejects stale fencing tokens",
        None,
        &ops::LOCK,
    ),
    Workload {
        is_unsafe: true,
        ..workload(
            "unfenced-lock",
            "a leased lock without fencing tokens; loses updates, because a lock alone is not enough",
            None,
            &ops::UNFENCED_LOCK,
        )
    },
    workload(
        "watch",
        "writes and watches keys; every watcher must receive every change once, in order",
        None,
        &ops::WATCH,
    ),
    workload(
        "unique-ids",
        "generates ids, which must be unique",
        Some("unique-ids"),
        &ops::UNIQUE_IDS,
    ),
    workload(
        "broadcast",
        "sends each message to one node; it must reach all nodes",
        Some("broadcast"),
        &ops::BROADCAST,
    ),
    workload(
        "echo",
        "sends a payload, which must be returned unchanged",
        Some("echo"),
        &ops::ECHO,
    ),
];

/// The built-in workloads that a system serves only if it lists them, because existing servers do not expect their requests.
pub const OPT_IN_WORKLOADS: &[Workload] = &[
    Workload::new(
        "mvcc-watch",
        "watches from old, compacted and future revisions, with deletes, progress notifications and slow consumers",
        &ops::MVCC_WATCH,
    ),
    Workload::new(
        "lease-expiry",
        "grants, renews and reads leases; none may expire early or much too late",
        &ops::LEASE_EXPIRY,
    ),
    Workload::new(
        "register-delete",
        "read, write and delete on independent registers; a deleted value must not return",
        &ops::REGISTER_DELETE,
    ),
    Workload {
        mix: || Mix {
            keys: 4,
            ops_per_key: 16,
            ..ops::mix()
        },
        ..Workload::new(
            "predicate",
            "transactions that insert, update and delete rows, and select them by a condition",
            &ops::PREDICATE,
        )
    },
];

/// A workload with an optional Maelstrom name.
const fn workload(
    name: &'static str,
    about: &'static str,
    maelstrom: Option<&'static str>,
    ops: &'static Ops,
) -> Workload {
    Workload {
        maelstrom,
        ..Workload::new(name, about, ops)
    }
}

impl Workload {
    /// A workload with these operations, on a few keys.
    #[must_use]
    pub const fn new(name: &'static str, about: &'static str, ops: &'static Ops) -> Self {
        Self {
            name,
            about,
            maelstrom: None,
            mix: ops::mix,
            ops: Some(ops),
            requests_of: None,
            is_unsafe: false,
        }
    }

    /// Whether this is its name, or Maelstrom's name for it.
    #[must_use]
    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || self.maelstrom == Some(name)
    }

    /// The generator for one run.
    #[must_use]
    pub fn generator(&self, mix: &Mix, seed: u64) -> Box<dyn OpGenerator> {
        match self.ops {
            Some(ops) => (ops.generator)(mix, seed),
            None => Box::new(Register::new(mix.clone(), seed)),
        }
    }
}
