//! The commands of one run: those of the system file, and a selection from one Antithesis test template.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use splitbrain_systems::{Phase, Task};

use crate::workload::Random;

/// How a command is scheduled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    First,
    ParallelDriver,
    SerialDriver,
    SingletonDriver,
    Anytime,
    Eventually,
    Finally,
    /// A `[[test]]`, which runs in every run.
    Declared(Phase),
}

const PREFIXES: [(&str, Role); 7] = [
    ("first_", Role::First),
    ("parallel_driver_", Role::ParallelDriver),
    ("serial_driver_", Role::SerialDriver),
    ("singleton_driver_", Role::SingletonDriver),
    ("anytime_", Role::Anytime),
    ("eventually_", Role::Eventually),
    ("finally_", Role::Finally),
];

impl Role {
    pub(super) fn is_driver(self) -> bool {
        matches!(
            self,
            Self::ParallelDriver | Self::SerialDriver | Self::SingletonDriver
        )
    }

    /// Whether it is a template's command that runs during the faults.
    pub(super) fn is_template_load(self) -> bool {
        self.is_driver() || self == Self::Anytime
    }

    /// Whether it runs during the faults.
    pub(super) fn is_load(self) -> bool {
        self.is_template_load() || self == Self::Declared(Phase::During)
    }
}

#[derive(Clone, Debug)]
pub(super) struct TestCommand {
    pub(super) role: Role,
    pub(super) task: Task,
}

impl TestCommand {
    /// The command in a template's file, if the name has one of the prefixes. It is called `TEMPLATE/FILE`.
    pub(super) fn of_file(node: Option<u16>, path: &Path) -> Option<Self> {
        let (template, file) = (path.parent()?.file_name()?.to_str()?, path.file_name()?.to_str()?);
        let (_, role) = PREFIXES
            .into_iter()
            .find(|(prefix, _)| file.starts_with(prefix))?;
        let task = Task {
            name: format!("{template}/{file}"),
            words: vec![path.to_str()?.to_owned()],
            node,
            ..Task::default()
        };
        Some(Self { role, task })
    }

    fn template(&self) -> Option<PathBuf> {
        Path::new(&self.task.name).parent().map(Path::to_owned)
    }
}

pub(super) fn pick<'a, T>(choices: &'a [T], random: &mut Random) -> Option<&'a T> {
    choices.get(random.below(choices.len().max(1) as u64) as usize)
}

/// Selects what one timeline of Antithesis runs: one template, one of its `first_` commands, and either one singleton driver or the
/// other drivers.
pub(super) fn select(mut commands: Vec<TestCommand>, random: &mut Random) -> Vec<TestCommand> {
    let mut templates: Vec<_> = commands.iter().map(TestCommand::template).collect();
    templates.sort_unstable();
    templates.dedup();
    let template = pick(&templates, random).cloned().flatten();
    commands.retain(|command| command.template() == template);
    let mut one = |is: fn(Role) -> bool| {
        let choices: Vec<&TestCommand> = commands.iter().filter(|command| is(command.role)).collect();
        pick(&choices, random).map(|command| (*command).clone())
    };
    let first = one(|role| role == Role::First);
    let singleton = one(Role::is_driver).filter(|driver| driver.role == Role::SingletonDriver);
    commands.retain(|command| match command.role {
        Role::First | Role::SingletonDriver => false,
        role => singleton.is_none() || !role.is_driver(),
    });
    first.into_iter().chain(singleton).chain(commands).collect()
}

/// A note that names the templates of `all` that were not `selected`.
pub(super) fn other_templates(all: &[TestCommand], selected: &[TestCommand]) -> Option<String> {
    let own = selected.first()?.template()?;
    let others = all
        .iter()
        .filter_map(TestCommand::template)
        .filter(|template| *template != own);
    let others: BTreeSet<String> = others.map(|template| template.display().to_string()).collect();
    (!others.is_empty()).then(|| {
        format!(
            "only the test template {} ran; other seeds, or `hunt`, run {}",
            own.display(),
            Vec::from_iter(others).join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_has_one_template_one_first_command_and_no_driver_beside_a_singleton() {
        let files = "a/first_1 a/first_2 a/singleton_driver_s a/parallel_driver_p a/serial_driver_q a/helper_h b/anytime_t b/finally_f";
        let all: Vec<_> = files
            .split(' ')
            .filter_map(|file| TestCommand::of_file(None, &Path::new("/v1").join(file)))
            .collect();
        let names = |seed| {
            select(all.clone(), &mut Random::new(seed, "test"))
                .into_iter()
                .map(|it| it.task.name)
                .collect::<Vec<_>>()
        };
        let selections: BTreeSet<String> = (0..200).map(|seed| names(seed).join(" ")).collect();
        let expected = [
            "a/first_1 a/parallel_driver_p a/serial_driver_q",
            "a/first_1 a/singleton_driver_s",
            "a/first_2 a/parallel_driver_p a/serial_driver_q",
            "a/first_2 a/singleton_driver_s",
            "b/anytime_t b/finally_f",
        ];
        assert_eq!(Vec::from_iter(selections), expected);
    }
}
