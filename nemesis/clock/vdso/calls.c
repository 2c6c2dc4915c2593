// System calls that involve time. The tracer redirects them here, and they are made again in the host's time.
// src/tracer/filter.rs lists the same calls.
#include <linux/futex.h>

#include "clock.h"

#define MILLISECOND 1000000L
#define MICROSECOND 1000L
// A wait on a clock that faults can change is split into parts of this length, so that it follows a change.
#define SLICE (50 * MILLISECOND)

// Older headers lack these.
enum { EPOLL_PWAIT2 = 441, FUTEX_WAITV = 449, FUTEX2_WAIT = 455, LOCK_PI2 = 13 };
#define NOINLINE __attribute__((noinline)) static

// A timespec or a timeval, depending on the unit of its fraction.
struct time {
    long seconds, fraction;
};
struct timer {
    struct time interval, value;
};

// The kernel gets every other argument unchanged, and reports the error.
static bool is_valid(const struct time *time, long unit) {
    return time && time->seconds >= 0 && time->fraction >= 0 && time->fraction < SECOND / unit;
}

static long decode(struct time time, long unit) {
    return time.seconds >= NEVER / SECOND ? NEVER : time.seconds * SECOND + time.fraction * unit;
}

static struct time encode(long time, long unit) {
    time = time > 0 ? time + unit - 1 : 0;
    return (struct time){time / SECOND, time % SECOND / unit};
}

// A call that blocks until a timeout.
struct wait {
    long number;
    // The argument that points to the timeout, and the result that means that it expired.
    short index, expired;
    bool is_absolute;
    enum kind kind;
};

static long wait_until(struct wait wait, long *args, long deadline) {
    for (long left = deadline - now(wait.kind);;) {
        long duration = to_host(PAGE->is_adjustable && left > SLICE ? SLICE : left);
        struct timespec timeout = to_timespec(duration + (wait.is_absolute ? host_now(wait.kind) : 0));
        args[wait.index] = (long)&timeout;
        long result = kernel(wait.number, args);
        if (result != wait.expired || (left = deadline - now(wait.kind)) <= 0)
            return result;
    }
}

static long absolute(long number, long *args, short index, enum kind kind) {
    struct time *deadline = (void *)args[index];
    if (!is_valid(deadline, 1) || kind == OTHER)
        return kernel(number, args);
    return wait_until((struct wait){number, index, -ETIMEDOUT, true, kind}, args, decode(*deadline, 1));
}

// `left`, if given, receives the remaining time when the call ends early.
static long relative(long number, long *args, short index, short expired, struct time *left) {
    struct time *timeout = (void *)args[index];
    if (!is_valid(timeout, 1) || !decode(*timeout, 1))
        return kernel(number, args);
    long deadline = now(MONOTONIC) + decode(*timeout, 1);
    long result = wait_until((struct wait){number, index, expired, false, MONOTONIC}, args, deadline);
    if (left && (result != expired || number == SYS_ppoll))
        *left = encode(deadline - now(MONOTONIC), 1);
    return result;
}

// The variant of the call with a timeout in nanoseconds replaces the one with milliseconds.
static long milliseconds(long number, long *args, short index, long variant) {
    int timeout = args[index];
    if (timeout <= 0)
        return kernel(number, args);
    // No signal mask, or the size of the given one.
    if (number != SYS_epoll_pwait)
        args[index + 1] = 0;
    return wait_until((struct wait){variant, index, 0, false, MONOTONIC}, args, now(MONOTONIC) + timeout * MILLISECOND);
}

static long futex(long *args) {
    enum kind kind = args[1] & FUTEX_CLOCK_REALTIME ? WALL : MONOTONIC;
    switch ((int)args[1] & FUTEX_CMD_MASK) {
    case FUTEX_WAIT:
        return relative(SYS_futex, args, 3, -ETIMEDOUT, 0);
    case FUTEX_LOCK_PI:
        return absolute(SYS_futex, args, 3, WALL);
    case FUTEX_WAIT_BITSET:
    case FUTEX_WAIT_REQUEUE_PI:
    case LOCK_PI2:
        return absolute(SYS_futex, args, 3, kind);
    default:
        return kernel(SYS_futex, args);
    }
}

static long clock_sleep(long *args) {
    struct time *time = (void *)args[2], *left = (void *)args[3];
    enum kind kind = kind_of(args[0]);
    if (kind == OTHER || !is_valid(time, 1))
        return kernel(SYS_clock_nanosleep, args);
    bool is_absolute = args[1] & TIMER_ABSTIME;
    args[0] = CLOCK_MONOTONIC;
    args[1] = args[3] = 0;
    if (!is_absolute)
        return relative(SYS_clock_nanosleep, args, 2, 0, left);
    return wait_until((struct wait){SYS_clock_nanosleep, 2, 0, false, kind}, args, decode(*time, 1));
}

// The kernel clears the descriptor sets at a timeout, so only a call without descriptors can be repeated.
NOINLINE long select_call(long number, long *args, long unit) {
    struct time *timeout = (void *)args[4];
    if (!is_valid(timeout, unit))
        return kernel(number, args);
    long left = decode(*timeout, unit), deadline = now(MONOTONIC) + left, result;
    bool is_sleep = (int)args[0] == 0;
    do {
        struct time host = encode(to_host(is_sleep && PAGE->is_adjustable && left > SLICE ? SLICE : left), unit);
        args[4] = (long)&host;
        result = kernel(number, args);
        left = deadline - now(MONOTONIC);
    } while (is_sleep && result == 0 && left > 0);
    if (decode(*timeout, unit))
        *timeout = encode(result ? left : 0, unit);
    return result;
}

static struct time scaled(struct time time, long unit, long (*scale)(long)) {
    long duration = decode(time, unit), result = scale(duration);
    // Zero would disarm a timer.
    return encode(duration && !result ? 1 : result, unit);
}

// `old` receives the setting of a timer.
NOINLINE long get_timer(long number, long *args, struct timer *old, long unit) {
    long result = kernel(number, args);
    if (result == 0 && old)
        *old = (struct timer){scaled(old->interval, unit, from_host), scaled(old->value, unit, from_host)};
    return result;
}

// The new setting is at `index`, and the old one after it. An absolute time becomes a relative one.
NOINLINE long set_timer(long number, long *args, int index, long unit) {
    struct timer *timer = (void *)args[index], host;
    if (timer && is_valid(&timer->interval, unit) && is_valid(&timer->value, unit)) {
        host = (struct timer){scaled(timer->interval, unit, to_host), scaled(timer->value, unit, to_host)};
        long time = decode(timer->value, unit);
        if (number != SYS_setitimer && args[1] & TIMER_ABSTIME) {
            // The call does not name the timer's clock. The two clocks are decades apart, so the nearer one is meant.
            long monotonic = now(MONOTONIC), wall = now(WALL);
            long left = time - (time - monotonic > wall - time ? wall : monotonic);
            host.value = encode(time ? to_host(left) + 1 : 0, unit);
            args[1] = 0;
        }
        args[index] = (long)&host;
    }
    return get_timer(number, args, (void *)args[index + 1], unit);
}

NOINLINE long set_alarm(unsigned seconds) {
    struct timer timer = {{0, 0}, {seconds, 0}}, old = {{0, 0}, {0, 0}};
    set_timer(SYS_setitimer, (long[6]){ITIMER_REAL, (long)&timer, (long)&old}, 1, MICROSECOND);
    // The kernel rounds to the nearest second, but never to 0.
    return old.value.seconds + (old.value.seconds ? old.value.fraction >= 500000 : old.value.fraction > 0);
}

// The filter passes on only SO_RCVTIMEO and SO_SNDTIMEO, and the tracer never patches these calls.
NOINLINE long socket_timeout(long number, long *args) {
    struct time *timeout = (void *)args[3], host;
    if (number == SYS_setsockopt && (unsigned)args[4] >= sizeof host && is_valid(timeout, MICROSECOND)) {
        host = scaled(*timeout, MICROSECOND, to_host);
        args[3] = (long)&host;
    }
    long result = kernel(number, args);
    if (number == SYS_getsockopt && result == 0 && *(unsigned *)args[4] == sizeof host)
        *timeout = scaled(*timeout, MICROSECOND, from_host);
    return result;
}

__attribute__((used)) static long timed_call(long number, const long *registers) {
    long args[6] = {registers[0], registers[1], registers[2], registers[3], registers[4], registers[5]};
    struct time *left = (void *)args[1];
    switch (number) {
    case SYS_clock_gettime:
        return read_clock(args[0], (void *)args[1]);
    case SYS_gettimeofday:
        return read_time_of_day((void *)args[0], (void *)args[1]);
    case SYS_time:
        return read_seconds((void *)args[0]);
    case SYS_nanosleep:
        args[1] = 0;
        return relative(number, args, 0, 0, left);
    case SYS_clock_nanosleep:
        return clock_sleep(args);
    case SYS_futex:
        return futex(args);
    case FUTEX_WAITV:
        return absolute(number, args, 3, kind_of(args[4]));
    case FUTEX2_WAIT:
        return absolute(number, args, 4, kind_of(args[5]));
    case SYS_mq_timedsend:
    case SYS_mq_timedreceive:
        return absolute(number, args, 4, WALL);
    case SYS_poll:
        return milliseconds(number, args, 2, SYS_ppoll);
    case SYS_epoll_wait:
    case SYS_epoll_pwait:
        return milliseconds(number, args, 3, EPOLL_PWAIT2);
    case SYS_ppoll:
        return relative(number, args, 2, 0, (void *)args[2]);
    case EPOLL_PWAIT2:
        return relative(number, args, 3, 0, 0);
    case SYS_io_getevents:
    case SYS_io_pgetevents:
        return args[1] > 0 ? relative(number, args, 4, 0, 0) : kernel(number, args);
    case SYS_semtimedop:
        return relative(number, args, 3, -EAGAIN, 0);
    case SYS_rt_sigtimedwait:
        return relative(number, args, 2, -EAGAIN, 0);
    case SYS_select:
        return select_call(number, args, MICROSECOND);
    case SYS_pselect6:
        return select_call(number, args, 1);
    case SYS_timerfd_settime:
    case SYS_timer_settime:
        return set_timer(number, args, 2, 1);
    case SYS_timerfd_gettime:
    case SYS_timer_gettime:
        return get_timer(number, args, (void *)args[1], 1);
    case SYS_setitimer:
        return (int)args[0] == ITIMER_REAL ? set_timer(number, args, 1, MICROSECOND) : kernel(number, args);
    case SYS_getitimer:
        return (int)args[0] == ITIMER_REAL ? get_timer(number, args, (void *)args[1], MICROSECOND) : kernel(number, args);
    case SYS_alarm:
        return set_alarm(args[0]);
    case SYS_setsockopt:
    case SYS_getsockopt:
        return socket_timeout(number, args);
    default:
        return kernel(number, args);
    }
}

// Takes the place of a `syscall` instruction, with the return address in rcx. Like the instruction, it changes only rax,
// rcx and r11. It skips the red zone, in which the caller may have data. The frame is described for the call, so that
// the destructors of a cancelled thread run.
__asm__(".text\n"
        ".globl timed_entry\n"
        ".hidden timed_entry\n"
        "timed_entry:\n"
        "    lea -128(%rsp), %rsp\n"
        "    push %rcx; pushf; push %rbx\n"
        "    push %r9; push %r8; push %r10; push %rdx; push %rsi; push %rdi\n"
        "    mov %rsp, %rbx\n"
        "    .cfi_startproc\n"
        "    .cfi_def_cfa %rbx, 200\n"
        "    .cfi_offset %rip, -136\n"
        "    .cfi_offset %rbx, -152\n"
        "    mov %rax, %rdi\n"
        "    mov %rsp, %rsi\n"
        "    and $-16, %rsp\n"
        "    cld\n"
        "    call timed_call\n"
        "    mov %rbx, %rsp\n"
        "    .cfi_endproc\n"
        "    pop %rdi; pop %rsi; pop %rdx; pop %r10; pop %r8; pop %r9\n"
        "    pop %rbx; popf; pop %rcx\n"
        "    lea 128(%rsp), %rsp\n"
        "    jmp *%rcx\n");
