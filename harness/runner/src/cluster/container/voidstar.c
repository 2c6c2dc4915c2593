/* The library that Antithesis SDKs look for. It appends each of their messages to one file, in a single write, so any number of
 * processes can report at once. The SDKs' own file output is no substitute: some versions truncate the file when they start. */

#include <stddef.h>
#include <stdint.h>

struct part {
    const void *data;
    size_t size;
};

/* Declared here, because headers would select symbols that only one C library has. */
int open(const char *path, int flags, ...);
int close(int fd);
long read(int fd, void *data, size_t size);
long writev(int fd, const struct part *parts, int count);

enum { READ_ONLY = 0, WRITE_ONLY = 01, APPEND = 02000, CLOSE_ON_EXEC = 02000000 };

void fuzz_json_data(const char *data, size_t size) {
    struct part line[] = {{data, size}, {"\n", 1}};
    int fd = open("/run/splitbrain/sdk.jsonl", WRITE_ONLY | APPEND | CLOSE_ON_EXEC);
    writev(fd, line, 2);
    close(fd);
}

void fuzz_flush(void) {}

uint64_t fuzz_get_random(void) {
    uint64_t random = 0;
    int fd = open("/dev/urandom", READ_ONLY | CLOSE_ON_EXEC);
    read(fd, &random, sizeof random);
    close(fd);
    return random;
}

/* Instrumented programs need these to load. Their coverage is not used. */

size_t init_coverage_module(size_t edges, const char *symbols) {
    (void)edges, (void)symbols;
    return 0;
}

_Bool notify_coverage(size_t edge) {
    (void)edge;
    return 0;
}

void __sanitizer_cov_trace_pc_guard_init(uint32_t *start, uint32_t *stop) {
    (void)start, (void)stop;
}

void __sanitizer_cov_trace_pc_guard(uint32_t *guard) {
    (void)guard;
}
