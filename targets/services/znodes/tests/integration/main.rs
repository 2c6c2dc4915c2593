//! Tests of the znode tree.

mod golden;
mod tree;
