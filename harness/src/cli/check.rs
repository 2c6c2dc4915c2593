//! `check`: checks recorded histories, whichever tool wrote them.

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use splitbrain_check::isolation::{self, IsolationReport};
use splitbrain_check::{
    Certified, CheckOptions, Claim, Guarantee, Input, Outcome, in_both_orders, native_model, prepare,
};
use splitbrain_checker::call::{Calls, Datum};
use splitbrain_checker::codec::{Content, Format, Imported};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::Warning;
use splitbrain_checker::model::BuiltIn;
use splitbrain_isolation::{Isolation, Level, Order};
use splitbrain_reports::assessment::Gap;
use splitbrain_reports::results::ClaimVerdict;
use splitbrain_runner::assess::names::{FINAL_READS, HISTORY_COMPLETE};
use splitbrain_runner::config::registry::Registry;

use super::check_assessment;
use super::check_claim::{OWN_CLAIMS, Run};
use super::check_modes::check_modes;
use super::check_notes::{CUT_OFF, note_injectors, note_no_times};
use super::check_report::{FileReport, json, prose, summary, unreadable};
use super::witness::{self, WitnessArgs};
use super::{history_file, visualise};
use crate::assess::stored;
use crate::check::{HistoryOptions, flat};
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output;
use crate::report::responders;
use crate::store::RunDirectory;
use crate::terminal;
use crate::workload::Model;

/// The text at the end of `check --help`.
pub(super) const MORE: &str = "\
Exit codes: 0 valid, 1 violation, 2 invalid file or option, 3 unknown. With several files, the first of 1, 2 and 3 applies.";

/// The default for formats that record sessions but no times.
const WITHOUT_TIMES: Level = Level {
    isolation: Isolation::Serializable,
    order: Order::Session,
};

/// The arguments of `check`.
#[derive(Args, Clone, Debug)]
pub(crate) struct CheckArgs {
    /// History files or run directories; `-` is standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Input format: native, jepsen-edn, elle-json, knossos-log, porcupine-kv, plume, dbcop or cobra
    /// [default: detected]
    #[arg(long)]
    format: Option<Format>,
    #[command(flatten)]
    pub(super) by: HistoryOptions,
    /// Explain a violation step by step
    #[arg(long)]
    explain: bool,
    #[command(flatten)]
    pub(super) witness: WitnessArgs,
    /// Print one line of JSON per file
    #[arg(long)]
    json: bool,
    /// Write an HTML timeline of the operations, with the counterexample and linearizations. Requires a single FILE
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

/// Checks every file, and returns the exit code of the worst verdict.
pub(super) fn check(args: &CheckArgs, registry: &Registry) -> Result<Exit> {
    crate::store::limits::memory_bytes()?;
    let names = args
        .by
        .consistency()
        .into_iter()
        .flat_map(|names| names.split(','));
    let with = |name: &str| args.with_consistency(name.trim().trim_start_matches(':'));
    let mut each: Vec<CheckArgs> = names.map(with).collect();
    if each.len() > 1 && (args.html.is_some() || args.witness.is_used()) {
        let message =
            "--html, --witness and --verify require a single consistency model; give one to --consistency";
        return Err(Failure::Usage(message.to_owned()));
    }
    each.extend(each.is_empty().then(|| args.clone()));
    let claims: Vec<Claim> = each
        .iter()
        .map(|args| args.by.claim(registry))
        .collect::<Result<_>>()?;
    if let Some(exit) = witness::verify(&each[0], &args.files, claims[0].consistency())? {
        return Ok(exit);
    }
    visualise::admits(args)?;
    if args
        .files
        .iter()
        .filter(|file| history_file::is_stdin(file))
        .count()
        > 1
    {
        let message = "standard input can be read only once; give `-` once";
        return Err(Failure::Usage(message.to_owned()));
    }
    let mut worst = Exit::Pass;
    let mut found = Vec::new();
    for file in &args.files {
        let (mut read, mut verdicts) = (Vec::new(), Vec::new());
        for (args, claim) in each.iter().zip(&claims) {
            let exit = match check_file(file, claim, args, &mut read, registry) {
                Ok(checked) => {
                    let report = &checked.report;
                    verdicts.push(Some(report.verdict));
                    terminal::print(&if args.json {
                        json(report)
                    } else {
                        prose(report, args.explain)
                    });
                    exit(report.verdict).worst(checked.write(file, read.first(), args))
                }
                // One invalid file does not prevent the others from being checked.
                Err(failure) => {
                    verdicts.push(None);
                    output::note(&format!("error: {failure}"));
                    if args.json {
                        terminal::print(&unreadable(file, &failure));
                    }
                    failure.exit()
                }
            };
            worst = worst.worst(exit);
            if verdicts.last() == Some(&None) && read.is_empty() {
                break;
            }
        }
        let by_precedence = [Some(ClaimVerdict::Invalid), None, Some(ClaimVerdict::Unknown)];
        let of_file = by_precedence
            .into_iter()
            .find(|verdict| verdicts.contains(verdict));
        found.push(of_file.unwrap_or(Some(ClaimVerdict::Valid)));
    }
    match summary(&args.files, &found) {
        Some(summary) if args.json => output::note(&summary),
        Some(summary) => terminal::print(&format!("\n{summary}\n")),
        None => {}
    }
    Ok(worst)
}

pub(super) fn exit(verdict: ClaimVerdict) -> Exit {
    match verdict {
        ClaimVerdict::Valid => Exit::Pass,
        ClaimVerdict::Invalid => Exit::Violation,
        ClaimVerdict::Unknown => Exit::Unknown,
    }
}

/// `kept` holds the history, for the next model and for the HTML page: in the order of the file, and then in the order of
/// its timestamps if that differs.
fn check_file(
    file: &Path,
    claim: &Claim,
    args: &CheckArgs,
    kept: &mut Vec<Imported>,
    registry: &Registry,
) -> Result<Checked> {
    if let Some(checked) = check_flat(file, claim, args) {
        return Ok(checked);
    }
    let run = Run::open(file, claim, args, registry)?;
    if let Some(run) = &run
        && let Some(checked) = check_long_run(file, run, args, registry)?
    {
        return Ok(checked);
    }
    let started = Instant::now();
    if kept.is_empty() {
        let model = claim.model.or_else(|| run.as_ref()?.model());
        let read = history_file::read(file, args.format, model)?;
        let by_time = read.in_time_order();
        let mut orders = Vec::from_iter([read].into_iter().chain(by_time));
        for read in orders
            .iter_mut()
            .filter(|_| !matches!(model, Some(Model::Custom(_))))
        {
            prepare(read, args.by.initial(), file)?;
        }
        *kept = orders;
    }
    let read = &kept[0];
    let claim = &with_default(claim, read.format, file)?;
    let parse_ms = started.elapsed().as_secs_f64() * 1e3;
    // The time limit applies only to checking, because a pipe may be slow.
    let (started, options) = (Instant::now(), args.options());
    let (model, consistency, outcome) = match (&read.content, &run) {
        (Content::Native(parsed), _) => {
            if let Some(level) = claim.level() {
                return Err(isolation::refusal(file, level, "registers").into());
            }
            let model = native_model(parsed, claim.model, file)?;
            let (consistency, mut outcome) = match &run {
                Some(run) => run.check_registers(&parsed.history, args)?,
                None => check_modes(&parsed.history, read.versions, file, claim, args)?,
            };
            if let Some(found) = &mut outcome.counterexample {
                found.answered = responders::in_folder(file, &parsed.history, found, registry);
            }
            (model.into(), consistency, outcome)
        }
        (Content::Calls(_), Some(run)) if let Some((model, outcome)) = run.check_calls(read, args)? => {
            (model, OWN_CLAIMS, outcome)
        }
        (Content::Calls(calls), _) => {
            let mut outcome = check_calls(read, calls, file, claim, args)?;
            if let Some(by_time) = kept.get(1) {
                outcome = in_both_orders(outcome, by_time, file, claim, &options)?;
            }
            let model = outcome.model.expect("a check of calls names its model");
            (model, claim.name(model), outcome)
        }
    };
    let check_ms = started.elapsed().as_secs_f64() * 1e3;
    let mut checked = Checked::new(
        file,
        (read.format, model, consistency),
        outcome,
        [parse_ms, check_ms],
    );
    if file.is_dir() {
        checked.add_run(file, run.as_ref(), registry)?;
    }
    let report = &mut checked.report;
    if report.verdict == ClaimVerdict::Valid && read.is_cut_off() {
        report
            .assessment
            .gaps
            .push(Gap::new(HISTORY_COMPLETE, CUT_OFF, None));
        (report.verdict, report.reason) = (ClaimVerdict::Unknown, CUT_OFF.to_owned());
        checked.certificate = None;
    } else {
        report.reason += &caveats(read);
    }
    if let Some(model) = model
        .built_in()
        .filter(|it| isolation::has_transactions(*it) && claim.level().is_none())
    {
        report.isolation = match (report.verdict, &run) {
            (ClaimVerdict::Valid, None) => Some(IsolationReport::passed(&[Level::STRICT])),
            (ClaimVerdict::Valid, Some(run)) => {
                run.level(args)?.map(|level| IsolationReport::passed(&[level]))
            }
            _ => IsolationReport::of(read, model, &options),
        };
    }
    report.initial = args.by.initial().map(Datum::to_string);
    Ok(checked)
}

/// The claim with the default of a format that records sessions but no times.
fn with_default(claim: &Claim, format: Format, file: &Path) -> Result<Claim> {
    match claim.model {
        _ if !format.has_only_sessions() || claim.guarantee.is_some() => Ok(claim.clone()),
        Some(Model::Custom(_)) => Ok(claim.clone()),
        Some(Model::BuiltIn(model))
            if !isolation::has_transactions(model)
                && !matches!(model, BuiltIn::Bank | BuiltIn::OverdraftBank) =>
        {
            Err(Failure::Usage(format!(
                "{} records sessions of transactions, which cannot be checked as `{model}`; omit --model",
                file.display()
            )))
        }
        _ => Ok(Claim {
            guarantee: Some(Guarantee::Level(WITHOUT_TIMES)),
            ..claim.clone()
        }),
    }
}

/// Checks calls, and notes what the check ignored.
fn check_calls(
    source: &Imported,
    calls: &Calls,
    file: &Path,
    claim: &Claim,
    args: &CheckArgs,
) -> Result<Outcome> {
    if let Some(mode) = args.by.read_mode() {
        return Err(Failure::Usage(format!(
            "{} has no read modes, so `{mode}` does not exist; omit --read-mode",
            file.display()
        )));
    }
    let outcome = splitbrain_check::check(Input::Calls { source, calls, file }, claim, &args.options());
    if let Err(splitbrain_check::Error::Usage(message)) = outcome {
        return Err(Failure::Usage(message));
    }
    if !calls.has_times && !source.format.has_only_sessions() {
        note_no_times(file);
    }
    note_injectors(calls, file);
    let outcome = outcome?;
    if matches!(
        outcome.model,
        Some(Model::BuiltIn(BuiltIn::Bank | BuiltIn::OverdraftBank))
    ) && claim.guarantee == Some(Guarantee::Consistency(Consistency::Linearizable))
    {
        output::note(
            "note: only the bank's total is checked; --consistency strict-serializable checks each balance",
        );
    }
    Ok(outcome)
}

/// Checks the directory of a long run in bounded memory, unless the options need the whole history.
fn check_long_run(
    file: &Path,
    run: &Run<'_>,
    args: &CheckArgs,
    registry: &Registry,
) -> Result<Option<Checked>> {
    if args.explain || args.html.is_some() || args.format.is_some() || args.by.model().is_some() {
        return Ok(None);
    }
    let started = Instant::now();
    let Some((model, format, outcome)) = run.check_long(args, registry)? else {
        return Ok(None);
    };
    let times_ms = [0.0, started.elapsed().as_secs_f64() * 1e3];
    let mut checked = Checked::new(file, (format, model, OWN_CLAIMS), outcome, times_ms);
    checked.add_run(file, Some(run), registry)?;
    Ok(Some(checked))
}

/// Checks transactions or integer registers in flat arrays, if those suffice for the requested options.
fn check_flat(file: &Path, claim: &Claim, args: &CheckArgs) -> Option<Checked> {
    let is_other = claim.consistency() != Consistency::Linearizable
        || claim.initial.is_some()
        || !matches!(args.format, None | Some(Format::JepsenEdn | Format::Plume))
        || args.by.read_mode().is_some()
        || args.html.is_some()
        || args.witness.is_used();
    if is_other || history_file::is_stdin(file) {
        return None;
    }
    let check = |history: Input<'_>, format: Format, has_times: bool, started: Instant| {
        args.format
            .is_none_or(|requested| requested == format)
            .then_some(())?;
        let parse_ms = started.elapsed().as_secs_f64() * 1e3;
        let claim = with_default(claim, format, file).ok()?;
        let outcome = splitbrain_check::check(history, &claim, &args.options()).ok()?;
        if !has_times && !format.has_only_sessions() {
            note_no_times(file);
        }
        let (model, check_ms) = (outcome.model?, started.elapsed().as_secs_f64() * 1e3 - parse_ms);
        let is_strict =
            model.has_transactions() && claim.level().is_none() && outcome.verdict == ClaimVerdict::Valid;
        let mut checked = Checked::new(
            file,
            (format, model, claim.name(model)),
            outcome,
            [parse_ms, check_ms],
        );
        checked.report.isolation = is_strict.then(|| IsolationReport::passed(&[Level::STRICT]));
        Some(checked)
    };
    let (path, started) = (history_file::history_of(file), Instant::now());
    if claim.model.is_none()
        && let Some(txns) = &flat::read(&path)
    {
        // Only Plume's format has an initial value.
        let format = txns.initial().map_or(Format::JepsenEdn, |_| Format::Plume);
        let is_too_long = flat::is_too_long(file);
        if let Some(checked) = check(
            Input::FlatTransactions { txns, is_too_long },
            format,
            txns.has_times(),
            started,
        ) {
            return Some(checked);
        }
    }
    claim.level().is_none().then_some(())?;
    let started = Instant::now();
    let (history, has_keys) = flat::registers(&path)?;
    check(
        Input::FlatRegisters {
            history: &history,
            has_keys,
        },
        Format::JepsenEdn,
        !history.is_untimed,
        started,
    )
}

/// A file that was checked.
struct Checked {
    report: FileReport,

    model: Model,
    /// The evidence for the verdict, if a witness was requested.
    certificate: Option<Certified>,
}

impl Checked {
    fn new(
        file: &Path,
        (format, model, consistency): (Format, Model, &'static str),
        mut outcome: Outcome,
        [parse_ms, check_ms]: [f64; 2],
    ) -> Self {
        if let Some(why) = lacks_real_time(format, consistency, outcome.verdict) {
            (outcome.verdict, outcome.reason) = (ClaimVerdict::Unknown, why);
        }
        outcome.warnings.extend(format_warning(format, outcome.verdict));
        let assessment = check_assessment::of_history(&outcome, consistency);
        let report = FileReport {
            file: file.display().to_string(),
            format: format.name(),
            model: model.name(),
            consistency,
            isolation: None,
            initial: None,
            verdict: check_assessment::verdict(&assessment),
            assessment,
            reason: outcome.reason,
            warnings: outcome.warnings,
            undecided: outcome.undecided,
            ops: outcome.ops,
            parse_ms,
            check_ms,
            counterexample: outcome.counterexample,
            explanation: outcome.explanation,
            read_mode: outcome.read_mode,
        };
        Self {
            report,
            model,
            certificate: outcome.certificate,
        }
    }

    /// Takes into account what is known of the run in `directory`. Its history is not valid if the run lacked evidence, and is
    /// no violation if the run could not confirm one.
    fn add_run(&mut self, directory: &Path, claims: Option<&Run<'_>>, registry: &Registry) -> Result<()> {
        let report = &mut self.report;
        let is_invalid = report.verdict == ClaimVerdict::Invalid;
        let excuse = claims
            .filter(|_| is_invalid)
            .map(Run::excuse)
            .transpose()?
            .flatten();
        // A directory of Jepsen has a test.json too.
        let run = RunDirectory::open(directory)
            .ok()
            .filter(|run| run.nemesis().is_file() || run.results().is_file());
        let results = run
            .as_ref()
            .map(|run| stored::results(run, registry))
            .transpose()?
            .unwrap_or_default();
        let truncation = run
            .as_ref()
            .map(|run| stored::truncation(run, &results, registry))
            .transpose()?;
        let is_recorded = run.is_some_and(|run| run.record().is_file());
        // A user's rule about the whole history may rely on the final operations, as one about a drained queue does.
        let is_premature = matches!(self.model, Model::Custom(_))
            && results
                .claims
                .iter()
                .all(|it| it.verdict == ClaimVerdict::Unknown)
            && (results.interrupted
                || results
                    .evidence
                    .iter()
                    .any(|it| it.name == FINAL_READS && !it.met));
        let excuse =
            excuse.or_else(|| is_premature.then(|| "the run did not finish its final operations".to_owned()));
        report.assessment.gaps.splice(0..0, truncation.flatten());
        check_assessment::add_run(&mut report.assessment, results, excuse, is_recorded);
        let of_history =
            std::mem::replace(&mut report.verdict, check_assessment::verdict(&report.assessment));
        if of_history == report.verdict {
            return Ok(());
        }
        report.reason = report.assessment.reason();
        match &mut report.counterexample {
            Some(found) => found.reason.clone_from(&report.reason),
            None => {
                report.reason = format!(
                    "the history has no violation, but its run did not pass: {}. To check only the history, name history.jsonl",
                    report.reason
                );
            }
        }
        Ok(())
    }

    /// Writes the requested HTML page and witness. The verdict has already been printed, and an error here
    /// does not change it.
    fn write(self, file: &Path, read: Option<&Imported>, args: &CheckArgs) -> Exit {
        let page = args.html.as_ref().zip(read).map(|(html, read)| {
            visualise::write(html, read, self.model, &self.report, args).map(|()| Exit::Pass)
        });
        let witness = args.witness.write(file, &self.report.about(), self.certificate);
        let written = page.into_iter().chain([witness]);
        let exits = written.map(|written| {
            written.unwrap_or_else(|failure| {
                output::note(&format!("error: {failure}"));
                failure.exit()
            })
        });
        exits.fold(Exit::Pass, Exit::worst)
    }
}

/// Why a valid verdict does not show a level that depends on real time.
pub(super) fn lacks_real_time(format: Format, consistency: &str, verdict: ClaimVerdict) -> Option<String> {
    let is_real_time = consistency == Consistency::Linearizable.name()
        || consistency
            .parse::<Level>()
            .is_ok_and(|level| level.order == Order::RealTime);
    (verdict == ClaimVerdict::Valid && is_real_time && format.has_only_sessions()).then(|| {
        format!(
            "the format `{format}` records no real time, so only the order within each session was checked; check a \
             `strong-session-` level instead"
        )
    })
}

/// What a pass did not check because of the format of the history.
pub(super) fn format_warning(format: Format, verdict: ClaimVerdict) -> Option<String> {
    (format == Format::Cobra && verdict == ClaimVerdict::Valid).then(|| {
        "only write IDs were checked, not value hashes, so a corrupt value is not detected".to_owned()
    })
}

/// The suffix of a reason, if the file has problems.
pub(super) fn caveats(read: &Imported) -> String {
    let caveat = |warning: &Warning| match warning {
        Warning::CutOff { .. } => "; the last line is truncated and was not checked",
        Warning::Overtaken { .. } => "; its timestamps are not monotonic",
    };
    read.warnings.iter().map(caveat).collect()
}

impl CheckArgs {
    fn with_consistency(&self, name: &str) -> Self {
        Self {
            by: self.by.with_consistency(name),
            ..self.clone()
        }
    }

    /// The options for checking the histories.
    pub(super) fn options(&self) -> CheckOptions {
        let mut options = self.by.options();
        options.certifies = self.witness.is_wanted();
        options
    }

    /// The requested input format.
    pub(super) fn format(&self) -> Option<Format> {
        self.format
    }

    /// Whether the output is JSON.
    pub(super) fn is_json(&self) -> bool {
        self.json
    }

    /// The history files.
    pub(super) fn files(&self) -> &[PathBuf] {
        &self.files
    }

    /// The path of the HTML page, if one was requested.
    pub(super) fn html(&self) -> Option<&Path> {
        self.html.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_of_cobra_logs_reports_that_values_were_not_checked() {
        let warnings = |format, verdict| format_warning(format, verdict).unwrap_or_default();
        assert!(warnings(Format::Cobra, ClaimVerdict::Valid).contains("value hashes"));
        assert_eq!(warnings(Format::Cobra, ClaimVerdict::Invalid), "");
        assert_eq!(warnings(Format::Plume, ClaimVerdict::Valid), "");
    }
}
