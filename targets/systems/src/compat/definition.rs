//! [`Definition`]: a [`SystemSpec`] in the two parts that release ee5fc29 exported, and that `test.json` stores.

use std::collections::BTreeMap;
use std::mem::take;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use splitbrain_consensus::NodeId;
use splitbrain_drivers::Driver;
use splitbrain_drivers::membership::Member;
use splitbrain_drivers::settings::{Host, Hosts, SettingError};

use super::{SystemFile, delegate};
use crate::{
    Address, FaultTasks, Injection, MemberCommands, NodePlan, Placement, Plan, ReadModeSpec, Site, System,
    SystemFileError, SystemSpec, Task, catalog_spec,
};

type Keys = Map<String, Value>;

/// The keys of a [`SystemSpec`] that [`SystemFile`] lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Keys", into = "Keys")]
pub struct Extensions {
    /// See [`SystemSpec::closed_loop`].
    pub closed_loop: bool,
    /// See [`SystemSpec::majority`].
    pub majority: bool,
    /// See [`SystemSpec::exact_versions`].
    pub exact_versions: bool,
    /// What remains of the specification without these fields and those of `SystemFile`.
    rest: Box<SystemSpec>,
}

impl Extensions {
    fn rest(&self) -> &SystemSpec {
        &self.rest
    }

    fn into_spec(self) -> SystemSpec {
        SystemSpec {
            closed_loop: self.closed_loop,
            majority: self.majority,
            exact_versions: self.exact_versions,
            ..*self.rest
        }
    }

    /// Whether the file has none of these keys.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    delegate! { rest:
        fn has_server() -> bool;
        fn has_workload() -> bool;
        fn is_external() -> bool;
        fn log_paths(host: &Host) -> Result<Vec<PathBuf>, SettingError>;
    }
}

impl Default for Extensions {
    fn default() -> Self {
        Self::try_from(Keys::new()).expect("every key is optional")
    }
}

fn read_modes(keys: &mut Keys) -> impl Iterator<Item = &mut Keys> {
    let modes = keys.get_mut("read-mode").and_then(Value::as_array_mut);
    modes.into_iter().flatten().filter_map(Value::as_object_mut)
}

impl TryFrom<Keys> for Extensions {
    type Error = serde_json::Error;

    fn try_from(mut keys: Keys) -> Result<Self, Self::Error> {
        // The names are required, but belong to the other part.
        keys.insert("name".to_owned(), "".into());
        for mode in read_modes(&mut keys) {
            mode.insert("name".to_owned(), "".into());
        }
        let spec: SystemSpec = serde_json::from_value(keys.into())?;
        Ok(Definition::from(spec).extensions)
    }
}

impl From<Extensions> for Keys {
    fn from(extensions: Extensions) -> Self {
        let keys_of = |extensions: Extensions| match serde_json::to_value(extensions.into_spec()) {
            Ok(Value::Object(keys)) => keys,
            _ => unreachable!("all values came from TOML"),
        };
        let (mut keys, defaults) = (keys_of(extensions), keys_of(Extensions::default()));
        keys.retain(|key, value| defaults.get(key) != Some(value));
        for mode in read_modes(&mut keys) {
            mode.retain(|key, _| key != "name" && key != "how");
        }
        keys
    }
}

/// A [`SystemSpec`] in two parts. New code should use that type.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Definition {
    /// The keys of release 6a9949f.
    pub file: SystemFile,
    /// The others.
    pub extensions: Extensions,
}

impl From<SystemFile> for Definition {
    fn from(file: SystemFile) -> Self {
        Self::new(file, Extensions::default())
    }
}

impl From<SystemSpec> for Definition {
    fn from(mut spec: SystemSpec) -> Self {
        let file = SystemFile::take_from(&mut spec);
        if spec
            .read_modes
            .iter()
            .all(|mode| *mode == ReadModeSpec::default())
        {
            spec.read_modes.clear();
        }
        let extensions = Extensions {
            closed_loop: take(&mut spec.closed_loop),
            majority: take(&mut spec.majority),
            exact_versions: take(&mut spec.exact_versions),
            rest: Box::new(spec),
        };
        Self { file, extensions }
    }
}

impl From<Definition> for SystemSpec {
    fn from(definition: Definition) -> Self {
        let mut spec = definition.extensions.into_spec();
        definition.file.put_into(&mut spec);
        spec
    }
}

impl Definition {
    /// Joins the two parts of a file.
    pub fn new(file: SystemFile, extensions: Extensions) -> Self {
        Self { file, extensions }
    }

    /// The specification with these parts. It is interned, because a process has few systems.
    #[doc(hidden)]
    pub fn intern(file: &SystemFile, extensions: &Extensions) -> &'static SystemSpec {
        static SPECS: Mutex<Vec<(Definition, &SystemSpec)>> = Mutex::new(Vec::new());
        let mut specs = SPECS.lock().unwrap_or_else(PoisonError::into_inner);
        let is_equal = |known: &Self| known.file == *file && known.extensions == *extensions;
        if let Some((_, spec)) = specs.iter().find(|(known, _)| is_equal(known)) {
            return spec;
        }
        let definition = Self::new(file.clone(), extensions.clone());
        let spec = Box::leak(Box::new(definition.clone().into()));
        specs.push((definition, spec));
        spec
    }

    fn spec(&self) -> &SystemSpec {
        Self::intern(&self.file, &self.extensions)
    }

    /// See [`SystemSpec::read`].
    pub fn read(path: &Path) -> Result<Self, SystemFileError> {
        SystemSpec::read(path).map(Self::from)
    }

    /// See [`SystemSpec::parse`].
    pub fn parse(text: &str) -> Result<Self, SystemFileError> {
        SystemSpec::parse(text).map(Self::from)
    }

    /// See [`SystemSpec::with_default_release`].
    pub fn with_default_release(&self) -> Option<Self> {
        self.spec().with_default_release().map(Self::from)
    }

    /// See [`SystemSpec::plan`].
    pub fn plan(
        &self,
        driver: &'static dyn Driver,
        site: &Site<'_>,
        observers: u16,
    ) -> Result<Plan, SettingError> {
        self.spec().plan(driver, site, observers, 0)
    }

    /// See [`SystemSpec::plan`].
    pub fn plan_with_spares(
        &self,
        driver: &'static dyn Driver,
        site: &Site<'_>,
        observers: u16,
        spares: u16,
    ) -> Result<Plan, SettingError> {
        self.spec().plan(driver, site, observers, spares)
    }

    delegate! { spec:
        fn addresses() -> &[Address];
        fn adds_member_first() -> bool;
        fn debian_download() -> Option<(&[String], PathBuf)>;
        fn fault_names() -> impl Iterator<Item = &str>;
        fn fault_tasks(hosts: &Hosts, injection: &Injection) -> Result<FaultTasks, SettingError>;
        fn has_member_commands() -> bool;
        fn join_plan(hosts: &Hosts, node: NodeId, members: &[NodeId], generation: u32) -> Result<NodePlan, SettingError>;
        fn member(hosts: &Hosts, node: NodeId, generation: u32) -> Result<Member, SettingError>;
        fn member_commands(hosts: &Hosts, at: NodeId, member: NodeId) -> Result<Option<MemberCommands>, SettingError>;
        fn member_exit_status() -> u8;
        fn own_workload() -> Option<&str>;
        fn plan_external(driver: &'static dyn Driver, site: &Site<'_>, placement: &Placement) -> Result<Plan, SettingError>;
        fn register(driver: &'static dyn Driver, prefix: Option<&Path>) -> Result<&'static dyn System, SettingError>;
        fn server_path(options: &[(String, String)]) -> Option<PathBuf>;
        fn swarm_options() -> BTreeMap<&str, Vec<String>>;
        fn swarm_sizes() -> &[u16];
        fn to_toml() -> String;
        fn workload_file() -> Option<&Path>;
        fn workload_task(host: &Host) -> Result<Option<Task>, SettingError>;
    }
}

/// The specification of a system that provides only the released types.
pub(crate) fn spec_of<'a>(
    definition: Option<&Definition>,
    file: Option<&SystemFile>,
) -> Option<&'a SystemSpec> {
    let file = file?;
    Some(match definition {
        Some(definition) => Definition::intern(file, &definition.extensions),
        None => Definition::intern(file, &Extensions::default()),
    })
}

/// See [`catalog_spec`].
pub fn catalog_definition(name: &str) -> Option<Result<Definition, SystemFileError>> {
    Some(catalog_spec(name)?.map(Definition::from))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{CATALOG, STARTERS};

    #[test]
    fn every_key_survives_the_stored_form() {
        for (name, text) in CATALOG.iter().chain(STARTERS) {
            let spec = SystemSpec::parse(text).unwrap();
            let Definition { file, extensions } = spec.clone().into();
            let (file, extensions) = serde_json::from_value(json!([file, extensions])).unwrap();
            assert_eq!(
                SystemSpec::from(Definition::new(file, extensions)),
                spec,
                "{name}"
            );
        }
    }

    #[test]
    fn each_key_is_stored_in_its_released_part() {
        let text = "name = 'a'\ncommand = ['a']\nmajority = true\nread-mode = [{ name = 'b' }, { name = 'c', lease = true }]";
        let Definition { file, extensions } = Definition::parse(text).unwrap();
        assert_eq!(
            json!(extensions),
            json!({"majority": true, "read-mode": [{}, {"lease": true}]})
        );
        assert_eq!(json!(file)["read-mode"][1], json!({"name": "c", "how": ""}));
        assert_eq!(json!(file).get("majority"), None);
    }
}
