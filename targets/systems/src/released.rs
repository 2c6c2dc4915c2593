//! Released versions of external systems, such as `etcd@3.4.16`.
//!
//! This module describes where to get each version. The harness downloads it into a separate directory and installs
//! nothing. It is then used like any other system, under a name that includes the version.

use std::path::{Path, PathBuf};

use crate::TestedSystem;

/// A released version, and where to get it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// The upstream version number.
    pub version: String,
    /// Where to download it.
    pub source: Source,
}

impl Release {
    /// Whether its package has the same version number, so that later versions can be downloaded in the same way.
    fn is_carried_by_number(&self) -> bool {
        match &self.source {
            Source::Python { version, .. } => *version == self.version,
            Source::Installed { .. } => false,
            _ => true,
        }
    }

    /// Describes a later version, which this build does not list, with the same source as this one. Returns `None`
    /// unless `version` is a later number with the same major version and the same number of components. A new major
    /// version may need a different start command.
    #[must_use]
    pub fn later(&self, version: &str) -> Option<Self> {
        let (own, wanted) = (version_numbers(&self.version), version_numbers(version));
        let is_number = version.split('.').all(|part| part.parse::<u32>().is_ok());
        if !is_number || wanted.len() != own.len() || wanted[0] != own[0] || wanted <= own {
            return None;
        }
        let with_it = |text: &str| text.replace(&self.version, version);
        let source = match self.source.clone() {
            Source::Python {
                package,
                version,
                within,
                needed,
            } => Source::Python {
                package,
                version: with_it(&version),
                within: with_it(&within),
                needed,
            },
            other => other,
        };
        Some(Self {
            version: with_it(&self.version),
            source,
        })
    }
}

/// The numeric components of a version, for comparing versions.
#[must_use]
pub fn version_numbers(version: &str) -> Vec<u32> {
    version.split('.').filter_map(|part| part.parse().ok()).collect()
}

/// The newest known release whose package also provides later versions.
#[must_use]
pub fn newest_carried(releases: &[Release]) -> Option<Release> {
    let carried = releases.iter().filter(|release| release.is_carried_by_number());
    carried
        .max_by_key(|release| version_numbers(&release.version))
        .cloned()
}

/// Finds the requested version among the known releases, or derives it as a later one.
pub(crate) fn find(releases: &[Release], version: &str) -> Option<Release> {
    let known = releases.iter().find(|release| release.version == version);
    known
        .cloned()
        .or_else(|| newest_carried(releases)?.later(version))
}

/// The error for a version that is not among `releases`.
pub(crate) fn unknown_version(system: &str, releases: &[Release]) -> String {
    let versions: Vec<&str> = releases.iter().map(|release| &*release.version).collect();
    let advice = format!("test your own build with `splitbrain run {system} --option binary=PATH`");
    match versions.is_empty() {
        true => format!("no version of {system} can be downloaded; omit the version, or {advice}"),
        false => format!(
            "unknown version of {system}; choose one of {}, or {advice}",
            versions.join(", ")
        ),
    }
}

/// The source of a released program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The conda-forge package with this name and the same version.
    Conda(String),
    /// A conda-forge package with the same version that must be kept as installed, with all its dependencies.
    CondaWhole {
        /// The package.
        package: String,
        /// The name of its executable.
        program: String,
    },
    /// The Python Package Index.
    Python {
        /// The package.
        package: String,
        /// The version of the package.
        version: String,
        /// The path of the program's file or directory in the package.
        within: String,
        /// Name prefixes of the files to unpack from that directory; empty if it is a single program.
        needed: Vec<String>,
    },
    /// The package archive of a Debian or Ubuntu release that shipped this version.
    Debian {
        /// The package.
        package: String,
        /// The path of the executable in the package.
        within: String,
    },
    /// No standalone download: this version runs only where its package is installed.
    Installed {
        /// The package.
        package: String,
    },
}

impl Source {
    /// The path of the program, relative to the unpacked directory.
    #[must_use]
    pub fn within(&self) -> PathBuf {
        match self {
            Self::Conda(program) | Self::CondaWhole { program, .. } => Path::new("bin").join(program),
            Self::Python { within, .. } | Self::Debian { within, .. } => PathBuf::from(within),
            Self::Installed { package } => PathBuf::from(package),
        }
    }
}

/// A specific released version of a system.
pub struct Released {
    of: TestedSystem,
    /// The release and its source.
    pub release: Release,
    /// The directory that it is unpacked into.
    pub folder: PathBuf,
    program: PathBuf,
}

impl Released {
    pub(crate) fn new(of: TestedSystem, release: Release, folder: PathBuf) -> Self {
        Self {
            of,
            program: folder.join(release.source.within()),
            release,
            folder,
        }
    }

    /// Whether it has been downloaded.
    #[must_use]
    pub fn is_there(&self) -> bool {
        self.program.exists()
    }

    /// The same system in the version that is installed on this machine.
    #[must_use]
    pub fn installed(&self) -> &TestedSystem {
        &self.of
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_version_comes_from_where_the_newest_known_one_does() {
        let known = &[
            Release {
                version: "2.9.0".to_string(),
                source: Source::Python {
                    package: "it".to_string(),
                    version: "2.9.0".to_string(),
                    within: "it-2.9.0.data/it".to_string(),
                    needed: [].to_vec(),
                },
            },
            Release {
                version: "2.30.0".to_string(),
                source: Source::Installed {
                    package: "it".to_string(),
                },
            },
        ];
        let later = find(known, "2.10.1").unwrap();
        let expected = Source::Python {
            package: "it".to_string(),
            version: "2.10.1".to_string(),
            within: "it-2.10.1.data/it".to_string(),
            needed: [].to_vec(),
        };
        assert_eq!((&*later.version, later.source), ("2.10.1", expected));
        for none in ["2.8.9", "3.0.0", "2.10", "2.10.x", "2.10.1-rc1", ""] {
            assert_eq!(find(known, none), None, "{none}");
        }
    }

    #[test]
    fn no_version_is_listed_twice() {
        for (name, _) in crate::CATALOG {
            let spec = crate::catalog_spec(name).unwrap().unwrap();
            let releases = spec.releases();
            let mut versions: Vec<&str> = releases.iter().map(|release| &*release.version).collect();
            let count = versions.len();
            versions.sort_unstable();
            versions.dedup();
            assert_eq!(versions.len(), count, "{name}");
        }
    }
}
