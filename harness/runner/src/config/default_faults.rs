//! The faults that a correct system must tolerate: those of `--nemesis all`, and of a hunt that names none.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use splitbrain_nemesis::host_feature::HostFeature;
use splitbrain_nemesis::process::find_faketime;
use splitbrain_nemesis::sandbox::{self, Probe};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_systems::{Clocks, MembershipChanges};

use super::options::Options;
use super::plan::Plan;
use super::{external, uses_virtual_clocks, voids_trust_in_clocks};
use crate::failure::{Failure, Result};
use splitbrain_systems::TestedSystem;

/// The value of `--nemesis` that selects them.
pub const ALL_FAULTS: &str = "all";

/// Whether the system can have such a fault, on a host that supports all.
#[must_use]
pub fn suits(kind: FaultKind, system: &TestedSystem) -> bool {
    let of_system = match kind {
        FaultKind::Membership => match system.properties().membership {
            MembershipChanges::Voters => true,
            MembershipChanges::Observers => system.properties().has_observers,
            MembershipChanges::Nobody(_) => false,
        },
        FaultKind::Action => !system.properties().actions.is_empty(),
        FaultKind::Traitor => {
            (system.properties().byzantine_nodes_max)(system.properties().default_size.voters.into()) > 0
        }
        _ => true,
    };
    of_system
        && (system.properties().needs_real_disks.is_none() || !kind.needs().contains(&HostFeature::Disks))
}

/// Whether the type is injected without being named. The others may legitimately stop a node, or have no visible effect.
#[must_use]
pub fn is_default(kind: FaultKind, system: &TestedSystem) -> bool {
    use FaultKind::{Corrupt, CorruptFile, DiskError, DiskFull, Drift, Memory};
    match kind {
        Drift if system.properties().clock_drift_option.is_some() => true,
        // Its claims may assume correct clocks.
        _ if kind.strikes_clocks() => !matches!(system.properties().clocks, Clocks::Fixed(_)),
        _ => !matches!(kind, Corrupt | Memory | DiskFull | DiskError | CorruptFile),
    }
}

/// Why the probed host cannot inject such a fault, if it cannot.
#[must_use]
pub fn host_lacks(kind: FaultKind, system: &TestedSystem, probe: &Probe) -> Option<String> {
    let of_clocks = match system.properties().clocks {
        _ if !kind.strikes_clocks() => None,
        _ if uses_virtual_clocks(system) => splitbrain_clock::probe().err().map(|error| error.to_string()),
        Clocks::Preload if find_faketime().is_none() => Some("libfaketime is not installed".to_owned()),
        _ => None,
    };
    let mut lacks = kind
        .needs()
        .iter()
        .filter_map(|facility| probe.unavailable(*facility));
    of_clocks.or_else(|| lacks.next().map(ToString::to_string))
}

/// The values of `--nemesis` with `all` replaced by its types, and a sentence for those that this host lacks.
///
/// # Errors
/// [`Failure::Host`] if the host cannot be probed.
pub(super) fn expand(options: &Options, plan: &Plan) -> Result<(Vec<String>, Vec<String>)> {
    let (all, mut names): (Vec<_>, Vec<_>) = options
        .nemesis
        .iter()
        .cloned()
        .partition(|it| it.trim() == ALL_FAULTS);
    if all.is_empty() {
        return Ok((names, Vec::new()));
    }
    let system = plan.system()?;
    let probe = (!plan.is_external()).then(probe).transpose()?;
    let mut lacking = BTreeMap::<String, Vec<&str>>::new();
    for kind in plan
        .registry()
        .fault_kinds()
        .into_iter()
        .filter(|kind| applies(*kind, system, plan, &options.option))
    {
        match probe.and_then(|probe| host_lacks(kind, system, probe)) {
            Some(reason) => lacking.entry(reason).or_default().push(kind.name()),
            None => names.push(kind.name().to_owned()),
        }
    }
    if names.is_empty() {
        return Err(Failure::Usage(format!(
            "--nemesis all selects no fault for {}; add a [[fault]] to its file",
            system.name()
        )));
    }
    let sentence = |(reason, kinds): (String, Vec<&str>)| {
        format!("--nemesis all omits {} on this host: {reason}", kinds.join(", "))
    };
    Ok((names, lacking.into_iter().map(sentence).collect()))
}

/// The host is probed once, because that is impossible after the program has started a thread.
fn probe() -> Result<&'static Probe> {
    static PROBE: OnceLock<Probe> = OnceLock::new();
    if let Some(probe) = PROBE.get() {
        return Ok(probe);
    }
    let probe = sandbox::probe().map_err(|error| Failure::Host {
        problem: format!("cannot find the faults that this host supports: {error}"),
        fix: Some("name the faults instead of `all`".to_owned()),
    })?;
    Ok(PROBE.get_or_init(|| probe))
}

/// Whether `all` includes the type for this cluster, on a host that supports all.
fn applies(kind: FaultKind, system: &TestedSystem, plan: &Plan, options: &[String]) -> bool {
    let voters = plan.layout().voters;
    let is_possible = match kind {
        FaultKind::Upgrade => plan.upgrade_to.is_some(),
        FaultKind::Traitor => (system.properties().byzantine_nodes_max)(voters) > 0,
        FaultKind::Membership => match system.properties().membership {
            MembershipChanges::Observers => plan.cluster.observers > 0,
            _ => plan.cluster.observers == 0 || !system.spec().supervises_members(),
        },
        // The run would have to skip the read modes that rely on clocks.
        _ if system.read_modes().iter().any(|mode| mode.trusts_clocks) => {
            !voids_trust_in_clocks(system, &[kind], options)
        }
        _ => true,
    };
    is_possible
        && suits(kind, system)
        && is_default(kind, system)
        && !kind.variants(super::faults::targets(system, plan)).is_empty()
        && external::check_faults(system, &[kind]).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::config::registry::Registry;

    /// The types of `all`, after checking that a run accepts them together.
    fn all(options: &str) -> Vec<&'static str> {
        let plan = |more: &str| {
            configure(
                Options::from_command(&format!("splitbrain run {options} {more}")).unwrap(),
                &Registry::default(),
            )
            .unwrap()
        };
        let plain = plan("");
        let mut kinds = FaultKind::ALL.to_vec();
        kinds.retain(|kind| applies(*kind, plain.system().unwrap(), &plain, &[]));
        let names = Vec::from_iter(kinds.iter().map(|kind| kind.name()));
        assert_eq!(
            plan(&format!("--nemesis {}", names.join(",")))
                .faults
                .schedule
                .kinds(),
            kinds
        );
        names
    }

    #[test]
    fn all_has_only_the_faults_that_the_cluster_can_have_and_must_tolerate() {
        let has = |options, kinds: [&str; 3]| kinds.map(|kind| all(options).contains(&kind));
        assert_eq!(has("--system etcd", ["power", "membership", "action"]), [true; 3]);
        assert_eq!(
            has("--system etcd", ["disk-error", "clock", "upgrade"]),
            [false; 3]
        );
        assert_eq!(
            has("--nodes 1", ["kill", "partition", "loss"]),
            [true, false, false]
        );
        assert_eq!(
            has("--system galera", ["kill", "power", "slow-disk"]),
            [true, false, false]
        );
        assert_eq!(
            has("--system raft", ["kill", "drift", "clock"]),
            [true, true, false]
        );
        assert!(!all("--system zab").contains(&"membership"));
        assert!(all("--system zab --observers 1").contains(&"membership"));
    }
}
