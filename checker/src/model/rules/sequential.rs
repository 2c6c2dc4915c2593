//! The rule of Jepsen's and elle-cli's `sequential` test. A `write k` inserts the subkeys of `k` in order. A `read k`
//! looks them up in reverse order and returns `[k [results]]`. Once it has found one subkey, it must find all remaining
//! ones.

use super::{Example, Findings, RuleInput, RuleReport, Stop};
use crate::call::Datum;
use crate::model::lower::{BadCall, no_such, ok_result, wrong_value};
use crate::model::why::value;

pub(in crate::model) fn check(input: &RuleInput<'_>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(&["complete", "partial", "empty"], &["reversed"]);
    let (mut has_reads, mut has_subkeys) = (false, false);
    for (at, call) in (0..).zip(&input.calls.calls) {
        input.budget.spend(0)?;
        let response = match (&*call.f, ok_result(call)) {
            ("read", Some(response)) => response,
            ("read" | "write", _) => continue,
            _ => return Err(BadCall::of(at, call, no_such("sequential", call, "write and read")).into()),
        };
        let results = match response.elements().as_deref() {
            Some([_, results]) => results.elements(),
            _ => None,
        };
        let results =
            results.ok_or_else(|| BadCall::of(at, call, wrong_value(call, "[key [results]]", response)))?;
        let first = results.iter().position(|result| **result != Datum::Nil);
        (has_reads, has_subkeys) = (true, has_subkeys || first.is_some());
        match first {
            None => findings.count("empty", 1),
            Some(first) if results[first..].contains(&&Datum::Nil) => findings.found("reversed", || {
                let (who, found) = (&call.process, value(results[first]));
                Example::new(
                    [at],
                    format!(
                        "process {who} read {found}, but then missed a subkey that had been written before it"
                    ),
                )
            }),
            Some(first) => findings.count(if first == 0 { "complete" } else { "partial" }, 1),
        }
    }
    if has_reads && !has_subkeys {
        findings.inconclusive(|| "no read found a subkey, so their order was not checked".to_owned());
    }
    Ok(findings.report(1))
}
