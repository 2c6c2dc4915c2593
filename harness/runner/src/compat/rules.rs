//! The former paths of rules that are now in the checker.

/// See [`splitbrain_checker::lost_writes`].
pub mod lost {
    use splitbrain_checker::history::{History, Op, VersionScope};
    use splitbrain_checker::lost_writes;

    /// See [`lost_writes::Lost`].
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct Lost {
        /// The acknowledged updates.
        pub acknowledged: u64,
        /// Those that were lost.
        pub lost: u64,
        /// The evidence for one of them.
        pub reason: Option<String>,
    }

    /// See [`lost_writes::lost`].
    pub fn lost(history: &History, versions: VersionScope, is_witness: impl Fn(&Op) -> bool) -> Lost {
        let found = lost_writes::lost(history, versions, is_witness);
        Lost {
            acknowledged: found.acknowledged,
            lost: found.lost,
            reason: found.reason,
        }
    }
}

/// See [`splitbrain_checker::versions`].
pub mod shared_versions {
    use std::borrow::Cow;

    use splitbrain_checker::consistency::Consistency;
    use splitbrain_checker::history::{History, Key, Value, VersionScope};
    use splitbrain_checker::versions;
    use splitbrain_reports::results::ClaimVerdict;

    use crate::check::results::explain_shared_versions;

    /// See [`versions::Ordered`].
    pub struct Ordered<'a> {
        /// The history. It is owned if versions were removed.
        pub history: Cow<'a, History>,
        /// The scope within which its versions can be compared.
        pub versions: Option<VersionScope>,
    }

    impl<'a> Ordered<'a> {
        /// See [`versions::Ordered::new`].
        pub fn new(history: &'a History, versions: Option<VersionScope>, must_differ: bool) -> Self {
            let ordered = versions::Ordered::new(history, versions, must_differ);
            Self {
                history: ordered.history,
                versions: ordered.versions,
            }
        }

        /// See [`explain_shared_versions`].
        pub fn explained(&self, model: Consistency, verdict: ClaimVerdict, reason: String) -> String {
            let mut ordered = versions::Ordered::new(&self.history, self.versions, true);
            ordered.history.clone_from(&self.history);
            explain_shared_versions(&ordered, model, verdict, reason)
        }
    }

    /// See [`versions::Writes`].
    pub struct Writes(versions::Writes);

    impl Writes {
        /// See [`versions::Writes::of`].
        pub fn of(history: &History) -> Self {
            Self(versions::Writes::of(history))
        }

        /// See [`versions::Writes::are_concurrent`].
        pub fn at_once(&self, key: Key, values: [Option<Value>; 2]) -> bool {
            self.0.are_concurrent(key, values)
        }
    }
}
