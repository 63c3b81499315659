/*
 * response.c: see response.h. The key order is what clients of the library have always seen (recorded, not
 * promised by anybody): error, async, success, result, request_id, can_retry, has_more.
 */
#include "functions/request/response.h"

#include "codec/json/json.h"
#include "codec/term/term_pairs.h"
#include "codec/term/transcode.h"
#include "functions/rules/api_code.h"

static int put_result(struct buf *out, const struct response *resp, struct term_structs *structs, struct err *e)
{
    const struct term_to_json_options opt = {.structs = structs};
    if (resp->result_term.len)
        return term_to_json(resp->result_term, out, &opt, e);
    buf_add_slice(out, resp->result_json.len ? resp->result_json : SLICE_LIT("null"));
    return BG_OK;
}

struct slice response_put_details(struct buf *out, struct slice details)
{
    const bool is_object = details.len && json_kind(details) == JSON_OBJECT;
    const struct slice issues = is_object ? json_member(details, SLICE_LIT("$issues")) : SLICE_NONE;
    struct json_iter it;
    struct slice key, value;
    if (!issues.len || json_kind(issues) != JSON_ARRAY) {
        buf_add_slice(out, details);
        return SLICE_NONE;
    }
    buf_putc(out, '{');
    json_iter_init(&it, details);
    for (unsigned count = 0; json_iter_next(&it, &key, &value);) {
        if (value.ptr == issues.ptr)
            continue;
        buf_puts(out, count++ ? "," : "");
        buf_add_slice(out, key);
        buf_putc(out, ':');
        buf_add_slice(out, value);
    }
    buf_putc(out, '}');
    return issues;
}

void response_put_type(struct buf *out, const struct response *resp)
{
    buf_puts(out, ",\"code\":");
    json_put_text(out, resp->declared.len ? resp->declared : slice_str(api_code_name(resp->code)));
    buf_puts(out, resp->details.len ? ",\"details\":" : "");
    const struct slice issues = response_put_details(out, resp->details);
    buf_puts(out, issues.len ? ",\"issues\":" : "");
    buf_add_slice(out, issues);
}

void response_put_outcome(struct buf *out, const struct response *resp)
{
    static const char *const names[] = {
        [RUN_NEVER] = "not_run", [RUN_ANSWERED] = "answered", [RUN_UNKNOWN] = "unknown"};
    buf_printf(out, ",\"outcome\":\"%s\"", names[resp->outcome]);
    buf_puts(out, resp->is_interrupted ? ",\"interrupted\":true" : "");
    buf_puts(out, resp->failure == FAILURE_UNSUPPORTED ? ",\"unsupported\":true" : "");
}

/* Everything before the result. */
static void put_head(struct buf *out, const struct response *resp)
{
    if (!resp->error.ptr && !resp->async) { /* nearly all */
        buf_puts(out, "{\"error\":null,\"async\":false,\"success\":true,\"result\":");
        return;
    }
    buf_puts(out, "{\"error\":");
    if (resp->error_json.len)
        buf_add_slice(out, resp->error_json);
    else if (resp->error.ptr)
        json_put_text(out, resp->error);
    else
        buf_puts(out, "null");
    if (resp->code != API_OK)
        response_put_type(out, resp);
    if (resp->outcome != RUN_UNTOLD)
        response_put_outcome(out, resp);
    if (resp->is_start)
        buf_puts(out, ",\"started\":true");
    buf_puts(out, resp->async ? ",\"async\":true" : ",\"async\":false");
    buf_puts(out, resp->error.ptr ? ",\"success\":false" : ",\"success\":true");
    buf_puts(out, ",\"result\":");
}

int response_put(struct buf *out, struct slice request_id, const struct response *resp, struct term_structs *structs,
                 struct err *e)
{
    put_head(out, resp);
    int rc = put_result(out, resp, structs, e);
    if (rc != BG_OK)
        return rc;
    buf_puts(out, ",\"request_id\":");
    buf_add_slice(out, request_id);
    if (resp->can_retry)
        buf_puts(out, resp->has_more ? ",\"can_retry\":true,\"has_more\":true}" : ",\"can_retry\":true,\"has_more\":false}");
    else if (resp->has_more)
        buf_puts(out, ",\"can_retry\":false,\"has_more\":true}");
    else
        buf_puts(out, ",\"can_retry\":false,\"has_more\":false}");
    if (!buf_ok(out))
        return err_set(e, BG_ELIMIT, 0, "the answer is larger than a client may have waiting");
    return BG_OK;
}

/* ---- the same as a struct, for other nodes -------------------------------------------------------------- */

/* A value that cannot be converted makes out fail, so that the receiver does not take nil for it. */
static void put_json(struct buf *out, struct slice raw)
{
    if (raw.len == 0)
        term_put_atom(out, "nil");
    else if (json_to_term(raw, out, &json_limits_checked, NULL) != BG_OK)
        out->failed = true;
}

/* Up to the key of the result... */
static void put_response_head(struct buf *out, struct slice request_id)
{
    term_put_map(out, 8);
    pair_atom(out, "__struct__", "Elixir.PhoenixGenApi.Structs.Response");
    pair_key(out, "request_id");
    put_json(out, request_id);
    pair_key(out, "result");
}

/* ...and what follows the result. */
static void put_response_tail(struct buf *out, const struct response *resp)
{
    pair_flag(out, "success", !resp->error.ptr);
    pair_binary(out, "error", resp->error);
    pair_flag(out, "async", resp->async);
    pair_flag(out, "has_more", resp->has_more);
    pair_flag(out, "can_retry", resp->can_retry);
}

/* F-115's "init" is an atom before it becomes JSON, and E-146's nested Response a struct. */
static void put_result_term(struct buf *out, struct slice request_id, const struct response *resp)
{
    static const struct response success;
    if (resp->result_term.len) {
        term_put_raw(out, resp->result_term);
    } else if (resp->nested_term.len) {
        put_response_head(out, request_id);
        term_put_raw(out, resp->nested_term);
        put_response_tail(out, &success);
    } else if (slice_is(resp->result_json, "\"init\"")) {
        term_put_atom(out, "init");
    } else if (resp->result_json.len) {
        put_json(out, resp->result_json);
    } else {
        term_put_atom(out, "nil");
    }
}

void response_put_term(struct buf *out, struct slice request_id, const struct response *resp)
{
    put_response_head(out, request_id);
    put_result_term(out, request_id, resp);
    put_response_tail(out, resp);
}
