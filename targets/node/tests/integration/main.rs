//! Tests of whole nodes and their services.

mod benchmark;
mod services;
mod shell;
mod simulated_services;
mod support;
