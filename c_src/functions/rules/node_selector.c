/*
 * node_selector.c: see node_selector.h. A mode gives one order of all nodes: the first, and where the others begin.
 * What is written of it has the nodes known to be down at its end. The first choice is never skipped for load or taste:
 * clients with state rely on hash and sticky choices. However many nodes there are, a choice costs the same.
 *
 * Invariants: what is written to order is a part of a permutation of 0..n-1; sticky entries are in the table, in the
 * list, the one used longest ago first, and in the share of the asker for whom they were made; never more than the
 * bound. Only a call of its own function changes an entry.
 *
 * It knows nothing of links; one counter serves all functions in turn (E-166), as in the library.
 */
#include "functions/rules/node_selector.h"

#include <stdlib.h>

#include "base/list.h"
#include "base/map.h"
#include "codec/json.h"
#include "codec/phash2.h"
#include "codec/transcode.h"
#include "functions/rules/config_db.h"

/* Who sticks: hashes of the service, of the value, and of the function (want of E-167: not the value
 * alone). 64 keyed bits each: if two ever met, two clients would share a node. So an entry's size does not depend on what
 * clients send. */
struct sticky_key {
    uint64_t service;
    uint64_t value;
    uint64_t kind;         /* enum json_kind: 5 and "5" are two */
    uint64_t request_type; /* last, since the rest is the key of the value */
};

struct sticky {
    struct list by_use;
    struct list siblings; /* a ring of the value's entries in all functions of the service */
    struct sticky_key key;
    struct fun_config *user; /* a reference to its function's FunConfig at the last use */
    uint64_t node;           /* hash of its name */
    uint32_t at;   /* where it stood in the list last */
    uint64_t used_us;
    uint64_t asker;
};

/* E-1631. A call's time includes the network and its waits in a busy gateway. */
enum { QUICK_US = 5000, CREDIT_NEEDED_US = 32000, CREDIT_MAX_US = 100000, CREDIT_MIN_US = -10000000 };
enum { DRAW_CALLS = 16, DRAWS = 61 };

struct draw {
    uint64_t loop_turn;
    uint64_t value;
    uint32_t calls;
};

struct node_selector {
    struct draw draws[DRAWS]; /* by a hash of the list of nodes */
    uint64_t (*random)(void *ctx);
    void *random_ctx;
    uint64_t turn;
    struct map sticky;
    struct map values; /* one entry of each ring of siblings */
    struct list by_use;
    struct lasting shares;
    uint64_t *forgotten;
    struct buf scratch;
};

/* One choice under way. */
struct chooser {
    struct node_selector *s;
    struct fun_config *fc;
    const struct node_choice *c;
    const struct slice *nodes;
    uint32_t n;
    uint32_t first;
    uint32_t next; /* of the others, which follow in the order of the list, from its end on from its beginning */
};

static uint64_t random_default(void *ctx)
{
    (void)ctx;
    return random_u64();
}

struct node_selector *node_selector_new(void)
{
    struct node_selector *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    s->random = random_default;
    lasting_init(&s->shares, NODE_STICKY_MAX);
    map_init(&s->sticky);
    map_init(&s->values);
    list_init(&s->by_use);
    buf_init(&s->scratch, 0);
    return s;
}

static struct slice value_key(const struct sticky_key *key)
{
    return slice_make(key, offsetof(struct sticky_key, request_type));
}

static struct sticky *next_sibling(const struct sticky *e)
{
    return container_of(e->siblings.next, struct sticky, siblings);
}

/* Without memory the siblings are not found, and each function chooses for itself. */
static void siblings_join(struct node_selector *s, struct sticky *e)
{
    struct sticky *first = map_get(&s->values, value_key(&e->key));
    if (first)
        list_append(&first->siblings, &e->siblings);
    else if (map_put(&s->values, value_key(&e->key), e) != BG_OK && s->forgotten)
        ++*s->forgotten;
}

static void siblings_leave(struct node_selector *s, struct sticky *e)
{
    struct sticky *next = next_sibling(e);
    list_remove(&e->siblings);
    if (map_get(&s->values, value_key(&e->key)) != e)
        return;
    map_del(&s->values, value_key(&e->key));
    if (next != e)
        siblings_join(s, next);
}

static void sticky_drop(struct node_selector *s, struct sticky *e)
{
    siblings_leave(s, e);
    map_del(&s->sticky, slice_make(&e->key, sizeof(e->key)));
    list_remove(&e->by_use);
    lasting_give(&s->shares, e->asker, 1);
    fun_config_unref(e->user);
    free(e);
}

void node_selector_free(struct node_selector *s)
{
    if (!s)
        return;
    while (!list_empty(&s->by_use))
        sticky_drop(s, container_of(s->by_use.next, struct sticky, by_use));
    map_fini(&s->sticky);
    map_fini(&s->values);
    lasting_fini(&s->shares);
    buf_fini(&s->scratch);
    free(s);
}

void node_selector_set_random(struct node_selector *s, uint64_t (*next)(void *ctx), void *ctx)
{
    s->random = next;
    s->random_ctx = ctx;
}

void node_selector_set_sticky_max(struct node_selector *s, size_t max, uint64_t *forgotten)
{
    s->shares.total = max;
    s->forgotten = forgotten;
}

void node_selector_reset_turn(struct node_selector *s)
{
    s->turn = 0;
}

size_t node_selector_sticky_count(const struct node_selector *s)
{
    return s->sticky.count;
}

bool node_selector_next_sticky(const struct node_selector *s, size_t *pos, struct node_sticky_view *v)
{
    const struct sticky *e = map_next(&s->sticky, pos, NULL);
    if (!e)
        return false;
    *v = (struct node_sticky_view){e->key.service, e->key.request_type, e->key.value, e->node, e->used_us};
    return true;
}

/* n is at most 1024: the bias of the remainder is below 2^-53. */
static uint32_t pick(struct node_selector *s, uint32_t n)
{
    return (uint32_t)(s->random(s->random_ctx) % n);
}

/* ---- orders ---- */

/* A quick failure says nothing of the function's work. Streams and callbacks work outside the call's time. */
void node_selector_note_call(struct fun_config *fc, bool has_succeeded, uint32_t took_us)
{
    if ((!has_succeeded && took_us < QUICK_US) || fc->response_type == RESPONSE_STREAM || fc->before_execute.present ||
        fc->after_execute.present || fc->permission_callback.present)
        return;
    int64_t us = (int64_t)fc->credit_us + QUICK_US - took_us;
    fc->credit_us = (int32_t)(us > CREDIT_MAX_US ? CREDIT_MAX_US : us < CREDIT_MIN_US ? CREDIT_MIN_US : us);
}

bool node_selector_is_quick(const struct fun_config *fc)
{
    return fc->credit_us >= CREDIT_NEEDED_US;
}

/* Calls share a number, not a node: each still checks the node's state, and lists that meet in a slot stay uniform. */
static uint32_t pick_first(const struct chooser *ch)
{
    if (ch->fc->choose_node_mode != CHOOSE_RANDOM || !node_selector_is_quick(ch->fc) || !ch->c->loop_turn)
        return pick(ch->s, ch->n);
    struct draw *d = &ch->s->draws[(phash2_binary(ch->nodes[0]) ^ ch->n) % DRAWS];
    if (d->loop_turn != ch->c->loop_turn || d->calls == DRAW_CALLS)
        *d = (struct draw){.loop_turn = ch->c->loop_turn, .value = ch->s->random(ch->s->random_ctx)};
    d->calls++;
    return (uint32_t)(d->value % ch->n);
}

/* E-163: uniform, and so is the first of the others. */
static void order_random(struct chooser *ch)
{
    ch->first = pick_first(ch);
    ch->next = ch->first + 1 + pick(ch->s, ch->n - 1);
}

/* E-164: the chosen one, then the others as listed: clients rely on the order of the list (E-168). */
static void order_from_choice(struct chooser *ch, uint32_t first)
{
    ch->first = first;
    ch->next = 0;
}

/* E-166: each other node has its turn as the first fallback too. */
static void order_rotated(struct chooser *ch, uint32_t first)
{
    ch->first = first;
    ch->next = first + 1;
}

/* ---- values of the request ---- */

/* null and missing are the same to the library: both read as nil. */
static bool has_value(struct slice raw)
{
    return raw.ptr && json_kind(raw) != JSON_NULL;
}

/* args[name], the first of a repeated key. */
static struct slice arg_value(const struct node_choice *c, struct slice name)
{
    struct json_iter it;
    struct slice key, value;
    if (!c->args.ptr || c->args.len == 0 || json_kind(c->args) != JSON_OBJECT)
        return SLICE_NONE;
    json_iter_init(&it, c->args);
    while (json_iter_next(&it, &key, &value))
        if (json_string_is(key, name))
            return value;
    return SLICE_NONE;
}

/* phash2 of the value as the BEAM would hold it (E-169). What cannot be converted is hashed as its text: any choice
 * will do, if only it is always the same. */
static uint32_t value_hash(struct chooser *ch, struct slice raw)
{
    uint32_t hash;
    struct buf *b = &ch->s->scratch;
    if (json_kind(raw) == JSON_STRING)
        return phash2_binary(json_string_in(raw, &ch->s->scratch));
    buf_shrink(b, JSON_ROOM_KEEP);
    if (json_to_term(raw, b, &json_limits_checked, NULL) == BG_OK && buf_ok(b) &&
        phash2_term(buf_slice(b), &hash) == BG_OK)
        return hash;
    return phash2_binary(raw);
}

/* ---- sticky ---- */

/* A field of the Request struct by its name (E-167); user_id is handled by the caller. */
static struct slice request_field(const struct node_choice *c, struct slice name)
{
    const struct {
        const char *name;
        struct slice value;
    } fields[] = {{"user_id", c->user_id},           {"device_id", c->device_id}, {"request_id", c->request_id},
                  {"request_type", c->request_type}, {"service", c->service},     {"version", c->version}};
    for (size_t i = 0; i < ARRAY_SIZE(fields); i++)
        if (slice_is(name, fields[i].name))
            return fields[i].value;
    return SLICE_NONE;
}

static uint64_t hash_of(struct slice text)
{
    return hash_bytes(text.ptr, text.len);
}

/* Returns a digest of the function's key, and of its nodes function if it has one. */
static uint64_t scope_of(const struct fun_config *fc)
{
    const struct mfa *nodes = &fc->nodes_mfa;
    if (fc->nodes_kind != NODES_MFA)
        return hash_of(fc->choose_key) * (1 + fc->nodes_kind);
    return hash_of(fc->choose_key) + 3 * hash_of(nodes->module) + 5 * hash_of(nodes->function) + 7 * hash_of(nodes->args);
}

/* False when the request has no value to stick to. *value: its hash for pick_for(). */
static bool sticky_key(struct chooser *ch, struct sticky_key *key, uint32_t *value)
{
    struct slice name = ch->fc->choose_key, raw = arg_value(ch->c, name), text;
    key->kind = JSON_STRING;
    if (!has_value(raw) && slice_is(name, "user_id") && ch->c->session_user.ptr) {
        text = ch->c->session_user;
    } else {
        if (!has_value(raw))
            raw = request_field(ch->c, name);
        if (!has_value(raw))
            return false;
        key->kind = json_kind(raw);
        text = key->kind == JSON_STRING ? json_string_in(raw, &ch->s->scratch) : raw;
    }
    key->service = hash_bytes(ch->fc->service.ptr, ch->fc->service.len);
    key->request_type = hash_of(ch->fc->request_type);
    key->value = hash_bytes(text.ptr, text.len);
    *value = phash2_binary(text);
    return true;
}

/* Only when there is one. */
static struct sticky *oldest(const struct node_selector *s)
{
    return container_of(s->by_use.next, struct sticky, by_use);
}

static bool too_old(const struct sticky *e, uint64_t now_us)
{
    return now_us - e->used_us >= (uint64_t)NODE_STICKY_AGE_MS * 1000;
}

static bool names(const struct chooser *ch, const struct sticky *e, uint32_t i)
{
    return hash_bytes(ch->nodes[i].ptr, ch->nodes[i].len) == e->node;
}

/* The listed node that the entry names, or n. It has rarely moved. */
static uint32_t sticky_index(const struct chooser *ch, const struct sticky *e)
{
    if (e->at < ch->n && names(ch, e, e->at))
        return e->at;
    for (uint32_t i = 0; i < ch->n; i++)
        if (names(ch, e, i))
            return i;
    return ch->n;
}

static bool is_up(const struct chooser *ch, uint32_t i)
{
    return !ch->c->node_up || ch->c->node_up(ch->c->ctx, ch->nodes[i]);
}

/* What node i is worth to the value: the same at every gateway, whenever it is asked and wherever i stands in the list. */
static uint64_t worth(const struct chooser *ch, uint32_t i, uint32_t value)
{
    uint64_t h = ((uint64_t)phash2_binary(ch->nodes[i]) << 32 | value) * 0x9e3779b97f4a7c15u;
    h = (h ^ h >> 32) * 0xd6e8feb86659fd93u;
    return h ^ h >> 32;
}

/* The node that is worth most among those that are up, or among all when none is. So a value that has been forgotten finds
 * its node again, and when a node comes or goes only its own values move. */
static uint32_t pick_for(const struct chooser *ch, uint32_t value)
{
    uint64_t most = 0;
    uint32_t best = ch->n;
    for (int any = 0; any < 2 && best == ch->n; any++)
        for (uint32_t i = 0; i < ch->n; i++) {
            uint64_t w = worth(ch, i, value);
            if (w >= most && (any || is_up(ch, i))) {
                most = w;
                best = i;
            }
        }
    return best;
}

/* A hook makes a FunConfig for each call, and entries must not keep all those. */
static struct fun_config *lasting_config(const struct chooser *ch)
{
    struct fun_config *fc = ch->fc;
    struct fun_config *stored = NULL;
    bool is_stored =
        ch->c->db && config_db_find(ch->c->db, fc->service, fc->request_type, fc->version, &stored) == CONFIG_FOUND;
    return is_stored ? stored : fc;
}

static void sticky_use(struct chooser *ch, struct sticky *e, uint32_t at)
{
    struct fun_config *last = e->user;
    if (last != ch->fc) {
        e->user = fun_config_ref(lasting_config(ch));
        fun_config_unref(last);
    }
    e->at = at;
    e->used_us = ch->c->now_us;
    list_remove(&e->by_use);
    list_append(&ch->s->by_use, &e->by_use);
}

/* Finds room for one more of the asker. */
static bool sticky_room(struct node_selector *s, uint64_t asker)
{
    if (lasting_take(&s->shares, asker, 1))
        return true;
    if (s->forgotten)
        ++*s->forgotten;
    if (lasting_held(&s->shares, asker) > 0 || s->sticky.count == 0)
        return false;
    sticky_drop(s, oldest(s)); /* many hold little: he who has none gets one */
    return lasting_take(&s->shares, asker, 1);
}

/* Remembers. Without room or memory the choice is made again each time, and falls on the same node as long as the nodes
 * are the same. */
static void sticky_store(struct chooser *ch, const struct sticky_key *key, uint32_t node)
{
    struct node_selector *s = ch->s;
    /* Each new entry takes up to two dead ones with it, so the table shrinks without a timer. */
    for (int i = 0; i < 2 && s->sticky.count > 0 && too_old(oldest(s), ch->c->now_us); i++)
        sticky_drop(s, oldest(s));
    if (!sticky_room(s, ch->c->asker))
        return;
    struct sticky *e = calloc(1, sizeof(*e));
    if (!e) {
        lasting_give(&s->shares, ch->c->asker, 1);
        return;
    }
    e->key = *key;
    e->asker = ch->c->asker;
    e->node = hash_bytes(ch->nodes[node].ptr, ch->nodes[node].len);
    list_init(&e->by_use);
    list_init(&e->siblings);
    if (map_put(&s->sticky, slice_make(&e->key, sizeof(e->key)), e) == BG_OK) {
        siblings_join(s, e);
        sticky_use(ch, e, node);
        return;
    }
    lasting_give(&s->shares, e->asker, 1);
    free(e);
}

/* Their order does not count. */
static uint64_t digest_of(const struct slice *nodes, uint32_t count)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < count; i++)
        sum += hash_of(nodes[i]);
    return sum;
}

/* Returns a digest of the nodes that the function lists now. */
static uint64_t present_nodes(const struct chooser *ch, const struct fun_config *fc)
{
    struct fun_config *latest = NULL;
    if (ch->c->db && config_db_find(ch->c->db, fc->service, fc->request_type, SLICE_NONE, &latest) == CONFIG_FOUND)
        fc = latest;
    return digest_of(fc->nodes, fc->nodes_count);
}

static bool is_shared(const struct chooser *ch, const struct sticky *e)
{
    if (scope_of(e->user) != scope_of(ch->fc))
        return false;
    return ch->fc->nodes_kind != NODES_LIST || present_nodes(ch, e->user) == present_nodes(ch, ch->fc);
}

/* Returns the listed node that the entry still holds, or n. e may be NULL. */
static uint32_t held_node(const struct chooser *ch, const struct sticky *e)
{
    return e && !too_old(e, ch->c->now_us) ? sticky_index(ch, e) : ch->n;
}

/* Walks a ring of siblings. Returns NULL behind the last. */
static const struct sticky *sibling_after(const struct sticky *e, const struct sticky *first)
{
    return next_sibling(e) == first ? NULL : next_sibling(e);
}

/* Takes the node that the value has in another function with the same key and nodes, or draws one. Other processes know
 * nothing of that function's choice, so where there are any, only the draw gives all the same node. */
static uint32_t choose_first(const struct chooser *ch, const struct sticky_key *key, uint32_t value)
{
    const struct sticky *first = ch->c->is_only_process ? map_get(&ch->s->values, value_key(key)) : NULL;
    for (const struct sticky *e = first; e; e = sibling_after(e, first)) {
        uint32_t at = held_node(ch, e);
        if (at < ch->n && is_shared(ch, e))
            return at;
    }
    return pick_for(ch, value);
}

/* A function keeps a value on its node for as long as it lists that node, whatever other functions do. */
static uint32_t stick(struct chooser *ch, const struct sticky_key *key, uint32_t value)
{
    struct sticky *e = map_get(&ch->s->sticky, slice_make(key, sizeof(*key)));
    uint32_t at = held_node(ch, e);
    if (at < ch->n) {
        sticky_use(ch, e, at);
        return at;
    }
    if (e)
        sticky_drop(ch->s, e);
    at = choose_first(ch, key, value);
    sticky_store(ch, key, at);
    return at;
}

static void order_sticky(struct chooser *ch)
{
    struct sticky_key key;
    uint32_t value;
    /* Rotated, so that the clients of a node that goes down spread over the others and each still has its own. */
    if (sticky_key(ch, &key, &value))
        order_rotated(ch, stick(ch, &key, value));
    else
        order_random(ch);
}

size_t node_selector_cleanup(struct node_selector *s, uint64_t now_us)
{
    size_t before = s->sticky.count;
    while (!list_empty(&s->by_use)) {
        if (!too_old(oldest(s), now_us))
            break;
        sticky_drop(s, oldest(s));
    }
    return before - s->sticky.count;
}

/* ---- the choice ---- */

/* E-164, E-165. */
static void order_hash(struct chooser *ch, struct slice raw)
{
    if (has_value(raw))
        order_from_choice(ch, value_hash(ch, raw) % ch->n);
    else
        order_random(ch); /* E-165 */
}

static void order_by_mode(struct chooser *ch)
{
    switch (ch->fc->choose_node_mode) {
    case CHOOSE_RANDOM:
        order_random(ch);
        break;
    case CHOOSE_HASH:
        order_hash(ch, ch->c->request_id);
        break;
    case CHOOSE_HASH_KEY:
        order_hash(ch, arg_value(ch->c, ch->fc->choose_key));
        break;
    case CHOOSE_ROUND_ROBIN:
        order_rotated(ch, (uint32_t)(ch->s->turn++ % ch->n));
        break;
    case CHOOSE_STICKY:
        order_sticky(ch);
        break;
    }
}

/* Writes the order with the nodes that are down after the others. Behind the first that is up only a few are looked at: who
 * comes to the rest, which is rare, finds out by trying. */
static uint32_t write_up_first(const struct chooser *ch, uint16_t *order, uint32_t max)
{
    enum { LOOKED_AT = 8, DOWN_MAX = 32 };
    uint16_t down[DOWN_MAX];
    uint32_t written = 0, downs = 0, i = ch->first, next = ch->next % ch->n;
    for (uint32_t k = 0; k < ch->n && written < max; k++) {
        if ((k >= LOOKED_AT && written > 0) || is_up(ch, i))
            order[written++] = (uint16_t)i;
        else if (downs < DOWN_MAX)
            down[downs++] = (uint16_t)i;
        if (next == ch->first)
            next = next + 1 < ch->n ? next + 1 : 0;
        i = next;
        next = next + 1 < ch->n ? next + 1 : 0;
    }
    for (uint32_t k = 0; k < downs && written < max; k++)
        order[written++] = down[k];
    return written;
}

uint32_t node_selector_choose(struct node_selector *s, struct fun_config *fc, const struct node_choice *choice,
                              uint16_t *order, uint32_t max)
{
    struct chooser ch = {
        .s = s,
        .fc = fc,
        .c = choice,
        .nodes = choice->nodes ? choice->nodes : fc->nodes,
        .n = choice->nodes ? choice->nodes_count : fc->nodes_count,
    };
    if (ch.n > FUN_CONFIG_LIST_MAX)
        ch.n = FUN_CONFIG_LIST_MAX;
    if (ch.n == 0 || max == 0)
        return 0;
    if (ch.n == 1) { /* E-166: does not count */
        order[0] = 0;
        return 1;
    }
    order_by_mode(&ch);
    return write_up_first(&ch, order, max);
}
