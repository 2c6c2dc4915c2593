//! The operations that show a violation, as text.

use std::fmt::{self, Debug};

use splitbrain_search::model::window::{self, Requests as _};

use crate::Model;
use crate::check::Part;
use crate::model::Adapter;

/// The number of characters of a value that are shown.
const VALUE_CHARS_MAX: usize = 200;
/// The number of operations that are shown without being part of an order.
const UNORDERED_MAX: usize = 8;

/// What an operation has to do with the violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// It leads to the state in which the culprit is impossible.
    Ordered,
    Culprit,
    /// It began before the culprit returned, but no place for it explains the culprit.
    Unordered,
}

#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) role: Role,
    pub(crate) text: String,
    /// The times since the first start.
    pub(crate) start_ns: u64,
    pub(crate) end_ns: Option<u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct Counterexample {
    pub(crate) reason: String,
    pub(crate) rows: Vec<Row>,
}

fn shown(value: &impl Debug) -> String {
    let text = format!("{value:?}");
    match text.char_indices().nth(VALUE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

impl Counterexample {
    /// `dead` is an order that `culprit` cannot extend, with its last state.
    pub(crate) fn new<'a, M: Model>(
        model: &Adapter<'a, M>,
        part: &Part<'a, M>,
        culprit: u32,
        dead: Option<&(M, Vec<u32>)>,
    ) -> Self {
        let row = |role: Role, at: u32| {
            let timed = &part[at as usize];
            let (op, output) = timed.op;
            let text = format!("{} -> {}", shown(op), output.map_or("?".to_owned(), shown));
            Row {
                role,
                text,
                start_ns: timed.start_ns,
                end_ns: timed.end_ns,
            }
        };
        let (wrong, call) = (row(Role::Culprit, culprit), &part[culprit as usize].op);
        let mut reason = format!("no linearization explains {}", wrong.text);
        let (mut rows, mut unordered_max) = (Vec::new(), UNORDERED_MAX);
        if let Some(window) = dead.and_then(|dead| window::find(model, part, dead, culprit)) {
            let results = String::from_iter(model.expected(&window.last, call).iter().map(shown));
            reason += ". ";
            reason += &window.describe([&shown(&window.first), &shown(&window.last)], Some(&results), "");
            rows.extend(window.ops.iter().map(|at| row(Role::Ordered, *at)));
            if window.later > 0 {
                // They are at the end of the order, far from the window.
                unordered_max = 0;
            }
        }
        let mut is_ordered = vec![false; part.len()];
        dead.iter()
            .flat_map(|(_, order)| order)
            .chain([&culprit])
            .for_each(|at| is_ordered[*at as usize] = true);
        let mut unordered = Vec::from_iter((0..part.len() as u32).filter(|at| !is_ordered[*at as usize]));
        unordered.retain(|at| Some(part[*at as usize].start_ns) <= wrong.end_ns);
        unordered.sort_by_key(|at| part[*at as usize].start_ns);
        rows.push(wrong);
        rows.extend(
            unordered[unordered.len().saturating_sub(unordered_max)..]
                .iter()
                .map(|at| row(Role::Unordered, *at)),
        );
        let origin_ns = rows.iter().map(|row| row.start_ns).min().unwrap_or(0);
        for row in &mut rows {
            (row.start_ns, row.end_ns) = (
                row.start_ns - origin_ns,
                row.end_ns.map(|end_ns| end_ns - origin_ns),
            );
        }
        Self { reason, rows }
    }
}

/// The heading of the rows with [`Role::Unordered`].
pub(crate) const UNORDERED: &str = "Also in progress; no order with these explains it either:";

/// A time in microseconds.
pub(crate) fn micros(time_ns: Option<u64>) -> String {
    time_ns.map_or("?".to_owned(), |ns| format!("{:.3}", ns as f64 / 1e3))
}

/// The table of the operations.
impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "  {:>12} {:>12}  operation", "from µs", "to µs")?;
        for rows in self.rows.chunk_by(|a, b| a.role == b.role) {
            if rows[0].role == Role::Unordered {
                write!(f, "\n{UNORDERED}")?;
            }
            for Row {
                role,
                text,
                start_ns,
                end_ns,
            } in rows
            {
                let mark = if *role == Role::Culprit { '✗' } else { ' ' };
                write!(
                    f,
                    "\n{mark} {:>12} {:>12}  {text}",
                    micros(Some(*start_ns)),
                    micros(*end_ns)
                )?;
            }
        }
        Ok(())
    }
}
