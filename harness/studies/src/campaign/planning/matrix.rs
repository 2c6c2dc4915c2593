//! Expands a matrix into units.

use splitbrain_runner::config::registry::Registry;
use splitbrain_systems::{MutantInfo, Venue};

use crate::campaign::planning::file::Matrix;
use crate::campaign::planning::plan::{UNITS_MAX, Unit};
use crate::campaign::planning::planned_file::PlannedFile;
use crate::catalog;
use crate::config;
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use crate::options::Options;

/// The nemesis name that disables fault injection.
const NO_NEMESIS: &str = "none";

/// The units of a matrix, each with the index of its seed.
pub(crate) fn units(
    matrix: &Matrix,
    first_seed: Option<u64>,
    registry: &Registry,
) -> Result<Vec<(usize, Unit)>> {
    if matrix.systems.is_empty() {
        return Err(Failure::Usage(
            "it has no units: it names no `systems`".to_owned(),
        ));
    }
    let seeds = seeds(matrix, first_seed)?;
    let mut units = Vec::new();
    for options in cells(matrix, registry)? {
        // The seed affects when faults are injected, not whether the options are compatible.
        let seeded = Options {
            // Another known bug could end each run early.
            stop_on_violation: options.stop_on_violation.or(Some(false)),
            seed: seeds.first().copied(),
            ..options.clone()
        };
        let test = config::configure(seeded, registry)?;
        let described_by = test.spec().path().map(PlannedFile::read).transpose()?;
        // A unit names its read modes exactly if the matrix does.
        let read_mode = if options.read_mode.is_empty() {
            Vec::new()
        } else {
            test.read_mode_names()
        };
        let pinned = Options {
            read_mode,
            ..test.options.clone()
        };
        let cell_units = seeds
            .iter()
            .map(|seed| unit(&test, &pinned, described_by.as_ref(), *seed));
        units.extend(cell_units.enumerate());
    }
    Ok(units)
}

/// The number of units in a matrix, including duplicates.
pub(crate) fn count(matrix: &Matrix, first_seed: Option<u64>) -> Result<usize> {
    let seeds = seeds(matrix, first_seed)?;
    // Counted without being built: a few short lists can multiply to more cells than fit in memory.
    let lists = [
        matrix.workloads.len(),
        matrix.nodes.len(),
        matrix.observers.len(),
        matrix.timing.len(),
    ];
    let lists = lists.map(|length| length.max(1));
    let factors = [matrix.systems.len(), matrix.nemeses.as_ref().map_or(1, Vec::len)];
    Ok((lists.into_iter().chain(factors)).fold(seeds.len(), usize::saturating_mul))
}

fn seeds(matrix: &Matrix, first_seed: Option<u64>) -> Result<Vec<u64>> {
    let usage = |text: &str| Err(Failure::Usage(text.to_owned()));
    let counted = matrix.first_seed.is_some() || matrix.repeats.is_some();
    match (matrix.seeds.is_empty(), counted) {
        (false, true) => usage("`seeds` and `first-seed` with `repeats` both set the seeds; use one of them"),
        (false, false) => Ok(matrix.seeds.clone()),
        (true, _) => {
            let first = first_seed.or(matrix.first_seed).unwrap_or(1);
            match (
                matrix.repeats.unwrap_or(1),
                matrix.repeats.unwrap_or(1).checked_add(first),
            ) {
                (0, _) => usage("it has no units: `repeats` is 0"),
                (_, None) => usage("the seeds overflow; lower `first-seed`"),
                (repeats, _) if repeats > UNITS_MAX as u64 => Err(Failure::Usage(format!(
                    "it has more than {UNITS_MAX} units: `repeats` is {repeats}; lower `repeats`, or split the campaign"
                ))),
                (_, Some(end)) => Ok((first..end).collect()),
            }
        }
    }
}

/// The options of each cell.
fn cells(matrix: &Matrix, registry: &Registry) -> Result<Vec<Options>> {
    let mut cells = Vec::new();
    for subject in &matrix.systems {
        let subject_options = subject_options(matrix, subject, registry)?;
        for options in subject_options {
            for workload in choices(&matrix.workloads) {
                for nodes in choices(&matrix.nodes) {
                    for observers in choices(&matrix.observers) {
                        cells.push(Options {
                            workload: workload.clone().or_else(|| options.workload.clone()),
                            nodes: nodes.or(options.nodes),
                            observers: observers.or(options.observers),
                            ..options.clone()
                        });
                    }
                }
            }
        }
    }
    Ok(cells)
}

/// The options for a system or mutant, for each combination of faults and timing.
fn subject_options(matrix: &Matrix, subject: &str, registry: &Registry) -> Result<Vec<Options>> {
    let (system, info) = registry.subject(subject)?;
    let base = Options {
        system: Some(catalog::reference(&system)),
        mutant: info.map(|_| subject.to_owned()),
        read_mode: matrix.read_modes.clone(),
        time_limit: matrix.time_limit,
        ..Options::default()
    };
    let (nemeses, lower) = match (&matrix.nemeses, info) {
        (Some(nemeses), _) => (nemeses.clone(), matrix.run.clone()),
        (None, Some(info)) if info.venue == Venue::Simulator => {
            return Err(Failure::Usage(format!(
                "the recipe of {subject} is for the simulator, which campaigns do not run; set `nemeses` for it"
            )));
        }
        (None, Some(info)) => (vec![faults_of(info)], matrix.run.clone().or(recipe(info)?)),
        (None, None) => (vec![Vec::new()], matrix.run.clone()),
    };
    let base = base.or(lower);
    let mut all = Vec::new();
    for nemesis in nemeses {
        for timing in choices(&matrix.timing) {
            // Timing does not affect a run without faults.
            let has_faults = !nemesis.is_empty() && nemesis != [NO_NEMESIS];
            all.push(Options {
                nemesis: nemesis.clone(),
                timing: timing.filter(|_| has_faults),
                ..base.clone()
            });
        }
    }
    Ok(all)
}

/// Each element of a list, or a single `None` (the default) if the list is empty.
fn choices<T: Clone>(list: &[T]) -> Vec<Option<T>> {
    if list.is_empty() {
        vec![None]
    } else {
        list.iter().cloned().map(Some).collect()
    }
}

fn faults_of(info: &MutantInfo) -> Vec<String> {
    info.nemesis.split(',').map(str::to_owned).collect()
}

/// The `run` options that a mutant's recipe adds. Environment variables are ignored.
fn recipe(info: &MutantInfo) -> Result<Options> {
    Options::from_stored(info.args)
        .map_err(|error| Failure::Usage(format!("the recipe of {}: {error}", info.name)))
}

/// The unit that runs a test with another seed.
fn unit(test: &Plan, options: &Options, described_by: Option<&PlannedFile>, seed: u64) -> Unit {
    // The ID includes the time limit even if the run derives it, because stored IDs do. The default
    // schedule is the exception: its limit depends on the seed, and a cell must not.
    let time_limit = test
        .options
        .time_limit
        .or((!test.faults.is_paced).then_some(test.load.time_limit));
    let with_limit = Options {
        time_limit,
        ..options.clone()
    };
    let shared = |options: &Options| {
        let mut arguments = options.arguments();
        arguments.retain(|(flag, _)| !["seed", "store", "name"].contains(flag));
        arguments
    };
    let with_seed =
        |arguments: &[(&'static str, String)]| [arguments, &[("seed", seed.to_string())]].concat();
    let cell_arguments = shared(&with_limit);
    let text = |(flag, value): &(&str, String)| format!("--{flag}={value}");
    // A system file is identified by its contents, not by its path.
    let id = |arguments: &[(&str, String)]| {
        Unit::id_of(arguments.iter().map(|argument| match (argument.0, described_by) {
            ("system", Some(file)) => text(&("system", file.sha256.clone())),
            _ => text(argument),
        }))
    };
    let count = |nodes: usize| u16::try_from(nodes).unwrap_or(u16::MAX);
    Unit {
        id: id(&with_seed(&cell_arguments)),
        cell: id(&cell_arguments),
        system: test.system.clone(),
        mutant: test.mutant.clone(),
        read_modes: test.read_mode_names(),
        workload: test.load.workload.clone(),
        nemesis: test.fault_names(),
        nodes: count(test.layout().voters),
        observers: count(test.cluster.observers),
        timing: test.options.timing.unwrap_or_default(),
        time_limit: test.load.time_limit,
        seed,
        arguments: with_seed(&shared(options)).iter().map(text).collect(),
        described_by: described_by.cloned(),
        is_search: false,
        is_optional: false,
        compared: None,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use splitbrain_systems::systems;

    use super::*;
    use crate::campaign::planning::file::CampaignFile;
    use crate::units::Timing;

    fn matrix(text: &str) -> Result<Vec<(usize, Unit)>> {
        let file = CampaignFile::parse(&format!("name = \"x\"\n[[matrix]]\n{text}")).unwrap();
        units(&file.matrix[0], None, &Registry::default())
    }

    #[test]
    fn a_matrix_is_the_product_of_its_lists() {
        let text = "systems = [\"raft\"]\nnemeses = [[\"kill\"], [\"partition\", \"kill\"], []]\nnodes = [3, 5]\n\
                    timing = [\"scheduled\", \"targeted\"]\nseeds = [3, 4]\ntime-limit = \"5s\"\n\
                    read-modes = [\"log\", \"lease\"]\n[matrix.run]\nrate = 50.0";
        let units = matrix(text).unwrap();
        assert_eq!(units.len(), 3 * 2 * 2 * 2);
        let unit = &units
            .iter()
            .find(|(_, unit)| unit.nemesis.len() == 2 && unit.timing == Timing::Targeted && unit.nodes == 5)
            .unwrap()
            .1;
        let line = unit.arguments.join(" ");
        for part in [
            "--system=raft",
            "--nodes=5",
            "--read-mode=log,lease",
            "--rate=50",
            "--time-limit=5s",
            "--seed=3",
        ] {
            assert!(line.contains(part), "{part} is not in {line}");
        }
        assert!(
            line.contains("--timing=targeted") && line.contains("--nemesis=partition,kill"),
            "{line}"
        );
        assert!(!line.contains("--store") && !line.contains("--name"), "{line}");
    }

    #[test]
    fn a_matrix_can_select_fixed_times_and_a_cell_does_not_depend_on_the_seed() {
        let units = |timing: &str| {
            let units = matrix(&format!(
                "systems = ['etcd']\nnemeses = [['partition']]\nseeds = [1, 2]\n{timing}"
            ))
            .unwrap();
            assert_eq!(units[0].1.cell, units[1].1.cell);
            units[0].1.clone()
        };
        let (default, fixed) = (units(""), units("timing = ['scheduled']"));
        let is_fixed = |unit: &Unit| unit.arguments.contains(&"--timing=scheduled".to_owned());
        assert!(is_fixed(&fixed) && !is_fixed(&default) && fixed.id != default.id);
    }

    #[test]
    fn a_unit_matches_its_arguments() {
        let text =
            "systems = [\"raft/answer-before-commit\"]\nseeds = [18446744073709551]\ntime-limit = \"5s\"";
        let unit = matrix(text).unwrap().remove(0).1;
        let line = format!("splitbrain run {}", unit.arguments.join(" "));
        let test = config::configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        assert_eq!(
            (test.seed, test.mutant.as_deref()),
            (unit.seed, Some("answer-before-commit"))
        );
        assert_eq!(
            test.faults
                .kinds
                .iter()
                .map(|kind| kind.name())
                .collect::<Vec<_>>(),
            unit.nemesis
        );
        assert_eq!(test.load.time_limit, unit.time_limit);
    }

    #[test]
    fn every_process_mutant_can_be_planned_from_its_recipe() {
        for system in systems() {
            for mutant in system.properties().mutants {
                let text = format!(
                    "systems = [\"{}/{}\"]\nseeds = [1]\ntime-limit = \"12s\"",
                    system.name(),
                    mutant.name
                );
                let found = matrix(&text);
                assert_eq!(
                    found.is_ok(),
                    mutant.venue == Venue::Processes,
                    "{text}: {found:?}"
                );
                let found = matrix(&(text + "\nnemeses = [[\"kill\"]]"));
                assert!(found.is_ok(), "{found:?}");
            }
        }
    }

    #[test]
    fn a_custom_system_is_identified_by_its_file_contents() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join("system.toml");
        let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/primary-copy/system.toml");
        fs::copy(example, &file).unwrap();
        let planned = matrix(&format!("systems = [{file:?}]\nseeds = [1]"))
            .unwrap()
            .remove(0)
            .1;
        let known = planned.described_by.unwrap();
        known.check().unwrap();

        let line = format!("splitbrain run {}", planned.arguments.join(" "));
        let mut test =
            config::configure(Options::from_command(&line).unwrap(), &Registry::default()).unwrap();
        let relocated = PlannedFile {
            path: "/elsewhere/system.toml".into(),
            ..known.clone()
        };
        let mut spec = test.spec().clone();
        spec.file.clone_from(&relocated.path);
        test = test.with_spec(spec);
        let moved = unit(&test, &test.options, Some(&relocated), 1);
        assert_eq!((&moved.id, &moved.cell), (&planned.id, &planned.cell));
        assert!(
            moved
                .arguments
                .contains(&"--system=/elsewhere/system.toml".to_owned())
        );

        fs::write(&file, "changed").unwrap();
        let message = known.check().unwrap_err().to_string();
        assert!(
            message.contains("changed after the campaign was planned"),
            "{message}"
        );
        let changed = PlannedFile::read(&file).unwrap();
        assert_ne!(unit(&test, &test.options, Some(&changed), 1).id, planned.id);
    }

    #[test]
    fn invalid_matrices_are_rejected() {
        let cases = [
            ("systems = [\"roft\"]", "did you mean `raft`"),
            (
                "systems = [\"raft/commit-older-trem\"]",
                "did you mean `raft/commit-older-term`",
            ),
            (
                "systems = [\"raft\"]\nnemeses = [[\"kil\"]]",
                "did you mean `kill`",
            ),
            (
                "systems = [\"raft\"]\nread-modes = [\"quorum\"]",
                "a read mode of zab",
            ),
            (
                "systems = [\"raft\"]\nworkloads = [\"registr\"]",
                "did you mean `register`",
            ),
            ("systems = [\"raft\"]\nnodes = [0]", "a cluster of 0 nodes"),
            (
                "systems = [\"raft\"]\nobservers = [1]",
                "does not support observers",
            ),
            ("systems = [\"raft\"]\nrepeats = 0", "`repeats` is 0"),
            (
                "systems = [\"raft\"]\nseeds = [1]\nrepeats = 2",
                "use one of them",
            ),
            ("systems = []\nseeds = [1]", "names no `systems`"),
        ];
        for (text, expected) in cases {
            let message = matrix(text).unwrap_err().to_string();
            assert!(message.contains(expected), "{text}: {message}");
        }
    }
}
