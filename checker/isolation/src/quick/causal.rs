//! Causal consistency: a transaction that sees another also sees all of its predecessors.
//!
//! The happens-before relation is kept as vector clocks over the sessions, a few sessions at a time.

use super::before::{Inferred, Known};
use super::registers::{INITIAL, Registers, Seen};
use crate::csr::Lists;
use crate::limits::Limits;

/// The number of sessions per pass. Their clock fits into a cache line, unless a session is very long.
const LANES: usize = 32;
/// The number of sessions may be up to [`LANES`], or this factor times the square root of the number of micro-ops.
/// Clocks are slow for many short sessions.
const FEW: usize = 2;

/// An entry of a vector clock: the position, from 1, of the last preceding transaction of a session.
trait Place: Copy + Ord + Default + Into<i32> + TryFrom<i32> {}

impl Place for i16 {}
impl Place for i32 {}

/// Infers write orders from each transaction's predecessors. Returns `None` on a contradiction, or if the check was not
/// completed.
pub(super) fn infer(known: &Known<'_>, inferred: &mut Inferred, limits: &Limits) -> Option<()> {
    let sorted = known.sorted(inferred)?;
    let places = places(known.registers)?;
    let longest = places.iter().max().copied().unwrap_or(0);
    match i16::try_from(longest).is_ok() {
        true => compare::<i16>(known, &sorted, &places, inferred, limits),
        false => compare::<i32>(known, &sorted, &places, inferred, limits),
    }
}

/// The position of each transaction in its session, or 0 if it took no effect. `None` if there are too many sessions,
/// or one continued after an indeterminate transaction and so is not a chain.
fn places(registers: &Registers) -> Option<Vec<i32>> {
    let sessions = registers.sessions();
    let micro_ops = registers.seen.all().len() + registers.wrote.all().len();
    if sessions > LANES.max(FEW * micro_ops.isqrt()) {
        return None;
    }
    let mut last = vec![0; sessions];
    let mut has_ended = vec![false; sessions];
    let mut places = vec![0; registers.len()];
    for txn in (0..registers.len() as u32).filter(|txn| registers.took_effect(*txn)) {
        let session = registers.session[txn as usize] as usize;
        if std::mem::replace(&mut has_ended[session], !registers.is_ok(txn)) {
            return None;
        }
        last[session] += 1;
        places[txn as usize] = last[session];
    }
    Some(places)
}

/// A write of a key.
#[derive(Clone, Copy)]
struct Write {
    txn: u32,
    session: u32,
    place: i32,
    /// The index of the next session's first write of the same key.
    next: u32,
}

/// The writes of each key, sorted by session and position.
struct Writes {
    by_key: Lists<Write>,
    /// The first session of the current pass.
    first: u32,
    /// For each key, the index of the current pass's first write, or an earlier index if it has not been needed yet.
    starts: Vec<u32>,
}

impl Writes {
    fn of(registers: &Registers, places: &[i32]) -> Self {
        let by_session = registers.by_session();
        let mut by_key = Lists::group(registers.keys, || {
            let txns = by_session.all().iter().copied();
            txns.filter(move |txn| places[*txn as usize] > 0)
                .flat_map(move |txn| {
                    let write = Write {
                        txn,
                        session: registers.session[txn as usize],
                        place: places[txn as usize],
                        next: 0,
                    };
                    let keys = registers.wrote.of(txn as usize).iter();
                    keys.map(move |key| (*key, write))
                })
        });
        for key in 0..registers.keys {
            let (start, mut next) = (by_key.start(key), by_key.start(key + 1));
            let mut session = None;
            for at in (start..next).rev() {
                let write = &mut by_key.all_mut()[at];
                if session
                    .replace(write.session)
                    .is_some_and(|later| later != write.session)
                {
                    next = at + 1;
                }
                write.next = next as u32;
            }
        }
        Self {
            starts: (0..registers.keys).map(|key| by_key.start(key) as u32).collect(),
            by_key,
            first: 0,
        }
    }

    /// The lane of a session in the current pass.
    fn lane(&self, session: u32) -> Option<usize> {
        let lane = session.wrapping_sub(self.first) as usize;
        (lane < LANES).then_some(lane)
    }

    /// Calls `visit` with each current session's last write of a key that precedes `clock`, unless it also precedes
    /// `known`.
    fn between<P: Place>(
        &mut self,
        key: u32,
        known: &[P; LANES],
        clock: &[P; LANES],
        mut visit: impl FnMut(u32) -> Option<()>,
    ) -> Option<()> {
        let (all, end) = (self.by_key.all(), self.by_key.start(key as usize + 1));
        let mut at = self.starts[key as usize] as usize;
        while at < end && all[at].session < self.first {
            at = all[at].next as usize;
        }
        self.starts[key as usize] = at as u32;
        while at < end
            && let Some(lane) = self.lane(all[at].session)
        {
            let next = all[at].next as usize;
            if clock[lane] > known[lane] {
                let count = all[at..next].partition_point(|write| write.place <= clock[lane].into());
                let last = all[at..at + count].last();
                if let Some(last) = last.filter(|last| last.place > known[lane].into()) {
                    visit(last.txn)?;
                }
            }
            at = next;
        }
        Some(())
    }
}

fn compare<P: Place>(
    known: &Known<'_>,
    sorted: &[u32],
    places: &[i32],
    inferred: &mut Inferred,
    limits: &Limits,
) -> Option<()> {
    let registers = known.registers;
    let mut writes = Writes::of(registers, places);
    let empty_clock = [P::default(); LANES];
    // The clock of each transaction, including itself.
    let mut clocks = vec![empty_clock; registers.len()];
    for first in (0..registers.sessions() as u32).step_by(LANES) {
        limits.check(size_of_val(&clocks[..]) + inferred.bytes()).ok()?;
        writes.first = first;
        for txn in sorted.iter().copied() {
            let mut clock = empty_clock;
            known.each(txn, |before| {
                for (ours, theirs) in clock.iter_mut().zip(&clocks[before as usize]) {
                    *ours = (*ours).max(*theirs);
                }
            });
            let seen: &[Seen] = match clock == empty_clock {
                true => &[],
                false => registers.seen.of(txn as usize),
            };
            for Seen { key, writer } in seen.iter().copied() {
                // The writer's predecessors already precede its write.
                let before_writer = match writer {
                    INITIAL => &empty_clock,
                    writer => &clocks[writer as usize],
                };
                writes.between(key, before_writer, &clock, |before| inferred.add(before, writer))?;
            }
            if let Some(lane) = writes.lane(registers.session[txn as usize]) {
                clock[lane] = P::try_from(places[txn as usize]).ok()?.max(clock[lane]);
            }
            clocks[txn as usize] = clock;
        }
    }
    Some(())
}
