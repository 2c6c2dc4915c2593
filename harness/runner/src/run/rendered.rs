//! The commands and files that the templates of a system file produce, for `doctor`.

use splitbrain_drivers::secrets::redact;
use splitbrain_systems::{NodePlan, Task};

use super::preflight::Exchange;
use crate::cluster::command::shown;

/// Those of the first node, and of each other node that runs different programs. `source` is the text of the system file.
pub(super) fn describe(plans: &[NodePlan], source: &str) -> Vec<Exchange> {
    let programs = |plan: &NodePlan| {
        plan.processes
            .iter()
            .map(|task| task.name.clone())
            .collect::<Vec<_>>()
    };
    let mut exchanges = Vec::new();
    for (index, plan) in plans.iter().enumerate() {
        if plans[..index]
            .iter()
            .any(|earlier| programs(earlier) == programs(plan))
        {
            continue;
        }
        let command = |task: &Task| shown(&task.words);
        let files = plan.files.iter().map(|(path, content, _)| {
            (
                "file",
                path.strip_prefix(&plan.data)
                    .unwrap_or(path)
                    .display()
                    .to_string(),
                redact(content).into_owned(),
            )
        });
        let set_up = plan
            .before_start
            .iter()
            .map(|task| ("set-up", task.name.clone(), command(task)));
        let processes = plan
            .processes
            .iter()
            .map(|task| ("process", task.name.clone(), command(task)));
        exchanges.extend(files.chain(set_up).chain(processes).map(|(kind, name, text)| {
            Exchange {
                what: format!("{} {kind}", plan.name),
                result: Ok(name + &capitalized_boolean(&text, source).unwrap_or_default()),
                transcript: text
                    .lines()
                    .filter(|line| !line.trim().is_empty())
                    .map(str::to_owned)
                    .collect(),
            }
        }));
    }
    exchanges
}

/// A warning if a template has rendered a boolean as Python does, which most servers reject or ignore.
fn capitalized_boolean(text: &str, source: &str) -> Option<String> {
    let count = |text: &str, word| {
        text.split(|c: char| !c.is_alphanumeric())
            .filter(|it| *it == word)
            .count()
    };
    let word = ["True", "False"]
        .into_iter()
        .find(|word| count(text, *word) > count(source, *word))?;
    Some(format!(
        "; warning: a template renders a boolean as `{word}`; for `{}`, write {{{{ (EXPRESSION) | lower }}}}",
        word.to_lowercase()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rendered_boolean_gets_a_warning() {
        assert!(
            capitalized_boolean("first=True", "first={{ index == 0 }}")
                .unwrap()
                .contains("`True`")
        );
        assert_eq!(capitalized_boolean("sync=True", "sync=True"), None);
    }
}
