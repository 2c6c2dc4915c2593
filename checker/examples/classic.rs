//! Prints a history of Jepsen's classic register workload: read, write and cas of five values by ten clients.
//!
//! `cargo run --release -p splitbrain-checker --example classic -- SEED OPS TIMEOUT_PERCENT [stale [EXCUSES]]`
//!
//! Half of the operations that time out take effect. These would explain almost any read, so with `stale`, updates to 0 do not time
//! out, and one read in the second half returns 0 after that was certainly overwritten. `EXCUSES` makes the violation harder to prove:
//! that many writes of 0 do time out, and there are as many more stale reads, each of which one of these writes could explain.

#![expect(clippy::print_stdout, reason = "it prints a history")]

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

const CLIENTS: u64 = 10;
const VALUES: u64 = 5;

#[derive(Clone)]
struct Open {
    f: &'static str,
    from: u64,
    to: u64,
    value: String,
    /// The type of the completion, once the operation has been executed.
    outcome: Option<&'static str>,
    /// The number of operations that had been invoked before it.
    invoked: u64,
    is_stale: bool,
}

impl Open {
    fn shows_zero(&self) -> bool {
        self.is_stale || (self.f != "read" && self.to == 0)
    }
}

fn main() -> Result<(), &'static str> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let numbers: Vec<u64> = words.iter().map_while(|word| word.parse().ok()).collect();
    let [seed, ops, timeouts] = numbers[..] else {
        return Err("expected SEED OPS TIMEOUT_PERCENT [stale [EXCUSES]]");
    };
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |end: u64| random.next_u64() % end;
    let has_stale = words.get(3).is_some_and(|word| word == "stale");
    let mut excuses: u64 = words
        .get(4)
        .map_or(Ok(0), |word| word.parse())
        .map_err(|_| "EXCUSES is a number")?;
    let (mut stale_left, stale_from) = (
        u64::from(has_stale) * (excuses + 1),
        if has_stale {
            ops / 2 + below(ops / 4 + 1)
        } else {
            0
        },
    );
    // When an operation that shows 0 last completed, and whether a write that began later has completed.
    let (mut zero_ended, mut is_overwritten) = (0, false);
    let mut clients: Vec<(u64, Option<Open>)> = (0..CLIENTS).map(|process| (process, None)).collect();
    let (mut held, mut invoked) = (None, 0);
    while invoked < ops || clients.iter().any(|(_, open)| open.is_some()) {
        let any = |is: fn(&Open) -> bool| clients.iter().flat_map(|(_, open)| open).any(is);
        let (is_gone, is_reading) = (is_overwritten && !any(Open::shows_zero), any(|op| op.is_stale));
        let (process, open) = &mut clients[below(CLIENTS) as usize];
        let print = |kind: &str, op: &Open| {
            println!(
                "{{:process {process}, :type :{kind}, :f :{}, :value {}}}",
                op.f, op.value
            );
        };
        match open {
            None if invoked < ops => {
                let (from, to) = (below(VALUES), below(VALUES).max(is_reading.into()));
                let (f, value) = match below(3) {
                    0 => ("read", "nil".to_owned()),
                    1 => ("write", to.to_string()),
                    _ => ("cas", format!("[{from} {to}]")),
                };
                let is_stale = f == "read" && is_gone && stale_left > 0 && invoked >= stale_from;
                stale_left -= u64::from(is_stale);
                print(
                    "invoke",
                    open.insert(Open {
                        f,
                        from,
                        to,
                        value,
                        outcome: None,
                        invoked,
                        is_stale,
                    }),
                );
                invoked += 1;
            }
            None => {}
            Some(op @ Open { outcome: None, .. }) => {
                let times_out = match has_stale {
                    false => below(100) < timeouts,
                    // The other operations make up for those that write 0, which are 2 of 15.
                    true if !op.shows_zero() => below(1300) < 15 * timeouts,
                    true => op.f == "write" && excuses > 0,
                };
                excuses -= u64::from(has_stale && times_out && op.shows_zero());
                let succeeds = op.f != "cas" || held == Some(op.from);
                if op.f == "read" && !times_out {
                    let seen = if op.is_stale { Some(0) } else { held };
                    op.value = seen.map_or("nil".to_owned(), |value: u64| value.to_string());
                } else if op.f != "read" && succeeds && (!times_out || below(2) == 0) {
                    held = Some(op.to);
                }
                op.outcome = Some(if times_out {
                    "info"
                } else if succeeds {
                    "ok"
                } else {
                    "fail"
                });
            }
            Some(op) => {
                print(op.outcome.unwrap_or("info"), op);
                if op.shows_zero() {
                    (zero_ended, is_overwritten) = (invoked, false);
                } else if (op.f, op.outcome) == ("write", Some("ok")) {
                    is_overwritten |= op.invoked >= zero_ended;
                }
                *process += if op.outcome == Some("info") { CLIENTS } else { 0 };
                *open = None;
            }
        }
    }
    if stale_left > 0 {
        return Err("the history is too short for its stale reads; raise OPS");
    }
    Ok(())
}
