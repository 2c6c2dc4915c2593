//! The modules of the public API: what the manual shows, and the types in its signatures.
//!
//! Every item is listed by name, because each is a compatibility promise.

/// The findings, gaps and limits of a run.
pub mod assessment {
    pub use splitbrain_reports::assessment::{
        Assessment, Finding, FindingKind, Gap, Limit, MissedWrites, Warning,
    };
}

/// The content of `results.json`.
pub mod results {
    pub use splitbrain_reports::assertions::Assertion;
    pub use splitbrain_reports::build::Build;
    pub use splitbrain_reports::messages::MessageStats;
    pub use splitbrain_reports::read_cost::ReadCost;
    pub use splitbrain_reports::results::{
        Claim, ClaimVerdict, Condition, Counterexample, CounterexampleOp, EndedNode, FaultRecord,
        GroupRecord, LatencyMs, OpCounts, RunResults, RunVerdict, StableLatencyMs, StalenessFigures,
        SystemError,
    };
}

/// What a checker receives, and sequential specifications.
pub mod checker {
    /// Recorded operations.
    pub mod call {
        pub use splitbrain_checker::call::{Call, Datum, Process};
    }

    /// The parts of a register operation.
    pub mod history {
        pub use splitbrain_checker::history::{Action, Key, Outcome, Value};
    }

    /// The search for a linearization.
    pub mod linearizable {
        pub use splitbrain_checker::linearizable::Options;
    }

    /// Sequential specifications.
    pub mod model {
        pub use splitbrain_checker::model::{BadCall, BuiltIn, Model, TimedOp};
    }
}

/// Clients for wire protocols.
pub mod drivers {
    pub use splitbrain_drivers::{
        Action, Call, CatchUp, Completion, Connection, Driver, Endpoint, Incarnation, LateResponse, NodeId,
        NodeStatus, ReadMode, Role, StatusError, Version, async_trait,
    };

    /// Adding and removing the members of a cluster.
    pub mod membership {
        pub use splitbrain_drivers::membership::{Member, Membership};
    }

    /// The `[client]` table of a system file.
    pub mod settings {
        pub use splitbrain_drivers::settings::{Host, Hosts, SettingError, Settings, Table};
    }

    /// The requests and responses of the client protocol.
    pub mod wire {
        pub use splitbrain_drivers::wire::{
            Digest, ErrorCode, Outcome, Reply, ReplyBody, RequestBody, Served,
        };
    }
}

/// Fault injection.
pub mod nemesis {
    /// The interface of a fault.
    pub mod faults {
        pub use splitbrain_nemesis::faults::{Aim, Arena, Effects, Evidence, Fault, FaultError};
    }

    /// What a fault can require of the host.
    pub mod host_feature {
        pub use splitbrain_nemesis::host_feature::HostFeature;
    }

    /// The network between the nodes.
    pub mod network {
        pub use splitbrain_nemesis::network::Network;
    }

    /// Nodes, and the sets of them that a fault targets.
    pub mod node {
        pub use splitbrain_nemesis::node::{Node, NodeSet};
    }

    /// The processes of the nodes.
    pub mod process {
        pub use splitbrain_nemesis::process::{
            Killed, NodeState, Nodes, ProcessError, ThreadStates, UnexpectedExit,
        };
    }

    /// Faults in schedules.
    pub mod schedule {
        pub use splitbrain_nemesis::schedule::CustomFault;
    }
}

/// Descriptions of systems under test.
pub mod systems {
    pub use splitbrain_systems::{
        Asked, Clocks, ClusterSize, MembershipChanges, Missing, MutantInfo, NodeAddrs, NodeSpec, OfferedMode,
        Program, Properties, ReadModeInfo, System, Venue, WriteQuorum,
    };
}

/// Generators of operations, and the models that check them.
pub mod workloads {
    pub use splitbrain_workloads::{
        Completion, KeyDistribution, Mix, Model, OpGenerator, Ops, Random, Request, Thread, Weights, Workload,
    };

    /// Checkers for your own workloads.
    pub mod checker {
        pub use splitbrain_workloads::checker::{Checker, Verdict, Violation, linearizable};
    }

    /// Durations.
    pub mod units {
        pub use splitbrain_workloads::units::Span;
    }

    /// Generated operations.
    pub mod ops {
        pub use splitbrain_workloads::ops::{
            EVENTUAL, Effect, Interruption, Mark, OWN_RULE, Op, OpGenerator,
        };
    }
}
