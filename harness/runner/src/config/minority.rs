//! The fixed minority of nodes whose files a run may corrupt.

use std::collections::BTreeSet;

use splitbrain_drivers::Driver as _;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::FaultKind;

use super::plan::Plan;
use crate::failure::{Result, contradiction};
use crate::workload::mix_seed;

/// The number of replicas that the driver creates, if there are more voters than that.
pub(crate) fn partial_replicas(plan: &Plan) -> Option<usize> {
    // Most drivers have no such setting, and need not be configured with the options of this plan.
    plan.system().ok()?.properties().driver.replicas()?;
    let (file, driver) = (plan.spec(), plan.system().ok()?.plain_driver());
    let rendered = plan.at_sample_site(|site| file.plan(driver, &site, 0, 0)).ok()?;
    let voters = plan.layout().voters;
    rendered.driver.replicas().filter(|replicas| *replicas < voters)
}

/// The nodes whose files may be corrupted: those that the schedule names, or else one voter that the seed selects. It is empty
/// if the plan has no such fault.
///
/// # Errors
/// [`Failure::Usage`](crate::failure::Failure::Usage) if they would not be a minority, or a file pattern is invalid.
pub(crate) fn corruptible_nodes(plan: &Plan) -> Result<BTreeSet<Node>> {
    let faults = || {
        plan.faults
            .schedule
            .events
            .iter()
            .filter(|it| it.variant.corrupts_minority())
    };
    // A schedule can be generated again during the run, with other requested variants.
    let requested = plan
        .faults
        .variants
        .iter()
        .copied()
        .filter(|it| it.corrupts_minority());
    let variants: Vec<_> = requested.chain(faults().map(|fault| fault.variant)).collect();
    let Some(variant) = variants.first() else {
        return Ok(BTreeSet::new());
    };
    let is_invalid = |pattern: &str| pattern.is_empty() || pattern.starts_with('/');
    if let Some(invalid) = variants
        .iter()
        .find(|it| it.file_pattern().is_some_and(is_invalid))
    {
        return Err(contradiction(format!(
            "the file pattern of `{invalid}` can match nothing; give a name such as *.log, or a path relative to the data directory"
        )));
    }
    let voters = plan.layout().voters;
    let size_max = voters.saturating_sub(1) / 2;
    if size_max == 0 {
        return Err(contradiction(format!(
            "{variant} needs a minority, and so at least 3 voting nodes; raise --nodes"
        )));
    }
    if plan.faults.kinds.contains(&FaultKind::Membership) {
        return Err(contradiction(format!(
            "membership changes could turn the nodes of {variant} into a majority; omit one of these faults"
        )));
    }
    if plan.options.availability.is_some() {
        return Err(contradiction(format!(
            "under {variant}, a node may stop serving for good; omit --availability"
        )));
    }
    let named: BTreeSet<Node> = faults().flat_map(|fault| fault.nodes.iter().copied()).collect();
    if named.len() > size_max {
        return Err(contradiction(format!(
            "the schedule corrupts files on {} nodes, but a minority of {voters} is at most {size_max}; name fewer nodes, or raise --nodes",
            named.len()
        )));
    }
    let corrupted = named.len().max(1);
    if let Some(replicas) = partial_replicas(plan).filter(|replicas| 2 * corrupted >= *replicas) {
        return Err(contradiction(format!(
            "{variant} could corrupt {corrupted} of {replicas} replicas, which is not a minority; raise `replicas` in [client], or corrupt fewer nodes"
        )));
    }
    if !named.is_empty() {
        return Ok(named);
    }
    // Two nodes can be a quorum of data that has fewer replicas than the cluster has nodes.
    let mut nodes = Node::range(voters as u16);
    nodes.sort_by_key(|node| mix_seed(plan.seed, &format!("minority {}", node.0)));
    Ok(nodes.into_iter().take(1).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::configure;
    use crate::config::options::Options;
    use crate::config::registry::Registry;

    const FLIP: &str = "--nemesis corrupt-file:minority-bit-flip";

    fn nodes(options: &str) -> Result<BTreeSet<Node>> {
        corruptible_nodes(&configure(
            Options::from_command(&format!("splitbrain run {options}")).unwrap(),
            &Registry::default(),
        )?)
    }

    #[test]
    fn the_seed_selects_one_of_the_voters() {
        let mut seen = BTreeSet::new();
        for seed in 0..60 {
            let nodes = nodes(&format!(
                "--system zookeeper --nodes 5 --observers 2 --seed {seed} {FLIP}"
            ))
            .unwrap();
            assert_eq!(nodes.len(), 1);
            seen.extend(nodes);
        }
        assert_eq!(Vec::from_iter(seen), Node::range(5));
        assert!(nodes("--nemesis corrupt-file").unwrap().is_empty());
    }

    #[test]
    fn corruption_beyond_a_minority_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let schedule = directory.path().join("faults.toml");
        let fault = |node, start| {
            format!(
                "[[fault]]\nkind = 'corrupt-file'\nvariant = 'minority-truncated:*.wal'\nnodes = ['{node}']\nstart = '{start}s'\nstop = '{start}500ms'\n"
            )
        };
        std::fs::write(&schedule, fault("n1", 1) + &fault("n3", 2)).unwrap();
        let named = format!("--schedule {}", schedule.display());
        assert_eq!(Vec::from_iter(nodes(&named).unwrap()), [Node(1), Node(3)]);
        for (options, cause) in [
            (format!("{named} --nodes 4"), "at most 1"),
            (format!("{FLIP} --nodes 2"), "use more nodes"),
            (format!("{FLIP},membership"), "into a majority"),
            (format!("{FLIP} --availability 0.9"), "omit --availability"),
            (format!("{FLIP}:/etc/hosts"), "relative to the data directory"),
            (format!("{FLIP},corrupt-file"), "name each variant"),
        ] {
            let error = nodes(&options).unwrap_err().to_string();
            assert!(error.contains(cause), "{options}: {error}");
        }
    }

    #[test]
    fn the_minority_is_one_of_the_replicas() {
        let directory = tempfile::tempdir().unwrap();
        let system = directory.path().join("system.toml");
        let text = "name = 'mine'\nprocess = [{ command = ['sh'] }]\noptions.copies = 3\nclient = { driver = 'nats', replicas = '{{ copies }}' }";
        std::fs::write(&system, text).unwrap();
        let options = format!("--system {} --nodes 5 {FLIP}", system.display());
        assert_eq!(nodes(&options).unwrap().len(), 1);
        let error = nodes(&format!("{options} --option copies=2"))
            .unwrap_err()
            .to_string();
        assert!(error.contains("1 of 2 replicas"), "{error}");
    }
}
