//! What the clients request in the runs of a hunt.

use splitbrain_checker::consistency::Consistency;
use splitbrain_nemesis::schedule::{EventKind, FaultKind, Trigger};
use splitbrain_systems::{Asked, OfferedMode};

use super::field::Field;
use super::pacing::Times;
use crate::claims;
use crate::config::{usual_op_timeout, usual_rate};
use crate::units::Span;
use crate::workload::{Random, Workload};

/// Requests per second. A run of episodes mostly waits for elections, so a low rate leaves CPU time for more clusters.
const LIGHT_RATE: f64 = 90.0;
const RATE: f64 = 400.0;
/// About as many writes as a cluster takes on a small machine. It exceeds a system's usual limit, so that nodes fall behind.
const FLOOD_RATE: f64 = 2_000.0;
/// With this many keys, a lost write is seldom overwritten before the final reads.
const MANY_KEYS: u64 = 2_000;

/// A node that has missed this many writes usually needs a snapshot: logs keep a few thousand entries for slow followers.
pub(super) const MISSED_WRITES: u64 = 6_000;
/// A system that takes longer for those writes gets a shorter outage.
const OUTAGE_MS_MAX: u64 = 20_000;

/// A shortened timeout still allows this multiple of the median latency, and this much time for the host's scheduler.
const LATENCIES_PER_TIMEOUT: u64 = 10;
const TIMEOUT_MIN_MS: u64 = 80;

/// The greatest latency between nodes, and its greatest part of the failover time and of the op timeout.
const LATENCY_MAX_MS: u64 = 20;
const LATENCIES_PER_WAIT: u64 = 20;

/// A workload, and its read mode or isolation level unless it has all together.
pub(super) type WorkloadInMode<'a> = (&'a Workload, Option<&'a str>);

/// A type of load on registers. For other workloads, it only limits the rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    /// That of `run`. A closed loop gets a rate, which leaves CPU time for other clusters.
    Default,
    /// Few keys or many.
    Varied,
    /// Few requests, on few enough keys that a lost write is noticed soon.
    Light,
    /// Dense reads of one mode on very few keys, which show a stale value within milliseconds.
    HotKeys,
    /// Denser reads by lease. A lease outlasts an election by a few milliseconds at most, in which a write and a read must complete.
    Leases,
    /// Reads by lease, and so few writes that a node which was briefly cut off can still win an election.
    IdleLeases,
    /// Reads by lease, and just enough writes for triggers to count.
    QuietLeases,
    /// Sessions that move from node to node quickly.
    Sessions,
    /// Writes to many keys.
    Durability,
    /// The same, faster than the system can sustain.
    Flood,
    /// The same, but only while a trigger needs many writes.
    FloodOnDemand,
    /// Transactions at the flood rate, on few keys that are replaced soon. A first write inserts a row, which databases lock differently.
    Conflicts,
    /// Short updates beside long read-only transactions, which span a stall and observe the order of the commits in it.
    LongReads,
    /// Many clients, and a few keys that get several requests while a thread is stalled. The other keys preserve a lost write.
    Races,
    /// Mostly writes, to so many keys that a crash finds many of them not yet overwritten.
    RacesToDisk,
}

impl Load {
    /// The flags of `run` and their values, for a run with these types of fault.
    pub(super) fn flags(
        self,
        field: &Field,
        workload: &Workload,
        kinds: &[FaultKind],
        observers: u16,
        random: &mut Random,
    ) -> Vec<(String, String)> {
        let mode = self.read_mode(field, workload, kinds, observers, random);
        self.flags_in_mode(field, (workload, mode), kinds, observers, random)
    }

    /// The same with a given read mode; `None` for all together.
    pub(super) fn flags_in_mode(
        self,
        field: &Field,
        (workload, mode): WorkloadInMode<'_>,
        kinds: &[FaultKind],
        observers: u16,
        random: &mut Random,
    ) -> Vec<(String, String)> {
        let (properties, mut flags) = (field.system.properties(), Vec::new());
        let mut set = |flag: &str, value: &dyn ToString| flags.push((flag.to_owned(), value.to_string()));
        set("workload", &workload.name);
        if self == Self::Default {
            if usual_rate(&field.system, workload, None).is_none() && !field.is_driverless() {
                set("rate", &RATE.min(properties.rate_max));
            }
            return flags;
        }
        if let Some(mode) = mode {
            // Quorum reads may renew a lease until the very moment at which the leader is cut off. Not every read mode does.
            let mut others = usable_modes(field, workload, kinds, observers);
            others.retain(|it| {
                self == Self::Leases
                    && it.claim == Consistency::Linearizable.name()
                    && !it.trusts_clocks
                    && it.name != mode
            });
            let renews = (!others.is_empty()).then(|| random.choose(&others));
            set(
                "read-mode",
                &renews.map_or(mode.to_owned(), |other| format!("{mode},{}", other.name)),
            );
        }
        if self == Self::Sessions {
            set("move-every", &"100ms");
        }
        if self == Self::FloodOnDemand {
            let usual = usual_rate(&field.system, workload, None).filter(|_| workload.ops.is_some());
            let flood = flood_rate(field).min(usual.unwrap_or(f64::MAX));
            set("flood-rate", &flood.ceil());
            set(
                "rate",
                &random
                    .choose(&[LIGHT_RATE, RATE])
                    .min(flood)
                    .min(properties.rate_max),
            );
        }
        if self == Self::Conflicts {
            set("rate", &flood_rate(field));
            set("keys", &random.choose(&[3, 6]));
            set("ops-per-key", &random.choose(&[4, 4, 32]));
            set("readers", &0);
            set("concurrency", &20);
            return flags;
        }
        if self == Self::LongReads {
            set("rate", &flood_rate(field));
            set("keys", &random.choose(&[8, 12]));
            set("ops-per-key", &32);
            set("readers", &50);
            set("reader-steps", &24);
            set("concurrency", &12);
            return flags;
        }
        if workload.ops.is_some() {
            let most = match self {
                Self::Light => LIGHT_RATE,
                Self::FloodOnDemand => return flags,
                Self::Durability | Self::Flood => FLOOD_RATE,
                _ => RATE,
            };
            if usual_rate(&field.system, workload, None) > Some(most) {
                set("rate", &most);
            }
            return flags;
        }
        let keys = match self {
            // A stale read needs a key that is used repeatedly.
            Self::Varied if !field.untested.read_modes.is_empty() => random.choose(&[5, 20]),
            // The final reads of many keys would cost more than a short load.
            Self::Default | Self::Varied => random.choose(&[5, 20, 200]),
            Self::Light => random.choose(&[8, 30, 100]),
            Self::HotKeys | Self::Sessions => random.choose(&[1, 1, 1, 3]),
            Self::Races => random.choose(&[6, 200, 200]),
            Self::RacesToDisk => random.choose(&[100, 500]),
            Self::Leases | Self::IdleLeases | Self::QuietLeases => 1,
            Self::Durability | Self::Flood | Self::FloodOnDemand | Self::Conflicts | Self::LongReads => {
                MANY_KEYS
            }
        };
        set("keys", &keys);
        set(
            "key-distribution",
            &if self == Self::Races { "zipf" } else { "uniform" },
        );
        let rate = match self {
            Self::Flood => flood_rate(field),
            Self::Races | Self::RacesToDisk => flood_rate(field).min(3.0 * RATE),
            Self::Light => LIGHT_RATE.min(properties.rate_max),
            Self::Leases | Self::Durability => (3.0 * RATE).min(properties.rate_max),
            _ => RATE.min(properties.rate_max),
        };
        if self != Self::FloodOnDemand {
            set("rate", &rate);
        }
        let (read, readers, clients) = match self {
            Self::Default | Self::Varied | Self::Conflicts | Self::LongReads => return flags,
            Self::Light | Self::Sessions => (50, 0, "8n"),
            // They may all wait for one key, and more would make its history too hard to check.
            Self::Races => (40, 20, "24"),
            Self::RacesToDisk => (40, 0, "20n"),
            Self::IdleLeases => (97, 50, "20n"),
            Self::QuietLeases => (80, 50, "20n"),
            // So few that, while most are blocked, the readers at the old leader send the remaining requests.
            Self::HotKeys | Self::Leases => (10, 50, "20n"),
            Self::Durability => (30, 0, "8n"),
            Self::Flood | Self::FloodOnDemand => (10, 0, "20n"),
        };
        let cas = if properties.has_cas && self != Self::IdleLeases {
            15
        } else {
            0
        };
        set(
            "mix",
            &format!("read={read},write={},cas={cas}", 100 - read - cas),
        );
        set("readers", &readers);
        set("concurrency", &clients);
        flags
    }

    /// The same for a run of episodes, whose clients must follow each failover.
    pub(super) fn episode_flags(
        self,
        (field, times): (&Field, Times),
        workload: &Workload,
        kinds: &[FaultKind],
        observers: u16,
        random: &mut Random,
    ) -> Vec<(String, String)> {
        let mut flags = self.flags(field, workload, kinds, observers, random);
        let timeout = self.op_timeout(field, times).filter(|_| workload.ops.is_none());
        flags.extend(timeout.map(|timeout| ("op-timeout".to_owned(), timeout.to_string())));
        flags
    }

    /// A latency between nodes for a run with this load. Without one, few messages are in flight at a fault, and a step that
    /// takes several round trips seldom overlaps with other requests.
    pub(super) fn latency(self, field: &Field, times: Times) -> Option<Span> {
        let timeout_ms = usual_op_timeout(&field.system).ok()?.as_millis();
        let ms = LATENCY_MAX_MS.min(times.failover_ms.min(timeout_ms) / LATENCIES_PER_WAIT);
        let ms = match self {
            // Its clients must keep up with its rate.
            Self::Flood | Self::FloodOnDemand => ms / 4,
            // Each cas would find a newer value, and a run needs some that succeed.
            Self::HotKeys => 0,
            _ => ms,
        };
        (ms > 0 && field.sees_messages).then(|| Span::millis(ms))
    }

    /// A timeout below the usual one, if the system's measured times call for it. Requests to a node that is cut off block
    /// their clients, which must be free again before a failover completes.
    fn op_timeout(self, field: &Field, times: Times) -> Option<Span> {
        let of_failover_ms = match self {
            Self::Leases => times.failover_ms / 5,
            Self::Light | Self::HotKeys | Self::IdleLeases | Self::QuietLeases | Self::Sessions => {
                times.failover_ms * 3 / 8
            }
            Self::Default
            | Self::Varied
            | Self::Durability
            | Self::Flood
            | Self::FloodOnDemand
            | Self::Conflicts
            | Self::LongReads
            | Self::Races
            | Self::RacesToDisk => return None,
        };
        let latency_ms = match field.system.is_bundled() {
            true => 0,
            false => times
                .latency_ms
                .filter(|_| field.system.properties().has_leader)?,
        };
        let timeout = Span::millis(
            of_failover_ms
                .max(LATENCIES_PER_TIMEOUT * latency_ms)
                .max(TIMEOUT_MIN_MS),
        );
        (timeout < usual_op_timeout(&field.system).ok()?).then_some(timeout)
    }

    /// One read mode, whose reads are then dense; `None` for all together.
    fn read_mode<'a>(
        self,
        field: &'a Field,
        workload: &Workload,
        kinds: &[FaultKind],
        observers: u16,
        random: &mut Random,
    ) -> Option<&'a str> {
        let mut modes = usable_modes(field, workload, kinds, observers);
        let mut prefer = |is_preferred: fn(&&OfferedMode) -> bool| {
            if modes.iter().any(is_preferred) {
                modes.retain(is_preferred);
            }
        };
        if matches!(self, Self::Leases | Self::IdleLeases | Self::QuietLeases) {
            prefer(|mode| mode.trusts_clocks);
        } else if self == Self::Sessions {
            prefer(|mode| mode.claim == Consistency::OrderedSequential.name());
        } else if self == Self::HotKeys && random.below(5) > 0 {
            prefer(|mode| mode.claim == Consistency::Linearizable.name());
        }
        let is_untested = |mode: &&OfferedMode| field.untested.read_modes.contains(&mode.name);
        let has_untested = self == Self::Varied && modes.iter().any(is_untested);
        modes.retain(|mode| !has_untested || is_untested(mode));

        let is_alone = field.system.properties().driver.has_isolation_levels()
            || matches!(
                self,
                Self::HotKeys | Self::Leases | Self::IdleLeases | Self::QuietLeases | Self::Sessions
            )
            || self == Self::Varied && !has_untested && random.below(2) == 0;
        (is_alone && !modes.is_empty()).then(|| random.choose(&modes).name.as_str())
    }
}

/// A file's rate is what its servers can sustain on a small machine.
fn flood_rate(field: &Field) -> f64 {
    let stated = field.system.spec().default_rate();
    stated.map_or(FLOOD_RATE, |rate| FLOOD_RATE.min(4.0 * rate))
}

/// Fires when the healthy nodes have acknowledged so many writes of a flood. `None` if the clients are not visible.
pub(super) fn until_writes(field: &Field, writes: u64, times: Times) -> Option<Trigger> {
    let rate = flood_rate(field).min(field.throttle.limit.unwrap_or(f64::MAX));
    // The flood begins when the clients have sent the requests that they had already scheduled.
    let expected_ms = 1_000 + (writes as f64 * 1e3 / rate) as u64;
    (!field.is_driverless()).then(|| Trigger {
        count: Some(writes),
        within_ms: Some(times.failover_ms + (2 * expected_ms).min(OUTAGE_MS_MAX)),
        ..Trigger::new(EventKind::Ack, "healthy")
    })
}

/// The read modes that a hunt with these types of fault can test.
pub(super) fn read_modes(field: &Field, kinds: &[FaultKind]) -> Vec<String> {
    let workloads = field.workloads.iter().filter(|_| !field.is_driverless());
    let modes = workloads.flat_map(|workload| usable_modes(field, workload, kinds, 0));
    Vec::from_iter(std::collections::BTreeSet::from_iter(
        modes.map(|mode| mode.name.clone()),
    ))
}

/// The cycle of the runs in which clients contend for keys. It has each workload at each isolation level.
/// The first level is usually the strongest, and therefore has every second run.
pub(super) fn contended(field: &Field) -> Vec<WorkloadInMode<'_>> {
    let mut workloads = field.workloads.clone();
    workloads.retain(|it| !field.is_driverless() && it.ops.is_none_or(|ops| ops.model.has_transactions()));
    let (mut strongest, mut weaker) = (Vec::new(), Vec::new());
    for workload in workloads {
        let mut levels = usable_modes(field, workload, &[], 0);
        levels.retain(|_| field.system.properties().driver.has_isolation_levels());
        strongest.push((workload, levels.first().map(|level| level.name.as_str())));
        weaker.extend(
            levels
                .iter()
                .skip(1)
                .map(|level| (workload, Some(level.name.as_str()))),
        );
    }
    if weaker.is_empty() {
        return strongest;
    }
    let pairs = strongest.iter().cycle().zip(weaker.iter().cycle());
    let pairs = pairs.take(strongest.len().max(weaker.len()));
    pairs.flat_map(|(strong, weak)| [*strong, *weak]).collect()
}

/// The read modes whose claims must hold under these types of fault.
fn usable_modes<'a>(
    field: &'a Field,
    workload: &Workload,
    kinds: &[FaultKind],
    observers: u16,
) -> Vec<&'a OfferedMode> {
    let (system, properties) = (&field.system, field.system.properties());
    // A standby is read-only, so no client could write in its mode.
    let writes_at_observers = observers > 0 && !properties.driver.has_isolation_levels();
    let breaks_leases = field.breaks_leases(kinds);
    let mut modes: Vec<&OfferedMode> = system.read_modes().iter().collect();
    modes.retain(|mode| {
        !mode.is_unsafe
            && (writes_at_observers || mode.asked == Asked::Voters)
            && !(breaks_leases && mode.trusts_clocks)
            && !(kinds.contains(&FaultKind::Traitor)
                && properties.modes_that_trust_nodes.contains(&mode.name.as_str()))
            && claims::judged(system, workload, std::slice::from_ref(*mode), true, None).is_ok()
    });
    modes
}

#[cfg(test)]
mod tests {

    use std::collections::BTreeSet;

    use super::*;

    fn modes<'a>(field: &'a Field, load: Load, kinds: &[FaultKind]) -> BTreeSet<&'a str> {
        let mut random = Random::new(1, "modes");
        (0..200)
            .filter_map(|_| load.read_mode(field, field.workloads[0], kinds, 0, &mut random))
            .collect()
    }

    #[test]
    fn every_level_is_tried_but_the_one_that_is_known_to_break() {
        let field = Field::unrestricted("galera");
        let tried = modes(&field, Load::Varied, &[]);
        let modes = field.system.read_modes().iter().map(|mode| mode.name.as_str());
        let left_out: Vec<_> = modes.filter(|mode| !tried.contains(mode)).collect();
        assert_eq!(left_out, ["prepared-synced"]);
    }

    #[test]
    fn leases_are_tested_only_under_the_drift_that_they_tolerate() {
        let mut field = Field::unrestricted("raft");
        assert_eq!(
            modes(&field, Load::Leases, &[FaultKind::Drift]),
            BTreeSet::from(["lease"])
        );
        assert!(!modes(&field, Load::Leases, &[FaultKind::Clock]).contains("lease"));
        field.options.push("clock-drift-bound-ppm=100".to_owned());
        assert!(!modes(&field, Load::Leases, &[FaultKind::Drift]).contains("lease"));
    }
}
