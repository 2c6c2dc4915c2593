//! The bounds and the names of functions. A stripped program still has Go's function table, or its unwind tables.

use addr2line::gimli::{self, UnwindSection as _};
use object::{Object as _, ObjectSection as _, ObjectSymbol as _, SectionKind, SymbolKind};

use super::Elf;
use super::go::{self, GoTable};
use crate::place::short_name;

/// V8 copies the functions with this prefix to other addresses, where their breakpoints would not be recognized.
const COPIED_BY_V8: &str = "Builtins_";

#[derive(Clone, Copy)]
pub(super) struct Function {
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) origin: Origin,
}

/// The table that lists a function.
#[derive(Clone, Copy)]
pub(super) enum Origin {
    Go { name: &'static str, record: u32 },
    Symbol(&'static str),
    UnwindTable,
}

impl Function {
    /// `file` is the name of its image.
    pub(super) fn name(&self, file: &str) -> String {
        match self.origin {
            Origin::Go { name, .. } => short_name(name),
            Origin::Symbol(symbol) => short_name(&addr2line::demangle_auto(symbol.into(), None)),
            Origin::UnwindTable => format!("{file}+{:#x}", self.start),
        }
    }

    /// Whether it gets no breakpoints, because it belongs to Go's standard library or may be copied.
    pub(super) fn is_excluded(&self) -> bool {
        match self.origin {
            Origin::Go { name, .. } => go::is_standard(name),
            Origin::Symbol(symbol) => symbol.starts_with(COPIED_BY_V8),
            Origin::UnwindTable => false,
        }
    }
}

/// The functions in order. None overlaps another.
pub(super) fn all(elf: &Elf, go: Option<&GoTable>) -> Vec<Function> {
    let mut functions = go.map(GoTable::functions).unwrap_or_default();
    functions.extend(of_symbols(elf));
    functions.extend(of_unwind_table(elf).unwrap_or_default());
    // The stubs that call shared libraries are not functions of the program.
    let is_code = |it: &object::read::elf::ElfSection64<'_, '_>| {
        it.kind() == SectionKind::Text && !it.name().is_ok_and(|name| name.starts_with(".plt"))
    };
    let code = Vec::from_iter(elf.sections().filter(is_code).map(|it| (it.address(), it.size())));
    functions.retain(|it| {
        let contains =
            |(start, size): &(u64, u64)| *start <= it.start && it.end <= start.saturating_add(*size);
        it.start < it.end && code.iter().any(contains)
    });
    // The sort is stable, so of two entries for one function, that of the more informative table remains.
    functions.sort_by_key(|it| it.start);
    functions.dedup_by(|later, earlier| later.start < earlier.end);
    functions
}

/// The one among these ordered functions that contains an address.
pub(super) fn at(functions: &[Function], address: u64) -> Option<&Function> {
    let function = functions[..functions.partition_point(|it| it.start <= address)].last()?;
    (address < function.end).then_some(function)
}

fn of_symbols(elf: &Elf) -> impl Iterator<Item = Function> {
    let symbols = elf.symbols().chain(elf.dynamic_symbols());
    symbols
        .filter(|it| it.kind() == SymbolKind::Text)
        .filter_map(|symbol| {
            Some(Function {
                start: symbol.address(),
                end: symbol.address().checked_add(symbol.size())?,
                origin: Origin::Symbol(symbol.name().ok()?),
            })
        })
}

fn of_unwind_table(elf: &Elf) -> Option<Vec<Function>> {
    let section = elf.section_by_name(".eh_frame")?;
    let table = gimli::EhFrame::new(section.data().ok()?, gimli::LittleEndian);
    let bases = gimli::BaseAddresses::default().set_eh_frame(section.address());
    let (mut entries, mut functions) = (table.entries(&bases), Vec::new());
    while let Ok(Some(entry)) = entries.next() {
        // The entry of a signal trampoline begins one byte before its first instruction.
        if let gimli::CieOrFde::Fde(entry) = entry
            && let Ok(entry) = entry.parse(gimli::EhFrame::cie_from_offset)
            && !entry.is_signal_trampoline()
        {
            functions.push(Function {
                start: entry.initial_address(),
                end: entry.end_address(),
                origin: Origin::UnwindTable,
            });
        }
    }
    Some(functions)
}
