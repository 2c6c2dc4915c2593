//! Descriptions of transactions: what each read and wrote.

use splitbrain_checker::call::{Call, Datum, excerpt};
use splitbrain_checker::history::Outcome;

/// A read or write of a transaction, `[:append key value]`.
struct Step<'a> {
    f: &'a str,
    key: &'a Datum,
    value: &'a Datum,
}

/// Describes a transaction as `read 5 -> [… 17 42], append 43 to 5`. Of a long list, it shows the last element and those
/// that one of `all` appended. `None` if the call is not a transaction of reads and writes.
#[must_use]
pub fn describe_transaction(call: &Call, all: &[&Call]) -> Option<String> {
    let (own, is_ok) = (steps(call)?, call.outcome == Outcome::Ok);
    let written: Vec<Step<'_>> = all.iter().filter_map(|call| steps(call)).flatten().collect();
    let describe = |step: Step<'_>| {
        let Step { f, key, value } = step;
        Some(match f {
            "r" | "read" if is_ok => {
                let is_write = |other: &&Step<'_>| !is_read(other.f) && other.key == key;
                let relevant: Vec<&Datum> =
                    written.iter().filter(is_write).map(|other| other.value).collect();
                format!("read {key} -> {}", excerpt(value, &relevant))
            }
            "r" | "read" => format!("read {key}"),
            "rp" if is_ok => format!("select {key} -> {value}"),
            "rp" => format!("select {key}"),
            "insert" => format!("insert {key} with {value}"),
            "update" => format!("update {key} to {value}"),
            "w" | "write" if *value == Datum::Nil => format!("delete {key}"),
            "w" | "write" => format!("write {value} to {key}"),
            "append" | "add" => format!("{f} {value} to {key}"),
            "inc" | "increment" => format!("increment {key} by {value}"),
            _ => return None,
        })
    };
    let texts: Vec<String> = own.into_iter().map(describe).collect::<Option<_>>()?;
    let failed = match call.outcome {
        Outcome::Fail => "failed: ",
        _ => "",
    };
    (!texts.is_empty()).then(|| failed.to_owned() + &texts.join(", "))
}

fn is_read(f: &str) -> bool {
    matches!(f, "r" | "read")
}

/// The steps of a transaction, with the results of its reads if it succeeded.
fn steps(call: &Call) -> Option<Vec<Step<'_>>> {
    let answer = call.answer.as_ref().filter(|answer| answer.elements().is_some());
    let whole = answer
        .filter(|_| call.outcome == Outcome::Ok)
        .unwrap_or(&call.argument);
    let steps = whole.elements().filter(|_| &*call.f == "txn")?;
    steps.into_iter().map(step).collect()
}

fn step(step: &Datum) -> Option<Step<'_>> {
    let [f, key, value] = step.elements()?[..] else {
        return None;
    };
    let f = f.as_name()?;
    Some(Step { f, key, value })
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::codec::{self, Content, Format};

    use super::*;

    fn calls(history: &str) -> Vec<Call> {
        let read = codec::read_from(history.as_bytes(), Some(Format::JepsenEdn), "history.edn").unwrap();
        match read.content {
            Content::Calls(calls) => calls.calls,
            Content::Native(_) => panic!("it has no registers"),
        }
    }

    #[test]
    fn a_read_of_a_long_list_shows_what_others_appended() {
        let calls = calls(
            "{:process 0, :type :invoke, :f :txn, :value [[:append 5 2] [:w :x 7]]}
            {:process 0, :type :ok, :f :txn, :value [[:append 5 2] [:w :x 7]]}
            {:process 1, :type :invoke, :f :txn, :value [[:r 5 nil] [:append 5 9]]}
            {:process 1, :type :ok, :f :txn, :value [[:r 5 [1 2 3 4 5 6 7 8]] [:append 5 9]]}
            {:process 2, :type :invoke, :f :txn, :value [[:r 5 nil]]}
            {:process 2, :type :fail, :f :txn, :value [[:r 5 nil]]}
            {:process 3, :type :invoke, :f :txn, :value [[:poll]]}
            {:process 3, :type :ok, :f :txn, :value [[:poll {}]]}",
        );
        let all: Vec<&Call> = calls.iter().collect();
        let texts: Vec<Option<String>> = calls
            .iter()
            .map(|call| describe_transaction(call, &all))
            .collect();
        let expected = [
            Some("append 2 to 5, write 7 to :x"),
            Some("read 5 -> [… 2 … 8], append 9 to 5"),
            Some("failed: read 5"),
            None,
        ];
        assert_eq!(texts, expected.map(|text| text.map(str::to_owned)));
    }
}
