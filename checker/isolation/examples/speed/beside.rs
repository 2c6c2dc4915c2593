//! How long AWDIT and this take for the same file, each as a process of its own that reads it and gives a verdict.

use std::error::Error;
use std::process::{Command, Stdio};
use std::time::Instant;

use super::print_line;

/// AWDIT's levels, and what they are called here.
const LEVELS: [(&str, &str); 3] = [
    ("read-committed", "strong-session-monotonic-atomic-view"),
    ("read-atomic", "strong-session-read-atomic"),
    ("causal", "causal"),
];
/// So often, in turns.
const ROUNDS: usize = 7;
/// What the kernel counts processor time of other processes in.
const TICKS_PER_SECOND: f64 = 100.0;

/// Seconds that a process took.
#[derive(Clone, Copy)]
struct Took {
    by_clock: f64,
    of_processor: f64,
}

/// Checks a file at each level, and prints the best time of each program.
pub(super) fn compare(awdit: &str, file: &str) -> Result<(), Box<dyn Error>> {
    let own = std::env::current_exe()?;
    for (theirs, ours) in LEVELS {
        let (mut of_awdit, mut of_ours) = (Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            of_awdit.push(run(Command::new(awdit).args(["check", "-i", theirs, file]))?);
            of_ours.push(run(Command::new(&own).args(["plume", file, ours]))?);
        }
        let (of_awdit, of_ours) = (least(&of_awdit), least(&of_ours));
        print_line(&format!(
            "{file} {ours}: AWDIT {:.3} s, Splitbrain {:.3} s, ratio {:.1}; of processor time {:.2} s and {:.2} s",
            of_awdit.by_clock,
            of_ours.by_clock,
            of_awdit.by_clock / of_ours.by_clock,
            of_awdit.of_processor,
            of_ours.of_processor,
        ));
    }
    Ok(())
}

fn least(took: &[Took]) -> Took {
    let least = |of: fn(&Took) -> f64| took.iter().map(of).fold(f64::INFINITY, f64::min);
    Took {
        by_clock: least(|took| took.by_clock),
        of_processor: least(|took| took.of_processor),
    }
}

fn run(command: &mut Command) -> Result<Took, Box<dyn Error>> {
    let (started, before) = (Instant::now(), processor_seconds_of_others()?);
    let status = command.stdout(Stdio::null()).stderr(Stdio::null()).status()?;
    let by_clock = started.elapsed().as_secs_f64();
    if !status.success() {
        return Err(format!("{command:?} ended with {status}").into());
    }
    Ok(Took {
        by_clock,
        of_processor: processor_seconds_of_others()? - before,
    })
}

/// What the processes that this one started, and that have ended, have run.
fn processor_seconds_of_others() -> Result<f64, Box<dyn Error>> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    let (_, fields) = stat.rsplit_once(')').ok_or("no times")?;
    // The fields 16 and 17 of all, of which two come before.
    let ticks = fields.split_whitespace().skip(13).take(2);
    let ticks = ticks.map(str::parse::<f64>).sum::<Result<f64, _>>()?;
    Ok(ticks / TICKS_PER_SECOND)
}
