//! Servers that others wrote.

mod etcd;
mod nats;
mod sql;
mod zookeeper;

pub use etcd::Etcd;
pub use nats::Nats;
pub use sql::{Galera, MariaDb, PostgreSql};
pub use zookeeper::ZooKeeper;
