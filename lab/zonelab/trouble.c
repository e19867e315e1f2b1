/* Loaded into a server before libc: its disk is slow, full, broken or stuck, its wall clock is
 * off and its resolver is down, as a file of 64-bit numbers says that is shared with the nemesis:
 *
 *   [0] milliseconds that every sync takes longer
 *   [1] 1: nothing can be written (ENOSPC)
 *   [2] 1: a sync fails (EIO)
 *   [3] seconds that CLOCK_REALTIME is ahead
 *   [4] 1: a sync does not return until this is 0 again
 *   [5] up to so many random milliseconds that a slow sync takes less
 *   [6] milliseconds after which the lookup of a host name fails; 0: it works
 *
 * Only files below a directory called var are touched, which is where a server's database is.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { SLOW_MS, FULL, BROKEN, AHEAD_S, STUCK, JITTER_MS, DNS_FAILS_MS, WORDS };

static const struct timespec a_moment = {0, 10 * 1000000};

static volatile int64_t *trouble;

__attribute__((constructor)) static void join(void)
{
    const char *path = getenv("CHAOS_TROUBLE");
    int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0)
        return;
    void *shared = mmap(NULL, WORDS * sizeof(int64_t), PROT_READ, MAP_SHARED, fd, 0);
    if (shared != MAP_FAILED)
        trouble = shared;
    close(fd);
}

static int64_t has(int word)
{
    return trouble ? trouble[word] : 0;
}

static int is_database(int fd)
{
    char link[64], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link, path, sizeof path - 1);
    if (length <= 0)
        return 0;
    path[length] = 0;
    return strstr(path, "/var/") != NULL && strncmp(path, "/var/", 5) != 0;
}

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static int refuses_write(int fd)
{
    if (!has(FULL) || !is_database(fd))
        return 0;
    errno = ENOSPC;
    return 1;
}

static void sleep_ms(int64_t ms)
{
    struct timespec pause = {ms / 1000, ms % 1000 * 1000000};
    nanosleep(&pause, NULL);
}

static int refuses_sync(int fd)
{
    if (!has(SLOW_MS) && !has(BROKEN) && !has(STUCK))
        return 0;
    if (!is_database(fd))
        return 0;
    uint32_t drawn;
    if (getrandom(&drawn, sizeof drawn, 0) < 0)
        drawn = 0;
    sleep_ms(has(SLOW_MS) - drawn % (has(JITTER_MS) + 1));
    while (has(STUCK))
        nanosleep(&a_moment, NULL);
    if (!has(BROKEN))
        return 0;
    errno = EIO;
    return 1;
}

int fsync(int fd) { return refuses_sync(fd) ? -1 : REAL(fsync)(fd); }

int fdatasync(int fd) { return refuses_sync(fd) ? -1 : REAL(fdatasync)(fd); }

ssize_t write(int fd, const void *data, size_t size)
{
    return refuses_write(fd) ? -1 : REAL(write)(fd, data, size);
}

ssize_t pwrite(int fd, const void *data, size_t size, off_t offset)
{
    return refuses_write(fd) ? -1 : REAL(pwrite)(fd, data, size, offset);
}

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t offset)
{
    return refuses_write(fd) ? -1 : REAL(pwrite64)(fd, data, size, offset);
}

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **addresses)
{
    int64_t ms = has(DNS_FAILS_MS);
    /* A test's network namespace may have no IPv4 address but loopback, which this flag ignores. */
    struct addrinfo any_family;
    if (hints) {
        any_family = *hints;
        any_family.ai_flags &= ~AI_ADDRCONFIG;
        hints = &any_family;
    }
    int is_name = host && !strchr(host, ':') && host[strspn(host, "0123456789.")];
    if (!ms || !is_name || (hints && hints->ai_flags & AI_NUMERICHOST))
        return REAL(getaddrinfo)(host, port, hints, addresses);
    sleep_ms(ms);
    return EAI_AGAIN;
}

/* OpenSSL checks certificates by this. It is wrong too only if CHAOS_WRONG_TLS_DATE is set. */
time_t time(time_t *result)
{
    static __typeof__(&clock_gettime) read_clock;
    if (!read_clock)
        read_clock = getenv("CHAOS_WRONG_TLS_DATE") ? clock_gettime : REAL(clock_gettime);
    struct timespec now;
    read_clock(CLOCK_REALTIME, &now);
    if (result)
        *result = now.tv_sec;
    return now.tv_sec;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
    static __typeof__(&clock_gettime) real;
    if (!real)
        real = REAL(clock_gettime);
    int result = real(clock, now);
    if (result == 0 && clock == CLOCK_REALTIME)
        now->tv_sec += has(AHEAD_S);
    return result;
}
