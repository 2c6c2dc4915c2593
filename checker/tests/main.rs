//! The integration tests of the checker, in one binary.

mod bad_input;
mod budgets;
mod codecs;
mod counterexamples;
mod dialects;
mod fuzz;
mod known_verdicts;
mod native_codec;
mod reasons;
