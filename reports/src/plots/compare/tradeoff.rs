//! The plot of read latency against maximum staleness.

use std::ops::Range;

use plotters::prelude::*;

use super::super::Plot;
use super::super::axis::{Axis, decade};
use super::super::frame::{self, Entry, HEIGHT};
use super::super::mark::Mark;
use super::super::theme;
use super::{entry, style};
use crate::comparison::{Row, Setting};
use crate::format;

const NAME: &str = "latency-against-staleness";
const TITLE: &str = "Latency versus staleness";
/// Room for the label of the band, in pixels.
const LEFT: u32 = 88;

/// A mark for each row: from the median latency, a line to its 99th percentile.
pub(super) fn plot(setting: &Setting) -> Plot {
    let rows: Vec<(usize, &Row)> = setting
        .rows
        .iter()
        .enumerate()
        .filter(|(_, row)| row.staleness.reads > 0)
        .collect();
    if rows.is_empty() {
        return Plot::empty(NAME, TITLE, "No read succeeded.");
    }
    let latencies = || {
        rows.iter()
            .flat_map(|(_, row)| [row.read_latency_ms.p50, row.read_latency_ms.p99])
    };
    let x = Axis::milliseconds(
        latencies().fold(f64::INFINITY, f64::min),
        latencies().fold(0.0, f64::max),
    );
    let worst = |row: &Row| Some(row.staleness.ms_behind_max).filter(|ms| *ms > 0.0);
    let stale = || rows.iter().filter_map(|(_, row)| worst(row));
    let (y, band) = axis(stale().fold(f64::INFINITY, f64::min), stale().fold(0.0, f64::max));
    let fresh: Vec<usize> = rows
        .iter()
        .filter(|(_, row)| worst(row).is_none())
        .map(|(at, _)| *at)
        .collect();
    let legend: Vec<Entry> = rows.iter().map(|(at, row)| entry(*at, row)).collect();
    let sheet = frame::Sheet {
        left: LEFT,
        ..frame::Sheet::new(HEIGHT, x, y)
    };
    let svg = frame::draw_on(&sheet, &legend, |chart| {
        let corners = [(sheet.x.low, band.start), (sheet.x.high, band.end)];
        chart.draw_series([Rectangle::new(corners, theme::GRID.filled())])?;
        for (at, row) in &rows {
            let (shape, colour) = style(*at);
            let height = worst(row).map_or_else(
                // Rows without stale reads are stacked in a separate band.
                || band.start + place(&fresh, *at) * (band.end - band.start),
                decade,
            );
            let [p50, p99] = [row.read_latency_ms.p50, row.read_latency_ms.p99].map(decade);
            chart.draw_series([PathElement::new(
                vec![(p50, height), (p99, height)],
                colour.stroke_width(2),
            )])?;
            chart.draw_series([Mark {
                shape,
                at: (p50, height),
                colour,
                size: 5,
            }])?;
        }
        Ok(())
    });
    let caption =
        "Horizontal axis: latency of ok reads, from the median (the mark) to the 99th percentile (the end \
         of the line). Vertical axis: maximum staleness. The read modes in the shaded band had no stale \
         read; their height has no meaning."
            .to_owned();
    Plot::drawn(NAME, TITLE, caption, svg)
}

/// A logarithmic axis of milliseconds above a band for rows without stale reads, and that band.
fn axis(low_ms: f64, high_ms: f64) -> (Axis, Range<f64>) {
    let (low_ms, high_ms) = if low_ms.is_finite() {
        (low_ms, high_ms)
    } else {
        (1.0, 10.0)
    };
    let mut axis = Axis::decades(low_ms, high_ms, format::duration_ms);
    let height = 0.4 * (axis.high - axis.low);
    let band = axis.low - 1.3 * height..axis.low - 0.3 * height;
    axis.low = band.start;
    axis.ticks
        .insert(0, (band.start.midpoint(band.end), "never stale".into()));
    (axis, band)
}

/// The relative position of the row `at` in `rows`, from 0 to 1.
fn place(rows: &[usize], at: usize) -> f64 {
    let number = rows.iter().position(|row| *row == at).unwrap_or(0);
    (number as f64 + 0.5) / rows.len().max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_band_of_fresh_modes_lies_below_every_time() {
        let (axis, band) = axis(600.0, 5_000.0);
        let [(label_at, label), (first_time_at, _), ..] = &axis.ticks[..] else {
            panic!("{axis:?}")
        };
        assert!(label == "never stale" && band.contains(label_at) && band.end < *first_time_at);
    }
}
