//! What a shell may complete in the options of a run.

use std::ffi::OsStr;

use clap_complete::engine::{
    ArgValueCandidates, ArgValueCompleter, CompletionCandidate, PathCompleter, ValueCompleter as _,
};
use splitbrain_checker::consistency::Consistency;
use splitbrain_isolation::Level;
use splitbrain_nemesis::schedule::FaultKind;

use super::default_faults::ALL_FAULTS;
use super::registry::registry;

fn candidate(name: &str, about: &str) -> CompletionCandidate {
    CompletionCandidate::new(name).help(Some(about.to_owned().into()))
}

/// The systems, and files that may describe one.
pub fn system() -> ArgValueCompleter {
    ArgValueCompleter::new(|typed: &OsStr| {
        let known = registry()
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
pub fn fault() -> ArgValueCompleter {
    ArgValueCompleter::new(|typed: &OsStr| {
        let kinds = FaultKind::all().into_iter();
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
pub fn read_mode() -> ArgValueCandidates {
    ArgValueCandidates::new(|| {
        let modes = registry().systems().iter().flat_map(|system| system.read_modes());
        modes.map(|mode| candidate(mode.name, mode.how)).collect()
    })
}

/// The planted bugs of all systems.
pub fn mutant() -> ArgValueCandidates {
    ArgValueCandidates::new(|| {
        let of = |system: &&dyn splitbrain_systems::System| {
            let name = system.name().to_owned();
            system
                .properties()
                .mutants
                .iter()
                .map(move |mutant| candidate(&format!("{name}/{}", mutant.name), mutant.breaks))
        };
        registry().systems().iter().flat_map(of).collect()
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
pub fn workload() -> ArgValueCandidates {
    ArgValueCandidates::new(|| {
        registry()
            .workloads()
            .iter()
            .map(|workload| candidate(workload.name, workload.about))
            .collect()
    })
}
