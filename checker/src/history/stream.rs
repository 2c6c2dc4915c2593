//! Streaming a native history that may be larger than memory.

use std::io::{BufReader, Read};

use super::native::{BUFFER_BYTES, Names, read_header};
use super::native_lines::{Sizes, for_each_line};
use super::{EventError, HistoryBuilder, Op, OpIndex, Problem, ReadError, Warning};
use crate::text;

/// The number of operations between updates of the horizon.
const OPS_PER_HORIZON: u32 = 1024;

/// An op of a history that is being read.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Streamed<'a> {
    /// Its index in the history.
    pub index: OpIndex,
    /// The op.
    pub op: &'a Op,
    /// Neither this op nor any that follows was invoked before this time.
    pub horizon_ns: u64,
}

/// Calls `each` with every operation of `input` in completion order, followed by those that never completed. Errors
/// refer to the input as `name`.
///
/// # Errors
/// As [`read_native`](super::read_native), or the first error of `each`.
pub fn stream_native(
    input: &mut dyn Read,
    name: &str,
    each: &mut dyn FnMut(Streamed<'_>) -> std::io::Result<()>,
) -> Result<Option<Warning>, ReadError> {
    let mut input = BufReader::with_capacity(BUFFER_BYTES, text::decoded(input));
    let mut number = 0;
    let mut read = || -> Result<Option<Warning>, Problem> {
        let (header, _) = read_header(&mut input, &mut number)?;
        let (mut builder, names) = (HistoryBuilder::new(&header), Names::new(&header));
        let (mut indices, mut invoked, mut events, mut horizon_ns) = (Vec::new(), 0_u32, 0, 0);
        let warning = for_each_line(&mut input, Sizes::default(), &mut number, |line| {
            line.check_index(events)?;
            events += 1;
            let event = line.into_event(&header, &names, &builder)?;
            let completed = builder.open_place(event.process);
            builder.push(&event)?;
            if let Some(place) = completed {
                let index = indices[place as usize];
                each(Streamed {
                    index,
                    op: builder.take(place),
                    horizon_ns,
                })?;
            } else if let Some(place) = builder.open_place(event.process) {
                indices.resize(builder.len(), OpIndex(0));
                indices[place as usize] = OpIndex(invoked);
                invoked = invoked.checked_add(1).ok_or(EventError::TooManyOps)?;
                if invoked.is_multiple_of(OPS_PER_HORIZON) {
                    horizon_ns = builder
                        .open_ops()
                        .map(|(_, op)| op.invoked_ns)
                        .min()
                        .unwrap_or(horizon_ns);
                }
            }
            Ok(())
        })?;
        for (place, op) in builder.open_ops() {
            each(Streamed {
                index: indices[place],
                op,
                horizon_ns,
            })?;
        }
        Ok(warning)
    };
    read().map_err(|problem| ReadError {
        file: name.to_owned(),
        line: number,
        problem,
    })
}
