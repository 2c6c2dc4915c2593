//! The override file that Compose applies to a file with one of its default names.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::service::merge;
use super::yaml::REPLACE;
use super::{Project, dir_of, fields};

/// In Compose's order of preference.
const NAMES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// The override file of a compose file, if it has one.
pub(super) fn find(path: &Path) -> Option<PathBuf> {
    path.file_stem()
        .filter(|stem| *stem == "compose" || *stem == "docker-compose")?;
    NAMES
        .iter()
        .map(|name| dir_of(path).join(name))
        .find(|file| file.is_file())
}

impl Project {
    /// Merges an override document into a model whose services are in their long syntax.
    pub(super) fn apply_override(&mut self, model: &mut Value, mut document: Value) -> Result<(), String> {
        if !document["include"].is_null() {
            return Err("`include` is unsupported in an override file; move it to the main file".to_owned());
        }
        apply_tags(Some(model), &mut document);
        let (written, dir) = (document.clone(), self.dir().to_owned());
        document["services"] = fields(&written["services"]).clone().into();
        for (name, _) in fields(&written["services"])
            .iter()
            .filter(|(_, service)| !service.is_null())
        {
            let service = self.service(&written, &dir, name, 0);
            document["services"][name] = service.map_err(|error| format!("service {name}: {error}"))?;
        }
        merge("", model, document);
        Ok(())
    }
}

/// Removes from `base` what the tags in `document` replace, and unwraps their values.
fn apply_tags(mut base: Option<&mut Value>, document: &mut Value) {
    let Value::Object(own) = document else { return };
    own.retain(|key, value| {
        if let Some(replacement) = value.get_mut(REPLACE).map(Value::take) {
            if let Some(Value::Object(base)) = &mut base {
                base.remove(key);
            }
            *value = replacement;
            if value.is_null() {
                return false;
            }
        }
        apply_tags(base.as_mut().and_then(|base| base.get_mut(key)), value);
        true
    });
}
