//! Tests of the runner as a whole.

mod layout;
mod overrides;
mod workloads;
