//! The load of a run: clients that invoke operations and record their outcomes.

pub(crate) mod barrier;
mod client;
pub(crate) mod clients;
mod convergence;
pub(crate) mod errors;
pub(crate) mod final_keys;
pub(crate) mod final_reads;
mod large_reads;
mod latency;
mod pace;
pub(crate) mod propagation;
mod quiescence;
pub(crate) mod read_cost;
pub mod response;
mod served;
pub(crate) mod service;
mod session;
mod shared;

pub use client::Client;
pub use latency::{Latencies, Quantiles};
pub use pace::Pace;
pub use served::Served;
pub use session::{Exchanged, Movement, NodeSession, SessionSetup};
pub use shared::Load;
