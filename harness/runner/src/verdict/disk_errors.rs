//! What a run shows about the nodes whose disks were faulty.

use std::collections::BTreeSet;

use splitbrain_nemesis::faults::Effects;
use splitbrain_nemesis::node::{Node, names};
use splitbrain_reports::assessment::{Finding, FindingKind, Limit};

fn list(nodes: impl Iterator<Item = Node>) -> Option<String> {
    let nodes: BTreeSet<Node> = nodes.collect();
    (!nodes.is_empty()).then(|| names(&Vec::from_iter(nodes)))
}

/// The restart can explain lost data, so this limit is shown for a failed run too.
pub(crate) fn restart_limit(effects: &[(String, Effects)]) -> Option<Limit> {
    let nodes = list(effects.iter().flat_map(|(_, it)| &it.stalled_nodes).copied())?;
    let detail = format!(
        "recovery without a restart was not shown: Splitbrain killed and restarted {nodes}, which acknowledged no update after a disk error"
    );
    Some(Limit::of_configuration("disk-error-restart", detail, None))
}

/// A server may need a restart after a disk error, although it still acknowledges updates, for example by forwarding them.
pub(crate) fn restart_caveat(effects: &[(String, Effects)]) -> Option<String> {
    let nodes = list(effects.iter().flat_map(|(_, it)| &it.surviving_nodes).copied())?;
    Some(format!(
        "a server may need a restart after a disk error, and {nodes} kept running"
    ))
}

pub(crate) fn qualify(findings: &mut [Finding], effects: &[(String, Effects)]) {
    let Some(why) = restart_caveat(effects) else {
        return;
    };
    for finding in findings.iter_mut().filter(|it| it.kind == FindingKind::Liveness) {
        finding.mark_unconfirmed(&why);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_liveness_is_unconfirmed_and_only_if_a_node_was_not_restarted() {
        let confirmed = |effects: &Effects| {
            let mut findings =
                [FindingKind::Liveness, FindingKind::Violation].map(|kind| Finding::new(kind, "", "", ""));
            qualify(&mut findings, &[("disk-full".to_owned(), effects.clone())]);
            findings.map(|it| it.confirmed)
        };
        let mut effects = Effects::default();
        effects.stalled_nodes.push(Node(1));
        assert_eq!(confirmed(&effects), [true, true]);
        effects.surviving_nodes.push(Node(2));
        assert_eq!(confirmed(&effects), [false, true]);
        assert!(restart_limit(&[("disk-full".to_owned(), effects)]).is_some());
    }
}
