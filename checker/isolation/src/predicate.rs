//! The conditions by which a transaction selects rows.

use std::ops::RangeInclusive;

use splitbrain_checker::call::Datum;

use crate::messages::shown;
use crate::micro_ops::sequence;

/// A condition on the value of a row. A row that does not exist has the value nil, and never matches.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Predicate {
    All,
    Equal(Datum),
    Remainder { modulus: i64, remainder: i64 },
    Range(RangeInclusive<i64>),
}

impl Predicate {
    /// Parses a predicate of Elle's, or a comparison.
    pub(crate) fn parse(text: &Datum) -> Result<Self, String> {
        let parsed = match sequence(text) {
            Some([name, operands @ ..]) => name
                .as_name()
                .and_then(|name| Self::with_operands(name, operands)),
            _ => (*text == Datum::Bool(true) || text.as_name() == Some("true")).then_some(Self::All),
        };
        parsed.ok_or_else(|| {
            format!(
                "the predicate {} is not supported; use :true, [:= value], [:mod divisor remainder], [:< n], [:<= n], [:> n], \
                 [:>= n] or [:between low high], with integers and a positive divisor",
                shown(text)
            )
        })
    }

    fn with_operands(name: &str, operands: &[Datum]) -> Option<Self> {
        Some(match (name, operands) {
            ("=", [value]) => Self::Equal(value.clone()),
            ("mod", &[Datum::Int(modulus @ 1..), Datum::Int(remainder)]) => {
                Self::Remainder { modulus, remainder }
            }
            ("<", [Datum::Int(bound)]) => Self::Range(i64::MIN..=bound.checked_sub(1)?),
            ("<=", [Datum::Int(bound)]) => Self::Range(i64::MIN..=*bound),
            (">", [Datum::Int(bound)]) => Self::Range(bound.checked_add(1)?..=i64::MAX),
            (">=", [Datum::Int(bound)]) => Self::Range(*bound..=i64::MAX),
            ("between", [Datum::Int(low), Datum::Int(high)]) => Self::Range(*low..=*high),
            _ => return None,
        })
    }

    /// Whether it applies only to integers.
    pub(crate) fn is_numeric(&self) -> bool {
        matches!(self, Self::Remainder { .. } | Self::Range(_))
    }

    pub(crate) fn matches(&self, value: &Datum) -> bool {
        match (self, value) {
            (_, Datum::Nil) => false,
            (Self::All, _) => true,
            (Self::Equal(other), _) => other == value,
            (Self::Remainder { modulus, remainder }, Datum::Int(value)) => {
                value.rem_euclid(*modulus) == *remainder
            }
            (Self::Range(range), Datum::Int(value)) => range.contains(value),
            _ => false,
        }
    }

    /// The least and the greatest value that can match, if they are known.
    pub(crate) fn bounds(&self) -> Option<[Datum; 2]> {
        match self {
            Self::Equal(value) => Some([value.clone(), value.clone()]),
            Self::Range(range) => Some([*range.start(), *range.end()].map(Datum::Int)),
            Self::All | Self::Remainder { .. } => None,
        }
    }
}
