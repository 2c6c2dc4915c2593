//! The ops of a long run, sorted by key into temporary files of which each fits into memory.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use splitbrain_checker::consistency::Floor;
use splitbrain_checker::history::{
    Action, Key, NodeName, Op, OpIndex, Outcome, ProcessId, ReadModeId, Value, Version,
};

/// A file is opened only to append this much, so that their number is not limited by that of open files.
const BUFFER_BYTES: usize = 16 << 10;

/// An op with its index, and its floors under each claim that has any.
pub(super) struct Record {
    pub(super) index: OpIndex,
    pub(super) op: Op,
    pub(super) floors: Vec<[Floor; 2]>,
}

/// The files, which are removed when this is dropped.
pub(super) struct Spill {
    directory: PathBuf,
    buffers: Vec<Vec<u8>>,
    /// The number of ops in each part.
    pub(super) counts: Vec<u64>,
    /// The size of each part in bytes, so that a damaged file is not mistaken for a shorter history.
    lengths: Vec<u64>,
}

impl Spill {
    /// Creates a directory next to `history`, or among the temporary files if its run directory is read-only.
    pub(super) fn create(history: &Path, parts: usize) -> io::Result<Self> {
        // Several commands may read one run at the same time.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let name = format!("splitbrain-parts-{}-{}", std::process::id(), now.as_nanos());
        let mut directory = history.with_file_name(&name);
        if fs::create_dir(&directory).is_err() {
            directory = std::env::temp_dir().join(name);
            fs::create_dir(&directory)?;
        }
        Ok(Self {
            directory,
            buffers: vec![Vec::new(); parts],
            counts: vec![0; parts],
            lengths: vec![0; parts],
        })
    }

    pub(super) fn parts(&self) -> usize {
        self.buffers.len()
    }

    pub(super) fn part_of(&self, key: Key) -> usize {
        (key.0 % self.parts() as u64) as usize
    }

    fn path(&self, part: usize) -> PathBuf {
        self.directory.join(part.to_string())
    }

    pub(super) fn push(&mut self, index: OpIndex, op: &Op, floors: &[[Floor; 2]]) -> io::Result<()> {
        let part = self.part_of(op.key);
        let buffered = self.buffers[part].len();
        let mut put = |number: Option<u64>| {
            // LEB128 of the number plus one, with 0 for none.
            let mut rest = number.map_or(0, |number| u128::from(number) + 1);
            while rest >= 0x80 {
                self.buffers[part].push(rest as u8 | 0x80);
                rest >>= 7;
            }
            self.buffers[part].push(rest as u8);
        };
        let (from, to) = match op.action {
            Action::Read => (None, None),
            Action::Write { value } => (None, Some(value)),
            Action::Cas { from, to } => (Some(from), Some(to)),
        };
        for number in [
            index.0.into(),
            op.process.0,
            op.key.0,
            op.outcome as u64,
            op.invoked_ns,
            op.observed.is_some().into(),
        ] {
            put(Some(number));
        }
        for value in [from, to, op.observed.flatten()] {
            put(value.map(|value| value.0 as u64));
        }
        for node in [op.node, op.served_by] {
            put(node.map(|node| node.0.into()));
        }
        put(op.completed_ns.map(|end| end.wrapping_sub(op.invoked_ns)));
        put(op.version.map(|version| version.0));
        put(op.read_mode.map(|mode| mode.0.into()));
        put(op.term);
        put(op.error.map(u64::from));
        for floor in floors.as_flattened() {
            put(floor.map(|(version, _)| version));
            floor.iter().for_each(|(_, key)| put(Some(key.0)));
        }
        self.counts[part] += 1;
        self.lengths[part] += (self.buffers[part].len() - buffered) as u64;
        if self.buffers[part].len() >= BUFFER_BYTES {
            File::options()
                .append(true)
                .create(true)
                .open(self.path(part))?
                .write_all(&self.buffers[part])?;
            self.buffers[part].clear();
        }
        Ok(())
    }

    /// The records of a part, in no particular order. Each was pushed with `claims` floors.
    pub(super) fn read(&self, part: usize, claims: usize) -> io::Result<Vec<Record>> {
        let mut bytes = match self.buffers[part].len() as u64 == self.lengths[part] {
            true => Vec::new(),
            false => fs::read(self.path(part))?,
        };
        bytes.extend(&self.buffers[part]);
        if bytes.len() as u64 != self.lengths[part] {
            return Err(io::Error::other("one was changed by another process"));
        }
        let (mut rest, mut records) = (&bytes[..], Vec::new());
        while !rest.is_empty() {
            let mut get = || {
                let length = rest
                    .iter()
                    .position(|byte| *byte < 0x80)
                    .map_or(rest.len(), |last| last + 1);
                let (own, others) = rest.split_at(length);
                rest = others;
                let number = own
                    .iter()
                    .rev()
                    .fold(0_u128, |number, byte| number << 7 | u128::from(byte & 0x7f));
                number.checked_sub(1).map(|number| number as u64)
            };
            let [index, process, key, outcome, invoked_ns, has_observed] =
                [(); 6].map(|()| get().unwrap_or(0));
            let [from, to, observed] = [(); 3].map(|()| get().map(|value| Value(value as i64)));
            let [node, served_by] = [(); 2].map(|()| get().map(|node| NodeName(node as u16)));
            let op = Op {
                process: ProcessId(process),
                key: Key(key),
                action: match (from, to) {
                    (Some(from), Some(to)) => Action::Cas { from, to },
                    (_, Some(value)) => Action::Write { value },
                    _ => Action::Read,
                },
                outcome: [Outcome::Ok, Outcome::Fail]
                    .into_iter()
                    .find(|known| *known as u64 == outcome)
                    .unwrap_or(Outcome::Info),
                invoked_ns,
                observed: (has_observed == 1).then_some(observed),
                node,
                served_by,
                completed_ns: get().map(|length| invoked_ns.wrapping_add(length)),
                version: get().map(Version),
                read_mode: get().map(|mode| ReadModeId(mode as u8)),
                term: get(),
                error: get().map(|error| error as u16),
            };
            let floors = (0..claims)
                .map(|_| [(); 2].map(|()| Some((get()?, Key(get()?)))))
                .collect();
            records.push(Record {
                index: OpIndex(index as u32),
                op,
                floors,
            });
        }
        Ok(records)
    }
}

impl Drop for Spill {
    fn drop(&mut self) {
        // What is left only takes space.
        let _ = fs::remove_dir_all(&self.directory);
    }
}
