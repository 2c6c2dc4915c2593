//! `results.json`. Releases up to ee5fc29 stored some fields only in sentences.

use std::collections::BTreeMap;

use crate::results::{FaultRecord, NemesisEvent, RunResults, RunVerdict, SystemError};

pub(crate) fn results(mut results: RunResults) -> RunResults {
    results.command = super::command(&results.command);
    if results.revision < 1 {
        results = decode_sentences(results);
        results.faults_scheduled = results.faults_scheduled.max(results.faults.len());
        if results.verdict == RunVerdict::HarnessError && !results.ended.is_empty() {
            results.system_error.get_or_insert(SystemError::Crash);
        }
    }
    if results.revision < 2 {
        results.assessment = super::assessment::derive(&results);
        results.revision = RunResults::REVISION;
    }
    results
}

fn decode_sentences(mut results: RunResults) -> RunResults {
    results.interrupted = results.reason.contains("the run was interrupted");
    let mut unmet = results.evidence.iter().filter(|condition| !condition.met);
    results.stalled_on_busy_host = unmet.any(|it| it.detail.contains("the host may be overloaded"));
    let is_hint = |note: &&String| note.starts_with("image ") || note.starts_with("hint: ");
    results.hints = results.notes.iter().filter(is_hint).cloned().collect();
    results.faults = results.faults.into_iter().map(fault).collect();
    results
}

/// Derives the effects of a fault from its evidence, which is all that `nemesis.jsonl` has.
#[must_use]
pub fn fault(fault: FaultRecord) -> FaultRecord {
    let sentences = || fault.evidence.iter().map(String::as_str);
    let node = |sentence: &str| sentence.split(' ').next().unwrap_or_default().to_owned();
    let rejection = sentences().find_map(|it| it.strip_prefix("the system rejected it"));
    let losses = sentences().filter_map(|it| it.strip_prefix("data loss: ").or(it.strip_prefix("no sync: ")));
    FaultRecord {
        rejection: rejection.map(|reason| reason.trim_start_matches(": ").to_owned()),
        found_no_change: sentences().any(|it| it.ends_with("so there was nothing to roll back")),
        unsynced_nodes: sentences()
            .filter_map(|it| it.strip_prefix("no sync: "))
            .map(node)
            .collect(),
        data_losses: losses.map(|it| (node(it), it.to_owned())).collect(),
        ..fault
    }
}

/// The faults of a run that has only `nemesis.jsonl`, because it was killed before runs had a record.
#[must_use]
pub fn faults(events: &[NemesisEvent]) -> Vec<FaultRecord> {
    let mut faults = BTreeMap::new();
    for event in events.iter().cloned() {
        match event {
            NemesisEvent::Start {
                time,
                fault: id,
                kind,
                variant,
                nodes,
            } => {
                faults.insert(
                    id,
                    FaultRecord {
                        id,
                        kind,
                        variant,
                        nodes,
                        start_ns: time,
                        ..FaultRecord::default()
                    },
                );
            }
            NemesisEvent::Stop {
                time,
                fault: id,
                proven,
                evidence,
            } if let Some(fault) = faults.get_mut(&id) => {
                (fault.stop_ns, fault.proven, fault.evidence) = (Some(time), proven, evidence);
            }
            _ => {}
        }
    }
    faults.into_values().map(fault).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_sentences_of_an_earlier_release_are_decoded() {
        let evidence = [
            "the system rejected it: busy",
            "no sync: n2 had not synced",
            "data loss: n1 lost 3 bytes",
        ];
        let old = RunResults {
            reason: "the run was interrupted".to_owned(),
            notes: vec!["n1 crashed".to_owned(), "hint: wait".to_owned()],
            faults: vec![FaultRecord {
                evidence: evidence.map(str::to_owned).into(),
                ..FaultRecord::default()
            }],
            ..RunResults::default()
        };
        let read =
            |results: &RunResults| RunResults::from_json(&serde_json::to_string(results).unwrap()).unwrap();
        let upgraded = read(&old);
        assert!(upgraded.interrupted && !upgraded.stalled_on_busy_host);
        assert_eq!(upgraded.hints, ["hint: wait"]);
        let fault = &upgraded.faults[0];
        assert_eq!(fault.rejection.as_deref(), Some("busy"));
        assert_eq!(fault.unsynced_nodes, ["n2"]);
        assert_eq!(
            fault.data_losses[1],
            ("n1".to_owned(), "n1 lost 3 bytes".to_owned())
        );
        let current = RunResults {
            revision: RunResults::REVISION,
            ..old
        };
        assert_eq!(read(&current), current);
    }
}
