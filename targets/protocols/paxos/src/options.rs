//! The settings of a Paxos node.

use splitbrain_consensus::options::{self, COUNT_MAX, OptionError, Setting};

use crate::mutants::Mutant;

/// Who proposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leadership {
    /// A leader, to which the others pass requests on (`one`).
    One,
    /// Every node that is asked, in ballots that outbid the others' (`none`).
    None,
}

/// Timeouts, limits, and the planted bug. Times are in microseconds of the node's own clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// Who proposes.
    pub leader: Leadership,
    /// How long a node waits for its leader: a random time from this up to twice this.
    pub patience_us: u64,
    /// How often a leader makes itself heard.
    pub heartbeat_interval_us: u64,
    /// A leader that has heard from no majority for so long gives up.
    pub leader_quorum_timeout_us: u64,
    /// How many slots may be open at a time, counted from the first that is not known to be chosen.
    pub window_slots: u64,
    /// The most slots in one message.
    pub message_slots_max: usize,
    /// Take a snapshot when this many slots have been applied since the last one.
    pub snapshot_threshold_slots: u64,
    /// How many slots before a snapshot are kept for nodes that are a little behind.
    pub snapshot_trailing_slots: u64,
    /// The size of one piece of a snapshot, bytes.
    pub snapshot_piece_bytes: usize,
    /// The planted bug, if any.
    pub mutant: Option<Mutant>,
}

splitbrain_consensus::configurable!(Options, crate::MUTANTS);

impl Default for Options {
    fn default() -> Self {
        Self {
            leader: Leadership::One,
            patience_us: 200_000,
            heartbeat_interval_us: 40_000,
            leader_quorum_timeout_us: 1_000_000,
            window_slots: 1_024,
            message_slots_max: 512,
            // Often enough that a node which was cut off for a second may well meet one.
            snapshot_threshold_slots: 2_500,
            snapshot_trailing_slots: 500,
            snapshot_piece_bytes: 64 * 1024,
            mutant: None,
        }
    }
}

impl Options {
    /// Sets the option `name`, as `--option name=value` gives it.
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
            Setting::millis("patience-ms", &mut self.patience_us),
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
