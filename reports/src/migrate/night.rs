//! The events that a nightly run lacks, which are derived from the records of its units.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{campaign, elements};
use crate::assertions::SATISFIED;
use crate::assessment::{Finding, FindingKind, MissedWrites};

/// The fields of a symptom, in the order in which the ID of a bug hashed them.
const SYMPTOM_FIELDS: [&str; 6] = ["type", "kind", "subject", "rule", "anomaly", "message"];

/// A unit of a nightly run that has a result and no mutant.
#[derive(Debug)]
pub struct FinishedUnit {
    /// Its line of the plan.
    pub unit: Value,
    /// Its result.
    pub record: Value,
    /// The system under which its bugs are tracked.
    pub system: String,
    /// The reproducer that has its arguments.
    pub reproducer: Value,
}

/// Completes the events of a nightly run. `symptom` returns the stored form of a finding's symptom.
#[must_use]
pub fn night(
    mut events: Vec<Value>,
    units: &[FinishedUnit],
    symptom: impl Fn(&Finding) -> Value,
) -> Vec<Value> {
    let recorded = BTreeSet::from_iter(events.iter().filter_map(|it| it["found"]["unit"].as_str()));
    let others = units.iter().filter(|it| !recorded.contains(text(&it.unit["id"])));
    let derived = Vec::from_iter(others.filter_map(|unit| unit.found(&symptom)));
    events.extend(derived);
    if events.contains(&"identity-by-symptom".into()) {
        return events;
    }
    let investigations = Vec::from_iter(events.iter().filter_map(|it| it.get("investigated")).cloned());
    for found in events.iter_mut().filter_map(|it| it.get_mut("found")) {
        add_former_ids(found, &investigations);
    }
    // Only the nightly run in which a bug spread or regressed ignored its known issue.
    events.push("known-issues-renewed".into());
    if events.iter().any(has_builds) {
        events.extend(units.iter().filter_map(FinishedUnit::clean_runs));
    }
    events
}

impl FinishedUnit {
    /// Its bugs, if its record has confirmed signatures. All its faults are suspects.
    fn found(&self, symptom: impl Fn(&Finding) -> Value) -> Option<Value> {
        let (summary, faults) = (&self.record["reason"], self.faults());
        let occurrence = |it| json!({"symptom": symptom(&it), "summary": summary, "preceding": faults, "suspects": faults});
        let findings = list(&self.record["signatures"]).filter_map(confirmed_finding);
        let occurrences = Vec::from_iter(findings.map(occurrence));
        if occurrences.is_empty() {
            return None;
        }
        let mut reproducer = self.reproducer.clone();
        if self.is_hunt() {
            // Those are options of `hunt`, so the bug cannot be replayed until it recurs.
            reproducer["arguments"] = json!([]);
        }
        let arguments = Vec::from_iter(list(&reproducer["arguments"]).map(|it| text(it).to_owned()));
        reproducer["defaults"] = campaign::former_defaults(&arguments).into();
        Some(json!({"found": {
            "system": self.system,
            "unit": self.unit["id"],
            "run": self.record["run"],
            "occurrences": occurrences,
            "reproducer": reproducer,
        }}))
    }

    /// Its pass. Release 4c60f84 recorded builds, but not what its runs had checked.
    fn clean_runs(&self) -> Option<Value> {
        if self.is_hunt() || self.record["verdict"] != "pass" {
            return None;
        }
        let claims = Vec::from_iter(list(&self.record["claims"]).map(|it| [&it["read_mode"], &it["claim"]]));
        let checks = json!({"faults": self.faults(), "claims": claims});
        Some(json!({"clean": {"unit": self.unit["id"], "nonce": 0, "runs": [[checks, 1]]}}))
    }

    fn faults(&self) -> BTreeSet<&str> {
        let names = list(&self.unit["nemesis"]).map(text);
        names.filter_map(|name| name.split(':').next()).collect()
    }

    fn is_hunt(&self) -> bool {
        self.unit["is_search"] == true
    }
}

/// The finding of a signature, unless that stands for a warning or an unconfirmed finding.
fn confirmed_finding(signature: &Value) -> Option<Finding> {
    let [subject, rule, anomaly] = ["read_mode", "model", "anomaly"].map(|key| text(&signature[key]));
    let kind = match (subject, rule) {
        ("warning", "warning") => return None,
        _ if anomaly.starts_with("unconfirmed ") => return None,
        ("updates", _) => FindingKind::Violation,
        ("node", "running") => FindingKind::Crash,
        ("response", "valid") => FindingKind::CorruptResponse,
        ("recovery", "complete") | ("availability", "sufficient") => FindingKind::Liveness,
        (_, SATISFIED) => FindingKind::Assertion,
        _ => FindingKind::Violation,
    };
    Some(Finding {
        anomaly: Some(anomaly.to_owned()),
        missed_writes: (subject == "updates").then_some(MissedWrites::Lost),
        ..Finding::new(kind, subject, rule, "")
    })
}

/// Up to release 4c60f84, the ID of a bug depended on its faults: those that shrinking left, or else its suspects.
fn add_former_ids(found: &mut Value, investigations: &[Value]) {
    let (system, run) = (found["system"].clone(), found["run"].clone());
    for bug in elements(found, "occurrences") {
        let investigation = investigations.iter().find(|it| {
            it["run"] == run && it["symptom"] == bug["symptom"] && it["location"] == bug["location"]
        });
        let faults = investigation.and_then(|it| it["shrunk"].get(0));
        let faults = faults.unwrap_or(&bug["suspects"]);
        let field = |key: &&str| Some(format!("\"{key}\":{}", bug["symptom"].get(key)?));
        let symptom = Vec::from_iter(SYMPTOM_FIELDS.iter().filter_map(field)).join(",");
        let hash = Sha256::digest(format!("[{system},{{{symptom}}},{faults}]"));
        bug["reported_id"] = hex::encode(&hash[..4]).into();
    }
}

fn has_builds(event: &Value) -> bool {
    let targets = event["builds"]["targets"].as_object();
    targets.is_some_and(|it| !it.is_empty())
}

fn list(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unit(id: &str, signatures: &[[&str; 3]]) -> FinishedUnit {
        let verdict = if signatures.is_empty() {
            "pass"
        } else {
            "violation"
        };
        let signature = |[mode, model, anomaly]: &[&str; 3]| json!({"read_mode": mode, "model": model, "anomaly": anomaly});
        let signatures = Vec::from_iter(signatures.iter().map(signature));
        let claims = json!([{"read_mode": "log", "claim": "linearizable"}]);
        FinishedUnit {
            unit: json!({"id": id, "nemesis": ["kill:leader"]}),
            record: json!({"verdict": verdict, "reason": "why", "claims": claims, "signatures": signatures}),
            system: "raft".to_owned(),
            reproducer: json!({"arguments": ["--nemesis=kill"]}),
        }
    }

    fn complete(events: &[Value], units: &[FinishedUnit]) -> Vec<Value> {
        night(events.to_vec(), units, |it| json!({"kind": it.kind}))
    }

    #[test]
    fn only_confirmed_signatures_without_an_event_become_bugs() {
        let crash = ["node", "running", "exited"];
        let units = [
            unit("a", &[crash, ["log", "linearizable", "unconfirmed stale-read"]]),
            unit("b", &[["warning", "warning", "slow"]]),
            unit("c", &[crash]),
        ];
        let stored = [json!("identity-by-symptom"), json!({"found": {"unit": "c"}})];
        let bug = json!({"symptom": {"kind": "crash"}, "summary": "why", "preceding": ["kill"], "suspects": ["kill"]});
        let reproducer = json!({"arguments": ["--nemesis=kill"], "defaults": ["--timing=scheduled"]});
        let found = json!({"system": "raft", "unit": "a", "run": null, "occurrences": [bug], "reproducer": reproducer});
        assert_eq!(complete(&stored, &units)[2..], [json!({"found": found})]);
    }

    #[test]
    fn a_former_id_depends_on_the_shrunk_faults() {
        let symptom = json!({"type": "stale-reads", "subject": "lease", "rule": "linearizable"});
        let bug = json!({"symptom": symptom, "suspects": ["kill", "pause"]});
        let stored = [
            json!({"found": {"system": "raft", "run": "r", "occurrences": [bug]}}),
            json!({"investigated": {"run": "r", "symptom": symptom, "shrunk": [["pause"], "s"]}}),
        ];
        let id = |events| complete(events, &[])[0]["found"]["occurrences"][0]["reported_id"].clone();
        assert_eq!(id(&stored), "1409b232");
        assert_eq!(id(&stored[..1]), "1e54f31c");
    }

    #[test]
    fn a_pass_counts_as_a_clean_run_only_on_a_known_build() {
        let (units, renewed) = ([unit("a", &[])], json!("known-issues-renewed"));
        assert_eq!(complete(&[], &units), [renewed]);
        let builds = json!({"builds": {"targets": {"--system=raft": ["raft", {}]}}});
        let checks = json!({"faults": ["kill"], "claims": [["log", "linearizable"]]});
        assert_eq!(
            complete(&[builds], &units)[2]["clean"]["runs"],
            json!([[checks, 1]])
        );
    }
}
