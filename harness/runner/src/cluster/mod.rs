//! The cluster of a run: its processes, and what its nodes report about themselves.

mod certificates;
pub(crate) mod clocks;
pub(crate) mod command;
pub(crate) mod container;
pub(crate) mod convergence;
pub(crate) mod corrupted;
pub(crate) mod cpu_demand;
pub(crate) mod crashes;
pub(crate) mod deployment;
pub(crate) mod exec;
pub(crate) mod external;
mod fifo;
pub(crate) mod host_load;
mod host_names;
mod isolation;
pub(crate) mod maelstrom;
pub(crate) mod membership;
pub(crate) mod moments;
pub(crate) mod nodes;
pub(crate) mod reach;
pub(crate) mod readiness;
pub(crate) mod recovery;
pub(crate) mod replicas;
pub(crate) mod restarts;
pub(crate) mod sdk;
pub(crate) mod supervisor;
pub(crate) mod view;
