//! Drivers: clients for the wire protocols of the systems under test.
//!
//! This crate is internal to Splitbrain: its API can change in any release.
//!
//! A [`Driver`] opens [`Connection`]s to a node and asks it for its status. A connection translates the requests of the
//! client protocol ([`wire`]) to its own protocol, and decides which errors are definite.
//!
//! ```
//! use splitbrain_drivers::DRIVERS;
//!
//! let etcd = DRIVERS.iter().find(|driver| driver.name() == "etcd").unwrap();
//! assert_eq!(etcd.port(), 2379);
//! assert_eq!(etcd.read_modes()[0].claim, "linearizable");
//! ```
//!
//! To add a built-in driver, add a module and list it in [`DRIVERS`].

pub mod amqp;
mod call;
mod client;
pub mod command;
mod configured;
mod connector;
mod driver;
pub mod etcd;
pub mod http;
mod http_client;
pub mod json_lines;
mod key_access;
mod late;
pub mod membership;
pub mod mongodb;
pub mod nats;
mod optimistic;
mod padding;
pub mod resp;
pub mod s3;
pub mod secrets;
pub mod settings;
mod shared;
pub mod sql;
mod status;
mod status_check;
mod stream;
pub mod template;
pub mod tls;
pub mod transcript;
mod versions;
pub mod zookeeper;

pub use async_trait::async_trait;
pub use call::{CLIENT_FAILED, Call, Completion};
pub use configured::Configured;
pub use driver::{Action, Connection, Driver, Endpoint, LateResponse, ReadMode};
pub use shared::SharedDriver;
pub use splitbrain_consensus::{CatchUp, Incarnation, NodeId, Role, Version};
pub use splitbrain_service::wire;
pub use status::{NodeStatus, StatusError};

/// The built-in drivers.
pub const DRIVERS: &[&dyn Driver] = &[
    &resp::RESP,
    &mongodb::MONGODB,
    &s3::DRIVER,
    &amqp::AMQP,
    &http::HTTP,
    &sql::postgresql::POSTGRES,
    &sql::mysql::MYSQL,
    &etcd::Etcd,
    &zookeeper::ZooKeeper,
    &nats::NATS,
    &command::COMMAND,
    &json_lines::JsonLines,
];
