//! The copy of a run that may be published. Both the report and its archive are made from it, so nothing else can reach them.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use serde_json::Value;
use splitbrain_nemesis::process::without_colors;
use splitbrain_reports::results::RunResults;
use splitbrain_runner::config::registry::Registry;
use tempfile::TempDir;

use super::omission::Omission;
use super::private_files;
use crate::assess;
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use crate::output;
use crate::report::redraw::{read_results, redraw};
use crate::store::RunDirectory;
use crate::store::compaction::compressed;
use crate::system_files::{self, STORED, StoredFile};

/// The files that Splitbrain writes into the directory of a run, except for those that are derived again. Test commands and users
/// put others there.
const OWN_FILES: &str = "actions.log after-start.log clients.log commands.log coverage.json faults.log faults.toml \
    messages.json nemesis.jsonl record.jsonl repro.jsonl schedule.toml shrunk.json sights.json speed.json splitbrain.log \
    trial.json unreached.txt";

/// The copy. It is removed when this is dropped.
pub(super) struct PublicCopy {
    _directory: TempDir,
    pub(super) run: RunDirectory,
    pub(super) test: Plan,
    pub(super) results: RunResults,
    /// The files of the system. Only those that the user has included have their text.
    pub(super) files: Vec<StoredFile>,
    /// Whether `files` were copied when the run started.
    pub(super) are_original: bool,
}

impl PublicCopy {
    /// Copies a run that has these `results`. `included` are the files and directories of its system that the user adds.
    pub(super) fn of(
        original: &RunDirectory,
        results: &RunResults,
        included: &[PathBuf],
        registry: &Registry,
    ) -> Result<Self> {
        let mut test = Plan::read(&original.test_json(), registry)?;
        // The values of its references are masked too, if this machine has them. An earlier release may have stored values.
        drop(test.clone().unmasked());
        test.find_secrets();
        let stored = system_files::stored(original, test.secrets());
        let (are_original, mut files) = (
            stored.is_some(),
            stored.unwrap_or_else(|| system_files::collect(&test)),
        );
        let private = private_files::find(&test, &files);
        withhold(&mut files, &test, included)?;
        let test = test.without_file_variables();
        let published = files.iter().filter_map(|it| it.text.clone());
        let published = String::from_iter(
            [test.to_json(), test.spec().forbidden_logs.join("\n")]
                .into_iter()
                .chain(published),
        );
        let omission = Omission::new(&private, &published);

        let fail = |error: io::Error| Failure::not_writable(original.path(), &error);
        let directory = TempDir::with_prefix_in(".bug-report-", original.path()).map_err(fail)?;
        RunDirectory::write(&directory.path().join("test.json"), test.to_json().as_bytes())?;
        let run = RunDirectory::open(directory.path())?;
        if test.spec().has_file() {
            let json = serde_json::to_vec_pretty(&files).expect("the paths come from UTF-8 text");
            RunDirectory::write(&run.path().join(STORED), &json)?;
        }
        copy_recording(original, &run, &omission).map_err(fail)?;
        let results = derive(original, results, &run, &omission, registry)?;
        let mut public = splitbrain_runner::read_plan(&run, registry)?;
        public.find_secrets();
        Ok(Self {
            _directory: directory,
            run,
            test: public,
            results,
            files,
            are_original,
        })
    }
}

/// Removes the text of the files that are not `included`, by their own names or by those of their directories.
fn withhold(files: &mut [StoredFile], test: &Plan, included: &[PathBuf]) -> Result<()> {
    let spec = test.spec();
    let selects = |name: &Path, file: &StoredFile| {
        let is_same = |path: PathBuf| spec.folder.join(&file.path).starts_with(path);
        is_same(spec.folder.join(name)) || name.canonicalize().is_ok_and(is_same)
    };
    if let Some(name) = included
        .iter()
        .find(|name| !files.iter().any(|it| it.text.is_some() && selects(name, it)))
    {
        let stored = Vec::from_iter(
            files
                .iter()
                .filter(|it| it.text.is_some())
                .map(|it| it.path.display().to_string()),
        );
        return Err(Failure::Usage(match stored.is_empty() {
            true => format!(
                "the run has no copy of {}, or of any other file; omit --include",
                name.display()
            ),
            false => format!(
                "the run has no copy of {}; give --include one of: {}",
                name.display(),
                stored.join(", ")
            ),
        }));
    }
    for file in files {
        file.sha256 = system_files::digest(file, spec);
        if !included.iter().any(|name| selects(name, file)) {
            file.is_withheld |= file.text.take().is_some();
        }
    }
    Ok(())
}

/// Copies the files from which the results and the report are derived. Links are not followed.
fn copy_recording(original: &RunDirectory, run: &RunDirectory, omission: &Omission) -> io::Result<()> {
    let mut names = super::archive::files(original.path(), &["logs"])?;
    names.retain(|name| match name.starts_with("logs") {
        true => name.extension().is_some_and(|it| it == "jsonl"),
        false => OWN_FILES.split_whitespace().any(|it| name == Path::new(it)),
    });
    for name in names {
        copy(&original.path().join(&name), &run.path().join(&name), omission)?;
    }
    // A change to the values of operations could change the verdict.
    let errors = |event: &mut Value| {
        event
            .get_mut("error")
            .into_iter()
            .for_each(|it| omission.document(it, true));
    };
    let edit = |line: &str| json_line(line, omission, errors);
    match compressed(&original.history()) {
        Some((history, _)) => copy_lines(history, &run.history(), edit),
        None if original.history().is_file() => copy_lines(
            BufReader::new(File::open(original.history())?),
            &run.history(),
            edit,
        ),
        None => Ok(()),
    }
}

fn copy(from: &Path, to: &Path, omission: &Omission) -> io::Result<()> {
    fs::create_dir_all(to.parent().unwrap_or(to))?;
    let (input, edit) = (BufReader::new(File::open(from)?), |value: &mut Value| {
        omission.document(value, false);
    });
    match from.extension().and_then(|it| it.to_str()) {
        Some("jsonl") => copy_lines(input, to, |line| json_line(line, omission, edit)),
        Some("json") => fs::write(to, json_line(&io::read_to_string(input)?, omission, edit)),
        Some("log") => copy_lines(input, to, |line| omission.text(&without_colors(line))),
        _ => fs::copy(from, to).map(drop),
    }
}

fn copy_lines(input: impl BufRead, to: &Path, edit: impl Fn(&str) -> String) -> io::Result<()> {
    let mut output = BufWriter::new(File::create(to)?);
    for line in input.split(b'\n') {
        writeln!(output, "{}", edit(&String::from_utf8_lossy(&line?)))?;
    }
    output.flush()
}

/// JSON text after an edit. It keeps its form unless the edit changes it.
fn json_line(text: &str, omission: &Omission, edit: impl Fn(&mut Value)) -> String {
    let omitted = omission.text(text);
    // An escape can hide a phrase.
    if omitted == text && !text.contains('\\') {
        return omitted;
    }
    let Ok(original) = serde_json::from_str::<Value>(text) else {
        return omitted;
    };
    let mut edited = original.clone();
    edit(&mut edited);
    if edited == original {
        text.to_owned()
    } else {
        edited.to_string()
    }
}

/// Writes the results and the report of the copy. The stored ones have shortened and escaped parts of log lines, in which a phrase
/// is not recognized, so they are used only if the recording does not give the same findings.
fn derive(
    original: &RunDirectory,
    stored: &RunResults,
    run: &RunDirectory,
    omission: &Omission,
    registry: &Registry,
) -> Result<RunResults> {
    let kinds = |results: &RunResults| {
        Vec::from_iter(
            results
                .assessment
                .findings
                .iter()
                .map(|it| (it.kind, it.confirmed)),
        )
    };
    let assessed = run
        .record()
        .exists()
        .then(|| assess::stored::completed(run, registry).ok())
        .flatten();
    let take = |name: &str| {
        let (from, to) = (original.path().join(name), run.path().join(name));
        copy(&from, &to, omission).map_err(|error| Failure::not_writable(&to, &error))
    };
    let results = match assessed.filter(|it| it.verdict == stored.verdict && kinds(it) == kinds(stored)) {
        Some(results) => results,
        None => {
            take("results.json")?;
            let results = read_results(run)?;
            if let Err(failure) = redraw(run, &results, registry) {
                output::note(&format!("note: the report has no sequence of events: {failure}"));
            }
            results
        }
    };
    // Only the original was compared with the logs of passing runs.
    if original.cause().is_file() {
        take("cause.json")?;
    }
    Ok(results)
}
