//! The range of the times of operations.

/// The end of an operation that may take effect at any time after its start, or not at all.
pub const NEVER: u64 = u64::MAX;

/// The greatest time of an event. The algorithms reserve those above it.
pub const TIME_MAX_NS: u64 = u64::MAX - 2;

/// An interval within that range, which does not end before it starts.
#[inline]
#[must_use]
pub fn sane_interval(start_ns: u64, end_ns: Option<u64>) -> (u64, Option<u64>) {
    let start_ns = start_ns.min(TIME_MAX_NS);
    (start_ns, end_ns.map(|end| end.clamp(start_ns, TIME_MAX_NS)))
}
