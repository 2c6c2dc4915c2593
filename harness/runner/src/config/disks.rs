//! Disk faults, which need a FUSE file system for each node.

use splitbrain_nemesis::host_feature::HostFeature;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec};

use super::plan::Plan;
use crate::failure::Result;
use crate::failure::contradiction;
use splitbrain_systems::TestedSystem;

impl Plan {
    /// The host features that its faults of this type need.
    pub(crate) fn needs_of(&self, kind: FaultKind) -> &'static [HostFeature] {
        let scheduled = self.faults.schedule.events.iter().map(|fault| fault.variant);
        let variants = self.faults.variants.iter().copied().chain(scheduled);
        let needs = variants.filter(|it| it.kind() == kind).map(FaultSpec::needs);
        needs.max_by_key(|needs| needs.len()).unwrap_or(kind.needs())
    }
}

/// Rejects disk faults if the system cannot store its data on such a file system.
///
/// # Errors
/// [`Failure::Usage`](crate::failure::Failure::Usage), with the reason.
pub(super) fn disks_can_fail(system: &TestedSystem, plan: &Plan) -> Result<()> {
    let needs_disks = |kind: &&FaultKind| plan.needs_of(**kind).contains(&HostFeature::Disks);
    match (
        system.properties().needs_real_disks,
        plan.faults.kinds.iter().find(needs_disks),
    ) {
        (Some(reason), Some(kind)) => Err(contradiction(format!(
            "the fault {kind} is impossible with {}: {reason}; omit the fault",
            system.name()
        ))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use crate::config::configure;
    use crate::config::options::Options;
    use crate::config::registry::Registry;

    #[test]
    fn disk_faults_are_rejected_for_a_system_that_needs_real_disks() {
        let resolved = |line: &str| {
            let options = Options::from_command(&format!("splitbrain run --system {line}")).unwrap();
            configure(options, &Registry::default()).map_err(|failure| failure.to_string())
        };
        let error = resolved("galera --nemesis kill,power").unwrap_err();
        assert!(
            error.contains("the fault power is impossible with galera"),
            "{error}"
        );
        assert!(resolved("galera --nemesis kill").is_ok());
        assert!(resolved("galera --nemesis corrupt-file:minority-bit-flip").is_ok());
        assert!(resolved("postgresql --nemesis power").is_ok());
    }
}
