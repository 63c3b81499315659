/* file_replace.c: see file_replace.h. */
#include "base/file_replace.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

/* write() may take less than it was given, and a signal none of it. */
static bool write_all(int fd, const void *data, size_t n)
{
    for (const uint8_t *p = data; n > 0;) {
        ssize_t done = write(fd, p, n);
        if (done < 0 && errno == EINTR)
            continue;
        if (done <= 0)
            return false;
        p += done;
        n -= (size_t)done;
    }
    return true;
}

/* The new name is on disk only when the directory is. */
static bool sync_directory(const char *path)
{
    char dir[1024];
    const char *slash = strrchr(path, '/');
    (void)snprintf(dir, sizeof(dir), "%.*s", slash ? (int)(slash - path) + 1 : 1, slash ? path : ".");
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool ok = fd >= 0 && fsync(fd) == 0;
    if (fd >= 0)
        close(fd);
    return ok;
}

/* fsync before rename: a power cut must not leave the new name on an empty file. */
int file_replace(const char *path, const char *temporary, struct slice head, struct slice body, struct err *e)
{
    int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    bool ok = fd >= 0 && write_all(fd, head.ptr, head.len) && write_all(fd, body.ptr, body.len) && fsync(fd) == 0;
    if (fd >= 0)
        ok = close(fd) == 0 && ok;
    if (ok && rename(temporary, path) == 0 && sync_directory(path))
        return BG_OK;
    err_set(e, BG_ESYS, 0, "%s", strerror(errno));
    (void)unlink(temporary); /* On a full disk it would hold all free space. */
    return BG_ESYS;
}
