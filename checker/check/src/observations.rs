//! Whether a valid history could have been invalid.

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::{Call, Calls};
use splitbrain_checker::history::{Action, History, Op, Outcome as OpOutcome};
use splitbrain_checker::model::BuiltIn;

use crate::{Model, Outcome};

/// Why a valid verdict is weak evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Weakness {
    /// No operation returned a result.
    NothingRead,
    /// The same for a model of another crate, whose other operations may have returned results that were checked.
    NoDeclaredRead,
    /// Only the results of compare-and-set could have been wrong.
    OnlyCas,
    /// The reads could have shown only a value that nobody wrote.
    NoUpdate,
    /// The same for a set or a queue, whose main property is that elements stay.
    NoElement,
}

impl Weakness {
    /// Whether the history could not have failed.
    fn is_vacuous(self) -> bool {
        matches!(self, Self::NothingRead | Self::NoElement)
    }

    fn text(self) -> &'static str {
        match self {
            Self::NothingRead => "nothing was read: no op returned a result that could have been wrong",
            Self::NoDeclaredRead => {
                "nothing was read by an op that the model declares as a read, so this verdict may be weak evidence"
            }
            Self::OnlyCas => {
                "no read completed: only cas results could have been wrong, so this verdict is weaker evidence than usual"
            }
            Self::NoUpdate => "no update was acknowledged, so none could have been lost",
            Self::NoElement => "no element was acknowledged, so none could have been lost",
        }
    }
}

impl Outcome {
    /// Makes a valid verdict unknown if the history could not have failed, and otherwise adds a warning.
    pub fn weaken(&mut self, weakness: Option<Weakness>) {
        match weakness.filter(|_| self.verdict == ClaimVerdict::Valid) {
            Some(it) if it.is_vacuous() => {
                (self.verdict, self.reason) = (ClaimVerdict::Unknown, it.text().to_owned());
            }
            Some(it) if !self.warnings.iter().any(|known| known == it.text()) => {
                self.warnings.push(it.text().to_owned());
            }
            _ => {}
        }
    }
}

pub(crate) fn of_registers(history: &History) -> Option<Weakness> {
    let has = |test: &dyn Fn(&Op) -> bool| history.ops.iter().any(test);
    if has(&|op| op.outcome == OpOutcome::Ok && op.action == Action::Read) {
        let has_update = has(&|op| op.outcome == OpOutcome::Ok && op.action != Action::Read);
        return (!has_update).then_some(Weakness::NoUpdate);
    }
    // A cas that finds another value has a result too.
    let has_cas = has(&|op| op.outcome != OpOutcome::Info && matches!(op.action, Action::Cas { .. }));
    Some(if has_cas {
        Weakness::OnlyCas
    } else {
        Weakness::NothingRead
    })
}

/// The kinds of evidence that the calls of a history have provided so far.
#[derive(Default)]
pub(crate) struct Evidence {
    has_result: bool,
    has_read: bool,
    has_update: bool,
    /// Whether a read returned an element, which shows that an indeterminate update succeeded.
    has_element: bool,
}

impl Evidence {
    /// Takes a call into account.
    pub(crate) fn add(&mut self, call: &Call, model: Model) {
        self.has_read |= model.observes(call);
        if call.outcome == OpOutcome::Ok {
            self.has_result = true;
            self.has_update |= model.may_update(call);
            // A streamed read lacks its result if that is a long list.
            let result = call.answer.as_ref();
            self.has_element |= result.is_none_or(|it| it.elements().is_some_and(|it| !it.is_empty()));
        }
    }

    /// Why a valid verdict would be weak evidence. Once this is `None`, further calls do not change it.
    pub(crate) fn weakness(&self, model: Model) -> Option<Weakness> {
        match model.built_in() {
            None if !self.has_result && !self.has_read => Some(Weakness::NothingRead),
            None => (!self.has_read).then_some(Weakness::NoDeclaredRead),
            Some(_) if !self.has_read => Some(Weakness::NothingRead),
            Some(_) if self.has_update => None,
            Some(_) if model.is_set() && !self.has_element => Some(Weakness::NoElement),
            Some(BuiltIn::Queue | BuiltIn::FifoQueue | BuiltIn::Stack) => Some(Weakness::NoElement),
            Some(_) => Some(Weakness::NoUpdate),
        }
    }
}

pub(crate) fn of_calls(calls: &Calls, model: Model) -> Option<Weakness> {
    let mut evidence = Evidence::default();
    for call in &calls.calls {
        evidence.add(call, model);
        evidence.weakness(model)?;
    }
    evidence.weakness(model)
}

/// The weakness of a history, given whether any operation returned a result.
pub(crate) fn unless(is_observed: bool) -> Option<Weakness> {
    (!is_observed).then_some(Weakness::NothingRead)
}
