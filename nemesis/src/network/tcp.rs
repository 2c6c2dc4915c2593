//! TCP's timers, which belong to the kernel and do not follow a virtual clock.

use std::fs;

/// Linux's least retransmission timeout, and the least that leaves a busy host time to acknowledge.
const RTO_MIN_US: u32 = 200_000;
const RTO_FLOOR_US: u32 = 10_000;

/// Makes connections in the calling thread's network namespace resume within a second after a partition. By default,
/// the backoff can add as much time as the partition lasted. A kernel before 6.15 keeps that default.
pub(super) fn shorten_backoff() {
    let set = |name: &str, value: u32| fs::write(format!("/proc/sys/net/ipv4/{name}"), value.to_string());
    // Retries are counted, so shorter intervals need more of them, or connections would time out within seconds.
    let _ =
        set("tcp_rto_max_ms", 1_000).and_then(|()| set("tcp_retries2", 255).and(set("tcp_syn_retries", 127)));
    let _ = set(
        "tcp_rto_min_us",
        (RTO_MIN_US / splitbrain_clock::speed()).max(RTO_FLOOR_US),
    );
}
