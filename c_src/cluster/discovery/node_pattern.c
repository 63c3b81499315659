/* node_pattern.c: checks and matches patterns for node names. */
#include "cluster/discovery/node_pattern.h"

#include <ctype.h>

#include "base/text.h"
#include "cluster/dist/node_identity.h"

static const char *find(struct slice text, char c)
{
    return text.len ? memchr(text.ptr, c, text.len) : NULL;
}

bool node_is_pattern(struct slice entry)
{
    return find(entry, '*') != NULL;
}

/* A colon must belong to an IPv6 address. A single one with only digits behind it is taken for a port. */
bool node_pattern_is_valid(struct slice pattern)
{
    unsigned ats = 0;
    unsigned colons = 0;
    size_t port = 0;
    for (size_t i = 0; i < pattern.len; i++) {
        char c = pattern.ptr[i];
        if (!isalnum((unsigned char)c) && (c == '\0' || !strchr("*@_-.:%", c)))
            return false;
        if (c == '@' && (ats++ > 0 || i == 0 || i + 1 == pattern.len))
            return false;
        colons += c == ':';
        if (c == ':')
            port = i;
        else if (!isdigit((unsigned char)c))
            port = 0;
    }
    return pattern.len > 0 && pattern.len <= NODE_NAME_MAX && !(colons == 1 && port > 0);
}

bool node_glob(struct slice pattern, struct slice text)
{
    size_t p = 0;
    size_t t = 0;
    size_t star = SIZE_MAX;
    size_t retry = 0;
    while (t < text.len) {
        if (p < pattern.len && pattern.ptr[p] == '*') {
            star = p++;
            retry = t;
        } else if (p < pattern.len && pattern.ptr[p] == text.ptr[t]) {
            p++;
            t++;
        } else if (star != SIZE_MAX) {
            p = star + 1;
            t = ++retry;
        } else {
            return false;
        }
    }
    while (p < pattern.len && pattern.ptr[p] == '*')
        p++;
    return p == pattern.len;
}

static bool is_remote_shell(struct slice name)
{
    enum { PREFIX = 4, DIGITS = 4 };
    if (name.len < PREFIX + DIGITS || (memcmp(name.ptr, "rem-", PREFIX) != 0 && memcmp(name.ptr, "rpc-", PREFIX) != 0))
        return false;
    for (size_t i = PREFIX; i < PREFIX + DIGITS; i++)
        if (!isxdigit((unsigned char)name.ptr[i]))
            return false;
    return true;
}

bool node_pattern_fits(struct slice pattern, struct slice node)
{
    return !is_remote_shell(node) && node_glob(pattern, node);
}

/* In a pattern without an @, the first * may stand for the rest of that part. */
bool node_pattern_fits_alive(struct slice pattern, struct slice alive)
{
    const char *at = find(pattern, '@');
    const char *star = find(pattern, '*');
    if (at)
        pattern.len = (size_t)(at - pattern.ptr);
    else if (star)
        pattern.len = (size_t)(star - pattern.ptr) + 1;
    return node_pattern_fits(pattern, alive);
}

bool function_glob(const char *pattern, struct slice service, struct slice function)
{
    struct slice rest = slice_str(pattern);
    struct slice first = slice_split(&rest, '/');
    return node_glob(first, service) && node_glob(rest, function);
}

bool function_filter_fits(const struct function_filter *filter, struct slice service, struct slice function)
{
    if (!function_glob(filter->match, service, function))
        return false;
    for (uint32_t i = 0; i < filter->except_count; i++)
        if (function_glob(filter->except[i], service, function))
            return false;
    return true;
}
