//! Sets of configurations in flat memory.
//!
//! A configuration is a row of words: the state, and masks over the slots of live operations and over optional ones.
//! Among rows with the same state and first mask, only those that are minimal in the other masks are kept (dominance).
//! The module documentation explains the masks.

/// The layout of a row: the state, followed by these masks, with their sizes in words.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    /// Live ops that are neither pure nor lazy, and not yet linearized.
    pub(super) eager_words: usize,
    /// Live ops that are pure or lazy, and must yet be linearized.
    pub(super) pending_words: usize,
    /// Live ops that are lazy, and were taken.
    pub(super) taken_words: usize,
    /// How many optional ops of each kind were used: see [`Field`]. If there are any, one more word has their cost.
    pub(super) used_words: usize,
    /// The width of a [`Field`], in bits.
    pub(super) field_bits: u32,
}

/// A counter in a row. Its top bit stays clear, so that one subtraction compares all counters of a word.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Field {
    word: usize,
    shift: u32,
}

/// What a table does with rows that differ only in the optional ops that they used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precision {
    /// Keeps all that are not dominated.
    Exact,
    /// Keeps this many of the cheapest. Any linearization that is found is valid, but some may be missed.
    Beam(u8),
    /// Merges them into one that used the minimum of each kind. No linearization is missed, but one that is found may use
    /// an op twice.
    Relaxed,
}

/// A bit of a row: the word, and the bit in it.
#[derive(Clone, Copy, Debug)]
pub(super) struct BitPosition {
    pub(super) word: usize,
    pub(super) bit: u64,
}

impl BitPosition {
    fn new(first_word: usize, bit: u32) -> Self {
        Self {
            word: first_word + bit as usize / 64,
            bit: 1 << (bit % 64),
        }
    }

    pub(super) fn is_set(self, row: &[u64]) -> bool {
        row[self.word] & self.bit != 0
    }

    pub(super) fn set(self, row: &mut [u64]) {
        row[self.word] |= self.bit;
    }

    pub(super) fn clear(self, row: &mut [u64]) {
        row[self.word] &= !self.bit;
    }
}

impl Layout {
    pub(super) fn stride(self) -> usize {
        self.first_used() + self.used_words + usize::from(self.used_words > 0)
    }

    fn first_used(self) -> usize {
        self.group_words() + self.pending_words + self.taken_words
    }

    /// The words that two rows must share for one to dominate the other.
    fn group_words(self) -> usize {
        1 + self.eager_words
    }

    pub(super) fn eager(slot: u32) -> BitPosition {
        BitPosition::new(1, slot)
    }

    pub(super) fn pending(self, slot: u32) -> BitPosition {
        BitPosition::new(self.group_words(), slot)
    }

    pub(super) fn taken(self, slot: u32) -> BitPosition {
        BitPosition::new(self.group_words() + self.pending_words, slot)
    }

    /// The counter with this number.
    pub(super) fn field(self, number: u32) -> Field {
        let per_word = u64::BITS / self.field_bits;
        Field {
            word: self.first_used() + (number / per_word) as usize,
            shift: number % per_word * self.field_bits,
        }
    }

    pub(super) fn used(self, row: &[u64], field: Field) -> usize {
        (row[field.word] >> field.shift & ((1 << self.field_bits) - 1)) as usize
    }

    /// Counts one more optional op.
    pub(super) fn spend(self, row: &mut [u64], field: Field, cost: u64) {
        row[field.word] += 1 << field.shift;
        row[self.stride() - 1] += cost;
    }

    /// What the optional ops of a row cost together.
    pub(super) fn cost(self, row: &[u64]) -> u64 {
        if self.used_words > 0 {
            row[self.stride() - 1]
        } else {
            0
        }
    }

    /// The top bits of all fields of a word.
    fn guards(self) -> u64 {
        let fields = 1..=u64::BITS / self.field_bits;
        fields.fold(0, |guards, field| guards | 1 << (field * self.field_bits - 1))
    }
}

/// Marks the state of a row that was dominated after it was stored. States are `u32`.
const DEAD: u64 = u64::MAX;
const NONE: u32 = u32::MAX;

/// A set of rows, numbered in insertion order. It uses open addressing over groups, whose rows are linked. Clearing is
/// free, because each bucket records its generation.
#[derive(Debug)]
pub(super) struct Table {
    layout: Layout,
    precision: Precision,
    guards: u64,
    /// Whether a row was dropped that no other dominates.
    is_lossy: bool,
    /// For each row, how many cheaper ones a beam prefers to it.
    dominated_by: Vec<u8>,
    merged: Vec<u64>,
    rows: Vec<u64>,
    /// The next row of the same group.
    links: Vec<u32>,
    /// The path of each row, which does not affect comparisons.
    paths: Vec<u32>,
    buckets: Vec<Bucket>,
    groups: usize,
    generation: u32,
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    generation: u32,
    head: u32,
}

impl Table {
    pub(super) fn new(layout: Layout, precision: Precision) -> Self {
        let buckets = vec![
            Bucket {
                generation: 0,
                head: NONE
            };
            64
        ];
        Self {
            layout,
            precision,
            guards: layout.guards(),
            is_lossy: false,
            dominated_by: Vec::new(),
            merged: Vec::new(),
            rows: Vec::new(),
            links: Vec::new(),
            paths: Vec::new(),
            buckets,
            groups: 0,
            generation: 1,
        }
    }

    pub(super) fn clear(&mut self) {
        self.rows.clear();
        self.links.clear();
        self.dominated_by.clear();
        self.paths.clear();
        self.groups = 0;
        if self.generation == u32::MAX {
            self.buckets.fill(Bucket {
                generation: 0,
                head: NONE,
            });
            self.generation = 0;
        }
        self.generation += 1;
    }

    /// Whether a row was ever dropped that no other dominates.
    pub(super) fn is_lossy(&self) -> bool {
        self.is_lossy
    }

    /// Rows ever inserted since the last clearing, dead ones included.
    pub(super) fn len(&self) -> usize {
        self.links.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.rows.capacity() * 8
            + (self.links.capacity() + self.paths.capacity()) * 4
            + self.buckets.capacity() * 8
    }

    /// The row of that number with its path, unless another dominates it.
    pub(super) fn row(&self, number: usize) -> Option<(&[u64], u32)> {
        let stride = self.layout.stride();
        let row = &self.rows[number * stride..(number + 1) * stride];
        (row[0] != DEAD).then_some((row, self.paths[number]))
    }

    /// All rows that no other dominates, with their paths.
    pub(super) fn rows(&self) -> impl Iterator<Item = (&[u64], u32)> {
        self.rows
            .chunks_exact(self.layout.stride())
            .zip(self.paths.iter().copied())
            .filter(|(row, _)| row[0] != DEAD)
    }

    /// Stores `row` unless one that is stored dominates it; forgets those that it dominates.
    pub(super) fn insert(&mut self, row: &[u64], path: u32) {
        if (self.groups + 1) * 2 > self.buckets.len() {
            self.grow();
        }
        let bucket = self.find(row);
        let head = self.buckets[bucket].head;
        let fresh = self.buckets[bucket].generation != self.generation;
        let head = if fresh { NONE } else { head };
        let Some(dominated_by) = self.admit(head, row) else {
            return;
        };
        let number = u32::try_from(self.links.len()).expect("the memory budget ends a search long before");
        self.rows
            .extend_from_slice(if self.merged.is_empty() { row } else { &self.merged });
        self.links.push(head);
        self.dominated_by.push(dominated_by);
        if !fresh {
            self.evict(number);
        }
        self.paths.push(path);
        self.groups += usize::from(fresh);
        self.buckets[bucket] = Bucket {
            generation: self.generation,
            head: number,
        };
    }

    /// Whether the masks of `a` are subsets of those of `b`, and if so, whether it also used no more of any kind.
    #[inline]
    fn compare(&self, a: &[u64], b: &[u64]) -> Option<bool> {
        let (masks, used) = (self.layout.group_words(), self.layout.first_used());
        let pairs = |from: usize, to: usize| a[from..to].iter().zip(&b[from..to]);
        let no_more = |(a, b): (&u64, &u64)| ((b | self.guards) - a) & self.guards == self.guards;
        let is_subset = pairs(masks, used).all(|(a, b)| a & !b == 0);
        is_subset.then(|| pairs(used, used + self.layout.used_words).all(no_more))
    }

    /// How many rows of the group a beam prefers to `row`, or `None` if it is not to be stored. What replaces it is left in
    /// `merged`.
    fn admit(&mut self, mut at: u32, row: &[u64]) -> Option<u8> {
        let (layout, stride) = (self.layout, self.layout.stride());
        let mut dominated_by = 0_u8;
        self.merged.clear();
        while at != NONE {
            let stored = &self.rows[at as usize * stride..][..stride];
            at = self.links[at as usize];
            match (self.compare(stored, row), self.precision) {
                (Some(true), _) => return None,
                (Some(false), Precision::Beam(_)) if layout.cost(stored) <= layout.cost(row) => {
                    dominated_by = dominated_by.saturating_add(1);
                }
                (Some(false), Precision::Relaxed) if self.compare(row, stored).is_some() => {
                    self.merged.clear();
                    self.merged.extend_from_slice(row);
                    for word in layout.first_used()..stride - 1 {
                        let no_less = ((row[word] | self.guards) - stored[word]) & self.guards;
                        let of_stored = no_less - (no_less >> (layout.field_bits - 1));
                        self.merged[word] = stored[word] & of_stored | row[word] & !of_stored;
                    }
                }
                _ => {}
            }
        }
        let is_dropped = matches!(self.precision, Precision::Beam(width) if dominated_by >= width);
        self.is_lossy |= is_dropped;
        (!is_dropped).then_some(dominated_by)
    }

    /// Removes from its group the rows that the newest one replaces.
    fn evict(&mut self, newest: u32) {
        let (layout, stride) = (self.layout, self.layout.stride());
        let mut before = newest as usize;
        while self.links[before] != NONE {
            let at = self.links[before] as usize;
            let (row, stored) = (&self.rows[newest as usize * stride..], &self.rows[at * stride..]);
            let is_dead = match (self.compare(row, stored), self.precision) {
                (Some(true), _) => true,
                (Some(false), Precision::Beam(width)) if layout.cost(row) <= layout.cost(stored) => {
                    self.dominated_by[at] += 1;
                    self.is_lossy |= self.dominated_by[at] >= width;
                    self.dominated_by[at] >= width
                }
                _ => false,
            };
            if is_dead {
                self.rows[at * stride] = DEAD;
                self.links[before] = self.links[at];
            } else {
                before = at;
            }
        }
    }

    /// The bucket of the row's group, or the free one where it belongs.
    fn find(&self, row: &[u64]) -> usize {
        let words = self.layout.group_words();
        let mask = self.buckets.len() - 1;
        let mut at = hash(&row[..words]) & mask;
        loop {
            let bucket = self.buckets[at];
            if bucket.generation != self.generation || self.same_group(bucket.head, row) {
                return at;
            }
            at = (at + 1) & mask;
        }
    }

    /// Dead rows lose their state, so that a group is known by the eager mask and state of its head, which is
    /// its newest row and never dead: a row only dies when a newer one takes its place.
    fn same_group(&self, head: u32, row: &[u64]) -> bool {
        let (stride, words) = (self.layout.stride(), self.layout.group_words());
        let start = head as usize * stride;
        self.rows[start..start + words] == row[..words]
    }

    fn grow(&mut self) {
        let heads: Vec<u32> = self
            .buckets
            .iter()
            .filter(|b| b.generation == self.generation)
            .map(|b| b.head)
            .collect();
        self.buckets = vec![
            Bucket {
                generation: 0,
                head: NONE
            };
            self.buckets.len() * 2
        ];
        self.generation = 1;
        let (stride, mask) = (self.layout.stride(), self.buckets.len() - 1);
        for head in heads {
            let start = head as usize * stride;
            let mut at = hash(&self.rows[start..start + self.layout.group_words()]) & mask;
            while self.buckets[at].generation == self.generation {
                at = (at + 1) & mask;
            }
            self.buckets[at] = Bucket {
                generation: self.generation,
                head,
            };
        }
    }
}

/// Multiply and rotate, as rustc-hash does; the high bits are the good ones.
fn hash(words: &[u64]) -> usize {
    const K: u64 = 0xf135_7aea_2e62_a9c5;
    let mut state = 0_u64;
    for word in words {
        state = (state.rotate_left(26) ^ word).wrapping_mul(K);
    }
    (state >> 20) as usize
}

#[cfg(test)]
mod tests {
    use super::{Layout, Precision, Table};

    /// A row is the state, a mask, counters of four bits, and the cost.
    const LAYOUT: Layout = Layout {
        eager_words: 1,
        pending_words: 0,
        taken_words: 0,
        used_words: 1,
        field_bits: 4,
    };

    fn stored(table: &Table) -> Vec<Vec<u64>> {
        let mut rows: Vec<Vec<u64>> = table.rows().map(|(row, _)| row.to_vec()).collect();
        rows.sort_unstable();
        rows
    }

    #[test]
    fn a_row_with_fewer_used_ops_dominates() {
        let mut table = Table::new(LAYOUT, Precision::Exact);
        table.insert(&[1, 0, 0x012, 3], 0);
        table.insert(&[1, 0, 0x110, 2], 0);
        table.insert(&[1, 0, 0x114, 6], 0);
        assert_eq!(stored(&table), [[1, 0, 0x012, 3], [1, 0, 0x110, 2]]);
        table.insert(&[1, 0, 0x010, 1], 0);
        assert_eq!(stored(&table), [[1, 0, 0x010, 1]]);
        assert!(table.row(0).is_none());
        table.insert(&[1, 1, 0x111, 3], 0);
        table.insert(&[2, 0, 0x111, 3], 0);
        assert_eq!(stored(&table).len(), 3);
        assert!(!table.is_lossy());
    }

    #[test]
    fn a_beam_keeps_the_cheapest_rows_and_a_relaxation_their_minimum() {
        let filled = |precision| {
            let mut table = Table::new(LAYOUT, precision);
            for row in [[1, 0, 0x172, 9], [1, 0, 0x351, 8], [1, 0, 0x247, 7]] {
                table.insert(&row, 0);
            }
            (
                stored(&table).iter().map(|row| row[2]).collect::<Vec<_>>(),
                table.is_lossy(),
            )
        };
        assert_eq!(filled(Precision::Beam(2)), (vec![0x247, 0x351], true));
        assert_eq!(filled(Precision::Relaxed), (vec![0x141], false));
    }

    #[test]
    fn a_set_survives_growth_and_forgets_on_clearing() {
        let mut table = Table::new(LAYOUT, Precision::Exact);
        for round in 0..3_u64 {
            table.clear();
            for state in 0..1000 {
                table.insert(&[state, round, 1, 1], 0);
                table.insert(&[state, round, 1, 1], 0);
            }
            assert_eq!(table.len(), 1000);
            assert_eq!(stored(&table).len(), 1000);
        }
    }
}
