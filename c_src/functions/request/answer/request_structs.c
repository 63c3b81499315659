/*
 * request_structs.c: asks the node that ran a function to encode the structs in its result (E-231).
 *
 * The gateway writes dates, decimals and sets itself, unless the node implements Nestru.Encoder for them (E-2311). It
 * caches these "overrides" for each node, so that a result with a date needs no second call.
 *
 * With one round trip for each message, a stream would be slow. So the structs of the waiting messages are sent along
 * with those of the current one. Their JSON is kept with the backlog until each message has its turn.
 */
#include "request_structs.h"

#include <stdio.h>
#include <stdlib.h>

#include "../quotas/request_share.h"
#include "../record/request_state.h"
#include "base/node_code.h"
#include "functions/rules/node_json.h"
#include "request_backlog.h"

enum { FOUND_KEEP = 64 * 1024, ALL_OVERRIDES = (1U << TERM_STRUCT_FORMS) - 1 };

enum { BATCH_BYTES = 256 * 1024, BATCH_PIECES = 1024 };

/* How long a node's overrides are cached. The node is then asked again, because it may have loaded new code. */
#define OVERRIDES_US UINT64_C(10000000)

/* A cache entry that says for which of the structs that the gateway can encode itself (dates, decimals, sets) a node
 * has its own Nestru.Encoder. `forms` has one bit for each of them. */
struct node_overrides {
    uint64_t node;       /* hash of the node's name */
    uint64_t expires_us; /* when to ask the node again; 0 after the node has been down */
    uint8_t forms;
};

/* The structs of the one result that is being written, and the nodes' overrides. */
struct struct_encoding {
    struct term_structs terms;
    struct slice json; /* the node's JSON array of encoded structs, over which terms.text iterates */
    handle_t failed;   /* the request whose structs its node has just failed to encode */
    struct err error;  /* why the node has failed to encode them */
    struct node_overrides overrides[256];
    uint32_t overrides_count;
};

/* ---- for which of the built-in struct types a node has its own encoder ---- */

static uint64_t node_hash(struct slice node)
{
    return hash_bytes(node.ptr, node.len);
}

static struct node_overrides *cached(struct gateway *gw, struct slice node)
{
    uint64_t hash = node_hash(node);
    for (uint32_t i = 0; i < gw->structs->overrides_count; i++)
        if (gw->structs->overrides[i].node == hash)
            return &gw->structs->overrides[i];
    return NULL;
}

/* Returns an unused cache entry. If the cache is full, returns the entry that expires first, to be overwritten. */
static struct node_overrides *free_entry(struct gateway *gw)
{
    struct node_overrides *oldest = gw->structs->overrides;
    if (gw->structs->overrides_count < ARRAY_SIZE(gw->structs->overrides))
        return &gw->structs->overrides[gw->structs->overrides_count++];
    for (uint32_t i = 1; i < gw->structs->overrides_count; i++)
        if (gw->structs->overrides[i].expires_us < oldest->expires_us)
            oldest = &gw->structs->overrides[i];
    return oldest;
}

void structs_node_down(struct gateway *gw, struct slice node)
{
    struct node_overrides *entry = cached(gw, node);
    if (entry)
        entry->expires_us = 0;
}

static void set_overrides(struct request *r, unsigned forms)
{
    r->structs.overrides = forms & ALL_OVERRIDES;
    r->structs.overrides_known = true;
}

/* Returns one bit for each built-in struct type that the node encodes itself; implements term_structs.overridden. The
 * request remembers the first answer, so that both passes over its result find the same structs. */
static unsigned overridden(void *ctx)
{
    struct request *r = ctx;
    struct slice node = call_node_now(r);
    if (r->structs.overrides_known)
        return r->structs.overrides;
    if (!node.len)
        return 0;
    const struct node_overrides *entry = cached(r->gw, node);
    const struct call_ops *call = &r->gw->o.call;
    if (entry && (entry->expires_us > r->gw->o.timers->now_us || !call->node_up(call->ctx, node))) {
        set_overrides(r, entry->forms);
        return entry->forms;
    }
    r->structs.overrides_wanted = true;
    return ALL_OVERRIDES;
}

void structs_need_no_overrides(struct request *r)
{
    r->structs.overrides_wanted = false;
}

static const char *implementation(unsigned form, char *name, size_t size)
{
    (void)snprintf(name, size, "Elixir.Nestru.Encoder.%s", term_struct_form_name(form));
    return name;
}

/* code:ensure_modules_loaded/1 returns ok, or {error, [{Module, Why}]} with the modules that the node lacks. */
static bool read_overrides(struct slice value, unsigned *forms)
{
    struct term_reader t = term_reader(value);
    struct slice module, why;
    uint32_t arity, count;
    char name[64];
    *forms = ALL_OVERRIDES;
    if (term_is_atom(value, "ok"))
        return true;
    if (term_read_tagged(&t, "error", &arity) != BG_OK || arity != 2 || term_read_list(&t, &count) != BG_OK)
        return false;
    for (; count > 0; count--) {
        if (term_read_tuple(&t, &arity) != BG_OK || arity != 2 || term_read_atom(&t, &module) != BG_OK ||
            term_skip(&t, &why) != BG_OK)
            return false;
        for (unsigned form = 0; form < TERM_STRUCT_FORMS; form++)
            if (slice_is(module, implementation(form, name, sizeof(name))))
                *forms &= ~(1U << form);
    }
    return true;
}

static void fail(struct request *r, const char *why)
{
    r->gw->structs->failed = r->self;
    (void)err_set(&r->gw->structs->error, BG_EINVAL, 0, "%s", why);
}

/* Caches the node's answer about its encoders. If the node cannot answer, its previous answer is used, so that a result
 * is not lost just because its node is stopping. */
static void take_overrides(struct request *r, enum call_outcome outcome, struct slice value)
{
    struct gateway *gw = r->gw;
    struct slice node = call_node_now(r);
    struct node_overrides *entry = cached(gw, node);
    unsigned forms;
    if (outcome == CALL_RETURN && read_overrides(value, &forms)) {
        entry = entry ? entry : free_entry(gw);
        *entry = (struct node_overrides){node_hash(node), gw->o.timers->now_us + OVERRIDES_US, (uint8_t)forms};
    }
    if (entry)
        set_overrides(r, entry->forms);
    else
        fail(r, "the node has not said whether it implements Nestru.Encoder for dates, decimals or sets");
}

static void on_overrides(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct request *r = wait_answered(owner, tag);
    if (!r)
        return;
    take_overrides(r, outcome, value);
    r->go_on(r, NULL);
}

static bool ask_overrides(struct request *r)
{
    struct gateway *gw = r->gw;
    const struct call_ops *call = &gw->o.call;
    struct node_overrides *entry = cached(gw, call_node_now(r));
    enum call_outcome why;
    char name[64];
    struct buf *out =
        call->begin(call->ctx, call_node_now(r), SLICE_LIT("code"), SLICE_LIT("ensure_modules_loaded"), 1, &why);
    if (!out)
        return false;
    term_put_list(out, TERM_STRUCT_FORMS);
    for (unsigned form = 0; form < TERM_STRUCT_FORMS; form++)
        term_put_atom(out, implementation(form, name, sizeof(name)));
    term_put_nil(out);
    handle_t asked = call->commit(call->ctx, encoding_timeout_us(r), on_overrides, gw, r->self);
    /* Extend the cached entry now, so that other requests keep using it and do not all ask. That is not done if the
     * node has been down, because it may run other code now. */
    if (entry && entry->expires_us)
        entry->expires_us = gw->o.timers->now_us + OVERRIDES_US;
    return wait_for_answer(r, asked);
}

/* ---- the JSON of structs ---- */

struct term_structs *structs_of(const struct gateway *gw)
{
    return &gw->structs->terms;
}

struct slice structs_json(const struct gateway *gw)
{
    return gw->structs->json;
}

void structs_done(struct gateway *gw)
{
    gw->structs->terms.known = false;
}

void structs_ready(struct request *r)
{
    struct term_structs *structs = &r->gw->structs->terms;
    structs->overridden = overridden;
    structs->ctx = r;
    structs->plain_decimals = r->fc && r->fc->exposure != NOT_EXPOSED;
    if (structs->known || structs->count == 0)
        return;
    structs->count = 0;
    buf_shrink(&structs->found, FOUND_KEEP);
}

static void forget_ahead(struct encoded_ahead *ahead)
{
    buf_fini(&ahead->counts);
    buf_fini(&ahead->json);
    *ahead = (struct encoded_ahead){0};
}

/* Adds the structs in the value to structs_of(). Returns false, and adds nothing, if the value cannot be
 * written yet. */
static bool find_more(struct request *r, struct slice value, struct buf *scratch)
{
    struct term_structs *structs = &r->gw->structs->terms;
    const struct term_to_json_options options = {.structs = structs};
    size_t len = structs->found.len;
    uint32_t count = structs->count;
    buf_reset(scratch);
    int rc = term_to_json(value, scratch, &options, NULL);
    if ((rc == BG_OK || rc == BG_EMORE) && !r->structs.overrides_wanted)
        return true;
    r->structs.overrides_wanted = false;
    structs->count = count;
    if (buf_ok(&structs->found))
        buf_truncate(&structs->found, len);
    return false;
}

void structs_look_ahead(struct request *r, piece_value_fn *value_of)
{
    const struct term_structs *structs = &r->gw->structs->terms;
    struct backlog_walk walk = {0};
    struct buf scratch;
    struct slice msg;
    size_t bytes = 0;
    if (!r->backlog || backlog_ahead(r)->one_by_one || r->structs.overrides_wanted || structs_have_failed(r))
        return;
    struct encoded_ahead *ahead = backlog_ahead(r);
    forget_ahead(ahead);
    const bool has_room = buf_reserve(&ahead->counts, BATCH_PIECES * sizeof(uint32_t)) != NULL;
    backlog_recount(r);
    if (!has_room)
        return;
    buf_init(&scratch, 0);
    for (int i = 0; i < BATCH_PIECES && backlog_peek(r, &walk, &msg) && (bytes += msg.len) <= BATCH_BYTES; i++) {
        struct slice value = value_of(msg);
        uint32_t before = structs->count;
        if (value.len && !find_more(r, value, &scratch))
            break;
        uint32_t count = structs->count - before;
        buf_add(&ahead->counts, &count, sizeof(count));
        ahead->asked = ahead->asked || count > 0;
    }
    buf_fini(&scratch);
}

static void skip_texts(struct json_iter *texts, uint32_t count)
{
    struct slice key, text;
    while (count > 0 && json_iter_next(texts, &key, &text))
        count--;
}

/* Stores the node's answer to a batch. The first elements belong to the current message, and the others are kept for
 * the messages in the backlog. If the client's quota has no room for them, they are requested again one by one. */
static void keep_ahead(struct request *r, struct slice json)
{
    struct encoded_ahead *ahead = backlog_ahead(r);
    uint32_t own = r->structs.asked, count;
    for (size_t at = 0; at < ahead->counts.len; at += sizeof(count)) {
        memcpy(&count, ahead->counts.data + at, sizeof(count));
        own -= count;
    }
    if (share_has_memory(r, json.len))
        buf_add_slice(&ahead->json, json);
    if (ahead->json.len == json.len) {
        json_iter_init(&ahead->next, buf_slice(&ahead->json));
        skip_texts(&ahead->next, own);
    } else {
        forget_ahead(ahead);
        ahead->one_by_one = true;
    }
    backlog_recount(r);
    share_weigh(r);
}

/* Handles the node's answer to a batch. If the batch has failed, the current message is sent again on its own, because
 * the fault may lie in a later message. */
static void batch_answered(struct request *r)
{
    struct gateway *gw = r->gw;
    backlog_ahead(r)->asked = false;
    if (gw->structs->terms.known) {
        keep_ahead(r, gw->structs->json);
    } else if (structs_have_failed(r)) {
        gw->structs->failed = HANDLE_NONE;
        r->structs.step = NODE_JSON_FIRST;
        backlog_ahead(r)->one_by_one = true;
    }
}

void structs_next_piece(struct request *r)
{
    struct encoded_ahead *ahead = r->backlog ? backlog_ahead(r) : NULL;
    uint32_t count;
    if (!ahead || ahead->json.len == 0 || ahead->passed == ahead->counts.len)
        return;
    memcpy(&count, ahead->counts.data + ahead->passed, sizeof(count));
    ahead->passed += sizeof(count);
    r->gw->structs->terms.known = count > 0;
    r->gw->structs->terms.text = ahead->next;
    skip_texts(&ahead->next, count);
}

/* Starts *texts on the node's answer. Returns false unless the answer is a JSON array with one element for each
 * struct. */
static bool read_texts(struct slice json, uint32_t count, struct json_iter *texts)
{
    struct slice key, text;
    if (json_kind(json) != JSON_ARRAY)
        return false;
    json_iter_init(texts, json);
    for (struct json_iter it = *texts; json_iter_next(&it, &key, &text);)
        if (count-- == 0)
            return false;
    return count == 0;
}

/* Handles the node's answer, and resumes the request, which writes its held result again. That either succeeds with the
 * structs' JSON, asks the node once more, or fails. */
static void on_json(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct gateway *gw = owner;
    struct request *r = wait_answered(gw, tag);
    struct slice json;
    if (!r)
        return;
    int rc = node_json_read(outcome, value, &r->structs.step, &json, &gw->structs->error);
    if (rc == BG_EINVAL)
        gw->structs->failed = r->self;
    if (rc == BG_OK) {
        r->structs.step = NODE_JSON_FIRST;
        gw->structs->json = json;
        gw->structs->terms.known = read_texts(json, r->structs.asked, &gw->structs->terms.text);
        if (!gw->structs->terms.known)
            fail(r, "the node's JSON library did not return one value for each struct");
    }
    if (r->backlog && backlog_ahead(r)->asked)
        batch_answered(r);
    r->go_on(r, NULL);
}

static bool ask_json(struct request *r)
{
    struct gateway *gw = r->gw;
    const struct node_json_call call = {.kind = NODE_JSON_RESULT,
                                        .terms = buf_slice(&gw->structs->terms.found),
                                        .count = gw->structs->terms.count,
                                        .timeout_us = encoding_timeout_us(r),
                                        .done = on_json,
                                        .owner = gw,
                                        .tag = r->self};
    r->structs.asked = call.count;
    return wait_for_answer(r, node_json_ask(&gw->o.call, call_node_now(r), &call, &r->structs.step));
}

bool structs_have_failed(const struct request *r)
{
    return r->self != HANDLE_NONE && r->gw->structs->failed == r->self;
}

/* Points the request's route at any connected node that its function has now, if there is one. */
static void take_present_node(struct request *r)
{
    struct fun_config *fc = NULL;
    uint32_t count = 0;
    if (config_db_find(r->gw->o.db, r->fc->service, r->fc->request_type, r->fc->version, &fc) != CONFIG_FOUND)
        return;
    const struct slice *nodes = gateway_known_nodes(r->gw, fc, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (!node_is_connected(r, nodes[i]))
            continue;
        if (route_set_only(&r->route, nodes[i]))
            (void)route_take_next(&r->route, r->fc);
        return;
    }
}

/* Skips to a node that is still connected. The result may have waited for its client for so long that its own node has
 * gone, and any other node of the function can encode it as well. */
static void pass_lost_nodes(struct request *r)
{
    while (r->route.next < r->route.count && !node_is_connected(r, call_node_now(r)))
        (void)route_take_next(&r->route, r->fc);
    if (r->tries.was_sent && !node_is_connected(r, call_node_now(r)))
        take_present_node(r);
}

bool structs_ask(struct request *r, go_on_fn *go_on, struct err *e)
{
    if (request_is(r, REQUEST_ANSWERING) && !r->tries.is_running)
        pass_lost_nodes(r);
    bool failed = structs_have_failed(r);
    bool can_ask = !failed && call_node_now(r).len && buf_ok(&r->gw->structs->terms.found);
    bool wants_overrides = r->structs.overrides_wanted;
    r->structs.overrides_wanted = false;
    r->go_on = go_on;
    if (can_ask && (wants_overrides ? ask_overrides(r) : ask_json(r)))
        return true;
    const char *why = failed ? r->gw->structs->error.text : "its node cannot be asked to encode its structs";
    r->gw->structs->failed = HANDLE_NONE;
    r->structs.step = NODE_JSON_FIRST;
    (void)err_set(e, BG_EINVAL, 0, "%s", why);
    return false;
}

/* ---- encoding in advance ---- */

/*
 * On the node, beamgate_json_result.erl does this work. The node may leave any struct unencoded, which is then sent
 * back in a second call, as above.
 */

extern const struct node_module beamgate_json;

enum {
    CALLS_AFTER_STRUCTS = 255, /* After a result with structs, this many calls of the function ask for the encoding. */
    PACKET_OVERHEAD = 1024,
    KEPT_FRACTION = 64
};

/* Returns the FunConfig on which to remember that the function returns structs. A FunConfig that a before hook has
 * returned is freed with its call, so the one that the hook was given is used. */
static struct fun_config *lasting_config(const struct request *r)
{
    return r->fc->given ? r->fc->given : r->fc;
}

void encoding_note_structs(const struct request *r)
{
    lasting_config(r)->encoding_calls_left = CALLS_AFTER_STRUCTS;
}

static bool client_wants_terms(const struct request *r)
{
    const struct client_ops *client = &r->gw->o.client;
    return client->wants_terms && client->wants_terms(client->ctx, r->channel);
}

static bool service_reads_result(const struct request *r)
{
    return r->fc->after_execute.present || r->fc->result_encoder.present;
}

static bool can_take_json(const struct request *r)
{
    return r->gw->o.max_packet_bytes > PACKET_OVERHEAD && !client_wants_terms(r);
}

bool encoding_keeps_structs(const struct request *r)
{
    const bool may_convert = r->fc->exposure != NOT_EXPOSED && !request_has_stream(r);
    return may_convert && (service_reads_result(r) || client_wants_terms(r));
}

static bool suits_call(const struct request *r)
{
    bool shows_term = service_reads_result(r);
    bool may_be_repeated = r->fc->retry_mode != RETRY_NONE || is_on(r->gw->o.set.fallback_on_exit);
    return !shows_term && !may_be_repeated && !request_has_stream(r) && answer_is_heard(r) && can_take_json(r);
}

/* Returns the size up to which a result may grow when the node encodes its structs, since JSON may be longer than a
 * term. The result must still fit into a packet, and into the memory quota of a client that reads slowly. */
static size_t growth_limit(const struct gateway_options *o)
{
    size_t packet = o->max_packet_bytes - PACKET_OVERHEAD, kept = o->set.max_kept_bytes / KEPT_FRACTION;
    return packet < kept ? packet : kept;
}

void encoding_ask(struct request *r)
{
    const struct call_ops *call = &r->gw->o.call;
    r->asks_encoding = r->fc->encoding_calls_left > 0 && call->ask_encoding && suits_call(r);
    if (r->asks_encoding)
        call->ask_encoding(call->ctx, growth_limit(&r->gw->o));
}

bool encoding_take_result(const struct request *r, struct slice value, struct slice *result)
{
    struct term_reader t = term_reader(value);
    if (!r->asks_encoding)
        return false;
    bool is_encoded = term_read_tagged_of(&t, "$encoded", 2) && term_read_last(&t, result) == BG_OK;
    if (is_encoded)
        encoding_note_structs(r);
    else if (lasting_config(r)->encoding_calls_left > 0)
        lasting_config(r)->encoding_calls_left--;
    return is_encoded;
}

int encoding_take_description(const struct request *r, struct slice changeset, struct err *e)
{
    struct term_structs *structs = &r->gw->structs->terms;
    enum node_json_step step = NODE_JSON_LOADED;
    struct slice text, json;
    encoding_note_structs(r);
    if (!r->asks_encoding || !term_map_get(changeset, "$json", &text))
        return BG_OK;
    const int rc = node_json_read(CALL_RETURN, text, &step, &json, e);
    if (rc != BG_OK)
        return rc;
    structs->known = read_texts(json, 1, &structs->text);
    return structs->known ? BG_OK : err_set(e, BG_EINVAL, 0, "the node has not described the changeset by one value");
}

bool encoding_is_pending(const struct request *r, struct slice value)
{
    return r->asks_encoding && slice_eq(value, SLICE_LIT(CALL_ENCODING_PENDING));
}

bool encoding_suits_stream(const struct request *r)
{
    return request_has_stream(r) && r->fc->exposure != NOT_EXPOSED && can_take_json(r);
}

void encoding_put_stream_pair(const struct request *r, struct buf *out)
{
    term_put_atom(out, "item_encoder");
    term_put_tuple(out, 2);
    term_put_atom(out, beamgate_json.name);
    term_put_uint(out, encoding_timeout_us(r) / 1000);
}

bool encoding_read_time(struct slice msg, uint64_t *us)
{
    struct term_reader t = term_reader(msg);
    int64_t spent;
    if (!term_read_tagged_of(&t, "$encoding_us", 2) || term_read_int(&t, &spent) != BG_OK)
        return false;
    *us = spent > 0 && spent <= UINT32_MAX ? (uint64_t)spent : 0;
    return true;
}

bool structs_init(struct gateway *gw)
{
    gw->structs = calloc(1, sizeof(*gw->structs));
    return gw->structs != NULL;
}

void structs_fini(struct gateway *gw)
{
    buf_fini(&gw->structs->terms.found);
    free(gw->structs);
}
