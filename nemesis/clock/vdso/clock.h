// Code that runs inside every traced program, in any thread and in signal handlers. It therefore has no variables, and
// never waits for another thread. All times are in nanoseconds.
#include <errno.h>
#include <stdbool.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>

#pragma GCC visibility push(hidden)

#define SECOND 1000000000L
#define MILLISECOND 1000000L
#define MICROSECOND 1000L
// Later times are never reached. The sum of two times does not overflow.
#define NEVER ((1L << 62) - 1)

// The layout must match src/page.rs.
#define BASE 0x6a0000000000L
#define HOST_CLOCK_GETTIME (*(int (**)(clockid_t, struct timespec *))(BASE + 0x3ff8))
#define PAGE ((volatile struct page *)(BASE + 0x4000))
#define RATE_BITS 20
#define SET_TIME_BITS 14

struct page {
    long sequence, origin, speed, epoch, is_adjustable, changed_at, monotonic, rate, offset, seen_sequence, seen_skew;
    long is_jump, slowest_rate, changes, tracer_fields[5];
    struct set_time {
        long time, check;
    } set_times[1 << SET_TIME_BITS];
    struct change {
        long at, wall, rate;
    } history[];
};

// A timespec or a timeval, depending on the unit of its fraction.
struct time {
    long seconds, fraction;
};

enum kind { MONOTONIC, WALL, OTHER };

enum kind kind_of(long clock);
long host_now(enum kind kind);
long now(enum kind kind);
long observe(enum kind kind);
long slowest_rate(void);
long to_host(long duration, long rate);
long from_host(long duration, long rate);
int read_clock(clockid_t clock, struct timespec *result);
int read_time_of_day(struct timeval *result, void *zone);
time_t read_seconds(time_t *result);

#pragma GCC visibility pop

// The seccomp filter does not intercept calls from this code.
static inline long kernel(long number, const long args[6]) {
    register long r10 __asm__("r10") = args[3], r8 __asm__("r8") = args[4], r9 __asm__("r9") = args[5];
    __asm__ volatile("syscall"
                     : "+a"(number)
                     : "D"(args[0]), "S"(args[1]), "d"(args[2]), "r"(r10), "r"(r8), "r"(r9)
                     : "rcx", "r11", "memory");
    return number;
}

static inline bool is_valid(const struct time *time, long unit) {
    return time && time->seconds >= 0 && time->fraction >= 0 && time->fraction < SECOND / unit;
}

static inline long decode(struct time time, long unit) {
    return time.seconds >= NEVER / SECOND ? NEVER : time.seconds * SECOND + time.fraction * unit;
}

static inline struct time encode(long time, long unit) {
    time = time > 0 ? time + unit - 1 : 0;
    return (struct time){time / SECOND, time % SECOND / unit};
}
