//! Defaults and limits that several phases of a run share.

use crate::units::Span;

/// How long the load lasts for a system that fails over quickly.
pub(crate) const TIME_LIMIT_DEFAULT: Span = Span::seconds(30);

/// About as long as an election takes: an op whose leader was lost seldom gets an answer later, and a client that
/// gives up is back to see what the next leader does.
pub(crate) const OP_TIMEOUT_DEFAULT: Span = Span::millis(500);

/// How long Maelstrom's clients wait.
pub const MAELSTROM_OP_TIMEOUT: Span = Span::seconds(5);
/// What judging a history may take.
pub const CHECK_TIME_LIMIT_DEFAULT: Span = Span::seconds(60);

/// Where runs are kept.
pub const STORE_DEFAULT: &str = "store";

/// The least ok ops of each kind in each phase. One client of a healthy cluster does ten ops in a fraction of a
/// second, so fewer in a phase of seconds mean that the cluster hardly served; and ten reads of one mode are the
/// least that could have met one of the writes at all.
pub const OK_OPS_MIN: u64 = 10;

/// The name of a run that was given none.
pub fn default_name(system: &str, workload: &str) -> String {
    format!("{}-{workload}", system.replace('@', "-"))
}
