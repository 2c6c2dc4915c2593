//! One row for each read mode, in the terminal: its guarantee, its assumption, its cost and its behavior in a minority.

use splitbrain_reports::comparison::missing_costs;
use splitbrain_reports::comparison::{Comparison, Mode, modes};
use splitbrain_reports::results::ClaimVerdict;

use crate::output::{Table, claim_glyph, wrap};

const UNKNOWN: &str = "–";

pub(super) fn text(comparison: &Comparison, width: usize) -> String {
    let modes = modes(comparison);
    let has_costs = modes.iter().any(|it| !it.costs.is_empty());
    let has_partition = modes.iter().any(|it| it.serves_alone().is_some());
    let mut table = Table::new().text("read mode").text("guarantee").text("needs");
    let mut legend = Vec::new();
    if has_costs {
        table = table.number("trips").number("bytes").optional().number("sync");
        legend.push("Cost of a read: round trips (leader–follower), bytes between nodes (follower) and disk syncs per node.");
    }
    if has_partition {
        table = table.number("alone");
        legend.push("alone: how long an isolated node serves.");
    }
    let mut system = "";
    for mode in &modes {
        let mut row = vec![
            mode.read_mode.to_owned(),
            guarantee(mode),
            if mode.trusts_clocks { "clocks" } else { UNKNOWN }.to_owned(),
        ];
        let costs = mode
            .cost()
            .map_or([None, None, None], |[round_trips, bytes, syncs]| {
                [
                    Some(round_trips),
                    bytes.rsplit('–').next().map(str::to_owned),
                    Some(syncs),
                ]
            });
        let costs = costs.into_iter().filter(|_| has_costs);
        let figures = costs.chain(has_partition.then(|| mode.serves_alone()));
        row.extend(figures.map(|it| it.unwrap_or_else(|| UNKNOWN.to_owned())));
        if std::mem::replace(&mut system, mode.contestant) != mode.contestant {
            let mut heading = vec![String::new(); row.len()];
            heading[0] = format!("{system}:");
            table.row(heading);
        }
        table.row(row);
    }
    let missing = missing_costs(&modes);
    legend.extend(missing.as_deref());
    let legend = (!legend.is_empty()).then(|| wrap(&legend.join(" "), width) + "\n");
    format!("\n{}{}", table.render(width), legend.unwrap_or_default())
}

fn guarantee(mode: &Mode<'_>) -> String {
    match mode.verdict {
        ClaimVerdict::Valid => mode.claim.to_owned(),
        verdict => claim_glyph(verdict) + mode.claim,
    }
}
