//! Faults of disks, which need a file system of the run's own.

use splitbrain_nemesis::facility::Facility;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_systems::System;

use crate::failure::Result;
use crate::failure::contradiction;

/// Refuses faults of disks where the data of the system cannot lie on such a file system.
///
/// # Errors
/// [`Failure::Usage`](crate::failure::Failure::Usage), with the reason.
pub(super) fn disks_can_fail(system: &dyn System, nemesis: &[FaultKind]) -> Result<()> {
    let strikes = nemesis
        .iter()
        .find(|kind| kind.needs().contains(&Facility::Disks));
    match (system.properties().needs_real_disks, strikes) {
        (Some(reason), Some(kind)) => Err(contradiction(format!(
            "the fault {kind} is impossible with {}: {reason}; omit the fault",
            system.name()
        ))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use crate::config::options::RunOptions;
    use crate::config::resolve;

    #[test]
    fn faults_of_disks_are_refused_where_they_would_only_show_our_file_system() {
        let resolved = |line: &str| {
            let options = RunOptions::from_command(&format!("splitbrain run --system {line}")).unwrap();
            resolve(options).map_err(|failure| failure.to_string())
        };
        let error = resolved("galera --nemesis kill,power").unwrap_err();
        assert!(
            error.contains("the fault power is impossible with galera"),
            "{error}"
        );
        assert!(resolved("galera --nemesis kill").is_ok());
        assert!(resolved("postgresql --nemesis power").is_ok());
    }
}
