//! Turns checked claims and crashes into findings and gaps.

use splitbrain_checker::history::{History, Op};
use splitbrain_checker::lost_writes::missed;
use splitbrain_nemesis::process::fatal_message;
use splitbrain_reports::assessment::{Finding, FindingKind, Gap, MissedWrites};
use splitbrain_reports::results::{Claim, ClaimVerdict, EndedNode};

use super::decision::INTERRUPTED;
use crate::check::invariants::{AVAILABILITY, RECOVERY};
use crate::cluster::crashes;
use crate::output;

/// The name of the gap for a claim that the checker did not decide.
pub(crate) const UNDECIDED: &str = "claim-decided";
/// Fewer missed writes may all have been overwritten before anything could observe them again.
const MISSED_WRITES_MIN: u64 = 15;
/// The same for writes that a node missed although it did not lag behind.
const SKIPPED_WRITES_MIN: u64 = 3;

/// The finding for a violated claim.
pub(crate) fn of_claim(claim: &Claim) -> Finding {
    let what = match RECOVERY.is_subject_of(claim) {
        true => "the cluster did not recover".to_owned(),
        false => output::breaks(&claim.read_mode, &claim.claim),
    };
    let mut finding = Finding::of_claim(claim, format!("{what}: {}", claim.reason));
    if RECOVERY.is_subject_of(claim) || AVAILABILITY.is_subject_of(claim) {
        finding.kind = FindingKind::Liveness;
    }
    finding
}

/// A finding for each violated claim.
pub(crate) fn of_claims(claims: &[Claim]) -> Vec<Finding> {
    let violated = claims.iter().filter(|it| it.verdict == ClaimVerdict::Invalid);
    violated.map(of_claim).collect()
}

/// A gap for each undecided claim, followed by the `others`. An interruption explains those, and replaces them.
pub(crate) fn gaps(claims: &[Claim], others: Vec<Gap>, is_interrupted: bool) -> Vec<Gap> {
    let interruption = is_interrupted.then(|| Gap::new("interrupted", INTERRUPTED, None));
    let undecided = claims.iter().filter(|it| it.verdict == ClaimVerdict::Unknown);
    let undecided = undecided.map(|claim| {
        let detail = format!("{} could not be checked: {}", claim.read_mode, claim.reason);
        Gap::new(UNDECIDED, detail, None)
    });
    let others = others.into_iter().filter(|_| !is_interrupted);
    interruption.into_iter().chain(undecided).chain(others).collect()
}

/// A finding for each distinct crash.
pub(crate) fn of_crashes(crashed: &[EndedNode]) -> Vec<Finding> {
    let mut groups: Vec<(String, Vec<EndedNode>)> = Vec::new();
    for node in crashed {
        let identity = identity(node);
        match groups.iter_mut().find(|(known, _)| *known == identity) {
            Some((_, nodes)) => nodes.push(node.clone()),
            None => groups.push((identity, vec![node.clone()])),
        }
    }
    let finding = |(identity, nodes): (String, Vec<EndedNode>)| {
        Finding::crash(&nodes[0].node, Some(identity), crashes::in_short(&nodes))
    };
    groups.into_iter().map(finding).collect()
}

/// How a node exited, and its panic or exception without the numbers, which differ between runs.
fn identity(node: &EndedNode) -> String {
    let verb = ["exited ", "was killed "]
        .iter()
        .find_map(|verb| node.how.find(verb));
    let how = &node.how[verb.unwrap_or(node.node.len()).min(node.how.len())..];
    let Some(message) = fatal_message(&node.last_lines).or_else(|| final_error(&node.last_lines)) else {
        return how.to_owned();
    };
    format!("{how}: {}", output::normalized(&message))
}

/// The last line, if it is a Python exception or has the level `fatal`. Unlike a panic, such a line is not proof of a crash
/// unless the process ends with it.
fn final_error(lines: &[String]) -> Option<String> {
    let mut backward = lines.iter().rev().filter(|line| !line.trim().is_empty());
    let last = backward.next()?;
    let follows_traceback = backward
        .take_while(|it| it.starts_with("  "))
        .any(|it| it.starts_with("  File \""));
    let first_word = last.split([' ', ':']).next().unwrap_or_default();
    let is_exception = ["Error", "Exception"].iter().any(|it| first_word.ends_with(it)) || follows_traceback;
    let is_glog = first_word
        .strip_prefix('F')
        .is_some_and(|date| date.parse::<u32>().is_ok());
    (is_exception || is_glog || last.to_ascii_lowercase().contains("fatal")).then(|| last.clone())
}

/// What became of the writes that the reads of these read modes missed, if the history shows that.
pub(crate) fn missed_writes(history: &History, read_modes: &str) -> Option<MissedWrites> {
    let names: Vec<&str> = read_modes.split(" + ").collect();
    let modes: Vec<bool> = history
        .read_modes
        .iter()
        .map(|it| names.contains(&it.as_str()))
        .collect();
    let is_checked = |op: &Op| {
        op.read_mode
            .is_some_and(|mode| modes.get(usize::from(mode.0)) == Some(&true))
    };
    let missed = missed(history, is_checked);
    match missed.observed_later {
        0 => (missed.skipped >= SKIPPED_WRITES_MIN || missed.writes >= MISSED_WRITES_MIN)
            .then_some(MissedWrites::Lost),
        _ => Some(MissedWrites::Survived),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_final_exception_or_fatal_line_identifies_a_crash() {
        let error = |lines: &[&str]| final_error(&Vec::from_iter(lines.iter().map(|it| (*it).to_owned())));
        for last in [
            "KeyError: 'segment'",
            "F0131 03:00:12 wal.go:7] bad crc",
            r#"{"level":"fatal","msg":"bad crc"}"#,
        ] {
            assert_eq!(error(&["started", last, ""]).as_deref(), Some(last));
        }
        assert_eq!(error(&["KeyError: 'segment'", "INFO elected"]), None);
    }

    fn crash(node: &str, line: &str) -> EndedNode {
        EndedNode {
            node: node.to_owned(),
            how: format!("{node} exited with status 2"),
            last_lines: vec![line.to_owned()],
        }
    }

    #[test]
    fn crashes_differ_by_their_messages_but_not_by_their_numbers() {
        let findings = of_crashes(&[
            crash("n1", "panic: index 17 is past 0x1f"),
            crash("n2", "panic: empty batch"),
            crash("n3", "panic: index 4 is past 0x2"),
            crash("n4", "compacted the log"),
        ]);
        let anomalies: Vec<_> = findings.iter().map(|it| it.anomaly.as_deref().unwrap()).collect();
        assert_eq!(
            anomalies,
            [
                "exited with status 2: panic: index N is past N",
                "exited with status 2: panic: empty batch",
                "exited with status 2"
            ]
        );
        assert!(findings[0].summary.contains("n3"));
    }
}
