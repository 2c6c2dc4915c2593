//! Selecting the read modes of a run.

use splitbrain_nemesis::schedule::{DRIFT_PPM, FaultKind};
use splitbrain_systems::{Asked, OfferedMode};

use crate::config::registry::Registry;
use crate::failure::{Result, contradiction};
use crate::output;
use splitbrain_systems::TestedSystem;

/// The read modes that a cluster with so many observers has.
pub(super) fn all_read_modes(system: &TestedSystem, observers: u16) -> impl Iterator<Item = OfferedMode> {
    let exists = move |mode: &&OfferedMode| observers > 0 || mode.asked == Asked::Voters;
    system.read_modes().iter().filter(exists).cloned()
}

/// The read modes with these names, or all if none is named.
pub(super) fn read_modes(
    system: &TestedSystem,
    wanted: &[String],
    observers: u16,
    registry: &Registry,
) -> Result<Vec<OfferedMode>> {
    if wanted.is_empty() {
        return Ok(all_read_modes(system, observers).collect());
    }
    let modes = registry.read_modes(system, wanted)?;
    match modes
        .iter()
        .find(|mode| observers == 0 && mode.asked == Asked::Observers)
    {
        Some(mode) => Err(contradiction(format!(
            "the read mode {} reads from observers, but there are none; add --observers",
            mode.name
        ))),
        None => Ok(modes),
    }
}

/// Whether these faults skew clocks more than a lease must tolerate, so that its claim does not apply.
pub fn voids_trust_in_clocks(system: &TestedSystem, nemesis: &[FaultKind], options: &[String]) -> bool {
    let bound = options.iter().rev().find_map(|option| {
        option
            .strip_prefix(system.properties().clock_drift_option?)?
            .strip_prefix('=')
    });
    let default = || {
        system
            .spec()
            .options
            .0
            .get(system.properties().clock_drift_option?)
            .map(String::as_str)
    };
    let bound = bound
        .or_else(default)
        .and_then(|ppm| ppm.parse::<u64>().ok())
        .unwrap_or(DRIFT_PPM);
    nemesis
        .iter()
        .any(|kind| kind.strikes_clocks() && (*kind != FaultKind::Drift || bound < DRIFT_PPM))
}

impl super::plan::Plan {
    /// Whether its faults break an assumption of a checked claim. Only an explicit `--consistency` allows that.
    pub(super) fn exceeds_assumptions(&self) -> bool {
        let Ok(system) = self.system() else { return false };
        let options = Vec::from_iter(
            self.settings
                .iter()
                .map(|(name, value)| format!("{name}={value}")),
        );
        let is_checked = |name: &str| self.read_modes.iter().any(|it| it.name == name);
        let trusts_clocks = system
            .read_modes()
            .iter()
            .any(|it| it.trusts_clocks && is_checked(&it.name));
        let trusts_nodes = system
            .properties()
            .modes_that_trust_nodes
            .iter()
            .any(|it| is_checked(it));
        trusts_clocks && voids_trust_in_clocks(system, &self.faults.kinds, &options)
            || trusts_nodes && self.faults.kinds.contains(&FaultKind::Traitor)
    }
}

/// The read modes whose claims do not depend on clocks.
pub(super) fn without_trust_in_clocks(
    modes: Vec<OfferedMode>,
    were_asked_for: bool,
) -> Result<Vec<OfferedMode>> {
    let (trusting, others): (Vec<_>, Vec<_>) = modes.into_iter().partition(|mode| mode.trusts_clocks);
    let Some(mode) = trusting.first() else {
        return Ok(others);
    };
    if were_asked_for {
        return Err(contradiction(format!(
            "the read mode {} is {}, but these faults exceed that bound; omit the read mode, or check it \
             anyway with --consistency MODEL",
            mode.name, mode.promise
        )));
    }
    for mode in &trusting {
        output::note(&format!(
            "note: skipping the read mode {}: it is {}, but these faults exceed that bound",
            mode.name, mode.promise
        ));
    }
    Ok(others)
}
