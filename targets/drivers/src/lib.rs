//! Drivers: clients for the wire protocols of the systems under test.
//!
//! A [`Driver`] opens [`Connection`]s to a node and asks it for its status. A connection translates the requests of the
//! client protocol ([`wire`]) to its own protocol, and decides which errors are definite.
//!
//! To add a built-in driver, add a module and list it in [`DRIVERS`].

mod call;
mod driver;
pub mod etcd;
mod http;
pub mod json_lines;
pub mod nats;
mod optimistic;
pub mod sql;
mod status;
pub mod zookeeper;

pub use async_trait::async_trait;
pub use call::{Call, Completion};
pub use driver::{Connection, Driver, Endpoint};
pub use splitbrain_consensus::{NodeId, Role, Version};
pub use splitbrain_service::wire;
pub use status::{NodeStatus, StatusError};

/// The built-in drivers.
pub const DRIVERS: &[&dyn Driver] = &[
    &json_lines::JsonLines,
    &etcd::Etcd,
    &zookeeper::ZooKeeper,
    &nats::Nats,
    &sql::postgresql::Postgres,
    &sql::mysql::MySql,
];
