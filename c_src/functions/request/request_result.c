/*
 * request_result.c: from what a function returned to what the client gets, where the service has a say in it. In this
 * order, one question at a time:
 *
 *   result_encoder   makes of the result what clients may see (E-0441)
 *   after_execute    may return another Response (E-044)
 *   request_structs.c  encodes structs (E-231); last, since the others may return some
 *
 * What waits for an answer is held in the request, and behind it, in order, what its stream's producer sends meanwhile.
 * A result that needs nobody is never held: it goes straight into the client's output.
 * What is held counts in the share of who asks (request_share.c).
 */
#include "request_internal.h"

enum { ENTRY_HEAD = 5 }; /* length and kind, before the bytes */

static struct slice internal_error(void)
{
    return slice_str(failure_rows[FAILURE_INTERNAL].text);
}

/* -- what is held -------------------------------------------------------------------------------- */

static void put_entry(struct request *r, enum held_kind kind, struct slice bytes)
{
    uint8_t head[ENTRY_HEAD];
    if (!asker_fits(r->asker, &r->gw->kept, bytes.len))
        r->held.failed = true;
    put_be32(head, (uint32_t)bytes.len);
    head[4] = (uint8_t)kind;
    buf_add(&r->held, head, sizeof(head));
    buf_add_slice(&r->held, bytes);
    share_weigh(r);
}

/* What cannot be kept until the service has answered is lost, and with it the request. */
static void finish_unkept(struct request *r)
{
    static const struct failure f = {.kind = FAILURE_INTERNAL,
                                     .what = "result cannot be kept while the service is asked about it",
                                     .words = "no memory"};
    call_cancel(r);
    result_forget(r);
    finish_failure(r, &f, SLICE_NONE);
}

/* Goes before what a stream was sent earlier than its function returned (E-154). The request may have ended then. */
static void hold_first(struct request *r, enum held_kind kind, struct slice bytes)
{
    struct buf later = r->held;
    buf_init(&r->held, 0);
    put_entry(r, kind, bytes);
    buf_add_slice(&r->held, buf_slice(&later));
    buf_fini(&later);
    if (!buf_ok(&r->held))
        finish_unkept(r);
}

void result_forget(struct request *r)
{
    r->held_at = 0;
    buf_fini(&r->held);
    share_weigh(r);
}

/* Of the next to be delivered. */
static enum held_kind held_kind(const struct request *r)
{
    return (enum held_kind)r->held.data[r->held_at + ENTRY_HEAD - 1];
}

/* Delivered entries are moved over once they are more than what is left: a stream that never catches up takes no more. */
static void drop_delivered(struct request *r)
{
    size_t left = r->held.len - r->held_at;
    if (left == 0) {
        result_forget(r);
    } else if (r->held_at > left) {
        buf_consume(&r->held, r->held_at);
        r->held_at = 0;
    }
}

/* -- the last word -------------------------------------------------------------------------------- */

/* After none has been dispatched nobody listens (E-137). */
static bool is_heard(const struct request *r)
{
    return !r->dispatched || r->fc->response_type != RESPONSE_NONE;
}

static void finish_sent(struct request *r, const struct response *resp)
{
    r->failed = resp->error.ptr != NULL;
    if (!r->failed)
        r->result = RESULT_OK;
    if (r->failed && r->told)
        tell_failed(r, resp->error);
    if (!r->dispatched)
        request_reply_ok(r);
    request_finish(r);
}

static enum delivery result_send(struct request *r, const struct response *resp)
{
    struct response failed;
    struct err e;
    e.text[0] = '\0'; /* the rest need not be cleared for each request */
    int rc = is_heard(r) ? request_push(r, resp, &e) : BG_OK;
    if (rc == BG_EMORE && result_ask_structs(r, &e))
        return DELIVERY_WAITS;
    if (rc != BG_OK && !resp->error.ptr) {
        const struct failure f = {.kind = FAILURE_INTERNAL, .what = "result cannot be sent", .words = e.text};
        request_log_failed(r, &f);
        failed = (struct response){.error = internal_error()};
        resp = &failed;
        (void)request_push(r, resp, NULL);
    }
    finish_sent(r, resp);
    return DELIVERY_ENDED;
}

static enum delivery deliver(struct request *r, enum held_kind kind, struct slice bytes)
{
    const struct response result = {.result_term = bytes};
    const struct response error = {.error = bytes, .can_retry = kind == HELD_ERROR_RETRY};
    switch (kind) {
    case HELD_RESULT:
        return result_send(r, &result);
    case HELD_CALLED:
        return stream_first(r, bytes);
    case HELD_MESSAGE:
        return stream_take(r, bytes);
    default:
        return result_send(r, &error);
    }
}

void result_deliver(struct request *r, enum held_kind kind, struct slice bytes)
{
    switch (deliver(r, kind, bytes)) {
    case DELIVERY_WAITS:
        hold_first(r, kind, bytes);
        break;
    case DELIVERED:
        result_go_on(r);
        break;
    default: /* the record may be another's by now */
        break;
    }
}

void result_go_on(struct request *r)
{
    enum delivery how = DELIVERED;
    while (how == DELIVERED && r->held_at < r->held.len) {
        const uint8_t *entry = r->held.data + r->held_at;
        size_t len = get_be32(entry);
        how = deliver(r, held_kind(r), slice_make(entry + ENTRY_HEAD, len));
        if (how == DELIVERED)
            r->held_at += ENTRY_HEAD + len;
    }
    if (how == DELIVERY_ENDED)
        return;
    drop_delivered(r);
    if (how == DELIVERED)
        stream_caught_up(r);
}

static enum held_kind kind_of(const struct response *resp)
{
    return !resp->error.ptr ? HELD_RESULT : resp->can_retry ? HELD_ERROR_RETRY : HELD_ERROR;
}

static struct slice said_by(const struct response *resp)
{
    return resp->error.ptr ? resp->error : resp->result_term;
}

/* -- questions to the node that ran the function ----------------------------------------------------- */

struct slice result_node(const struct request *r)
{
    uint32_t at = r->candidate_next > 0 ? r->candidate_next - 1u : 0;
    return at < r->candidate_count ? call_node_name(r, at) : SLICE_NONE;
}

/* False when it cannot be asked; else *out takes the arguments. */
static bool ask_begin(const struct request *r, struct slice module, struct slice function, uint32_t nargs,
                      struct buf **out)
{
    const struct call_ops *call = &r->gw->o.call;
    struct slice node = result_node(r);
    enum call_outcome why;
    *out = node.len ? call->ask(call->ctx, node, module, function, nargs, &why) : NULL;
    return *out != NULL;
}

static bool ask_commit(struct request *r, call_done_fn *done)
{
    const struct call_ops *call = &r->gw->o.call;
    r->call = call->commit(call->ctx, (uint64_t)r->fc->hook_timeout_ms * 1000, done, r->gw, r->self);
    return r->call != HANDLE_NONE;
}

/* -- result_encoder ------------------------------------------------------------------------------------- */

static void finish_result(struct request *r, struct slice value)
{
    const struct response resp = {.result_term = value};
    finish_response(r, &resp);
}

/* {tag, Inner} */
static bool is_tagged(struct slice value, const char *tag, struct slice *inner)
{
    struct term_reader t = term_reader(value);
    uint32_t arity;
    return term_read_tagged(&t, tag, &arity) == BG_OK && arity == 2 && term_skip(&t, inner) == BG_OK;
}

/* {ok, X} counts as X. When it fails its failure is the answer, never what it was there to change. */
static void on_encoder_done(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct request *r = request_find(owner, tag);
    struct slice inner;
    if (!r)
        return;
    r->call = HANDLE_NONE;
    struct failure f = {.kind = FAILURE_ENCODER, .what = "result_encoder failed", .reason = value};
    if (outcome != CALL_RETURN) {
        if (!value.len)
            value = outcome == CALL_TIMEOUT ? SLICE_LIT("w\7timeout") : SLICE_LIT("w\10nodedown");
        finish_not_encoded(r, &f, value);
    } else if (is_tagged(value, "error", &inner)) {
        f.what = "result_encoder returned an error";
        finish_not_encoded(r, &f, inner);
    } else {
        finish_result(r, is_tagged(value, "ok", &inner) ? inner : value);
    }
}

static bool encode_result(struct request *r, struct slice value)
{
    const struct mfa *encoder = &r->fc->result_encoder;
    struct buf *out;
    if (!ask_begin(r, encoder->module, encoder->function, 1 + encoder->args_count, &out))
        return false;
    term_put_raw(out, value);
    buf_add_slice(out, encoder->args);
    return ask_commit(r, on_encoder_done);
}

void finish_value(struct request *r, struct slice value)
{
    static const struct failure unasked = {
        .kind = FAILURE_ENCODER, .what = "result_encoder cannot be run", .words = "its node cannot be asked"};
    if (!r->fc->result_encoder.present || !is_heard(r)) {
        finish_result(r, value);
    } else if (!encode_result(r, value)) {
        finish_not_encoded(r, &unasked, SLICE_LIT("w\10nodedown"));
    }
}

/* -- after_execute --------------------------------------------------------------------------------------- */

void finish_at_once(struct request *r, const struct response *resp)
{
    if (result_send(r, resp) == DELIVERY_WAITS)
        hold_first(r, kind_of(resp), said_by(resp));
}

/* Only an answer that goes before the reply is shown to the hook while it may still be changed, and once. */
void finish_response(struct request *r, const struct response *resp)
{
    bool asks = r->fc && r->fc->after_execute.present && !r->dispatched && !r->after_asked && r->self != HANDLE_NONE;
    if (asks && after_ask(r, resp, true)) {
        request_wait(r, NULL);
        hold_first(r, kind_of(resp), said_by(resp));
    } else {
        finish_at_once(r, resp);
    }
}

/* A returned %Response{} counts, its request_id apart: the client knows its own. */
static bool read_response(struct slice value, struct response *resp)
{
    struct slice field;
    *resp = (struct response){0};
    if (!term_map_get(value, "__struct__", &field) || !term_is_atom(field, "Elixir.PhoenixGenApi.Structs.Response"))
        return false;
    resp->can_retry = term_map_get(value, "can_retry", &field) && term_is_atom(field, "true");
    if (term_map_get(value, "success", &field) && term_is_atom(field, "true"))
        (void)term_map_get(value, "result", &resp->result_term);
    else if (!term_map_get(value, "error", &field) || term_is_nil(field) || !term_text(field, &resp->error))
        resp->error = internal_error();
    return true;
}

void result_hooked(struct request *r, enum call_outcome outcome, struct slice value)
{
    const struct failure hook_failed = {.what = "after_execute failed, the answer stays as it was", .reason = value};
    struct response resp;
    if (outcome == CALL_RETURN && read_response(value, &resp)) {
        const struct failure made = {.kind = resp.can_retry ? FAILURE_UNAVAILABLE : FAILURE_INTERNAL,
                                     .what = "after_execute made an error of the result"};
        if (resp.error.ptr && held_kind(r) == HELD_RESULT)
            request_log_failed(r, &made);
        result_forget(r);
        finish_at_once(r, &resp);
        return;
    }
    if (outcome != CALL_RETURN)
        request_log(r, &hook_failed);
    result_go_on(r);
}
