//! Reading an OCI image layout or a `docker save` archive: its manifest, its configuration and its blobs.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom, Take};
use std::path::{Component, Path, PathBuf};

use flate2::read::MultiGzDecoder;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::layers::Limited;

pub(super) const GZIP: [u8; 2] = [0x1f, 0x8b];
/// The size limit of a manifest or a configuration, as in containerd.
const JSON_MAX: u64 = 8 << 20;
/// How deeply indexes may be nested.
const INDEXES_MAX: usize = 4;
const FIX: &str = "build or save the image again";

/// The files of a layout.
pub(super) enum Source {
    Directory(PathBuf),
    /// A tar file, with the offset and the length of each member.
    Archive(PathBuf, BTreeMap<PathBuf, (u64, u64)>),
}

/// One image of a source.
pub(super) struct Manifest {
    /// The verified configuration.
    pub(super) config: Vec<u8>,
    /// The file of each layer, and the digest of its uncompressed content.
    pub(super) layers: Vec<(String, String)>,
}

pub(super) fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// A reader that hashes what passes through it.
pub(super) struct Hashed<'a>(&'a mut dyn Read, Sha256);

impl<'a> Hashed<'a> {
    pub(super) fn new(inner: &'a mut dyn Read) -> Self {
        Self(inner, Sha256::new())
    }

    /// Reads the rest, and compares the hash with `digest`.
    pub(super) fn verify(mut self, what: &str, digest: &str) -> io::Result<()> {
        io::copy(&mut self, &mut io::sink())?;
        let found = format!("sha256:{}", hex::encode(self.1.finalize()));
        match found == digest {
            true => Ok(()),
            false => Err(invalid(format!(
                "{what} has the wrong digest: {found:.19} instead of {digest:.19}; {FIX}"
            ))),
        }
    }
}

impl Read for Hashed<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        self.1.update(&buffer[..length]);
        Ok(length)
    }
}

fn normalized(name: &Path) -> PathBuf {
    let mut path = PathBuf::new();
    for part in name.components() {
        match part {
            Component::Normal(part) => path.push(part),
            Component::ParentDir => drop(path.pop()),
            _ => {}
        }
    }
    path
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The file of the blob that a descriptor refers to.
fn blob(descriptor: &Value) -> io::Result<String> {
    let digest = text(&descriptor["digest"]);
    let hash = digest.strip_prefix("sha256:").filter(|hash| is_hash(hash));
    let hash = hash.ok_or_else(|| invalid(format!("`{digest:.80}` is not a SHA-256 digest; {FIX}")))?;
    Ok(format!("blobs/sha256/{hash}"))
}

fn is_hash(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// A name without the parts that engines add by default.
fn short_name(name: &str) -> &str {
    let name = ["docker.io/", "localhost/", "library/"]
        .iter()
        .fold(name, |name, it| name.strip_prefix(it).unwrap_or(name));
    name.strip_suffix(":latest").unwrap_or(name)
}

/// This machine, as images name it.
pub(super) fn platform() -> String {
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64le",
        other => other,
    };
    format!("linux/{architecture}")
}

fn platform_of(value: &Value) -> String {
    format!("{}/{}", text(&value["os"]), text(&value["architecture"]))
}

fn wrong_platform(found: &str) -> io::Error {
    invalid(format!(
        "it is for {found}, but this machine is {0}; build or pull it with --platform {0}",
        platform()
    ))
}

/// The only one of the images that the tag selects.
fn select<'a>(
    images: &[&'a Value],
    tag: Option<&str>,
    tags: fn(&Value) -> Vec<&str>,
) -> io::Result<Option<&'a Value>> {
    let has_tag = |image: &&&Value| {
        tag.is_none_or(|tag| {
            tags(image)
                .into_iter()
                .any(|own| short_name(own) == short_name(tag))
        })
    };
    let selected: Vec<&Value> = images.iter().filter(has_tag).copied().collect();
    let is_first =
        |image: &&Value| image["digest"] == selected[0]["digest"] && image["Config"] == selected[0]["Config"];
    if tag.is_none() && (selected.is_empty() || !selected.iter().all(is_first)) {
        let all: Vec<&str> = images.iter().flat_map(|image| tags(image)).collect();
        return Err(invalid(format!(
            "it has {} images ({}); select one with oci:PATH:TAG",
            images.len(),
            all.join(", ")
        )));
    }
    Ok(selected.first().copied())
}

impl Source {
    /// Opens a directory or a tar file. A compressed one is decompressed into `scratch`.
    pub(super) fn open(path: &Path, scratch: &Path) -> io::Result<Self> {
        if path.is_dir() {
            return Ok(Self::Directory(path.to_owned()));
        }
        let not_an_archive = |error| {
            invalid(format!(
                "it is not a complete tar archive ({error:.60}); create one with `docker save`"
            ))
        };
        let (mut path, mut magic) = (path.to_owned(), [0; 2]);
        if File::open(&path)?.read_exact(&mut magic).is_ok() && magic == GZIP {
            let mut content = MultiGzDecoder::new(Box::new(File::open(&path)?) as Box<dyn Read>);
            path = scratch.join("archive.tar");
            io::copy(&mut Limited::new(&mut content)?, &mut File::create(&path)?)?;
        }
        let (mut archive, mut members, mut links) =
            (tar::Archive::new(File::open(&path)?), BTreeMap::new(), Vec::new());
        for entry in archive.entries_with_seek()? {
            let entry = entry.map_err(|error| not_an_archive(error.to_string()))?;
            let name = normalized(&entry.path()?);
            match entry.link_name()? {
                // `docker save` stores a repeated layer as a link.
                Some(target) if entry.header().entry_type().is_symlink() => {
                    links.push((normalized(&name.with_file_name(&*target)), name));
                }
                Some(target) => links.push((normalized(&target), name)),
                None => drop(members.insert(name, (entry.raw_file_position(), entry.size()))),
            }
        }
        for (target, name) in links {
            members
                .get(&target)
                .copied()
                .map(|place| members.insert(name, place));
        }
        Ok(Self::Archive(path, members))
    }

    fn has(&self, name: &str) -> bool {
        self.file(name).is_ok()
    }

    pub(super) fn file(&self, name: &str) -> io::Result<Take<File>> {
        let missing = || invalid(format!("it has no file {name}; {FIX}"));
        let name = normalized(Path::new(name));
        match self {
            Self::Directory(dir) if dir.join(&name).is_file() => {
                Ok(File::open(dir.join(name))?.take(u64::MAX))
            }
            Self::Directory(_) => Err(missing()),
            Self::Archive(path, members) => {
                let ((offset, length), mut file) =
                    (*members.get(&name).ok_or_else(missing)?, File::open(path)?);
                file.seek(SeekFrom::Start(offset))?;
                Ok(file.take(length))
            }
        }
    }

    /// Verifies a file whose name is its digest.
    pub(super) fn verify(&self, name: &str) -> io::Result<()> {
        let stem = Path::new(name)
            .file_stem()
            .and_then(|stem| stem.to_str())
            .unwrap_or_default();
        match stem.strip_prefix("sha256:").unwrap_or(stem) {
            hash if is_hash(hash) => {
                Hashed::new(&mut self.file(name)?).verify("a blob", &format!("sha256:{hash}"))
            }
            _ => Ok(()),
        }
    }

    fn json(&self, name: &str) -> io::Result<(Value, Vec<u8>)> {
        let mut bytes = Vec::new();
        self.file(name)?.take(JSON_MAX).read_to_end(&mut bytes)?;
        self.verify(name)?;
        let value = serde_json::from_slice(&bytes)
            .map_err(|error| invalid(format!("{name} is not valid JSON ({error}); {FIX}")))?;
        Ok((value, bytes))
    }

    /// The image with this tag, if there is one, or else the only one.
    pub(super) fn manifest(&self, tag: Option<&str>) -> io::Result<Option<Manifest>> {
        let files = match (self.has("manifest.json"), self.has("index.json")) {
            (true, _) => self.docker_files(tag)?,
            (false, true) => self.oci_files(tag)?,
            (false, false) => {
                return Err(invalid("it has neither index.json nor manifest.json; create it with `docker save`, not `docker export`".to_owned()));
            }
        };
        let Some((config, layers)) = files else {
            return Ok(None);
        };
        let (parsed, config) = self.json(&config)?;
        if platform_of(&parsed) != platform() {
            return Err(wrong_platform(&platform_of(&parsed)));
        }
        let digests = items(&parsed["rootfs"]["diff_ids"]);
        if digests.len() != layers.len() {
            return Err(invalid(format!(
                "it has {} layers, but {} digests of layers; {FIX}",
                layers.len(),
                digests.len()
            )));
        }
        let layers = layers
            .into_iter()
            .zip(digests.iter().map(|digest| text(digest).to_owned()))
            .collect();
        Ok(Some(Manifest { config, layers }))
    }

    /// The names of the configuration and the layers.
    fn docker_files(&self, tag: Option<&str>) -> io::Result<Option<(String, Vec<String>)>> {
        let (manifest, _) = self.json("manifest.json")?;
        let images: Vec<&Value> = items(&manifest).iter().collect();
        let image = select(&images, tag, |image| {
            items(&image["RepoTags"]).iter().map(text).collect()
        })?;
        let name = |value: &Value| text(value).to_owned();
        Ok(image.map(|image| {
            (
                name(&image["Config"]),
                items(&image["Layers"]).iter().map(name).collect(),
            )
        }))
    }

    fn oci_files(&self, mut tag: Option<&str>) -> io::Result<Option<(String, Vec<String>)>> {
        let (mut document, _) = self.json("index.json")?;
        for _ in 0..INDEXES_MAX {
            let all = items(&document["manifests"]);
            let fits =
                |image: &&Value| image["platform"].is_null() || platform_of(&image["platform"]) == platform();
            let images: Vec<&Value> = all.iter().filter(fits).collect();
            if let ([first, ..], []) = (all, &images[..]) {
                return Err(wrong_platform(&platform_of(&first["platform"])));
            }
            let selected = select(&images, tag.take(), |image| {
                let keys = ["org.opencontainers.image.ref.name", "io.containerd.image.name"];
                keys.iter()
                    .filter_map(|key| image["annotations"][key].as_str())
                    .collect()
            });
            let Some(selected) = selected? else {
                return Ok(None);
            };
            (document, _) = self.json(&blob(selected)?)?;
            if document["manifests"].is_null() {
                let layers = items(&document["layers"])
                    .iter()
                    .map(blob)
                    .collect::<io::Result<_>>()?;
                return Ok(Some((blob(&document["config"])?, layers)));
            }
        }
        Err(invalid(format!(
            "its indexes are nested more than {INDEXES_MAX} deep; {FIX}"
        )))
    }
}
