//! Checks a native history against one model. Each read mode is checked separately, so that a violation names its mode.

use std::path::Path;

use splitbrain_check::{Claim, Input, Outcome, Registers, check};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, History, Op, ReadModeId, VersionScope};
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::results::ClaimVerdict;

use super::check::CheckArgs;
use crate::check::results::explain_shared_versions;
use crate::failure::Result;
use crate::names;
use crate::output;

/// The label for reads without a mode, in a history in which other reads have one.
pub(super) const NAMELESS: &str = "reads without a mode";

/// Checks the requested mode, or else each mode separately. Linearizable modes must also be linearizable
/// together, because they read the same register. Also returns the name of the model that was checked.
pub(super) fn check_modes(
    history: &History,
    versions: Option<VersionScope>,
    file: &Path,
    claim: &Claim,
    args: &CheckArgs,
) -> Result<(&'static str, Outcome)> {
    let (model, options, requested) = (claim.consistency(), args.options(), args.by.read_mode());
    if claim.guarantee.is_none()
        && requested.is_none()
        && options.certifies
        && file.join("test.json").is_file()
    {
        output::note_once(
            "note: for a witness, every read mode is checked for linearizability, even if the run claims less; \
             select one with --read-mode",
        );
    }
    let is_joint = model == Consistency::Linearizable;
    let ordered = Ordered::new(
        history,
        versions,
        is_joint || versions == Some(VersionScope::InValues),
    );
    let history = &*ordered.history;
    // Each check gets the remaining time divided by `parts`.
    let check_part = |part: &History, read_mode: Option<&str>, parts: u32| -> Result<Outcome> {
        let registers = Registers {
            read_mode,
            is_preliminary: read_mode != requested,
            ..Registers::new(part, ordered.versions)
        };
        let mut found = check(Input::Registers(registers), claim, &options.for_part(parts))?;
        found.reason = explain_shared_versions(&ordered, model, found.verdict, found.reason);
        Ok(found)
    };
    if let Some(mode) = requested {
        return Ok((
            model.name(),
            check_part(&of_mode(history, mode, file)?, requested, 1)?,
        ));
    }
    if history.read_modes.len() <= 1 {
        return Ok((model.name(), check_part(history, None, 1)?));
    }
    note_modes(history, file, "");
    let (mut undecided, mut warnings, mut names) = (None, Vec::new(), Vec::new());
    // Each read mode gets a share of the time, so that a slow check cannot hide another mode's violation. So
    // do the reads without a mode, and the combined check.
    let shares = (1..=history.read_modes.len() as u32 + 2).rev();
    for ((name, part), shares) in parts(history).zip(shares) {
        let mut found = check_part(&part, Some(&name), shares)?;
        found.reason = format!("{name}: {}", found.reason);
        match found.verdict {
            ClaimVerdict::Invalid => return Ok((model.name(), found)),
            ClaimVerdict::Unknown => undecided = undecided.or(Some(found)),
            ClaimVerdict::Valid => {
                warnings.extend(found.warnings.iter().map(|warning| format!("{name}: {warning}")));
            }
        }
        names.push(name);
    }
    let mut combined = match is_joint {
        true => check_part(history, None, 1)?,
        false => Outcome::empty(history.ops.len(), ClaimVerdict::Valid),
    };
    match undecided {
        Some(_) if combined.verdict == ClaimVerdict::Invalid => return Ok((model.name(), combined)),
        Some(undecided) => return Ok((model.name(), undecided)),
        None => {}
    }
    match combined.verdict {
        ClaimVerdict::Valid => {
            (combined.reason, combined.warnings) = (held_for_each(history, model.name()), warnings);
        }
        _ => combined.reason = not_together(&names.join(", "), &combined.reason),
    }
    Ok((model.name(), combined))
}

/// Notes that the read modes of a history are checked separately, `against` something.
pub(super) fn note_modes(history: &History, file: &Path, against: &str) {
    output::note(&format!(
        "note: {} has the read modes {}, each of which is checked separately{against}",
        file.display(),
        history.read_modes.join(", ")
    ));
}

/// The reason of a pass in which all read modes satisfied this model.
pub(super) fn held_for_each(history: &History, model: &str) -> String {
    let (ops, names) = (history.ops.len(), history.read_modes.join(", "));
    let also = if model == Consistency::Linearizable.name() {
        ", and for all together"
    } else {
        ""
    };
    format!("held over {ops} ops for each of the read modes {names}{also}")
}

/// The reason of read modes that are not valid together.
pub(super) fn not_together(names: &str, reason: &str) -> String {
    format!("each of {names} is valid separately, but not together: {reason}")
}

/// Splits a history by read mode. Each part has the reads of one mode and all updates. Successful reads
/// without a mode form another part.
fn parts(history: &History) -> impl Iterator<Item = (String, History)> + '_ {
    let modes = history.read_modes.iter().enumerate();
    let named = modes.map(|(at, name)| (name.clone(), history.for_read_mode(ReadModeId(at as u8))));
    let is_nameless = |op: &Op| op.action == Action::Read && op.read_mode.is_none();
    let nameless = history.ops.iter().any(is_nameless);
    let rest = nameless.then(|| {
        let part = history.filter(|op| op.action != Action::Read || op.read_mode.is_none());
        (NAMELESS.to_owned(), part)
    });
    named.chain(rest)
}

/// All updates, and the reads of one mode.
pub(super) fn of_mode(history: &History, mode: &str, file: &Path) -> Result<History> {
    let found = history.read_modes.iter().position(|name| name == mode);
    let index = found.ok_or_else(|| {
        let what = format!("read mode of {}", file.display());
        names::unknown(&what, mode, history.read_modes.iter().map(String::as_str))
    })?;
    Ok(history.for_read_mode(ReadModeId(index as u8)))
}
