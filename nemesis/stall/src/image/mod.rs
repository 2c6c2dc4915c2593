//! An executable or a shared library: its functions, its sites, and their places in the source. All addresses are those in
//! the file.

mod debug_info;
mod functions;
mod go;
mod primitives;
mod sites;

use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::io::{self, Read as _};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::sync::{LazyLock, Mutex, OnceLock};

use object::read::elf::ElfFile64;
use object::{Architecture, Endianness, Object as _, ObjectSection as _, ObjectSegment as _, SectionKind};

use self::debug_info::DebugInfo;
use self::functions::{Function, Origin};
use self::go::GoTable;
use self::primitives::Primitives;
use crate::node::lock;
use crate::place::Place;

type Elf = ElfFile64<'static, Endianness>;

/// The device and the inode of a file, and the time of its last change.
type FileVersion = (u64, u64, i64, i64);

/// Each file is read once, and kept until the tracer exits.
static IMAGES: LazyLock<Mutex<HashMap<FileVersion, &'static Image>>> = LazyLock::new(Mutex::default);

pub(crate) struct Image {
    /// Its file name.
    pub(crate) name: String,
    elf: Elf,
    code: OnceLock<Code>,
    debug_info: OnceLock<Option<Mutex<DebugInfo>>>,
    /// The sites that each name selects.
    named: Mutex<HashMap<String, Vec<u64>>>,
}

struct Code {
    /// The functions that can have breakpoints, in order.
    functions: Vec<Function>,
    /// In order.
    sites: Vec<u64>,
    /// Those that follow a synchronization, in order.
    after_synchronization: Vec<u64>,
    go: Option<GoTable>,
}

/// Reads a file for the rest of the process's life. A mapping would not do, because a script may overwrite the file.
fn read(mut file: File) -> io::Result<Elf> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let bytes: &[u8] = bytes.leak();
    let elf = Elf::parse(bytes).ok();
    elf.filter(|it| it.architecture() == Architecture::X86_64)
        .ok_or_else(|| io::Error::other("it is not an x86-64 program"))
}

impl Image {
    pub(crate) fn open(path: &str, name: &str) -> io::Result<&'static Self> {
        let file = File::open(path)?;
        let id = file
            .metadata()
            .map(|it| (it.dev(), it.ino(), it.ctime(), it.ctime_nsec()))?;
        // The nodes start at once, and must not each read the file.
        let mut images = lock(&IMAGES);
        if let Some(image) = images.get(&id) {
            return Ok(image);
        }
        let image = Self {
            name: name.to_owned(),
            elf: read(file)?,
            code: OnceLock::new(),
            debug_info: OnceLock::new(),
            named: Mutex::default(),
        };
        Ok(images.entry(id).or_insert_with(|| Box::leak(Box::new(image))))
    }

    fn code(&self) -> &Code {
        self.code.get_or_init(|| {
            let (go, mut sites) = (GoTable::new(&self.elf), Vec::new());
            let all = functions::all(&self.elf, go.as_ref());
            let mut functions = Vec::from_iter(all.iter().copied().filter(|it| !it.is_excluded()));
            functions.retain(|function| {
                let code = self.bytes(function.start, function.end - function.start);
                let found = code.and_then(|code| sites::find(code, function.start));
                found.map(|found| sites.extend(found)).is_some()
            });
            let mut primitives = Primitives::new(self, &all);
            let after_synchronization = sites.iter().filter(|it| primitives.includes(it.follows));
            Code {
                functions,
                after_synchronization: after_synchronization.map(|it| it.address).collect(),
                sites: sites.iter().map(|it| it.address).collect(),
                go,
            }
        })
    }

    pub(crate) fn bytes(&self, address: u64, count: u64) -> Option<&'static [u8]> {
        let mut segments = self.elf.segments();
        segments.find_map(|segment| segment.data_range(address, count).ok().flatten())
    }

    /// The address and the offset of the last section with code that begins at one of these offsets in the file.
    pub(crate) fn code_among(&self, offsets: Range<u64>) -> Option<(u64, u64)> {
        let code = self.elf.sections().filter(|it| it.kind() == SectionKind::Text);
        let starts = code.filter_map(|it| Some((it.address(), it.file_range()?.0)));
        starts.filter(|(_, offset)| offsets.contains(offset)).last()
    }

    /// Reads what its first stall would need, and returns whether it has sites.
    pub(crate) fn prepare(&self) -> bool {
        self.code().sites.first().map(|site| self.places(*site)).is_some()
    }

    /// Whether it is a Go program. It does not decode a file in which nothing can have been armed.
    pub(crate) fn is_go(&self) -> bool {
        self.code.get().is_some_and(|code| code.go.is_some())
    }

    /// Whether this is a site. It does not decode a file in which nothing can have been armed.
    pub(crate) fn is_site(&self, address: u64) -> bool {
        self.code
            .get()
            .is_some_and(|code| code.sites.binary_search(&address).is_ok())
    }

    /// The same for the first instruction of a function.
    pub(crate) fn is_entry(&self, address: u64) -> bool {
        self.code.get().is_some() && self.function_at(address).is_some_and(|it| it.start == address)
    }

    /// Whether this site follows an atomic operation, or the call of a function such as `pthread_mutex_unlock`.
    pub(crate) fn follows_synchronization(&self, site: u64) -> bool {
        self.code().after_synchronization.binary_search(&site).is_ok()
    }

    /// The first instruction of each function.
    pub(crate) fn entries(&self) -> impl Iterator<Item = u64> {
        self.code().functions.iter().map(|function| function.start)
    }

    /// The sites in the functions or on the lines with these names, or all if there are no names.
    pub(crate) fn sites(&self, names: &[String]) -> Vec<u64> {
        let all = &self.code().sites;
        if names.is_empty() {
            return all.clone();
        }
        let (mut named, mut sites) = (lock(&self.named), BTreeSet::new());
        let new = Vec::from_iter(names.iter().filter(|name| !named.contains_key(*name)));
        named.extend(new.iter().map(|name| ((*name).clone(), Vec::new())));
        for site in all.iter().filter(|_| !new.is_empty()) {
            let places = self.places(site - 1);
            for name in new
                .iter()
                .filter(|name| places.iter().any(|it| it.is_named(name)))
            {
                named.entry((*name).clone()).or_default().push(*site);
            }
        }
        sites.extend(names.iter().flat_map(|name| &named[name]));
        sites.into_iter().collect()
    }

    /// The place of the instruction before a site; `None` if that belongs to a standard library.
    pub(crate) fn place_of_site(&self, site: u64) -> Option<Place> {
        self.places(site - 1).into_iter().next()
    }

    /// The name of the function that begins here; `None` if it belongs to a standard library.
    pub(crate) fn name_of_entry(&self, entry: u64) -> Option<String> {
        let function = self.function_at(entry)?;
        let name = function.name(&self.name);
        let is_rust_library = ["alloc::", "core::", "std::"]
            .iter()
            .any(|it| name.starts_with(it));
        (!is_rust_library && !self.places(entry).is_empty()).then_some(name)
    }

    fn function_at(&self, address: u64) -> Option<&Function> {
        functions::at(&self.code().functions, address)
    }

    /// The places of an instruction outside standard libraries, from the innermost inlined function to the outermost.
    fn places(&self, address: u64) -> Vec<Place> {
        let Some(function) = self.function_at(address) else {
            return Vec::new();
        };
        if let (Origin::Go { record, .. }, Some(go)) = (function.origin, &self.code().go) {
            let line = go.line(record, address - function.start);
            return vec![Place::new(function.name(&self.name), line)];
        }
        let debug_info = self
            .debug_info
            .get_or_init(|| DebugInfo::new(&self.elf).map(Mutex::new));
        let places = debug_info.as_ref().and_then(|it| lock(it).places(address));
        places.unwrap_or_else(|| vec![Place::new(function.name(&self.name), None)])
    }
}
