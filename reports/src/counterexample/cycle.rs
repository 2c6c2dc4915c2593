//! Renders a dependency cycle as a row of transactions, with an arrow from each to the next and from the last
//! to the first.

use askama::Template;

use crate::results::CycleStep;

/// The maximum number of transactions drawn. The reason lists all of them.
const MAX_DRAWN: usize = 12;
/// The distance between adjacent transactions.
const APART: usize = 150;
/// The distance from the edge of the drawing to the center of the nearest transaction.
const MARGIN: usize = 30;

#[derive(Template)]
#[template(path = "cycle.svg", escape = "html")]
struct Drawing<'a> {
    width: usize,
    /// Every step but the last, with the x coordinate of its transaction's center.
    steps: Vec<(usize, &'a CycleStep)>,
    first_x: usize,
    last_x: usize,
    last: &'a CycleStep,
}

/// The cycle as inline SVG, or `None` if it is empty or too long to be legible.
pub(super) fn draw(cycle: &[CycleStep]) -> Option<String> {
    let (last, steps) = cycle.split_last().filter(|_| cycle.len() <= MAX_DRAWN)?;
    let last_x = MARGIN + steps.len() * APART;
    let drawing = Drawing {
        width: last_x + MARGIN,
        steps: (MARGIN..).step_by(APART).zip(steps).collect(),
        first_x: MARGIN,
        last_x,
        last,
    };
    Some(drawing.render().expect("rendering into a String cannot fail"))
}
