//! What a shell may complete in the options of a run.

use std::ffi::OsStr;

use clap_complete::engine::{
    ArgValueCandidates, ArgValueCompleter, CompletionCandidate, PathCompleter, ValueCompleter as _,
};
use splitbrain_checker::consistency::Consistency;
use splitbrain_isolation::Level;

use super::default_faults::ALL_FAULTS;
use super::registry::Registry;
use clap::Command;
use splitbrain_systems::TestedSystem;

/// Adds the names of the registry to the arguments of a command and its subcommands.
#[must_use]
pub fn with_names(command: Command, registry: &Registry) -> Command {
    let command = command.mut_args(|argument| {
        let value = argument
            .get_value_names()
            .and_then(<[_]>::first)
            .map(ToString::to_string);
        let value = value.unwrap_or_default();
        match (value.trim_end_matches(",…"), argument.get_long()) {
            ("SYSTEM", _) => argument.add(system(registry.clone())),
            ("FAULT", _) => argument.add(fault(registry.clone())),
            ("WORKLOAD", _) => argument.add(workload(registry.clone())),
            (_, Some("read-mode")) => argument.add(read_mode(registry.clone())),
            (_, Some("mutant")) => argument.add(mutant(registry.clone())),
            _ => argument,
        }
    });
    command.mut_subcommands(|command| with_names(command, registry))
}

fn candidate(name: &str, about: &str) -> CompletionCandidate {
    CompletionCandidate::new(name).help(Some(about.to_owned().into()))
}

/// The systems, and files that may describe one.
fn system(registry: Registry) -> ArgValueCompleter {
    ArgValueCompleter::new(move |typed: &OsStr| {
        let known = registry
            .systems()
            .iter()
            .map(|system| candidate(system.name(), system.summary()));
        let mut candidates = beginning_with(typed, known);
        let described =
            PathCompleter::any().filter(|path| path.extension().is_some_and(|extension| extension == "toml"));
        candidates.extend(described.complete(typed));
        candidates
    })
}

/// The kinds of fault; after `KIND:` its variants.
fn fault(registry: Registry) -> ArgValueCompleter {
    ArgValueCompleter::new(move |typed: &OsStr| {
        let kinds = registry.fault_kinds().into_iter();
        match typed.to_string_lossy().split_once(':') {
            None => {
                let all = candidate(ALL_FAULTS, "every fault that a correct system must tolerate");
                let kinds = kinds.map(|kind| candidate(kind.name(), kind.summary()));
                beginning_with(typed, kinds.chain([all]))
            }
            Some((named, _)) => {
                let variants = kinds
                    .filter(|kind| kind.name() == named)
                    .flat_map(|kind| kind.variants(usize::MAX));
                beginning_with(
                    typed,
                    variants.map(|variant| CompletionCandidate::new(format!("{named}:{}", variant.name()))),
                )
            }
        }
    })
}

fn beginning_with(
    typed: &OsStr,
    candidates: impl Iterator<Item = CompletionCandidate>,
) -> Vec<CompletionCandidate> {
    let typed = typed.to_string_lossy();
    candidates
        .filter(|candidate| candidate.get_value().to_string_lossy().starts_with(&*typed))
        .collect()
}

/// The ways to read, of all systems.
fn read_mode(registry: Registry) -> ArgValueCandidates {
    ArgValueCandidates::new(move || {
        let modes = registry.systems().iter().flat_map(|system| system.read_modes());
        modes.map(|mode| candidate(&mode.name, &mode.how)).collect()
    })
}

/// The planted bugs of all systems.
fn mutant(registry: Registry) -> ArgValueCandidates {
    ArgValueCandidates::new(move || {
        let of = |system: &TestedSystem| {
            let name = system.name().to_owned();
            system
                .properties()
                .mutants
                .iter()
                .map(move |mutant| candidate(&format!("{name}/{}", mutant.name), mutant.breaks))
        };
        registry.systems().iter().flat_map(of).collect()
    })
}

/// The models that a run is judged by.
pub fn model() -> ArgValueCandidates {
    ArgValueCandidates::new(|| models().collect())
}

/// What a history can be judged by.
pub fn consistency() -> ArgValueCandidates {
    let levels = || Level::all().map(|level| candidate(level.name(), &level.summary()));
    ArgValueCandidates::new(move || models().chain(levels()).collect())
}

fn models() -> impl Iterator<Item = CompletionCandidate> {
    Consistency::all().map(|model| candidate(model.name(), model.summary()))
}

/// The workloads.
fn workload(registry: Registry) -> ArgValueCandidates {
    ArgValueCandidates::new(move || {
        registry
            .workloads()
            .iter()
            .map(|workload| candidate(workload.name, workload.about))
            .collect()
    })
}
