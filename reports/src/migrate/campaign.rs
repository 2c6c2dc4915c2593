//! The events of a nightly run, and the bugs in its `setup.json`.

use serde_json::Value;

use super::{argument, elements, set_default};

const FIXED_TIMES: &str = "--timing=scheduled";

/// Converts an event. Returns `None` for one that is no longer used.
#[must_use]
pub fn event(mut json: Value) -> Option<Value> {
    json.pointer_mut("/found/reproducer")
        .into_iter()
        .for_each(reproducer);
    if let Some(investigation) = json.get_mut("investigated") {
        elements(investigation, "reproducers").for_each(reproducer);
    }
    json.get("unmasked").is_none().then_some(json)
}

/// Converts `setup.json`.
pub fn setup(json: &mut Value) {
    for bug in json
        .get_mut("ledger")
        .into_iter()
        .flat_map(|it| elements(it, "bugs"))
    {
        elements(bug, "reproducers").for_each(reproducer);
        if bug["state"] == "quiet" {
            bug["state"] = "closed".into();
        }
    }
}

fn reproducer(json: &mut Value) {
    let mut arguments = Vec::new();
    for word in elements(json, "arguments") {
        if let Value::String(word) = word {
            *word = argument(word);
            arguments.push(word.clone());
        }
    }
    let has_current_defaults = json["has-current-defaults"] == true;
    let defaults = if has_current_defaults {
        Vec::new()
    } else {
        former_defaults(&arguments)
    };
    set_default(json, "defaults", defaults.into());
    if json["has-short-episodes"] != true
        && had_fixed_times(&arguments)
        && json["defaults"] == Value::Array(Vec::new())
    {
        json["defaults"] = vec![FIXED_TIMES].into();
    }
    set_default(json, "has-short-episodes", true.into());
}

/// Up to release 0.2.0, a time limit below twice the length of the episodes selected fixed times. That is nearly always more
/// than a minute, and the arguments do not show by how much.
fn had_fixed_times(arguments: &[String]) -> bool {
    let value = |prefix: &str| arguments.iter().find_map(|word| word.strip_prefix(prefix));
    let seconds = |limit: &str| {
        let (number, unit) = limit.split_at(limit.find(char::is_alphabetic)?);
        let (_, seconds) = [("ms", 1e-3), ("s", 1.0), ("m", 60.0)]
            .into_iter()
            .find(|(name, _)| *name == unit)?;
        Some(number.parse::<f64>().ok()? * seconds)
    };
    let is_short = value("--time-limit=")
        .and_then(seconds)
        .is_some_and(|seconds| seconds <= 60.0);
    is_short && value("--nemesis=").is_some() && value("--timing=").or(value("--fault-")).is_none()
}

/// The options that `run` implied for these arguments, up to release 4c60f84.
pub(super) fn former_defaults(arguments: &[String]) -> Vec<String> {
    let has = |prefix: &str| arguments.iter().any(|word| word.starts_with(prefix));
    let is_register = arguments.iter().any(|word| word == "--workload=register");
    let keys = (is_register && !has("--key-distribution=")).then_some("--key-distribution=hot-and-cold");
    let timing = (has("--nemesis=") && !has("--timing=")).then_some(FIXED_TIMES);
    keys.into_iter().chain(timing).map(str::to_owned).collect()
}

/// Converts version 1 of a unit's record, whose signatures also stood for warnings and unconfirmed findings.
#[must_use]
pub fn record(mut record: Value) -> Value {
    let (mut findings, mut warnings) = (Vec::new(), Vec::new());
    for signature in elements(&mut record, "signatures") {
        let anomaly = signature["anomaly"].as_str().unwrap_or_default();
        if signature["read_mode"] == "warning" && signature["model"] == "warning" {
            warnings.push(anomaly.to_owned());
            continue;
        }
        let unconfirmed = anomaly.strip_prefix("unconfirmed ");
        findings.push(serde_json::json!({
            "id": signature["id"],
            "system": signature["subject"],
            "subject": signature["read_mode"],
            "rule": signature["model"],
            "anomaly": unconfirmed.unwrap_or(anomaly),
            "shape": signature["shape"],
            "confirmed": unconfirmed.is_none(),
        }));
    }
    if let Some(fields) = record.as_object_mut() {
        fields.insert("findings".to_owned(), findings.into());
        fields.insert("warnings".to_owned(), warnings.into());
    }
    record
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_short_reproducer_of_the_last_release_keeps_its_fixed_times() {
        let defaults = |limit: &str, is_current: bool| {
            let arguments = json!(["--nemesis=kill", format!("--time-limit={limit}")]);
            let mut stored = json!({"arguments": arguments, "has-current-defaults": true, "has-short-episodes": is_current});
            reproducer(&mut stored);
            stored["defaults"].take()
        };
        for limit in ["4500ms", "30s", "1m"] {
            assert_eq!(defaults(limit, false), json!([FIXED_TIMES]));
            assert_eq!(defaults(limit, true), json!([]));
        }
        assert_eq!(defaults("5m", false), json!([]));
    }

    #[test]
    fn bugs_get_current_states_and_options() {
        let arguments = ["--workload=register", "--nemesis=kill", "--claim=legal"];
        let reproducers = json!([
            {"arguments": arguments},
            {"arguments": arguments, "has-current-defaults": true},
            {"arguments": arguments, "defaults": []},
        ]);
        let mut stored = json!({"ledger": {"bugs": [{"state": "quiet", "reproducers": reproducers}]}});
        setup(&mut stored);
        let bug = &stored["ledger"]["bugs"][0];
        assert_eq!(bug["state"], "closed");
        assert_eq!(bug["reproducers"][0]["arguments"][2], "--consistency=legal");
        assert_eq!(
            json!([0, 1, 2].map(|at| &bug["reproducers"][at]["defaults"])),
            json!([["--key-distribution=hot-and-cold", "--timing=scheduled"], [], []])
        );
    }

    #[test]
    fn only_an_unused_event_is_dropped() {
        assert_eq!(event(json!({"unmasked": "text"})), None);
        assert_eq!(event(json!("tracking")), Some(json!("tracking")));
    }

    #[test]
    fn the_signatures_of_a_record_become_findings_and_warnings() {
        let signature = |id, mode, model, anomaly| json!({"id": id, "subject": "raft", "read_mode": mode, "model": model, "anomaly": anomaly, "shape": "w>r"});
        let migrated = record(json!({"signatures": [
            signature("a", "log", "linearizable", "stale read"),
            signature("b", "warning", "warning", "term-decreased"),
            signature("c", "log", "linearizable", "unconfirmed lost write"),
        ]}));
        assert_eq!(migrated["warnings"], json!(["term-decreased"]));
        let findings = migrated["findings"].as_array().unwrap().iter();
        assert_eq!(
            Vec::from_iter(findings.map(|it| json!([it["id"], it["anomaly"], it["confirmed"]]))),
            [
                json!(["a", "stale read", true]),
                json!(["c", "lost write", false])
            ]
        );
    }
}
