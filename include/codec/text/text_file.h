/* text_file.h: reads a text file, such as a secret or a set of keys. The configuration is read by libyaml, and
 * certificates by OpenSSL. */
#ifndef BEAMGATE_TEXT_FILE_H
#define BEAMGATE_TEXT_FILE_H

#include "base/file.h"

/* As file_read(), but out holds UTF-8 without a byte order mark. Returns BG_EINVAL for any other content (N-066). */
int text_file_read(const char *path, size_t max, struct buf *out, struct stat *st, struct err *e) MUST_CHECK;

#endif
