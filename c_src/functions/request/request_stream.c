/*
 * request_stream.c: requests that are answered in pieces (E-145..E-155). The service sends plain messages to the stream's
 * pid, a process that stands for the request; each becomes a push, in the order they came.
 *
 * A stream ends with exactly one frame whose has_more is false: the producer's last word, its error, the timeout of the
 * config, or the loss of its node. A client that leaves ends it in silence, and the producer's messages are
 * dropped with the process.
 */
#include "request_internal.h"

#include "functions/rules/breaker.h"
#include "functions/rules/starting_node.h"

/* What its service sends, or has returned, cannot be passed on. */
static void finish_unsent(struct request *r, const char *what, const char *words)
{
    const struct failure f = {.kind = FAILURE_INTERNAL, .what = what, .words = words};
    finish_failure(r, &f, SLICE_NONE);
}

/* A chunk (F-116..F-118). */
static enum delivery push_chunk(struct request *r, const struct response *chunk)
{
    struct err e = {.text = ""};
    int rc = request_push(r, chunk, &e);
    if (rc == BG_OK) {
        r->chunks += chunk->result_term.len > 0;
        return DELIVERED;
    }
    if (rc == BG_EMORE && result_ask_structs(r, &e))
        return DELIVERY_WAITS;
    finish_unsent(r, "part of a stream cannot be sent", e.text);
    return DELIVERY_ENDED;
}

static enum delivery finish_stream(struct request *r, struct slice last)
{
    const struct response chunk = {.result_term = last, .async = true};
    enum delivery how = push_chunk(r, &chunk);
    if (how != DELIVERED)
        return how;
    r->result = RESULT_OK;
    if (r->told)
        tell_stream_end(r, SLICE_NONE, FAILURE_INTERNAL);
    request_finish(r);
    return DELIVERY_ENDED;
}

enum stream_word { STREAM_RESULT, STREAM_LAST_RESULT, STREAM_ERROR, STREAM_OTHER };

/* {result, X}, {last_result, X}, {error, E}; other terms are ignored (E-148). */
static enum stream_word read_message(struct slice msg, struct slice *value)
{
    static const char *const tags[] = {
        [STREAM_RESULT] = "result", [STREAM_LAST_RESULT] = "last_result", [STREAM_ERROR] = "error"};
    for (size_t i = 0; i < ARRAY_SIZE(tags); i++) {
        struct term_reader t = term_reader(msg);
        uint32_t arity;
        if (term_read_tagged(&t, tags[i], &arity) == BG_OK && arity == 2 && term_skip(&t, value) == BG_OK)
            return (enum stream_word)i;
    }
    return STREAM_OTHER;
}

/* GenServer.cast(stream, :stop): what StreamCall.stop does on an Elixir gateway (E-152). */
static bool is_stop(struct slice msg)
{
    struct term_reader t = term_reader(msg);
    uint32_t arity;
    return term_read_tagged(&t, "$gen_cast", &arity) == BG_OK && arity == 2 && term_read_is_atom(&t, "stop");
}

enum delivery stream_take(struct request *r, struct slice msg)
{
    struct slice value;
    if (term_is_atom(msg, "complete") || is_stop(msg))
        return finish_stream(r, SLICE_NONE);
    switch (read_message(msg, &value)) {
    case STREAM_RESULT: {
        const struct response chunk = {.result_term = value, .async = true, .has_more = true};
        return push_chunk(r, &chunk);
    }
    case STREAM_LAST_RESULT:
        return finish_stream(r, value);
    case STREAM_ERROR: {
        const struct failure f = {.kind = FAILURE_INTERNAL, .what = "stream ended with an error", .reason = value};
        finish_stream_failure(r, &f, value);
        return DELIVERY_ENDED;
    }
    default:
        return DELIVERED;
    }
}

/* In the arguments the new pid takes the old one's place: all have the same length. */
static void replace_pid(struct request *r)
{
    const struct stream_ops *ops = &r->gw->o.stream;
    struct buf pid;
    buf_init(&pid, 0);
    ops->put_pid(ops->ctx, r->stream, &pid);
    if (buf_ok(&pid) && pid.len == r->stream_pid.len)
        memcpy(r->args.data + r->stream_pid.at, pid.data, pid.len);
    buf_fini(&pid);
}

bool stream_calling(struct request *r)
{
    const struct stream_ops *ops = &r->gw->o.stream;
    if (!r->sent)
        return true;
    handle_t next = ops->open(ops->ctx, r->self);
    if (next == HANDLE_NONE)
        return false;
    ops->close(ops->ctx, r->stream);
    r->stream = next;
    r->producer_gone = false;
    backlog_forget(r);
    result_forget(r);
    replace_pid(r);
    return true;
}

static bool is_last_word(struct slice msg)
{
    struct slice value;
    enum stream_word word = read_message(msg, &value);
    return word == STREAM_LAST_RESULT || word == STREAM_ERROR || term_is_atom(msg, "complete") || is_stop(msg);
}

/* E-154: what comes before the initial call has returned, while an earlier piece waits for its JSON, or faster than the
 * client reads, has its turn later. */
void gateway_stream_message(struct gateway *gw, uint64_t tag, struct slice msg)
{
    struct request *r = request_find(gw, tag);
    if (!r || r->stream == HANDLE_NONE || r->timed_out || backlog_has_end(r))
        return;
    if (backlog_is_clear(r)) {
        result_deliver(r, HELD_MESSAGE, msg);
        return;
    }
    const char *why = backlog_add(r, msg, is_last_word(msg));
    if (why)
        finish_unsent(r, "a stream sent too much before it could be passed on", why);
}

void gateway_stream_down(struct gateway *gw, uint64_t tag, const char *why)
{
    struct request *r = request_find(gw, tag);
    if (!r || r->stream == HANDLE_NONE || r->timed_out || backlog_has_end(r))
        return;
    const struct failure f = {.kind = FAILURE_PRODUCER_GONE, .what = "a stream has lost its producer", .words = why};
    if (r->streaming && r->held.len == 0 && !r->backlog) {
        finish_failure(r, &f, SLICE_NONE);
    } else {
        request_log(r, &f);
        r->producer_gone = true; /* what its call returns, and what it had sent, goes first (E-154) */
    }
}

void gateway_node_down(struct gateway *gw, struct slice node)
{
    struct request *r;
    breaker_node_down(gw->breakers, node);
    starting_node_down(gw->starting, node);
    structs_node_down(gw, node);
    for (uint32_t pos = 0; (r = slots_next(&gw->requests, &pos, NULL)) != NULL;)
        if (r->streaming && r->candidate_next > 0 && slice_eq(call_node_name(r, r->candidate_next - 1u), node))
            gateway_stream_down(gw, r->self, "the stream's node went down");
}

void stream_stop(struct request *r)
{
    finish_stream(r, SLICE_NONE);
}

/* A stream that still waits for its turn on the channel ends when that comes, without a call. The payload of a waiting
 * request is read for one stop only, however many name it. */
bool gateway_stream_stop(struct request_list *waiting, struct slice request_id)
{
    struct list *it, *next;
    list_each_safe(it, next, &waiting->head)
    {
        struct request *r = container_of(it, struct request, in_channel);
        bool in_line = r->order != ORDER_NONE && !r->stopped;
        if ((r->stream == HANDLE_NONE && !in_line) || !slice_eq(request_text(r, r->request_id), request_id))
            continue;
        if (r->stream != HANDLE_NONE) {
            stream_stop(r);
            return true;
        }
        r->stopped = true;
        return r->fc ? r->fc->response_type == RESPONSE_STREAM : request_names_stream(r);
    }
    return false;
}

bool gateway_stream_view(const struct gateway *gw, uint64_t tag, struct stream_view *v)
{
    const struct request *r = request_find(gw, tag);
    if (!r || !r->fc)
        return false;
    *v = (struct stream_view){.channel = r->channel,
                              .service = r->fc->service,
                              .request_type = r->fc->request_type,
                              .request_id = request_text(r, r->request_id),
                              .started = r->streaming};
    return true;
}

static void finish_timed_out(struct request *r)
{
    static const struct failure f = {.kind = FAILURE_STREAM_TIMEOUT, .what = "stream timed out"};
    finish_failure(r, &f, SLICE_NONE);
}

/* E-149 want: the client is told. The time is the producer's: what it has sent in time is passed on first. */
static void on_stream_timeout(struct timer *t)
{
    struct request *r = container_of(t, struct request, timer);
    if (r->streaming && r->backlog)
        r->timed_out = true;
    else
        finish_timed_out(r);
}

bool stream_open(struct request *r)
{
    struct gateway *gw = r->gw;
    const struct stream_ops *ops = &gw->o.stream;
    r->stream = ops->open ? ops->open(ops->ctx, r->self) : HANDLE_NONE;
    if (r->stream == HANDLE_NONE) {
        finish_refused(r, NULL);
        return false;
    }
    return true;
}

void stream_begin(struct request *r)
{
    r->timer.fn = on_stream_timeout;
    if (r->fc->timeout_ms)
        (void)timer_arm_in(r->gw->o.timers, &r->timer, (uint64_t)r->fc->timeout_ms * 1000);
}

/* Appends the nested Response of the initial call (E-146), success with the value as its result. */
static int put_nested(struct request *r, struct slice value, struct buf *out, struct err *e)
{
    const struct response nested = {.result_term = value};
    struct term_structs *structs = &r->gw->structs;
    structs_ready(r);
    int rc = response_put(out, request_text(r, r->request_id), &nested, structs, e);
    structs->known = false;
    return rc;
}

static enum delivery push_first(struct request *r, struct slice value, struct buf *nested)
{
    struct err e = {.text = ""};
    int rc = put_nested(r, value, nested, &e);
    const struct response first = {.result_json = buf_slice(nested), .nested_term = value, .async = true, .has_more = true};
    if (rc == BG_OK)
        return push_chunk(r, &first);
    if (rc == BG_EMORE && result_ask_structs(r, &e))
        return DELIVERY_WAITS;
    finish_unsent(r, "result cannot be sent", e.text);
    return DELIVERY_ENDED;
}

enum delivery stream_first(struct request *r, struct slice value)
{
    struct buf nested;
    buf_init(&nested, 0);
    enum delivery how = push_first(r, value, &nested);
    buf_fini(&nested);
    return how;
}

void stream_called(struct request *r, struct slice value)
{
    const struct stream_ops *ops = &r->gw->o.stream;
    ops->called(ops->ctx, r->stream);
    r->streaming = true;
    result_deliver(r, HELD_CALLED, value);
}

void stream_backlog_sent(struct request *r)
{
    if (r->producer_gone)
        finish_error(r, FAILURE_PRODUCER_GONE);
    else if (r->timed_out)
        finish_timed_out(r);
}

void stream_caught_up(struct request *r)
{
    if (r->stream == HANDLE_NONE)
        return;
    if (r->place != PLACE_NONE)
        share_place_free(r);
    if (r->backlog)
        backlog_send(r);
    else
        stream_backlog_sent(r);
}

void stream_release(struct request *r)
{
    const struct stream_ops *ops = &r->gw->o.stream;
    ops->close(ops->ctx, r->stream);
    r->stream = HANDLE_NONE;
    r->streaming = r->producer_gone = r->timed_out = false;
    backlog_forget(r);
}
