//! Dissemination of updates by rumor mongering and anti-entropy (Demers et al. 1987).

use splitbrain_consensus::NodeId;

use crate::Gossip;
use crate::known::Known;
use crate::message::{Dot, Message, News, Update};

impl Gossip {
    /// Forwards new updates, each given with its sender, to random peers. A node forwards an update only once, whether
    /// or not the peers knew it, so rumors die out. Updates beyond the message limit are left to anti-entropy.
    pub(crate) fn spread_rumours(&mut self, rumours: &[(NodeId, Update)]) {
        if rumours.is_empty() {
            return;
        }
        for peer in self.random_peers(self.options.rumour_fanout) {
            let is_new_to_peer =
                |(sender, update): &&(NodeId, Update)| *sender != peer && update.dot.origin != peer;
            let news = rumours
                .iter()
                .filter(is_new_to_peer)
                .take(self.options.message_max_updates);
            let news: Vec<Update> = news.map(|(_, update)| update.clone()).collect();
            if !news.is_empty() {
                self.send(peer, Message::Rumours(news));
            }
        }
    }

    /// Chooses `count` peers at random, or all of them if there are fewer.
    fn random_peers(&mut self, count: usize) -> Vec<NodeId> {
        let mut peers = self.others();
        let count = count.min(peers.len());
        for place in 0..count {
            let left = (peers.len() - place) as u64;
            let chosen = place + self.random_below(left) as usize;
            peers.swap(place, chosen);
        }
        peers.truncate(count);
        peers
    }

    /// Sends a digest to a random peer, if a round is due.
    pub(crate) fn anti_entropy(&mut self) {
        if self.now < self.digest_due {
            return;
        }
        // Jitter of ±50% keeps the nodes from synchronizing.
        let interval_us = self.options.anti_entropy_us;
        let wait_us = interval_us / 2 + self.random_below(interval_us);
        self.digest_due = self.now.plus_micros(wait_us.max(1));
        for peer in self.random_peers(1) {
            self.send_digest(peer);
        }
    }

    pub(crate) fn send_digest(&mut self, to: NodeId) {
        self.send(to, Message::Digest(self.known.clone()));
    }

    /// Handles a digest: sends the updates that the peer lacks, and requests those that this node lacks.
    pub(crate) fn on_digest(&mut self, from: NodeId, theirs: &Known) {
        let peer_is_behind = !self.known.difference(theirs).is_empty();
        let lacks = !theirs.difference(&self.accepted).is_empty();
        if peer_is_behind {
            let digest = lacks.then(|| self.known.clone());
            let news = News {
                digest,
                ..self.updates_missing_from(theirs)
            };
            self.send(from, Message::News(news));
        } else if lacks {
            self.send_digest(from);
        }
    }

    /// The updates that a digest lacks, or the first chunk of them. Chunks follow dot order, so the receiver knows
    /// everything up to the end of each. If a chunk skipped updates, the gaps would be mistaken for superseded updates
    /// (van Renesse et al. 2008, §3.2).
    fn updates_missing_from(&self, theirs: &Known) -> News {
        let mut updates: Vec<Update> = Vec::new();
        for (origin, range) in self.known.difference(theirs) {
            let name = |number| Dot { origin, number };
            for update in self.replica.current(name(range.first)..=name(range.last)) {
                if let Some(last) = updates
                    .last()
                    .filter(|_| updates.len() >= self.options.message_max_updates)
                {
                    return News {
                        known: self.known.until(last.dot),
                        updates,
                        is_all: false,
                        digest: None,
                    };
                }
                updates.push(update);
            }
        }
        News {
            updates,
            known: self.known.clone(),
            is_all: true,
            digest: None,
        }
    }

    /// Handles the response to a digest. A delayed response is still valid, because a node's known set is durable and
    /// only grows.
    pub(crate) fn on_digest_response(&mut self, from: NodeId, news: News) {
        // Otherwise another peer has already sent these updates, and will be asked for the rest.
        if !news.known.difference(&self.accepted).is_empty() {
            for update in news.updates {
                self.accept(from, update, false);
            }
            self.accept_known(news.known);
            if !news.is_all {
                self.request_more(from);
            }
        }
        if let Some(theirs) = news.digest {
            let answer = self.updates_missing_from(&theirs);
            self.send(from, Message::News(answer));
        }
    }
}
