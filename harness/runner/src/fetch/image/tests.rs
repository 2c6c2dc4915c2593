use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::json;
use tar::{EntryType, Header};
use tempfile::TempDir;

use super::*;

/// A layer. An entry is `DIRECTORY/`, `FILE=CONTENT`, `LINK->TARGET` or `HARD_LINK=>TARGET`. A file called `su` is set-user-ID.
fn layer(entries: &str) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for entry in entries.split(' ') {
        let kinds = [
            ("->", EntryType::Symlink),
            ("=>", EntryType::Link),
            ("=", EntryType::Regular),
        ];
        let parts = kinds
            .iter()
            .find_map(|(sign, kind)| Some((*kind, entry.split_once(sign)?)));
        let (kind, (path, rest)) = parts.unwrap_or((EntryType::Directory, (entry, "")));
        let (content, target) = if kind.is_file() { (rest, "") } else { ("", rest) };
        let mut header = Header::new_gnu();
        // The setters reject the paths that are to be tested.
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(if path == "su" { 0o4755 } else { 0o755 });
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content.as_bytes()).unwrap();
    }
    builder.into_inner().unwrap()
}

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(bytes)))
}

/// An OCI layout, beside which its image is unpacked.
struct Layout(TempDir);

impl Layout {
    /// It has one image with the tag `v1`. `change` can modify its configuration.
    fn new(layers: &[&str], change: fn(&mut Value)) -> Self {
        let layout = Self(tempfile::tempdir().unwrap());
        fs::create_dir_all(layout.path("layout/blobs/sha256")).unwrap();
        let layers: Vec<_> = layers.iter().map(|entries| layer(entries)).collect();
        let digests: Vec<_> = layers.iter().map(|layer| digest(layer)).collect();
        let architecture = source::platform().replace("linux/", "");
        let mut config =
            json!({"os": "linux", "architecture": architecture, "rootfs": {"diff_ids": digests}});
        change(&mut config);
        let compressed = layers.iter().map(|layer| {
            let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(layer).unwrap();
            layout.blob(&encoder.finish().unwrap())
        });
        let manifest = json!({"config": layout.blob(config.to_string().as_bytes()), "layers": compressed.collect::<Vec<_>>()});
        let mut descriptor = layout.blob(manifest.to_string().as_bytes());
        descriptor["annotations"] = json!({"org.opencontainers.image.ref.name": "v1"});
        fs::write(
            layout.path("layout/index.json"),
            json!({"manifests": [descriptor]}).to_string(),
        )
        .unwrap();
        layout
    }

    fn of(layers: &[&str]) -> Self {
        Self::new(layers, |_| {})
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn blob(&self, bytes: &[u8]) -> Value {
        fs::write(
            self.path("layout/blobs").join(digest(bytes).replace(':', "/")),
            bytes,
        )
        .unwrap();
        json!({"digest": digest(bytes)})
    }

    fn unpack(&self) -> io::Result<Vec<Owner>> {
        let source = Source::open(&self.path("layout"), self.0.path())?;
        assert!(source.manifest(Some("v2"))?.is_none());
        layers::unpack(
            &source,
            &source.manifest(Some("v1"))?.unwrap().layers,
            &self.path("root"),
        )
    }

    /// The files below a directory, each as `PATH=CONTENT`. Symbolic links are omitted.
    fn files(&self, dir: &str) -> Vec<String> {
        let mut files = Vec::new();
        for entry in fs::read_dir(self.path(dir)).unwrap().map(|entry| entry.unwrap()) {
            let (path, kind) = (
                format!("{dir}/{}", entry.file_name().display()),
                entry.file_type().unwrap(),
            );
            if kind.is_dir() {
                files.extend(self.files(&path));
            } else if kind.is_file() {
                files.push(format!("{path}={}", fs::read_to_string(entry.path()).unwrap()));
            }
        }
        files.sort_unstable();
        files
    }
}

#[test]
fn later_layers_replace_and_hide_files() {
    let layout = Layout::of(&[
        "a=1 b=1 dir/x=1 dir/sub/y=1 gone/x=1 usr/lib/ lib->/usr/lib was-dir/x=1",
        "a=2 .wh.b= dir/new=2 dir/.wh..wh..opq= .wh.gone= lib/z=2 hard=>a was-dir=2 own=2 .wh.own=",
    ]);
    layout.unpack().unwrap();
    assert_eq!(
        layout.files("root"),
        [
            "root/a=2",
            "root/dir/new=2",
            "root/hard=2",
            "root/own=2",
            "root/usr/lib/z=2",
            "root/was-dir=2"
        ]
    );
}

#[test]
fn set_id_bits_are_recorded_and_not_stored() {
    let layout = Layout::of(&["su=1"]);
    assert_eq!(layout.unpack().unwrap(), [("su".to_owned(), 0, 0, 0o4755)]);
    assert_eq!(
        fs::metadata(layout.path("root/su")).unwrap().permissions().mode() & 0o7777,
        0o755
    );
}

#[test]
fn no_path_or_link_leaves_the_root() {
    let outside = Layout::of(&[]);
    fs::create_dir(outside.path("user")).unwrap();
    fs::write(outside.path("user/file"), "kept").unwrap();
    for layers in [
        "../x=1",
        "a/../../x=1",
        "up->..",
        "out->USER out/file=1",
        "out->USER|out/x=1",
        "out->USER|out/.wh.file=",
        "out->USER|out/.wh..wh..opq=",
        "hard=>USER/file",
        "hard=>../layout/index.json",
        "out->USER hard=>out/file",
        ".wh...=",
    ] {
        let layers = layers.replace("USER", outside.path("user").to_str().unwrap());
        let layout = Layout::of(&layers.split('|').collect::<Vec<_>>());
        let error = layout.unpack().unwrap_err().to_string();
        assert!(
            error.contains("leaves the root of the image"),
            "{layers}: {error}"
        );
        assert_eq!(fs::read_dir(layout.path("")).unwrap().count(), 2, "{layers}");
    }
    // An entry replaces a link, and is not written through it.
    let layout = Layout::of(&[&format!("out->{} out=1", outside.path("user/file").display())]);
    layout.unpack().unwrap();
    assert_eq!(layout.files("root"), ["root/out=1"]);
    assert_eq!(outside.files("user"), ["user/file=kept"]);
}

#[test]
fn every_digest_is_verified() {
    let wrong_content = Layout::new(&["a=1"], |config| {
        config["rootfs"]["diff_ids"][0] = digest(b"other").into();
    });
    assert!(
        wrong_content
            .unpack()
            .unwrap_err()
            .to_string()
            .contains("layer 1: its content has the wrong digest")
    );
    // The manifest, the configuration and the layer.
    for index in 0..3 {
        let layout = Layout::of(&["a=1"]);
        let mut blobs: Vec<_> = fs::read_dir(layout.path("layout/blobs/sha256"))
            .unwrap()
            .map(|it| it.unwrap().path())
            .collect();
        blobs.sort_unstable();
        File::options()
            .append(true)
            .open(&blobs[index])
            .unwrap()
            .write_all(b" ")
            .unwrap();
        assert!(
            layout
                .unpack()
                .unwrap_err()
                .to_string()
                .contains("a blob has the wrong digest")
        );
    }
}

#[test]
fn another_architecture_is_rejected() {
    let layout = Layout::new(&["a=1"], |config| config["architecture"] = "mips".into());
    assert!(
        layout
            .unpack()
            .unwrap_err()
            .to_string()
            .starts_with("it is for linux/mips, but this machine is")
    );
}
