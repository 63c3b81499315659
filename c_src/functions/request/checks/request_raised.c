/*
 * request_raised.c: see request_raised.h. The node has to be asked, because an exception's status comes from the
 * application's implementation of Plug.Exception.
 */
#include "request_raised.h"

#include "../answer/request_encoding.h"
#include "../quotas/request_share.h"
#include "../record/request_wait.h"
#include "base/text.h"

static bool read_exception(struct slice reason, struct slice *exception)
{
    struct term_reader t = term_reader(reason);
    return term_read_tuple_of(&t, 2) && term_skip(&t, exception) == BG_OK &&
           term_map_has_atom(*exception, "__exception__", "true");
}

static bool keep_reason(struct request *r, struct slice reason)
{
    if (r->raised.reason.len == 0 && asker_fits(r->asker, &r->gw->kept, reason.len)) {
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
