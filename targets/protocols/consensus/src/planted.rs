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

/// Defines `info`, `Display` and `FromStr` for an enum of mutants, from its table of [`Planted`]. The table must list
/// the variants in order, with distinct names.
#[macro_export]
macro_rules! describe_mutants {
    ($mutant:ty, $table:expr) => {
        impl $mutant {
            /// The rule that it breaks, and the anomaly that it causes.
            #[must_use]
            pub const fn info(self) -> &'static $crate::Planted<Self> {
                &$table[self as usize]
            }
        }

        impl ::std::fmt::Display for $mutant {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                f.write_str(self.info().name)
            }
        }

        impl ::std::str::FromStr for $mutant {
            type Err = $crate::UnknownMutant;

            fn from_str(name: &str) -> Result<Self, Self::Err> {
                $crate::Planted::named($table, name)
            }
        }

        #[test]
        fn every_mutant_is_listed_in_order_and_found_by_name() {
            for (place, info) in $table.iter().enumerate() {
                assert_eq!(info.mutant as usize, place);
                assert_eq!(info.mutant.to_string().parse(), Ok(info.mutant));
            }
            assert!("no-such-bug".parse::<$mutant>().is_err());
        }
    };
}
