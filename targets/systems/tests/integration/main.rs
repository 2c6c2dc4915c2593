//! Tests of the client drivers.

mod client;
mod servers;
