/* file.h: reads a whole file of bounded size into memory. It blocks, so it is for the start, a reload or a thread. */
#ifndef BEAMGATE_FILE_H
#define BEAMGATE_FILE_H

#include <sys/stat.h>

#include "base/buf.h"

/* Reads path into out, which is empty and has no limit, and its status into st, which may be NULL. A pipe may be silent
 * for two seconds at most. Returns BG_OK, BG_EGONE if there is no such file, BG_ELIMIT if it has more than max bytes,
 * BG_ENOMEM or BG_ESYS; e gives the reason without the path. The caller frees out in every case. */
int file_read(const char *path, size_t max, struct buf *out, struct stat *st, struct err *e) MUST_CHECK;

/* The same, whatever set is in use. It is for data that the gateway writes itself. */
int file_read_disk(const char *path, size_t max, struct buf *out, struct stat *st, struct err *e) MUST_CHECK;
/* As access(2), but a file that the set in use has is accessible. */
int file_access(const char *path, int mode) MUST_CHECK;

/* Files as they were when they were first read. The bytes of `files` may be handed to another process, also of another
 * release, which then reads the same whatever is on disk. They hold secrets, so they are freed with file_wipe(). */
struct file_set {
    struct buf files;     /* failed if a file is missing for lack of memory */
    struct slice earlier; /* files of another set, from which a drained pipe is read again */
};
/* From now on this thread reads a file from the set, and adds it if it is not there yet. NULL ends that. */
void file_use_set(struct file_set *set);
/* Adds a text under a name, as if that file had been read. */
void file_set_add(struct file_set *set, const char *name, struct slice text);
/* Returns the content of a file among the files of a set, or SLICE_NONE. */
struct slice file_set_find(struct slice files, const char *name);

/* Overwrites and frees a buffer that may hold a secret. */
void file_wipe(struct buf *content);

#endif
