/* file.h: reads a whole file of bounded size into memory. It blocks, so it is for the start, a reload or a thread. */
#ifndef BEAMGATE_FILE_H
#define BEAMGATE_FILE_H

#include <sys/stat.h>

#include "base/buf.h"

/* Reads path into out, which is empty and has no limit, and its status into st, which may be NULL. A pipe may be silent
 * for two seconds at most. Returns BG_OK, BG_EGONE if there is no such file, BG_ELIMIT if it has more than max bytes,
 * BG_ENOMEM or BG_ESYS; e gives the reason without the path. The caller frees out in every case. */
int file_read(const char *path, size_t max, struct buf *out, struct stat *st, struct err *e) MUST_CHECK;

/* Overwrites and frees a buffer that may hold a secret. */
void file_wipe(struct buf *content);

#endif
