/* hook_answer.c: see hook_answer.h. */
#include "hook_answer.h"

#include "../quotas/request_share.h"
#include "../record/request_state.h"
#include "base/text.h"
#include "codec/term/phash2.h"
#include "codec/term/transcode.h"

/* ---- the hook's Request as JSON, whatever terms it holds ---- */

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

/* ---- refusals ---- */

/*
 * The node has to be asked, because an exception's status comes from the application's implementation of
 * Plug.Exception.
 */

static bool read_exception(struct slice reason, struct slice *exception)
{
    struct term_reader t = term_reader(reason);
    return term_read_tuple_of(&t, 2) && term_skip(&t, exception) == BG_OK &&
           term_map_has_atom(*exception, "__exception__", "true");
}

static bool keep_reason(struct request *r, struct slice reason)
{
    if (r->raised.reason.len == 0 && share_has_memory(r, reason.len)) {
        r->raised.reason = request_keep(r, reason);
        share_weigh(r);
    }
    return r->raised.reason.len > 0 && buf_ok(&r->text);
}

bool raised_is_of_ash(struct slice exception)
{
    struct slice atom, module;
    return term_map_get(exception, "__struct__", &atom) && term_as_atom(atom, &module) &&
           slice_begins(module, slice_str("Elixir.Ash.Error."));
}

bool raised_ask(struct request *r, struct slice node, struct slice reason, call_done_fn *done)
{
    struct slice exception;
    struct buf question = {0};
    if (!is_on(r->gw->o.set.typed_errors) || !node.len || !read_exception(reason, &exception) ||
        !keep_reason(r, reason))
        return false;
    term_put_tagged(&question, raised_is_of_ash(exception) ? "ash_status" : "error", 2);
    term_put_raw(&question, exception);
    const struct node_json_call call = {.kind = NODE_JSON_RESULT,
                                        .terms = buf_slice(&question),
                                        .count = 1,
                                        .timeout_us = encoding_timeout_us(r),
                                        .done = done,
                                        .owner = r->gw,
                                        .tag = r->self};
    handle_t asked = buf_ok(&question) ? node_json_ask(&r->gw->o.call, node, &call, &r->raised.step) : HANDLE_NONE;
    buf_fini(&question);
    return wait_for_answer(r, asked);
}

int raised_read(struct request *r, enum call_outcome outcome, struct slice value)
{
    struct slice json, key, item;
    struct json_iter it;
    struct err why;
    int rc = node_json_read(outcome, value, &r->raised.step, &json, &why);
    if (rc != BG_OK)
        return rc;
    if (json_kind(json) != JSON_ARRAY)
        return BG_EINVAL;
    json_iter_init(&it, json);
    double status = json_iter_next(&it, &key, &item) && json_kind(item) == JSON_NUMBER ? json_number_double(item) : 0;
    if (status < 400 || status > 499)
        return BG_EINVAL;
    r->error = (struct error_type){.status = (uint16_t)status, .code = (uint8_t)api_code_of_status((unsigned)status)};
    return BG_OK;
}

void error_take_invalid_argument(struct request *r, struct slice value, struct failure *denial)
{
    struct term_reader t = term_reader(value);
    struct slice tag, text, details, message;
    if (!term_read_tuple_of(&t, 3) || term_skip(&t, &tag) != BG_OK || term_skip(&t, &text) != BG_OK ||
        term_skip(&t, &details) != BG_OK || !term_is_atom(tag, "$invalid_argument") || !term_text(text, &message))
        return;
    const struct term_to_json_options options = {0};
    struct buf json = {.limit = ERROR_DETAILS_MAX};
    struct err e;
    if (term_to_json(details, &json, &options, &e) == BG_OK && buf_ok(&json))
        request_keep_details(r, buf_slice(&json), &r->error);
    buf_fini(&json);
    denial->kind = FAILURE_ARGUMENTS;
    denial->text = error_message_cut(message);
    denial->words = NULL;
}
