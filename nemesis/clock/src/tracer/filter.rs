//! The seccomp filter that stops the system calls that involve time. `vdso/calls.c` and `timers.rs` implement them.

use std::mem::offset_of;

use nix::libc::{self, c_long, seccomp_data, sock_filter};

use crate::page::{BASE, IMAGE_SIZE};

const AUDIT_ARCH_X86_64: u32 = 0xC000_003E;
const SYS_IO_PGETEVENTS: c_long = 333;
const SYS_FUTEX_WAIT: c_long = 455;

pub(super) const TIMERS: [c_long; 8] = [
    libc::SYS_timerfd_settime,
    libc::SYS_timerfd_gettime,
    libc::SYS_timer_create,
    libc::SYS_timer_settime,
    libc::SYS_timer_gettime,
    libc::SYS_setitimer,
    libc::SYS_getitimer,
    libc::SYS_alarm,
];
const ALWAYS: [c_long; 16] = [
    libc::SYS_clock_gettime,
    libc::SYS_gettimeofday,
    libc::SYS_time,
    libc::SYS_nanosleep,
    libc::SYS_clock_nanosleep,
    libc::SYS_clock_settime,
    libc::SYS_settimeofday,
    libc::SYS_times,
    libc::SYS_adjtimex,
    libc::SYS_clock_adjtime,
    libc::SYS_stat,
    libc::SYS_fstat,
    libc::SYS_lstat,
    libc::SYS_newfstatat,
    libc::SYS_statx,
    // Its timeouts cannot be intercepted, so the tracer makes this call fail.
    libc::SYS_io_uring_setup,
];
/// Calls with a timeout in milliseconds, and its argument. They stop if it is positive.
const MILLISECONDS: [(c_long, usize); 3] = [
    (libc::SYS_poll, 2),
    (libc::SYS_epoll_wait, 3),
    (libc::SYS_epoll_pwait, 3),
];
/// Calls with a pointer to a timeout or to file times, and its argument. They stop unless it is null.
const POINTERS: [(c_long, usize); 16] = [
    (libc::SYS_utime, 1),
    (libc::SYS_utimes, 1),
    (libc::SYS_futimesat, 2),
    (libc::SYS_utimensat, 2),
    (libc::SYS_ppoll, 2),
    (libc::SYS_epoll_pwait2, 3),
    (libc::SYS_select, 4),
    (libc::SYS_pselect6, 4),
    (libc::SYS_futex_waitv, 3),
    (SYS_FUTEX_WAIT, 4),
    (libc::SYS_mq_timedsend, 4),
    (libc::SYS_mq_timedreceive, 4),
    (libc::SYS_io_getevents, 4),
    (SYS_IO_PGETEVENTS, 4),
    (libc::SYS_semtimedop, 3),
    (libc::SYS_rt_sigtimedwait, 2),
];
const FUTEX_WAITS: [i32; 5] = [
    libc::FUTEX_WAIT,
    libc::FUTEX_WAIT_BITSET,
    libc::FUTEX_LOCK_PI,
    libc::FUTEX_LOCK_PI2,
    libc::FUTEX_WAIT_REQUEUE_PI,
];

type Code = Vec<sock_filter>;

fn statement(code: u32, k: u32) -> Code {
    vec![sock_filter {
        code: code as u16,
        jt: 0,
        jf: 0,
        k,
    }]
}

fn load(offset: usize) -> Code {
    statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32)
}

/// Loads the lower or the upper half of an argument.
fn load_argument(index: usize, half: usize) -> Code {
    load(offset_of!(seccomp_data, args) + 8 * index + 4 * half)
}

fn allow() -> Code {
    statement(libc::BPF_RET, libc::SECCOMP_RET_ALLOW)
}

fn stop() -> Code {
    statement(libc::BPF_RET, libc::SECCOMP_RET_TRACE)
}

/// Runs `then` if the comparison of the loaded value with `k` has the `expected` result.
fn branch(comparison: u32, k: u32, expected: bool, then: Code) -> Code {
    let skip = u8::try_from(then.len()).expect("branches are short");
    let (jt, jf) = if expected { (0, skip) } else { (skip, 0) };
    let code = (libc::BPF_JMP | comparison | libc::BPF_K) as u16;
    [vec![sock_filter { code, jt, jf, k }], then].concat()
}

fn if_equal(k: u32, then: Code) -> Code {
    branch(libc::BPF_JEQ, k, true, then)
}

fn unless_equal(k: u32, then: Code) -> Code {
    branch(libc::BPF_JEQ, k, false, then)
}

fn stop_unless_null(index: usize) -> Code {
    let half = |half| [load_argument(index, half), unless_equal(0, stop())].concat();
    [half(0), half(1), allow()].concat()
}

/// The code for one call. Calls from the vDSO are already in the host's time, and those from the legacy vsyscall page
/// cannot be redirected.
fn call(number: c_long, decide: Code) -> Code {
    let address = offset_of!(seccomp_data, instruction_pointer);
    let in_vdso = [
        load(address),
        branch(libc::BPF_JGE, IMAGE_SIZE as u32, false, allow()),
    ]
    .concat();
    let code = [
        load(address + 4),
        if_equal(u32::MAX, allow()),
        if_equal((BASE >> 32) as u32, in_vdso),
        decide,
    ];
    if_equal(number as u32, code.concat())
}

/// The filter. It decides all other calls by their number alone, so the kernel caches that and does not run it for them.
pub(super) fn program() -> Code {
    let mut futex = [
        load_argument(1, 0),
        statement(
            libc::BPF_ALU | libc::BPF_AND | libc::BPF_K,
            libc::FUTEX_CMD_MASK as u32,
        ),
    ]
    .concat();
    futex.extend(
        FUTEX_WAITS
            .iter()
            .flat_map(|wait| if_equal(*wait as u32, stop_unless_null(3))),
    );
    futex.extend(allow());
    let socket_timeout = [
        load_argument(1, 0),
        unless_equal(libc::SOL_SOCKET as u32, allow()),
        load_argument(2, 0),
        if_equal(libc::SO_RCVTIMEO as u32, stop()),
        if_equal(libc::SO_SNDTIMEO as u32, stop()),
        allow(),
    ];
    // The other interval timers count CPU time.
    let real_timer = [
        load_argument(0, 0),
        if_equal(libc::ITIMER_REAL as u32, stop()),
        allow(),
    ];
    let mut code = [
        load(offset_of!(seccomp_data, arch)),
        unless_equal(AUDIT_ARCH_X86_64, allow()),
        load(offset_of!(seccomp_data, nr)),
        call(libc::SYS_futex, futex),
        call(libc::SYS_setitimer, real_timer.concat()),
        call(libc::SYS_getitimer, real_timer.concat()),
        call(libc::SYS_setsockopt, socket_timeout.concat()),
        call(libc::SYS_getsockopt, socket_timeout.concat()),
    ]
    .concat();
    for (number, index) in MILLISECONDS {
        let is_negative = branch(libc::BPF_JSET, 1 << 31, true, allow());
        code.extend(call(
            number,
            [load_argument(index, 0), if_equal(0, allow()), is_negative, stop()].concat(),
        ));
    }
    code.extend(
        POINTERS
            .iter()
            .flat_map(|(number, index)| call(*number, stop_unless_null(*index))),
    );
    code.extend(
        ALWAYS
            .iter()
            .chain(&TIMERS)
            .flat_map(|number| call(*number, stop())),
    );
    code.extend(allow());
    code
}
