/*
 * fake_cluster_functions.h: the functions of cluster.c and dist_link.c, on the structs of fake_cluster.h. The file that
 * includes this defines the three functions below, which say what becomes of packets.
 */
#ifndef BEAMGATE_FAKE_CLUSTER_FUNCTIONS_H
#define BEAMGATE_FAKE_CLUSTER_FUNCTIONS_H

#include "fake_cluster.h"

/* Prepares l->out for a packet on a link that is up. Returns false to refuse it, as if too much waited. */
static bool on_packet_begin(struct dist_link *l, enum link_urgency urgency);
/* Takes the packet in l->out, and returns the result of dist_link_commit(). */
static int on_packet(struct dist_link *l);
/* Hears that the gateway has closed the link. */
static void on_link_close(struct dist_link *l, const char *reason);

struct slice dist_link_node(const struct dist_link *l)
{
    return slice_str(l->name);
}

uint64_t dist_link_flags(const struct dist_link *l)
{
    return l->flags;
}

handle_t dist_link_handle(const struct dist_link *l)
{
    return l->handle;
}

uint64_t dist_link_packets_in(const struct dist_link *l)
{
    (void)l;
    return 0;
}

uint32_t dist_link_creation(const struct dist_link *l)
{
    (void)l;
    return 1;
}

bool dist_link_is_otp_29(const struct dist_link *l)
{
    return l->otp_29;
}

bool dist_link_is_gateway(const struct dist_link *l)
{
    (void)l;
    return false;
}

bool dist_link_is_hidden(const struct dist_link *l)
{
    return l->hidden;
}

uint64_t dist_link_position(const struct dist_link *l)
{
    (void)l;
    return 0;
}

bool dist_link_has_checked(const struct dist_link *l)
{
    (void)l;
    return false;
}

bool dist_link_keeps(const struct dist_link *l, uint64_t position)
{
    (void)position;
    return l->keeps;
}

struct buf *dist_link_begin(struct dist_link *l, enum link_urgency urgency)
{
    assert_always(!l->writing);
    l->writing = l->up && !l->closed && on_packet_begin(l, urgency);
    return l->writing ? &l->out : NULL;
}

int dist_link_commit(struct dist_link *l)
{
    assert_always(l->writing);
    l->writing = false;
    return on_packet(l);
}

void dist_link_abort(struct dist_link *l)
{
    assert_always(l->writing);
    l->writing = false;
}

void dist_link_close(struct dist_link *l, const char *reason)
{
    assert_always(reason != NULL);
    l->closed = true;
    on_link_close(l, reason);
}

bool cluster_next_missing(const struct cluster *c, size_t *pos, struct missing_node *m)
{
    *m = c->missing;
    return m->node.len > 0 && (*pos)++ == 0;
}

bool cluster_want(struct cluster *c, struct slice node, bool now)
{
    (void)now;
    slice_cstr(node, c->wanted, sizeof(c->wanted));
    return false;
}

bool cluster_expects(const struct cluster *c, struct slice node)
{
    (void)c;
    (void)node;
    return false;
}

struct dist_link *cluster_link(const struct cluster *c, struct slice node)
{
    for (unsigned i = 0; i < FAKE_LINKS; i++)
        if (c->link[i].up && slice_is(node, c->link[i].name))
            return (struct dist_link *)&c->link[i];
    return NULL;
}

struct dist_link *cluster_link_by_handle(const struct cluster *c, handle_t h)
{
    for (unsigned i = 0; i < FAKE_LINKS; i++)
        if (c->link[i].up && c->link[i].handle == h)
            return (struct dist_link *)&c->link[i];
    return NULL;
}

struct dist_link *cluster_next_link(const struct cluster *c, uint32_t *pos)
{
    while (*pos < FAKE_LINKS) {
        unsigned i = (*pos)++;
        if (c->link[i].up)
            return (struct dist_link *)&c->link[i];
    }
    return NULL;
}

#endif
