//! The strict model against a naive one, without a kernel.

mod commits;
mod journaled;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};

use proptest::prelude::*;

use super::inode::File;
use super::power::SyncCall;
use super::*;

/// Syncs that complete immediately.
impl Image {
    fn sync(&mut self, ino: Ino) -> Result<(), Errno> {
        self.sync_through(ino, SyncCall::Fsync, self.journal.last)
    }

    fn sync_data(&mut self, ino: Ino) -> Result<(), Errno> {
        self.sync_through(ino, SyncCall::Fdatasync, self.journal.last)
    }
}

fn image() -> Image {
    Image::new(1_000_000)
}

fn lose(image: &mut Image, tail: Tail, seed: u64) -> Discarded {
    image
        .lose_power(Model::Strict, tail, &mut rng::from_seed(seed))
        .unwrap()
}

fn make(image: &mut Image, parent: Ino, name: &str, body: Body) -> Ino {
    image
        .make(parent, name.as_ref(), body, 0o644, Owner::default())
        .unwrap()
}

fn file(image: &mut Image, parent: Ino, name: &str) -> Ino {
    make(image, parent, name, Body::File(File::default()))
}

fn make_directory(image: &mut Image, parent: Ino, name: &str) -> Ino {
    make(image, parent, name, Body::Directory(Directory::default()))
}

fn content(image: &Image, name: &str) -> Option<Vec<u8>> {
    let ino = image.find(ROOT, name.as_ref()).ok()?;
    Some(image.file(ino).unwrap().now.read(0, usize::MAX))
}

#[test]
fn content_is_durable_after_a_file_sync_and_a_name_after_a_directory_sync() {
    let mut disk = image();
    let named = file(&mut disk, ROOT, "named");
    disk.write(named, 0, b"never synced").unwrap();
    disk.sync(ROOT).unwrap();
    let unnamed = file(&mut disk, ROOT, "unnamed");
    disk.write(unnamed, 0, b"synced").unwrap();
    disk.sync(unnamed).unwrap();
    let lost = lose(&mut disk, Tail::Lost, 1);
    assert_eq!(content(&disk, "named"), Some(Vec::new()));
    assert_eq!(content(&disk, "unnamed"), None);
    assert_eq!((lost.bytes, lost.metadata), (12, 1));
}

#[test]
fn everything_is_durable_after_writeback() {
    let mut disk = image();
    let written = file(&mut disk, ROOT, "written");
    disk.write(written, 0, b"never synced").unwrap();
    disk.settle().unwrap();
    assert_eq!(lose(&mut disk, Tail::Lost, 1), Discarded::default());
    assert_eq!(content(&disk, "written").unwrap(), b"never synced");
}

#[test]
fn a_rename_is_rolled_back_atomically_unless_its_directory_was_synced() {
    let mut disk = image();
    for name in ["old", "new"] {
        let ino = file(&mut disk, ROOT, name);
        disk.write(ino, 0, name.as_bytes()).unwrap();
        disk.sync(ino).unwrap();
    }
    disk.sync(ROOT).unwrap();
    for synced in [false, true] {
        let rename = disk.rename((ROOT, OsStr::new("new")), (ROOT, OsStr::new("old")), true);
        assert_eq!(rename, Ok(()));
        if synced {
            disk.sync(ROOT).unwrap();
        }
        lose(&mut disk, Tail::Lost, 1);
        let expected = if synced { "new" } else { "old" };
        assert_eq!(content(&disk, "old").unwrap(), expected.as_bytes());
        assert_eq!(content(&disk, "new").is_none(), synced);
    }
}

#[test]
fn a_rename_between_directories_is_durable_in_both_or_in_neither() {
    for synced in [0, 1] {
        let mut disk = image();
        let directories = ["a", "b"].map(|name| make_directory(&mut disk, ROOT, name));
        let ino = file(&mut disk, directories[0], "x");
        disk.sync(ino).unwrap();
        disk.sync(directories[0]).unwrap();
        disk.sync(ROOT).unwrap();
        let (from, to) = (
            (directories[0], OsStr::new("x")),
            (directories[1], OsStr::new("y")),
        );
        disk.rename(from, to, true).unwrap();
        disk.sync(directories[synced]).unwrap();
        lose(&mut disk, Tail::Lost, 1);
        assert!(disk.find(directories[0], OsStr::new("x")).is_err());
        assert_eq!(disk.find(directories[1], OsStr::new("y")), Ok(ino));
    }
}

#[test]
fn a_removed_file_is_restored_unless_its_directory_was_synced() {
    let mut disk = image();
    let ino = file(&mut disk, ROOT, "x");
    disk.write(ino, 0, b"here").unwrap();
    disk.sync(ino).unwrap();
    disk.sync(ROOT).unwrap();
    disk.remove(ROOT, OsStr::new("x"), false).unwrap();
    lose(&mut disk, Tail::Lost, 1);
    assert_eq!(content(&disk, "x").unwrap(), b"here");
    disk.remove(ROOT, OsStr::new("x"), false).unwrap();
    disk.sync(ROOT).unwrap();
    lose(&mut disk, Tail::Lost, 1);
    assert_eq!(content(&disk, "x"), None);
    assert_eq!(disk.used(), 0, "what nobody can reach takes no room");
    assert!(disk.get(ino).is_err());
}

#[test]
fn the_files_of_a_removed_directory_use_no_space() {
    for is_synced in [true, false] {
        let mut disk = image();
        let above = make_directory(&mut disk, ROOT, "above");
        let below = make_directory(&mut disk, above, "below");
        let ino = file(&mut disk, below, "x");
        disk.write(ino, 0, b"here").unwrap();
        disk.sync(ino).unwrap();
        disk.sync(below).unwrap();
        disk.sync(above).unwrap();
        if is_synced {
            disk.sync(ROOT).unwrap();
            disk.remove(below, OsStr::new("x"), false).unwrap();
            disk.remove(above, OsStr::new("below"), true).unwrap();
            disk.remove(ROOT, OsStr::new("above"), true).unwrap();
            disk.sync(ROOT).unwrap();
        } else {
            // The directory is unreachable unless its own name is durable.
            lose(&mut disk, Tail::Lost, 1);
        }
        assert_eq!((disk.used(), disk.inodes.len()), (0, 1));
    }
}

#[test]
fn hard_links_become_durable_independently() {
    let mut disk = image();
    let ino = file(&mut disk, ROOT, "first");
    disk.write(ino, 0, b"here").unwrap();
    disk.sync(ino).unwrap();
    disk.sync(ROOT).unwrap();
    assert_eq!(disk.link(ino, ROOT, OsStr::new("second")), Ok(()));
    assert_eq!(disk.get(ino).unwrap().links, 2);
    // A change by one name is seen by the other.
    disk.write(ino, 4, b"!").unwrap();
    assert_eq!(content(&disk, "second").unwrap(), b"here!");
    lose(&mut disk, Tail::Lost, 1);
    assert_eq!(content(&disk, "second"), None);
    assert_eq!((disk.get(ino).unwrap().links, disk.used()), (1, 4));

    disk.link(ino, ROOT, OsStr::new("second")).unwrap();
    disk.sync(ROOT).unwrap();
    disk.remove(ROOT, OsStr::new("first"), false).unwrap();
    disk.sync(ROOT).unwrap();
    lose(&mut disk, Tail::Lost, 1);
    assert_eq!(content(&disk, "first"), None);
    assert_eq!(content(&disk, "second").unwrap(), b"here");
}

#[test]
fn links_sockets_and_pipes_survive_exactly_if_their_names_are_durable() {
    let mut disk = image();
    let bodies = || [Body::Link("somewhere/else".into()), Body::Socket, Body::Pipe];
    let names = ["link", "socket", "pipe"];
    for (name, body) in names.into_iter().zip(bodies()) {
        make(&mut disk, ROOT, name, body);
    }
    assert_eq!(lose(&mut disk, Tail::Torn, 1).metadata, 3);
    assert!(disk.directory(ROOT).unwrap().now.is_empty());
    for (name, body) in names.into_iter().zip(bodies()) {
        make(&mut disk, ROOT, name, body);
    }
    disk.sync(ROOT).unwrap();
    assert_eq!(lose(&mut disk, Tail::Torn, 1), Discarded::default());
    let link = disk.find(ROOT, OsStr::new("link")).unwrap();
    let body = &disk.get(link).unwrap().body;
    assert!(
        matches!(body, Body::Link(target) if target == Path::new("somewhere/else")),
        "{body:?}"
    );
    assert_eq!(disk.file(link).map(|_| ()), Err(Errno::EINVAL));
}

#[test]
fn attributes_are_durable_by_fsync_and_not_by_fdatasync() {
    let time = |seconds| std::time::UNIX_EPOCH + Duration::from_secs(seconds);
    let mut disk = image();
    disk.time = time(1);
    let ino = file(&mut disk, ROOT, "x");
    disk.sync(ROOT).unwrap();
    let attributes = |disk: &Image| {
        let attributes = disk.get(ino).unwrap().attributes;
        (attributes.mode, attributes.modified)
    };
    for (sync, expected) in [
        (Image::sync_data as fn(&mut Image, Ino) -> _, (0o644, time(1))),
        (Image::sync, (0o600, time(2))),
    ] {
        disk.time = time(2);
        disk.write(ino, 0, b"x").unwrap();
        disk.time = time(3);
        disk.set(ino, |attributes| attributes.mode = 0o600).unwrap();
        assert_eq!(attributes(&disk), (0o600, time(2)));
        assert_eq!(disk.get(ino).unwrap().attributes.changed, time(3));
        sync(&mut disk, ino).unwrap();
        lose(&mut disk, Tail::Lost, 1);
        assert_eq!(attributes(&disk), expected);
        assert_eq!(content(&disk, "x").unwrap(), b"x");
    }
}

#[test]
fn a_full_disk_rejects_growth_and_stays_consistent() {
    let mut disk = Image::new(10);
    let ino = file(&mut disk, ROOT, "x");
    assert_eq!(disk.write(ino, 0, b"0123456789"), Ok(()));
    assert!(!disk.has_overflowed);
    assert_eq!(disk.write(ino, 10, b"a"), Err(Errno::ENOSPC));
    assert!(disk.has_overflowed);
    assert_eq!(disk.write(ino, 9, b"9"), Ok(()));
    assert_eq!(disk.resize(ino, 4), Ok(()));
    assert_eq!(disk.write(ino, 4, b"456789"), Ok(()));
    assert_eq!(disk.used(), 10);
}

#[test]
fn a_torn_write_always_loses_data_and_sometimes_keeps_a_part() {
    let (mut kept, mut garbled) = (0, 0);
    for seed in 0..100 {
        let mut disk = image();
        let ino = file(&mut disk, ROOT, "x");
        disk.write(ino, 0, b"synced").unwrap();
        disk.sync(ino).unwrap();
        disk.sync(ROOT).unwrap();
        disk.write(ino, 6, b"first").unwrap();
        disk.write(ino, 11, b"second").unwrap();
        let lost = lose(&mut disk, Tail::Torn, seed);
        assert!(lost.bytes > 0 && lost.bytes + lost.kept == 11);
        let found = content(&disk, "x").unwrap();
        assert_eq!(found.len() as u64, 6 + lost.kept);
        let intact = found.len() - lost.garbled as usize;
        assert_eq!(found[..intact], b"syncedfirstsecond"[..intact]);
        assert!(intact >= 6, "what was synced is never touched");
        assert_eq!(found == b"syncedfirstsecond"[..found.len()], lost.garbled == 0);
        kept += u64::from(lost.kept > 0);
        garbled += lost.garbled;
    }
    assert!(kept > 50 && garbled > 20, "{kept} kept, {garbled} garbled");
}

#[test]
fn corruption_is_reverted_unless_the_file_was_changed() {
    let disk = Disk {
        state: Arc::new(Mutex::new(State::new(image()))),
        root: PathBuf::from("/"),
        model: Model::Strict,
    };
    let data = make_directory(&mut disk.state().image, ROOT, DATA);
    assert!(disk.corrupt(Corruption::Truncation, 1).unwrap().is_none());
    let ino = file(&mut disk.state().image, data, "log");
    let original = vec![7; 2 * FLIP_MIN];
    disk.state().image.write(ino, 0, &original).unwrap();
    for corruption in [Corruption::BitFlip, Corruption::Truncation] {
        let now = || disk.state().image.file(ino).unwrap().now.read(0, usize::MAX);
        let corrupted = disk.corrupt(corruption, 3).unwrap().unwrap();
        let flipped: u32 = now()
            .iter()
            .zip(&original)
            .map(|(a, b)| (a ^ b).count_ones())
            .sum();
        match corruption {
            Corruption::BitFlip => assert_eq!((now().len(), flipped), (original.len(), 1)),
            Corruption::Truncation => assert!(now().is_empty()),
        }
        assert!(disk.restore(&corrupted));
        assert_eq!(now(), original);
    }
    let corrupted = disk.corrupt(Corruption::BitFlip, 3).unwrap().unwrap();
    disk.state().image.write(ino, 0, b"changed").unwrap();
    assert!(!disk.restore(&corrupted));
}

/// An operation on the files `0` to `2` of one directory.
#[derive(Clone, Debug)]
enum Step {
    Make(usize),
    Write(usize, u8, Vec<u8>),
    Resize(usize, u8),
    Remove(usize),
    Rename(usize, usize),
    Link(usize, usize),
    Sync(usize),
    SyncDirectory,
    LosePower,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let (which, bytes) = (0..3_usize, prop::collection::vec(any::<u8>(), 1..8));
    prop::collection::vec(
        prop_oneof![
            which.clone().prop_map(Step::Make),
            (which.clone(), 0..20_u8, bytes).prop_map(|(file, at, bytes)| Step::Write(file, at, bytes)),
            (which.clone(), 0..20_u8).prop_map(|(file, len)| Step::Resize(file, len)),
            which.clone().prop_map(Step::Remove),
            (which.clone(), which.clone()).prop_map(|(from, to)| Step::Rename(from, to)),
            (which.clone(), which.clone()).prop_map(|(from, to)| Step::Link(from, to)),
            which.prop_map(Step::Sync),
            Just(Step::SyncDirectory),
            Just(Step::LosePower),
        ],
        0..60,
    )
}

/// The naive model: two full copies of everything.
#[derive(Clone, Default)]
struct Naive {
    names: [BTreeMap<OsString, usize>; 2],
    contents: [Vec<Vec<u8>>; 2],
}

proptest! {
    #[test]
    fn the_image_agrees_with_a_naive_model(steps in steps()) {
        let mut disk = image();
        let mut naive = Naive::default();
        let name = |file: usize| OsString::from(file.to_string());
        for step in steps {
            let at = |naive: &Naive, file| naive.names[0].get(&name(file)).copied();
            match step {
                Step::Make(file) => {
                    let body = Body::File(File::default());
                    let created = disk.make(ROOT, &name(file), body, 0o644, Owner::default());
                    prop_assert_eq!(created.is_ok(), at(&naive, file).is_none());
                    if created.is_ok() {
                        naive.names[0].insert(name(file), naive.contents[0].len());
                        naive.contents.iter_mut().for_each(|contents| contents.push(Vec::new()));
                    }
                }
                Step::Write(file, offset, bytes) => if let Some(at) = at(&naive, file) {
                    let ino = disk.find(ROOT, &name(file)).unwrap();
                    disk.write(ino, u64::from(offset), &bytes).unwrap();
                    let content = &mut naive.contents[0][at];
                    let end = usize::from(offset) + bytes.len();
                    content.resize(content.len().max(end), 0);
                    content[usize::from(offset)..end].copy_from_slice(&bytes);
                },
                Step::Resize(file, len) => if let Some(at) = at(&naive, file) {
                    let ino = disk.find(ROOT, &name(file)).unwrap();
                    disk.resize(ino, u64::from(len)).unwrap();
                    naive.contents[0][at].resize(usize::from(len), 0);
                },
                Step::Remove(file) => {
                    let removed = disk.remove(ROOT, &name(file), false);
                    prop_assert_eq!(removed.is_ok(), naive.names[0].remove(&name(file)).is_some());
                }
                Step::Rename(from, to) => {
                    let (from, to) = (name(from), name(to));
                    let renamed = disk.rename((ROOT, &from), (ROOT, &to), true);
                    prop_assert_eq!(renamed.is_ok(), naive.names[0].contains_key(&from));
                    let names = &mut naive.names[0];
                    // Where both are names of one file, both stay.
                    if names.get(&from) != names.get(&to) && let Some(at) = names.remove(&from) {
                        names.insert(to, at);
                    }
                }
                Step::Link(from, to) => if let Some(at) = at(&naive, from) {
                    let ino = disk.find(ROOT, &name(from)).unwrap();
                    let linked = disk.link(ino, ROOT, &name(to));
                    let is_free = !naive.names[0].contains_key(&name(to));
                    prop_assert_eq!(linked, if is_free { Ok(()) } else { Err(Errno::EEXIST) });
                    naive.names[0].entry(name(to)).or_insert(at);
                },
                Step::Sync(file) => if let Some(at) = at(&naive, file) {
                    disk.sync(disk.find(ROOT, &name(file)).unwrap()).unwrap();
                    naive.contents[1][at] = naive.contents[0][at].clone();
                },
                Step::SyncDirectory => {
                    disk.sync(ROOT).unwrap();
                    naive.names[1] = naive.names[0].clone();
                }
                Step::LosePower => {
                    lose(&mut disk, Tail::Lost, 1);
                    naive.names[0] = naive.names[1].clone();
                    naive.contents[0] = naive.contents[1].clone();
                }
            }
            let seen: BTreeMap<OsString, Vec<u8>> = disk
                .directory(ROOT)
                .unwrap()
                .now
                .iter()
                .map(|(name, ino)| (name.clone(), disk.file(*ino).unwrap().now.read(0, usize::MAX)))
                .collect();
            let expected: BTreeMap<OsString, Vec<u8>> = naive.names[0]
                .iter()
                .map(|(name, at)| (name.clone(), naive.contents[0][*at].clone()))
                .collect();
            prop_assert_eq!(seen, expected);
        }
    }

    /// A file that gets a new name before its old one is removed keeps one of them, whatever was synced.
    #[test]
    fn a_file_that_always_had_a_name_has_one_after_a_power_failure(
        steps in prop::collection::vec((0..4_u8, 0..3_usize, 0..3_usize, 0..3_usize, 0..3_usize), 0..40),
    ) {
        let mut disk = image();
        let directories = ["a", "b", "c"].map(|name| make_directory(&mut disk, ROOT, name));
        let files = ["0", "1"].map(|name| file(&mut disk, directories[0], name));
        disk.settle().unwrap();
        let names = ["0", "1", "2"].map(OsStr::new);
        let named = |disk: &Image| {
            let names = directories.iter().flat_map(|directory| disk.directory(*directory).unwrap().now.values());
            names.copied().collect::<BTreeSet<Ino>>()
        };
        for (what, directory, name, to, new_name) in steps {
            let (from, to) = ((directories[directory], names[name]), (directories[to], names[new_name]));
            let found = disk.find(from.0, from.1);
            match (what, found) {
                (0, Ok(ino)) => drop(disk.link(ino, to.0, to.1)),
                (1, Ok(_)) => drop(disk.rename(from, to, false)),
                (2, Ok(ino)) if disk.get(ino).unwrap().links > 1 => disk.remove(from.0, from.1, false).unwrap(),
                (3, _) => disk.sync(from.0).unwrap(),
                _ => {}
            }
        }
        lose(&mut disk, Tail::Lost, 1);
        prop_assert_eq!(named(&disk), BTreeSet::from(files));
    }
}

#[test]
fn a_log_on_the_disk_is_read_from_its_mark() {
    let mut image = image();
    let data = make_directory(&mut image, ROOT, DATA);
    let log = file(&mut image, data, "error.log");
    image.write(log, 0, b"started\n").unwrap();
    let disk = Disk {
        state: Arc::new(Mutex::new(State::new(image))),
        root: "/unmounted".into(),
        model: Model::Strict,
    };
    let mark = crate::process::LogMark::new(vec![disk.data().join("*.log")], Some(&disk));
    disk.state().image.write(log, 8, b"bad checksum\n").unwrap();
    assert_eq!(mark.lines(Some(&disk)), ["bad checksum"]);
}
