/* hook_view.c: writes a hook's Request as JSON, whatever terms it holds. See hook_view.h. */
#include "hook_view.h"

#include "codec/phash2.h"
#include "codec/transcode.h"

typedef bool put_fn(struct slice term, struct buf *out);

/* Appends nothing if it returns false. */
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
    /* Workers share counters, so the hash must be the same in each of them. */
    buf_printf(out, "[%u]", phash2_term(term, &hash) == BG_OK ? hash : phash2_binary(term));
    return false;
}

/* A map that JSON cannot hold as a whole keeps its members that have a name. */
static bool put_members(struct slice term, struct buf *out, put_fn *put_value)
{
    struct term_reader t = term_reader(term);
    struct slice key;
    struct slice value;
    struct slice name;
    uint32_t pairs;
    if (term_read_map(&t, &pairs) != BG_OK) {
        return put_leaf(term, out);
    }
    if (put_exactly(term, out)) {
        return true;
    }
    buf_putc(out, '{');
    for (bool comma = false; pairs > 0 && term_skip(&t, &key) == BG_OK && term_skip(&t, &value) == BG_OK; pairs--) {
        if (term_text(key, &name) && utf8_valid_prefix(name.ptr, name.len) == name.len &&
            json_put_key(out, name, comma) == BG_OK) {
            (void)put_value(value, out);
            comma = true;
        }
    }
    buf_putc(out, '}');
    return false;
}

/* A permission may look into an argument that is a map (E-052), and no rule looks deeper. */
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
