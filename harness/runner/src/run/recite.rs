//! The history of a run, read back from its file and judged.

use splitbrain_checker::history::{History, ReadError, read_native_file};

use super::record::Recorded;
use crate::check::JudgeOptions;
use crate::check::ops;
use crate::check::results::{self, Judgement};
use crate::config::test_file::Test;
use crate::failure::Result;
use crate::store::RunFolder;

/// The history of a run as it was read back, and what was found in it.
pub(super) struct Recited {
    pub(super) history: History,
    /// What each op is called, where they are none of registers.
    pub(super) texts: Vec<String>,
    pub(super) warnings: Vec<String>,
    pub(super) judgement: Judgement,
}

/// Reads the history back and judges it. What cannot be read back, or not be judged, is one of the `troubles`.
///
/// # Errors
/// [`Failure::Usage`](crate::failure::Failure::Usage) if a claim is no known model.
pub(super) fn recite(
    test: &Test,
    folder: &RunFolder,
    recorded: &Recorded,
    troubles: &mut Vec<String>,
) -> Result<Recited> {
    let (file, latencies) = (folder.history(), &recorded.after.latencies);
    let mut unreadable =
        |error: ReadError| troubles.push(format!("the history cannot be read back: {error}"));
    let Some(ops) = test.ops() else {
        let (history, warnings) = match read_native_file(&file) {
            Ok(parsed) => (parsed.history, parsed.warnings),
            Err(error) => {
                unreadable(error);
                (History::default(), Vec::new())
            }
        };
        return Ok(Recited {
            judgement: results::judge(test, &history, latencies)?,
            texts: Vec::new(),
            warnings: warnings.iter().map(ToString::to_string).collect(),
            history,
        });
    };
    let limits = JudgeOptions::of_run(test.check_time_limit);
    // A file of ops has no header: without any it is empty, and none.
    let read = match recorded.tally.invoked {
        0 => None,
        _ => ops::read(&file).map_err(unreadable).ok(),
    };
    Ok(match read.as_ref().map(|read| ops::Told::new(read, test, ops)) {
        None => Recited {
            history: ops::without_ops(test),
            texts: Vec::new(),
            warnings: Vec::new(),
            judgement: ops::unjudged(test),
        },
        Some(told) => Recited {
            judgement: ops::judge(test, ops, &told, &file, latencies, &limits).unwrap_or_else(|failure| {
                troubles.push(format!("the history cannot be checked: {failure}"));
                ops::unjudged(test)
            }),
            warnings: told.warnings().collect(),
            history: told.history,
            texts: told.texts,
        },
    })
}
