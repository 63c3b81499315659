/* utf8.h: checks and writes UTF-8. */
#ifndef BEAMGATE_UTF8_H
#define BEAMGATE_UTF8_H

#include "base/buf.h"

/* Length of the longest valid UTF-8 prefix; == len when all is valid. Fast on ASCII. */
size_t utf8_valid_prefix(const void *data, size_t len);
/* U+FFFD, which usually stands in for a byte that is not UTF-8. */
#define UTF8_REPLACEMENT SLICE_LIT("\xef\xbf\xbd")
/* Takes the next piece off *text, which is not empty. Returns the valid text at its start. If there is none, it takes
 * one byte and returns the replacement. */
struct slice utf8_take_piece(struct slice *text, struct slice replacement);
/* Appends the character with that code; false when there is none. */
bool utf8_put(struct buf *out, int64_t c);

#endif
