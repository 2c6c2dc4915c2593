//! The claims of registers, judged while the run goes on. The judges are those of its end; here they only decide, and explain nothing.

use std::time::Duration;

use splitbrain_checker::consistency::{Consistency, Models};
use splitbrain_checker::history::{Event, History, ReadModeId, VersionScope};
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::ongoing::Ongoing;

use super::claims::of_registers;
use crate::check::invariants::judge_numbering;
use crate::check::together;
use crate::config::catalog;
use crate::config::defaults::OK_OPS_MIN;
use crate::config::test_file::Test;
use crate::failure::Result;
use crate::history::Pen;
use crate::output;

/// What judging once may take. What is not decided by then is left to the end of the run.
const TIME_LIMIT: Duration = Duration::from_secs(1);
const MEMORY_LIMIT_BYTES: usize = 256 << 20;

/// What is claimed of registers, and what was recorded of them.
#[derive(Debug)]
pub(crate) struct Registers {
    ongoing: Ongoing,
    events: Vec<Event>,
    system: String,
    /// Whether it is one of the user's own.
    is_own: bool,
    versions: Option<VersionScope>,
    modes: Vec<Mode>,
}

#[derive(Debug)]
struct Mode {
    id: ReadModeId,
    name: String,
    model: Consistency,
}

impl Registers {
    /// Those of a run, of which nothing is recorded yet.
    ///
    /// # Errors
    /// [`Failure::Usage`](crate::failure::Failure::Usage) if one is no known model.
    pub(crate) fn new(test: &Test) -> Result<Self> {
        let is_own = test.own_system.is_some();
        let modes = (0..).map(ReadModeId).zip(&test.read_modes).map(|(id, mode)| {
            Ok(Mode {
                id,
                name: mode.name.clone(),
                model: catalog::model(&mode.claim)?,
            })
        });
        let modes: Vec<Mode> = modes.collect::<Result<_>>()?;
        Ok(Self {
            ongoing: Ongoing::default(),
            events: Vec::new(),
            system: test.system.clone(),
            is_own,
            versions: test.versions()?,
            modes: modes
                .into_iter()
                .filter(|mode| of_registers(mode.model, is_own))
                .collect(),
        })
    }

    /// The first claim that is broken by what was recorded since the last time, in a clause.
    pub(crate) fn broken(&mut self, pen: &Pen) -> Option<String> {
        pen.hear(&mut self.events);
        self.events.iter().for_each(|event| self.ongoing.push(event));
        let part = self.ongoing.part();
        if part.ops.is_empty() {
            return None;
        }
        let is_strict = |mode: &&Mode| mode.model == Consistency::Linearizable;
        let (strict, others): (Vec<&Mode>, Vec<&Mode>) = self.modes.iter().partition(is_strict);
        let (together, alone): (Vec<&Mode>, Vec<&Mode>) = strict
            .into_iter()
            .partition(|mode| self.ongoing.ok_reads(mode.id) >= OK_OPS_MIN);
        let one_by_one = alone.into_iter().chain(others).map(|mode| vec![mode]);
        let mut groups = one_by_one.chain([together]).filter(|modes| !modes.is_empty());
        let broken = groups.find(|modes| self.is_broken(&part, modes));
        broken.map(|modes| self.blamed(&part, &modes)).or_else(|| {
            let (claim, _) = judge_numbering(&self.system, self.is_own, &part, self.versions)?;
            Some(output::breaks(&claim.read_mode, &claim.claim))
        })
    }

    /// Whether the reads of these modes, which claim the same, break that.
    fn is_broken(&self, part: &History, modes: &[&Mode]) -> bool {
        let part = together::part(part, |id| modes.iter().any(|mode| mode.id == id));
        let options = Options {
            time_limit: Some(TIME_LIMIT),
            memory_limit_bytes: MEMORY_LIMIT_BYTES,
            ..Options::default()
        };
        let models = Models::new(&part, self.versions.unwrap_or_default(), &options);
        models.holds(modes[0].model) == Some(false)
    }

    /// What is broken by these modes: by one of them alone, or else by all together.
    fn blamed(&self, part: &History, modes: &[&Mode]) -> String {
        let alone = modes.iter().find(|mode| self.is_broken(part, &[**mode]));
        let names: Vec<&str> = match alone {
            Some(mode) => vec![mode.name.as_str()],
            None => modes.iter().map(|mode| mode.name.as_str()).collect(),
        };
        output::breaks(&names.join(" + "), modes[0].model.name())
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::history::{Action, Answer, Header, Key, NodeName, ProcessId, Value};

    use super::*;
    use crate::config::options::RunOptions;
    use crate::history::{Clock, OpStart, Recorder};

    fn op(process: u64, mode: u8, action: Action) -> OpStart {
        OpStart {
            process: ProcessId(process),
            key: Key(1),
            action,
            read_mode: ReadModeId(mode),
            node: NodeName(0),
        }
    }

    fn read(pen: &Pen, mode: u8, seen: Option<Value>) {
        let read = op(10 + u64::from(mode), mode, Action::Read);
        let observed = Some(seen);
        pen.invoke(&read).unwrap();
        pen.ok(
            &read,
            Answer {
                observed,
                ..Answer::default()
            },
        )
        .unwrap();
    }

    /// One reads what is being written, and the other then what was there before: none of the two is to blame alone.
    #[test]
    fn read_modes_that_break_their_claim_only_together_are_found_together() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history.jsonl");
        let header = Header {
            nodes: vec!["n1".to_owned()],
            read_modes: vec!["log".to_owned(), "lease".to_owned()],
            ..Header::default()
        };
        let recorder = Recorder::create(&path, &header, None, Clock::start()).unwrap();
        let pen = recorder.pen();
        pen.listen(true);
        let options = RunOptions::from_command("splitbrain run --read-mode log,lease").unwrap();
        let mut registers = Registers::new(&crate::config::resolve(options).unwrap()).unwrap();
        for _ in 0..OK_OPS_MIN {
            read(&pen, 0, None);
            read(&pen, 1, None);
        }
        assert_eq!(registers.broken(&pen), None);
        let write = op(0, 0, Action::Write { value: Value(7) });
        pen.invoke(&write).unwrap();
        read(&pen, 0, Some(Value(7)));
        assert_eq!(registers.broken(&pen), None);
        read(&pen, 1, None);
        assert_eq!(
            registers.broken(&pen).as_deref(),
            Some("log + lease is not linearizable")
        );
        // What was judged is not judged again.
        assert_eq!(registers.broken(&pen), None);
        read(&pen, 0, None);
        assert_eq!(registers.broken(&pen).as_deref(), Some("log is not linearizable"));
    }
}
