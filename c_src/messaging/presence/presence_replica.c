/*
 * presence_replica.c: see presence_replica.h.
 *
 * Each node counts its own changes. A presence is known by the clock of its join, its tag; what a node has told is known by
 * the last clock of it. So a gap is seen at once, and asked for.
 */
#include <stdlib.h>

#include "presence_replica_internal.h"

static struct presence *join(struct presence_replica *r, struct slice value)
{
    int rc;
    struct presence *p = holding_add(r, &r->has, &r->untold, r->clock + 1, value, &rc);
    r->clock += p != NULL;
    return p;
}

struct presence *presence_replica_adopt(struct presence_replica *r, const struct presence *p)
{
    return join(r, p->value);
}

struct presence *presence_replica_join(struct presence_replica *r, struct slice pid, struct slice topic, struct slice key,
                                       struct slice meta)
{
    struct buf *b = &r->value;
    buf_reset(b);
    term_put_tuple(b, 4);
    term_put_raw(b, pid);
    term_put_binary(b, topic);
    term_put_binary(b, key);
    term_put_raw(b, meta);
    return buf_ok(b) ? join(r, buf_slice(b)) : NULL;
}

struct presence_replica *presence_replica_new(const struct presence_replica_options *o)
{
    struct presence_replica *r = calloc(1, sizeof(*r));
    if (!r)
        return NULL;
    r->o = *o;
    holding_init(&r->has);
    list_init(&r->untold);
    list_init(&r->others);
    list_init(&r->letters);
    list_init(&r->leaving);
    map_init(&r->topics);
    term_put_tuple(&r->me, 2);
    term_put_atom_slice(&r->me, o->node);
    term_put_int(&r->me, o->vsn);
    if (buf_ok(&r->me))
        return r;
    presence_replica_free(r);
    return NULL;
}

static void say_nothing(void *ctx, struct presence *p, bool joined)
{
    (void)ctx;
    (void)p;
    (void)joined;
}

void presence_replica_free(struct presence_replica *r)
{
    uint32_t work = UINT32_MAX;
    if (!r)
        return;
    r->o.changed = say_nothing;
    presence_forget_others(r);
    list_append_all(&r->has.all, &r->untold);
    holding_empty(r, &r->has);
    presence_leaving(r, &work);
    map_fini(&r->topics);
    struct buf *const bufs[] = {&r->me, &r->goners, &r->out, &r->text, &r->value};
    for (size_t i = 0; i < ARRAY_SIZE(bufs); i++)
        buf_fini(bufs[i]);
    free(r);
}
