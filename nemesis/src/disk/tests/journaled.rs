//! The journaled model: worked cases, and an oracle that keeps a snapshot for each metadata change.

use std::collections::{BTreeMap, BTreeSet};

use super::super::inode::SECTOR;
use super::super::journal::DELETED_BYTES_MAX;
use super::*;

fn crash(disk: &mut Image, tail: Tail, seed: u64) -> Discarded {
    disk.lose_power(Model::Journaled, tail, &mut rng::from_seed(seed))
        .unwrap()
}

fn synced_file(disk: &mut Image, name: &str, bytes: &[u8]) -> Ino {
    let ino = file(disk, ROOT, name);
    disk.write(ino, 0, bytes).unwrap();
    disk.sync(ino).unwrap();
    ino
}

/// Every result of `look` after `prepare` and a torn write, over many seeds.
fn outcomes<T: Ord>(prepare: impl Fn(&mut Image), look: impl Fn(&Image) -> T) -> BTreeSet<T> {
    let outcome = |seed| {
        let mut disk = image();
        prepare(&mut disk);
        crash(&mut disk, Tail::Torn, seed);
        look(&disk)
    };
    (0..300).map(outcome).collect()
}

#[test]
fn a_commit_includes_the_metadata_but_not_the_data_of_other_files() {
    let mut disk = image();
    let truncated = synced_file(&mut disk, "truncated", b"kept, cut");
    let punched = synced_file(&mut disk, "punched", b"abc");
    let other = synced_file(&mut disk, "other", b"");
    disk.resize(truncated, 4).unwrap();
    disk.deallocate(punched, 1..2).unwrap();
    disk.set(punched, |attributes| attributes.mode = 0o600).unwrap();
    let unsynced = file(&mut disk, ROOT, "unsynced");
    disk.write(unsynced, 0, b"unsynced").unwrap();
    disk.write(other, 0, b"appended").unwrap();
    disk.sync_data(other).unwrap();
    file(&mut disk, ROOT, "later");
    disk.resize(truncated, 0).unwrap();
    disk.set(punched, |attributes| attributes.mode = 0o400).unwrap();
    let lost = crash(&mut disk, Tail::Lost, 1);
    assert_eq!((lost.bytes, lost.metadata, lost.kept), (8, 3, 0));
    assert_eq!(content(&disk, "truncated").unwrap(), b"kept");
    assert_eq!(content(&disk, "punched").unwrap(), b"a\0c");
    assert_eq!(disk.get(punched).unwrap().attributes.mode, 0o600);
    assert_eq!(content(&disk, "unsynced").unwrap(), b"");
    assert_eq!(content(&disk, "later"), None);
}

#[test]
fn unsynced_sectors_survive_in_every_combination() {
    let prepare = |disk: &mut Image| {
        let ino = synced_file(disk, "x", &[b'o'; 3 * SECTOR]);
        disk.write(ino, 0, &[b'n'; 3 * SECTOR]).unwrap();
    };
    let found = outcomes(prepare, |disk| content(disk, "x").unwrap());
    assert_eq!(found.len(), 8);
    for sector in found.iter().flat_map(|bytes| bytes.chunks(SECTOR)) {
        assert!(sector == [b'o'; SECTOR] || sector == [b'n'; SECTOR]);
    }
}

/// PostgreSQL rewrites the last page of its WAL for each commit.
#[test]
fn rewriting_synced_bytes_never_changes_them() {
    let prepare = |disk: &mut Image| {
        let ino = synced_file(disk, "wal", &[b's'; 700]);
        let page = [&[b's'; 700][..], &[b'u'; 900]].concat();
        disk.write(ino, 0, &page).unwrap();
    };
    let found = outcomes(prepare, |disk| content(disk, "wal").unwrap());
    assert!(found.len() > 1);
    assert!(found.iter().all(|bytes| bytes.starts_with(&[b's'; 700])));
}

#[test]
fn a_rename_over_a_file_is_atomic_and_follows_earlier_changes() {
    let prepare = |disk: &mut Image| {
        synced_file(disk, "state", b"old");
        synced_file(disk, "tmp", b"new");
        file(disk, ROOT, "before");
        disk.rename((ROOT, OsStr::new("tmp")), (ROOT, OsStr::new("state")), true)
            .unwrap();
    };
    let look = |disk: &Image| {
        let exists = |name| content(disk, name).is_some();
        (exists("before"), exists("tmp"), content(disk, "state").unwrap())
    };
    let expected = [(false, true, b"old"), (true, true, b"old"), (true, false, b"new")];
    let expected = expected.map(|(before, tmp, state)| (before, tmp, state.to_vec()));
    assert_eq!(outcomes(prepare, look), BTreeSet::from(expected));
}

#[test]
fn a_sync_covers_only_the_changes_before_its_start() {
    let syncs: [fn(&mut Image, Ino, u64) -> _; 3] = [
        |disk, ino, last| disk.sync_through(ino, SyncCall::Fsync, last),
        |disk, ino, last| disk.sync_through(ino, SyncCall::Fdatasync, last),
        |disk, _, last| disk.sync_all(last),
    ];
    for sync in syncs {
        let mut disk = image();
        let ino = file(&mut disk, ROOT, "log");
        disk.write(ino, 0, b"before").unwrap();
        let last = disk.journal.last;
        disk.write(ino, 6, b", during").unwrap();
        disk.resize(ino, 2).unwrap();
        file(&mut disk, ROOT, "during");
        sync(&mut disk, ino, last).unwrap();
        crash(&mut disk, Tail::Lost, 1);
        assert_eq!(content(&disk, "log").unwrap(), b"before");
        assert_eq!(content(&disk, "during"), None);
    }
}

#[test]
fn a_slow_sync_that_finishes_last_does_not_undo_a_later_one() {
    let mut disk = image();
    let ino = file(&mut disk, ROOT, "log");
    let last = disk.journal.last;
    disk.write(ino, 0, b"synced").unwrap();
    disk.sync(ino).unwrap();
    disk.sync_all(last).unwrap();
    assert_eq!(crash(&mut disk, Tail::Lost, 1), Discarded::default());
    assert_eq!(content(&disk, "log").unwrap(), b"synced");
}

#[test]
fn a_probe_neither_commits_the_journal_nor_is_synced_by_syncfs() {
    let mut disk = image();
    let probe = synced_file(&mut disk, "probe", b"synced");
    disk.get_mut(probe).unwrap().is_probe = true;
    file(&mut disk, ROOT, "uncommitted");
    disk.sync(probe).unwrap();
    assert_eq!(crash(&mut disk, Tail::Lost, 1).metadata, 1);
    disk.write(probe, 6, b"!").unwrap();
    disk.settle().unwrap();
    assert_eq!(crash(&mut disk, Tail::Lost, 1), Discarded::default());
    assert_eq!(content(&disk, "probe").unwrap(), b"synced");
}

#[test]
fn deleted_files_are_freed_without_a_sync_of_their_directory() {
    let mut disk = Image::new(DELETED_BYTES_MAX);
    let ino = file(&mut disk, ROOT, "segment");
    disk.resize(ino, DELETED_BYTES_MAX).unwrap();
    disk.sync(ROOT).unwrap();
    disk.remove(ROOT, OsStr::new("segment"), false).unwrap();
    assert_eq!(disk.used(), DELETED_BYTES_MAX);
    disk.checkpoint_if_due().unwrap();
    assert_eq!(disk.used(), 0);
}

#[test]
fn nothing_is_discarded_if_a_sync_may_have_been_missed() {
    let disk = Disk {
        state: Arc::new(Mutex::new(State::new(image()))),
        root: PathBuf::from("/"),
        model: Model::Journaled,
    };
    let ino = file(&mut disk.state().image, ROOT, "x");
    disk.state().image.write(ino, 0, b"perhaps synced").unwrap();
    disk.state().missed_syncs = Some(Errno::EBUSY);
    assert_eq!(
        disk.lose_power(Model::Journaled, Tail::Lost, 1).unwrap(),
        Discarded::default()
    );
    assert_eq!(content(&disk.state().image, "x").unwrap(), b"perhaps synced");
}

/// A state that a power failure may leave: the names, and each file with none and with all of its unsynced writes.
#[derive(Clone, Default)]
struct Snapshot {
    names: BTreeMap<OsString, Ino>,
    files: BTreeMap<Ino, [Vec<u8>; 2]>,
    /// How often each file was resized.
    resizes: BTreeMap<Ino, usize>,
}

impl Snapshot {
    /// The disk as it is, all of it durable.
    fn of(disk: &Image) -> Self {
        let names = disk.directory(ROOT).unwrap().now.clone();
        let read = |ino: &Ino| disk.file(*ino).unwrap().now.read(0, usize::MAX);
        let files = names.values().map(|ino| (*ino, [read(ino), read(ino)])).collect();
        Self {
            names,
            files,
            resizes: BTreeMap::new(),
        }
    }

    fn allows(&self, found: &Self, tail: Tail) -> bool {
        let sector = |bytes: &[u8], at: usize| -> Vec<u8> {
            (at..at + SECTOR)
                .map(|at| bytes.get(at).copied().unwrap_or(0))
                .collect()
        };
        let fits = |(ino, [found, _]): (&Ino, &[Vec<u8>; 2])| {
            let [old, new] = &self.files[ino];
            let is_old_or_new = |at| [sector(old, at), sector(new, at)].contains(&sector(found, at));
            match tail {
                Tail::Lost => found == old,
                Tail::Torn => {
                    (old.len()..=new.len()).contains(&found.len())
                        && (0..found.len()).step_by(SECTOR).all(is_old_or_new)
                }
            }
        };
        self.names == found.names && found.files.iter().all(fits)
    }
}

proptest! {
    #[test]
    fn a_power_failure_leaves_a_prefix_of_the_metadata_and_old_or_new_sectors(steps in steps(), seed: u64) {
        /// Spreads the small offsets and lengths of the steps over several sectors.
        const SCALE: usize = 100;
        let mut disk = image();
        // One for each prefix of the metadata changes since the last sync.
        let mut prefixes = vec![Snapshot::default()];
        let name = |file: usize| OsString::from(file.to_string());
        for (seed, step) in (seed / 2..).zip(steps.into_iter().chain([Step::LosePower])) {
            let mut next = prefixes.last().unwrap().clone();
            let find = |disk: &Image, file| disk.find(ROOT, &name(file)).ok();
            match step {
                Step::Make(at) if find(&disk, at).is_none() => {
                    next.files.insert(file(&mut disk, ROOT, &at.to_string()), Default::default());
                }
                Step::Remove(at) => _ = disk.remove(ROOT, &name(at), false),
                Step::Rename(from, to) => _ = disk.rename((ROOT, &name(from)), (ROOT, &name(to)), true),
                Step::Link(from, to) => _ = find(&disk, from).map(|ino| disk.link(ino, ROOT, &name(to))),
                Step::Resize(at, len) => if let Some(ino) = find(&disk, at) {
                    let len = usize::from(len) * SCALE;
                    disk.resize(ino, len as u64).unwrap();
                    *next.resizes.entry(ino).or_default() += 1;
                    next.files.get_mut(&ino).unwrap().iter_mut().for_each(|bytes| bytes.resize(len, 0));
                },
                Step::Write(at, offset, bytes) => if let Some(ino) = find(&disk, at) {
                    disk.write(ino, u64::from(offset) * SCALE as u64, &bytes.repeat(SCALE)).unwrap();
                    let written = disk.file(ino).unwrap().now.read(0, usize::MAX);
                    // It can reach the disk in every prefix that has all resizes of the file.
                    let resizes = next.resizes.get(&ino).copied();
                    for prefix in prefixes.iter_mut().chain([&mut next]) {
                        if prefix.resizes.get(&ino).copied() == resizes && let Some([_, new]) = prefix.files.get_mut(&ino) {
                            new.clone_from(&written);
                        }
                    }
                },
                Step::Sync(at) => if let Some(ino) = find(&disk, at) {
                    // With a new modification time, fsync always commits. `commits` tests the other syncs.
                    disk.set(ino, |_| {}).unwrap();
                    disk.sync(ino).unwrap();
                    let [old, new] = next.files.get_mut(&ino).unwrap();
                    old.clone_from(new);
                    prefixes.clear();
                },
                Step::SyncDirectory => {
                    disk.sync(ROOT).unwrap();
                    prefixes.clear();
                }
                Step::LosePower => {
                    let tail = if seed % 2 == 0 { Tail::Lost } else { Tail::Torn };
                    crash(&mut disk, tail, seed);
                    next = Snapshot::of(&disk);
                    if tail == Tail::Lost {
                        prefixes.truncate(1);
                    }
                    prop_assert!(prefixes.iter().any(|prefix| prefix.allows(&next, tail)));
                    prop_assert_eq!(disk.inodes.len(), 1 + next.files.len(), "an inode has leaked");
                    prefixes.clear();
                }
                Step::Make(_) => {}
            }
            next.names.clone_from(&disk.directory(ROOT).unwrap().now);
            prefixes.push(next);
        }
    }
}
