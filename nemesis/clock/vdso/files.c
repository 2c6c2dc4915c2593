// File times. The kernel stores the host's time, and a node sees what its own clock showed at that time. The clock's
// history makes that independent of later changes, because programs compare file times for equality.
#include <fcntl.h>

#include "frame.h"

// Later times are not translated, because no run lasts that long.
#define HORIZON (365 * 86400 * SECOND)
// UTIME_NOW and UTIME_OMIT are above the valid fractions, and pass unchanged like invalid times.
#define IS_TRANSLATED(time) (is_valid(time, 1) && (time)->seconds < NEVER / SECOND)

static long start(void) {
    return PAGE->origin + PAGE->epoch;
}

// Translation loses precision, and the clock may skip a time or reach it at another rate. The times that programs have set
// are therefore remembered, until another one takes their place. The check word detects concurrent writes.
static volatile struct set_time *set_time(long host) {
    return &PAGE->set_times[(unsigned long)host * 0x9E3779B97F4A7C15 >> (64 - SET_TIME_BITS)];
}

static long to_node(long host) {
    if (host < start() || host - start() > HORIZON)
        return host;
    long remembered = set_time(host)->time;
    if ((set_time(host)->check ^ remembered) == host)
        return remembered;
    long correct = PAGE->origin + (host - start()) * PAGE->speed, first = 0;
    // A change in progress may precede this time.
    while (PAGE->sequence & 1)
        __builtin_ia32_pause();
    for (long end = PAGE->changes; end - first > 1;) {
        long middle = (first + end) / 2;
        *(PAGE->history[middle].at <= correct ? &first : &end) = middle;
    }
    volatile struct change *change = &PAGE->history[first];
    return change->wall + (long)((__int128)(correct - change->at) * change->rate >> RATE_BITS) + PAGE->epoch;
}

// The last time of the host at which the node's clock showed `time`, or is expected to.
static long from_node(long time) {
    long end = NEVER;
    for (long i = PAGE->changes - 1; i >= 0; i--) {
        volatile struct change *change = &PAGE->history[i];
        long begin = start() + (change->at - PAGE->origin + PAGE->speed - 1) / PAGE->speed;
        long elapsed = time - PAGE->epoch - change->wall;
        if (elapsed >= 0) {
            long host = begin + to_host(elapsed, change->rate);
            // The clock jumped over it. Different times need different keys.
            if (host >= end && end != NEVER)
                host = end - 1 - time % 999983;
            if (host - start() > HORIZON)
                return time;
            if (host > host_now(WALL) || to_node(host) != time)
                *set_time(host) = (struct set_time){time, time ^ host};
            return host;
        }
        end = begin;
    }
    return time;
}

// `count` times are at this offset of the argument `index`.
static long get_times(long number, long *args, Frame *frame, int index, int offset, int count) {
    frame->mode = TRANSLATING;
    long result = number & SUCCEEDED ? 0 : commit(number, args, frame);
    for (struct time *time = (void *)(args[index] + offset); result == 0 && count--; time++)
        if (IS_TRANSLATED(time))
            *time = encode(to_node(decode(*time, 1)), 1);
    return result;
}

// The older calls become utimensat(2), which has the precision for the host's times.
static long set_times(long number, long *args, Frame *frame) {
    bool has_directory = number == SYS_utimensat || number == SYS_futimesat;
    const long *given = (void *)args[has_directory ? 2 : 1];
    struct time times[2];
    if (!given)
        return commit(number, args, frame);
    for (int i = 0; i < 2; i++) {
        times[i] = number == SYS_utime ? (struct time){given[i], 0} : ((const struct time *)given)[i];
        if (number != SYS_utimensat) {
            if (!is_valid(&times[i], MICROSECOND))
                return commit(number, args, frame);
            times[i].fraction *= MICROSECOND;
        }
        if (IS_TRANSLATED(&times[i]))
            times[i] = encode(from_node(decode(times[i], 1)), 1);
    }
    long flags = number == SYS_utimensat ? args[3] : 0;
    long directory = has_directory ? args[0] : AT_FDCWD;
    return commit(SYS_utimensat, (long[6]){directory, args[has_directory], (long)times, flags}, frame);
}

long file_call(long number, long *args, Frame *frame) {
    // The shared clock has no history, because the harness compares file times with the host's clock.
    if (!PAGE->changes)
        return commit(number, args, frame);
    switch (number & ~SUCCEEDED) {
    case SYS_stat:
    case SYS_fstat:
    case SYS_lstat:
        return get_times(number, args, frame, 1, 72, 3);
    case SYS_newfstatat:
        return get_times(number, args, frame, 2, 72, 3);
    case SYS_statx:
        return get_times(number, args, frame, 4, 64, 4);
    default:
        return set_times(number, args, frame);
    }
}
