/*
 * guest.c: see guest.h. Clients who wait until the host of their path has said whether they may come in.
 */
#include "edge/guest.h"

#include <stdlib.h>

enum { WAITING_MAX = 100000 };

void guests_init(struct guests *gs)
{
    slots_init(&gs->waiting, WAITING_MAX);
}

void guests_free(struct guest_waiting *w)
{
    if (w)
        identity_fini(&w->up.who);
    free(w);
}

void guests_fini(struct guests *gs)
{
    uint32_t pos = 0;
    struct guest_waiting *w;
    while ((w = slots_next(&gs->waiting, &pos, NULL)) != NULL)
        guests_free(w);
    slots_fini(&gs->waiting);
}

struct guest_waiting *guests_take(struct guests *gs, uint64_t ticket)
{
    return slots_remove(&gs->waiting, ticket);
}

uint64_t guests_ask(struct guests *gs, const struct http_head *h, const struct client_source *from, struct upgrade *up,
                    unsigned *status)
{
    struct guest_waiting *w = up->key.len <= sizeof(w->key) ? calloc(1, sizeof(*w)) : NULL;
    uint64_t ticket = w ? slots_add(&gs->waiting, w) : HANDLE_NONE;
    *status = 503;
    if (ticket != HANDLE_NONE)
        w->asked = gs->ops->connect(gs->ops->ctx, up->host, h, from, ticket, status);
    if (ticket == HANDLE_NONE || w->asked == HANDLE_NONE) {
        slots_remove(&gs->waiting, ticket);
        free(w);
        return HANDLE_NONE;
    }
    if (up->key.len)
        memcpy(w->key, up->key.ptr, up->key.len);
    w->up = *up;
    w->up.key = slice_make(w->key, up->key.len);
    identity_init(&up->who);
    return ticket;
}

void guests_hold(struct guests *gs, uint64_t ticket, handle_t client)
{
    struct guest_waiting *w = slots_get(&gs->waiting, ticket);
    if (w && client != HANDLE_NONE)
        w->client = client;
    else
        guests_forget(gs, ticket);
}

void guests_forget(struct guests *gs, uint64_t ticket)
{
    struct guest_waiting *w = guests_take(gs, ticket);
    if (!w)
        return;
    gs->ops->forget(gs->ops->ctx, w->asked);
    guests_free(w);
}
