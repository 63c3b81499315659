/*
 * link_timeout.c: runs beamgate_link.erl on the node of each new link.
 */
#include "cluster/otp/link_timeout.h"

#include "remote_call_internal.h"

extern const struct node_script beamgate_link_protect;

static void warn(const struct dist_link *l, struct slice reason)
{
    node_code_warn(l, "cannot set a timeout on the node's side of the link", reason,
                   "if this gateway freezes or loses its network, that node may stall");
}

/* A peer without erl_eval is no BEAM, and never waits for a link. */
static void on_protected(void *owner, uint64_t link, enum call_outcome outcome, struct slice value)
{
    struct remote_calls *rc = owner;
    const struct dist_link *l = cluster_link_by_handle(rc->cluster, link);
    struct term_reader reason = term_reader(value);
    if (term_is_atom(value, "ok"))
        node_code_note_process(rc, link, NODE_LINK_GUARD);
    else if (l && value.len && !(outcome == CALL_EXIT && term_read_tagged_of(&reason, "undef", 2)))
        warn(l, value);
}

void link_timeout_set(struct remote_calls *rc, const char *self, const struct dist_link *l)
{
    struct dist_link_stats stats;
    struct buf name;
    dist_link_stats(l, &stats);
    if (dist_link_is_gateway(l) || (dist_link_is_hidden(l) && !stats.outgoing))
        return;
    buf_init(&name, 0);
    term_put_atom(&name, self);
    if (!buf_ok(&name) || node_script_call(rc, dist_link_node(l), &beamgate_link_protect, buf_slice(&name),
                                           NODE_CODE_PATIENCE_US, on_protected, rc, dist_link_handle(l)) == HANDLE_NONE)
        warn(l, SLICE_NONE);
    buf_fini(&name);
}
