// System calls that block until a timeout.
#include <linux/futex.h>
#include <sys/sem.h>

#include "frame.h"

// A wait on a clock that faults can change is split into parts of this length, so that it follows a change.
#define SLICE (50 * MILLISECOND)
// The size of an fd_set.
#define SET_WORDS 16

// Older headers lack these.
enum { EPOLL_PWAIT2 = 441, FUTEX_WAITV = 449, FUTEX2_WAIT = 455, LOCK_PI2 = 13 };
// The kernel's results for an interrupted call. After a signal handler, they restart it with SA_RESTART, always, or never.
enum { ERESTARTSYS = 512, ERESTARTNOINTR, ERESTARTNOHAND };

struct wait {
    long number;
    // The argument that points to the timeout, and the result that means that it expired.
    short index, expired;
    // The code of an interruption, if it is not ERESTARTNOHAND.
    short restart;
    bool is_absolute, in_microseconds, always_reports;
    // Whether a timeout has an effect that cannot be reverted, so that the wait must not be split.
    bool is_indivisible;
    enum kind kind;
    // Receives the remaining time.
    struct time *left;
    // The kernel clears the descriptor sets of select(2) at a timeout, so they are copied.
    short set_words;
};

static void copy_sets(const long *args, volatile long *copies, long words, bool restores) {
    for (int set = 0; set < 3; set++) {
        long *original = (long *)args[1 + set];
        for (long i = 0; original && i < words; i++)
            restores ? (original[i] = copies[set * words + i]) : (copies[set * words + i] = original[i]);
    }
}

// `time` is a deadline if `is_deadline`, and otherwise a duration.
static long wait_for(const struct wait *wait, long *args, Frame *frame, long time, bool is_deadline) {
    long start = now(wait->kind), deadline = is_deadline ? time : start + time, left = deadline - start;
    long unit = wait->in_microseconds ? MICROSECOND : 1, sets[3 * SET_WORDS], result;
    copy_sets(args, sets, wait->set_words, false);
    frame->expired = wait->expired;
    frame->interrupted = wait->restart ? -wait->restart : -ERESTARTNOHAND;
    frame->deadline = deadline;
    frame->kind = wait->kind;
    frame->left = wait->left;
    frame->unit = unit;
    frame->always_reports = wait->always_reports;
    frame->sets = sets;
    frame->set_words = wait->set_words;
    frame->mode = WAITING;
    args[wait->index] = (long)&frame->timeout;
    for (;;) {
        long duration = wait->is_indivisible ? to_host(left, slowest_rate())
                                             : to_host(PAGE->is_adjustable && left > SLICE ? SLICE : left, PAGE->rate);
        frame->timeout = encode(duration + (wait->is_absolute ? host_now(wait->kind) : 0), unit);
        result = commit(wait->number, args, frame);
        if (result != wait->expired && !wait->left)
            return result;
        left = deadline - now(wait->kind);
        if (result != wait->expired || left <= 0 || wait->is_indivisible)
            break;
        copy_sets(args, sets, wait->set_words, true);
    }
    if (wait->left && (wait->always_reports || result == -EINTR))
        *wait->left = encode(result == wait->expired ? 0 : left, unit);
    return result;
}

// The kernel gets a missing, invalid or zero timeout unchanged.
static long relative(struct wait *wait, long *args, Frame *frame) {
    struct time *timeout = (void *)args[wait->index];
    long unit = wait->in_microseconds ? MICROSECOND : 1;
    if (!is_valid(timeout, unit) || !decode(*timeout, unit))
        return commit(wait->number, args, frame);
    return wait_for(wait, args, frame, decode(*timeout, unit), false);
}

static long absolute(long number, long *args, Frame *frame, short index, enum kind kind, short restart) {
    struct time *deadline = (void *)args[index];
    if (kind == OTHER || !is_valid(deadline, 1))
        return commit(number, args, frame);
    struct wait wait = {.number = number, index, -ETIMEDOUT, restart, .is_absolute = true, .kind = kind};
    return wait_for(&wait, args, frame, decode(*deadline, 1), true);
}

// The variant of the call with a timeout in nanoseconds replaces the one with milliseconds.
static long milliseconds(long number, long *args, Frame *frame, short index, long variant) {
    int timeout = args[index];
    if (timeout <= 0)
        return commit(number, args, frame);
    // No signal mask, or the size of the given one.
    if (number != SYS_epoll_pwait)
        args[index + 1] = 0;
    return wait_for(&(struct wait){.number = variant, index}, args, frame, timeout * MILLISECOND, false);
}

static long futex(long *args, Frame *frame) {
    enum kind kind = args[1] & FUTEX_CLOCK_REALTIME ? WALL : MONOTONIC;
    switch ((int)args[1] & FUTEX_CMD_MASK) {
    case FUTEX_WAIT:
        return relative(&(struct wait){.number = SYS_futex, 3, -ETIMEDOUT}, args, frame);
    case FUTEX_WAIT_BITSET:
        return absolute(SYS_futex, args, frame, 3, kind, ERESTARTNOHAND);
    case FUTEX_LOCK_PI:
        return absolute(SYS_futex, args, frame, 3, WALL, ERESTARTNOINTR);
    case FUTEX_WAIT_REQUEUE_PI:
    case LOCK_PI2:
        return absolute(SYS_futex, args, frame, 3, kind, ERESTARTNOINTR);
    default:
        return commit(SYS_futex, args, frame);
    }
}

static long clock_sleep(long *args, Frame *frame) {
    struct time *time = (void *)args[2];
    int clock = args[0];
    // The kernel rejects the other clocks, or they count CPU time.
    bool is_virtual = clock == CLOCK_REALTIME || clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME || clock == CLOCK_TAI;
    if (!is_virtual || !is_valid(time, 1))
        return commit(SYS_clock_nanosleep, args, frame);
    bool is_deadline = args[1] & TIMER_ABSTIME;
    struct wait wait = {.number = SYS_clock_nanosleep, 2};
    wait.kind = is_deadline ? kind_of(clock) : MONOTONIC;
    wait.left = is_deadline ? 0 : (void *)args[3];
    args[0] = CLOCK_MONOTONIC;
    args[1] = args[3] = 0;
    return wait_for(&wait, args, frame, decode(*time, 1), is_deadline);
}

static long select_call(long number, long *args, Frame *frame) {
    unsigned long words = ((unsigned)args[0] + 63UL) / 64;
    struct wait wait = {.number = number, 4, .in_microseconds = number == SYS_select, .always_reports = true};
    struct time *timeout = wait.left = (void *)args[4];
    wait.is_indivisible = words > SET_WORDS;
    wait.set_words = wait.is_indivisible ? 0 : words;
    // select(2) alone accepts more than a second in the fraction.
    if (wait.in_microseconds && timeout && timeout->seconds >= 0 && timeout->fraction >= SECOND / MICROSECOND &&
        timeout->fraction < NEVER / SECOND)
        return wait_for(&wait, args, frame, decode(*timeout, MICROSECOND), false);
    return relative(&wait, args, frame);
}

long wait_call(long number, long *args, Frame *frame) {
    struct wait wait = {.number = number};
    switch (number) {
    case SYS_clock_nanosleep:
        return clock_sleep(args, frame);
    case SYS_futex:
        return futex(args, frame);
    case FUTEX_WAITV:
        return absolute(number, args, frame, 3, kind_of(args[4]), ERESTARTSYS);
    case FUTEX2_WAIT:
        return absolute(number, args, frame, 4, kind_of(args[5]), ERESTARTSYS);
    case SYS_mq_timedsend:
    case SYS_mq_timedreceive:
        return absolute(number, args, frame, 4, WALL, ERESTARTSYS);
    case SYS_poll:
        return milliseconds(number, args, frame, 2, SYS_ppoll);
    case SYS_epoll_wait:
    case SYS_epoll_pwait:
        return milliseconds(number, args, frame, 3, EPOLL_PWAIT2);
    case SYS_select:
    case SYS_pselect6:
        return select_call(number, args, frame);
    case SYS_nanosleep:
        wait.left = (void *)args[1];
        args[1] = 0;
        break;
    case SYS_ppoll:
        wait.left = (void *)args[wait.index = 2];
        wait.always_reports = true;
        break;
    case EPOLL_PWAIT2:
        wait.index = 3;
        break;
    case SYS_io_getevents:
    case SYS_io_pgetevents:
        if (args[1] <= 0)
            return commit(number, args, frame);
        wait.index = 4;
        // A timeout returns the events so far.
        wait.is_indivisible = args[1] > 1;
        break;
    case SYS_semtimedop:
    case SYS_rt_sigtimedwait:
        // With IPC_NOWAIT, this result of semtimedop(2) is not a timeout.
        for (unsigned i = 0; number == SYS_semtimedop && i < (unsigned)args[2]; i++)
            if (((struct sembuf *)args[1])[i].sem_flg & IPC_NOWAIT)
                wait.is_indivisible = true;
        wait.index = number == SYS_semtimedop ? 3 : 2;
        wait.expired = -EAGAIN;
        break;
    default:
        return commit(number, args, frame);
    }
    return relative(&wait, args, frame);
}
