//! Tests that run real processes in namespaces.

mod faults;
mod sandbox;
