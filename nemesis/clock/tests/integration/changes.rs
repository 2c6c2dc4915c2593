//! Changes a clock under armed timers, waits and files. The scenarios are in `programs/follow.c`.

use std::time::{Duration, Instant};

use crate::{compiled, on_clock};

fn assert_follows(scenario: &str, rate: f64) {
    let (directory, start) = (compiled("follow", &[]), Instant::now());
    // The program's output is the list of changes.
    let (changes, output) = std::io::pipe().unwrap();
    let mut command = on_clock(&directory, (100, rate, 0), &["./follow", scenario]);
    command.env("SLOWEST_RATE", "50").stdin(changes).stdout(output);
    assert!(command.status().unwrap().success());
    assert!(start.elapsed() < Duration::from_secs(400));
    assert_eq!(splitbrain_clock::bypasses(directory.path()), [""; 0]);
}

#[test]
fn armed_timers_follow_the_rate_and_never_fire_early() {
    assert_follows("rates", 1.0);
}

#[test]
fn only_absolute_timers_of_the_wall_clock_follow_a_jump() {
    assert_follows("jumps", 1.0);
}

#[test]
fn the_timers_of_a_paused_process_follow() {
    assert_follows("paused", 1.0);
}

#[test]
fn a_socket_timeout_does_not_end_early_when_the_clock_slows_down() {
    assert_follows("sockets", 100.0);
}

#[test]
fn changes_of_the_rate_do_not_interrupt_a_socket_call() {
    assert_follows("restarts", 100.0);
}

#[test]
fn file_times_agree_with_the_clock_and_do_not_change_with_it() {
    assert_follows("files", 1.0);
}
