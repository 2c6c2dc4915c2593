//! Tests of the example.

#[path = "../../../../harness/tests/integration/support/reassess.rs"]
mod reassess;
mod tickets;
