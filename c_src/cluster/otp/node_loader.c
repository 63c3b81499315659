/*
 * node_loader.c: brings modules to a node by the script beamgate_loader.erl, and runs other scripts there.
 *
 * A node has at most one step of loading in flight for each module. Callers wait for it as calls that send nothing.
 */
#include "cluster/otp/node_loader.h"

#include "base/log.h"
#include "remote_call_internal.h"

extern const struct node_script beamgate_loader_load, beamgate_loader_list;

/* A node that has compiled in vain is spared for so long. */
#define COMPILE_PAUSE_US (UINT64_C(60) * 1000 * 1000)

enum { LIST_BYTES_MAX = 16 * 1024 };
enum step { STEP_ASK, STEP_BYTECODE, STEP_SOURCE, STEPS };

void node_code_warn(const struct dist_link *l, const char *message, struct slice reason, const char *lost)
{
    enum { REASON_SHOWN = 200 };
    struct buf text;
    buf_init(&text, 0);
    if (reason.len)
        term_inspect(reason, &text, REASON_SHOWN);
    log_limited(LOG_WARNING, "cluster", message, "node=%s reason=%s hint=\"%s\"", log_text(dist_link_node(l)),
                log_text(reason.len ? buf_slice(&text) : SLICE_LIT("no room for the call")), lost);
    buf_fini(&text);
}

/* ---- scripts ---- */

void node_script_put_evaluation(struct buf *out, const struct node_script *script, struct slice args)
{
    struct term_reader r = term_reader(args);
    struct slice arg;
    term_put_list(out, 5);
    term_put_tagged(out, "block", 3);
    term_put_int(out, 0);
    term_put_raw(out, script->expressions);
    term_put_list(out, script->arity);
    for (char name[] = "1"; name[0] < '1' + (int)script->arity && term_skip(&r, &arg) == BG_OK; name[0]++) {
        term_put_tagged(out, name, 2);
        term_put_raw(out, arg);
    }
    if (script->arity > 0)
        term_put_nil(out);
    term_put_atom(out, "none");
    term_put_atom(out, "none");
    term_put_atom(out, "value");
    term_put_nil(out);
}

/* Releases args. */
static handle_t call(struct remote_calls *rc, struct slice node, const char *module, const char *function,
                     struct buf *args, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag)
{
    handle_t h = HANDLE_NONE;
    if (buf_ok(args))
        h = remote_call(rc, node, CALL_REX, module, function, buf_slice(args), timeout_us, done, owner, tag);
    buf_fini(args);
    return h;
}

handle_t node_script_call(struct remote_calls *rc, struct slice node, const struct node_script *script,
                          struct slice args, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag)
{
    struct buf out;
    buf_init(&out, 0);
    node_script_put_evaluation(&out, script, args);
    return call(rc, node, "erl_eval", "expr", &out, timeout_us, done, owner, tag);
}

handle_t node_script_spawn(struct remote_calls *rc, struct slice node, const struct node_script *script,
                           struct slice args, uint64_t timeout_us, call_done_fn *done, void *owner, uint64_t tag)
{
    struct buf out;
    buf_init(&out, 0);
    term_put_list(&out, 3);
    term_put_atom(&out, "erl_eval");
    term_put_atom(&out, "expr");
    node_script_put_evaluation(&out, script, args);
    term_put_nil(&out);
    return call(rc, node, "erlang", "spawn", &out, timeout_us, done, owner, tag);
}

/* ---- modules ---- */

static void put_code(struct buf *out, const struct node_module *m, enum step step)
{
    term_put_tagged(out, step == STEP_SOURCE ? "source" : "bytecode", 2);
    for (const struct node_module *const *each = m->set; *each; each++) {
        term_put_list(out, 1);
        term_put_tagged(out, (*each)->name, 2);
        term_put_binary(out, step == STEP_SOURCE ? (*each)->source : (*each)->bytecode);
    }
    term_put_nil(out);
}

static call_done_fn on_step;

static bool send_step(struct callee *callee, const struct dist_link *l, const struct node_module *m, enum step step)
{
    struct buf args;
    buf_init(&args, 0);
    for (const struct node_module *const *each = m->set; *each; each++) {
        term_put_list(&args, 1);
        term_put_atom(&args, (*each)->name);
    }
    term_put_nil(&args);
    term_put_raw(&args, m->required);
    if (callee->code.bytecode_refused)
        term_put_atom(&args, "unusable");
    else
        term_put_uint(&args, node_code_otp);
    if (step == STEP_ASK)
        term_put_atom(&args, "none");
    else
        put_code(&args, m, step);
    bool sent = buf_ok(&args) && node_script_call(callee->code.calls, dist_link_node(l), &beamgate_loader_load,
                                                  buf_slice(&args), NODE_CODE_PATIENCE_US, on_step, callee,
                                                  (uint64_t)m->index * STEPS + step) != HANDLE_NONE;
    buf_fini(&args);
    return sent;
}

/* A callback may load again, or cancel another caller. */
static void finish(struct callee *callee, const struct node_module *m, enum call_outcome outcome, struct slice value)
{
    struct list waiting, *it, *next;
    list_init(&waiting);
    callee->code.loading &= ~(UINT64_C(1) << m->index);
    list_each_safe (it, next, &callee->code.waiting) {
        if (container_of(it, struct call, by_link)->at == m->index) {
            list_remove(it);
            list_append(&waiting, it);
        }
    }
    while (!list_empty(&waiting))
        call_finish(callee->code.calls, container_of(waiting.next, struct call, by_link), outcome, value);
}

static void finish_with_atom(struct callee *callee, const struct node_module *m, enum call_outcome outcome,
                             const char *text)
{
    struct buf atom;
    buf_init(&atom, 0);
    term_put_atom(&atom, text);
    finish(callee, m, buf_ok(&atom) ? outcome : CALL_BUSY, buf_ok(&atom) ? buf_slice(&atom) : SLICE_NONE);
    buf_fini(&atom);
}

/* Returns the step that the node's answer asks for, or STEPS. */
static enum step next_step(struct callee *callee, enum step step, struct slice answer)
{
    bool may_use_bytecode = !callee->code.bytecode_refused;
    if (step == STEP_ASK && term_is_atom(answer, "bytecode")) /* The node may have refused another module meanwhile. */
        return may_use_bytecode ? STEP_BYTECODE : STEP_ASK;
    if (step == STEP_ASK && term_is_atom(answer, "source"))
        return STEP_SOURCE;
    if (step != STEP_BYTECODE || !term_is_atom(answer, "bytecode_refused"))
        return STEPS;
    callee->code.bytecode_refused = true;
    return STEP_ASK;
}

static void on_step(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct callee *callee = owner;
    const struct node_module *m = node_modules[tag / STEPS];
    const struct dist_link *l = cluster_link_by_handle(callee->code.calls->cluster, callee->link);
    uint64_t now_us = callee->code.calls->timers->now_us;
    struct slice reason, answer = outcome == CALL_RETURN && l ? value : SLICE_NONE;
    enum step step = (enum step)(tag % STEPS), next = next_step(callee, step, answer);
    if (term_is_atom(answer, "compiled"))
        log_info("cluster", "a node has compiled a module, because the gateway's bytecode does not fit it",
                 "node=%s module=%s built_with_otp=%u", log_text(dist_link_node(l)), m->name, node_code_otp);
    if (term_is_atom(answer, "loaded") || term_is_atom(answer, "compiled")) {
        memset(callee->absent, 0, sizeof(callee->absent));
        finish_with_atom(callee, m, CALL_RETURN, m->name);
    } else if (next == STEPS) {
        if (step == STEP_SOURCE)
            callee->code.compile_after_us = now_us + COMPILE_PAUSE_US;
        finish(callee, m, outcome == CALL_RETURN ? CALL_BADRPC : outcome,
               term_as_pair(answer, "error", &reason) ? reason : value);
    } else if (next == STEP_SOURCE && now_us < callee->code.compile_after_us) {
        finish_with_atom(callee, m, CALL_BADRPC, "compilation_failed");
    } else if (!send_step(callee, l, m, next)) {
        finish(callee, m, CALL_BUSY, SLICE_NONE);
    }
}

handle_t node_load(struct remote_calls *rc, struct slice node, const struct node_module *m, uint64_t timeout_us,
                   call_done_fn *done, void *owner, uint64_t tag)
{
    const struct dist_link *l = cluster_link(rc->cluster, node);
    struct callee *callee = l ? callee_get(rc, dist_link_handle(l)) : NULL;
    const uint64_t bit = UINT64_C(1) << m->index;
    if (!callee || callee->down || (!(callee->code.loading & bit) && !send_step(callee, l, m, STEP_ASK)))
        return HANDLE_NONE;
    callee->code.loading |= bit;
    struct call *waiter = call_new(rc, callee, false);
    if (!waiter)
        return HANDLE_NONE;
    if (timeout_arm_in(rc->timers, &waiter->timeout, timeout_us) != BG_OK) {
        call_drop(rc, waiter);
        return HANDLE_NONE;
    }
    waiter->fn = done;
    waiter->owner = owner;
    waiter->tag = tag;
    waiter->at = m->index;
    waiter->uncounted = true;
    rc->uncounted++;
    list_append(&callee->code.waiting, &waiter->by_link);
    return waiter->self;
}

/* ---- what a node has ---- */

void node_code_note_process(struct remote_calls *rc, handle_t link, enum node_process process)
{
    struct callee *callee = peer_get(&rc->callees, link);
    if (callee)
        callee->code.runs[process] = true;
}

handle_t node_code_ask(struct remote_calls *rc, const struct dist_link *l, uint64_t timeout_us, call_done_fn *done,
                       void *owner)
{
    return node_script_call(rc, dist_link_node(l), &beamgate_loader_list, SLICE_LIT(""), timeout_us, done, owner,
                            dist_link_handle(l));
}

void node_code_keep(struct remote_calls *rc, handle_t link, struct slice value)
{
    struct callee *callee = peer_get(&rc->callees, link);
    if (!callee || !value.len || value.len > LIST_BYTES_MAX)
        return;
    buf_reset(&callee->code.modules);
    buf_add_slice(&callee->code.modules, value);
}

uint32_t node_code_names(const struct remote_calls *rc, handle_t link, struct slice *names, uint32_t max)
{
    static const char *const processes[] = {
        [NODE_LINK_GUARD] = "link_guard", [NODE_PUBSUB_WATCHER] = "pubsub_watcher", [NODE_CALL_RUNNER] = "call_runner"};
    const struct callee *callee = peer_get(&rc->callees, link);
    uint32_t n = 0, count;
    if (!callee)
        return 0;
    for (unsigned i = 0; i < NODE_PROCESSES && n < max; i++)
        if (callee->code.runs[i])
            names[n++] = slice_str(processes[i]);
    struct term_reader r = term_reader(buf_slice(&callee->code.modules));
    if (callee->code.modules.len && term_read_list(&r, &count) == BG_OK)
        for (; count > 0 && n < max && term_read_binary(&r, &names[n]) == BG_OK; count--)
            n++;
    return n;
}
