//! From options to a test: names are looked up, gaps filled, contradictions refused.

use std::collections::{BTreeMap, BTreeSet};
use std::path;

use splitbrain_nemesis::network::NODES_MAX;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_systems::{PROGRAM, System, SystemSpec};

use super::byzantine::nodes_can_lie;
use super::disks::disks_can_fail;
use super::external;
use super::faults::faults;

use super::byzantine::without_trust_in_nodes;
use super::catalog::{self, ChosenFaults};
use super::claims;
use super::clients::{concurrency, every_mode_is_read, mix, pace, rate_max, usual_op_timeout, usual_rate};
use super::defaults::{CHECK_TIME_LIMIT_DEFAULT, STORE_DEFAULT, TIME_LIMIT_DEFAULT, default_name};
use super::levels::one_level;
use super::options::TestOptions;
use super::read_modes::{all_read_modes, read_modes, voids_trust_in_clocks, without_trust_in_clocks};
use super::rerun;
use super::suite::SUITE;
use super::test_file::{Resolved, ShownLogs, Test, node_names};
use super::unused::hidden;
use crate::failure::{Failure, Result, contradiction};
use crate::host::HostFacts;
use crate::output;
use crate::units::Span;
use crate::utc::Utc;
use crate::workload::Layout;

/// The test that the options describe.
///
/// # Errors
/// [`Failure::Usage`], which names what is unknown or contradictory.
pub fn configure(options: TestOptions) -> Result<Test> {
    let system = catalog::system(catalog::asked_for(
        options.system.as_deref(),
        options.mutant.as_deref(),
    ))?;
    external::check_consent(system, options.allow_external)?;
    let workload = catalog::workload_of(system, options.workload.as_deref())?;
    let observers = options.observers.unwrap_or(0);
    let voters = node_count(
        system,
        options.nodes.unwrap_or(system.properties().default_size.voters),
        observers,
    )?;
    // The nodes of a file's groups have no clients, like observers without a read mode.
    let file = system.spec();
    let observers = observers + file.map_or(0, |file| file.group_nodes(true));
    let first_node = file.map_or(1, SystemSpec::first_node);
    let default = options
        .control
        .map_or(TIME_LIMIT_DEFAULT, |_| super::control::TIME_LIMIT);
    let time_limit = positive("time limit", options.time_limit.unwrap_or(default))?;
    let seed = options.seed.unwrap_or_else(draw_seed);
    let (
        ChosenFaults {
            kinds: nemesis,
            variants,
        },
        schedule,
    ) = faults(
        &options,
        options.control,
        system,
        seed,
        time_limit,
        (voters + observers, first_node),
    )?;
    external::check_faults(system, &nemesis)?;
    nodes_can_lie(system, &nemesis)?;
    let mut modes = read_modes(system, &options.read_mode, observers)?;
    if options.read_mode.is_empty() {
        claims::keep_usable(system, &mut modes, workload);
    }
    let mut modes = one_level(system, modes, !options.read_mode.is_empty())?;
    if options.claim.is_none() && voids_trust_in_clocks(system, &nemesis, &options.option) {
        modes = without_trust_in_clocks(modes, !options.read_mode.is_empty())?;
    }
    if options.claim.is_none() && nemesis.contains(&FaultKind::Traitor) {
        modes = without_trust_in_nodes(system, modes, !options.read_mode.is_empty())?;
    }
    let mutant = options
        .mutant
        .as_deref()
        .map(|text| catalog::mutant(system, text))
        .transpose()?;
    let is_maelstrom = file.and_then(SystemSpec::as_maelstrom).is_some();
    let has_mix_options =
        options.keys.is_some() || options.ops_per_key.is_some() || options.writers.is_some();
    if has_mix_options && file.is_some_and(SystemSpec::has_workload) {
        output::note_once(
            "note: --keys, --ops-per-key and --writers have no effect: the workload generates its own operations",
        );
    }
    let hidden = mutant.and_then(|mutant| hidden(mutant, workload.name));
    for note in super::unused::notes(&options, workload, is_maelstrom)
        .into_iter()
        .chain(hidden)
    {
        output::note_once(&format!("note: {note}"));
    }
    let system_options = system_options(system, &options.option)?;
    let notes = system.check_cluster(voters, &system_options).map_err(|problem| {
        if file.is_some() {
            Failure::Usage(problem)
        } else {
            contradiction(problem)
        }
    })?;
    notes
        .iter()
        .for_each(|note| output::note(&format!("note: {note}")));
    let mix = mix(&options, system, workload)?;
    if options.writes_avoid_faults == Some(true) && workload.ops.is_some() {
        return Err(contradiction(format!(
            "--writes-avoid-faults applies only to the workload register, not to {}; omit it",
            workload.name
        )));
    }
    let (claim, was_asked_for) = (options.claim.as_deref(), !options.read_mode.is_empty());
    let read_modes = claims::judged(system, workload, &modes, was_asked_for, claim)?;
    let per_connection = (modes.iter())
        .filter(|mode| claims::is_per_connection(mode, claim))
        .filter(|mode| read_modes.iter().any(|checked| checked.name == mode.name))
        .map(|mode| mode.name.to_owned())
        .collect();
    let layout = Layout {
        voters: voters.into(),
        observers: observers.into(),
        on_observers: read_modes.iter().map(|mode| mode.on_observers).collect(),
    };
    // A third round of clients lets some move to the spare node, and leaves each node its writer and its reader.
    let has_spare = file.is_some() && schedule.spares() > 0 && workload.ops.is_none();
    let rounds = system.properties().default_size.clients;
    let usual = if has_spare { rounds.max(3) } else { rounds } * layout.pairs();
    let concurrency = concurrency(options.concurrency, voters + observers, usual)?;
    let move_every = options
        .move_every
        .map(|every| positive("client switch interval", every))
        .transpose()?;
    let rate = options.rate.or(usual_rate(system, workload, Some(time_limit)));
    let (rate, arrivals) = pace(rate, options.arrivals)?;
    if let Some(max) = rate_max(workload, time_limit).filter(|max| rate > Some(*max)) {
        output::note_once(&format!(
            "note: the set may grow too large to be read, which gives `unknown`; for a load of {time_limit}, use --rate {max} or less"
        ));
    }
    let op_timeout = positive(
        "op timeout",
        options.op_timeout.unwrap_or(usual_op_timeout(system)?),
    )?;
    let check_time_limit = positive(
        "check time limit",
        options.check_time_limit.unwrap_or(CHECK_TIME_LIMIT_DEFAULT),
    )?;
    let nodes = node_names((voters + observers).into(), first_node);
    let placements = mix.place(&layout, concurrency);
    every_mode_is_read(&placements, mix.weights, &read_modes)?;
    let mut test = Test {
        splitbrain: env!("CARGO_PKG_VERSION").to_owned(),
        name: name(
            options.name,
            system.name(),
            if file.is_some_and(SystemSpec::is_driverless) {
                SUITE
            } else {
                workload.name
            },
        )?,
        started: Utc::now().readable(),
        command: String::new(),
        seed,
        system: system.name().to_owned(),
        own_system: None,
        system_extensions: Default::default(),
        mutant: mutant.map(|mutant| mutant.name.to_owned()),
        options: system_options,
        threads: Test::name_threads(&placements, &nodes, &read_modes),
        nodes,
        observers: observers.into(),
        has_all_read_modes: read_modes.len() == all_read_modes(system, observers).count(),
        read_modes,
        per_connection,
        availability: options.availability,
        workload: workload.name.to_owned(),
        workload_reads: BTreeSet::new(),
        key_prefix: String::new(),
        allows_external: false,
        mix,
        concurrency,
        rate,
        arrivals,
        move_every,
        writes_avoid_faults: options.writes_avoid_faults.unwrap_or_default(),
        op_timeout,
        time_limit,
        has_derived_time_limit: false,
        failover_time: (options.failover_time.map(|time| positive("failover time", time))).transpose()?,
        measured_failover_time: None,
        stop_on_violation: options.stop_on_violation.unwrap_or_default(),
        check_time_limit,
        nemesis,
        fault_variants: variants,
        fault_time: options.fault_time,
        fault_gap: options.fault_gap,
        fault_weights: options.fault_weights,
        fault_overlap: options.fault_overlap,
        timing: options.timing.unwrap_or_default(),
        upgrade_to: options.upgrade_to,
        schedule_file: options.schedule,
        control: options.control,
        speed: options.speed.unwrap_or_default(),
        schedule,
        sights: options.sights,
        shrunk_from: None,
        store: options.store.unwrap_or_else(|| STORE_DEFAULT.into()),
        host: HostFacts::gather(),
        shown_logs: ShownLogs::default(),
        resolved: Resolved {
            system: system.into(),
            workload: workload.into(),
            program: None,
        },
    };
    test.set_spec(file.cloned());
    if test.is_driverless() {
        (test.read_modes, test.threads, test.concurrency, test.rate) = (Vec::new(), Vec::new(), 0, None);
    }
    disks_can_fail(system, &test)?;
    super::suite::Settings::of(&test)?;
    external::complete(&mut test, options.allow_external)?;
    super::faults::complete(&mut test, options.time_limit)?;
    super::upgrade::upgraded(&test)?;
    super::minority::corruptible_nodes(&test)?;
    super::membership::check(system, &test.schedule, voters, observers)?;
    super::membership::place_clients(&mut test);
    test.command = rerun::command(&test, test.has_all_read_modes);
    Ok(test)
}

/// The settings of the system, each once; a later one replaces an earlier.
pub(super) fn system_options(system: &dyn System, wanted: &[String]) -> Result<BTreeMap<String, String>> {
    let mut options = BTreeMap::new();
    for text in wanted {
        let Some((name, value)) = text.split_once('=') else {
            return Err(Failure::Usage(format!(
                "`{text}` is not a valid option; write NAME=VALUE"
            )));
        };
        system.check_option(name, value).map_err(Failure::Usage)?;
        // Nodes run in folders of their own, and a bare name is looked for in the `PATH`.
        let program = (name == PROGRAM && system.spec().is_none_or(SystemSpec::has_server))
            .then(|| path::absolute(value).ok());
        let value = match program.flatten() {
            Some(program) => program.display().to_string(),
            None => value.to_owned(),
        };
        options.insert(name.to_owned(), value);
    }
    Ok(options)
}

/// The voters, of whom there must be some, and with the observers not too many.
fn node_count(system: &dyn System, voters: u16, observers: u16) -> Result<u16> {
    if observers > 0 && !system.has_observers() {
        return Err(contradiction(format!(
            "{} does not support observers; omit --observers",
            system.name()
        )));
    }
    match (voters, voters.saturating_add(observers)) {
        (0, _) => Err(contradiction("a cluster of 0 nodes; at least 1 is needed")),
        (_, n) if n > NODES_MAX => Err(contradiction(format!(
            "a cluster of {n} nodes; at most {NODES_MAX} are supported"
        ))),
        (voters, _) => Ok(voters),
    }
}

fn positive(what: &str, span: Span) -> Result<Span> {
    if span.0.is_zero() {
        Err(contradiction(format!("the {what} is 0")))
    } else {
        Ok(span)
    }
}

fn name(wanted: Option<String>, system: &str, workload: &str) -> Result<String> {
    plain_name("run", wanted.unwrap_or_else(|| default_name(system, workload)))
}

/// The name of `what` in the store, if it can be one.
///
/// # Errors
/// [`Failure::Usage`] if not.
pub fn plain_name(what: &str, name: String) -> Result<String> {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.is_empty() || name.starts_with('.') || name == "latest" || !name.chars().all(plain) {
        let text =
            format!("`{name}` cannot name a {what}: use letters, digits, `-`, `_` and `.`, and not `latest`");
        return Err(Failure::Usage(text));
    }
    Ok(name)
}

/// A fresh seed. It is kept short, so that people can type it, and JavaScript and JSON can hold it exactly.
pub fn draw_seed() -> u64 {
    use std::hash::{BuildHasher as _, RandomState};
    // The standard library seeds these from the operating system.
    u64::from(RandomState::new().hash_one(0_u8) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::options::TestOptions;

    fn test(line: &str) -> Test {
        configure(TestOptions::from_command(line).unwrap()).unwrap()
    }

    #[test]
    fn the_default_rate_keeps_a_set_small_enough_to_be_read() {
        for (options, rate) in [
            ("set", 200.0),
            ("set --time-limit 8h", 13.0),
            ("set --time-limit 8h --rate 50", 50.0),
            ("log --time-limit 8h", 1000.0),
        ] {
            assert_eq!(
                test(&format!("splitbrain run --workload {options}")).rate,
                Some(rate)
            );
        }
    }

    #[test]
    fn same_seed_same_schedule() {
        let line = "splitbrain run --nemesis partition,kill,pause --seed";
        assert_eq!(
            test(&format!("{line} 5")).schedule,
            test(&format!("{line} 5")).schedule
        );
        assert_ne!(
            test(&format!("{line} 5")).schedule,
            test(&format!("{line} 6")).schedule
        );
    }

    #[test]
    fn a_program_of_the_users_own_is_the_same_from_every_folder() {
        let test = test("splitbrain run --system etcd --option binary=Cargo.toml");
        let program = test.program().unwrap();
        assert!(
            program.is_absolute() && program.is_file(),
            "{}",
            program.display()
        );
    }

    #[test]
    fn by_default_every_node_has_a_client_of_every_read_mode() {
        let test = test("splitbrain run --nodes 5");
        let mut pairs: Vec<_> = test
            .threads
            .iter()
            .map(|thread| (&thread.node, &thread.read_mode))
            .collect();
        pairs.sort_unstable();
        pairs.dedup();
        assert_eq!(pairs.len(), test.nodes.len() * test.read_modes.len());
    }

    #[test]
    fn a_read_mode_that_nobody_would_read_by_is_refused() {
        for (line, expected) in [
            ("splitbrain run --concurrency 1", "without a client"),
            (
                "splitbrain run --mix write=1,cas=1 --readers 0",
                "the mix has no reads",
            ),
        ] {
            let failure = configure(TestOptions::from_command(line).unwrap()).unwrap_err();
            assert!(matches!(failure, Failure::Usage(_)));
            assert!(failure.to_string().contains(expected), "{failure}");
        }
        // Those that only read do so whatever the mix.
        test("splitbrain run --mix write=1");
    }

    #[test]
    fn a_mode_that_trusts_clocks_is_not_judged_where_they_are_broken() {
        let lease = |line: &str| {
            configure(TestOptions::from_command(line).unwrap())
                .map(|test| test.read_modes.iter().any(|mode| mode.name == "lease"))
        };
        let run = "splitbrain run --nemesis";
        assert!(lease(&format!("{run} drift")).unwrap());
        assert!(!lease(&format!("{run} clock")).unwrap());
        assert!(!lease(&format!("{run} drift --option clock-drift-bound-ppm=10000")).unwrap());
        let failure = lease(&format!("{run} clock --read-mode lease")).unwrap_err();
        assert!(
            failure
                .to_string()
                .contains("or check it anyway with --consistency"),
            "{failure}"
        );
        assert!(lease(&format!("{run} clock --read-mode lease --claim linearizable")).unwrap());
    }

    #[test]
    fn a_claim_is_overridden_only_where_it_differs() {
        let test = test("splitbrain run --read-mode log,leader-local --claim linearizable");
        let overridden: Vec<bool> = test.read_modes.iter().map(|mode| mode.claim_overridden).collect();
        assert_eq!(overridden, [false, true]);
    }

    #[test]
    fn every_systems_claims_are_models_of_the_checker() {
        for system in splitbrain_systems::systems() {
            for mode in system.read_modes() {
                let is_level = mode.claim.parse::<splitbrain_isolation::Level>().is_ok();
                assert!(
                    catalog::model(mode.claim).is_ok() || is_level,
                    "{} of {}",
                    mode.name,
                    system.name()
                );
            }
        }
    }

    #[test]
    fn a_test_survives_its_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("test.json");
        let test = test("splitbrain run --nemesis partition --rate 10 --claim linearizable");
        std::fs::write(&path, test.to_json()).unwrap();
        assert_eq!(Test::read(&path).unwrap(), test);
    }

    #[test]
    fn a_claim_per_connection_is_stored_with_its_read_mode() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("test.json");
        let test = test("splitbrain run --system zab --read-mode local --claim session-per-connection");
        assert!(test.is_per_connection(&test.read_modes[0]));
        let json: serde_json::Value = serde_json::from_str(&test.to_json()).unwrap();
        assert_eq!(json["read_modes"][0]["per_connection"], true);
        std::fs::write(&path, test.to_json()).unwrap();
        assert_eq!(Test::read(&path).unwrap(), test);
    }
}
