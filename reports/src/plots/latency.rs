//! Latency: every op as a point, and quantiles over time.

use plotters::prelude::*;
use splitbrain_check::{OpKind, Operation};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::stats::quantile;

use super::Plot;
use super::axis::{Axis, decade};
use super::bins::{Windows, latency_ms, moment_ns};
use super::frame::{self, Entry, HEIGHT, PlotData};
use super::mark::{Mark, Shape};
use super::theme;
use super::thin::{Point, thin};
use crate::format;
use crate::timeline::refused;

/// The slowest `1 / OUTLIER_ONE_IN` of all `ok` ops are outliers, which downsampling must keep.
const OUTLIER_ONE_IN: usize = 200;

/// The latency of each op by the time of its invocation.
pub(super) fn scatter(data: &PlotData<'_>) -> Plot {
    let all = points(data);
    let (name, title) = ("latency-raw", "Latency of each op");
    if all.is_empty() {
        return Plot::empty(name, title, "No op has a recorded completion.");
    }
    let low = all.iter().map(|point| point.y).fold(f64::INFINITY, f64::min);
    let high = all.iter().map(|point| point.y).fold(f64::NEG_INFINITY, f64::max);
    let axis = Axis::milliseconds(10f64.powf(low), 10f64.powf(high));
    let shown = thin(&all, (data.span.length_seconds(), axis.high - axis.low));
    let legend = [
        Entry::new(Shape::Dot, theme::OK, "ok read"),
        Entry::new(Shape::Square, theme::OK, "ok write"),
        Entry::new(Shape::Triangle, theme::OK, "ok cas"),
        Entry::new(Shape::Ring, theme::FAIL, "fail read"),
        Entry::new(Shape::HollowSquare, theme::FAIL, "fail write or cas"),
        Entry::new(Shape::Cross, theme::INFO, "info, until abandoned"),
    ];
    let svg = frame::draw(data, HEIGHT + 60, &axis, &legend, |chart| {
        chart.draw_series(shown.iter().map(|point| {
            let (shape, colour) = marker_style(point.class);
            let size = if shape == Shape::Dot { 1 } else { 2 };
            Mark {
                shape,
                at: (point.x, point.y),
                colour,
                size,
            }
        }))?;
        Ok(())
    });
    let thinned = if data.report.is_sampled() {
        format!(
            " The plot shows a sample: {} of {} ops.",
            format::count(shown.len() as u64),
            format::count(data.report.ops() as u64)
        )
    } else if shown.len() < all.len() {
        format!(
            " The plot shows {} of {}. Slow, indeterminate and rejected ops are omitted only where they overlap.",
            format::count(shown.len() as u64),
            format::plural(all.len() as u64, "completed op", "completed ops"),
        )
    } else {
        String::new()
    };
    let caption = format!("Latency of each op, by invocation time. The scale is logarithmic.{thinned}");
    Plot::drawn(name, title, caption, svg)
}

/// The series of an op: its outcome and its kind.
type Class = (Outcome, OpKind);

fn marker_style((outcome, kind): Class) -> (Shape, RGBColor) {
    match (outcome, kind) {
        (Outcome::Ok, OpKind::Read) => (Shape::Dot, theme::OK),
        (Outcome::Ok, OpKind::Write) => (Shape::Square, theme::OK),
        (Outcome::Ok, OpKind::Cas) => (Shape::Triangle, theme::OK),
        (Outcome::Fail, OpKind::Read) => (Shape::Ring, theme::FAIL),
        (Outcome::Fail, _) => (Shape::HollowSquare, theme::FAIL),
        (Outcome::Info, _) => (Shape::Cross, theme::INFO),
    }
}

fn points(data: &PlotData<'_>) -> Vec<Point<Class>> {
    let ops = &data.report.history.ops;
    let mut slowest: Vec<f64> = ops
        .iter()
        .filter(|op| op.outcome == Outcome::Ok)
        .filter_map(latency_ms)
        .collect();
    slowest.sort_by(f64::total_cmp);
    let outlier = quantile(&slowest, 1.0 - 1.0 / OUTLIER_ONE_IN as f64).unwrap_or(f64::INFINITY);
    let point = |op: &Operation| {
        let ms = latency_ms(op)?;
        Some(Point {
            x: data.span.seconds(op.invoked_ns),
            y: decade(ms),
            class: (op.outcome, op.kind),
            keep: op.outcome == Outcome::Info || refused(op) || ms > outlier,
        })
    };
    ops.iter().filter_map(point).collect()
}

/// Quantiles of the latency of ok ops, a window at a time.
pub(super) fn quantiles(data: &PlotData<'_>) -> Plot {
    let (name, title) = ("latency-quantiles", "Latency quantiles of ok ops");
    let windows = Windows::new(data.span);
    let mut by_window: Vec<Vec<f64>> = vec![Vec::new(); windows.count];
    for op in data
        .report
        .history
        .ops
        .iter()
        .filter(|op| op.outcome == Outcome::Ok)
    {
        if let Some(ms) = latency_ms(op) {
            by_window[windows.of(moment_ns(op))].push(ms);
        }
    }
    by_window
        .iter_mut()
        .for_each(|window| window.sort_by(f64::total_cmp));
    let low = by_window
        .iter()
        .filter_map(|window| window.first())
        .copied()
        .fold(f64::INFINITY, f64::min);
    let high = by_window
        .iter()
        .filter_map(|window| window.last())
        .copied()
        .fold(0.0, f64::max);
    if low > high {
        return Plot::empty(name, title, "No ok op.");
    }
    let axis = Axis::milliseconds(low, high);
    let lines = [
        (1.0, "max", theme::MUTED, 1),
        (0.99, "p99", theme::SERIES[0], 2),
        (0.95, "p95", theme::SERIES[1], 2),
        (0.5, "p50", theme::OK, 2),
    ];
    let legend = lines.map(|(_, text, colour, _)| Entry::new(Shape::Line, colour, text));
    let svg = frame::draw(data, HEIGHT, &axis, &legend, |chart| {
        for (q, _, colour, width) in lines {
            for path in quantile_segments(windows, &by_window, q) {
                chart.draw_series([PathElement::new(path, colour.stroke_width(width))])?;
            }
        }
        Ok(())
    });
    let caption = format!(
        "By completion time, in intervals of {}. The scale is logarithmic. Gaps mark intervals without an \
         ok op.",
        format::duration_ms(windows.length_ms())
    );
    Plot::drawn(name, title, caption, svg)
}

/// The step function of one quantile, split at windows without ops.
fn quantile_segments(windows: Windows, by_window: &[Vec<f64>], q: f64) -> Vec<Vec<(f64, f64)>> {
    let mut paths = vec![Vec::new()];
    for (at, window) in by_window.iter().enumerate() {
        let Some(ms) = quantile(window, q) else {
            paths.push(Vec::new());
            continue;
        };
        let (start, end) = windows.bounds(at);
        if let Some(path) = paths.last_mut() {
            path.extend([(start, decade(ms)), (end, decade(ms))]);
        }
    }
    paths.retain(|path| !path.is_empty());
    paths
}
