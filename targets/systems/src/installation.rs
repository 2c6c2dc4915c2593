//! Shared support for external systems, which are installed separately from Splitbrain.

use std::ops::RangeInclusive;
use std::path::Path;

/// The option that selects an executable to use instead of the installed one.
pub const PROGRAM: &str = "binary";

/// A requirement of a system that is missing on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// What is missing, as a clause.
    pub problem: String,
    /// The command that fixes it.
    pub mend: String,
    /// An alternative fix, if there is one, as a clause that follows the command.
    pub or: Option<String>,
}

/// An integer option of an external system.
pub(crate) struct ForeignOption {
    /// The system's own name for the option.
    pub(crate) name: &'static str,
    /// The default value.
    default: u64,
    /// The allowed values.
    range: RangeInclusive<u64>,
}

pub(crate) const fn option(name: &'static str, default: u64, range: RangeInclusive<u64>) -> ForeignOption {
    ForeignOption { name, default, range }
}

impl ForeignOption {
    /// The value in `options`, or the default.
    pub(crate) fn value(&self, options: &[(String, String)]) -> String {
        let chosen = options.iter().find(|(name, _)| name == self.name);
        chosen.map_or_else(|| self.default.to_string(), |(_, value)| value.clone())
    }
}

/// All known options with their effective values.
pub(crate) fn settings(known: &[ForeignOption], chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
    let with_value = |option: &ForeignOption| (option.name, option.value(chosen));
    known.iter().map(with_value).collect()
}

/// Checks that `system` has this option and accepts this value.
pub(crate) fn check_option(
    system: &str,
    known: &[ForeignOption],
    name: &str,
    value: &str,
) -> Result<(), String> {
    if name == PROGRAM {
        return match Path::new(value).exists() {
            true => Ok(()),
            false => Err(format!(
                "{system} option `{name}` refers to {value}, which does not exist"
            )),
        };
    }
    let Some(option) = known.iter().find(|option| option.name == name) else {
        let names: Vec<&str> = known.iter().map(|option| option.name).chain([PROGRAM]).collect();
        return Err(format!(
            "unknown {system} option `{name}`; known: {}",
            names.join(", ")
        ));
    };
    match value.parse() {
        Ok(number) if option.range.contains(&number) => Ok(()),
        _ => Err(format!(
            "{system} option `{name}` takes an integer from {} to {}, not `{value}`",
            option.range.start(),
            option.range.end()
        )),
    }
}

/// Whether a directory in `PATH` contains this program.
#[must_use]
pub fn is_in_path(program: &str) -> bool {
    let folders = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&folders).any(|folder| folder.join(program).is_file())
}

/// Reports the program as missing if it is not in `PATH`.
pub(crate) fn find_program(program: &str, system: &str, package: &str) -> Option<Missing> {
    (!is_in_path(program)).then(|| Missing {
        problem: format!("{system} needs the program {program}, which was not found in PATH"),
        mend: format!("sudo apt-get install {package}"),
        or: None,
    })
}

/// The advice to download a version of the system instead of installing it.
pub(crate) fn or_fetch(system: &str) -> Option<String> {
    Some(format!(
        "or fetch it without installing anything: splitbrain run {system}@newest"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: &[ForeignOption] = &[option("tick", 100, 1..=1000)];

    #[test]
    fn settings_are_numbers_within_a_range() {
        let check = |name, value| check_option("thing", KNOWN, name, value);
        assert_eq!(check("tick", "1000"), Ok(()));
        assert_eq!(
            check("tick", "0").unwrap_err(),
            "thing option `tick` takes an integer from 1 to 1000, not `0`"
        );
        assert_eq!(
            check("tock", "1").unwrap_err(),
            "unknown thing option `tock`; known: tick, binary"
        );
        assert_eq!(KNOWN[0].value(&[]), "100");
        assert_eq!(KNOWN[0].value(&[("tick".into(), "5".into())]), "5");
    }

    #[test]
    fn a_program_that_is_nowhere_is_missing_with_its_mend() {
        assert_eq!(find_program("sh", "x", "y"), None);
        let missing = find_program("no-such-program", "thing", "thing-server").unwrap();
        assert_eq!(missing.mend, "sudo apt-get install thing-server");
    }
}
