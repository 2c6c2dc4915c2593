//! Prepares an imported history for a check, or for the verification of a witness.

use std::path::Path;

use splitbrain_checker::call::Datum;
use splitbrain_checker::codec::{Content, Imported};
use splitbrain_checker::history::{Action, DataModel, History, Op, Parsed};
use splitbrain_checker::model::{BuiltIn, expand_drains};

use crate::counterexample::bad_call;
use crate::{Error, Model, Result};

/// Expands the drains of queues, and sets the `initial` value of registers or counters.
pub fn prepare(read: &mut Imported, initial: Option<&Datum>, file: &Path) -> Result<()> {
    if let Content::Calls(calls) = &mut read.content {
        expand_drains(calls).map_err(|bad| bad_call(read, file, &bad))?;
    }
    match (&mut read.content, initial) {
        (_, None | Some(Datum::Nil)) => Ok(()),
        (Content::Calls(calls), Some(initial)) => {
            calls.initial = Some(initial.clone());
            Ok(())
        }
        (Content::Native(_), Some(initial)) => Err(Error::Usage(format!(
            "registers in a native history start as nil, so those in {} cannot start as {initial}; omit \
             --initial",
            file.display()
        ))),
    }
}

/// The model of a native history: that of its header, or the other kind of register if it suits.
pub fn native_model(parsed: &Parsed, asked: Option<Model>, file: &Path) -> Result<BuiltIn> {
    let is_cas = |op: &Op| matches!(op.action, Action::Cas { .. });
    let has_cas = parsed.history.ops.iter().any(is_cas);
    let of_header = match parsed.header.model {
        DataModel::Register => BuiltIn::Register,
        DataModel::CasRegister => BuiltIn::CasRegister,
    };
    match asked {
        None => Ok(of_header),
        Some(Model::BuiltIn(BuiltIn::CasRegister)) => Ok(BuiltIn::CasRegister),
        Some(Model::BuiltIn(BuiltIn::Register)) if !has_cas => Ok(BuiltIn::Register),
        Some(model) => Err(Error::Usage(format!(
            "contradiction: {} contains registers{} and cannot be checked as `{model}`; omit --model, or first convert it \
             with `splitbrain export --to jepsen-edn`",
            file.display(),
            if has_cas { " with cas" } else { "" }
        ))),
    }
}

/// The calls as registers of integers, where `model` is one of registers and they are such: then they are checked, and
/// certificates are verified, as those.
pub fn as_registers(read: &Imported, model: BuiltIn) -> Option<History> {
    let is_register = matches!(model, BuiltIn::Register | BuiltIn::CasRegister);
    let has_cas = |history: &History| (history.ops.iter()).any(|op| matches!(op.action, Action::Cas { .. }));
    read.registers()
        .filter(|history| is_register && !(model == BuiltIn::Register && has_cas(history)))
}
