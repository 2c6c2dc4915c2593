//! The state machine: the tree, the sessions, and the last changes.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{StateMachine, Version};

use crate::changes::{Changes, What};
use crate::mutants::Mutant;
use crate::operation::{ANY_VERSION, Command, Create, Error, Output, Query, Response, Step};
use crate::sessions::{Session, Sessions};
use crate::tree::{Node, Stamp, Tree, can_be, split};

/// Nodes and sessions. Replicas that applied the same commands at the same versions are equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Znodes {
    version: Version,
    tree: Tree,
    sessions: Sessions,
    changes: Changes,
    /// Local to the node, and not replicated.
    #[serde(skip)]
    mutant: Option<Mutant>,
}

/// The effects of a command so far, for rollback if a later step fails.
#[derive(Default)]
struct Done {
    /// Whether the previous state is saved. A single step needs no rollback, because it fails without effect.
    is_kept: bool,
    /// The state of each changed node before the first step.
    before: BTreeMap<String, Option<Node>>,
    /// The ephemeral nodes that were created (`true`) or deleted, with their sessions.
    ephemeral: Vec<(u64, String, bool)>,
}

impl Znodes {
    /// A tree with only the root, and an optional mutant.
    #[must_use]
    pub fn with(mutant: Option<Mutant>) -> Self {
        Self {
            mutant,
            ..Self::default()
        }
    }

    /// The id of each session, the version of its last activity, and its timeout in milliseconds.
    pub fn sessions(&self) -> impl Iterator<Item = (u64, Version, u32)> {
        let sessions = self.sessions.iter();
        sessions.map(|(id, session)| (*id, session.heard, session.timeout_ms))
    }

    /// Executes a command, as [`StateMachine::apply`] does for an encoded one.
    pub fn execute(&mut self, version: Version, command: &Command) -> Response {
        self.version = version;
        let output = match command {
            Command::Begin { timeout_ms } => {
                let session = Session {
                    timeout_ms: *timeout_ms,
                    heard: version,
                    nodes: Default::default(),
                };
                self.sessions.insert(version.0, session);
                Ok(Output::Session(version.0))
            }
            Command::Touch(id) => match self.sessions.get_mut(id) {
                Some(session) => {
                    session.heard = version;
                    Ok(Output::Session(*id))
                }
                None => Err(Error::SessionExpired),
            },
            Command::Close(id) => self.end(*id),
            Command::Expire { session, heard } => match self.sessions.get(session) {
                Some(known) if known.heard == *heard => self.end(*session),
                _ => Ok(Output::Done),
            },
            Command::Do {
                session,
                at_ms,
                steps,
            } => match self.sessions.contains_key(session) {
                true => Ok(Output::All(self.execute_steps(*session, *at_ms, steps))),
                false => Err(Error::SessionExpired),
            },
        };
        Response {
            zxid: version,
            output,
        }
    }

    /// Executes a query, as [`StateMachine::query`] does for an encoded one.
    #[must_use]
    pub fn query_decoded(&self, query: &Query) -> Response {
        Response {
            zxid: self.version,
            output: self.read(query),
        }
    }

    fn read(&self, query: &Query) -> Result<Output, Error> {
        Ok(match query {
            Query::Exists(path) => Output::Stat(self.tree.get(path)?.stat()),
            Query::Data(path) => {
                let node = self.tree.get(path)?;
                Output::Data(node.data.clone(), node.stat())
            }
            Query::Children(path) => {
                let node = self.tree.get(path)?;
                let mut names: Vec<String> = node.children.iter().cloned().collect();
                if self.mutant == Some(Mutant::ChildrenMissLast) {
                    names.pop();
                }
                Output::Children(names, node.stat())
            }
            Query::All(all) => Output::All(all.iter().map(|query| self.read(query)).collect()),
            Query::Changes(since) => Output::Changes(self.changes.since(*since).ok_or(Error::NotTried)?),
            Query::Nothing => Output::Done,
        })
    }

    /// Executes the steps atomically, and returns the result of each.
    fn execute_steps(&mut self, session: u64, at_ms: u64, steps: &[Step]) -> Vec<Result<Output, Error>> {
        let stamp = Stamp {
            version: self.version,
            at_ms,
        };
        let mut done = Done {
            is_kept: steps.len() > 1,
            ..Done::default()
        };
        let mut output = Vec::with_capacity(steps.len());
        for step in steps {
            match self.step(session, stamp, step, &mut done) {
                Ok(result) => output.push(Ok(result)),
                Err(error) => {
                    if self.mutant != Some(Mutant::MultiInParts) {
                        self.undo(done);
                    }
                    let error_at = |at: usize| match at.cmp(&output.len()) {
                        Ordering::Less => Error::None,
                        Ordering::Equal => error,
                        Ordering::Greater => Error::NotTried,
                    };
                    return (0..steps.len()).map(|at| Err(error_at(at))).collect();
                }
            }
        }
        for (owner, path, is_created) in done.ephemeral {
            if let Some(session) = self.sessions.get_mut(&owner) {
                match is_created {
                    true => session.nodes.insert(path),
                    false => session.nodes.remove(&path),
                };
            }
        }
        output
    }

    fn undo(&mut self, done: Done) {
        self.changes.undo(self.version);
        for (path, node) in done.before {
            self.tree.restore(path, node);
        }
    }

    fn step(&mut self, session: u64, stamp: Stamp, step: &Step, done: &mut Done) -> Result<Output, Error> {
        match step {
            Step::Create(create) => self.create(session, stamp, create, done),
            Step::Delete { path, version } => {
                self.keep(path, done);
                let owner = self.tree.delete(stamp, path, *version)?;
                if owner != 0 {
                    done.ephemeral.push((owner, path.clone(), false));
                }
                self.changes.note(stamp.version, path, What::Deleted);
                Ok(Output::Done)
            }
            Step::Set { path, data, version } => {
                let node = self.tree.get(path)?;
                let found = node.stat();
                if self.mutant == Some(Mutant::EqualSetKeepsZxid) && node.data == *data {
                    return Ok(Output::Stat(found));
                }
                let is_late =
                    self.mutant == Some(Mutant::SetTakesOlderVersion) && *version == found.version - 1;
                let version = if is_late { ANY_VERSION } else { *version };
                self.keep(path, done);
                let stat = self.tree.set(stamp, path, data, version)?;
                self.changes.note(stamp.version, path, What::Set);
                Ok(Output::Stat(stat))
            }
            Step::Check { path, version } => self.tree.get(path)?.check(*version).map(|()| Output::Done),
        }
    }

    fn create(
        &mut self,
        session: u64,
        stamp: Stamp,
        create: &Create,
        done: &mut Done,
    ) -> Result<Output, Error> {
        let (above, _) = split(&create.path)
            .filter(|_| can_be(create))
            .ok_or(Error::BadArguments)?;
        let number = match self.mutant {
            Some(Mutant::SequenceNumberTwice) => self.tree.get(above)?.stat().children,
            _ => self.tree.next_number(above)?,
        };
        self.keep(above, done);
        let owner = if create.is_ephemeral { session } else { 0 };
        let path = self.tree.create(stamp, create, owner, number)?;
        done.before.entry(path.clone()).or_default();
        if create.is_ephemeral {
            done.ephemeral.push((session, path.clone(), true));
        }
        self.changes.note(stamp.version, &path, What::Created);
        let stat = self.tree.get(&path)?.stat();
        Ok(Output::Created(path, stat))
    }

    /// Saves a node and its parent for rollback, if a later step may fail.
    fn keep(&self, path: &str, done: &mut Done) {
        if !done.is_kept {
            return;
        }
        let above = split(path).map(|(above, _)| above);
        for path in above.into_iter().chain([path]) {
            // A copy includes the names of all children, so one per step would be too slow in a large tree.
            if !done.before.contains_key(path) {
                let node = self.tree.get(path).ok().cloned();
                done.before.insert(path.to_owned(), node);
            }
        }
    }

    /// Ends a session with its ephemeral nodes.
    fn end(&mut self, id: u64) -> Result<Output, Error> {
        let session = self.sessions.remove(&id).ok_or(Error::SessionExpired)?;
        let mut paths = session.nodes;
        if self.mutant == Some(Mutant::SessionEndTakesNewest)
            && let Some((_, newest)) = self.sessions.last_key_value()
        {
            paths.extend(newest.nodes.iter().cloned());
        }
        let delete = |path| Step::Delete {
            path,
            version: ANY_VERSION,
        };
        let steps: Vec<Step> = paths.into_iter().map(delete).collect();
        self.execute_steps(id, 0, &steps);
        Ok(Output::Done)
    }
}

impl StateMachine for Znodes {
    fn apply(&mut self, version: Version, command: &[u8]) -> Vec<u8> {
        match Command::decode(command) {
            Some(command) => self.execute(version, &command),
            None => Response {
                zxid: self.version,
                output: Err(Error::Malformed),
            },
        }
        .encode()
    }

    fn query(&self, query: &[u8]) -> Vec<u8> {
        match Query::decode(query) {
            Some(query) => self.query_decoded(&query),
            None => Response {
                zxid: self.version,
                output: Err(Error::Malformed),
            },
        }
        .encode()
    }

    fn snapshot(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("plain data always encodes into a vector")
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        let restored: Self = postcard::from_bytes(snapshot).map_err(
            |_| "not a znodes snapshot; run the same service on all nodes, with empty data directories",
        )?;
        *self = Self {
            mutant: self.mutant,
            ..restored
        };
        Ok(())
    }
}
