//! The released form of [`RunData`].

use splitbrain_checker::history::History;

use super::Results;
use crate::event_log::{Cause, Excerpt};
use crate::messages::Diagram;
use crate::results::NemesisEvent;
use crate::{Plot, ReadStaleness, RunData, plot_run, render_run};

/// [`RunData`] with the released form of the results.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "`RunData` documents each field")]
pub struct RunReport<'a> {
    pub title: &'a str,
    pub started: &'a str,
    pub version: &'a str,
    pub results: &'a Results,
    pub history: &'a History,
    pub texts: &'a [String],
    pub nemesis: &'a [NemesisEvent],
    pub diagram: Option<&'a Diagram>,
    pub staleness: &'a [ReadStaleness],
    pub concurrency: u64,
    pub configuration: &'a [(String, String)],
    pub logs: &'a [String],
}

impl RunReport<'_> {
    fn converted<T>(&self, render: impl FnOnce(&RunData<'_>) -> T) -> T {
        render(&RunData {
            title: self.title,
            started: self.started,
            version: self.version,
            texts: self.texts,
            nemesis: self.nemesis,
            diagram: self.diagram,
            staleness: self.staleness,
            concurrency: self.concurrency,
            configuration: self.configuration,
            logs: self.logs,
            ..RunData::new(&self.results.clone().into(), self.history)
        })
    }
}

/// See [`render_run`].
pub fn run_page(report: &RunReport<'_>) -> String {
    run_page_with(report, &Cause::default(), &Excerpt::default())
}

/// See [`render_run`].
pub fn run_page_with(report: &RunReport<'_>, cause: &Cause, log: &Excerpt) -> String {
    report.converted(|run| render_run(run, cause, log))
}

/// See [`plot_run`].
pub fn plots(report: &RunReport<'_>) -> Vec<Plot> {
    report.converted(plot_run)
}
