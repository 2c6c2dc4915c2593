//! Sequencers and the lock-delay.

use splitbrain_chubby::{Mutant, Options};
use splitbrain_consensus::NodeId;

use crate::act::{Cell, acquire, elect};

const MASTER: NodeId = NodeId(1);

/// The response to a second client that immediately reports the holder as failed.
fn response_to_second_client(mutant: Option<Mutant>) -> String {
    let options = Options {
        mutant,
        ..Options::default()
    };
    let mut cell = Cell::new(3, 0, options);
    elect(&mut cell, MASTER);
    cell.run_ms(100);
    let token = |cell: &Cell, request| {
        let answer = cell.result(request).strip_prefix("token ").expect("the lock");
        answer.parse::<i64>().expect("a number")
    };
    let first = acquire(&mut cell, MASTER, None);
    cell.run_ms(100);
    let first = token(&cell, first);
    let next = acquire(&mut cell, MASTER, Some(first));
    cell.run_ms(100);
    let answer = cell.result(next).to_owned();
    if answer.starts_with("token") {
        assert!(token(&cell, next) > first, "a sequencer grows");
    }
    answer.replace(&first.to_string(), "the first")
}

#[test]
fn without_the_delay_a_lock_goes_from_a_failed_holder_to_the_next_at_once() {
    assert_eq!(response_to_second_client(None), "held by the first");
    assert!(response_to_second_client(Some(Mutant::NoLockDelay)).starts_with("token "));
}
