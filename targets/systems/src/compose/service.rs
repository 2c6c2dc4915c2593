//! One service in its long syntax, with what it extends.

use std::path::Path;

use serde_json::{Value, json};

use super::{NESTING_MAX, Object, Project, clean, dir_of, fields, is_true, list, text, texts, variables};

impl Project {
    /// The service `name` of a document in `dir`.
    pub(super) fn service(
        &mut self,
        document: &Value,
        dir: &Path,
        name: &str,
        depth: usize,
    ) -> Result<Value, String> {
        let Some(written) = document["services"][name].as_object() else {
            return Err(format!("{name} is not defined as a service; give it an `image`"));
        };
        if depth > NESTING_MAX {
            return Err("`extends` forms a cycle; remove one of them".to_owned());
        }
        let mut service = Object::new();
        for (key, value) in written
            .iter()
            .filter(|(key, value)| *key != "extends" && !value.is_null())
        {
            let value = self.long_syntax(key, value, dir);
            service.insert(key.clone(), value.map_err(|error| format!("`{key}`: {error}"))?);
        }
        let mut service = Value::from(service);
        for link in texts(&service["links"]) {
            let other = &mut service["depends_on"][link.split(':').next().unwrap_or_default()];
            if other.is_null() {
                *other = dependency(&Value::Null);
            }
        }
        let mut base = match &document["services"][name]["extends"] {
            Value::Null => return Ok(service),
            Value::String(other) => self.service(document, dir, other, depth + 1)?,
            extends if extends["file"].is_null() => {
                self.service(document, dir, &text(&extends["service"]), depth + 1)?
            }
            extends => {
                let file = self.host_path(dir, &text(&extends["file"]));
                let (file, other) = (Path::new(&file), text(&extends["service"]));
                let document = self.document(file)?;
                self.service(&document, dir_of(file), &other, depth + 1)?
            }
        };
        merge("", &mut base, service);
        Ok(base)
    }

    fn long_syntax(&mut self, key: &str, value: &Value, dir: &Path) -> Result<Value, String> {
        let each = |convert: &dyn Fn(&Value) -> Value| list(value).iter().map(convert).collect::<Value>();
        Ok(match (key, value) {
            ("command" | "entrypoint", _) => self.words(value)?,
            ("environment", _) => mapping(value, &|item| match item.split_once('=') {
                Some((name, value)) => (name, value.into()),
                None => (item, Value::Null),
            }),
            ("networks", _) => mapping(value, &|name| (name, Value::Null)),
            ("depends_on", _) => {
                let needs = mapping(value, &|name| (name, Value::Null));
                fields(&needs)
                    .iter()
                    .map(|(name, how)| (name.clone(), dependency(how)))
                    .collect()
            }
            ("env_file", _) => each(&|file| {
                let mut file = if file.is_object() {
                    file.clone()
                } else {
                    json!({ "path": file })
                };
                file["path"] = self.host_path(dir, &text(&file["path"])).into();
                file
            }),
            ("volumes", _) => each(&|volume| self.volume(volume, dir)),
            ("configs" | "secrets", _) => each(&|it| {
                if it.is_object() {
                    it.clone()
                } else {
                    json!({ "source": it })
                }
            }),
            ("tmpfs" | "links" | "profiles", _) => each(&Value::clone),
            ("healthcheck", Value::Object(_)) if value["test"].is_string() => {
                let mut check = value.clone();
                check["test"] = json!(["CMD-SHELL", value["test"]]);
                check
            }
            ("post_start", _) => {
                let mut hooks = list(value).to_vec();
                for command in hooks.iter_mut().filter_map(|hook| hook.get_mut("command")) {
                    *command = self.words(command)?;
                }
                hooks.into()
            }
            _ => value.clone(),
        })
    }

    fn words(&mut self, command: &Value) -> Result<Value, String> {
        let Value::String(command) = command else {
            return match list(command)
                .iter()
                .any(|word| word.is_object() || word.is_array())
            {
                true => Err("a word is not a string; put it in quotes".to_owned()),
                false => Ok(texts(command).into()),
            };
        };
        let (words, dropped) = variables::words(command)?;
        if !dropped.is_empty() {
            self.warn(format!(
                "as in Compose, no shell runs a command, so `{dropped:.30}` is dropped; use sh -c"
            ));
        }
        Ok(words.into())
    }

    fn volume(&self, written: &Value, dir: &Path) -> Value {
        let mut volume = written.clone();
        if !volume.is_object() {
            let short = text(written);
            volume = match short.split(':').collect::<Vec<_>>()[..] {
                [source, target, ref options @ ..] => json!({
                    "type": if source.starts_with(['/', '.', '~']) { "bind" } else { "volume" },
                    "source": source,
                    "target": target,
                    "read_only": options.join(",").split(',').any(|option| option == "ro"),
                }),
                _ => json!({ "type": "volume", "target": short }),
            };
            if short
                .splitn(3, ':')
                .nth(2)
                .is_some_and(|options| options.contains("nocopy"))
            {
                volume["volume"] = json!({ "nocopy": true });
            }
        }
        if volume["type"] == "bind" {
            volume["source"] = self.host_path(dir, &text(&volume["source"])).into();
        }
        volume["target"] = clean(Path::new(&text(&volume["target"])))
            .display()
            .to_string()
            .into();
        volume
    }

    /// Moves the variables of `env_file` into `environment`, and resolves those that have no value.
    pub(super) fn with_env_files(&mut self, mut service: Value) -> Result<Value, String> {
        let mut stated = variables::Environment::new();
        for (name, value) in fields(&service["environment"]) {
            let value = if value.is_null() {
                self.variables.get(name).cloned()
            } else {
                Some(text(value))
            };
            stated.extend(value.map(|value| (name.clone(), value)));
        }
        let mut all = variables::Environment::new();
        for file in list(&service["env_file"]) {
            let path = text(&file["path"]);
            if !file["format"].is_null() {
                return Err(
                    "`env_file.format` is unsupported; remove it, and put the values in single quotes"
                        .to_owned(),
                );
            }
            if file["required"].is_null() || is_true(&file["required"]) || Path::new(&path).exists() {
                let mut outer = all.clone();
                outer.extend(stated.clone());
                outer.extend(self.variables.clone());
                all.extend(self.env_file(Path::new(&path), &outer)?);
            }
        }
        all.retain(|name, _| !fields(&service["environment"]).contains_key(name));
        all.extend(stated);
        service["environment"] = json!(all);
        service.as_object_mut().map(|service| service.remove("env_file"));
        Ok(service)
    }
}

/// A mapping that may be written as a list.
fn mapping(value: &Value, entry: &dyn Fn(&str) -> (&str, Value)) -> Value {
    if value.is_object() {
        return value.clone();
    }
    texts(value).iter().map(|item| entry(item)).collect()
}

fn dependency(written: &Value) -> Value {
    let mut dependency = json!({ "condition": "service_started", "required": true });
    merge("", &mut dependency, fields(written).clone().into());
    dependency
}

/// Applies the rules of `extends` and of override files to the value of `key`.
pub(super) fn merge(key: &str, base: &mut Value, own: Value) {
    match (base, own) {
        (Value::Object(_), Value::Null) => {}
        (Value::Object(base), Value::Object(own)) => {
            for (key, value) in own {
                merge(&key, base.entry(&key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(base), Value::Array(own)) if !matches!(key, "command" | "entrypoint" | "test") => {
            for item in own {
                let is_same = |old: &&mut Value| {
                    **old == item || !item["target"].is_null() && old["target"] == item["target"]
                };
                match base.iter_mut().find(is_same) {
                    Some(old) => *old = item,
                    None => base.push(item),
                }
            }
        }
        (base, own) => *base = own,
    }
}
