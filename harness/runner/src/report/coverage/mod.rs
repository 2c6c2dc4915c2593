//! What happened around each fault, in short sentences that mean the same in every run.
//!
//! A search for unknown bugs keeps the schedules of faults that showed something new, and has to know what is new. The verdict does
//! not tell, since nearly all runs pass. So each run is told as a set of *sights*: what nodes said to each other after a fault
//! came or went, or after another node led.
//!
//! ```text
//! segments ─▶ turns: who spoke up to whom, after a silence ─┐
//! roles, faults ─▶ anchors: what happened, and to whom ─────┴─▶ what was said on what, by roles ─▶ sights
//! ```
//!
//! - Nodes are named by what they were, so that the same at other nodes is the same sight.
//! - Only that counts which changed: steady traffic is left out.
//! - Two messages have an order only where one may be the cause of the other (Lamport's *happened before*): the node that
//!   sent the second had received the first. All else would differ from run to run.
//!
//! The idea of telling runs apart by summaries of what happened before what is that of Mallory (Meng et al., "Greybox Fuzzing of
//! Distributed Systems", CCS 2023).

mod anchors;
mod clients;
mod messages;
mod scene;
mod turns;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::workload::mix_seed;
use anchors::anchors;
pub(crate) use scene::Observed;
use splitbrain_nemesis::events::FileEvent;
use turns::turns;

/// How long after an anchor what happens belongs to it, unless there is another one before.
const WINDOW_NS: u64 = 400_000_000;
/// The version of the format.
const VERSION: u32 = 1;

/// The file `sights.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sights {
    /// 1.
    pub version: u32,
    /// How many packets between nodes were heard, without bare acknowledgements.
    pub packets: u64,
    /// How many were missed, since they came too fast.
    pub missed: u64,
    /// Each sight as often as it was seen, in the order of time.
    pub sights: Vec<Sight>,
    /// The file operations of the nodes, if their disks can fail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub file_events: Vec<FileEvent>,
}

/// Something that happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sight {
    /// Sixteen hexadecimal digits that follow from `text` alone.
    pub id: String,
    /// What happened.
    pub text: String,
    /// The fault that it happened after, where it was one.
    pub fault: Option<u32>,
    /// When, in milliseconds since the load began.
    pub at_ms: u64,
}

impl Sights {
    /// Adds something that a program reported.
    pub(crate) fn add(&mut self, text: String, fault: Option<u32>, at_ms: u64) {
        let index = self.sights.partition_point(|sight| sight.at_ms <= at_ms);
        self.sights.insert(
            index,
            Sight {
                id: id(&text),
                text,
                fault,
                at_ms,
            },
        );
    }

    /// The sights of a run.
    #[must_use]
    pub(crate) fn collect(scene: Observed<'_>) -> Self {
        let (start_ns, _) = scene.load_ns;
        let turns = turns(&scene.heard.segments);
        let mut seen = Vec::new();
        let anchors = anchors(&scene);
        let next_ns = anchors.iter().skip(1).map(|next| next.at_ns).chain([u64::MAX]);
        for (anchor, next_ns) in anchors.iter().zip(next_ns) {
            let end_ns = next_ns.min(anchor.at_ns + WINDOW_NS);
            let told = messages::tell(anchor, end_ns, &turns);
            let told = told
                .into_iter()
                .chain(clients::tell(anchor, end_ns, scene.history));
            // Once for each anchor: how often a thing is repeated within a moment is chance.
            let mut known = BTreeSet::new();
            for (at_ns, text) in told {
                if known.insert(text.clone()) {
                    seen.push((at_ns, anchor.fault, text));
                }
            }
        }
        seen.sort();
        let sight = |(at_ns, fault, text): (u64, Option<u32>, String)| Sight {
            id: id(&text),
            text,
            fault,
            at_ms: at_ns.saturating_sub(start_ns) / 1_000_000,
        };
        Self {
            version: VERSION,
            packets: scene.heard.segments.len() as u64,
            missed: scene.heard.missed,
            sights: seen.into_iter().map(sight).collect(),
            file_events: Vec::new(),
        }
    }
}

/// A hash that is the same for all time.
fn id(text: &str) -> String {
    format!("{:016x}", mix_seed(0, text))
}

#[cfg(test)]
mod tests;
