//! Lays out the CAP chart. Each mark has its own lane, so marks and labels never overlap.

use askama::Template;
use splitbrain_checker::consistency::Consistency;

use crate::format::shorten;

/// A read mode.
pub(super) struct Dot {
    /// The strongest model that held, if one is known.
    pub(super) held: Option<Consistency>,
    /// Its availability at nodes without a quorum, from 0 to 1.
    pub(super) available: f64,
    pub(super) median_ms: f64,
    pub(super) kind: Kind,
    pub(super) name: String,
    /// The text after the name.
    pub(super) details: String,
    /// The tooltip.
    pub(super) title: String,
}

/// The meaning of a mark, which determines its shape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The claim held.
    Kept,
    Broken,
    Undecided,
    /// Not a read mode: the position that the CAP theorem rules out.
    RuledOut,
}

impl Kind {
    /// Its class in the style sheet.
    fn class(self) -> &'static str {
        match self {
            Self::Kept => "kept",
            Self::Broken => "broken",
            Self::Undecided => "undecided",
            Self::RuledOut => "ruled-out",
        }
    }
}

/// The dimensions of a drawing in SVG units, which equal pixels at full size.
#[derive(Clone, Copy)]
struct Frame {
    /// The CSS class that selects the screen widths for this layout.
    class: &'static str,
    width: f64,
    /// The label of the availability axis.
    axis: &'static str,
    /// Whether there is room for a summary of each model.
    has_summaries: bool,
}

const WIDE: Frame = Frame {
    class: "wide",
    width: 960.0,
    axis: "availability in a minority partition →",
    has_summaries: true,
};
/// The layout for phones.
const NARROW: Frame = Frame {
    class: "narrow",
    width: 360.0,
    axis: "minority availability →",
    has_summaries: false,
};

/// Room beside the axis, for half of its last label.
const SIDE: f64 = 24.0;
/// Room above the models, for the axis and what it means.
const TOP: f64 = 42.0;
/// Room below them, for the axis again.
const BOTTOM: f64 = 22.0;
const HEADING: f64 = 24.0;
const LANE: f64 = 20.0;
/// The extra height of a lane whose text is above its mark.
const TEXT_LINE: f64 = 16.0;
/// Between the lanes of a model and the next model.
const GAP: f64 = 8.0;
/// From the middle of a mark to its text, and from the name to the details.
const BESIDE: f64 = 12.0;
const BETWEEN: f64 = 6.0;
/// The advance of a character of a name and of other text, a little too wide so that texts never touch.
const NAME_ADVANCE: f64 = 8.5;
const ADVANCE: f64 = 7.5;

/// The drawing's shapes, in its own units.
#[derive(Template)]
#[template(path = "cap.svg", escape = "html")]
struct Drawing {
    frame: Frame,
    height: f64,
    bottom: f64,
    ticks: Vec<(f64, String)>,
    models: Vec<Model>,
    lanes: Vec<Lane>,
}

/// Where the marks of a model begin.
struct Model {
    y: f64,
    name: &'static str,
    summary: &'static str,
}

/// A mark with its text.
#[derive(Debug)]
struct Lane {
    kind: Kind,
    y: f64,
    height: f64,
    x: f64,
    mark_y: f64,
    text_x: f64,
    text_y: f64,
    anchor: &'static str,
    name: String,
    details: String,
    title: String,
}

/// The chart as inline SVG, once for wide and once for narrow screens.
pub(super) fn draw(dots: &[Dot]) -> String {
    [WIDE, NARROW].map(|frame| draw_in(frame, dots)).concat()
}

fn draw_in(frame: Frame, dots: &[Dot]) -> String {
    let (models, lanes, bottom) = place(frame, dots);
    let drawing = Drawing {
        frame,
        height: bottom + BOTTOM,
        bottom,
        ticks: [0, 25, 50, 75, 100]
            .map(|percent| (frame.x(f64::from(percent) / 100.0), format!("{percent} %")))
            .to_vec(),
        models,
        lanes,
    };
    drawing.render().expect("rendering into a String cannot fail")
}

/// Returns the models that have a mark, strongest first, their lanes, and the bottom of the last lane.
fn place(frame: Frame, dots: &[Dot]) -> (Vec<Model>, Vec<Lane>, f64) {
    let (mut models, mut lanes, mut y) = (Vec::new(), Vec::new(), TOP);
    for held in Consistency::ALL.into_iter().map(Some).chain([None]) {
        let ruled_out = (held == Some(Consistency::Linearizable)).then(ruled_out);
        let mut of_model: Vec<&Dot> = dots.iter().filter(|dot| dot.held == held).collect();
        of_model.sort_by(|a, b| a.median_ms.total_cmp(&b.median_ms));
        if of_model.is_empty() && ruled_out.is_none() {
            continue;
        }
        models.push(Model {
            y,
            name: held.map_or("none", Consistency::name),
            summary: match held {
                Some(model) if frame.has_summaries => model.summary(),
                Some(_) => "",
                None => "no model is known to hold",
            },
        });
        y += HEADING;
        for dot in ruled_out.iter().chain(of_model) {
            let lane = Lane::new(frame, dot, y);
            y += lane.height;
            lanes.push(lane);
        }
        y += GAP;
    }
    (models, lanes, y)
}

/// The mark for a read mode that is both always available and linearizable.
fn ruled_out() -> Dot {
    Dot {
        held: Some(Consistency::Linearizable),
        available: 1.0,
        median_ms: 0.0,
        kind: Kind::RuledOut,
        name: "ruled out by the CAP theorem".to_owned(),
        details: String::new(),
        title: "No system can be both linearizable and fully available during a network partition".to_owned(),
    }
}

impl Frame {
    /// The x coordinate of an availability.
    fn x(self, share: f64) -> f64 {
        (SIDE + share * (self.width - 2.0 * SIDE)).round()
    }
}

impl Lane {
    /// Places the text to the right of the mark, to its left, or above it: the first position where it fits.
    fn new(frame: Frame, dot: &Dot, y: f64) -> Self {
        let room = |width: f64, advance: f64| (width / advance).max(1.0) as usize;
        let name = shorten(&dot.name, room(frame.width - 4.0 * ADVANCE, NAME_ADVANCE));
        let left = frame.width - width(&name, "") - BETWEEN;
        let details = shorten(&dot.details, room(left, ADVANCE));
        let (x, width) = (frame.x(dot.available), width(&name, &details));
        let (anchor, text_x) = match width + BESIDE {
            needed if x + needed <= frame.width => ("start", x + BESIDE),
            needed if needed <= x => ("end", x - BESIDE),
            _ => ("middle", x.clamp(width / 2.0, frame.width - width / 2.0)),
        };
        let above = if anchor == "middle" { TEXT_LINE } else { 0.0 };
        Self {
            kind: dot.kind,
            y,
            height: LANE + above,
            x,
            mark_y: y + above + LANE / 2.0,
            text_x,
            text_y: y + LANE / 2.0 + 4.5,
            anchor,
            name,
            details,
            title: dot.title.clone(),
        }
    }
}

/// An upper bound on the width of a label.
fn width(name: &str, details: &str) -> f64 {
    let length = |text: &str| text.chars().count() as f64;
    let details = match length(details) {
        0.0 => 0.0,
        length => BETWEEN + length * ADVANCE,
    };
    length(name) * NAME_ADVANCE + details
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dot(held: Option<Consistency>, available: f64, median_ms: f64, name: &str) -> Dot {
        Dot {
            held,
            available,
            median_ms,
            kind: Kind::Kept,
            name: name.to_owned(),
            details: "3.52 ms, 6.73 % old".to_owned(),
            title: String::new(),
        }
    }

    #[test]
    fn the_strongest_model_stands_on_top_and_below_it_the_fastest() {
        let dots = [
            dot(None, 0.0, 1.0, "broken"),
            dot(Some(Consistency::Legal), 1.0, 0.5, "gossip"),
            dot(Some(Consistency::Session), 0.5, 2.0, "slow"),
            dot(Some(Consistency::Session), 0.9, 1.0, "fast"),
        ];
        let (models, lanes, _) = place(WIDE, &dots);
        let models: Vec<&str> = models.iter().map(|model| model.name).collect();
        assert_eq!(models, ["linearizable", "session", "legal", "none"]);
        let names: Vec<&str> = lanes.iter().map(|lane| lane.name.as_str()).collect();
        assert_eq!(
            names,
            ["ruled out by the CAP theorem", "fast", "slow", "gossip", "broken"]
        );
    }

    #[test]
    fn texts_stay_within_the_drawing_and_clear_of_their_mark() {
        let long = "a system of somebody's own with a long name/and-a-way-to-read-that-has-one-too";
        for frame in [WIDE, NARROW] {
            for percent in 0..=100 {
                for name in ["x/y", "raft/follower-read-index", long] {
                    let dot = dot(None, f64::from(percent) / 100.0, 1.0, name);
                    let lane = Lane::new(frame, &dot, 100.0);
                    let width = width(&lane.name, &lane.details);
                    let start = match lane.anchor {
                        "start" => lane.text_x,
                        "end" => lane.text_x - width,
                        _ => lane.text_x - width / 2.0,
                    };
                    assert!(start >= 0.0 && start + width <= frame.width, "{lane:?}");
                    let is_clear = start >= lane.x + BESIDE || start + width <= lane.x - BESIDE;
                    assert!(is_clear || lane.mark_y - lane.text_y >= BESIDE / 2.0, "{lane:?}");
                    assert!(lane.mark_y < lane.y + lane.height, "{lane:?}");
                }
            }
        }
    }
}
