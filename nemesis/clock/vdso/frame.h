// The state of an intercepted call. The layout must match src/tracer/frame.rs.
//
// A system call uses none of its caller's stack, and Go relies on that. Each call therefore locks a private stack, with
// this frame at its top. Signal handlers never run there: the tracer first ends the call, from the data in the frame.
#define STACKS 0x6a0001001000
#define STACK_BITS 11
#define STACK_COUNT 16384
// Each stack has a word as its lock. The mapping ends after the last one, so a search that finds none faults.
#define LOCKS (STACKS + (STACK_COUNT << STACK_BITS))
#define FRAME_OFFSET ((1 << STACK_BITS) - 256)

#define FRAME_RESULT 128
#define FRAME_MODE 136
// Not a result of any call.
#define NO_RESULT (-4096)
// Added to the number of a call that has succeeded, and whose output remains to be translated.
#define SUCCEEDED 0x10000

#ifndef __ASSEMBLER__
#include "clock.h"

enum mode {
    // The result is final. Without one, the call is repeated after a signal handler.
    PLAIN,
    // The fields after `mode` are valid.
    WAITING,
    // The output of the call must be translated.
    TRANSLATING,
};

struct frame {
    long number, return_address, rsp, lock, args[6], preserved[6];
    long result, mode;
    // The results of a timeout and of a signal.
    long expired, interrupted;
    long deadline, kind;
    // Where the caller wants the remaining time, in which unit, and whether even without a signal.
    struct time *left;
    long unit, always_reports;
    // Copies of the three descriptor sets of select(2), with this many words each.
    long *sets, set_words;
    // What the kernel waits for.
    struct time timeout;
};
_Static_assert(__builtin_offsetof(struct frame, result) == FRAME_RESULT && sizeof(struct frame) <= 256, "see entry.S");
typedef volatile struct frame Frame;

#pragma GCC visibility push(hidden)

// Makes a system call, and records its result in the frame. Use it for every call that blocks or cannot be repeated.
long commit(long number, const long args[6], Frame *frame);
long file_call(long number, long *args, Frame *frame);
long wait_call(long number, long *args, Frame *frame);

#pragma GCC visibility pop
#endif
