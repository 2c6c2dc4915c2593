//! How much CPU time the processes of the sandbox use, and how long they wait for it.

use std::collections::HashMap;
use std::io;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::recording::Demand;
use splitbrain_clock::real;

/// The interval between samples. A thread's counters are lost when it exits.
const INTERVAL: Duration = Duration::from_millis(500);

/// Samples the demand until it is finished.
pub(crate) struct Meter(Sender<()>, JoinHandle<Demand>);

impl Meter {
    pub(crate) fn start() -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let measure = move || {
            let (start, mut before, mut total) = (Instant::now(), sample(), [0; 3]);
            loop {
                let is_last = stopped.recv_timeout(real(INTERVAL)) != Err(RecvTimeoutError::Timeout);
                let now = sample();
                for (thread, counters) in &now {
                    let earlier = before.get(thread).unwrap_or(&[0; 3]);
                    (0..3).for_each(|index| total[index] += counters[index].saturating_sub(earlier[index]));
                }
                before = now;
                if is_last {
                    let [ran, waited, slices] = total;
                    let cpus = real(Duration::from_nanos(ran)).div_duration_f64(start.elapsed());
                    return Demand {
                        cpus,
                        delay: real(Duration::from_nanos(waited / slices.max(1))),
                    };
                }
            }
        };
        Ok(Self(
            stop,
            thread::Builder::new()
                .name("cpu-demand".to_owned())
                .spawn(measure)?,
        ))
    }

    pub(crate) fn finish(self) -> Option<Demand> {
        drop(self.0);
        self.1.join().ok()
    }
}

/// For each thread in the sandbox: the nanoseconds for which it ran and waited, and its number of time slices.
pub(super) fn sample() -> HashMap<i32, [u64; 3]> {
    let processes = procfs::process::all_processes().into_iter().flatten().flatten();
    let threads = processes.flat_map(|process| process.tasks()).flatten().flatten();
    let counters = threads.filter_map(|thread| Some((thread.tid, thread.schedstat().ok()?)));
    counters
        .map(|(id, it)| (id, [it.sum_exec_runtime, it.run_delay, it.pcount]))
        .collect()
}
