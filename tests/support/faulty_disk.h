/*
 * faulty_disk.h: a folder whose disk fails at a chosen step, or stands still. A step is an open for writing, a write,
 * an fsync, a close or a rename. Each write is short, and every third is interrupted. The disk also notes what a power
 * cut would lose. Link with FAULTY_DISK of tests.mk. One thread at a time may use the folder.
 */
#ifndef BEAMGATE_FAULTY_DISK_H
#define BEAMGATE_FAULTY_DISK_H

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "unit.h"

static struct {
    char folder[64];
    atomic_uint steps;
    unsigned failing_step; /* the first is 1; 0: none */
    atomic_bool has_failed;
    atomic_bool is_stalled; /* An fsync waits while this is set. */
    atomic_bool is_waiting;
    atomic_int file;           /* the descriptor that is open for writing, or -1 */
    bool has_unsynced_bytes;   /* in that file, or in the last one */
    bool has_unsynced_name;    /* since the last rename */
    bool has_renamed_unsynced; /* A power cut could then leave the name on an empty file. */
    void (*before_step)(void); /* sees what a kill would leave; may be NULL */
} disk;

int __real_open(const char *path, int flags, ...);
ssize_t __real_write(int fd, const void *data, size_t n);
int __real_fsync(int fd);
int __real_close(int fd);
int __real_rename(const char *from, const char *to);

static inline bool disk_step_fails(void)
{
    if (disk.before_step)
        disk.before_step();
    if (++disk.steps != disk.failing_step)
        return false;
    disk.has_failed = true;
    errno = ENOSPC;
    return true;
}

int __wrap_open(const char *path, int flags, ...)
{
    va_list rest;
    va_start(rest, flags);
    int mode = flags & O_CREAT ? va_arg(rest, int) : 0;
    va_end(rest);
    if (!disk.folder[0] || strstr(path, disk.folder) != path || (flags & O_ACCMODE) != O_WRONLY)
        return __real_open(path, flags, mode);
    disk.file = disk_step_fails() ? -1 : __real_open(path, flags, mode);
    return disk.file;
}

ssize_t __wrap_write(int fd, const void *data, size_t n)
{
    enum { SMALL_BYTES = 40 };
    if (!disk.folder[0] || fd != disk.file)
        return __real_write(fd, data, n);
    if (disk_step_fails())
        return -1;
    if (disk.steps % 3 == 0) {
        errno = EINTR;
        return -1;
    }
    disk.has_unsynced_bytes = true;
    return __real_write(fd, data, n > SMALL_BYTES ? n - n / 8 : n);
}

/* The test's files need not outlast a power cut, so nothing is really synced. */
int __wrap_fsync(int fd)
{
    struct stat st;
    while (disk.is_stalled) {
        disk.is_waiting = true;
        usleep(1000);
    }
    disk.is_waiting = false;
    if (disk_step_fails() || fstat(fd, &st) != 0)
        return -1;
    *(S_ISDIR(st.st_mode) ? &disk.has_unsynced_name : &disk.has_unsynced_bytes) = false;
    return 0;
}

int __wrap_close(int fd)
{
    if (!disk.folder[0] || fd != disk.file)
        return __real_close(fd);
    disk.file = -1;
    return __real_close(fd) != 0 || disk_step_fails() ? -1 : 0;
}

int __wrap_rename(const char *from, const char *to)
{
    if (disk_step_fails())
        return -1;
    disk.has_renamed_unsynced = disk.has_renamed_unsynced || disk.has_unsynced_bytes;
    disk.has_unsynced_name = true;
    return __real_rename(from, to);
}

/* Counts the steps anew, and lets that one fail. */
static inline void disk_fail_at(unsigned step)
{
    disk.steps = 0;
    disk.failing_step = step;
    disk.has_failed = false;
}

/* Fails unless a power cut would now leave all that was written. */
static inline void assert_disk_is_synced(void)
{
    assert_false(disk.has_renamed_unsynced);
    assert_false(disk.has_unsynced_name);
}

static inline void disk_begin(void)
{
    memset(&disk, 0, sizeof(disk));
    disk.file = -1;
    (void)snprintf(disk.folder, sizeof(disk.folder), "/tmp/beamgate-disk-XXXXXX");
    assert_non_null(mkdtemp(disk.folder));
}

static inline int disk_remove_entry(const char *path, const struct stat *st, int kind, struct FTW *at)
{
    (void)st, (void)kind, (void)at;
    return remove(path);
}

static inline void disk_end(void)
{
    assert_int_equal(nftw(disk.folder, disk_remove_entry, 8, FTW_DEPTH | FTW_PHYS), 0);
}

#endif
