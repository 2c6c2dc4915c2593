//! Shapes: the same for what differs by chance alone.

use super::ops::{cas, compare_failed, found, read, read_nil, write};
use splitbrain_checker::history::{Op, Value};

fn shape(ops: Vec<Op>) -> String {
    found(ops).shape()
}

fn compare_found(op: Op, value: i64) -> Op {
    Op {
        observed: Some(Some(Value(value))),
        ..compare_failed(op)
    }
}

#[test]
fn the_shape_of_a_stale_read_is_independent_of_the_writer() {
    let expected = "write a > write b > read a";
    let first = write(1, 4, 0, 1);
    assert_eq!(
        shape(vec![first.clone(), write(2, 5, 2, 3), read(3, 4, 4, 5)]),
        expected
    );
    assert_eq!(
        shape(vec![
            write(7, 90, 0, 9),
            write(7, 80, 10, 12),
            read(7, 90, 40, 50)
        ]),
        expected
    );
    assert_eq!(
        shape(vec![first.clone(), cas(2, 4, 5, 2, 3), read(3, 4, 4, 5)]),
        expected
    );
    // Nil is an old value too.
    assert_eq!(shape(vec![first.clone(), read_nil(3, 2, 3)]), expected);
    // That somebody had seen the newer value shows that it was there, as the return of its write does.
    assert_eq!(
        shape(vec![first, write(2, 5, 2, 9), read(3, 5, 4, 5), read(4, 4, 6, 7)]),
        expected
    );
}

#[test]
fn different_failures_have_different_shapes() {
    let (one, other) = (write(1, 4, 0, 1), write(2, 5, 2, 3));
    // An update that goes by an old value is no read mode's fault.
    let by_old = "write a > write b > cas a";
    assert_eq!(
        shape(vec![one.clone(), other.clone(), cas(3, 4, 6, 4, 5)]),
        by_old
    );
    assert_eq!(
        shape(vec![one, other, compare_found(cas(3, 8, 9, 4, 5), 4)]),
        by_old
    );
}

#[test]
fn shapes_ignore_the_order_of_concurrent_ops() {
    let seen = |first: (u64, u64), second: (u64, u64)| {
        let writes = [write(1, 1, first.0, first.1), write(2, 2, second.0, second.1)];
        let reads = [read(3, 1, 20, 21), read(3, 2, 22, 23), read(3, 1, 24, 25)];
        shape([&writes[..], &reads[..]].concat())
    };
    assert_eq!(seen((0, 10), (1, 9)), seen((1, 9), (0, 10)));
}
