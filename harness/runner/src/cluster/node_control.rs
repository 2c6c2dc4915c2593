//! What faults need besides whole nodes: single processes, and the erasure of a node's data.

use std::ffi::OsStr;
use std::path::Path;
use std::{fs, io};

use splitbrain_consensus::NodeId;
use splitbrain_nemesis::actions::{NodeControl, ProcessOrder, Response};
use splitbrain_nemesis::node::Node;
use splitbrain_systems::state_dir;

use super::membership::orders;
use super::nodes::Cluster;
use super::supervisor;

impl Cluster {
    /// The indexes of the lasting processes of a node that have this name.
    fn processes_named(&self, node: Node, name: &str) -> Vec<usize> {
        let tasks = self
            .plans()
            .get(node.index())
            .map_or(&[][..], |plan| &plan.processes);
        let is_named = |index: &usize| tasks[*index].name == name && !tasks[*index].oneshot;
        (0..tasks.len()).filter(is_named).collect()
    }
}

impl NodeControl for Cluster {
    fn has_process(&self, node: Node, name: &str) -> bool {
        !self.processes_named(node, name).is_empty()
    }

    fn order(&self, node: Node, name: &str, order: ProcessOrder) -> Response {
        supervisor::give(
            &state_dir(NodeId(node.0)),
            &self.processes_named(node, name),
            order,
        )
    }

    fn erase(&self, node: Node) -> io::Result<usize> {
        let directory = &self.data_directories()[node.index()];
        let plan = self.plans().get(node.index());
        let configured = plan.iter().flat_map(|plan| &plan.files);
        let configured = Vec::from_iter(configured.filter_map(|(path, ..)| path.file_name()));
        let files = count_files(directory, &configured)?;
        if self.set_up().is_some() {
            supervisor::replace_disk(&state_dir(NodeId(node.0)))?;
        }
        orders::erase(directory).map(|()| files)
    }
}

/// The number of files below a directory, other than the `configured` ones, which the harness wrote.
fn count_files(directory: &Path, configured: &[&OsStr]) -> io::Result<usize> {
    let count = |entry: io::Result<fs::DirEntry>| {
        let entry = entry?;
        match entry.file_type()? {
            kind if kind.is_dir() => count_files(&entry.path(), configured),
            kind => Ok(usize::from(
                kind.is_file() && !configured.contains(&&*entry.file_name()),
            )),
        }
    };
    fs::read_dir(directory)?.map(count).sum()
}
