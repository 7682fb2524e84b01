// Adds 100 ms to each sync, as a slow SD card does, while the file that SLOW_SYNCS_SWITCH names exists.

#define _GNU_SOURCE
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

// A node asks the loader which libraries a runtime needs, and would copy this one into the image.
__attribute__((constructor)) static void spare_children(int count, char **arguments) {
    if (count > 1 && strcmp(arguments[1], "node") == 0) {
        unsetenv("LD_PRELOAD");
    }
}

static int slowly(long call, int file) {
    const char *switch_file = getenv("SLOW_SYNCS_SWITCH");
    struct statfs volume;
    if (switch_file && access(switch_file, F_OK) == 0 && fstatfs(file, &volume) == 0 && volume.f_type != TMPFS_MAGIC) {
        usleep(100000);
    }
    return syscall(call, file);
}

int fsync(int file) { return slowly(SYS_fsync, file); }
int fdatasync(int file) { return slowly(SYS_fdatasync, file); }
