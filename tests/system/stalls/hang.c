// Preloaded into a node to make disk calls hang.
//
// While the file `$HANG/rule` holds "KIND INCLUDED EXCLUDED", calls hang on each path that contains
// INCLUDED but not EXCLUDED. KIND is `syncs` or `all`. A call that has hung for 15 seconds creates
// the directory `$HANG/long`. While `$HANG/slow-deletion` exists, the rename that deletes a log takes
// half a second.
#define _GNU_SOURCE
#include <linux/fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PATH_BYTES 1024
#define POLL_MS 50
#define SLOW_RENAME_MS 500

static int hangs(const char *path, int is_sync) {
    char name[PATH_BYTES], kind[8], included[256], excluded[256];
    snprintf(name, sizeof name, "%s/rule", getenv("HANG"));
    FILE *rule = fopen(name, "r");
    if (!rule) {
        return 0;
    }
    int fields = fscanf(rule, "%7s %255s %255s", kind, included, excluded);
    fclose(rule);
    return fields == 3 && (is_sync || strcmp(kind, "all") == 0) && strstr(path, included) &&
           !strstr(path, excluded);
}

static void wait_for_path(const char *path, int is_sync) {
    for (int waited_ms = 0; hangs(path, is_sync); waited_ms += POLL_MS) {
        if (waited_ms == 15000) {
            char name[PATH_BYTES];
            snprintf(name, sizeof name, "%s/long", getenv("HANG"));
            syscall(SYS_mkdirat, AT_FDCWD, name, 0700);
        }
        usleep(POLL_MS * 1000);
    }
}

static void wait_for_file(int fd, int is_sync) {
    char link[64], path[PATH_BYTES] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) > 0) {
        wait_for_path(path, is_sync);
    }
}

int open64(const char *path, int flags, int mode) {
    wait_for_path(path, 0);
    return syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}

int fsync(int fd) {
    wait_for_file(fd, 1);
    return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    wait_for_file(fd, 1);
    return syscall(SYS_fdatasync, fd);
}

int rename(const char *from, const char *to) {
    char name[PATH_BYTES];
    snprintf(name, sizeof name, "%s/slow-deletion", getenv("HANG"));
    if (strstr(to, "-delete") && access(name, F_OK) == 0) {
        usleep(SLOW_RENAME_MS * 1000);
    }
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}
