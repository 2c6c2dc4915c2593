use clap::Parser;

use super::*;
use splitbrain_nemesis::schedule::Schedule;
use splitbrain_runner::config::registry::Registry;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    options: ComparisonOptions,
}

fn plan(line: &str) -> Result<Plan> {
    let words = ["compare"].into_iter().chain(line.split_whitespace());
    let line = Line::try_parse_from(words).unwrap();
    line.options.plan(&Registry::default())
}

#[test]
fn pairs_have_the_same_seed_schedule_and_load() {
    let plan =
        plan("--systems raft,raft/majority-as-half --seed 7 --runs 3 --nodes 3,5 --nemesis partition,kill")
            .unwrap();
    assert_eq!(plan.runs.len(), 2 * 3 * 2);
    for [a, b] in plan.runs.as_chunks().0 {
        assert_eq!((a.entrant, b.entrant, a.shape), (0, 1, b.shape));
        let (a, b) = (&a.test, &b.test);
        assert_eq!((a.seed, &a.faults.schedule), (b.seed, &b.faults.schedule));
        assert!(!a.faults.schedule.events.is_empty());
        assert_eq!(
            (&a.load.mix, &a.load.threads, &a.load.workload),
            (&b.load.mix, &b.load.threads, &b.load.workload)
        );
        assert_eq!(
            (a.load.time_limit, a.load.op_timeout, a.load.rate),
            (b.load.time_limit, b.load.op_timeout, b.load.rate)
        );
        assert_ne!((&a.mutant, &a.name), (&b.mutant, &b.name));
    }
    let seeds: Vec<u64> = plan.runs.iter().map(|run| run.test.seed).collect();
    assert_eq!((seeds[0], seeds[11]), (7, 9));
}

#[test]
fn the_schedule_depends_on_seed_size_and_faults_alone() {
    let schedules = |line: &str| {
        let line = format!("--seed 7 --nodes 5 --nemesis partition {line}");
        let runs = plan(&line).unwrap().runs;
        runs.into_iter()
            .map(|run| run.test.faults.schedule.clone())
            .collect::<Vec<_>>()
    };
    let of_all = schedules("--systems raft");
    assert_eq!(
        of_all,
        schedules("--systems raft --read-modes lease --concurrency 2n --mix read=1,write=1")
    );
    assert_ne!(of_all, schedules("--systems raft --time-limit 40s"));
    let without_failovers = schedules("--systems ../../examples/quorum/system.toml");
    let faults = |schedule: &Schedule| schedule.clone().without_waits().events;
    assert_eq!(faults(&of_all[0]), faults(&without_failovers[0]));
}

#[test]
fn the_command_of_a_comparison_gives_the_same_comparison() {
    for line in [
        "--systems raft,raft --seed 7",
        "--systems raft --no-scenarios",
        "--systems raft --scenario restart",
        "--systems raft --read-modes lease,log --nodes 3 --nemesis kill,pause --runs 2 --seed 1 --name mine",
        "--systems raft --mix read=1,write=2 --keys 9 --op-timeout 300ms --rate 50 --seed 4 --concurrency 4n",
    ] {
        let first = plan(line).unwrap();
        let words = first.command.strip_prefix("splitbrain compare ").unwrap();
        let again = plan(words).unwrap();
        assert_eq!((&again.command, &again.name), (&first.command, &first.name));
        let tests = |plan: &Plan| {
            plan.runs
                .iter()
                .map(|run| run.test.command.clone())
                .collect::<Vec<_>>()
        };
        assert_eq!(tests(&again), tests(&first), "{line}");
    }
}

#[test]
fn clients_divide_evenly_among_the_modes_of_each_system() {
    for (modes, threads) in [(&[6][..], 12), (&[6, 3], 12), (&[6, 4], 24), (&[7, 5], 14)] {
        assert_eq!(
            fair_concurrency(modes),
            Concurrency::PerNode(threads),
            "{modes:?}"
        );
    }
}

#[test]
fn what_cannot_be_compared_is_refused_before_anything_runs() {
    for (line, expected) in [
        ("--systems roft", "did you mean `raft`"),
        ("--systems raft --read-modes leese", "did you mean `lease`"),
        (
            "--systems raft --read-modes raft/leese",
            "unknown read mode of raft `leese`",
        ),
        (
            "--systems raft --read-modes zoo/lease",
            "unknown system of this comparison `zoo`",
        ),
        (
            "--systems raft,zab --read-modes quorum",
            "raft has none of the read modes quorum; it has log",
        ),
        (
            "--systems zab --observers 0 --read-modes observer-local",
            "none of the systems has a read mode to compare with 3 nodes",
        ),
        ("--systems raft --nodes 3,3", "names 3 twice"),
        ("--systems raft --nodes 0", "at least 1 is needed"),
        ("--systems raft --observers 1", "none of the systems"),
        ("--systems raft --runs 0", "from 1 to"),
        ("--systems raft --nemesis partition --time-limit 1s", "too short"),
        ("--systems raft --name ../up", "cannot name a comparison"),
    ] {
        let failure = plan(line).unwrap_err();
        assert!(matches!(failure, Failure::Usage(_)), "{line}");
        assert!(failure.to_string().contains(expected), "{line}: {failure}");
    }
}

#[test]
fn unlike_systems_meet_the_same_faults_with_as_many_clients() {
    let plan = plan("--systems raft,zab --seed 7 --nodes 5 --nemesis partition,kill,pause").unwrap();
    let shapes: Vec<String> = plan.shapes.iter().map(|shape| shape.describe()).collect();
    assert_eq!(shapes, ["5 nodes", "5 nodes and 1 observer"]);
    let names: Vec<&str> = plan.runs.iter().map(|run| run.test.name.as_str()).collect();
    assert_eq!(names, ["raft-5n", "zab-5n", "zab-5n-1o"]);
    let [raft, zab, observed] = [0, 1, 2].map(|at| &plan.runs[at].test);
    assert_eq!(
        (
            raft.faults.schedule.clone().without_waits(),
            raft.load.concurrency
        ),
        (zab.faults.schedule.clone().without_waits(), zab.load.concurrency)
    );
    assert_eq!(
        raft.faults.schedule.clone().without_waits(),
        observed.faults.schedule.clone().without_waits()
    );
    // Each pair of node and read mode has as many clients that only read as others.
    for test in [raft, zab] {
        let places = test.placements();
        let readers = places.iter().filter(|place| place.reader).count();
        assert_eq!((readers * 2, test.layout().uncovered(&places)), (places.len(), 0));
    }
}

#[test]
fn a_read_mode_is_compared_where_it_exists() {
    let modes = |line: &str| {
        let plan = plan(line).unwrap();
        let modes = plan.runs.iter().map(|run| {
            let names: Vec<&str> = run
                .test
                .read_modes
                .iter()
                .map(|mode| mode.name.as_str())
                .collect();
            format!("{} {}", run.test.system, names.join(","))
        });
        modes.collect::<Vec<_>>()
    };
    assert_eq!(
        modes("--systems raft,zab --nodes 3 --read-modes log,quorum"),
        ["raft log", "zab quorum", "zab quorum"]
    );
    assert_eq!(
        modes("--systems raft,zab --nodes 3 --observers 0 --read-modes lease,zab/local"),
        ["raft lease", "zab local"]
    );
    let one_named = modes("--systems raft,zab --nodes 3 --observers 0 --read-modes raft/lease");
    assert!(
        one_named[0] == "raft lease" && one_named[1].contains(','),
        "{one_named:?}"
    );
    assert_eq!(
        modes("--systems zab --nodes 3 --observers 1 --read-modes observer-local"),
        ["zab observer-local"]
    );
}

#[test]
fn scenarios_accompany_random_faults_on_registers() {
    let scenarios = |line: &str| plan(&format!("raft --nodes 3 {line}")).map(|plan| plan.scenarios);
    assert_eq!(scenarios("").unwrap(), Scenario::ALL);
    for line in ["--nemesis none", "--workload set", "--no-scenarios"] {
        assert_eq!(scenarios(line).unwrap(), [], "{line}");
    }
    assert_eq!(
        scenarios("--nemesis none --scenario restart,idle-leader").unwrap(),
        [Scenario::IdleLeader, Scenario::Restart]
    );
    let failure = scenarios("--workload set --scenario restart").unwrap_err();
    assert!(failure.to_string().contains("need the workload register"));
}

#[test]
fn a_single_server_is_compared_with_one_node_and_kills() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("single.toml");
    let text = "name = 'single'\ncommand = ['x']\nprotocol = 'maelstrom'\nworkloads = ['broadcast']\nnodes = 1\n\
                [[precondition]]\nif = 'count > 1'\nerror = 'one node only'";
    std::fs::write(&file, text).unwrap();
    let plan = plan(&format!("{} --workload broadcast", file.display())).unwrap();
    assert_eq!(plan.shapes[0].describe(), "1 node");
    assert!(plan.command.contains("--nemesis kill"), "{}", plan.command);
}

#[test]
fn a_schedule_without_faults_is_allowed() {
    let plan = plan("--systems raft --nemesis none --nodes 3").unwrap();
    assert!(plan.runs[0].test.faults.schedule.events.is_empty());
}

#[test]
fn a_file_does_not_displace_the_bundled_system_of_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("mine.toml");
    let text = "name = 'gossip'\ncommand = ['x']\nprotocol = 'maelstrom'\nworkloads = ['broadcast']";
    std::fs::write(&file, text).unwrap();
    let plan = plan(&format!(
        "{} gossip --workload broadcast --nodes 3",
        file.display()
    ))
    .unwrap();
    let is_bundled = plan
        .runs
        .iter()
        .map(|run| run.test.system().unwrap().is_bundled());
    let mut is_bundled: Vec<bool> = is_bundled.collect();
    is_bundled.sort_unstable();
    assert_eq!(is_bundled, [false, true]);
}

#[test]
fn a_default_read_mode_is_skipped_if_the_faults_break_its_assumption() {
    let skipping = plan("raft --nodes 3 --nemesis clock").unwrap();
    assert!(
        skipping.runs[0]
            .test
            .read_modes
            .iter()
            .all(|mode| mode.name != "lease")
    );
    assert!(
        skipping.assessments["raft"].lasting.limits[0]
            .detail
            .contains("lease")
    );
    assert!(plan("raft --nodes 3").unwrap().assessments.is_empty());
    assert!(plan("raft --nodes 3 --nemesis clock --read-mode lease").is_err());
}
