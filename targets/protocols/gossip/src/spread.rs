//! How updates spread: by rumours at once, and by anti-entropy in the background (Demers and others 1987).

use splitbrain_consensus::NodeId;

use crate::Gossip;
use crate::known::Known;
use crate::message::{Dot, Message, News, Update};

impl Gossip {
    /// Tells updates on that are new here, each with who told it. Each node does so once for each update, whether the others knew it or
    /// not, so rumours die by themselves. Beyond the limit of a message they die at once: anti-entropy will bring those.
    pub(crate) fn tell_on(&mut self, rumours: &[(NodeId, Update)]) {
        if rumours.is_empty() {
            return;
        }
        for peer in self.draw_peers(self.options.rumour_fanout) {
            let is_news = |(teller, update): &&(NodeId, Update)| *teller != peer && update.dot.origin != peer;
            let news = rumours
                .iter()
                .filter(is_news)
                .take(self.options.message_max_updates);
            let news: Vec<Update> = news.map(|(_, update)| update.clone()).collect();
            if !news.is_empty() {
                self.send(peer, Message::Rumours(news));
            }
        }
    }

    /// So many of the other nodes, drawn at random; all, if there are no more.
    fn draw_peers(&mut self, count: usize) -> Vec<NodeId> {
        let mut peers = self.others();
        let count = count.min(peers.len());
        for place in 0..count {
            let left = (peers.len() - place) as u64;
            let drawn = place + self.draw(left) as usize;
            peers.swap(place, drawn);
        }
        peers.truncate(count);
        peers
    }

    /// Tells somebody a digest, if it is time.
    pub(crate) fn anti_entropy(&mut self) {
        if self.now < self.digest_due {
            return;
        }
        // Between half and one and a half of the interval, so that nodes do not fall into step.
        let interval_us = self.options.anti_entropy_us;
        let wait_us = interval_us / 2 + self.draw(interval_us);
        self.digest_due = self.now.plus_micros(wait_us.max(1));
        for peer in self.draw_peers(1) {
            self.send_digest(peer);
        }
    }

    pub(crate) fn send_digest(&mut self, to: NodeId) {
        self.send(to, Message::Digest(self.known.clone()));
    }

    /// Somebody says what it knows: it is sent what it lacks, and asked for what is missing here.
    pub(crate) fn compare(&mut self, from: NodeId, theirs: &Known) {
        let has_news = !self.known.beyond(theirs).is_empty();
        let lacks = !theirs.beyond(&self.taken).is_empty();
        if has_news {
            let digest = lacks.then(|| self.known.clone());
            let news = News {
                digest,
                ..self.news_beyond(theirs)
            };
            self.send(from, Message::News(news));
        } else if lacks {
            self.send_digest(from);
        }
    }

    /// What is known here beyond a digest, or the first piece of it. Pieces follow the order of names, so that all up to the end of one
    /// is known to whoever has it: were some left out and later ones sent, the next digest would have gaps that only look like updates
    /// that were overtaken (van Renesse and others 2008, §3.2).
    fn news_beyond(&self, theirs: &Known) -> News {
        let mut updates: Vec<Update> = Vec::new();
        for (origin, range) in self.known.beyond(theirs) {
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

    /// The answer to a digest of this node. However late it comes, it holds: what a node knows is on its disk, and never becomes less.
    pub(crate) fn hear_news(&mut self, from: NodeId, news: News) {
        // Else the same came from somebody else in the meantime, who is then asked for the rest.
        if !news.known.beyond(&self.taken).is_empty() {
            for update in news.updates {
                self.take(from, update, false);
            }
            self.take_known(news.known);
            if !news.is_all {
                self.ask_again(from);
            }
        }
        if let Some(theirs) = news.digest {
            let answer = self.news_beyond(&theirs);
            self.send(from, Message::News(answer));
        }
    }
}
