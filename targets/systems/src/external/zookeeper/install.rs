//! Where ZooKeeper is on this machine, and whether it is new enough.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use crate::installation::Missing;

/// The oldest version that is promised to work here.
const OLDEST: (u32, u32) = (3, 6);
/// Where Debian keeps it, with all that it needs named inside.
const DEBIAN_JARS: &str = "/usr/share/java";
/// Names the folder where somebody has unpacked it who did not take a package.
const HOME: &str = "ZOOKEEPER_HOME";

/// Where `java` finds ZooKeeper: the installed one, or that of a folder.
///
/// # Errors
/// What is missing, if there is none, or none but one that is too old.
pub(super) fn class_path(folder: Option<&Path>) -> Result<String, Missing> {
    if let Some(jars) = folder.filter(|folder| version_in(folder).is_some()) {
        return Ok(format!("{}/*", jars.display()));
    }
    match folder.map(OsString::from).or_else(|| std::env::var_os(HOME)) {
        Some(home) => unpacked(&PathBuf::from(home)),
        None => packaged(Path::new(DEBIAN_JARS)),
    }
}

/// One that was unpacked: its own scripts too take the configuration of its log from `conf`, without which it logs every
/// message.
fn unpacked(home: &Path) -> Result<String, Missing> {
    // Servers run in folders of their own.
    let found = fs::canonicalize(home)
        .ok()
        .filter(|home| home.join("lib").is_dir());
    let Some(home) = found else {
        return Err(Missing {
            problem: format!(
                "{HOME} is {}, which is not a ZooKeeper installation: it has no lib directory",
                home.display()
            ),
            mend: format!("export {HOME}=/directory/with/bin/conf/and/lib"),
            or: None,
        });
    };
    let lib = home.join("lib");
    let version = version_in(&lib).or_else(|| version_in(&home));
    let advice = format!("unpack a newer release and set {HOME} to its directory");
    refuse_old(version, &home, &advice)?;
    Ok(format!("{0}/conf:{1}/*:{0}/*", home.display(), lib.display()))
}

/// One from a package, which logs to the standard error stream by what is beside it.
fn packaged(jars: &Path) -> Result<String, Missing> {
    let jar = jars.join("zookeeper.jar");
    if !jar.is_file() {
        return Err(Missing {
            problem: format!("{} does not exist, and {HOME} is not set", jar.display()),
            mend: "sudo apt-get install zookeeper".to_owned(),
            or: None,
        });
    }
    let advice = format!("unpack a newer release and set {HOME} to its directory");
    refuse_old(version_in(jars), jars, &advice)?;
    Ok(format!("{}:{}/slf4j-simple.jar", jar.display(), jars.display()))
}

/// The version that the names of its files tell, such as `zookeeper-3.8.0.jar`; the newest, where there are several.
fn version_in(folder: &Path) -> Option<(u32, u32)> {
    let version = |name: &str| {
        let mut numbers = name.strip_prefix("zookeeper-")?.split('.');
        Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
    };
    let names = fs::read_dir(folder).ok()?.filter_map(Result::ok);
    names
        .filter_map(|entry| version(entry.file_name().to_str()?))
        .max()
}

/// One whose version nobody knows is taken as it is.
fn refuse_old(version: Option<(u32, u32)>, place: &Path, advice: &str) -> Result<(), Missing> {
    match version {
        Some((major, minor)) if (major, minor) < OLDEST => Err(Missing {
            problem: format!(
                "the ZooKeeper in {} is {major}.{minor}, but the oldest supported version is {}.{}",
                place.display(),
                OLDEST.0,
                OLDEST.1
            ),
            mend: advice.to_owned(),
            or: None,
        }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A folder with empty files of these names.
    fn folder(files: &[&str]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for file in files {
            let path = folder.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        folder
    }

    #[test]
    fn an_unpacked_one_takes_its_log_from_its_conf() {
        let home = folder(&["conf/logback.xml", "lib/zookeeper-3.8.0.jar", "lib/netty-4.1.jar"]);
        let at = fs::canonicalize(home.path()).unwrap();
        let at = at.display();
        assert_eq!(unpacked(home.path()), Ok(format!("{at}/conf:{at}/lib/*:{at}/*")));
    }

    #[test]
    fn one_that_is_too_old_is_refused_by_its_version() {
        let unpacked_old = folder(&["zookeeper-3.4.14.jar", "lib/netty-3.10.jar"]);
        let packaged_old = folder(&["zookeeper.jar", "zookeeper-3.5.9.jar"]);
        for (found, version) in [
            (unpacked(unpacked_old.path()), "is 3.4,"),
            (packaged(packaged_old.path()), "is 3.5,"),
        ] {
            let missing = found.unwrap_err();
            assert!(missing.problem.contains(version), "{}", missing.problem);
            assert!(missing.mend.contains(HOME), "{}", missing.mend);
        }
        for jars in [
            &[
                "zookeeper.jar",
                "zookeeper-3.10.1.jar",
                "zookeeper-jute-3.4.0.jar",
            ][..],
            &["zookeeper.jar"],
        ] {
            assert!(packaged(folder(jars).path()).is_ok(), "{jars:?}");
        }
    }

    #[test]
    fn what_is_nowhere_is_missing() {
        let empty = folder(&[]);
        let missing = packaged(empty.path()).unwrap_err();
        assert_eq!(missing.mend, "sudo apt-get install zookeeper");
        assert!(unpacked(empty.path()).unwrap_err().problem.contains("no lib"));
    }
}
