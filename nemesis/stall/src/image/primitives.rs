//! Recognizes the functions with which threads synchronize, such as those that release a lock.

use std::collections::{HashMap, HashSet};

use iced_x86::{Decoder, DecoderOptions};
use object::{Object as _, ObjectSymbol as _, ObjectSymbolTable as _, RelocationTarget};

use super::functions::{self, Function};
use super::sites::{self, Predecessor};
use super::{Elf, Image};

/// The prefixes of such functions in the C library.
const IMPORTED: [&str; 5] = [
    "pthread_cond_",
    "pthread_mutex_",
    "pthread_rwlock_",
    "pthread_spin_",
    "sem_",
];
/// The stub that calls a shared library has its jump within this many bytes.
const STUB_BYTES: u64 = 11;

pub(super) struct Primitives<'a> {
    image: &'a Image,
    functions: &'a [Function],
    /// Where the dynamic linker stores the addresses of the imported ones.
    slots: HashSet<u64>,
    /// The result for each function that has been decoded.
    decoded: HashMap<u64, bool>,
}

impl<'a> Primitives<'a> {
    pub(super) fn new(image: &'a Image, functions: &'a [Function]) -> Self {
        Self {
            image,
            functions,
            slots: slots(&image.elf).unwrap_or_default(),
            decoded: HashMap::new(),
        }
    }

    /// Whether this is an atomic operation, or a call of a function that has one.
    pub(super) fn includes(&mut self, instruction: Predecessor) -> bool {
        let Predecessor::Call(target) = instruction else {
            return instruction == Predecessor::Atomic;
        };
        let decode = || {
            let end = functions::at(self.functions, target).map(|it| it.end);
            let code = self
                .image
                .bytes(target, end.map_or(STUB_BYTES, |end| end - target));
            Decoder::with_ip(64, code.unwrap_or_default(), target, DecoderOptions::NONE)
                .iter()
                .any(|it| sites::is_atomic(&it) || self.slots.contains(&sites::target(&it)))
        };
        self.slots.contains(&target) || *self.decoded.entry(target).or_insert_with(decode)
    }
}

fn slots(elf: &Elf) -> Option<HashSet<u64>> {
    let symbols = elf.dynamic_symbol_table()?;
    let is_primitive = |target| match target {
        RelocationTarget::Symbol(index) => {
            let name = symbols.symbol_by_index(index).and_then(|it| it.name());
            name.is_ok_and(|name| IMPORTED.iter().any(|it| name.starts_with(it)))
        }
        _ => false,
    };
    let imports = elf
        .dynamic_relocations()?
        .filter(|(_, it)| is_primitive(it.target()));
    Some(imports.map(|(slot, _)| slot).collect())
}

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use std::process::Command;

    use super::*;

    const SOURCE: &str = "
        #include <pthread.h>
        #include <unistd.h>
        pthread_mutex_t mutex;
        _Atomic int counter;
        void increment(void) { counter++; }
        void calls_atomic(void) { increment(); }
        void unlocks(void) { pthread_mutex_unlock(&mutex); }
        void computes(void) { getpid(); }
        int main(void) { computes(); }";

    #[test]
    fn atomic_operations_their_functions_and_the_locks_of_the_c_library_synchronize() {
        for flag in ["-fplt", "-fno-plt", "-fcf-protection"] {
            let directory = tempfile::tempdir().unwrap();
            std::fs::write(directory.path().join("main.c"), SOURCE).unwrap();
            let mut compiler = Command::new("cc");
            compiler
                .args([flag, "-pthread", "main.c"])
                .current_dir(&directory);
            assert!(compiler.status().unwrap().success());
            let image = Image::open(directory.path().join("a.out").to_str().unwrap(), "a.out").unwrap();
            let synchronizes = |function: &str| {
                let sites = image.sites(&[function.to_owned()]);
                sites.iter().any(|site| image.follows_synchronization(*site))
            };
            let functions = ["increment", "calls_atomic", "unlocks", "computes", "main"];
            assert_eq!(
                functions.map(synchronizes),
                [true, true, true, false, false],
                "{flag}"
            );
        }
    }
}
