//! The throughput plot: ops per second by outcome.

use plotters::prelude::*;
use splitbrain_check::{OpKind, Operation};
use splitbrain_checker::history::Outcome;

use super::Plot;
use super::axis::Axis;
use super::bins::{Outage, Windows, moment_ns, outages};
use super::frame::{self, Entry, HEIGHT, PlotData};
use super::mark::Shape;
use super::theme;
use crate::format;

/// The series: ok by action, then all fail, all info.
const SERIES: [(&str, RGBColor, u32); 5] = [
    ("ok reads", theme::OK, 2),
    ("ok writes", theme::SERIES[1], 2),
    ("ok cas", theme::SERIES[3], 2),
    ("fail", theme::FAIL, 1),
    ("info", theme::INFO, 2),
];

fn series_of(op: &Operation) -> usize {
    match (op.outcome, op.kind) {
        (Outcome::Ok, OpKind::Read) => 0,
        (Outcome::Ok, OpKind::Write) => 1,
        (Outcome::Ok, OpKind::Cas) => 2,
        (Outcome::Fail, _) => 3,
        (Outcome::Info, _) => 4,
    }
}

/// Ops per second by outcome and action.
pub(super) fn plot(data: &PlotData<'_>) -> Plot {
    let (name, title) = ("rate", "Rate");
    let ops = &data.report.history.ops;
    if ops.is_empty() {
        return Plot::empty(name, title, "No ops.");
    }
    let windows = Windows::new(data.span);
    let mut counts = vec![vec![0u32; windows.count]; SERIES.len()];
    for (at, op) in ops.iter().enumerate() {
        counts[series_of(op)][windows.of(moment_ns(op))] += data.report.weight(at);
    }
    let rate = |series: &[u32], window: usize| {
        let (start, end) = windows.bounds(window);
        // The last window may be a sliver, in which a single op would look like a burst.
        f64::from(series[window]) / (end - start).max(windows.length_ms() / 2e3)
    };
    // The final reads are a burst, which would dwarf the load.
    let of_load = data
        .report
        .results
        .load_end_ns
        .map_or(windows.count, |end_ns| windows.of(end_ns).max(1));
    let highest = |windows: usize| {
        let rates = counts
            .iter()
            .flat_map(|series| (0..windows).map(move |at| rate(series, at)));
        rates.fold(1.0, f64::max)
    };
    let axis = Axis::linear(highest(of_load), "/s");
    let excess = match highest(windows.count) > highest(of_load) {
        true => " The final reads may exceed the scale.",
        false => "",
    };
    let (gaps, precision) = (outages(data, ops.iter()), data.report.precision());
    let mut legend: Vec<Entry> = SERIES
        .iter()
        .map(|(text, colour, _)| Entry::new(Shape::Line, *colour, *text))
        .collect();
    legend.push(Entry::new(
        Shape::Area,
        theme::ALARM,
        format!("no ok op at all ({precision})"),
    ));
    let svg = frame::draw(data, HEIGHT, &axis, &legend, |chart| {
        for (series, (_, colour, width)) in counts.iter().zip(SERIES).rev() {
            if series.iter().all(|&n| n == 0) {
                continue;
            }
            let steps = (0..windows.count).flat_map(|at| {
                let (start, end) = windows.bounds(at);
                [(start, rate(series, at)), (end, rate(series, at))]
            });
            chart.draw_series([PathElement::new(
                steps.collect::<Vec<_>>(),
                colour.stroke_width(width),
            )])?;
        }
        draw_gaps(chart, &gaps, axis.high)
    });
    let caption = format!(
        "Ops per second by completion time, in intervals of {}.{excess} The marks at the bottom show the {precision} \
         intervals in which no client had an ok op: {}.",
        format::duration_ms(windows.length_ms()),
        summary(&gaps)
    );
    Plot::drawn(name, title, caption, svg)
}

fn draw_gaps(chart: &mut frame::Chart<'_, '_>, gaps: &[Outage], high: f64) -> frame::DrawResult {
    chart.draw_series(gaps.iter().map(|gap| {
        Rectangle::new(
            [(gap.start, 0.0), (gap.stop, high * 0.025)],
            theme::ALARM.filled(),
        )
    }))?;
    Ok(())
}

/// The number of outages and the longest one, or `none`.
fn summary(gaps: &[Outage]) -> String {
    let longest = gaps.iter().map(|gap| gap.length_ms()).fold(0.0, f64::max);
    match gaps.len() {
        0 => "none".into(),
        n => format!("{}, the longest {}", n, format::duration_ms(longest)),
    }
}
