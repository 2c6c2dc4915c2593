//! The load of a run: clients that invoke operations and record their outcomes.

mod client;
pub(crate) mod clients;
pub(crate) mod final_reads;
mod latency;
mod ops;
mod pace;
mod registers;
mod served;
mod session;

pub use client::{Client, Load, Turn, Worked, Worker};
pub use latency::{Latencies, Quantiles};
pub use ops::{Script, ScriptWorker};
pub use pace::Pace;
pub use registers::{Called, Caller, RegisterWorker, SharedGenerator};
pub use served::Served;
pub use session::{Exchanged, Movement, NodeSession, SessionSetup};
