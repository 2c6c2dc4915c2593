//! A history of lists, as Jepsen's `list-append` makes it of a strictly serializable store: one to four appends and reads each, on
//! ten lists at a time, each of which is left after 32 appends.

use std::collections::BTreeMap;
use std::io::{self, Write};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_checker::call::{Call, Datum};

use super::{call, step};

const LISTS_AT_ONCE: usize = 10;
const APPENDS_MAX: usize = 32;
const PROCESSES: u64 = 20;

/// Transactions without an end, in the order in which they take effect.
pub(super) struct Lists {
    random: ChaCha8Rng,
    /// Each with its key.
    lists: Vec<(i64, Vec<Datum>)>,
    next_key: i64,
    at: u64,
}

impl Lists {
    pub(super) fn new() -> Self {
        Self {
            random: ChaCha8Rng::seed_from_u64(1),
            lists: (0..LISTS_AT_ONCE as i64).map(|key| (key, Vec::new())).collect(),
            next_key: LISTS_AT_ONCE as i64,
            at: 0,
        }
    }

    fn below(&mut self, end: usize) -> usize {
        (self.random.next_u64() % end as u64) as usize
    }

    fn step(&mut self) -> Datum {
        let at = self.below(LISTS_AT_ONCE);
        if self.below(2) == 0 {
            let (key, list) = &self.lists[at];
            return step("r", *key, Datum::Vector(list.clone()));
        }
        let (key, list) = &mut self.lists[at];
        if list.len() == APPENDS_MAX {
            (*key, *list) = (self.next_key, Vec::new());
            self.next_key += 1;
        }
        let element = Datum::Int(list.len() as i64 + 1);
        list.push(element.clone());
        step("append", *key, element)
    }
}

impl Iterator for Lists {
    type Item = Call;

    fn next(&mut self) -> Option<Call> {
        let steps = (0..=self.below(4)).map(|_| self.step()).collect();
        // Each takes effect at 10 times its place, and those of other processes overlap.
        let at = 10 * self.at;
        let (start, end) = (at + self.below(10) as u64, at + 100 + self.below(90) as u64);
        self.at += 1;
        Some(call((self.at - 1) % PROCESSES, start, end, Datum::Vector(steps)))
    }
}

/// Writes so many of them as Jepsen does, an event a line.
pub(super) fn write(count: usize, file: &mut impl Write) -> io::Result<()> {
    let mut open: BTreeMap<(u64, i64), Call> = BTreeMap::new();
    let mut index = 0;
    let mut event = |file: &mut dyn Write, kind: &str, call: &Call, value: &Datum, time: u64| {
        index += 1;
        let process = &call.process;
        writeln!(
            file,
            "{{:index {}, :time {time}, :type :{kind}, :process {process}, :f :txn, :value {value}}}",
            index - 1
        )
    };
    for call in Lists::new().take(count) {
        while let Some(first) = open.first_entry()
            && first.key().0 < call.invoked_ns
        {
            let ((end, _), done) = first.remove_entry();
            event(file, "ok", &done, completion_value(&done), end)?;
        }
        event(file, "invoke", &call, &invocation_value(&call), call.invoked_ns)?;
        let process = call.process.as_int().unwrap_or_default();
        open.insert((call.completed_ns.unwrap_or_default(), process), call);
    }
    for ((end, _), done) in open {
        event(file, "ok", &done, completion_value(&done), end)?;
    }
    file.flush()
}

fn completion_value(call: &Call) -> &Datum {
    call.answer.as_ref().unwrap_or(&Datum::Nil)
}

/// The transaction before anything was read.
fn invocation_value(call: &Call) -> Datum {
    let steps = completion_value(call).elements().unwrap_or_default();
    let invocation_value = steps.into_iter().map(|step| match step.elements().as_deref() {
        Some([f, key, _]) if f.as_name() == Some("r") => {
            Datum::Vector(vec![(*f).clone(), (*key).clone(), Datum::Nil])
        }
        _ => step.clone(),
    });
    Datum::Vector(invocation_value.collect())
}
