//! These tests run real processes, so `scripts/test` runs several per core.

mod controls;
mod corruption;
mod findings;
mod maelstrom;
mod membership;
mod service;
mod suite;
mod workloads;
