//! Divides a history of transactions into independent parts.
//!
//! The history is cut where all later transactions have greater keys than all earlier ones. No dependency leads back
//! across such a cut: the parts share no key, and session order and real time only lead forward. Every anomaly
//! therefore lies within one part.

use std::ops::ControlFlow;

use super::{Excerpt, Loaded, Selection, proceed_if};
use crate::call::Call;
use crate::history::ReadError;

/// The least and the greatest key of a transaction, if all are integers.
fn key_range(call: &Call) -> Option<(i64, i64)> {
    let steps = call.argument.as_sequence()?.iter();
    let keys = steps.map(|step| step.as_sequence()?.get(1)?.as_int());
    let keys: Vec<i64> = keys.collect::<Option<_>>()?;
    Some((*keys.iter().min()?, *keys.iter().max()?))
}

impl Selection<'_> {
    /// The positions at which independent parts of the transactions begin, at least `distance_min` apart. They also
    /// apply to any subset of this selection.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub fn cuts(&self, distance_min: u32) -> Result<Vec<u32>, ReadError> {
        // The first position and the greatest key of each part so far.
        let mut parts: Vec<(u32, i64)> = Vec::new();
        self.scan(|entry| {
            let (least, greatest) = key_range(entry.outline()).unwrap_or((i64::MIN, i64::MAX));
            let mut part = (entry.position(), greatest);
            while let Some((first, key)) = parts.pop_if(|(_, key)| *key >= least) {
                part = (first, key.max(part.1));
            }
            parts.push(part);
            ControlFlow::Continue(())
        })?;
        let mut cuts = Vec::new();
        for (first, _) in parts {
            if first - cuts.last().unwrap_or(&0) >= distance_min {
                cuts.push(first);
            }
        }
        Ok(cuts)
    }

    /// Visits the parts between `cuts`, until `visit` breaks.
    ///
    /// # Errors
    /// If the history cannot be read, or a part exceeds the memory limit.
    pub fn parts(
        &self,
        cuts: &[u32],
        mut visit: impl FnMut(Excerpt) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        let (mut part, mut end) = (Loaded::default(), None);
        self.scan(|entry| {
            let at = entry.position();
            if end.is_some_and(|end| end <= at) {
                visit(self.finish(std::mem::take(&mut part), self.initial.clone()))?;
            }
            end = cuts.get(cuts.partition_point(|cut| *cut <= at)).copied();
            part.push(at, entry.into_call());
            proceed_if(self.fits(&part).is_ok())
        })?;
        self.fits(&part)?;
        if !part.calls.is_empty() {
            let _ = visit(self.finish(part, self.initial.clone()));
        }
        Ok(())
    }
}
