//! `list`: the systems, workloads, faults and other items that can be selected by name.

use clap::{Args, ValueEnum};
use serde_json::{Value, json};
use splitbrain_checker::consistency::Consistency;
use splitbrain_isolation::Level;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec};
use splitbrain_runner::config::registry::Registry;
use splitbrain_systems::TestedSystem;
use splitbrain_systems::{MutantInfo, Venue};

use crate::output::{self, Table};
use crate::terminal;
use crate::workload::Workload;
use crate::workload::ops::OWN_RULE;

/// The arguments of `list`.
#[derive(Args, Debug)]
pub(super) struct ListArgs {
    /// Category to list in detail [default: an overview]
    what: Option<What>,
    /// Print one line of JSON per entry
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum What {
    Systems,
    /// Wire protocols that a system file can select
    Drivers,
    ReadModes,
    Workloads,
    Faults,
    Models,
    Mutants,
}

impl What {
    fn listing(self, registry: &Registry) -> Listing {
        match self {
            Self::Systems => all_systems(registry),
            Self::Drivers => drivers(registry),
            Self::ReadModes => read_modes(registry),
            Self::Workloads => workloads(registry),
            Self::Faults => faults(registry),
            Self::Models => models(registry),
            Self::Mutants => mutants(registry),
        }
    }
}

/// The columns of a list, and its rows with one cell per column.
struct Listing {
    columns: &'static [&'static str],
    rows: Vec<Vec<String>>,
}

/// Prints the requested list, or an overview of the lists.
pub(super) fn list(args: &ListArgs, registry: &Registry) {
    terminal::print(&match (args.what, args.json) {
        (Some(what), true) => what.listing(registry).json(),
        (Some(what), false) => what.listing(registry).table(),
        (None, true) => overview(usize::MAX, registry).json(),
        (None, false) => overview_text(output::width_to_read(), registry),
    });
}

/// How many characters of names the overview shows per category, so that it fits a screen of 80 by 24.
const OVERVIEW_CHARS: usize = 105;

fn overview_text(width: usize, registry: &Registry) -> String {
    let table = overview(OVERVIEW_CHARS, registry).render(width);
    table + "\nRun `splitbrain list NAME` for all entries and their descriptions.\n"
}

/// Each list by its name, with the names in it up to a length of `chars_max`.
fn overview(chars_max: usize, registry: &Registry) -> Listing {
    let row_of = |what: &What| {
        let mut names: Vec<String> = Vec::new();
        for row in what.listing(registry).rows {
            if !names.contains(&row[0]) {
                names.push(row[0].clone());
            }
        }
        let name = what.to_possible_value().expect("each list has a name");
        let all = names.len();
        while names.join(", ").len() > chars_max {
            names.pop();
        }
        if names.len() < all {
            names.push(format!("… ({all} in total)"));
        }
        row(&[name.get_name(), &names.join(", ")])
    };
    Listing {
        columns: &["name", "entries"],
        rows: What::value_variants().iter().map(row_of).collect(),
    }
}

impl Listing {
    fn json(&self) -> String {
        let object = |row: &Vec<String>| {
            let fields = self
                .columns
                .iter()
                .zip(row)
                .map(|(name, cell)| ((*name).to_owned(), json!(cell)));
            format!("{}\n", Value::Object(fields.collect()))
        };
        self.rows.iter().map(object).collect()
    }

    fn table(&self) -> String {
        self.render(output::width_to_read())
    }

    fn render(&self, width: usize) -> String {
        let columns = self.columns.iter().map(|name| name.replace('_', " "));
        let mut table = columns.fold(Table::new().folding(), |table, name| table.text(&name));
        for row in &self.rows {
            table.row(row.clone());
        }
        table.render(width)
    }
}

fn row(cells: &[&str]) -> Vec<String> {
    cells.iter().map(|cell| (*cell).to_owned()).collect()
}

fn drivers(registry: &Registry) -> Listing {
    let rows = registry.drivers().iter().map(|driver| {
        let or_any = |names: Vec<&str>| {
            if names.is_empty() {
                "any".to_owned()
            } else {
                names.join(", ")
            }
        };
        let modes = driver.read_modes().iter().map(|mode| mode.name).collect();
        row(&[
            driver.name(),
            &or_any(modes),
            &or_any([driver.workloads(), driver.opt_in_workloads()].concat()),
        ])
    });
    Listing {
        columns: &["name", "read_modes", "workloads"],
        rows: rows.collect(),
    }
}

fn all_systems(registry: &Registry) -> Listing {
    let rows = registry
        .systems()
        .iter()
        .map(|system| row(&[system.name(), system.summary()]))
        .collect();
    Listing {
        columns: &["name", "about"],
        rows,
    }
}

fn read_modes(registry: &Registry) -> Listing {
    let modes = registry
        .systems()
        .iter()
        .flat_map(|system| system.read_modes().iter().map(move |mode| (system, mode)));
    let rows = modes
        .map(|(system, mode)| row(&[&mode.name, system.name(), &mode.claim, &mode.how]))
        .collect();
    Listing {
        columns: &["name", "system", "claim", "how"],
        rows,
    }
}

fn workloads(registry: &Registry) -> Listing {
    let rate = |workload: &Workload| match workload.ops {
        None => "as fast as the system responds".to_owned(),
        Some(ops) => format!("{} ops/s", ops.rate),
    };
    let served_by = |workload: &Workload| {
        let serves = |system: &&TestedSystem| {
            registry
                .served(system)
                .iter()
                .any(|served| served.name == workload.name)
        };
        let names: Vec<&str> = registry
            .systems()
            .iter()
            .filter(serves)
            .map(|system| system.name())
            .collect();
        names.join(", ")
    };
    let rows = registry.workloads().iter().copied().map(|workload| {
        row(&[
            workload.name,
            workload.about,
            &default_mix(workload),
            &rate(workload),
            &served_by(workload),
        ])
    });
    Listing {
        columns: &["name", "about", "default_mix", "rate", "served_by"],
        rows: rows.collect(),
    }
}

/// The default mix of operations, and the default number of keys.
fn default_mix(workload: &Workload) -> String {
    let mix = (workload.mix)();
    let Some(ops) = workload.ops else {
        return format!(
            "{}; a few contended keys, and many that are written once",
            mix.weights
        );
    };
    let weights = ops
        .has_mix
        .then(|| format!("read={},write={}", mix.weights.read, mix.weights.write));
    let keys = ops.model.has_keys().then(|| match ops.model.replaces_keys() {
        true => format!("{} keys, {} writes each", mix.keys, mix.ops_per_key),
        false => format!("{} keys", mix.keys),
    });
    let parts: Vec<String> = weights.into_iter().chain(keys).collect();
    parts.join("; ")
}

fn faults(registry: &Registry) -> Listing {
    let variants = |kind: FaultKind| {
        // Some variants exist only in large clusters.
        kind.variants(usize::MAX)
            .into_iter()
            .chain(FaultSpec::WIPES.into_iter().filter(|it| it.kind() == kind))
            .map(|variant| variant.name())
            .collect::<Vec<_>>()
            .join(", ")
    };
    let rows = registry
        .fault_kinds()
        .into_iter()
        .map(|kind| row(&[kind.name(), kind.summary(), &variants(kind)]));
    Listing {
        columns: &["name", "about", "variants"],
        rows: rows.collect(),
    }
}

fn models(registry: &Registry) -> Listing {
    let of_registers = Consistency::all().map(|model| row(&[model.name(), model.summary()]));
    let level = |level: Level| row(&[level.name(), &format!("transactions: {}", level.summary())]);
    let has_rule = |workload: &&Workload| workload.ops.is_some_and(|ops| ops.claims().contains(&OWN_RULE));
    let with_rule: Vec<&str> = (registry.workloads().iter().copied().filter(has_rule))
        .map(|workload| workload.name)
        .collect();
    let own_rule = row(&[
        OWN_RULE,
        &format!(
            "the workload's own invariant, such as that no id is issued twice: {}",
            with_rule.join(", ")
        ),
    ]);
    Listing {
        columns: &["name", "about"],
        rows: of_registers
            .chain(Level::all().map(level))
            .chain([own_rule])
            .collect(),
    }
}

fn mutants(registry: &Registry) -> Listing {
    let all = registry.systems().iter().flat_map(|system| {
        system
            .properties()
            .mutants
            .iter()
            .map(move |mutant| (system, mutant))
    });
    let rows = all.map(|(system, mutant)| {
        row(&[
            &format!("{}/{}", system.name(), mutant.name),
            mutant.breaks,
            mutant.anomaly,
            &detecting_command(mutant),
        ])
    });
    Listing {
        columns: &["name", "breaks", "anomaly", "seen_by"],
        rows: rows.collect(),
    }
}

/// The command that detects a mutant, with the workload and the faults that it needs.
fn detecting_command(mutant: &MutantInfo) -> String {
    let command = match mutant.venue {
        Venue::Processes => "run",
        Venue::Simulator => "simulate",
    };
    let nemesis = (mutant.nemesis != "none").then(|| format!("--nemesis={}", mutant.nemesis));
    // The other options only speed up the detection.
    let is_needed = |arg: &&&str| arg.starts_with("--workload=") || arg.starts_with("--consistency=");
    let needed = mutant.args.iter().filter(is_needed).map(|arg| (*arg).to_owned());
    let words: Vec<String> = [command.to_owned()]
        .into_iter()
        .chain(needed)
        .chain(nemesis)
        .collect();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_overview_fits_one_screen() {
        let text = super::overview_text(80, &crate::Registry::default());
        assert!(text.lines().count() < 24, "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    }
}
