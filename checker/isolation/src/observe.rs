//! Combines what the reads of registers, sets and lists show.

use crate::observed::Observed;
use crate::txns::Txns;
use crate::written::Written;
use crate::{lists, sets, versions};

/// Finds the write that each read saw, and the order of writes as far as reads and versions determine it.
pub(crate) fn observe(txns: &Txns<'_>) -> Observed {
    let written = Written::of(txns);
    let mut observed = Observed::of_registers(txns, &written);
    sets::observe(txns, &mut observed);
    lists::observe(txns, &written, &mut observed);
    versions::order(txns, &mut observed);
    observed
}
