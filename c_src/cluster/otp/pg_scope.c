/*
 * pg_scope.c: see pg_scope.h. Who is in which group, on this node and on others.
 *
 * A BEAM's pg does not look for hidden nodes, so the first word is ours: {discover, Us} to the scope's name, and again
 * whenever the scope there ends, which a monitor tells. It answers with its members and asks back, and is told ours.
 *
 * Invariant: pg dies of any message that it does not know and of a leave of what has not joined, and all groups of its
 * node die with it (G-007). So only the messages below go out, in the scope's version and each complete; and a scope
 * hears of joins only after it has been sent all our members (peer->told). When one of these cannot be sent,
 * all are sent anew.
 */
#include "cluster/otp/pg_scope.h"

#include <stdlib.h>

#include "base/backoff.h"
#include "base/list.h"
#include "base/log.h"
#include "base/map.h"
#include "cluster/dist/dist_handshake.h"
#include "cluster/dist/dist_send.h"
#include "cluster/otp/gen_call.h"
#include "codec/term/term_pairs.h"

enum { PEERS_MAX = 1000, MEMBERS_MAX = 256 /* on one node */ };
#define GREETING_US UINT64_C(2000000) /* a scope that crashes so soon after our greeting has probably died of it */
#define RETRY_MIN_US UINT64_C(500000)
#define RETRY_MAX_US UINT64_C(30000000)

/* A process in a group: ours, or one of another node. Who has joined twice is there twice (G-006). */
struct pg_member {
    struct list node;
    handle_t process; /* ours */
    struct slice group;
    struct slice pid; /* another node's, as a term */
    bool stale;       /* not yet named by the sync that is being read */
    char bytes[];     /* what the slices point to */
};

/* A node whose scope we know, or want to know. One for each node name; it outlives the link only while its retry waits,
 * so that a node which comes back by then is met as the same one. */
struct scope_peer {
    struct pg_scope *pg;
    handle_t monitor; /* on the scope there, or HANDLE_NONE */
    struct buf scope; /* its pid; empty: not known */
    bool told;        /* it has been sent our members */
    bool versioned;   /* it speaks version 1 (G-012) */
    uint64_t greeted_us; /* when it was last sent a discover or all our members */
    struct list members;
    uint32_t members_count;
    struct timer retry;
    uint32_t retries; /* since the scope last answered */
    uint32_t name_len;
    char name[];
};

struct pg_scope {
    struct pg_options o;
    handle_t process;
    struct list members; /* ours */
    struct map peers;    /* by node */
    struct buf out;
};

static struct slice peer_name(const struct scope_peer *p)
{
    return slice_make(p->name, p->name_len);
}

/* ---- members ------------------------------------------------------------------------------------------- */

static struct pg_member *member_new(struct list *members, struct slice group, struct slice pid)
{
    struct pg_member *m = calloc(1, sizeof(*m) + group.len + pid.len);
    if (!m)
        return NULL;
    char *at = m->bytes;
    m->group = slice_keep(&at, group);
    m->pid = slice_keep(&at, pid);
    list_append(members, &m->node);
    return m;
}

static void member_free(struct pg_member *m)
{
    list_remove(&m->node);
    free(m);
}

static const struct pg_member *find_group(const struct scope_peer *p, struct slice group)
{
    list_each (m, const struct pg_member, node, &p->members)
        if (slice_eq(m->group, group))
            return m;
    return NULL;
}

static struct pg_member *find_member(struct scope_peer *p, struct slice group, struct slice pid, bool stale)
{
    list_each (m, struct pg_member, node, &p->members)
        if (m->stale == stale && slice_eq(m->group, group) && slice_eq(m->pid, pid))
            return m;
    return NULL;
}

static void tell_changed(struct scope_peer *p, struct slice group, bool joined)
{
    if (p->pg->o.changed)
        p->pg->o.changed(p->pg->o.ctx, peer_name(p), group, joined);
}

static void remote_join(struct scope_peer *p, struct slice group, struct slice pid)
{
    bool is_first = !find_group(p, group);
    if (p->members_count >= MEMBERS_MAX || !member_new(&p->members, group, pid)) {
        log_limited(LOG_WARNING, "cluster", "no room for a member of a group", "scope=%s node=%s group=%s members=%u",
                    p->pg->o.scope, log_text(peer_name(p)), log_text(group), p->members_count);
        return;
    }
    p->members_count++;
    if (is_first)
        tell_changed(p, group, true);
}

static void remote_leave(struct scope_peer *p, struct pg_member *m)
{
    list_remove(&m->node);
    p->members_count--;
    if (!find_group(p, m->group))
        tell_changed(p, m->group, false);
    free(m);
}

/* The scope there has ended, and so has all that it said. */
static void forget_scope(struct scope_peer *p)
{
    buf_reset(&p->scope);
    p->told = p->versioned = false;
    while (!list_empty(&p->members))
        remote_leave(p, container_of(p->members.next, struct pg_member, node));
}

/* ---- what goes out ------------------------------------------------------------------------------------- */

/* Its monitor is taken back: a signal that is under way then finds nobody. */
static void peer_free(struct scope_peer *p)
{
    forget_scope(p);
    timer_disarm(p->pg->o.timers, &p->retry);
    process_demonitor(p->pg->o.processes, p->monitor);
    map_del(&p->pg->peers, peer_name(p));
    buf_fini(&p->scope);
    free(p);
}

/* Doubling, since most nodes that lack the scope never get one, and are asked all the same. */
static void retry_later(struct scope_peer *p)
{
    if (timer_arm_in(p->pg->o.timers, &p->retry, backoff_pause(RETRY_MIN_US, p->retries++, RETRY_MAX_US)) != BG_OK)
        log_limited(LOG_ERROR, "cluster", "no memory for a timer: groups on a node are not joined", "node=%s",
                    log_text(peer_name(p)));
}

/* What is in pg->out, to the scope there. */
static bool send_to_scope(struct scope_peer *p)
{
    struct pg_scope *pg = p->pg;
    struct dist_link *l = cluster_link(pg->o.cluster, peer_name(p));
    return l && p->scope.len && buf_ok(&pg->out) &&
           process_send_pid(pg->o.processes, pg->process, l, buf_slice(&p->scope), buf_slice(&pg->out)) == BG_OK;
}

/* {discover, Us}, or {discover, Us, 1} */
static void put_discover(struct pg_scope *pg, bool versioned)
{
    buf_reset(&pg->out);
    term_put_tagged(&pg->out, "discover", versioned ? 3 : 2);
    node_put_pid(pg->o.self, &pg->out, pg->process);
    if (versioned)
        term_put_uint(&pg->out, 1);
}

/* {Group, [Pid]} of the group of m, unless a member before m is in it as well. In a map the two stand without a tuple. */
static bool put_group(struct pg_scope *pg, const struct pg_member *m, bool in_map)
{
    struct term_list_mark pids = {0};
    list_each (each, const struct pg_member, node, &pg->members) {
        if (!slice_eq(each->group, m->group))
            continue;
        if (pids.count == 0) {
            if (each != m)
                return false;
            if (!in_map)
                term_put_tuple(&pg->out, 2);
            term_put_atom_slice(&pg->out, m->group);
            pids = term_list_open(&pg->out);
        }
        node_put_pid(pg->o.self, &pg->out, each->process);
        pids.count++;
    }
    term_list_close(&pg->out, &pids);
    return true;
}

/* {'$gen_cast', {sync, Us, [{Group, [Pid]}]}} */
static void put_sync(struct pg_scope *pg)
{
    struct buf *b = &pg->out;
    buf_reset(b);
    term_put_tagged(b, "$gen_cast", 2);
    term_put_tagged(b, "sync", 3);
    node_put_pid(pg->o.self, b, pg->process);
    struct term_list_mark groups = term_list_open(b);
    for (struct list *it = pg->members.next; it != &pg->members; it = it->next)
        groups.count += put_group(pg, container_of(it, struct pg_member, node), false);
    term_list_close(b, &groups);
}

/* {'$gen_cast', {local_data, Us, 1, #{Group => [Pid]}}} */
static void put_local_data(struct pg_scope *pg)
{
    struct buf *b = &pg->out;
    buf_reset(b);
    term_put_tagged(b, "$gen_cast", 2);
    term_put_tagged(b, "local_data", 4);
    node_put_pid(pg->o.self, b, pg->process);
    term_put_uint(b, 1);
    struct term_list_mark groups = term_map_open(b);
    for (struct list *it = pg->members.next; it != &pg->members; it = it->next)
        groups.count += put_group(pg, container_of(it, struct pg_member, node), true);
    term_map_close(b, &groups);
}

/* {update, Us, [{Group, [Pid], []}]}: the member has joined, and nobody has left. */
static void put_update(struct pg_scope *pg, const struct pg_member *m)
{
    struct buf *b = &pg->out;
    buf_reset(b);
    term_put_tagged(b, "update", 3);
    node_put_pid(pg->o.self, b, pg->process);
    term_put_list(b, 1);
    term_put_tuple(b, 3);
    term_put_atom_slice(b, m->group);
    term_put_list(b, 1);
    node_put_pid(pg->o.self, b, m->process);
    term_put_nil(b);
    term_put_nil(b);
    term_put_nil(b);
}

/* {join, Us, Group, Pid} */
static void put_join(struct pg_scope *pg, const struct pg_member *m)
{
    buf_reset(&pg->out);
    term_put_tagged(&pg->out, "join", 4);
    node_put_pid(pg->o.self, &pg->out, pg->process);
    term_put_atom_slice(&pg->out, m->group);
    node_put_pid(pg->o.self, &pg->out, m->process);
}

static void tell_members(struct scope_peer *p)
{
    if (p->versioned)
        put_local_data(p->pg);
    else
        put_sync(p->pg);
    p->greeted_us = p->pg->o.timers->now_us;
    p->told = send_to_scope(p);
    if (!p->told)
        retry_later(p);
}

static bool tell_join(struct scope_peer *p, const struct pg_member *m)
{
    if (p->versioned)
        put_update(p->pg, m);
    else
        put_join(p->pg, m);
    return send_to_scope(p);
}

/* A join, to all who know the members before it. */
static void tell_all(struct pg_scope *pg, const struct pg_member *m)
{
    struct scope_peer *p;
    for (size_t pos = 0; (p = map_next(&pg->peers, &pos, NULL));) {
        if (!p->told || tell_join(p, m))
            continue;
        p->told = false;
        retry_later(p);
    }
}

/* ---- nodes --------------------------------------------------------------------------------------------- */

/* Says hello, and hears when the scope there ends: also when it is not there. */
static void discover(struct scope_peer *p)
{
    struct pg_scope *pg = p->pg;
    struct dist_link *l = cluster_link(pg->o.cluster, peer_name(p));
    /* A C-node of libei has no pg, and gives up its link at a monitor on a name. */
    bool may_have_scope = l && (dist_link_flags(l) & DIST_FLAG_MONITOR_NAME);
    if (!may_have_scope) {
        peer_free(p); /* the next link begins anew */
        return;
    }
    buf_reset(&pg->out);
    term_put_atom(&pg->out, pg->o.scope);
    p->monitor = process_monitor(pg->o.processes, pg->process, l, buf_slice(&pg->out));
    put_discover(pg, dist_link_is_otp_29(l));
    p->greeted_us = pg->o.timers->now_us;
    if (p->monitor == HANDLE_NONE || !buf_ok(&pg->out) ||
        process_send_name(pg->o.processes, pg->process, l, slice_str(pg->o.scope), buf_slice(&pg->out)) != BG_OK)
        retry_later(p);
}

/* What was under way is taken back: also the retry, when the node is met again before its time. */
static void discover_anew(struct scope_peer *p)
{
    timer_disarm(p->pg->o.timers, &p->retry);
    process_demonitor(p->pg->o.processes, p->monitor);
    p->monitor = HANDLE_NONE;
    discover(p);
}

static void on_retry(struct timer *t)
{
    struct scope_peer *p = container_of(t, struct scope_peer, retry);
    if (p->monitor != HANDLE_NONE && p->scope.len)
        tell_members(p);
    else
        discover_anew(p);
}

static struct scope_peer *peer_new(struct pg_scope *pg, struct slice node)
{
    struct scope_peer *p = pg->peers.count < PEERS_MAX ? calloc(1, sizeof(*p) + node.len) : NULL;
    if (!p)
        return NULL;
    p->pg = pg;
    p->retry.fn = on_retry;
    p->name_len = (uint32_t)node.len;
    memcpy(p->name, node.ptr, node.len);
    buf_init(&p->scope, 0);
    list_init(&p->members);
    if (map_put(&pg->peers, peer_name(p), p) == BG_OK)
        return p;
    free(p);
    return NULL;
}

/* The node's record, made where there is none. */
static struct scope_peer *need_peer(struct pg_scope *pg, struct slice node)
{
    struct scope_peer *p = map_get(&pg->peers, node);
    if (!p)
        p = peer_new(pg, node);
    if (!p)
        log_limited(LOG_WARNING, "cluster", "no room to join groups on a node",
                    "node=%s nodes=%u hint=\"broadcasts from there do not reach this gateway\"", log_text(node),
                    pg->peers.count);
    return p;
}

void pg_scope_link_up(struct pg_scope *pg, struct dist_link *l)
{
    struct scope_peer *p = need_peer(pg, dist_link_node(l));
    if (!p)
        return;
    p->retries = 0;
    discover_anew(p);
}

/* ---- what comes in ------------------------------------------------------------------------------------- */

/* A pid of the node that speaks: nobody may speak for others. */
static bool read_pid(struct term_reader *r, struct slice node, struct slice *term)
{
    struct term_reader at = *r;
    struct term_pid pid;
    return term_read_pid(&at, &pid) == BG_OK && slice_eq(pid.node, node) && term_skip(r, term) == BG_OK;
}

/* The scope with this pid speaks for its node from now on. */
static void meet_scope(struct scope_peer *p, struct slice pid)
{
    if (slice_eq(pid, buf_slice(&p->scope)))
        return;
    forget_scope(p);
    buf_add_slice(&p->scope, pid);
}

/* {discover, Scope}, or {discover, Scope, Version} as OTP 29 has it (G-008): asks for our members. */
static void on_discover(struct scope_peer *p, struct term_reader *r)
{
    int64_t version;
    p->versioned = term_read_int(r, &version) == BG_OK && version >= 1;
    p->retries = 0; /* the scope is there: when it ends, it may be back soon */
    tell_members(p);
}

/* Calls fn for Pid, or for each of [Pid]. */
static void each_pid(struct scope_peer *p, struct term_reader *r, struct slice group,
                     void (*fn)(struct scope_peer *p, struct slice group, struct slice pid))
{
    struct slice pid;
    uint32_t n = 1;
    if (term_peek(r) != TERM_PID && term_read_list(r, &n) != BG_OK)
        return;
    for (uint32_t i = 0; i < n && read_pid(r, peer_name(p), &pid); i++)
        fn(p, group, pid);
}

/* The text of a group that is wanted; others are stepped over, whatever terms they are. */
static bool read_group(const struct scope_peer *p, struct term_reader *r, struct slice *group)
{
    struct slice term;
    const struct pg_options *o = &p->pg->o;
    if (term_read_atom(r, group) == BG_OK)
        return !o->wanted || o->wanted(o->ctx, *group);
    if (term_skip(r, &term) != BG_OK)
        *r = term_reader(SLICE_NONE);
    return false;
}

/* A member that a sync names: known already, or new. */
static void keep_member(struct scope_peer *p, struct slice group, struct slice pid)
{
    struct pg_member *m = find_member(p, group, pid, true);
    if (m)
        m->stale = false;
    else
        remote_join(p, group, pid);
}

/* Reads all members there, from a list of pairs or from a map. Who stays is not told as gone in between. */
static void replace_members(struct scope_peer *p, struct term_reader *r, bool in_map)
{
    uint32_t groups, two;
    struct list *at, *next;
    if ((in_map ? term_read_map(r, &groups) : term_read_list(r, &groups)) != BG_OK)
        return;
    for (struct list *it = p->members.next; it != &p->members; it = it->next)
        container_of(it, struct pg_member, node)->stale = true;
    for (struct slice group, pids; groups > 0 && (in_map || (term_read_tuple(r, &two) == BG_OK && two == 2)); groups--) {
        bool wanted = read_group(p, r, &group);
        if (term_skip(r, &pids) != BG_OK)
            break;
        struct term_reader each = term_reader(pids);
        if (wanted)
            each_pid(p, &each, group, keep_member);
    }
    list_each_safe(at, next, &p->members) {
        struct pg_member *m = container_of(at, struct pg_member, node);
        if (m->stale)
            remote_leave(p, m);
    }
}

/* {sync, Scope, [{Group, [Pid]}]} */
static void on_sync(struct scope_peer *p, struct term_reader *r)
{
    replace_members(p, r, false);
}

/* {local_data, Scope, Version, #{Group => [Pid]}} */
static void on_local_data(struct scope_peer *p, struct term_reader *r)
{
    int64_t version;
    if (term_read_int(r, &version) == BG_OK)
        replace_members(p, r, true);
}

/* {join, Scope, Group, Pid | [Pid]} */
static void on_join(struct scope_peer *p, struct term_reader *r)
{
    struct slice group;
    if (read_group(p, r, &group))
        each_pid(p, r, group, remote_join);
}

static void leave_once(struct scope_peer *p, struct slice group, struct slice pid)
{
    struct pg_member *m = find_member(p, group, pid, false);
    if (m)
        remote_leave(p, m);
}

/* {leave, Scope, Pid | [Pid], [Group]} */
static void on_leave(struct scope_peer *p, struct term_reader *r)
{
    struct slice pids, group;
    uint32_t groups;
    if (term_skip(r, &pids) != BG_OK || term_read_list(r, &groups) != BG_OK)
        return;
    for (; groups > 0 && !term_at_end(r); groups--) {
        struct term_reader each = term_reader(pids);
        if (read_group(p, r, &group))
            each_pid(p, &each, group, leave_once);
    }
}

/* {update, Scope, [{Group, Joined, Left}]}. As in pg, those who leave go first. */
static void on_update(struct scope_peer *p, struct term_reader *r)
{
    struct slice group, joined, left;
    uint32_t changes, three;
    if (term_read_list(r, &changes) != BG_OK)
        return;
    for (; changes > 0 && term_read_tuple(r, &three) == BG_OK && three == 3; changes--) {
        bool wanted = read_group(p, r, &group);
        if (term_skip(r, &joined) != BG_OK || term_skip(r, &left) != BG_OK)
            return;
        if (!wanted)
            continue;
        struct term_reader each = term_reader(left);
        each_pid(p, &each, group, leave_once);
        each = term_reader(joined);
        each_pid(p, &each, group, remote_join);
    }
}

static const struct {
    const char *tag;
    uint32_t least, most; /* elements */
    bool begins;          /* it may come from a scope that is new to us; of others, joins and leaves mean nothing (G-005) */
    void (*fn)(struct scope_peer *p, struct term_reader *r);
} messages[] = {
    {"discover", 2, 3, true, on_discover},
    {"sync", 3, 3, true, on_sync},
    {"join", 4, 4, false, on_join},
    {"leave", 4, 4, false, on_leave},
    {"local_data", 4, 4, true, on_local_data},
    {"update", 3, 3, false, on_update},
};

/* All of them begin with the scope that speaks. One that was not there when we asked, or that has found us, is asked back. */
static void on_message(void *owner, handle_t self, struct dist_link *from, struct slice msg)
{
    struct pg_scope *pg = owner;
    struct slice scope, node = dist_link_node(from);
    (void)self;
    (void)gen_cast_read(msg, &msg);
    for (size_t i = 0; i < ARRAY_SIZE(messages); i++) {
        struct term_reader r = term_reader(msg);
        uint32_t arity;
        if (term_read_tagged(&r, messages[i].tag, &arity) != BG_OK)
            continue;
        if (arity < messages[i].least || arity > messages[i].most || !read_pid(&r, node, &scope))
            return;
        struct scope_peer *p = messages[i].begins ? need_peer(pg, node) : map_get(&pg->peers, node);
        if (p && messages[i].begins)
            meet_scope(p, scope);
        if (p && slice_eq(scope, buf_slice(&p->scope)))
            messages[i].fn(p, &r);
        if (p && p->monitor == HANDLE_NONE)
            discover_anew(p);
        return;
    }
}

static struct scope_peer *peer_of_monitor(const struct pg_scope *pg, handle_t monitor)
{
    struct scope_peer *p;
    for (size_t pos = 0; (p = map_next(&pg->peers, &pos, NULL));)
        if (p->monitor == monitor)
            return p;
    return NULL;
}

/* The scope was there, and nobody has stopped it. */
static bool is_crash(struct slice reason)
{
    struct term_reader r = term_reader(reason);
    uint32_t arity;
    return !term_is_atom(reason, "noproc") && !term_is_atom(reason, "normal") && !term_is_atom(reason, "killed") &&
           !term_is_atom(reason, "shutdown") && term_read_tagged(&r, "shutdown", &arity) != BG_OK;
}

/* Each further greeting would crash the scope again, until its supervisor gives up and the node stops (G-013). */
static void stop_greeting(struct scope_peer *p, struct slice reason)
{
    struct buf text;
    buf_init(&text, 0);
    term_inspect(reason, &text, 200);
    log_error("cluster", "a node's pg scope has crashed right after our greeting, not asking again",
              "node=%s scope=%s reason=%s hint=\"%s\"", log_text(peer_name(p)), p->pg->o.scope, log_text(buf_slice(&text)),
              "no broadcasts pass until the node connects again; its OTP release may need a newer beamgate");
    buf_fini(&text);
    peer_free(p);
}

/* The scope there has ended, is not there yet, or its node has gone. */
static void on_down(void *owner, handle_t self, handle_t monitor, struct slice reason)
{
    struct scope_peer *p = peer_of_monitor(owner, monitor);
    (void)self;
    if (!p)
        return;
    p->monitor = HANDLE_NONE;
    if (term_is_atom(reason, "noconnection")) {
        peer_free(p);
        return;
    }
    if (is_crash(reason) && (!p->scope.len || p->pg->o.timers->now_us - p->greeted_us < GREETING_US)) {
        stop_greeting(p, reason);
        return;
    }
    forget_scope(p);
    retry_later(p);
}

/* ---- the scope ----------------------------------------------------------------------------------------- */

static const struct process_ops scope_ops = {
    .kind = "pg scope", .message = on_message, .exit = process_stay, .down = on_down};

struct pg_scope *pg_scope_new(const struct pg_options *o, struct err *e)
{
    struct pg_scope *pg = calloc(1, sizeof(*pg));
    if (!pg) {
        err_set(e, BG_ENOMEM, 0, "no memory for groups");
        return NULL;
    }
    pg->o = *o;
    list_init(&pg->members);
    map_init(&pg->peers);
    buf_init(&pg->out, 0);
    pg->process = process_start(o->processes, &scope_ops, pg);
    int rc = pg->process == HANDLE_NONE ? BG_ELIMIT : process_register(o->processes, pg->process, slice_str(o->scope));
    if (rc == BG_OK)
        return pg;
    err_set(e, rc, 0, "cannot start the process for the groups of %s", o->scope);
    pg_scope_free(pg);
    return NULL;
}

void pg_scope_free(struct pg_scope *pg)
{
    if (!pg)
        return;
    struct scope_peer *p;
    pg->o.changed = NULL;
    for (size_t pos = 0; (p = map_next(&pg->peers, &pos, NULL)); pos = 0)
        peer_free(p);
    while (!list_empty(&pg->members))
        member_free(container_of(pg->members.next, struct pg_member, node));
    process_end_atom(pg->o.processes, pg->process, "shutdown");
    map_fini(&pg->peers);
    buf_fini(&pg->out);
    free(pg);
}

static struct pg_member *find_local(const struct pg_scope *pg, struct slice group, handle_t member)
{
    list_each (m, struct pg_member, node, &pg->members)
        if (m->process == member && slice_eq(m->group, group))
            return m;
    return NULL;
}

int pg_scope_join(struct pg_scope *pg, struct slice group, handle_t member)
{
    if (find_local(pg, group, member))
        return BG_OK;
    struct pg_member *m = member_new(&pg->members, group, SLICE_NONE);
    if (!m)
        return BG_ENOMEM;
    m->process = member;
    tell_all(pg, m);
    return BG_OK;
}

/* ---- sending ------------------------------------------------------------------------------------------- */

static bool send_to_member(const struct scope_peer *p, struct slice group, enum link_urgency urgency, struct slice msg)
{
    const struct pg_options *o = &p->pg->o;
    const struct pg_member *m = find_group(p, group);
    struct dist_link *l = m ? cluster_link(o->cluster, peer_name(p)) : NULL;
    return l && dist_send_pid(l, urgency, m->pid, msg) == BG_OK;
}

uint32_t pg_scope_send(struct pg_scope *pg, struct slice group, struct slice msg)
{
    const struct scope_peer *p;
    uint32_t sent = 0;
    for (size_t pos = 0; (p = map_next(&pg->peers, &pos, NULL));)
        sent += send_to_member(p, group, LINK_DATA, msg);
    return sent;
}

bool pg_scope_send_to(struct pg_scope *pg, struct slice node, struct slice group, enum link_urgency urgency, struct slice msg)
{
    const struct scope_peer *p = map_get(&pg->peers, node);
    return p && send_to_member(p, group, urgency, msg);
}

bool pg_scope_has(const struct pg_scope *pg, struct slice node, struct slice group)
{
    const struct scope_peer *p = map_get(&pg->peers, node);
    return p && find_group(p, group);
}

uint32_t pg_scope_creation(const struct pg_scope *pg, struct slice node)
{
    const struct scope_peer *p = map_get(&pg->peers, node);
    struct term_reader r = term_reader(p ? buf_slice(&p->scope) : SLICE_NONE);
    struct term_pid pid;
    return term_read_pid(&r, &pid) == BG_OK ? pid.creation : 0;
}

bool pg_scope_next_node(const struct pg_scope *pg, size_t *pos, struct slice *node)
{
    return map_next(&pg->peers, pos, node) != NULL;
}
