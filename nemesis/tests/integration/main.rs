//! Tests of the sandbox and of every fault, on real processes.

mod e2e;
mod support;
