//! The server side of ZooKeeper's binary protocol: request and response frames. The records are those of
//! `zookeeper.jute` in its source.

mod jute;
mod request;
mod response;

pub use request::{Connect, Frames, Request, What, connect, request};
pub use response::{connected, event, reply};

/// Operations, by their numbers in `ZooDefs.OpCode`.
mod operation {
    pub(super) const CREATE: i32 = 1;
    pub(super) const DELETE: i32 = 2;
    pub(super) const EXISTS: i32 = 3;
    pub(super) const GET_DATA: i32 = 4;
    pub(super) const SET_DATA: i32 = 5;
    pub(super) const GET_CHILDREN: i32 = 8;
    pub(super) const SYNC: i32 = 9;
    pub(super) const PING: i32 = 11;
    pub(super) const GET_CHILDREN2: i32 = 12;
    pub(super) const CHECK: i32 = 13;
    pub(super) const MULTI: i32 = 14;
    pub(super) const CREATE2: i32 = 15;
    pub(super) const MULTI_READ: i32 = 22;
    pub(super) const CLOSE_SESSION: i32 = -11;
    /// The operation code in the result of a failed step of a multi.
    pub(super) const ERROR: i32 = -1;
}
