//! The Byzantine generals problem: `cargo run -p splitbrain-pbft --example generals -- GENERALS TRAITORS`.
//!
//! Searches for traitors and a strategy that make the loyal generals disagree, and prints the messages.

use std::collections::BTreeSet;
use std::process::ExitCode;

use splitbrain_pbft::generals::{General, Order, Outcome, oral_messages, random_strategy};

/// More generals send too many messages to read or to search.
const GENERALS_MAX: usize = 10;
/// The number of strategies tried for each set of traitors.
const TRIES: u64 = 2_000;
const ORDER: Order = Order::Attack;

fn main() -> ExitCode {
    let numbers: Option<Vec<usize>> = std::env::args().skip(1).map(|text| text.parse().ok()).collect();
    let (generals, traitors) = match numbers.as_deref() {
        Some([]) => (4, 1),
        Some([generals, traitors]) if (2..=GENERALS_MAX).contains(generals) && traitors < generals => {
            (*generals, *traitors)
        }
        _ => {
            print_line(&format!(
                "Give two numbers: how many generals there are, from 2 to {GENERALS_MAX}, and how many of them are traitors: 4 1"
            ));
            return ExitCode::from(2);
        }
    };
    print_line(&format!(
        "{generals} generals, {traitors} of them traitors. The commander, general 1, orders: {ORDER}."
    ));
    let mut last = None;
    for traitors in sets(generals, traitors) {
        for seed in 0..TRIES {
            let outcome = oral_messages(
                generals,
                traitors.len(),
                ORDER,
                &traitors,
                &mut random_strategy(seed),
            );
            if !outcome.agrees(ORDER, &traitors) {
                show(&outcome, &traitors);
                print_line("The loyal generals are divided, or disobey a loyal commander.");
                return ExitCode::SUCCESS;
            }
            last = Some((outcome, traitors.clone()));
        }
    }
    if let Some((outcome, traitors)) = last {
        show(&outcome, &traitors);
    }
    print_line(&format!(
        "The loyal generals agree, here and in all that was tried: every set of traitors, with {TRIES} rows of lies each."
    ));
    ExitCode::SUCCESS
}

/// Every set of `count` traitors.
fn sets(generals: usize, count: usize) -> impl Iterator<Item = BTreeSet<General>> {
    let all = (0_u32..1 << generals).filter(move |bits| bits.count_ones() as usize == count);
    all.map(move |bits| (1..=generals).filter(|id| bits >> (id - 1) & 1 == 1).collect())
}

fn show(outcome: &Outcome, traitors: &BTreeSet<General>) {
    let mark = |id: &General| if traitors.contains(id) { " (a traitor)" } else { "" };
    for message in &outcome.messages {
        let sender = message.path.last().copied().unwrap_or_default();
        print_line(&format!("  {message}{}", mark(&sender)));
    }
    for (id, order) in &outcome.decisions {
        print_line(&format!("general {id} decides to {order}{}", mark(id)));
    }
}

#[expect(clippy::print_stdout, reason = "that is what it is for")]
fn print_line(line: &str) {
    println!("{line}");
}
