//! Finds the sites of a function. Threads synchronize through calls and atomic operations, so the window of a race usually
//! begins after one of those. It can also begin at an ordinary load or store, which is all that x86 needs for most atomic
//! variables, and then extends to the next of those.

use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};

/// An instruction at which a thread can be stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Site {
    pub(super) address: u64,
    pub(super) follows: Predecessor,
}

/// The instruction before a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Predecessor {
    Atomic,
    Call(Callee),
    Other,
}

/// What a call or a jump refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Callee {
    Code(u64),
    /// A fixed address that holds that of the code.
    Slot(u64),
    Unknown,
}

/// The sites in the code of a function that begins at `address`. `None` if the function must not have breakpoints:
///
/// - It does not decode, so it may contain data.
/// - It makes a system call itself. The tracer of the clocks patches such code.
pub(super) fn find(code: &[u8], address: u64) -> Option<Vec<Site>> {
    let mut decoder = Decoder::with_ip(64, code, address, DecoderOptions::NONE);
    let (mut instruction, mut sites) = (Instruction::default(), Vec::new());
    let (mut previous, mut has_accessed) = (Predecessor::Other, false);
    while decoder.can_decode() {
        decoder.decode_out(&mut instruction);
        let mnemonic = instruction.mnemonic();
        // A breakpoint of the program itself must reach it.
        let is_first_trap = mnemonic == Mnemonic::Int3 && instruction.ip() == address;
        if is_first_trap || matches!(mnemonic, Mnemonic::INVALID | Mnemonic::Syscall) {
            return None;
        }
        let current = match mnemonic {
            Mnemonic::Call => Predecessor::Call(callee(&instruction)),
            _ if is_atomic(&instruction) => Predecessor::Atomic,
            _ => Predecessor::Other,
        };
        let synchronizes = current != Predecessor::Other;
        if previous != Predecessor::Other && mnemonic != Mnemonic::Int3 || synchronizes && has_accessed {
            sites.push(Site {
                address: instruction.ip(),
                follows: previous,
            });
        }
        previous = current;
        has_accessed = !synchronizes && (has_accessed || may_access_shared_memory(&instruction));
    }
    Some(sites)
}

pub(super) fn is_atomic(instruction: &Instruction) -> bool {
    instruction.has_lock_prefix()
        || instruction.mnemonic() == Mnemonic::Xchg && instruction.op0_kind() == OpKind::Memory
}

pub(super) fn callee(instruction: &Instruction) -> Callee {
    match instruction.op0_kind() {
        OpKind::NearBranch64 => Callee::Code(instruction.near_branch64()),
        _ if instruction.is_ip_rel_memory_operand() => Callee::Slot(instruction.ip_rel_memory_address()),
        _ => Callee::Unknown,
    }
}

fn may_access_shared_memory(instruction: &Instruction) -> bool {
    let base = instruction.memory_base();
    let is_local = base == Register::RSP
        || base == Register::RBP && instruction.memory_displacement64().cast_signed() < 0;
    !is_local
        && !matches!(instruction.mnemonic(), Mnemonic::Lea | Mnemonic::Nop)
        && instruction.op_kinds().any(|it| it == OpKind::Memory)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALL: &[u8] = &[0xE8, 0, 0, 0, 0];
    const RET: &[u8] = &[0xC3];

    fn sites(instructions: &[&[u8]]) -> Option<Vec<u64>> {
        find(&instructions.concat(), 100).map(|sites| sites.iter().map(|it| it.address).collect())
    }

    #[test]
    fn sites_follow_calls_and_atomic_operations() {
        let (locked_increment, exchange, nop) = (&[0xF0, 0xFF, 0x07], &[0x87, 0x07], &[0x66, 0x90]);
        let found = sites(&[CALL, locked_increment, nop, exchange, RET]);
        assert_eq!(found, Some(vec![105, 108, 112]));
    }

    #[test]
    fn a_call_that_never_returns_has_no_site() {
        assert_eq!(sites(&[CALL, &[0xCC], CALL]), Some(Vec::new()));
    }

    #[test]
    fn a_function_with_data_or_a_system_call_has_no_breakpoints() {
        assert_eq!(sites(&[CALL, RET, &[0x06]]), None);
        assert_eq!(sites(&[CALL, RET, &CALL[..3]]), None);
        assert_eq!(sites(&[CALL, &[0x0F, 0x05], RET]), None);
    }

    #[test]
    fn a_call_is_a_site_after_an_access_outside_the_stack() {
        let (from_heap, from_stack) = (&[0x8B, 0x07], &[0x8B, 0x04, 0x24]);
        assert_eq!(sites(&[from_heap, CALL, RET]), Some(vec![102, 107]));
        assert_eq!(sites(&[from_stack, CALL, RET]), Some(vec![108]));
    }
}
