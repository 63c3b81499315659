/*
 * request_nodes.c: functions whose nodes are not a list but a question, {M, F, A} (E-160). The library evaluates it on
 * the gateway for each request; here it is asked by rpc, on a code node that has it, then on the nodes that offer it, then
 * on the others of its service. While releases differ, each is asked. The answer holds for nodes_cache_ms, or until none
 * of its nodes is usable.
 * When nobody answers, the last answer goes on holding.
 * Requests that need the same answer at the same time ask once.
 * {erlang, nodes, []} and {'Elixir.Node', list, []} are what we are connected to, and `local` stands for the code nodes.
 *
 * The cache is bounded; over the bound the whole of it is forgotten, which costs questions and nothing else.
 */
#include "request_nodes.h"

#include <stdlib.h>

#include "functions/offers/offer_query.h"
#include "request_code.h"
#include "request_link.h"

enum { LISTS_MAX = 1024, LIST_NODES_MAX = 1024, ASK_AGAIN_US = 1000000, UNUSABLE_US = 100000 };
enum { CHANGES_MAX = 8 };      /* of the releases, for which a waiting request asks anew */
enum { PATIENCE_US = 500000 }; /* with one release, if another has answered */
#define ANY_RELEASE 0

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
    uint32_t checked_epoch;
    uint64_t service;      /* hash of the service's name */
    bool is_timeout;       /* no answer, only the record that the first question has timed out */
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

/* What tells one question from another: the service that answers, the whole MFA, whether a node offers it, and which
 * release is asked. */
static void put_key(const struct fun_config *fc, uint64_t release, struct buf *out)
{
    const struct slice parts[] = {fc->service, fc->nodes_mfa.module, fc->nodes_mfa.function, fc->nodes_mfa.args};
    for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
        buf_printf(out, "%zu:", parts[i].len);
        buf_add_slice(out, parts[i]);
    }
    buf_putc(out, fc->digest != 0);
    if (release != ANY_RELEASE)
        buf_add(out, &release, sizeof(release));
}

static uint32_t key_digest(struct gateway *gw, const struct fun_config *fc, uint64_t release)
{
    buf_reset(&gw->message);
    put_key(fc, release, &gw->message);
    return (uint32_t)hash_bytes(gw->message.data, gw->message.len);
}

/* Returns the last answer, the record of a timeout, or NULL. */
static struct node_list *cache_entry(struct gateway *gw, const struct fun_config *fc, uint64_t release)
{
    buf_reset(&gw->message);
    put_key(fc, release, &gw->message);
    return map_get(&gw->node_lists, buf_slice(&gw->message));
}

/* The last answer, however old. */
static struct node_list *last_list(struct gateway *gw, const struct fun_config *fc, uint64_t release)
{
    struct node_list *l = cache_entry(gw, fc, release);
    return l && !l->is_timeout ? l : NULL;
}

/* Whether one of them is connected and not stopping. */
static bool any_usable(const struct gateway *gw, const struct slice *nodes, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (gw->o.call.node_up(gw->o.call.ctx, nodes[i]))
            return true;
    return false;
}

static struct node_list *find_list(struct gateway *gw, const struct fun_config *fc, uint64_t release)
{
    struct node_list *l = last_list(gw, fc, release);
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

uint32_t *nodes_checked_epoch(const struct request *r)
{
    return r->nodes ? &r->nodes->checked_epoch : &r->fc->checked_epoch;
}

/* -- reading an answer --------------------------------------------------------------------------- */

/* Names are atoms or binaries (E-161, E-162 want); other elements are passed over, and nil is no node. */
static bool read_name(struct term_reader *t, struct slice *name)
{
    struct slice item;
    return term_skip(t, &item) == BG_OK && !term_is_nil(item) && term_text(item, name);
}

static bool fill_list(struct node_list *l, struct slice value, const struct fun_config *fc, uint64_t release)
{
    struct term_reader t = term_reader(value);
    uint32_t n;
    if (term_read_list(&t, &n) != BG_OK || n > LIST_NODES_MAX)
        return false;
    l->name = calloc(n ? n : 1, sizeof(*l->name));
    put_key(fc, release, &l->text);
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
static struct node_list *keep_list(struct gateway *gw, const struct fun_config *fc, uint64_t release, struct slice value)
{
    struct node_list *l = calloc(1, sizeof(*l));
    if (!l)
        return NULL;
    l->refs = 1;
    l->service = hash_bytes(fc->service.ptr, fc->service.len);
    buf_init(&l->text, 0);
    if (!fill_list(l, value, fc, release)) {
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

static void keep_timeout(struct gateway *gw, const struct fun_config *fc, uint64_t release)
{
    struct buf no_nodes = {0};
    term_put_nil(&no_nodes);
    struct node_list *l = buf_ok(&no_nodes) ? keep_list(gw, fc, release, buf_slice(&no_nodes)) : NULL;
    if (l)
        l->is_timeout = true;
    buf_fini(&no_nodes);
}

/* -- asking ---------------------------------------------------------------------------------------- */

/* One question under way, whoever needs its answer: it outlives them. */
struct nodes_question {
    struct gateway *gw;
    struct fun_config *fc; /* of the request that was the first */
    struct buf key;
    handle_t call;
    uint64_t release;
    uint32_t number;     /* its place among the gateway's questions */
    struct buf asked;    /* hashes of the nodes that have been asked */
    bool has_timed_out;  /* on one node */
    bool is_outdated;    /* a change of the service's offers since the question began */
    bool is_slow;        /* a request has waited for PATIENCE_US */
    bool is_for_key;     /* a function that chooses its node by a key has needed it */
    struct list waiting; /* requests, by waits */
    struct timer patience;
};

static call_done_fn on_nodes_done;
static void on_patience_over(struct timer *t);

static struct nodes_question *find_question(struct gateway *gw, const struct fun_config *fc, uint64_t release)
{
    buf_reset(&gw->message);
    put_key(fc, release, &gw->message);
    return map_get(&gw->node_questions, buf_slice(&gw->message));
}

static void question_free(struct nodes_question *q)
{
    if (map_get(&q->gw->node_questions, buf_slice(&q->key)) == q)
        map_del(&q->gw->node_questions, buf_slice(&q->key));
    timer_disarm(q->gw->o.timers, &q->patience);
    fun_config_unref(q->fc);
    buf_fini(&q->key);
    buf_fini(&q->asked);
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

static bool was_asked(const struct nodes_question *q, struct slice node)
{
    uint64_t hash = hash_bytes(node.ptr, node.len);
    for (size_t at = 0; at + sizeof(hash) <= q->asked.len; at += sizeof(hash))
        if (memcmp(q->asked.data + at, &hash, sizeof(hash)) == 0)
            return true;
    return false;
}

static bool has_same_function(const struct fun_config *a, const struct fun_config *b)
{
    return a->nodes_kind == b->nodes_kind && slice_eq(a->nodes_mfa.module, b->nodes_mfa.module) &&
           slice_eq(a->nodes_mfa.function, b->nodes_mfa.function);
}

/* A node that has just started may not have joined the others yet, so the oldest is asked first. */
static struct slice next_offering(const struct nodes_question *q)
{
    const struct offer_store *offers = q->gw->o.offers;
    const struct offer_service *s = offers && q->fc->digest ? map_get(&offers->services, q->fc->service) : NULL;
    const struct offer_query query = {q->fc->request_type, q->fc->version, false};
    struct offer_candidate best = {.node = SLICE_NONE};
    struct offer_candidate c;
    if (!s || !offers_are_per_node(offers))
        return SLICE_NONE;
    list_each (n, struct offer_node, link, &s->nodes) {
        if (offer_find_counting(s, n, &query, &c) != OFFER_HAS_IT || was_asked(q, n->name))
            continue;
        bool is_of_release = q->release != ANY_RELEASE ? c.release == q->release : c.definition->digest == q->fc->digest;
        if (is_of_release && has_same_function(c.definition->fc, q->fc) && (!best.node.ptr || offer_is_senior(&c, &best)))
            best = c;
    }
    return best.node;
}

static bool is_next(const struct nodes_question *q, struct slice node)
{
    return node.len > 0 && !was_asked(q, node);
}

/* Returns the next of those that can answer for the function, or an empty slice. */
static struct slice node_to_ask(const struct nodes_question *q)
{
    const struct gateway_options *o = &q->gw->o;
    struct slice node = code_node_for(q->gw, &q->fc->nodes_mfa, 0);
    if (is_next(q, node))
        return node;
    node = next_offering(q);
    if (node.len > 0 || q->release != ANY_RELEASE)
        return node;
    if (is_next(q, q->fc->origin))
        return q->fc->origin;
    for (uint32_t i = 0; o->service_node && o->service_node(o->service_ctx, q->fc->service, i, &node); i++)
        if (is_next(q, node))
            return node;
    return SLICE_NONE;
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
    q->call = HANDLE_NONE;
    for (struct slice node; q->call == HANDLE_NONE && buf_ok(&q->asked) && (node = node_to_ask(q)).len > 0;) {
        uint64_t hash = hash_bytes(node.ptr, node.len);
        buf_add(&q->asked, &hash, sizeof(hash));
        q->call = ask_node(q, node, coming);
    }
    return q->call != HANDLE_NONE;
}

/* NULL when it cannot be asked now. */
static struct nodes_question *question_new(struct gateway *gw, struct fun_config *fc, uint64_t release, bool *coming)
{
    struct nodes_question *q = calloc(1, sizeof(*q));
    if (!q)
        return NULL;
    q->gw = gw;
    q->fc = fun_config_ref(fc);
    q->release = release;
    q->number = ++gw->question_serial;
    list_init(&q->waiting);
    q->patience.fn = on_patience_over;
    buf_init(&q->key, 0);
    put_key(fc, release, &q->key);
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
static struct node_list *renew_last_list(struct gateway *gw, const struct fun_config *fc, uint64_t release)
{
    struct node_list *l = last_list(gw, fc, release);
    if (!l)
        return NULL;
    if (l->expires_us <= gw->o.timers->now_us)
        l->expires_us = gw->o.timers->now_us + ASK_AGAIN_US;
    l->unusable_until_us = gw->o.timers->now_us + UNUSABLE_US;
    return l;
}

/* A request with several releases looks at all their answers again. */
static void go_on(struct request *r, struct node_list *l, const struct failure *f)
{
    if (l && !r->asking.is_joined)
        use_list(r, l);
    r->go_on(r, l || r->asking.is_joined ? NULL : f);
}

/* Those who still have no other answer come back, and arm the timer again. */
static void on_patience_over(struct timer *t)
{
    struct nodes_question *q = container_of(t, struct nodes_question, patience);
    struct list *it, all, joined;
    q->is_slow = true;
    list_init(&all);
    list_init(&joined);
    list_append_all(&all, &q->waiting);
    while ((it = list_pop(&all)))
        list_append(container_of(it, struct request, waits)->asking.is_joined ? &joined : &q->waiting, it);
    while ((it = list_pop(&joined)))
        go_on(container_of(it, struct request, waits), NULL, NULL);
}

/* Those who have waited for a timeout do not wait for another node, but that is asked for those who come next. */
static void on_nodes_done(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct nodes_question *q = owner;
    struct list *it, all;
    bool coming = false;
    (void)tag;
    struct node_list *l = outcome == CALL_RETURN ? keep_list(q->gw, q->fc, q->release, value) : NULL;
    bool goes_on = !l && ask_next(q, &coming);
    if (goes_on && outcome != CALL_TIMEOUT)
        return;
    const struct failure f = {.ending = outcome == CALL_RETURN ? ENDING_OPAQUE : ENDING_REFUSED,
                              .what = "the function that names the nodes gave no list of nodes",
                              .reason = value};
    bool has_failed = !l;
    if (l && q->is_outdated)
        l->expires_us = 0;
    if (has_failed)
        l = renew_last_list(q->gw, q->fc, q->release);
    if (!l && outcome == CALL_TIMEOUT && q->is_for_key)
        keep_timeout(q->gw, q->fc, q->release);
    if (l)
        l->refs++; /* those who go on may make the cache forget it */
    list_init(&all);
    list_append_all(&all, &q->waiting);
    q->has_timed_out = q->has_timed_out || goes_on;
    if (!goes_on)
        question_free(q);
    while ((it = list_pop(&all))) {
        struct request *r = container_of(it, struct request, waits);
        if (has_failed)
            r->asking.age = NODES_ASKED_SINCE;
        go_on(r, l, &f);
    }
    node_list_unref(l);
}

/* Returns the question for the request to wait for, which is asked if none is under way, or NULL. Others use the old
 * answer meanwhile. */
static struct nodes_question *ask(struct gateway *gw, struct fun_config *fc, uint64_t release, bool *is_earlier, bool *coming)
{
    struct nodes_question *q = find_question(gw, fc, release);
    *is_earlier = *is_earlier || q;
    if (!q)
        q = question_new(gw, fc, release, coming);
    if (q && nodes_are_chosen_by_key(fc))
        q->is_for_key = true;
    struct node_list *old = q ? last_list(gw, fc, release) : renew_last_list(gw, fc, release);
    if (old && old->expires_us <= gw->o.timers->now_us)
        old->expires_us = gw->o.timers->now_us + ASK_AGAIN_US;
    return q;
}

/* A question that is under way at the request's next try was asked after its first, unless it is still the same. */
static void note_asked(struct request *r, uint32_t subject, bool is_earlier)
{
    r->asking.subject = subject;
    r->asking.last_question = r->gw->question_serial;
    r->asking.age = is_earlier && r->asking.age == NODES_CACHED ? NODES_ASKED_EARLIER : NODES_ASKED_SINCE;
}

static enum step wait_for_link(struct request *r, bool coming, struct failure *f)
{
    static const struct failure nobody = {.ending = ENDING_REFUSED,
                                          .what = "no node of the service can be asked for the nodes"};
    return coming && link_wait(r) ? STEP_AGAIN : step_failed(f, nobody);
}

/* STEP_NEXT: an old answer has to do. */
static enum step ask_nodes(struct request *r, struct failure *f)
{
    bool coming = false;
    bool is_earlier = false;
    struct nodes_question *q = ask(r->gw, r->fc, ANY_RELEASE, &is_earlier, &coming);
    note_asked(r, key_digest(r->gw, r->fc, ANY_RELEASE), is_earlier);
    r->asking.is_joined = false;
    if (q) {
        list_append(&q->waiting, &r->waits);
        return STEP_AGAIN;
    }
    struct node_list *old = last_list(r->gw, r->fc, ANY_RELEASE);
    if (!old)
        return wait_for_link(r, coming, f);
    use_list(r, old);
    return STEP_NEXT;
}

static bool is_own_list(const struct fun_config *fc)
{
    return fc->nodes_kind == NODES_LOCAL || fun_config_names_connected(fc);
}

static bool is_one_of_code_nodes(const void *gateway, struct slice node)
{
    return is_code_node(gateway, node);
}

bool nodes_are_own(const struct gateway *gw, const struct offer_service *s)
{
    return offer_has_own_nodes(s, is_one_of_code_nodes, gw);
}

/* S-206: returns the service if {Node, :list, []} means only its own nodes, or NULL. */
static const struct offer_service *service_of_list(const struct gateway *gw, const struct fun_config *fc)
{
    const struct offer_service *s = gw->o.offers && fc->digest ? map_get(&gw->o.offers->services, fc->service) : NULL;
    return s && nodes_are_own(gw, s) ? s : NULL;
}

/* An Elixir gateway that is pulled is no node of the service. */
static bool offers_service(const struct offer_service *s, struct slice node)
{
    const struct offer_node *n = offer_node_find(s, node);
    if (n && s->pull_kind == PULL_KIND_OLD_GATEWAY)
        return offer_counts(offer_current(n, CONFIG_PUSH));
    return n && offer_node_counts(n);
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
        if (is_code_node(gw, name) || (service && !offers_service(service, name)))
            continue;
        term_put_binary(&list, name);
        mark.count++;
    }
    for (; code && fc->nodes_kind == NODES_LOCAL && mark.count < code->count; mark.count++)
        term_put_binary(&list, code->nodes[mark.count]);
    term_list_close(&list, &mark);
    struct node_list *l = buf_ok(&names) && buf_ok(&list) ? keep_list(gw, fc, ANY_RELEASE, buf_slice(&list)) : NULL;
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
    struct node_list *l = find_list(gw, r->fc, ANY_RELEASE);
    bool is_local = r->fc->nodes_kind == NODES_LOCAL;
    if ((!l || l->count == 0) && is_own_list(r->fc))
        l = own_list(gw, r->fc);
    if (!l)
        return is_local ? STEP_NEXT : ask_nodes(r, f);
    use_list(r, l);
    return STEP_NEXT;
}

/* -- several releases -------------------------------------------------------------------------------- */

/* With one release, the answer is the same as while all nodes agree. */
static uint64_t release_to_ask(const struct nodes_source *source, uint32_t count)
{
    return count > 1 && !is_own_list(source->fc) ? source->release : ANY_RELEASE;
}

/* The order of the releases does not count. */
static uint32_t subject_of(struct gateway *gw, const struct nodes_source *sources, uint32_t count)
{
    uint32_t sum = 0;
    for (uint32_t i = 0; i < count; i++)
        sum += key_digest(gw, sources[i].fc, release_to_ask(&sources[i], count));
    return sum;
}

/* Returns the release's question if the request has asked or joined it. If it waited for those of later requests too, it
 * could wait for as long as requests come. */
static struct nodes_question *own_question(const struct request *r, const struct nodes_source *source, uint32_t count)
{
    struct nodes_question *q = find_question(r->gw, source->fc, release_to_ask(source, count));
    bool is_later = q && (int32_t)(q->number - r->asking.last_question) > 0;
    return is_later ? NULL : q;
}

/* A release whose nodes are all silent or away is asked only for want of another. */
static bool is_to_ask(const struct nodes_source *sources, uint32_t count, uint32_t i, bool has_lists)
{
    bool has_sound_release = has_lists;
    for (uint32_t k = 0; k < count; k++)
        has_sound_release = has_sound_release || sources[k].has_sound_node;
    return !is_own_list(sources[i].fc) && (sources[i].has_sound_node || !has_sound_release);
}

bool nodes_call_function(const struct nodes_source *sources, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (!is_own_list(sources[i].fc))
            return true;
    return false;
}

bool nodes_may_be_outdated(const struct request *r)
{
    return r->asking.age != NODES_ASKED_SINCE;
}

void nodes_forget_asking(struct request *r)
{
    r->asking = (struct request_asking){0};
}

static void wait_for(struct request *r, struct nodes_question *q)
{
    node_list_unref(r->nodes);
    r->nodes = NULL;
    r->asking.has_waited = true;
    list_append(&q->waiting, &r->waits);
    if (r->asking.is_joined && !timer_armed(&q->patience))
        timer_arm_in(r->gw->o.timers, &q->patience, PATIENCE_US);
}

/* If the oldest release keeps state by a key, no request goes on without some answer of it. After one timeout the wait
 * protects nothing, since the requests that waited have gone on too. */
static bool lacks_oldest(struct gateway *gw, const struct nodes_source *sources, uint32_t count)
{
    struct fun_config *fc = sources[0].fc;
    bool is_wait_over = cache_entry(gw, fc, release_to_ask(sources, count)) || last_list(gw, fc, ANY_RELEASE);
    return nodes_are_chosen_by_key(fc) && sources[0].has_sound_node && !is_own_list(fc) && !is_wait_over;
}

/* Returns whether the nodes of some sound release are known, and the request is not asking for them. */
static bool has_settled_release(const struct request *r, const struct nodes_source *sources, uint32_t count, bool has_lists)
{
    struct gateway *gw = r->gw;
    if (!has_lists && lacks_oldest(gw, sources, count))
        return false;
    for (const struct nodes_source *source = sources; source < sources + count; source++) {
        bool has_answered = last_list(gw, source->fc, release_to_ask(source, count)) && !own_question(r, source, count);
        if (source->has_sound_node && (has_answered || is_own_list(source->fc)))
            return true;
    }
    return has_lists;
}

/* Asks all releases at once, or those whose answer has expired. Returns whether the request waits for one. */
static bool ask_releases(struct request *r, const struct nodes_source *sources, uint32_t count, bool has_lists, bool asks_all,
                         bool *coming)
{
    struct nodes_question *first = NULL;
    bool is_earlier = false;
    r->asking.is_joined = count > 1 || has_lists;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t release = release_to_ask(&sources[i], count);
        if (!is_to_ask(sources, count, i, has_lists))
            continue;
        bool is_cached = !asks_all && find_list(r->gw, sources[i].fc, release);
        struct nodes_question *q = is_cached ? NULL : ask(r->gw, sources[i].fc, release, &is_earlier, coming);
        is_earlier = is_earlier || is_cached;
        first = q && (!first || first->is_slow) ? q : first;
    }
    if (first || asks_all)
        note_asked(r, subject_of(r->gw, sources, count), is_earlier);
    if (first && first->is_slow && has_settled_release(r, sources, count, has_lists))
        return false;
    if (first)
        wait_for(r, first);
    return first != NULL;
}

/* After one answer, the request waits for the others that are under way. */
static bool awaits_release(struct request *r, const struct nodes_source *sources, uint32_t count, bool has_lists)
{
    for (uint32_t i = 0; count > 1 && i < count; i++) {
        struct nodes_question *q = own_question(r, &sources[i], count);
        bool is_given_up = q && (q->has_timed_out || (q->is_slow && has_settled_release(r, sources, count, has_lists)));
        if (q && !is_given_up && is_to_ask(sources, count, i, has_lists)) {
            wait_for(r, q);
            return true;
        }
    }
    return false;
}

static struct node_list *answer_of(struct gateway *gw, const struct nodes_source *source, uint32_t count)
{
    if (!is_own_list(source->fc))
        return last_list(gw, source->fc, release_to_ask(source, count));
    struct node_list *l = find_list(gw, source->fc, ANY_RELEASE);
    return l && l->count > 0 ? l : own_list(gw, source->fc);
}

static bool has_answer(struct gateway *gw, const struct nodes_source *sources, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (answer_of(gw, &sources[i], count) || last_list(gw, sources[i].fc, ANY_RELEASE))
            return true;
    return false;
}

/* What a request has asked of other releases says nothing about the answers of these. */
static void follow_releases(struct request *r, const struct nodes_source *sources, uint32_t count)
{
    struct request_asking *asking = &r->asking;
    bool has_changed = asking->age != NODES_CACHED && asking->subject != subject_of(r->gw, sources, count);
    if (has_changed && asking->changes < CHANGES_MAX)
        *asking = (struct request_asking){.changes = (uint8_t)(asking->changes + 1)};
}

enum step nodes_ask(struct request *r, const struct nodes_source *sources, uint32_t count, bool has_lists,
                    struct failure *f)
{
    bool coming = false;
    follow_releases(r, sources, count);
    bool has_asked = r->asking.age != NODES_CACHED;
    if (has_asked && awaits_release(r, sources, count, has_lists))
        return STEP_AGAIN;
    if (has_asked && (has_lists || has_answer(r->gw, sources, count)))
        return STEP_NEXT;
    if (!r->asking.has_waited && ask_releases(r, sources, count, has_lists, false, &coming))
        return STEP_AGAIN;
    return has_lists || has_answer(r->gw, sources, count) ? STEP_NEXT : wait_for_link(r, coming, f);
}

/* Returns a question of the request that a sound release may still answer, or NULL. */
static struct nodes_question *open_question(const struct request *r, const struct nodes_source *sources, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        struct nodes_question *q = own_question(r, &sources[i], count);
        if (q && !q->has_timed_out && sources[i].has_sound_node)
            return q;
    }
    return NULL;
}

/* The second try does not wait for a slow question of the first, since another release may do. The third one does. */
bool nodes_ask_anew(struct request *r, const struct nodes_source *sources, uint32_t count, bool has_lists)
{
    bool coming = false;
    enum nodes_age age = r->asking.age;
    bool rejoins = age != NODES_CACHED && open_question(r, sources, count);
    if (rejoins && age == NODES_REJOINED)
        return false;
    bool waits = ask_releases(r, sources, count, has_lists, true, &coming);
    if (rejoins)
        r->asking.age = NODES_REJOINED;
    return waits;
}

bool nodes_await_answer(struct request *r, const struct nodes_source *sources, uint32_t count)
{
    struct nodes_question *q = open_question(r, sources, count);
    if (q)
        wait_for(r, q);
    return q != NULL;
}

void nodes_join_add(struct nodes_join *join, struct slice node)
{
    if (map_get(&join->seen, node) || join->seen.count == LIST_NODES_MAX)
        return;
    buf_add(&join->names, &node, sizeof(node));
    if (map_put(&join->seen, node, join) != BG_OK)
        join->names.failed = true;
}

void nodes_join_term(struct nodes_join *join, struct slice list)
{
    struct term_reader t = term_reader(list);
    struct slice name;
    uint32_t n = 0;
    for (n = term_read_list(&t, &n) == BG_OK ? n : 0; n > 0; n--)
        if (read_name(&t, &name))
            nodes_join_add(join, name);
}

/* The answer is held, since making a list of our own may make the cache forget it. */
static void join_answer(struct nodes_join *join, struct node_list *l)
{
    if (!l)
        return;
    l->refs++;
    join->answers[join->answers_count++] = l;
    for (uint32_t i = 0; i < l->count; i++)
        nodes_join_add(join, l->name[i]);
}

/* What was asked while the nodes agreed stands in for the oldest release's answer, or if no release has answered. */
void nodes_join_answers(struct nodes_join *join, const struct request *r, const struct nodes_source *sources, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        struct node_list *l = answer_of(r->gw, &sources[i], count);
        bool is_awaited = !l && i == 0 && sources[i].has_sound_node;
        join_answer(join, is_awaited ? last_list(r->gw, sources[i].fc, ANY_RELEASE) : l);
    }
    for (uint32_t i = 0; i < count && join->answers_count == 0; i++)
        join_answer(join, last_list(r->gw, sources[i].fc, ANY_RELEASE));
}

static struct node_list *copy_names(const struct slice *names, uint32_t count)
{
    size_t bytes = count * sizeof(*names);
    for (uint32_t i = 0; i < count; i++)
        bytes += names[i].len;
    struct node_list *l = malloc(sizeof(*l));
    struct slice *copy = l ? malloc(bytes + 1) : NULL;
    if (!copy) {
        free(l);
        return NULL;
    }
    char *text = (char *)(copy + count);
    for (uint32_t i = 0; i < count; i++)
        copy[i] = slice_keep(&text, names[i]);
    *l = (struct node_list){1, count, .name = copy};
    return l;
}

enum step nodes_join_end(struct nodes_join *join, struct request *r, struct failure *f)
{
    static const struct failure no_memory = {.ending = ENDING_REFUSED, .what = "no memory for the nodes of a request"};
    uint32_t count = (uint32_t)(join->names.len / sizeof(struct slice));
    struct node_list *l = buf_ok(&join->names) ? copy_names((const void *)join->names.data, count) : NULL;
    map_fini(&join->seen);
    buf_fini(&join->names);
    while (join->answers_count > 0)
        node_list_unref(join->answers[--join->answers_count]);
    if (!l)
        return step_failed(f, no_memory);
    node_list_unref(r->nodes);
    r->nodes = l;
    return STEP_NEXT;
}

/* -- a request's nodes ------------------------------------------------------------------------------- */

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
    l = find_list(gw, fc, ANY_RELEASE);
    if (!l && is_own_list(fc))
        l = own_list(gw, fc);
    if (!l)
        l = last_list(gw, fc, ANY_RELEASE);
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
