//! The in-flight and indeterminate operations, in the order in which they are tried.

use rustc_hash::FxHashMap;

use super::table::{BitPosition, Field, Layout};
use super::{Model, TimedOp};
use crate::time::NEVER;

/// The static properties of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Traits {
    pub(super) is_pure: bool,
    /// Whether it can be hidden: see rule 7 in the module documentation.
    pub(super) is_lazy: bool,
    pub(super) overwrites: bool,
}

/// A required operation that is in flight.
#[derive(Clone, Copy, Debug)]
pub(super) struct LiveOp {
    pub(super) op: u32,
    pub(super) slot: u32,
    pub(super) traits: Traits,
    kind: u32,
    pub(super) end: u64,
}

impl LiveOp {
    /// The bit that is set until it is linearized.
    pub(super) fn missing(&self, layout: Layout) -> BitPosition {
        if self.traits.is_pure || self.traits.is_lazy {
            layout.pending(self.slot)
        } else {
            Layout::eager(self.slot)
        }
    }

    /// What its completion requires.
    pub(super) fn goal(&self, layout: Layout) -> Goal {
        Goal {
            op: self.op,
            missing: self.missing(layout),
            taken: self.traits.is_lazy.then(|| layout.taken(self.slot)),
        }
    }

    /// Whether a mutator can still be linearized in `row`.
    fn is_available(&self, layout: Layout, row: &[u64]) -> bool {
        if self.traits.is_lazy {
            !layout.taken(self.slot).is_set(row)
        } else {
            Layout::eager(self.slot).is_set(row)
        }
    }
}

/// The completing operation, with its bits in a row.
#[derive(Clone, Copy, Debug)]
pub(super) struct Goal {
    pub(super) op: u32,
    missing: BitPosition,
    /// Set for a lazy operation.
    taken: Option<BitPosition>,
}

impl Goal {
    /// Whether the op can return: it was linearized, or can be hidden.
    pub(super) fn is_settled(self, row: &[u64]) -> bool {
        !self.missing.is_set(row)
    }

    /// Whether it was linearized, so that no path needs to be extended for it. One that can be hidden may still be
    /// taken, and this is the last chance.
    pub(super) fn is_in(self, row: &[u64]) -> bool {
        self.taken.map_or(self.is_settled(row), |taken| taken.is_set(row))
    }
}

/// Identical optional operations. Only the number that were used matters.
#[derive(Debug, Default)]
struct Optional {
    field: Field,
    count: u32,
    /// Those called so far.
    called: Vec<u32>,
}

/// A step that can be taken from a row.
#[derive(Clone, Copy, Debug)]
pub(super) enum Choice {
    Required(LiveOp),
    /// An op, the counter of its kind, and what it costs to use it.
    Optional(u32, (Field, u64), Traits),
}

/// What an optional op costs in a beam. One that overwrites costs twice as much, because it can replace more others.
pub(super) const COST: u64 = 16;

/// The last operation of a type costs this much more, the one before it half of that, and so on.
const SCARCITY_COST: u64 = 2 * COST;

#[derive(Debug)]
pub(super) struct Live {
    layout: Layout,
    /// The type of each operation. Equal operations have the same type.
    kinds: Vec<u32>,
    traits: Vec<Traits>,
    pure: Vec<LiveOp>,
    /// By kind, and within a kind the one that returns first comes first.
    mutators: Vec<LiveOp>,
    optional: Vec<Optional>,
    /// Kinds of which an optional op was called, in that order.
    called: Vec<u32>,
    /// The kinds that overwrite.
    overwriting: Vec<usize>,
    /// The slot of each op.
    slots: Vec<u32>,
    free_slots: Vec<u32>,
    /// The bits of the lazy operations in flight, as words of the pending mask.
    lazy: Vec<u64>,
}

impl Live {
    /// Classifies all operations, of which at most `width` are in flight at once.
    pub(super) fn new<M: Model>(model: &M, ops: &[TimedOp<M::Op>], width: usize) -> Self {
        let mut kind_of: FxHashMap<M::Op, u32> = FxHashMap::default();
        let mut traits: Vec<Traits> = Vec::new();
        let mut optional: Vec<Optional> = Vec::new();
        let mut kinds = Vec::with_capacity(ops.len());
        for op in ops {
            let next = traits.len() as u32;
            let kind = *kind_of.entry(op.op).or_insert(next);
            if kind == next {
                traits.push(Traits {
                    is_pure: model.is_pure(op.op),
                    // A pure op is linearized as soon as it can be.
                    is_lazy: model.is_blind(op.op) && !model.is_pure(op.op),
                    overwrites: model.overwrites(op.op),
                });
                optional.push(Optional::default());
            }
            optional[kind as usize].count += u32::from(op.end == NEVER);
            kinds.push(kind);
        }
        // Nothing can be hidden where nothing overwrites.
        let may_hide = model.sink().is_some() || traits.iter().any(|t| t.overwrites);
        for traits in &mut traits {
            traits.is_lazy &= may_hide;
        }
        let counted = optional.iter().filter(|kind| kind.count > 0).count();
        let most = optional.iter().map(|kind| kind.count).max().unwrap_or(0);
        let field_bits = u32::BITS - most.leading_zeros() + 1;
        let words = |required: bool, bits: usize| if required { bits.div_ceil(64) } else { 0 };
        let layout = Layout {
            eager_words: words(traits.iter().any(|t| !t.is_pure && !t.is_lazy), width),
            // One more: see `Live::blind_end`.
            pending_words: words(true, width + 1),
            taken_words: words(traits.iter().any(|t| t.is_lazy), width),
            used_words: counted.div_ceil((u64::BITS / field_bits) as usize),
            field_bits,
        };
        for (number, kind) in (0..).zip(optional.iter_mut().filter(|kind| kind.count > 0)) {
            kind.field = layout.field(number);
        }
        let width = u32::try_from(width).expect("ops are counted by a u32");
        Self {
            layout,
            overwriting: (0..traits.len())
                .filter(|kind| traits[*kind].overwrites)
                .collect(),
            kinds,
            traits,
            pure: Vec::new(),
            mutators: Vec::new(),
            optional,
            called: Vec::new(),
            slots: vec![0; ops.len()],
            free_slots: (0..width).rev().collect(),
            lazy: vec![0; layout.pending_words],
        }
    }

    pub(super) fn layout(&self) -> Layout {
        self.layout
    }

    /// The spare bit of the pending mask. It is set if an expansion ends with blind steps that nothing has observed.
    pub(super) fn blind_end(&self) -> BitPosition {
        let bits = self.layout.pending_words * 64 - 1;
        self.layout
            .pending(u32::try_from(bits).expect("ops are counted by a u32"))
    }

    pub(super) fn traits(&self, op: u32) -> Traits {
        self.traits[self.kinds[op as usize] as usize]
    }

    /// A required op begins.
    pub(super) fn begin(&mut self, op: u32, end: u64) -> LiveOp {
        let slot = self
            .free_slots
            .pop()
            .expect("there are as many slots as live ops at any time");
        self.slots[op as usize] = slot;
        let live = LiveOp {
            op,
            slot,
            traits: self.traits(op),
            kind: self.kinds[op as usize],
            end,
        };
        if live.traits.is_pure {
            self.pure.push(live);
        } else {
            let at = self
                .mutators
                .partition_point(|other| (other.kind, other.end, other.op) < (live.kind, end, op));
            self.mutators.insert(at, live);
        }
        if live.traits.is_lazy {
            self.lazy[slot as usize / 64] |= 1 << (slot % 64);
        }
        live
    }

    /// An optional op begins.
    pub(super) fn begin_optional(&mut self, op: u32) {
        let kind = self.kinds[op as usize];
        let called = &mut self.optional[kind as usize].called;
        if called.is_empty() {
            self.called.push(kind);
        }
        called.push(op);
    }

    /// A required op ends.
    pub(super) fn end(&mut self, op: u32) {
        let slot = self.slots[op as usize];
        let among = if self.traits(op).is_pure {
            &mut self.pure
        } else {
            &mut self.mutators
        };
        among.retain(|live| live.op != op);
        self.lazy[slot as usize / 64] &= !(1 << (slot % 64));
        self.free_slots.push(slot);
    }

    /// Finds an operation that is in flight.
    pub(super) fn find(&self, op: u32) -> LiveOp {
        let among = if self.traits(op).is_pure {
            &self.pure
        } else {
            &self.mutators
        };
        *among
            .iter()
            .find(|live| live.op == op)
            .expect("an op is live until it returns")
    }

    pub(super) fn pure(&self) -> &[LiveOp] {
        &self.pure
    }

    /// Marks all lazy operations in flight as hidden, so that they need not be linearized.
    pub(super) fn hide_all(&self, row: &mut [u64]) {
        let first = self.layout.pending(0).word;
        for (word, lazy) in row[first..].iter_mut().zip(&self.lazy) {
            *word &= !lazy;
        }
    }

    /// Whether some ops overwrite, and `row` leaves at least `count` optional ones of each such kind unused.
    pub(super) fn has_spare(&self, row: &[u64], count: usize) -> bool {
        let has_spare = |kind: &usize| {
            let optional = &self.optional[*kind];
            optional.called.len() >= count + self.layout.used(row, optional.field)
        };
        !self.overwriting.is_empty() && self.overwriting.iter().all(has_spare)
    }

    /// The mutators to try from `row`. Of identical ones, only the first to complete is included (rule 6).
    pub(super) fn choices(&self, row: &[u64], with_optional: bool, choices: &mut Vec<Choice>) {
        choices.clear();
        let mut last: Option<(u32, bool)> = None;
        for live in &self.mutators {
            if last.is_some_and(|(kind, is_settled)| kind == live.kind && is_settled)
                || !live.is_available(self.layout, row)
            {
                continue;
            }
            let is_pending = live.missing(self.layout).is_set(row);
            if last.is_some_and(|(kind, _)| kind == live.kind) && !is_pending {
                continue;
            }
            choices.push(Choice::Required(*live));
            // One that can be hidden replaces one that cannot only if taking it hides the other.
            last = Some((live.kind, is_pending || live.traits.overwrites));
        }
        if !with_optional {
            return;
        }
        let required = choices.len();
        for kind in &self.called {
            let optional = &self.optional[*kind as usize];
            let is_kind = |choice: &Choice| matches!(choice, Choice::Required(live) if live.kind == *kind);
            if choices[..required].iter().any(is_kind) {
                continue;
            }
            let unused = &optional.called[self.layout.used(row, optional.field)..];
            if let Some(op) = unused.first() {
                let traits = self.traits[*kind as usize];
                let cost = (COST + SCARCITY_COST / unused.len() as u64) << u32::from(traits.overwrites);
                choices.push(Choice::Optional(*op, (optional.field, cost), traits));
            }
        }
    }
}
