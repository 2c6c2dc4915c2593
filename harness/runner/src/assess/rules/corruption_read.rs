//! A corrupted file tests something only if its node reads it.

use std::collections::BTreeSet;

use splitbrain_nemesis::schedule::{FaultKind, FaultSpec};
use splitbrain_reports::results::{Condition, FaultRecord};

use crate::assess::Recording;
use crate::assess::names::CORRUPTION_READ;
use crate::assess::outcome::{Outcome, condition, conditions};
use crate::recording::CorruptedFile;

/// How many files a message lists.
const LISTED_MAX: usize = 8;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    conditions(was_read(&run.facts.teardown.corrupted_files).filter(|_| run.facts.reach.is_some()))
}

/// Whether a fault corrupts files on the fixed minority.
pub(crate) fn corrupts_minority(fault: &FaultRecord) -> bool {
    fault.kind == FaultKind::CorruptFile.name()
        && FaultSpec::named(FaultKind::CorruptFile, &fault.variant).is_some_and(FaultSpec::corrupts_minority)
}

fn list<'a>(files: impl Iterator<Item = &'a CorruptedFile>) -> Option<String> {
    let names: BTreeSet<String> = files
        .map(|file| format!("`{}` on {}", file.path, file.node))
        .collect();
    let more = (names.len() > LISTED_MAX).then(|| format!("{} more", names.len() - LISTED_MAX));
    let listed: Vec<String> = names.into_iter().take(LISTED_MAX).chain(more).collect();
    (!listed.is_empty()).then(|| listed.join(", "))
}

/// The notes that name the corrupted files.
pub(crate) fn file_notes(files: &[CorruptedFile]) -> impl Iterator<Item = String> {
    let notes = [
        (true, "corrupted and read"),
        (false, "corrupted but never read, and so not tested"),
    ];
    notes.into_iter().filter_map(|(was_read, title)| {
        let names = list(files.iter().filter(|file| file.was_read == was_read))?;
        Some(format!("{title}: {names}"))
    })
}

/// The condition that each variant corrupted a file that its node then read.
fn was_read(files: &[CorruptedFile]) -> Option<Condition> {
    let variants: BTreeSet<&str> = files.iter().map(|file| file.variant.as_str()).collect();
    let problem = |variant: &&str| {
        let files = files.iter().filter(|file| file.variant == *variant);
        let names = list(files.clone()).filter(|_| files.clone().all(|file| !file.was_read))?;
        Some(format!(
            "no node was seen to read a file that {variant} had corrupted: {names}"
        ))
    };
    let problems: Vec<String> = variants.iter().filter_map(problem).collect();
    let advice = || {
        "give a pattern of files that the server reads after a restart, as in corrupt-file:minority-bit-flip:*.wal".to_owned()
    };
    let met = "nodes read corrupted files";
    (!files.is_empty()).then(|| condition(CORRUPTION_READ, met, &problems, advice))
}
