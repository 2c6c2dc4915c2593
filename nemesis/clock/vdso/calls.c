// System calls that involve time. The tracer redirects them here, and they are made again in the host's time.
// src/tracer/filter.rs lists the same calls. The tracer itself implements timers.
#include <sys/timex.h>

#include "frame.h"

// The unit of times(2).
#define CLOCK_TICK (SECOND / 100)

// The kernel waits for a socket timeout in calls that are not intercepted, so it must suffice at any later rate. The
// filter passes on only SO_RCVTIMEO and SO_SNDTIMEO, and the tracer never patches these calls.
static long socket_timeout(long number, long *args) {
    struct time *timeout = (void *)args[3], host;
    if (number == SYS_setsockopt && (int)args[4] >= (int)sizeof host && is_valid(timeout, MICROSECOND)) {
        host = encode(to_host(decode(*timeout, MICROSECOND), slowest_rate()), MICROSECOND);
        args[3] = (long)&host;
    }
    long result = kernel(number, args);
    if (number == SYS_getsockopt && result == 0 && *(unsigned *)args[4] == sizeof host)
        *timeout = encode(from_host(decode(*timeout, MICROSECOND), slowest_rate()), MICROSECOND);
    return result;
}

static long clock_status(long number, long *args, struct timex *status) {
    if (status->modes && status->modes != ADJ_OFFSET_SS_READ)
        return -EPERM;
    long result = kernel(number, args);
    if (result >= 0) {
        long time = observe(WALL);
        status->time = (struct timeval){time / SECOND, time % SECOND / (status->status & STA_NANO ? 1 : MICROSECOND)};
    }
    return result;
}

__attribute__((visibility("hidden"))) long timed_call(Frame *frame) {
    frame->lock = LOCKS + 8 * (((long)frame - STACKS) >> STACK_BITS);
    long number = frame->number, args[6];
    for (int i = 0; i < 6; i++)
        args[i] = frame->args[i];
    switch (number & ~SUCCEEDED) {
    case SYS_clock_gettime:
        return read_clock(args[0], (void *)args[1]);
    case SYS_gettimeofday:
        return read_time_of_day((void *)args[0], (void *)args[1]);
    case SYS_time:
        return read_seconds((void *)args[0]);
    // With enough privileges, a program would otherwise write its virtual time to the host's clock.
    case SYS_clock_settime:
        return (int)args[0] == CLOCK_REALTIME ? -EPERM : commit(number, args, frame);
    case SYS_settimeofday:
        return -EPERM;
    case SYS_times:
        return kernel(number, args) == -EFAULT ? -EFAULT : observe(MONOTONIC) / CLOCK_TICK;
    case SYS_adjtimex:
        return clock_status(number, args, (void *)args[0]);
    case SYS_clock_adjtime:
        return (int)args[0] == CLOCK_REALTIME ? clock_status(number, args, (void *)args[1]) : commit(number, args, frame);
    case SYS_setsockopt:
    case SYS_getsockopt:
        return socket_timeout(number, args);
    case SYS_stat:
    case SYS_fstat:
    case SYS_lstat:
    case SYS_newfstatat:
    case SYS_statx:
    case SYS_utime:
    case SYS_utimes:
    case SYS_futimesat:
    case SYS_utimensat:
        return file_call(number, args, frame);
    default:
        return wait_call(number, args, frame);
    }
}
