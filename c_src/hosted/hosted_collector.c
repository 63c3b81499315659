/*
 * hosted_collector.c: takes the batches of a node's collector. A frame crosses the link once and is then named by its
 * number, so the frames since the last `forget` are kept here. A large one exists once for all its clients.
 * A frame that is named again is a broadcast, which is written in slices (W-072).
 */
#include "frames.h"
#include "move.h"

#include <stdlib.h>

enum {
    KNOWN_MAX = 1024,
    KNOWN_BYTES_MAX = 16 * 1024 * 1024, /* limit, which one last frame may exceed */
    KEEP_BYTES = 256 * 1024,
    SHARED_FROM = 1024,
    CONTROL_MAX = 125
};

struct known_frame {
    size_t at, len;
    struct shared_frames *shared; /* NULL while no client has them */
    enum frame_type type;
    bool may_end;
    bool is_searched;
    bool may_reply; /* valid once the frame is searched */
    bool held;      /* whether this batch has a reference to shared */
};

struct known_frames {
    struct buf bytes;
    uint32_t count;
    bool any_held;
    struct known_frame at[KNOWN_MAX];
};

static void release_shared(struct known_frames *known)
{
    for (uint32_t i = 0; known->any_held && i < known->count; i++) {
        if (known->at[i].held)
            shared_frames_unref(known->at[i].shared);
        known->at[i].held = false;
    }
    known->any_held = false;
}

static void forget(struct known_frames *known)
{
    release_shared(known);
    for (uint32_t i = 0; i < known->count; i++)
        if (known->at[i].shared)
            known->at[i].shared->home = NULL;
    known->count = 0;
    buf_shrink(&known->bytes, KEEP_BYTES);
}

void collector_forget(struct app_node *n)
{
    if (!n->known)
        return;
    forget(n->known);
    buf_fini(&n->known->bytes);
    free(n->known);
    n->known = NULL;
}

static struct known_frame *remember(struct known_frames *known, const struct item *it)
{
    if (known->count == KNOWN_MAX || known->bytes.len > KNOWN_BYTES_MAX)
        return NULL;
    struct known_frame *f = &known->at[known->count++];
    *f = (struct known_frame){.at = known->bytes.len, .len = it->bytes.len, .type = it->type};
    f->may_end = it->type == FRAME_TEXT && topics_may_end(it->bytes);
    buf_add_slice(&known->bytes, it->bytes);
    return buf_ok(&known->bytes) ? f : NULL;
}

/* The batch holds a reference, because a fast client lets go of a large frame before the next one gets it. */
static struct shared_frames *share(struct known_frames *known, struct known_frame *f, struct slice payload,
                                   const struct transport *t)
{
    if (f->held)
        return f->shared;
    if (f->shared) {
        f->shared->refs++;
    } else {
        f->shared = shared_frames_new(&t->shared->bufs, f->type, payload);
        if (!f->shared)
            return NULL;
        f->shared->home = &f->shared;
    }
    f->held = known->any_held = true;
    return f->shared;
}

/* Clients with equal topics and refs get equal replies, which then come like a broadcast. So a broadcast is searched
 * once, and not read for each client that waits for a reply. */
static bool broadcast_may_reply(struct known_frame *f, struct slice payload)
{
    if (!f->is_searched)
        f->may_reply = topics_may_reply(f->type == FRAME_BINARY, payload);
    f->is_searched = true;
    return f->may_reply;
}

static void deliver(struct known_frames *known, struct known_frame *f, struct exchange *x, bool repeated)
{
    if (!x || !x->upgraded)
        return;
    struct slice payload = f->len ? slice_make(known->bytes.data + f->at, f->len) : SLICE_NONE;
    struct hosted_client *c = container_of(x, struct hosted_client, x);
    if (f->type >= FRAME_CLOSE && f->len > CONTROL_MAX) {
        transport_close(c->transport, CLOSE_SERVER_ERROR);
        return;
    }
    bool shared = f->len >= (repeated ? SHARED_FROM : CLIENT_BUF_CHUNK);
    bool may_reply = c->replies_due && (!repeated || broadcast_may_reply(f, payload));
    struct transports *all = c->transport->shared;
    transports_fan_out(all, repeated);
    frames_to_client(c, f->type, payload, shared ? share(known, f, payload, c->transport) : NULL, f->may_end,
                     may_reply);
    transports_fan_out(all, false);
}

/* Nothing of the request has run, so another node may get it. */
static void on_unavailable(struct exchange *x, struct app_node *n)
{
    handle_t id = x->id;
    list_remove(&x->link); /* So node_closes() does not fail it. */
    node_closes(n, "its endpoint does not run");
    if (slots_get(&n->app->h->exchanges, id))
        exchange_try_another(x);
}

/* Gives an item that is no frame to its exchange, which may be NULL. Some also show that the node has closed. */
static void pass_item(struct exchange *x, struct app_node *n, const struct item *it)
{
    bool is_socket = x && x->upgraded;
    if (it->kind != ITEM_UNAVAILABLE)
        exchange_item(x, n, it);
    else if (x && !is_socket)
        on_unavailable(x, n);
    if (is_socket && it->kind == ITEM_LEAVING)
        node_closes(n, "it is stopping");
}

static bool take_item(struct app_node *n, const struct item *it)
{
    struct known_frames *known = n->known;
    if (it->kind == ITEM_FORGET) {
        forget(known);
        return true;
    }
    if (it->kind == ITEM_PROBED) {
        node_probed(n, it->number != 0);
        return true;
    }
    struct exchange *x = slots_get(&n->app->h->exchanges, it->id);
    if (x && x->node != n)
        x = NULL;
    if (it->kind != ITEM_FRAME && it->kind != ITEM_REPEAT) {
        pass_item(x, n, it);
        return true;
    }
    struct known_frame *f = NULL;
    if (it->kind == ITEM_FRAME)
        f = remember(known, it);
    else if (it->number < known->count)
        f = &known->at[it->number];
    if (f)
        deliver(known, f, x, it->kind == ITEM_REPEAT);
    return f != NULL;
}

void collector_take(struct app_node *n, struct term_reader items)
{
    struct item it;
    uint32_t count;
    if (!n->known)
        n->known = calloc(1, sizeof(*n->known));
    bool whole = n->known && term_read_list(&items, &count) == BG_OK;
    while (whole && count-- > 0)
        whole = item_read(&items, &it) && take_item(n, &it);
    if (whole)
        release_shared(n->known);
    else /* A frame may be lost, and the clients have to learn that. */
        node_restart(n, "what it has sent cannot be read");
}
