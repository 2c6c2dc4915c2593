//! The plots of a run, rendered as SVG. Only this module depends on `plotters`.

mod availability;
mod axis;
mod bins;
mod campaign;
mod clocks;
mod compare;
mod frame;
mod latency;
mod mark;
mod rate;
mod staleness;
mod theme;
mod thin;

pub(crate) use campaign::{plots as campaign_plots, trend_plots};
pub(crate) use compare::isolation::plots as isolation_plots;
pub(crate) use compare::plots as comparison_plots;
pub(crate) use theme::for_page;

use crate::report::RunData;

/// One plot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plot {
    /// Its name, usable as a file name: `latency-raw`.
    pub name: &'static str,
    /// Its heading.
    pub title: &'static str,
    /// What is drawn and how it was binned or thinned, in a sentence or two.
    pub caption: String,
    /// A complete SVG document, with fixed colors on a white background.
    pub svg: String,
    /// The same for a narrow window. It is empty if there was no data.
    pub narrow_svg: String,
    /// Whether there was no data. The SVG then contains only a message.
    pub empty: bool,
}

impl Plot {
    fn drawn(name: &'static str, title: &'static str, caption: String, drawing: frame::Drawing) -> Self {
        Self {
            name,
            title,
            caption,
            svg: drawing.wide,
            narrow_svg: drawing.narrow,
            empty: false,
        }
    }

    fn empty(name: &'static str, title: &'static str, caption: &str) -> Self {
        Self {
            name,
            title,
            caption: caption.into(),
            svg: frame::message(caption),
            narrow_svg: String::new(),
            empty: true,
        }
    }
}

/// All plots of a run, in page order. A plot without data shows a message instead. The clock plot is included
/// only if clocks were read, as they are under clock faults.
#[must_use]
pub fn plot_run(report: &RunData<'_>) -> Vec<Plot> {
    let bands = report.bands();
    let data = frame::PlotData {
        report,
        span: report.span(),
        bands: &bands,
    };
    let mut plots = vec![
        latency::scatter(&data),
        latency::quantiles(&data),
        rate::plot(&data),
        availability::plot(&data),
        staleness::milliseconds(&data),
        staleness::versions(&data),
    ];
    plots.extend(clocks::plot(&data));
    plots
}
