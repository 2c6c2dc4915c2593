// Prints what the calls that involve time do in many situations. The output must be the same with and without a virtual
// clock, so it has no times, only facts about them that hold under any load.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/sem.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/times.h>
#include <sys/timex.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000L
#define MILLISECOND 1000000L
// Longer than a slice of a wait, and longer than any test.
#define SHORT (60 * MILLISECOND)
#define LONG (1000000 * SECOND)
#define INVALID ((void *)8)
#define COUNT(array) (sizeof(array) / sizeof *(array))
#define SHOW(fact) printf("%s: %ld\n", #fact, (long)(fact))
#define SHOW_CALL(...) printf("%s: %ld\n", #__VA_ARGS__, raw((long[7]){__VA_ARGS__}))
#define P(pointer) ((long)(pointer))

static long now(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

static struct timespec spec(long time) {
    return (struct timespec){time / SECOND, time % SECOND};
}

static long nanos(struct timespec time) {
    return time.tv_sec * SECOND + time.tv_nsec;
}

// Returns the kernel's result.
static long raw(const long call[7]) {
    long result = syscall(call[0], call[1], call[2], call[3], call[4], call[5], call[6]);
    return result == -1 ? -errno : result;
}

static pid_t main_thread;
static char *main_stack;
static atomic_int storm_signal, handled, foreign_stacks;
static sigjmp_buf escape;

static void handle(int signal) {
    char here;
    handled++;
    foreign_stacks += labs(main_stack - &here) > 1 << 20;
    if (signal == SIGHUP)
        siglongjmp(escape, 1);
}

static void catch(int signal, int flags) {
    sigaction(signal, &(struct sigaction){.sa_handler = handle, .sa_flags = flags}, 0);
}

static void *storm(void *unused) {
    for (int signal; (signal = storm_signal); usleep(5000))
        tgkill(getpid(), main_thread, signal);
    return unused;
}

// Makes a call while another thread keeps sending this signal.
static long disturbed(const long call[7], int signal) {
    pthread_t thread;
    storm_signal = signal;
    pthread_create(&thread, 0, storm, 0);
    long result = raw(call);
    storm_signal = 0;
    pthread_join(thread, 0);
    return result;
}

enum form { RELATIVE, MICROSECONDS, MILLISECONDS, MONOTONIC, WALL };

struct wait {
    const char *name;
    enum form form;
    // The position of the timeout in `call`, and whether SA_RESTART applies.
    int index;
    bool restarts;
    long call[7];
};

static int word, pair[2];
static fd_set set;
static struct timespec left;

static const char *classify(long time, long whole) {
    return time == whole ? "unchanged" : time == 0 ? "zero" : time > whole / 2 && time < whole ? "less" : "wrong";
}

static long wait_once(struct wait wait, const char *situation, long duration, int signal) {
    clockid_t clock = wait.form == WALL ? CLOCK_REALTIME : CLOCK_MONOTONIC;
    long start = now(clock), given = duration + (wait.form >= MONOTONIC ? start : 0);
    long unit = wait.form == MICROSECONDS ? 1000 : 1;
    struct timespec timeout = {given / SECOND, given % SECOND / unit};
    wait.call[wait.index] = wait.form == MILLISECONDS ? duration / MILLISECOND : P(&timeout);
    left = spec(-SECOND);
    FD_SET(pair[0], &set);
    long result = disturbed(wait.call, signal);
    bool has_elapsed = now(clock) - start >= duration;
    long remaining = timeout.tv_sec * SECOND + timeout.tv_nsec * unit;
    // The kernel adds its slack to what remains of a sleep.
    long reported = nanos(left) < 0 ? duration : nanos(left) - SECOND;
    printf("%s, %s: %ld, elapsed %d, timeout %s, left %s, set %d\n", wait.name, situation, result, has_elapsed,
           classify(remaining, given), classify(reported, duration), FD_ISSET(pair[0], &set));
    return result;
}

static void waits(void) {
    struct pollfd polled = {pair[0], POLLIN, 0};
    struct epoll_event event;
    struct io_event completion;
    aio_context_t context = 0;
    sigset_t none;
    char name[32];
    sigemptyset(&none);
    sprintf(name, "clock-test-%d", getpid());
    long epoll = epoll_create1(0), semaphore = semget(IPC_PRIVATE, 1, 0600);
    long queue = syscall(SYS_mq_open, name, O_CREAT | O_EXCL | O_RDWR, 0600, (long[8]){0, 1, 1});
    syscall(SYS_mq_unlink, name);
    syscall(SYS_io_setup, 1, &context);
    struct wait all[] = {
        {"nanosleep", RELATIVE, 1, false, {SYS_nanosleep, 0, P(&left)}},
        {"clock_nanosleep", RELATIVE, 3, false, {SYS_clock_nanosleep, CLOCK_REALTIME, 0, 0, P(&left)}},
        {"absolute sleep", WALL, 3, false, {SYS_clock_nanosleep, CLOCK_REALTIME, TIMER_ABSTIME, 0, P(&left)}},
        {"raw sleep", RELATIVE, 3, false, {SYS_clock_nanosleep, CLOCK_MONOTONIC_RAW}},
        {"futex", RELATIVE, 4, false, {SYS_futex, P(&word), FUTEX_WAIT}},
        {"changed futex", RELATIVE, 4, false, {SYS_futex, P(&word), FUTEX_WAIT, 1}},
        {"futex bitset", MONOTONIC, 4, false, {SYS_futex, P(&word), FUTEX_WAIT_BITSET, 0, 0, 0, -1}},
        {"futex_waitv", MONOTONIC, 4, true, {449, P(((long[]){0, P(&word), 2})), 1, 0, 0, CLOCK_MONOTONIC}},
        {"poll", MILLISECONDS, 3, false, {SYS_poll, P(&polled), 1}},
        {"ppoll", RELATIVE, 3, false, {SYS_ppoll, P(&polled), 1, 0, P(&none), 8}},
        {"epoll_wait", MILLISECONDS, 4, false, {SYS_epoll_wait, epoll, P(&event), 1}},
        {"epoll_pwait", MILLISECONDS, 4, false, {SYS_epoll_pwait, epoll, P(&event), 1, 0, P(&none), 8}},
        {"epoll_pwait2", RELATIVE, 4, false, {441, epoll, P(&event), 1}},
        {"select", MICROSECONDS, 5, false, {SYS_select, pair[0] + 1, P(&set)}},
        {"pselect6", RELATIVE, 5, false, {SYS_pselect6, pair[0] + 1, P(&set)}},
        {"mq_timedreceive", WALL, 5, true, {SYS_mq_timedreceive, queue, P(name), 1}},
        {"semtimedop", RELATIVE, 4, false, {SYS_semtimedop, semaphore, P((&(struct sembuf){0, -1, 0})), 1}},
        {"IPC_NOWAIT", RELATIVE, 4, false, {SYS_semtimedop, semaphore, P((&(struct sembuf){0, -1, IPC_NOWAIT})), 1}},
        {"rt_sigtimedwait", RELATIVE, 3, false, {SYS_rt_sigtimedwait, P(&none), 0, 0, 8}},
        {"io_getevents", RELATIVE, 5, false, {SYS_io_getevents, context, 1, 1, P(&completion)}},
    };
    for (struct wait *wait = all; wait < all + COUNT(all); wait++) {
        catch(SIGUSR1, 0);
        wait_once(*wait, "zero", 0, 0);
        // Whether a call that fails at once takes longer than a short timeout depends on the load.
        if (wait_once(*wait, "handler", LONG, SIGUSR1) == -EINTR) {
            wait_once(*wait, "timeout", SHORT, 0);
            wait_once(*wait, "ignored by default", SHORT, SIGCHLD);
            wait_once(*wait, "ignored", SHORT, SIGUSR2);
            catch(SIGUSR1, SA_RESTART);
            wait_once(*wait, "SA_RESTART", wait->restarts ? SHORT : LONG, SIGUSR1);
        }
        void *invalid[] = {INVALID, &(struct timespec){-1, 0}, &(struct timespec){0, -1}};
        // io_getevents(2) accepts a negative timeout, and waits forever.
        size_t cases = wait->form == MILLISECONDS ? 0 : wait->call[0] == SYS_io_getevents ? 1 : COUNT(invalid);
        for (size_t i = 0; i < cases; i++) {
            wait->call[wait->index] = P(invalid[i]);
            printf("%s, invalid timeout %zu: %ld\n", wait->name, i, raw(wait->call));
        }
    }
    semctl(semaphore, 0, IPC_RMID);
}

// Makes a call with an inaccessible stack. The site has the form that the tracer patches.
#define WITHOUT_STACK(number, first, second) \
    ({ \
        long result, kept = 7, di = P(first), si = P(second); \
        __asm__ volatile("mov %%rsp, %%r12; mov %[stack], %%rsp; mov %[call], %%eax; syscall; mov %%r12, %%rsp" \
                         : "=&a"(result), "+D"(di), "+S"(si), "+d"(kept) \
                         : [stack] "r"(guard + 4096), [call] "i"(number) \
                         : "rcx", "r11", "r12", "memory"); \
        result == 0 && di == P(first) && si == P(second) && kept == 7; \
    })

static void stacks(void) {
    char *guard = mmap(0, 8192, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    struct timespec brief = {0, 1000}, time;
    struct itimerval timer;
    struct stat about;
    int calls_without_stack = 0;
    for (int i = 0; i < 20; i++)
        calls_without_stack += WITHOUT_STACK(SYS_nanosleep, &brief, 0) + WITHOUT_STACK(SYS_clock_gettime, 0, &time) +
                               WITHOUT_STACK(SYS_fstat, 1, &about) + WITHOUT_STACK(SYS_getitimer, 0, &timer);
    SHOW(calls_without_stack);
    // More handlers than there are private stacks abandon a wait.
    sigset_t hangup, none;
    sigemptyset(&none), sigemptyset(&hangup), sigaddset(&hangup, SIGHUP);
    sigprocmask(SIG_BLOCK, &hangup, 0);
    catch(SIGHUP, 0);
    static volatile int abandoned;
    if (sigsetjmp(escape, 1))
        abandoned++;
    if (abandoned < 16500 && tgkill(getpid(), main_thread, SIGHUP) == 0)
        ppoll(0, 0, &(struct timespec){LONG / SECOND}, &none);
    SHOW(abandoned);
}

static atomic_int sleeps_begun;

static void *interrupt_each_sleep_once(void *unused) {
    char path[64], status[512];
    sprintf(path, "/proc/self/task/%d/stat", main_thread);
    for (int sent = 0, file = open(path, O_RDONLY); sent < 100; sched_yield())
        if (sleeps_begun > sent && pread(file, status, sizeof status, 0) > 0 && strstr(status, "(compare) S"))
            sent += tgkill(getpid(), main_thread, SIGUSR1) == 0;
    return unused;
}

static void single_signals(void) {
    pthread_t thread;
    int interrupted_sleeps = 0;
    struct timespec duration = spec(LONG);
    pthread_create(&thread, 0, interrupt_each_sleep_once, 0);
    while (sleeps_begun++ < 100)
        interrupted_sleeps += nanosleep(&duration, 0) == -1;
    pthread_join(thread, 0);
    SHOW(interrupted_sleeps);
}

static void sockets(void) {
    struct timeval timeout = {0, SHORT / 1000};
    long start = now(CLOCK_MONOTONIC), receive[7] = {SYS_read, pair[0], P(&word), 1};
    SHOW_CALL(SYS_setsockopt, pair[0], SOL_SOCKET, SO_RCVTIMEO, P(INVALID), sizeof timeout);
    SHOW_CALL(SYS_setsockopt, pair[0], SOL_SOCKET, SO_RCVTIMEO, P(&timeout), 4);
    SHOW_CALL(SYS_setsockopt, pair[0], SOL_SOCKET, SO_RCVTIMEO, P(&timeout), sizeof timeout);
    SHOW(disturbed(receive, SIGCHLD));
    SHOW(now(CLOCK_MONOTONIC) - start >= SHORT / 2);
    timeout.tv_sec = LONG / SECOND;
    setsockopt(pair[0], SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    SHOW(disturbed(receive, SIGUSR1));
}

static void timers(void) {
    struct itimerspec setting = {spec(LONG + 1), spec(LONG)}, old;
    long file = timerfd_create(CLOCK_REALTIME, 0), count;
    SHOW_CALL(SYS_timerfd_settime, file, 0, P(INVALID));
    SHOW_CALL(SYS_timerfd_settime, file, 64, P(&setting));
    SHOW_CALL(SYS_timerfd_settime, pair[0], 0, P(&setting));
    SHOW_CALL(SYS_timerfd_settime, file, 0, P((&(struct itimerspec){{0, SECOND}})));
    SHOW_CALL(SYS_timerfd_settime, file, 0, P(&setting));
    SHOW_CALL(SYS_timerfd_gettime, file, P(INVALID));
    SHOW_CALL(SYS_timerfd_gettime, file, P(&old));
    SHOW(nanos(old.it_interval));
    puts(classify(nanos(old.it_value), LONG));
    setting.it_value = spec(now(CLOCK_REALTIME) - LONG / 2 - 2 * LONG / 1000);
    setting.it_interval = spec(LONG / 10);
    SHOW_CALL(SYS_timerfd_settime, file, TFD_TIMER_ABSTIME, P(&setting));
    SHOW(read(file, &count, 8) == 8 ? count : -1);
    clockid_t clocks[] = {CLOCK_REALTIME, CLOCK_MONOTONIC, CLOCK_PROCESS_CPUTIME_ID};
    for (size_t i = 0; i < COUNT(clocks); i++) {
        int timer;
        SHOW_CALL(SYS_timer_create, clocks[i], 0, P(&timer));
        setting = (struct itimerspec){.it_value = spec(now(clocks[i]) + LONG)};
        SHOW_CALL(SYS_timer_settime, timer, TIMER_ABSTIME, P(&setting));
        SHOW_CALL(SYS_timer_settime, timer, 0, P((long[4]){0}), P(&old));
        puts(classify(nanos(old.it_value) - SECOND, LONG));
        SHOW_CALL(SYS_timer_delete, timer);
        SHOW_CALL(SYS_timer_gettime, timer, P(&old));
    }
    struct itimerval value = {{1000, 7}, {LONG / SECOND, 0}};
    SHOW_CALL(SYS_setitimer, 77, P(&value));
    SHOW_CALL(SYS_setitimer, ITIMER_REAL, P(&value));
    SHOW_CALL(SYS_getitimer, ITIMER_REAL, P(&value));
    SHOW(value.it_interval.tv_sec * 1000000 + value.it_interval.tv_usec);
    puts(classify((alarm(0) - 1) * SECOND, LONG));
    SHOW(alarm(0));
}

static void reads(void) {
    struct timex status = {0};
    long before = now(CLOCK_REALTIME) / SECOND;
    SHOW(adjtimex(&status) >= 0 && before <= status.time.tv_sec && status.time.tv_sec <= now(CLOCK_REALTIME) / SECOND);
    long ticks = times(&(struct tms){0});
    usleep(500000);
    SHOW(times(&(struct tms){0}) - ticks >= 40);
    SHOW_CALL(SYS_clock_gettime, CLOCK_REALTIME, P(INVALID));
    SHOW_CALL(SYS_clock_gettime, 12345, P(&left));
    SHOW_CALL(SYS_gettimeofday, P(INVALID));
    SHOW_CALL(SYS_time, P(INVALID));
}

static void files(void) {
    struct stat about;
    struct statx extended;
    // The kernel's file times are behind by up to a tick of the host.
    long before = now(CLOCK_REALTIME) - 60 * SECOND, file = open("file", O_CREAT | O_TRUNC | O_WRONLY, 0600);
    SHOW(fstat(file, &about) == 0 && before <= nanos(about.st_mtim) && nanos(about.st_ctim) <= now(CLOCK_REALTIME));
    long modified = nanos(about.st_mtim);
    SHOW(raw((long[7]){SYS_stat, P("file"), P(&about)}) == 0 && nanos(about.st_mtim) == modified);
    SHOW(statx(AT_FDCWD, "file", 0, STATX_MTIME, &extended) == 0 &&
         extended.stx_mtime.tv_sec * SECOND + extended.stx_mtime.tv_nsec == modified);
    long given[] = {0, 1234567890123456789, modified - LONG + 1, modified + 1, modified + LONG + 3, 4000000000 * SECOND};
    for (size_t i = 0; i < COUNT(given); i++) {
        struct timespec both[] = {{0, UTIME_OMIT}, spec(given[i])};
        SHOW(futimens(file, both) == 0 && fstat(file, &about) == 0 && nanos(about.st_mtim) == given[i]);
        long seconds = given[i] / SECOND;
        SHOW_CALL(SYS_utimes, P("file"), P(((long[]){seconds, 1, seconds, 2})));
        SHOW(stat("file", &about) == 0 && nanos(about.st_mtim) == seconds * SECOND + 2000);
        SHOW_CALL(SYS_utime, P("file"), P(((long[]){seconds, seconds + 1})));
        SHOW(stat("file", &about) == 0 && about.st_atime == seconds && about.st_mtime == seconds + 1);
    }
    SHOW_CALL(SYS_stat, P("missing"), P(&about));
    SHOW_CALL(SYS_fstat, file, P(INVALID));
    SHOW_CALL(SYS_utimensat, AT_FDCWD, P("file"), P(INVALID));
    SHOW_CALL(SYS_utimes, P("file"), P(((long[]){0, 1000000, 0, 0})));
    // A signal may arrive at any point of a call.
    pthread_t thread;
    int wrong_times = 0;
    futimens(file, 0), fstat(file, &about);
    modified = nanos(about.st_mtim);
    handled = 0;
    storm_signal = SIGUSR1;
    pthread_create(&thread, 0, storm, 0);
    while (handled < 100)
        wrong_times += fstat(file, &about) != 0 || nanos(about.st_mtim) != modified;
    storm_signal = 0;
    pthread_join(thread, 0);
    SHOW(wrong_times);
}

int main(void) {
    main_thread = gettid();
    main_stack = __builtin_frame_address(0);
    setlinebuf(stdout);
    signal(SIGUSR2, SIG_IGN);
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    waits(), stacks(), single_signals(), sockets(), timers(), reads(), files();
    SHOW(foreign_stacks);
}
