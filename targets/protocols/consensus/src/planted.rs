//! Planted bugs, described.

/// A bug that can be planted into a protocol, what it breaks, and how it shows.
#[derive(Clone, Copy, Debug)]
pub struct Planted<M> {
    /// The bug.
    pub mutant: M,
    /// Its name, without the protocol's: `commit-older-term`.
    pub name: &'static str,
    /// The rule that it breaks, with its place in the papers or in the system that is modelled.
    pub breaks: &'static str,
    /// The anomaly to expect.
    pub anomaly: &'static str,
}

/// There is no planted bug of that name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown mutant `{0}`")]
pub struct UnknownMutant(pub String);

impl<M: Copy> Planted<M> {
    /// The bug of this name among `all`.
    ///
    /// # Errors
    /// If there is none.
    pub fn named(all: &[Self], name: &str) -> Result<M, UnknownMutant> {
        let found = all.iter().find(|planted| planted.name == name);
        found
            .map(|planted| planted.mutant)
            .ok_or_else(|| UnknownMutant(name.to_owned()))
    }
}
