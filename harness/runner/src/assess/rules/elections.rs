//! A term has at most one leader, and a leader does not forget its term. Other irregular terms are warnings.

use splitbrain_reports::assessment::Warning;
use splitbrain_reports::results::{Condition, NemesisEvent};

use crate::assess::Recording;
use crate::assess::names::TERMS_REPORTED;
use crate::assess::outcome::{Outcome, condition, conditions, violation};
use crate::check::elections::irregularities;
use crate::check::invariants::ELECTION;
use crate::config::plan::Plan;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let mut all = irregularities(&run.plan, &run.nemesis);
    let mut outcomes = conditions(terms_reported(&run.plan, &run.nemesis));
    if let Some(first) = all.iter().position(|it| it.is_violation).map(|at| all.remove(at)) {
        outcomes.extend(violation(&ELECTION, &run.plan.system, &first.sentence, |it| {
            it.time_ns = Some(first.time_ns);
        }));
    }
    outcomes.extend(
        all.into_iter()
            .map(|it| Outcome::Warning(Warning::new(it.name, it.sentence))),
    );
    outcomes
}

/// An explicit claim of election safety is tested only if a leader has reported its term.
fn terms_reported(plan: &Plan, nemesis: &[NemesisEvent]) -> Option<Condition> {
    Some(plan.spec()).filter(|spec| spec.election_safety == Some(true))?;
    let has_term = |event: &NemesisEvent| matches!(event, NemesisEvent::Node { role, term: 1.., .. } if role == "leader");
    let problem = (!plan.without_other_groups(nemesis).iter().any(has_term))
        .then(|| "no leader reported a term, so election safety is untested".to_owned());
    let advice = || "correct `term` of `status` in [client], or remove `election-safety`".to_owned();
    Some(condition(
        TERMS_REPORTED,
        "leaders reported their terms",
        problem.as_slice(),
        advice,
    ))
}
