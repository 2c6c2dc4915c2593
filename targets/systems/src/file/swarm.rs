//! The table `[swarm]`: the values of options, and the cluster sizes, with which the system must keep its claims.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_drivers::settings::SettingError;

use super::SystemSpec;
use super::check::{NODES_MAX, require};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Swarm {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<u16>,
    #[serde(flatten)]
    options: BTreeMap<String, Value>,
}

fn texts(list: &Value) -> Option<Vec<String>> {
    list.as_array()
        .filter(|list| !list.is_empty())?
        .iter()
        .map(super::tables::scalar)
        .collect()
}

impl SystemSpec {
    /// The options that `hunt` varies, each with its values besides the default.
    #[must_use]
    pub fn swarm_options(&self) -> BTreeMap<&str, Vec<String>> {
        let options = self.swarm.options.iter();
        options
            .filter_map(|(name, list)| Some((name.as_str(), texts(list)?)))
            .collect()
    }

    /// The cluster sizes that `hunt` tries. It is empty if the file lists none.
    #[must_use]
    pub fn swarm_sizes(&self) -> &[u16] {
        &self.swarm.nodes
    }

    pub(super) fn check_swarm(&self) -> Result<(), SettingError> {
        let Swarm { nodes, options } = &self.swarm;
        let message = format!("a cluster has 1 to {NODES_MAX} nodes; correct the list");
        require(
            nodes.iter().all(|size| (1..=NODES_MAX).contains(size)),
            &["swarm", "nodes"],
            &message,
        )?;
        let message = "the cluster has a fixed size; remove this list";
        require(nodes.is_empty() || !self.fixed_size, &["swarm", "nodes"], message)?;
        for (name, list) in options {
            let path = ["swarm", name];
            require(
                self.options.contains_key(name),
                &path,
                "there is no such option; add it to [options]",
            )?;
            let values = texts(list)
                .ok_or_else(|| SettingError::at(&path, "give a list of values, such as [10, 1000]"))?;
            for value in values {
                self.check_option(name, &value)
                    .map_err(|message| SettingError::at(&path, message))?;
            }
        }
        Ok(())
    }
}
