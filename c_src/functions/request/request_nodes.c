/*
 * request_nodes.c: functions whose nodes are not a list but a question, {M, F, A} (E-160). The library evaluates it on
 * the gateway for each request; here it is asked by rpc, on a code node that has it, then on the node that delivered the
 * config, then on the others of its service. The answer holds for nodes_cache_ms, or until none of its nodes is usable.
 * When nobody answers, the last answer goes on holding.
 * Requests that need the same answer at the same time ask once.
 * {erlang, nodes, []} and {'Elixir.Node', list, []} are what we are connected to, and `local` stands for the code nodes.
 *
 * The cache is bounded; over the bound the whole of it is forgotten, which costs questions and nothing else.
 */
#include "request_nodes.h"

#include <stdlib.h>

#include "functions/offers/offer_store.h"
#include "request_code.h"
#include "request_link.h"

enum { LISTS_MAX = 1024, LIST_NODES_MAX = 1024, ASK_AGAIN_US = 1000000, UNUSABLE_US = 100000 };
enum { WAITS_MAX = 2 }; /* one for a question that is older than the request, and one for the next */

/* The answer to one question. Counted: requests that chose from it hold it. */
struct node_list {
    uint32_t refs;
    uint32_t count;
    uint64_t expires_us;
    uint64_t unusable_until_us; /* until then it holds even if none of its nodes is usable */
    struct slice key;
    struct buf text;    /* key and names */
    struct slice *name; /* point into text */
    struct fun_config *fc; /* the owner of name, if the list is that FunConfig's own */
    uint64_t service;      /* hash of the service's name */
};

void node_list_unref(struct node_list *l)
{
    if (!l || --l->refs > 0)
        return;
    buf_fini(&l->text);
    free(l->fc ? NULL : l->name);
    fun_config_unref(l->fc);
    free(l);
}

void node_lists_forget(struct gateway *gw)
{
    struct node_list *l;
    for (size_t pos = 0; (l = map_next(&gw->node_lists, &pos, NULL)) != NULL;)
        node_list_unref(l);
    map_fini(&gw->node_lists);
}

/* What tells one question from another: the service that answers, the whole MFA, and whether a node offers it. */
static void put_key(const struct fun_config *fc, struct buf *out)
{
    const struct slice parts[] = {fc->service, fc->nodes_mfa.module, fc->nodes_mfa.function, fc->nodes_mfa.args};
    for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
        buf_printf(out, "%zu:", parts[i].len);
        buf_add_slice(out, parts[i]);
    }
    buf_putc(out, fc->digest != 0);
}

/* The last answer, however old. */
static struct node_list *last_list(struct gateway *gw, const struct fun_config *fc)
{
    buf_reset(&gw->message);
    put_key(fc, &gw->message);
    return map_get(&gw->node_lists, buf_slice(&gw->message));
}

/* Whether one of them is connected and not stopping. */
static bool any_usable(const struct gateway *gw, const struct slice *nodes, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (gw->o.call.node_up(gw->o.call.ctx, nodes[i]))
            return true;
    return false;
}

static struct node_list *find_list(struct gateway *gw, const struct fun_config *fc)
{
    struct node_list *l = last_list(gw, fc);
    uint64_t now = gw->o.timers->now_us;
    if (!l || l->expires_us <= now)
        return NULL;
    return l->count == 0 || l->unusable_until_us > now || any_usable(gw, l->name, l->count) ? l : NULL;
}

void gateway_node_leaves(struct gateway *gw)
{
    struct node_list *l;
    for (size_t pos = 0; (l = map_next(&gw->node_lists, &pos, NULL)) != NULL;)
        l->unusable_until_us = 0;
}

bool nodes_keep(struct request *r)
{
    if (!r->nodes && (r->nodes = malloc(sizeof(*r->nodes))) != NULL)
        *r->nodes = (struct node_list){1, r->fc->nodes_count, .name = r->fc->nodes, .fc = fun_config_ref(r->fc)};
    return r->nodes != NULL;
}

bool nodes_set_one(struct request *r, struct slice node)
{
    struct slice *name = malloc(sizeof(*name) + node.len);
    r->nodes = name ? malloc(sizeof(*r->nodes)) : NULL;
    if (!r->nodes) {
        free(name);
        return false;
    }
    char *text = (char *)(name + 1);
    *name = slice_keep(&text, node);
    *r->nodes = (struct node_list){1, 1, .name = name};
    return true;
}

/* -- reading an answer --------------------------------------------------------------------------- */

/* Names are atoms or binaries (E-161, E-162 want); other elements are passed over, and nil is no node. */
static bool read_name(struct term_reader *t, struct slice *name)
{
    struct slice item;
    return term_skip(t, &item) == BG_OK && !term_is_nil(item) && term_text(item, name);
}

static bool fill_list(struct node_list *l, struct slice value, const struct fun_config *fc)
{
    struct term_reader t = term_reader(value);
    uint32_t n;
    if (term_read_list(&t, &n) != BG_OK || n > LIST_NODES_MAX)
        return false;
    l->name = calloc(n ? n : 1, sizeof(*l->name));
    put_key(fc, &l->text);
    size_t key_len = l->text.len;
    /* No name may move once it is pointed to. */
    if (!l->name || !buf_reserve(&l->text, value.len))
        return false;
    l->key = slice_make(l->text.data, key_len);
    for (struct slice name; n > 0; n--) {
        if (!read_name(&t, &name))
            continue;
        l->name[l->count++] = slice_make(l->text.data + l->text.len, name.len);
        buf_add_slice(&l->text, name);
    }
    return buf_ok(&l->text);
}

/* Puts the answer into the cache. NULL when it is no list of nodes. */
static struct node_list *keep_list(struct gateway *gw, const struct fun_config *fc, struct slice value)
{
    struct node_list *l = calloc(1, sizeof(*l));
    if (!l)
        return NULL;
    l->refs = 1;
    l->service = hash_bytes(fc->service.ptr, fc->service.len);
    buf_init(&l->text, 0);
    if (!fill_list(l, value, fc)) {
        node_list_unref(l);
        return NULL;
    }
    l->expires_us = gw->o.timers->now_us + (uint64_t)gw->o.set.nodes_cache_ms * 1000;
    l->unusable_until_us = gw->o.timers->now_us + UNUSABLE_US;
    if (gw->node_lists.count >= LISTS_MAX)
        node_lists_forget(gw);
    struct node_list *old = map_get(&gw->node_lists, l->key);
    if (map_put(&gw->node_lists, l->key, l) != BG_OK) {
        node_list_unref(l);
        return NULL;
    }
    node_list_unref(old);
    return l;
}

/* -- asking ---------------------------------------------------------------------------------------- */

/* One question under way, whoever needs its answer: it outlives them. */
struct nodes_question {
    struct gateway *gw;
    struct fun_config *fc; /* of the request that was the first */
    struct buf key;
    handle_t call;
    uint32_t asked;      /* nodes that have been asked */
    bool is_outdated;    /* a change of the service's offers since the question began */
    struct list waiting; /* requests, by waits */
};

static call_done_fn on_nodes_done;

static struct nodes_question *find_question(struct gateway *gw, const struct fun_config *fc)
{
    buf_reset(&gw->message);
    put_key(fc, &gw->message);
    return map_get(&gw->node_questions, buf_slice(&gw->message));
}

static void question_free(struct nodes_question *q)
{
    if (map_get(&q->gw->node_questions, buf_slice(&q->key)) == q)
        map_del(&q->gw->node_questions, buf_slice(&q->key));
    fun_config_unref(q->fc);
    buf_fini(&q->key);
    free(q);
}

void node_questions_forget(struct gateway *gw)
{
    struct nodes_question *q;
    for (size_t pos = 0; (q = map_next(&gw->node_questions, &pos, NULL)) != NULL; pos = 0) {
        gw->o.call.cancel(gw->o.call.ctx, q->call);
        question_free(q);
    }
    map_fini(&gw->node_questions);
}

void gateway_offers_changed(struct gateway *gw, struct slice service)
{
    struct node_list *l;
    struct nodes_question *q;
    uint64_t hash = hash_bytes(service.ptr, service.len);
    for (size_t pos = 0; (l = map_next(&gw->node_lists, &pos, NULL)) != NULL;)
        l->expires_us = l->service == hash ? 0 : l->expires_us;
    for (size_t pos = 0; (q = map_next(&gw->node_questions, &pos, NULL)) != NULL;)
        q->is_outdated = q->is_outdated || slice_eq(q->fc->service, service);
    if (!list_empty(&gw->for_link))
        timer_arm_in(gw->o.timers, &gw->link_timer, 0);
}

/* Node i of those that can answer for the function; empty: one that has been asked before. False: there are no more. */
static bool node_to_ask(const struct nodes_question *q, uint32_t i, struct slice *node)
{
    const struct gateway_options *o = &q->gw->o;
    *node = i == 0 ? code_node_for(q->gw, &q->fc->nodes_mfa, 0) : q->fc->origin;
    if (i < 2)
        return true;
    if (!o->service_node || !o->service_node(o->service_ctx, q->fc->service, i - 2, node))
        return false;
    if (slice_eq(*node, q->fc->origin))
        *node = SLICE_NONE;
    return true;
}

static handle_t ask_node(struct nodes_question *q, struct slice node, bool *coming)
{
    const struct call_ops *call = &q->gw->o.call;
    const struct mfa *mfa = &q->fc->nodes_mfa;
    uint32_t timeout_ms = q->fc->timeout_ms ? q->fc->timeout_ms : TIMEOUT_INFINITY_MS;
    enum call_outcome why;
    struct buf *out = call->ask(call->ctx, node, mfa->module, mfa->function, mfa->args_count, &why);
    if (!out) {
        *coming = *coming || why == CALL_CONNECTING;
        return HANDLE_NONE;
    }
    buf_add_slice(out, mfa->args);
    return call->commit(call->ctx, (uint64_t)timeout_ms * 1000, on_nodes_done, q, 0);
}

/* The next that takes the question. False when there is none left; *coming: one is being connected. */
static bool ask_next(struct nodes_question *q, bool *coming)
{
    struct slice node;
    q->call = HANDLE_NONE;
    while (q->call == HANDLE_NONE && node_to_ask(q, q->asked, &node)) {
        q->asked++;
        if (node.len > 0)
            q->call = ask_node(q, node, coming);
    }
    return q->call != HANDLE_NONE;
}

/* NULL when it cannot be asked now. */
static struct nodes_question *question_new(struct gateway *gw, struct fun_config *fc, bool *coming)
{
    struct nodes_question *q = calloc(1, sizeof(*q));
    if (!q)
        return NULL;
    q->gw = gw;
    q->fc = fun_config_ref(fc);
    list_init(&q->waiting);
    buf_init(&q->key, 0);
    put_key(fc, &q->key);
    if (buf_ok(&q->key) && map_put(&gw->node_questions, buf_slice(&q->key), q) == BG_OK && ask_next(q, coming))
        return q;
    question_free(q);
    return NULL;
}

static void use_list(struct request *r, struct node_list *l)
{
    l->refs++;
    r->nodes = l;
}

/* Better an old answer than none. It holds for a moment, so that not every request asks in vain. */
static bool use_last_list(struct request *r)
{
    struct node_list *l = last_list(r->gw, r->fc);
    if (!l)
        return false;
    if (l->expires_us <= r->gw->o.timers->now_us)
        l->expires_us = r->gw->o.timers->now_us + ASK_AGAIN_US;
    l->unusable_until_us = r->gw->o.timers->now_us + UNUSABLE_US;
    use_list(r, l);
    return true;
}

static void go_on(struct request *r, struct node_list *l, enum call_outcome outcome, struct slice value)
{
    if (l)
        use_list(r, l);
    else
        r->nodes_waits = WAITS_MAX;
    const struct failure f = {.ending = outcome == CALL_RETURN ? ENDING_OPAQUE : ENDING_REFUSED,
                              .what = "the function that names the nodes gave no list of nodes",
                              .reason = value};
    r->go_on(r, l || use_last_list(r) ? NULL : &f);
}

/* A node that is slow is not made up for by another one: the clients have waited long enough. */
static void on_nodes_done(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct nodes_question *q = owner;
    struct list *it, all;
    bool coming = false;
    (void)tag;
    struct node_list *l = outcome == CALL_RETURN ? keep_list(q->gw, q->fc, value) : NULL;
    if (!l && outcome != CALL_TIMEOUT && ask_next(q, &coming))
        return;
    if (l && q->is_outdated)
        l->expires_us = 0;
    if (l)
        l->refs++; /* those who go on may make the cache forget it */
    list_init(&all);
    list_append_all(&all, &q->waiting);
    question_free(q);
    while ((it = list_pop(&all)))
        go_on(container_of(it, struct request, waits), l, outcome, value);
    node_list_unref(l);
}

/* STEP_NEXT: an old answer has to do. */
static enum step ask_nodes(struct request *r, struct failure *f)
{
    static const struct failure nobody = {.ending = ENDING_REFUSED,
                                          .what = "no node of the service can be asked for the nodes"};
    struct gateway *gw = r->gw;
    bool coming = false;
    struct nodes_question *q = find_question(gw, r->fc);
    r->nodes_waits = q && r->nodes_waits == 0 ? 1 : WAITS_MAX;
    if (!q)
        q = question_new(gw, r->fc, &coming);
    if (q) {
        struct node_list *old = last_list(gw, r->fc);
        if (old && old->expires_us <= gw->o.timers->now_us) /* One request waits, and the others use the old answer. */
            old->expires_us = gw->o.timers->now_us + ASK_AGAIN_US;
        list_append(&q->waiting, &r->waits);
        return STEP_AGAIN;
    }
    if (use_last_list(r))
        return STEP_NEXT;
    return coming && link_wait(r) ? STEP_AGAIN : step_failed(f, nobody);
}

static bool is_own_list(const struct fun_config *fc)
{
    return fc->nodes_kind == NODES_LOCAL || fun_config_names_connected(fc);
}

/* S-206: returns the service if {Node, :list, []} means only its own nodes, or NULL. */
static const struct offer_service *service_of_list(const struct gateway *gw, const struct fun_config *fc)
{
    const struct offer_store *offers = gw->o.offers;
    const struct offer_service *s = offers && offers->per_node && fc->digest ? map_get(&offers->services, fc->service) : NULL;
    if (!s || s->is_imported)
        return NULL;
    list_each (n, struct offer_node, link, &s->nodes) {
        const struct offer *pushed = &n->offers[CONFIG_PUSH];
        bool has_pushed = pushed->counts && !pushed->is_for_any_start && n->state.is_connected;
        if ((n->offers[CONFIG_PULL].counts || has_pushed) && !is_code_node(gw, n->name))
            return s;
    }
    return NULL;
}

static int compare_names(const void *a, const void *b)
{
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

/* Makes the list of the code nodes, or of the other nodes that we are connected to, as a term, so that it takes the way of
 * an answer. The old gateway was not in its own Node.list(). */
static struct node_list *own_list(struct gateway *gw, const struct fun_config *fc)
{
    const struct node_set *code = has_code_nodes(gw) ? gw->o.code_nodes : NULL;
    const struct offer_service *service = service_of_list(gw, fc);
    struct buf names = {0}, list = {0};
    struct slice name;
    uint32_t n = fc->nodes_kind == NODES_LOCAL ? 0 : gw->o.call.nodes(gw->o.call.ctx, &names);
    struct term_list_mark mark = term_list_open(&list);
    for (struct term_reader t = term_reader(buf_slice(&names)); n > 0 && buf_ok(&names) && read_name(&t, &name); n--) {
        const struct offer_node *own = service ? map_get(&service->node_by_name, name) : NULL;
        if (is_code_node(gw, name) ||
            (service && !(own && (own->offers[CONFIG_PULL].counts || own->offers[CONFIG_PUSH].counts))))
            continue;
        term_put_binary(&list, name);
        mark.count++;
    }
    for (; code && fc->nodes_kind == NODES_LOCAL && mark.count < code->count; mark.count++)
        term_put_binary(&list, code->nodes[mark.count]);
    term_list_close(&list, &mark);
    struct node_list *l = buf_ok(&names) && buf_ok(&list) ? keep_list(gw, fc, buf_slice(&list)) : NULL;
    /* Each process has its own order of links, but a hash must find the same node in all. */
    if (l && l->count > 1 && fc->nodes_kind != NODES_LOCAL)
        qsort(l->name, l->count, sizeof(l->name[0]), compare_names);
    if (l) /* Making it asks no node, so it follows the links closely. */
        l->expires_us = l->unusable_until_us;
    buf_fini(&names);
    buf_fini(&list);
    return l;
}

enum step nodes_resolve(struct request *r, struct failure *f)
{
    struct gateway *gw = r->gw;
    if (r->nodes)
        return STEP_NEXT;
    struct node_list *l = find_list(gw, r->fc);
    bool is_local = r->fc->nodes_kind == NODES_LOCAL;
    if ((!l || l->count == 0) && is_own_list(r->fc))
        l = own_list(gw, r->fc);
    if (!l)
        return is_local ? STEP_NEXT : ask_nodes(r, f);
    use_list(r, l);
    return STEP_NEXT;
}

enum step nodes_refresh(struct request *r, struct failure *f)
{
    if (r->nodes_waits == WAITS_MAX || is_own_list(r->fc))
        return STEP_NEXT;
    node_list_unref(r->nodes);
    r->nodes = NULL;
    return ask_nodes(r, f);
}

const struct slice *request_nodes(const struct request *r, uint32_t *count)
{
    *count = r->nodes ? r->nodes->count : r->fc->nodes_count;
    return r->nodes ? r->nodes->name : r->fc->nodes;
}

const struct slice *gateway_known_nodes(struct gateway *gw, const struct fun_config *fc, uint32_t *count)
{
    const struct node_list *l = NULL;
    *count = fc->nodes_count;
    if (fc->nodes_kind == NODES_LIST || (fc->is_native && fc->nodes_kind == NODES_LOCAL))
        return fc->nodes;
    l = find_list(gw, fc);
    if (!l && is_own_list(fc))
        l = own_list(gw, fc);
    if (!l)
        l = last_list(gw, fc);
    *count = l ? l->count : 0;
    return l ? l->name : NULL;
}

struct slice call_node_name(const struct request *r, uint32_t i)
{
    uint32_t count;
    return request_nodes(r, &count)[r->candidate[i]];
}

struct slice call_node_now(const struct request *r)
{
    uint32_t at = r->candidate_next > 0 ? r->candidate_next - 1u : 0;
    return at < r->candidate_count ? call_node_name(r, at) : SLICE_NONE;
}

/* A stable insertion sort. */
void nodes_prefer_ready(struct request *r)
{
    enum node_rank ranks[CANDIDATES_MAX];
    for (uint8_t i = 0; r->candidate_count > 1 && i < r->candidate_count; i++) {
        enum node_rank rank = call_node_rank(&r->gw->o.call, call_node_name(r, i));
        uint16_t node = r->candidate[i];
        uint8_t at = i;
        for (; at > 0 && ranks[at - 1] > rank; at--) {
            ranks[at] = ranks[at - 1];
            r->candidate[at] = r->candidate[at - 1];
        }
        ranks[at] = rank;
        r->candidate[at] = node;
    }
}
