/*
 * request_spec.c: caches the argument types and the error atoms from the @specs, for each node and module that is
 * called.
 *
 * Invariants: no function is called on a node before the node has sent its module's specs, or has failed to do so in
 * time. A node may load new code at any moment, so a request is refused only on the basis of specs that were requested
 * after it arrived. Older specs are used for that only if the node does not answer. A dry run neither delays nor
 * changes a call.
 */
#include "request_spec.h"

#include <stdio.h>
#include <stdlib.h>

#include "../nodes/node_wait.h"
#include "../record/request_exposed.h"
#include "../record/request_state.h"
#include "../report/request_report.h"
#include "base/text.h"
#include "cluster/discovery/node_exports.h"
#include "functions/rules/arg_shape.h"
#include "functions/rules/breaker.h"

enum {
    RENEW_US = 5000000,
    QUESTION_US = 5000000, /* how long requests wait for a node to send a module's specs */
    /* An unanswered question may still be running on the node, so it is repeated only after this long (E-7501). */
    QUESTION_OPEN_US = 300000000,
    PAUSE_US = 1000000, /* how long the node is left alone after it has failed to answer */
    /* How long the health checks report a module whose file was replaced. Only a new call would show that it is
     * fixed. */
    REPLACED_SHOWN_US = 600000000,
    ANSWER_BYTES_MAX = 1024 * 1024,
    CACHE_BYTES_MAX = 32 * 1024 * 1024,
    NAME_BYTES = 4 * 255
};

/* Why a node has no specs for a module. The names are those that beamgate_docs_code.erl uses. */
enum lack { LACK_NONE, LACK_ABSENT, LACK_NO_FILE, LACK_STRIPPED, LACK_REPLACED };

static const struct {
    const char *json;
    const char *reason;
} lacks[] = {
    [LACK_NONE] = {"", NULL},
    [LACK_ABSENT] = {"\"absent\"", NULL},
    [LACK_NO_FILE] = {"\"no_file\"", "it was compiled in memory, so it has no file to read"},
    [LACK_STRIPPED] = {"\"stripped\"", "it is stripped; keep Dbgi in strip_beams"},
    [LACK_REPLACED] = {"\"replaced\"", "its file is not the code that runs"},
};

/* The cached specs of one module on one node. */
struct module_specs {
    struct gateway *gw;
    struct buf json;   /* the node's last answer */
    uint64_t digest;   /* hash of `json`; 0 before the first answer */
    uint64_t as_of_us; /* when the question for that answer was sent */
    enum lack lack;
    struct slice errors;   /* the part of json with the error atoms of each function, or empty */
    struct slice payloads; /* the part of json with the types of those errors' messages and details, or empty */
    struct list waiters;   /* requests whose function has returned an error, and which wait for the first answer */
    bool checks_arguments; /* whether the specs were ever needed to check arguments, and not only errors */
    bool is_passed_over;   /* whether calls are sent without waiting for the specs, because an earlier wait timed out */
    handle_t call;         /* the running call that fetches the specs */
    uint64_t asked_us;     /* when that call was sent */
    struct timer awaited;  /* armed for as long as requests may wait for that call */
    uint64_t silent_until_us;
    enum node_json_step step;
    struct slice node, module; /* both point into `key` */
    char key[];
};

/* The cache. */
struct specs {
    struct map modules; /* struct module_specs, by node and module */
    size_t bytes;       /* the size of their JSON */
    bool are_awaited;   /* whether gateway_await_specs() was called */
};

static struct slice key_of(const struct module_specs *m)
{
    return slice_make(m->key, m->node.len + 1 + m->module.len);
}

static struct module_specs *find_or_add(struct gateway *gw, struct slice node, struct slice module)
{
    char key[2 * NAME_BYTES + 1];
    if (node.len > NAME_BYTES || module.len > NAME_BYTES)
        return NULL;
    size_t len = node.len + 1 + module.len;
    memcpy(key, node.ptr, node.len);
    key[node.len] = '\0';
    memcpy(key + node.len + 1, module.ptr, module.len);
    struct module_specs *m = map_get(&gw->specs->modules, slice_make(key, len));
    if (m || !(m = calloc(1, sizeof(*m) + len)))
        return m;
    memcpy(m->key, key, len);
    m->gw = gw;
    list_init(&m->waiters);
    m->node = slice_make(m->key, node.len);
    m->module = slice_make(m->key + node.len + 1, module.len);
    if (map_put(&gw->specs->modules, key_of(m), m) == BG_OK)
        return m;
    free(m);
    return NULL;
}

static void drop(struct module_specs *m)
{
    struct gateway *gw = m->gw;
    if (m->call != HANDLE_NONE)
        gw->o.call.cancel(gw->o.call.ctx, m->call);
    timer_disarm(gw->o.timers, &m->awaited);
    map_del(&gw->specs->modules, key_of(m));
    gw->specs->bytes -= m->json.len;
    buf_fini(&m->json);
    free(m);
}

/* Resumes the waiting requests. They may add or free module records, so `waiters` must be a local list of the caller,
 * and not the one in a record. */
static void wake(struct list *waiters)
{
    for (struct list *it; (it = list_pop(waiters)) != NULL;)
        wait_resume(waiter_of_link(it));
}

void specs_forget(struct gateway *gw, struct slice node)
{
    struct module_specs *m;
    struct list waiters;
    list_init(&waiters);
    for (size_t pos = 0; (m = map_next(&gw->specs->modules, &pos, NULL));) {
        if (node.len && !slice_eq(m->node, node))
            continue;
        /* Without a name the gateway is shutting down, and the waiting requests have already been freed. */
        if (node.len)
            list_append_all(&waiters, &m->waiters);
        drop(m);
        pos--;
    }
    wake(&waiters);
}

/* ---- fetching specs from a node ---- */

static call_done_fn on_answer;

/* Resumes the requests that wait for the module's specs. They may free *m, so it must not be used afterwards. */
static void end_wait(struct module_specs *m, bool is_silent)
{
    struct gateway *gw = m->gw;
    struct list waiters;
    timer_disarm(gw->o.timers, &m->awaited);
    if (is_silent)
        m->silent_until_us = gw->o.timers->now_us + PAUSE_US;
    list_init(&waiters);
    list_append_all(&waiters, &m->waiters);
    wake(&waiters);
    gateway_links_changed(gw);
}

static void on_silence(struct timer *t)
{
    end_wait(container_of(t, struct module_specs, awaited), true);
}

/* Starts the time for which requests wait for the specs. Returns false if no call for them is running, or if there is
 * no memory for the timer. */
static bool await_answer(struct module_specs *m)
{
    const uint64_t wait_us = m->gw->specs->are_awaited ? QUESTION_OPEN_US : QUESTION_US;
    m->awaited.fn = on_silence;
    return m->call != HANDLE_NONE && timer_arm_in(m->gw->o.timers, &m->awaited, wait_us) == BG_OK;
}

static void send_question(struct module_specs *m)
{
    struct buf name = {0};
    term_put_atom_slice(&name, m->module);
    const struct node_json_call call = {.kind = NODE_JSON_ARGUMENTS,
                                        .terms = buf_slice(&name),
                                        .timeout_us = QUESTION_OPEN_US,
                                        .done = on_answer,
                                        .owner = m};
    m->asked_us = m->gw->o.timers->now_us;
    m->call = buf_ok(&name) ? node_json_ask(&m->gw->o.call, m->node, &call, &m->step) : HANDLE_NONE;
    buf_fini(&name);
}

/* Asks the node for the module's specs, unless that is under way or has just failed. Returns whether requests may wait
 * for an answer. */
static bool ask(struct module_specs *m)
{
    if (timer_armed(&m->awaited))
        return true;
    if (m->gw->o.timers->now_us < m->silent_until_us)
        return false;
    if (m->call == HANDLE_NONE) {
        m->step = NODE_JSON_FIRST;
        send_question(m);
    }
    return await_answer(m);
}

static void warn_unchecked(const struct module_specs *m, const char *reason)
{
    if (!m->checks_arguments)
        return;
    log_limited(LOG_WARNING, "config", "the arguments of a module's functions are checked only as declared",
                "node=%s module=%s reason=%s", log_text(m->node), log_text(m->module), log_text(slice_str(reason)));
}

static struct slice without_specs(const struct module_specs *m, const char *reason)
{
    if (!m->digest || m->json.len)
        warn_unchecked(m, reason);
    return SLICE_LIT("");
}

static enum lack lack_of(struct slice json)
{
    struct slice said = json.len ? json_member(json, SLICE_LIT("$lack")) : SLICE_NONE;
    for (size_t i = LACK_ABSENT; i < ARRAY_SIZE(lacks); i++)
        if (slice_is(said, lacks[i].json))
            return (enum lack)i;
    return LACK_NONE;
}

static void take_answer(struct module_specs *m, struct slice json)
{
    struct gateway *gw = m->gw;
    if (json.len > ANSWER_BYTES_MAX || gw->specs->bytes - m->json.len + json.len > CACHE_BYTES_MAX)
        json = without_specs(m, "its types are too large");
    gw->specs->bytes -= m->json.len;
    buf_fini(&m->json);
    buf_add_slice(&m->json, json);
    gw->specs->bytes += m->json.len;
    m->digest = buf_ok(&m->json) ? hash_bytes(json.ptr, json.len) | 1 : 0;
    m->errors = m->json.len ? json_member(buf_slice(&m->json), SLICE_LIT("$errors")) : SLICE_NONE;
    m->payloads = m->json.len ? json_member(buf_slice(&m->json), SLICE_LIT("$payloads")) : SLICE_NONE;
    enum lack lack = lack_of(json);
    if (lack != m->lack && lacks[lack].reason)
        warn_unchecked(m, lacks[lack].reason);
    m->lack = lack;
    m->is_passed_over = false;
    m->as_of_us = m->asked_us;
}

static void on_answer(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct module_specs *m = owner;
    struct slice json;
    struct err why;
    (void)tag;
    m->call = HANDLE_NONE;
    int rc = node_json_read(outcome, value, &m->step, &json, &why);
    if (rc == BG_EMORE)
        send_question(m);
    else if (rc == BG_OK)
        take_answer(m, json_kind(json) == JSON_OBJECT ? json : SLICE_LIT(""));
    else if (node_json_was_answered(outcome))
        take_answer(m, without_specs(m, why.text));
    if (!await_answer(m))
        end_wait(m, rc == BG_EMORE || !node_json_was_answered(outcome));
}

/* Extends the time for which the request may wait. A node's first answer about a module may take longer than a
 * connection does, because the node has to load code. */
static void extend_wait_for_specs(struct request *r)
{
    uint64_t timeout_us = (uint64_t)r->fc->timeout_ms * 1000;
    uint64_t waited_us = r->gw->o.timers->now_us - r->since_us;
    uint64_t usual_us = timeout_us && timeout_us < 2 * QUESTION_US ? timeout_us : 2 * QUESTION_US;
    if (waited_us < (r->gw->specs->are_awaited ? QUESTION_OPEN_US : usual_us))
        node_wait_reset_time(r);
}

static bool may_wait(struct request *r)
{
    extend_wait_for_specs(r);
    return node_wait_has_time(r);
}

/* Fetches the specs for a module's first call. The checks are only an aid, so if the node does not answer, the function
 * is called anyway. If the node cannot be reached at all, the result is also SPEC_FITS, and the call itself then fails
 * with the real reason. */
static enum spec_verdict ask_first(struct request *r, struct module_specs *m)
{
    struct gateway *gw = r->gw;
    const struct call_ops *call = &gw->o.call;
    enum call_outcome why;
    bool is_callable =
        breaker_allows(gw->breakers, m->node) && node_exports_may_call(gw->exports, m->node, m->module, &why);
    bool is_asked = is_callable && ask(m);
    if (is_asked && (m->is_passed_over || specs_run_dry(gw)))
        return SPEC_FITS;
    if (is_asked && may_wait(r))
        return SPEC_ASKED;
    bool is_up = call->node_up(call->ctx, m->node);
    if (is_callable && is_up && !m->is_passed_over) {
        m->is_passed_over = true;
        warn_unchecked(m, "the node has not answered about its @spec; is its code server or its disk stalled?");
    }
    if (!is_up && !is_asked && m->silent_until_us == 0 && list_empty(&m->waiters))
        /* Records are normally freed when their node disconnects, which will not happen for a node that is not
         * connected. */
        drop(m);
    return SPEC_FITS;
}

void gateway_await_specs(struct gateway *gw)
{
    gw->specs->are_awaited = true;
}

void gateway_renew_specs(struct gateway *gw, uint64_t age_us)
{
    struct module_specs *m;
    for (size_t pos = 0; age_us < RENEW_US && (m = map_next(&gw->specs->modules, &pos, NULL)) != NULL;)
        if (m->digest && gw->o.timers->now_us - m->as_of_us > age_us && gw->o.call.node_up(gw->o.call.ctx, m->node))
            (void)ask(m);
}

bool gateway_next_unchecked(const struct gateway *gw, size_t *pos, struct unchecked_module *out)
{
    const struct module_specs *m;
    while (specs_are_wanted(gw) && (m = map_next(&gw->specs->modules, pos, NULL)) != NULL) {
        bool is_recent = gw->o.timers->now_us - m->as_of_us < REPLACED_SHOWN_US;
        *out = (struct unchecked_module){m->node, m->module, m->lack == LACK_STRIPPED};
        if (m->checks_arguments && (m->lack == LACK_STRIPPED || (m->lack == LACK_REPLACED && is_recent)))
            return true;
    }
    return false;
}

/* ---- checking ---- */

/* Looks up the function, by "name/arity", in a JSON object of the node's answer. Returns an empty slice if it is
 * missing. */
static struct slice member_for(struct slice object, const struct fun_config *fc)
{
    char name[NAME_BYTES + 16];
    (void)snprintf(name, sizeof(name), "%.*s/%u", (int)fc->mfa.function.len, fc->mfa.function.ptr, args_arity(fc));
    return object.len && json_kind(object) == JSON_OBJECT ? json_member(object, slice_str(name)) : SLICE_NONE;
}

/* Returns the function's compiled argument types. They are cached in the FunConfig for as long as the nodes send the
 * same specs. */
static const struct arg_shapes *shapes_of(struct fun_config *fc, const struct module_specs *m)
{
    if (fc->shapes && fc->shapes_digest == m->digest)
        return fc->shapes;
    arg_shapes_free(fc->shapes);
    fc->shapes = arg_shapes_new(fc, member_for(buf_slice(&m->json), fc));
    fc->shapes_digest = m->digest;
    return fc->shapes;
}

static bool counts_as_refused(const struct request *r)
{
    const struct session *who = request_session(r);
    struct client_limits *limits = r->gw->o.limits;
    return !limits ||
           limit_refuse(limits, LIMIT_SPEC_ARGUMENTS, who ? who->conn : 0, who ? who->ip_address : SLICE_NONE);
}

/* In a dry run, logs that the @spec would refuse the call. The message is cut off after the argument's path, because
 * the rest contains the client's value. */
static void check_dry(struct request *r, const struct arg_shapes *shapes)
{
    struct gateway *gw = r->gw;
    struct buf terms = {0};
    struct slice wrong;
    struct log_line line;
    uint64_t suppressed = 0;
    buf_add_slice(&terms, buf_slice(&r->args));
    buf_reset(&gw->message);
    int rc =
        buf_ok(&terms) ? arg_shapes_check(shapes, r->fc, r->null_is_absent, &terms, &gw->message, &wrong, NULL) : 0;
    buf_fini(&terms);
    if (rc != BG_EINVAL || counts_as_refused(r) || !log_enabled(LOG_INFO) ||
        !log_limit_pass(&r->fc->dry_run_log_limit, &suppressed))
        return;
    log_begin(&line, LOG_INFO, "request", "the @spec would refuse this call");
    log_add(&line, "dry_run=true");
    request_log_facts(&line, r, call_node_now(r));
    log_add(&line, "argument=%s reason=%s", log_text(wrong), log_long_text(args_message_head(buf_slice(&gw->message))));
    log_end(&line, suppressed);
}

static enum spec_verdict check(struct request *r, struct module_specs *m, const struct arg_shapes *shapes,
                               struct failure *f)
{
    struct gateway *gw = r->gw;
    struct buf details = {.limit = ERROR_DETAILS_MAX};
    struct slice wrong;
    buf_reset(&gw->message);
    int rc = arg_shapes_check(shapes, r->fc, r->null_is_absent, &r->args, &gw->message, &wrong,
                              is_on(gw->o.set.typed_errors) ? &details : NULL);
    if (rc != BG_EINVAL)
        return rc == BG_OK ? SPEC_FITS : SPEC_UNKNOWN;
    if (exposed_leaves_refusal_to_node(r)) {
        buf_fini(&details);
        return SPEC_FITS;
    }
    *f = (struct failure){.kind = FAILURE_ARGUMENTS, .text = buf_slice(&gw->message), .argument = wrong};
    bool waits = false;
    if (m->as_of_us < r->since_us && ask(m)) {
        extend_wait_for_specs(r);
        waits = node_wait_for_news(r, AWAITS_SPEC);
    }
    if (!waits && details.len && buf_ok(&details))
        request_keep_details(r, buf_slice(&details), &r->error);
    buf_fini(&details);
    return waits ? SPEC_WAITS : counts_as_refused(r) ? SPEC_WRONG : SPEC_FITS;
}

enum spec_verdict spec_check(struct request *r, struct slice node, struct failure *f)
{
    /* A call that may already have run must not be refused for its arguments on a retry. */
    if (r->fc->args_count == 0 || r->tries.may_have_run)
        return SPEC_FITS;
    struct module_specs *m = find_or_add(r->gw, node, r->fc->mfa.module);
    if (!m)
        return SPEC_UNKNOWN;
    m->checks_arguments = true;
    if (!m->digest || (m->lack == LACK_ABSENT && m->as_of_us < r->since_us))
        return ask_first(r, m);
    if (r->gw->o.timers->now_us - m->as_of_us > RENEW_US)
        (void)ask(m);
    const struct arg_shapes *shapes = shapes_of(r->fc, m);
    if (!shapes)
        return SPEC_UNKNOWN;
    if (shapes->narrow && !specs_run_dry(r->gw))
        return check(r, m, shapes, f);
    if (shapes->narrow)
        check_dry(r, shapes);
    return SPEC_FITS;
}

/* ---- errors ---- */

/* Returns the specs for the node of the request's last call, or NULL if that node is not connected. A record is freed
 * when its node disconnects, so one for a disconnected node would never be freed. */
static struct module_specs *specs_of_call(struct request *r)
{
    const struct slice node = call_node_now(r);
    const bool is_connected = node.len && call_node_state(&r->gw->o.call, node).is_connected;
    return is_connected ? find_or_add(r->gw, node, r->fc->mfa.module) : NULL;
}

bool spec_await_errors(struct request *r, go_on_fn *go_on)
{
    struct module_specs *m = specs_of_call(r);
    if (!m || (m->digest && r->gw->o.timers->now_us - m->as_of_us <= RENEW_US))
        return false;
    const bool has_been_silent = m->silent_until_us != 0 || m->is_passed_over;
    if (!ask(m) || m->as_of_us != 0 || has_been_silent)
        return false;
    r->go_on = go_on;
    wait_begin(r, AWAITS_ERROR_SPEC, &m->waiters);
    return true;
}

static const char *why_unread(const struct module_specs *m)
{
    if (!m->digest)
        return "the node has not answered about it";
    return m->json.len ? lacks[m->lack].reason : "the node cannot describe it, or its types are too large";
}

const char *spec_why_unread(struct request *r)
{
    const struct module_specs *m = specs_of_call(r);
    return m ? why_unread(m) : NULL;
}

static struct spec_payload payload_of(const struct module_specs *m, const struct fun_config *fc, struct slice atom)
{
    const struct slice of_function = member_for(m->payloads, fc);
    const struct slice found = json_kind(of_function) == JSON_OBJECT ? json_member(of_function, atom) : SLICE_NONE;
    if (json_kind(found) != JSON_OBJECT)
        return (struct spec_payload){0};
    return (struct spec_payload){.message = json_member(found, SLICE_LIT("message")),
                                 .details = json_member(found, SLICE_LIT("details"))};
}

bool spec_declares_error(struct request *r, struct slice atom, struct spec_payload *payload)
{
    const struct module_specs *m = specs_of_call(r);
    const struct slice atoms = m ? member_for(m->errors, r->fc) : SLICE_NONE;
    struct json_iter it;
    struct slice key, name;
    if (atoms.len && json_kind(atoms) == JSON_ARRAY) {
        for (json_iter_init(&it, atoms); json_iter_next(&it, &key, &name);) {
            if (json_kind(name) == JSON_STRING && json_string_is(name, atom)) {
                *payload = payload_of(m, r->fc, atom);
                return true;
            }
        }
    } else if (m && why_unread(m)) {
        log_limited(LOG_INFO, "request", "an error stays hidden, since its function's @spec cannot be read",
                    "node=%s module=%s reason=%s", log_text(m->node), log_text(m->module),
                    log_text(slice_str(why_unread(m))));
    }
    return false;
}

bool specs_init(struct gateway *gw)
{
    gw->specs = calloc(1, sizeof(*gw->specs));
    return gw->specs != NULL;
}

void specs_fini(struct gateway *gw)
{
    specs_forget(gw, SLICE_NONE);
    map_fini(&gw->specs->modules);
    free(gw->specs);
}
