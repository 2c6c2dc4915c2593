//! Estimates how hard the reads that a configuration of the beam has not explained yet will be.

use super::Op;
use crate::model::TimedOp;
use crate::sort::SortByInts;

/// The risk of a read that only an indeterminate addition can explain, and that of any read in progress. A read has up to
/// as much again if its count is at the limit of what the additions can reach.
pub(super) const UNREACHABLE: i64 = 64 * PENDING;
const PENDING: i64 = 1024;
/// An addition in progress can explain later reads. It offsets this much risk for each mean latency until it completes, up to
/// [`LATENCIES_MAX`] of them.
const RESERVE: f64 = 2.0 * PENDING as f64;
const LATENCIES_MAX: f64 = 6.0;
/// The number of reads that are considered before they begin.
const UPCOMING_READS: usize = 8;

/// The sums of the negative and of the positive amounts among some additions.
type Sums = [f64; 2];

fn with(sums: Sums, op: Op) -> Sums {
    match op {
        Op::Add(amount) => [sums[0] + amount.min(0) as f64, sums[1] + amount.max(0) as f64],
        Op::Read(_) => sums,
    }
}

pub(super) struct Outlook<'a> {
    ops: &'a [TimedOp<Op>],
    /// The completed additions by their starts, each with the sums up to it.
    adds: Vec<(u64, Sums)>,
    /// The completed reads by their starts.
    reads: Vec<u32>,
    /// For each read, the sums of the additions that begin before its end, and how often it has ended an attempt.
    begun_by_end: Vec<Sums>,
    failures: Vec<u8>,
    mean_amount: f64,
    mean_latency_ns: f64,
    now_ns: u64,
    /// The sums of the additions that have begun, and the number of such reads.
    begun: Sums,
    begun_reads: usize,
}

impl<'a> Outlook<'a> {
    pub(super) fn new(ops: &'a [TimedOp<Op>]) -> Self {
        let mut completed =
            Vec::from_iter((0..ops.len() as u32).filter(|at| ops[*at as usize].end_ns.is_some()));
        completed.sort_by_ints(|at| ops[*at as usize].start_ns);
        let latencies = ops
            .iter()
            .filter_map(|op| Some((op.end_ns? - op.start_ns) as f64));
        let (reads, adds): (Vec<u32>, Vec<u32>) = completed
            .iter()
            .partition(|at| matches!(ops[**at as usize].op, Op::Read(_)));
        let mut sums = Sums::default();
        let adds = Vec::from_iter(adds.iter().map(|at| {
            sums = with(sums, ops[*at as usize].op);
            (ops[*at as usize].start_ns, sums)
        }));
        Self {
            ops,
            reads,
            begun_by_end: ops
                .iter()
                .map(|op| begun_by(&adds, op.end_ns.unwrap_or(0)))
                .collect(),
            failures: vec![0; ops.len()],
            mean_amount: ((sums[1] - sums[0]) / adds.len().max(1) as f64).max(1.0),
            mean_latency_ns: (latencies.sum::<f64>() / completed.len() as f64).max(1.0),
            now_ns: 0,
            adds,
            begun: Sums::default(),
            begun_reads: 0,
        }
    }

    pub(super) fn move_to(&mut self, time_ns: u64) {
        self.now_ns = time_ns;
        self.begun = begun_by(&self.adds, time_ns);
        self.begun_reads = self
            .reads
            .partition_point(|at| self.ops[*at as usize].start_ns <= time_ns);
    }

    /// Gives more weight to a read that no configuration could explain.
    pub(super) fn prefer(&mut self, read: u32) {
        self.failures[read as usize] = (self.failures[read as usize] + 1).min(4);
    }

    /// The risk of a configuration with this count, which has not linearized these additions and reads in progress.
    pub(super) fn risk(
        &self,
        count: i64,
        adds: impl Iterator<Item = u32>,
        reads: impl Iterator<Item = u32>,
    ) -> i64 {
        let (mut pending, mut reserve) = (Sums::default(), 0.0);
        for add in adds.map(|at| &self.ops[at as usize]) {
            pending = with(pending, add.op);
            let slack_ns = add.end_ns.map_or(0, |end| end - self.now_ns);
            reserve += RESERVE * (slack_ns as f64 / self.mean_latency_ns).min(LATENCIES_MAX);
        }
        let of_read = |at: u32, base: i64| {
            let Op::Read(seen) = self.ops[at as usize].op else {
                return 0;
            };
            let [low, high] =
                [0, 1].map(|side| pending[side] + self.begun_by_end[at as usize][side] - self.begun[side]);
            let difference = seen.wrapping_sub(count) as f64;
            match (difference - low).min(high - difference) / self.mean_amount {
                ..0.0 => UNREACHABLE,
                margin => (base + (PENDING as f64 / (1.0 + margin)) as i64) << self.failures[at as usize],
            }
        };
        let upcoming = self.reads[self.begun_reads..].iter().take(UPCOMING_READS);
        reads
            .map(|at| of_read(at, PENDING))
            .chain(upcoming.map(|at| of_read(*at, 0)))
            .sum::<i64>()
            - reserve as i64
    }
}

fn begun_by(adds: &[(u64, Sums)], time_ns: u64) -> Sums {
    adds[..adds.partition_point(|(start, _)| *start <= time_ns)]
        .last()
        .map_or_else(Sums::default, |(_, sums)| *sums)
}
