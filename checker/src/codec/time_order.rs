//! The second reading of a history whose timestamps contradict the order of its file.

use rustc_hash::FxHashMap;

use super::{Content, Imported};

impl Imported {
    /// The history as its timestamps order it, if that differs from the order of the file. Equal times are concurrent,
    /// and each process keeps its own order. The calls must not have been changed since they were read.
    #[must_use]
    pub fn in_time_order(&self) -> Option<Self> {
        let mut sorted = (!self.recorded_ns.is_empty()).then(|| self.clone())?;
        let Content::Calls(calls) = &mut sorted.content else {
            return None;
        };
        let mut latest_ns = FxHashMap::default();
        for call in &mut calls.calls {
            let latest_ns: &mut u64 = latest_ns.entry(call.process.clone()).or_default();
            call.invoked_ns = self.recorded_ns[call.events.0 as usize].max(*latest_ns);
            let completed_ns = |event: u64| self.recorded_ns[event as usize].max(call.invoked_ns);
            call.completed_ns = call.events.1.map(completed_ns);
            *latest_ns = call.completed_ns.unwrap_or(call.invoked_ns);
        }
        let mut versions = Vec::from_iter(calls.calls.iter().zip(&self.versions_of_calls));
        versions.sort_by_key(|(call, _)| call.invoked_ns);
        sorted.versions_of_calls = versions.into_iter().map(|(_, version)| *version).collect();
        calls.calls.sort_by_key(|call| call.invoked_ns);
        sorted.marks.forget_shift();
        sorted.recorded_ns = Vec::new();
        Some(sorted)
    }
}
