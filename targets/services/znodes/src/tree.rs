//! The tree of nodes, and what a single step does to it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use splitbrain_consensus::Version;

use crate::operation::{ANY_VERSION, Create, Error};

/// A node's metadata, with ZooKeeper's field names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stat {
    /// The version that created the node.
    pub czxid: Version,
    /// The version that last changed its data.
    pub mzxid: Version,
    /// The last version at which a child was created or deleted.
    pub pzxid: Version,
    /// When the node was created, in milliseconds since 1970.
    pub ctime_ms: u64,
    /// When its data was replaced, milliseconds since 1970.
    pub mtime_ms: u64,
    /// How often its data was replaced.
    pub version: i32,
    /// The number of creations and deletions of children.
    pub cversion: i32,
    /// The session that owns it if it is ephemeral, or else 0.
    pub owner: u64,
    /// The length of its data, bytes.
    pub data_length: i32,
    /// How many children it has.
    pub children: i32,
}

/// A node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Node {
    pub(crate) data: Vec<u8>,
    pub(crate) children: BTreeSet<String>,
    /// The number of children ever created, which is the next sequence number.
    made: i32,
    /// Its [`Stat`], except for what is derived from the other fields.
    stat: Stat,
}

impl Node {
    pub(crate) fn stat(&self) -> Stat {
        let children = self.children.len() as i32;
        Stat {
            // Each child was created once, and each missing one was also deleted once.
            cversion: self.made.wrapping_mul(2).wrapping_sub(children),
            data_length: self.data.len() as i32,
            children,
            ..self.stat
        }
    }

    pub(crate) fn check(&self, version: i32) -> Result<(), Error> {
        match version == ANY_VERSION || version == self.stat.version {
            true => Ok(()),
            false => Err(Error::BadVersion),
        }
    }
}

/// When something happens.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) version: Version,
    pub(crate) at_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tree(BTreeMap<String, Node>);

impl Default for Tree {
    /// There is always a root.
    fn default() -> Self {
        Self(BTreeMap::from([("/".to_owned(), Node::default())]))
    }
}

/// Splits a path into the parent's path and the node's name.
pub(crate) fn split(path: &str) -> Option<(&str, &str)> {
    let (above, name) = path.rsplit_once('/')?;
    Some((if above.is_empty() { "/" } else { above }, name))
}

/// Whether the path is valid, including the sequence number of a sequential node.
pub(crate) fn can_be(create: &Create) -> bool {
    let number = if create.is_sequential { "0" } else { "" };
    let path = format!("{}{number}", create.path);
    let is_name = |name: &str| !["", ".", ".."].contains(&name) && !name.contains('\0');
    path.strip_prefix('/')
        .is_some_and(|names| names.split('/').all(is_name))
}

impl Tree {
    pub(crate) fn get(&self, path: &str) -> Result<&Node, Error> {
        self.0.get(path).ok_or(Error::NoNode)
    }

    /// Restores the previous state of a node.
    pub(crate) fn restore(&mut self, path: String, node: Option<Node>) {
        match node {
            Some(node) => drop(self.0.insert(path, node)),
            None => drop(self.0.remove(&path)),
        }
    }

    /// The number that the next sequential child of a node gets.
    pub(crate) fn next_number(&self, above: &str) -> Result<i32, Error> {
        self.get(above).map(|node| node.made)
    }

    /// Creates a node with a [valid](can_be) path, with an `owner` if it is ephemeral and with this number if
    /// it is sequential. Returns its path.
    pub(crate) fn create(
        &mut self,
        stamp: Stamp,
        create: &Create,
        owner: u64,
        number: i32,
    ) -> Result<String, Error> {
        let path = match create.is_sequential {
            true => format!("{}{number:010}", create.path),
            false => create.path.clone(),
        };
        let (above, name) = split(&path).ok_or(Error::BadArguments)?;
        if self.0.contains_key(&path) {
            return Err(Error::NodeExists);
        }
        let above = self.0.get_mut(above).ok_or(Error::NoNode)?;
        if above.stat.owner != 0 {
            return Err(Error::NoChildrenForEphemerals);
        }
        above.children.insert(name.to_owned());
        above.made = above.made.wrapping_add(1);
        above.stat.pzxid = stamp.version;
        let stat = Stat {
            czxid: stamp.version,
            mzxid: stamp.version,
            pzxid: stamp.version,
            ctime_ms: stamp.at_ms,
            mtime_ms: stamp.at_ms,
            owner,
            ..Stat::default()
        };
        let node = Node {
            data: create.data.clone(),
            stat,
            ..Node::default()
        };
        self.0.insert(path.clone(), node);
        Ok(path)
    }

    /// Deletes a node without children. Returns its owner.
    pub(crate) fn delete(&mut self, stamp: Stamp, path: &str, version: i32) -> Result<u64, Error> {
        let node = self.get(path)?;
        node.check(version)?;
        let (above, name) = split(path)
            .filter(|(_, name)| !name.is_empty())
            .ok_or(Error::BadArguments)?;
        if !node.children.is_empty() {
            return Err(Error::NotEmpty);
        }
        let owner = node.stat.owner;
        if let Some(above) = self.0.get_mut(above) {
            above.children.remove(name);
            above.stat.pzxid = stamp.version;
        }
        self.0.remove(path);
        Ok(owner)
    }

    /// Replaces a node's data.
    pub(crate) fn set(&mut self, stamp: Stamp, path: &str, data: &[u8], version: i32) -> Result<Stat, Error> {
        let node = self.0.get_mut(path).ok_or(Error::NoNode)?;
        node.check(version)?;
        data.clone_into(&mut node.data);
        node.stat.version = node.stat.version.wrapping_add(1);
        node.stat.mzxid = stamp.version;
        node.stat.mtime_ms = stamp.at_ms;
        Ok(node.stat())
    }
}
