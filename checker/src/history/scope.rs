//! The scope within which a system's versions are comparable.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// How a system numbers its writes, which determines the [versions](super::Version) that can be compared.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Hash,
    Serialize,
    Deserialize,
    strum::Display,
    strum::IntoStaticStr,
)]
#[strum(serialize_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum VersionScope {
    /// One sequence for all keys, such as a Raft index, a zxid or etcd's revision. A greater version is a later write,
    /// regardless of its key.
    AllKeys,
    /// One sequence per key, so versions of different keys are not comparable. This is the default.
    #[default]
    PerKey,
    /// The reported versions do not order writes, and are ignored.
    None,
    /// One sequence per key that is part of the register's value, as in Jepsen's etcd test, whose reads return
    /// `[version value]`. The versions must then be linearizable too.
    #[serde(skip)]
    InValues,
}

impl VersionScope {
    /// The scopes that a system can declare.
    pub const ALL: [Self; 3] = [Self::AllKeys, Self::PerKey, Self::None];

    /// Its name, as in files.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The error for a name that is not a [`VersionScope`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the version scope must be `all-keys`, `per-key` or `none`, not `{0}`")]
pub struct UnknownScope(String);

impl FromStr for VersionScope {
    type Err = UnknownScope;

    fn from_str(name: &str) -> Result<Self, UnknownScope> {
        let mut all = Self::ALL.into_iter();
        all.find(|scope| scope.name() == name)
            .ok_or_else(|| UnknownScope(name.to_owned()))
    }
}
