//! The `[server]` and `[requires]` tables: where a system's programs are on this machine, and where to download them.

use std::env;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use splitbrain_drivers::settings::SettingError;

use super::check::require;
use super::{SystemSpec, is_default};
use crate::installation::{Missing, PROGRAM, cache};
use crate::released::{Release, Source, find, version_numbers};

/// A program or a file that a system needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Requirement {
    /// Where to look, in order: a name in `PATH`, `$VARIABLE`, or an absolute path, in which `*` stands for the newest version.
    paths: Vec<String>,
    /// The Debian package that has it.
    package: String,
}

/// The server program. The option `binary` or a version replaces it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Server {
    paths: Vec<String>,
    package: String,
    /// The release that is used even if another version is installed.
    pub(crate) version: Option<String>,
    /// What is downloaded if something is missing.
    download: Option<Download>,
    #[serde(default, skip_serializing_if = "is_default")]
    releases: Vec<Releases>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Download {
    /// One of the releases.
    Version(String),
    /// The distribution's packages, with those dependencies that are not installed.
    Debian(Vec<String>),
}

/// Versions from one source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Releases {
    versions: Vec<String>,
    from: Repository,
    package: String,
    /// The version of a PyPI package, if it differs.
    package_version: Option<String>,
    /// The program within the package, where `{version}` stands for the package's version. For conda, its name, unless it is
    /// self-contained and named like the package.
    #[serde(default, skip_serializing_if = "is_default")]
    path: String,
    /// If `path` is a directory, the prefixes of the files to unpack.
    #[serde(default, skip_serializing_if = "is_default")]
    files: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Repository {
    Conda,
    Pypi,
    Debian,
    Installed,
}

impl Server {
    /// These values become arguments of package managers, and paths in the cache.
    pub(super) fn check(&self) -> Result<(), SettingError> {
        let is_word = |word: &String| {
            word.starts_with(|c: char| c.is_ascii_alphanumeric())
                && word
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "-_.+".contains(c))
        };
        let message = "a package or version is invalid; use letters, digits, `-`, `_`, `.` and `+`";
        require(
            self.debian_packages().iter().all(is_word),
            &["server", "download"],
            message,
        )?;
        for it in &self.releases {
            let mut words = it.versions.iter().chain(&it.package_version).chain([&it.package]);
            require(words.all(is_word), &["server", "releases"], message)?;
            let has_path =
                !it.path.is_empty() || matches!(it.from, Repository::Conda | Repository::Installed);
            let is_inside = has_path && !it.path.starts_with('/') && !it.path.contains("..");
            require(
                is_inside,
                &["server", "releases"],
                "give `path`, the relative path of the program in the package",
            )?;
        }
        let releases = self.releases();
        for version in self.version.iter().chain(self.default_version()) {
            require(
                find(&releases, version).is_some(),
                &["server"],
                &format!("{version} is not among `releases`; add it"),
            )?;
        }
        Ok(())
    }

    fn default_version(&self) -> Option<&String> {
        match &self.download {
            Some(Download::Version(version)) => Some(version),
            _ => None,
        }
    }

    fn debian_packages(&self) -> &[String] {
        match &self.download {
            Some(Download::Debian(packages)) => packages,
            _ => &[],
        }
    }

    /// The releases, oldest first.
    pub(crate) fn releases(&self) -> Vec<Release> {
        let all = self
            .releases
            .iter()
            .flat_map(|it| it.versions.iter().map(|version| it.release(version)));
        let mut releases = Vec::from_iter(all);
        releases.sort_by_key(|release| version_numbers(&release.version));
        releases
    }
}

impl Releases {
    fn release(&self, version: &str) -> Release {
        let (package, of_package) = (
            self.package.clone(),
            self.package_version.as_deref().unwrap_or(version),
        );
        let within = self.path.replace("{version}", of_package);
        let source = match self.from {
            Repository::Conda if within.is_empty() => Source::Conda(package),
            Repository::Conda => Source::CondaWhole {
                package,
                program: within,
            },
            Repository::Pypi => Source::Python {
                package,
                version: of_package.to_owned(),
                within,
                needed: self.files.clone(),
            },
            Repository::Debian => Source::Debian { package, within },
            Repository::Installed => Source::Installed { package },
        };
        Release {
            version: version.to_owned(),
            source,
        }
    }
}

/// The files that one entry of `paths` may stand for, on this machine or in the unpacked packages at `root`.
fn candidates(entry: &str, root: Option<&Path>) -> Vec<PathBuf> {
    if let Some(variable) = entry.strip_prefix('$') {
        return env::var_os(variable)
            .filter(|_| root.is_none())
            .map(PathBuf::from)
            .into_iter()
            .collect();
    }
    if !entry.starts_with('/') {
        let directories = match root {
            Some(root) => vec![root.join("usr/bin"), root.join("usr/sbin")],
            None => env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect(),
        };
        return directories
            .iter()
            .map(|dir| dir.join(entry))
            .filter(|path| path.is_file())
            .collect();
    }
    let place = |path: &str| root.unwrap_or(Path::new("/")).join(path.trim_start_matches('/'));
    let Some((before, after)) = entry.split_once('*') else {
        return vec![place(entry)];
    };
    let (dir, prefix) = before.rsplit_once('/').unwrap_or_default();
    let names = place(dir).read_dir().into_iter().flatten().flatten();
    let mut versions: Vec<String> = names
        .filter_map(|it| Some(it.file_name().to_str()?.strip_prefix(prefix)?.to_owned()))
        .collect();
    versions.sort_by_key(|version| std::cmp::Reverse(version_numbers(version)));
    versions
        .iter()
        .map(|version| place(&format!("{before}{version}{after}")))
        .collect()
}

impl SystemSpec {
    /// The directory of a release in the cache.
    pub(crate) fn release_directory(&self, release: &Release) -> PathBuf {
        let base = self.name.split('@').next().unwrap_or_default();
        cache().join(format!("{base}-{}", release.version))
    }

    /// The distribution's packages that are downloaded if a program is missing, and the directory in which they are unpacked.
    #[must_use]
    pub fn debian_download(&self) -> Option<(&[String], PathBuf)> {
        let packages = self.server.as_ref()?.debian_packages();
        (!packages.is_empty()).then(|| (packages, cache().join(format!("debian-{}", packages.join("_")))))
    }

    /// The release that is downloaded if the server is missing.
    fn default_release(&self) -> Option<Release> {
        let server = self.server.as_ref()?;
        find(&server.releases(), server.default_version()?)
    }

    /// The same system in that release.
    #[must_use]
    pub fn with_default_release(&self) -> Option<Self> {
        let (mut versioned, version) = (self.clone(), self.default_release()?.version);
        versioned.server.as_mut()?.version = Some(version.to_owned());
        versioned.name = format!("{}@{version}", self.name.split('@').next()?);
        Some(versioned)
    }

    /// The first of `paths` that exists. Links are followed, because related programs are in the same directory.
    fn locate(&self, paths: &[String]) -> Option<PathBuf> {
        let root = self.debian_download().map(|(_, root)| root);
        let roots = [None].into_iter().chain(root.as_deref().map(Some));
        let mut all = roots.flat_map(|root| paths.iter().flat_map(move |entry| candidates(entry, root)));
        all.find_map(|path| path.canonicalize().ok())
    }

    /// The server that runs with these options, if it is on this machine.
    #[must_use]
    pub fn server_path(&self, options: &[(String, String)]) -> Option<PathBuf> {
        let server = self.server.as_ref()?;
        let downloaded = |release: &Release| {
            self.release_directory(release)
                .join(release.source.within())
                .canonicalize()
                .ok()
        };
        let selected = || downloaded(&find(&server.releases(), server.version.as_ref()?)?);
        match options.iter().find(|(name, _)| name == PROGRAM) {
            Some((_, path)) => Some(Path::new(path).canonicalize().unwrap_or_else(|_| path.into())),
            None => selected()
                .or_else(|| self.locate(&server.paths))
                .or_else(|| downloaded(&self.default_release()?)),
        }
    }

    /// The variables `server` and `requires`. What is missing has the first of its `paths`.
    pub(super) fn program_variables(
        &self,
        options: &[(String, String)],
    ) -> Vec<(&'static str, serde_json::Value)> {
        let text = |found: Option<PathBuf>, paths: &[String]| {
            serde_json::Value::from(found.map_or_else(
                || paths.first().cloned().unwrap_or_default(),
                |path| path.display().to_string(),
            ))
        };
        let server = self.server.as_ref();
        let mut variables =
            Vec::from_iter(server.map(|server| ("server", text(self.server_path(options), &server.paths))));
        if !self.requires.is_empty() {
            let each = self.requires.iter();
            variables.push((
                "requires",
                each.map(|(name, it)| (name, text(self.locate(&it.paths), &it.paths)))
                    .collect(),
            ));
        }
        variables
    }

    /// The environment in which downloaded Debian packages find each other, if the system uses any.
    pub(super) fn download_env(&self, options: &[(String, String)]) -> Vec<(String, String)> {
        let Some((_, root)) = self.debian_download() else {
            return Vec::new();
        };
        let required = self.requires.values().filter_map(|it| self.locate(&it.paths));
        let mut used = self.server_path(options).into_iter().chain(required);
        if !root
            .canonicalize()
            .is_ok_and(|root| used.any(|path| path.starts_with(&root)))
        {
            return Vec::new();
        }
        let (root, arch) = (root.display(), env::consts::ARCH);
        let path = env::var("PATH").unwrap_or_default();
        vec![
            (
                "PATH".to_owned(),
                format!("{path}:{root}/usr/bin:{root}/usr/sbin"),
            ),
            (
                "LD_LIBRARY_PATH".to_owned(),
                format!("{root}/usr/lib/{arch}-linux-gnu:{root}/lib/{arch}-linux-gnu"),
            ),
        ]
    }

    /// The first program or file that is not on this machine.
    pub(super) fn missing(&self, options: &[(String, String)]) -> Option<Missing> {
        let server = self
            .server
            .as_ref()
            .filter(|_| self.server_path(options).is_none());
        let required = self.requires.values().find(|it| self.locate(&it.paths).is_none());
        let (paths, package) = server
            .map(|it| (&it.paths, &it.package))
            .or(required.map(|it| (&it.paths, &it.package)))?;
        let is_downloaded = self
            .debian_download()
            .is_some_and(|(all, root)| all.contains(package) && !root.exists())
            || server.is_some() && self.default_release().is_some();
        Some(Missing {
            problem: match is_downloaded {
                true => "it is downloaded on first use".to_owned(),
                false => format!("{} needs {}, which was not found", self.name, paths.join(" or ")),
            },
            fix: format!("sudo apt-get install {package}"),
            or: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_prefers_the_newest_version() {
        let root = tempfile::tempdir().unwrap();
        for version in ["9.6", "15", "12"] {
            std::fs::create_dir_all(root.path().join(format!("usr/db-{version}"))).unwrap();
        }
        let expected =
            ["15", "12", "9.6"].map(|version| root.path().join(format!("usr/db-{version}/bin/db")));
        assert_eq!(candidates("/usr/db-*/bin/db", Some(root.path())), expected);
    }
}
