//! The roles in which nodes were seen, and when.

use std::collections::BTreeMap;
use std::ops::Range;

use splitbrain_reports::results::NemesisEvent;

/// What stands in place of a role where a node is held up, or nothing is known of it.
const NO_ROLES: [&str; 4] = ["unknown", "down", "paused", "blocked"];

/// All sightings of each node, in their order.
pub(super) struct Roles(BTreeMap<String, Vec<Sighting>>);

/// A node was seen in this role at this moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sighting {
    at_ns: u64,
    pub(super) role: String,
    pub(super) term: u64,
}

impl Roles {
    /// From the log of a run.
    pub(super) fn new(nemesis: &[NemesisEvent]) -> Self {
        let mut roles: BTreeMap<String, Vec<Sighting>> = BTreeMap::new();
        for event in nemesis {
            let (node, sighting) = match event {
                NemesisEvent::Node {
                    time,
                    node,
                    role,
                    term,
                } => {
                    let sighting = Sighting {
                        at_ns: *time,
                        role: role.clone(),
                        term: *term,
                    };
                    (node, Some(sighting))
                }
                NemesisEvent::Seen { time, node } => {
                    let last = roles.get(node).and_then(|sightings| sightings.last());
                    let again = last.map(|last| Sighting {
                        at_ns: *time,
                        ..last.clone()
                    });
                    (node, again)
                }
                _ => continue,
            };
            roles.entry(node.clone()).or_default().extend(sighting);
        }
        Self(roles)
    }

    /// The role of a node in all of `when`, where it was seen in the same one and in the same term before and after.
    pub(super) fn during(&self, node: &str, when: &Range<u64>) -> Option<&Sighting> {
        let serving = || {
            let sightings = self.0.get(node).into_iter().flatten();
            sightings.filter(|sighting| !NO_ROLES.contains(&sighting.role.as_str()))
        };
        let before = serving().rfind(|sighting| sighting.at_ns <= when.start)?;
        let after = serving().find(|sighting| sighting.at_ns >= when.end)?;
        // Without terms, only an uninterrupted observation shows that the role did not change.
        let mut between = self
            .0
            .get(node)?
            .iter()
            .filter(|it| (before.at_ns..=after.at_ns).contains(&it.at_ns));
        let is_certain = before.term > 0 || between.all(|it| it.role == before.role);
        (is_certain && (&before.role, before.term) == (&after.role, after.term)).then_some(before)
    }

    /// The only node that was ever seen to lead a term.
    pub(super) fn leader_of(&self, term: u64) -> Option<&str> {
        let leads = |sighting: &Sighting| (sighting.role.as_str(), sighting.term) == ("leader", term);
        let mut leaders = self.0.iter().filter(|(_, sightings)| sightings.iter().any(leads));
        let (leader, _) = leaders.next()?;
        leaders.next().is_none().then_some(leader)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(time: u64, role: &str, term: u64) -> NemesisEvent {
        NemesisEvent::Node {
            time,
            node: "n1".into(),
            role: role.into(),
            term,
        }
    }

    fn seen(time: u64) -> NemesisEvent {
        NemesisEvent::Seen {
            time,
            node: "n1".into(),
        }
    }

    fn during(events: &[NemesisEvent], when: Range<u64>) -> Option<(String, u64)> {
        let roles = Roles::new(events);
        let sighting = roles.during("n1", &when);
        sighting.map(|sighting| (sighting.role.clone(), sighting.term))
    }

    #[test]
    fn a_role_is_known_between_two_sightings_of_it() {
        let events = [node(10, "leader", 1), seen(50), node(60, "follower", 2), seen(90)];
        assert_eq!(during(&events, 20..30), Some(("leader".into(), 1)));
        assert_eq!(during(&events, 60..90), Some(("follower".into(), 2)));
        // It stopped leading at some time between 50 and 60; before 10 and after 90 nobody looked.
        for when in [40..55, 5..20, 52..55, 80..91] {
            assert_eq!(during(&events, when.clone()), None, "{when:?}");
        }
    }

    #[test]
    fn a_leader_that_was_paused_led_all_the_while() {
        let events = [
            node(10, "leader", 1),
            node(20, "paused", 1),
            node(40, "leader", 1),
        ];
        assert_eq!(during(&events, 15..39), Some(("leader".into(), 1)));
    }

    #[test]
    fn of_runs_that_did_not_tell_how_long_only_changes_are_known() {
        let events = [node(10, "leader", 1), node(60, "follower", 2)];
        assert_eq!(during(&events, 20..30), None);
    }
}
