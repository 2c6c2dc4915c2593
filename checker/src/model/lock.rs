//! Locks with `acquire` and `release`. A lock is initially free and has at most one holder, whose identity is not
//! checked. With fencing, each acquisition returns a greater token than all earlier ones (Kleppmann, "How to do
//! distributed locking", 2016).

use super::Model;
use super::lower::{BadCall, Named, Part, int, may_have_happened, no_such, objects, ok_result};
use super::why::{Case, Change, Question};
use crate::call::{Call, Calls, Datum};
use crate::necessary::Access;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Op {
    /// With its token, where that is known.
    Acquire(Option<i64>),
    /// With the released token, if the call names one. Otherwise it releases the current holder.
    Release(Option<i64>),
}

impl Op {
    /// The cell is 1 while the lock is held.
    fn accesses(self, each: &mut dyn FnMut(Access)) {
        let (Self::Acquire(token) | Self::Release(token)) = self;
        let acquires = matches!(self, Self::Acquire(_));
        each(Access::Sees(0, u32::from(!acquires)));
        each(Access::Writes(0, u32::from(acquires)));
        token
            .into_iter()
            .for_each(|token| each(Access::Token(token, acquires)));
    }
}

pub(super) struct Lock;

impl Model for Lock {
    type State = bool;
    type Op = Op;

    fn initial(&self) -> bool {
        false
    }

    fn step(&self, held: &bool, op: &Op) -> Vec<bool> {
        match (op, held) {
            (Op::Acquire(_), false) => vec![true],
            (Op::Release(_), true) => vec![false],
            _ => vec![],
        }
    }
}

impl Named for Lock {
    fn parts(calls: &Calls) -> Result<Vec<Part<Self>>, BadCall> {
        let objects = objects(calls, |call| {
            // A lock without tokens ignores values, but a pair might include a key.
            if let Datum::Vector(items) = &call.argument
                && items.len() == 2
            {
                return Err(format!(
                    "the value of `{}` is a pair, and it is ambiguous whether the first element is a key; \
                     invoke `acquire` with [key nil], or put the key in its own field",
                    call.f
                ));
            }
            let op = op("lock", call, |_, _| Ok(None))?;
            Ok(op.map(|op| (call.key.clone(), op)))
        })?;
        Ok(objects.into_iter().map(|object| object.by(Self)).collect())
    }

    fn show(&self, held: &bool) -> String {
        if *held { "held" } else { "free" }.to_owned()
    }

    fn accesses(&self, op: &Op, each: &mut dyn FnMut(Access)) {
        op.accesses(each);
    }

    fn why(&self, case: &Case<'_, Op>) -> Option<String> {
        why_not_free_or_held(case)
    }
}

pub(super) struct FencedLock;

/// Whether it is held, and what is known of the last token.
type Fenced = (bool, Token);

/// What is known about the last token. An indeterminate acquisition may have received any greater token than the
/// previous one, and a release with a token identifies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Token {
    /// No token has been issued.
    None,
    /// It was this one.
    Is(i64),
    /// It is unknown, but at least this.
    AtLeast(i128),
}

impl Token {
    /// Whether the next one may be `token`.
    fn may_precede(self, token: i64) -> bool {
        match self {
            Self::None => true,
            Self::Is(last) => last < token,
            Self::AtLeast(least) => least < i128::from(token),
        }
    }

    /// Whether it may be `token`.
    fn may_be(self, token: i64) -> bool {
        match self {
            Self::None => false,
            Self::Is(last) => last == token,
            Self::AtLeast(least) => least <= i128::from(token),
        }
    }

    /// The next token, if its value is unknown.
    fn unknown_next(self) -> Self {
        Self::AtLeast(match self {
            Self::None => i64::MIN.into(),
            Self::Is(last) => i128::from(last) + 1,
            // Tokens are integers, so each is greater than the one before by one at least.
            Self::AtLeast(least) => least + 1,
        })
    }
}

impl Model for FencedLock {
    type State = Fenced;
    type Op = Op;

    fn initial(&self) -> Fenced {
        (false, Token::None)
    }

    /// A state represents all possible values of the last token. An operation is possible if it is from any of them, so
    /// the successor states are exactly those of all of them.
    fn step(&self, (held, last): &Fenced, op: &Op) -> Vec<Fenced> {
        let after = match *op {
            Op::Acquire(Some(token)) if !held && last.may_precede(token) => Some((true, Token::Is(token))),
            Op::Acquire(None) if !held => Some((true, last.unknown_next())),
            Op::Release(None) if *held => Some((false, *last)),
            Op::Release(Some(token)) if *held && last.may_be(token) => Some((false, Token::Is(token))),
            _ => None,
        };
        after.into_iter().collect()
    }
}

impl Named for FencedLock {
    fn parts(calls: &Calls) -> Result<Vec<Part<Self>>, BadCall> {
        let objects = objects(calls, |call| {
            let op = op("fenced-lock", call, |call, value| int(call, value).map(Some))?;
            Ok(op.map(|op| (call.key.clone(), op)))
        })?;
        Ok(objects.into_iter().map(|object| object.by(Self)).collect())
    }

    fn show(&self, (held, last): &Fenced) -> String {
        let held = if *held { "held" } else { "free" };
        match last {
            Token::None => held.to_owned(),
            Token::Is(last) => format!("{held}, last token {last}"),
            Token::AtLeast(least) if *least <= i64::MIN.into() => format!("{held}, last token unknown"),
            Token::AtLeast(least) => format!("{held}, last token unknown, {least} or more"),
        }
    }

    fn accesses(&self, op: &Op, each: &mut dyn FnMut(Access)) {
        op.accesses(each);
    }

    fn why(&self, case: &Case<'_, Op>) -> Option<String> {
        let who = case.who(case.culprit);
        let (Op::Acquire(Some(token)) | Op::Release(Some(token))) = *case.culprit() else {
            return why_not_free_or_held(case);
        };
        if matches!(case.culprit(), Op::Acquire(_)) {
            let is_later = |op: &Op| matches!(op, Op::Acquire(Some(other)) | Op::Release(Some(other)) if *other >= token);
            let Some((later, _)) = case.before().find(|(_, op)| is_later(&op.op)) else {
                return why_not_free_or_held(case);
            };
            let before = case.returned(later);
            return Some(format!(
                "{who} got the token {token}, which is not greater than all earlier tokens: {before}"
            ));
        }
        let change = |op: &Op| match op {
            Op::Acquire(got) if got.is_none_or(|got| got == token) => Change::So,
            Op::Acquire(_) => Change::Not,
            Op::Release(Some(back)) if *back == token => Change::Takes,
            Op::Release(_) => Change::Not,
        };
        let saw = format!("{who} released the lock with the token {token}");
        let superseded = || {
            let is_newer =
                |op: &Op| matches!(op, Op::Acquire(Some(other)) | Op::Release(Some(other)) if *other > token);
            let (newer, _) = case.before().find(|(_, op)| is_newer(&op.op))?;
            Some(format!(
                "{saw}, but a greater token had been issued: {}",
                case.returned(newer)
            ))
        };
        case.explain_question(&Question {
            saw: saw.clone(),
            made: "got that token".to_owned(),
            at_first: false,
            change: &change,
            shows_not: &|_| false,
            showed: "",
            ended: "",
            failed: &|_| false,
        })
        .or_else(superseded)
    }
}

/// Why the culprit cannot have found the lock free, to acquire it, or held, to release it.
fn why_not_free_or_held(case: &Case<'_, Op>) -> Option<String> {
    let is_acquire = |op: &Op| matches!(op, Op::Acquire(_));
    let acquires = is_acquire(case.culprit());
    let (verb, made) = match acquires {
        true => ("acquired", "released it"),
        false => ("released", "acquired it"),
    };
    let change = |op: &Op| match is_acquire(op) == acquires {
        true => Change::Takes,
        false => Change::So,
    };
    case.explain_question(&Question {
        saw: format!("{} {verb} the lock", case.who(case.culprit)),
        made: made.to_owned(),
        at_first: acquires,
        change: &change,
        shows_not: &|_| false,
        showed: "",
        ended: "",
        failed: &|call| !acquires && matches!(&*call.f, "acquire" | "lock"),
    })
}

fn op(
    model: &str,
    call: &Call,
    token: impl Fn(&Call, &Datum) -> Result<Option<i64>, String>,
) -> Result<Option<Op>, String> {
    let is_acquire = match &*call.f {
        "acquire" | "lock" => true,
        "release" | "unlock" => false,
        _ => return Err(no_such(model, call, "acquire and release")),
    };
    if !may_have_happened(call) {
        return Ok(None);
    }
    if ok_result(call) == Some(&Datum::Bool(false)) {
        return Err(format!(
            "`{}` returned false; record an op that had no effect as `:fail`",
            call.f
        ));
    }
    Ok(Some(if is_acquire {
        match ok_result(call) {
            Some(value) => Op::Acquire(token(call, value)?),
            None => Op::Acquire(None),
        }
    } else {
        match &call.argument {
            Datum::Nil => Op::Release(None),
            value => Op::Release(token(call, value)?),
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::super::{Model, TimedOp, check_model};
    use super::{FencedLock, Lock, Op};
    use crate::linearizable::Options;

    /// Checks the ops as a sequential history. Acquisitions without a token are indeterminate.
    fn holds(model: &impl Model<Op = Op>, ops: &[Op]) -> bool {
        let timed = (0..).zip(ops).map(|(at, op)| TimedOp {
            op: *op,
            start_ns: 10 * at,
            end_ns: (*op != Op::Acquire(None)).then_some(10 * at + 5),
        });
        check_model(model, &timed.collect::<Vec<_>>(), &Options::default()).is_linearizable()
    }

    #[test]
    fn an_indeterminate_acquire_may_have_any_greater_token() {
        let (got, unknown, back) = (
            |token| Op::Acquire(Some(token)),
            Op::Acquire(None),
            |token| Op::Release(Some(token)),
        );
        let anything = Op::Release(None);
        for (expected, ops) in [
            (true, &[unknown, back(7)][..]),
            (true, &[got(1), back(1), unknown, back(7), got(8)]),
            (true, &[got(1), back(1), unknown, back(2), got(3)]),
            (true, &[got(1), back(1), unknown, anything, got(3)]),
            // It need not have happened.
            (true, &[got(1), back(1), unknown, got(2)]),
            (true, &[unknown, got(i64::MIN)]),
            (true, &[got(i64::MAX), back(i64::MAX), unknown, anything]),
            (false, &[got(1), back(1), unknown, back(1)]),
            (false, &[got(1), back(1), unknown, back(7), got(7)]),
            (false, &[got(1), back(1), unknown, anything, got(2)]),
            (false, &[got(1), back(1), unknown, anything, unknown, back(2)]),
            (false, &[unknown, anything, got(i64::MIN)]),
            (false, &[got(i64::MAX), back(i64::MAX), unknown, back(i64::MAX)]),
            (false, &[got(1), back(2)]),
            (false, &[unknown, back(7), back(7)]),
        ] {
            assert_eq!(holds(&FencedLock, ops), expected, "{ops:?}");
        }
    }

    #[test]
    fn a_lock_without_tokens_may_be_released_by_any_process() {
        for (expected, ops) in [
            (true, &[Op::Acquire(None), Op::Release(None)][..]),
            (
                true,
                &[Op::Acquire(None), Op::Release(Some(7)), Op::Acquire(Some(1))],
            ),
            (false, &[Op::Acquire(None), Op::Release(None), Op::Release(None)]),
        ] {
            assert_eq!(holds(&Lock, ops), expected, "{ops:?}");
        }
    }
}
