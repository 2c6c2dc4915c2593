//! The plots of a comparison: one of each for every shape of the cluster.

mod ccdf;
pub(super) mod isolation;
mod strips;
mod tradeoff;

use plotters::style::RGBColor;

use super::Plot;
use super::frame::Entry;
use super::mark::Shape;
use super::theme;
use crate::comparison::{Row, Setting};
use crate::format;

const SHAPES: [Shape; 6] = [
    Shape::Dot,
    Shape::Triangle,
    Shape::Square,
    Shape::Cross,
    Shape::Ring,
    Shape::HollowSquare,
];

/// The plots of one cluster shape, in page order. A plot without data shows a message instead. Plots of
/// metrics that the workload does not measure are omitted.
pub(crate) fn plots(setting: &Setting) -> Vec<Plot> {
    let around_cuts = [strips::with_quorum(setting), strips::without_quorum(setting)];
    let mut plots = Vec::new();
    if setting.tells_staleness() {
        plots.extend([
            ccdf::milliseconds(setting),
            ccdf::versions(setting),
            tradeoff::plot(setting),
        ]);
    }
    plots.extend(around_cuts);
    plots
}

/// The marker of a row in all plots of its setting. The first 36 are distinct.
fn style(row: usize) -> (Shape, RGBColor) {
    let count = SHAPES.len();
    (
        SHAPES[(row + row / count) % count],
        theme::SERIES[row % theme::SERIES.len()],
    )
}

fn name(row: &Row) -> String {
    format::shorten(&format!("{}/{}", row.contestant, row.read_mode), 40)
}

fn entry(at: usize, row: &Row) -> Entry {
    let (shape, colour) = style(at);
    Entry::new(shape, colour, name(row))
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn rows_have_distinct_markers() {
        let styles: HashSet<String> = (0..36).map(|row| format!("{:?}", style(row))).collect();
        assert_eq!(styles.len(), 36);
    }
}
