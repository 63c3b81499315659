/*
 * function_check.c: looks for the functions that a service's FunConfigs name. A pass walks over the FunConfigs as they
 * were at its beginning, and pauses whenever the cache of exports has to ask a node.
 *
 * Invariant: a check is in a pass, or its timer is armed. It lives as long as it has tries left, or until what
 * it has found missing is known to be there.
 */
#include "functions/services/function_check.h"

#include <stdlib.h>

#include "base/list.h"
#include "base/log.h"
#include "cluster/discovery/node_set.h"
#include "functions/rules/args.h"
#include "functions/rules/function_name.h"

enum { CHECKS_MAX = 1024, FINDINGS_MAX = 64 /* of one field */, TRIES = 5, CONFIGS_PER_TURN = 1000 };
enum { RETRY_US = 2000000, RECHECK_US = 60000000 };

enum field { MFA, BEFORE, AFTER, CALLBACK, ENCODER, NODES, FIELDS };
static const char *const field_names[FIELDS] = {"mfa", "before_execute", "after_execute", "permission_callback",
                                                "result_encoder", "nodes"};

static const char *const field_arguments[FIELDS] = {
    [MFA] = "the arguments in mfa, then those in arg_types, and then the caller if request_info is true",
    [BEFORE] = "the request and the FunConfig, then the arguments in its tuple",
    [AFTER] = "the request, the FunConfig and the response, then the arguments in its tuple",
    [CALLBACK] = "the request, then the arguments in its tuple, and must return true",
    [ENCODER] = "the result, then the arguments in its tuple",
    [NODES] = "the arguments in its tuple"};

struct finding {
    struct finding *next;
    struct missing_function what;
    char text[];
};

struct pass {
    struct fun_config **configs; /* each with a reference; NULL outside a pass */
    size_t count;
    size_t at;
    enum field field;
    uint64_t mark;
    struct finding *findings;
    uint32_t found[FIELDS];
    bool origin_lacks_module; /* of the function of the FunConfig at hand */
    bool incomplete;          /* A node could not be asked for a hook or the like, */
    bool unanswered;          /* or for anything. */
};

/* One service. */
struct check {
    struct list all;
    struct timer timer;
    struct export_waiter waiter;
    struct function_checks *checks;
    struct slice service;
    struct finding *findings; /* of the last pass that has ended */
    uint32_t tries;           /* passes in a row that could not ask some node */
    bool was_missing;         /* Something was missing when its nodes last answered. */
    struct pass pass;
    char text[];
};

struct function_checks {
    struct function_check_options o;
    struct list all;
    uint32_t count;
};

/* ---- what a FunConfig needs ---- */

/* Hooks run where the function does (E-046). Of a list that lacks the origin, each try takes another node. */
static struct slice node_of_calls(const struct check *k, const struct fun_config *fc)
{
    for (uint32_t i = 0; i < fc->nodes_count; i++)
        if (slice_eq(fc->nodes[i], fc->origin))
            return fc->origin;
    return fc->nodes_count ? fc->nodes[k->tries % fc->nodes_count] : fc->origin;
}

static bool need_of(const struct check *k, const struct fun_config *fc, enum field field, struct export_query *q)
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
    uint32_t arity = field == MFA ? args_arity(fc) : given[field] + mfa->args_count;
    *q = (struct export_query){node, mfa->module, mfa->function, (int)arity, .after = k->pass.mark};
    return node.len > 0;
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
    size_t text_len = m->request_type.len + m->name.len + m->elixir_name.len + m->node.len + m->arity_hint.len;
    struct finding *f = calloc(1, sizeof(*f) + text_len);
    if (!f)
        return NULL;
    char *at = f->text;
    f->what = *m;
    f->what.request_type = slice_keep(&at, m->request_type);
    f->what.name = slice_keep(&at, m->name);
    f->what.elixir_name = slice_keep(&at, m->elixir_name);
    f->what.node = slice_keep(&at, m->node);
    f->what.arity_hint = slice_keep(&at, m->arity_hint);
    return f;
}

static void put_arity_hint(const struct check *k, const struct fun_config *fc, const struct export_query *q,
                           struct buf *out)
{
    bool is_ash_callback = k->pass.field == CALLBACK && fc->callback_of_args;
    int arity = 0;
    if (node_exports_has_other_arity(k->checks->o.exports, q, &arity))
        buf_printf(out, "The module has %.*s/%d, but the function is called with %s", (int)q->function.len,
                   q->function.ptr, arity,
                   is_ash_callback ? "the request type and the args, then the arguments in its tuple"
                                   : field_arguments[k->pass.field]);
}

static void add_finding(struct check *k, const struct fun_config *fc, const struct export_query *q)
{
    struct pass *p = &k->pass;
    struct buf name = {0}, elixir_name = {0}, hint = {0};
    put_arity_hint(k, fc, q, &hint);
    buf_printf(&name, "%.*s:%.*s/%d", (int)q->module.len, q->module.ptr, (int)q->function.len, q->function.ptr,
               q->arity);
    function_name_put(&elixir_name, q->module, q->function);
    buf_printf(&elixir_name, "/%d", q->arity);
    const struct missing_function m = {
        k->service, fc->request_type, field_names[p->field], buf_slice(&name), buf_slice(&elixir_name), q->node, 1,
        buf_slice(&hint)};
    struct finding **f = find(&p->findings, &m);
    if (*f)
        (*f)->what.configs++;
    else if (buf_ok(&name) && buf_ok(&elixir_name) && p->found[p->field]++ < FINDINGS_MAX)
        *f = finding_new(&m);
    buf_fini(&name);
    buf_fini(&elixir_name);
    buf_fini(&hint);
}

static const char *logged_hint(const struct missing_function *m, const char *otherwise)
{
    return log_long_text(m->arity_hint.len ? m->arity_hint : slice_str(otherwise));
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
            log_warning(
                "config", "a FunConfig names a function that its node lacks",
                "service=%s request_type=%s field=%s function=%s node=%s count=%u hint=%s", log_text(m->service),
                log_text(m->request_type), m->field, log_text(m->elixir_name), log_text(m->node), m->configs,
                logged_hint(m, "it runs on the service's node, so its module must be there; see beamgate ctl missing"));
        }
    }
    if (first)
        log_warning("config", "functions do not exist", "service=%s node=%s count=%u first=%s hint=%s",
                    log_text(k->service), log_text(first->node), functions, log_text(first->elixir_name),
                    logged_hint(first,
                                "requests for them will fail: check the name, and the arguments with request_info, "
                                "against the module"));
}

/* ---- a pass ---- */

/* The origin stands in for nodes that only a function can name. If it lacks the FunConfig's own module too, it is not one of
 * them. */
static bool may_run_elsewhere(const struct check *k, const struct fun_config *fc)
{
    enum field field = k->pass.field;
    bool on_hook_node = k->checks->o.hook_node.len > 0 && (field == BEFORE || field == AFTER);
    return k->pass.origin_lacks_module && (field == MFA || (fc->nodes_kind == NODES_MFA && field != NODES && !on_hook_node));
}

static bool may_be_on_code_node(const struct check *k, const struct fun_config *fc)
{
    enum field field = k->pass.field;
    bool on_hook_node = k->checks->o.hook_node.len > 0 && (field == BEFORE || field == AFTER);
    return k->checks->o.code_nodes && !on_hook_node && (field != MFA || fc->nodes_kind == NODES_LOCAL);
}

/* A function that no code node has is looked for on its service's node, unless it is local. A code node that is away
 * gets all tries but the last to come back. */
static enum export_state find_function(struct check *k, const struct fun_config *fc, struct export_query *q)
{
    const struct function_check_options *o = &k->checks->o;
    struct export_query code = *q;
    enum export_state state = may_be_on_code_node(k, fc) ? node_exports_find_among(o->exports, o->code_nodes, &code)
                                                         : EXPORT_NO_MODULE;
    if (state == EXPORT_PRESENT || state == EXPORT_PENDING || (state == EXPORT_UNKNOWN && k->tries + 1 < TRIES))
        return state;
    if (fc->nodes_kind != NODES_LOCAL || fc->is_native || !may_be_on_code_node(k, fc) || o->code_nodes->count == 0)
        return node_exports_find(o->exports, q);
    q->node = o->code_nodes->nodes[0];
    return state == EXPORT_UNKNOWN ? state : EXPORT_NO_FUNCTION;
}

/* Looks for the function in the field at hand. Returns false if the pass has to wait. */
static bool check_field(struct check *k, const struct fun_config *fc)
{
    struct pass *p = &k->pass;
    struct export_query q;
    if (!need_of(k, fc, p->field, &q))
        return true;
    q.waiter = &k->waiter;
    enum export_state state = find_function(k, fc, &q);
    if (p->field == MFA)
        p->origin_lacks_module = state == EXPORT_NO_MODULE;
    p->unanswered |= state == EXPORT_UNKNOWN;
    if (state == EXPORT_UNKNOWN)
        p->incomplete |= p->field != MFA;
    else if ((state == EXPORT_NO_FUNCTION || state == EXPORT_NO_MODULE) && !may_run_elsewhere(k, fc))
        add_finding(k, fc, &q);
    return state != EXPORT_PENDING;
}

static void drop_pass(struct check *k)
{
    timer_disarm(k->checks->o.timers, &k->timer);
    export_waiter_cancel(&k->waiter);
    for (size_t i = 0; i < k->pass.count; i++)
        fun_config_unref(k->pass.configs[i]);
    free(k->pass.configs);
    free_findings(k->pass.findings);
    k->pass = (struct pass){0};
}

static void check_free(struct check *k)
{
    drop_pass(k);
    list_remove(&k->all);
    k->checks->count--;
    free_findings(k->findings);
    free(k);
}

/* What is missing is looked for again, since code may be loaded without a change of any FunConfig. */
static void end_pass(struct check *k)
{
    bool retries = k->pass.incomplete && ++k->tries < TRIES;
    struct finding *earlier = k->findings;
    log_news(k, k->pass.findings);
    k->findings = k->pass.findings;
    k->pass.findings = earlier;
    k->was_missing = k->findings || (k->was_missing && k->pass.unanswered);
    drop_pass(k);
    if (!(retries || k->was_missing) || timer_arm_in(k->checks->o.timers, &k->timer, retries ? RETRY_US : RECHECK_US) != BG_OK)
        check_free(k);
}

static void go_on(struct export_waiter *waiter)
{
    struct check *k = container_of(waiter, struct check, waiter);
    struct pass *p = &k->pass;
    for (size_t done = 0; p->at < p->count; p->at++, done++) {
        if (done == CONFIGS_PER_TURN && timer_arm_in(k->checks->o.timers, &k->timer, 0) == BG_OK)
            return;
        for (; p->field < FIELDS; p->field++)
            if (!check_field(k, p->configs[p->at]))
                return;
        p->field = MFA;
        p->origin_lacks_module = false;
    }
    end_pass(k);
}

static void on_timer(struct timer *t)
{
    struct check *k = container_of(t, struct check, timer);
    struct pass *p = &k->pass;
    if (!p->configs) {
        p->mark = node_exports_mark(k->checks->o.exports);
        p->configs = config_db_sorted(k->checks->o.db, k->service, &p->count);
        for (size_t i = 0; i < p->count; i++)
            fun_config_ref(p->configs[i]);
    }
    go_on(&k->waiter);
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
    k->timer.fn = on_timer;
    k->waiter.fn = go_on;
    list_append(&c->all, &k->all);
    c->count++;
    return k;
}

static void log_infinite_timeouts(const struct function_checks *c, struct slice service)
{
    size_t total;
    struct fun_config **all = config_db_sorted(c->o.db, service, &total);
    const struct fun_config *first = NULL;
    uint32_t count = 0;
    for (size_t i = 0; i < total; i++) {
        bool is_exposed_stream = all[i]->exposure != NOT_EXPOSED && all[i]->response_type == RESPONSE_STREAM;
        if (all[i]->timeout_ms == 0 && !is_exposed_stream && count++ == 0)
            first = all[i];
    }
    free(all);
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
    drop_pass(k);
    on_timer(&k->timer);
}

/* The minute lets the node finish its start. */
void function_checks_node_up(struct function_checks *c, struct slice node)
{
    const struct fun_config *fc;
    struct check *k = NULL;
    for (size_t pos = 0; c && (fc = config_db_next(c->o.db, &pos));) {
        if (!slice_eq(fc->origin, node) || (k && slice_eq(k->service, fc->service)))
            continue;
        k = check_of(c, fc->service);
        if (k && !k->pass.configs && !timer_armed(&k->timer) && timer_arm_in(c->o.timers, &k->timer, RECHECK_US) != BG_OK) {
            check_free(k);
            return;
        }
    }
}

bool function_checks_are_asking(const struct function_checks *c)
{
    for (const struct list *it = c ? c->all.next : NULL; it && it != &c->all; it = it->next)
        if (container_of(it, struct check, all)->pass.configs)
            return true;
    return false;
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
    list_init(&c->all);
    return c;
}

void function_checks_free(struct function_checks *c)
{
    if (!c)
        return;
    while (!list_empty(&c->all))
        check_free(container_of(c->all.next, struct check, all));
    free(c);
}
