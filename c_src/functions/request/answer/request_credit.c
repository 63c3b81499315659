/*
 * request_credit.c: see request_credit.h. The producer tracks its own credit, in credit.ex of the Elixir package. Its
 * requests for more credit wait in the backlog among its items. So a request is granted only when the client has taken
 * everything that was sent before it, and a slow client slows the producer down on any transport.
 *
 * With requests.buffer_streams, credit is granted before its turn as long as the backlog has room (E-7600). The window
 * itself stays small, because a large one would promise memory that other streams may have taken by the time it is
 * used.
 */
#include "request_credit.h"

#include "request_backlog.h"
#include "request_send_queue.h"

enum {
    /* The credit window: enough to keep a fast client busy while the producer waits for more credit. */
    WINDOW_BYTES = 256 * 1024,
    /* The window is at most a quarter of the backlog's limit. The rest is for the item that exceeds the credit. */
    BACKLOG_FRACTION = 4,
    SPARE_WINDOWS = 2, /* Credit is granted early only if this many windows of the backlog stay free. */
    /* Early credit also needs room for an eighth of max_kept_bytes in the client's memory quota. */
    SPARE_SHARE_FRACTION = 8,
    /* On top of that, the quota must have room for this many windows of the client's other streams. */
    SPARE_SHARE_WINDOWS = 16
};

struct credit_request {
    struct slice pid;
    uint64_t bytes;
};

bool credit_applies(const struct request *r)
{
    return request_has_stream(r) && r->fc->exposure != NOT_EXPOSED;
}

static size_t window_bytes(const struct request *r)
{
    size_t part = r->gw->o.set.max_stream_backlog_bytes / BACKLOG_FRACTION + 1;
    return part < WINDOW_BYTES ? part : WINDOW_BYTES;
}

void credit_put_pairs(const struct request *r, struct buf *out)
{
    term_put_atom(out, "stream_credit");
    term_put_uint(out, window_bytes(r));
    term_put_atom(out, "stream_batches");
    term_put_atom(out, "true");
}

/* Parses the producer's request for credit, {'$credit', Pid, Bytes}. Returns false for any other message. */
static bool read_request(struct slice msg, struct credit_request *asked)
{
    struct term_reader t = term_reader(msg);
    int64_t bytes;
    if (!term_read_tagged_of(&t, "$credit", 3) || term_skip(&t, &asked->pid) != BG_OK ||
        term_read_int(&t, &bytes) != BG_OK)
        return false;
    asked->bytes = (uint64_t)bytes;
    return bytes >= 0 && bytes <= UINT32_MAX;
}

static int grant(const struct request *r, struct slice pid, uint64_t bytes)
{
    const struct stream_ops *ops = &r->gw->o.stream;
    bool is_ending = r->stream.is_producer_gone || r->stream.has_timed_out || backlog_has_end(r);
    if (bytes == 0 || is_ending || !ops->send)
        return BG_OK;
    struct buf answer;
    buf_init(&answer, 0);
    term_put_tagged(&answer, "$credit", 2);
    term_put_uint(&answer, bytes);
    int rc = buf_ok(&answer) ? BG_OK : BG_ENOMEM;
    if (rc == BG_OK)
        ops->send(ops->ctx, pid, buf_slice(&answer));
    buf_fini(&answer);
    return rc;
}

static bool may_grant_early(const struct request *r)
{
    const struct common *kept = &r->gw->kept;
    size_t spare_share = kept->total / SPARE_SHARE_FRACTION + SPARE_SHARE_WINDOWS * window_bytes(r);
    bool fits_backlog = backlog_bytes(r) + SPARE_WINDOWS * window_bytes(r) <= r->gw->o.set.max_stream_backlog_bytes;
    bool fits_share = asker_fits(r->asker, kept, spare_share);
    bool leaves_half_to_others = kept->used < kept->total / 2;
    return is_on(r->gw->o.set.buffer_streams) && fits_backlog && fits_share && leaves_half_to_others;
}

/* Grants the credit that is owed. If there is no room to grant early, it holds back the credit of the requests that are
 * still in the backlog. */
static int settle(const struct request *r, struct slice pid)
{
    struct credit_account *account = backlog_credit(r);
    uint64_t withheld = may_grant_early(r) ? 0 : account->queued;
    uint64_t due = account->owed > withheld ? account->owed - withheld : 0;
    account->owed -= due;
    return grant(r, pid, due);
}

int credit_note_queued(const struct request *r, struct slice msg)
{
    struct credit_request asked;
    if (!read_request(msg, &asked))
        return BG_OK;
    backlog_credit(r)->queued += asked.bytes;
    backlog_credit(r)->owed += asked.bytes;
    return settle(r, asked.pid);
}

int credit_answer(struct request *r, struct slice msg)
{
    struct credit_request asked;
    if (!read_request(msg, &asked))
        return BG_OK;
    send_queue_note_credit(r);
    if (!r->backlog)
        return grant(r, asked.pid, asked.bytes);
    backlog_credit(r)->queued -= asked.bytes;
    return settle(r, asked.pid);
}
