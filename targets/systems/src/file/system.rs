//! The system that a file describes.

use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use splitbrain_drivers::Driver;

use super::{FileReadMode, Protocol, SystemFile, fill};
use crate::installation::{Missing, is_in_path};
use crate::system::{
    Asked, Clocks, MembershipChanges, NodeSpec, Program, Properties, REGISTER, ReadModeInfo, System,
};

/// The claim of a read mode whose file names none.
const CLAIM_DEFAULT: &str = "linearizable";

/// A system that a file describes, for as long as the program runs.
struct Registered {
    own: &'static SystemFile,
    read_modes: &'static [ReadModeInfo],
    workloads: Vec<&'static str>,
    driver: &'static dyn Driver,
}

static REGISTERED: Mutex<Vec<&'static Registered>> = Mutex::new(Vec::new());

/// The system that a description defines. It is never looked up by name, so it cannot displace another system.
pub fn register(own: &SystemFile, driver: &'static dyn Driver) -> &'static dyn System {
    let mut registered = REGISTERED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = registered.iter().find(|known| known.own == own) {
        return *known;
    }
    // What names a system outlives all runs, and there are few: one for each file that was named.
    let own: &'static SystemFile = Box::leak(Box::new(own.clone()));
    let claim = |mode: &'static FileReadMode| mode.claim.as_deref().unwrap_or(CLAIM_DEFAULT);
    let modes = own.read_modes.iter().map(|mode| ReadModeInfo {
        name: &mode.name,
        claim: claim(mode),
        promise: claim(mode),
        how: &mode.how,
        asked: Asked::Voters,
        trusts_clocks: false,
    });
    let read_modes = Vec::leak(modes.collect());
    let workloads = match own.workloads.is_empty() {
        true => vec![REGISTER],
        false => own.workloads.iter().map(String::as_str).collect(),
    };
    let system = Box::leak(Box::new(Registered {
        own,
        read_modes,
        workloads,
        driver,
    }));
    registered.push(system);
    system
}

impl System for Registered {
    fn name(&self) -> &'static str {
        &self.own.name
    }

    fn summary(&self) -> &'static str {
        &self.own.summary
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        self.read_modes
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            driver: self.driver,
            workloads: Some(&self.workloads),
            versions: self.own.versions.as_deref(),
            has_leader: self.own.leader && self.own.protocol != Protocol::Maelstrom,
            membership: MembershipChanges::Nobody("system files do not support membership changes"),
            clocks: match self.own.libfaketime {
                true => Clocks::Preload,
                false => Clocks::Fixed("its file does not set `libfaketime = true`"),
            },
            file: Some(self.own),
            program: self,
            ..Properties::DEFAULT
        }
    }

    fn check_option(&self, name: &str, _value: &str) -> Result<(), String> {
        if self.own.options.contains_key(name) {
            return Ok(());
        }
        let known: Vec<&str> = self.own.options.keys().map(String::as_str).collect();
        Err(match known.is_empty() {
            true => format!("{} has no options", self.own.name),
            false => format!(
                "unknown {} option `{name}`; known options: {}",
                self.own.name,
                known.join(", ")
            ),
        })
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        let words = self.own.command(spec);
        let (program, arguments) = words.split_first().expect("the command was checked");
        let program = self.own.program(program);
        let mut command = match self.own.protocol {
            Protocol::Lines => Command::new(program),
            Protocol::Maelstrom => {
                let mut host = maelstrom_host(spec);
                host.arg("--").arg(program);
                host
            }
        };
        command.args(arguments);
        command
    }
}

impl Program for Registered {
    fn missing(&self, _program: Option<&Path>) -> Option<Missing> {
        let is_missing = |program: &&String| {
            let is_there = match program.contains('/') {
                true => self.own.program(program).is_file(),
                false => is_in_path(program),
            };
            // What a placeholder stands for is known only to a run.
            !is_there && !program.contains('{')
        };
        let programs = [
            ("command", self.own.command.first()),
            ("after-start", self.own.after_start.first()),
        ];
        let mut programs = programs.into_iter();
        let (field, program) =
            programs.find_map(|(field, program)| Some((field, program.filter(is_missing)?)))?;
        Some(Missing {
            problem: format!(
                "cannot find the program `{program}`, which starts {}",
                self.own.name
            ),
            mend: format!("install it, or correct `{field}` in {}", self.own.file.display()),
            or: None,
        })
    }

    fn version_command(&self, _program: Option<&Path>) -> Option<Command> {
        let words = self.own.version_command.iter();
        let mut words = words.filter_map(|word| fill(word, |name| self.own.dir(name)).ok());
        let mut command = Command::new(self.own.program(&words.next()?));
        command.args(words);
        Some(command)
    }
}

/// The command of the process that carries the messages of a node, up to the program that it hosts.
fn maelstrom_host(spec: &NodeSpec<'_>) -> Command {
    let mut command = Command::new(spec.binary);
    let at = spec.addrs();
    command
        .arg("maelstrom")
        .arg(format!("--id={}", at.id.0))
        .arg(format!("--client-addr={}", at.client));
    for node in spec.nodes {
        command.arg(format!("--peer={}={}", node.id.0, node.peer));
    }
    if let Some(services) = spec.services {
        command.arg(format!("--services={services}"));
    }
    command
}
