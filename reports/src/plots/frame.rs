//! The parts common to all plots: axes and a legend, and for a run, a time axis and shaded fault bands.

use plotters::chart::ChartContext;
use plotters::coord::cartesian::Cartesian2d;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use super::axis::Axis;
use super::mark::{Mark, Shape};
use super::theme;
use crate::faults::Band;
use crate::report::{RunData, TimeRange};

/// The default width of a plot, in pixels. The page scales it.
pub(super) const WIDTH: u32 = 960;
/// The width of its variant for narrow windows.
const NARROW_WIDTH: u32 = 380;
/// The default height of a plot, in pixels.
pub(super) const HEIGHT: u32 = 300;
/// Room for the labels of the values.
const LEFT: u32 = 76;
const RIGHT: u32 = 14;
const LEGEND_HEIGHT: i32 = 22;
const AXIS_HEIGHT: u32 = 26;
const TEXT: f64 = 12.0;
/// The average advance of a character of the legend, in pixels.
const ADVANCE: f64 = 6.6;
/// The size of a fault's name.
const SMALL: f64 = 10.0;
/// The room above a plot, and the height of a lane of faults in it.
const TOP: i32 = 10;
const LANE_HEIGHT: i32 = 13;

pub(super) type Backend<'b> = SVGBackend<'b>;
pub(super) type Chart<'a, 'b> = ChartContext<'a, Backend<'b>, Cartesian2d<Axis, Axis>>;
pub(super) type DrawResult = Result<(), Box<dyn std::error::Error>>;

/// The input data of a run's plots.
pub(super) struct PlotData<'a> {
    pub(super) report: &'a RunData<'a>,
    pub(super) span: TimeRange,
    pub(super) bands: &'a [Band],
}

/// An entry of the legend.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) shape: Shape,
    pub(super) colour: RGBColor,
    pub(super) text: String,
}

impl Entry {
    pub(super) fn new(shape: Shape, colour: RGBColor, text: impl Into<String>) -> Self {
        Self {
            shape,
            colour,
            text: text.into(),
        }
    }
}

/// A plot as two SVG documents.
pub(super) struct Drawing {
    pub(super) wide: String,
    pub(super) narrow: String,
}

/// The size, margins and axes of a plot.
#[derive(Clone)]
pub(super) struct Sheet {
    pub(super) width: u32,
    pub(super) height: u32,
    /// Room for the labels of the values, in pixels.
    pub(super) left: u32,
    /// Room for half of the last label along the bottom, in pixels.
    pub(super) right: u32,
    pub(super) x: Axis,
    pub(super) y: Axis,
}

impl Sheet {
    pub(super) fn new(height: u32, x: Axis, y: Axis) -> Self {
        Self {
            width: WIDTH,
            height,
            left: LEFT,
            right: 2 * RIGHT,
            x,
            y,
        }
    }

    /// The same for a narrow window, with as many labels as fit.
    fn narrow(&self) -> Self {
        let mut x = self.x.clone();
        let longest = x
            .ticks
            .iter()
            .map(|(_, label)| label.chars().count())
            .max()
            .unwrap_or(0);
        let needed = x.ticks.len() as f64 * (longest as f64 * ADVANCE + 10.0);
        let room = f64::from(NARROW_WIDTH.saturating_sub(self.left + self.right).max(1));
        x.ticks = x
            .ticks
            .into_iter()
            .step_by((needed / room).ceil().max(1.0) as usize)
            .collect();
        Self {
            width: NARROW_WIDTH,
            x,
            ..self.clone()
        }
    }
}

/// Draws axes and legend, and whatever `series` draws.
pub(super) fn draw_on(
    sheet: &Sheet,
    legend: &[Entry],
    series: impl Fn(&mut Chart<'_, '_>) -> DrawResult,
) -> Drawing {
    drawing(sheet, legend, &[], &series)
}

/// Draws the frame of a run's plot, and into it whatever `series` draws.
pub(super) fn draw(
    data: &PlotData<'_>,
    height: u32,
    axis: &Axis,
    legend: &[Entry],
    series: impl Fn(&mut Chart<'_, '_>) -> DrawResult,
) -> Drawing {
    let time = Axis::time(data.span.length_seconds());
    let sheet = Sheet {
        right: 3 * RIGHT / 2,
        ..Sheet::new(height, time, axis.clone())
    };
    drawing(&sheet, legend, &lanes(data), &series)
}

/// The faults of one type, as intervals in seconds.
struct Lane<'a> {
    kind: &'a str,
    intervals: Vec<(f64, f64)>,
}

fn lanes<'a>(data: &PlotData<'a>) -> Vec<Lane<'a>> {
    let (seconds, mut lanes) = (data.span.length_seconds(), Vec::<Lane<'a>>::new());
    for band in data.bands {
        let start = data.span.seconds(band.start_ns).clamp(0.0, seconds);
        let stop = band
            .stop_ns
            .map_or(seconds, |at| data.span.seconds(at))
            .clamp(start, seconds);
        match lanes.iter_mut().find(|lane| lane.kind == band.kind) {
            Some(lane) => lane.intervals.push((start, stop)),
            None => lanes.push(Lane {
                kind: &band.kind,
                intervals: vec![(start, stop)],
            }),
        }
    }
    lanes
}

/// Draws into a chart. It is not generic, so that the frame is compiled once.
type Layer<'a> = &'a dyn Fn(&mut Chart<'_, '_>) -> DrawResult;

fn drawing(sheet: &Sheet, legend: &[Entry], lanes: &[Lane<'_>], series: Layer<'_>) -> Drawing {
    let svg = |sheet: &Sheet| {
        let mut svg = String::new();
        match try_draw(&mut svg, sheet, legend, lanes, series) {
            Ok(()) => svg,
            Err(error) => message(&format!("this plot could not be rendered: {error}")),
        }
    };
    Drawing {
        wide: svg(sheet),
        narrow: svg(&sheet.narrow()),
    }
}

fn try_draw(
    svg: &mut String,
    sheet: &Sheet,
    legend: &[Entry],
    lanes: &[Lane<'_>],
    series: Layer<'_>,
) -> DrawResult {
    let indent = if sheet.width == NARROW_WIDTH { 0 } else { LEFT };
    let rows = legend_rows(legend, sheet.width - indent);
    let legend_height = LEGEND_HEIGHT * rows.len() as i32;
    let top = legend_height + LANE_HEIGHT * lanes.len() as i32;
    let root = SVGBackend::with_string(svg, (sheet.width, sheet.height + top as u32)).into_drawing_area();
    root.fill(&theme::PAPER)?;
    for (at, row) in rows.iter().enumerate() {
        draw_legend(&root, row, (indent, LEGEND_HEIGHT * at as i32))?;
    }
    let (_, body) = root.split_vertically(top);
    let labels = (sheet.x.ticks.len(), sheet.y.ticks.len());
    let mut chart = ChartBuilder::on(&body)
        .margin_top(TOP)
        .margin_right(sheet.right)
        .x_label_area_size(AXIS_HEIGHT)
        .y_label_area_size(sheet.left)
        .build_cartesian_2d(sheet.x.clone(), sheet.y.clone())?;
    for (at, lane) in (0..).zip(lanes) {
        draw_lane(&root, &chart, sheet, lane, legend_height + LANE_HEIGHT * at)?;
    }
    chart
        .configure_mesh()
        .disable_x_mesh()
        .bold_line_style(theme::GRID)
        .light_line_style(TRANSPARENT)
        .axis_style(theme::MUTED)
        .label_style(theme::text(TEXT, &theme::MUTED))
        .x_labels(labels.0)
        .y_labels(labels.1)
        .draw()?;
    series(&mut chart)?;
    root.present()?;
    Ok(())
}

/// Draws the name of a type of fault and a bar for each of its faults, and shades the plot below those.
fn draw_lane<'b>(
    root: &DrawingArea<Backend<'b>, plotters::coord::Shift>,
    chart: &Chart<'_, 'b>,
    sheet: &Sheet,
    lane: &Lane<'_>,
    top: i32,
) -> DrawResult {
    let style = theme::text(SMALL, &theme::INK).pos(Pos::new(HPos::Right, VPos::Center));
    root.draw(&Text::new(
        lane.kind,
        (sheet.left as i32 - 6, top + LANE_HEIGHT / 2),
        style,
    ))?;
    for (start, stop) in &lane.intervals {
        let (left, high) = chart.backend_coord(&(*start, sheet.y.high));
        let (right, low) = chart.backend_coord(&(*stop, sheet.y.low));
        // A fault too short to see is widened.
        let right = right.max(left + 2);
        root.draw(&Rectangle::new(
            [(left, top + 3), (right, top + LANE_HEIGHT - 3)],
            theme::FAULT.filled(),
        ))?;
        root.draw(&Rectangle::new(
            [(left, high), (right, low)],
            theme::FAULT.mix(0.16).filled(),
        ))?;
    }
    Ok(())
}

/// Breaks the legend into rows that fit the plot's width.
fn legend_rows(legend: &[Entry], available: u32) -> Vec<Vec<&Entry>> {
    let (mut rows, mut taken) = (vec![Vec::new()], 0.0);
    for entry in legend {
        let width = entry_width(&entry.text);
        if taken + width > f64::from(available) && rows.last().is_some_and(|row| !row.is_empty()) {
            rows.push(Vec::new());
            taken = 0.0;
        }
        taken += width;
        if let Some(row) = rows.last_mut() {
            row.push(entry);
        }
    }
    rows
}

fn entry_width(text: &str) -> f64 {
    18.0 + text.chars().count() as f64 * ADVANCE + 18.0
}

fn draw_legend<'b>(
    root: &DrawingArea<Backend<'b>, plotters::coord::Shift>,
    row: &[&Entry],
    (left, top): (u32, i32),
) -> DrawResult {
    let style = theme::text(TEXT, &theme::INK).pos(Pos::new(HPos::Left, VPos::Center));
    let middle = top + LEGEND_HEIGHT / 2;
    let mut x = f64::from(left);
    for Entry { shape, colour, text } in row {
        let at = (x as i32 + 6, middle);
        root.draw(&Mark {
            shape: *shape,
            at,
            colour: *colour,
            size: 4,
        })?;
        root.draw(&Text::new(text.clone(), (x as i32 + 18, middle), style.clone()))?;
        x += entry_width(text);
    }
    Ok(())
}

/// An SVG that contains only a message.
pub(super) fn message(text: &str) -> String {
    let mut svg = String::new();
    {
        let root = SVGBackend::with_string(&mut svg, (WIDTH, 60)).into_drawing_area();
        let style = theme::text(13.0, &theme::MUTED).pos(Pos::new(HPos::Center, VPos::Center));
        let drawn = root
            .fill(&theme::PAPER)
            .and_then(|()| root.draw(&Text::new(text.to_owned(), (WIDTH as i32 / 2, 30), style)))
            .and_then(|()| root.present());
        debug_assert!(drawn.is_ok(), "drawing into a String cannot fail");
    }
    svg
}
