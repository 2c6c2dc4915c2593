//! The details of transactions that explanations need, by call index and key number.

use std::borrow::Cow;

use splitbrain_checker::call::Datum;

use crate::rows::Selection;
use crate::txns::Txns;

/// Access to these details, for either representation of a history.
pub(crate) trait TxnDetails {
    /// The number of calls.
    fn len(&self) -> usize;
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
    /// The version that the system reported for a transaction's last write of a key.
    fn version(&self, _call: u32, _key: u32) -> Option<i64> {
        None
    }
    /// The predicate of a transaction's read that omitted the version of `key` by `writer`, or the initial one. It prefers one that
    /// matches the version by `other`, and returns whether it does.
    fn omitting_predicate(
        &self,
        _call: u32,
        _key: u32,
        _writer: Option<u32>,
        _other: u32,
    ) -> Option<(&Datum, bool)> {
        None
    }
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

    fn len(&self) -> usize {
        self.outcomes.len()
    }

    fn version(&self, call: u32, key: u32) -> Option<i64> {
        let first = self.writes.partition_point(|write| write.txn < call);
        let at = first + self.writes_of(call).iter().rposition(|write| write.key == key)?;
        self.versions.of_writes.get(&(at as u32)).copied()
    }

    fn omitting_predicate(
        &self,
        call: u32,
        key: u32,
        writer: Option<u32>,
        other: u32,
    ) -> Option<(&Datum, bool)> {
        let seen = writer.and_then(|writer| self.written(writer, key, false));
        let (seen, later) = (
            seen.as_deref().unwrap_or(self.initial(key)),
            self.written(other, key, false),
        );
        let omits = |it: &&Selection| {
            it.txn == call && !it.rows.contains_key(self.keys[key as usize]) && !it.predicate.matches(seen)
        };
        let omitting = self.selections.iter().filter(omits);
        omitting
            .map(|it| {
                (
                    &it.text,
                    later.as_ref().is_some_and(|later| it.predicate.matches(later)),
                )
            })
            .min_by_key(|(_, matches)| !matches)
    }
}
