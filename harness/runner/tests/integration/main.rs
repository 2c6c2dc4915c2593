//! Tests of the runner as a whole.

mod layout;
mod workloads;
