//! Prints a history of Jepsen's classic register workload: read, write and cas of five values by ten clients.
//!
//! `cargo run --release -p splitbrain-checker --example classic -- SEED OPS TIMEOUT_PERCENT [stale]`
//!
//! Half of the operations that time out take effect. With `stale`, one read returns the value that the register held 20 changes
//! earlier. That is a violation only if no concurrent or indeterminate operation explains it.

#![expect(clippy::print_stdout, reason = "it prints a history")]

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

const CLIENTS: u64 = 10;
const VALUES: u64 = 5;
const STALE_CHANGES: usize = 20;

#[derive(Clone)]
struct Open {
    f: &'static str,
    from: u64,
    to: u64,
    value: String,
    /// The type of the completion, once the operation has been executed.
    outcome: Option<&'static str>,
}

fn main() -> Result<(), &'static str> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let numbers: Vec<u64> = words.iter().map_while(|word| word.parse().ok()).collect();
    let [seed, ops, timeouts] = numbers[..] else {
        return Err("expected SEED OPS TIMEOUT_PERCENT [stale]");
    };
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |end: u64| random.next_u64() % end;
    let mut stale_from = Some(below(ops.max(1))).filter(|_| words.last().is_some_and(|word| word == "stale"));
    let mut clients: Vec<(u64, Option<Open>)> = (0..CLIENTS).map(|process| (process, None)).collect();
    let (mut held, mut invoked) = (vec![None], 0);
    while invoked < ops || clients.iter().any(|(_, open)| open.is_some()) {
        let (process, open) = &mut clients[below(CLIENTS) as usize];
        let print = |kind: &str, op: &Open| {
            println!(
                "{{:process {process}, :type :{kind}, :f :{}, :value {}}}",
                op.f, op.value
            );
        };
        match open {
            None if invoked < ops => {
                let (from, to) = (below(VALUES), below(VALUES));
                let (f, value) = match below(3) {
                    0 => ("read", "nil".to_owned()),
                    1 => ("write", to.to_string()),
                    _ => ("cas", format!("[{from} {to}]")),
                };
                print(
                    "invoke",
                    open.insert(Open {
                        f,
                        from,
                        to,
                        value,
                        outcome: None,
                    }),
                );
                invoked += 1;
            }
            None => {}
            Some(op @ Open { outcome: None, .. }) => {
                let times_out = below(100) < timeouts;
                let succeeds = op.f != "cas" || held.last() == Some(&Some(op.from));
                if op.f == "read" && !times_out {
                    let is_stale = stale_from.take_if(|from| *from <= invoked).is_some();
                    let seen =
                        held[(held.len() - 1).saturating_sub(if is_stale { STALE_CHANGES } else { 0 })];
                    op.value = seen.map_or("nil".to_owned(), |value: u64| value.to_string());
                } else if op.f != "read" && succeeds && (!times_out || below(2) == 0) {
                    held.push(Some(op.to));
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
                *process += if op.outcome == Some("info") { CLIENTS } else { 0 };
                *open = None;
            }
        }
    }
    Ok(())
}
