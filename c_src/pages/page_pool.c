/*
 * page_pool.c: the connections to a node's listener. One is busy with a request, settles, or is idle. The check of the
 * port and a probe also count as settling, since they have no page.
 */
#include "pages_internal.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <unistd.h>

#include "edge/http/entrance.h"
#include "system/system.h"
#include "system/tcp_bytes.h"

enum {
    IDLE_MAX = 256,
    IDLE_US = 30000000,
    SETTLING_MAX = 1024,
    SETTLE_US = 60000000,
    CONNECT_US = 4000000,
    SECOND_US = 1000000
};

static struct pages *part_of(const struct upstream *u)
{
    return u->node->app->all;
}

static void enter(struct upstream *u, struct list *list, conn_fn *changed, uint64_t timeout_us)
{
    list_remove(&u->link);
    list_append(list, &u->link);
    u->conn->changed = changed;
    conn_want(u->conn, CONN_READ_MAX);
    if (timeout_us)
        conn_deadline(u->conn, part_of(u)->o.timers->now_us + timeout_us, LIMIT_COUNT);
    else
        conn_arrived(u->conn);
}

/* A reset leaves no port in TIME_WAIT, on either side (U-036). */
static void close_upstream(struct upstream *u)
{
    if (u->probe)
        asset_probe_end(u->probe, 0, SLICE_NONE);
    metric_dec(part_of(u)->o.metrics, METRIC_PAGE_CONNECTIONS);
    list_remove(&u->link);
    conn_reset(u->conn);
    free(u);
}

/* A connection on which the gateway only waits breaks 19 s after the node's last packet (U-034). */
static void set_options(int fd)
{
    static const int on = 1, idle_s = 10, interval_s = 3, probes = 3;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof(idle_s));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
}

static int connect_to(const struct page_node *n)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } to;
    bool v4 = uv_ip4_addr(n->address, n->port, &to.v4) == 0;
    errno = EINVAL;
    if (!v4 && uv_ip6_addr(n->address, n->port, &to.v6) != 0)
        return -1;
    int fd = system_socket(to.any.sa_family, SOCK_STREAM, SOCKET_NONBLOCKING);
    if (fd < 0)
        return -1;
    set_options(fd);
    if (connect(fd, &to.any, v4 ? sizeof(to.v4) : sizeof(to.v6)) == 0 || errno == EINPROGRESS)
        return fd;
    int why = errno;
    close(fd);
    errno = why;
    return -1;
}

static struct upstream *open_upstream(struct page_node *n, struct list *list, conn_fn *changed)
{
    int fd = connect_to(n);
    struct conn *c = fd >= 0 ? conn_new(n->app->all->edge.conns, fd, &(struct client_source){0}) : NULL;
    struct upstream *u = c ? malloc(sizeof(*u)) : NULL;
    if (!u) {
        if (c)
            conn_close(c);
        errno = fd >= 0 ? ENOMEM : errno;
        return NULL;
    }
    *u = (struct upstream){.conn = c, .node = n, .connecting = true};
    c->owner = u;
    c->borrows = true;
    list_init(&u->link);
    metric_inc(part_of(u)->o.metrics, METRIC_PAGE_CONNECTIONS);
    enter(u, list, changed, CONNECT_US);
    conn_wake(c);
    return u;
}

static const char *failure_text(const struct conn *c)
{
    int error = 0;
    socklen_t size = sizeof(error);
    if (c->failure == CONN_LATE)
        return "no answer in time";
    return getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &error, &size) == 0 && error ? strerror(error)
                                                                                : "the connection was closed";
}

static bool has_ended(const struct conn *c)
{
    return c->failure || c->eof || c->hung_up;
}

/* ---- idle connections ---- */

static void close_idle(struct upstream *u)
{
    u->node->idle_count--;
    close_upstream(u);
}

static void on_idle(struct conn *c)
{
    if (c->in.len || has_ended(c))
        close_idle(c->owner);
}

static void make_idle(struct upstream *u)
{
    struct page_node *n = u->node;
    if (u->conn->in.len || conn_unsent(u->conn) || has_ended(u->conn)) {
        close_upstream(u);
        return;
    }
    enter(u, &n->idle, on_idle, IDLE_US);
    if (++n->idle_count > IDLE_MAX)
        close_idle(container_of(n->idle.next, struct upstream, link));
}

static void close_settling(struct upstream *u)
{
    u->node->settling_count--;
    close_upstream(u);
}

static void on_settling(struct conn *c)
{
    conn_consume(c, c->in.len);
    if (has_ended(c))
        close_settling(c->owner);
}

static void settle(struct upstream *u)
{
    struct page_node *n = u->node;
    enter(u, &n->settling, on_settling, SETTLE_US);
    if (++n->settling_count > SETTLING_MAX)
        close_settling(container_of(n->settling.next, struct upstream, link));
    on_settling(u->conn);
}

void pool_close_idle(struct page_node *n)
{
    while (!list_empty(&n->idle))
        close_idle(container_of(list_pop(&n->idle), struct upstream, link));
    while (!list_empty(&n->settling))
        close_settling(container_of(list_pop(&n->settling), struct upstream, link));
}

/* ---- busy connections ---- */

static void on_busy(struct conn *c)
{
    struct upstream *u = c->owner;
    if (u->connecting && c->failure)
        page_node_reached(u->node, failure_text(c));
    else if (u->connecting)
        conn_arrived(c);
    u->connecting = false;
    page_progress(u->page);
}

static bool is_quiet(const struct conn *c)
{
    char byte;
    return recv(c->fd, &byte, 1, MSG_PEEK) < 0 && errno == EAGAIN;
}

static struct upstream *take_idle(struct page_node *n, bool verify)
{
    while (!list_empty(&n->idle)) {
        struct upstream *u = container_of(n->idle.prev, struct upstream, link);
        if (!verify || is_quiet(u->conn)) {
            n->idle_count--;
            enter(u, &n->busy, on_busy, 0);
            return u;
        }
        close_idle(u);
    }
    return NULL;
}

/* An idle connection, to any listener or else of a client, gives way to a request (U-035). */
static bool find_descriptor(struct pages *all)
{
    if (entrance_has_descriptor(all->edge.entrance))
        return true;
    for (uint32_t i = 0; i < all->o.applications_count; i++) {
        list_each (n, struct page_node, of_app, &all->apps[i].nodes) {
            if (list_empty(&n->idle))
                continue;
            close_idle(container_of(n->idle.next, struct upstream, link));
            return true;
        }
    }
    if (http_server_make_room(all->edge.http))
        return true;
    metric_inc(all->o.metrics, METRIC_LIMIT_CONNECTIONS);
    limit_report(all->o.limits, LIMIT_OPEN_FILES, &(struct limit_hit){0});
    errno = EMFILE;
    return false;
}

struct upstream *pool_take(struct page_node *n, struct page *p, bool fresh, bool verify)
{
    struct pages *all = n->app->all;
    struct upstream *u = fresh ? NULL : take_idle(n, verify);
    if (!u && (!find_descriptor(all) || !(u = open_upstream(n, &n->busy, on_busy))))
        return NULL;
    if (!timer_armed(&all->stalls))
        timer_arm_in(all->o.timers, &all->stalls, SECOND_US);
    u->stalled_s = 0;
    u->page = p;
    n->busy_count++;
    return u;
}

void pool_release(struct upstream *u, enum upstream_end end)
{
    struct page_node *n = u->node;
    u->page = NULL;
    n->answered_count -= u->answered;
    u->answered = false;
    if (end == UPSTREAM_CLOSE || u->orphan || n->state != LISTENER_READY)
        close_upstream(u);
    else if (end == UPSTREAM_KEEP)
        make_idle(u);
    else
        settle(u);
    if (--n->busy_count == 0)
        page_node_drained(n);
}

/* ---- connections whose packets are lost (U-034) ---- */

/* TCP_USER_TIMEOUT cannot do this: it also ends an upload that the application is slow to read. */
static void look_for_stall(struct upstream *u)
{
    if (u->connecting || u->delivered == u->conn->sent)
        return;
    enum tcp_delivery delivery = tcp_delivery(u->conn->fd);
    if (delivery == TCP_DELIVERED)
        u->delivered = u->conn->sent;
    u->stalled_s = delivery == TCP_STALLED ? u->stalled_s + 1 : 0;
    if (u->stalled_s == 1 && !u->orphan && u->node->state == LISTENER_READY)
        page_node_reached(u->node, "no answer in time");
    if (u->stalled_s)
        page_stalled(u->page);
}

void pool_find_stalls(struct timer *t)
{
    struct pages *all = container_of(t, struct pages, stalls);
    for (uint32_t i = 0; i < all->o.applications_count; i++)
        list_each (n, struct page_node, of_app, &all->apps[i].nodes)
            list_each (u, struct upstream, link, &n->busy)
                look_for_stall(u);
    if (!list_empty(&all->requests))
        timer_arm_in(all->o.timers, t, SECOND_US);
}

/* ---- the check of a port ---- */

/* Only the listener that has the secret answers with 204, so clients' requests never go to another server by mistake.
 * The endpoint's own port only has to accept. */
static void on_checking(struct conn *c)
{
    struct upstream *u = c->owner;
    struct page_node *n = u->node;
    struct buf *text = &part_of(u)->text;
    struct slice in = buf_slice(&c->in);
    struct http_reply reply;
    buf_reset(text);
    if (u->connecting && !c->failure && n->secret[0]) {
        u->connecting = false;
        page_head_put_check(n->secret, text);
        conn_write(c, buf_slice(text));
        return;
    }
    int rc = http_reply_head(&reply, &in, false, text);
    const char *why = NULL;
    if (rc != BG_EMORE)
        why = rc == BG_OK && reply.status == 204 ? NULL : "another server answers there";
    else if (has_ended(c))
        why = failure_text(c);
    else if (n->secret[0])
        return;
    close_settling(u);
    page_node_reached(n, why);
}

void pool_check(struct page_node *n)
{
    if (open_upstream(n, &n->settling, on_checking))
        n->settling_count++;
    else
        page_node_reached(n, strerror(errno));
}

/* ---- the probe of an asset ---- */

static void on_probing(struct conn *c)
{
    struct upstream *u = c->owner;
    struct buf *text = &part_of(u)->text;
    struct slice in = buf_slice(&c->in);
    struct http_reply reply;
    int rc;
    buf_reset(text);
    if (u->connecting && !c->failure) {
        u->connecting = false;
        page_head_put(&u->probe->head, u->node->secret, text);
        if (buf_ok(text))
            conn_write(c, buf_slice(text));
        return;
    }
    if (in.len && !in.ptr[0])
        in = slice_drop(in, in.len < PAGE_NOTICE_BYTES ? in.len : PAGE_NOTICE_BYTES);
    do {
        buf_reset(text);
        rc = http_reply_head(&reply, &in, true, text);
    } while (rc == BG_OK && reply.status < 200);
    if (rc == BG_EMORE && !has_ended(c))
        return;
    asset_probe_end(u->probe, rc == BG_OK ? reply.status : 0, buf_slice(text));
    u->probe = NULL;
    close_settling(u);
}

bool pool_probe(struct page_node *n, struct asset_probe *probe)
{
    bool has_room = entrance_has_descriptor(n->app->all->edge.entrance);
    struct upstream *u = has_room ? open_upstream(n, &n->settling, on_probing) : NULL;
    if (!u)
        return false;
    u->probe = probe;
    n->settling_count++;
    return true;
}
