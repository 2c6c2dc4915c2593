//! Tests of the example.

mod e2e;
