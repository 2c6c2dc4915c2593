//! How long the elements of a set take until every read has them, as Jepsen's `set-full` checker defines it: from the first response that
//! shows an element to the invocation of the last read that lacks it.

use std::collections::{HashMap, HashSet};

use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::history::Outcome;
use splitbrain_reports::results::StableLatencyMs;

fn elements(read: &Call) -> impl Iterator<Item = i64> {
    let elements = read.answer.as_ref().and_then(Datum::elements);
    elements.into_iter().flatten().filter_map(Datum::as_int)
}

/// The latencies of the elements that the last read has. `calls` are in the order of their invocation.
pub(crate) fn stable_latency(calls: &[Call], is_read: impl Fn(&Call) -> bool) -> Option<StableLatencyMs> {
    let completed = || calls.iter().filter(|call| call.outcome == Outcome::Ok);
    let mut known_ns: HashMap<i64, u64> = HashMap::new();
    for call in completed() {
        let mut note = |element| {
            let known_ns = known_ns.entry(element).or_insert(u64::MAX);
            *known_ns = call.completed_ns.unwrap_or(u64::MAX).min(*known_ns);
        };
        match is_read(call) {
            true => elements(call).for_each(note),
            false => call.argument.as_int().into_iter().for_each(&mut note),
        }
    }
    let mut reads = completed().filter(|call| is_read(call)).rev();
    // Those that are in every read from some point on, which moves backward.
    let mut present: HashSet<i64> = elements(reads.next()?).collect();
    let mut latencies_ns = Vec::with_capacity(present.len());
    for read in reads {
        let still: HashSet<i64> = elements(read).filter(|element| present.remove(element)).collect();
        latencies_ns.extend(
            present
                .iter()
                .map(|element| read.invoked_ns.saturating_sub(known_ns[element])),
        );
        present = still;
    }
    latencies_ns.resize(latencies_ns.len() + present.len(), 0);
    latencies_ns.sort_unstable();
    let last = latencies_ns.len().checked_sub(1)?;
    let quantile = |percent: usize| latencies_ns[(latencies_ns.len() * percent / 100).min(last)] as f64 / 1e6;
    Some(StableLatencyMs {
        p50: quantile(50),
        p95: quantile(95),
        p99: quantile(99),
        max: quantile(100),
    })
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::codec::{self, Content};

    use super::*;

    #[test]
    fn an_element_is_stable_after_the_last_read_that_lacks_it() {
        let ops = [
            ("add", "1"),
            ("add", "2"),
            ("read", "[1]"),
            ("read", "[1 2]"),
            ("read", "[1]"),
            ("add", "3"),
            ("read", "[1 2]"),
        ];
        let mut text = String::new();
        for (at, (f, value)) in ops.iter().enumerate() {
            for (kind, ms) in [("invoke", 10 * at), ("ok", 10 * at + 1)] {
                let value = if (*f, kind) == ("read", "invoke") {
                    "nil"
                } else {
                    value
                };
                text += &format!(
                    "{{:process 0 :type :{kind} :f :{f} :value {value} :time {}}}\n",
                    ms * 1_000_000
                );
            }
        }
        let Content::Calls(calls) = codec::read_from(&mut text.as_bytes(), None, "test")
            .unwrap()
            .content
        else {
            panic!("it is not a native history");
        };
        // 2 is acknowledged at 11 ms and absent at 40 ms. 3 never becomes stable.
        let latency = stable_latency(&calls.calls, |call| &*call.f == "read").unwrap();
        assert_eq!(latency.max.to_string(), "29");
        assert_eq!(stable_latency(&calls.calls[..2], |_| false), None);
    }
}
