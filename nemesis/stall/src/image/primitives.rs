//! Recognizes the functions with which threads synchronize, such as those that release a lock.

use std::collections::{HashMap, HashSet};

use iced_x86::{Decoder, DecoderOptions, Instruction};
use object::{Object as _, ObjectSymbol as _, ObjectSymbolTable as _, RelocationTarget};

use super::functions::{self, Function};
use super::sites::{self, Callee, Predecessor};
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

    /// Whether this is an atomic operation or a call of an imported primitive, or a call of a function that has either.
    pub(super) fn includes(&mut self, instruction: Predecessor) -> bool {
        match instruction {
            Predecessor::Call(callee @ Callee::Code(address)) => {
                if let Some(known) = self.decoded.get(&address) {
                    return *known;
                }
                let synchronizes = |it| sites::is_atomic(&it) || self.is_imported(sites::callee(&it));
                let result = match functions::at(self.functions, address) {
                    Some(function) => self.decode(address, function.end - address).any(synchronizes),
                    None => self.is_imported(callee),
                };
                self.decoded.insert(address, result);
                result
            }
            Predecessor::Call(callee) => self.is_imported(callee),
            Predecessor::Atomic => true,
            Predecessor::Other => false,
        }
    }

    /// Whether this is the slot of an imported primitive, or its stub.
    fn is_imported(&self, callee: Callee) -> bool {
        let is_slot = |callee| matches!(callee, Callee::Slot(slot) if self.slots.contains(&slot));
        match callee {
            Callee::Code(stub) if functions::at(self.functions, stub).is_none() => self
                .decode(stub, STUB_BYTES)
                .any(|it| is_slot(sites::callee(&it))),
            _ => is_slot(callee),
        }
    }

    fn decode(&self, address: u64, bytes: u64) -> impl Iterator<Item = Instruction> {
        let code = self.image.bytes(address, bytes).unwrap_or_default();
        Decoder::with_ip(64, code, address, DecoderOptions::NONE).into_iter()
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
        void calls_wrapper(void) { unlocks(); }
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
            let functions = [
                "increment",
                "calls_atomic",
                "unlocks",
                "calls_wrapper",
                "computes",
                "main",
            ];
            assert_eq!(
                functions.map(synchronizes),
                [true, true, true, true, false, false],
                "{flag}"
            );
        }
    }
}
