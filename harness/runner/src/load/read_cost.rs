//! Measures the cost of a read from outside the nodes, one read at a time in an otherwise idle cluster.
//!
//! The round trips follow from how much a known delay between the nodes slows a read down. The bytes and the syncs are those
//! of a series of reads, minus what the idle cluster causes in the same time.

use std::io;
use std::time::Duration;

use splitbrain_checker::history::{Action, Key, Outcome};
use splitbrain_reports::read_cost::{ReadCost, Role};
use tokio::time::{self, Instant};

use super::Client;

use crate::cluster::nodes::Cluster;
use crate::cluster::view::View;
use crate::config::plan::Plan;
use crate::workload::Request;
use crate::workload::ops::Op;

/// The delays between the nodes. They are far above the noise of a host, and far below usual election timeouts. A read
/// that waits for a timer or a CPU is unlikely to fit both.
const DELAYS: [Duration; 2] = [Duration::from_millis(20), Duration::from_millis(30)];
/// The number of reads in a series without a delay, and with each delay.
const READS: u32 = 50;
const DELAYED_READS: usize = 5;
/// The most series without a delay. Two must agree, because a periodic burst may fall into one.
const SERIES_MAX: usize = 3;
/// How much the pause after each delayed read grows.
const STAGGER: Duration = Duration::from_millis(7);
/// How often the first read of a client may fail, for example because its session has expired.
const WARM_UP_READS: usize = 3;
/// How long the nodes get to finish the work of a read after its response.
const TAIL: Duration = Duration::from_millis(4);
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);
/// How long the idle cluster is observed, after half as long for the remaining work of the load.
const IDLE: Duration = Duration::from_secs(1);
/// Less than one message and its acknowledgement per read is the noise of the heartbeats.
const BYTES_MIN: f64 = 100.0;
/// Fewer syncs per read and node are rounded to none.
const SYNCS_MIN: f64 = 0.05;
/// By which share two series may differ.
const SERIES_ERROR_MAX: f64 = 0.2;
/// How far a measured number of one-way delays may be from a whole number.
const HOPS_ERROR_MAX: f64 = 0.2;

/// The bytes between the nodes, and the syncs of all disks.
type Counters = [u64; 2];

struct Probe<'a> {
    plan: &'a Plan,
    cluster: &'a Cluster,
    view: &'a View,
    key: Key,
    /// The counters of the idle cluster, per second.
    idle: [f64; 2],
}

/// Measures each read mode at one node of each role, and restores the latency of the test.
pub(crate) async fn measure(
    plan: &Plan,
    cluster: &Cluster,
    view: &View,
    clients: &mut [Client],
) -> io::Result<Vec<ReadCost>> {
    let key = clients
        .first()
        .and_then(|it| it.load.generator().written_keys().pop());
    let mut probe = Probe {
        plan,
        cluster,
        view,
        key: key.unwrap_or(Key(0)),
        idle: [0.0; 2],
    };
    probe.set_latency(Duration::ZERO)?;
    time::sleep(IDLE / 2).await;
    let (start, before) = (Instant::now(), probe.counters());
    time::sleep(IDLE).await;
    probe.idle = probe
        .counted_since(before)
        .map(|it| it as f64 / start.elapsed().as_secs_f64());
    let mut costs: Vec<ReadCost> = Vec::new();
    for client in clients {
        let mode = &plan.read_modes[client.placement.read_mode].name;
        let is_new = |role: &Role| !costs.iter().any(|it| it.role == *role && it.read_mode == *mode);
        if let Some(role) = probe.role(client.node()).filter(is_new) {
            costs.extend(probe.cost(client, ReadCost::new(mode, role)).await?);
        }
    }
    probe.set_latency(plan.delay())?;
    costs.sort_by_key(|cost| {
        (
            plan.read_modes.iter().position(|it| it.name == cost.read_mode),
            cost.role,
        )
    });
    Ok(costs)
}

impl Probe<'_> {
    fn role(&self, node: usize) -> Option<Role> {
        match self.view.is_leader(node) {
            Some(true) => Some(Role::Leader),
            None if self.view.has_leader => None,
            _ if node >= self.plan.layout().voters => Some(Role::Observer),
            _ if self.view.has_leader => Some(Role::Follower),
            _ => Some(Role::Node),
        }
    }

    fn set_latency(&self, delay: Duration) -> io::Result<()> {
        self.cluster
            .network()
            .set_latency(delay)
            .map_err(io::Error::other)
    }

    /// Completes `cost`, unless the reads of this client are served in another role.
    async fn cost(&self, client: &mut Client, mut cost: ReadCost) -> io::Result<Option<ReadCost>> {
        self.set_latency(Duration::ZERO)?;
        for _ in 0..WARM_UP_READS {
            if self.read(client).await?.is_some() {
                break;
            }
        }
        if self.role(client.session.server()) != Some(cost.role) {
            return Ok(None);
        }
        // The delayed packets of the previous measurement must not count.
        time::sleep(2 * DELAYS[1]).await;
        let placement = (self.view.leaders(), client.session.server());
        let nodes = self.cluster.network().nodes().len() as f64;
        let (mut times, mut series, begun) = (Vec::new(), Vec::new(), Instant::now());
        let (mut bytes, mut syncs) = (None, None);
        while series.len() < SERIES_MAX && (bytes.is_none() || syncs.is_none()) {
            let Some(counted) = self.series(client, &mut times).await? else {
                return Ok(Some(cost));
            };
            series.push(counted);
            bytes = agreed(series.iter().map(|it| it[0]), BYTES_MIN);
            syncs = agreed(series.iter().map(|it| it[1] / nodes), SYNCS_MIN);
        }
        let seconds_per_read = begun.elapsed().as_secs_f64() / times.len() as f64;
        times.sort_unstable();
        let waiting = seconds_per_read - (times[times.len() / 4] + TAIL + TIMER_RESOLUTION).as_secs_f64();
        let mut estimates = Vec::new();
        for delay in DELAYS {
            self.set_latency(delay)?;
            let mut delayed = Vec::new();
            while delayed.len() < DELAYED_READS
                && let Some(time) = self.read(client).await?
            {
                delayed.push(time);
                // Otherwise the reads could lock onto a periodic batch, whose wait would absorb the delay.
                time::sleep(STAGGER * delayed.len() as u32).await;
            }
            let is_complete = delayed.len() == DELAYED_READS;
            estimates.push(
                is_complete
                    .then(|| estimate(&mut times, &mut delayed, delay))
                    .flatten(),
            );
        }
        if placement != (self.view.leaders(), client.session.server()) {
            return Ok(Some(cost));
        }
        cost.round_trips = estimates[0].filter(|_| estimates[0] == estimates[1]);
        let idle = (self.idle[0] * seconds_per_read, self.idle[0] * waiting);
        cost.bytes = bytes.and_then(|bytes| reliable_bytes(bytes, idle, cost.round_trips));
        // If not even the writes were synced, the data may be on a disk that is not observed.
        cost.syncs = syncs
            .filter(|_| self.cluster.syncs() > 0)
            .map(|syncs| (10.0 * syncs).round() / 10.0);
        Ok(Some(cost))
    }

    /// The bytes and syncs per read in a series of reads, if all succeed. Adds their latencies to `times`.
    async fn series(&self, client: &mut Client, times: &mut Vec<Duration>) -> io::Result<Option<[f64; 2]>> {
        let (start, before) = (Instant::now(), self.counters());
        for _ in 0..READS {
            let Some(time) = self.read(client).await? else {
                return Ok(None);
            };
            times.push(time);
        }
        let (counted, seconds) = (self.counted_since(before), start.elapsed().as_secs_f64());
        Ok(Some([0, 1].map(|at| {
            (counted[at] as f64 - self.idle[at] * seconds).max(0.0) / f64::from(READS)
        })))
    }

    /// The latency of a read, if it succeeds.
    async fn read(&self, client: &mut Client) -> io::Result<Option<Duration>> {
        let (op, start) = (
            Op::register(Request {
                key: self.key,
                action: Action::Read,
            }),
            Instant::now(),
        );
        let outcome = client.invoke(&op, None).await?.response.outcome;
        let time = start.elapsed();
        time::sleep(TAIL).await;
        Ok((outcome == Outcome::Ok).then_some(time))
    }

    fn counters(&self) -> Counters {
        [self.cluster.network().bytes_between_nodes(), self.cluster.syncs()]
    }

    fn counted_since(&self, before: Counters) -> Counters {
        let now = self.counters();
        [0, 1].map(|at| now[at].saturating_sub(before[at]))
    }
}

/// The figure on which the two lowest series agree, because periodic work only adds to one. A figure below `noise` needs
/// no confirmation.
fn agreed(series: impl Iterator<Item = f64>, noise: f64) -> Option<f64> {
    let mut series = Vec::from_iter(series);
    series.sort_by(f64::total_cmp);
    match series[..] {
        [low, ..] if low < noise => Some(low),
        [low, next, ..] if next - low <= noise.max(next * SERIES_ERROR_MAX) => Some(low.midpoint(next)),
        _ => None,
    }
}

/// The bytes of a read, from which `idle` bytes have been subtracted. The messages of a read can replace heartbeats, so
/// that subtraction may be wrong. A busy host slows the reads, which adds the bytes of `waiting` to it.
fn reliable_bytes(bytes: f64, (idle, waiting): (f64, f64), round_trips: Option<f64>) -> Option<u64> {
    let is_reliable =
        idle <= (bytes / 2.0).max(4.0 * BYTES_MIN) && waiting <= (bytes / 10.0).max(BYTES_MIN / 2.0);
    match bytes < BYTES_MIN {
        true if round_trips == Some(0.0) => Some(0),
        true => None,
        false => is_reliable.then(|| (bytes / 10.0).round() as u64 * 10),
    }
}

/// The round trips that the fastest reads show, because the scheduler only ever adds to a latency. Its waits can also
/// resemble a delay, so they must be short, and two reads must agree.
fn estimate(plain: &mut [Duration], delayed: &mut [Duration], delay: Duration) -> Option<f64> {
    plain.sort_unstable();
    delayed.sort_unstable();
    let (quartile, median) = (plain[plain.len() / 4], plain[plain.len() / 2]);
    let [first, second] = [0, 1].map(|at| round_trips(quartile, delayed[at], delay));
    first.filter(|_| first == second && median <= quartile + delay.mul_f64(HOPS_ERROR_MAX))
}

/// The round trips of a read with these latencies, unless something other than the delay has changed them too.
fn round_trips(plain: Duration, delayed: Duration, delay: Duration) -> Option<f64> {
    let hops = (delayed.as_secs_f64() - plain.as_secs_f64()) / delay.as_secs_f64();
    ((hops - hops.round().abs()).abs() <= HOPS_ERROR_MAX).then(|| hops.round().abs() / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_number_of_delays_gives_round_trips() {
        let trips = |ms| round_trips(Duration::from_millis(30), Duration::from_millis(ms), DELAYS[0]);
        assert_eq!(
            [28, 72, 91, 108].map(trips),
            [Some(0.0), Some(1.0), Some(1.5), Some(2.0)]
        );
        assert_eq!([10, 60].map(trips), [None, None]);
    }

    #[test]
    fn waits_for_the_scheduler_are_not_counted_as_delays() {
        let trips = |plain: [u64; 4], delayed: [u64; 3]| {
            estimate(
                &mut plain.map(Duration::from_millis),
                &mut delayed.map(Duration::from_millis),
                DELAYS[0],
            )
        };
        assert_eq!(trips([1, 1, 2, 30], [101, 82, 81]), Some(2.0));
        assert_eq!(trips([1, 1, 2, 30], [101, 102, 81]), None);
        assert_eq!(trips([1, 1, 20, 30], [101, 102, 103]), None);
    }

    #[test]
    fn bytes_are_withheld_if_the_idle_traffic_could_distort_them() {
        assert_eq!(reliable_bytes(954.0, (250.0, 20.0), Some(1.0)), Some(950));
        assert_eq!(reliable_bytes(790.0, (360.0, 160.0), Some(1.0)), None);
        assert_eq!(reliable_bytes(570.0, (500.0, 0.0), Some(1.0)), None);
        assert_eq!(
            [0.0, 1.0].map(|trips| reliable_bytes(40.0, (500.0, 0.0), Some(trips))),
            [Some(0), None]
        );
    }

    #[test]
    fn a_burst_in_one_series_is_not_attributed_to_the_reads() {
        let bytes = |series: &[f64]| agreed(series.iter().copied(), BYTES_MIN);
        assert_eq!(bytes(&[400.0]), None);
        assert_eq!(bytes(&[400.0, 0.0]), Some(0.0));
        assert_eq!(bytes(&[940.0, 1400.0, 960.0]), Some(950.0));
        assert_eq!(bytes(&[200.0, 400.0, 600.0]), None);
    }
}
