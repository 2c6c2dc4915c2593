//! Building certificates for registers from the results of the algorithms. The validator does not trust this code.

use std::time::Instant;

use super::{Certificate, Counted, Linearization, Proof};
use crate::budget::{Budget, LimitExceeded};
use crate::counterexample::Counterexample;
use crate::frontier::{self, Register, register_ops};
use crate::history::{History, Key};
use crate::linearizable::{Options, Verdict, is_linearizable};
use crate::lower::{KeyOps, split};
use crate::zones;

/// Why there is no certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NoCertificate {
    /// The verdict is unknown.
    #[error("there is no verdict to certify")]
    NoVerdict,
    /// The violation depends on versions that are part of the values, and certificates cover only the values.
    #[error("the values alone are linearizable, and a witness cannot include versions")]
    ByVersions,
    /// The search for an order reached a limit.
    #[error("{exceeded} while searching for an order of the ops on key {key}")]
    LimitExceeded {
        /// The key.
        key: Key,
        /// The limit.
        exceeded: LimitExceeded,
    },
    /// The search found no order for a valid verdict, which is a bug in this crate.
    #[error(
        "two searches disagree on key {key}: this is a bug in the checker; please report it with this \
         history"
    )]
    Disagreement {
        /// The key.
        key: Key,
    },
}

/// A certificate for `verdict`, which [`crate::linearizable::check_linearizable`] returned for `history`. It finds an
/// order for each key in turn, within the limits of `options`. That takes O(n log n) if values are unique, and
/// otherwise as long as the check.
///
/// # Errors
/// If there is no verdict, a limit is reached, or the violation depends on versions.
pub fn certify(
    history: &History,
    verdict: &Verdict,
    options: &Options,
) -> Result<Certificate, NoCertificate> {
    match verdict {
        Verdict::Unknown(_) => Err(NoCertificate::NoVerdict),
        Verdict::Invalid(found) if is_by_versions(found, options) => Err(NoCertificate::ByVersions),
        Verdict::Invalid(found) => Ok(invalid(found)),
        Verdict::Valid => {
            let deadline = options.time_limit.map(|limit| Instant::now() + limit);
            let linearization = |key: KeyOps| {
                let budget = Budget::new(deadline, options.memory_limit_bytes);
                let order = order(&key, &budget)?;
                let index = |position: u32| history.index_of(key.ops[position as usize].op as usize).0;
                Ok(Linearization {
                    object: Some(key.key.to_string()),
                    order: order.into_iter().map(index).collect(),
                })
            };
            let linearizations = split(history).into_iter().map(linearization);
            Ok(Certificate::Valid {
                linearizations: linearizations.collect::<Result<_, _>>()?,
            })
        }
    }
}

/// Whether the values of a counterexample are linearizable, so that only its versions are wrong. No search has
/// confirmed it then.
fn is_by_versions(found: &Counterexample, options: &Options) -> bool {
    let alone = || History {
        ops: found.ops.iter().map(|evidence| evidence.op.clone()).collect(),
        ..History::default()
    };
    found.verified_by.is_empty() && is_linearizable(&alone(), options) == Ok(true)
}

/// A linearization of a key that has one, by positions.
fn order(key: &KeyOps, budget: &Budget) -> Result<Vec<u32>, NoCertificate> {
    if let Some(order) = zones::linearize(key) {
        return Ok(order);
    }
    match frontier::search(&Register, &register_ops(key), budget, true) {
        Ok(frontier::SearchResult::Linearizable(order)) => Ok(order),
        Ok(frontier::SearchResult::Stuck(_)) => Err(NoCertificate::Disagreement { key: key.key }),
        Err(exceeded) => Err(NoCertificate::LimitExceeded {
            key: key.key,
            exceeded,
        }),
    }
}

fn invalid(found: &Counterexample) -> Certificate {
    let part = || {
        let counted = found.ops.iter().map(|evidence| Counted {
            op: evidence.index.0,
            weakened: evidence.weakened,
        });
        Proof::SubHistory {
            ops: counted.collect(),
        }
    };
    Certificate::Invalid {
        object: Some(found.key.to_string()),
        proof: found.proof.clone().unwrap_or_else(part),
    }
}
