//! The state machine's commands, queries and responses.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::Version;

use crate::store::{Change, KeyValue};

/// A key or a value.
pub(crate) type Bytes = Vec<u8>;

/// An update, which the protocol replicates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// A put, a delete, or a transaction with one.
    Do(Op),
    /// Grants a lease. If the id is 0, the store chooses one.
    Grant {
        /// The id that the client wants.
        id: u64,
        /// Its time to live, seconds.
        ttl_s: u64,
    },
    /// Renews a lease for its full TTL.
    KeepAlive(u64),
    /// Ends a lease, and deletes its keys.
    Revoke(u64),
    /// The same, unless the lease was renewed after this version. It is proposed by the node on whose clock the lease
    /// has expired.
    End {
        /// The lease.
        id: u64,
        /// When it had last been renewed, as far as that node knew.
        renewed: Version,
    },
    /// Discards the values that were overwritten or deleted up to this revision.
    Compact(u64),
}

/// A read-only request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// A range, or a read-only transaction.
    Do(Op),
    /// The changes to keys of a range, from a revision on.
    Changes {
        /// The first key.
        key: Bytes,
        /// The exclusive end of the range, as in [`Range::end`].
        end: Bytes,
        /// The first revision. With 0, only the current revision is returned, without changes.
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
    /// Executes one of two lists of operations, at a single revision.
    Txn(Txn),
}

impl Op {
    /// Whether it is read-only.
    #[must_use]
    pub fn is_read(&self) -> bool {
        match self {
            Self::Range(_) => true,
            Self::Put(_) | Self::Delete(_) => false,
            Self::Txn(txn) => txn.success.iter().chain(&txn.failure).all(Self::is_read),
        }
    }

    /// Whether all of its reads may be stale.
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
    /// The exclusive end of the range. Empty: `key` alone; a single zero byte: all from `key` on.
    pub end: Bytes,
    /// How many to return at most; 0 for all.
    pub limit: u64,
    /// The revision to read at; 0 for the present one.
    pub revision: u64,
    /// The sort key, and whether the order is descending.
    pub order: (Order, bool),
    /// Whether the result may be stale.
    pub serializable: bool,
    /// Whether values are left out.
    pub keys_only: bool,
    /// Whether only the number of keys is requested.
    pub count_only: bool,
}

/// The sort key of a range.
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
    /// The new value.
    pub value: Bytes,
    /// The lease to attach the key to, or 0 for none.
    pub lease: u64,
    /// Whether to return the previous value.
    pub prev_kv: bool,
}

/// Deletes keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delete {
    /// The first key.
    pub key: Bytes,
    /// The exclusive end of the range, as in [`Range::end`].
    pub end: Bytes,
    /// Whether to return the previous values.
    pub prev_kv: bool,
}

/// Executes `success` if all conditions in `compare` hold, and `failure` otherwise.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Txn {
    /// The conditions.
    pub compare: Vec<Compare>,
    /// The operations to execute if all conditions hold.
    pub success: Vec<Op>,
    /// The operations to execute otherwise.
    pub failure: Vec<Op>,
}

/// A condition on every key of a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    /// The first key.
    pub key: Bytes,
    /// The exclusive end of the range, as in [`Range::end`].
    pub end: Bytes,
    /// The field to compare.
    pub field: Field,
    /// How it must compare.
    pub condition: Condition,
}

/// The field of a key to compare, with the operand. For a missing key, all numbers are 0, and every comparison of its
/// value fails.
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

/// A comparison operator.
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

/// The response to a command or query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The revision of the store when it was done.
    pub revision: u64,
    /// The result.
    pub output: Result<Output, Refused>,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Output {
    /// The result of a range.
    Range(Found),
    /// The result of a put: the previous value, if it was requested.
    Put(Option<(Bytes, KeyValue)>),
    /// The result of a delete.
    Delete {
        /// The number of deleted keys.
        deleted: u64,
        /// Their previous values, if they were requested.
        previous: Vec<(Bytes, KeyValue)>,
    },
    /// The result of a transaction.
    Txn {
        /// Whether all conditions held.
        succeeded: bool,
        /// The result of each operation.
        output: Vec<Output>,
    },
    /// A lease was granted.
    Granted {
        /// Its id.
        id: u64,
        /// Its time to live, seconds.
        ttl_s: u64,
    },
    /// The result of a lease renewal.
    Renewed {
        /// Its id.
        id: u64,
        /// Its time to live, seconds; 0 where there is no such lease.
        ttl_s: u64,
    },
    /// The ids of all leases.
    Leases(Vec<u64>),
    /// Changes in ascending order of revision. Later changes may be omitted, but a revision is never split.
    Changes {
        /// The changes.
        changes: Vec<(u64, Change)>,
        /// The first revision that was not examined.
        next: u64,
    },
    /// The operation succeeded, and has no result.
    Done,
}

/// Keys that were found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The keys and their values, in the requested order.
    pub kvs: Vec<(Bytes, KeyValue)>,
    /// The number of matching keys, regardless of the limit.
    pub count: u64,
}

/// Why a request was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Refused {
    /// The revision was compacted.
    #[error("the revision {asked} has been compacted: the oldest remaining one is {oldest}")]
    Compacted {
        /// The requested revision.
        asked: u64,
        /// The oldest remaining revision.
        oldest: u64,
    },
    /// There is no such revision yet.
    #[error("the revision {asked} is in the future: the current one is {present}")]
    Future {
        /// The requested revision.
        asked: u64,
        /// The current revision.
        present: u64,
    },
    /// The lease does not exist, or has expired.
    #[error("there is no lease {0}: it ended, or was never granted")]
    NoLease(u64),
    /// There is such a lease already.
    #[error("the lease {0} exists already: ask for another id, or for 0")]
    LeaseExists(u64),
    /// One transaction would change a key twice.
    #[error("a transaction may change each key once, and this one would change {0:?} twice")]
    DuplicateKey(String),
    /// A read-only request contains a write.
    #[error("this writes, and was sent as a read")]
    NotARead,
    /// It cannot be decoded.
    #[error("the request cannot be decoded")]
    Malformed,
}

/// Implements the encoding of a type that the protocol carries as bytes.
macro_rules! travels {
    ($($what:ty),*) => {$(
        impl $what {
            /// Encodes the value.
            #[must_use]
            pub fn encode(&self) -> Vec<u8> {
                postcard::to_vec(self).expect("plain data always encodes into a vector")
            }

            /// Decodes a value, or returns `None` if the bytes are invalid.
            #[must_use]
            pub fn decode(bytes: &[u8]) -> Option<Self> {
                postcard::from_bytes(bytes).ok()
            }
        }
    )*};
}

travels!(Command, Query, Response);
