// Blocks the syncs of a controller's log while the file named by STALL_FILE exists, like a card that has stalled.

#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
    const char *marker = getenv("STALL_FILE");
    while (marker && access(marker, F_OK) == 0) {
        usleep(100000);
    }
    return syscall(SYS_fdatasync, file);
}
