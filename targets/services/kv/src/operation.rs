//! What can be asked of the state machine, and what it answers.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::Version;

use crate::store::{Change, KeyValue};

/// A key or a value.
pub(crate) type Bytes = Vec<u8>;

/// What changes something. It goes through the protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A put, a delete, or a transaction with one.
    Do(Op),
    /// Grants a lease of so many seconds; with id 0 one is chosen.
    Grant {
        /// The id that the client wants.
        id: u64,
        /// Its time to live, seconds.
        ttl_s: u64,
    },
    /// Lets a lease live for its whole time again.
    KeepAlive(u64),
    /// Ends a lease, and deletes its keys.
    Revoke(u64),
    /// The same, unless the lease was renewed after this version: of the node whose clock says that its time is over.
    End {
        /// The lease.
        id: u64,
        /// When it had last been renewed, as far as that node knew.
        renewed: Version,
    },
    /// Forgets what was overwritten or deleted up to this revision.
    Compact(u64),
}

/// What only reads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// A range, or a transaction of nothing else.
    Do(Op),
    /// The changes to keys of a range, from a revision on.
    Changes {
        /// The first key.
        key: Bytes,
        /// The key behind the last, as in [`Range::end`].
        end: Bytes,
        /// The first revision; 0 asks for none, but for the present revision.
        from: u64,
    },
    /// All leases.
    Leases,
}

/// An operation on keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Reads keys.
    Range(Range),
    /// Stores a value.
    Put(Put),
    /// Deletes keys.
    Delete(Delete),
    /// Does one of two lists of operations, all at one revision.
    Txn(Txn),
}

impl Op {
    /// Whether it can change nothing.
    #[must_use]
    pub fn is_read(&self) -> bool {
        match self {
            Self::Range(_) => true,
            Self::Put(_) | Self::Delete(_) => false,
            Self::Txn(txn) => txn.success.iter().chain(&txn.failure).all(Self::is_read),
        }
    }

    /// Whether all that it reads may be old.
    #[must_use]
    pub fn is_serializable(&self) -> bool {
        match self {
            Self::Range(range) => range.serializable,
            Self::Put(_) | Self::Delete(_) => false,
            Self::Txn(txn) => txn.success.iter().chain(&txn.failure).all(Self::is_serializable),
        }
    }
}

/// Which keys to read, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    /// The first key.
    pub key: Bytes,
    /// The key behind the last. Empty: `key` alone; a single zero byte: all from `key` on.
    pub end: Bytes,
    /// How many to return at most; 0 for all.
    pub limit: u64,
    /// The revision to read at; 0 for the present one.
    pub revision: u64,
    /// By what they are sorted, and whether the greatest is first.
    pub order: (Order, bool),
    /// Whether the answer may be old.
    pub serializable: bool,
    /// Whether values are left out.
    pub keys_only: bool,
    /// Whether only the number of keys is asked for.
    pub count_only: bool,
}

/// By what keys are sorted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// The key itself.
    #[default]
    Key,
    /// How often it was put since it was created.
    Version,
    /// The revision that created it.
    Create,
    /// The revision of its last put.
    Mod,
    /// Its value.
    Value,
}

/// Stores a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put {
    /// The key.
    pub key: Bytes,
    /// What it holds from now on.
    pub value: Bytes,
    /// The lease that the key goes with; 0 for none.
    pub lease: u64,
    /// Whether to return what it held before.
    pub prev_kv: bool,
}

/// Deletes keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delete {
    /// The first key.
    pub key: Bytes,
    /// The key behind the last, as in [`Range::end`].
    pub end: Bytes,
    /// Whether to return what they held.
    pub prev_kv: bool,
}

/// Does `success` if all of `compare` holds, else `failure`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Txn {
    /// What must hold.
    pub compare: Vec<Compare>,
    /// What is done then.
    pub success: Vec<Op>,
    /// What is done otherwise.
    pub failure: Vec<Op>,
}

/// A condition on every key of a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    /// The first key.
    pub key: Bytes,
    /// The key behind the last, as in [`Range::end`].
    pub end: Bytes,
    /// What is compared.
    pub field: Field,
    /// How it must compare.
    pub condition: Condition,
}

/// What of a key is compared, with what. Of a key that is not there all numbers are 0, and its value compares to nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Field {
    /// How often it was put since it was created.
    Version(u64),
    /// The revision that created it.
    Create(u64),
    /// The revision of its last put.
    Mod(u64),
    /// Its lease.
    Lease(u64),
    /// Its value.
    Value(Bytes),
}

/// How two things must compare.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// They are the same.
    #[default]
    Equal,
    /// That of the key is greater.
    Greater,
    /// That of the key is less.
    Less,
    /// They differ.
    NotEqual,
}

impl Condition {
    pub(crate) fn holds(self, found: Ordering) -> bool {
        match self {
            Self::Equal => found.is_eq(),
            Self::Greater => found.is_gt(),
            Self::Less => found.is_lt(),
            Self::NotEqual => found.is_ne(),
        }
    }
}

/// What a command or query came to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The revision of the store when it was done.
    pub revision: u64,
    /// What it brought.
    pub told: Result<Told, Refused>,
}

/// What an operation brought.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Told {
    /// Of a range.
    Range(Found),
    /// Of a put: what the key held, where that was asked for.
    Put(Option<(Bytes, KeyValue)>),
    /// Of a delete.
    Delete {
        /// How many keys are gone.
        deleted: u64,
        /// What they held, where that was asked for.
        previous: Vec<(Bytes, KeyValue)>,
    },
    /// Of a transaction.
    Txn {
        /// Whether all that it compares held.
        succeeded: bool,
        /// What each operation brought.
        told: Vec<Told>,
    },
    /// Of a lease that was granted.
    Granted {
        /// Its id.
        id: u64,
        /// Its time to live, seconds.
        ttl_s: u64,
    },
    /// Of a lease that was to be renewed.
    Renewed {
        /// Its id.
        id: u64,
        /// Its time to live, seconds; 0 where there is no such lease.
        ttl_s: u64,
    },
    /// The ids of all leases.
    Leases(Vec<u64>),
    /// Changes by their revisions, ascending, each revision whole. Not all need be told at once.
    Changes {
        /// What changed.
        changes: Vec<(u64, Change)>,
        /// The revision from which on nothing was looked at.
        next: u64,
    },
    /// Nothing more than that it is done.
    Done,
}

/// Keys that were found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The keys with what they hold, sorted as asked.
    pub kvs: Vec<(Bytes, KeyValue)>,
    /// How many there are, whatever the limit.
    pub count: u64,
}

/// Why nothing was done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Refused {
    /// The revision was compacted.
    #[error("the revision {asked} has been compacted: the oldest remaining one is {oldest}")]
    Compacted {
        /// Which was asked for.
        asked: u64,
        /// The oldest that is left.
        oldest: u64,
    },
    /// There is no such revision yet.
    #[error("the revision {asked} is in the future: the current one is {present}")]
    Future {
        /// Which was asked for.
        asked: u64,
        /// The present one.
        present: u64,
    },
    /// There is no such lease, or no more.
    #[error("there is no lease {0}: it ended, or was never granted")]
    NoLease(u64),
    /// There is such a lease already.
    #[error("the lease {0} exists already: ask for another id, or for 0")]
    LeaseExists(u64),
    /// One transaction would change a key twice.
    #[error("a transaction may change each key once, and this one would change {0:?} twice")]
    DuplicateKey(String),
    /// What should only read would write.
    #[error("this writes, and was sent as a read")]
    NotARead,
    /// It cannot be decoded.
    #[error("the request cannot be decoded")]
    Malformed,
}

/// What travels through a protocol as bytes.
macro_rules! travels {
    ($($what:ty),*) => {$(
        impl $what {
            /// As bytes.
            #[must_use]
            pub fn encode(&self) -> Vec<u8> {
                postcard::to_stdvec(self).expect("plain data always encodes into a vector")
            }

            /// From bytes; `None` where they are something else.
            #[must_use]
            pub fn decode(bytes: &[u8]) -> Option<Self> {
                postcard::from_bytes(bytes).ok()
            }
        }
    )*};
}

travels!(Command, Query, Answer);
