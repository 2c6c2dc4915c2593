//! The field of a search: all that may be varied for this system on this host.

use splitbrain_nemesis::facility::Facility;
use splitbrain_nemesis::process::find_faketime;
use splitbrain_nemesis::sandbox::{self, Probe};
use splitbrain_nemesis::schedule::{ANY_ACTION, FaultKind, FaultVariant, Feature};
use splitbrain_systems::{Asked, Clocks, MembershipChanges, System};

use super::trial::Trial;
use super::worth::Worth;
use crate::catalog;
use crate::claims;
use crate::failure::{Failure, Result};
use crate::workload::{Random, Workload};

/// How many kinds of fault a run has at most. Few at a time leave each other room, and which belong together nobody knows
/// (Groce et al., ISSTA 2012: swarm testing).
const KINDS_MAX: u64 = 4;
/// How often registers are asked for, in ten runs: they show most of what goes wrong between nodes.
const REGISTERS_OF_TEN: u64 = 7;
/// How many requests a second a bundled system gets: enough that clients meet at every moment, few enough for several clusters side by
/// side.
const RATE: f64 = 1_000.0;
/// The same for systems of others.
const RATE_FOREIGN: f64 = 400.0;
/// About as many writes as a cluster takes on a small machine, to so many keys that few are overwritten. That is more than a
/// system's usual limit on purpose: it is to fall behind.
const FLOOD_RATE: f64 = 2_000.0;
const FLOOD: [(&str, &str); 4] = [
    ("concurrency", "20n"),
    ("readers", "0"),
    ("keys", "2000"),
    ("key-distribution", "uniform"),
];

/// A lost write is seldom overwritten before it is read.
const MANY_KEYS: [(&str, &str); 3] = [
    ("keys", "2000"),
    ("key-distribution", "uniform"),
    ("mix", "read=10,write=90"),
];

/// What may be varied.
pub(super) struct Field {
    pub(super) system: &'static dyn System,
    /// The kinds of fault, and how often each is drawn at first.
    pub(super) kinds: Vec<(FaultKind, u32)>,
    pub(super) workloads: Vec<&'static Workload>,
    /// How many nodes have a vote, one choice as likely as another, the smallest first.
    pub(super) sizes: Vec<u16>,
    /// Whether triggers can wait for messages, and for file operations.
    pub(super) sees_messages: bool,
    pub(super) sees_files: bool,
}

/// What the user has narrowed down.
pub(super) struct Wanted<'a> {
    pub(super) faults: &'a [String],
    pub(super) workloads: &'a [String],
    pub(super) nodes: Option<u16>,
    pub(super) has_upgrade: bool,
}

impl Field {
    /// Must be called before the program has started a thread: it tries what the host allows.
    ///
    /// # Errors
    /// [`Failure::Usage`] if something unknown is asked for, [`Failure::Host`] if nothing can be run here.
    pub(super) fn new(system: &'static dyn System, wanted: &Wanted<'_>) -> Result<Self> {
        let asked_for = catalog::faults(wanted.faults)?;
        let probe = sandbox::probe().map_err(|error| Failure::host(format!("no sandbox: {error}")))?;
        let possible = FaultKind::all().into_iter().filter(|kind| {
            is_possible(*kind, system, &probe) && (*kind != FaultKind::Upgrade || wanted.has_upgrade)
        });
        let kinds: Vec<(FaultKind, u32)> = match wanted.faults.is_empty() {
            true => possible
                .map(|kind| (kind, usual_weight(kind)))
                .filter(|(_, weight)| *weight > 0)
                .collect(),
            false => {
                let possible: Vec<FaultKind> = possible.collect();
                if let Some(kind) = asked_for.kinds.iter().find(|kind| !possible.contains(kind)) {
                    return Err(Failure::Usage(format!(
                        "the fault {kind} is impossible with {} on this machine; `splitbrain run --system \
                         {0} --nemesis {kind}` shows why",
                        system.name()
                    )));
                }
                asked_for.kinds.iter().map(|kind| (*kind, 1)).collect()
            }
        };
        let mut workloads = Vec::new();
        for name in wanted.workloads {
            workloads.push(catalog::workload_of(system, Some(name))?);
        }
        if workloads.is_empty() {
            workloads = catalog::served(system);
            workloads.retain(|workload| !workload.is_unsafe && claims::can_judge(system, workload));
        }
        Ok(Self {
            system,
            kinds,
            workloads,
            sees_messages: is_possible(FaultKind::Hold, system, &probe),
            sees_files: is_possible(FaultKind::Power, system, &probe),
            sizes: wanted
                .nodes
                .map_or_else(|| usual_sizes(system), |nodes| vec![nodes]),
        })
    }

    /// Whether such faults may strike.
    pub(super) fn has_kind(&self, kind: FaultKind) -> bool {
        self.kinds.iter().any(|(known, _)| *known == kind)
    }

    /// A system file may have lost an action since a corpus was saved.
    fn has_variant(&self, variant: FaultVariant) -> bool {
        let FaultVariant::Action(name) = variant else {
            return true;
        };
        name == ANY_ACTION
            || self
                .system
                .properties()
                .actions
                .iter()
                .any(|action| action.name == name)
    }

    /// Whether a run of an earlier search is one that this search may make.
    pub(super) fn has(&self, trial: &Trial) -> bool {
        let mut asked = trial.load.iter().filter(|(flag, _)| flag == "workload");
        let is_served = |name: &String| self.workloads.iter().any(|workload| workload.name == name);
        self.sizes.contains(&trial.nodes)
            && trial.schedule.kinds().into_iter().all(|kind| self.has_kind(kind))
            && (self.sees_messages || !trial.schedule.needs(Facility::Queues))
            && (self.sees_files || !trial.schedule.needs(Facility::Disks))
            && trial
                .schedule
                .events
                .iter()
                .all(|fault| self.has_variant(fault.variant))
            && asked.all(|(_, workload)| is_served(workload))
    }

    /// Some kinds of fault that a run is to have, by what they were worth so far.
    pub(super) fn swarm(&self, worth: &Worth, random: &mut Random) -> Vec<FaultKind> {
        let mut left: Vec<(FaultKind, u64)> = self
            .kinds
            .iter()
            .map(|(kind, usual)| {
                (
                    *kind,
                    u64::from(*usual) * u64::from(worth.weight(Feature::Kind(*kind))),
                )
            })
            .collect();
        let mut swarm = Vec::new();
        for _ in 0..=random.below(KINDS_MAX) {
            let all: u64 = left.iter().map(|(_, weight)| weight).sum();
            if all == 0 {
                break;
            }
            let mut point = random.below(all);
            let place = left
                .iter()
                .position(|(_, weight)| match point.checked_sub(*weight) {
                    Some(rest) => {
                        point = rest;
                        false
                    }
                    None => true,
                });
            swarm.extend(place.map(|place| left.remove(place).0));
        }
        swarm
    }

    /// A workload: mostly registers, else any other.
    pub(super) fn workload(&self, random: &mut Random) -> &'static Workload {
        let (registers, others): (Vec<_>, Vec<_>) = self
            .workloads
            .iter()
            .copied()
            .partition(|workload| workload.ops.is_none());
        let of =
            |some: &[&'static Workload], random: &mut Random| some[random.below(some.len() as u64) as usize];
        match (registers.is_empty(), others.is_empty()) {
            (true, _) => of(&others, random),
            (false, true) => of(&registers, random),
            _ if random.below(10) < REGISTERS_OF_TEN => of(&registers, random),
            _ => of(&others, random),
        }
    }

    /// What clients ask for, and how: few keys, on which they meet and stale reads show; many, of which a lost write is not
    /// overwritten before somebody misses it; or as `run` does it.
    pub(super) fn load(
        &self,
        workload: &Workload,
        kinds: &[FaultKind],
        observers: u16,
        random: &mut Random,
    ) -> Vec<(String, String)> {
        let mut load = vec![("workload", workload.name.to_owned())];
        if workload.ops.is_none() {
            load.push(("rate", self.rate().to_string()));
            match random.below(3) {
                0 => load.extend([
                    ("keys", (5 + random.below(20)).to_string()),
                    ("key-distribution", "uniform".to_owned()),
                ]),
                1 => load.extend(MANY_KEYS.map(|(flag, value)| (flag, value.to_owned()))),
                _ => {}
            }
        }
        load.extend(
            self.read_mode(workload, kinds, observers, random)
                .map(|mode| ("read-mode", mode.to_owned())),
        );
        load.into_iter()
            .map(|(flag, value)| (flag.to_owned(), value))
            .collect()
    }

    /// The rate of operations on registers.
    fn rate(&self) -> f64 {
        let rate = if self.system.is_bundled() {
            RATE
        } else {
            RATE_FOREIGN
        };
        rate.min(self.system.properties().rate_max)
    }

    /// Writes to many registers, all of which are read in the end; where these are not asked for, any other load.
    pub(super) fn durability_load(&self, random: &mut Random) -> Vec<(String, String)> {
        let Some(registers) = self.workloads.iter().find(|workload| workload.ops.is_none()) else {
            return self.load(self.workload(random), &[FaultKind::Power], 0, random);
        };
        let rate = self.rate().to_string();
        let load = [("workload", registers.name), ("rate", &rate)]
            .into_iter()
            .chain(MANY_KEYS);
        load.map(|(flag, value)| (flag.to_owned(), value.to_owned()))
            .collect()
    }

    /// A flood of writes to registers; where these are not asked for, any other load.
    pub(super) fn flood(&self, kind: FaultKind, random: &mut Random) -> Vec<(String, String)> {
        match self.workloads.iter().find(|workload| workload.ops.is_none()) {
            Some(registers) => {
                let mix = if self.system.properties().has_cas {
                    "read=10,write=55,cas=35"
                } else {
                    "read=10,write=90"
                };
                // A file's rate is what its servers can sustain on a small machine.
                let stated = self.system.properties().file.and_then(|file| file.default_rate());
                let rate = stated
                    .map_or(FLOOD_RATE, |rate| FLOOD_RATE.min(4.0 * rate))
                    .to_string();
                let load = [("workload", registers.name), ("mix", mix), ("rate", &rate)]
                    .into_iter()
                    .chain(FLOOD);
                load.map(|(flag, value)| (flag.to_owned(), value.to_owned()))
                    .collect()
            }
            None => self.load(self.workload(random), &[kind], 0, random),
        }
    }

    /// One read mode alone, whose reads are then dense; `None` for all together, which half of the runs have.
    fn read_mode(
        &self,
        workload: &Workload,
        kinds: &[FaultKind],
        observers: u16,
        random: &mut Random,
    ) -> Option<&'static str> {
        let has_levels = self.system.properties().driver.has_isolation_levels();
        let bends_clocks = kinds.iter().any(|kind| kind.strikes_clocks());
        let lies = kinds.contains(&FaultKind::Traitor);
        let modes = self.system.read_modes().iter().filter(|mode| {
            !self.system.properties().unsafe_modes.contains(&mode.name)
                && (observers > 0 || mode.asked == Asked::Voters)
                && !(bends_clocks && mode.trusts_clocks)
                && !(lies
                    && self
                        .system
                        .properties()
                        .modes_that_trust_nodes
                        .contains(&mode.name))
                && claims::judged(self.system, workload, &[mode], true, None).is_ok()
        });
        let modes: Vec<&str> = modes.map(|mode| mode.name).collect();
        let alone = has_levels || random.below(2) == 0;
        (alone && !modes.is_empty()).then(|| modes[random.below(modes.len() as u64) as usize])
    }

    /// How many nodes have a vote, and how many have none.
    pub(super) fn cluster(&self, kinds: &[FaultKind], random: &mut Random) -> (u16, u16) {
        let voters = self.sizes[random.below(self.sizes.len() as u64) as usize];
        let come_and_go = kinds.contains(&FaultKind::Membership)
            && matches!(self.system.coming_and_going(), MembershipChanges::Observers);
        let observers = self.system.has_observers() && (come_and_go || random.below(3) == 0);
        (voters, u16::from(observers))
    }
}

/// Small clusters: most of what goes wrong needs three nodes. Every fourth has more.
fn usual_sizes(system: &dyn System) -> Vec<u16> {
    match system.properties().default_size.voters {
        5 if !system.properties().file.is_some_and(|file| file.fixed_size) => vec![3, 3, 3, 5],
        voters => vec![voters],
    }
}

fn is_possible(kind: FaultKind, system: &dyn System, probe: &Probe) -> bool {
    let bends_clocks = kind.strikes_clocks();
    let lacks_program =
        bends_clocks && system.properties().clocks == Clocks::Preload && find_faketime().is_none();
    let mut needed = kind.needs().iter();
    suits(kind, system) && !lacks_program && needed.all(|facility| probe.lacks(*facility).is_none())
}

/// Whether the system can have such a fault, on a machine that allows all.
pub(super) fn suits(kind: FaultKind, system: &dyn System) -> bool {
    let of_system = match kind {
        _ if kind.strikes_clocks() => !matches!(system.properties().clocks, Clocks::Fixed(_)),
        FaultKind::Membership => match system.coming_and_going() {
            MembershipChanges::Voters => true,
            MembershipChanges::Observers => system.has_observers(),
            MembershipChanges::Nobody(_) => false,
        },
        FaultKind::Action => !system.properties().actions.is_empty(),
        FaultKind::Traitor => {
            (system.properties().byzantine_nodes_max)(system.properties().default_size.voters.into()) > 0
        }
        _ => true,
    };
    of_system && (system.properties().needs_real_disks.is_none() || !kind.needs().contains(&Facility::Disks))
}

/// How often a kind is drawn at first. 0 for what no system need bear, such as a damaged log, or what only makes it stop.
fn usual_weight(kind: FaultKind) -> u32 {
    match kind {
        FaultKind::Partition => 8,
        FaultKind::Kill | FaultKind::Hold | FaultKind::Upgrade => 6,
        FaultKind::Pause => 5,
        FaultKind::Power
        | FaultKind::Cut
        | FaultKind::Membership
        | FaultKind::Action
        | FaultKind::Custom(_) => 3,
        FaultKind::Delay | FaultKind::Loss | FaultKind::Traitor => 2,
        FaultKind::Reorder
        | FaultKind::Duplicate
        | FaultKind::Slow
        | FaultKind::Terminate
        | FaultKind::CrashLoop
        | FaultKind::SlowCpu
        | FaultKind::SlowDisk
        | FaultKind::TornWrite
        | FaultKind::Drift
        | FaultKind::Clock => 1,
        FaultKind::Corrupt
        | FaultKind::Memory
        | FaultKind::DiskFull
        | FaultKind::DiskError
        | FaultKind::CorruptFile => 0,
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_collections::SortedSet;

    use super::*;

    #[test]
    fn every_level_is_tried_but_the_one_that_is_known_to_break() {
        let (system, _) = catalog::subject("galera").unwrap();
        let field = Field {
            sees_messages: false,
            sees_files: false,
            system,
            kinds: Vec::new(),
            workloads: catalog::served(system),
            sizes: vec![3],
        };
        let mut random = Random::new(1, "modes");
        let tried: SortedSet<_> = (0..200)
            .filter_map(|_| field.read_mode(field.workloads[0], &[], 0, &mut random))
            .collect();
        let modes = system.read_modes().iter().map(|mode| mode.name);
        let left_out: Vec<_> = modes.filter(|mode| !tried.contains(mode)).collect();
        assert_eq!(left_out, ["prepared-synced"]);
    }
}
