//! Applies a [`Control`] to the cluster, around the faults of its schedule.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use splitbrain_nemesis::conductor::Event;
use splitbrain_nemesis::schedule::FaultKind;

use crate::cluster::nodes::Cluster;
use crate::config::control::Control;

/// The copies of the data. They stay in the sandbox's memory, because the files of a container must not reach the host.
const SNAPSHOTS: &str = "/run/snapshots";

/// How long the nodes run between the copy and the rollback, however long the copy took.
const WINDOW: Duration = Duration::from_millis(4_900);

/// The state of a control during a run.
pub(super) struct Applying<'a> {
    control: Control,
    cluster: &'a Cluster,
    /// When the data was copied.
    copied: Option<SystemTime>,
    /// What was done, or why that failed.
    result: Result<String, String>,
}

impl<'a> Applying<'a> {
    pub(super) fn new(control: Control, cluster: &'a Cluster) -> Self {
        Self {
            control,
            cluster,
            copied: None,
            result: Err("the run ended before the cluster was broken".to_owned()),
        }
    }

    /// Copies or restores the data when a fault has stopped all nodes. The schedule waits meanwhile.
    pub(super) fn observe(&mut self, event: &Event) {
        if let (Event::Stopped { id: 0, .. }, Some(_)) = (event, self.copied) {
            // The pause has ended. After a slow copy the kill is already due, and the rollback would undo nothing.
            std::thread::sleep(WINDOW);
        }
        let (Control::Rollback, Event::Started { variant, .. }) = (self.control, event) else {
            return;
        };
        let done = match (variant.kind(), self.copied) {
            (FaultKind::Pause, _) => self.copy(),
            (FaultKind::Kill, Some(copied)) => self.restore(copied),
            _ => Ok(()),
        };
        if let Err(error) = done {
            self.result = Err(format!("the data of the nodes could not be rolled back: {error}"));
        }
    }

    /// Ends the control after the schedule, which is `is_complete` or was cut short. Returns what it did, or why it failed.
    pub(super) fn finish(self, is_complete: bool) -> Result<String, String> {
        if self.control != Control::Outage || !is_complete {
            return self.result;
        }
        let killed = self.cluster.kill_members().map_err(|failure| failure.to_string());
        killed.map(|()| format!("{} was killed and kept down", self.targets()))
    }

    /// The nodes that a control affects, as the subject of a sentence.
    fn targets(&self) -> &'static str {
        let cluster = self.cluster;
        match cluster
            .all_nodes()
            .into_iter()
            .all(|node| cluster.has_faults(node))
        {
            true => "every node",
            false => "every node that is not exempt from faults",
        }
    }

    /// The data directory of each node, and the directory of its copy.
    fn directories(&self) -> impl Iterator<Item = (&Path, PathBuf)> {
        let data = self.cluster.data_directories().iter().enumerate();
        let existing = data.filter(|(_, data)| data.is_dir());
        existing.map(|(index, data)| (data.as_path(), Path::new(SNAPSHOTS).join(index.to_string())))
    }

    fn copy(&mut self) -> io::Result<()> {
        let now = splitbrain_clock::host_time();
        self.directories()
            .try_for_each(|(data, copy)| copy_contents(data, &copy))?;
        self.copied = Some(now);
        Ok(())
    }

    fn restore(&mut self, copied: SystemTime) -> io::Result<()> {
        let mut has_changed = false;
        for (data, copy) in self.directories() {
            has_changed |= has_changed_since(data, copied)?;
            // The directory itself may be a mount point.
            for entry in fs::read_dir(data)? {
                let entry = entry?;
                match entry.file_type()?.is_dir() {
                    true => fs::remove_dir_all(entry.path())?,
                    false => fs::remove_file(entry.path())?,
                }
            }
            if copy.exists() {
                copy_contents(&copy, data)?;
                fs::remove_dir_all(&copy)?;
            }
        }
        let data = match has_changed {
            true => " with the data that it had five seconds earlier",
            false => {
                " with an unchanged data directory; if the system stores its data elsewhere, move that into \
                 `{{ data }}` or a volume"
            }
        };
        self.result = Ok(format!("{} restarted{data}", self.targets()));
        Ok(())
    }
}

/// Copies the contents of a directory with their owners, times, links, holes and special files.
fn copy_contents(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    let output = Command::new("cp")
        .arg("-a")
        .arg(from.join("."))
        .arg(to)
        .output()?;
    match output.status.success() {
        true => Ok(()),
        false => Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim())),
    }
}

fn has_changed_since(path: &Path, time: SystemTime) -> io::Result<bool> {
    let metadata = fs::symlink_metadata(path)?;
    if !metadata.is_dir() {
        return Ok(metadata.modified()? >= time);
    }
    for entry in fs::read_dir(path)? {
        if has_changed_since(&entry?.path(), time)? {
            return Ok(true);
        }
    }
    Ok(false)
}
