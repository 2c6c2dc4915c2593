//! Descriptions of mutants.

/// Describes a mutant: a deliberate bug, the rule that it violates, and its symptom.
#[derive(Clone, Copy, Debug)]
pub struct MutantDescription<M> {
    /// The mutant.
    pub mutant: M,
    /// The name without the protocol prefix, such as `commit-older-term`.
    pub name: &'static str,
    /// The rule that the mutant violates, with a reference to the paper or the modeled system.
    pub breaks: &'static str,
    /// The anomaly to expect.
    pub anomaly: &'static str,
}

/// No mutant has this name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown mutant `{0}`")]
pub struct UnknownMutant(pub String);

impl<M: Copy> MutantDescription<M> {
    /// Finds the mutant called `name` in `all`.
    ///
    /// # Errors
    /// If there is none.
    pub fn named(all: &[Self], name: &str) -> Result<M, UnknownMutant> {
        let found = all.iter().find(|description| description.name == name);
        found
            .map(|description| description.mutant)
            .ok_or_else(|| UnknownMutant(name.to_owned()))
    }
}

/// Defines `info`, `Display` and `FromStr` for an enum of mutants, from its table of [`MutantDescription`]. The table
/// must list the variants in order, with distinct names.
#[macro_export]
macro_rules! describe_mutants {
    ($mutant:ty, $table:expr) => {
        impl $mutant {
            /// The rule that it breaks, and the anomaly that it causes.
            #[must_use]
            pub const fn info(self) -> &'static $crate::MutantDescription<Self> {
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
                $crate::MutantDescription::named($table, name)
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
