// `follow SCENARIO` prepares timers, waits or files, and prints the changes that it wants for its clock. It fails, or never
// ends, unless they follow those changes. The clock must have speed 100.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SECOND 1000000000L
#define HOUR (3600 * SECOND)
#define YEAR (365 * 24 * HOUR)
#define CHECK(condition) \
    if (!(condition)) \
    fprintf(stderr, "line %d: %s (errno %d)\n", __LINE__, #condition, errno), exit(1)

static long nanos(struct timespec time) {
    return time.tv_sec * SECOND + time.tv_nsec;
}

static struct timespec spec(long time) {
    return (struct timespec){time / SECOND, time % SECOND};
}

static long now(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return nanos(time);
}

static int timer_file(clockid_t clock, long deadline, long interval) {
    int file = timerfd_create(clock, 0);
    CHECK(timerfd_settime(file, TFD_TIMER_ABSTIME, &(struct itimerspec){spec(interval), spec(deadline)}, 0) == 0);
    return file;
}

static long expirations(int file) {
    long count;
    CHECK(read(file, &count, 8) == 8);
    return count;
}

static void await_signal(int signal) {
    sigset_t set;
    sigemptyset(&set), sigaddset(&set, signal);
    CHECK(sigwaitinfo(&set, 0) == signal);
}

static void jump(long nanoseconds) {
    long offset = now(CLOCK_REALTIME) - now(CLOCK_MONOTONIC);
    printf("jump %ld\n", nanoseconds / SECOND);
    while (labs(now(CLOCK_REALTIME) - now(CLOCK_MONOTONIC) - offset - nanoseconds) > labs(nanoseconds) / 2)
        sleep(1);
}

static void *select_for_a_day(void *unused) {
    int pipes[2];
    fd_set set;
    CHECK(pipe(pipes) == 0);
    FD_ZERO(&set);
    FD_SET(pipes[0], &set);
    long start = now(CLOCK_MONOTONIC);
    CHECK(select(pipes[0] + 1, &set, 0, 0, &(struct timeval){86400, 0}) == 0);
    CHECK(now(CLOCK_MONOTONIC) - start >= 24 * HOUR);
    return unused;
}

// Each timer would take 14 minutes without the first change, and would fire early without the later ones.
static void rates(void) {
    long start = now(CLOCK_MONOTONIC), deadline = start + 24 * HOUR, ticks = 0;
    int once = timer_file(CLOCK_MONOTONIC, deadline, 0), periodic = timer_file(CLOCK_MONOTONIC, start + HOUR, HOUR);
    int epoll = epoll_create1(0);
    timer_t posix;
    pthread_t thread;
    CHECK(timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_signo = SIGUSR1}, &posix) == 0);
    CHECK(timer_settime(posix, 0, &(struct itimerspec){.it_value = spec(30 * HOUR)}, 0) == 0);
    CHECK(alarm(36 * 3600) == 0 && pthread_create(&thread, 0, select_for_a_day, 0) == 0);
    puts("rate 1000");
    while (ticks < 12) {
        ticks += expirations(periodic);
        CHECK(now(CLOCK_MONOTONIC) >= start + ticks * HOUR);
        printf("rate %ld\n", 1000 - 30 * (ticks < 12 ? ticks : 12));
    }
    puts("rate 500");
    // The tracer's interruption must not be visible.
    struct epoll_event event = {EPOLLIN, {0}};
    CHECK(epoll_ctl(epoll, EPOLL_CTL_ADD, once, &event) == 0 && epoll_wait(epoll, &event, 1, -1) == 1);
    CHECK(now(CLOCK_MONOTONIC) >= deadline);
    await_signal(SIGUSR1);
    CHECK(now(CLOCK_MONOTONIC) >= start + 30 * HOUR);
    await_signal(SIGALRM);
    CHECK(now(CLOCK_MONOTONIC) >= start + 36 * HOUR && pthread_join(thread, 0) == 0);
}

static long remaining(int file) {
    struct itimerspec setting;
    CHECK(timerfd_gettime(file, &setting) == 0);
    return nanos(setting.it_value);
}

// Only an absolute timer of the wall clock follows a jump.
static void jumps(void) {
    int wall = timer_file(CLOCK_REALTIME, now(CLOCK_REALTIME) + YEAR, 0), relative = timerfd_create(CLOCK_REALTIME, 0);
    int monotonic = timer_file(CLOCK_MONOTONIC, now(CLOCK_MONOTONIC) + YEAR, 0);
    CHECK(timerfd_settime(relative, 0, &(struct itimerspec){.it_value = spec(YEAR)}, 0) == 0);
    jump(-YEAR);
    while (remaining(wall) < YEAR + YEAR / 2)
        sleep(1);
    jump(2 * YEAR);
    CHECK(expirations(wall) == 1 && remaining(relative) > YEAR / 2 && remaining(monotonic) > YEAR / 2);
}

// The timer of a stopped process follows too, and the process stays stopped.
static void paused(void) {
    int file = timerfd_create(CLOCK_MONOTONIC, 0), status, child = fork();
    if (!child)
        _exit(timerfd_settime(file, 0, &(struct itimerspec){.it_value = spec(24 * HOUR)}, 0) || raise(SIGSTOP));
    CHECK(waitpid(child, &status, WUNTRACED) == child && WIFSTOPPED(status));
    puts("rate 1000");
    CHECK(expirations(file) == 1 && waitpid(child, &status, WNOHANG) == 0);
    CHECK(kill(child, SIGCONT) == 0 && waitpid(child, &status, 0) == child && status == 0);
}

// The test announces 50 as the slowest rate.
static void sockets(void) {
    int pair[2];
    CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
    CHECK(setsockopt(pair[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){3600, 0}, sizeof(struct timeval)) == 0);
    long start = now(CLOCK_MONOTONIC);
    puts("rate 50");
    CHECK(read(pair[0], pair, 1) == -1 && errno == EAGAIN && now(CLOCK_MONOTONIC) - start >= HOUR);
}

// Each change interrupts the only thread, to arm its timer again. It must not notice that.
static void restarts(void) {
    int pair[2];
    CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
    CHECK(setsockopt(pair[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){30 * 86400, 0}, sizeof(struct timeval)) == 0);
    if (!fork()) {
        for (int rate = 100; rate >= 60; rate -= 10)
            sleep(1000), printf("rate %d\n", rate);
        _exit(write(pair[1], "", 1) != 1);
    }
    timer_file(CLOCK_MONOTONIC, now(CLOCK_MONOTONIC) + YEAR, YEAR);
    CHECK(read(pair[0], pair, 1) == 1);
}

static long modified(const char *name) {
    struct stat about;
    CHECK(stat(name, &about) == 0);
    return nanos(about.st_mtim);
}

// A file keeps the time that the clock showed when it was written.
static void files(void) {
    const char *names[] = {"a", "b", "c"};
    long times[3], future = now(CLOCK_REALTIME) + 24 * HOUR;
    CHECK(futimens(creat("set", 0600), (struct timespec[]){spec(future), spec(future)}) == 0);
    for (int i = 0; i < 3; i++) {
        // The kernel's file times are behind by up to a tick of the host.
        long before = now(CLOCK_REALTIME);
        sleep(5);
        CHECK(creat(names[i], 0600) >= 0 && (times[i] = modified(names[i])) >= before && times[i] <= now(CLOCK_REALTIME));
        jump(i ? -2 * YEAR : YEAR);
    }
    for (int i = 0; i < 3; i++)
        CHECK(modified(names[i]) == times[i] && modified("set") == future);
}

int main(int count, char **arguments) {
    const char *names[] = {"rates", "jumps", "paused", "sockets", "restarts", "files"};
    void (*scenarios[])(void) = {rates, jumps, paused, sockets, restarts, files};
    sigset_t set;
    sigemptyset(&set), sigaddset(&set, SIGALRM), sigaddset(&set, SIGUSR1);
    sigprocmask(SIG_BLOCK, &set, 0);
    setlinebuf(stdout);
    for (int i = 0; i < 6; i++)
        if (count == 2 && !strcmp(arguments[1], names[i]))
            return scenarios[i](), 0;
    return 2;
}
