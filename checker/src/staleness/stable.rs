//! How long the elements of a set take until every read has them, as Jepsen's `set-full` checker defines it: from the first response that
//! shows an element to the invocation of the last read that lacks it.

use std::collections::{HashMap, HashSet};

use crate::call::{Call, Datum};
use crate::history::Outcome;

fn elements(read: &Call) -> impl Iterator<Item = i64> {
    let elements = read.answer.as_ref().and_then(Datum::elements);
    elements.into_iter().flatten().filter_map(Datum::as_int)
}

/// The latencies of the elements that the last read has, in increasing order. `calls` are in invocation order.
pub fn stable_latencies_ns(calls: &[Call], is_read: impl Fn(&Call) -> bool) -> Vec<u64> {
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
    let mut present: HashSet<i64> = reads.next().into_iter().flat_map(elements).collect();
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
    latencies_ns
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{self, Content};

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
        let latencies_ns = stable_latencies_ns(&calls.calls, |call| &*call.f == "read");
        assert_eq!(latencies_ns, [0, 29_000_000]);
        assert!(stable_latencies_ns(&calls.calls[..2], |_| false).is_empty());
    }
}
