//! The settings of a Paxos node.

use splitbrain_consensus::options::{self, COUNT_MAX, OptionError, Setting};

use crate::mutants::Mutant;

/// Which nodes act as proposers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// A single leader, to which the other nodes forward requests (`one`).
    One,
    /// Every node that receives a request, preempting the other proposers (`none`).
    None,
}

/// Timeouts, limits and the enabled mutant. Times are in microseconds on the node's local clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// Which nodes act as proposers.
    pub leader: Leadership,
    /// The minimum election timeout. The actual timeout is random, between this and twice this.
    pub election_timeout_us: u64,
    /// The interval between a leader's heartbeats.
    pub heartbeat_interval_us: u64,
    /// A leader steps down if no majority responds for this long.
    pub leader_quorum_timeout_us: u64,
    /// The maximum number of slots in flight, counted from the first that is not known to be chosen.
    pub window_slots: u64,
    /// The maximum number of slots in one message.
    pub message_slots_max: usize,
    /// Take a snapshot when this many slots have been applied since the last one.
    pub snapshot_threshold_slots: u64,
    /// The number of slots before a snapshot that are retained for lagging nodes.
    pub snapshot_trailing_slots: u64,
    /// The size of a snapshot chunk in bytes.
    pub snapshot_piece_bytes: usize,
    /// The enabled mutant, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            leader: Leadership::One,
            election_timeout_us: 200_000,
            heartbeat_interval_us: 40_000,
            leader_quorum_timeout_us: 1_000_000,
            window_slots: 1_024,
            message_slots_max: 512,
            // Low enough that a node that is partitioned for a second is likely to need a snapshot.
            snapshot_threshold_slots: 2_500,
            snapshot_trailing_slots: 500,
            snapshot_piece_bytes: 64 * 1024,
            mutant: None,
        }
    }
}

impl Options {
    /// Sets an option from `--option name=value`.
    ///
    /// # Errors
    /// If there is no such option, or it does not accept the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), OptionError> {
        let mut leader = self.leader;
        let mut settings = vec![Setting::new("leader", |value| {
            leader = match value {
                "one" => Leadership::One,
                "none" => Leadership::None,
                _ => return Err(format!("is one or none, not `{value}`")),
            };
            Ok(())
        })];
        settings.extend(self.numeric_settings());
        options::set("paxos", settings, name, value)?;
        self.leader = leader;
        Ok(())
    }

    /// All options except `leader`, for protocols that embed Paxos.
    pub fn numeric_settings(&mut self) -> Vec<Setting<'_>> {
        vec![
            Setting::millis("patience-ms", &mut self.election_timeout_us),
            Setting::millis("heartbeat-interval-ms", &mut self.heartbeat_interval_us),
            Setting::millis("leader-quorum-timeout-ms", &mut self.leader_quorum_timeout_us),
            Setting::count("window-slots", &mut self.window_slots),
            Setting::count("message-slots-max", &mut self.message_slots_max),
            Setting::count("snapshot-threshold-slots", &mut self.snapshot_threshold_slots),
            Setting::integer(
                "snapshot-trailing-slots",
                &mut self.snapshot_trailing_slots,
                0..=COUNT_MAX,
            ),
            Setting::count("snapshot-piece-bytes", &mut self.snapshot_piece_bytes),
        ]
    }
}
