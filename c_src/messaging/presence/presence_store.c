/*
 * presence_store.c: who is in a topic, as the replica keeps them: by node and clock for the nodes, by topic for clients, each
 * with its key and meta as JSON.
 */
#include <stdlib.h>

#include "base/log.h"
#include "codec/json/json.h"
#include "codec/term/transcode.h"
#include "presence_replica_internal.h"

enum { TOPIC_BYTES = 768 /* with a small map */ };

struct topic {
    struct list members; /* those with the same key stand together */
    struct map by_key;   /* one of each */
    uint32_t len;
    char text[];
};

void presence_release(struct presence *p)
{
    if (--p->refs)
        return;
    p->budget->bytes -= p->size + p->extra.cap;
    buf_fini(&p->extra);
    free(p);
}

bool presence_extra(struct presence *p, struct slice text)
{
    struct presence_budget *b = p->budget;
    b->bytes -= p->extra.cap;
    buf_fini(&p->extra);
    if (text.len && b->bytes + text.len <= b->max_bytes)
        buf_add_slice(&p->extra, text);
    if (!buf_ok(&p->extra))
        buf_fini(&p->extra);
    b->bytes += p->extra.cap;
    return p->extra.len == text.len;
}

/* {Pid, Topic, Key, Meta}. */
struct fields {
    struct term_pid pid;
    struct slice topic, key, meta;
};

static int read_fields(struct slice value, struct fields *f)
{
    struct term_reader t = term_reader(value);
    if (!term_read_tuple_of(&t, 4) || term_read_pid(&t, &f->pid) != BG_OK || term_read_binary(&t, &f->topic) != BG_OK ||
        term_skip(&t, &f->key) != BG_OK || term_peek(&t) != TERM_MAP)
        return BG_EINVAL;
    return term_skip(&t, &f->meta);
}

int presence_check_value(struct slice value)
{
    struct fields f;
    return read_fields(value, &f);
}

struct slice presence_value_topic(struct slice value)
{
    struct fields f;
    return read_fields(value, &f) == BG_OK ? f.topic : SLICE_NONE;
}

void presence_log_no_room(const struct presence_budget *b, struct slice topic)
{
    log_limited(LOG_WARNING, "pubsub", "no room for a presence, which is not shown",
                "topic=%s bytes=%zu hint=\"raise limits.max_presence_bytes\"", log_text(topic), b->bytes);
}

/* What Elixir's to_string/1 makes of the usual keys (T-004). */
static int put_key(struct buf *out, struct slice key)
{
    struct slice text;
    switch (term_kind(key)) {
    case TERM_BINARY:
    case TERM_ATOM:
        return !term_text(key, &text) ? BG_EINVAL : json_put_string(out, term_is_nil(key) ? SLICE_NONE : text);
    case TERM_INT:
    case TERM_BIG:
    case TERM_FLOAT: {
        buf_putc(out, '"');
        int rc = term_to_json(key, out, NULL, NULL);
        buf_putc(out, '"');
        return rc;
    }
    default: return BG_EINVAL;
    }
}

/* A meta that is no JSON is told by its reference alone: that somebody is there is worth telling. */
static int put_meta(struct buf *out, struct slice meta)
{
    size_t at = out->len;
    struct slice ref, text;
    if (!term_map_get(meta, "phx_ref", &ref) || term_kind(ref) != TERM_BINARY || !term_text(ref, &text))
        return BG_EINVAL;
    if (term_to_json(meta, out, NULL, NULL) == BG_OK)
        return BG_OK;
    buf_truncate(out, at);
    buf_puts(out, "{\"phx_ref\":");
    int rc = json_put_string(out, text);
    buf_putc(out, '}');
    return rc;
}

/* NULL: with *rc BG_EINVAL, no client can be told of it; BG_ELIMIT or BG_ENOMEM. */
static struct presence *presence_new(struct presence_replica *r, struct slice value, int *rc)
{
    struct fields f;
    struct presence_budget *b = r->o.budget;
    buf_reset(&r->text);
    *rc = read_fields(value, &f);
    if (*rc == BG_OK)
        *rc = put_key(&r->text, f.key);
    size_t key_len = r->text.len;
    if (*rc == BG_OK)
        *rc = put_meta(&r->text, f.meta);
    if (!buf_ok(&r->text))
        *rc = BG_ENOMEM;
    size_t size = sizeof(struct presence) + f.topic.len + r->text.len + value.len;
    if (*rc == BG_OK && b->bytes + size > b->max_bytes)
        *rc = BG_ELIMIT;
    struct presence *p = *rc == BG_OK ? calloc(1, size) : NULL;
    if (!p) {
        *rc = *rc == BG_OK ? BG_ENOMEM : *rc;
        return NULL;
    }
    char *at = (char *)(p + 1);
    p->topic = slice_keep(&at, f.topic);
    p->key = slice_keep(&at, slice_make(r->text.data, key_len));
    p->meta = slice_keep(&at, slice_make(r->text.data + key_len, r->text.len - key_len));
    p->value = slice_keep(&at, value);
    p->budget = b;
    p->size = size;
    p->refs = 1;
    b->bytes += size;
    list_init(&p->in_topic);
    list_init(&p->of_node);
    return p;
}

static struct slice clock_key(const uint64_t *clock)
{
    return slice_make(clock, sizeof(*clock));
}

void holding_init(struct holding *h)
{
    map_init(&h->by_clock);
    list_init(&h->all);
}

struct presence *holding_get(const struct holding *h, uint64_t clock)
{
    return map_get(&h->by_clock, clock_key(&clock));
}

static struct topic *topic_of(struct presence_replica *r, struct slice text)
{
    struct topic *t = map_get(&r->topics, text);
    if (t)
        return t;
    t = malloc(sizeof(*t) + text.len);
    if (!t)
        return NULL;
    list_init(&t->members);
    map_init(&t->by_key);
    t->len = (uint32_t)text.len;
    memcpy(t->text, text.ptr, text.len);
    if (map_put(&r->topics, slice_make(t->text, t->len), t) == BG_OK) {
        r->o.budget->bytes += TOPIC_BYTES + t->len;
        return t;
    }
    free(t);
    return NULL;
}

static void topic_drop_empty(struct presence_replica *r, struct slice text)
{
    struct topic *t = map_get(&r->topics, text);
    if (!t || !list_empty(&t->members))
        return;
    map_del(&r->topics, text);
    map_fini(&t->by_key);
    r->o.budget->bytes -= TOPIC_BYTES + t->len;
    free(t);
}

static int enter_topic(struct topic *t, struct presence *p)
{
    struct presence *same = map_get(&t->by_key, p->key);
    if (!same && map_put(&t->by_key, p->key, p) != BG_OK)
        return BG_ENOMEM;
    list_append(same ? same->in_topic.next : &t->members, &p->in_topic);
    return BG_OK;
}

/* The next one in that direction, if it has the same key. */
static struct presence *neighbour(const struct topic *t, const struct presence *p, struct list *at)
{
    struct presence *q = at == &t->members ? NULL : container_of(at, struct presence, in_topic);
    return q && slice_eq(q->key, p->key) ? q : NULL;
}

static void leave_topic(struct presence_replica *r, struct presence *p)
{
    struct topic *t = map_get(&r->topics, p->topic);
    if (map_get(&t->by_key, p->key) == p) {
        struct presence *q = neighbour(t, p, p->in_topic.next);
        q = q ? q : neighbour(t, p, p->in_topic.prev);
        map_del(&t->by_key, p->key);
        assert_always(!q || map_put(&t->by_key, q->key, q) == BG_OK); /* in the place that has become free */
    }
    list_remove(&p->in_topic);
    topic_drop_empty(r, p->topic);
}

struct presence *holding_add(struct presence_replica *r, struct holding *h, struct list *among, uint64_t clock,
                             struct slice value, int *rc)
{
    struct presence *p = presence_new(r, value, rc);
    if (!p)
        return NULL;
    struct topic *t = topic_of(r, p->topic);
    p->clock = clock;
    p->seen = r->seen;
    if (!t || map_put(&h->by_clock, clock_key(&p->clock), p) != BG_OK || enter_topic(t, p) != BG_OK) {
        map_del(&h->by_clock, clock_key(&p->clock));
        topic_drop_empty(r, p->topic);
        presence_release(p);
        *rc = BG_ENOMEM;
        return NULL;
    }
    list_append(among, &p->of_node);
    r->o.changed(r->o.ctx, p, true);
    return p;
}

static void say_left(struct presence_replica *r, struct presence *p)
{
    list_remove(&p->of_node);
    leave_topic(r, p);
    r->o.changed(r->o.ctx, p, false);
    presence_release(p);
}

void holding_leave(struct presence_replica *r, struct holding *h, struct presence *p)
{
    map_del(&h->by_clock, clock_key(&p->clock));
    say_left(r, p);
}

void holding_empty(struct presence_replica *r, struct holding *h)
{
    map_fini(&h->by_clock);
    map_init(&h->by_clock);
    list_append_all(&r->leaving, &h->all);
}

void presence_leaving(struct presence_replica *r, uint32_t *work)
{
    for (; *work && !list_empty(&r->leaving); --*work)
        say_left(r, container_of(r->leaving.next, struct presence, of_node));
}

struct presence *presence_replica_next(const struct presence_replica *r, struct slice topic, const struct presence *p)
{
    const struct topic *t = map_get(&r->topics, topic);
    if (!t)
        return NULL;
    struct list *next = p ? p->in_topic.next : t->members.next;
    return next == &t->members ? NULL : container_of(next, struct presence, in_topic);
}
