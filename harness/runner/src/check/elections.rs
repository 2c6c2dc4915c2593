//! Election safety: at most one leader in each term, and terms that never decrease.

use std::collections::BTreeMap;

use splitbrain_nemesis::schedule::{FaultKind, FaultSpec};
use splitbrain_reports::results::NemesisEvent;

use crate::config::plan::Plan;
use crate::config::profile::Profile;

/// Status responses that contradict election safety.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Irregularity {
    /// Its type, which is the name of its warning.
    pub(crate) name: &'static str,
    pub(crate) time_ns: u64,
    pub(crate) sentence: String,
    /// Whether the system claims election safety, and the run's faults do not excuse it.
    pub(crate) is_violation: bool,
}

/// The first irregularity of each type, in time order.
pub(crate) fn irregularities(plan: &Plan, nemesis: &[NemesisEvent]) -> Vec<Irregularity> {
    let Ok(system) = plan.system() else {
        return Vec::new();
    };
    let (properties, profile) = (system.properties(), Profile::of(system));
    // Other numbers, such as ballots or the term of the last applied entry, need not identify a leader.
    if !properties.driver.reports_election_terms() || profile.has_known_terms && !system.has_election_safety()
    {
        return Vec::new();
    }
    let has = |kind| plan.faults.schedule.kinds().contains(&kind);
    let is_claimed = system.has_election_safety()
        && plan.options.control.is_none()
        && !has(FaultKind::CorruptFile)
        && !has(FaultKind::Traitor)
        && !plan
            .faults
            .schedule
            .events
            .iter()
            .any(|it| it.variant.erases_data());
    // A sole voter can report its election before that is durable, and a new member starts without a term. The action of a system
    // file may replace a member.
    let may_replace = has(FaultKind::Membership) || has(FaultKind::Action) && profile.erases_members;
    let is_durable = plan.layout().voters > 1 && !may_replace;
    find(
        &plan.without_other_groups(nemesis),
        properties.era,
        is_claimed,
        is_durable,
        profile.erases_members,
    )
}

fn find(
    nemesis: &[NemesisEvent],
    era: &str,
    is_claimed: bool,
    is_durable: bool,
    erases_members: bool,
) -> Vec<Irregularity> {
    // Each membership fault or wipe may erase each of its nodes once, which then reports an earlier term.
    let mut erased: Vec<&String> = Vec::new();
    let mut leaders = BTreeMap::<u64, &String>::new();
    // The highest term of each node as a leader, and in any settled role.
    let mut highest = BTreeMap::<&String, (u64, u64)>::new();
    let (mut shared, mut forgotten, mut decreased) = (None, None, None);
    for event in nemesis {
        if let NemesisEvent::Start {
            kind, variant, nodes, ..
        } = event
            && (erases_members && kind == FaultKind::Membership.name()
                || FaultSpec::named(FaultKind::Kill, variant).is_some_and(FaultSpec::erases_data))
        {
            erased.extend(nodes);
        }
        let NemesisEvent::Node {
            time,
            node,
            role,
            term: term @ 1..,
        } = event
        else {
            continue;
        };
        let irregularity = |name, sentence: String, is_violation| Irregularity {
            name,
            time_ns: *time,
            sentence: format!("{sentence}, at {:.3} s", *time as f64 / 1e9),
            is_violation,
        };
        // For the other states, the term is only the last that was known.
        if !["leader", "follower", "observer", "candidate"].contains(&role.as_str()) {
            continue;
        }
        let (led, settled) = highest.entry(node).or_default();
        if term < settled
            && let Some(at) = erased.iter().position(|it| *it == node)
        {
            erased.swap_remove(at);
            (*led, *settled) = (0, 0);
        } else if term < led {
            let sentence =
                format!("{node} reported {era} {term} after it had been the leader of {era} {led}");
            forgotten.get_or_insert(irregularity(
                "leader-forgot-term",
                sentence,
                is_claimed && is_durable,
            ));
        } else if term < settled {
            // A follower may report a term before it is durable.
            decreased.get_or_insert(irregularity(
                "term-decreased",
                format!("{node} reported {era} {term} after {era} {settled}"),
                false,
            ));
        }
        if role != "candidate" {
            *settled = (*settled).max(*term);
        }
        if role == "leader" {
            *led = (*led).max(*term);
            let first = *leaders.entry(*term).or_insert(node);
            if first != node {
                shared.get_or_insert(irregularity(
                    "two-leaders",
                    format!("{first} and {node} both reported that they lead {era} {term}"),
                    is_claimed,
                ));
            }
        }
    }
    let mut all: Vec<_> = [shared, forgotten, decreased].into_iter().flatten().collect();
    all.sort_by_key(|it| it.time_ns);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(statuses: &[(&str, &str, u64)]) -> Vec<(String, bool)> {
        let event = |&(node, role, term): &(&str, &str, u64)| NemesisEvent::Node {
            time: 0,
            node: node.to_owned(),
            role: role.to_owned(),
            term,
        };
        let all = find(
            &statuses.iter().map(event).collect::<Vec<_>>(),
            "term",
            true,
            true,
            false,
        );
        all.into_iter()
            .map(|it| (it.sentence.replace(", at 0.000 s", ""), it.is_violation))
            .collect()
    }

    #[test]
    fn only_reported_terms_can_violate_election_safety() {
        assert_eq!(
            found(&[
                ("n1", "leader", 0),
                ("n2", "leader", 0),
                ("n1", "leader", 1),
                ("n2", "leader", 2),
                ("n1", "paused", 1)
            ]),
            []
        );
        assert_eq!(found(&[("n1", "candidate", 5), ("n1", "follower", 4)]), []);
        let sentence = |text: &str, is_violation| [(text.to_owned(), is_violation)];
        assert_eq!(
            found(&[("n1", "leader", 3), ("n2", "leader", 3)]),
            sentence("n1 and n2 both reported that they lead term 3", true)
        );
        assert_eq!(
            found(&[("n1", "follower", 3), ("n1", "follower", 2)]),
            sentence("n1 reported term 2 after term 3", false)
        );
        assert_eq!(
            found(&[("n1", "leader", 3), ("n1", "follower", 2)]),
            sentence("n1 reported term 2 after it had been the leader of term 3", true)
        );
    }

    #[test]
    fn only_an_erased_node_may_forget_its_term() {
        let mut events = vec![NemesisEvent::Start {
            time: 0,
            fault: 0,
            kind: "membership".to_owned(),
            variant: "leave".to_owned(),
            nodes: vec!["n1".to_owned()],
        }];
        events.extend(
            [("n1", 3), ("n2", 3), ("n1", 2), ("n2", 2)].map(|(node, term)| NemesisEvent::Node {
                time: 0,
                node: node.to_owned(),
                role: "follower".to_owned(),
                term,
            }),
        );
        let found = find(&events, "term", true, false, true);
        assert!(matches!(&found[..], [only] if only.sentence.starts_with("n2 reported term 2")));
        events.rotate_left(1);
        let early = find(&events, "term", true, false, true);
        assert!(early[0].sentence.starts_with("n1 reported term 2"));
    }
}
