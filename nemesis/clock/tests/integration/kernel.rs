//! Compares the virtual clock with the kernel, by running the same program on both.

use std::process::Command;
use std::thread;

use crate::{YEAR, compiled, on_clock};

fn lines(command: &mut Command) -> Vec<String> {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .map(str::to_owned)
        .collect()
}

#[test]
fn results_errors_remaining_times_and_signals_are_those_of_the_kernel() {
    let clocks = [
        ((1, 1.0, 0), &[][..]),
        ((10, 0.9, YEAR), &["-static"]),
        ((100, 2.0, -YEAR), &[]),
    ];
    thread::scope(|scope| {
        let traced = clocks.map(|(clock, flags)| {
            scope.spawn(move || {
                let directory = compiled("compare", flags);
                let lines = lines(&mut on_clock(&directory, clock, &["./compare"]));
                assert_eq!(splitbrain_clock::bypasses(directory.path()), [""; 0]);
                (clock, lines)
            })
        });
        let directory = compiled("compare", &[]);
        let expected = lines(Command::new(directory.path().join("compare")).current_dir(&directory));
        assert_eq!(expected.last().unwrap(), "foreign_stacks: 0");
        for (clock, actual) in traced.map(|thread| thread.join().unwrap()) {
            let differences: Vec<_> = expected.iter().zip(&actual).filter(|(a, b)| a != b).collect();
            assert!(differences.is_empty(), "on the clock {clock:?}: {differences:#?}");
            assert_eq!(actual.len(), expected.len());
        }
    });
}
