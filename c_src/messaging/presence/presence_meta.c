/*
 * presence_meta.c: see presence_meta.h. {user_id} and {device_id} may stand anywhere in a text. {joined_at} and
 * {join.PATH} give values that need not be texts, so each of them must be the whole text (T-9800).
 */
#include "messaging/presence/presence_meta.h"

#include <ctype.h>

#include "auth/token.h"
#include "base/log.h"
#include "base/text.h"
#include "codec/json/json.h"
#include "codec/term/term_pairs.h"
#include "codec/term/transcode.h"

enum {
    PATH_BYTES = 256,
    /* A join function may return what its client has sent, and the whole topic gets the value. */
    JOIN_VALUE_MAX_BYTES = 16 * 1024,
    /* The result of fetch/2 has each value within three maps and a list. */
    JOIN_VALUE_MAX_DEPTH = TERM_DEPTH_DEFAULT - 4
};

static const struct slice user_id = SLICE_LIT("{user_id}");
static const struct slice device_id = SLICE_LIT("{device_id}");
static const struct slice joined_at = SLICE_LIT("{joined_at}");

bool presence_expand(struct slice text, const struct presence_member *who, struct buf *out)
{
    struct buf device = {0};
    bool has_all = true;
    while (text.len && has_all) {
        struct slice value = slice_make(text.ptr, 1);
        if (slice_take(&text, user_id))
            value = who->user_id;
        else if (slice_take(&text, device_id))
            value = who->device_id.len ? json_string_in(who->device_id, &device) : SLICE_NONE;
        else
            text = slice_drop(text, 1);
        has_all = value.len > 0;
        buf_add_slice(out, value);
    }
    buf_fini(&device);
    return has_all && buf_ok(out);
}

/* Returns the PATH of a text that is {join.PATH}, or SLICE_NONE. */
static struct slice join_path(struct slice text)
{
    if (!slice_take(&text, SLICE_LIT("{join.")) || text.len < 2 || text.len > PATH_BYTES)
        return SLICE_NONE;
    const struct slice path = slice_make(text.ptr, text.len - 1);
    return memchr(text.ptr, '}', text.len) == slice_end(path) ? path : SLICE_NONE;
}

/* One meta that cannot be encoded would hide all newcomers of its topic. */
static bool can_show(struct slice value, struct slice path)
{
    const struct term_to_json_options options = {.max_depth = JOIN_VALUE_MAX_DEPTH};
    struct buf json = {.limit = JOIN_VALUE_MAX_BYTES};
    const bool is_json = term_to_json(value, &json, &options, NULL) == BG_OK && buf_ok(&json);
    buf_fini(&json);
    if (!is_json)
        log_limited(LOG_WARNING, "pubsub", "a join function's value is shown as nil in Presence", "path=%s hint=\"%s\"",
                    log_text(path), "return plain JSON data of at most 16 KiB there, without structs or tuples");
    return is_json;
}

static void put_join_value(struct slice path, struct slice assigns, struct buf *out)
{
    char text[PATH_BYTES];
    struct slice value;
    slice_cstr(path, text, sizeof(text));
    if (assigns.len && token_find(assigns, text, &value) && can_show(value, path))
        term_put_raw(out, value);
    else
        term_put_atom(out, "nil");
}

static void put_value(struct slice configured, const struct presence_member *who, struct buf *out)
{
    struct buf expanded = {0};
    struct slice text;
    if (!term_as_binary(configured, &text))
        term_put_raw(out, configured);
    else if (slice_eq(text, joined_at))
        term_put_int(out, clock_wall_ms() / 1000);
    else if (join_path(text).len)
        put_join_value(join_path(text), who->join_assigns, out);
    else if (presence_expand(text, who, &expanded))
        term_put_binary(out, buf_slice(&expanded));
    else
        term_put_atom(out, "nil");
    buf_fini(&expanded);
}

/* 16 characters of URL-safe base64 (T-003). */
static void put_ref(struct buf *out)
{
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    char ref[16];
    uint64_t bits = random_u64();
    for (size_t i = 0; i < sizeof(ref); i++, bits >>= 6) {
        if (i == 8)
            bits = random_u64();
        ref[i] = letters[bits & 63];
    }
    term_put_binary(out, slice_make(ref, sizeof(ref)));
}

/* Reads the head of the configured map, and returns the number of its pairs. */
static uint32_t read_pairs(struct slice configured, struct term_reader *r)
{
    uint32_t count;
    *r = term_reader(configured);
    return configured.len && term_read_map(r, &count) == BG_OK ? count : 0;
}

void presence_put_meta(struct slice configured, const struct presence_member *who, struct buf *out)
{
    struct term_reader r;
    struct slice key, value;
    uint32_t count = read_pairs(configured, &r);
    term_put_map(out, count + 1);
    pair_key(out, "phx_ref");
    put_ref(out);
    for (; count && term_skip(&r, &key) == BG_OK && term_skip(&r, &value) == BG_OK; count--) {
        term_put_raw(out, key);
        put_value(value, who, out);
    }
}

/* Returns the name in braces with which the text begins, such as {roles}, or SLICE_NONE. */
static struct slice placeholder_at(struct slice text)
{
    size_t end = 1;
    if (text.ptr[0] != '{')
        return SLICE_NONE;
    while (end < text.len && (isalnum((unsigned char)text.ptr[end]) || strchr("_.-? ", text.ptr[end])))
        end++;
    return end > 1 && end < text.len && text.ptr[end] == '}' ? slice_make(text.ptr, end + 1) : SLICE_NONE;
}

static struct slice unknown_in(struct slice text)
{
    if (slice_eq(text, joined_at) || join_path(text).len)
        return SLICE_NONE;
    for (; text.len; text = slice_drop(text, 1)) {
        const struct slice found = placeholder_at(text);
        if (found.len && !slice_eq(found, user_id) && !slice_eq(found, device_id))
            return found;
    }
    return SLICE_NONE;
}

struct slice presence_unknown_placeholder(struct slice configured)
{
    struct term_reader r;
    struct slice key, value, text;
    uint32_t count = read_pairs(configured, &r);
    for (; count && term_skip(&r, &key) == BG_OK && term_skip(&r, &value) == BG_OK; count--)
        if (term_as_binary(value, &text) && unknown_in(text).len)
            return unknown_in(text);
    return SLICE_NONE;
}
