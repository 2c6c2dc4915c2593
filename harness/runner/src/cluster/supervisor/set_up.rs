//! What a supervisor does before it starts the processes: it waits for other nodes, writes the node's files, and runs
//! its set-up commands.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::thread;
use std::time::Instant;

use splitbrain_clock::real;
use splitbrain_consensus::NodeId;
use splitbrain_systems::state_dir;

use super::state::{ERASED, SET_UP, TEMPLATES, is_upgraded, pending};
use super::{Exited, POLL, REPEAT_DELAY, Supervisor};
use crate::cluster::membership::orders;
use crate::cluster::{container, isolation, sdk};

impl Supervisor<'_> {
    fn await_dependencies(&self) -> io::Result<()> {
        for (index, name, condition) in &self.plan.awaits {
            self.wait_for(&format!("{name} to be {condition}"))?;
            let node = NodeId(*index as u16 + 1);
            let is_met = || match condition.as_str() {
                "healthy" => pending(node).is_none(),
                marker => state_dir(node).join(marker).exists(),
            };
            while !is_met() {
                thread::sleep(real(POLL));
            }
        }
        Ok(())
    }

    pub(super) fn set_up(&mut self, is_first: bool) -> io::Result<Exited> {
        let plan = self.plan;
        if is_first {
            self.await_dependencies()?;
        }
        self.wait_for("its set-up")?;
        container::layer::note_start(self.dir)
            .map_err(failed("list the files outside the data directory"))?;
        if self.generation.is_none() {
            isolation::isolate(plan, self.dir).map_err(failed("create the namespaces of the node"))?;
        }
        fs::create_dir_all(&plan.data).map_err(failed("create the data directory"))?;
        for (path, content, _) in plan.files.iter().filter(|(_, _, once)| is_first || !once) {
            let replaced = match plan.container {
                Some(_) => remove_links(path, &plan.data),
                None => remove_link(path),
            };
            replaced.map_err(failed(&format!("replace {}", path.display())))?;
            write_file(path, content).map_err(failed(&format!("write {}", path.display())))?;
        }
        if plan.container.is_some() {
            self.container = Some(
                container::enter(plan, self.dir, is_first, is_upgraded())
                    .map_err(failed("create the container"))?,
            );
        }
        if let Some(dir) = plan.test_templates.as_ref().filter(|_| is_first) {
            let files: String = sdk::template_files(Path::new(dir))
                .iter()
                .map(|file| format!("{}\n", file.display()))
                .collect();
            fs::write(self.dir.join(TEMPLATES), files)?;
        }
        for task in plan.before_start.iter().filter(|_| is_first) {
            // Only whole words are shown, because a truncated secret might not be masked.
            let prefixes = (1..=task.words.len()).map(|count| task.words[..count].join(" "));
            let shown = prefixes.reduce(|shown, longer| if longer.len() <= 60 { longer } else { shown });
            self.wait_for(&format!("the set-up command `{}`", shown.unwrap_or_default()))?;
            loop {
                let mut child = self.spawn(task, None)?;
                while child.try_wait()?.is_none() {
                    self.wait(None);
                }
                let (status, repeat_at) = (child.wait()?, Instant::now() + REPEAT_DELAY);
                match (status.success(), task.repeats) {
                    (true, _) => break,
                    (false, true) => {
                        while Instant::now() < repeat_at {
                            self.wait(Some(repeat_at));
                        }
                    }
                    (false, false) => return Ok(Some((task.name.clone(), status))),
                }
            }
        }
        if is_first && (self.generation > Some(0) || self.dir.join(ERASED).exists()) {
            orders::sync(&plan.data).map_err(failed("sync the data directory"))?;
        }
        fs::write(self.dir.join(SET_UP), "").map(|()| None)
    }
}

pub(super) fn failed(what: &str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::other(format!("cannot {what}: {error}"))
}

/// Removes the symbolic links between `dir` and `path`. Outside the container that created them, they resolve to the
/// host's files.
fn remove_links(path: &Path, dir: &Path) -> io::Result<()> {
    let below: Vec<&Path> = path
        .ancestors()
        .take_while(|it| it.starts_with(dir) && *it != dir)
        .collect();
    below
        .into_iter()
        .rev()
        .filter(|it| it.is_symlink())
        .try_for_each(fs::remove_file)
}

/// Removes a file that the node has replaced with a link, which may lead to a file of the user.
fn remove_link(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(about) if about.is_symlink() || about.is_file() && about.nlink() > 1 => fs::remove_file(path),
        _ => Ok(()),
    }
}

fn write_file(path: &Path, content: &str) -> io::Result<()> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    // Servers refuse key files that others can read.
    let mode = if content.starts_with("#!") { 0o700 } else { 0o600 };
    OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(mode)
        .open(path)?
        .write_all(content.as_bytes())
}
