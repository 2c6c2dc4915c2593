//! The claims of workloads whose ops are data, judged while the run goes on: all that was recorded so far, by the judge of the end.

use std::path::Path;
use std::time::Duration;

use splitbrain_checker::codec::{Format, read_bytes};
use splitbrain_reports::results::{Claim, ClaimVerdict};

use super::claims::of_ops;
use crate::check::JudgeOptions;
use crate::check::ops::{Told, judge};
use crate::config::test_file::Test;
use crate::history::Pen;
use crate::load::Latencies;
use crate::output;
use crate::units::Span;
use crate::workload::Ops;

/// What judging once may take. What is not decided by then is left to the end of the run.
const TIME_LIMIT: Span = Span(Duration::from_secs(2));
/// What messages call the history.
const NAME: &str = "the history so far";

/// What was recorded of a run.
#[derive(Debug)]
pub(crate) struct Recorded {
    /// The test, with only those read modes that can be judged early.
    test: Test,
    ops: &'static Ops,
    lines: Vec<u8>,
}

impl Recorded {
    /// Of a run of which nothing is recorded yet; `None` if none of its claims can be judged early.
    pub(crate) fn new(test: &Test, ops: &'static Ops) -> Option<Self> {
        let mut test = test.clone();
        test.read_modes.retain(|mode| of_ops(ops.model, &mode.claim));
        (!test.read_modes.is_empty()).then_some(Self {
            test,
            ops,
            lines: Vec::new(),
        })
    }

    /// The first claim that is broken so far, in a clause.
    pub(crate) fn broken(&mut self, pen: &Pen) -> Option<String> {
        let before = self.lines.len();
        pen.hear_lines(&mut self.lines);
        if self.lines.len() == before {
            return None;
        }
        // What cannot be read or judged is told in the end.
        let read = read_bytes(&self.lines, Format::ElleJson, NAME).ok()?;
        let told = Told::so_far(&read, &self.test, self.ops);
        let limits = JudgeOptions::of_run(TIME_LIMIT);
        let latencies = Latencies::new(self.test.read_modes.len());
        let judged = judge(&self.test, self.ops, &told, Path::new(NAME), &latencies, &limits).ok()?;
        let is_broken = |claim: &&Claim| claim.verdict == ClaimVerdict::Invalid;
        let broken = judged.claims.iter().find(is_broken)?;
        Some(output::breaks(&broken.read_mode, &broken.claim))
    }
}
