/*
 * member_watch.c: runs beamgate_members.erl once on each link.
 */
#include "member_watch.h"

#include "codec/term/term.h"

extern const struct node_script beamgate_members_watch;

static void warn(const struct dist_link *l, struct slice reason)
{
    node_code_warn(l, "a node cannot report new members of PubSub", reason,
                   "broadcasts of a node that lives for under a second may be lost unnoticed");
}

static void on_spawned(void *owner, uint64_t link, enum call_outcome outcome, struct slice value)
{
    const struct member_watch *w = owner;
    const struct dist_link *l = cluster_link_by_handle(w->cluster, link);
    if (outcome == CALL_RETURN)
        node_code_note_process(w->calls, link, NODE_PUBSUB_WATCHER);
    else if (l && value.len)
        warn(l, value);
}

static bool spawn_watcher(struct member_watch *w, const struct dist_link *l)
{
    struct buf args;
    buf_init(&args, 0);
    node_put_pid(w->self, &args, w->receiver);
    term_put_atom(&args, w->scope);
    bool sent =
        buf_ok(&args) && node_script_spawn(w->calls, dist_link_node(l), &beamgate_members_watch, buf_slice(&args),
                                           NODE_CODE_PATIENCE_US, on_spawned, w, dist_link_handle(l)) != HANDLE_NONE;
    buf_fini(&args);
    return sent;
}

void member_watch_init(struct member_watch *w, struct cluster *cluster, struct remote_calls *calls)
{
    w->cluster = cluster;
    w->calls = calls;
    buf_init(&w->links, 0);
}

void member_watch_fini(struct member_watch *w)
{
    remote_calls_forget(w->calls, w);
    buf_fini(&w->links);
}

void member_watch_start(struct member_watch *w, const struct dist_link *l)
{
    const handle_t link = dist_link_handle(l);
    size_t unused = w->links.len; /* The place of a link that has ended is taken again. */
    for (size_t at = 0; at < w->links.len; at += sizeof(link)) {
        handle_t other;
        memcpy(&other, w->links.data + at, sizeof(other));
        if (other == link)
            return;
        if (!cluster_link_by_handle(w->cluster, other))
            unused = at;
    }
    if (unused < w->links.len)
        memcpy(w->links.data + unused, &link, sizeof(link));
    else
        buf_add(&w->links, &link, sizeof(link));
    if (unused == w->links.len || !spawn_watcher(w, l))
        warn(l, SLICE_NONE);
}

bool member_watch_read(struct slice msg, struct slice *group, struct slice *node)
{
    struct term_reader r = term_reader(msg);
    return term_read_tagged_of(&r, "member", 3) && term_read_atom(&r, group) == BG_OK &&
           term_read_atom(&r, node) == BG_OK;
}
