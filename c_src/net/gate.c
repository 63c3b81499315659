/*
 * gate.c: see gate.h.
 *
 * Invariants: an address with connections stays; one without stays only while it has connected too lately for its
 * buckets to be full again, on the list `resting` in the order in which they left, and at most RESTING_MAX of them:
 * beyond it the one that left longest ago is forgotten, and its buckets are full when it comes again. So the table has
 * at most max_connections + RESTING_MAX addresses, and strangers cannot fill it. A user stays exactly while he has
 * sockets.
 *
 * It decides about numbers only; whether an address may come in at all, and who a user is, is decided elsewhere.
 */
#include "net/gate.h"

#include <stdlib.h>

#include "base/list.h"
#include "base/map.h"
#include "base/shared_clients.h"

enum { RESTING_MAX = 65536, FORGET_STEP = 2, SETTLE_BYTES = 4096 };
/* An address has a second record for its connections for pages, whose key has a byte set that is otherwise 0. Its
 * limits are those of a client times the connections that a browser opens (U-014). */
enum { BROWSING_BYTE = 8, BROWSER_CONNECTIONS = 6 };

struct gate_address {
    struct ip_address net;
    uint32_t connections;
    uint32_t holds;
    uint32_t unsettled; /* bytes that the other workers do not know of */
    struct token_bucket connects;
    struct token_bucket bytes;
    struct list resting;
    struct asker asker;
};

struct gate {
    struct client_limits *limits;
    struct token_bucket connects;
    struct map addresses;
    struct map users;
    struct list resting;
    uint32_t resting_count;
};

struct gate *gate_new(struct client_limits *limits)
{
    struct gate *g = calloc(1, sizeof(*g));
    if (!g)
        return NULL;
    g->limits = limits;
    map_init(&g->addresses);
    map_init(&g->users);
    list_init(&g->resting);
    return g;
}

static struct slice key_of(const struct gate_address *a)
{
    return slice_make(a->net.bytes, sizeof(a->net.bytes));
}

static void tell_counts(const struct gate *g)
{
    g->limits->metrics->value[METRIC_CLIENT_ADDRESSES] = g->addresses.count;
    g->limits->metrics->value[METRIC_CLIENT_USERS] = g->users.count;
}

static void forget(struct gate *g, struct gate_address *a)
{
    if (list_linked(&a->resting)) {
        list_remove(&a->resting);
        g->resting_count--;
    }
    map_del(&g->addresses, key_of(a));
    free(a);
    tell_counts(g);
}

void gate_free(struct gate *g)
{
    if (!g)
        return;
    while (!list_empty(&g->resting))
        forget(g, container_of(g->resting.next, struct gate_address, resting));
    assert_always(g->addresses.count == 0 && g->users.count == 0);
    map_fini(&g->addresses);
    map_fini(&g->users);
    free(g);
}

uint64_t gate_pause_us(struct gate *g, uint64_t now_us)
{
    uint64_t debt_us = token_bucket_take(&g->connects, &g->limits->rate[LIMIT_CONNECTS], now_us, 1);
    return debt_us && limit_refuse(g->limits, LIMIT_CONNECTS, 0, SLICE_NONE) ? debt_us : 0;
}

void gate_uncount_connect(struct gate *g)
{
    token_bucket_give_back(&g->connects, &g->limits->rate[LIMIT_CONNECTS]);
}

/* --- addresses ---------------------------------------------------------------------------------------------------- */

/* The bytes by which a client is known: an IPv4 address, or the network of an IPv6 address. */
static struct ip_address network_of(const struct ip_address *ip)
{
    enum { NETWORK_BYTES = 8 };
    struct ip_address net = *ip;
    if (!ip_is_v4(ip))
        memset(net.bytes + NETWORK_BYTES, 0, sizeof(net.bytes) - NETWORK_BYTES);
    return net;
}

static bool is_rested(const struct gate_address *a, uint64_t now_us)
{
    return token_bucket_is_full(&a->connects, now_us) && token_bucket_is_full(&a->bytes, now_us);
}

/* Makes room: those that have rested long enough, and when there are too many the one that has rested longest. */
static void forget_some(struct gate *g, uint64_t now_us)
{
    for (int i = 0; i < FORGET_STEP && !list_empty(&g->resting); i++) {
        struct gate_address *a = container_of(g->resting.next, struct gate_address, resting);
        if (!is_rested(a, now_us) && g->resting_count < RESTING_MAX)
            return;
        forget(g, a);
    }
}

static struct gate_address *address_get(struct gate *g, const struct client_source *from, uint64_t now_us)
{
    struct ip_address net = network_of(&from->address);
    net.bytes[BROWSING_BYTE] = from->browses;
    struct gate_address *a = map_get(&g->addresses, slice_make(net.bytes, sizeof(net.bytes)));
    if (a)
        return a;
    forget_some(g, now_us);
    a = calloc(1, sizeof(*a));
    if (!a)
        return NULL;
    a->net = net;
    list_init(&a->resting);
    asker_init(&a->asker, shared_clients_id(g->limits->shared, key_of(a)), false);
    a->asker.network = client_source_short_network(from);
    if (map_put(&g->addresses, key_of(a), a) != BG_OK) {
        free(a);
        return NULL;
    }
    return a;
}

/* Nobody is here any more. */
static void rest(struct gate *g, struct gate_address *a, uint64_t now_us)
{
    if (a->holds > 0)
        return;
    if (is_rested(a, now_us)) {
        forget(g, a);
    } else if (!list_linked(&a->resting)) {
        list_append(&g->resting, &a->resting);
        g->resting_count++;
    }
}

/* Whether one more may join count, which is this worker's part. If so, the other workers know of it. */
static bool take_place(struct client_limits *l, enum limit which, const struct asker *who, uint32_t count,
                       uint32_t times, const struct limit_hit *hit)
{
    enum shared_subject what = who->is_user ? SHARED_USER_CONNECTIONS : SHARED_ADDRESS_CONNECTIONS;
    if (shared_count_raise(l->shared, what, who->id, count + 1, l->value[which] * times))
        return true;
    if (limit_report(l, which, hit))
        return false;
    shared_count_set(l->shared, what, who->id, count + 1);
    return true;
}

static bool may_enter(struct gate *g, struct gate_address *a, struct slice ip, uint64_t now_us, bool anew)
{
    struct client_limits *l = g->limits;
    uint32_t times = a->net.bytes[BROWSING_BYTE] ? BROWSER_CONNECTIONS : 1;
    struct token_rate rate = l->rate[LIMIT_ADDRESS_CONNECTS];
    rate.cost /= times;
    if (anew && !shared_bucket_try(l->shared, SHARED_ADDRESS_CONNECTS, a->asker.id, &a->connects, &rate, now_us) &&
        limit_refuse(l, LIMIT_ADDRESS_CONNECTS, 0, ip))
        return false;
    return take_place(l, LIMIT_ADDRESS_CONNECTIONS, &a->asker, a->connections, times, &(struct limit_hit){.peer = ip});
}

static bool enter(struct gate *g, struct client_source *from, uint64_t now_us, bool anew)
{
    limit_note_client(g->limits, slice_str(from->text));
    struct gate_address *a = address_get(g, from, now_us);
    if (!a)
        return false;
    if (!may_enter(g, a, slice_str(from->text), now_us, anew)) {
        if (a->connections == 0)
            rest(g, a, now_us);
        return false;
    }
    if (list_linked(&a->resting)) {
        list_remove(&a->resting);
        g->resting_count--;
    }
    a->connections++;
    from->at = a;
    tell_counts(g);
    return true;
}

bool gate_enter(struct gate *g, struct client_source *from, uint64_t now_us)
{
    return enter(g, from, now_us, true);
}

bool gate_return(struct gate *g, struct client_source *from, uint64_t now_us)
{
    return enter(g, from, now_us, false);
}

struct asker *gate_asker(struct gate_address *at)
{
    return &at->asker;
}

struct token_bucket *gate_bytes(struct gate_address *at)
{
    return &at->bytes;
}

uint64_t gate_settle_bytes(const struct client_limits *l, struct token_bucket *bytes, uint64_t now_us, uint32_t n)
{
    const struct token_rate *rate = &l->rate[LIMIT_ADDRESS_BYTES];
    struct gate_address *a = gate_address_of(bytes);
    a->unsettled += n;
    if (a->unsettled >= SETTLE_BYTES || a->unsettled >= l->value[LIMIT_ADDRESS_BYTES] / 16) {
        shared_bucket_settle(l->shared, SHARED_ADDRESS_BYTES, a->asker.id, bytes, rate, now_us, a->unsettled);
        a->unsettled = 0;
    }
    return token_bucket_debt_us(bytes, rate, now_us);
}

struct gate_address *gate_address_of(struct token_bucket *bytes)
{
    return bytes ? container_of(bytes, struct gate_address, bytes) : NULL;
}

void gate_note_refusal(struct gate *g, const struct client_source *from, uint64_t now_us)
{
    token_bucket_take(&from->at->connects, &g->limits->rate[LIMIT_ADDRESS_CONNECTS], now_us, 1);
}

bool gate_may_request(struct gate *g, const struct client_source *from, size_t bytes, uint64_t now_us)
{
    struct client_limits *l = g->limits;
    if (token_bucket_debt_us(&from->at->connects, &l->rate[LIMIT_ADDRESS_CONNECTS], now_us) &&
        limit_refuse(l, LIMIT_ADDRESS_CONNECTS, 0, slice_str(from->text)))
        return false;
    if (token_bucket_debt_us(&from->at->bytes, &l->rate[LIMIT_ADDRESS_BYTES], now_us) &&
        limit_refuse(l, LIMIT_ADDRESS_BYTES, 0, slice_str(from->text)))
        return false;
    token_bucket_take(&from->at->bytes, &l->rate[LIMIT_ADDRESS_BYTES], now_us, (uint32_t)bytes);
    return true;
}

void gate_leave(struct gate *g, struct client_source *from, uint64_t now_us)
{
    struct gate_address *a = from->at;
    from->at = NULL;
    if (!a)
        return;
    shared_count_set(g->limits->shared, SHARED_ADDRESS_CONNECTIONS, a->asker.id, --a->connections);
    if (a->connections == 0)
        rest(g, a, now_us);
}

/* --- users -------------------------------------------------------------------------------------------------------- */

static struct gate_user *user_new(struct gate *g, struct slice id)
{
    assert_always(id.len <= UINT16_MAX);
    size_t size = offsetof(struct gate_user, id) + id.len; /* the id begins in the padding: every client may have one */
    struct gate_user *u = calloc(1, size > sizeof(*u) ? size : sizeof(*u));
    if (!u)
        return NULL;
    u->len = (uint16_t)id.len;
    memcpy(u->id, id.ptr, id.len);
    asker_init(&u->asker, shared_clients_id(g->limits->shared, id), true);
    if (map_put(&g->users, slice_make(u->id, u->len), u) != BG_OK) {
        free(u);
        return NULL;
    }
    return u;
}

static void forget_unused(struct gate *g, struct gate_user *u)
{
    if (u->sockets > 0 || u->holds > 0)
        return;
    assert_always(u->asker.held[COMMON_REQUESTS] == 0);
    map_del(&g->users, slice_make(u->id, u->len));
    free(u);
    tell_counts(g);
}

/* Only the id's prefix is shown, because Phoenix's generator puts a session's token behind it. */
static struct slice shown_id(struct slice id, char *to, size_t size)
{
    enum { WITHOUT_COLON = 8, PREFIX = 40 };
    const char *colon = id.len ? memchr(id.ptr, ':', id.len < PREFIX ? id.len : PREFIX) : NULL;
    size_t len = colon ? (size_t)(colon - id.ptr) + 1 : id.len < WITHOUT_COLON ? id.len : WITHOUT_COLON;
    assert_always(size > PREFIX);
    if (len)
        memcpy(to, id.ptr, len);
    to[len] = '*';
    return slice_make(to, len + (len < id.len));
}

struct gate_user *gate_user_enter(struct gate *g, struct slice id, struct slice ip)
{
    struct gate_user *u = map_get(&g->users, id);
    if (!u)
        u = user_new(g, id);
    if (!u)
        return NULL;
    char shown[48];
    const struct limit_hit hit = {.peer = ip, .subject = shown_id(id, shown, sizeof(shown))};
    if (!take_place(g->limits, LIMIT_USER_CONNECTIONS, &u->asker, u->sockets, 1, &hit)) {
        forget_unused(g, u);
        return NULL;
    }
    u->sockets++;
    tell_counts(g);
    return u;
}

void gate_user_leave(struct gate *g, struct gate_user *u)
{
    if (!u)
        return;
    shared_count_set(g->limits->shared, SHARED_USER_CONNECTIONS, u->asker.id, --u->sockets);
    forget_unused(g, u);
}

struct asker *gate_hold_user(struct gate *g, struct slice id)
{
    struct gate_user *u = map_get(&g->users, id);
    if (!u && !(u = user_new(g, id)))
        return NULL;
    u->holds++;
    return &u->asker;
}

void gate_hold(struct asker *a)
{
    if (a && a->is_user)
        gate_user_of(a)->holds++;
    else if (a)
        container_of(a, struct gate_address, asker)->holds++;
}

void gate_release(struct gate *g, struct asker *a, uint64_t now_us)
{
    if (a && a->is_user) {
        gate_user_of(a)->holds--;
        forget_unused(g, gate_user_of(a));
    } else if (a) {
        struct gate_address *at = container_of(a, struct gate_address, asker);
        if (--at->holds == 0 && at->connections == 0)
            rest(g, at, now_us);
    }
}
