//! The operations that show a violation, as text.

use std::fmt::{self, Debug};

use splitbrain_search::model::Model as _;
use splitbrain_search::model::window::{self, Requests as _};
use splitbrain_search::text::around_difference;

use crate::Model;
use crate::check::Part;
use crate::model::{Adapter, Lenient};

/// How many recorded results are tried, to find others that a model allows.
const TRIED_MAX: usize = 1000;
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

pub(crate) fn shown(value: &impl Debug) -> String {
    around_difference(&debug(value), None::<&str>)
}

fn debug(value: &impl Debug) -> String {
    format!("{value:?}")
}

/// The results of a request that are known to be possible in a state, and whether the model has a choice. It cannot list them, so
/// the candidates are those that `apply` returns before and after the request, and those in the history.
fn allowed<'a, M: Model>(initial: &M, part: &Part<'a, M>, state: &M, op: &'a M::Op) -> (Vec<String>, bool) {
    let model = Lenient(Adapter(initial));
    let successors = model.step(state, &(op, None));
    let has_choice = successors.iter().any(|it| *it != successors[0]);
    let states = [state]
        .into_iter()
        .chain(successors.iter().filter(|_| has_choice));
    let applied = Vec::from_iter(
        states
            .take(TRIED_MAX)
            .flat_map(|state| model.expected(state, &(op, None))),
    );
    let recorded = part.iter().rev().filter_map(|it| it.op.1).take(TRIED_MAX);
    let mut results = Vec::new();
    for result in applied.iter().chain(recorded) {
        if !results.contains(&result)
            && !Lenient(Adapter(initial))
                .step(state, &(op, Some(result)))
                .is_empty()
        {
            results.push(result);
        }
    }
    let has_choice = has_choice || results.len() > 1;
    (results.iter().map(debug).collect(), has_choice)
}

impl Counterexample {
    /// `dead` is an order that `culprit` cannot extend, with its last state.
    pub(crate) fn new<'a, M: Model>(
        initial: &'a M,
        part: &Part<'a, M>,
        culprit: u32,
        dead: Option<&(M, Vec<u32>)>,
    ) -> Self {
        let ((request, observed), end_ns) = (part[culprit as usize].op, part[culprit as usize].end_ns);
        let mut is_ordered = vec![false; part.len()];
        dead.iter()
            .flat_map(|(_, order)| order)
            .chain([&culprit])
            .for_each(|at| is_ordered[*at as usize] = true);
        let mut begun = Vec::from_iter((0..part.len() as u32).filter(|at| *at != culprit));
        begun.retain(|at| Some(part[*at as usize].start_ns) <= end_ns);
        begun.sort_by_key(|at| part[*at as usize].start_ns);
        let unordered = Vec::from_iter(begun.iter().copied().filter(|at| !is_ordered[*at as usize]));
        let unordered = &unordered[unordered.len().saturating_sub(UNORDERED_MAX)..];
        let model = Lenient(Adapter(initial));
        let window = dead.and_then(|dead| window::find(&model, part, dead, culprit, unordered));
        let (results, has_choice) = window
            .as_ref()
            .map_or_default(|window| allowed(initial, part, &window.last, request));
        let observed = observed.map(debug);
        let row = |role: Role, at: &u32| {
            let timed = &part[*at as usize];
            let (op, output) = timed.op;
            let others = if role == Role::Culprit {
                &results[..]
            } else {
                observed.as_slice()
            };
            let output = output.map_or("?".to_owned(), |output| around_difference(&debug(output), others));
            Row {
                role,
                text: format!("{} -> {output}", around_difference(&debug(op), [debug(request)])),
                start_ns: timed.start_ns,
                end_ns: timed.end_ns,
            }
        };
        let wrong = row(Role::Culprit, &culprit);
        let mut reason = format!("no linearization explains {}", wrong.text);
        if let Some(window) = &window {
            let results = Vec::from_iter(results.iter().map(|it| around_difference(it, &observed)));
            let expected = match (window::alternatives(&results), has_choice) {
                _ if results.is_empty() => "the model rejects that result".to_owned(),
                (result, false) => format!("`apply` returns {result}"),
                (results, true) => format!("the result can be {results}, or any other that `step` allows"),
            };
            let states = [&window.first, &window.last].map(debug);
            let [first, last] = states.each_ref().map(|state| around_difference(state, &states));
            reason = format!("{reason}. {}", window.describe([&first, &last], &expected));
        }
        let (ordered, unordered) = match &window {
            // The unordered operations are at the end of the order, far from the window.
            Some(window) if window.later > 0 => (&window.ops, &[][..]),
            Some(window) => (&window.ops, unordered),
            None => (&begun, &[][..]),
        };
        let mut rows = Vec::from_iter(ordered.iter().map(|at| row(Role::Ordered, at)));
        rows.push(wrong);
        rows.extend(unordered.iter().map(|at| row(Role::Unordered, at)));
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
