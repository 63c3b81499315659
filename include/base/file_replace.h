/* file_replace.h: writes a file so that a crash leaves its old or its new content. It blocks. */
#ifndef BEAMGATE_FILE_REPLACE_H
#define BEAMGATE_FILE_REPLACE_H

#include "base/base.h"

/* Writes head and body to `temporary`, which only its owner may read, and renames that to path. Returns BG_OK, or
 * BG_ESYS with the reason without the path. */
int file_replace(const char *path, const char *temporary, struct slice head, struct slice body,
                 struct err *e) MUST_CHECK;

#endif
