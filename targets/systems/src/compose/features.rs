//! Which keys of a compose file are honored, rejected or ignored.

use std::collections::BTreeMap;

use serde_json::Value;

use super::node::HEALTH_OPTIONS;
use super::{Project, SECTIONS, fields, is_true, list, text, texts};
use crate::file::is_name;

/// The keys of a service that are honored. Those of mappings are listed as `KEY.SUBKEY`.
const HONORED: [&str; 27] = [
    "build",
    "command",
    "configs",
    "container_name",
    "depends_on",
    "deploy.replicas",
    "domainname",
    "entrypoint",
    "environment",
    "expose",
    "healthcheck.disable",
    "healthcheck.test",
    "hostname",
    "image",
    "init",
    "links",
    "networks",
    "post_start",
    "profiles",
    "restart",
    "scale",
    "secrets",
    "stop_signal",
    "tmpfs",
    "user",
    "volumes",
    "working_dir",
];

/// Keys without which the service would not be what its file describes, each with the fix.
const UNSUPPORTED: [(&str, &str); 5] = [
    ("volumes_from", "list the volumes in this service"),
    ("devices", "remove it"),
    ("provider", "give the service an `image`"),
    (
        "use_api_socket",
        "remove it, because it would give the node control of the host",
    ),
    (
        "privileged",
        "remove it, because it would give the node control of the host",
    ),
];

/// The error for a service that cannot be run.
fn rejection(service: &Value) -> Option<String> {
    let is_set = |value: &Value| {
        is_true(value) || value.is_object() || value.as_array().is_some_and(|it| !it.is_empty())
    };
    if let Some((key, fix)) = UNSUPPORTED.iter().find(|(key, _)| is_set(&service[*key])) {
        return Some(format!("`{key}` is unsupported; {fix}"));
    }
    for key in ["network_mode", "pid", "ipc", "uts"] {
        let mode = text(&service[key]);
        if mode == "host" || mode.contains(':') {
            return Some(format!(
                "`{key}: {mode}` is unsupported, because each node needs its own namespaces; remove it"
            ));
        }
    }
    let counts = [&service["scale"], &service["deploy"]["replicas"]];
    if let Some(count) = counts
        .into_iter()
        .find(|it| !it.is_null() && text(it).parse::<usize>().is_err())
    {
        return Some(format!(
            "{count} is not a number of replicas; write one such as 3"
        ));
    }
    let is_unusable = |volume: &&Value| {
        !["bind", "volume", "tmpfs"].contains(&text(&volume["type"]).as_str())
            || !volume["volume"]["subpath"].is_null()
    };
    if let Some(volume) = list(&service["volumes"]).iter().find(is_unusable) {
        let target = text(&volume["target"]);
        return Some(format!(
            "the type or the `subpath` of the mount at {target} is unsupported; use a whole volume, a bind or a tmpfs"
        ));
    }
    (service["image"].is_null() && service["build"].is_null())
        .then(|| "it has no image; add `image`".to_owned())
}

impl Project {
    /// Rejects what cannot be run, and warns about each key that is ignored.
    pub(super) fn check_features(&mut self) -> Result<(), String> {
        let mut ignored: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        let mut networks = Vec::new();
        for (name, service) in fields(&self.model["services"]) {
            let invalid_name = (!is_name(name))
                .then(|| "its name is invalid; use letters, digits, `-`, `_` and `.`".to_owned());
            if let Some(problem) = invalid_name.or_else(|| rejection(service)) {
                return Err(format!("service {name}: {problem}"));
            }
            let mut keys = Vec::new();
            let mut within = |key: &str, value: &Value, honored: &[&str]| {
                let others = fields(value)
                    .keys()
                    .filter(|inner| !honored.contains(&inner.as_str()));
                keys.extend(others.map(|inner| format!("{key}{inner}")));
            };
            within("", service, &["deploy", "healthcheck"]);
            within("deploy.", &service["deploy"], &[]);
            within("healthcheck.", &service["healthcheck"], &HEALTH_OPTIONS);
            fields(&service["networks"])
                .values()
                .for_each(|it| within("networks.", it, &["aliases", "ipv4_address"]));
            fields(&service["depends_on"])
                .values()
                .for_each(|it| within("depends_on.", it, &["condition", "required"]));
            for (key, honored) in [
                ("volumes", &["type", "source", "target", "read_only"][..]),
                ("configs", &["source", "target"]),
                ("secrets", &["source", "target"]),
                ("post_start", &["command"]),
            ] {
                list(&service[key])
                    .iter()
                    .for_each(|it| within(&format!("{key}."), it, honored));
            }
            let details = [
                ("restart.max-retries", text(&service["restart"]).contains(':')),
                (
                    "tmpfs.options",
                    texts(&service["tmpfs"]).iter().any(|path| path.contains(':')),
                ),
                (
                    "empty command",
                    service["command"].as_array().is_some_and(Vec::is_empty)
                        && service["entrypoint"].is_null(),
                ),
            ];
            keys.extend(
                details
                    .into_iter()
                    .filter(|(_, is_set)| *is_set)
                    .map(|(key, _)| key.to_owned()),
            );
            for key in keys
                .into_iter()
                .filter(|key| !HONORED.contains(&key.as_str()) && !key.starts_with("x-"))
            {
                ignored.entry(key).or_default().push(name);
            }
            networks.push(fields(&service["networks"]).keys().collect::<Vec<_>>());
        }
        for section in ["volumes", "networks"] {
            for (name, resource) in fields(&self.model[section]) {
                for key in fields(resource)
                    .keys()
                    .filter(|key| *key != "name" && !key.starts_with("x-"))
                {
                    ignored.entry(format!("{section}.{key}")).or_default().push(name);
                }
            }
        }
        let is_known = |key: &str| {
            SECTIONS.contains(&key) || ["name", "version", "include"].contains(&key) || key.starts_with("x-")
        };
        let mut keys: Vec<String> = fields(&self.model)
            .keys()
            .filter(|key| !is_known(key))
            .cloned()
            .collect();
        for (key, mut users) in ignored {
            users.dedup();
            let all = users.len() > 1 && users.iter().eq(fields(&self.model["services"]).keys());
            keys.push(format!(
                "{key} ({})",
                if all {
                    "all services".to_owned()
                } else {
                    users.join(", ")
                }
            ));
        }
        if networks.iter().any(|own| *own != networks[0]) {
            self.warn("all services share one network, so each can reach every other".to_owned());
        }
        if !keys.is_empty() {
            self.warn(format!("ignored keys: {}", keys.join(", ")));
        }
        Ok(())
    }
}
