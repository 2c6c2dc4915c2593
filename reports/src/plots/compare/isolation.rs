//! The staleness of the reads at an isolated node, against the time since the partition began.

use plotters::prelude::*;

use super::super::Plot;
use super::super::axis::Axis;
use super::super::frame::{self, Entry, HEIGHT, Sheet};
use super::super::mark::Mark;
use super::style;
use crate::comparison::Mode;
use crate::format::shorten;
use crate::read_cost::Role;

const CAPTION: &str = "Each line is a read mode that the node served, and ends at its last successful read. Staleness is \
                       bounded if the line ends before the partition does.";

/// A plot for each role in which a node served reads.
pub(crate) fn plots(modes: &[Mode<'_>]) -> Vec<Plot> {
    [
        (
            Role::Follower,
            "isolated-follower",
            "Staleness at an isolated follower",
        ),
        (Role::Leader, "isolated-leader", "Staleness at an isolated leader"),
        (
            Role::Observer,
            "isolated-observer",
            "Staleness at an isolated observer",
        ),
    ]
    .into_iter()
    .filter_map(|(role, name, title)| Some(Plot::drawn(name, title, CAPTION.to_owned(), draw(modes, role)?)))
    .collect()
}

fn draw(modes: &[Mode<'_>], role: Role) -> Option<frame::Drawing> {
    let (mut lines, mut legend, mut seconds) = (Vec::new(), Vec::new(), 0.0_f64);
    for (row, mode) in modes.iter().enumerate() {
        let mut isolations = mode.isolations.iter();
        let Some(isolation) = isolations.find(|it| it.role == role && !it.staleness_ms.is_empty()) else {
            continue;
        };
        let (shape, color) = style(row);
        let points = Vec::from_iter(isolation.staleness_ms.iter().map(|(at, ms)| (at / 1e3, ms / 1e3)));
        legend.push(Entry::new(
            shape,
            color,
            shorten(&format!("{}/{}", mode.contestant, mode.read_mode), 40),
        ));
        lines.push((shape, color, points));
        seconds = seconds.max(isolation.partition_ms / 1e3);
    }
    let stalest = lines
        .iter()
        .flat_map(|(.., points)| points)
        .map(|it| it.1)
        .reduce(f64::max)?;
    let sheet = Sheet::new(HEIGHT, Axis::time(seconds), Axis::linear(stalest.max(1.0), " s"));
    Some(frame::draw_on(&sheet, &legend, |chart| {
        for (shape, color, points) in &lines {
            chart.draw_series([PathElement::new(points.clone(), color.stroke_width(2))])?;
            chart.draw_series(points.last().map(|at| Mark {
                shape: *shape,
                at: *at,
                colour: *color,
                size: 6,
            }))?;
        }
        Ok(())
    }))
}
