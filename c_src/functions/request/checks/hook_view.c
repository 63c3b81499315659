/* hook_view.c: writes a hook's Request as JSON, whatever terms it holds. See hook_view.h. */
#include "hook_view.h"

#include "codec/phash2.h"
#include "codec/transcode.h"

typedef bool put_fn(struct slice term, struct buf *out);

/* Appends the term as JSON. If the term has no JSON form, appends nothing and returns false. */
static bool put_exactly(struct slice term, struct buf *out)
{
    static const struct term_to_json_options open = {.open = true};
    size_t before = out->len;
    if (term_to_json(term, out, &open, NULL) == BG_OK) {
        return true;
    }
    if (buf_ok(out)) {
        buf_truncate(out, before);
    }
    return false;
}

static bool put_leaf(struct slice term, struct buf *out)
{
    uint32_t hash;
    if (put_exactly(term, out)) {
        return true;
    }
    /* Write a hash instead. The workers share their rate-limit counters, so it must be a hash that is the same in every
     * worker. */
    buf_printf(out, "[%u]", phash2_term(term, &hash) == BG_OK ? hash : phash2_binary(term));
    return false;
}

/* Returns whether the term is a map with both atom and string keys. Two such keys could get the same name in JSON. */
static bool has_mixed_keys(struct slice term)
{
    struct term_reader t = term_reader(term);
    struct slice key;
    struct slice value;
    uint32_t pairs = 0;
    bool has_atom = false;
    bool has_string = false;
    if (term_read_map(&t, &pairs) != BG_OK) {
        return false;
    }
    for (; pairs > 0 && term_skip(&t, &key) == BG_OK && term_skip(&t, &value) == BG_OK; pairs--) {
        has_atom = has_atom || term_kind(key) == TERM_ATOM;
        has_string = has_string || term_kind(key) == TERM_BINARY;
    }
    return has_atom && has_string;
}

/* Returns whether any value of a map has mixed keys. t must be positioned at the map's first pair. */
static bool any_has_mixed_keys(struct term_reader t, uint32_t pairs)
{
    struct slice key;
    struct slice value;
    for (; pairs > 0 && term_skip(&t, &key) == BG_OK && term_skip(&t, &value) == BG_OK; pairs--) {
        if (has_mixed_keys(value)) {
            return true;
        }
    }
    return false;
}

/* Appends a map. If it cannot be converted as a whole, writes those members whose key is a string or an atom. String
 * keys come first, because the checks use the first member with a given name, and PhoenixGenApi's checks read string
 * keys. */
static bool put_members(struct slice term, struct buf *out, put_fn *put_value)
{
    static const enum term_kind order[] = {TERM_BINARY, TERM_ATOM};
    struct term_reader first = term_reader(term);
    struct slice key;
    struct slice value;
    struct slice name;
    uint32_t pairs;
    bool comma = false;
    if (term_read_map(&first, &pairs) != BG_OK) {
        return put_leaf(term, out);
    }
    if (!has_mixed_keys(term) && !any_has_mixed_keys(first, pairs) && put_exactly(term, out)) {
        return true;
    }
    buf_putc(out, '{');
    for (size_t pass = 0; pass < ARRAY_SIZE(order); pass++) {
        struct term_reader t = first;
        for (uint32_t i = 0; i < pairs && term_skip(&t, &key) == BG_OK && term_skip(&t, &value) == BG_OK; i++) {
            if (term_kind(key) == order[pass] && term_text(key, &name) &&
                utf8_valid_prefix(name.ptr, name.len) == name.len && json_put_key(out, name, comma) == BG_OK) {
                (void)put_value(value, out);
                comma = true;
            }
        }
    }
    buf_putc(out, '}');
    return false;
}

/* Appends one argument. A permission check may look into an argument that is a map (E-052), but no check looks deeper
 * than that. */
static bool put_argument(struct slice term, struct buf *out)
{
    return put_members(term, out, put_leaf);
}

bool hook_view_put(struct slice request, struct buf *out)
{
    static const char *const keys[] = {"request_type", "request_id", "service", "version",
                                       "user_id",      "device_id",  "args"};
    struct slice value;
    bool exact = true;
    const char *comma = "";
    buf_putc(out, '{');
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        if (term_map_get(request, keys[i], &value) && !term_is_nil(value)) {
            buf_printf(out, "%s\"%s\":", comma, keys[i]);
            exact = put_members(value, out, put_argument) && exact;
            comma = ",";
        }
    }
    buf_putc(out, '}');
    return exact;
}
