/*
 * relay_records.c: what gateways tell each other about relay groups (R-100..R-103): records as terms, each complete, so that
 * the order in which gateways hear them does not matter.
 *
 *   {group, Id, Type, Fleeting, Created, Deleted}
 *   {member, Group, User, Status, Admin, Unbound, JoinedAt, Stamp, Ends, Since}
 *   {kept, Group, User, Seconds}    in a report, behind a member whose gateway has gone
 *
 * A stamp is {Counter, Gateway}. Ends are the member's connections on the gateway that tells, and Since its counter when the
 * newest was made.
 *
 * In a list, the origin of its group stands before each record, as a number.
 */
#include "relay_internal.h"

#include "codec/term/term_pairs.h"

static const int64_t counter_max = INT64_C(1) << 47; /* above it nobody could count any further */

/* ---- out ----------------------------------------------------------------------------------------------- */

static void put_stamp(const struct relay *r, struct relay_stamp s, struct buf *out)
{
    const struct relay_gateway *gw = &r->gateways[s.gateway];
    term_put_tuple(out, 2);
    term_put_uint(out, s.counter);
    term_put_binary(out, slice_make(gw->name, gw->len));
}

enum { TERMS_OF_RECORD = 2 }; /* its origin, and itself */

static void put_group(const struct relay *r, const struct relay_group *g, struct buf *out)
{
    term_put_uint(out, g->origin);
    term_put_tagged(out, "group", 6);
    term_put_binary(out, relay_group_id(g));
    term_put_uint(out, g->type);
    term_put_uint(out, g->fleeting);
    put_stamp(r, g->created, out);
    put_stamp(r, g->deleted, out);
}

static void put_member(const struct relay *r, const struct relay_member *m, struct buf *out)
{
    term_put_uint(out, m->group->origin);
    term_put_tagged(out, "member", 10);
    term_put_binary(out, relay_group_id(m->group));
    term_put_binary(out, relay_user(m));
    term_put_uint(out, m->said.status);
    term_put_uint(out, m->said.admin);
    term_put_uint(out, m->said.unbound);
    term_put_int(out, m->said.joined_at_us);
    put_stamp(r, m->said.stamp, out);
    term_put_uint(out, m->own);
    term_put_uint(out, m->since.counter);
}

/* Returns whether there is such a record. */
static bool put_kept(const struct relay *r, const struct relay_member *m, struct buf *out)
{
    uint32_t for_s = m->there ? relay_kept_for(r, m) : 0;
    if (for_s == 0)
        return false;
    term_put_uint(out, m->group->origin);
    term_put_tagged(out, "kept", 4);
    term_put_binary(out, relay_group_id(m->group));
    term_put_binary(out, relay_user(m));
    term_put_uint(out, for_s);
    return true;
}

static void count_news(struct relay *r)
{
    if (r->news_count == 0)
        relay_wake(r);
    r->news_count += TERMS_OF_RECORD;
}

void relay_tell_group(struct relay *r, const struct relay_group *g)
{
    if (!r->tells)
        return;
    put_group(r, g, &r->news);
    count_news(r);
}

void relay_tell_member(struct relay *r, const struct relay_member *m)
{
    if (!r->tells)
        return;
    put_member(r, m, &r->news);
    count_news(r);
}

bool relay_report(const struct relay *r, struct relay_report *at, uint32_t max, struct buf *out)
{
    struct term_list_mark list = term_list_open(out);
    const struct relay_group *g = NULL;
    const struct relay_member *m = NULL;
    while (list.count < max && (g = slots_next(&r->groups, &at->group, NULL)) != NULL) {
        if (list_linked(&g->ending))
            continue;
        put_group(r, g, out);
        list.count++;
    }
    while (list.count < max && (m = slots_next(&r->members, &at->member, NULL)) != NULL) {
        if (list_linked(&m->group->ending))
            continue;
        put_member(r, m, out);
        list.count += 1u + put_kept(r, m, out);
    }
    bool more = list.count >= max;
    list.count *= TERMS_OF_RECORD;
    term_list_close(out, &list);
    return more;
}

/* ---- in ------------------------------------------------------------------------------------------------ */

/* An integer from 0 to max. */
static int read_number(struct term_reader *t, int64_t max, int64_t *v)
{
    return term_read_int(t, v) == BG_OK && *v >= 0 && *v <= max ? BG_OK : BG_EINVAL;
}

static int read_stamp(struct relay *r, struct term_reader *t, struct relay_stamp *s)
{
    struct slice name;
    int64_t counter;
    if (!term_read_tuple_of(t, 2) || read_number(t, counter_max, &counter) != BG_OK ||
        term_read_binary(t, &name) != BG_OK)
        return BG_EINVAL;
    uint16_t gateway = relay_gateway_index(r, name);
    if (gateway == RELAY_GATEWAYS_MAX)
        return BG_ELIMIT;
    *s = relay_stamp_make((uint64_t)counter, gateway);
    if (s->counter > r->clock)
        r->clock = s->counter;
    return BG_OK;
}

static int read_id(struct term_reader *t, struct slice *id)
{
    return term_read_binary(t, id) == BG_OK && id->len <= RELAY_TEXT_MAX ? BG_OK : BG_EINVAL;
}

static int take_group(struct relay *r, enum relay_origin origin, struct term_reader *t)
{
    struct slice id;
    int64_t type, fleeting;
    struct relay_stamp created, deleted;
    if (read_id(t, &id) != BG_OK || read_number(t, RELAY_TYPES - 1, &type) != BG_OK ||
        read_number(t, 1, &fleeting) != BG_OK)
        return BG_EINVAL;
    int rc = read_stamp(r, t, &created);
    if (rc == BG_OK)
        rc = read_stamp(r, t, &deleted);
    if (rc != BG_OK)
        return rc;
    struct relay_group *g = relay_group_record(r, id, origin);
    if (g)
        g = relay_group_deleted(r, g, deleted);
    if (!g)
        return BG_ELIMIT;
    if (!relay_is_later(r, created, g->created))
        return BG_OK;
    g->type = (uint8_t)type;
    g->origin = (uint8_t)origin;
    g->fleeting = fleeting == 1;
    relay_group_created(r, g, created);
    relay_prefer_application(r, id);
    return BG_OK;
}

static int read_said(struct relay *r, struct term_reader *t, struct relay_said *said)
{
    int64_t status, admin, unbound;
    if (read_number(t, RELAY_GONE, &status) != BG_OK || read_number(t, 1, &admin) != BG_OK ||
        read_number(t, 1, &unbound) != BG_OK || read_number(t, INT64_MAX, &said->joined_at_us) != BG_OK)
        return BG_EINVAL;
    said->status = (uint8_t)status;
    said->admin = admin == 1;
    said->unbound = unbound == 1;
    return read_stamp(r, t, &said->stamp);
}

/* from: the gateway that tells. */
static int take_member(struct relay *r, uint16_t from, enum relay_origin origin, struct term_reader *t)
{
    struct slice group, user;
    struct relay_said said;
    int64_t ends, since;
    if (read_id(t, &group) != BG_OK || read_id(t, &user) != BG_OK)
        return BG_EINVAL;
    int rc = read_said(r, t, &said);
    if (rc != BG_OK || read_number(t, UINT32_MAX / RELAY_GATEWAYS_MAX, &ends) != BG_OK ||
        read_number(t, counter_max, &since) != BG_OK)
        return rc != BG_OK ? rc : BG_EINVAL;
    struct relay_group *g = relay_group_record(r, group, origin);
    struct relay_member *m = g ? relay_member_record(r, g, user) : NULL;
    if (!m)
        return BG_ELIMIT;
    if (relay_is_later(r, said.stamp, m->said.stamp))
        m->said = said;
    rc = relay_set_place(r, m, relay_stamp_make((uint64_t)since, from), (uint32_t)ends);
    if (relay_settle(r, m))
        relay_tell_member(r, m);
    relay_prefer_application(r, group);
    return rc;
}

static int take_kept(struct relay *r, enum relay_origin origin, struct term_reader *t)
{
    struct slice group, user;
    int64_t for_s;
    if (read_id(t, &group) != BG_OK || read_id(t, &user) != BG_OK || read_number(t, RELAY_RETURN_S, &for_s) != BG_OK)
        return BG_EINVAL;
    const struct relay_group *g = relay_find(r, group, origin);
    struct relay_member *m = g ? map_get(&g->users, user) : NULL;
    if (!m)
        return BG_OK;
    relay_keep(r, m, (uint32_t)for_s);
    if (relay_settle(r, m))
        relay_tell_member(r, m);
    relay_prefer_application(r, group);
    return BG_OK;
}

/* What is no record is passed over: a later version may tell more. */
static int take_record(struct relay *r, uint16_t from, enum relay_origin origin, struct slice record)
{
    struct term_reader t = term_reader(record);
    uint32_t arity;
    if (term_read_tagged(&t, "member", &arity) == BG_OK)
        return arity == 10 ? take_member(r, from, origin, &t) : BG_OK;
    if (term_read_tagged(&t, "kept", &arity) == BG_OK)
        return arity == 4 ? take_kept(r, origin, &t) : BG_OK;
    return term_read_tagged(&t, "group", &arity) == BG_OK && arity == 6 ? take_group(r, origin, &t) : BG_OK;
}

int relay_take(struct relay *r, struct slice gateway, struct slice records)
{
    struct term_reader t = term_reader(records);
    uint16_t from = relay_gateway_index(r, gateway);
    enum relay_origin origin = RELAY_ORIGINS;
    uint32_t n;
    int rc = BG_OK;
    if (term_read_list(&t, &n) != BG_OK || from == 0 || from == RELAY_GATEWAYS_MAX)
        return BG_EINVAL;
    for (; n > 0 && rc != BG_EINVAL; n--) {
        struct slice record;
        if (term_skip(&t, &record) != BG_OK)
            return BG_EINVAL;
        struct term_reader one = term_reader(record);
        int64_t number;
        if (read_number(&one, RELAY_ORIGINS - 1, &number) == BG_OK) {
            origin = (enum relay_origin)number;
            continue;
        }
        rc = origin == RELAY_ORIGINS ? BG_EINVAL : take_record(r, from, origin, record);
        origin = RELAY_ORIGINS;
        if (rc != BG_OK)
            metric_inc(r->o.metrics, METRIC_RELAY_RECORDS_DROPPED);
    }
    return rc == BG_EINVAL ? BG_EINVAL : BG_OK;
}
