//! `check --witness` and `check --verify`: certificates, written and held against their history.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use sha2::{Digest, Sha256};
use splitbrain_check::counterexample::bad_call;
use splitbrain_check::isolation::has_transactions;
use splitbrain_check::{Certified, as_registers, native_model, needs_session_order, prepare};
use splitbrain_checker::call::Datum;
use splitbrain_checker::certificate::{
    Certificate, NoCertificate, Proof, Refusal, Witness, verify_registers,
};
use splitbrain_checker::codec::{Content, Format, Imported, edn_value};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::History;
use splitbrain_checker::model::{BuiltIn, expand_drains_unordered};
use splitbrain_isolation::Level;
use splitbrain_reports::results::ClaimVerdict;

use super::check::{CheckArgs, caveats, exit, format_warning, lacks_real_time};
use super::check_assessment::missing_evidence;
use super::check_modes::of_mode;
use super::history_file::{self, history_of, is_same_file, is_stdin};
use super::witness_levels::LevelWitness;
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output;
use crate::store::output_file::{self, Kind};
use crate::terminal;

/// The options of `check` about witnesses.
#[derive(Args, Clone, Debug, Default)]
pub(super) struct WitnessArgs {
    /// Write a witness (an independently checkable proof of the verdict) to this file
    #[arg(long, value_name = "WITNESS", conflicts_with = "verify")]
    witness: Option<PathBuf>,
    /// Verify a witness from --witness against the history, without repeating the search
    #[arg(long, value_name = "WITNESS", conflicts_with_all = ["explain", "html"])]
    verify: Option<PathBuf>,
}

/// How a history was checked.
pub(super) struct About<'a> {
    pub(super) format: &'a str,
    pub(super) model: &'a str,
    /// The mode that the verdict is about.
    pub(super) read_mode: Option<&'a str>,
    /// What registers are said to have held at first, in EDN.
    pub(super) initial: Option<&'a str>,
}

impl WitnessArgs {
    /// Where the witness goes, if one is asked for.
    pub(super) fn file(&self) -> Option<&Path> {
        self.witness.as_deref()
    }

    /// Whether a witness is to be written or verified.
    pub(super) fn is_used(&self) -> bool {
        self.witness.is_some() || self.verify.is_some()
    }

    /// Whether a witness is to be written.
    pub(super) fn is_wanted(&self) -> bool {
        self.witness.is_some()
    }

    /// Writes the witness, if one is wanted. [`Exit::Unknown`] where there is none.
    pub(super) fn write(
        &self,
        file: &Path,
        about: &About<'_>,
        certificate: Option<Certified>,
    ) -> Result<Exit> {
        let Some(path) = &self.witness else {
            return Ok(Exit::Pass);
        };
        let none = |why: &str| {
            output::note(&format!("note: no witness was written{why}"));
            Ok(Exit::Unknown)
        };
        let text = match certificate {
            Some(Certified::Linearizability(Ok(certificate))) => {
                let mode = about.read_mode.map(str::to_owned);
                let witness = Witness::new(
                    certificate,
                    sha256(&history_of(file))?,
                    about.format,
                    about.model,
                    mode,
                );
                witness.beginning_with(about.initial.map(str::to_owned)).to_json()
            }
            Some(Certified::Isolation(level, Ok(proof))) => {
                LevelWitness::new(level, proof, sha256(&history_of(file))?, about).to_json()
            }
            None | Some(Certified::Linearizability(Err(NoCertificate::NoVerdict))) => {
                return none(", because there is no verdict on the order of operations");
            }
            Some(Certified::Linearizability(Err(why))) => {
                return none(&format!(": {why}; raise --check-time-limit and --memory-limit"));
            }
            Some(Certified::Isolation(_, Err(why))) => return none(&format!(": {why}")),
        };
        output_file::write(path, Kind::Witness, text.as_bytes())?;
        Ok(Exit::Pass)
    }
}

/// Verifies a witness, where that is asked for; `None` where it is not. Refuses what cannot be done with witnesses.
pub(super) fn verify(args: &CheckArgs, files: &[PathBuf], consistency: Consistency) -> Result<Option<Exit>> {
    let WitnessArgs { witness, verify } = &args.witness;
    let Some((option, path)) =
        (witness.as_ref().map(|path| ("--witness", path))).or(verify.as_ref().map(|path| ("--verify", path)))
    else {
        return Ok(None);
    };
    let usage = |message: String| Err(Failure::Usage(message));
    let [file] = files else {
        return usage(format!(
            "{option} requires a single history, but {} were given; check each with its own witness",
            files.len()
        ));
    };
    let held_to = consistency.name();
    if held_to != Consistency::Linearizable.name() {
        return usage(format!(
            "only `linearizable` and isolation levels have witnesses, not `{held_to}`: its counterexamples are the \
             pairs of operations named in the result; omit {option}"
        ));
    }
    if is_stdin(file) {
        return usage(format!(
            "{option} identifies a history by the hash of its file, so it cannot use standard input; write it to a \
             file first"
        ));
    }
    if is_same_file(path, &history_of(file)) {
        return usage(format!(
            "{option} {} is the history itself; choose another file",
            path.display()
        ));
    }
    witness
        .iter()
        .try_for_each(|path| output_file::check(path, Kind::Witness))?;
    match verify {
        Some(path) => verify_witness(path, file, args).map(Some),
        None => Ok(None),
    }
}

/// What `--json` says of a witness that was not refused.
#[derive(Serialize)]
struct WitnessReport {
    file: String,
    witness: String,
    format: &'static str,
    model: &'static str,
    /// Who says that it is of this model: it was asked for, or the witness alone says so.
    model_from: &'static str,
    consistency: &'static str,
    read_mode: Option<String>,
    /// What registers held at first, in EDN, as the witness says.
    initial: Option<String>,
    accepted: bool,
    verdict: ClaimVerdict,
    reason: String,
    /// What else should be known before the witness is relied on.
    warnings: Vec<String>,
}

fn verify_witness(path: &Path, file: &Path, args: &CheckArgs) -> Result<Exit> {
    let kept = read(path)?;
    let (witness, history_sha256, consistency) = kept.about();
    let refused = |why: String| {
        let message = format!("{} shows nothing about {}: {why}", path.display(), file.display());
        Failure::Input(message)
    };
    if sha256(&history_of(file))? != history_sha256 {
        let why =
            "it belongs to another history (the SHA-256 differs); write one for this history with --witness";
        return Err(refused(why.to_owned()));
    }
    let format: Format = (witness.format.parse()).map_err(|error| refused(format!("{error}")))?;
    let model: BuiltIn = (witness.model.parse()).map_err(|error| refused(format!("{error}")))?;
    agree("format", args.format().map(Format::name), format.name()).map_err(&refused)?;
    agree(
        "model",
        args.by
            .model()
            .map(|name| name.parse().map_or(name, |model: BuiltIn| model.name())),
        model.name(),
    )
    .map_err(&refused)?;
    let about = witness.read_mode.unwrap_or("all modes together");
    agree("read mode", args.by.read_mode(), about).map_err(&refused)?;
    // Of transactions the two names mean the same.
    let named = |name: &'static str| match has_transactions(model) && name == Consistency::Linearizable.name()
    {
        true => Level::STRICT.name(),
        false => name,
    };
    let asked = args.by.consistency().map(|_| {
        args.by
            .level()
            .map_or(Consistency::Linearizable.name(), Level::name)
    });
    agree("level", asked.map(named), named(consistency)).map_err(&refused)?;
    let initial = initial(&witness, model, args).map_err(&refused)?;
    let mut read = history_file::import(file, Some(format), None)?;
    let unordered = with_unordered_drains(&read);
    prepare(&mut read, initial.as_ref(), file)?;
    let mut warnings: Vec<String> = read.warnings.iter().map(ToString::to_string).collect();
    // An order that a linearization ignores. A proof of a violation holds without it.
    let mut unproven = needs_session_order(&read, model).then_some("within each process");
    if let (Kept::Linearizability(witness), Some(mut unordered)) = (&kept, unordered)
        && hold_against(&read, witness, model, file)?.is_err()
    {
        prepare(&mut unordered, initial.as_ref(), file)?;
        read = unordered;
        if model != BuiltIn::Queue {
            unproven = Some("within a drain");
        }
        warnings.push(
            "the witness was verified without the order within each drain, as in earlier releases".to_owned(),
        );
    }

    /// A history as earlier releases checked it, if it has drains.
    fn with_unordered_drains(read: &Imported) -> Option<Imported> {
        let has_drains =
            matches!(&read.content, Content::Calls(it) if it.calls.iter().any(|call| &*call.f == "drain"));
        let mut read = has_drains.then(|| read.clone())?;
        let Content::Calls(calls) = &mut read.content else {
            return None;
        };
        expand_drains_unordered(calls).ok()?;
        Some(read)
    }
    warnings.extend(other_model(&read, model, args));
    if let (Some(initial), None) = (&initial, args.by.initial()) {
        warnings.push(format!(
            "the witness assumes the initial value {initial}, which the history does not confirm"
        ));
    }
    for warning in &warnings {
        output::note(&format!("note: {}: {warning}", file.display()));
    }
    let (verdict, reason) = match &kept {
        Kept::Isolation(of_level, level) => {
            of_level.hold_against(&read, *level, &args.by).map_err(&refused)?
        }
        Kept::Linearizability(witness) => match hold_against(&read, witness, model, file)? {
            Ok(()) => match (&witness.certificate, unproven) {
                (Certificate::Valid { .. }, Some(order)) => (
                    ClaimVerdict::Unknown,
                    format!("the witness does not prove the order {order}; write a new one with --witness"),
                ),
                (certificate, _) => accepted(certificate),
            },
            Err(undecided) if undecided.is_undecided() => (ClaimVerdict::Unknown, undecided.to_string()),
            Err(refusal) => return Err(refused(refusal.to_string())),
        },
    };
    let (verdict, reason) = lacks_real_time(format, consistency, verdict)
        .or_else(|| (verdict == ClaimVerdict::Valid).then(|| missing_evidence(&read, model, args))?)
        .map_or((verdict, reason), |why| (ClaimVerdict::Unknown, why));
    if let Some(warning) = format_warning(format, verdict) {
        output::note(&format!("note: {}: {warning}", file.display()));
        warnings.push(warning);
    }
    let report = WitnessReport {
        file: file.display().to_string(),
        witness: path.display().to_string(),
        format: format.name(),
        model: model.name(),
        model_from: match args.by.model() {
            Some(_) => "option",
            None => "witness",
        },
        consistency,
        accepted: verdict != ClaimVerdict::Unknown,
        read_mode: witness.read_mode.map(str::to_owned),
        initial: witness.initial.map(str::to_owned),
        verdict,
        reason: reason + &caveats(&read),
        warnings,
    };
    terminal::print(&if args.is_json() {
        serde_json::to_string(&report).expect("a report is plain data") + "\n"
    } else {
        prose(&report)
    });
    Ok(exit(verdict))
}

/// What the file of a witness holds.
enum Kept {
    Linearizability(Witness),
    Isolation(LevelWitness, Level),
}

impl Kept {
    /// How the history was checked, the hash of its file, and what it was checked for.
    fn about(&self) -> (About<'_>, &str, &'static str) {
        match self {
            Self::Isolation(witness, level) => (witness.about(), &witness.history_sha256, level.name()),
            Self::Linearizability(witness) => {
                let about = About {
                    format: &witness.format,
                    model: &witness.model,
                    read_mode: witness.read_mode.as_deref(),
                    initial: witness.initial.as_deref(),
                };
                (about, &witness.history_sha256, Consistency::Linearizable.name())
            }
        }
    }
}

fn read(path: &Path) -> Result<Kept> {
    let unusable = |why: String| Failure::Input(format!("{} is not a witness: {why}", path.display()));
    let text = fs::read_to_string(path)
        .map_err(|error| Failure::Input(format!("cannot read {}: {error}", path.display())))?;
    if let Some((witness, level)) = LevelWitness::from_json(&text).map_err(unusable)? {
        return Ok(Kept::Isolation(witness, level));
    }
    Witness::from_json(&text)
        .map(Kept::Linearizability)
        .map_err(|error| unusable(error.to_string()))
}

/// That the calls look like those of another model than the witness says, where nobody has asked for that: a queue that is
/// shown to be a bag is shown less than was promised.
fn other_model(read: &Imported, model: BuiltIn, args: &CheckArgs) -> Option<String> {
    let (None, Content::Calls(calls)) = (args.by.model(), &read.content) else {
        return None;
    };
    let suggested = BuiltIn::of_calls(calls)?;
    // Without a cas the two are one.
    let is_same = suggested == model || (suggested, model) == (BuiltIn::Register, BuiltIn::CasRegister);
    (!is_same).then(|| {
        format!(
            "the witness is for the model `{model}`, but the operations suggest `{suggested}`; choose one with --model"
        )
    })
}

/// What the objects of the witness began with, which must be what the command line asks for, if it does.
fn initial(
    witness: &About<'_>,
    model: BuiltIn,
    args: &CheckArgs,
) -> std::result::Result<Option<Datum>, String> {
    let unknown = |text: &str| format!("its initial value `{text}` is not valid EDN");
    let initial = witness
        .initial
        .map(|text| edn_value(text).ok_or_else(|| unknown(text)))
        .transpose()?;
    if let Some(initial) = &initial {
        model.admits_initial(initial)?;
    }
    let default = match model {
        BuiltIn::Counter => Datum::Int(0),
        _ => Datum::Nil,
    };
    let found = initial.as_ref().unwrap_or(&default);
    match args.by.initial() {
        Some(asked) if asked != found => Err(format!("it assumes the initial value {found}, not {asked}")),
        _ => Ok(initial),
    }
}

/// What the command line asks for must be what the witness is about.
fn agree(what: &str, asked: Option<&str>, found: &str) -> std::result::Result<(), String> {
    match asked {
        Some(asked) if asked != found => Err(format!("it is for the {what} `{found}`, not `{asked}`")),
        _ => Ok(()),
    }
}

/// Whether the certificate is accepted; runs the validator only.
fn hold_against(
    read: &Imported,
    witness: &Witness,
    model: BuiltIn,
    file: &Path,
) -> Result<std::result::Result<(), Refusal>> {
    let nothing = || {
        Ok(Err(Refusal::Undecided(
            "there are no operations to check".to_owned(),
        )))
    };
    let registers: History;
    let history = match &read.content {
        Content::Native(parsed) if parsed.history.ops.is_empty() => return nothing(),
        Content::Calls(calls) if calls.calls.is_empty() => return nothing(),
        Content::Native(parsed) => {
            native_model(parsed, Some(model.into()), file)?;
            &parsed.history
        }
        Content::Calls(calls) => match as_registers(read, model) {
            Some(history) => {
                registers = history;
                &registers
            }
            None => {
                let verified = model.verify_certificate(calls, &witness.certificate);
                return verified.map_err(|bad| bad_call(read, file, &bad).into());
            }
        },
    };
    Ok(match &witness.read_mode {
        None => verify_registers(history, &witness.certificate),
        Some(mode) => verify_registers(&of_mode(history, mode, file)?, &witness.certificate),
    })
}

/// What an accepted certificate shows.
fn accepted(certificate: &Certificate) -> (ClaimVerdict, String) {
    match certificate {
        Certificate::Valid { linearizations } => {
            let ops: usize = linearizations.iter().map(|one| one.order.len()).sum();
            let objects = linearizations.len();
            let reason = format!(
                "the orders given for {}, of {}, are linearizations",
                output::plural(objects as u64, "object"),
                output::plural(ops as u64, "op")
            );
            (ClaimVerdict::Valid, reason)
        }
        Certificate::Invalid { object, proof } => {
            let what = match proof {
                Proof::Cycle(cycle) => format!(
                    "the ordering constraints form a cycle of {} steps",
                    cycle.cycle.len()
                ),
                Proof::UnwrittenValue { op, .. } => {
                    format!("op {op} returned a result that the other operations rule out")
                }
                Proof::ImpossibleAnswer { op } => format!("no register can respond as op {op} did"),
                Proof::SubHistory { ops } => {
                    format!(
                        "{} ops have no linearization, regardless of the other operations",
                        ops.len()
                    )
                }
            };
            let object = object.as_ref();
            let of = object.map_or(String::new(), |object| format!("object {object}: "));
            (ClaimVerdict::Invalid, of + &what)
        }
    }
}

fn prose(report: &WitnessReport) -> String {
    let WitnessReport {
        file,
        witness,
        model,
        model_from,
        consistency,
        verdict,
        reason,
        ..
    } = report;
    let by = match *model_from {
        "witness" => ", as the witness says",
        _ => "",
    };
    let badge = output::claim_badge(*verdict);
    let how = match report.accepted {
        true => "accepted",
        false => "not decided",
    };
    let mode = report.read_mode.as_ref();
    let mode = mode.map_or(String::new(), |mode| format!(", reads by {mode}"));
    format!("{file}: {badge}  {consistency} {model}{by}{mode}, by {witness}: {how}\n  {reason}\n")
}

/// The SHA-256 of a file, in hexadecimal digits.
fn sha256(path: &Path) -> Result<String> {
    let hash = || -> io::Result<String> {
        let (mut file, mut hash) = (File::open(path)?, Sha256::new());
        let mut buffer = vec![0; 1 << 16];
        loop {
            match file.read(&mut buffer)? {
                0 => break,
                read => hash.update(&buffer[..read]),
            }
        }
        Ok(hex::encode(hash.finalize()))
    };
    hash().map_err(|error| Failure::Input(format!("cannot read {}: {error}", path.display())))
}
