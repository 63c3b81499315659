/* state_reply.c: answers sys:get_state in the form that the caller's release of OTP expects. */
#include "state_reply.h"

#include <stdlib.h>

#include "cluster/dist/cluster.h"
#include "codec/term/term_pairs.h"
#include "process_internal.h"

enum { WAITING_MAX_BYTES = 1024 * 1024 };
#define ASK_US UINT64_C(5000000)

struct waiting_reply {
    struct list node;
    struct process_table *table;
    handle_t process, question;
    struct gen_call call; /* its pid and tag point into bytes */
    struct buf bytes;     /* the caller's pid, its tag, and {ok, State} */
    struct slice state, wrapped;
    size_t cost;
};

static void release(struct waiting_reply *w)
{
    list_remove(&w->node);
    w->table->state_replies.bytes -= w->cost;
    buf_fini(&w->bytes);
    free(w);
}

static bool is_otp_25(struct slice otp_release)
{
    struct term_reader r = term_reader(otp_release);
    struct slice text;
    return term_read_string(&r, &text) == BG_OK && slice_is(text, "25");
}

static void on_release(void *owner, uint64_t link, enum call_outcome outcome, struct slice value)
{
    struct waiting_reply *w = owner;
    struct dist_link *l = cluster_link_by_handle(w->table->cluster, link);
    uint8_t pid[PROCESS_PID_MAX];
    struct slice me = process_pid(w->table, w->process, pid);
    if (l && outcome == CALL_RETURN)
        gen_reply(l, me, &w->call, is_otp_25(value) ? w->state : w->wrapped);
    else if (l && outcome != CALL_NODEDOWN)
        gen_reply_notsup(l, me, &w->call);
    release(w);
}

static bool keep(struct waiting_reply *w, const struct gen_call *call, struct slice state)
{
    buf_add_slice(&w->bytes, call->pid);
    buf_add_slice(&w->bytes, call->tag);
    size_t wrapped_at = w->bytes.len;
    prop_key(&w->bytes, "ok");
    buf_add_slice(&w->bytes, state);
    if (!buf_ok(&w->bytes))
        return false;
    w->call.pid = slice_make(w->bytes.data, call->pid.len);
    w->call.tag = slice_make(w->bytes.data + call->pid.len, call->tag.len);
    w->wrapped = slice_make(w->bytes.data + wrapped_at, w->bytes.len - wrapped_at);
    w->state = slice_make(w->bytes.data + w->bytes.len - state.len, state.len);
    return true;
}

static bool ask(struct waiting_reply *w, struct dist_link *from)
{
    struct remote_calls *calls = w->table->state_replies.calls;
    enum call_outcome why;
    struct buf *args = remote_call_begin(calls, dist_link_node(from), CALL_REX, SLICE_LIT("erlang"),
                                         SLICE_LIT("system_info"), 1, &why);
    if (!args)
        return false;
    term_put_atom(args, "otp_release");
    w->question = remote_call_commit(calls, ASK_US, on_release, w, dist_link_handle(from));
    return w->question != HANDLE_NONE;
}

void state_reply(struct process_table *pt, handle_t p, struct dist_link *from, const struct gen_call *call,
                 struct slice state)
{
    uint8_t pid[PROCESS_PID_MAX];
    size_t cost = sizeof(struct waiting_reply) + call->pid.len + call->tag.len + state.len;
    bool fits = pt->state_replies.calls && pt->state_replies.bytes + cost <= WAITING_MAX_BYTES;
    struct waiting_reply *w = fits ? malloc(sizeof(*w)) : NULL;
    if (w) {
        *w = (struct waiting_reply){.table = pt, .process = p, .cost = cost};
        buf_init(&w->bytes, 0);
        list_append(&pt->state_replies.waiting, &w->node);
        pt->state_replies.bytes += cost;
        if (keep(w, call, state) && ask(w, from))
            return;
        release(w);
    }
    gen_reply_notsup(from, process_pid(pt, p, pid), call);
}

void state_replies_start(struct process_table *pt, struct remote_calls *calls)
{
    pt->state_replies.calls = calls;
    list_init(&pt->state_replies.waiting);
}

void state_replies_stop(struct process_table *pt)
{
    for (struct list *node; (node = list_pop(&pt->state_replies.waiting));) {
        struct waiting_reply *w = container_of(node, struct waiting_reply, node);
        remote_call_cancel(pt->state_replies.calls, w->question);
        release(w);
    }
    pt->state_replies.calls = NULL;
}
