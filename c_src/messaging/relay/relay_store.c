/*
 * relay_store.c: the records of relay groups in memory. A record says what was decided last, with the stamp of that
 * decision; the later stamp wins on every gateway, so all end with the same whatever they hear first.
 *
 * Who is a member follows from the records, and nobody has to say it: his group was created after it was last deleted, he
 * joined after that and has not left, and he has a connection on some gateway, or needs none. So a user whose last
 * connection ends is gone everywhere at once, without two gateways having to agree who says so.
 *
 * The application's group of an id and the one that clients have created have separate records, so nothing that clients
 * decide in theirs can change the application's, whatever its stamp.
 *
 * Invariant: what group->members, active, admins and ends say is the sum over its records of what relay_settle() counted;
 * nothing else changes them.
 *
 * A group of 100,000 members is taken apart in pieces: a deleted one at once gives its name to a new record.
 */
#include "relay_internal.h"

#include <stdlib.h>

enum { RECORDS_SPARE = 1024 /* beside as many that say who has gone as there may be members, or groups */ };

static uint32_t seconds(const struct relay *r)
{
    return (uint32_t)(r->o.timers->now_us / 1000000);
}

/* ---- stamps and gateways ------------------------------------------------------------------------------- */

static struct slice gateway_name(const struct relay *r, uint64_t i)
{
    return slice_make(r->gateways[i].name, r->gateways[i].len);
}

bool relay_is_later(const struct relay *r, struct relay_stamp a, struct relay_stamp b)
{
    if (a.counter != b.counter)
        return a.counter > b.counter;
    return a.gateway != b.gateway && slice_compare(gateway_name(r, a.gateway), gateway_name(r, b.gateway)) > 0;
}

/* By the clock where it is ahead, so that a gateway which has just started does not fall behind what it has yet to hear. */
struct relay_stamp relay_stamp(struct relay *r)
{
    uint64_t now = (uint64_t)clock_wall_ms();
    r->clock = now > r->clock ? now : r->clock + 1;
    return relay_stamp_make(r->clock, 0);
}

uint16_t relay_gateway_index(struct relay *r, struct slice name)
{
    uint32_t i = 0;
    while (i < r->gateways_count && !slice_eq(gateway_name(r, i), name))
        i++;
    if (i < r->gateways_count)
        return (uint16_t)i;
    char *copy = i < RELAY_GATEWAYS_MAX ? slice_dup(name) : NULL;
    if (!copy)
        return RELAY_GATEWAYS_MAX;
    r->gateways[i] = (struct relay_gateway){.name = copy, .len = (uint32_t)name.len};
    r->gateways_count++;
    return (uint16_t)i;
}

/* ---- groups -------------------------------------------------------------------------------------------- */

static struct map *table_of(struct relay *r, const struct relay_group *g)
{
    return &r->by_id[g->origin != RELAY_BY_APPLICATION];
}

static void count_groups(struct relay *r, bool more)
{
    r->count += more ? 1u : -1u;
    r->o.metrics->value[METRIC_RELAY_GROUPS] = r->count;
}

static bool was_created(const struct relay *r, const struct relay_group *g)
{
    return g->created.counter && relay_is_later(r, g->created, g->deleted);
}

/* After a change of its stamps or members. */
static void settle_group(struct relay *r, struct relay_group *g)
{
    bool there = !list_linked(&g->ending) && was_created(r, g) && (!g->fleeting || g->members > 0);
    if (there == g->there)
        return;
    g->there = there;
    g->absent_s = seconds(r);
    count_groups(r, there);
    if (!there && g->owner) {
        lasting_give(&r->owned, g->owner, 1);
        g->owner = 0;
    }
}

static void member_free(struct relay *r, struct relay_member *m);
static void group_free(struct relay *r, struct relay_group *g);

static bool is_gone(const struct relay_member *m)
{
    return !m->there && !m->places;
}

enum { LOOK_AT = 256 };

/* Lasting records lie side by side, so the search leaps until it has made room. Returns NULL at the table's end. */
static void *next_to_forget(const struct slots *s, uint32_t *pos, int tries)
{
    if (tries > 0 && s->count >= s->limit)
        *pos += s->cap / LOOK_AT;
    return slots_next(s, pos, NULL);
}

/* The tables are full: what has gone makes room before its time, or rooms that clients open and leave would keep others out. If
 * another gateway has an older record yet, it may come back. */
static void forget_members(struct relay *r)
{
    struct relay_member *m;
    for (int i = 0; i < LOOK_AT; i++)
        if ((m = next_to_forget(&r->members, &r->spare_member, i)) == NULL)
            r->spare_member = 0;
        else if (is_gone(m))
            member_free(r, m);
}

static void forget_group(struct relay *r, struct relay_group *g)
{
    enum { FEW = 64 };
    struct relay_member *m;
    if (g->there || g->users.count > FEW || map_get(table_of(r, g), relay_group_id(g)) != g)
        return;
    for (size_t pos = 0; (m = map_next(&g->users, &pos, NULL)) != NULL;)
        if (is_gone(m)) {
            member_free(r, m);
            pos--; /* another may have taken the place */
        }
    if (g->users.count == 0)
        group_free(r, g);
}

static void forget_groups(struct relay *r)
{
    struct relay_group *g;
    for (int i = 0; i < LOOK_AT; i++)
        if ((g = next_to_forget(&r->groups, &r->spare_group, i)) == NULL)
            r->spare_group = 0;
        else
            forget_group(r, g);
}

static struct relay_group *group_new(struct relay *r, struct slice id, enum relay_origin origin)
{
    if (r->groups.count >= r->groups.limit)
        forget_groups(r);
    struct relay_group *g = calloc(1, sizeof(*g) + id.len);
    if (!g)
        return NULL;
    char *at = g->id;
    slice_keep(&at, id);
    g->len = (uint32_t)id.len;
    g->origin = (uint8_t)origin;
    g->absent_s = seconds(r);
    map_init(&g->users);
    list_init(&g->ending);
    g->self = slots_add(&r->groups, g);
    if (g->self != HANDLE_NONE && map_put(table_of(r, g), relay_group_id(g), g) == BG_OK)
        return g;
    slots_remove(&r->groups, g->self);
    free(g);
    return NULL;
}

struct relay_group *relay_group_record(struct relay *r, struct slice id, enum relay_origin origin)
{
    struct relay_group *g = relay_find(r, id, origin);
    return g ? g : group_new(r, id, origin);
}

static void group_free(struct relay *r, struct relay_group *g)
{
    if (!list_linked(&g->ending))
        map_del(table_of(r, g), relay_group_id(g));
    list_remove(&g->ending);
    if (g->run)
        r->o.ended(r->o.ctx, g);
    slots_remove(&r->groups, g->self);
    map_fini(&g->users);
    free(g->away);
    free(g);
}

void relay_group_created(struct relay *r, struct relay_group *g, struct relay_stamp when)
{
    struct relay_member *m;
    bool was = was_created(r, g);
    g->created = when;
    settle_group(r, g);
    /* Members who were heard of before their group. */
    for (size_t pos = 0; !was && (m = map_next(&g->users, &pos, NULL)) != NULL;)
        (void)relay_settle(r, m);
}

/* ---- members ------------------------------------------------------------------------------------------- */

struct relay_member *relay_member_record(struct relay *r, struct relay_group *g, struct slice user)
{
    struct relay_member *m = map_get(&g->users, user);
    if (m)
        return m;
    if (r->members.count >= r->members.limit)
        forget_members(r);
    m = calloc(1, sizeof(*m) + user.len);
    if (!m)
        return NULL;
    char *at = m->user;
    slice_keep(&at, user);
    m->len = (uint32_t)user.len;
    m->group = g;
    m->said.status = RELAY_GONE;
    m->absent_s = seconds(r);
    m->self = slots_add(&r->members, m);
    if (m->self != HANDLE_NONE && map_put(&g->users, relay_user(m), m) == BG_OK)
        return m;
    slots_remove(&r->members, m->self);
    free(m);
    return NULL;
}

/* What a gateway told that was lost, or has told everything anew since; and connections to a group that was deleted. */
static bool is_void(const struct relay *r, const struct relay_member *m, const struct relay_place *p)
{
    const struct relay_gateway *gw = &r->gateways[p->since.gateway];
    return (p->telling != gw->telling && !gw->in_report) || !relay_is_later(r, p->since, m->group->deleted);
}

/* ends more, or fewer, on that gateway. */
static void count_away(struct relay_group *g, uint64_t gateway, uint32_t ends)
{
    uint32_t i = 0;
    while (i < g->away_count && g->away[i].gateway != gateway)
        i++;
    if (i == g->away_count) {
        struct relay_away *grown = realloc(g->away, (i + 1) * sizeof(*grown));
        if (!grown) {
            g->away_unknown = true;
            return;
        }
        g->away = grown;
        g->away[g->away_count++] = (struct relay_away){.gateway = (uint32_t)gateway};
    }
    g->away[i].ends += ends;
}

bool relay_is_at(const struct relay *r, const struct relay_group *g, struct slice gateway)
{
    for (uint32_t i = 0; i < g->away_count; i++)
        if (g->away[i].ends > 0 && slice_eq(gateway_name(r, g->away[i].gateway), gateway))
            return true;
    return g->away_unknown;
}

static struct relay_place **find_place(struct relay_member *m, uint64_t gateway)
{
    struct relay_place **at = &m->places;
    while (*at && (*at)->since.gateway != gateway)
        at = &(*at)->next;
    return at;
}

static uint32_t place_kept_for(const struct relay *r, const struct relay_place *p)
{
    const struct relay_gateway *gw = &r->gateways[p->since.gateway];
    return p->telling == gw->lost_telling && gw->kept_s > seconds(r) ? gw->kept_s - seconds(r) : 0;
}

uint32_t relay_kept_for(const struct relay *r, const struct relay_member *m)
{
    uint32_t most = m->kept_s > seconds(r) ? m->kept_s - seconds(r) : 0;
    for (const struct relay_place *p = m->places; p; p = p->next)
        if (place_kept_for(r, p) > most)
            most = place_kept_for(r, p);
    return most;
}

void relay_keep(struct relay *r, struct relay_member *m, uint32_t for_s)
{
    uint32_t until_s = seconds(r) + for_s;
    if (for_s == 0 || until_s <= m->kept_s)
        return;
    m->kept_s = until_s;
    if (until_s > r->kept_s)
        r->kept_s = until_s;
    relay_wake(r);
}

static void drop_place(struct relay_member *m, struct relay_place **at)
{
    struct relay_place *p = *at;
    count_away(m->group, p->since.gateway, -p->ends);
    *at = p->next;
    free(p);
}

static void member_free(struct relay *r, struct relay_member *m)
{
    while (m->places)
        drop_place(m, &m->places);
    map_del(&m->group->users, relay_user(m));
    slots_remove(&r->members, m->self);
    free(m);
}

static void note_newest(const struct relay *r, struct relay_group *g, struct relay_stamp s)
{
    if (relay_is_later(r, s, g->newest))
        g->newest = s;
}

int relay_set_place(struct relay *r, struct relay_member *m, struct relay_stamp since, uint32_t ends)
{
    struct relay_place **at = find_place(m, since.gateway);
    if (*at)
        relay_keep(r, m, place_kept_for(r, *at));
    if (ends == 0) {
        if (*at)
            drop_place(m, at);
        return BG_OK;
    }
    if (!*at)
        *at = calloc(1, sizeof(**at));
    if (!*at)
        return BG_ENOMEM;
    count_away(m->group, since.gateway, ends - (*at)->ends);
    (*at)->since = since;
    (*at)->ends = ends;
    (*at)->telling = r->gateways[since.gateway].telling;
    note_newest(r, m->group, since);
    return BG_OK;
}

/* Connections on other gateways. */
static uint32_t count_places(struct relay *r, struct relay_member *m)
{
    uint32_t sum = 0;
    for (struct relay_place **at = &m->places; *at;) {
        if (is_void(r, m, *at)) {
            relay_keep(r, m, place_kept_for(r, *at));
            drop_place(m, at);
            continue;
        }
        sum += (*at)->ends;
        at = &(*at)->next;
    }
    return sum;
}

/* What the record counted so far in its group is taken back, or counted. */
static void count_member(struct relay *r, struct relay_member *m, bool more)
{
    struct relay_group *g = m->group;
    uint32_t one = more ? 1u : -1u;
    if (more) {
        m->counted_active = m->there && m->said.status == RELAY_ACTIVE;
        m->counted_admin = m->counted_active && m->said.admin;
        m->counted = relay_receives(m) ? m->all : 0;
    }
    g->members += m->there ? one : 0;
    g->active += m->counted_active ? one : 0;
    g->admins += m->counted_admin ? one : 0;
    g->ends += more ? m->counted : -m->counted;
    r->joined += m->there && !list_linked(&g->ending) ? one : 0;
    r->o.metrics->value[METRIC_RELAY_MEMBERS] = r->joined;
}

static bool is_there(const struct relay *r, const struct relay_member *m)
{
    const struct relay_group *g = m->group;
    return !list_linked(&g->ending) && was_created(r, g) && m->said.status != RELAY_GONE &&
           relay_is_later(r, m->said.stamp, g->deleted) && (m->said.unbound || m->all > 0 || m->kept_s > seconds(r));
}

bool relay_is_current(const struct relay *r, const struct relay_member *m)
{
    return m->there && is_there(r, m);
}

bool relay_settle(struct relay *r, struct relay_member *m)
{
    bool was_there = m->there, is_known = relay_is_later(r, m->since, m->group->deleted);
    count_member(r, m, false);
    uint32_t away = count_places(r, m), own = is_known ? m->own : 0;
    m->all = away + own;
    m->there = is_there(r, m);
    bool lost = own > 0 && !m->there;
    m->own = m->there ? own : 0;
    m->all = away + m->own;
    if (was_there && !m->there)
        m->absent_s = seconds(r);
    note_newest(r, m->group, m->said.stamp);
    note_newest(r, m->group, m->since);
    count_member(r, m, true);
    if (m->ends || m->wide || m->said.unbound)
        r->o.settled(r->o.ctx, m);
    settle_group(r, m->group);
    return lost;
}

/* ---- a deleted group ------------------------------------------------------------------------------------ */

static void move_member(struct relay *r, struct relay_member *m, struct relay_group *to)
{
    if (map_put(&to->users, relay_user(m), m) != BG_OK)
        return;
    map_del(&m->group->users, relay_user(m));
    count_member(r, m, false);
    m->there = m->counted_active = m->counted_admin = false;
    m->counted = 0;
    for (const struct relay_place *p = m->places; p; p = p->next) {
        count_away(m->group, p->since.gateway, -p->ends);
        count_away(to, p->since.gateway, p->ends);
    }
    m->group = to;
    if (relay_settle(r, m))
        relay_tell_member(r, m);
}

/* Something about him is newer than the deletion: what was decided, or a connection. */
static bool is_later_member(const struct relay *r, const struct relay_member *m, struct relay_stamp deleted)
{
    const struct relay_place *p = m->places;
    while (p && !relay_is_later(r, p->since, deleted))
        p = p->next;
    return p || relay_is_later(r, m->said.stamp, deleted);
}

/* Those who have joined since, on a gateway that did not know yet: the group may have been created anew there. Few, and
 * mostly none. */
static void keep_later(struct relay *r, struct relay_group *from, struct relay_group *to)
{
    struct relay_member *m;
    for (size_t pos = 0; (m = map_next(&from->users, &pos, NULL)) != NULL;) {
        if (is_later_member(r, m, to->deleted)) {
            move_member(r, m, to);
            pos -= m->group == to; /* another may have taken the place */
        } else if (relay_settle(r, m)) {
            relay_tell_member(r, m);
        }
    }
}

struct relay_group *relay_group_deleted(struct relay *r, struct relay_group *g, struct relay_stamp when)
{
    if (!relay_is_later(r, when, g->deleted))
        return g;
    if (!was_created(r, g) || relay_is_later(r, g->created, when)) {
        g->deleted = when; /* it was created anew since: who had joined before is no member */
        if (g->users.count > 0)
            relay_look(r);
        return g;
    }
    map_del(table_of(r, g), relay_group_id(g));
    struct relay_group *next = group_new(r, relay_group_id(g), g->origin);
    if (!next) {
        assert_always(map_put(table_of(r, g), relay_group_id(g), g) == BG_OK); /* there was room for it */
        return NULL;
    }
    next->created = g->created;
    next->sent_us = g->sent_us; /* a parted gateway may have members of the next group that missed these messages */
    next->deleted = g->deleted = when;
    r->joined -= g->members;
    list_append(&r->ending, &g->ending);
    relay_wake(r);
    settle_group(r, g);
    if (relay_is_later(r, g->newest, when))
        keep_later(r, g, next);
    return next;
}

void relay_prefer_application(struct relay *r, struct slice id)
{
    const struct relay_group *wins = relay_find(r, id, RELAY_BY_APPLICATION);
    struct relay_group *g = wins && wins->there ? relay_find(r, id, RELAY_BY_JOIN) : NULL;
    if (g && g->there && (g = relay_group_deleted(r, g, relay_stamp(r))) != NULL)
        relay_tell_group(r, g);
}

/* ---- what was left for later --------------------------------------------------------------------------- */

void relay_look(struct relay *r)
{
    r->over_members.left = r->members.cap;
    r->over_groups.left = r->groups.cap;
    relay_wake(r);
}

/* The next object of a walk that goes round and round, or NULL: none is left, or none is there until the end of the table. */
static void *walk(const struct slots *s, struct relay_walk *w)
{
    uint32_t before = w->at;
    void *object = w->left ? slots_next(s, &w->at, NULL) : NULL;
    uint32_t passed = w->at - before;
    w->left -= passed < w->left ? passed : w->left;
    if (w->at >= s->cap)
        w->at = 0;
    return object;
}

/* No gateway can still have an older record that would come back. One that we have yet to meet may have missed
 * what was sent. */
static bool is_old(const struct relay *r, uint32_t absent_s, bool remembers)
{
    return (!r->tells && !remembers) || seconds(r) - absent_s >= RELAY_FORGET_S;
}

static void look_at_member(struct relay *r, struct relay_member *m)
{
    if (relay_settle(r, m))
        relay_tell_member(r, m);
    if (is_gone(m) && is_old(r, m->absent_s, false))
        member_free(r, m);
}

static void look_at_group(struct relay *r, struct relay_group *g)
{
    bool remembers = g->sent_us != 0 && r->groups.count <= r->count + RECORDS_SPARE;
    if (!g->there && g->users.count == 0 && !list_linked(&g->ending) && is_old(r, g->absent_s, remembers))
        group_free(r, g);
}

/* Nobody has to hear of the connections here: to all gateways they are those of a deleted group. */
static void end_some(struct relay *r, struct relay_group *g)
{
    struct relay_member *m = map_next(&g->users, &g->ended, NULL);
    if (!m && g->users.count == 0) {
        group_free(r, g);
        return;
    }
    if (!m) {
        g->ended = 0; /* once more, for those that others have made room for */
        return;
    }
    (void)relay_settle(r, m);
    member_free(r, m);
    g->ended--; /* another may have taken the place */
}

bool relay_work(struct relay *r, uint32_t max)
{
    for (uint32_t left = max; left > 0; left--) {
        void *found;
        if (!list_empty(&r->ending))
            end_some(r, container_of(r->ending.next, struct relay_group, ending));
        else if ((found = walk(&r->members, &r->over_members)) != NULL)
            look_at_member(r, found);
        else if (r->over_members.left == 0 && (found = walk(&r->groups, &r->over_groups)) != NULL)
            look_at_group(r, found);
    }
    return r->over_members.left > 0 || r->over_groups.left > 0 || !list_empty(&r->ending);
}

/* ---- all of it ----------------------------------------------------------------------------------------- */

static void report(struct relay *r, struct slice gateway, bool anew, bool goes_on)
{
    uint16_t i = relay_gateway_index(r, gateway);
    if (i == 0 || i == RELAY_GATEWAYS_MAX)
        return;
    r->gateways[i].telling = (uint16_t)(r->gateways[i].telling + anew);
    r->gateways[i].in_report = goes_on;
    if (!goes_on)
        relay_look(r);
}

void relay_report_begins(struct relay *r, struct slice gateway)
{
    report(r, gateway, true, true);
}

void relay_report_ends(struct relay *r, struct slice gateway)
{
    report(r, gateway, false, false);
}

void relay_gateway_away(struct relay *r, struct slice gateway)
{
    uint16_t i = relay_gateway_index(r, gateway);
    if (i == RELAY_GATEWAYS_MAX)
        return;
    r->gateways[i].lost_telling = r->gateways[i].telling;
    r->gateways[i].kept_s = seconds(r) + RELAY_RETURN_S;
}

void relay_gateway_back(struct relay *r, struct slice gateway, bool restarted)
{
    uint16_t i = relay_gateway_index(r, gateway);
    if (restarted)
        relay_report_begins(r, gateway);
    else if (i < RELAY_GATEWAYS_MAX)
        r->gateways[i].kept_s = 0;
}

void relay_gateway_lost(struct relay *r, struct slice gateway)
{
    report(r, gateway, true, false);
}

int relay_init(struct relay *r, const struct relay_options *o)
{
    *r = (struct relay){.o = *o};
    slots_init(&r->groups, 2 * o->max_groups + RECORDS_SPARE);
    slots_init(&r->members, 2 * o->max_members + RECORDS_SPARE);
    map_init(&r->by_id[0]);
    map_init(&r->by_id[1]);
    list_init(&r->ending);
    lasting_init(&r->owned, o->max_groups);
    buf_init(&r->news, 0);
    r->gateways = calloc(RELAY_GATEWAYS_MAX, sizeof(*r->gateways));
    if (!r->gateways)
        return BG_ENOMEM;
    (void)relay_gateway_index(r, o->self);
    return r->gateways_count == 1 ? BG_OK : BG_ENOMEM;
}

void relay_fini(struct relay *r)
{
    struct relay_member *m;
    struct relay_group *g;
    for (uint32_t pos = 0; (m = slots_next(&r->members, &pos, NULL)) != NULL;)
        member_free(r, m);
    for (uint32_t pos = 0; (g = slots_next(&r->groups, &pos, NULL)) != NULL;)
        group_free(r, g);
    for (uint32_t i = 0; i < r->gateways_count; i++)
        free(r->gateways[i].name);
    free(r->gateways);
    slots_fini(&r->members);
    slots_fini(&r->groups);
    map_fini(&r->by_id[0]);
    map_fini(&r->by_id[1]);
    lasting_fini(&r->owned);
    buf_fini(&r->news);
}
