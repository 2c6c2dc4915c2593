//! Writing the results of a run, its report and the files that they refer to.

use splitbrain_reports::results::RunResults;

use super::Conclusion;
use crate::config::schedule_file;
use crate::failure::Result;
use crate::report::messages::{Journals, Summary};
use crate::report::write;
use crate::run::capture;
use crate::store::{RunDirectory, secrets};
use crate::verdict::decision;

impl Conclusion<'_> {
    /// Summarizes the messages of a Maelstrom program, and stores their diagram.
    pub(super) fn summarize_messages(&self) -> Result<Summary> {
        let summary = Journals::of(self.test, self.directory)
            .summarize(self.examined.counts.total, self.results.counterexample.as_ref())
            .map_err(|error| crate::failure::host("reading the message journals", &error))?;
        let json = serde_json::to_vec(&summary.diagram).expect("messages are plain data");
        RunDirectory::write(&self.directory.messages(), &json).map(|()| summary)
    }

    /// Returns the results with masked secrets, and the errors in reading and writing files.
    pub(super) fn store(mut self) -> (RunResults, Vec<String>) {
        let (test, directory, run) = (self.test, self.directory, &self.examined.run);
        let mut results = secrets::masked_results(self.results);
        let mut written = vec![
            // The schedule and the time limit may have been adapted since the file was first written.
            RunDirectory::write(&directory.test_json(), test.to_json().as_bytes()),
            capture::write(
                directory,
                self.recorded,
                &results.faults,
                &self.nemesis,
                &run.history,
            ),
            write::store_report(directory, test, &results, run, &self.nemesis),
        ];
        if let Some(acceleration) = &self.acceleration {
            let json = serde_json::to_value(acceleration).expect("it is plain data");
            let json = secrets::masked_document(json).to_string();
            written.push(RunDirectory::write(&directory.speed(), json.as_bytes()));
        }
        if !test.schedule.events.is_empty() {
            let recorded = schedule_file::to_toml(&test.schedule, &results.faults, test.first_node());
            written.push(RunDirectory::write(&directory.schedule(), recorded.as_bytes()));
        }
        self.file_errors.extend(
            written
                .into_iter()
                .filter_map(|written| Some(written.err()?.to_string())),
        );
        // Last, so that the file lists what else could not be written.
        decision::add_late_errors(&mut results, &self.file_errors);
        if let Err(failure) = write::store_results(directory, &results) {
            let failure = failure.to_string();
            decision::add_late_errors(&mut results, std::slice::from_ref(&failure));
            self.file_errors.push(failure);
        }
        (results, self.file_errors)
    }
}
