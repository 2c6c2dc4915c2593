//! What is outside the test of a run.

use nix::libc::SIGSEGV;
use splitbrain_checker::model::BuiltIn;
use splitbrain_nemesis::faults::Effects;
use splitbrain_nemesis::host_feature::HostFeature;
use splitbrain_nemesis::node::{Node, names};
use splitbrain_nemesis::process::{UnexpectedExit, reported_signal};
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec};
use splitbrain_reports::assessment::Limit;
use splitbrain_reports::results::FaultRecord;

use crate::assess::Recording;
use crate::assess::outcome::Outcome;
use crate::config::derived::Adaptation;
use crate::config::minority::partial_replicas;
use crate::config::plan::Plan;
use crate::config::voids_trust_in_clocks;
use crate::output::plural;
use crate::report::cause;
use crate::workload::Model;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let (plan, facts, counts) = (&run.plan, &run.facts, &run.examined.counts);
    let exit_ns = |node: &str| cause::exit_ns(node, run.examined.load_end_ns, &run.nemesis);
    let mut limits = of_test(plan);
    limits.extend(of_failed_loads(
        &facts.effects,
        &run.faults,
        &facts.crashes,
        exit_ns,
    ));
    let others = [
        without_volumes(run),
        of_short_schedule(plan),
        run.leases.as_ref().and_then(|it| it.limit(plan)),
        without_io_uring(&facts.teardown.without_io_uring),
        stall_limit(plan),
        drift_limit(plan),
        unwatched_limit(&facts.unwatched),
        of_replaced_keys(plan, counts.total),
        of_counter(plan, counts.info),
        of_libfaketime(&facts.effects),
        of_restarts(run),
        (plan.has_own_workload() && facts.teardown.has_plain_secret).then(|| {
            let detail = "a secret that is a short word or number is not masked in the workload's results";
            Limit::of_configuration("short-secret", detail, Some("use a longer one".to_owned()))
        }),
        facts
            .adaptations
            .contains(&Adaptation::NoCas)
            .then(|| Limit::of_configuration("cas", "the system has no cas, so none was sent", None)),
    ];
    limits.extend(others.into_iter().flatten());
    // These may cause a violation, so they are shown for a failed run too.
    let caveats = facts.client_errors.caveats.iter();
    limits.extend(caveats.map(|(name, detail)| Limit::of_configuration(name, detail, None)));
    limits.into_iter().map(Outcome::Limit).collect()
}

fn of_test(plan: &Plan) -> Vec<Limit> {
    let mut limits = settings(plan);
    limits.extend(skipped_read_modes(plan));
    limits.extend(nodes_without_data(plan));
    limits.extend(exempt_groups(plan));
    limits.extend(leader_of_other_data(plan));
    if plan
        .faults
        .schedule
        .events
        .iter()
        .any(|it| it.variant.corrupts_minority())
    {
        let detail = "a node that read a corrupted file is not required to serve";
        limits.push(Limit::of_configuration("corrupted-nodes", detail, None));
    }
    if plan.has_unread_spare() {
        let detail = "no client reads from the spare node, so its data is unchecked";
        let advice = match plan.ops() {
            None => "raise --concurrency to three clients per node and read mode",
            Some(_) => {
                "use the workload register, with a --concurrency of three clients per node and read mode"
            }
        };
        limits.push(Limit::of_configuration("spare", detail, Some(advice.to_owned())));
    }
    if plan.upgrade_to.is_some() && !plan.faults.kinds.contains(&FaultKind::Upgrade) {
        let advice = Some("add the fault upgrade".to_owned());
        limits.push(Limit::of_run("upgrade", "--upgrade-to had no effect", advice));
    }
    for sentence in &plan.faults.unavailable {
        let advice = Some("`splitbrain doctor` shows how to enable these faults".to_owned());
        limits.push(Limit::of_configuration("unavailable-fault", sentence, advice));
    }
    limits
}

/// The `[[limit]]` tables of the system file that apply.
fn settings(plan: &Plan) -> Vec<Limit> {
    let limits = plan.spec().limits(&plan.load.workload, &plan.settings);
    let limit = |(text, settings): (&str, Vec<String>)| {
        let option = crate::config::rerun::quoted(&settings.join(","));
        let advice = (!settings.is_empty()).then(|| format!("to remove this, add --option {option}"));
        Limit::of_configuration("setting", text, advice)
    };
    limits.into_iter().map(limit).collect()
}

/// The system places the replicas, so a fault can take effect without reaching one.
fn nodes_without_data(plan: &Plan) -> Option<Limit> {
    let replicas = partial_replicas(plan).filter(|_| !plan.faults.schedule.events.is_empty())?;
    let detail = format!(
        "the data is on only {replicas} of {} nodes, so the faults may have missed it",
        plan.layout().voters
    );
    let advice = "target `primaries` or `all`, or use as many nodes as replicas".to_owned();
    Some(Limit::of_configuration("replicas", detail, Some(advice)))
}

fn exempt_groups(plan: &Plan) -> Option<Limit> {
    let names = plan.exempt_groups().join(", ");
    (!names.is_empty() && !plan.faults.schedule.events.is_empty()).then(|| {
        let detail = format!("these groups are exempt from faults: {names}");
        Limit::of_configuration("exempt-groups", detail, None)
    })
}

/// A file's own workload need not use the data whose leader the driver reports.
fn leader_of_other_data(plan: &Plan) -> Option<Limit> {
    let properties = plan.system().ok()?.properties();
    let scope = properties.driver.leader_scope()?;
    (properties.has_leader && plan.has_own_workload()).then(|| {
        let detail = format!(
            "faults at the leader and failovers concern only {scope}, which the workload may not use"
        );
        let advice = format!("use {scope} in the workload, or add a `status` with `leader` to [client]");
        Limit::of_configuration("leader-scope", detail, Some(advice))
    })
}

/// An update of a counter without an outcome can hide another of the same amount that was lost or applied twice.
fn of_counter(plan: &Plan, indeterminate: u64) -> Option<Limit> {
    let is_counter = matches!(plan.ops()?.model, Model::BuiltIn(BuiltIn::Counter));
    let detail = format!(
        "updates without an outcome ({indeterminate}) can hide lost or duplicated ones whose amounts they add up to"
    );
    let advice = "also use the workload set or register, whose updates are unique".to_owned();
    (is_counter && indeterminate > 0).then(|| Limit::of_run("counter-range", detail, Some(advice)))
}

/// Maelstrom limits the requested writes of a key, so the failed writes of an outage can replace every key.
fn of_replaced_keys(plan: &Plan, requests: u64) -> Option<Limit> {
    let writes_max = requests.saturating_mul(plan.maelstrom()?.max_txn_length.into());
    let has_transactions = plan.workload().ok()?.maelstrom?.starts_with("txn-");
    (has_transactions && writes_max >= plan.load.mix.ops_per_key && !plan.faults.schedule.events.is_empty())
        .then(|| {
            let detail =
                "failed writes also replace keys, so a commit that was lost in an outage may never be read";
            Limit::of_configuration(
                "replaced-keys",
                detail,
                Some("raise --ops-per-key, or --max-writes-per-key of `splitbrain maelstrom`".to_owned()),
            )
        })
}

/// The read modes that were omitted because the clock faults exceed what they tolerate.
fn skipped_read_modes(plan: &Plan) -> Option<Limit> {
    let system = plan.system().ok().filter(|_| plan.has_all_read_modes)?;
    let options: Vec<String> = plan
        .settings
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let trusting = system.read_modes().iter().filter(|mode| mode.trusts_clocks);
    let skipped = trusting.filter(|mode| plan.read_modes.iter().all(|it| it.name != mode.name));
    let names = Vec::from_iter(skipped.map(|mode| mode.name.clone())).join(", ");
    (!names.is_empty() && voids_trust_in_clocks(system, &plan.faults.kinds, &options)).then(|| {
        let detail =
            format!("reads by {names} are untested, because the clock faults exceed what they tolerate");
        Limit::of_run(
            "clock-bound",
            detail,
            Some("to check them anyway, give --consistency".to_owned()),
        )
    })
}

/// Under a memory fault, the kernel kills a process with SIGSEGV if it cannot load a program, which resembles a crash.
fn of_failed_loads(
    effects: &[Effects],
    faults: &[FaultRecord],
    deaths: &[UnexpectedExit],
    exit_ns: impl Fn(&str) -> Option<u64>,
) -> Vec<Limit> {
    const NOTICE_NS: u64 = 1_000_000_000;
    let excused = effects.iter().any(|it| it.has_failed_load).then(|| {
        let detail = "new processes died from SIGSEGV under memory faults, and are assumed to have failed to load a program";
        let advice = "if the server forks workers, add their crash message to `forbidden-logs`".to_owned();
        Limit::of_configuration("memory-new-processes", detail, Some(advice))
    });
    let is_doubtful = |death: &UnexpectedExit| {
        let node = death.node.to_string();
        // The exit may be noticed only after the healing.
        let is_active = |fault: &FaultRecord| {
            exit_ns(&node).is_none_or(|at| at.saturating_sub(NOTICE_NS) <= fault.felt_ns().end)
        };
        let last = faults.iter().rfind(|it| it.nodes.contains(&node));
        reported_signal(death.status) == Some(SIGSEGV)
            && last.is_some_and(|it| it.kind == FaultKind::Memory.name() && is_active(it))
    };
    let reported = deaths.iter().any(is_doubtful).then(|| {
        let detail =
            "a program other than a shell also dies from SIGSEGV if it calls `exec` under a memory fault";
        let advice = "if the node has such a wrapper, replace it with a shell script".to_owned();
        Limit::of_configuration("memory-exec", detail, Some(advice))
    });
    excused.into_iter().chain(reported).collect()
}

/// The program that libfaketime affects may be a sidecar, and the other one the server.
fn of_libfaketime(effects: &[Effects]) -> Option<Limit> {
    effects
        .iter()
        .any(|it| !it.partly_skewed_nodes.is_empty())
        .then(|| {
            let detail = "clock faults missed programs that libfaketime does not affect, such as Go or statically linked ones";
            let advice = "remove `libfaketime` from the system file".to_owned();
            Limit::of_configuration("libfaketime", detail, Some(advice))
        })
}

fn without_volumes(run: &Recording) -> Option<Limit> {
    let names = run.facts.setting.containers.without_volumes.join(", ");
    let detail = format!("disk faults do not affect containers without a volume of their own: {names}");
    (run.plan.faults.schedule.needs(HostFeature::Disks) && !names.is_empty())
        .then(|| Limit::of_configuration("volumes", detail, None))
}

/// There may be no time for some of the default episodes, or for the last faults of a stretched schedule.
fn of_short_schedule(plan: &Plan) -> Option<Limit> {
    let omitted = plan.faults.schedule.fit.as_ref()?.omitted;
    let detail = format!(
        "{} of the schedule did not fit into the load",
        plural(omitted as u64, "fault")
    );
    let advice = match plan.faults.is_paced {
        true => "raise or omit --time-limit",
        false => "give --failover-time, so that the schedule is planned for it",
    };
    (omitted > 0).then(|| Limit::of_configuration("short-schedule", detail, Some(advice.to_owned())))
}

/// The restart can explain lost data, so this limit is shown for a failed run too.
fn of_restarts(run: &Recording) -> Option<Limit> {
    let nodes = run.facts.affected(|it| &it.stalled_nodes)?;
    let detail = format!(
        "recovery without a restart was not shown: Splitbrain killed and restarted {nodes}, which acknowledged no update after a disk error"
    );
    Some(Limit::of_configuration("disk-error-restart", detail, None))
}

/// These programs ran other code than in production.
fn without_io_uring(programs: &[String]) -> Option<Limit> {
    let detail = format!(
        "the io_uring code of {} was not tested, because virtual clocks disable io_uring",
        programs.join(", ")
    );
    let advice = "also run at --speed 1 without clock faults".to_owned();
    (!programs.is_empty()).then(|| Limit::of_configuration("io-uring", detail, Some(advice)))
}

/// The limit of a run that stalls a virtual clock. Converting all socket timeouts at that rate would disable them.
fn stall_limit(plan: &Plan) -> Option<Limit> {
    let stalls = plan
        .faults
        .schedule
        .events
        .iter()
        .any(|it| it.variant == FaultSpec::LEADER_STALLS);
    let detail = "socket timeouts do not follow a stalled clock: those set before the stall run in real time, and those set \
                  during it stay 100 times as long";
    (stalls && plan.skews_virtual_clocks()).then(|| Limit::of_configuration("stalled-sockets", detail, None))
}

/// The limit of a run in which virtual clocks drift.
fn drift_limit(plan: &Plan) -> Option<Limit> {
    let drifts = plan.faults.schedule.kinds().contains(&FaultKind::Drift) && plan.skews_virtual_clocks();
    let detail = "under drift, socket timeouts last up to 17% too long, and timers that read the CPU's time stamp counter do not drift";
    drifts.then(|| Limit::of_configuration("drift", detail, None))
}

/// The limit of a kernel that discards the exit status of a process once its parent has collected it.
fn unwatched_limit(nodes: &[Node]) -> Option<Limit> {
    let detail = format!(
        "crashes of child processes on {} are detected only if a declared process exits too",
        names(nodes)
    );
    let advice = "use Linux 6.15 or later".to_owned();
    (!nodes.is_empty()).then(|| Limit::of_configuration("child-processes", detail, Some(advice)))
}

#[cfg(test)]
mod tests {
    use crate::config::registry::Registry;
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;
    use crate::config::configure;
    use crate::config::options::Options;

    #[test]
    fn faults_may_miss_data_that_has_fewer_replicas_than_nodes() {
        let directory = tempfile::tempdir().unwrap();
        let system = directory.path().join("system.toml");
        let text =
            "name = 'mine'\nprocess = [{ command = ['sh'] }]\nclient = { driver = 'nats', replicas = 3 }";
        std::fs::write(&system, text).unwrap();
        for (options, expected) in [
            ("--nodes 5 --nemesis kill", true),
            ("--nodes 3 --nemesis kill", false),
            ("--nodes 5", false),
        ] {
            let line = format!("splitbrain run --system {} {options}", system.display());
            let plan = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
            let is_reported = of_test(&plan)
                .iter()
                .any(|it| it.detail.contains("only 3 of 5 nodes"));
            assert_eq!(is_reported, expected, "{options}");
        }
    }

    #[test]
    fn exempt_groups_are_a_limit_unless_they_are_workloads_or_jobs() {
        let directory = tempfile::tempdir().unwrap();
        let system = directory.path().join("system.toml");
        let text = "name = 'mine'\nclient.driver = 'etcd'\noptions.workload-groups = 'tests'
            process = [{ command = ['sh'] }, { group = 'cache', command = ['sh'] },
                { group = 'tests', command = ['sh'] }, { group = 'db', command = ['sh'] },
                { group = 'init', command = ['sh'], oneshot = true }]
            group = [{ name = 'tests', count = 2, faults = false }, { name = 'cache', count = 1 },
                { name = 'db', count = 1, faults = false }, { name = 'init', count = 1, faults = false }]";
        std::fs::write(&system, text).unwrap();
        for (options, expected) in [
            ("--nemesis kill", Some("db")),
            ("--nemesis kill --option workload-groups=", Some("tests, db")),
            ("--nemesis none", None),
        ] {
            let line = format!("splitbrain run --system {} {options}", system.display());
            let limit = exempt_groups(
                &configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap(),
            );
            let names = limit.as_ref().and_then(|it| it.detail.split(": ").nth(1));
            assert_eq!(names, expected, "{options}");
        }
    }

    #[test]
    fn a_segmentation_fault_under_a_memory_fault_is_qualified() {
        let names = |has_failed_load, kind: FaultKind, wait_status, exit_ns| {
            let mut effects = Effects::default();
            effects.has_failed_load = has_failed_load;
            let fault = FaultRecord {
                kind: kind.name().to_owned(),
                nodes: vec!["n1".to_owned()],
                stop_ns: Some(1),
                ..FaultRecord::default()
            };
            let death = UnexpectedExit {
                node: Node(1),
                pid: 2,
                program: None,
                status: std::process::ExitStatus::from_raw(wait_status),
                last_lines: Vec::new(),
                had_no_memory: false,
                is_silent: false,
            };
            let limits = of_failed_loads(&[effects], &[fault], &[death], |_| Some(exit_ns));
            Vec::from_iter(limits.into_iter().map(|it| it.name))
        };
        assert_eq!(names(false, FaultKind::Memory, SIGSEGV, 1), ["memory-exec"]);
        assert!(names(false, FaultKind::Memory, SIGSEGV, u64::MAX).is_empty());
        assert_eq!(
            names(true, FaultKind::Memory, 1 << 8, 1),
            ["memory-new-processes"]
        );
        assert!(names(false, FaultKind::Pause, SIGSEGV, 1).is_empty());
    }

    #[test]
    fn corruption_on_a_minority_excuses_its_nodes() {
        let is_reported = |nemesis: &str| {
            let line = format!("splitbrain run --system etcd --nemesis {nemesis}");
            let plan = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
            of_test(&plan).iter().any(|it| it.name == "corrupted-nodes")
        };
        assert!(is_reported("corrupt-file:minority-bit-flip") && !is_reported("kill"));
    }

    #[test]
    fn keys_are_a_limit_only_if_the_run_could_replace_one() {
        let directory = tempfile::tempdir().unwrap();
        let system = directory.path().join("system.toml");
        std::fs::write(
            &system,
            "name = 'mine'\nprotocol = 'maelstrom'\ncommand = ['sh']\nworkloads = ['list-append']\nmaelstrom = {}",
        )
        .unwrap();
        let line = format!(
            "splitbrain run --system {} --workload list-append --nemesis partition --ops-per-key 400",
            system.display()
        );
        let plan = configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        let is_reported = |requests| of_replaced_keys(&plan, requests).is_some();
        assert_eq!([99, 100].map(is_reported), [false, true]);
    }

    #[test]
    fn a_counter_with_indeterminate_updates_has_a_limit() {
        let limit = |workload, indeterminate| {
            let line = format!("splitbrain run --system mongodb --workload {workload}");
            let options = Options::from_command(&line).unwrap();
            of_counter(&configure(options, &Registry::default()).unwrap(), indeterminate)
        };
        assert!(limit("counter", 7).unwrap().detail.contains("(7)"));
        assert!(limit("counter", 0).or(limit("set", 7)).is_none());
    }
}
