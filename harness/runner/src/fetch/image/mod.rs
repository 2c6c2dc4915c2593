//! Container images, unpacked into the cache.
//!
//! ```text
//! images/ID/rootfs        all layers, applied in order; every file belongs to the user
//! images/ID/config.json   the image's configuration. Runs hold a shared lock on it, and its time is that of the last use
//! images/ID/owners.json   the owners and set-ID bits that a run restores in each node's overlay
//! images/known/HASH       the ID of the image that an archive or a name had
//! ```

mod engines;
mod layers;
pub(crate) mod paths;
mod source;

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use serde_json::Value;
use sha2::{Digest as _, Sha256};

pub use layers::MAX_LAYER;
pub(crate) use layers::Owner;

use crate::failure::{Failure, Result};
use crate::output;
use source::Source;

/// The environment variable that lists archives and layouts in which names are looked up first.
pub const IMAGES: &str = "SPLITBRAIN_IMAGES";
const CONFIG: &str = "config.json";
const OWNERS: &str = "owners.json";
/// Stored in place of an ID if an archive lacks a tag.
const NO_IMAGE: &str = "none";
const ROOTFS: &str = "rootfs";

/// An image in the cache.
#[derive(Debug)]
pub(crate) struct Image {
    /// The SHA-256 of its configuration.
    pub(crate) id: String,
    /// The `config` object of that configuration.
    pub(crate) config: Value,
    dir: PathBuf,
    _lock: File,
}

impl Image {
    pub(crate) fn rootfs(&self) -> PathBuf {
        self.dir.join(ROOTFS)
    }

    pub(crate) fn owners(&self) -> io::Result<Vec<Owner>> {
        Ok(serde_json::from_str(&fs::read_to_string(self.dir.join(OWNERS))?)?)
    }

    fn open(id: &str) -> Option<Self> {
        let dir = cache().join(id);
        let lock = File::open(dir.join(CONFIG)).ok()?;
        lock.lock_shared().ok()?;
        // `gc` may have removed it before the lock was granted.
        let mut config: Value = serde_json::from_str(&fs::read_to_string(dir.join(CONFIG)).ok()?).ok()?;
        let _ = lock.set_modified(SystemTime::now());
        Some(Self {
            id: id.to_owned(),
            config: config.get_mut("config").map(Value::take).unwrap_or_default(),
            dir,
            _lock: lock,
        })
    }
}

/// The directory of unpacked images.
pub(crate) fn cache() -> PathBuf {
    super::cache().join("images")
}

/// The images that this process has resolved, each with its reference and the directory that it is relative to.
static RESOLVED: Mutex<Vec<(String, PathBuf, Arc<Image>)>> = Mutex::new(Vec::new());

/// The same with the ID of each image, for [`restore`] in a process that continues this run.
pub(crate) type Resolved = Vec<(String, PathBuf, String)>;

pub(crate) fn resolved() -> Resolved {
    let resolved = RESOLVED.lock().unwrap_or_else(PoisonError::into_inner);
    resolved
        .iter()
        .map(|(reference, dir, image)| (reference.clone(), dir.clone(), image.id.clone()))
        .collect()
}

pub(crate) fn restore(images: Resolved) {
    let open =
        |(reference, dir, id): (String, PathBuf, String)| Some((reference, dir, Arc::new(Image::open(&id)?)));
    RESOLVED
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .extend(images.into_iter().filter_map(open));
}

/// The image that `reference` names, from the cache if possible. Paths are relative to `dir`. `build` is the command that builds
/// it, if any. A process resolves each reference once, so a run needs no engine inside its sandbox.
pub(crate) fn get(reference: &str, build: &str, dir: &Path) -> Result<Arc<Image>> {
    let mut resolved = RESOLVED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((.., image)) = resolved.iter().find(|it| it.0 == reference && it.1 == dir) {
        return Ok(Arc::clone(image));
    }
    let image = match local_path(reference) {
        Some((path, tag)) => {
            from_path(&dir.join(path).components().collect::<PathBuf>(), tag).and_then(|image| {
                image.ok_or_else(|| {
                    Failure::Input("it has no image with this tag; correct the tag".to_owned())
                })
            })
        }
        None => from_name(reference, build),
    };
    let image = Arc::new(image.map_err(|failure| match failure {
        Failure::Input(problem) => Failure::Input(format!("cannot use the image {reference}: {problem}")),
        other => other,
    })?);
    resolved.push((reference.to_owned(), dir.to_owned(), Arc::clone(&image)));
    Ok(image)
}

/// The path and the tag, unless the reference is a name. The prefixes are those of skopeo.
fn local_path(reference: &str) -> Option<(&str, Option<&str>)> {
    let prefixed = ["oci:", "oci-archive:", "docker-archive:"]
        .iter()
        .find_map(|prefix| reference.strip_prefix(prefix));
    let is_path = reference.starts_with(['.', '/'])
        || [".tar", ".tar.gz", ".tgz"]
            .iter()
            .any(|end| reference.ends_with(end));
    match prefixed {
        Some(rest) => Some(
            rest.split_once(':')
                .map_or((rest, None), |(path, tag)| (path, Some(tag))),
        ),
        None => is_path.then_some((reference, None)),
    }
}

fn from_name(name: &str, build: &str) -> Result<Image> {
    let listed = std::env::var_os(IMAGES).unwrap_or_default();
    for path in std::env::split_paths(&listed).filter(|path| !path.as_os_str().is_empty()) {
        if let Some(image) = from_path(&path, Some(name))? {
            return Ok(image);
        }
    }
    engines::fetch(name, build)
}

/// The image of an archive or a layout; `None` if it has none with this tag.
fn from_path(path: &Path, tag: Option<&str>) -> Result<Option<Image>> {
    let unreadable = |error| {
        Failure::Input(format!(
            "cannot read {}: {error}; correct the path",
            path.display()
        ))
    };
    let about = fs::metadata(path).map_err(unreadable)?;
    // A compressed archive takes seconds to read. A layout can change without a trace in its directory's times.
    let key = format!(
        "{:?}",
        (
            path,
            tag,
            about.ino(),
            about.len(),
            about.ctime(),
            about.ctime_nsec()
        )
    );
    let key = about.is_file().then_some(key.as_str());
    if let Some(image) = key.and_then(known) {
        return Ok(Some(image));
    }
    if key.is_some_and(|key| fs::read_to_string(known_path(key)).is_ok_and(|id| id == NO_IMAGE)) {
        return Ok(None);
    }
    Workspace::lock()?.import(path, tag, key)
}

fn known_path(key: &str) -> PathBuf {
    cache().join("known").join(hex::encode(Sha256::digest(key)))
}

/// The image that was imported under this key, if it is still cached.
fn known(key: &str) -> Option<Image> {
    Image::open(&fs::read_to_string(known_path(key)).ok()?)
}

fn unwritable(error: &io::Error) -> Failure {
    Failure::Host {
        problem: format!("cannot write {}: {error}", cache().display()),
        fix: Some(
            "free disk space with `splitbrain gc --images`, or export SPLITBRAIN_CACHE=/another/directory"
                .to_owned(),
        ),
    }
}

/// The exclusive right to change the cache, and an empty directory in it.
struct Workspace {
    dir: PathBuf,
    _lock: File,
}

impl Workspace {
    fn lock() -> Result<Self> {
        let create = || {
            // Images have directories that everybody can write to.
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(cache().join("known"))?;
            let lock = File::create(cache().join(".lock"))?;
            lock.lock()?;
            let dir = cache().join(".part");
            // A process that was killed may have left it.
            paths::remove(&dir)?;
            fs::create_dir(&dir).map(|()| Self { dir, _lock: lock })
        };
        create().map_err(|error| unwritable(&error))
    }

    /// Unpacks an image unless it is cached, and remembers it under `key`.
    fn import(&self, path: &Path, tag: Option<&str>, key: Option<&str>) -> Result<Option<Image>> {
        let invalid = |error: io::Error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => unwritable(&error),
            _ => Failure::Input(error.to_string()),
        };
        let remember = |id: &str| {
            key.map_or(Ok(()), |key| fs::write(known_path(key), id))
                .map_err(|error| unwritable(&error))
        };
        let source = Source::open(path, &self.dir).map_err(invalid)?;
        let Some(manifest) = source.manifest(tag).map_err(invalid)? else {
            return remember(NO_IMAGE).map(|()| None);
        };
        let (id, part) = (
            hex::encode(Sha256::digest(&manifest.config)),
            self.dir.join("image"),
        );
        if !cache().join(&id).join(CONFIG).exists() {
            output::note(&format!(
                "unpacking the image {}",
                tag.map_or_else(|| path.display().to_string(), str::to_owned)
            ));
            let owners = layers::unpack(&source, &manifest.layers, &part.join(ROOTFS)).map_err(invalid)?;
            let store = || {
                fs::write(part.join(OWNERS), serde_json::to_vec(&owners)?)?;
                fs::write(part.join(CONFIG), &manifest.config)?;
                paths::remove(&cache().join(&id))?;
                fs::rename(&part, cache().join(&id))
            };
            store().map_err(|error| unwritable(&error))?;
        }
        remember(&id)?;
        Image::open(&id)
            .map(Some)
            .ok_or_else(|| unwritable(&io::Error::other("an image in it cannot be read")))
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        let _ = paths::remove(&self.dir);
    }
}

/// Removes the images that no run is using, or has used within `age`. Returns their number and their size in bytes.
///
/// # Errors
/// [`Failure::Host`] if the cache cannot be changed.
pub fn collect(age: Duration) -> Result<(u64, u64)> {
    if !cache().exists() {
        return Ok((0, 0));
    }
    let workspace = Workspace::lock()?;
    let remove = || {
        let (mut count, mut bytes) = (0, 0);
        for entry in fs::read_dir(cache())? {
            let entry = entry?;
            let Ok(config) = File::open(entry.path().join(CONFIG)) else {
                continue;
            };
            if config.metadata()?.modified()?.elapsed().unwrap_or_default() >= age
                && config.try_lock().is_ok()
            {
                (count, bytes) = (count + 1, bytes + paths::size(&entry.path())?);
                fs::rename(entry.path(), workspace.dir.join(entry.file_name()))?;
            }
        }
        for entry in fs::read_dir(cache().join("known"))? {
            let path = entry?.path();
            if !cache().join(fs::read_to_string(&path)?).join(CONFIG).exists() {
                fs::remove_file(path)?;
            }
        }
        Ok((count, bytes))
    };
    remove().map_err(|error| unwritable(&error))
}

#[cfg(test)]
mod tests;
