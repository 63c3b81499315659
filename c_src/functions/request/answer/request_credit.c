/*
 * request_credit.c: see request_credit.h. The producer keeps the account, in the package's credit.ex. Its
 * requests for credit wait in the backlog among its items, so one has its turn only when the client has taken what was
 * sent before it. The gateway therefore needs no state, and every transport that can be behind slows its producer down.
 */
#include "request_credit.h"

enum {
    WINDOW_BYTES = 256 * 1024, /* enough to keep a quick reader busy while a request for credit is under way */
    BACKLOG_FRACTION = 4       /* the rest of a small backlog is left for the item that overdraws the credit */
};

bool credit_applies(const struct request *r)
{
    return request_has_stream(r) && r->fc->exposure != NOT_EXPOSED;
}

void credit_put_pair(const struct request *r, struct buf *out)
{
    size_t part = r->gw->o.set.max_stream_backlog_bytes / BACKLOG_FRACTION + 1;
    term_put_atom(out, "stream_credit");
    term_put_uint(out, part < WINDOW_BYTES ? part : WINDOW_BYTES);
}

int credit_answer(const struct request *r, struct slice msg)
{
    const struct stream_ops *ops = &r->gw->o.stream;
    struct term_reader t = term_reader(msg);
    struct slice pid, bytes;
    bool asks =
        term_read_tagged_of(&t, "$credit", 3) && term_skip(&t, &pid) == BG_OK && term_read_last(&t, &bytes) == BG_OK;
    bool is_ending = r->stream.is_producer_gone || r->stream.has_timed_out; /* once the backlog is empty */
    if (!asks || is_ending || !ops->send)
        return BG_OK;
    struct buf answer;
    buf_init(&answer, 0);
    term_put_tagged(&answer, "$credit", 2);
    term_put_raw(&answer, bytes);
    int rc = buf_ok(&answer) ? BG_OK : BG_ENOMEM;
    if (rc == BG_OK)
        ops->send(ops->ctx, pid, buf_slice(&answer));
    buf_fini(&answer);
    return rc;
}
