/* Exits with status 0 if a breakpoint that a fork has reached is gone from its parent, which would pass it on. */
#include <assert.h>
#include <sys/wait.h>
#include <unistd.h>

static void serve(void) {
    _exit(0);
}

static int has_breakpoint(void) {
    return *(volatile unsigned char *)serve == 0xCC;
}

int main(void) {
    assert(has_breakpoint());
    if (fork() == 0) {
        serve();
    }
    wait(NULL);
    return has_breakpoint();
}
