/*
 * topic.c: see topic.h. Bytes are compared, so the topic has to be in the one form that channel_frame_normalize() brings
 * names into.
 */
#include "codec/channel/topic.h"

#include "base/text.h"

/* What may follow: exactly end, or with open at least end. */
static bool ends_so(struct slice rest, struct slice end, bool open)
{
    return open ? slice_begins(rest, end) : slice_eq(rest, end);
}

/* Some user's: anything that is not empty, then the end. */
static bool is_of_form(struct slice rest, struct slice end, bool open)
{
    if (!open)
        return rest.len > end.len && slice_eq(slice_drop(rest, rest.len - end.len), end);
    for (size_t i = 1; i + end.len <= rest.len; i++)
        if (slice_begins(slice_drop(rest, i), end))
            return true;
    return false;
}

enum topic_match topic_match(const char *pattern, struct slice topic, struct slice user)
{
    size_t len = strlen(pattern);
    bool open = len && pattern[len - 1] == '*';
    struct slice whole = slice_make(pattern, open ? len - 1 : len);
    const char *at = strstr(pattern, TOPIC_USER_ID);
    if (!at)
        return ends_so(topic, whole, open) ? TOPIC_MATCHES : TOPIC_DIFFERENT;
    struct slice before = slice_make(pattern, (size_t)(at - pattern));
    struct slice end = slice_drop(whole, before.len + sizeof(TOPIC_USER_ID) - 1);
    if (!slice_begins(topic, before))
        return TOPIC_DIFFERENT;
    struct slice rest = slice_drop(topic, before.len);
    if (user.len && slice_begins(rest, user) && ends_so(slice_drop(rest, user.len), end, open))
        return TOPIC_MATCHES;
    return is_of_form(rest, end, open) ? TOPIC_FOREIGN : TOPIC_DIFFERENT;
}

struct slice topic_rest(const char *pattern, struct slice topic, struct slice user)
{
    size_t begin = strlen(pattern);
    if (begin == 0 || pattern[begin - 1] != '*')
        return SLICE_NONE;
    begin -= 1;
    if (strstr(pattern, TOPIC_USER_ID))
        begin += user.len - (sizeof(TOPIC_USER_ID) - 1);
    return begin <= topic.len ? slice_drop(topic, begin) : SLICE_NONE;
}
