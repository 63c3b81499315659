/*
 * process_signals.c: see process_table.h. What reaches a process from other nodes: messages, which are handed to its
 * owner while their packet is being read, exit signals, and the news that a process that it monitors has ended.
 */
#include "process_internal.h"

#include <stdlib.h>

#include "cluster/dist/dist_send.h"
#include "cluster/otp/gen_call.h"
#include "cluster/otp/process_state.h"

/* ---- messages ---- */

int process_send_pid(struct process_table *pt, handle_t p, struct dist_link *l, struct slice pid, struct slice msg)
{
    (void)pt;
    (void)p; /* {2, '', To} names no sender */
    return dist_send_pid(l, LINK_DATA, pid, msg);
}

int process_send_name(struct process_table *pt, handle_t p, struct dist_link *l, struct slice name, struct slice msg)
{
    uint8_t pid[PROCESS_PID_MAX];
    return dist_send_name(l, LINK_DATA, process_pid(pt, p, pid), name, msg);
}

static void on_call(struct process_table *pt, struct process *p, struct dist_link *from, const struct gen_call *call)
{
    uint8_t pid[PROCESS_PID_MAX];
    if (call->system)
        process_answer_system(pt, p->self, from, call);
    else if (p->ops->call)
        p->ops->call(p->owner, p->self, from, call);
    else
        gen_reply_notsup(from, process_pid(pt, p->self, pid), call);
}

/* gen_server calls are told apart here, once, so that no owner can leave a caller hanging by not knowing them. */
void process_deliver(struct process_table *pt, struct dist_link *from, struct slice sender, handle_t to,
                     struct slice msg)
{
    struct process *p = process_find(pt, to);
    struct gen_call call;
    if (!p) {
        metric_inc(pt->metrics, METRIC_LINK_UNKNOWN_NAME);
        return;
    }
    p->messages++;
    if (gen_call_read(msg, &call)) {
        on_call(pt, p, from, &call);
    } else if (p->ops->message) {
        pt->sender = sender;
        p->ops->message(p->owner, to, from, msg);
        pt->sender = SLICE_NONE;
    }
}

/* rpc:call() knows {badrpc, Reason} only, all others {error, Reason}. */
void process_deliver_unread(struct process_table *pt, struct dist_link *from, handle_t to, struct slice msg)
{
    static const char error[] = "h\2w\5errorw\14system_limit", badrpc[] = "h\2w\6badrpcw\14system_limit";
    struct process *p = process_find(pt, to);
    struct gen_call call;
    if (!p)
        return;
    if (gen_call_read_head(msg, &call)) {
        bool is_rex = process_whereis(pt, SLICE_LIT("rex")) == to;
        uint8_t pid[PROCESS_PID_MAX];
        (void)gen_reply(from, process_pid(pt, to, pid), &call,
                        is_rex ? slice_make(badrpc, sizeof(badrpc) - 1) : slice_make(error, sizeof(error) - 1));
    } else if (p->ops->unread) {
        p->ops->unread(p->owner, to, msg);
    }
}

struct slice process_sender(const struct process_table *pt)
{
    return pt->sender;
}

/* ---- exits ---- */

/* An exit signal as a BEAM process without trap_exit takes it, unless the owner has a mind of its own. */
static void signal_exit(struct process_table *pt, handle_t h, struct slice from, struct slice reason, bool kill)
{
    struct process *p = process_find(pt, h);
    if (!p)
        return;
    if (p->ops->exit)
        p->ops->exit(p->owner, h, from, reason, kill);
    else if (kill)
        process_end(pt, h, TERM_KILLED);
    else if (!term_is_atom(reason, "normal"))
        process_end(pt, h, reason);
}

int process_on_exit(struct process_table *pt, struct dist_link *l, struct slice from, struct slice to,
                    struct slice reason)
{
    struct term_pid pid;
    if (!relation_read_pid(l, from, &pid))
        return BG_EINVAL;
    handle_t h = process_resolve(pt, to);
    struct relation *r = relation_find_link(pt, h, l, from);
    if (!r)
        return BG_OK; /* the link was taken back while this was on its way */
    relation_detach(pt, r);
    free(r);
    signal_exit(pt, h, from, reason, false);
    return BG_OK;
}

void process_on_exit2(struct process_table *pt, struct slice from, struct slice to, struct slice reason)
{
    signal_exit(pt, process_resolve(pt, to), from, reason, term_is_atom(reason, "kill"));
}

/* Our monitor fired: the owner hears of it once, after the relation is out of the tables. */
static void fire_down(struct process_table *pt, struct relation *r, struct slice reason)
{
    struct process *p = r->process;
    relation_detach(pt, r);
    if (p->ops->down)
        p->ops->down(p->owner, p->self, r->monitor, reason);
    free(r);
}

void process_on_monitor_exit(struct process_table *pt, struct dist_link *l, struct slice ref_term, struct slice reason)
{
    struct term_reader rd = term_reader(ref_term);
    struct term_ref ref;
    if (term_read_ref(&rd, &ref) != BG_OK)
        return;
    struct relation *r = slots_get(&pt->monitors, node_ref_handle(pt->self, &ref));
    if (r && r->peer->link == dist_link_handle(l))
        fire_down(pt, r, reason);
}

/* Takes the first one away. From the front each time: what a callback does may end processes, and with them relations
 * further down the list. */
static void break_first(struct process_table *pt, const struct list *relations)
{
    struct relation *r = container_of(relations->next, struct relation, by_link);
    if (r->key.kind == WATCHING) {
        fire_down(pt, r, TERM_NOCONNECTION);
        return;
    }
    relation_detach(pt, r);
    if (r->key.kind == LINKED)
        signal_exit(pt, r->process->self, r->remote, TERM_NOCONNECTION, false);
    free(r);
}

void process_link_down(struct process_table *pt, struct dist_link *l)
{
    struct link_relations *peer = peer_get(&pt->peers, dist_link_handle(l));
    if (!peer)
        return;
    while (!list_empty(&peer->relations))
        break_first(pt, &peer->relations);
    peer_take(&pt->peers, dist_link_handle(l));
    free(peer);
}
