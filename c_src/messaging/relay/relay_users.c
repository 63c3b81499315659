/*
 * relay_users.c: members of relay groups who are connected wherever they are: they joined with nil in place of a
 * process, and get messages on all their sockets, those to come as well.
 *
 * For that the channels of users have to be known. Until somebody is such a member nothing is kept; then one walk over all
 * channels, in pieces, finds those that are there. Of each socket the channel that joined first gets the messages.
 */
#include "relay_groups_internal.h"

#include <stdlib.h>

#include "cluster/otp/process_state.h"

struct relay_user {
    struct list channels; /* in the order in which they joined */
    struct list wide;     /* his memberships of this kind */
    uint32_t len;
    char id[];
};

struct user_channel {
    struct list node;
    struct relay_user *user;
    handle_t channel;
    handle_t socket;
};

/* A member of this kind: member->wide. */
struct relay_wide {
    struct list node; /* in user->wide */
    struct list fresh;
    struct relay_user *user;
    struct relay_member *m;
};

/* ---- users --------------------------------------------------------------------------------------------- */

static struct relay_user *user_of(struct relay_groups *rg, struct slice id)
{
    struct relay_user *u = map_get(&rg->users, id);
    if (u)
        return u;
    u = calloc(1, sizeof(*u) + id.len);
    if (!u)
        return NULL;
    char *at = u->id;
    slice_keep(&at, id);
    u->len = (uint32_t)id.len;
    list_init(&u->channels);
    list_init(&u->wide);
    if (map_put(&rg->users, slice_make(u->id, u->len), u) == BG_OK)
        return u;
    free(u);
    return NULL;
}

static void release(struct relay_groups *rg, struct relay_user *u)
{
    if (!list_empty(&u->channels) || !list_empty(&u->wide))
        return;
    map_del(&rg->users, slice_make(u->id, u->len));
    free(u);
}

/* The oldest channel of a socket; NULL: it has none that is known. */
static struct user_channel *first_of(const struct relay_user *u, handle_t socket)
{
    list_each (c, struct user_channel, node, &u->channels)
        if (c->socket == socket)
            return c;
    return NULL;
}

/* ---- channels ------------------------------------------------------------------------------------------ */

static void connect_all(struct relay_groups *rg, const struct user_channel *c)
{
    for (struct list *it = c->user->wide.next; it != &c->user->wide; it = it->next)
        relay_groups_connect(rg, container_of(it, struct relay_wide, node)->m, c->channel);
}

static void add_channel(struct relay_groups *rg, handle_t channel, struct slice user)
{
    struct slice key = slice_make(&channel, sizeof(channel));
    if (user.len == 0 || map_get(&rg->user_channels, key))
        return;
    struct relay_user *u = user_of(rg, user);
    struct user_channel *c = u ? calloc(1, sizeof(*c)) : NULL;
    if (c)
        *c = (struct user_channel){.user = u, .channel = channel, .socket = process_row(rg->o.processes, channel).parent};
    if (!c || map_put(&rg->user_channels, slice_make(&c->channel, sizeof(channel)), c) != BG_OK) {
        free(c);
        if (u)
            release(rg, u);
        return;
    }
    bool is_first = !first_of(u, c->socket);
    list_append(&u->channels, &c->node);
    if (is_first)
        connect_all(rg, c);
}

void relay_users_joined(struct relay_groups *rg, handle_t channel, struct slice user)
{
    if (rg->knows_users)
        add_channel(rg, channel, user);
}

void relay_users_ended(struct relay_groups *rg, handle_t channel)
{
    struct user_channel *c = map_del(&rg->user_channels, slice_make(&channel, sizeof(channel)));
    if (!c)
        return;
    struct relay_user *u = c->user;
    bool was_first = first_of(u, c->socket) == c;
    list_remove(&c->node);
    /* Another channel of the socket takes its place, unless all end. */
    struct user_channel *next = was_first && rg->knows_users ? first_of(u, c->socket) : NULL;
    if (next)
        connect_all(rg, next);
    free(c);
    release(rg, u);
}

/* Those that were there before anybody asked. False: these were all. */
static bool find_channels(struct relay_groups *rg, uint32_t max)
{
    const struct client_ops clients = edge_client_ops(rg->o.edge);
    for (; max > 0; max--) {
        handle_t p = process_next(rg->o.processes, &rg->users_at);
        if (p == HANDLE_NONE)
            return false;
        const struct session *who = relay_groups_is_channel(rg, p) ? clients.session(clients.ctx, p) : NULL;
        if (who)
            add_channel(rg, p, who->user_id);
    }
    return true;
}

/* ---- members ------------------------------------------------------------------------------------------- */

static void forget(struct relay_groups *rg, struct relay_wide *w)
{
    w->m->wide = NULL;
    list_remove(&w->node);
    list_remove(&w->fresh);
    release(rg, w->user);
    free(w);
}

void relay_users_settled(struct relay_groups *rg, struct relay_member *m)
{
    bool is_wide = m->there && m->said.unbound;
    struct relay_wide *w = m->wide;
    if (is_wide == (w != NULL))
        return;
    if (!is_wide) {
        forget(rg, w);
        return;
    }
    struct relay_user *u = user_of(rg, relay_user(m));
    w = u ? calloc(1, sizeof(*w)) : NULL;
    if (!w) {
        if (u)
            release(rg, u);
        return;
    }
    *w = (struct relay_wide){.user = u, .m = m};
    list_append(&u->wide, &w->node);
    list_append(&rg->fresh, &w->fresh);
    m->wide = w;
}

static void connect_fresh(struct relay_groups *rg, const struct relay_wide *w)
{
    list_each (c, const struct user_channel, node, &w->user->channels)
        if (first_of(w->user, c->socket) == c)
            relay_groups_connect(rg, w->m, c->channel);
}

bool relay_users_work(struct relay_groups *rg, uint32_t max)
{
    struct list *first;
    if (list_empty(&rg->fresh) && !rg->finds_users)
        return false;
    if (!rg->knows_users)
        rg->knows_users = rg->finds_users = true;
    rg->finds_users = rg->finds_users && find_channels(rg, max);
    for (; max > 0 && (first = list_pop(&rg->fresh)) != NULL; max--)
        connect_fresh(rg, container_of(first, struct relay_wide, fresh));
    return rg->finds_users || !list_empty(&rg->fresh);
}

void relay_users_end(struct relay_groups *rg)
{
    struct user_channel *c;
    struct relay_user *u;
    rg->knows_users = rg->finds_users = false;
    for (size_t pos = 0; (c = map_next(&rg->user_channels, &pos, NULL)) != NULL; pos--)
        relay_users_ended(rg, c->channel);
    for (size_t pos = 0; (u = map_next(&rg->users, &pos, NULL)) != NULL; pos--)
        forget(rg, container_of(u->wide.next, struct relay_wide, node));
    map_fini(&rg->user_channels);
    map_fini(&rg->users);
}
