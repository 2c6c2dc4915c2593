//! What a hunt cannot try with a system, and the setting that would enable it.

use serde::Serialize;
use splitbrain_nemesis::schedule::{DRIFT_PPM, FaultKind};

use super::combinations::NODES_MIN;
use super::field::Field;
use super::pacing::Times;

/// Strategies that could not run, or ran without one of their parts.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Omitted {
    pub(super) strategies: &'static str,
    pub(super) enabled_by: String,
}

pub(super) fn omitted(field: &Field, times: Times) -> Vec<Omitted> {
    let (system, properties) = (field.system.clone(), field.system.properties());
    // The advice is about system files.
    let file = system.spec();
    if !file.has_file() {
        return Vec::new();
    }
    let has_any = |kinds: &[FaultKind]| kinds.iter().any(|kind| field.has_kind(*kind));
    let has_episodes = times.has_episodes(field, field.sizes[0]);
    let has_leader = has_episodes && properties.has_leader;
    let can_drift = field.has_kind(FaultKind::Drift) && !field.breaks_leases(&[FaultKind::Drift]);
    let changes = [FaultKind::Membership, FaultKind::Action, FaultKind::Upgrade];
    let drift =
        format!("`clock-drift-option`, with a bound of at least {DRIFT_PPM} ppm, and the fault drift");
    let all = [
        (
            !has_episodes,
            "every strategy with episodes",
            "several nodes that can fail over",
        ),
        (
            has_episodes && field.sizes[0] < NODES_MIN,
            "steps",
            "three nodes or more in every run",
        ),
        (
            has_leader && !field.has_leases(),
            "lease-race and forgotten-lease",
            "`lease = true` in a [[read-mode]]",
        ),
        (
            has_leader && field.has_leases() && !can_drift,
            "lease-race",
            &drift,
        ),
        (
            has_leader && file.can_have_sessions() && !system.has_sessions(),
            "deposed-leader with moving sessions",
            "`sessions = true`",
        ),
        (
            has_episodes && !has_any(&changes),
            "interrupted-change",
            "[membership], an [[action]] or --upgrade-to",
        ),
        (
            !field.has_kind(FaultKind::Power),
            "crash-points",
            match (properties.needs_real_disks, field.sees_files) {
                (Some(_), _) => "a server that supports disk faults, without `unsupported.disks`",
                (None, false) => "access to /dev/fuse",
                (None, true) => "the fault power",
            },
        ),
        (
            super::crashes::variants(field).is_empty(),
            "crashes",
            "the fault kill or power",
        ),
    ];
    let omitted = all.into_iter().filter(|(is_omitted, ..)| *is_omitted);
    omitted
        .map(|(_, strategies, enabled_by)| Omitted {
            strategies,
            enabled_by: enabled_by.to_owned(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_strategy_is_listed_with_the_setting_that_enables_it() {
        let times = Times::FAST;
        let of = |system: &str| -> Vec<String> {
            omitted(&Field::unrestricted(system), times)
                .into_iter()
                .map(|it| it.enabled_by)
                .collect()
        };
        assert_eq!(of("etcd"), ["`lease = true` in a [[read-mode]]"]);
        let plain = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/plain-raft.toml");
        assert_eq!(of(plain), ["`sessions = true`"]);
        let two_nodes = Field {
            sizes: vec![2, 3],
            ..Field::unrestricted("etcd")
        };
        assert_eq!(omitted(&two_nodes, times)[0].strategies, "steps");
        for (sees_files, expected) in [(true, "the fault power"), (false, "access to /dev/fuse")] {
            let mut field = Field::unrestricted("etcd");
            field.kinds.retain(|(kind, _)| *kind != FaultKind::Power);
            field.sees_files = sees_files;
            assert_eq!(omitted(&field, times).last().unwrap().enabled_by, expected);
        }
    }
}
