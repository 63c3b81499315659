/*
 * request_answer.c: frames to the client, and the ways in which a request ends. The push goes before the reply
 * (E-001); whoever finishes a request here has given it its one terminal answer.
 */
#include "request_internal.h"

static int push(const struct request *r, const struct response *resp, struct err *e)
{
    const struct client_ops *client = &r->gw->o.client;
    struct term_structs *structs = &r->gw->structs;
    struct slice request_id = request_text(r, r->request_id);
    int taken = client->take ? client->take(client->ctx, r->channel, request_id, resp, structs) : BG_EGONE;
    if (taken != BG_EGONE)
        return taken;
    struct buf *out = client->push_begin(client->ctx, r->channel);
    if (!out)
        return BG_OK;
    size_t before = out->len;
    int rc = response_put(out, request_id, resp, structs, e);
    if (!buf_ok(out) || (rc == BG_OK && out->len - before > r->gw->o.max_result_bytes))
        rc = err_set(e, BG_ELIMIT, 0, "it is larger than requests.max_result_bytes, or more than the client has room for");
    if (r->traced && rc == BG_OK)
        trace_send(r, resp, out->len - before);
    /* What has no result of a service is as small as it gets: without room for it the client must not be left waiting, and is
     * closed by whoever ends a frame that failed. */
    bool hopeless = !buf_ok(out) && resp->result_term.len == 0;
    client->push_end(client->ctx, r->channel, rc == BG_OK || hopeless);
    return rc;
}

int request_push(struct request *r, const struct response *resp, struct err *e)
{
    structs_ready(r);
    int rc = push(r, resp, e);
    r->gw->structs.known = false; /* their texts were for this one */
    return rc;
}

void request_reply_ok(const struct request *r)
{
    const struct client_ops *client = &r->gw->o.client;
    if (r->told)
        tell_stop(r);
    client->reply(client->ctx, r->channel, request_text(r, r->ref), "ok", request_text(r, r->request_type));
}

static void reply_error(const struct request *r, struct slice text)
{
    const struct client_ops *client = &r->gw->o.client;
    struct buf json;
    buf_init(&json, 0);
    json_put_text(&json, text);
    client->reply(client->ctx, r->channel, request_text(r, r->ref), "error",
                  buf_ok(&json) ? buf_slice(&json) : SLICE_LIT("null"));
    buf_fini(&json);
}

/* The Response of a failure. One whose own text found no memory is still an error: without a text it would read as a
 * success. */
static struct response response_of(const struct failure *f, struct slice text)
{
    const struct failure_row *row = &failure_rows[f->kind];
    return (struct response){.error = text.len ? text : slice_str(row->text), .can_retry = row->can_retry};
}

/* "TEXT OF THE KIND: more" */
static void put_text(struct buf *out, enum failure_kind why, struct slice more)
{
    buf_puts(out, failure_rows[why].text);
    buf_puts(out, ": ");
    buf_add_slice(out, more);
}

void finish_not_run(struct request *r, enum failure_kind why, struct slice reason)
{
    const struct failure f = {.kind = why};
    struct buf text;
    buf_init(&text, 0);
    if (why == FAILURE_UNDECODED) {
        put_text(&text, why, reason);
        tell_undecoded(r, reason);
    }
    const struct response resp = response_of(&f, buf_slice(&text));
    request_log_failed(r, &f);
    if (r->told)
        tell_exception(r, reason);
    request_push(r, &resp, NULL);
    after_ask(r, &resp, false);
    reply_error(r, reason);
    request_finish(r);
    buf_fini(&text);
}

void finish_failure(struct request *r, const struct failure *f, struct slice text)
{
    const struct response resp = response_of(f, text);
    request_log_failed(r, f);
    if (r->told && r->stream != HANDLE_NONE)
        tell_stream_end(r, resp.error, f->kind);
    finish_response(r, &resp);
}

void finish_error(struct request *r, enum failure_kind why)
{
    const struct failure f = {.kind = why};
    finish_failure(r, &f, SLICE_NONE);
}

void finish_with_more(struct request *r, const struct failure *f, struct slice more)
{
    struct buf text;
    buf_init(&text, 0);
    put_text(&text, f->kind, more);
    finish_failure(r, f, buf_slice(&text));
    buf_fini(&text);
}

void finish_refused(struct request *r, const struct failure *f)
{
    struct failure refused = f ? *f : (struct failure){0};
    refused.kind = FAILURE_UNAVAILABLE;
    metric_inc(r->gw->o.metrics, METRIC_REQUESTS_REFUSED);
    finish_failure(r, &refused, SLICE_NONE);
}

void finish_denied(struct request *r, const struct failure *f)
{
    const struct response resp = response_of(f, SLICE_NONE);
    request_log_failed(r, f);
    if (r->told)
        tell_denied(r, f);
    after_ask(r, &resp, false);
    finish_at_once(r, &resp);
}

/* What the client may know of the reason: what the operator allowed, as Elixir shows it between before and after, or
 * nothing. */
static void finish_detailed(struct request *r, const struct failure *f, struct slice reason, bool from_service,
                            const char *before, const char *after)
{
    /* Of retries the last reason is told, not that there were more. */
    enum failure_kind said = f->kind == FAILURE_RETRIES ? FAILURE_INTERNAL : f->kind;
    const struct session *who = request_session(r);
    bool is_operator = who && who->is_operator;
    struct slice given;
    struct buf text;
    if (from_service && r->gw->o.pass_error_reason && term_text(reason, &given)) {
        finish_failure(r, f, given);
        return;
    }
    buf_init(&text, 0);
    buf_puts(&text, failure_rows[said].text);
    if (r->gw->o.detail_error || is_operator) {
        buf_puts(&text, before);
        if (reason.len)
            term_inspect_as(is_operator ? TERM_SHOWN : TERM_SHOWN_CLOSED, reason, &text, INSPECT_MAX);
        else
            buf_puts(&text, ":retry_exhausted");
        buf_puts(&text, after);
    }
    finish_failure(r, f, buf_slice(&text));
    buf_fini(&text);
}

void finish_returned(struct request *r, const struct failure *f, struct slice reason, bool from_service)
{
    finish_detailed(r, f, reason, from_service, ": {:error, ", "}");
}

void finish_stream_failure(struct request *r, const struct failure *f, struct slice reason)
{
    finish_detailed(r, f, reason, true, ": ", "");
}

void finish_not_encoded(struct request *r, const struct failure *f, struct slice reason)
{
    finish_detailed(r, f, reason, false, ": ", "");
}
