/* request_nodes.c: see request_nodes.h. Collects the facts for route_decide(), and carries out its decision. */
#include "request_nodes.h"

#include <stdlib.h>

#include "../record/request_state.h"
#include "cluster/discovery/node_exports.h"
#include "functions/routes/connected_nodes.h"
#include "node_wait.h"
#include "nodes_internal.h"
#include "request_releases.h"

static const struct failure no_memory = {.ending = ENDING_REFUSED, .what = "no memory for the nodes of a request"};

/* ---- the gateway's routing state ---- */

static struct slice code_node(void *gateway, const struct mfa *function)
{
    return code_node_for(gateway, function, 0);
}

static bool service_node(void *gateway, struct slice service, uint32_t i, struct slice *node)
{
    const struct gateway_options *o = &((const struct gateway *)gateway)->o;
    return o->service_node && o->service_node(o->service_ctx, service, i, node);
}

static void wake(struct list *waiter)
{
    wait_resume(waiter_of_link(waiter));
}

static bool open_routing(struct gateway *gw)
{
    const struct gateway_options *o = &gw->o;
    struct err e = {.text = ""};
    gw->routing->nodes = (struct nodes_cache){.call = &gw->o.call,
                                              .timers = gw->o.timers,
                                              .offers = gw->o.offers,
                                              .code_nodes = gw->o.code_nodes,
                                              .lifetime_us = (uint64_t)gw->o.set.nodes_cache_ms * 1000,
                                              .sorts_answers = is_on(gw->o.set.sort_nodes),
                                              .code_node = code_node,
                                              .service_node = service_node,
                                              .wake = wake,
                                              .ctx = gw};
    gw->routing->unknown = (struct unknown_nodes){&o->call, o->timers, o->offers, o->dials, .ctx = o->service_ctx};
    gw->routing->sticky = sticky_records_open(o->workers, o->db, o->metrics, o->set.max_sticky, &e);
    if (!gw->routing->sticky || (o->workers && unknown_nodes_share(&gw->routing->unknown, o->workers, &e) != BG_OK)) {
        log_error("request", "the tables for routes cannot be opened", "reason=\"%s\"", e.text);
        return false;
    }
    gw->routing->selector = node_selector_new(gw->routing->sticky);
    return gw->routing->selector != NULL;
}

void nodes_fini(struct gateway *gw)
{
    node_selector_free(gw->routing->selector);
    sticky_records_close(gw->routing->sticky);
    unknown_nodes_fini(&gw->routing->unknown);
    nodes_cache_fini(&gw->routing->nodes);
    free(gw->routing);
}

bool nodes_init(struct gateway *gw)
{
    gw->routing = calloc(1, sizeof(*gw->routing));
    if (!gw->routing)
        return false;
    if (open_routing(gw))
        return true;
    nodes_fini(gw);
    return false;
}

struct node_selector *gateway_node_selector(const struct gateway *gw)
{
    return gw->routing->selector;
}

struct sticky_records *gateway_sticky_records(const struct gateway *gw)
{
    return gw->routing->sticky;
}

const struct nodes_cache *gateway_nodes_cache(const struct gateway *gw)
{
    return &gw->routing->nodes;
}

static struct node_list *common_answer(struct gateway *gw, const struct fun_config *fc)
{
    return nodes_cache_state(&gw->routing->nodes, fc, ANY_RELEASE).list;
}

const struct slice *gateway_known_nodes(struct gateway *gw, const struct fun_config *fc, uint32_t *count)
{
    *count = fc->nodes_count;
    if (fc->nodes_kind == NODES_LIST || (fc->is_native && fc->nodes_kind == NODES_LOCAL))
        return fc->nodes;
    const struct node_list *l = common_answer(gw, fc);
    *count = l ? l->count : 0;
    return l ? l->name : NULL;
}

/* ---- calling nodes functions ---- */

/* Returns the cache key for source i. A single release uses ANY_RELEASE, and so shares the answer that is cached while
 * all nodes run the same release. */
static uint64_t release_to_ask(const struct nodes_sources *sources, uint32_t i)
{
    return sources->count > 1 ? sources->each[i].release : ANY_RELEASE;
}

static struct nodes_state state_of(struct gateway *gw, const struct nodes_sources *sources, uint32_t i)
{
    return nodes_cache_state(&gw->routing->nodes, sources->each[i].fc, release_to_ask(sources, i));
}

/* Returns a number that identifies this set of releases, whatever their order. */
static uint64_t subject_of(const struct nodes_sources *sources)
{
    uint64_t sum = 1;
    for (uint32_t i = 0; i < sources->count; i++)
        sum += release_to_ask(sources, i);
    return sum;
}

static struct failure why_no_nodes(const struct request *r, const struct nodes_state *state)
{
    bool has_failed = state->failure != NODES_NO_FAILURE && state->ended_tick > r->route.search.began_tick;
    if (state->is_own)
        return no_memory;
    if (!has_failed && state->question == QUESTION_NONE)
        return (struct failure){.ending = ENDING_REFUSED, .what = "no node of the service can be asked for the nodes"};
    return (struct failure){.ending = has_failed && state->failure == NODES_NO_LIST ? ENDING_OPAQUE : ENDING_REFUSED,
                            .what = "the function that names the nodes gave no list of nodes",
                            .reason = has_failed ? state->reason : SLICE_NONE};
}

/* Starts each call of a nodes function that route_decide() asks for, and returns its first decision other than
 * ROUTE_ASK. */
static struct route_decision ask_and_decide(struct request *r, const struct nodes_sources *sources,
                                            enum route_need need, bool *is_connecting)
{
    struct gateway *gw = r->gw;
    struct release_facts releases[ROUTE_RELEASES_MAX];
    for (uint32_t i = 0; i < sources->count; i++)
        releases[i] = (struct release_facts){.cached = state_of(gw, sources, i),
                                             .has_sound_node = sources->each[i].has_sound_node,
                                             .has_common_answer = common_answer(gw, sources->each[i].fc) != NULL};
    struct route_facts facts = {.releases = releases,
                                .releases_count = sources->count,
                                .has_lists = sources->has_lists,
                                .oldest_keeps_keys = nodes_are_chosen_by_key(sources->each[0].fc),
                                .need = need,
                                .now_us = gw->o.timers->now_us};
    for (;;) {
        facts.search = r->route.search;
        facts.search.deadline_us = node_wait_deadline_us(r);
        struct route_decision d = route_decide(&facts);
        if (d.verdict != ROUTE_ASK)
            return d;
        nodes_cache_ask(&gw->routing->nodes, sources->each[d.release].fc, release_to_ask(sources, d.release),
                        is_connecting);
        route_note_asked(&r->route, gw->routing->nodes.tick);
        releases[d.release].cached = state_of(gw, sources, d.release);
        releases[d.release].was_asked = true;
    }
}

/* The release that has offered a FunConfig may go while the request waits (S-206). So the request looks its FunConfig
 * up again, unless a before hook has already run with it. */
static enum step step_after_wait(const struct request *r)
{
    return r->fc->digest && !r->hook.request.len ? STEP_ANEW : STEP_AGAIN;
}

enum step nodes_ask(struct request *r, const struct nodes_sources *sources, enum route_need need, struct failure *f)
{
    struct gateway *gw = r->gw;
    bool is_connecting = false;
    if (sources->count == 0)
        return STEP_NEXT;
    route_look_at(&r->route, subject_of(sources), gw->routing->nodes.tick);
    struct route_decision d = ask_and_decide(r, sources, need, &is_connecting);
    if (d.verdict == ROUTE_CALL)
        return STEP_NEXT;
    const struct nodes_state state = state_of(gw, sources, d.release);
    route_limit_wait(&r->route, node_wait_deadline_us(r));
    if (d.verdict == ROUTE_REFUSE && is_connecting && node_wait_for_news(r, AWAITS_LINK))
        return step_after_wait(r);
    if (d.verdict == ROUTE_REFUSE) {
        *f = why_no_nodes(r, &state);
        /* With several releases, let the client retry: another release may answer next time. */
        f->ending = sources->count > 1 ? ENDING_REFUSED : f->ending;
        return STEP_FAILED;
    }
    route_set_nodes(&r->route, NULL);
    return node_wait_for_list(r, state.waiters, d.until_us) ? step_after_wait(r) : step_failed(f, no_memory);
}

static enum step ask_own(struct request *r, enum route_need need, struct failure *f)
{
    const struct nodes_sources own = {.each = {{.fc = r->fc, .has_sound_node = true}}, .count = 1};
    return nodes_ask(r, &own, need, f);
}

enum step nodes_renew(struct request *r, struct failure *f)
{
    return ask_own(r, NEED_BETTER_NODE, f);
}

enum step nodes_resolve(struct request *r, struct failure *f)
{
    if (r->route.nodes)
        return STEP_NEXT;
    struct node_list *l = r->route.search.subject ? NULL : nodes_cache_fresh(&r->gw->routing->nodes, r->fc);
    if (!l) {
        enum step step = ask_own(r, NEED_NODES, f);
        if (step != STEP_NEXT)
            return step;
        l = common_answer(r->gw, r->fc);
    }
    route_set_nodes(&r->route, node_list_ref(l));
    return STEP_NEXT;
}

/* ---- several releases ---- */

bool nodes_call_function(const struct nodes_sources *sources)
{
    for (uint32_t i = 0; i < sources->count; i++)
        if (!nodes_are_listed_here(sources->each[i].fc))
            return true;
    return false;
}

/* Collects the cached answer of each release, and returns how many there are. The answer from the time when all nodes
 * ran one release is used if the oldest release has none, or if no release has any. Each answer gets a reference,
 * because looking up a later one may evict it from the cache. */
static uint32_t hold_answers(struct gateway *gw, const struct nodes_sources *sources, struct node_list **answers)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < sources->count; i++) {
        struct node_list *l = state_of(gw, sources, i).list;
        if (!l && i == 0 && sources->each[i].has_sound_node)
            l = common_answer(gw, sources->each[i].fc);
        if (l)
            answers[count++] = node_list_ref(l);
    }
    for (uint32_t i = 0; i < sources->count && count == 0; i++) {
        answers[0] = node_list_ref(common_answer(gw, sources->each[i].fc));
        count = answers[0] != NULL;
    }
    return count;
}

/* Adds the sources' cached answers, however old, to `join`, and makes the result the request's list of nodes. `sources`
 * may be NULL. Fails only if memory runs out. */
static enum step nodes_take_joined(struct request *r, struct node_join *join, const struct nodes_sources *sources,
                                   struct failure *f)
{
    struct node_list *answers[ROUTE_RELEASES_MAX];
    uint32_t count = sources ? hold_answers(r->gw, sources, answers) : 0;
    for (uint32_t i = 0; i < count; i++)
        for (uint32_t k = 0; k < answers[i]->count; k++)
            node_join_add(join, answers[i]->name[k]);
    struct node_list *joined = node_join_end(join);
    for (uint32_t i = 0; i < count; i++) {
        if (joined && answers[i]->asked_us > joined->asked_us)
            joined->asked_us = answers[i]->asked_us;
        node_list_unref(answers[i]);
    }
    if (!joined)
        return step_failed(f, no_memory);
    route_set_nodes(&r->route, joined);
    return STEP_NEXT;
}

static void join_list(struct node_join *join, const struct offer_candidate *c)
{
    if (!c->nodes.ptr)
        node_join_add(join, c->sender);
    else if (c->nodes.len > 0)
        node_join_term(join, c->nodes);
}

/* Adds the node lists of all offers. It uses the same order as the FunConfig in the config_db, so that a hash finds the
 * same node whatever the function's version. */
static void join_lists(const struct releases *all, const struct offer_service *s, struct node_join *join)
{
    struct slice last = SLICE_NONE;
    join_list(join, offer_choose(s->candidates, all->count).serving);
    for (const struct offer_candidate *c = s->candidates; c < s->candidates + all->count; c++) {
        if (c->counts && !(c->nodes.ptr && slice_eq(c->nodes, last)))
            join_list(join, c);
        if (c->counts && c->nodes.ptr)
            last = c->nodes;
    }
}

/* Returns whether fc already lists the nodes of all releases. The FunConfig in the config_db does so for the offers of
 * its own version. */
static bool has_joined_lists(const struct releases *all, const struct offer_service *s, const struct fun_config *fc)
{
    if (all->keeps_requests || all->sources.count > 0 || s->is_storing || fc->nodes_kind != NODES_LIST)
        return false;
    for (const struct offer_candidate *c = s->candidates; c < s->candidates + all->count; c++)
        if (c->names_itself || !slice_eq(c->definition->version, fc->version))
            return false;
    return fc == config_db_get(s->store->db, s->name, fc->request_type, fc->version);
}

static bool is_in_node_list(const struct offer_service *s, struct slice node)
{
    return offer_node_find(s, node)->state.is_connected && !call_node_may_be_runner(&s->store->call, node);
}

/* Adds only the connected nodes of the selected releases, so that their keys map to the same nodes as before the other
 * release appeared. */
static void join_own_nodes(const struct releases *all, const struct offer_service *s, struct node_join *join)
{
    for (const struct offer_candidate *c = s->candidates; c < s->candidates + all->count; c++)
        if (c->counts && is_in_node_list(s, c->node))
            node_join_add(join, c->node);
}

enum step releases_join_nodes(const struct releases *all, const struct offer_service *s, struct request *r,
                              struct failure *f)
{
    struct node_join join = {0};
    bool only_own_nodes = all->keeps_requests && fun_config_names_connected(all->senior) &&
                          node_list_means_offering_nodes(&r->gw->routing->nodes, s);
    if (all->count == 0 || has_joined_lists(all, s, r->fc))
        return r->fc->nodes_kind == NODES_LIST ? STEP_NEXT : nodes_resolve(r, f);
    if (only_own_nodes) {
        join_own_nodes(all, s, &join);
        return nodes_take_joined(r, &join, NULL, f);
    }
    enum step step = nodes_ask(r, &all->sources, NEED_NODES, f);
    if (step != STEP_NEXT)
        return step;
    if (all->sources.has_lists)
        join_lists(all, s, &join);
    return nodes_take_joined(r, &join, &all->sources, f);
}

/* ---- code nodes ---- */

static enum export_state find_code(const struct gateway *gw, const struct mfa *mfa, uint32_t own, struct slice *node)
{
    struct export_query q = {.module = mfa->module, .function = mfa->function, .arity = (int)(own + mfa->args_count)};
    enum export_state state = node_exports_find_among(gw->exports, gw->o.code_nodes, &q);
    *node = state == EXPORT_PRESENT ? q.node : SLICE_NONE;
    return state == EXPORT_UNKNOWN && q.outcome == CALL_CONNECTING ? EXPORT_PENDING : state;
}

bool code_nodes_are_away(const struct gateway *gw)
{
    const struct node_set *set = gw->o.code_nodes;
    if (!set || set->count + set->patterns_count == 0)
        return false;
    for (uint32_t i = 0; i < set->count; i++)
        if (call_node_state(&gw->o.call, set->nodes[i]).is_connected)
            return false;
    return true;
}

struct slice code_node_for(const struct gateway *gw, const struct mfa *mfa, uint32_t own)
{
    struct slice node = SLICE_NONE;
    if (has_code_nodes(gw))
        (void)find_code(gw, mfa, own, &node);
    return node;
}

bool code_nodes_pending(const struct gateway *gw, const struct fun_config *fc)
{
    const struct {
        const struct mfa *mfa;
        uint32_t own;
    } named[] = {{&fc->before_execute, 2},
                 {&fc->after_execute, 3},
                 {&fc->permission_callback, fc->callback_of_args ? 2 : 1},
                 {&fc->result_encoder, 1},
                 {&fc->nodes_mfa, 0}};
    struct slice node;
    bool pending = false;
    for (size_t i = 0; i < ARRAY_SIZE(named); i++)
        if (named[i].mfa->present && find_code(gw, named[i].mfa, named[i].own, &node) == EXPORT_PENDING)
            pending = true;
    return pending;
}

/* ---- news of the nodes ---- */

void gateway_node_stops(struct gateway *gw, struct slice node)
{
    unknown_nodes_stops(&gw->routing->unknown, node);
}

void gateway_link_closed(struct gateway *gw, struct slice node, bool was_silent)
{
    node_wait_note_link_closed(gw);
    unknown_nodes_link_closed(&gw->routing->unknown, node, was_silent);
}

void gateway_dial_failed(struct gateway *gw, struct slice node, uint64_t began_us)
{
    unknown_nodes_dial_failed(&gw->routing->unknown, node, began_us);
    gateway_links_changed(gw);
}

void gateway_link_lost(struct gateway *gw, struct slice node)
{
    unknown_nodes_link_lost(&gw->routing->unknown, node);
}

void gateway_node_leaves(struct gateway *gw)
{
    nodes_cache_links_changed(&gw->routing->nodes);
}

void gateway_node_list_changed(struct gateway *gw)
{
    nodes_cache_links_changed(&gw->routing->nodes);
}

void gateway_offers_changed(struct gateway *gw, struct slice service)
{
    nodes_cache_expire(&gw->routing->nodes, service);
    unknown_nodes_offers_changed(&gw->routing->unknown, service);
    node_wait_note_offers(gw);
}

void gateway_node_up(struct gateway *gw, struct slice node)
{
    node_exports_node_up(gw->exports, node);
    nodes_cache_links_changed(&gw->routing->nodes);
    unknown_nodes_link_up(&gw->routing->unknown, node);
    gateway_links_changed(gw);
}
