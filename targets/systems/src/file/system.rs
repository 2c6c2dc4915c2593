//! The system that a file describes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use splitbrain_drivers::settings::SettingError;
use splitbrain_drivers::{Action, Driver, ReadMode, SharedDriver};

use super::placeholders::fill;
use super::{Protocol, ReadModeSpec, Site, SystemSpec, state_dir};
use crate::installation::{Missing, PROGRAM, is_in_path};
use crate::released::{Released, find};
use crate::system::{
    Asked, Clocks, ClusterSize, MembershipChanges, NodeSpec, Program, Properties, ReadModeInfo,
};
use crate::tested::{OfferedMode, Source, TestedSystem};

/// The claim of a read mode whose file names none.
const CLAIM_DEFAULT: &str = "linearizable";
/// The longest name of a group or an action.
const NAME_BYTES_MAX: usize = 63;
/// The default size of a cluster of real servers, each of which needs far more of the machine than a bundled node.
const NODES_DEFAULT: u16 = 3;
/// Their default rate. At their stock timeouts a run lasts minutes, and its history must fit into memory.
pub(super) const RATE_DEFAULT: u32 = 200;

/// The placeholder read mode of a system without a driver, because every system needs one. No run has it.
const NO_READS: ReadModeInfo = ReadModeInfo {
    name: "none",
    claim: CLAIM_DEFAULT,
    promise: CLAIM_DEFAULT,
    how: "the system has no driver",
    asked: Asked::Voters,
    trusts_clocks: false,
};

/// The part of a [`TestedSystem`] that follows from its file.
pub(crate) struct FileSystem {
    /// The file, with the defaults of its driver.
    spec: Arc<SystemSpec>,
    release: Option<Released>,
    actions: Vec<Action>,
    pub(crate) plain: &'static dyn Driver,
    /// The driver of a cluster of the default size, and whether it has these features. A run configures its own.
    pub(crate) driver: SharedDriver,
    reports_leader: bool,
    has_cas: bool,
    prefix: Option<PathBuf>,
}

impl SystemSpec {
    /// The system that it defines. It is never looked up by name, so it cannot displace another system. `prefix` is the
    /// directory of its packages.
    ///
    /// # Errors
    /// If a template is invalid, or the file does not fit its driver.
    pub fn register(
        &self,
        driver: &'static dyn Driver,
        prefix: Option<&Path>,
    ) -> Result<TestedSystem, SettingError> {
        complete(self, driver, prefix)
    }

    /// The release that its `version` selects, if it has one.
    fn release(&self, driver: &'static dyn Driver) -> Result<Option<Released>, SettingError> {
        let mut installed = self.clone();
        let server = installed.server.as_mut();
        let Some(release) = server.and_then(|server| find(&server.releases(), &server.version.take()?))
        else {
            return Ok(None);
        };
        installed.name.truncate(self.name.find('@').unwrap_or(usize::MAX));
        let directory = self.release_directory(&release);
        Ok(Some(Released::new(
            installed.register(driver, None)?,
            release,
            directory,
        )))
    }
}

fn complete(
    given: &SystemSpec,
    driver: &'static dyn Driver,
    prefix: Option<&Path>,
) -> Result<TestedSystem, SettingError> {
    let mut spec = given.clone();
    if !spec.is_driverless() && !spec.has_workload() {
        spec.complete_read_modes(driver);
    }
    let sample = spec.sample(driver, &Site::sample(spec.default_nodes(), &[], prefix))?;
    spec.complete_workloads(&sample.driver)?;
    spec.versions = spec
        .versions
        .take()
        .or(sample.driver.versions().map(str::to_owned));
    if let Some(name) = spec
        .clock_drift_option
        .as_ref()
        .filter(|name| !spec.options.0.contains_key(*name))
    {
        return Err(SettingError::at(
            &["clock-drift-option"],
            format!("`{name}` is not an option; add it to [options]"),
        ));
    }
    spec.check_name_lengths()?;
    let read_modes = match spec.is_driverless() {
        true => vec![OfferedMode::from(&NO_READS)],
        false => spec.read_modes.iter().map(offered).collect(),
    };
    let spec = Arc::new(spec);
    let file = FileSystem {
        spec: Arc::clone(&spec),
        release: given.release(driver)?,
        actions: match spec.is_external() {
            true => spec.fault_actions(),
            false => spec.all_actions(&sample.driver),
        },
        plain: driver,
        reports_leader: sample.driver.reports_leader(),
        has_cas: sample.driver.has_cas(),
        driver: match spec.client {
            Some(_) => sample.driver.into(),
            None => SharedDriver::Plain(driver),
        },
        prefix: prefix.map(Path::to_owned),
    };
    Ok(TestedSystem::new(spec, read_modes, Source::File(Box::new(file))))
}

fn offered(mode: &ReadModeSpec) -> OfferedMode {
    let claim = mode.claim.as_deref().unwrap_or(CLAIM_DEFAULT);
    OfferedMode {
        name: mode.name.clone(),
        claim: claim.to_owned(),
        promise: mode.promise.as_deref().unwrap_or(claim).to_owned(),
        how: mode.how.clone(),
        asked: if mode.on_observers {
            Asked::Observers
        } else {
            Asked::Voters
        },
        trusts_clocks: mode.lease,
        is_unsafe: mode.is_unsafe,
    }
}

impl SystemSpec {
    /// The default of `--nodes`.
    #[must_use]
    pub fn default_nodes(&self) -> u16 {
        self.nodes.unwrap_or(match self.processes.is_empty() {
            true => Properties::DEFAULT.default_size.voters,
            false => NODES_DEFAULT,
        })
    }

    /// The highest default rate, if the load has one.
    #[must_use]
    pub fn default_rate(&self) -> Option<f64> {
        self.rate
            .or((!self.processes.is_empty()).then_some(RATE_DEFAULT))
            .map(f64::from)
    }

    /// Whether the file sets the number of clients.
    #[must_use]
    pub fn sets_clients(&self) -> bool {
        self.clients.is_some()
    }

    /// Faults store the names of groups and actions inline.
    fn check_name_lengths(&self) -> Result<(), SettingError> {
        let groups = self.node_groups(1).into_iter().map(|(name, _)| ("group", name));
        let actions = self.actions.iter().map(|it| ("action", &*it.name));
        let faults = self.fault_names().map(|name| ("fault", name));
        match groups
            .chain(actions)
            .chain(faults)
            .find(|(_, name)| name.len() > NAME_BYTES_MAX)
        {
            Some((table, name)) => Err(SettingError::at(
                &[table],
                format!("`{name}` has more than {NAME_BYTES_MAX} bytes; use a shorter name"),
            )),
            None => Ok(()),
        }
    }

    /// Without read modes, takes the driver's first one for each workload. Then fills in the driver's claims.
    fn complete_read_modes(&mut self, driver: &dyn Driver) {
        if self.read_modes.is_empty() {
            let first = |workload: &&str| driver.read_modes().iter().find(|mode| mode.serves(workload));
            let defaults: Vec<&ReadMode> = driver.workloads().iter().filter_map(first).collect();
            let names = driver
                .read_modes()
                .iter()
                .filter(|mode| defaults.contains(mode))
                .map(|mode| mode.name);
            let names = names.chain(defaults.is_empty().then_some("read"));
            self.read_modes.extend(names.map(|name| ReadModeSpec {
                name: name.to_owned(),
                ..ReadModeSpec::default()
            }));
        }
        for mode in &mut self.read_modes {
            if let Some(known) = driver.read_modes().iter().find(|known| known.name == mode.name) {
                mode.claim.get_or_insert_with(|| known.claim.to_owned());
                if mode.how.is_empty() {
                    known.how.clone_into(&mut mode.how);
                }
            }
        }
    }

    /// Without workloads, takes all that the driver serves in the file's read modes.
    fn complete_workloads(&mut self, driver: &dyn Driver) -> Result<(), SettingError> {
        let has_mode = |workload: &&&str| {
            self.read_modes
                .iter()
                .any(|mode| driver.reads_in(&mode.name, workload))
        };
        if self.workloads.is_empty() {
            self.workloads = driver
                .workloads()
                .iter()
                .filter(has_mode)
                .map(|name| (*name).to_owned())
                .collect();
        }
        if self.failover == Some(true) && !driver.reports_leader() {
            let message = "a failover cannot be detected; add a `status` with `leader` to [client], or remove `failover`";
            return Err(SettingError::at(&["failover"], message));
        }
        Ok(())
    }
}

impl FileSystem {
    pub(crate) fn properties(&self) -> Properties<'_> {
        let keys = &*self.spec;
        let has_leader = keys.leader && keys.protocol != Protocol::Maelstrom && self.reports_leader;
        let has_terms = has_leader && self.driver.reports_election_terms();
        Properties {
            has_election_safety: keys.election_safety.unwrap_or(has_terms),
            era: keys.era.as_deref().unwrap_or(Properties::DEFAULT.era),
            clock_drift_option: keys.clock_drift_option.as_deref(),
            has_observers: keys.observers,
            has_sessions: keys.sessions,
            needs_real_disks: keys.unsupported.disks.as_deref(),
            release: self.release.as_ref(),
            driver: &*self.driver,
            versions: self.spec.versions.as_deref(),
            has_leader,
            has_cas: self.has_cas,
            default_size: ClusterSize {
                voters: self.spec.default_nodes(),
                clients: keys
                    .clients
                    .map_or(Properties::DEFAULT.default_size.clients, usize::from),
            },
            rate_max: self.spec.default_rate().unwrap_or(f64::INFINITY),
            // Transfers keep the total at these levels.
            fallback_claim: match self.spec.client {
                Some(_) => |mode| {
                    [
                        "serializable",
                        "snapshot-isolation",
                        "parallel-snapshot-isolation",
                    ]
                    .contains(&&*mode.claim)
                    .then_some("own-rule")
                },
                None => Properties::DEFAULT.fallback_claim,
            },
            membership: match keys.membership {
                Some(_) => MembershipChanges::Voters,
                None => MembershipChanges::Nobody("its file has no [membership] table"),
            },
            actions: &self.actions,
            clocks: match self.spec.libfaketime {
                true => Clocks::Preload,
                false => Clocks::Fixed("its file does not set `libfaketime = true`"),
            },
            program: self,
            ..Properties::DEFAULT
        }
    }

    pub(crate) fn check_cluster(
        &self,
        voters: u16,
        options: &BTreeMap<String, String>,
    ) -> Result<Vec<String>, String> {
        if self.spec.fixed_size && voters != self.spec.default_nodes() {
            return Err(format!(
                "{} has exactly {} nodes; omit --nodes",
                self.spec.name,
                self.spec.default_nodes()
            ));
        }
        let options: Vec<_> = options.clone().into_iter().collect();
        let plan = self.spec.plan(
            self.plain,
            &Site::sample(voters, &options, self.prefix.as_deref()),
            0,
            0,
        );
        let plan = plan.map_err(|error| self.spec.explain(&error))?;
        self.spec.check_preconditions(&plan.hosts.0[0])
    }

    pub(crate) fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        if !self.spec.processes.is_empty() {
            let mut supervisor = Command::new(spec.binary);
            supervisor.arg("supervise").arg(state_dir(spec.id));
            return supervisor;
        }
        let words = self.spec.command(spec);
        let (program, arguments) = words.split_first().expect("the command was checked");
        let program = self.spec.program(program);
        let mut command = match self.spec.protocol {
            Protocol::Lines => Command::new(program),
            Protocol::Maelstrom => {
                let mut host = maelstrom_host(spec);
                if self.spec.maelstrom.is_some_and(|table| table.run_in_data_dir) {
                    host.arg("--dir").arg(spec.data);
                }
                host.arg("--").arg(program);
                host
            }
        };
        command.args(arguments);
        command
    }
}

/// The options that select this program.
fn with_program(program: Option<&Path>) -> Vec<(String, String)> {
    Vec::from_iter(program.map(|path| (PROGRAM.to_owned(), path.display().to_string())))
}

impl Program for FileSystem {
    fn missing(&self, program: Option<&Path>) -> Option<Missing> {
        let of_included = || {
            self.spec
                .included()
                .into_iter()
                .find_map(|spec| spec.missing(&[]))
        };
        if let Some(missing) = self.spec.missing(&with_program(program)).or_else(of_included) {
            return Some(missing);
        }
        if self.prefix.as_ref().is_some_and(|prefix| !prefix.exists()) {
            return Some(Missing {
                problem: "it is downloaded on first use".to_owned(),
                fix: format!("splitbrain doctor {}", self.spec.reference()),
                or: None,
            });
        }
        let is_missing = |program: &String| {
            let is_there = match program.contains('/') {
                true => self.spec.program(program).is_file(),
                false => {
                    is_in_path(program)
                        || self.spec.env.contains_key("PATH")
                        || self
                            .spec
                            .processes
                            .iter()
                            .any(|process| process.env.contains_key("PATH"))
                        || self
                            .prefix
                            .as_ref()
                            .is_some_and(|prefix| prefix.join("bin").join(program).is_file())
                }
            };
            // The value of a placeholder is known only during a run.
            !is_there && !program.contains('{')
        };
        let mut commands =
            self.spec.commands().into_iter().filter(|(key, _)| {
                *key == "client" || *key != "version-command" && !self.spec.has_containers()
            });
        let (key, program) =
            commands.find_map(|(key, words)| Some((key, words.into_iter().next().filter(is_missing)?)))?;
        Some(Missing {
            problem: format!(
                "cannot find the program `{program}`, which starts {}",
                self.spec.name
            ),
            fix: format!("install it, or correct `{key}` in {}", self.spec.reference()),
            or: None,
        })
    }

    fn version_command(&self, program: Option<&Path>) -> Option<Command> {
        if !self.spec.processes.is_empty() {
            // The server may have been downloaded since the sample was rendered.
            let options = with_program(program.filter(|_| self.spec.has_server()));
            let site = Site::sample(self.spec.default_nodes(), &options, self.prefix.as_deref());
            return Some(self.spec.sample(self.plain, &site).ok()?.version?.command());
        }
        let words = self.spec.version_command.iter();
        let mut words = words.filter_map(|word| fill(word, |name| self.spec.dir(name)).ok());
        let mut command = Command::new(self.spec.program(&words.next()?));
        command.args(words);
        Some(command)
    }
}

/// The command of the process that carries the messages of a node, up to the program that it hosts.
fn maelstrom_host(spec: &NodeSpec<'_>) -> Command {
    let mut command = Command::new(spec.binary);
    let at = spec.addrs();
    command
        .args(["maelstrom", "node"])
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
