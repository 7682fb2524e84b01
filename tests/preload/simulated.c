// Hands the clocks, the random numbers, the connections and the syncs of a program over to the simulation within it
// (examples/soak/system.rs), so that nodes run there as they are, with all their libraries.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define NODE_PORT 7443
#define SWITCH_PORT 7444
#define FIRST_PORT 10000
#define PORTS 55000
#define SECOND 1000000000

// Whose turn it is, as the simulation writes it into /run/turn.
static volatile struct {
    uint64_t monotonic_ns, wall_ns;
    // Of the node; zero for the simulation itself.
    uint64_t address;
} *turn;

static uint64_t seed;
static long (*kernel)(long, ...);

__attribute__((constructor)) static void begin(void) {
    kernel = dlsym(RTLD_NEXT, "syscall");
    seed = strtoull(getenv("SIMULATED_SEED"), NULL, 10);
    unsetenv("LD_PRELOAD");
    int file = open("/run/turn", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0 || ftruncate(file, sizeof *turn) != 0) abort();
    turn = mmap(NULL, sizeof *turn, PROT_READ, MAP_SHARED, file, 0);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    // Years ahead of the kernel's clock, which therefore wakes no thread that waits for a time.
    uint64_t now = clock == CLOCK_REALTIME ? turn->wall_ns : turn->monotonic_ns + (uint64_t)SECOND * SECOND;
    time->tv_sec = now / SECOND;
    time->tv_nsec = now % SECOND;
    return 0;
}

// SplitMix64.
ssize_t getrandom(void *buffer, size_t length, unsigned flags) {
    for (size_t at = 0; at < length; at++) {
        uint64_t mixed = seed += 0x9e3779b97f4a7c15;
        mixed = (mixed ^ mixed >> 30) * 0xbf58476d1ce4e5b9;
        mixed = (mixed ^ mixed >> 27) * 0x94d049bb133111eb;
        ((uint8_t *)buffer)[at] = mixed ^ mixed >> 31;
    }
    return length;
}

// ring asks for random numbers by the number of the call.
long syscall(long number, ...) {
    long word[6];
    va_list words;
    va_start(words, number);
    for (int at = 0; at < 6; at++) word[at] = va_arg(words, long);
    va_end(words);
    if (number == SYS_getrandom) return getrandom((void *)word[0], word[1], word[2]);
    return kernel(number, word[0], word[1], word[2], word[3], word[4], word[5]);
}

// Else the kernel holds small pieces back, by its own clock.
static void send_at_once(int socket) {
    setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
}

int listen(int socket, int backlog) {
    send_at_once(socket);
    return kernel(SYS_listen, socket, SOMAXCONN);
}

// Assigns ports in sequence. The kernel picks them at random, and may reuse one whose connection is still open at the
// other end. The new connection would then wait for a retransmission, which follows the real clock.
int bind(int socket, const struct sockaddr *address, socklen_t length) {
    static unsigned assigned;
    if (address->sa_family != AF_INET) return kernel(SYS_bind, socket, address, length);
    struct sockaddr_in own = *(const struct sockaddr_in *)address;
    if (own.sin_port != 0) return kernel(SYS_bind, socket, address, length);
    for (int tries = 0; tries < PORTS; tries++) {
        own.sin_port = htons(FIRST_PORT + assigned++ % PORTS);
        if (kernel(SYS_bind, socket, &own, sizeof own) == 0) return 0;
        if (errno != EADDRINUSE) break;
    }
    return -1;
}

// A node that calls another one reaches the switch, which knows both by the connection's addresses.
int connect(int socket, const struct sockaddr *address, socklen_t length) {
    if (address->sa_family != AF_INET) return kernel(SYS_connect, socket, address, length);
    struct sockaddr_in to = *(const struct sockaddr_in *)address, from = {.sin_family = AF_INET};
    if (turn->address != 0 && to.sin_port == htons(NODE_PORT)) {
        from.sin_addr.s_addr = htonl(turn->address);
        to.sin_port = htons(SWITCH_PORT);
    }
    // EINVAL means that the caller has already bound the socket.
    if (bind(socket, (struct sockaddr *)&from, sizeof from) != 0 && errno != EINVAL) return -1;
    send_at_once(socket);
    return kernel(SYS_connect, socket, &to, sizeof to);
}

// The order in which the kernel reports ready sockets varies between runs, so they are sorted by their registration.
// The kernel gets each registration's index into this table in place of the caller's token.
static uint64_t tokens[1 << 22], registered;

int epoll_ctl(int poll, int operation, int file, struct epoll_event *event) {
    if (operation == EPOLL_CTL_DEL) return kernel(SYS_epoll_ctl, poll, operation, file, event);
    if (registered == sizeof tokens / sizeof *tokens) abort();
    struct epoll_event indexed = {.events = event->events, .data.u64 = registered};
    tokens[registered++] = event->data.u64;
    return kernel(SYS_epoll_ctl, poll, operation, file, &indexed);
}

static int by_registration(const void *first, const void *second) {
    const struct epoll_event *a = first, *b = second;
    return (int)a->data.u64 - (int)b->data.u64;
}

int epoll_wait(int poll, struct epoll_event *events, int capacity, int timeout) {
    int count = epoll_pwait(poll, events, capacity, timeout, NULL);
    if (count > 0) qsort(events, count, sizeof *events, by_registration);
    for (int at = 0; at < count; at++) events[at].data.u64 = tokens[events[at].data.u64];
    return count;
}

// Tells the simulation the file, and hears whether its card took it.
int fsync(int file) {
    struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = "/run/syncs"};
    int cards = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    char taken;
    if (connect(cards, (struct sockaddr *)&address, sizeof address) != 0) abort();
    if (write(cards, &file, sizeof file) != sizeof file || read(cards, &taken, 1) != 1) abort();
    close(cards);
    errno = EIO;
    return taken ? 0 : -1;
}

int fdatasync(int file) { return fsync(file); }
