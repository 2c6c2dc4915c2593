//! Counts the cost of a read from outside the nodes, one read at a time in an otherwise idle cluster.
//!
//! For the round trips, the messages between the nodes are held, and delivered in a round whenever the cluster is quiescent. The
//! bytes and the syncs are those from one quiescent state to the next. Heartbeats only add to a count, so the lowest one is used.

use std::io;
use std::pin::pin;
use std::time::Duration;

use splitbrain_checker::history::{Action, Key, Outcome};
use splitbrain_reports::read_cost::{Missing, ReadCost, Role};
use tokio::time::{self, Instant};

use super::Client;
use super::quiescence::{self, LONG_WAIT, SHORT_WAIT};
use crate::cluster::nodes::Cluster;
use crate::cluster::view::View;
use crate::config::plan::Plan;
use crate::workload::Request;
use crate::workload::ops::Op;

/// The number of reads for each figure. There are more than the minimum while the lowest count has occurred only once.
const READS_MIN: usize = 12;
const READS_MAX: usize = 40;
/// How often a read may fail, for example because the client's session has expired.
const FAILURES_MAX: usize = 5;
/// How long the nodes get for the work that the load has left to their timers.
const REST: Duration = Duration::from_millis(500);
/// The messages of equal reads differ in size by less than this share, because they contain counters.
const SIZE_TOLERANCE: f64 = 0.05;

/// The bytes between the nodes, and the syncs of all disks.
type Counters = [u64; 2];

struct Probe<'a> {
    plan: &'a Plan,
    cluster: &'a Cluster,
    view: &'a View,
    key: Key,
    /// How long the nodes may take for the work of a read after its response.
    work_time_max: Duration,
}

/// What the reads of one client have counted.
#[derive(Default)]
struct Counts {
    rounds: Vec<u64>,
    of_reads: Vec<Counters>,
    /// For each of those, the same during a pause of equal length.
    of_pauses: Vec<Counters>,
    failures: usize,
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
        work_time_max: LONG_WAIT,
    };
    probe.set_latency(Duration::ZERO)?;
    time::sleep(REST).await;
    if !quiescence::wait(LONG_WAIT).await {
        probe.work_time_max = SHORT_WAIT;
    }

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
        let mut counts = Counts::default();
        // The first read may have to connect.
        while counts.failures < FAILURES_MAX && !self.read(client).await? {
            counts.failures += 1;
        }
        if self.role(client.session.server()) != Some(cost.role) {
            return Ok(None);
        }
        let placement = (self.view.leaders(), client.session.server());
        while counts.failures < FAILURES_MAX && needs_more(&counts.column(0), SIZE_TOLERANCE) {
            self.count_work(client, &mut counts).await?;
        }
        while counts.failures < FAILURES_MAX && needs_more(&counts.rounds, 0.0) {
            self.count_rounds(client, &mut counts).await?;
        }
        if placement != (self.view.leaders(), client.session.server()) {
            cost.missing.insert(Missing::Failover);
        } else if counts.failures >= FAILURES_MAX {
            cost.missing.insert(Missing::FailedReads);
        } else {
            self.complete(&mut cost, &counts);
        }
        Ok(Some(cost))
    }

    fn complete(&self, cost: &mut ReadCost, counts: &Counts) {
        let syncs = match (self.plan.counts_syncs(), self.cluster.syncs()) {
            (false, _) => Err(Missing::UnobservedDisks),
            (true, 0) => Err(Missing::NoSyncs),
            _ => counts.work(1, 0.0),
        };
        let (rounds, bytes) = (lowest(&counts.rounds, 0.0), counts.work(0, SIZE_TOLERANCE));
        let nodes = self.cluster.network().nodes().len() as f64;
        cost.missing
            .extend([rounds, bytes, syncs].into_iter().filter_map(Result::err));
        cost.round_trips = rounds.ok().map(|it| it as f64 / 2.0);
        cost.bytes = bytes.ok().map(|it| (it + 5) / 10 * 10);
        cost.syncs = syncs.ok().map(|it| (10.0 * it as f64 / nodes).round() / 10.0);
    }

    async fn count_work(&self, client: &mut Client, counts: &mut Counts) -> io::Result<()> {
        quiescence::wait(self.work_time_max).await;
        let (start, before) = (Instant::now(), self.counters());
        let has_succeeded = self.read(client).await?;
        quiescence::wait(self.work_time_max).await;
        let after = self.counters();
        time::sleep(start.elapsed()).await;
        let difference = |from: Counters, to: Counters| [0, 1].map(|at| to[at].saturating_sub(from[at]));
        counts.of_pauses.push(difference(after, self.counters()));
        counts
            .of_reads
            .extend(has_succeeded.then(|| difference(before, after)));
        counts.failures += usize::from(!has_succeeded);
        Ok(())
    }

    async fn count_rounds(&self, client: &mut Client, counts: &mut Counts) -> io::Result<()> {
        let (network, mut rounds) = (self.cluster.network(), 0);
        quiescence::wait(self.work_time_max).await;
        let _ = network.begin_round();
        let mut read = pin!(self.read(client));
        let has_succeeded = loop {
            tokio::select! {
                biased;
                outcome = &mut read => break outcome,
                _ = quiescence::wait(SHORT_WAIT) => rounds += u64::from(network.begin_round()),
            }
        };
        network.end_rounds();
        match has_succeeded? {
            true => counts.rounds.push(rounds),
            false => counts.failures += 1,
        }
        Ok(())
    }

    /// Whether a read succeeds.
    async fn read(&self, client: &mut Client) -> io::Result<bool> {
        let op = Op::register(Request {
            key: self.key,
            action: Action::Read,
        });
        Ok(client.invoke(&op, None).await?.response.outcome == Outcome::Ok)
    }

    fn counters(&self) -> Counters {
        [self.cluster.network().bytes_between_nodes(), self.cluster.syncs()]
    }
}

impl Counts {
    fn column(&self, counter: usize) -> Vec<u64> {
        self.of_reads.iter().map(|it| it[counter]).collect()
    }

    /// What a read adds to a counter. If no pause left that unchanged, every read may include the cluster's own work.
    fn work(&self, counter: usize, tolerance: f64) -> Result<u64, Missing> {
        let count = lowest(&self.column(counter), tolerance);
        let was_idle = self.of_pauses.iter().any(|it| it[counter] == 0);
        if was_idle || count == Ok(0) {
            count
        } else {
            Err(Missing::NeverIdle)
        }
    }
}

/// The lowest count that a second one confirms.
fn lowest(counts: &[u64], tolerance: f64) -> Result<u64, Missing> {
    let mut counts = counts.to_vec();
    counts.sort_unstable();
    let agree = |[low, next]: &&[u64; 2]| (next - low) as f64 <= *low as f64 * tolerance;
    counts
        .array_windows()
        .find(agree)
        .map(|[low, _]| *low)
        .ok_or(Missing::Varied)
}

fn needs_more(counts: &[u64], tolerance: f64) -> bool {
    let is_confirmed = lowest(counts, tolerance).ok() == counts.iter().copied().min();
    counts.len() < READS_MIN || counts.len() < READS_MAX && !is_confirmed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_and_single_outliers_do_not_change_a_count() {
        assert_eq!(lowest(&[5, 4, 6, 5, 4], 0.0), Ok(4));
        assert_eq!(lowest(&[5, 1, 5], 0.0), Ok(5));
        assert_eq!(lowest(&[1400, 960, 940], SIZE_TOLERANCE), Ok(940));
        assert_eq!(lowest(&[200, 400, 600], SIZE_TOLERANCE), Err(Missing::Varied));
    }

    #[test]
    fn the_reads_continue_until_the_lowest_count_is_confirmed() {
        let mut counts = vec![5; READS_MIN];
        assert!(!needs_more(&counts, 0.0));
        counts.push(4);
        assert!(needs_more(&counts, 0.0));
        counts.push(4);
        assert!(!needs_more(&counts, 0.0));
    }

    #[test]
    fn traffic_that_never_pauses_is_not_attributed_to_the_reads() {
        let counts = Counts {
            of_reads: vec![[900, 3]; 2],
            of_pauses: vec![[300, 0]; 2],
            ..Counts::default()
        };
        assert_eq!(
            [0, 1].map(|it| counts.work(it, 0.0)),
            [Err(Missing::NeverIdle), Ok(3)]
        );
    }
}
