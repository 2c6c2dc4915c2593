//! Read modes that are isolation levels. Such a level holds among transactions that all have it, so a run has one.

use splitbrain_isolation::Level;
use splitbrain_systems::{Asked, OfferedMode};

use crate::failure::Result;
use crate::failure::contradiction;
use splitbrain_systems::TestedSystem;

/// The read modes of a run: one for the nodes that take writes, which is the strongest where none was asked for, and those of the others,
/// whose claims rest on it.
///
/// # Errors
/// [`Failure::Usage`](crate::failure::Failure) if several levels were asked for, or none that writes, or one that is too weak for what
/// observers claim.
pub fn one_level(
    system: &TestedSystem,
    modes: Vec<OfferedMode>,
    were_asked_for: bool,
) -> Result<Vec<OfferedMode>> {
    if !system.properties().driver.has_isolation_levels() {
        return Ok(modes);
    }
    let (mut levels, observing): (Vec<_>, Vec<_>) =
        modes.into_iter().partition(|mode| mode.asked == Asked::Voters);
    if !were_asked_for {
        levels.truncate(1);
    }
    let names = |modes: &[OfferedMode]| {
        modes
            .iter()
            .map(|mode| mode.name.as_str())
            .collect::<Vec<_>>()
            .join(", ")
    };
    let level = match &levels[..] {
        [level] => level.clone(),
        [] => {
            return Err(contradiction(format!(
                "no client would write: {} is read-only; add an isolation level for writers, such as {}",
                names(&observing),
                system.read_modes()[0].name
            )));
        }
        _ => {
            return Err(contradiction(format!(
                "cannot mix the isolation levels {} in one run: each holds only if all transactions use it; \
                 use one level per run",
                names(&levels)
            )));
        }
    };
    let claimed = |mode: &OfferedMode| Level::all().find(|level| level.name() == mode.claim);
    let is_enough = |mode: &&&OfferedMode| match (claimed(&level), claimed(mode)) {
        (Some(level), Some(needed)) => level.implies(needed),
        _ => true,
    };
    if let Some(mode) = observing.iter().find(|mode| !is_enough(&mode)) {
        return Err(contradiction(format!(
            "the read mode {} claims {}, which requires writers to use a level stronger than {}; omit one \
             of them",
            mode.name, mode.claim, level.name
        )));
    }
    Ok([level].into_iter().chain(observing).collect())
}

#[cfg(test)]
mod tests {
    use crate::config::configure;
    use crate::config::options::Options;
    use crate::config::registry::Registry;

    fn modes(line: &str) -> Result<Vec<String>, String> {
        let options = Options::from_command(&format!("splitbrain run --nemesis none {line}")).unwrap();
        let plan = configure(options, &Registry::default()).map_err(|failure| failure.to_string())?;
        Ok(plan.read_mode_names())
    }

    #[test]
    fn a_run_has_the_strongest_level_or_the_one_that_is_named() {
        assert_eq!(modes("--system postgresql").unwrap(), ["serializable"]);
        assert_eq!(
            modes("--system postgresql --observers 1").unwrap(),
            ["serializable", "standby"]
        );
        assert_eq!(
            modes("--system postgresql --read-mode read-committed").unwrap(),
            ["read-committed"]
        );
    }

    #[test]
    fn levels_that_would_spoil_each_other_are_refused() {
        for (line, told) in [
            ("serializable,read-committed", "use one level per run"),
            ("standby", "no client would write"),
            ("standby,read-committed", "stronger than read-committed"),
        ] {
            let line = format!("--system postgresql --observers 1 --read-mode {line}");
            let error = modes(&line).unwrap_err();
            assert!(error.contains(told), "{line}: {error}");
        }
    }
}
