//! The Byzantine generals problem and the oral message algorithm OM(m) (Lamport, Shostak and Pease 1982, §3).
//!
//! A commander sends an order to his lieutenants. Some generals are traitors and may send conflicting messages. All
//! loyal lieutenants must obey the same order, which must be the commander's if he is loyal. With oral messages, m
//! traitors can be tolerated if and only if there are at least 3m + 1 generals:
//!
//! - OM(0): each lieutenant uses the order that he received from the commander.
//! - OM(m): each lieutenant relays that order to the others, as the commander of OM(m − 1), and uses the majority of
//!   the orders that he received.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// An order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// Attack.
    Attack,
    /// Retreat, the default when there is no majority.
    Retreat,
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Attack => "attack",
            Self::Retreat => "retreat",
        })
    }
}

/// A general; 1 is the commander.
pub type General = usize;

/// An oral message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Word {
    /// The relay path: the commander first, the sender last.
    pub by: Vec<General>,
    /// The recipient.
    pub to: General,
    /// The order that it carries.
    pub order: Order,
}

impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let speaker = self.by.last().copied().unwrap_or_default();
        write!(f, "general {speaker} to {}: ", self.to)?;
        for source in self.by.iter().rev().skip(1) {
            write!(f, "{source} said ")?;
        }
        write!(f, "{}", self.order)
    }
}

/// The messages and decisions of one run of the algorithm.
#[derive(Clone, Debug, Default)]
pub struct Council {
    /// All messages, in the order sent.
    pub words: Vec<Word>,
    /// Each lieutenant's decision.
    pub obeyed: BTreeMap<General, Order>,
}

/// The state of a run.
struct Talk<'a> {
    traitors: &'a BTreeSet<General>,
    /// Chooses the order that a traitor sends in place of a message.
    lie: &'a mut dyn FnMut(&Word) -> Order,
    words: Vec<Word>,
}

/// Runs OM(`m`) among `generals` generals. `lie` chooses the order in each message that a traitor sends.
pub fn oral_messages(
    generals: usize,
    m: usize,
    order: Order,
    traitors: &BTreeSet<General>,
    lie: &mut dyn FnMut(&Word) -> Order,
) -> Council {
    let mut talk = Talk {
        traitors,
        lie,
        words: Vec::new(),
    };
    let lieutenants: Vec<_> = (2..=generals).collect();
    let obeyed = talk.command(m, &[1], &lieutenants, order);
    Council {
        words: talk.words,
        obeyed,
    }
}

impl Talk<'_> {
    /// Runs OM(`m`) with the last general of the relay path as commander. Returns each lieutenant's decision.
    fn command(
        &mut self,
        m: usize,
        by: &[General],
        lieutenants: &[General],
        order: Order,
    ) -> BTreeMap<General, Order> {
        let told: BTreeMap<_, _> = lieutenants
            .iter()
            .map(|to| (*to, self.say(by, *to, order)))
            .collect();
        if m == 0 {
            return told;
        }
        let mut heard: BTreeMap<General, Vec<Order>> =
            told.iter().map(|(to, order)| (*to, vec![*order])).collect();
        for (speaker, order) in &told {
            let others: Vec<_> = lieutenants.iter().copied().filter(|id| id != speaker).collect();
            let by = [by, &[*speaker]].concat();
            for (listener, order) in self.command(m - 1, &by, &others, *order) {
                heard.entry(listener).or_default().push(order);
            }
        }
        heard
            .into_iter()
            .map(|(listener, heard)| (listener, most(&heard)))
            .collect()
    }

    fn say(&mut self, by: &[General], to: General, order: Order) -> Order {
        let by = by.to_vec();
        let mut word = Word { by, to, order };
        if word
            .by
            .last()
            .is_some_and(|speaker| self.traitors.contains(speaker))
        {
            word.order = (self.lie)(&word);
        }
        let said = word.order;
        self.words.push(word);
        said
    }
}

/// The majority order, or retreat on a tie.
fn most(heard: &[Order]) -> Order {
    let attack = heard.iter().filter(|order| **order == Order::Attack).count();
    match 2 * attack > heard.len() {
        true => Order::Attack,
        false => Order::Retreat,
    }
}

impl Council {
    /// Whether all loyal lieutenants obey the same order, and the commander's if he is loyal.
    #[must_use]
    pub fn agrees(&self, order: Order, traitors: &BTreeSet<General>) -> bool {
        let loyal = self.obeyed.iter().filter(|(id, _)| !traitors.contains(id));
        let orders: Vec<_> = loyal.map(|(_, order)| *order).collect();
        let is_one = orders.windows(2).all(|pair| pair[0] == pair[1]);
        let is_obeyed = traitors.contains(&1) || orders.iter().all(|obeyed| *obeyed == order);
        is_one && is_obeyed
    }
}

/// A pseudorandom traitor strategy, determined by `seed`.
pub fn lies(seed: u64) -> impl FnMut(&Word) -> Order {
    let mut state = seed;
    move |_| {
        // SplitMix64, so that consecutive seeds give unrelated sequences.
        state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (state ^ (state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        match (mixed ^ (mixed >> 27)) >> 63 {
            0 => Order::Attack,
            _ => Order::Retreat,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every set of `count` traitors.
    fn traitors(generals: usize, count: usize) -> Vec<BTreeSet<General>> {
        let all = (0_u32..1 << generals).filter(|bits| bits.count_ones() as usize == count);
        all.map(|bits| (1..=generals).filter(|id| bits >> (id - 1) & 1 == 1).collect())
            .collect()
    }

    /// Whether the generals agree for every set of `m` traitors, with `tries` strategies each.
    fn always_agree(generals: usize, m: usize, tries: u64) -> bool {
        traitors(generals, m).iter().all(|traitors| {
            (0..tries).all(|seed| {
                let order = Order::Attack;
                oral_messages(generals, m, order, traitors, &mut lies(seed)).agrees(order, traitors)
            })
        })
    }

    #[test]
    fn one_traitor_is_borne_by_four_generals_whatever_he_says() {
        for traitors in traitors(4, 1) {
            for row in 0..64_u32 {
                let mut said = 0;
                let mut lie = |_: &Word| {
                    said += 1;
                    match row >> (said - 1) & 1 {
                        0 => Order::Attack,
                        _ => Order::Retreat,
                    }
                };
                let council = oral_messages(4, 1, Order::Attack, &traitors, &mut lie);
                assert!(
                    council.agrees(Order::Attack, &traitors),
                    "{traitors:?}: {council:?}"
                );
                assert!(said <= 6, "all rows of lies are tried");
            }
        }
    }

    #[test]
    fn three_generals_do_not_bear_a_traitor_and_six_not_two() {
        assert!(!always_agree(3, 1, 100));
        assert!(!always_agree(6, 2, 5_000));
    }

    #[test]
    fn seven_generals_bear_two() {
        assert!(always_agree(7, 2, 300));
        assert!(!always_agree(7, 3, 5_000), "but not three");
    }

    #[test]
    fn without_traitors_all_obey() {
        let nobody = BTreeSet::new();
        let council = oral_messages(4, 1, Order::Attack, &nobody, &mut |_| Order::Retreat);
        assert!(council.agrees(Order::Attack, &nobody));
        assert_eq!(
            council.words.len(),
            9,
            "three orders, and each is passed on twice"
        );
    }
}
