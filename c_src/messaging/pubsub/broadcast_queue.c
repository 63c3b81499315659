/*
 * broadcast_queue.c: see broadcast_queue.h. Each node has a queue of its own, and is asked about several broadcasts at a time,
 * so that their rate does not depend on how far away it is.
 *
 * Invariant: a sender exists while something of it waits, and its node is being asked about the first of that.
 */
#include "messaging/pubsub/broadcast_queue.h"

#include <stdlib.h>

#include "codec/json/json.h"
#include "functions/rules/node_json.h"

#define ANSWER_US UINT64_C(5000000)

enum { CALLS_AT_ONCE = 64 }; /* to one node */

static const char no_room[] = "too many wait for the JSON of others";

/* A node of which broadcasts wait. */
struct sender {
    struct list node;
    struct broadcast_queue *queue;
    struct list begun;  /* those that it has been asked about, or need not be */
    struct list behind; /* the others */
    uint32_t calls;
    size_t bytes;
    struct slice name;
};

struct waiting {
    struct list node;
    struct sender *from;
    struct broadcast m;
    bool encode;
    uint64_t since_us;
    handle_t call;
    enum node_json_step json_step; /* see node_json_ask() */
    const char *refusal; /* why it does not reach clients */
    char *json;          /* the payload, once it has come, or the text of the refusal */
    size_t size;
    char bytes[]; /* what the slices point to */
};

static struct waiting *first_of(const struct list *all)
{
    return list_empty(all) ? NULL : container_of(all->next, struct waiting, node);
}

/* A node may have as much as is still free (asker.h): one that hangs leaves room for the others. */
static bool has_room(const struct sender *s, size_t n)
{
    return s->bytes + n <= s->queue->max_bytes - s->queue->bytes;
}

static void count_bytes(struct waiting *w, size_t n)
{
    w->size += n;
    w->from->bytes += n;
    w->from->queue->bytes += n;
}

static void free_waiting(struct waiting *w)
{
    remote_call_cancel(w->from->queue->calls, w->call);
    count_bytes(w, -w->size);
    list_remove(&w->node);
    free(w->json);
    free(w);
}

static struct sender *find_sender(const struct broadcast_queue *q, struct slice node)
{
    list_each (s, struct sender, node, &q->senders)
        if (slice_eq(s->name, node))
            return s;
    return NULL;
}

static struct sender *new_sender(struct broadcast_queue *q, struct slice node)
{
    struct sender *s = calloc(1, sizeof(*s) + node.len);
    if (!s)
        return NULL;
    char *at = (char *)(s + 1);
    s->queue = q;
    s->name = slice_keep(&at, node);
    list_init(&s->begun);
    list_init(&s->behind);
    list_append(&q->senders, &s->node);
    return s;
}

static void free_sender(struct sender *s)
{
    list_append_all(&s->begun, &s->behind);
    while (!list_empty(&s->begun))
        free_waiting(first_of(&s->begun));
    list_remove(&s->node);
    free(s);
}

static void on_json(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value);

static bool ask(struct waiting *w)
{
    const struct call_ops ops = remote_calls_ops(w->from->queue->calls, CALL_REX);
    const struct node_json_call call = {
        .kind = NODE_JSON_PAYLOAD, .terms = w->m.payload, .timeout_us = ANSWER_US, .done = on_json, .owner = w};
    w->call = node_json_ask(&ops, w->from->name, &call, &w->json_step);
    w->from->calls += w->call != HANDLE_NONE;
    return w->call != HANDLE_NONE;
}

static void ask_more(struct sender *s)
{
    struct waiting *w;
    while (s->calls < CALLS_AT_ONCE && (w = first_of(&s->behind)) != NULL) {
        if (w->encode && !ask(w)) {
            if (s->calls)
                return; /* there may be room after the next answer */
            w->refusal = "its node cannot be asked for its JSON";
        }
        list_append(&s->begun, list_pop(&s->behind));
    }
}

/* As far as answers have come. The sender goes with the last. */
static void go_on(struct sender *s)
{
    const struct broadcast_queue *q = s->queue;
    struct waiting *w;
    ask_more(s);
    while ((w = first_of(&s->begun)) != NULL && w->call == HANDLE_NONE) {
        if (w->refusal)
            q->refuse(q->ctx, s->name, &w->m, w->refusal);
        else
            q->deliver(q->ctx, &w->m);
        free_waiting(w);
    }
    if (!w)
        free_sender(s);
}

/* The first goes out at once; others keep their JSON until it is their turn. */
static void take_json(struct waiting *w, struct slice json)
{
    if (w == first_of(&w->from->begun)) {
        w->m.payload = json;
    } else if (has_room(w->from, json.len) && (w->json = slice_dup(json)) != NULL) {
        w->m.payload = slice_make(w->json, json.len);
        count_bytes(w, json.len);
    } else {
        w->refusal = no_room;
    }
}

static void keep_refusal(struct waiting *w, const char *why)
{
    size_t len = strlen(why);
    w->json = has_room(w->from, len) ? slice_dup(slice_str(why)) : NULL;
    w->refusal = w->json ? w->json : no_room;
    count_bytes(w, w->json ? len : 0);
}

static void on_json(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct err e = {.text = "its node cannot be asked for its JSON"};
    struct waiting *w = owner;
    struct slice json;
    (void)tag;
    w->call = HANDLE_NONE;
    w->from->calls--;
    int rc = node_json_read(outcome, value, &w->json_step, &json, &e);
    if (rc == BG_EMORE && ask(w))
        return;
    if (rc == BG_OK && json_kind(json) == JSON_OBJECT)
        take_json(w, json);
    else
        keep_refusal(w, rc == BG_OK ? "its JSON is no object" : e.text);
    go_on(w->from);
}

bool broadcast_queue_holds(const struct broadcast_queue *q, struct slice node)
{
    return find_sender(q, node);
}

static bool add_waiting(struct sender *s, const struct broadcast *m, bool encode)
{
    size_t size = sizeof(struct waiting) + m->topic.len + m->event.len + m->payload.len;
    struct waiting *w = has_room(s, size) ? malloc(size) : NULL;
    if (!w)
        return false;
    char *at = w->bytes;
    *w = (struct waiting){.from = s, .encode = encode, .since_us = s->queue->timers->now_us, .m = *m};
    w->m.topic = slice_keep(&at, m->topic);
    w->m.event = slice_keep(&at, m->event);
    w->m.payload = slice_keep(&at, m->payload);
    list_append(&s->behind, &w->node);
    count_bytes(w, size);
    return true;
}

void broadcast_queue_put(struct broadcast_queue *q, struct slice node, const struct broadcast *m, bool encode)
{
    struct sender *s = find_sender(q, node);
    if (!s)
        s = new_sender(q, node);
    if (!s || !add_waiting(s, m, encode))
        q->refuse(q->ctx, node, m, no_room);
    if (s)
        go_on(s);
}

uint64_t broadcast_queue_since(const struct broadcast_queue *q)
{
    uint64_t since = UINT64_MAX;
    list_each (s, const struct sender, node, &q->senders) {
        uint64_t first = container_of(s->begun.next, struct waiting, node)->since_us;
        since = first < since ? first : since;
    }
    return since;
}

void broadcast_queue_init(struct broadcast_queue *q)
{
    list_init(&q->senders);
    q->bytes = 0;
}

void broadcast_queue_fini(struct broadcast_queue *q)
{
    while (!list_empty(&q->senders))
        free_sender(container_of(q->senders.next, struct sender, node));
}
