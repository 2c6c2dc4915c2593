// Reading the virtual clock: the functions that replace those of the kernel's vDSO.
#include "clock.h"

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
static long sample(enum kind kind, bool is_observed) {
    long sequence, correct, monotonic, wall, is_jump;
    do {
        sequence = PAGE->sequence;
        correct = PAGE->origin + (host_now(MONOTONIC) - PAGE->origin) * PAGE->speed;
        monotonic = PAGE->monotonic + (long)((__int128)(correct - PAGE->changed_at) * PAGE->rate >> RATE_BITS);
        wall = monotonic + PAGE->offset;
        is_jump = PAGE->is_jump;
        // The counter must be read before the sequence number is checked, or a slower rate could apply retroactively.
        __asm__ volatile("lfence" ::: "memory");
    } while (sequence & 1 || sequence != PAGE->sequence);
    if (is_observed && (kind == WALL || !is_jump) && PAGE->seen_sequence != sequence) {
        PAGE->seen_skew = wall - correct;
        PAGE->seen_sequence = sequence;
    }
    return kind == WALL ? wall + PAGE->epoch : monotonic;
}

long now(enum kind kind) {
    return sample(kind, false);
}

// A reading that the program receives. The first one of a clock that has changed confirms that change.
long observe(enum kind kind) {
    return sample(kind, true);
}

// The rate for a wait that cannot follow a change.
long slowest_rate(void) {
    long rate = PAGE->rate, announced = PAGE->slowest_rate;
    return announced && announced < rate ? announced : rate;
}

// It rounds up, so that no wait ends early.
long to_host(long duration, long rate) {
    rate *= PAGE->speed;
    if (duration <= 0)
        return 0;
    if (duration / rate >= NEVER >> RATE_BITS)
        return NEVER;
    return (duration / rate << RATE_BITS) + ((duration % rate << RATE_BITS) + rate - 1) / rate;
}

long from_host(long duration, long rate) {
    __int128 scaled = (__int128)duration * (rate * PAGE->speed) >> RATE_BITS;
    return scaled > NEVER ? NEVER : (long)scaled;
}

int read_clock(clockid_t clock, struct timespec *result) {
    enum kind kind = kind_of(clock);
    if (kind == OTHER || !result)
        return kernel(SYS_clock_gettime, (long[6]){clock, (long)result});
    long time = observe(kind);
    *result = (struct timespec){time / SECOND, time % SECOND};
    return 0;
}

int read_time_of_day(struct timeval *result, void *zone) {
    if (result) {
        long time = observe(WALL);
        *result = (struct timeval){time / SECOND, time % SECOND / MICROSECOND};
    }
    return zone ? kernel(SYS_gettimeofday, (long[6]){0, (long)zone}) : 0;
}

time_t read_seconds(time_t *result) {
    time_t seconds = observe(WALL) / SECOND;
    if (result)
        *result = seconds;
    return seconds;
}

int __vdso_clock_gettime(clockid_t, struct timespec *) __attribute__((alias("read_clock")));
int __vdso_gettimeofday(struct timeval *, void *) __attribute__((alias("read_time_of_day")));
time_t __vdso_time(time_t *) __attribute__((alias("read_seconds")));
