//! Checks the history of a run directory against the claims of its read modes, as the assessment of the run does.

use std::borrow::Cow;
use std::fs;
use std::path::Path;

use splitbrain_check::{CheckOptions, Claim, Outcome, RunTimes};
use splitbrain_checker::codec::{Format, Imported};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, DataModel, History, Op, ReadModeId};
use splitbrain_checker::model::BuiltIn;
use splitbrain_isolation::Level;
use splitbrain_reports::results::{ClaimVerdict, JOINT};
use splitbrain_runner::config::registry::Registry;

use super::check::CheckArgs;
use super::check_modes::{held_for_each, not_together, note_modes};
use crate::assess::run_times;
use crate::check::RunHistory;
use crate::check::claims::{Checked, check_claims, check_registers};
use crate::check::invariants::DURABILITY;
use crate::check::long::Long;
use crate::config::plan::Plan;
use crate::config::unpromised_by;
use crate::failure::Result;
use crate::report::responders;
use crate::store::RunDirectory;
use crate::workload::Model;
use crate::{names, output};

/// The label for a check of several read modes that claim different models.
pub(super) const OWN_CLAIMS: &str = "own-claims";

/// A run whose own claims are checked.
pub(super) struct Run<'a> {
    directory: &'a Path,
    test: Plan,
    times: RunTimes,
}

impl<'a> Run<'a> {
    /// `None` if `directory` is not that of a run with read modes, or the options request another check.
    pub(super) fn open(
        directory: &'a Path,
        claim: &Claim,
        args: &CheckArgs,
        registry: &Registry,
    ) -> Result<Option<Self>> {
        let path = directory.join("test.json");
        // Other tools also write a file with this name.
        let is_ours = || fs::read_to_string(&path).is_ok_and(|text| text.contains("\"splitbrain\""));
        if claim.guarantee.is_some() || args.witness.is_wanted() || !is_ours() {
            return Ok(None);
        }
        let test = splitbrain_runner::read_plan(&RunDirectory::open(directory)?, registry)?;
        // For registers, these options only restate what the history says.
        let is_overridden = (claim.model.is_some() || claim.initial.is_some()) && test.ops().is_some();
        if is_overridden || test.read_modes.is_empty() {
            return Ok(None);
        }
        let times = run_times(&RunDirectory::open(directory)?)?;
        Ok(Some(Self {
            directory,
            test,
            times,
        }))
    }

    /// The model of its workload, unless that has registers.
    pub(super) fn model(&self) -> Option<Model> {
        Some(self.test.ops()?.model)
    }

    /// The isolation level that is checked for all selected read modes: the weakest of their claims, if the others imply it.
    pub(super) fn level(&self, args: &CheckArgs) -> Result<Option<Level>> {
        let requested = self.requested_mode(args)?;
        let modes = self.test.read_modes.iter().enumerate();
        let level = |claim: &str| match claim == Consistency::Linearizable.name() {
            true => Some(Level::STRICT),
            false => claim.parse().ok(),
        };
        let levels: Option<Vec<Level>> = modes
            .filter(|(at, _)| requested.is_none_or(|requested| requested == *at))
            .map(|(_, mode)| level(&mode.claim))
            .collect();
        let levels = levels.unwrap_or_default();
        Ok(levels
            .iter()
            .copied()
            .find(|weakest| levels.iter().all(|it| it.implies(*weakest))))
    }

    /// Why its system promises nothing: more nodes may have been Byzantine than it tolerates.
    pub(super) fn excuse(&self) -> Result<Option<String>> {
        Ok(unpromised_by(&self.test)?.map(|why| format!("no guarantee applies: {why}")))
    }

    /// Checks a loaded history of calls. `None` if the workload has registers.
    pub(super) fn check_calls(&self, read: &Imported, args: &CheckArgs) -> Result<Option<(Model, Outcome)>> {
        let Some(ops) = self.test.workload()?.ops else {
            return Ok(None);
        };
        let run = RunHistory::of_run(Cow::Borrowed(read), &self.test, ops, self.directory);
        let checked = check_claims(&self.test, &run, &self.options(args))?;
        Ok(Some((
            ops.model,
            self.summarize(checked, run.operations.ops.len(), args)?,
        )))
    }

    /// Checks a history without loading it. `None` unless it is long.
    pub(super) fn check_long(
        &self,
        args: &CheckArgs,
        registry: &Registry,
    ) -> Result<Option<(Model, Format, Outcome)>> {
        let history = self.directory.join("history.jsonl");
        let Some(long) = Long::for_check(&self.test, &history) else {
            return Ok(None);
        };
        let mut ops = 0;
        let outcome = long.check(&self.options(args), &mut |part| ops += part.operations.ops.len())?;
        if outcome.needs_whole() {
            return Ok(None);
        }
        for warning in &outcome.run.warnings {
            output::note(&format!("note: {}: {warning}", self.directory.display()));
        }
        let mut summary = self.summarize(outcome.checked, ops, args)?;
        if let Some(model) = self.model() {
            return Ok(Some((model, Format::ElleJson, summary)));
        }
        if let Some((found, history)) = summary.counterexample.as_mut().zip(outcome.run.registers()) {
            found.answered = responders::in_folder(self.directory, history, found, registry);
        }
        let model = match self.test.header().model {
            DataModel::Register => BuiltIn::Register,
            DataModel::CasRegister => BuiltIn::CasRegister,
        };
        Ok(Some((model.into(), Format::Native, summary)))
    }

    /// Checks a loaded history of registers. Also returns the name of the model that the verdict is about.
    pub(super) fn check_registers(
        &self,
        history: &History,
        args: &CheckArgs,
    ) -> Result<(&'static str, Outcome)> {
        let (modes, requested) = (&self.test.read_modes, self.requested_mode(args)?);
        let is_single = requested.is_some() || modes.len() == 1;
        if !is_single {
            note_modes(history, self.directory, ", against its own claim");
        }
        let mut checked = check_registers(&self.test, history, &self.options(args))?;
        let name = |claim: &str| claim.parse().map_or(OWN_CLAIMS, Consistency::name);
        let Some(at) = requested
            .or_else(|| first_not_valid(&checked))
            .or(is_single.then_some(0))
        else {
            let claims = modes.iter().map(|mode| format!("{} {}", mode.name, mode.claim));
            let (ops, claims) = (history.ops.len(), Vec::from_iter(claims).join(", "));
            let (model, reason) = match modes.iter().all(|mode| mode.claim == modes[0].claim) {
                true => (name(&modes[0].claim), held_for_each(history, &modes[0].claim)),
                false => (
                    OWN_CLAIMS,
                    format!("held over {ops} ops for each of the read modes: {claims}"),
                ),
            };
            return Ok((model, Outcome::new(ops, ClaimVerdict::Valid, reason)));
        };
        let (claim, mut outcome) = (checked.claims.swap_remove(at), checked.outcomes.swap_remove(at));
        let is_joint = at >= modes.len() && claim.read_mode.contains(JOINT);
        outcome.verdict = claim.verdict;
        if at < modes.len() && (requested.is_some() || !is_single) {
            let is_included =
                |op: &&Op| op.action != Action::Read || op.read_mode == Some(ReadModeId(at as u8));
            outcome.ops = history.ops.iter().filter(is_included).count();
            outcome.read_mode = Some(claim.read_mode.clone());
        } else if let Some(found) = outcome
            .counterexample
            .as_mut()
            .filter(|_| at < modes.len() || is_joint)
        {
            found.read_mode.clear();
        }
        outcome.reason = match at < modes.len() {
            true if is_single => claim.reason,
            false if is_joint => not_together(&claim.read_mode.replace(JOINT, ", "), &outcome.reason),
            _ => format!("{}: {}", claim.read_mode, claim.reason),
        };
        Ok((name(&claim.claim), outcome))
    }

    fn options(&self, args: &CheckArgs) -> CheckOptions {
        args.options().for_run(self.times.clone())
    }

    /// The position of the read mode that the options select.
    fn requested_mode(&self, args: &CheckArgs) -> Result<Option<usize>> {
        let Some(name) = args.by.read_mode() else {
            return Ok(None);
        };
        let known = Vec::from_iter(
            self.test
                .read_modes
                .iter()
                .map(|mode| mode.name.as_str())
                .enumerate(),
        );
        Ok(Some(
            names::find("read mode of the run", name, &known, |mode| mode.1)?.0,
        ))
    }

    /// The verdict on all claims, or on that of the requested read mode.
    fn summarize(&self, mut checked: Checked, ops: usize, args: &CheckArgs) -> Result<Outcome> {
        if let Some(at) = self.requested_mode(args)? {
            let name = &self.test.read_modes[at].name;
            checked.claims.retain(|claim| claim.read_mode == *name);
            checked.counterexample = checked.counterexample.filter(|found| found.read_mode == *name);
        }
        let (verdict, reason) = match first_not_valid(&checked).map(|at| &checked.claims[at]) {
            Some(claim) => (claim.verdict, format!("{}: {}", claim.read_mode, claim.reason)),
            None => {
                let modes = Vec::from_iter(checked.claims.iter().map(|claim| claim.read_mode.as_str()));
                let ops = output::plural(ops as u64, "op");
                (
                    ClaimVerdict::Valid,
                    format!("held over {ops}, for reads by {}", modes.join(", ")),
                )
            }
        };
        Ok(Outcome {
            counterexample: checked.counterexample,
            ..Outcome::new(ops, verdict, reason)
        })
    }
}

/// The position of a lost write or the first violated claim, or else of the first undecided one.
fn first_not_valid(checked: &Checked) -> Option<usize> {
    let with = |verdict| checked.claims.iter().position(|claim| claim.verdict == verdict);
    let loss = checked
        .claims
        .iter()
        .position(|claim| DURABILITY.is_subject_of(claim));
    loss.or_else(|| with(ClaimVerdict::Invalid))
        .or_else(|| with(ClaimVerdict::Unknown))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use serde_json::json;
    use splitbrain_checker::history::read_native_file;
    use splitbrain_runner::config::registry::Registry;
    use tempfile::TempDir;

    use super::*;
    use crate::assess::stored;
    use crate::cli::check_modes::check_modes;
    use crate::cli::{Cli, Command};
    use crate::options::Options;

    /// A run with a write that `log` then reads, and that `leader-local` misses at a former leader.
    fn stale_run(options: &str) -> TempDir {
        let directory = tempfile::tempdir().unwrap();
        let command = format!("splitbrain run --read-mode log,leader-local {options}");
        let test =
            crate::config::configure(Options::from_command(&command).unwrap(), &Registry::default()).unwrap();
        fs::write(directory.path().join("test.json"), test.to_json()).unwrap();
        let mut lines = vec![
            json!({"splitbrain": "history", "version": 1, "model": "register", "nodes": ["n1", "n2"], "read_modes": ["log", "leader-local"]}),
            json!({"time": 10, "type": "invoke", "process": 0, "f": "write", "key": 0, "value": 1, "read_mode": "log", "node": "n1"}),
            json!({"time": 20, "type": "ok", "process": 0, "f": "write", "key": 0, "value": 1, "version": 1, "served_by": "n1", "term": 2}),
        ];
        for time in (1..=test.ok_ops_min()).map(|round| 100 * round) {
            lines.extend([
                json!({"time": time, "type": "invoke", "process": 0, "f": "read", "key": 0, "read_mode": "log", "node": "n1"}),
                json!({"time": time + 10, "type": "ok", "process": 0, "f": "read", "key": 0, "value": 1, "version": 1, "served_by": "n1", "term": 2}),
                json!({"time": time + 20, "type": "invoke", "process": 1, "f": "read", "key": 0, "read_mode": "leader-local", "node": "n2"}),
                json!({"time": time + 30, "type": "ok", "process": 1, "f": "read", "key": 0, "value": null, "version": 0, "served_by": "n2", "term": 1}),
            ]);
        }
        let text = String::from_iter(lines.iter().map(|line| format!("{line}\n")));
        fs::write(directory.path().join("history.jsonl"), text).unwrap();
        directory
    }

    /// Checks the history of `run` as `check FILE OPTIONS` does.
    fn check(run: &Path, file: &Path, options: &str) -> (&'static str, ClaimVerdict, String) {
        let line = format!("splitbrain check {} {options}", file.display());
        let Command::Check(args) = Cli::try_parse_from(line.split_whitespace()).unwrap().command else {
            panic!("{line}");
        };
        let history = read_native_file(&run.join("history.jsonl")).unwrap().history;
        let claim = args.by.claim(&Registry::default()).unwrap();
        let checked = match Run::open(file, &claim, &args, &Registry::default()).unwrap() {
            Some(run) => run.check_registers(&history, &args),
            None => check_modes(&history, None, file, &claim, &args),
        };
        let (model, outcome) = checked.unwrap();
        (model, outcome.verdict, outcome.reason)
    }

    #[test]
    fn a_run_directory_is_checked_against_the_claims_of_its_read_modes() {
        let directory = stale_run("");
        let (run, file) = (directory.path(), directory.path().join("history.jsonl"));
        let (model, verdict, reason) = check(run, run, "");
        assert_eq!((model, verdict), (OWN_CLAIMS, ClaimVerdict::Valid), "{reason}");
        assert!(reason.contains("log linearizable, leader-local "), "{reason}");
        let (model, verdict, _) = check(run, run, "--read-mode=log");
        assert_eq!((model, verdict), ("linearizable", ClaimVerdict::Valid));
        // An explicit option overrides the claims, and a history file alone has none.
        for (file, options) in [(run, "--consistency=linearizable"), (&file, "")] {
            let (model, verdict, reason) = check(run, file, options);
            assert_eq!(
                (model, verdict),
                ("linearizable", ClaimVerdict::Invalid),
                "{reason}"
            );
            assert!(reason.starts_with("leader-local: "), "{reason}");
        }
    }

    #[test]
    fn the_final_state_decides_eventual_consistency_as_in_the_assessment() {
        let directory = stale_run("--consistency eventual");
        let run = directory.path();
        for (final_state_ns, expected) in [(None, ClaimVerdict::Unknown), (Some(50), ClaimVerdict::Invalid)] {
            let event = json!({"final-reads": {"final_state_ns": final_state_ns, "problems": []}});
            fs::write(run.join("record.jsonl"), format!("{event}\n")).unwrap();
            let assessed = &stored::results(&RunDirectory::open(run).unwrap(), &Registry::default())
                .unwrap()
                .claims[1];
            assert_eq!(assessed.verdict, expected, "{}", assessed.reason);
            assert_eq!(
                check(run, run, ""),
                ("eventual", expected, format!("leader-local: {}", assessed.reason))
            );
        }
    }
}
