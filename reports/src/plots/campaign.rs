//! The plots of a campaign: trends across nightly runs.

use plotters::prelude::*;
use splitbrain_checker::stats::quantile;

use super::Plot;
use super::axis::{Axis, decade};
use super::frame::{self, Entry, Sheet};
use super::mark::{Mark, Shape};
use super::theme;
use crate::campaign::{NightFigures, State};
use crate::comparison::{Figures, Trend};

/// The size of these plots in pixels, chosen so that two fit side by side.
const WIDTH: u32 = 600;
const HEIGHT: u32 = 210;
/// The maximum number of date labels on the x axis.
const DATES_MAX: usize = 8;

/// Their number has no common factor with that of the colors, so the first 30 series differ.
const SHAPES: [Shape; 5] = [
    Shape::Dot,
    Shape::Square,
    Shape::Triangle,
    Shape::Ring,
    Shape::HollowSquare,
];

/// A series with one value per nightly run, or `None` if there is no measurement.
struct Line<'a> {
    text: &'a str,
    shape: Shape,
    colour: RGBColor,
    values: Vec<Option<f64>>,
}

/// The plots for these nightly runs, which are ordered oldest first.
pub(crate) fn plots(nights: &[NightFigures]) -> Vec<Plot> {
    // One nightly run has no trend.
    if nights.len() < 2 {
        return Vec::new();
    }
    [
        runs(nights),
        failures(nights),
        detection(nights),
        checking(nights),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// The plots of a comparison's figures.
pub(crate) fn trend_plots(trend: &Trend) -> Vec<Plot> {
    let names = Vec::from_iter(trend.nights().iter().map(|it| it.night.as_str()));
    let plots = [
        (
            "staleness",
            "Staleness",
            "The stalest read of each read mode under the random faults. A gap means that no read was stale.",
            trend.staleness_ms(),
        ),
        (
            "latency",
            "Read latency",
            "The median under the random faults. A gap means that the host was overloaded.",
            trend.latency_ms(),
        ),
        (
            "failover",
            "Failover time",
            "The median time for which the majority side was unavailable.",
            trend.failover_ms(),
        ),
    ];
    let plot = |(name, title, caption, figures): (_, _, &str, Figures)| {
        let measured = figures
            .iter()
            .filter(|(_, values)| values.iter().any(Option::is_some));
        let lines = Vec::from_iter(measured.enumerate().map(|(at, (text, values))| Line {
            text,
            shape: SHAPES[at % SHAPES.len()],
            colour: theme::SERIES[at % theme::SERIES.len()],
            values: values.iter().map(|it| it.map(decade)).collect(),
        }));
        let all = || figures.iter().flat_map(|(_, values)| values).flatten().copied();
        let axis = Axis::milliseconds(all().reduce(f64::min)?, all().reduce(f64::max)?);
        Some(Plot::drawn(
            name,
            title,
            format!("{caption} The scale is logarithmic."),
            draw(&names, axis, &lines),
        ))
    };
    plots.into_iter().filter_map(plot).collect()
}

fn names(nights: &[NightFigures]) -> Vec<&str> {
    nights.iter().map(|it| it.name.as_str()).collect()
}

fn each(nights: &[NightFigures], value: impl Fn(&NightFigures) -> u64) -> Vec<Option<f64>> {
    nights.iter().map(|night| Some(value(night) as f64)).collect()
}

fn runs(nights: &[NightFigures]) -> Option<Plot> {
    let lines = [
        Line {
            text: "finished",
            shape: Shape::Dot,
            colour: theme::INK,
            values: each(nights, |night| night.all().finished()),
        },
        Line {
            text: "passed",
            shape: Shape::Triangle,
            colour: theme::OK,
            values: each(nights, |night| night.all().of(State::Pass)),
        },
        Line {
            text: "planned but not run",
            shape: Shape::HollowSquare,
            colour: theme::FAIL,
            values: each(nights, |night| night.all().of(State::NotRun)),
        },
    ];
    count_plot(
        nights,
        "nights-runs",
        "Runs",
        "The runs of each nightly run, without replays.",
        lines,
    )
}

fn failures(nights: &[NightFigures]) -> Option<Plot> {
    let lines = [
        Line {
            text: "violations",
            shape: Shape::Cross,
            colour: theme::ALARM,
            values: each(nights, |night| night.clean.of(State::Violation)),
        },
        Line {
            text: "mutants caught",
            shape: Shape::Triangle,
            colour: theme::OK,
            values: each(nights, |night| night.planted.of(State::Violation)),
        },
        Line {
            text: "unknown",
            shape: Shape::Square,
            colour: theme::INFO,
            values: each(nights, |night| night.all().of(State::Unknown)),
        },
        Line {
            text: "errors",
            shape: Shape::Ring,
            colour: theme::FAIL,
            values: each(nights, |night| night.all().of(State::HarnessError)),
        },
    ];
    let caption = "The runs of each nightly run that did not pass.";
    count_plot(nights, "nights-trouble", "Violations and unknown", caption, lines)
}

fn detection(nights: &[NightFigures]) -> Option<Plot> {
    let caption = "Time from cluster start to the op that exposes the violation, over all tests of a nightly run \
         that found one. The scale is logarithmic. Gaps mark nightly runs without a \
         violation.";
    durations(
        nights,
        "nights-detection",
        "Time to detection",
        caption,
        |night| &night.detected_ms,
    )
}

fn checking(nights: &[NightFigures]) -> Option<Plot> {
    let caption = "Time to check the history of one test, for each nightly run. The scale is logarithmic.";
    durations(nights, "nights-checking", "Checker time", caption, |night| {
        &night.check_ms
    })
}

/// Plots counts on a linear axis that starts at zero.
fn count_plot(
    nights: &[NightFigures],
    name: &'static str,
    title: &'static str,
    caption: &str,
    lines: impl IntoIterator<Item = Line<'static>>,
) -> Option<Plot> {
    let lines = Vec::from_iter(
        lines
            .into_iter()
            .filter(|line| line.values.iter().flatten().any(|it| *it > 0.0)),
    );
    let values = || lines.iter().flat_map(|line| line.values.iter().flatten());
    // With a maximum below four, the ticks would be fractional.
    let axis = Axis::linear(values().copied().fold(4.0, f64::max), "");
    (!lines.is_empty()).then(|| {
        Plot::drawn(
            name,
            title,
            caption.to_owned(),
            draw(&names(nights), axis, &lines),
        )
    })
}

/// Plots the median and maximum of the sorted durations that `of` returns, in milliseconds.
fn durations(
    nights: &[NightFigures],
    name: &'static str,
    title: &'static str,
    caption: &str,
    of: impl Fn(&NightFigures) -> &Vec<u64>,
) -> Option<Plot> {
    let all = || nights.iter().flat_map(|night| of(night).iter());
    let (min_ms, max_ms) = all().min().zip(all().max())?;
    let axis = Axis::milliseconds((*min_ms).max(1) as f64, (*max_ms).max(1) as f64);
    let place = |ms: Option<u64>| ms.map(|ms| decade(ms.max(1) as f64));
    let lines = [
        Line {
            text: "longest",
            shape: Shape::Ring,
            colour: theme::SERIES[0],
            values: nights
                .iter()
                .map(|night| place(of(night).last().copied()))
                .collect(),
        },
        Line {
            text: "median",
            shape: Shape::Dot,
            colour: theme::OK,
            values: nights
                .iter()
                .map(|night| place(quantile(of(night), 0.5)))
                .collect(),
        },
    ];
    Some(Plot::drawn(
        name,
        title,
        caption.to_owned(),
        draw(&names(nights), axis, &lines),
    ))
}

/// The x axis, with each nightly run centered in its own interval.
fn dates(nights: &[&str]) -> Axis {
    let step = nights.len().div_ceil(DATES_MAX);
    // Count from the end, so that the latest nightly run always has a label.
    let ticks = (0..nights.len()).filter(|at| (nights.len() - 1 - at).is_multiple_of(step));
    let short = |name: &str| name.find('-').map_or(name, |at| &name[at + 1..]).to_owned();
    Axis {
        low: -0.5,
        high: nights.len() as f64 - 0.5,
        ticks: ticks.map(|at| (at as f64, short(nights[at]))).collect(),
    }
}

fn draw(nights: &[&str], y: Axis, lines: &[Line<'_>]) -> frame::Drawing {
    let legend: Vec<Entry> = lines
        .iter()
        .map(|line| Entry::new(line.shape, line.colour, line.text))
        .collect();
    let sheet = Sheet {
        width: WIDTH,
        ..Sheet::new(HEIGHT, dates(nights), y)
    };
    frame::draw_on(&sheet, &legend, |chart| {
        for line in lines {
            for segment in contiguous_segments(&line.values) {
                let style = line.colour.stroke_width(1);
                chart.draw_series([PathElement::new(segment.clone(), style)])?;
                chart.draw_series(segment.into_iter().map(|at| Mark {
                    shape: line.shape,
                    at,
                    colour: line.colour,
                    size: 3,
                }))?;
            }
        }
        Ok(())
    })
}

/// Splits a series into segments of consecutive values.
fn contiguous_segments(values: &[Option<f64>]) -> Vec<Vec<(f64, f64)>> {
    let mut segments = vec![Vec::new()];
    for (at, value) in values.iter().enumerate() {
        match (value, segments.last_mut()) {
            (Some(value), Some(segment)) => segment.push((at as f64, *value)),
            _ => segments.push(Vec::new()),
        }
    }
    segments.retain(|segment| !segment.is_empty());
    segments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_breaks_at_missing_values() {
        assert_eq!(
            contiguous_segments(&[None, Some(1.0), Some(2.0), None, Some(3.0)]),
            [vec![(1.0, 1.0), (2.0, 2.0)], vec![(4.0, 3.0)]]
        );
        assert!(contiguous_segments(&[None]).is_empty());
    }
}
