//! How to start the server, and what it claims.

use std::collections::BTreeMap;
use std::process::Command;

use splitbrain::systems::{Asked, ClusterSize, NodeSpec, Properties, ReadModeInfo, System};

use crate::driver::TicketDriver;

pub struct TicketServer;

impl System for TicketServer {
    fn name(&self) -> &'static str {
        "tickets"
    }

    fn summary(&self) -> &'static str {
        "a server that issues increasing ticket numbers"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        &[ReadModeInfo {
            name: "take",
            claim: "linearizable",
            promise: "ticket numbers increase",
            how: "the server increments its counter",
            asked: Asked::Voters,
            trusts_clocks: false,
        }]
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        let persist = spec.options.iter().find(|(name, _)| name == "persist");
        let mut command = Command::new(spec.binary);
        command
            .arg("ticket-server")
            .arg(spec.addrs().client.to_string())
            .arg(spec.data);
        command.arg(persist.map_or("true", |(_, value)| value));
        command
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            driver: &TicketDriver,
            workloads: Some(&["tickets"]),
            has_leader: false,
            default_size: ClusterSize {
                voters: 1,
                clients: 4,
            },
            ..Properties::DEFAULT
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        match (name, value) {
            ("persist", "true" | "false") => Ok(()),
            _ => Err(format!(
                "unknown option {name}={value}; use persist=true or persist=false"
            )),
        }
    }

    fn check_cluster(&self, voters: u16, _options: &BTreeMap<String, String>) -> Result<Vec<String>, String> {
        match voters {
            1 => Ok(Vec::new()),
            _ => Err("the ticket server is not replicated; use --nodes 1".to_owned()),
        }
    }
}
