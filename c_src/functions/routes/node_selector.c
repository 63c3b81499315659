/*
 * node_selector.c: see node_selector.h. A mode gives one order of all nodes: the first, and where the others begin.
 * What is written of it has the nodes known to be down at its end. The first choice is never skipped for load or taste:
 * clients with state rely on hash and sticky choices. However many nodes there are, a choice costs the same.
 *
 * Invariant: what is written to order is a part of a permutation of 0..n-1.
 *
 * It knows nothing of links; one counter serves all functions in turn (E-166), as in the library.
 */
#include "functions/routes/node_selector.h"

#include <stdlib.h>

#include "codec/json/json.h"
#include "codec/term/phash2.h"
#include "codec/term/transcode.h"

/* E-1631: calls of quick functions share a random draw. A call's time includes the network and its waits in a busy
 * gateway. */
enum {
    QUICK_US = 5000,           /* A call that takes less earns the difference as credit, and one that takes more pays it. */
    CREDIT_NEEDED_US = 32000,  /* the credit with which a function counts as quick */
    CREDIT_MAX_US = 100000,    /* so that a few slow calls end that */
    CREDIT_MIN_US = -10000000, /* so that a function that has become quick is found to be so */
    DRAW_CALLS = 16,           /* the most calls that share a draw */
    DRAWS = 61                 /* the size of the table of draws */
};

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
    struct sticky_records *records;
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
    struct node_order result;
};

static uint64_t random_default(void *ctx)
{
    (void)ctx;
    return random_u64();
}

struct node_selector *node_selector_new(struct sticky_records *records)
{
    struct node_selector *s = calloc(1, sizeof(*s));
    if (!s)
        return NULL;
    s->random = random_default;
    s->records = records;
    buf_init(&s->scratch, 0);
    return s;
}

void node_selector_free(struct node_selector *s)
{
    if (!s)
        return;
    buf_fini(&s->scratch);
    free(s);
}

void node_selector_set_random(struct node_selector *s, uint64_t (*next)(void *ctx), void *ctx)
{
    s->random = next;
    s->random_ctx = ctx;
}

void node_selector_reset_turn(struct node_selector *s)
{
    s->turn = 0;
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
static uint64_t draw_number(const struct chooser *ch)
{
    if (ch->fc->choose_node_mode != CHOOSE_RANDOM || !node_selector_is_quick(ch->fc) || !ch->c->loop_turn)
        return ch->s->random(ch->s->random_ctx);
    struct draw *d = &ch->s->draws[(phash2_binary(ch->nodes[0]) ^ ch->n) % DRAWS];
    if (d->loop_turn != ch->c->loop_turn || d->calls == DRAW_CALLS)
        *d = (struct draw){.loop_turn = ch->c->loop_turn, .value = ch->s->random(ch->s->random_ctx)};
    d->calls++;
    return d->value;
}

/* E-163: uniform, and so is the first of the others. */
static void order_random(struct chooser *ch, uint32_t first)
{
    ch->first = first;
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
static struct slice arg_value(const struct node_key_source *c, struct slice name)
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
static uint32_t value_hash(struct node_selector *s, struct slice raw)
{
    uint32_t hash;
    struct buf *b = &s->scratch;
    if (json_kind(raw) == JSON_STRING)
        return phash2_binary(json_string_in(raw, &s->scratch));
    buf_shrink(b, JSON_ROOM_KEEP);
    if (json_to_term(raw, b, &json_limits_checked, NULL) == BG_OK && buf_ok(b) &&
        phash2_term(buf_slice(b), &hash) == BG_OK)
        return hash;
    return phash2_binary(raw);
}

/* ---- sticky ---- */

/* A field of the Request struct by its name (E-167); user_id is handled by the caller. */
static struct slice request_field(const struct node_key_source *c, struct slice name)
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

static struct node_key sticky_key(struct node_selector *s, struct fun_config *fc, const struct node_key_source *c)
{
    struct slice name = fc->choose_key, raw = arg_value(c, name), text;
    unsigned kind = JSON_STRING;
    if (!has_value(raw) && slice_is(name, "user_id") && c->session_user.ptr) {
        text = c->session_user;
    } else {
        if (!has_value(raw))
            raw = request_field(c, name);
        if (!has_value(raw))
            return (struct node_key){.mode = CHOOSE_STICKY};
        kind = json_kind(raw);
        text = kind == JSON_STRING ? json_string_in(raw, &s->scratch) : raw;
    }
    return (struct node_key){CHOOSE_STICKY, .keeps_state = true, .has_number = true, .number = phash2_binary(text),
                             .names_version = has_value(c->version),
                             .sticky_id = sticky_value_id(s->records, fc, c->is_hooks_list, kind, text)};
}

static bool is_unknown(const struct chooser *ch, uint32_t i)
{
    return ch->c->node_unknown && ch->c->node_unknown(ch->c->ctx, ch->nodes[i]);
}

static bool is_up(const struct chooser *ch, uint32_t i)
{
    return !ch->c->node_up || ch->c->node_up(ch->c->ctx, ch->nodes[i]) || is_unknown(ch, i);
}

/* What node i is worth to the value: the same at every gateway, whenever it is asked and wherever i stands in the list. */
static uint64_t worth(const struct chooser *ch, uint32_t i, uint32_t value)
{
    uint64_t h = ((uint64_t)phash2_binary(ch->nodes[i]) << 32 | value) * 0x9e3779b97f4a7c15u;
    h = (h ^ h >> 32) * 0xd6e8feb86659fd93u;
    return h ^ h >> 32;
}

/* Rendezvous hashing: picks the node whose name, hashed with the value, gives the highest number. Nodes that are up come
 * first. So a forgotten value finds its node again, and when a node comes or goes only its own values move. */
static uint32_t pick_for_value(void *chooser, bool *is_final)
{
    struct chooser *ch = chooser;
    uint64_t most = 0, most_up = 0;
    uint32_t best = ch->n;
    for (uint32_t i = 0; i < ch->n; i++) {
        uint64_t w = worth(ch, i, (uint32_t)ch->c->key->number);
        if (w >= most) {
            most = w;
            ch->result.home = i;
        }
        if (w >= most_up && is_up(ch, i)) {
            most_up = w;
            best = i;
        }
    }
    best = best < ch->n ? best : ch->result.home;
    *is_final = !is_unknown(ch, best);
    return best;
}

static void order_sticky(struct chooser *ch)
{
    const struct node_choice *c = ch->c;
    const struct sticky_question q = {.fc = ch->fc,
                                      .value = c->key->sticky_id,
                                      .names_version = c->key->names_version,
                                      .nodes = ch->nodes,
                                      .nodes_count = ch->n,
                                      .listed_us = c->listed_us,
                                      .is_partial = c->is_partial,
                                      .asker = c->asker,
                                      .now_us = c->now_us,
                                      .pick = pick_for_value,
                                      .ctx = ch};
    const struct sticky_answer answer = sticky_choose(ch->s->records, &q);
    if (answer.is_recorded)
        ch->result.home = answer.node;
    if (answer.is_list_outdated)
        ch->result.doubt = CHOICE_LIST_OUTDATED;
    if (ch->n > 1 && sticky_records_are_locked(ch->s->records)) /* W-7504 */
        ch->result.doubt = CHOICE_AWAITS_NODE;
    /* Rotated, so that the clients of a node that goes down spread over the others and each still has its own. */
    order_rotated(ch, answer.node);
}

/* ---- the choice ---- */

/* E-164, E-165: without a value the choice is random. */
struct node_key node_selector_key(struct node_selector *s, struct fun_config *fc, const struct node_key_source *source)
{
    enum choose_node_mode mode = fc->choose_node_mode;
    if (mode == CHOOSE_STICKY)
        return sticky_key(s, fc, source);
    struct slice raw = mode == CHOOSE_HASH_KEY ? arg_value(source, fc->choose_key) : source->request_id;
    if ((mode != CHOOSE_HASH && mode != CHOOSE_HASH_KEY) || !has_value(raw))
        return (struct node_key){.mode = mode};
    return (struct node_key){mode, .keeps_state = mode == CHOOSE_HASH_KEY, .has_number = true, .number = value_hash(s, raw)};
}

static void order_by_mode(struct chooser *ch)
{
    struct node_key *key = ch->c->key;
    bool is_hash = key->keeps_state || (key->mode == CHOOSE_HASH && key->has_number);
    if (!key->has_number)
        key->number = key->mode == CHOOSE_ROUND_ROBIN ? ch->s->turn++ : draw_number(ch);
    key->has_number = true;
    ch->result.home = (uint32_t)(key->number % ch->n);
    if (key->mode == CHOOSE_STICKY && key->keeps_state)
        order_sticky(ch);
    else if (is_hash)
        order_from_choice(ch, ch->result.home);
    else if (key->mode == CHOOSE_ROUND_ROBIN)
        order_rotated(ch, ch->result.home);
    else
        order_random(ch, ch->result.home);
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

struct node_order node_selector_choose(struct node_selector *s, struct fun_config *fc, const struct node_choice *choice,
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
        return ch.result;
    if (ch.n == 1) { /* E-166: takes no turn. A sticky value must stay when a second node comes (E-167). */
        if (choice->key->mode == CHOOSE_STICKY && choice->key->keeps_state)
            order_sticky(&ch);
        order[0] = 0;
        return (struct node_order){.count = 1, .doubt = ch.result.doubt};
    }
    order_by_mode(&ch);
    ch.result.count = write_up_first(&ch, order, max);
    if (is_unknown(&ch, order[0]))
        ch.result.doubt = CHOICE_AWAITS_NODE;
    return ch.result;
}
