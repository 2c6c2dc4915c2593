//! The model that checks a workload, and what the harness needs to know about it.

use std::fmt;
use std::io::Read;

use splitbrain_checker::call::Call;
use splitbrain_checker::codec::{self, Format, Imported};
use splitbrain_checker::history::ReadError;
use splitbrain_checker::model::BuiltIn;

use crate::custom::Checker;

/// The model that checks a history.
#[derive(Clone, Copy)]
pub enum Model {
    /// A model of the checker crate.
    BuiltIn(BuiltIn),
    /// A checker from another crate.
    Custom(&'static dyn Checker),
}

impl Model {
    /// Its name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::BuiltIn(model) => model.name(),
            Self::Custom(checker) => checker.name(),
        }
    }

    /// Whether a correct system can violate it on a slow machine, because it involves leases. A custom model may do so.
    #[must_use]
    pub fn depends_on_time(self) -> bool {
        matches!(
            self.built_in(),
            None | Some(BuiltIn::Lock | BuiltIn::FencedLock | BuiltIn::LeasedLock | BuiltIn::LeaseExpiry)
        )
    }

    /// The built-in model, if it is one.
    #[must_use]
    pub fn built_in(self) -> Option<BuiltIn> {
        match self {
            Self::BuiltIn(model) => Some(model),
            Self::Custom(_) => None,
        }
    }

    /// Reads a history as this model expects it. A custom checker gets the operations exactly as they were recorded.
    ///
    /// # Errors
    /// If the input is not a history. `name` names it in the message.
    pub fn read(
        self,
        input: &mut dyn Read,
        format: Option<Format>,
        name: &str,
    ) -> Result<Imported, ReadError> {
        match self {
            Self::BuiltIn(_) => codec::read_from(input, format, name),
            Self::Custom(checker) if checker.keeps_case() => codec::read_keeping_case(input, format, name),
            Self::Custom(_) => codec::read_verbatim(input, format, name),
        }
    }

    fn is_one_of(self, models: &[BuiltIn]) -> bool {
        self.built_in().is_some_and(|model| models.contains(&model))
    }

    /// Whether it checks an invariant of its workload instead of a consistency model.
    #[must_use]
    pub fn has_rule(self) -> bool {
        self.built_in().is_none_or(BuiltIn::has_rule)
    }

    /// That invariant as a clause, for the models of workloads.
    #[must_use]
    pub fn rule(self) -> Option<&'static str> {
        Some(match self {
            Self::Custom(checker) => checker.rule(),
            Self::BuiltIn(BuiltIn::Kafka) => "every message keeps its offset, and consumers skip no messages",
            Self::BuiltIn(BuiltIn::OverdraftBank) => "every read of all accounts returns the same total",
            Self::BuiltIn(BuiltIn::LeasedLock) => {
                "each holder gets a greater token than the previous one, and no update under the lock is lost"
            }
            Self::BuiltIn(BuiltIn::LeaseExpiry) => "no lease expires before its TTL, or long after it",
            Self::BuiltIn(BuiltIn::Watch) => "every watcher receives every change once, in order",
            Self::BuiltIn(BuiltIn::UniqueIds) => "no id is issued twice",
            Self::BuiltIn(BuiltIn::Echo) => "every payload is returned unchanged",
            Self::BuiltIn(_) => return None,
        })
    }

    /// Whether a violation of its rule in a prefix of a history is also one of the whole history.
    #[must_use]
    pub fn is_rule_prefix_closed(self) -> bool {
        match self {
            Self::Custom(checker) => checker.is_prefix_closed(),
            // A message that has not been polled yet may still be.
            Self::BuiltIn(model) => model != BuiltIn::Kafka,
        }
    }

    /// Whether it can be checked for eventual consistency.
    #[must_use]
    pub fn is_eventual(self) -> bool {
        self.built_in().is_some_and(BuiltIn::is_eventual)
    }

    /// Whether its operations add elements to a set and read all of them.
    #[must_use]
    pub fn is_set(self) -> bool {
        self.is_one_of(&[BuiltIn::Set, BuiltIn::Broadcast])
    }

    /// Whether its operations are transactions, which have isolation levels.
    #[must_use]
    pub fn has_transactions(self) -> bool {
        self.is_one_of(&[BuiltIn::ListAppend, BuiltIn::MultiRegister])
    }

    /// Whether one operation may need several objects.
    #[must_use]
    pub fn spans_objects(self) -> bool {
        self.has_transactions() || self.is_one_of(&[BuiltIn::OverdraftBank, BuiltIn::Kafka])
    }

    /// Whether its workloads may use `--keys`.
    #[must_use]
    pub fn has_keys(self) -> bool {
        self.built_in().is_none()
            || self.spans_objects()
            || self.is_one_of(&[BuiltIn::LeasedLock, BuiltIn::Watch, BuiltIn::Register])
    }

    /// Whether its workloads may use `--ops-per-key`.
    #[must_use]
    pub fn replaces_keys(self) -> bool {
        self.built_in().is_none() || self.has_transactions() || self.is_one_of(&[BuiltIn::Register])
    }

    /// Whether it has read-only operations. A dequeue is not one.
    #[must_use]
    pub fn has_reads(self) -> bool {
        !self.is_one_of(&[BuiltIn::Queue, BuiltIn::FifoQueue])
    }

    /// Whether all of these calls are read-only operations of a built-in model.
    #[must_use]
    pub fn has_only_reads(self, calls: &[Call]) -> bool {
        self.built_in().is_some() && calls.iter().all(|call| &*call.f == "read")
    }

    /// Whether its calls request leases of a duration.
    #[must_use]
    pub fn has_leases(self) -> bool {
        self.is_one_of(&[BuiltIn::LeasedLock, BuiltIn::LeaseExpiry])
    }
}

impl From<BuiltIn> for Model {
    fn from(model: BuiltIn) -> Self {
        Self::BuiltIn(model)
    }
}

impl fmt::Display for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Debug for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::call::Datum;
    use splitbrain_checker::codec::Content;
    use splitbrain_checker::history::Outcome;
    use splitbrain_checker::linearizable::Options;
    use splitbrain_checker::model::BadCall;

    use super::*;
    use crate::custom::Verdict;

    struct Undecided;

    impl Checker for Undecided {
        fn name(&self) -> &'static str {
            "undecided"
        }

        fn rule(&self) -> &'static str {
            "none"
        }

        fn check(&self, _: &[Call], _: &Options) -> Result<Verdict, BadCall> {
            Ok(Verdict::Unknown(String::new()))
        }
    }

    #[test]
    fn a_custom_checker_gets_operations_as_they_were_recorded() {
        let history = r#"
            {"process":0,"type":"invoke","f":"cas","value":[1,2]}
            {"process":0,"type":"ok","f":"cas","value":false}
            {"process":0,"type":"invoke","f":"append","value":7}
            {"process":0,"type":"ok","f":"append","value":12}
            {"process":0,"type":"invoke","f":"append","value":8}
            {"process":0,"type":"info","f":"append","value":8}
        "#;
        let read = Model::Custom(&Undecided).read(&mut history.as_bytes(), Some(Format::ElleJson), "test");
        let Content::Calls(calls) = read.unwrap().content else {
            panic!("these are calls");
        };
        let ends: Vec<_> = calls
            .calls
            .into_iter()
            .map(|call| (call.outcome, call.answer))
            .collect();
        let expected = [
            (Outcome::Ok, Some(Datum::Bool(false))),
            (Outcome::Ok, Some(Datum::Int(12))),
            (Outcome::Info, None),
        ];
        assert_eq!(ends, expected);
    }
}
