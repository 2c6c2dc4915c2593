//! Register histories: operations with their intervals, outcomes and values, and the native format that stores
//! them.

mod error;
mod event;
mod native;
mod native_line;
mod native_lines;
mod native_writer;
mod pair;
mod scope;
mod stream;
mod types;

pub use error::{Problem, ReadError, Warning};
pub use event::{CompletionDetails, DataModel, Event, EventKind, Header};
pub(crate) use native::read_native_in_scope;
pub use native::{Parsed, read_native, read_native_file};
pub use native_writer::NativeWriter;
pub use pair::{EventError, HistoryBuilder};
pub use scope::{UnknownScope, VersionScope};
pub use stream::{Streamed, stream_native};
pub(crate) use types::sane_interval;
pub use types::{
    Action, History, Key, NodeName, Op, OpIndex, Outcome, ProcessId, ReadModeId, Value, Version,
};
