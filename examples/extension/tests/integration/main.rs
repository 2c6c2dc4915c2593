//! Tests of the example.

mod tickets;
