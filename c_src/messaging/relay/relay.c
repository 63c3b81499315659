/*
 * relay.c: see relay.h. What the functions of PhoenixGenApi.Relay decide, in the order in which the library looks
 * (R-030..R-038, R-050). Where it has holes this differs: a mute outlasts another join, a group keeps an active admin, and a
 * user may have several connections.
 */
#include "relay_internal.h"

const char *const relay_words[RELAY_ANSWER_COUNT] = {
#define X(id, word) word,
    RELAY_ANSWERS(X)
#undef X
};
const char *const relay_functions[RELAY_FUNCTIONS] = {
#define X(id, name) name,
    RELAY_FUNCTION_ROWS(X)
#undef X
};
const char *const relay_type_names[RELAY_TYPES] = {"public", "private", "strict_private"};
const char *const relay_status_names[RELAY_STATUSES] = {"active", "pending", "muted", "gone"};

enum relay_function relay_function_of(struct slice name)
{
    unsigned f = 0;
    while (f < RELAY_FUNCTIONS && !slice_is(name, relay_functions[f]))
        f++;
    return f;
}

struct relay_group *relay_group(const struct relay *r, struct slice id)
{
    struct relay_group *g = relay_find(r, id, RELAY_BY_APPLICATION);
    if (!g || !g->there)
        g = relay_find(r, id, RELAY_BY_JOIN);
    return g && g->there ? g : NULL;
}

struct relay_member *relay_member(const struct relay_group *g, struct slice user)
{
    struct relay_member *m = map_get(&g->users, user);
    return m && m->there ? m : NULL;
}

struct relay_group *relay_next_group(const struct relay *r, uint32_t *pos)
{
    struct relay_group *g;
    do
        g = slots_next(&r->groups, pos, NULL);
    while (g && !g->there);
    return g;
}

/* ---- changes ------------------------------------------------------------------------------------------- */

static bool is_connection(enum relay_end end)
{
    return end == RELAY_END_HERE || end == RELAY_END_AWAY;
}

/* He is a member from now on, in another status, or none. */
static void say(struct relay *r, struct relay_member *m, enum relay_status status)
{
    m->said.stamp = relay_stamp(r);
    m->said.status = (uint8_t)status;
    (void)relay_settle(r, m);
    relay_tell_member(r, m);
}

/* Somebody who was no member. */
static struct relay_member *enter(struct relay *r, struct relay_group *g, struct slice user, bool admin,
                                  enum relay_status status, enum relay_end end)
{
    struct relay_member *m = relay_member_record(r, g, user);
    if (!m)
        return NULL;
    m->said = (struct relay_said){
        .joined_at_us = clock_wall_us(), .admin = admin, .unbound = end == RELAY_END_NONE};
    m->own = end != RELAY_END_NONE;
    m->since = relay_stamp(r);
    say(r, m, status);
    return m;
}

static bool has_room(const struct relay *r, const struct relay_group *g)
{
    return r->joined < r->o.max_members && (r->o.max_group_size == 0 || g->members < r->o.max_group_size);
}

/* ---- create, delete ------------------------------------------------------------------------------------ */

/* A client may have as many as are still free; all groups count, whoever has made them. */
static bool has_share(struct relay *r, uint64_t client)
{
    if (r->count >= r->o.max_groups)
        return false;
    r->owned.used = r->count;
    return client == 0 || lasting_take(&r->owned, client, 1);
}

static enum relay_answer delete_group(struct relay *r, struct relay_group *g)
{
    g = relay_group_deleted(r, g, relay_stamp(r));
    if (!g)
        return RELAY_NO_MEMORY;
    relay_tell_group(r, g);
    return RELAY_OK;
}

/* Frees the id for a new group, if that may be done. */
static enum relay_answer make_way(struct relay *r, struct slice id, enum relay_origin origin)
{
    struct relay_group *g = relay_group(r, id);
    if (!g)
        return RELAY_OK;
    return origin == RELAY_BY_APPLICATION && g->origin == RELAY_BY_JOIN ? delete_group(r, g) : RELAY_ALREADY_EXISTS;
}

enum relay_answer relay_create(struct relay *r, struct slice group, const struct relay_new *new, struct slice user,
                               enum relay_end end, struct relay_member **m)
{
    if (r->o.strict && end == RELAY_END_AWAY)
        return RELAY_REMOTE_PID;
    enum relay_answer may = make_way(r, group, new->origin);
    if (may != RELAY_OK)
        return may;
    if (group.len > RELAY_TEXT_MAX || user.len > RELAY_TEXT_MAX || r->joined >= r->o.max_members ||
        !has_share(r, new->client)) {
        metric_inc(r->o.metrics, METRIC_RELAY_FULL);
        return RELAY_TOO_MANY;
    }
    struct relay_group *g = relay_group_record(r, group, new->origin);
    *m = g ? relay_member_record(r, g, user) : NULL;
    if (!*m) {
        if (new->client)
            lasting_give(&r->owned, new->client, 1);
        return RELAY_NO_MEMORY;
    }
    g->type = (uint8_t)new->type;
    g->origin = (uint8_t)new->origin;
    g->fleeting = new->origin == RELAY_BY_JOIN || r->o.delete_empty;
    relay_group_created(r, g, relay_stamp(r));
    relay_tell_group(r, g);
    *m = enter(r, g, user, true, RELAY_ACTIVE, end); /* the record is there */
    g->owner = new->client;
    return RELAY_OK;
}

/* The member who acts, if he is an active admin. */
static enum relay_answer is_admin(const struct relay_group *g, struct slice actor)
{
    const struct relay_member *m = relay_member(g, actor);
    if (!m)
        return RELAY_NO_MEMBER;
    return m->said.admin && m->said.status == RELAY_ACTIVE ? RELAY_OK : RELAY_NOT_ADMIN;
}

enum relay_answer relay_delete(struct relay *r, struct slice group, struct slice actor)
{
    if (r->o.strict && !actor.ptr)
        return RELAY_ACTOR_REQUIRED;
    struct relay_group *g = relay_group(r, group);
    enum relay_answer may = !g ? RELAY_NOT_FOUND : r->o.strict ? is_admin(g, actor) : RELAY_OK;
    return may == RELAY_OK ? delete_group(r, g) : may;
}

/* ---- join, leave --------------------------------------------------------------------------------------- */

/* Another connection of a member. What was decided about him stays: who is muted has to wait as before. */
static enum relay_answer join_again(struct relay *r, struct relay_member *m, enum relay_end end)
{
    bool new = is_connection(end) || (end == RELAY_END_NONE && !m->said.unbound);
    if (!new && m->said.status != RELAY_MUTED)
        return RELAY_ALREADY_MEMBER;
    if (is_connection(end)) {
        relay_end_added(r, m);
    } else if (new) {
        m->said.unbound = true;
        say(r, m, m->said.status);
    }
    return m->said.status == RELAY_ACTIVE ? RELAY_JOINED : RELAY_WAITS;
}

enum relay_answer relay_join(struct relay *r, struct slice group, struct slice user, enum relay_end end,
                             struct relay_member **m)
{
    if (r->o.strict && end == RELAY_END_AWAY)
        return RELAY_REMOTE_PID;
    struct relay_group *g = relay_group(r, group);
    if (!g)
        return RELAY_NOT_FOUND;
    *m = relay_member(g, user);
    if (*m && !relay_is_current(r, *m)) { /* the group was deleted and made anew since: nobody has looked at him yet */
        if (relay_settle(r, *m))
            relay_tell_member(r, *m);
        *m = NULL;
    }
    if (*m)
        return join_again(r, *m, end);
    if (!has_room(r, g) || user.len > RELAY_TEXT_MAX) {
        metric_inc(r->o.metrics, METRIC_RELAY_FULL);
        return RELAY_GROUP_FULL;
    }
    bool waits = g->type != RELAY_PUBLIC;
    *m = enter(r, g, user, false, waits ? RELAY_PENDING : RELAY_ACTIVE, end);
    return !*m ? RELAY_NO_MEMORY : waits ? RELAY_WAITS : RELAY_JOINED;
}

enum relay_answer relay_leave(struct relay *r, struct slice group, struct slice user)
{
    struct relay_group *g = relay_group(r, group);
    struct relay_member *m = g ? relay_member(g, user) : NULL;
    if (!m)
        return g ? RELAY_NO_MEMBER : RELAY_NOT_FOUND;
    say(r, m, RELAY_GONE);
    return RELAY_OK;
}

void relay_end_added(struct relay *r, struct relay_member *m)
{
    m->own++;
    m->since = relay_stamp(r);
    (void)relay_settle(r, m);
    relay_tell_member(r, m);
}

void relay_end_lost(struct relay *r, struct relay_member *m)
{
    assert_always(m->own > 0);
    m->own--;
    (void)relay_settle(r, m);
    relay_tell_member(r, m);
}

/* ---- accept, mute, unmute ------------------------------------------------------------------------------ */

/* */
enum relay_answer relay_accept(struct relay *r, struct slice group, struct slice actor, struct slice user)
{
    const struct relay_group *g = relay_group(r, group);
    if (!g)
        return RELAY_NOT_FOUND;
    const struct relay_member *by = relay_member(g, actor);
    if (!by)
        return RELAY_NO_MEMBER;
    if (by->said.status != RELAY_ACTIVE || (g->type == RELAY_STRICT_PRIVATE && !by->said.admin))
        return RELAY_NOT_ADMIN;
    struct relay_member *m = relay_member(g, user);
    if (!m)
        return RELAY_NO_MEMBER;
    if (m->said.status != RELAY_PENDING)
        return RELAY_NOT_PENDING;
    say(r, m, RELAY_ACTIVE);
    return RELAY_OK;
}

/* from one status to the other, by an admin. */
static enum relay_answer change(struct relay *r, struct slice group, struct slice actor, struct slice user,
                                enum relay_status from, enum relay_status to, enum relay_answer other)
{
    const struct relay_group *g = relay_group(r, group);
    if (!g)
        return RELAY_NOT_FOUND;
    if (g->type != RELAY_STRICT_PRIVATE)
        return RELAY_NOT_STRICT;
    enum relay_answer may = is_admin(g, actor);
    if (may != RELAY_OK)
        return may;
    struct relay_member *m = relay_member(g, user);
    if (!m)
        return RELAY_NO_MEMBER;
    /* Without an active admin nobody could ever be accepted or heard again. */
    if (m->said.status != from || (to == RELAY_MUTED && m->said.admin && g->admins == 1))
        return other;
    say(r, m, to);
    return RELAY_OK;
}

enum relay_answer relay_mute(struct relay *r, struct slice group, struct slice actor, struct slice user)
{
    return change(r, group, actor, user, RELAY_ACTIVE, RELAY_MUTED, RELAY_CANNOT_MUTE);
}

enum relay_answer relay_unmute(struct relay *r, struct slice group, struct slice actor, struct slice user)
{
    return change(r, group, actor, user, RELAY_MUTED, RELAY_ACTIVE, RELAY_NOT_MUTED);
}

/* ---- sending ------------------------------------------------------------------------------------------- */

const char *relay_refusal(const struct relay *r, struct slice group, struct slice user, size_t bytes,
                          struct relay_group **g)
{
    static const char *const by_status[] = {
        [RELAY_PENDING] = RELAY_PENDING_TEXT,
        [RELAY_MUTED] = "You are muted and cannot send messages",
    };
    if (r->o.max_message_bytes && bytes > r->o.max_message_bytes)
        return "Message too large";
    *g = relay_group(r, group);
    if (!*g)
        return "Group not found";
    const struct relay_member *m = relay_member(*g, user);
    if (!m)
        return "Not a member of this group";
    if (m->said.status != RELAY_ACTIVE)
        return by_status[m->said.status];
    return r->o.max_recipients && (*g)->ends > r->o.max_recipients ? "Too many recipients" : NULL;
}
