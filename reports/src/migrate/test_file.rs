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
    fn the_two_parts_of_a_system_file_become_one() {
        let mut stored = json!({
            "command": "splitbrain run --read-mode b --claim legal",
            "own_system": {"name": "a", "read-mode": [{"name": "b"}, {"name": "c"}]},
            "system_extensions": {"majority": true, "read-mode": [{}, {"lease": true}]},
        });
        test(&mut stored, |_| unreachable!());
        let current = json!({
            "command": "splitbrain run --read-mode b --consistency legal",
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
