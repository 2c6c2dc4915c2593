//! `test.json`.

use serde_json::Value;

use super::{command_field, elements, set_default};

/// Converts `test.json`. `catalog_file` returns the system file of a server in the catalog, by its name.
pub fn test(json: &mut Value, catalog_file: impl FnOnce(&str) -> Option<Value>) {
    command_field(json);
    let selects_modes = json["command"]
        .as_str()
        .is_some_and(|it| it.contains(" --read-mode "));
    set_default(json, "has_all_read_modes", (!selects_modes).into());
    if json["command"].is_string() && json["arguments"].is_null() {
        json["arguments"] = arguments(json).into();
    }
    // These servers were described in Rust, so their runs have no file.
    if json["own_system"].is_null()
        && let Some(file) = json["system"].as_str().and_then(catalog_file)
    {
        json["own_system"] = file;
    }
    // A system file was stored in two parts.
    let extensions = json.as_object_mut().and_then(|it| it.remove("system_extensions"));
    if let Some((file, mut extensions)) = json.get_mut("own_system").zip(extensions) {
        let modes = extensions.as_object_mut().and_then(|it| it.remove("read-mode"));
        let modes = modes.iter().filter_map(Value::as_array).flatten();
        elements(file, "read-mode")
            .zip(modes)
            .for_each(|(mode, keys)| extend(mode, keys));
        extend(file, &extensions);
    }
}

/// The arguments of the stored command, and those that replace the defaults of its release.
fn arguments(json: &Value) -> Vec<String> {
    let words = shlex::split(json["command"].as_str().unwrap_or_default()).unwrap_or_default();
    let words = words.into_iter().skip_while(|word| word != "run").skip(1);
    let mut words = Vec::from_iter(words.filter(|word| word != "--allow-external"));
    let has = |flags: &[&str]| {
        words
            .iter()
            .any(|word| flags.iter().any(|flag| word.starts_with(flag)))
    };
    let has_former_keys = json["workload"] == "register"
        && json["has_default_keys"] != true
        && !has(&["--keys", "--ops-per-key", "--key-distribution"]);
    let has_fixed_times = json["is_paced"] != true && has(&["--nemesis"]) && !has(&["--timing", "--fault-"]);
    let has_default_timeout = json["own_system"].is_object() && !has(&["--op-timeout"]);
    let added = [
        has_former_keys.then_some("--key-distribution=hot-and-cold"),
        has_fixed_times.then_some("--timing=scheduled"),
        has_default_timeout.then_some("--op-timeout=500ms"),
    ];
    words.extend(added.into_iter().flatten().map(str::to_owned));
    words
}

fn extend(object: &mut Value, other: &Value) {
    if let Some((fields, others)) = object.as_object_mut().zip(other.as_object()) {
        fields.extend(others.clone());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_arguments_keep_the_keys_and_the_times_of_their_release() {
        let mut json =
            json!({"command": "splitbrain run --nemesis kill --store 'my runs'", "workload": "register"});
        test(&mut json, |_| None);
        let added = ["--key-distribution=hot-and-cold", "--timing=scheduled"];
        assert_eq!(
            json["arguments"],
            json!(["--nemesis", "kill", "--store", "my runs", added[0], added[1]])
        );
    }

    #[test]
    fn the_two_parts_of_a_system_file_become_one() {
        let mut stored = json!({
            "command": "splitbrain run --read-mode b --claim legal",
            "own_system": {"name": "a", "read-mode": [{"name": "b"}, {"name": "c"}]},
            "system_extensions": {"majority": true, "read-mode": [{}, {"lease": true}]},
        });
        test(&mut stored, |_| unreachable!());
        let current = json!({
            "command": "splitbrain run --read-mode b --consistency legal",
            "arguments": ["--read-mode", "b", "--consistency", "legal", "--op-timeout=500ms"],
            "has_all_read_modes": false,
            "own_system": {"name": "a", "majority": true, "read-mode": [{"name": "b"}, {"name": "c", "lease": true}]},
        });
        assert_eq!(stored, current);
        test(&mut stored, |_| unreachable!());
        assert_eq!(stored, current);
    }

    #[test]
    fn a_server_without_a_file_gets_that_of_the_catalog() {
        let mut stored = json!({"system": "etcd"});
        test(&mut stored, |name| Some(json!({"name": name})));
        assert_eq!(stored["own_system"], json!({"name": "etcd"}));
    }

    #[test]
    fn other_json_is_left_to_the_parser() {
        for mut other in [
            json!([]),
            json!(1),
            json!({"own_system": 1, "system_extensions": []}),
        ] {
            test(&mut other, |_| None);
        }
    }
}
