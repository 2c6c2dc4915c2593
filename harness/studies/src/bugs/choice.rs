//! Selects one of the bugs of a run, for `--bug`.

use std::path::Path;

use splitbrain_reports::results::RunResults;

use super::{Occurrence, Symptom};
use crate::failure::{Failure, Result};

/// The results of the run in a directory, if they can be read.
pub(crate) fn stored_results(run: &Path) -> Option<RunResults> {
    RunResults::from_json(&std::fs::read_to_string(run.join("results.json")).ok()?).ok()
}

/// The first bug of a run, or the only one whose description contains `wanted`.
pub(crate) fn choose_bug(results: &RunResults, wanted: Option<&str>) -> Result<Occurrence> {
    let all = Occurrence::all(results);
    let Some(first) = all.first() else {
        return Err(Failure::Input(
            "the run has no confirmed finding; give a run with a violation or a crash".to_owned(),
        ));
    };
    let Some(wanted) = wanted else {
        return Ok(first.clone());
    };
    // A campaign prints the selector of its bug, which it may know more precisely than this run shows it.
    let is_selected = |it: &&Occurrence| it.selector() == wanted;
    let is_vague = |it: &&Occurrence| it.symptom.is_vague() && Symptom::Updates.selector() == wanted;
    if let Some(selected) = all.iter().find(is_selected).or_else(|| all.iter().find(is_vague)) {
        return Ok(selected.clone());
    }
    let mut matching = all
        .iter()
        .filter(|it| it.title().contains(wanted) || it.summary.contains(wanted));
    let problem = match (matching.next(), matching.next()) {
        (Some(only), None) => return Ok(only.clone()),
        (None, _) => "no bug",
        _ => "several bugs",
    };
    let listed: String = all.iter().map(|it| format!("\n  {}", it.title())).collect();
    Err(Failure::Usage(format!(
        "--bug `{wanted}` matches {problem} of the run; give a part of exactly one of these:{listed}"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples;

    #[test]
    fn a_bug_is_chosen_by_its_description() {
        let results = samples::run(&samples::findings());
        let all = Occurrence::all(&results);
        assert_eq!(choose_bug(&results, None).unwrap(), all[0]);
        assert_eq!(
            choose_bug(&results, Some(&all[2].symptom.to_string())).unwrap(),
            all[2]
        );
        for (wanted, expected) in [("no such text", "matches no bug"), (" ", "matches several bugs")] {
            let message = choose_bug(&results, Some(wanted)).unwrap_err().to_string();
            assert!(
                message.contains(expected) && message.contains(&all[1].symptom.to_string()),
                "{message}"
            );
        }
        assert!(choose_bug(&samples::run(&[]), None).is_err());
    }
}
