//! Files, the unit of caching and invalidation.

use serde::{Deserialize, Serialize};
use splitbrain_service::objects::{Object, Step};
use splitbrain_service::{Command, Query};

/// A file: a register, or an object of another workload.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum File {
    /// The register of this key.
    Register(u64),
    /// An object.
    Object(Object),
}

/// The files that a command may modify.
pub(crate) fn written(command: &Command) -> Vec<File> {
    match command {
        Command::Write { key, .. } | Command::Cas { key, .. } => vec![File::Register(*key)],
        Command::Steps(steps) => distinct_files(steps.iter().filter(|step| !step.is_read())),
    }
}

/// The files that a query reads, or `None` if it is malformed and its result should not be cached.
pub(crate) fn read(query: &[u8]) -> Option<Vec<File>> {
    match Query::decode(query).ok()? {
        Query::Read { key } => Some(vec![File::Register(key)]),
        Query::Steps(steps) => Some(distinct_files(steps.iter())),
    }
}

fn distinct_files<'a>(steps: impl Iterator<Item = &'a Step>) -> Vec<File> {
    let mut files: Vec<File> = steps.map(|step| File::Object(step.object().clone())).collect();
    files.sort();
    files.dedup();
    files
}
