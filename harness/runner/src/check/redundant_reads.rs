//! The reads of a growing set that the checker does not need. Each read returns the whole set, so reads are nearly all of such a
//! history.
//!
//! A first pass keeps only one number per element. The reads of a linearizable set form a chain by inclusion, and the size of a read
//! is its place in that chain; an addition belongs directly before the smallest read that has its element. The history is
//! linearizable if and only if these places respect real time. The pass keeps the reads that contradict this, those with an element
//! that nobody added, and the final reads that differ. The checker gets all others without a response, and reaches the same verdict.

use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Read};

use serde::Deserialize;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::model::BuiltIn;

use crate::config::test_file::Test;
use crate::workload::Operations;

/// For each read mode and kind of evidence, this many reads are kept.
const KEPT_MAX: usize = 4;

/// Neither a read nor a place.
const NONE: u32 = u32::MAX;

#[derive(Deserialize)]
struct Line<'a, V> {
    time: u64,
    r#type: &'a str,
    process: u64,
    f: &'a str,
    key: Option<u64>,
    value: V,
    #[serde(rename = "final?", default)]
    is_final: bool,
    read_mode: &'a str,
}

/// An op, by the line of its invocation, and of its completion if it succeeded.
#[derive(Clone, Copy, Debug)]
struct Span {
    start: u32,
    end: u32,
}

struct Element {
    span: Span,
    has_failed: bool,
    /// The last read that had it.
    read: u32,
}

#[derive(Clone, Copy, Debug)]
struct SetRead {
    op: u32,
    span: Span,
    mode: usize,
    size: u32,
    /// Of a final read, how many acknowledged elements it has.
    acknowledged: Option<u32>,
    is_kept: bool,
}

/// Reads that must be linearizable together, or that are only looked through for the elements of failed additions.
struct Group {
    modes: Vec<usize>,
    is_linearizable: bool,
    /// For each element, the smallest read that has it.
    smallest: Vec<u32>,
}

/// The reads that are left out, in the order of their completions.
#[derive(Debug, Default)]
pub(super) struct Redundant(Vec<SetRead>);

impl Redundant {
    /// `None` if the history is not one of additions of distinct integers and reads.
    pub(super) fn find(test: &Test, ops: &Operations, input: &mut dyn BufRead) -> Option<Self> {
        ops.model
            .built_in()
            .filter(|model| matches!(model, BuiltIn::Set | BuiltIn::Broadcast))?;
        let is_linearizable = |mode: &usize| test.read_modes[*mode].claim == Consistency::Linearizable.name();
        let group = |modes: Vec<usize>| Group {
            is_linearizable: modes.iter().all(is_linearizable),
            modes,
            smallest: Vec::new(),
        };
        let mut groups: Vec<Group> = (0..test.read_modes.len()).map(|mode| group(vec![mode])).collect();
        groups.push(group(
            (0..test.read_modes.len()).filter(is_linearizable).collect(),
        ));
        let (elements, mut reads) = scan(test, input, &mut groups)?;
        for group in &groups {
            let failed = elements
                .iter()
                .zip(&group.smallest)
                .filter(|(element, read)| element.has_failed && **read != NONE);
            let mut kept: Vec<u32> = failed.map(|(_, read)| *read).take(KEPT_MAX).collect();
            if group.is_linearizable {
                kept.extend(
                    group
                        .out_of_chain(&reads)
                        .or_else(|| group.against_time(&elements, &reads))
                        .unwrap_or_default(),
                );
            }
            kept.into_iter()
                .filter(|read| *read != NONE)
                .for_each(|read| reads[read as usize].is_kept = true);
        }
        let all = elements.iter().filter(|element| element.span.end != NONE).count() as u32;
        // The last ones began after the most additions.
        let mut finals = vec![[0, KEPT_MAX - 1]; test.read_modes.len()];
        for read in reads.iter_mut().rev() {
            if let Some(acknowledged) = read.acknowledged {
                let count = &mut finals[read.mode][usize::from(acknowledged == all)];
                read.is_kept |= *count < KEPT_MAX;
                *count += 1;
            }
        }
        // Without final reads, the last read of each process counts instead.
        let has_finals = reads.iter().any(|read| read.acknowledged.is_some());
        let last_add = elements.iter().map(|element| element.span.start).max();
        reads.retain(|read| !read.is_kept && (has_finals || Some(read.span.start) < last_add));
        Some(Self(reads))
    }

    /// The position of each among the ops, and the number of its elements.
    pub(super) fn reads(&self) -> impl Iterator<Item = (usize, u32)> {
        self.0.iter().map(|read| (read.op as usize, read.size))
    }

    /// `input`, in which these reads have no response.
    pub(super) fn without<'a>(&'a self, input: &'a mut dyn Read) -> impl Read {
        Without {
            input: BufReader::new(input),
            reads: &self.0,
            number: 0,
            line: Vec::new(),
            used: 0,
        }
    }
}

fn scan(test: &Test, input: &mut dyn BufRead, groups: &mut [Group]) -> Option<(Vec<Element>, Vec<SetRead>)> {
    let (mut elements, mut reads) = (Vec::<Element>::new(), Vec::<SetRead>::new());
    let (mut numbers, mut open) = (HashMap::new(), HashMap::new());
    let (mut text, mut ops, mut wrong) = (Vec::new(), 0, vec![0; test.read_modes.len()]);
    for number in 0..NONE {
        text.clear();
        if input.read_until(b'\n', &mut text).ok()? == 0 {
            return Some((elements, reads));
        }
        let line: Line<'_, serde::de::IgnoredAny> = serde_json::from_slice(&text).ok()?;
        match (line.f, line.r#type) {
            _ if line.key.is_some() => return None,
            (_, "invoke") => {
                open.insert(line.process, (ops, number, elements.len()));
                ops += 1;
                if line.f != "read" {
                    let value = serde_json::from_slice::<Line<'_, i64>>(&text).ok()?.value;
                    if !matches!(line.f, "add" | "broadcast")
                        || numbers.insert(value, elements.len()).is_some()
                    {
                        return None;
                    }
                    elements.push(Element {
                        span: Span {
                            start: number,
                            end: NONE,
                        },
                        has_failed: false,
                        read: NONE,
                    });
                    groups.iter_mut().for_each(|group| group.smallest.push(NONE));
                }
            }
            ("read", "ok") => {
                let (op, start, _) = open.remove(&line.process)?;
                let mode = test
                    .read_modes
                    .iter()
                    .position(|mode| mode.name == line.read_mode)?;
                let values = serde_json::from_slice::<Line<'_, Vec<i64>>>(&text).ok()?.value;
                let (read, size) = (reads.len() as u32, u32::try_from(values.len()).ok()?);
                let mut own: Vec<&mut Group> = groups
                    .iter_mut()
                    .filter(|group| group.modes.contains(&mode))
                    .collect();
                let (mut acknowledged, mut is_wrong) = (0, false);
                for value in &values {
                    let Some(at) = numbers.get(value).filter(|at| elements[**at].read != read) else {
                        is_wrong = true;
                        continue;
                    };
                    elements[*at].read = read;
                    acknowledged += u32::from(elements[*at].span.end != NONE);
                    for smallest in own.iter_mut().map(|group| &mut group.smallest[*at]) {
                        if reads
                            .get(*smallest as usize)
                            .is_none_or(|other| size < other.size)
                        {
                            *smallest = read;
                        }
                    }
                }
                wrong[mode] += usize::from(is_wrong);
                let (acknowledged, is_kept) = (
                    line.is_final.then_some(acknowledged),
                    is_wrong && wrong[mode] <= KEPT_MAX,
                );
                reads.push(SetRead {
                    op,
                    span: Span { start, end: number },
                    mode,
                    size,
                    acknowledged,
                    is_kept,
                });
            }
            (f, outcome) => {
                let (.., element) = open.remove(&line.process)?;
                match outcome {
                    "ok" => elements[element].span.end = number,
                    "fail" if f != "read" => elements[element].has_failed = true,
                    _ => {}
                }
            }
        }
    }
    None
}

impl Group {
    fn reads<'a>(&'a self, reads: &'a [SetRead]) -> impl Iterator<Item = (u32, &'a SetRead)> + Clone {
        (0..)
            .zip(reads)
            .filter(|(_, read)| self.modes.contains(&read.mode))
    }

    /// Reads of which neither includes the other. In a chain, a read has every element that is in a read of its size or less.
    fn out_of_chain(&self, reads: &[SetRead]) -> Option<Vec<u32>> {
        let size = |read: &u32| reads.get(*read as usize).map_or(NONE, |read| read.size);
        let mut sizes: Vec<u32> = self.smallest.iter().map(size).collect();
        sizes.sort_unstable();
        let lacks = |(_, read): &(u32, &SetRead)| {
            sizes.partition_point(|size| *size <= read.size) != read.size as usize
        };
        let (first, culprit) = self
            .reads(reads)
            .filter(lacks)
            .min_by_key(|(_, read)| read.size)?;
        let smaller = self
            .reads(reads)
            .filter(|(_, read)| read.size < culprit.size)
            .max_by_key(|(_, read)| read.size);
        let mut kept: Vec<u32> = self
            .smallest
            .iter()
            .copied()
            .filter(|read| size(read) == culprit.size)
            .collect();
        kept.sort_unstable();
        kept.dedup();
        kept.truncate(KEPT_MAX);
        kept.extend(smaller.map(|(read, _)| read).into_iter().chain([first]));
        Some(kept)
    }

    /// The reads behind two ops of which one returned before the other began, but has the later place.
    fn against_time(&self, elements: &[Element], reads: &[SetRead]) -> Option<Vec<u32>> {
        let of_adds = elements.iter().zip(&self.smallest).map(|(element, read)| {
            let place = reads
                .get(*read as usize)
                .map_or(u64::MAX, |read| 2 * u64::from(read.size));
            (element.span, place, *read)
        });
        let of_reads = self
            .reads(reads)
            .map(|(at, read)| (read.span, 2 * u64::from(read.size) + 1, at));
        let ops = of_adds.chain(of_reads);
        // For each line, the latest place of the ops that had returned by then.
        let lines = ops
            .clone()
            .flat_map(|(span, ..)| [span.start, span.end])
            .filter(|line| *line != NONE)
            .max()?;
        let mut latest = vec![(0, NONE); lines as usize + 1];
        ops.clone()
            .filter(|(span, ..)| span.end != NONE)
            .for_each(|(span, place, read)| latest[span.end as usize] = (place, read));
        (1..latest.len()).for_each(|line| latest[line] = latest[line].max(latest[line - 1]));
        let late = ops.filter(|(span, place, _)| latest[span.start as usize].0 > *place);
        let (span, _, read) = late.min_by_key(|(span, ..)| span.start)?;
        Some(vec![latest[span.start as usize].1, read])
    }
}

struct Without<'a> {
    input: BufReader<&'a mut dyn Read>,
    reads: &'a [SetRead],
    number: u32,
    line: Vec<u8>,
    used: usize,
}

impl Read for Without<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.used == self.line.len() {
            let Some((next, rest)) = self.reads.split_first() else {
                return self.input.read(into);
            };
            self.line.clear();
            self.input.read_until(b'\n', &mut self.line)?;
            if self.number == next.span.end {
                let Line::<serde::de::IgnoredAny> {
                    time,
                    process,
                    is_final,
                    ..
                } = serde_json::from_slice(&self.line)?;
                self.line = format!("{{\"time\":{time},\"type\":\"info\",\"process\":{process},\"f\":\"read\",\"final?\":{is_final}}}\n").into_bytes();
                self.reads = rest;
            }
            (self.number, self.used) = (self.number + 1, 0);
        }
        let count = (&self.line[self.used..]).read(into)?;
        self.used += count;
        Ok(count)
    }
}

#[cfg(test)]
mod tests;
