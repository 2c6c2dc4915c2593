//! `check` for histories with read modes. Each mode is checked separately, because some claim weaker
//! consistency than others.

use std::path::Path;

use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, History, Op, ReadModeId, VersionScope};
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::results::ClaimVerdict;

use crate::catalog;
use crate::check::anomaly_names::Naming;
use crate::check::registers::judge_registers;
use crate::check::{JudgeOptions, Judged};
use crate::failure::Result;
use crate::names;
use crate::output;
use crate::test_file::{JudgedMode, Test};
use splitbrain_runner::config::registry::Registry;

/// The label for reads without a mode, in a history in which other reads have one.
pub(super) const NAMELESS: &str = "reads without a mode";
/// The label for a check of several read modes that claim different models.
pub(super) const OWN_CLAIMS: &str = "own-claims";

/// The consistency model against which the reads of each mode are checked.
pub(super) struct Claims {
    /// The claims of a run's read modes.
    own: Vec<(String, Consistency)>,
    /// The model for all other modes.
    other: Consistency,
    /// How the system of the run counts versions.
    versions: Option<VersionScope>,
    /// Whether the run's system must give every write a version of its own.
    versions_must_differ: bool,
    /// The read modes in the run's test.
    modes: Vec<JudgedMode>,
}

impl Claims {
    /// The requested model, or else the claims of the run in the directory `file`.
    pub(super) fn of(
        file: &Path,
        requested: Option<Consistency>,
        by: &JudgeOptions,
        registry: &Registry,
    ) -> Result<Self> {
        let test = file.join("test.json");
        let mut claims = Self {
            own: Vec::new(),
            other: requested.unwrap_or(Consistency::Linearizable),
            versions: None,
            versions_must_differ: false,
            modes: Vec::new(),
        };
        // Only linearizability has witnesses.
        if requested.is_none() && !by.certifies() && test.is_file() {
            let test = Test::read(&test, registry)?;
            claims.versions = test.versions()?;
            claims.versions_must_differ = test.has_exact_versions();
            for mode in &test.read_modes {
                claims.own.push((mode.name.clone(), catalog::model(&mode.claim)?));
            }
            claims.modes = test.read_modes.clone();
        } else if requested.is_none() && by.read_mode().is_none() && test.is_file() {
            output::note_once(
                "note: for a witness, every read mode is checked for linearizability, even if the run claims less; \
                 select one with --read-mode",
            );
        }
        Ok(claims)
    }

    /// Whether all modes are checked by their values alone, so that versions do not matter.
    fn are_linearizable(&self) -> bool {
        let mut all = self.own.iter().map(|(_, claim)| *claim).chain([self.other]);
        all.all(|claim| claim == Consistency::Linearizable)
    }

    fn of_mode(&self, name: &str) -> Consistency {
        let own = self.own.iter().find(|(mode, _)| mode == name);
        own.map_or(self.other, |(_, claim)| *claim)
    }
}

/// Checks the requested mode, or else each mode separately. Linearizable modes must also be linearizable
/// together, because they read the same register. Also returns the name of the model that was checked.
pub(super) fn check_modes(
    history: &History,
    versions: Option<VersionScope>,
    file: &Path,
    claims: &Claims,
    by: &JudgeOptions,
) -> Result<(&'static str, Judged)> {
    let naming = Naming::new(history, claims.versions, &claims.modes);
    let must_differ =
        claims.versions_must_differ || claims.are_linearizable() || versions == Some(VersionScope::InValues);
    let ordered = Ordered::new(history, versions.or(claims.versions), must_differ);
    let (history, versions) = (&*ordered.history, ordered.versions.unwrap_or_default());
    // Each check gets the remaining time divided by `parts`.
    let judged = |part: &History, mode: Option<&str>, model: Consistency, parts: u32| {
        let mut found = judge_registers(part, versions, Some(&naming), mode, model, &by.for_part(parts));
        found.reason =
            crate::check::results::explain_shared_versions(&ordered, model, found.verdict, found.reason);
        found
    };
    if let Some(mode) = by.read_mode() {
        let model = claims.of_mode(mode);
        let part = of_mode(history, mode, file)?;
        return Ok((model.name(), judged(&part, Some(mode), model, 1)));
    }
    if let [] | [_] = history.read_modes[..] {
        let model = history
            .read_modes
            .first()
            .map_or(claims.other, |mode| claims.of_mode(mode));
        return Ok((model.name(), judged(history, None, model, 1)));
    }
    let names = history.read_modes.join(", ");
    let against = if claims.own.is_empty() {
        ""
    } else {
        ", against its own claim"
    };
    output::note(&format!(
        "note: {} has the read modes {names}, each of which is checked separately{against}",
        file.display()
    ));
    let (mut undecided, mut warnings, mut models) = (None, Vec::new(), Vec::new());
    // Each read mode gets a share of the time, so that a slow check cannot hide another mode's violation. So
    // do the reads without a mode, and the combined check.
    let shares = (1..=history.read_modes.len() as u32 + 2).rev();
    for ((name, part), shares) in parts(history).zip(shares) {
        let model = claims.of_mode(&name);
        let mut found = judged(&part, Some(&name), model, shares);
        found.reason = format!("{name}: {}", found.reason);
        match found.verdict {
            ClaimVerdict::Invalid => return Ok((model.name(), found)),
            ClaimVerdict::Unknown => undecided = undecided.or(Some((model.name(), found))),
            ClaimVerdict::Valid => {
                let warning = |warning: &String| format!("{name}: {warning}");
                warnings.extend(found.warnings.iter().map(warning));
            }
        }
        models.push((name, model));
    }
    if let Some(undecided) = undecided {
        return Ok(undecided);
    }
    let is_linearizable = |(_, model): &&(String, Consistency)| *model == Consistency::Linearizable;
    let together: Vec<&str> = (models.iter().filter(is_linearizable))
        .map(|(name, _)| name.as_str())
        .collect();
    let ops = history.ops.len();
    let mut combined = match together.len() {
        0 | 1 => Judged::empty(ops, ClaimVerdict::Valid),
        count if count == models.len() => judged(history, None, Consistency::Linearizable, 1),
        _ => judged(&of_modes(history, &together), None, Consistency::Linearizable, 1),
    };
    if combined.verdict != ClaimVerdict::Valid {
        let names = together.join(", ");
        combined.reason = format!(
            "each of {names} is valid separately, but not together: {}",
            combined.reason
        );
        return Ok((Consistency::Linearizable.name(), combined));
    }
    combined.ops = ops;
    combined.warnings = warnings;
    let first = models[0].1;
    if models.iter().any(|(_, model)| *model != first) {
        let kept: Vec<String> = models
            .iter()
            .map(|(name, model)| format!("{name} {model}"))
            .collect();
        combined.reason = format!(
            "held over {ops} ops for each of the read modes: {}",
            kept.join(", ")
        );
        return Ok((OWN_CLAIMS, combined));
    }
    let also = if together.is_empty() {
        ""
    } else {
        ", and for all together"
    };
    combined.reason = format!("held over {ops} ops for each of the read modes {names}{also}");
    Ok((first.name(), combined))
}

/// Splits a history by read mode. Each part has the reads of one mode and all updates. Successful reads
/// without a mode form another part.
fn parts(history: &History) -> impl Iterator<Item = (String, History)> + '_ {
    let modes = history.read_modes.iter().enumerate();
    let named = modes.map(|(at, name)| (name.clone(), history.for_read_mode(ReadModeId(at as u8))));
    let is_nameless = |op: &Op| op.action == Action::Read && op.read_mode.is_none();
    let nameless = history.ops.iter().any(is_nameless);
    let rest = nameless.then(|| {
        let part = history.filter(|op| op.action != Action::Read || op.read_mode.is_none());
        (NAMELESS.to_owned(), part)
    });
    named.chain(rest)
}

/// All updates, and the reads of these modes.
fn of_modes(history: &History, names: &[&str]) -> History {
    history.filter(|op| {
        let mode = op
            .read_mode
            .and_then(|mode| history.read_modes.get(usize::from(mode.0)));
        op.action != Action::Read || names.contains(&mode.map_or(NAMELESS, String::as_str))
    })
}

/// All updates, and the reads of one mode.
pub(super) fn of_mode(history: &History, mode: &str, file: &Path) -> Result<History> {
    let found = history.read_modes.iter().position(|name| name == mode);
    let index = found.ok_or_else(|| {
        let what = format!("read mode of {}", file.display());
        names::unknown(&what, mode, history.read_modes.iter().map(String::as_str))
    })?;
    Ok(history.for_read_mode(ReadModeId(index as u8)))
}

#[cfg(test)]
mod tests {
    use splitbrain_runner::config::registry::Registry;
    use std::fs;

    use clap::Parser as _;
    use splitbrain_checker::history::read_native_file;

    use super::*;
    use crate::cli::{Cli, Command};
    use crate::options::TestOptions;

    /// A write that `log` then reads, and that `leader-local` misses at a former leader.
    const HISTORY: &str = r#"{"splitbrain":"history","version":1,"model":"register","nodes":["n1","n2"],"read_modes":["log","leader-local"]}
{"time":10,"type":"invoke","process":0,"f":"write","key":0,"value":1,"read_mode":"log","node":"n1"}
{"time":20,"type":"ok","process":0,"f":"write","key":0,"value":1,"version":1,"served_by":"n1","term":2}
{"time":30,"type":"invoke","process":0,"f":"read","key":0,"read_mode":"log","node":"n1"}
{"time":40,"type":"ok","process":0,"f":"read","key":0,"value":1,"version":1,"served_by":"n1","term":2}
{"time":50,"type":"invoke","process":1,"f":"read","key":0,"read_mode":"leader-local","node":"n2"}
{"time":60,"type":"ok","process":1,"f":"read","key":0,"value":null,"version":0,"served_by":"n2","term":1}
"#;

    #[test]
    fn a_run_directory_is_checked_against_the_claims_of_its_read_modes() {
        let directory = tempfile::tempdir().unwrap();
        let test = crate::config::configure(
            TestOptions::from_command("splitbrain run --read-mode log,leader-local").unwrap(),
            &Registry::default(),
        )
        .unwrap();
        fs::write(directory.path().join("test.json"), test.to_json()).unwrap();
        let file = directory.path().join("history.jsonl");
        fs::write(&file, HISTORY).unwrap();
        let history = read_native_file(&file).unwrap().history;
        let judge = |file: &Path, options: &str| {
            let line = format!("splitbrain check {} {options}", file.display());
            let Command::Check(args) = Cli::try_parse_from(line.split_whitespace()).unwrap().command else {
                panic!("{line}");
            };
            let requested = options
                .strip_prefix("--consistency=")
                .map(|name| catalog::model(name).unwrap());
            let claims = Claims::of(file, requested, &args.by(), &Registry::default()).unwrap();
            let (model, judged) = check_modes(&history, None, file, &claims, &args.by()).unwrap();
            (model, judged.verdict, judged.reason)
        };
        let (model, verdict, reason) = judge(directory.path(), "");
        assert_eq!((model, verdict), (OWN_CLAIMS, ClaimVerdict::Valid), "{reason}");
        assert!(reason.contains("log linearizable, leader-local "), "{reason}");
        let (model, verdict, _) = judge(directory.path(), "--read-mode=log");
        assert_eq!((model, verdict), ("linearizable", ClaimVerdict::Valid));
        // An explicit option overrides the claims, and a history file alone has none.
        for (file, options) in [(directory.path(), "--consistency=linearizable"), (&file, "")] {
            let (model, verdict, reason) = judge(file, options);
            assert_eq!(
                (model, verdict),
                ("linearizable", ClaimVerdict::Invalid),
                "{reason}"
            );
            assert!(reason.starts_with("leader-local: "), "{reason}");
        }
    }
}
