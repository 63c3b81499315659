/*
 * request_spec.c: keeps the shapes of arguments for each node and module that is called. See request_spec.h.
 *
 * Invariants: no function is called on a node before that node has answered about its module. A request is refused only
 * by an answer to a question that was sent after the request came, since a node may load new code at any time; only if
 * the node is silent does its last answer hold.
 */
#include "request_spec.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "cluster/discovery/node_exports.h"
#include "functions/rules/arg_shape.h"
#include "functions/rules/breaker.h"
#include "request_error.h"
#include "request_link.h"

enum {
    RENEW_US = 5000000,
    QUESTION_US = 5000000,
    PAUSE_US = 1000000, /* after a question without an answer */
    ANSWER_BYTES_MAX = 1024 * 1024,
    CACHE_BYTES_MAX = 32 * 1024 * 1024,
    NAME_BYTES = 4 * 255
};

/* One module on one node. */
struct module_specs {
    struct gateway *gw;
    struct buf json;   /* the last answer */
    uint64_t digest;   /* its hash; 0 before the first one */
    uint64_t as_of_us; /* when its question was sent */
    bool absent;       /* whether it said that the node lacks the module */
    handle_t call;     /* the question under way */
    uint64_t asked_us; /* when that was sent */
    uint64_t silent_until_us;
    enum node_json_step step;
    struct slice node, module; /* parts of key */
    char key[];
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
    struct module_specs *m = map_get(&gw->specs, slice_make(key, len));
    if (m || !(m = calloc(1, sizeof(*m) + len)))
        return m;
    memcpy(m->key, key, len);
    m->gw = gw;
    m->node = slice_make(m->key, node.len);
    m->module = slice_make(m->key + node.len + 1, module.len);
    if (map_put(&gw->specs, key_of(m), m) == BG_OK)
        return m;
    free(m);
    return NULL;
}

static void drop(struct module_specs *m)
{
    struct gateway *gw = m->gw;
    if (m->call != HANDLE_NONE)
        gw->o.call.cancel(gw->o.call.ctx, m->call);
    map_del(&gw->specs, key_of(m));
    gw->specs_bytes -= m->json.len;
    buf_fini(&m->json);
    free(m);
}

void specs_forget(struct gateway *gw, struct slice node)
{
    struct module_specs *m;
    for (size_t pos = 0; (m = map_next(&gw->specs, &pos, NULL));) {
        if (node.len && !slice_eq(m->node, node))
            continue;
        drop(m);
        pos--;
    }
}

/* ---- asking ---- */

static call_done_fn on_answer;

static void send_question(struct module_specs *m)
{
    struct buf name = {0};
    term_put_atom_slice(&name, m->module);
    const struct node_json_call call = {.kind = NODE_JSON_ARGUMENTS,
                                        .terms = buf_slice(&name),
                                        .timeout_us = QUESTION_US,
                                        .done = on_answer,
                                        .owner = m};
    m->asked_us = m->gw->o.timers->now_us;
    m->call = buf_ok(&name) ? node_json_ask(&m->gw->o.call, m->node, &call, &m->step) : HANDLE_NONE;
    buf_fini(&name);
}

/* Returns whether an answer is under way. */
static bool ask(struct module_specs *m)
{
    if (m->call == HANDLE_NONE && m->gw->o.timers->now_us >= m->silent_until_us) {
        m->step = NODE_JSON_FIRST;
        send_question(m);
    }
    return m->call != HANDLE_NONE;
}

static struct slice without_specs(const struct module_specs *m, const char *reason)
{
    if (!m->digest || m->json.len)
        log_limited(LOG_WARNING, "config", "the arguments of a module's functions are checked only as declared",
                    "node=%s module=%s reason=%s", log_text(m->node), log_text(m->module), log_text(slice_str(reason)));
    return SLICE_LIT("");
}

static void take_answer(struct module_specs *m, struct slice json)
{
    struct gateway *gw = m->gw;
    if (json.len > ANSWER_BYTES_MAX || gw->specs_bytes - m->json.len + json.len > CACHE_BYTES_MAX)
        json = without_specs(m, "its types are too large");
    gw->specs_bytes -= m->json.len;
    buf_fini(&m->json);
    buf_add_slice(&m->json, json);
    gw->specs_bytes += m->json.len;
    m->digest = buf_ok(&m->json) ? hash_bytes(json.ptr, json.len) | 1 : 0;
    m->absent = json.len && slice_is(json_member(json, SLICE_LIT("$lack")), "\"absent\"");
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
    if (m->call != HANDLE_NONE)
        return;
    if (rc == BG_EMORE || !node_json_was_answered(outcome))
        m->silent_until_us = m->gw->o.timers->now_us + PAUSE_US;
    gateway_links_changed(m->gw);
}

/* A node's first answer may take longer than a connection, since it has to load code. */
static void be_patient(struct request *r)
{
    uint64_t timeout_us = (uint64_t)r->fc->timeout_ms * 1000;
    uint64_t waited_us = r->gw->o.timers->now_us - r->since_us;
    if (waited_us < (timeout_us && timeout_us < 2 * QUESTION_US ? timeout_us : 2 * QUESTION_US))
        r->link_until_us = 0;
}

/* Where the call itself cannot be sent either, the verdict leaves it to that to say why. */
static enum spec_verdict ask_first(struct request *r, struct module_specs *m)
{
    struct gateway *gw = r->gw;
    const struct call_ops *call = &gw->o.call;
    enum call_outcome why;
    bool is_callable =
        breaker_allows(gw->breakers, m->node) && node_exports_may_call(gw->exports, m->node, m->module, &why);
    if (is_callable && ask(m)) {
        be_patient(r);
        return SPEC_ASKED;
    }
    bool is_up = call->node_up(call->ctx, m->node);
    bool was_silent = m->silent_until_us > 0;
    if (!is_up && !was_silent)
        drop(m); /* No link will end it. */
    return is_callable && (is_up || was_silent) ? SPEC_UNKNOWN : SPEC_FITS;
}

/* ---- checking ---- */

/* The shapes stay with the function for as long as its nodes give the same answer. */
static const struct arg_shapes *shapes_of(struct fun_config *fc, const struct module_specs *m)
{
    char name[NAME_BYTES + 16];
    if (fc->shapes && fc->shapes_digest == m->digest)
        return fc->shapes;
    (void)snprintf(name, sizeof(name), "%.*s/%u", (int)fc->mfa.function.len, fc->mfa.function.ptr, args_arity(fc));
    arg_shapes_free(fc->shapes);
    fc->shapes = arg_shapes_new(fc, m->json.len ? json_member(buf_slice(&m->json), slice_str(name)) : SLICE_NONE);
    fc->shapes_digest = m->digest;
    return fc->shapes;
}

static enum spec_verdict check(struct request *r, struct module_specs *m, const struct arg_shapes *shapes,
                               struct failure *f)
{
    struct gateway *gw = r->gw;
    struct buf details = {.limit = ERROR_DETAILS_MAX};
    struct slice wrong;
    size_t before = r->args.len;
    buf_reset(&gw->message);
    int rc = arg_shapes_check(shapes, r->fc, &r->args, &gw->message, &wrong,
                              is_on(gw->o.set.typed_errors) ? &details : NULL);
    if (rc != BG_EINVAL) {
        r->stream_pid.at += (uint32_t)(r->args.len - before); /* The pid stands behind the client's arguments. */
        return rc == BG_OK ? SPEC_FITS : SPEC_UNKNOWN;
    }
    *f = (struct failure){.kind = FAILURE_ARGUMENTS, .text = buf_slice(&gw->message), .argument = wrong};
    bool waits = false;
    if (m->as_of_us < r->since_us && ask(m)) {
        be_patient(r);
        waits = link_wait(r);
    }
    if (!waits && details.len && buf_ok(&details))
        request_keep_details(r, buf_slice(&details), &r->error);
    buf_fini(&details);
    return waits ? SPEC_WAITS : SPEC_WRONG;
}

enum spec_verdict spec_check(struct request *r, struct slice node, struct failure *f)
{
    /* What may have run is past being refused. */
    if (r->fc->args_count == 0 || r->ran)
        return SPEC_FITS;
    struct module_specs *m = find_or_add(r->gw, node, r->fc->mfa.module);
    if (!m)
        return SPEC_UNKNOWN;
    if (!m->digest || (m->absent && m->as_of_us < r->since_us))
        return ask_first(r, m);
    if (r->gw->o.timers->now_us - m->as_of_us > RENEW_US)
        (void)ask(m);
    const struct arg_shapes *shapes = shapes_of(r->fc, m);
    if (!shapes)
        return SPEC_UNKNOWN;
    return shapes->narrow ? check(r, m, shapes, f) : SPEC_FITS;
}
