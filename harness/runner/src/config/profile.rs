//! The settings in which a run of a bundled system differs from that of any other.

use splitbrain_nemesis::disk::Model;
use splitbrain_systems::TestedSystem;

/// What a run may assume about its system.
pub(crate) struct Profile {
    /// What its disks guarantee by default.
    pub(crate) disk_model: Model,
    /// Whether it syncs what it writes at its first start.
    pub(crate) syncs_first_start: bool,
    /// Whether a connection stays usable after a timeout.
    pub(crate) multiplexes: bool,
    /// Whether its recovery time is known to follow its failover time.
    pub(crate) has_known_speed: bool,
    /// The speed that `--speed auto` tries first.
    pub(crate) first_speed: u32,
    /// Whether `--stop-on-violation` also stops at a crash. A mutant may violate a claim after one.
    pub(crate) stops_at_crash: bool,
    /// Whether it is known to report terms, and to claim election safety exactly if they identify a leader.
    pub(crate) has_known_terms: bool,
    /// Whether a membership change or an action may erase the data of a node.
    pub(crate) erases_members: bool,
    /// Whether it is known to keep its data on the disk that the faults affect.
    pub(crate) uses_its_disk: bool,
    /// Whether a few requests before the load must show that it implements the client protocol.
    pub(crate) needs_preflight: bool,
}

impl Profile {
    const BUNDLED: Self = Self {
        disk_model: Model::Strict,
        syncs_first_start: true,
        multiplexes: true,
        has_known_speed: true,
        first_speed: 1,
        stops_at_crash: false,
        has_known_terms: true,
        erases_members: false,
        uses_its_disk: true,
        needs_preflight: false,
    };
    const THIRD_PARTY: Self = Self {
        disk_model: Model::Journaled,
        syncs_first_start: false,
        multiplexes: false,
        has_known_speed: false,
        first_speed: 10,
        stops_at_crash: true,
        has_known_terms: false,
        erases_members: true,
        uses_its_disk: false,
        needs_preflight: true,
    };

    pub(crate) fn of(system: &TestedSystem) -> Self {
        if system.is_bundled() {
            Self::BUNDLED
        } else {
            Self::THIRD_PARTY
        }
    }
}
