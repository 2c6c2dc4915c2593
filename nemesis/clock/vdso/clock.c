// Reading the virtual clock: the functions that replace those of the kernel's vDSO.
#include "clock.h"

#define MICROSECOND 1000

enum kind kind_of(long clock) {
    switch ((clockid_t)clock) {
    case CLOCK_MONOTONIC:
    case CLOCK_MONOTONIC_RAW:
    case CLOCK_MONOTONIC_COARSE:
    case CLOCK_BOOTTIME:
    case CLOCK_BOOTTIME_ALARM:
        return MONOTONIC;
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
    case CLOCK_REALTIME_ALARM:
    case CLOCK_TAI:
        return WALL;
    default:
        return OTHER;
    }
}

long host_now(enum kind kind) {
    struct timespec time;
    HOST_CLOCK_GETTIME(kind == WALL ? CLOCK_REALTIME : CLOCK_MONOTONIC, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

// A sequence lock: the number is odd while the harness changes the page.
long now(enum kind kind) {
    long sequence, correct, monotonic, wall;
    do {
        sequence = PAGE->sequence;
        correct = PAGE->origin + (host_now(MONOTONIC) - PAGE->origin) * PAGE->speed;
        monotonic = PAGE->monotonic + (long)((__int128)(correct - PAGE->changed_at) * PAGE->rate >> RATE_BITS);
        wall = monotonic + PAGE->offset;
        // The counter must be read before the sequence number is checked, or a slower rate could apply retroactively.
        __asm__ volatile("lfence" ::: "memory");
    } while (sequence & 1 || sequence != PAGE->sequence);
    // The first reading after a change confirms it.
    if (PAGE->seen_sequence != sequence) {
        PAGE->seen_skew = wall - correct;
        PAGE->seen_sequence = sequence;
    }
    return kind == WALL ? wall + PAGE->epoch : monotonic;
}

// It rounds up, so that no wait ends early.
long to_host(long duration) {
    long rate = PAGE->rate * PAGE->speed;
    if (duration <= 0)
        return 0;
    if (duration / rate >= NEVER >> RATE_BITS)
        return NEVER;
    return (duration / rate << RATE_BITS) + ((duration % rate << RATE_BITS) + rate - 1) / rate;
}

long from_host(long duration) {
    __int128 scaled = (__int128)duration * (PAGE->rate * PAGE->speed) >> RATE_BITS;
    return scaled > NEVER ? NEVER : (long)scaled;
}

int read_clock(clockid_t clock, struct timespec *result) {
    enum kind kind = kind_of(clock);
    if (kind == OTHER || !result)
        return kernel(SYS_clock_gettime, (long[6]){clock, (long)result});
    *result = to_timespec(now(kind));
    return 0;
}

int read_time_of_day(struct timeval *result, void *zone) {
    if (result) {
        long time = now(WALL);
        *result = (struct timeval){time / SECOND, time % SECOND / MICROSECOND};
    }
    return zone ? kernel(SYS_gettimeofday, (long[6]){0, (long)zone}) : 0;
}

time_t read_seconds(time_t *result) {
    time_t seconds = now(WALL) / SECOND;
    if (result)
        *result = seconds;
    return seconds;
}

int __vdso_clock_gettime(clockid_t, struct timespec *) __attribute__((alias("read_clock")));
int __vdso_gettimeofday(struct timeval *, void *) __attribute__((alias("read_time_of_day")));
time_t __vdso_time(time_t *) __attribute__((alias("read_seconds")));
