// `calls MILLISECONDS` waits that long in each intercepted system call, and fails if the clock disagrees.
// `calls follow` waits for a day by each clock, and `calls churn` waits from many threads while it forks.
// `calls exhaust` sleeps as if other threads used all private stacks.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/sem.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/timex.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

// As in vdso/frame.h.
#define STACK_COUNT 16384
#define LOCKS 0x6a0003001000
#define SECOND 1000000000L
#define CHECK(condition) \
    if (!(condition)) \
    fprintf(stderr, "line %d: %s (errno %d)\n", __LINE__, #condition, errno), exit(1)
// The call must have its timeout's result, and take at least that long.
#define WAITS(condition) \
    do { \
        long start = now(CLOCK_MONOTONIC); \
        CHECK(condition); \
        CHECK(now(CLOCK_MONOTONIC) - start >= wait_ns); \
    } while (0)
#define FAILS(call, error) ((call) == -1 && errno == (error))
#define TIMES_OUT(call) FAILS(call, ETIMEDOUT)
#define RELATIVE (&(struct timespec){wait_ns / SECOND, wait_ns % SECOND})
#define TIMEVAL ((struct timeval){wait_ns / SECOND, wait_ns % SECOND / 1000})
#define AFTER(clock) ((struct timespec[]){after(clock)})
#define TIMER(value) (&(struct itimerspec){.it_value = *(value)})

static long wait_ns;
static int word;
static sigset_t alarms;

static long nanos(struct timespec time) {
    return time.tv_sec * SECOND + time.tv_nsec;
}

static long now(clockid_t clock) {
    struct timespec time;
    CHECK(clock_gettime(clock, &time) == 0);
    return nanos(time);
}

static struct timespec after(clockid_t clock) {
    long time = now(clock) + wait_ns;
    return (struct timespec){time / SECOND, time % SECOND};
}

static void reads(void) {
    struct timespec spec;
    struct timeval value, raw;
    long before = now(CLOCK_REALTIME);
    CHECK(syscall(SYS_clock_gettime, CLOCK_REALTIME, &spec) == 0);
    CHECK(gettimeofday(&value, 0) == 0 && syscall(SYS_gettimeofday, &raw, 0) == 0);
    long seconds[] = {spec.tv_sec, value.tv_sec, raw.tv_sec, time(0), syscall(SYS_time, 0), now(CLOCK_REALTIME_COARSE) / SECOND};
    for (int i = 0; i < 6; i++)
        CHECK(before / SECOND <= seconds[i] && seconds[i] <= now(CLOCK_REALTIME) / SECOND);
    before = now(CLOCK_MONOTONIC);
    long others[] = {now(CLOCK_MONOTONIC_RAW), now(CLOCK_MONOTONIC_COARSE), now(CLOCK_BOOTTIME)};
    for (int i = 0; i < 3; i++)
        CHECK(before <= others[i] && others[i] <= now(CLOCK_MONOTONIC));
    CHECK(now(CLOCK_PROCESS_CPUTIME_ID) < 60 * SECOND && FAILS(clock_gettime(12345, &spec), EINVAL));
    printf("%ld\n", seconds[0]);
}

// The values are invalid, so that the host's clock is safe even if a call reaches the kernel.
static void writes(void) {
    CHECK(FAILS(syscall(SYS_clock_settime, CLOCK_REALTIME, &(struct timespec){0, -1}), EPERM));
    CHECK(FAILS(syscall(SYS_settimeofday, &(struct timeval){0, -1}, 0L), EPERM));
    CHECK(FAILS(adjtimex(&(struct timex){.modes = ADJ_TICK, .tick = 0}), EPERM));
}

static void sleeps(void) {
    WAITS(syscall(SYS_nanosleep, RELATIVE, 0) == 0);
    WAITS(clock_nanosleep(CLOCK_REALTIME, 0, RELATIVE, 0) == 0);
    WAITS(clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, AFTER(CLOCK_REALTIME), 0) == 0);
    WAITS(clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, AFTER(CLOCK_MONOTONIC), 0) == 0);
    CHECK(FAILS(nanosleep(&(struct timespec){0, SECOND}, 0), EINVAL));
}

static void *lock_owned_futex(void *owner) {
    WAITS(TIMES_OUT(syscall(SYS_futex, owner, FUTEX_LOCK_PI, 0, AFTER(CLOCK_REALTIME))));
    if (!FAILS(syscall(SYS_futex, owner, 13, 0, &(struct timespec){0, 1}), ENOSYS))
        WAITS(TIMES_OUT(syscall(SYS_futex, owner, 13, 0, AFTER(CLOCK_MONOTONIC))));
    return 0;
}

static void note_cleanup(int **cleaned) {
    **cleaned = 1;
}

static void *sleep_until_cancelled(void *cleaned) {
    __attribute__((cleanup(note_cleanup))) int *guard = cleaned;
    for (;;)
        nanosleep(&(struct timespec){1000000, 0}, 0);
}

// Cancellation unwinds the stack through the vDSO.
static void cancellation(void) {
    int cleaned = 0;
    pthread_t thread;
    CHECK(pthread_create(&thread, 0, sleep_until_cancelled, &cleaned) == 0 && nanosleep(RELATIVE, 0) == 0);
    CHECK(pthread_cancel(thread) == 0 && pthread_join(thread, 0) == 0 && cleaned);
}

static void futexes(void) {
    int owner = gettid(), other = 0;
    pthread_t thread;
    WAITS(TIMES_OUT(syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, RELATIVE)));
    WAITS(TIMES_OUT(syscall(SYS_futex, &word, FUTEX_WAIT_BITSET, 0, AFTER(CLOCK_MONOTONIC), 0, -1)));
    WAITS(TIMES_OUT(syscall(SYS_futex, &word, FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME, 0, AFTER(CLOCK_REALTIME), 0, -1)));
    WAITS(TIMES_OUT(syscall(SYS_futex, &word, FUTEX_WAIT_REQUEUE_PI, 0, AFTER(CLOCK_MONOTONIC), &other)));
    CHECK(FAILS(syscall(SYS_futex, &word, FUTEX_WAIT, 1, RELATIVE), EAGAIN));
    CHECK(pthread_create(&thread, 0, lock_owned_futex, &owner) == 0 && pthread_join(thread, 0) == 0);
    // futex_waitv and futex_wait, if the kernel has them. The flag 2 selects 32 bits.
    long waiter[] = {0, (long)&word, 2};
    if (!FAILS(syscall(449, 0, 0, 0, 0, 0), ENOSYS))
        WAITS(TIMES_OUT(syscall(449, waiter, 1, 0, AFTER(CLOCK_REALTIME), CLOCK_REALTIME)));
    if (!FAILS(syscall(455, 0, 0, 0, 0, 0, 0), ENOSYS))
        WAITS(TIMES_OUT(syscall(455, &word, 0L, 1L, 2, AFTER(CLOCK_MONOTONIC), CLOCK_MONOTONIC)));
}

static void descriptors(void) {
    int pair[2], epoll = epoll_create1(0), millis = wait_ns / 1000000;
    struct epoll_event event;
    fd_set set;
    CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
    struct pollfd polled = {pair[0], POLLIN, 0};
    WAITS(syscall(SYS_poll, &polled, 1, millis) == 0);
    WAITS(ppoll(&polled, 1, RELATIVE, &alarms) == 0);
    WAITS(syscall(SYS_epoll_wait, epoll, &event, 1, millis) == 0);
    WAITS(epoll_pwait(epoll, &event, 1, millis, &alarms) == 0);
    WAITS(syscall(441, epoll, &event, 1, RELATIVE, 0L, 0L) == 0);
    WAITS(syscall(SYS_select, 0, 0, 0, 0, &TIMEVAL) == 0);
    FD_ZERO(&set);
    FD_SET(pair[0], &set);
    WAITS(pselect(pair[0] + 1, &set, 0, 0, RELATIVE, 0) == 0);
    // The exit of a child must neither interrupt the wait nor restart it.
    if (!fork())
        _exit(poll(0, 0, millis / 2));
    WAITS(epoll_wait(epoll, &event, 1, millis) == 0);
    struct timeval timeout;
    for (int option = SO_RCVTIMEO; option <= SO_SNDTIMEO; option++) {
        CHECK(setsockopt(pair[0], SOL_SOCKET, option, &TIMEVAL, sizeof timeout) == 0);
        CHECK(getsockopt(pair[0], SOL_SOCKET, option, &timeout, &(socklen_t){sizeof timeout}) == 0);
        long stored = timeout.tv_sec * SECOND + timeout.tv_usec * 1000;
        CHECK(wait_ns * 0.99 <= stored && stored <= 2 * wait_ns);
    }
    if (!fork())
        _exit(poll(0, 0, millis / 2));
    CHECK(FAILS(read(pair[0], &event, 1), EAGAIN));
    CHECK(write(pair[1], "", 1) == 1 && poll(&polled, 1, millis) == 1);
    CHECK(FAILS(syscall(425, 1, 0), ENOSYS));
}

static void queues(void) {
    char name[32], byte = 0;
    long limits[8] = {0, 1, 1};
    sprintf(name, "clock-test-%d", getpid());
    int queue = syscall(SYS_mq_open, name, O_CREAT | O_EXCL | O_RDWR, 0600, limits);
    CHECK(queue >= 0 && syscall(SYS_mq_unlink, name) == 0);
    WAITS(TIMES_OUT(syscall(SYS_mq_timedreceive, queue, &byte, 1, 0, AFTER(CLOCK_REALTIME))));
    CHECK(syscall(SYS_mq_timedsend, queue, &byte, 1, 0, 0) == 0);
    WAITS(TIMES_OUT(syscall(SYS_mq_timedsend, queue, &byte, 1, 0, AFTER(CLOCK_REALTIME))));
    int semaphore = semget(IPC_PRIVATE, 1, 0600);
    WAITS(FAILS(semtimedop(semaphore, &(struct sembuf){0, -1, 0}, 1, RELATIVE), EAGAIN) & !semctl(semaphore, 0, IPC_RMID));
    WAITS(FAILS(sigtimedwait(&alarms, 0, RELATIVE), EAGAIN));
    aio_context_t context = 0;
    struct io_event event;
    if (syscall(SYS_io_setup, 1, &context) == 0) {
        WAITS(syscall(SYS_io_getevents, context, 1L, 1L, &event, RELATIVE) == 0);
        WAITS(syscall(SYS_io_pgetevents, context, 1L, 1L, &event, RELATIVE, 0L) == 0);
    }
}

static void ignore(int signal) {
    (void)signal;
}

static void timers(void) {
    struct itimerspec hour = {{3600, 0}, {3600, 0}}, spec;
    struct itimerval value;
    long count;
    for (clockid_t clock = CLOCK_REALTIME; clock <= CLOCK_MONOTONIC; clock++) {
        int file = timerfd_create(clock, 0), timer;
        CHECK(timerfd_settime(file, 0, &hour, 0) == 0 && timerfd_gettime(file, &spec) == 0);
        CHECK(spec.it_interval.tv_sec == 3600 && spec.it_value.tv_sec <= 3600);
        WAITS(timerfd_settime(file, 0, TIMER(RELATIVE), &spec) == 0 && read(file, &count, 8) == 8);
        CHECK(spec.it_interval.tv_sec == 3600);
        WAITS(timerfd_settime(file, TFD_TIMER_ABSTIME, TIMER(AFTER(clock)), 0) == 0 && read(file, &count, 8) == 8);
        CHECK(syscall(SYS_timer_create, clock, 0, &timer) == 0 && syscall(SYS_timer_settime, timer, 0, &hour, 0) == 0);
        CHECK(syscall(SYS_timer_gettime, timer, &spec) == 0 && spec.it_interval.tv_sec == 3600);
        WAITS(syscall(SYS_timer_settime, timer, TIMER_ABSTIME, TIMER(AFTER(clock)), 0) == 0 && sigwaitinfo(&alarms, 0) == SIGALRM);
    }
    CHECK(setitimer(ITIMER_REAL, &(struct itimerval){{3600, 0}, {3600, 0}}, 0) == 0);
    CHECK(getitimer(ITIMER_REAL, &value) == 0 && value.it_interval.tv_sec == 3600);
    WAITS(setitimer(ITIMER_REAL, &(struct itimerval){.it_value = TIMEVAL}, 0) == 0 && sigwaitinfo(&alarms, 0) == SIGALRM);
    CHECK(alarm(1000000) == 0 && (count = alarm(0)) > 900000 && count <= 1000000);
    if (wait_ns >= SECOND)
        WAITS(alarm(wait_ns / SECOND) == 0 && sigwaitinfo(&alarms, 0) == SIGALRM);
    // An interrupted sleep returns the remaining time by the same clock.
    struct timespec left;
    signal(SIGALRM, ignore);
    sigprocmask(SIG_UNBLOCK, &alarms, 0);
    CHECK(setitimer(ITIMER_REAL, &(struct itimerval){TIMEVAL, TIMEVAL}, 0) == 0);
    CHECK(FAILS(nanosleep(&(struct timespec){1000000, 0}, &left), EINTR) && left.tv_sec > 900000 && left.tv_sec < 1000000);
}

static void *churn(void *unused) {
    for (long round = 0, last = 0; round < 300; round++) {
        WAITS(TIMES_OUT(syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, RELATIVE)));
        WAITS(nanosleep(RELATIVE, 0) == 0);
        CHECK(last <= now(CLOCK_MONOTONIC));
        last = now(CLOCK_MONOTONIC);
        int status, child = round % 30 == 7 ? fork() : -1;
        if (child == 0)
            _exit(nanosleep(RELATIVE, 0));
        CHECK(child < 0 || (waitpid(child, &status, 0) == child && status == 0));
    }
    return unused;
}

int main(int count, char **arguments) {
    CHECK(count == 2);
    setlinebuf(stdout);
    if (!strcmp(arguments[1], "follow")) {
        wait_ns = 86400 * SECOND;
        for (clockid_t clock = CLOCK_REALTIME; clock <= CLOCK_MONOTONIC; clock++) {
            struct timespec deadline = after(clock);
            printf("%ld\n", now(CLOCK_MONOTONIC) / SECOND);
            CHECK(clock_nanosleep(clock, TIMER_ABSTIME, &deadline, 0) == 0 && now(clock) >= nanos(deadline));
        }
    } else if (!strcmp(arguments[1], "exhaust")) {
        memset((void *)LOCKS, 1, 8 * STACK_COUNT);
        usleep(1);
    } else if (!strcmp(arguments[1], "churn")) {
        pthread_t threads[8];
        wait_ns = 100000;
        for (int i = 0; i < 16; i++)
            CHECK(i < 8 ? !pthread_create(&threads[i], 0, churn, 0) : !pthread_join(threads[i - 8], 0));
    } else {
        wait_ns = atol(arguments[1]) * 1000000;
        sigaddset(&alarms, SIGALRM);
        sigprocmask(SIG_BLOCK, &alarms, 0);
        reads(), writes(), sleeps(), cancellation(), futexes(), descriptors(), queues(), timers();
    }
}
