//! `nemesis.jsonl`: the faults, roles and clocks of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use splitbrain_nemesis::conductor::Event;
use splitbrain_nemesis::events::Events;
use splitbrain_nemesis::faults::Effects;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::{FaultRecord, NemesisEvent};

use crate::failure::{Failure, Result};

/// `nemesis.jsonl`, and the faults so far.
#[derive(Debug)]
pub(crate) struct NemesisLog {
    state: Mutex<State>,
}

#[derive(Debug)]
pub(crate) struct State {
    file: File,
    /// Whether a write failed; nothing is written thereafter.
    failed: bool,
    /// The failure, told at the end.
    failure: Option<io::Error>,
    pub(crate) faults: BTreeMap<u32, FaultRecord>,
    /// The type and the effects of each healed fault that has any.
    pub(crate) effects: Vec<(String, Effects)>,
    /// The faults that are not healed yet.
    active: BTreeSet<u32>,
    /// By how much all faults came later than scheduled, since the first waited for the load.
    pub(crate) postponed: Duration,
    /// The faults whose triggers did not fire, each with the reason.
    pub(crate) missed: Vec<(u32, String)>,
    /// The nodes that have crashed.
    pub(crate) crashed: BTreeSet<Node>,
    /// The nodes that ran undeclared processes at the start of the load.
    pub(crate) unwatched: Vec<Node>,
    /// How long the schedule has waited for the cluster, and what it waits for now.
    pub(crate) held: Duration,
    pub(crate) awaited: Option<String>,
    /// The time limit that goes with a regenerated schedule.
    pub(crate) time_limit: Option<Duration>,
    /// What the control of the run did, or why it failed.
    pub(crate) control: Option<std::result::Result<String, String>>,
}

impl State {
    fn active(&self) -> impl Iterator<Item = &FaultRecord> {
        self.active.iter().map(|id| &self.faults[id])
    }
}

impl State {
    /// A node that this fault has restarted no longer needs a restart after an earlier disk error.
    fn forget_survivors(&mut self, id: u32) {
        let restarts = |fault: &&FaultRecord| fault.kind.parse().is_ok_and(restarts);
        let Some(fault) = self.faults.get(&id).filter(restarts) else {
            return;
        };
        for (_, effects) in &mut self.effects {
            effects
                .surviving_nodes
                .retain(|node| !fault.nodes.contains(&node.to_string()));
        }
    }
}

impl NemesisLog {
    /// Creates the file.
    ///
    /// # Errors
    /// If it cannot be created.
    pub(crate) fn create(path: &Path) -> io::Result<Arc<Self>> {
        let state = State {
            unwatched: Vec::new(),
            file: File::create(path)?,
            failed: false,
            failure: None,
            faults: BTreeMap::new(),
            effects: Vec::new(),
            active: BTreeSet::new(),
            postponed: Duration::ZERO,
            missed: Vec::new(),
            crashed: BTreeSet::new(),
            held: Duration::ZERO,
            awaited: None,
            time_limit: None,
            control: None,
        };
        Ok(Arc::new(Self {
            state: Mutex::new(state),
        }))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends an event. There are few: each goes to the file at once.
    pub(crate) fn write(&self, event: &NemesisEvent) {
        let mut state = self.state();
        if state.failed {
            // The file may end in half a line, to which nothing must be added.
            return;
        }
        let line = serde_json::to_string(event).map_err(io::Error::from);
        let written = line.and_then(|line| state.file.write_all(format!("{line}\n").as_bytes()));
        if let Err(error) = written {
            state.failed = true;
            state.failure = Some(error);
        }
    }

    /// Takes what the conductor did into account.
    pub(crate) fn take(&self, event: Event, events: &Events) {
        match event {
            Event::Started {
                id,
                variant,
                nodes,
                start_asked_ns,
                start_ns,
                trigger,
            } => {
                let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
                let fault = FaultRecord {
                    id,
                    kind: variant.kind().name().to_owned(),
                    variant: variant.name().to_owned(),
                    nodes,
                    start_asked_ns: Some(start_asked_ns),
                    start_ns,
                    trigger,
                    ..FaultRecord::default()
                };
                self.write(&started(&fault));
                let mut state = self.state();
                state.faults.insert(id, fault);
                state.active.insert(id);
            }
            Event::Stopped {
                id,
                stop_asked_ns,
                stop_ns,
                proven,
                evidence,
            } => {
                let effects = events.take_effects(id);
                let has_effects = effects != Effects::default();
                self.state().active.remove(&id);
                self.state().forget_survivors(id);
                let kind = self.state().faults.get(&id).map(|fault| fault.kind.clone());
                let entry = kind.filter(|_| has_effects).map(|kind| (kind, effects.clone()));
                self.state().effects.extend(entry);
                if let Some(fault) = self.state().faults.get_mut(&id) {
                    (fault.stop_asked_ns, fault.stop_ns) = (Some(stop_asked_ns), Some(stop_ns));
                    fault.proven = proven;
                    fault.no_effect = effects.why_ineffective().map(str::to_owned);
                    fault.evidence.clone_from(&evidence);
                    (fault.rejection, fault.found_no_change) = (effects.rejection, effects.found_no_change);
                    fault.unsynced_nodes = effects.unsynced_nodes.iter().map(Node::to_string).collect();
                    let losses = effects.data_losses.into_iter();
                    fault.data_losses = losses.map(|(node, text)| (node.to_string(), text)).collect();
                }
                self.write(&NemesisEvent::Stop {
                    time: stop_ns,
                    fault: id,
                    proven,
                    evidence,
                });
            }
            Event::Missed { id, reason } => {
                let mut state = self.state();
                if let Some(fault) = state.faults.get_mut(&id) {
                    fault.missed_trigger = true;
                }
                state.missed.push((id, reason));
            }
            // Deaths are asked of the cluster at the end, those after the last fault among them.
            Event::Died { death, .. } => {
                tracing::error!("{death}");
                self.state().crashed.insert(death.node);
            }
        }
    }

    /// Whether an active fault targets the node of this name.
    pub(crate) fn targets(&self, node: &str) -> bool {
        let state = self.state();
        state
            .active()
            .any(|fault| fault.nodes.iter().any(|it| it == node))
    }

    /// The faults so far, by their numbers.
    #[must_use]
    pub(crate) fn faults(&self) -> Vec<FaultRecord> {
        self.state().faults.values().cloned().collect()
    }

    /// By how much all faults came later than scheduled, since the first waited for the load.
    #[must_use]
    pub(crate) fn postponed(&self) -> Duration {
        self.state().postponed
    }

    /// The time limit, if it has been adapted, and by how much the faults are behind their schedule on purpose.
    #[must_use]
    pub(crate) fn timeline(&self) -> (Option<Duration>, Duration) {
        let state = self.state();
        (state.time_limit, state.postponed + state.held)
    }

    /// The faults that are active now, `partition halves`.
    #[must_use]
    pub(crate) fn active(&self) -> Vec<String> {
        let state = self.state();
        let active = state
            .active()
            .map(|fault| format!("{} {}", fault.kind, fault.variant));
        let holding = state.awaited.clone();
        let crashed = state.crashed.iter().map(|node| format!("{node} crashed"));
        active.chain(holding).chain(crashed).collect()
    }

    pub(crate) fn has_active_fault(&self) -> bool {
        self.state().active().next().is_some()
    }

    /// The nodes that active faults affect.
    #[must_use]
    pub(crate) fn faulty_nodes(&self) -> Vec<Node> {
        let state = self.state();
        let names = state.active().flat_map(|fault| &fault.nodes);
        names.filter_map(|name| name.parse().ok()).collect()
    }

    /// The failure to write, if any. It is told once.
    pub(crate) fn failure(&self) -> Option<io::Error> {
        self.state().failure.take()
    }
}

/// Whether a fault of this type restarts its nodes.
pub(crate) fn restarts(kind: FaultKind) -> bool {
    use FaultKind::{CrashLoop, Kill, Power, Terminate, TornWrite, Upgrade};
    matches!(kind, CrashLoop | Kill | Power | Terminate | TornWrite | Upgrade)
}

fn started(fault: &FaultRecord) -> NemesisEvent {
    NemesisEvent::Start {
        time: fault.start_ns,
        fault: fault.id,
        kind: fault.kind.clone(),
        variant: fault.variant.clone(),
        nodes: fault.nodes.clone(),
    }
}

/// Reads `nemesis.jsonl` as far as it has whole lines.
///
/// # Errors
/// [`Failure::Input`], with the line, if one is no event.
pub fn read_nemesis(path: &Path) -> Result<Vec<NemesisEvent>> {
    let fail = |place: String, error: &dyn std::fmt::Display| {
        Failure::Input(format!("{}{place}: {error}", path.display()))
    };
    let text = std::fs::read_to_string(path).map_err(|error| fail(String::new(), &error))?;
    // What follows the last newline is a line that was cut off.
    let whole = text.rfind('\n').map_or("", |end| &text[..end]);
    let lines = (1..).zip(whole.lines());
    lines
        .map(|(number, line)| serde_json::from_str(line).map_err(|error| fail(format!(":{number}"), &error)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nemesis_file(text: &str) -> Result<Vec<NemesisEvent>> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("nemesis.jsonl");
        std::fs::write(&path, text).unwrap();
        read_nemesis(&path)
    }

    const LINE: &str = r#"{"type":"node","time":1,"node":"n1","role":"leader","term":2}"#;

    #[test]
    fn a_line_that_was_cut_off_is_left_out() {
        assert_eq!(
            nemesis_file(&format!("{LINE}\n{}", &LINE[..20])).unwrap().len(),
            1
        );
        assert_eq!(nemesis_file("").unwrap().len(), 0);
    }

    #[test]
    fn a_line_that_is_no_event_is_named() {
        let failure = nemesis_file(&format!("{LINE}\nnonsense\n"))
            .unwrap_err()
            .to_string();
        assert!(failure.contains("nemesis.jsonl:2: "), "{failure}");
    }
}
