//! The final operations of a user's workload. An application may lag behind its clients, as an outbox or a queue does, so they
//! have the whole recovery time. They are repeated until its rules that must eventually hold do.

use std::io;
use std::time::Duration;

use splitbrain_checker::codec::{Content, Format};
use splitbrain_checker::linearizable::Options;
use splitbrain_clock::real;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::live::Stage;
use crate::load::Client;
use crate::load::final_keys::FinalKeys;
use crate::load::final_reads::{self, FinalReads, Limits};
use crate::user_workload::Program;
use crate::workload::Model;

/// The pauses between repetitions double within these bounds, so that the history stays short.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// The time limit for evaluating the rules after one repetition.
const CHECK_TIME: Duration = Duration::from_secs(60);

impl Stage {
    pub(super) async fn final_operations(
        &mut self,
        program: &'static Program,
        clients: &mut Vec<Client>,
        limits: Limits,
        recovery_time: Duration,
    ) -> io::Result<FinalReads> {
        let limits = Limits {
            stall: limits.stall.max(recovery_time),
            ..limits
        };
        let (deadline, mut pause, mut lines) = (Instant::now() + recovery_time, PAUSE_MIN, Vec::new());
        loop {
            // Only a repetition that begins after the deadline has allowed the whole time.
            let is_last = !program.has_eventually || Instant::now() >= deadline;
            let reads =
                final_reads::run(clients, FinalKeys::default(), &self.plan.all_nodes(), limits).await?;
            if is_last || !reads.problems.is_empty() {
                return Ok(reads);
            }
            lines.extend(self.pen.take_copied().1);
            let history = Model::Custom(program).read(&mut &lines[..], Some(Format::ElleJson), "the history");
            let Content::Calls(calls) = history.map_err(io::Error::other)?.content else {
                return Ok(reads);
            };
            let limits = Options {
                time_limit: Some(real(CHECK_TIME)),
                ..Options::default()
            };
            if !spawn_blocking(move || program.repeats_final(&calls.calls, &limits)).await? {
                return Ok(reads);
            }
            if pause == PAUSE_MIN {
                let seconds = recovery_time.as_secs();
                self.progress.phase(&format!(
                    "repeating the final reads for up to {seconds} s, until `eventually` holds"
                ));
            }
            sleep(pause.min(deadline.saturating_duration_since(Instant::now()))).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }
}
