//! Which syncs commit the journal: the model against a table, and against copies of mounted ext4 and XFS images.

use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::process::Command;

use nix::libc;

use super::*;
use Op::{
    Append, Chmod, Create, Fdatasync, Fsync, Link, Nothing, Punch, Rename, SyncDirectory, Truncate, Unlink,
    Write,
};

const PAGE: usize = 4096;
/// The file `log` starts with a written page, a hole, a preallocated page and a partial page.
const LOG_BYTES: usize = 3 * PAGE + 100;

#[derive(Clone, Copy, Debug)]
enum Op {
    Nothing,
    Create(&'static str),
    /// Writes ten bytes at an offset.
    Write(&'static str, usize),
    Append(&'static str),
    Truncate(&'static str, usize),
    /// Deallocates the first page.
    Punch(&'static str),
    Chmod(&'static str),
    Rename(&'static str, &'static str),
    Link(&'static str, &'static str),
    Unlink(&'static str),
    Fsync(&'static str),
    Fdatasync(&'static str),
    /// Syncs a subdirectory that has not changed.
    SyncDirectory,
}

/// The rename whose durability the table states.
const RENAME: Op = Rename("new", "checkpoint");

/// Each sequence of operations, and whether it makes [`RENAME`] durable on ext4 and on XFS.
fn table() -> Vec<(Vec<Op>, [bool; 2])> {
    const BOTH: [bool; 2] = [true; 2];
    const NEITHER: [bool; 2] = [false; 2];
    const ONLY_XFS: [bool; 2] = [false, true];
    // A change, the file to sync, and the results of fdatasync and fsync.
    let changes = [
        (Nothing, "log", NEITHER, NEITHER),
        (Write("log", 5), "log", NEITHER, BOTH),
        (Write("log", PAGE - 5), "log", BOTH, BOTH),
        (Write("log", 2 * PAGE), "log", BOTH, BOTH),
        (Append("log"), "log", BOTH, BOTH),
        (Append("other"), "log", NEITHER, NEITHER),
        (Truncate("log", PAGE), "log", BOTH, BOTH),
        (Truncate("log", 9 * PAGE), "log", BOTH, BOTH),
        (Punch("log"), "log", BOTH, BOTH),
        (Create("next"), "next", BOTH, BOTH),
        (Chmod("log"), "log", ONLY_XFS, BOTH),
        (Rename("log", "next"), "next", ONLY_XFS, BOTH),
        (Link("log", "next"), "log", ONLY_XFS, BOTH),
        (Unlink("other"), "log", NEITHER, NEITHER),
    ];
    let mut table = Vec::new();
    for (change, name, after_fdatasync, after_fsync) in changes {
        for (sync, kept) in [(Fdatasync(name), after_fdatasync), (Fsync(name), after_fsync)] {
            table.push((vec![RENAME, change, sync], kept));
            table.push((vec![change, RENAME, sync], kept));
        }
    }
    // A change that is already committed needs no other commit, but blocks are allocated only at writeback. An append
    // within a block is omitted: the model commits again for it, and ext4 does not.
    let committed = |change, then| {
        vec![
            change,
            Chmod("other"),
            Fsync("other"),
            RENAME,
            then,
            Fdatasync("log"),
        ]
    };
    table.extend([
        (committed(Truncate("log", PAGE), Write("log", 5)), NEITHER),
        (committed(Punch("log"), Write("log", 5)), BOTH),
        (committed(Write("log", PAGE), Nothing), BOTH),
        (committed(Write("log", 4 * PAGE), Nothing), BOTH),
        // Only the first write to a preallocated page allocates it.
        (
            vec![
                Write("log", 2 * PAGE),
                Fdatasync("log"),
                RENAME,
                Write("log", 2 * PAGE + 10),
                Fdatasync("log"),
            ],
            NEITHER,
        ),
        (vec![RENAME, Fsync("checkpoint")], BOTH),
        (vec![RENAME, SyncDirectory], [true, false]),
    ]);
    table
}

/// The permissions and the content of each file.
type Files = BTreeMap<OsString, (u32, Vec<u8>)>;

/// The initial files, each with what is written to it and where.
const WRITTEN: [(&str, usize, &[u8]); 5] = [
    ("log", 0, &[b'l'; PAGE]),
    ("log", 3 * PAGE, &[b'l'; LOG_BYTES - 3 * PAGE]),
    ("other", 0, b"other"),
    ("checkpoint", 0, b"old"),
    ("new", 0, b"new"),
];
const BYTES: &[u8] = b"0123456789";

fn has_renamed(files: &Files) -> bool {
    !files.contains_key(OsStr::new("new"))
}

/// The files that the model has after `ops` and a power failure.
fn on_model(ops: &[Op]) -> Files {
    let mut disk = image();
    let find = |disk: &Image, name: &str| disk.find(ROOT, name.as_ref());
    for (name, at, bytes) in WRITTEN {
        let ino = find(&disk, name).unwrap_or_else(|_| file(&mut disk, ROOT, name));
        disk.write(ino, at as u64, bytes).unwrap();
    }
    let directory = make_directory(&mut disk, ROOT, "directory");
    disk.settle().unwrap();
    for op in ops {
        let ino = |name| find(&disk, name).unwrap();
        match *op {
            Nothing => Ok(()),
            Create(name) => disk
                .make(
                    ROOT,
                    name.as_ref(),
                    Body::File(File::default()),
                    0o644,
                    Owner::default(),
                )
                .map(drop),
            Write(name, at) => disk.write(ino(name), at as u64, BYTES),
            Append(name) => disk.write(ino(name), disk.get(ino(name)).unwrap().len(), BYTES),
            Truncate(name, len) => disk.resize(ino(name), len as u64),
            Punch(name) => disk.deallocate(ino(name), 0..PAGE),
            Chmod(name) => disk.set(ino(name), |attributes| attributes.mode = 0o600),
            Rename(from, to) => disk.rename((ROOT, from.as_ref()), (ROOT, to.as_ref()), true),
            Link(from, to) => disk.link(ino(from), ROOT, to.as_ref()),
            Unlink(name) => disk.remove(ROOT, name.as_ref(), false),
            Fsync(name) => disk.sync(ino(name)),
            Fdatasync(name) => disk.sync_data(ino(name)),
            SyncDirectory => disk.sync(directory),
        }
        .unwrap();
    }
    disk.lose_power(Model::Journaled, Tail::Lost, &mut rng::from_seed(1))
        .unwrap();
    let describe = |(ino, path): (Ino, PathBuf)| {
        let mode = disk.get(ino).unwrap().attributes.mode.into();
        (
            path.into(),
            (mode, disk.file(ino).unwrap().now.read(0, usize::MAX)),
        )
    };
    disk.files_below(ROOT).into_iter().map(describe).collect()
}

#[test]
fn a_sync_commits_the_journal_when_ext4_does() {
    for (ops, [on_ext4, _]) in table() {
        assert_eq!(has_renamed(&on_model(&ops)), on_ext4, "{ops:?}");
    }
}

fn run(command: &mut Command) {
    let output = command.output();
    assert!(
        output.as_ref().is_ok_and(|output| output.status.success()),
        "{command:?} failed; run scripts/setup-systems, on a kernel with loop devices, ext4 and XFS: {output:?}"
    );
}

/// A mounted image. Dropping it unmounts it.
struct Mounted(PathBuf);

impl Mounted {
    fn new(image: &Path, options: &str) -> Self {
        let at = image.with_extension("mounted");
        fs::create_dir_all(&at).unwrap();
        run(Command::new("mount").args(["-o", options]).arg(image).arg(&at));
        Self(at)
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        let _ = umount2(&self.0, MntFlags::MNT_DETACH);
    }
}

fn fallocate(file: &fs::File, mode: i32, at: usize) {
    // SAFETY: the call takes only integers, and the descriptor is open.
    let result = unsafe { libc::fallocate(file.as_raw_fd(), mode, at as libc::off_t, PAGE as libc::off_t) };
    Errno::result(result).unwrap();
}

/// Creates the initial files in `directory`, and performs `ops`. Returns the open files, because closing one can start
/// its writeback.
fn perform(directory: &Path, ops: &[Op]) -> io::Result<BTreeMap<&'static str, fs::File>> {
    let path = |name: &str| directory.join(name);
    let create = |name| {
        let file = fs::File::create_new(path(name))?;
        file.set_permissions(fs::Permissions::from_mode(0o644))?;
        io::Result::Ok(file)
    };
    let mut files = BTreeMap::new();
    fs::create_dir_all(path("directory"))?;
    for (name, at, bytes) in WRITTEN {
        if at == 0 {
            files.insert(name, create(name)?);
        }
        files[name].write_all_at(bytes, at as u64)?;
    }
    fallocate(&files["log"], 0, 2 * PAGE);
    nix::unistd::syncfs(&files["log"])?;
    // A write within the same tick of the kernel's clock would not change the modification time.
    std::thread::sleep(Duration::from_millis(20));
    for op in ops {
        match *op {
            Nothing => {}
            Create(name) => drop(files.insert(name, create(name)?)),
            Write(name, at) => files[name].write_all_at(BYTES, at as u64)?,
            Append(name) => files[name].write_all_at(BYTES, files[name].metadata()?.len())?,
            Truncate(name, len) => files[name].set_len(len as u64)?,
            Punch(name) => fallocate(
                &files[name],
                libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE,
                0,
            ),
            Chmod(name) => files[name].set_permissions(fs::Permissions::from_mode(0o600))?,
            Rename(from, to) => {
                fs::rename(path(from), path(to))?;
                files.insert(to, files[from].try_clone()?);
            }
            Link(from, to) => fs::hard_link(path(from), path(to))?,
            Unlink(name) => fs::remove_file(path(name))?,
            Fsync(name) => files[name].sync_all()?,
            Fdatasync(name) => files[name].sync_data()?,
            SyncDirectory => fs::File::open(path("directory"))?.sync_all()?,
        }
    }
    Ok(files)
}

fn read_files(directory: &Path) -> io::Result<Files> {
    let mut files = Files::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        if metadata.is_file() {
            let mode = metadata.permissions().mode() & 0o777;
            files.insert(entry.file_name(), (mode, fs::read(entry.path())?));
        }
    }
    Ok(files)
}

/// The files after each row of the table and a power failure. A copy of a mounted image has only what the file system
/// has written to its device, and mounting that copy replays the journal.
fn on_image(mkfs: &[&str], options: &str) -> Vec<Files> {
    /// The minimum size of XFS. The image is sparse.
    const IMAGE_BYTES: u64 = 300 << 20;
    let temporary = tempfile::tempdir().unwrap();
    let (image, copy) = (temporary.path().join("image"), temporary.path().join("copy"));
    fs::File::create(&image).unwrap().set_len(IMAGE_BYTES).unwrap();
    run(Command::new(mkfs[0]).args(&mkfs[1..]).arg(&image));
    let mounted = Mounted::new(&image, options);
    let survivors = |(row, (ops, _)): (usize, (Vec<Op>, _))| {
        let _open = perform(&mounted.0.join(row.to_string()), &ops).unwrap();
        run(Command::new("cp").arg("--sparse=always").args([&image, &copy]));
        let recovered = Mounted::new(&copy, options);
        // The next copy must not share its file with a loop device that is still being released.
        fs::remove_file(&copy).unwrap();
        read_files(&recovered.0.join(row.to_string())).unwrap()
    };
    table().into_iter().enumerate().map(survivors).collect()
}

/// A sync(2) of any other process would commit the journals of the images.
mod exclusive {
    use super::*;

    #[test]
    #[ignore = "needs root, loop devices, e2fsprogs and xfsprogs; run make test-systems"]
    fn the_model_loses_what_ext4_loses() {
        // The periodic commit is postponed, as in the model.
        let mkfs = ["mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0"];
        let ext4 = on_image(&mkfs, "loop,commit=600");
        let xfs = on_image(&["mkfs.xfs", "-q"], "loop,nouuid");
        for (((ops, [on_ext4, on_xfs]), ext4), xfs) in table().into_iter().zip(ext4).zip(xfs) {
            let model = on_model(&ops);
            assert!(model == ext4, "the model differs from ext4 after {ops:?}");
            // The periodic commit of XFS cannot be postponed for one mount, so what XFS loses is not asserted.
            assert!(has_renamed(&xfs) || !on_xfs, "XFS lost the rename after {ops:?}");
            assert!(
                model == xfs || !(on_ext4 && on_xfs),
                "the model differs from XFS after {ops:?}"
            );
        }
    }
}
