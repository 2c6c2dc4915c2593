//! Who answered the ops of a counterexample, in what role and term, and under which faults: what a reader asks first.
//!
//! Only what the run recorded is told, and of that only what is certain:
//!
//! - the *node* is the one that names itself in its response. Otherwise it is the one that was asked, and the text says so: that node
//!   may only have forwarded the request;
//! - the *term* is that of the answer;
//! - the *role* is told where the node was seen in it before the op was invoked and after it had returned, both times in the
//!   term of the answer: no node leads a term twice;
//! - a *fault* was in force if all of it was, from before the op was invoked until after it had returned.

mod faults;
mod roles;

use std::path::Path;

use splitbrain_checker::counterexample::duration;
use splitbrain_checker::history::{Action, History, Op, Outcome, Value};
use splitbrain_reports::results::{Answered, Counterexample, FaultInForce, FaultRecord, NemesisEvent};

use super::redraw::read_results;
use crate::config::plan::Plan;
use crate::config::registry::Registry;
use crate::history::read_nemesis;
use crate::store::RunDirectory;
use faults::Strikes;
use roles::Roles;

/// What a run recorded of its nodes while clients asked them.
pub struct Scene<'a> {
    history: &'a History,
    roles: Roles,
    strikes: Strikes<'a>,
    /// The system's word for a term.
    era: &'a str,
}

impl<'a> Scene<'a> {
    /// Of a whole `history`, with the `faults` that the run injected, and its own log of them.
    pub fn new(
        plan: &'a Plan,
        era: &'a str,
        history: &'a History,
        faults: &'a [FaultRecord],
        nemesis: &[NemesisEvent],
    ) -> Self {
        Self {
            history,
            roles: Roles::new(nemesis),
            strikes: Strikes::new(plan, faults),
            era,
        }
    }

    /// Who gave the answer that cannot be explained, and who the one that it contradicts.
    pub fn describe(&self, found: &Counterexample) -> Vec<Answered> {
        let shown = found.ops.iter().filter_map(|shown| {
            let op = &self.history.ops[self.history.position(shown.index)?];
            Some((shown, op))
        });
        let shown: Vec<_> = shown.collect();
        let Some((index, culprit)) = (shown.iter())
            .find(|(shown, _)| shown.culprit)
            .map(|(shown, op)| (shown.index, *op))
        else {
            return Vec::new();
        };
        let contradicted = (shown.iter())
            .filter(|(_, op)| op.end_ns() < culprit.invoked_ns && contradicts(op, culprit))
            .max_by_key(|(_, op)| (op.action != Action::Read, op.end_ns()))
            .map(|(shown, op)| (shown.index, *op));
        let since_ns = contradicted.map_or(culprit.invoked_ns, |(_, op)| op.invoked_ns);
        let wrong = self.answered(index, culprit, |state| {
            let past = self.strikes.past(state.node, since_ns, culprit);
            self.sentence(state, culprit) + &after(past)
        });
        let Some(wrong) = wrong else { return Vec::new() };
        let right = contradicted.and_then(|(index, op)| {
            self.answered(index, op, |state| {
                let gap = duration(culprit.invoked_ns - op.end_ns());
                let later = self.strikes.later(state.node, op.end_ns()..culprit.invoked_ns);
                format!("{gap} earlier, {}{}", self.sentence(state, op), after(later))
            })
        });
        [wrong].into_iter().chain(right).collect()
    }

    /// What is known of who answered `op`, with the sentence that `tell` makes of it. `None` if it had no answer, or no node is
    /// known.
    fn answered(&self, index: u64, op: &Op, tell: impl Fn(&State<'_>) -> String) -> Option<Answered> {
        let node = op.served_by.or(op.node).filter(|_| op.outcome != Outcome::Info)?;
        let node = self.history.nodes.get(usize::from(node.0))?;
        let when = op.invoked_ns..op.end_ns();
        let seen = self.roles.during(node, &when);
        let seen = seen.filter(|seen| op.term.is_none_or(|term| term == seen.term));
        // A system without terms reports 0.
        let term = op.term.or(seen.map(|seen| seen.term)).filter(|term| *term > 0);
        let role = seen.map(|seen| seen.role.as_str());
        let faults = self.strikes.in_force(node, &when);
        let mut effects: Vec<_> = faults.iter().map(|(_, effect)| *effect).collect();
        effects.dedup();
        let state = State {
            node,
            role,
            term,
            is_deposed: term.is_some_and(|term| self.is_over(term, op.invoked_ns)),
            through: self.through(node, term, op).filter(|_| op.served_by.is_some()),
            may_have_forwarded: op.served_by.is_none(),
            effects,
        };
        Some(Answered {
            op: index,
            node: node.clone(),
            role: role.map(str::to_owned),
            term,
            text: tell(&state),
            faults: faults.into_iter().map(|(fault, _)| in_force(fault)).collect(),
        })
    }

    /// Who led the term in which `op` was acknowledged, if that was another node: an update has to go through it.
    fn through(&self, node: &str, term: Option<u64>, op: &Op) -> Option<&str> {
        let is_update = op.outcome == Outcome::Ok && op.action != Action::Read;
        let leader = self.roles.leader_of(term.filter(|_| is_update)?)?;
        (leader != node).then_some(leader)
    }

    /// Whether somebody led a later term by then: an update had been acknowledged in one.
    fn is_over(&self, term: u64, at_ns: u64) -> bool {
        let is_later = |op: &Op| op.term.is_some_and(|later| later > term) && op.end_ns() < at_ns;
        let mut updates = (self.history.ops.iter()).filter(|op| op.action != Action::Read);
        updates.any(|op| op.outcome == Outcome::Ok && is_later(op))
    }

    /// What the node did about `op`. Only a node that is known to have served it is credited with the response.
    fn sentence(&self, state: &State<'_>, op: &Op) -> String {
        let (node, response) = (self.with_state(state), answer(op));
        match (state.through, state.may_have_forwarded) {
            (Some(leader), false) => format!(
                "the leader {leader} {response}, forwarded by {}",
                node.trim_end_matches(',')
            ),
            (_, true) => format!(
                "the system {response} to a client of {}",
                node.trim_end_matches(',')
            ),
            (None, false) => format!("{node} {response}"),
        }
    }

    /// "n2, partitioned and still leading term 1," or just "n2".
    fn with_state(&self, state: &State<'_>) -> String {
        let mut parts: Vec<String> = state.effects.iter().map(|effect| (*effect).to_owned()).collect();
        let term = state.term.map(|term| format!("{} {term}", self.era));
        parts.extend(match (state.through, state.role, term) {
            (Some(_), _, Some(term)) => Some(format!("its follower in {term}")),
            (_, Some("leader"), Some(term)) if state.is_deposed => Some(format!("still leading {term}")),
            (_, Some("leader"), Some(term)) => Some(format!("leading {term}")),
            (_, Some("leader"), None) => Some("leading".to_owned()),
            (_, Some(role), Some(term)) => Some(format!("{} in {term}", with_article(role))),
            (_, Some(role), None) => Some(with_article(role)),
            (_, None, Some(term)) => Some(format!("in {term}")),
            (_, None, None) => None,
        });
        match parts.split_last() {
            None => state.node.to_owned(),
            Some((last, [])) => format!("{}, {last},", state.node),
            Some((last, others)) => format!("{}, {} and {last},", state.node, others.join(", ")),
        }
    }
}

/// The same for the history of a stored run: `path` is its folder, or the history in it. Nothing is known of others, nor of runs
/// that do not have any more what they recorded.
pub fn in_folder(
    path: &Path,
    history: &History,
    found: &Counterexample,
    registry: &Registry,
) -> Vec<Answered> {
    let folder = RunDirectory::open(path);
    let Some(folder) = folder
        .ok()
        .filter(|folder| path.is_dir() || path == folder.history())
    else {
        return Vec::new();
    };
    let stored = crate::read_plan(&folder, registry).and_then(|plan| Ok((plan, read_results(&folder)?)));
    let (Ok((plan, results)), Ok(nemesis)) = (stored, read_nemesis(&folder.nemesis())) else {
        return Vec::new();
    };
    Scene::new(&plan, &results.era, history, &results.faults, &nemesis).describe(found)
}

/// A node when it answered.
struct State<'a> {
    node: &'a str,
    role: Option<&'a str>,
    term: Option<u64>,
    /// Whether somebody had led a later term by then.
    is_deposed: bool,
    /// The leader that it had asked.
    through: Option<&'a str>,
    /// Whether the response does not say which node served the request.
    may_have_forwarded: bool,
    /// What faults had made of it.
    effects: Vec<&'static str>,
}

/// What is told after a sentence, if there is anything.
fn after(told: Option<String>) -> String {
    told.map_or(String::new(), |told| format!("; {told}"))
}

fn with_article(role: &str) -> String {
    let article = if role == "observer" { "an" } else { "a" };
    format!("{article} {role}")
}

fn in_force(fault: &FaultRecord) -> FaultInForce {
    FaultInForce {
        id: fault.id,
        kind: fault.kind.clone(),
        variant: fault.variant.clone(),
    }
}

/// What an op found in its register; the inner `None` is nil.
fn found(op: &Op) -> Option<Option<Value>> {
    match (op.action, op.outcome) {
        (Action::Cas { from, .. }, Outcome::Ok) => Some(Some(from)),
        _ => op.observed,
    }
}

/// What an op shows of its register when it has returned.
fn left(op: &Op) -> Option<Option<Value>> {
    match (op.action, op.outcome) {
        (Action::Write { value } | Action::Cas { to: value, .. }, Outcome::Ok) => Some(Some(value)),
        _ => op.observed,
    }
}

/// Whether the culprit found another value than `op` had shown. One that found nothing is a write, which contradicts another
/// answer whatever that was.
fn contradicts(op: &Op, culprit: &Op) -> bool {
    match found(culprit) {
        None => true,
        Some(found) => op.key == culprit.key && left(op).is_some_and(|left| left != found),
    }
}

/// What was said, in the past tense: "answered 7336", "acknowledged write 7337".
fn answer(op: &Op) -> String {
    let value = |value: Option<Value>| value.map_or("nil".to_owned(), |value| value.to_string());
    match (op.action, op.outcome, op.observed) {
        (Action::Read, _, Some(observed)) => format!("returned {}", value(observed)),
        (Action::Cas { .. }, Outcome::Fail, Some(found)) => {
            format!("rejected {} (current value {})", op.action, value(found))
        }
        (action, Outcome::Fail, _) => format!("rejected {action}"),
        (action, ..) => format!("acknowledged {action}"),
    }
}

#[cfg(test)]
mod tests;
