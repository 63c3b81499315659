/*
 * request_backlog.c: the messages of a stream that cannot be forwarded yet (E-154). There are three reasons: the
 * stream's first call has not returned, an earlier message waits for its JSON, or the client reads more slowly than the
 * producer sends. In PhoenixGenApi such messages would wait in a process's mailbox. Only the producer of an @expose
 * stream is slowed down, by credit.
 *
 * A backlog is a chain of blocks, each of which is freed once it has been forwarded. Its memory counts against its
 * client's quota. A large message is not copied: it gets a block that refers to the packet in which it came.
 *
 * Backlogs are served round-robin, a limited number of bytes (a "slice") each, so that none blocks the event loop. If a
 * client is behind with reading, its backlog is tried again a moment later. A client that does not read at all is
 * closed by its transport.
 *
 * Invariant: a backlog that waits only for its client or for its turn is in backlogs.turns, and the timer of that list
 * is armed.
 */
#include "request_backlog.h"

#include <stdlib.h>
#include <string.h>

#include "../quotas/request_share.h"
#include "base/blob.h"

enum {
    /* A new block is as large as the whole backlog so far, but between BLOCK_FIRST and BLOCK_MAX bytes. */
    BLOCK_FIRST = 1024,
    BLOCK_MAX = 64 * 1024,
    LENGTH_BYTES = 4,        /* the length prefix in front of each message */
    SLICE_BYTES = 64 * 1024, /* how much one backlog may send before the next has its turn */
    TURN_BYTES = 512 * 1024, /* how much all backlogs may send in one iteration of the event loop */
    FRAME_BYTES = 128,       /* the overhead that is counted for each message on top of its size */
    LOOK_AGAIN_US = 5000
};

/* The producer of a stream must ask for credit, in bytes, before it sends more. This counts its requests. */
struct credit_account {
    uint64_t queued; /* the sum of the credit requests that wait in the backlog */
    uint64_t owed;   /* the credit that has not been granted yet; less than `queued` if some was granted early */
};

struct block {
    struct block *next;
    size_t size;
    size_t written;
    size_t read;
    /* Holds one large message, or is NULL. If it is set, `bytes` is unused and `size` is the blob's size. */
    struct blob *blob;
    struct slice large; /* if `blob` is set, the message in it */
    uint8_t bytes[];
};

struct backlog {
    struct list turn; /* entry in backlogs.turns */
    struct request *request;
    struct block *first;
    struct block *last;
    const struct backlog_ops *ops;
    size_t bytes;    /* total size of the waiting messages */
    size_t largest;  /* bytes of the largest message so far */
    size_t weight;   /* memory that the backlog and its blocks use, in bytes */
    size_t attached; /* what share_attach() has last been told */
    struct encoded_ahead ahead;
    struct credit_account credit;
    bool has_end;
    bool sending; /* whether send_slice() is running, which must not be entered twice */
};

/* The flow control of all streams. */
struct backlogs {
    struct gateway *gw;
    struct list turns; /* the backlogs that wait for their client or for their turn */
    struct timer timer;
    struct blob *forwarded;  /* the memory of the large message that is being forwarded right now, or NULL */
    struct buf busy_streams; /* the handles of the streams that have lately asked for credit */
    struct timer sweep_timer;
};

static const char no_memory[] = "no memory";
static const char no_share[] = "its client has its share of requests.max_kept_bytes";

static bool client_is_behind(const struct request *r)
{
    const struct client_ops *client = &r->gw->o.client;
    return client->is_behind && client->is_behind(client->ctx, r->channel);
}

static bool waits_for_service(const struct request *r)
{
    return !request_is(r, REQUEST_STREAMING) || answer_is_held(r);
}

bool backlog_is_clear(const struct request *r)
{
    return !r->backlog && !waits_for_service(r) && !client_is_behind(r);
}

void backlog_recount(struct request *r)
{
    struct backlog *b = r->backlog;
    const size_t bytes = b->weight + b->ahead.counts.cap + b->ahead.json.cap;
    share_attach(r, b->attached, bytes);
    b->attached = bytes;
}

bool backlog_has_room(const struct request *r, size_t bytes)
{
    size_t twice = 2 * (bytes + (r->backlog ? r->backlog->bytes : 0));
    return twice <= r->gw->o.set.max_stream_backlog_bytes && share_has_memory(r, twice);
}

bool backlog_has_end(const struct request *r)
{
    return r->backlog && r->backlog->has_end;
}

struct encoded_ahead *backlog_ahead(const struct request *r)
{
    return &r->backlog->ahead;
}

bool backlog_peek(const struct request *r, struct backlog_walk *w, struct slice *msg)
{
    if (!w->block && (w->block = r->backlog->first) != NULL)
        w->at = w->block->read;
    while (w->block && w->at == w->block->written && w->block->next) {
        w->block = w->block->next;
        w->at = 0;
    }
    if (!w->block || w->at == w->block->written || w->block->blob)
        return false;
    const uint8_t *at = w->block->bytes + w->at;
    *msg = slice_make(at + LENGTH_BYTES, get_be32(at));
    w->at += LENGTH_BYTES + msg->len;
    return true;
}

static void drop_first_block(struct backlog *b)
{
    struct block *block = b->first;
    b->first = block->next;
    if (!b->first)
        b->last = NULL;
    b->weight -= sizeof(*block) + block->size;
    backlog_recount(b->request);
    blob_unref(block->blob);
    free(block);
}

void backlog_forget(struct request *r)
{
    struct backlog *b = r->backlog;
    if (!b)
        return;
    while (b->first)
        drop_first_block(b);
    list_remove(&b->turn);
    if (list_empty(&r->gw->backlogs->turns))
        timer_disarm(r->gw->o.timers, &r->gw->backlogs->timer);
    buf_fini(&b->ahead.counts);
    buf_fini(&b->ahead.json);
    share_attach(r, b->attached, 0);
    free(b);
    r->backlog = NULL;
    share_weigh(r);
}

/* ---- forwarding ---- */

/* Puts the backlog at the end of backlogs.turns, unless it is there already. Returns false if there is no memory for
 * the timer. */
static bool wait_for_turn(struct backlog *b)
{
    struct gateway *gw = b->request->gw;
    if (list_linked(&b->turn))
        return true;
    list_append(&gw->backlogs->turns, &b->turn);
    return timer_armed(&gw->backlogs->timer) || timer_arm_in(gw->o.timers, &gw->backlogs->timer, 0) == BG_OK;
}

/* Removes the first message and returns it. The bytes stay valid until their block is freed. */
static struct slice take_message(struct backlog *b)
{
    struct block *block = b->first;
    const uint8_t *at = block->bytes + block->read;
    struct slice msg = block->blob ? block->large : slice_make(at + LENGTH_BYTES, get_be32(at));
    block->read += block->blob ? block->size : LENGTH_BYTES + msg.len;
    b->bytes -= msg.len;
    return msg;
}

/* Forwards one message. The callback may end the request and free the backlog, so a large message's blob gets an extra
 * reference for that time. */
static void pass_on(struct backlog *b, struct slice msg)
{
    struct gateway *gw = b->request->gw;
    struct blob *blob = b->first->blob ? blob_keep(b->first->blob, &msg) : NULL;
    gw->backlogs->forwarded = blob;
    b->ops->pass_on(b->request, msg);
    gw->backlogs->forwarded = NULL;
    blob_unref(blob);
}

/* After a batch of messages, frees the backlog if it is empty, and otherwise schedules its next turn. A stream that
 * waits for its node is not scheduled: backlog_send() is called when the node has answered. */
static void end_slice(struct request *r)
{
    static const struct failure unsent = {
        .kind = FAILURE_INTERNAL, .what = "part of a stream cannot be sent", .words = no_memory};
    struct backlog *b = r->backlog;
    go_on_fn *done = b->ops->done;
    b->sending = false;
    share_weigh(r);
    if (waits_for_service(r))
        return;
    if (!b->first) {
        backlog_forget(r);
        done(r, NULL);
    } else if (!wait_for_turn(b)) {
        done(r, &unsent);
    }
}

/* Forwards one batch of messages, and returns how many bytes that counts as. The request may have ended afterwards. */
static size_t send_slice(struct request *r)
{
    struct gateway *gw = r->gw;
    struct backlog *b = r->backlog;
    handle_t self = r->self;
    size_t cost = 0;
    b->sending = true;
    while (b->first && cost < SLICE_BYTES && !waits_for_service(r) && !client_is_behind(r)) {
        struct slice msg = take_message(b);
        cost += FRAME_BYTES + msg.len;
        pass_on(b, msg);
        if (!request_find(gw, self))
            return cost;
        if (b->first->read == b->first->written)
            drop_first_block(b);
    }
    end_slice(r);
    return cost;
}

void backlog_send(struct request *r)
{
    if (!r->backlog->sending)
        (void)send_slice(r);
}

/* Serves each backlog at most once. A backlog that has more to send, or whose client is still behind, goes back to the
 * end of the list, behind the end_of_round marker. */
static void on_turn(struct timer *t)
{
    struct gateway *gw = container_of(t, struct backlogs, timer)->gw;
    struct list end_of_round;
    size_t cost = 0;
    list_init(&end_of_round);
    list_append(&gw->backlogs->turns, &end_of_round);
    /* This cannot fail: the timer has just fired, so its slot in the timer heap is free. */
    (void)timer_arm_in(gw->o.timers, t, LOOK_AGAIN_US);
    while (cost < TURN_BYTES && gw->backlogs->turns.next != &end_of_round)
        cost += send_slice(container_of(list_pop(&gw->backlogs->turns), struct backlog, turn)->request);
    list_remove(&end_of_round);
    if (list_empty(&gw->backlogs->turns))
        timer_disarm(gw->o.timers, t);
    else if (cost > 0)
        (void)timer_arm_in(gw->o.timers, t, 0);
}

/* ---- adding messages ---- */

struct blob *large_blob(const struct gateway *gw, struct slice *part)
{
    const struct large_ops *ops = &gw->o.large;
    if (gw->backlogs->forwarded)
        return blob_keep(gw->backlogs->forwarded, part);
    return blob_keep(ops->packet ? ops->packet(ops->ctx) : NULL, part);
}

static void append_block(struct backlog *b, struct block *block)
{
    *(b->last ? &b->last->next : &b->first) = block;
    b->last = block;
    b->weight += sizeof(*block) + block->size;
    backlog_recount(b->request);
}

/* Makes sure that the last block has room for `bytes` bytes. Returns NULL, or the reason why that is not possible. */
static const char *make_room(struct backlog *b, size_t bytes)
{
    const struct request *r = b->request;
    if (b->last && b->last->size - b->last->written >= bytes)
        return NULL;
    size_t size = b->bytes < BLOCK_FIRST ? BLOCK_FIRST : b->bytes;
    if (size > BLOCK_MAX)
        size = BLOCK_MAX;
    /* A big message gets a block of its exact size, so that little space is wasted when the next one does not fit. */
    if (bytes > size / 8)
        size = bytes;
    if (!share_has_memory(r, sizeof(struct block) + size))
        return no_share;
    struct block *block = malloc(sizeof(*block) + size);
    if (!block)
        return no_memory;
    *block = (struct block){.size = size};
    append_block(b, block);
    return NULL;
}

/* This function and add_large() return NULL, or the reason why the message cannot be kept. */
static const char *add_copy(struct backlog *b, struct slice msg)
{
    const char *why = make_room(b, LENGTH_BYTES + msg.len);
    if (why)
        return why;
    uint8_t *at = b->last->bytes + b->last->written;
    put_be32(at, (uint32_t)msg.len);
    memcpy(at + LENGTH_BYTES, msg.ptr, msg.len);
    b->last->written += LENGTH_BYTES + msg.len;
    return NULL;
}

static const char *add_large(struct backlog *b, struct slice msg)
{
    const struct request *r = b->request;
    if (!share_has_memory(r, sizeof(struct block) + msg.len))
        return no_share;
    struct blob *blob = large_blob(r->gw, &msg);
    struct block *block = blob ? malloc(sizeof(*block)) : NULL;
    if (!block) {
        blob_unref(blob);
        return no_memory;
    }
    *block = (struct block){.size = blob->bytes.len, .written = blob->bytes.len, .blob = blob, .large = msg};
    append_block(b, block);
    return NULL;
}

static struct backlog *backlog_of(struct request *r)
{
    if (r->backlog)
        return r->backlog;
    r->backlog = calloc(1, sizeof(*r->backlog));
    if (r->backlog) {
        list_init(&r->backlog->turn);
        r->backlog->request = r;
        r->backlog->weight = sizeof(*r->backlog);
        backlog_recount(r);
    }
    return r->backlog;
}

/* Returns the backlog's limit in bytes. Credit that was granted early may have filled the room that the producer's next
 * item needs. The limit is then raised by the size of the largest message (E-7600). */
static size_t limit_of(const struct backlog *b)
{
    size_t limit = b->request->gw->o.set.max_stream_backlog_bytes;
    bool had_early_credit = b->credit.owed < b->credit.queued;
    return had_early_credit && b->largest <= limit ? limit + b->largest : limit;
}

const char *backlog_add(struct request *r, struct slice msg, bool last, const struct backlog_ops *ops)
{
    struct backlog *b = backlog_of(r);
    if (!b)
        return no_memory;
    b->ops = ops;
    if (msg.len > b->largest)
        b->largest = msg.len;
    if (b->bytes + msg.len > limit_of(b))
        return "more than requests.max_stream_backlog_bytes waits";
    const char *why = large_is(r->gw, msg) ? add_large(b, msg) : add_copy(b, msg);
    if (why)
        return why;
    b->bytes += msg.len;
    b->has_end = last;
    share_weigh(r);
    return waits_for_service(r) || wait_for_turn(b) ? NULL : no_memory;
}

/* ---- the kernel's send queue ---- */

/*
 * The kernel's send queue for a client is kept short while the client receives a bulk stream, such as an export
 * (E-7602). A subscription must keep the whole queue, for bursts of broadcasts, and only the data rate distinguishes it
 * from an export. So a stream's first request for credit marks it as busy, and a second one shortens the queue. A
 * periodic sweep undoes both once the stream neither asks for credit nor waits for its client.
 */

enum { SWEEP_US = 2000000 };

static void shorten(struct request *r, bool is_short)
{
    const struct client_ops *client = &r->gw->o.client;
    r->stream.has_short_queue = is_short;
    if (client->shorten_queue)
        client->shorten_queue(client->ctx, r->channel, is_short);
}

void send_queue_restore(struct request *r)
{
    if (r->stream.has_short_queue)
        shorten(r, false);
}

static void sweep(struct request *r)
{
    r->stream.is_busy = r->stream.has_asked_credit || r->backlog;
    r->stream.has_asked_credit = false;
    if (!r->stream.is_busy)
        send_queue_restore(r);
}

static void on_sweep(struct timer *t)
{
    struct gateway *gw = container_of(t, struct backlogs, sweep_timer)->gw;
    struct buf *busy = &gw->backlogs->busy_streams;
    size_t kept = 0;
    for (size_t at = 0; at < busy->len; at += sizeof(handle_t)) {
        handle_t handle;
        memcpy(&handle, busy->data + at, sizeof(handle));
        struct request *r = request_find(gw, handle);
        if (!r)
            continue;
        sweep(r);
        if (r->stream.is_busy) {
            memcpy(busy->data + kept, &handle, sizeof(handle));
            kept += sizeof(handle);
        }
    }
    buf_truncate(busy, kept);
    if (kept > 0)
        /* This cannot fail: the timer has just fired, so its slot in the timer heap is free. */
        (void)timer_arm_in(gw->o.timers, t, SWEEP_US);
}

static void add_busy(struct request *r)
{
    struct gateway *gw = r->gw;
    if (!timer_armed(&gw->backlogs->sweep_timer) &&
        timer_arm_in(gw->o.timers, &gw->backlogs->sweep_timer, SWEEP_US) != BG_OK)
        return;
    buf_add(&gw->backlogs->busy_streams, &r->self, sizeof(r->self));
    r->stream.is_busy = buf_ok(&gw->backlogs->busy_streams);
}

/* Call this when a stream's request for credit is handled, which is the sign of a bulk stream. If memory runs out, the
 * client simply keeps its usual send queue. */
static void send_queue_note_credit(struct request *r)
{
    r->stream.has_asked_credit = true;
    if (r->stream.is_busy)
        /* Repeat this each time, because another stream of the client may have ended and restored the queue. */
        shorten(r, true);
    else
        add_busy(r);
}

/* ---- credit ---- */

/*
 * The producer tracks its own credit, in credit.ex of the Elixir package. Its requests for more credit wait in the
 * backlog among its items. So a request is granted only when the client has taken everything that was sent before it,
 * and a slow client slows the producer down on any transport.
 *
 * With requests.buffer_streams, credit is granted before its turn as long as the backlog has room (E-7600). The window
 * itself stays small, because a large one would promise memory that other streams may have taken by the time it is
 * used.
 */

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
    const struct common *kept = share_memory(r->gw);
    size_t spare_share = kept->total / SPARE_SHARE_FRACTION + SPARE_SHARE_WINDOWS * window_bytes(r);
    bool fits_backlog = r->backlog->bytes + SPARE_WINDOWS * window_bytes(r) <= r->gw->o.set.max_stream_backlog_bytes;
    bool fits_share = asker_fits(r->asker, kept, spare_share);
    bool leaves_half_to_others = kept->used < kept->total / 2;
    return is_on(r->gw->o.set.buffer_streams) && fits_backlog && fits_share && leaves_half_to_others;
}

/* Grants the credit that is owed. If there is no room to grant early, it holds back the credit of the requests that are
 * still in the backlog. */
static int settle(const struct request *r, struct slice pid)
{
    struct credit_account *account = &r->backlog->credit;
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
    r->backlog->credit.queued += asked.bytes;
    r->backlog->credit.owed += asked.bytes;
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
    r->backlog->credit.queued -= asked.bytes;
    return settle(r, asked.pid);
}

bool backlogs_init(struct gateway *gw)
{
    struct backlogs *all = calloc(1, sizeof(*all));
    if (!all)
        return false;
    all->gw = gw;
    list_init(&all->turns);
    all->timer.fn = on_turn;
    all->sweep_timer.fn = on_sweep;
    gw->backlogs = all;
    return true;
}

void backlogs_fini(struct gateway *gw)
{
    timer_disarm(gw->o.timers, &gw->backlogs->timer);
    timer_disarm(gw->o.timers, &gw->backlogs->sweep_timer);
    buf_fini(&gw->backlogs->busy_streams);
    free(gw->backlogs);
}
