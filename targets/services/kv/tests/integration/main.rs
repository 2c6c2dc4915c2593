//! Tests of the key-value store.

mod golden;
mod store;
