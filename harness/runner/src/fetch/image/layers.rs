//! Applying the layers of an image to a directory (OCI image specification, "Image Layer Filesystem Changeset").

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use flate2::read::MultiGzDecoder;
use tar::{Entry, EntryType};

use super::paths::{climbs_out, remove, resolve};
use super::source::{GZIP, Hashed, Source, invalid};

/// The environment variable with the size limit of an unpacked layer, in MiB.
pub const MAX_LAYER: &str = "SPLITBRAIN_MAX_LAYER_MIB";
const LAYER_MIB_DEFAULT: u64 = 8 << 10;
const ZSTD: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..wh..opq";
const SET_ID: u32 = 0o6000;
const BUFFER: usize = 256 << 10;

/// The path, user, group and mode of a file that the cache cannot hold as the image has it.
pub(crate) type Owner = (String, u32, u32, u32);

/// A reader that fails beyond the size limit.
pub(super) struct Limited<'a> {
    inner: &'a mut dyn Read,
    left: u64,
}

fn limit_mib() -> io::Result<u64> {
    match std::env::var(MAX_LAYER).ok().filter(|value| !value.is_empty()) {
        Some(value) => value.parse().map_err(|_| {
            invalid(format!(
                "{MAX_LAYER} is `{value}`; set it to a whole number of MiB"
            ))
        }),
        None => Ok(LAYER_MIB_DEFAULT),
    }
}

fn spend(left: &mut u64, bytes: u64) -> io::Result<()> {
    match left.checked_sub(bytes) {
        Some(rest) => *left = rest,
        None => {
            return Err(invalid(format!(
                "it unpacks to more than {} MiB; raise {MAX_LAYER} to allow that",
                limit_mib()?
            )));
        }
    }
    Ok(())
}

impl<'a> Limited<'a> {
    pub(super) fn new(inner: &'a mut dyn Read) -> io::Result<Self> {
        Ok(Self {
            inner,
            left: limit_mib()?.saturating_mul(1 << 20),
        })
    }
}

impl Read for Limited<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        spend(&mut self.left, length as u64).map(|()| length)
    }
}

/// Verifies the layers and applies them to `root`.
pub(super) fn unpack(source: &Source, layers: &[(String, String)], root: &Path) -> io::Result<Vec<Owner>> {
    create_dirs(root)?;
    let mut tree = Tree {
        root,
        owners: BTreeMap::new(),
        written: BTreeSet::new(),
    };
    for (number, (name, digest)) in (1..).zip(layers) {
        let applied = source
            .verify(name)
            .and_then(|()| decompress(source, name, &mut |content| tree.apply(content, digest)));
        applied.map_err(|error| io::Error::new(error.kind(), format!("layer {number}: {error}")))?;
    }
    let owners = tree.owners.into_iter();
    Ok(owners
        .filter_map(|(path, [user, group, mode])| Some((path.to_str()?.to_owned(), user, group, mode)))
        .collect())
}

fn decompress(
    source: &Source,
    name: &str,
    read: &mut dyn FnMut(&mut dyn Read) -> io::Result<()>,
) -> io::Result<()> {
    let mut magic = [0; 4];
    let _ = source.file(name)?.read_exact(&mut magic);
    let mut file = source.file(name)?;
    match magic {
        ZSTD => read(&mut zstd::Decoder::new(file)?),
        _ if magic.starts_with(&GZIP) => read(&mut MultiGzDecoder::new(file)),
        _ => read(&mut file),
    }
}

/// Creates missing directories, regardless of the umask.
fn create_dirs(dir: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = dir.ancestors().take_while(|dir| !dir.exists()).collect();
    missing.iter().rev().try_for_each(|dir| {
        fs::create_dir(dir).and_then(|()| fs::set_permissions(dir, Permissions::from_mode(0o755)))
    })
}

fn leaves_root(what: &str, path: &Path) -> io::Error {
    invalid(format!(
        "{what} {} leaves the root of the image; rebuild the image without it",
        path.display()
    ))
}

struct Tree<'a> {
    root: &'a Path,
    owners: BTreeMap<PathBuf, [u32; 3]>,
    /// What the current layer has added, with its ancestors. Whiteouts apply only to earlier layers.
    written: BTreeSet<PathBuf>,
}

impl Tree<'_> {
    fn apply(&mut self, content: &mut dyn Read, digest: &str) -> io::Result<()> {
        self.written.clear();
        let mut limited = Limited::new(content)?;
        // Sparse files are larger than their entries.
        let mut left = limited.left;
        let mut hashed = Hashed::new(&mut limited);
        // umoci omits the padding of the last file. The digest still detects a truncated layer.
        let mut padded = BufReader::with_capacity(BUFFER, &mut hashed).chain(&[0; 1024][..]);
        for entry in tar::Archive::new(&mut padded as &mut dyn Read).entries()? {
            let mut entry = entry?;
            spend(&mut left, entry.size())?;
            let path = entry.path()?.into_owned();
            self.add(&path, &mut entry)
                .map_err(|error| match error.raw_os_error() {
                    Some(_) => {
                        io::Error::new(error.kind(), format!("cannot create {}: {error}", path.display()))
                    }
                    None => error,
                })?;
        }
        hashed.verify("its content", digest)
    }

    /// The place of an entry: symbolic links are followed within the root, except for the last part.
    fn place(&self, what: &str, path: &Path) -> io::Result<Option<PathBuf>> {
        if climbs_out(path) {
            return Err(leaves_root(what, path));
        }
        let Some((parent, name)) = path.parent().zip(path.file_name()) else {
            return Ok(None);
        };
        // A link whose target is not in the image is meant for the host's files.
        for ancestor in parent.ancestors() {
            let Some((dir, name)) = ancestor.parent().zip(ancestor.file_name()) else {
                continue;
            };
            let place = resolve(self.root, dir)?.join(name);
            if self.root.join(&place).is_symlink() && !self.root.join(resolve(self.root, &place)?).exists() {
                return Err(leaves_root(what, path));
            }
        }
        Ok(Some(resolve(self.root, parent)?.join(name)))
    }

    fn remove(&mut self, place: &Path) -> io::Result<()> {
        let within = self
            .owners
            .range(place.to_owned()..)
            .map(|(path, _)| path.clone());
        for path in within
            .take_while(|path| path.starts_with(place))
            .collect::<Vec<_>>()
        {
            self.owners.remove(&path);
        }
        remove(&self.root.join(place))
    }

    /// Removes what earlier layers have at `place`.
    fn hide(&mut self, place: &Path) -> io::Result<()> {
        match self.written.contains(place) {
            true => self.hide_within(place),
            false => self.remove(place),
        }
    }

    fn hide_within(&mut self, dir: &Path) -> io::Result<()> {
        if fs::symlink_metadata(self.root.join(dir)).is_ok_and(|about| about.is_dir()) {
            for entry in fs::read_dir(self.root.join(dir))? {
                self.hide(&dir.join(entry?.file_name()))?;
            }
        }
        Ok(())
    }

    fn add(&mut self, path: &Path, entry: &mut Entry<'_, &mut dyn Read>) -> io::Result<()> {
        let kind = entry.header().entry_type();
        let Some(place) = self
            .place("the path", path)?
            .filter(|_| kind != EntryType::XGlobalHeader)
        else {
            return Ok(());
        };
        let (dir, name) = (
            place.parent().unwrap_or(&place),
            place.file_name().unwrap_or_default().as_bytes(),
        );
        match name.strip_prefix(WHITEOUT) {
            _ if name == OPAQUE => return self.hide_within(dir),
            Some(b"" | b"." | b"..") => return Err(leaves_root("the whiteout", path)),
            Some(hidden) => return self.hide(&dir.join(OsStr::from_bytes(hidden))),
            None => {}
        }
        let full = self.root.join(&place);
        create_dirs(&self.root.join(dir))?;
        if !kind.is_dir() || !fs::symlink_metadata(&full).is_ok_and(|about| about.is_dir()) {
            self.remove(&place)?;
        }
        let header = entry.header();
        let id = |id: io::Result<u64>| id.ok().and_then(|id| u32::try_from(id).ok()).unwrap_or(0);
        let (user, group, mode) = (id(header.uid()), id(header.gid()), header.mode()? & 0o7777);
        let modified = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(header.mtime().unwrap_or(0)));
        let target = entry.link_name()?.unwrap_or_default().into_owned();
        // The user must be able to read and remove everything, and must get no set-ID programs.
        let permit = |own: u32| fs::set_permissions(&full, Permissions::from_mode(mode & !SET_ID | own));
        match kind {
            EntryType::Directory => create_dirs(&full).and_then(|()| permit(0o700))?,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                let mut file = File::create_new(&full)?;
                io::copy(entry, &mut file)?;
                // Python compares it with that in its compiled files.
                modified.map_or(Ok(()), |time| file.set_modified(time))?;
                permit(0o400)?;
            }
            EntryType::Symlink if climbs_out(&dir.join(&target)) => {
                return Err(leaves_root("the symbolic link", path));
            }
            EntryType::Symlink => symlink(&target, &full)?,
            EntryType::Link => {
                let original = self
                    .place("the hard link to", &target)?
                    .map(|place| self.root.join(place));
                let original = original.filter(|original| fs::symlink_metadata(original).is_ok());
                fs::hard_link(
                    original.ok_or_else(|| leaves_root("the hard link to", &target))?,
                    &full,
                )?;
            }
            // A container gets its own devices.
            _ => return Ok(()),
        }
        match (user, group, mode & SET_ID) {
            (0, 0, 0) => self.owners.remove(&place),
            _ => self.owners.insert(place.clone(), [user, group, mode]),
        };
        for ancestor in place.ancestors() {
            if !self.written.insert(ancestor.to_owned()) {
                break;
            }
        }
        Ok(())
    }
}
