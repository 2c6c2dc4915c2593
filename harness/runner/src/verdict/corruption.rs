//! What the results say about nodes that ran with corrupted files.

use std::collections::BTreeSet;

use splitbrain_nemesis::data::CorruptedFile;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::{FaultKind, FaultVariant};
use splitbrain_reports::results::{Condition, FaultRecord, RunResults, RunVerdict, SystemError};

use super::evidence::condition;

/// How many files a message lists.
const LISTED_MAX: usize = 8;

/// Whether a fault corrupts files on the fixed minority.
pub(crate) fn corrupts_minority(fault: &FaultRecord) -> bool {
    fault.kind == FaultKind::CorruptFile.name()
        && FaultVariant::named(FaultKind::CorruptFile, &fault.variant)
            .is_some_and(FaultVariant::corrupts_minority)
}

/// Marks a violation or a crash that followed corruption, because many systems do not claim to tolerate it. `anomaly_ns` is
/// the time of the finding, if that is known.
pub(crate) fn attribute(results: &mut RunResults, corrupted: &[String], anomaly_ns: Option<u64>) {
    if results.verdict != RunVerdict::Violation && results.system_error != Some(SystemError::Crash) {
        return;
    }
    let precedes = |fault: &&FaultRecord| anomaly_ns.is_none_or(|at| fault.felt_ns().start <= at);
    let faults = results.faults.iter().filter(|fault| corrupts_minority(fault));
    let targets = faults.filter(precedes).flat_map(|fault| &fault.nodes);
    let nodes: BTreeSet<&str> = targets
        .filter(|node| corrupted.contains(node))
        .map(String::as_str)
        .collect();
    if !nodes.is_empty() {
        let nodes = Vec::from_iter(nodes).join(" and ");
        results.reason +=
            &format!("; this needed file corruption on {nodes}, unless it also happens without corrupt-file");
    }
}

fn list<'a>(files: impl Iterator<Item = &'a (Node, CorruptedFile)>) -> Option<String> {
    let names: BTreeSet<String> = files
        .map(|(node, file)| format!("`{}` on {node}", file.path.display()))
        .collect();
    let more = (names.len() > LISTED_MAX).then(|| format!("{} more", names.len() - LISTED_MAX));
    let listed: Vec<String> = names.into_iter().take(LISTED_MAX).chain(more).collect();
    (!listed.is_empty()).then(|| listed.join(", "))
}

/// The notes that name the corrupted files.
pub(crate) fn file_notes(files: &[(Node, CorruptedFile)]) -> impl Iterator<Item = String> {
    let notes = [
        (true, "corrupted and read"),
        (false, "corrupted but never read, and so not tested"),
    ];
    notes.into_iter().filter_map(|(was_read, title)| {
        let names = list(files.iter().filter(|(_, file)| file.was_read == was_read))?;
        Some(format!("{title}: {names}"))
    })
}

/// The condition that each variant corrupted a file that its node then read.
pub(crate) fn was_read(files: &[(Node, CorruptedFile)]) -> Option<Condition> {
    let variants: BTreeSet<&str> = files.iter().map(|(_, file)| file.variant).collect();
    let problem = |variant: &&str| {
        let files = files.iter().filter(|(_, file)| file.variant == *variant);
        let names = list(files.clone()).filter(|_| files.clone().all(|(_, file)| !file.was_read))?;
        Some(format!(
            "no node was seen to read a file that {variant} had corrupted: {names}"
        ))
    };
    let problems: Vec<String> = variants.iter().filter_map(problem).collect();
    let advice = || {
        "give a pattern of files that the server reads after a restart, as in corrupt-file:minority-bit-flip:*.wal".to_owned()
    };
    let met = "nodes read corrupted files";
    (!files.is_empty()).then(|| condition(super::evidence::CORRUPTION_READ, met, &problems, advice))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_finding_after_corruption_is_attributed_to_it() {
        let is_attributed = |verdict, variant: &str, anomaly_ns| {
            let fault = FaultRecord {
                kind: "corrupt-file".to_owned(),
                variant: variant.to_owned(),
                nodes: vec!["n2".to_owned()],
                start_ns: 10,
                ..FaultRecord::default()
            };
            let mut results = RunResults {
                verdict,
                faults: vec![fault],
                ..RunResults::default()
            };
            attribute(&mut results, &["n2".to_owned()], anomaly_ns);
            results.reason.contains("needed file corruption on n2")
        };
        assert!(is_attributed(
            RunVerdict::Violation,
            "minority-bit-flip:*.log",
            Some(11)
        ));
        assert!(is_attributed(RunVerdict::Violation, "minority-rollback", None));
        assert!(!is_attributed(
            RunVerdict::Violation,
            "minority-bit-flip",
            Some(9)
        ));
        assert!(!is_attributed(RunVerdict::Violation, "leader-bit-flip", Some(11)));
        assert!(!is_attributed(RunVerdict::Pass, "minority-bit-flip", None));
    }
}
