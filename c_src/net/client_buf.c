/*
 * client_buf.c: see client_buf.h. Most buffers are used for one loop turn only, so some are kept for reuse.
 */
#include "net/client_buf.h"

#include <stdlib.h>

enum {
    FREE_MAX = 256,
    KEEP_BYTES = 16 * 1024, /* the most memory that one of them keeps */
    FRAME_HEADER = 4,       /* room left in front of a payload; right for 126..65535 bytes */
    HEADER_MAX = 10,
    GATHER_BYTES = 16 * 1024, /* more is not copied to leave with more of that kind */
    FRAGMENT = CLIENT_BUF_CHUNK - HEADER_MAX
};

/* Where shared frames stand among the client's own. */
struct shared_ref {
    struct shared_frames *frames;
    size_t at; /* they go out before this byte of b */
};

void client_bufs_init(struct client_bufs *all, struct timers *ts, struct metrics *m, size_t max_bytes)
{
    *all = (struct client_bufs){.timers = ts, .metrics = m, .kept = {COMMON_MESSAGE_BYTES, max_bytes, 0}};
    buf_init(&all->gathered, 0);
    unsent_init(&all->unsent, ts);
}

static uint32_t shared_count(const struct client_buf *cb)
{
    return (uint32_t)(cb->shared.len / sizeof(struct shared_ref));
}

static const struct shared_ref *shared_at(const struct client_buf *cb, uint32_t i)
{
    return (const struct shared_ref *)(const void *)cb->shared.data + i;
}

static void forget_shared(struct client_buf *cb)
{
    for (uint32_t i = cb->sent.shared; i < shared_count(cb); i++)
        shared_frames_unref(shared_at(cb, i)->frames);
    buf_reset(&cb->shared);
    cb->shared_left = 0;
    cb->sent.shared = 0;
    cb->sent.in_shared = 0;
}

static void destroy(struct client_buf *cb)
{
    buf_fini(&cb->b);
    buf_fini(&cb->shared);
    free(cb);
}

void client_bufs_fini(struct client_bufs *all)
{
    unsent_fini(&all->unsent);
    buf_fini(&all->gathered);
    while (all->free) {
        struct client_buf *cb = all->free;
        all->free = cb->next;
        destroy(cb);
    }
}

struct client_buf *client_buf_get(struct client_bufs *all, size_t limit)
{
    struct client_buf *cb = all->free;
    if (cb) {
        all->free = cb->next;
        all->free_count--;
    } else {
        cb = calloc(1, sizeof(*cb));
        if (!cb)
            return NULL;
    }
    cb->b.limit = limit;
    return cb;
}

void client_buf_count(struct client_bufs *all, struct client_buf *cb)
{
    size_t now = cb->b.len + cb->shared.len + cb->extra, more = now - cb->counted;
    client_bufs_keep(all, more);
    if (cb->asker)
        cb->asker->held[COMMON_MESSAGE_BYTES] += (uint32_t)more;
    cb->counted = now;
}

void client_buf_put(struct client_bufs *all, struct client_buf **slot)
{
    struct client_buf *cb = *slot;
    *slot = NULL;
    if (!cb)
        return;
    timer_disarm(all->timers, &cb->deadline);
    unsent_forget(&all->unsent, &cb->reader);
    forget_shared(cb);
    buf_reset(&cb->b);
    cb->extra = 0;
    client_buf_count(all, cb);
    if (all->free_count >= FREE_MAX) {
        destroy(cb);
        return;
    }
    buf_shrink(&cb->b, KEEP_BYTES);
    buf_shrink(&cb->shared, KEEP_BYTES);
    *cb = (struct client_buf){.b = cb->b, .shared = cb->shared, .next = all->free};
    all->free = cb;
    all->free_count++;
}

/* --- frames ------------------------------------------------------------------------------------------------------- */

void client_buf_frame_begin(struct client_buf *cb)
{
    assert_always(!cb->frame_open);
    cb->frame_open = true;
    cb->open = cb->b.len;
    if (buf_reserve(&cb->b, FRAME_HEADER))
        cb->b.len += FRAME_HEADER;
}

/* Returns its length. */
static size_t put_frame_header(uint8_t *p, unsigned first, size_t len)
{
    p[0] = (uint8_t)first;
    if (len < 126) {
        p[1] = (uint8_t)len;
        return 2;
    }
    if (len < 65536) {
        p[1] = 126;
        put_be16(p + 2, (uint16_t)len);
        return 4;
    }
    p[1] = 127;
    put_be64(p + 2, len);
    return HEADER_MAX;
}

void frame_put(struct buf *out, unsigned first, struct slice payload)
{
    uint8_t header[HEADER_MAX];
    size_t len = put_frame_header(header, first, payload.len);
    buf_add(out, header, len);
    buf_add_slice(out, payload);
}

enum { FINAL = 0x80 };

/* Writes the header of the frame that began at `open`, moving the payload when it is not of the usual size. */
static void put_header(struct client_buf *cb, unsigned first)
{
    uint8_t header[HEADER_MAX];
    size_t len = cb->b.len - cb->open - FRAME_HEADER, n = put_frame_header(header, first, len);
    if (n > FRAME_HEADER && !buf_reserve(&cb->b, n - FRAME_HEADER))
        return;
    uint8_t *p = cb->b.data + cb->open;
    if (n != FRAME_HEADER)
        memmove(p + n, p + FRAME_HEADER, len);
    memcpy(p, header, n);
    cb->b.len = cb->open + n + len;
}

static bool end_frame(struct client_buf *cb, unsigned first)
{
    assert_always(cb->frame_open);
    cb->frame_open = false;
    if (buf_ok(&cb->b))
        put_header(cb, first);
    if (buf_ok(&cb->b))
        return true;
    buf_truncate(&cb->b, cb->open);
    return false;
}

static size_t added(struct client_buf *cb, size_t message)
{
    if (message > cb->largest)
        cb->largest = message;
    return message;
}

bool client_buf_frame_end(struct client_buf *cb, enum frame_type type)
{
    return end_frame(cb, FINAL | (unsigned)type) && added(cb, cb->b.len - cb->open);
}

/* Size of the whole frame at p, one of our own. */
static size_t frame_size(const uint8_t *p)
{
    if (p[1] < 126)
        return 2 + (size_t)p[1];
    return p[1] == 126 ? 4 + (size_t)get_be16(p + 2) : 10 + (size_t)get_be64(p + 2);
}

/* As many whole frames as fit into most bytes, at least one. */
static struct slice whole_frames(const uint8_t *from, size_t rest, size_t most)
{
    size_t n;
    if (rest <= most)
        return slice_make(from, rest);
    n = frame_size(from);
    while (n < rest && n + frame_size(from + n) <= most)
        n += frame_size(from + n);
    return slice_make(from, n);
}

/* --- shared frames ------------------------------------------------------------------------------------------------ */

struct shared_frames *shared_frames_build(enum frame_type type, struct slice payload)
{
    size_t fragments = payload.len / FRAGMENT + 1;
    struct shared_frames *f = malloc(sizeof(*f) + payload.len + fragments * HEADER_MAX);
    if (!f)
        return NULL;
    f->all = NULL;
    f->refs = 1;
    f->home = NULL;
    f->compressed = NULL;
    f->len = 0;
    unsigned first = (unsigned)type;
    do {
        size_t n = payload.len < FRAGMENT ? payload.len : FRAGMENT;
        f->len += put_frame_header(f->bytes + f->len, first | (n == payload.len ? FINAL : 0), n);
        if (n)
            memcpy(f->bytes + f->len, payload.ptr, n);
        f->len += n;
        payload = slice_make(payload.ptr + n, payload.len - n);
        first = FRAME_CONTINUATION;
    } while (payload.len);
    return f;
}

static void keep_shared(struct client_bufs *all, size_t more)
{
    client_bufs_keep(all, more);
    all->unsent.used += more;
}

void shared_frames_count(struct client_bufs *all, struct shared_frames *f)
{
    f->all = all;
    keep_shared(all, f->len);
}

struct shared_frames *shared_frames_new(struct client_bufs *all, enum frame_type type, struct slice payload)
{
    struct shared_frames *f = shared_frames_build(type, payload);
    if (f)
        shared_frames_count(all, f);
    return f;
}

/* The number of the frame with the byte at this offset. All frames but the last have one size. */
static size_t frame_index(size_t offset)
{
    return offset / (FRAME_HEADER + FRAGMENT);
}

struct slice shared_frames_compressed(const struct shared_frames *f, size_t index)
{
    return f->compressed ? f->compressed[index] : SLICE_NONE;
}

void shared_frames_keep_compressed(struct shared_frames *f, size_t index, struct slice frame)
{
    if (!f->compressed)
        f->compressed = calloc(frame_index(f->len - 1) + 1, sizeof(*f->compressed));
    char *copy = f->compressed ? malloc(frame.len) : NULL;
    if (!copy)
        return;
    f->compressed[index] = slice_make(memcpy(copy, frame.ptr, frame.len), frame.len);
    keep_shared(f->all, frame.len);
}

void shared_frames_unref(struct shared_frames *f)
{
    if (!f || --f->refs > 0)
        return;
    if (f->home)
        *f->home = NULL;
    for (size_t i = 0; f->compressed && i <= frame_index(f->len - 1); i++) {
        keep_shared(f->all, -f->compressed[i].len);
        free((void *)f->compressed[i].ptr);
    }
    free(f->compressed);
    keep_shared(f->all, -f->len);
    free(f);
}

size_t client_buf_share(struct client_buf *cb, struct shared_frames *f)
{
    size_t from = cb->frame_open ? cb->open : cb->b.len;
    if (cb->frame_open && !end_frame(cb, FRAME_TEXT))
        return 0;
    const struct shared_ref ref = {f, cb->b.len};
    buf_add(&cb->shared, &ref, sizeof(ref));
    if (!buf_ok(&cb->shared)) {
        buf_truncate(&cb->shared, cb->shared.len);
        buf_truncate(&cb->b, from);
        return 0;
    }
    f->refs++;
    cb->shared_left += f->len;
    return added(cb, cb->b.len - from + f->len);
}

/* --- sending ------------------------------------------------------------------------------------------------------ */

/* The next frames that lie together. */
static struct slice frames_at(const struct client_buf *cb, struct send_point at, size_t most)
{
    size_t end = cb->b.len;
    if (at.shared < shared_count(cb)) {
        const struct shared_ref *ref = shared_at(cb, at.shared);
        if (ref->at == at.own)
            return whole_frames(ref->frames->bytes + at.in_shared, ref->frames->len - at.in_shared, most);
        end = ref->at;
    }
    return end > at.own ? whole_frames(cb->b.data + at.own, end - at.own, most) : SLICE_NONE;
}

/* Goes past n bytes that lie together. Returns the shared frames that are done with it, or NULL. */
static struct shared_frames *step(const struct client_buf *cb, struct send_point *at, size_t n)
{
    const struct shared_ref *ref = at->shared < shared_count(cb) ? shared_at(cb, at->shared) : NULL;
    if (!ref || ref->at != at->own) {
        at->own += n;
        return NULL;
    }
    at->in_shared += n;
    if (at->in_shared < ref->frames->len)
        return NULL;
    at->in_shared = 0;
    at->shared++;
    return ref->frames;
}

struct queued_frame client_buf_peek(const struct client_buf *cb)
{
    struct slice whole = frames_at(cb, cb->sent, 0);
    const uint8_t *p = (const uint8_t *)whole.ptr;
    assert_always(p);
    size_t header = p[1] < 126 ? 2 : p[1] == 126 ? FRAME_HEADER : HEADER_MAX;
    struct queued_frame f = {.whole = whole, .payload = slice_make(p + header, whole.len - header), .first = p[0]};
    if (cb->sent.shared < shared_count(cb) && shared_at(cb, cb->sent.shared)->at == cb->sent.own) {
        f.shared = shared_at(cb, cb->sent.shared)->frames;
        f.index = frame_index(cb->sent.in_shared);
    }
    return f;
}

/* Small frames that lie apart leave together, and with what follows: a system call costs more than copying them. */
struct slice client_buf_next(struct client_bufs *all, const struct client_buf *cb, size_t most)
{
    struct send_point at = cb->sent;
    struct slice next = frames_at(cb, at, most);
    if (next.len == client_buf_left(cb) || next.len > GATHER_BYTES)
        return next;
    buf_reset(&all->gathered);
    while (next.len && (next.len <= GATHER_BYTES || all->gathered.len <= GATHER_BYTES) &&
           all->gathered.len + next.len <= most) {
        buf_add_slice(&all->gathered, next);
        step(cb, &at, next.len);
        next = frames_at(cb, at, most);
    }
    return buf_ok(&all->gathered) ? buf_slice(&all->gathered) : frames_at(cb, cb->sent, most);
}

void client_buf_sent(struct client_buf *cb, size_t n)
{
    while (n > 0) {
        struct slice part = frames_at(cb, cb->sent, SIZE_MAX);
        size_t some = part.len < n ? part.len : n, own = cb->sent.own;
        assert_always(some > 0);
        shared_frames_unref(step(cb, &cb->sent, some));
        if (cb->sent.own == own)
            cb->shared_left -= some;
        n -= some;
    }
    if (cb->shared_left == 0 && cb->shared.len)
        forget_shared(cb);
}

static void compact_shared(struct client_buf *cb)
{
    size_t done = cb->sent.shared * sizeof(struct shared_ref);
    if (done < KEEP_BYTES || done < cb->shared.len / 2)
        return;
    buf_consume(&cb->shared, done);
    cb->sent.shared = 0;
}

/* The budgets count a buffer's length, so it must not keep the pages of what it once held. */
static void release_room(struct buf *b)
{
    size_t needed = b->len > CLIENT_BUF_CHUNK ? b->len : CLIENT_BUF_CHUNK;
    uint8_t *data = b->cap / 2 >= needed ? realloc(b->data, needed) : NULL;
    if (!data)
        return;
    b->data = data;
    b->cap = needed;
}

void client_buf_watch(struct client_bufs *all, struct client_buf *cb, const struct unsent_ops *ops)
{
    unsent_watch(&all->unsent, &cb->reader, cb->b.len + cb->shared.len, client_buf_left(cb), ops);
}

void client_buf_compact(struct client_bufs *all, struct client_buf *cb)
{
    size_t sent = cb->sent.own;
    if (cb->reader.ops)
        client_buf_watch(all, cb, cb->reader.ops);
    compact_shared(cb);
    if (sent < CLIENT_BUF_CHUNK || sent < cb->b.len / 2)
        return;
    buf_consume(&cb->b, sent);
    release_room(&cb->b);
    for (uint32_t i = cb->sent.shared; i < shared_count(cb); i++)
        ((struct shared_ref *)(void *)cb->shared.data)[i].at -= sent;
    cb->sent.own = 0;
    client_buf_count(all, cb);
}

void client_buf_drop_unsent(struct client_buf *cb)
{
    forget_shared(cb);
    buf_truncate(&cb->b, cb->sent.own);
    release_room(&cb->b);
    cb->compressed = 0;
}
