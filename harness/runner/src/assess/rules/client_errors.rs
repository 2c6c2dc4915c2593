//! No error of a client may hide a wrong result.

use splitbrain_reports::assessment::Gap;

use crate::assess::Recording;
use crate::assess::outcome::Outcome;

/// The exceptions of Python that suggest a wrong result. The author of a client may expect them to fail the run.
const SUSPICIOUS: [&str; 5] = [
    "AssertionError",
    "AttributeError",
    "TypeError",
    "KeyError",
    "IndexError",
];

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let errors = &run.facts.client_errors;
    let oversized = errors.oversized.as_ref().map(|detail| {
        let advice = "lower --rate or --time-limit, so that the data stays smaller".to_owned();
        Gap::new("response-size", detail, Some(advice))
    });
    exception(&errors.examples)
        .into_iter()
        .chain(oversized)
        .map(Outcome::Gap)
        .collect()
}

fn exception(examples: &[String]) -> Option<Gap> {
    let example = SUSPICIOUS
        .iter()
        .find_map(|name| examples.iter().find(|it| it.starts_with(name)))?;
    let detail = format!("the client raised `{example}`, which may hide a wrong result");
    let advice =
        "return a result to have it checked, and raise another type of exception for an error of the server"
            .to_owned();
    Some(Gap::new("client-exception", detail, Some(advice)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_exception_that_suggests_a_wrong_result_is_a_gap() {
        let examples = [
            "OSError: timed out",
            "KeyError: 'balance'",
            "AssertionError: overdrawn",
        ]
        .map(str::to_owned);
        assert_eq!(exception(&examples[..1]), None);
        assert!(exception(&examples[..2]).unwrap().detail.contains("balance"));
        assert!(exception(&examples).unwrap().detail.contains("overdrawn"));
    }
}
