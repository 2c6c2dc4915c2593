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
pub struct OralMessage {
    /// The relay path: the commander first, the sender last.
    pub path: Vec<General>,
    /// The recipient.
    pub to: General,
    /// The order that it carries.
    pub order: Order,
}

impl fmt::Display for OralMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sender = self.path.last().copied().unwrap_or_default();
        write!(f, "general {sender} to {}: ", self.to)?;
        for source in self.path.iter().rev().skip(1) {
            write!(f, "{source} said ")?;
        }
        write!(f, "{}", self.order)
    }
}

/// The messages and decisions of one run of the algorithm.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// All messages, in the order sent.
    pub messages: Vec<OralMessage>,
    /// Each lieutenant's decision.
    pub decisions: BTreeMap<General, Order>,
}

/// The state of a run.
struct Run<'a> {
    traitors: &'a BTreeSet<General>,
    /// Chooses the order that a traitor sends in place of a message.
    lie: &'a mut dyn FnMut(&OralMessage) -> Order,
    messages: Vec<OralMessage>,
}

/// Runs OM(`m`) among `generals` generals. `lie` chooses the order in each message that a traitor sends.
pub fn oral_messages(
    generals: usize,
    m: usize,
    order: Order,
    traitors: &BTreeSet<General>,
    lie: &mut dyn FnMut(&OralMessage) -> Order,
) -> Outcome {
    let mut run = Run {
        traitors,
        lie,
        messages: Vec::new(),
    };
    let lieutenants: Vec<_> = (2..=generals).collect();
    let decisions = run.command(m, &[1], &lieutenants, order);
    Outcome {
        messages: run.messages,
        decisions,
    }
}

impl Run<'_> {
    /// Runs OM(`m`) with the last general of the relay path as commander. Returns each lieutenant's decision.
    fn command(
        &mut self,
        m: usize,
        path: &[General],
        lieutenants: &[General],
        order: Order,
    ) -> BTreeMap<General, Order> {
        let received: BTreeMap<_, _> = lieutenants
            .iter()
            .map(|to| (*to, self.send(path, *to, order)))
            .collect();
        if m == 0 {
            return received;
        }
        let mut votes: BTreeMap<General, Vec<Order>> =
            received.iter().map(|(to, order)| (*to, vec![*order])).collect();
        for (sender, order) in &received {
            let others: Vec<_> = lieutenants.iter().copied().filter(|id| id != sender).collect();
            let path = [path, &[*sender]].concat();
            for (recipient, order) in self.command(m - 1, &path, &others, *order) {
                votes.entry(recipient).or_default().push(order);
            }
        }
        votes
            .into_iter()
            .map(|(recipient, votes)| (recipient, majority(&votes)))
            .collect()
    }

    fn send(&mut self, path: &[General], to: General, order: Order) -> Order {
        let path = path.to_vec();
        let mut message = OralMessage { path, to, order };
        if message
            .path
            .last()
            .is_some_and(|sender| self.traitors.contains(sender))
        {
            message.order = (self.lie)(&message);
        }
        let sent = message.order;
        self.messages.push(message);
        sent
    }
}

/// The majority order, or retreat on a tie.
fn majority(votes: &[Order]) -> Order {
    let attack = votes.iter().filter(|order| **order == Order::Attack).count();
    match 2 * attack > votes.len() {
        true => Order::Attack,
        false => Order::Retreat,
    }
}

impl Outcome {
    /// Whether all loyal lieutenants obey the same order, and the commander's if he is loyal.
    #[must_use]
    pub fn agrees(&self, order: Order, traitors: &BTreeSet<General>) -> bool {
        let loyal = self.decisions.iter().filter(|(id, _)| !traitors.contains(id));
        let orders: Vec<_> = loyal.map(|(_, order)| *order).collect();
        let is_unanimous = orders.windows(2).all(|pair| pair[0] == pair[1]);
        let is_obeyed = traitors.contains(&1) || orders.iter().all(|decision| *decision == order);
        is_unanimous && is_obeyed
    }
}

/// A pseudorandom traitor strategy, determined by `seed`.
pub fn random_strategy(seed: u64) -> impl FnMut(&OralMessage) -> Order {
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
                oral_messages(generals, m, order, traitors, &mut random_strategy(seed))
                    .agrees(order, traitors)
            })
        })
    }

    #[test]
    fn four_generals_tolerate_one_traitor_with_any_strategy() {
        for traitors in traitors(4, 1) {
            for row in 0..64_u32 {
                let mut sent = 0;
                let mut lie = |_: &OralMessage| {
                    sent += 1;
                    match row >> (sent - 1) & 1 {
                        0 => Order::Attack,
                        _ => Order::Retreat,
                    }
                };
                let outcome = oral_messages(4, 1, Order::Attack, &traitors, &mut lie);
                assert!(
                    outcome.agrees(Order::Attack, &traitors),
                    "{traitors:?}: {outcome:?}"
                );
                assert!(sent <= 6, "the strategies are exhaustive");
            }
        }
    }

    #[test]
    fn three_m_generals_do_not_tolerate_m_traitors() {
        assert!(!always_agree(3, 1, 100));
        assert!(!always_agree(6, 2, 5_000));
    }

    #[test]
    fn seven_generals_tolerate_two_traitors() {
        assert!(always_agree(7, 2, 300));
        assert!(!always_agree(7, 3, 5_000), "but not three");
    }

    #[test]
    fn without_traitors_all_obey() {
        let nobody = BTreeSet::new();
        let outcome = oral_messages(4, 1, Order::Attack, &nobody, &mut |_| Order::Retreat);
        assert!(outcome.agrees(Order::Attack, &nobody));
        assert_eq!(
            outcome.messages.len(),
            9,
            "three orders, and each is passed on twice"
        );
    }
}
