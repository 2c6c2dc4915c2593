//! The details of transactions that explanations need, by call index and key number.

use std::borrow::Cow;

use splitbrain_checker::call::Datum;

use crate::txns::Txns;

/// Access to these details, for either representation of a history.
pub(crate) trait TxnDetails {
    /// The process that ran a transaction.
    fn process(&self, call: u32) -> Cow<'_, Datum>;
    /// The name of a key.
    fn key(&self, key: u32) -> Cow<'_, Datum>;
    /// Whether a key holds a list.
    fn is_list(&self, key: u32) -> bool;
    /// The element, if the key represents a member of a set.
    fn member(&self, key: u32) -> Option<&Datum>;
    /// A transaction's first or last write of a key.
    fn written(&self, call: u32, key: u32, is_first: bool) -> Option<Cow<'_, Datum>>;
    /// A transaction's read of a key after `earlier` other reads of it.
    fn read(&self, call: u32, key: u32, earlier: usize) -> Option<Cow<'_, Datum>>;
}

impl TxnDetails for Txns<'_> {
    fn process(&self, call: u32) -> Cow<'_, Datum> {
        Cow::Borrowed(&self.calls.calls[call as usize].process)
    }

    fn key(&self, key: u32) -> Cow<'_, Datum> {
        Cow::Borrowed(self.keys[key as usize])
    }

    fn is_list(&self, key: u32) -> bool {
        self.is_list[key as usize]
    }

    fn member(&self, key: u32) -> Option<&Datum> {
        self.members.get(&key).copied()
    }

    fn written(&self, call: u32, key: u32, is_first: bool) -> Option<Cow<'_, Datum>> {
        let mut writes = self.writes_of(call).iter().filter(|write| write.key == key);
        let write = match is_first {
            true => writes.next(),
            false => writes.next_back(),
        };
        write.map(|write| Cow::Borrowed(write.value))
    }

    fn read(&self, call: u32, key: u32, earlier: usize) -> Option<Cow<'_, Datum>> {
        let mut reads = self.reads_of(call).iter().filter(|read| read.key == key);
        reads.nth(earlier).map(|read| Cow::Borrowed(read.value))
    }
}
