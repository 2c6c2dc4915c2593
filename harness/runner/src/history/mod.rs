//! What a run records: the history of client operations and the log of faults, on one clock.

mod clock;
mod event;
mod fault_log;
mod recorder;
mod sink;
mod writer;

pub use clock::{Clock, seconds_between};
pub use event::{Event, Response};
pub(crate) use fault_log::read_json_lines;
pub use fault_log::read_nemesis;
pub use recorder::{Pen, Recorder, Tally};
pub use writer::{Buffer, Encoding};
