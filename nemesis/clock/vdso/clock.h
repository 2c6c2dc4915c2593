// Code that runs inside every traced program, in any thread and in signal handlers. It therefore has no variables, takes
// no locks and uses little stack: Go calls it on the small stacks of goroutines. All times are in nanoseconds.
#include <errno.h>
#include <stdbool.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>

#pragma GCC visibility push(hidden)

#define SECOND 1000000000L
// Later times are never reached. The sum of two times does not overflow.
#define NEVER ((1L << 62) - 1)

// The layout must match src/page.rs.
#define BASE 0x6a0000000000L
#define HOST_CLOCK_GETTIME (*(int (**)(clockid_t, struct timespec *))(BASE + 0x3ff8))
#define PAGE ((volatile struct page *)(BASE + 0x4000))
#define RATE_BITS 20

struct page {
    long sequence, origin, speed, epoch, is_adjustable, changed_at, monotonic, rate, offset, seen_sequence, seen_skew;
};

enum kind { MONOTONIC, WALL, OTHER };

enum kind kind_of(long clock);
long host_now(enum kind kind);
long now(enum kind kind);
long to_host(long duration);
long from_host(long duration);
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

static inline struct timespec to_timespec(long time) {
    return (struct timespec){time / SECOND, time % SECOND};
}
