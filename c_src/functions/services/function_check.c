/*
 * function_check.c: see function_check.h. One service after the other, of each its modules in order, one question at a
 * time. The store may change between two answers: it is looked at anew for each module, and nothing of it is kept. What
 * is beyond the bounds is not looked for: it is a help for those who write services, and costs no request anything.
 *
 * Invariant: a check is in the queue, or its timer is armed. It lives as long as it has findings or tries left.
 */
#include "functions/services/function_check.h"

#include <stdlib.h>

#include "base/list.h"
#include "base/log.h"
#include "base/map.h"
#include "base/slots.h"
#include "functions/rules/args.h"

enum { CHECKS_MAX = 1024, MODULES_MAX = 256, EXPORTS_MAX = 65536, FINDINGS_MAX = 64 /* of one field */, TRIES = 5 };
enum { TIMEOUT_US = 5000000, RETRY_US = 2000000, RECHECK_US = 60000000 };

enum field { MFA, BEFORE, AFTER, CALLBACK, ENCODER, NODES, FIELDS };
static const char *const field_names[FIELDS] = {"mfa", "before_execute", "after_execute", "permission_callback",
                                                "result_encoder", "nodes"};

/* A module on a node. Those of the functions themselves come first, see may_run_elsewhere(). */
struct place {
    bool of_hook;
    struct slice node, module;
};

/* A function that a FunConfig names. */
struct need {
    struct place place;
    struct slice function;
    uint32_t arity;
};

struct finding {
    struct finding *next;
    struct missing_function what;
    char text[];
};

/* One service. */
struct check {
    struct list all, queue;
    struct timer timer;
    struct function_checks *checks;
    struct slice service;
    struct finding *findings; /* of the last pass that has ended */
    uint32_t tries;           /* passes in a row that could not ask some node */
    bool again;               /* the service has changed during this pass */
    char text[];
};

/* The pass over the first check of the queue. */
struct pass {
    struct place place; /* asked for last; it points into text */
    struct buf text;
    struct finding *findings;
    uint32_t found[FIELDS];
    uint32_t modules;
    uint32_t absent_count;
    uint64_t absent[MODULES_MAX]; /* hashes of the functions' own modules that their origin does not have */
    bool incomplete;
};

struct function_checks {
    struct function_check_options o;
    struct list all, queue;
    uint32_t count;
    handle_t asked;
    struct pass pass;
};

static struct check *current(const struct function_checks *c)
{
    return container_of(c->queue.next, struct check, queue);
}

/* ---- what a FunConfig needs ---- */

/* Hooks run where the function does (E-046). Of a list that lacks the origin, each try takes another node. */
static struct slice node_of_calls(const struct check *k, const struct fun_config *fc)
{
    for (uint32_t i = 0; i < fc->nodes_count; i++)
        if (slice_eq(fc->nodes[i], fc->origin))
            return fc->origin;
    return fc->nodes_count ? fc->nodes[k->tries % fc->nodes_count] : fc->origin;
}

static bool need_of(const struct check *k, const struct fun_config *fc, enum field field, struct need *n)
{
    const struct mfa *const mfas[FIELDS] = {&fc->mfa, &fc->before_execute, &fc->after_execute, &fc->permission_callback,
                                            &fc->result_encoder, &fc->nodes_mfa};
    const uint32_t given[FIELDS] = {[BEFORE] = 2, [AFTER] = 3, [CALLBACK] = fc->callback_of_args ? 2 : 1, [ENCODER] = 1};
    const struct mfa *mfa = mfas[field];
    struct slice node = k->checks->o.hook_node;
    if (mfa->module.len == 0 || (field == NODES && (fc->nodes_kind != NODES_MFA || fun_config_names_connected(fc))))
        return false;
    if (field == MFA || field == NODES)
        node = fc->origin;
    else if (node.len == 0 || field == CALLBACK || field == ENCODER)
        node = node_of_calls(k, fc);
    *n = (struct need){{field != MFA, node, mfa->module}, mfa->function,
                       field == MFA ? args_arity(fc) : given[field] + mfa->args_count};
    return node.len > 0;
}

struct need_walk {
    size_t pos;
    const struct fun_config *fc;
    enum field field;
    struct need need;
};

/* Steps to the next function that the service's FunConfigs name. The walk begins all zero. */
static bool next_need(const struct check *k, struct need_walk *w)
{
    do {
        if (w->fc && ++w->field < FIELDS)
            continue;
        w->field = MFA;
        do
            w->fc = config_db_next(k->checks->o.db, &w->pos);
        while (w->fc && !slice_eq(w->fc->service, k->service));
    } while (w->fc && !need_of(k, w->fc, w->field, &w->need));
    return w->fc != NULL;
}

static int compare_places(const struct place *a, const struct place *b)
{
    int c = a->of_hook != b->of_hook ? a->of_hook - b->of_hook : slice_compare(a->node, b->node);
    return c ? c : slice_compare(a->module, b->module);
}

/* ---- findings ---- */

static void free_findings(struct finding *f)
{
    for (struct finding *next; f; f = next) {
        next = f->next;
        free(f);
    }
}

/* Returns the link that points to the same finding, or else the end of the list. */
static struct finding **find(struct finding **f, const struct missing_function *m)
{
    while (*f && !((*f)->what.field == m->field && slice_eq((*f)->what.name, m->name) && slice_eq((*f)->what.node, m->node)))
        f = &(*f)->next;
    return f;
}

static struct finding *finding_new(const struct missing_function *m)
{
    struct finding *f = calloc(1, sizeof(*f) + m->request_type.len + m->name.len + m->node.len);
    if (!f)
        return NULL;
    char *at = f->text;
    f->what = *m;
    f->what.request_type = slice_keep(&at, m->request_type);
    f->what.name = slice_keep(&at, m->name);
    f->what.node = slice_keep(&at, m->node);
    return f;
}

static void add_finding(struct function_checks *c, const struct need_walk *w)
{
    const struct need *n = &w->need;
    struct buf name;
    buf_init(&name, 0);
    buf_printf(&name, "%.*s:%.*s/%u", (int)n->place.module.len, n->place.module.ptr, (int)n->function.len, n->function.ptr,
               n->arity);
    const struct missing_function m = {current(c)->service, w->fc->request_type, field_names[w->field], buf_slice(&name),
                                       n->place.node, 1};
    struct finding **f = find(&c->pass.findings, &m);
    if (*f)
        (*f)->what.configs++;
    else if (buf_ok(&name) && c->pass.found[w->field]++ < FINDINGS_MAX)
        *f = finding_new(&m);
    buf_fini(&name);
}

/* Each is logged once. The functions themselves get one line together. */
static void log_news(struct check *k, const struct finding *all)
{
    const struct missing_function *first = NULL;
    uint32_t functions = 0;
    for (const struct finding *f = all; f; f = f->next) {
        const struct missing_function *m = &f->what;
        bool is_new = *find(&k->findings, m) == NULL;
        if (m->field == field_names[MFA]) {
            functions += m->configs;
            first = first || !is_new ? first : m;
        } else if (is_new) {
            log_warning("config", "a FunConfig names a function that its node lacks",
                        "service=%s request_type=%s field=%s function=%s node=%s count=%u hint=\"it runs on the service's "
                        "node, so its module must be there; see beamgate ctl missing\"",
                        log_text(m->service), log_text(m->request_type), m->field, log_text(m->name), log_text(m->node),
                        m->configs);
        }
    }
    if (first)
        log_warning("config", "functions do not exist",
                    "service=%s node=%s count=%u first=%s hint=\"requests for them will fail: check the name, and the "
                    "arguments with request_info, against the module\"",
                    log_text(k->service), log_text(first->node), functions, log_text(first->name));
}

/* ---- one module ---- */

static uint64_t key_of(struct slice function, uint64_t arity)
{
    return hash_bytes(function.ptr, function.len) * 256 + arity;
}

static int compare_keys(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* [{Function, Arity}] as sorted keys. NULL when it is none, or without memory. */
static uint64_t *read_exports(struct slice value, uint32_t *count)
{
    struct term_reader r = term_reader(value);
    uint32_t n, arity;
    int64_t args;
    struct slice name;
    if (term_read_list(&r, &n) != BG_OK || n == 0 || n > EXPORTS_MAX)
        return NULL;
    uint64_t *keys = calloc(n, sizeof(*keys));
    for (*count = 0; keys && *count < n; keys[(*count)++] = key_of(name, (uint64_t)args))
        if (term_read_tuple(&r, &arity) != BG_OK || arity != 2 || term_read_atom(&r, &name) != BG_OK ||
            term_read_int(&r, &args) != BG_OK) {
            free(keys);
            return NULL;
        }
    if (keys)
        qsort(keys, n, sizeof(*keys), compare_keys);
    return keys;
}

/* The origin stands in for nodes that only a function can name. If it lacks the FunConfig's own module too, it is not one of
 * them. */
static bool may_run_elsewhere(const struct function_checks *c, const struct need_walk *w)
{
    bool on_hook_node = c->o.hook_node.len > 0 && (w->field == BEFORE || w->field == AFTER);
    if (w->fc->nodes_kind != NODES_MFA || w->field == NODES || on_hook_node)
        return false;
    uint64_t module = hash_bytes(w->fc->mfa.module.ptr, w->fc->mfa.module.len);
    for (uint32_t i = 0; i < c->pass.absent_count; i++)
        if (c->pass.absent[i] == module)
            return true;
    return false;
}

/* keys is NULL if the node does not have the module. */
static void look_for_needs(struct function_checks *c, const uint64_t *keys, uint32_t count)
{
    for (struct need_walk w = {0}; next_need(current(c), &w);) {
        uint64_t key = key_of(w.need.function, w.need.arity);
        if (compare_places(&w.need.place, &c->pass.place) == 0 && !(w.field != MFA && may_run_elsewhere(c, &w)) &&
            !(keys && bsearch(&key, keys, count, sizeof(*keys), compare_keys)))
            add_finding(c, &w);
    }
}

static void take_answer(struct function_checks *c, enum call_outcome outcome, struct slice value)
{
    struct pass *p = &c->pass;
    struct slice trace;
    uint32_t count = 0;
    uint64_t *keys = outcome == CALL_RETURN ? read_exports(value, &count) : NULL;
    bool absent = outcome == CALL_EXIT && term_as_pair(value, "undef", &trace);
    if (absent && !p->place.of_hook)
        p->absent[p->absent_count++] = hash_bytes(p->place.module.ptr, p->place.module.len);
    else if (keys || absent)
        look_for_needs(c, keys, count);
    else
        p->incomplete |= p->place.of_hook;
    free(keys);
}

/* ---- one service ---- */

/* Moves the pass to the least place that comes after its last one. False: there is none. */
static bool next_place(struct function_checks *c)
{
    struct pass *p = &c->pass;
    struct place least = {0};
    for (struct need_walk w = {0}; next_need(current(c), &w);)
        if (compare_places(&w.need.place, &p->place) > 0 && (!least.module.ptr || compare_places(&w.need.place, &least) < 0))
            least = w.need.place;
    if (!least.module.ptr || p->modules++ == MODULES_MAX)
        return false;
    buf_reset(&p->text);
    buf_add_slice(&p->text, least.node);
    buf_add_slice(&p->text, least.module);
    if (!buf_ok(&p->text))
        return false;
    p->place = (struct place){least.of_hook, slice_make(p->text.data, least.node.len),
                              slice_make(p->text.data + least.node.len, least.module.len)};
    return true;
}

static call_done_fn on_exports;

static void ask(struct function_checks *c)
{
    const struct call_ops *call = &c->o.call;
    struct pass *p = &c->pass;
    enum call_outcome why;
    struct buf *b = call->begin(call->ctx, p->place.node, p->place.module, SLICE_LIT("module_info"), 1, &why);
    if (b) {
        term_put_atom(b, "exports");
        c->asked = call->commit(call->ctx, TIMEOUT_US, on_exports, c, 0);
    } else if (why == CALL_ABSENT) { /* The node has said so a moment ago. */
        take_answer(c, CALL_EXIT, SLICE_LIT("h\2w\5undefj"));
        return;
    }
    if (c->asked != HANDLE_NONE)
        return;
    p->incomplete |= p->place.of_hook;
    p->place.module = SLICE_LIT("\xff"); /* This is after every name, so the node's other modules are skipped. */
}

static void check_free(struct check *k)
{
    timer_disarm(k->checks->o.timers, &k->timer);
    list_remove(&k->all);
    list_remove(&k->queue);
    k->checks->count--;
    free_findings(k->findings);
    free(k);
}

/* What is missing is looked for again, since code may be loaded without a change of any FunConfig. */
static void end_pass(struct function_checks *c)
{
    struct check *k = current(c);
    bool retries = c->pass.incomplete && ++k->tries < TRIES;
    log_news(k, c->pass.findings);
    free_findings(k->findings);
    k->findings = c->pass.findings;
    buf_fini(&c->pass.text);
    c->pass = (struct pass){0};
    list_remove(&k->queue);
    if (k->again)
        list_append(&c->queue, &k->queue);
    else if (!(retries || k->findings) || timer_arm_in(c->o.timers, &k->timer, retries ? RETRY_US : RECHECK_US) != BG_OK)
        check_free(k);
}

static void go_on(struct function_checks *c)
{
    while (c->asked == HANDLE_NONE && !list_empty(&c->queue)) {
        if (c->pass.modules == 0)
            current(c)->again = false;
        if (next_place(c))
            ask(c);
        else
            end_pass(c);
    }
}

static void on_exports(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct function_checks *c = owner;
    (void)tag;
    c->asked = HANDLE_NONE;
    take_answer(c, outcome, value);
    go_on(c);
}

static void enqueue(struct timer *t)
{
    struct check *k = container_of(t, struct check, timer);
    list_append(&k->checks->queue, &k->queue);
    go_on(k->checks);
}

/* ---- life ---- */

static struct check *check_of(struct function_checks *c, struct slice service)
{
    for (struct list *it = c->all.next; it != &c->all; it = it->next)
        if (slice_eq(container_of(it, struct check, all)->service, service))
            return container_of(it, struct check, all);
    struct check *k = c->count < CHECKS_MAX ? calloc(1, sizeof(*k) + service.len) : NULL;
    if (!k)
        return NULL;
    char *at = k->text;
    k->service = slice_keep(&at, service);
    k->checks = c;
    k->timer.fn = enqueue;
    list_init(&k->queue);
    list_append(&c->all, &k->all);
    c->count++;
    return k;
}

static void log_infinite_timeouts(const struct function_checks *c, struct slice service)
{
    const struct fun_config *fc, *first = NULL;
    uint32_t count = 0;
    for (size_t pos = 0; (fc = config_db_next(c->o.db, &pos));)
        if (fc->timeout_ms == 0 && slice_eq(fc->service, service) && count++ == 0)
            first = fc;
    if (first)
        log_info("config", "timeout: :infinity means 25 s for a call, as in PhoenixGenApi",
                 "service=%s count=%u first=%s hint=\"a function that runs longer needs a number as its timeout\"",
                 log_text(service), count, log_text(first->request_type));
}

void function_check(struct function_checks *c, struct slice service)
{
    if (!c)
        return;
    log_infinite_timeouts(c, service);
    struct check *k = check_of(c, service);
    if (!k)
        return; /* it is a service to the reader of the log, no more */
    k->tries = 0;
    k->again = true;
    timer_disarm(c->o.timers, &k->timer);
    if (!list_linked(&k->queue))
        enqueue(&k->timer);
}

const struct missing_function *function_checks_missing(const struct function_checks *c, size_t index)
{
    for (const struct list *it = c->all.next; it != &c->all; it = it->next)
        for (const struct finding *f = container_of(it, struct check, all)->findings; f; f = f->next)
            if (index-- == 0)
                return &f->what;
    return NULL;
}

struct function_checks *function_checks_new(const struct function_check_options *o)
{
    struct function_checks *c = calloc(1, sizeof(*c));
    if (!c)
        return NULL;
    c->o = *o;
    c->asked = HANDLE_NONE;
    list_init(&c->all);
    list_init(&c->queue);
    return c;
}

void function_checks_free(struct function_checks *c)
{
    if (!c)
        return;
    if (c->asked != HANDLE_NONE)
        c->o.call.cancel(c->o.call.ctx, c->asked);
    while (!list_empty(&c->all))
        check_free(container_of(c->all.next, struct check, all));
    free_findings(c->pass.findings);
    buf_fini(&c->pass.text);
    free(c);
}
