//! Renders the minimal counterexample: one lane per process, one bar per op from invocation to completion,
//! and a mark on the anomalous op.
//!
//! The order and overlap of the intervals prove the violation, so they are exact. Lengths are not to scale,
//! because a 0.5 ms read would be invisible next to a gap of two seconds.

use std::collections::BTreeSet;

use askama::Template;

use super::{Clock, outcome_class};
use crate::format;
use crate::report::TimeRange;
use crate::results::{Counterexample, CounterexampleOp};

/// The maximum number of ops drawn. The table below the drawing lists all of them.
const MAX_DRAWN: usize = 40;
/// The horizontal dimensions of a drawing, in SVG units.
#[derive(Clone, Copy)]
struct Frame {
    /// The total width.
    width: f64,
    /// Where the lanes' names end and the bars begin.
    left: f64,
    /// The prefix of a process number.
    process: &'static str,
    /// The CSS class that selects the screen widths for this layout.
    class: &'static str,
    shows: Shows,
}

const WIDE: Frame = Frame {
    width: 920.0,
    left: 96.0,
    process: "process",
    class: "wide",
    shows: Shows::Violation,
};
/// The layout for phones, which fits without scrolling.
const NARROW: Frame = Frame {
    width: 360.0,
    left: 48.0,
    process: "p",
    class: "narrow",
    shows: Shows::Violation,
};
/// Room at the right for the fading edge of ops that never ended.
const RIGHT: f64 = 40.0;
/// The maximum length of an op's text, in characters.
const TEXT_CHARS: usize = 100;
const TOP: f64 = 34.0;
const ROW: f64 = 40.0;
/// Room between the last row and the frame.
const BOTTOM: f64 = 10.0;
/// The average advance of a character at the drawing's text size, a little too wide so that texts never touch.
const ADVANCE: f64 = 8.0;

/// The drawing's shapes, in its own units.
#[derive(Template)]
#[template(path = "counterexample.svg", escape = "html")]
struct Drawing {
    class: &'static str,
    is_permitted: bool,
    width: f64,
    height: f64,
    left: f64,
    right: f64,
    lanes: Vec<Lane>,
    bars: Vec<Bar>,
    ticks: Vec<Tick>,
    culprit_at: Option<f64>,
    bottom: f64,
}

struct Lane {
    name: String,
    y: f64,
    middle: f64,
}

struct Bar {
    class: &'static str,
    culprit: bool,
    open_ended: bool,
    x: f64,
    y: f64,
    text_x: f64,
    text_y: f64,
    width: f64,
    text: String,
    title: String,
}

struct Tick {
    x: f64,
    text: String,
}

/// Whether an example violates the claim or is permitted by it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shows {
    Violation,
    Permitted,
}

impl Shows {
    /// The glyph that marks the anomalous op.
    pub(crate) fn glyph(self) -> &'static str {
        match self {
            Self::Violation => "✗",
            Self::Permitted => "●",
        }
    }
}

/// The drawing as inline SVG, once for wide and once for narrow screens, and how many of the ops it shows. `None` when there
/// are no ops.
pub(crate) fn draw(
    counterexample: &Counterexample,
    span: TimeRange,
    shows: Shows,
) -> Option<(String, usize)> {
    let named = with_nodes(counterexample);
    let ops = nearest_to_culprit(&named);
    if ops.is_empty() {
        return None;
    }
    let clock = Clock::new(counterexample, span);
    let drawings = [WIDE, NARROW].map(|frame| draw_in(Frame { shows, ..frame }, &ops, clock));
    Some((drawings.concat(), ops.len()))
}

/// The ops, with the responding node appended to each text if it is known.
fn with_nodes(counterexample: &Counterexample) -> Vec<CounterexampleOp> {
    let mut ops = counterexample.ops.clone();
    for answered in &counterexample.answered {
        for op in ops.iter_mut().filter(|op| op.index == answered.op) {
            op.text = format!("{} ({})", op.text, answered.node);
        }
    }
    ops
}

fn draw_in(frame: Frame, ops: &[&CounterexampleOp], clock: Clock) -> String {
    let axis = Axis::new(ops, clock, frame);
    let mut processes: Vec<String> = Vec::new();
    for op in ops {
        if !processes.contains(&op.shown_process()) {
            processes.push(op.shown_process());
        }
    }
    let mut lanes = Vec::new();
    let mut bars = Vec::new();
    let mut y = TOP;
    for process in processes {
        let mut rows = Rows::default();
        for op in ops.iter().filter(|op| op.shown_process() == process) {
            bars.push(bar(op, &axis, &mut rows, y, clock));
        }
        let height = ROW * rows.len() as f64;
        lanes.push(Lane {
            name: format::shorten(
                &format!("{} {process}", frame.process),
                (frame.left / ADVANCE) as usize,
            ),
            y,
            middle: y + height / 2.0 + 4.0,
        });
        y += height;
    }
    let culprit = ops.iter().find(|op| op.culprit);
    let drawing = Drawing {
        class: frame.class,
        is_permitted: frame.shows == Shows::Permitted,
        width: frame.width,
        height: y + BOTTOM,
        left: frame.left,
        right: frame.width - 4.0,
        culprit_at: culprit.map(|op| axis.x(op.start_ns)),
        ticks: ticks(&axis, clock),
        bottom: y,
        lanes,
        bars,
    };
    drawing.render().expect("rendering into a String cannot fail")
}

/// All ops, or where there are too many, those that began closest to the culprit.
fn nearest_to_culprit(ops: &[CounterexampleOp]) -> Vec<&CounterexampleOp> {
    let mut nearest: Vec<&CounterexampleOp> = ops.iter().collect();
    if nearest.len() > MAX_DRAWN {
        let centre = ops.iter().find(|op| op.culprit).map_or(0, |op| op.start_ns);
        nearest.sort_by_key(|op| (op.start_ns.abs_diff(centre), op.index));
        nearest.truncate(MAX_DRAWN);
    }
    nearest.sort_by_key(|op| (op.start_ns, op.index));
    nearest
}

/// Maps timestamps to x coordinates, preserving their order and compressing long gaps.
struct Axis {
    frame: Frame,
    moments: Vec<u64>,
    places: Vec<f64>,
}

impl Axis {
    fn new(ops: &[&CounterexampleOp], clock: Clock, frame: Frame) -> Self {
        let moments: BTreeSet<u64> = ops
            .iter()
            .flat_map(|op| [Some(op.start_ns), finite_end(op)])
            .flatten()
            .collect();
        let moments: Vec<u64> = moments.into_iter().collect();
        let mut at = 0.0;
        let mut places = vec![0.0];
        for [earlier, later] in moments.array_windows() {
            // A constant plus the logarithm of the gap, so that every gap is visible and none dominates.
            at += 2.0 + ((later - earlier) as f64 / clock.unit()).ln_1p();
            places.push(at);
        }
        let open_ended = ops.iter().any(|op| finite_end(op).is_none());
        let width = frame.width - frame.left - RIGHT - if open_ended { 60.0 } else { 0.0 };
        let scale = if at > 0.0 { width / at } else { 0.0 };
        places
            .iter_mut()
            .for_each(|place| *place = frame.left + 10.0 + *place * scale);
        Self {
            frame,
            moments,
            places,
        }
    }

    fn x(&self, at_ns: u64) -> f64 {
        self.places[self
            .moments
            .partition_point(|&moment| moment < at_ns)
            .min(self.places.len() - 1)]
    }
}

/// When the op ended, if that was ever known.
fn finite_end(op: &CounterexampleOp) -> Option<u64> {
    op.returned_ns().map(|end| end.max(op.start_ns))
}

/// For each row of a lane, the x coordinate up to which it is occupied.
type Rows = Vec<f64>;

fn bar(op: &CounterexampleOp, axis: &Axis, rows: &mut Rows, lane_y: f64, clock: Clock) -> Bar {
    let Frame {
        width, left, shows, ..
    } = axis.frame;
    let x = axis.x(op.start_ns);
    let end = finite_end(op);
    let right = end.map_or(width - RIGHT / 2.0, |end| axis.x(end)).max(x + 6.0);
    let glyph = match op.outcome.as_str() {
        _ if op.culprit => format!("{} ", shows.glyph()),
        "info" => "? ".to_owned(),
        "fail" => "⊘ ".to_owned(),
        _ => String::new(),
    };
    // The culprit's text is bold.
    let advance = if op.culprit { ADVANCE * 1.12 } else { ADVANCE };
    let room = ((width - left - 8.0) / advance) as usize - glyph.chars().count();
    let text = format!("{glyph}{}", format::shorten(op.shown(), room.min(TEXT_CHARS)));
    let text_width = text.chars().count() as f64 * advance;
    let text_x = x.min(width - 4.0 - text_width).max(left + 4.0);
    let (from, to) = (text_x.min(x), right.max(text_x + text_width) + 8.0);
    let row = rows.iter().position(|&taken| taken <= from).unwrap_or_else(|| {
        rows.push(0.0);
        rows.len() - 1
    });
    rows[row] = to;
    let y = lane_y + row as f64 * ROW;
    let interval = match end {
        Some(end) => format!(
            "{} to {} ({})",
            clock.moment(op.start_ns),
            clock.moment(end),
            clock.length(op.start_ns, end)
        ),
        None => format!("from {}, with no known completion", clock.moment(op.start_ns)),
    };
    Bar {
        class: outcome_class(&op.outcome),
        culprit: op.culprit,
        open_ended: end.is_none(),
        x,
        y: y + 20.0,
        text_x,
        text_y: y + 15.0,
        width: right - x,
        title: format!(
            "op {}, process {}: {} ({}), {interval}",
            op.index,
            op.shown_process(),
            op.text,
            op.outcome
        ),
        text,
    }
}

/// As many time labels as fit along the top. The first is in seconds of the run, and the others are relative
/// to it.
fn ticks(axis: &Axis, clock: Clock) -> Vec<Tick> {
    let mut ticks = Vec::new();
    let mut free_from = 0.0;
    for (&moment, &x) in axis.moments.iter().zip(&axis.places) {
        let text = match ticks.is_empty() {
            true => clock.moment(moment),
            false => format!("+{}", clock.length(axis.moments[0], moment)),
        };
        let width = text.chars().count() as f64 * ADVANCE;
        if x >= free_from && x + width < axis.frame.width {
            free_from = x + width + 12.0;
            ticks.push(Tick { x, text });
        }
    }
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPAN: TimeRange = TimeRange {
        start_ns: 0,
        end_ns: 10_000_000_000,
    };

    fn op(index: u64, start_ns: u64, end_ns: Option<u64>, culprit: bool) -> CounterexampleOp {
        let outcome = if end_ns.is_some() { "ok" } else { "info" };
        CounterexampleOp {
            index,
            process: index,
            process_name: None,
            text: format!("write {index}"),
            outcome: outcome.into(),
            start_ns,
            end_ns,
            culprit,
            in_short: None,
            counts_as: None,
        }
    }

    fn counterexample(ops: Vec<CounterexampleOp>) -> Counterexample {
        Counterexample {
            read_mode: "leader-local".into(),
            model: "linearizable".into(),
            key: 3,
            key_name: None,
            untimed: false,
            reason: "stale".into(),
            ops,
            answered: Vec::new(),
            cycle: Vec::new(),
        }
    }

    #[test]
    fn positions_preserve_the_order_of_timestamps() {
        let ops = [
            op(0, 5, Some(6), false),
            op(1, 6, Some(2_000_000_000), false),
            op(2, 2_000_000_001, None, true),
        ];
        let clock = Clock::new(&counterexample(Vec::new()), SPAN);
        for frame in [WIDE, NARROW] {
            let axis = Axis::new(&ops.iter().collect::<Vec<_>>(), clock, frame);
            assert!(
                axis.places.windows(2).all(|pair| pair[0] + 1.0 < pair[1]),
                "{:?}",
                axis.places
            );
            assert!(
                axis.places
                    .iter()
                    .all(|&x| (frame.left..frame.width).contains(&x))
            );
            assert!(axis.x(6) < axis.x(2_000_000_000));
        }
    }

    #[test]
    fn no_ops_give_no_drawing() {
        assert!(draw(&counterexample(Vec::new()), SPAN, Shows::Violation).is_none());
    }

    #[test]
    fn a_single_op_is_drawn() {
        let (svg, drawn) = draw(
            &counterexample(vec![op(0, 7, Some(7), true)]),
            SPAN,
            Shows::Violation,
        )
        .expect("a drawing");
        assert_eq!(drawn, 1);
        assert!(svg.contains("✗ write 0"));
        assert!(!svg.contains("NaN"));
    }

    #[test]
    fn too_many_ops_keep_the_culprit() {
        let ops = (0..200)
            .map(|i| op(i, i * 1_000, Some(i * 1_000 + 500), i == 150))
            .collect();
        let (svg, drawn) = draw(&counterexample(ops), SPAN, Shows::Violation).expect("a drawing");
        assert_eq!(drawn, MAX_DRAWN);
        assert!(svg.contains("✗ write 150"));
    }

    #[test]
    fn texts_of_ops_are_escaped() {
        let mut hostile = op(0, 1, Some(2), true);
        hostile.text = "<script>alert(1)</script>\"'&".into();
        let (svg, _) = draw(&counterexample(vec![hostile]), SPAN, Shows::Violation).expect("a drawing");
        assert!(!svg.contains("<script"));
    }
}
