//! The text format of the checkers Plume, PolySI and AWDIT. Each line is a micro-op, `r(key,value,session,transaction)`
//! or `w(…)`. Registers start at 0, and aborted writes belong to transaction -1.

use std::io::Read;

use super::lines::for_each_part;
use super::{MicroOp, MicroOpKind, Numbers, Transactions};
use crate::history::Outcome;

/// The initial value of registers in this format.
const INITIAL: i64 = 0;
/// The transaction ID of aborted writes.
const FAILED: i64 = -1;
/// A number with this many digits cannot overflow.
const SAFE_DIGITS: usize = 18;
/// The typical minimum length of a line.
const USUAL_BYTES: usize = 16;

/// Reads transactions in the Plume format. Returns `None` if the input has another format, or the micro-ops of a
/// transaction are not consecutive.
///
/// The format records only session order, not real time.
#[must_use]
pub fn read_plume(mut input: impl Read) -> Option<Transactions> {
    let mut reader = Reader {
        txns: Transactions {
            initial: Some(INITIAL),
            ..Transactions::default()
        },
        names: Numbers::default(),
        last: None,
    };
    for_each_part(&mut input, parse, |lines| {
        lines.into_iter().try_for_each(|line| reader.take(line))
    })?;
    (!reader.txns.is_empty()).then_some(reader.txns)
}

/// A micro-op as it is written.
#[derive(Clone, Copy)]
struct Line {
    kind: MicroOpKind,
    key: i64,
    value: i64,
    session: i64,
    txn: i64,
}

fn parse(mut text: &[u8]) -> Option<Vec<Line>> {
    let mut lines = Vec::with_capacity(text.len() / USUAL_BYTES);
    while !text.is_empty() {
        let (kind, rest) = match text {
            [b'r', b'(', rest @ ..] => (MicroOpKind::Read, rest),
            [b'w', b'(', rest @ ..] => (MicroOpKind::Write, rest),
            _ => return None,
        };
        let (key, rest) = number(rest, b',')?;
        let (value, rest) = number(rest, b',')?;
        let (session, rest) = number(rest, b',')?;
        let (txn, rest) = number(rest, b')')?;
        text = match rest {
            [b'\n', next @ ..] | [b'\r', b'\n', next @ ..] => next,
            // The last line may end without a break.
            [] => rest,
            _ => return None,
        };
        lines.push(Line {
            kind,
            key,
            value,
            session,
            txn,
        });
    }
    Some(lines)
}

struct Reader {
    txns: Transactions,
    /// The transaction IDs in the file.
    names: Numbers,
    /// The session and the ID of the current transaction.
    last: Option<(i64, i64)>,
}

impl Reader {
    fn take(&mut self, line: Line) -> Option<()> {
        if line.txn == FAILED {
            if line.kind == MicroOpKind::Read {
                return Some(());
            }
            self.begin(line.session, Outcome::Fail);
        } else if self.last != Some((line.session, line.txn)) {
            let known = self.names.all().len();
            self.names.of(line.txn);
            if self.names.all().len() == known {
                return None;
            }
            self.begin(line.session, Outcome::Ok);
        }
        self.last = Some((line.session, line.txn));
        let key = self.txns.key(line.key);
        self.txns.micro_ops.push(MicroOp {
            value: line.value,
            key,
            kind: line.kind,
        });
        *self.txns.ends.last_mut()? = u32::try_from(self.txns.micro_ops.len()).ok()?;
        Some(())
    }

    /// Adds an empty transaction that is concurrent with all others.
    fn begin(&mut self, session: i64, outcome: Outcome) {
        let txns = &mut self.txns;
        txns.sessions.push(txns.processes.of(session));
        txns.outcomes.push(outcome);
        txns.times.push((0, txns.times.len() as u64 + 1));
        txns.ends.push(txns.micro_ops.len() as u32);
    }
}

/// Parses a number up to the byte `end`, and returns the rest of the text.
fn number(text: &[u8], end: u8) -> Option<(i64, &[u8])> {
    let (is_negative, digits) = match text {
        [b'-', digits @ ..] => (true, digits),
        digits => (false, digits),
    };
    let mut number = 0_i64;
    for (at, byte) in digits.iter().enumerate() {
        let digit = i64::from(byte.wrapping_sub(b'0'));
        if digit > 9 {
            let number = if is_negative { -number } else { number };
            return (*byte == end && at > 0).then_some((number, &digits[at + 1..]));
        }
        number = match at < SAFE_DIGITS {
            true => 10 * number + digit,
            false => number.checked_mul(10)?.checked_add(digit)?,
        };
    }
    None
}

#[cfg(test)]
mod tests {
    use super::read_plume;
    use crate::history::Outcome;

    #[test]
    fn micro_ops_are_put_together() {
        let text = "w(1,5,0,7)\nr(2,0,0,7)\nw(2,6,0,-1)\nr(1,5,3,8)\n";
        let txns = read_plume(text.as_bytes()).expect("it is of the format");
        let shown: Vec<String> = (0..3).map(|at| txns.call(at).to_string()).collect();
        assert_eq!(
            shown,
            [
                "txn [[:w 1 5] [:r 2 0]]",
                "txn [[:w 2 6]] failed",
                "txn [[:r 1 5]]"
            ]
        );
        let actual: Vec<(u32, Outcome)> = txns.intervals().map(|txn| (txn.session, txn.outcome)).collect();
        assert_eq!(actual, [(0, Outcome::Ok), (0, Outcome::Fail), (1, Outcome::Ok)]);
        assert_eq!((txns.initial(), txns.has_times()), (Some(0), false));
        for other in [
            "",
            "r(1,2,3)\n",
            "r(1,2,3,x)\n",
            "w(1,1,0,1)\nw(1,2,0,2)\nw(2,1,0,1)\n",
            "w(1,1,0,4)\nw(2,1,1,4)\n",
            "{:process 0}",
        ] {
            assert!(read_plume(other.as_bytes()).is_none(), "{other}");
        }
    }
}
