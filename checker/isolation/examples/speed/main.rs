//! How much processor time a check of isolation levels takes:
//!
//! ```text
//! cargo run --release -p splitbrain-isolation --example speed -- lists COUNT
//! cargo run --release -p splitbrain-isolation --example speed -- write COUNT FILE
//! cargo run --release -p splitbrain-isolation --example speed -- file FILE LEVEL...
//! cargo run --release -p splitbrain-isolation --example speed -- calls FILE LEVEL...
//! cargo run --release -p splitbrain-isolation --example speed -- plume FILE LEVEL...
//! cargo run --release -p splitbrain-isolation --example speed -- beside AWDIT FILE...
//! ```
//!
//! `lists` makes transactions on lists, without a file; `write` writes the same ones down, and `file` reads a history into flat arrays,
//! `calls` as any other. `plume` reads the text format of the tools Plume, PolySI and AWDIT: `r(key,value,session,transaction)` a line,
//! with registers that begin with 0. `beside` checks such files by three levels, in turns with the program AWDIT at that path.

mod beside;
mod lists;

use std::fs::File;
use std::io::BufWriter;
use std::path::Path;

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::{Content, Transactions, read_file, read_plume, read_transactions};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::model::BadCall;
use splitbrain_isolation::{Level, Options, Report, check_level, check_levels, check_transactions};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match &args[..] {
        ["lists", count] => {
            let calls = Calls {
                calls: lists::Lists::new().take(count.parse()?).collect(),
                has_times: true,
                ..Calls::default()
            };
            time("strict-serializable alone", calls.calls.len(), || {
                check_level(&calls, Level::STRICT, &Options::default())
            })?;
            time("all levels", calls.calls.len(), || {
                check_levels(&calls, &Options::default())
            })
        }
        ["write", count, file] => {
            lists::write(count.parse()?, &mut BufWriter::new(File::create(file)?))?;
            Ok(())
        }
        ["file" | "plume", file, levels @ ..] => {
            let started = processor_seconds()?;
            let input = File::open(file)?;
            let txns = match args[0] {
                "plume" => read_plume(input),
                _ => read_transactions(input),
            };
            let txns = txns.ok_or("not of that form")?;
            print_line(&format!("read in {:.2} s", processor_seconds()? - started));
            for name in levels {
                let level: Level = name.parse()?;
                time(name, txns.len(), || check_flat(&txns, level))?;
            }
            print_memory()
        }
        ["calls", file, levels @ ..] => {
            let started = processor_seconds()?;
            let read = read_file(Path::new(file), None)?;
            print_line(&format!("read in {:.2} s", processor_seconds()? - started));
            let Content::Calls(calls) = read.content else {
                return Err("no transactions".into());
            };
            for name in levels {
                let level: Level = name.parse()?;
                time(name, calls.calls.len(), || {
                    check_level(&calls, level, &Options::default())
                })?;
            }
            print_memory()
        }
        ["beside", awdit, files @ ..] => files.iter().try_for_each(|file| beside::compare(awdit, file)),
        _ => Err("usage: speed lists COUNT | write COUNT FILE | (file | calls | plume) FILE LEVEL... | beside AWDIT FILE...".into()),
    }
}

/// By their calls, where a read is wrong by itself.
fn check_flat(txns: &Transactions, level: Level) -> Result<Report, BadCall> {
    if let Some(report) = check_transactions(txns, level, &Options::default()) {
        return Ok(report);
    }
    let calls = Calls {
        calls: (0..txns.len() as u32).map(|at| txns.call(at)).collect(),
        initial: txns.initial().map(Datum::Int),
        ..Calls::default()
    };
    check_level(&calls, level, &Options::default())
}

#[expect(clippy::print_stdout, reason = "it is what an example is for")]
fn print_line(line: &str) {
    println!("{line}");
}

/// What all threads have run so far: other programs do not count.
fn processor_seconds() -> Result<f64, Box<dyn std::error::Error>> {
    let mut nanoseconds = 0;
    for thread in std::fs::read_dir("/proc/self/task")? {
        let stat = std::fs::read_to_string(thread?.path().join("schedstat"))?;
        let run: u64 = stat.split_whitespace().next().ok_or("no times")?.parse()?;
        nanoseconds += run;
    }
    Ok(nanoseconds as f64 / 1e9)
}

fn print_memory() -> Result<(), Box<dyn std::error::Error>> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let most = status
        .lines()
        .find(|line| line.starts_with("VmHWM"))
        .unwrap_or_default();
    print_line(most);
    Ok(())
}

fn time<E: std::error::Error + 'static>(
    what: &str,
    txns: usize,
    check: impl Fn() -> Result<Report, E>,
) -> Result<(), Box<dyn std::error::Error>> {
    let started = processor_seconds()?;
    let report = check()?;
    let seconds = processor_seconds()? - started;
    let per_second = txns as f64 / seconds.max(1e-9);
    let levels = |levels: Vec<Level>| levels.into_iter().map(Level::name).collect::<Vec<_>>().join(", ");
    let (held, violated) = (levels(report.strongest_held()), levels(report.weakest_violated()));
    print_line(&format!(
        "{what}: {seconds:.2} s, {per_second:.0} transactions a second; held: {held}; broken: {violated}"
    ));
    Ok(())
}

fn call(process: u64, start: u64, end: u64, value: Datum) -> Call {
    Call {
        process: Datum::Int(process as i64),
        f: "txn".into(),
        key: None,
        argument: Datum::Nil,
        answer: Some(value),
        outcome: Outcome::Ok,
        invoked_ns: start,
        completed_ns: Some(end),
        error: None,
        events: (start, Some(end)),
    }
}

fn step(name: &str, key: i64, value: Datum) -> Datum {
    Datum::Vector(vec![Datum::Keyword(name.into()), Datum::Int(key), value])
}
