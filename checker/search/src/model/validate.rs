//! Validates linearizations. The code is short enough to review by hand and shares nothing with the algorithms that
//! find linearizations. A valid verdict therefore depends on this module and the model, but not on the search.

use std::collections::HashSet;
use std::fmt;

use super::{Model, TimedOp};

/// The reason why an order is not a linearization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderError {
    /// The order contains an op that is not in the history.
    NoSuchOp(u32),
    /// The order contains an op twice.
    Twice(u32),
    /// The order omits an op that returned.
    LeftOut(u32),
    /// An op is ordered after one that was invoked after it had returned.
    AgainstTime {
        /// The op.
        op: u32,
        /// The op before it in the order.
        after: u32,
    },
    /// The model would have returned a different response.
    WrongResult(u32),
    /// The order may be valid, but after this op the object has more possible states than the validator tracks.
    /// This happens with ops whose responses are unknown.
    TooManyStates(u32),
}

impl fmt::Display for OrderError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSuchOp(op) => write!(f, "there is no op {op}"),
            Self::Twice(op) => write!(f, "op {op} appears twice"),
            Self::LeftOut(op) => write!(f, "op {op} returned, but is omitted"),
            Self::AgainstTime { op, after } => write!(
                f,
                "op {op} comes after op {after}, but had returned before that was invoked"
            ),
            Self::WrongResult(op) => write!(f, "the model's response differs from that of op {op}"),
            Self::TooManyStates(op) => {
                write!(f, "at op {op} the object had too many possible states to track")
            }
        }
    }
}

impl std::error::Error for OrderError {}

/// The limits for ops with unknown responses: the number of states tracked, and the number of steps taken while
/// there are several.
const STATES_MAX: usize = 1 << 12;
const STEPS_MAX: usize = 1 << 17;

impl OrderError {
    /// The same flaw with its ops renumbered.
    pub fn rename(self, name: impl Fn(u32) -> u32) -> Self {
        match self {
            Self::NoSuchOp(op) => Self::NoSuchOp(op),
            Self::Twice(op) => Self::Twice(name(op)),
            Self::LeftOut(op) => Self::LeftOut(name(op)),
            Self::AgainstTime { op, after } => Self::AgainstTime {
                op: name(op),
                after: name(after),
            },
            Self::WrongResult(op) => Self::WrongResult(name(op)),
            Self::TooManyStates(op) => Self::TooManyStates(name(op)),
        }
    }
}

/// Checks that `order`, a list of positions in `ops`, is a linearization (Herlihy and Wing 1990, section 2). It
/// must contain every op that returned, contain no op twice, respect real-time order, and match the model's
/// responses.
///
/// # Errors
/// The first flaw found.
pub fn validate<M: Model>(model: &M, ops: &[TimedOp<M::Op>], order: &[u32]) -> Result<(), OrderError> {
    let mut placed = vec![false; ops.len()];
    // The most recently invoked op in the order so far.
    let mut latest: Option<u32> = None;
    let (mut states, mut followed) = (vec![model.initial()], 0);
    for at in order {
        let op = ops.get(*at as usize).ok_or(OrderError::NoSuchOp(*at))?;
        if std::mem::replace(&mut placed[*at as usize], true) {
            return Err(OrderError::Twice(*at));
        }
        if let (Some(after), Some(end)) = (latest, op.end_ns)
            && end < ops[after as usize].start_ns
        {
            return Err(OrderError::AgainstTime { op: *at, after });
        }
        if latest.is_none_or(|latest| op.start_ns > ops[latest as usize].start_ns) {
            latest = Some(*at);
        }
        if let [state] = states.as_mut_slice()
            && let Some(is_legal) = model.advance(state, &op.op)
        {
            if is_legal {
                continue;
            }
            return Err(OrderError::WrongResult(*at));
        }
        followed += states.len() - 1;
        let mut after: HashSet<M::State> = HashSet::new();
        for state in states.iter().flat_map(|state| model.step(state, &op.op)) {
            after.insert(state);
            if after.len() > STATES_MAX || followed > STEPS_MAX {
                return Err(OrderError::TooManyStates(*at));
            }
        }
        if after.is_empty() {
            return Err(OrderError::WrongResult(*at));
        }
        states = after.into_iter().collect();
    }
    let left_out = (0..)
        .zip(ops)
        .find(|(at, op)| op.end_ns.is_some() && !placed[*at as usize]);
    left_out.map_or(Ok(()), |(at, _)| Err(OrderError::LeftOut(at)))
}
