//! Collects the secrets of a system from its description, its files and the environment.

use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use splitbrain_drivers::secrets::{BYTES_MIN, is_plain};
use splitbrain_systems::compose::{env_variables, is_compose_file};
use splitbrain_systems::{SystemSpec, input_file};

use super::patterns::{BRACE, definitions, is_env_file, is_program, secret_of_file};
use super::{Scope, Secret, Secrets, host_variables, map_strings, references};
use crate::config::{compose, referenced_files};

/// The keys of a system file whose values identify something. Results and paths contain them.
const NAMES: &str =
    "name group aliases hostname depends-on image driver protocol when claim path folder file secrets-from";

/// Stock passwords and settings, which logs contain as ordinary words.
const COMMON_WORDS: &str = "password secret example default postgres postgresql mariadb mongodb rabbitmq minioadmin cassandra \
    testing required optional enabled disabled string";

/// Any shorter password occurs by chance.
const SHORT_BYTES_MIN: usize = 4;

pub(super) fn is_stock(value: &str) -> bool {
    COMMON_WORDS.split(' ').any(|word| word == value)
}

/// Whether a value occurs in any text by chance.
fn is_common(value: &str) -> bool {
    let is_word =
        value.bytes().all(|it| it.is_ascii_alphabetic()) || value.bytes().all(|it| it.is_ascii_hexdigit());
    let is_short = value.len() < SHORT_BYTES_MIN || value.len() < BYTES_MIN && is_word;
    is_short || is_stock(value) || is_plain(value) && value.parse::<u64>().is_ok()
}

impl Secrets {
    /// The secrets of a system of the catalog. Its file is public.
    pub(super) fn of_host() -> Self {
        let mut secrets = Self::default();
        secrets.add_inherited();
        secrets
    }

    /// Processes outside containers inherit the variables of the host.
    fn add_inherited(&mut self) {
        for (name, value) in host_variables() {
            if !name.starts_with(references::SUPPLIED) {
                self.scan(&name, &value, false);
            }
        }
    }

    /// The secrets of a system file with these options. A reproduction finds a value by its name, so the sources that
    /// vary between commands come last.
    pub(super) fn of_system(spec: &SystemSpec, options: &[(String, String)]) -> Self {
        let (mut secrets, mut strings) = (Self::default(), Vec::new());
        map_strings(spec, &mut |key, text| {
            strings.push((key.to_owned(), text.to_owned()));
            text.to_owned()
        });
        // An option of any name is a secret if a template uses it as one.
        let with_options = |secrets: &mut Self, options: &[(String, String)]| {
            for (key, text) in &strings {
                secrets.scan(key, &options.iter().fold(text.clone(), with_option), false);
            }
        };
        with_options(&mut secrets, &[]);
        with_options(&mut secrets, &Vec::from_iter(spec.options.0.clone()));
        for own in [spec]
            .into_iter()
            .chain(spec.included())
            .filter(|it| it.path().is_some())
        {
            secrets.add_compose_project(own.secrets_from.as_ref().unwrap_or(&own.file));
            let texts = Vec::from_iter(strings.iter().map(|(_, text)| text.clone()));
            secrets.add_files(own, options, texts);
        }
        with_options(&mut secrets, options);
        for (name, value) in references::supplied() {
            secrets.add(&name, &value);
        }
        secrets.add_inherited();
        for (_, name) in strings
            .iter()
            .filter(|(key, _)| NAMES.split(' ').any(|it| it == key))
        {
            for secret in secrets.0.iter_mut().filter(|it| name.contains(&it.value)) {
                secret.scope = Scope::Definitions;
            }
        }
        secrets
    }

    /// Adds the secrets that the value of `key` defines.
    pub(super) fn scan(&mut self, key: &str, text: &str, in_program: bool) {
        for (name, range) in definitions(key, text, in_program) {
            self.add(&name, &text[range]);
        }
    }

    /// Adds a secret, and the forms that it has in a template and outside a URL.
    fn add(&mut self, key: &str, value: &str) {
        let unescaped = value.replace(BRACE, "{");
        let decoded = percent_decode_str(&unescaped).decode_utf8_lossy();
        for form in [value, &unescaped, &unescaped.replace('{', BRACE), &decoded] {
            let scope = if is_common(form) {
                Scope::Definitions
            } else {
                Scope::Everywhere
            };
            self.insert(key, form, scope);
        }
    }

    fn insert(&mut self, key: &str, value: &str, scope: Scope) {
        match self.0.iter_mut().find(|it| it.value == value) {
            Some(known) if scope == Scope::Everywhere => known.scope = scope,
            None if !value.is_empty() && references::names(value).is_empty() => {
                let name = references::free_name(key, |name| self.0.iter().any(|it| it.name == name));
                self.0.push(Secret::new(name, value, scope));
            }
            _ => {}
        }
    }

    /// Adds what the translation of a compose file does not show: its secret files, and its environment files.
    fn add_compose_project(&mut self, path: &Path) {
        let Some(Ok(project)) = is_compose_file(path).then(|| compose::project(path)) else {
            return;
        };
        for (name, path) in project.secret_files() {
            if let Some(text) = read(path) {
                self.add(name, text.trim());
                self.scan("", &text, false);
            }
        }
        for (name, value) in &project.file_variables {
            self.scan(name, value, false);
            if value.len() < BYTES_MIN {
                continue;
            }
            let template = value.replace('{', BRACE);
            self.insert(name, &template, Scope::Definitions);
            if let Some(secret) = self.0.iter_mut().find(|it| it.value == template) {
                secret.variables.push(name.clone());
            }
        }
    }

    /// Adds the secrets in the files that a system refers to, in `texts` or in its scripts.
    fn add_files(&mut self, spec: &SystemSpec, options: &[(String, String)], mut texts: Vec<String>) {
        for file in referenced_files::collect(spec, options) {
            if let Some(text) = file.text {
                self.add_file(&file.path, &text);
                texts.push(text);
            }
        }
        // Libraries read `.env` although no script names it.
        let mut paths = vec![PathBuf::from(".env")];
        for word in texts
            .iter()
            .flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && !"/._-".contains(c)))
        {
            let path = Path::new(word);
            if is_env_file(path) || secret_of_file(path, "").is_some() {
                // The word may begin with a variable, or with the system's directory.
                let suffixes = word.match_indices('/').map(|(at, _)| &word[at + 1..]);
                paths.extend(suffixes.chain([word]).map(PathBuf::from));
            }
        }
        paths.sort();
        paths.dedup();
        for path in paths
            .iter()
            .filter(|path| path.is_relative() || is_env_file(path))
        {
            if let Some(text) = read(&spec.folder.join(path)) {
                self.add_file(path, &text);
            }
        }
    }

    pub(super) fn add_file(&mut self, path: &Path, text: &str) {
        if is_env_file(path) {
            for (name, value) in env_variables(text).unwrap_or_default() {
                self.scan(&name, &value, false);
            }
        }
        self.scan(
            &secret_of_file(path, text).unwrap_or_default(),
            text,
            is_program(path),
        );
    }
}

fn with_option(text: String, (name, value): &(String, String)) -> String {
    let variable = name.replace(['-', '.'], "_");
    let uses = [
        format!("{{{{ {variable} }}}}"),
        format!("{{{{{variable}}}}}"),
        format!("{{{name}}}"),
    ];
    uses.iter().fold(text, |text, it| text.replace(it, value))
}

/// The text of a regular file. A pipe could block, or lose its content.
fn read(path: &Path) -> Option<String> {
    let text = path
        .is_file()
        .then(|| input_file::read(path, input_file::CONFIG_MIB_MAX));
    text?.ok()
}
