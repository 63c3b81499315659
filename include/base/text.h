/* text.h: takes slices of text apart. Nothing here allocates; results point into the arguments. */
#ifndef BEAMGATE_TEXT_H
#define BEAMGATE_TEXT_H

#include <strings.h>

#include "base/base.h"

/* Returns the text of a C string, or SLICE_NONE for NULL. */
static inline struct slice slice_optional(const char *text)
{
    return text ? slice_str(text) : SLICE_NONE;
}

/* Returns s without its first n bytes; n <= s.len. */
static inline struct slice slice_drop(struct slice s, size_t n)
{
    return n ? slice_make(s.ptr + n, s.len - n) : s;
}

/* Returns s without the blanks around it; tabs stay. */
static inline struct slice slice_trim(struct slice s)
{
    while (s.len > 0 && s.ptr[0] == ' ')
        s = slice_drop(s, 1);
    while (s.len > 0 && s.ptr[s.len - 1] == ' ')
        s.len--;
    return s;
}

static inline bool slice_begins(struct slice s, struct slice prefix)
{
    return s.len >= prefix.len && slice_eq(slice_make(s.ptr, prefix.len), prefix);
}

/* Removes the prefix from *s. Returns false, and leaves *s as it is, if *s does not begin with it. */
static inline bool slice_take(struct slice *s, struct slice prefix)
{
    bool found = slice_begins(*s, prefix);
    *s = slice_drop(*s, found ? prefix.len : 0);
    return found;
}

/* Returns what precedes the first separator and leaves what follows it in *s. Without a separator it returns all of *s
 * and leaves SLICE_NONE. */
static inline struct slice slice_split(struct slice *s, char separator)
{
    const char *at = s->len ? memchr(s->ptr, separator, s->len) : NULL;
    struct slice first = slice_make(s->ptr, at ? (size_t)(at - s->ptr) : s->len);
    *s = at ? slice_make(at + 1, s->len - first.len - 1) : SLICE_NONE;
    return first;
}

static inline bool slice_eq_nocase(struct slice a, struct slice b)
{
    return a.len == b.len && (a.len == 0 || strncasecmp(a.ptr, b.ptr, a.len) == 0);
}

/* Tells whether s begins with the prefix, in either case. */
static inline bool slice_begins_nocase(struct slice s, const char *prefix)
{
    size_t n = strlen(prefix);
    return s.len >= n && strncasecmp(s.ptr, prefix, n) == 0;
}

/* Tells whether s is one of the count words. */
static inline bool slice_among(struct slice s, const char *const *words, size_t count)
{
    while (count > 0 && !slice_is(s, words[count - 1]))
        count--;
    return count > 0;
}

/* Reads all of s as a decimal number of at most max, which has no sign and no leading zero. */
static inline bool slice_decimal(struct slice s, uint16_t max, unsigned *v)
{
    size_t i = 0;
    for (*v = 0; i < s.len && s.ptr[i] >= '0' && s.ptr[i] <= '9' && *v <= max; i++)
        *v = *v * 10 + (unsigned)(s.ptr[i] - '0');
    return i > 0 && i == s.len && *v <= max && (s.ptr[0] != '0' || s.len == 1);
}

#endif
