//! Which files a power failure affected, as sentences of evidence.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::image::{Image, ROOT};
use super::inode::Ino;
use super::{DATA, Disk};
use crate::node::Node;
use crate::process::matches_log;

/// The prefix of a sentence of evidence about a file that lost data.
pub const DATA_LOSS: &str = "data loss: ";
/// The prefix of the sentence that a node has never synced.
pub const NO_SYNC: &str = "no sync: ";
/// How many files that lost everything precede the others. More would hide a log that lost acknowledged writes.
const EMPTIED_MAX: usize = 2;
/// How many files of a node are listed.
const FILES_MAX: usize = 20;

/// A file before a power failure.
struct Before {
    ino: Ino,
    path: PathBuf,
    unsynced: usize,
    since_sync: Option<Duration>,
}

/// The files of a disk before a power failure.
pub(crate) struct Inventory(Vec<Before>);

fn files(image: &Image) -> Vec<(Ino, PathBuf)> {
    image
        .find(ROOT, DATA.as_ref())
        .map_or(Vec::new(), |data| image.files_below(data))
}

fn display_path(path: &Path) -> String {
    format!("`{}`", path.to_string_lossy().escape_debug())
}

/// A sentence for each file of the `inventory` that has another name again, or that an earlier file has replaced again.
fn renames(node: Node, inventory: &Inventory, remaining: &[(Ino, PathBuf)]) -> Vec<String> {
    let (at_path, of_file) = (
        BTreeMap::from_iter(remaining.iter().map(|(ino, path)| (path, ino))),
        BTreeMap::from_iter(remaining.iter().map(|(ino, path)| (ino, path))),
    );
    let rename = |Before { ino, path, .. }: &Before| {
        let what = match (at_path.get(path), of_file.get(ino)) {
            (Some(same), _) if *same == ino => return None,
            (_, Some(earlier)) => format!(
                "the rename of {} to {}",
                display_path(earlier),
                display_path(path)
            ),
            (Some(_), None) => format!("the replacement of {}", display_path(path)),
            (None, None) => return None,
        };
        Some(format!("{node} lost {what}, whose directory it had not synced"))
    };
    inventory.0.iter().filter_map(rename).take(FILES_MAX).collect()
}

/// Sorts files with their lost bytes, which are `None` if the file is gone. Those that are gone despite a sync come first, and then
/// the largest that were never synced. The others follow by their last sync, because a server syncs its log most often.
fn sort(losses: &mut [(Option<usize>, &Before)]) {
    let size = |(bytes, before): &(Option<usize>, &Before)| Reverse(bytes.unwrap_or(before.unsynced));
    let is_emptied = |(bytes, before): &(Option<usize>, &Before)| {
        // LevelDB and RocksDB never sync their diagnostic `LOG` files.
        let is_diagnostic = before
            .path
            .file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b"LOG"));
        let was_synced = before.since_sync.is_some();
        !is_diagnostic
            && if was_synced {
                bytes.is_none()
            } else {
                before.unsynced > 0
            }
    };
    losses.sort_by_key(|loss| (!is_emptied(loss), loss.1.since_sync.is_none(), size(loss)));
    let first = losses
        .iter()
        .take(EMPTIED_MAX)
        .filter(|loss| is_emptied(loss))
        .count();
    losses[first..].sort_by_key(|loss| (loss.1.since_sync.unwrap_or(Duration::MAX), size(loss)));
}

impl Disk {
    /// Omits these files of the data directory from the losses, such as log files. A file name may contain `*`.
    pub fn omit_from_losses(&self, paths: Vec<PathBuf>) {
        self.state().omitted_from_losses = paths;
    }

    /// The files whose loss could explain a finding. Call this just before [`lose_power`](Self::lose_power).
    pub(crate) fn inventory(&self) -> Inventory {
        let state = self.state();
        let image = &state.image;
        let before = |(ino, path): (Ino, PathBuf)| {
            let file = image.file(ino).ok()?;
            let mut directories = image.get(ino).ok()?.directories.iter();
            let name = Path::new(path.file_name()?);
            if !file.was_renamed
                && directories
                    .clone()
                    .any(|it| image.temporaries.contains(*it, name))
            {
                return None;
            }
            // The last step of a correct replacement was in progress.
            if file.was_renamed
                && file.unsynced.is_empty()
                && directories.any(|it| image.pending_syncs.contains(it))
            {
                return None;
            }
            let since_sync = file
                .synced
                .map(|at| image.time.duration_since(at).unwrap_or_default());
            Some(Before {
                ino,
                path,
                unsynced: file.unsynced_bytes(),
                since_sync,
            })
        };
        let is_omitted = |path: &Path| state.omitted_from_losses.iter().any(|it| matches_log(it, path));
        let own = files(image).into_iter().filter(|(_, path)| !is_omitted(path));
        Inventory(own.filter_map(before).collect())
    }

    pub(crate) fn has_synced(&self) -> bool {
        self.syncs() > 0
    }

    /// How often the node has synced a file, a directory or the whole disk since the disk was last settled.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        self.state().image.syncs
    }

    /// What the power failure after `inventory` did.
    pub(crate) fn losses(&self, node: Node, inventory: &Inventory) -> Vec<String> {
        let image = &self.state().image;
        let remaining = files(image);
        let mut sentences = renames(node, inventory, &remaining);
        let remaining: std::collections::BTreeSet<Ino> = remaining.into_iter().map(|(ino, _)| ino).collect();
        let lost = |before: &Before| match image.file(before.ino) {
            Ok(file) if remaining.contains(&before.ino) => {
                Some(before.unsynced.saturating_sub(file.survived))
            }
            _ => None,
        };
        let mut losses: Vec<_> = inventory
            .0
            .iter()
            .map(|before| (lost(before), before))
            .filter(|(bytes, _)| *bytes != Some(0))
            .collect();
        sort(&mut losses);
        sentences.extend(losses.iter().take(FILES_MAX).map(|(bytes, before)| {
            let what = bytes.map_or("the whole file".to_owned(), |bytes| {
                format!("{bytes} unsynced bytes of")
            });
            let when = before.since_sync.map_or("never synced".to_owned(), |time| {
                format!("last synced {} ms earlier", time.as_millis())
            });
            format!(
                "{node} lost {what} {}, which it had {when}",
                display_path(&before.path)
            )
        }));
        if let Some(more @ 1..) = losses.len().checked_sub(FILES_MAX) {
            sentences.push(format!("{node} lost data of {more} more files"));
        }
        sentences
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rename_is_reported_if_the_old_name_or_the_replaced_file_is_restored() {
        let before = |(ino, path): (Ino, &str)| Before {
            ino,
            path: path.into(),
            unsynced: 0,
            since_sync: None,
        };
        let inventory = Inventory(
            [(1, "kept"), (2, "log"), (3, "snapshot"), (4, "new")]
                .map(before)
                .into(),
        );
        let remaining = [(1, "kept"), (2, "log.tmp"), (5, "snapshot")].map(|(ino, path)| (ino, path.into()));
        assert_eq!(
            renames(Node(1), &inventory, &remaining),
            [
                "n1 lost the rename of `log.tmp` to `log`, whose directory it had not synced",
                "n1 lost the replacement of `snapshot`, whose directory it had not synced",
            ]
        );
    }

    #[test]
    fn a_file_that_lost_everything_precedes_the_tails_of_logs() {
        let files = [
            ("old.log", 10, Some(900)),
            ("wal", 10, Some(5)),
            ("LOG", 9_000, None),
            ("snap", 3_000, None),
            ("tmp", 50, None),
            ("removed", 0, Some(950)),
        ];
        let files = files.map(|(path, unsynced, ms)| Before {
            ino: 0,
            path: path.into(),
            unsynced,
            since_sync: ms.map(Duration::from_millis),
        });
        let mut losses = files
            .each_ref()
            .map(|it| (Some(it.unsynced).filter(|bytes| *bytes > 0), it));
        sort(&mut losses);
        assert_eq!(
            losses.map(|(_, it)| it.path.to_str().unwrap()),
            ["removed", "snap", "wal", "old.log", "LOG", "tmp"]
        );
    }
}
