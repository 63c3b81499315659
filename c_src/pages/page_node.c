/*
 * page_node.c: follows a node's listener for pages (U-007, U-009). erl_src/node/beamgate_pages.erl is the other side.
 * Whatever fails is tried again by a timer, for as long as the node takes clients.
 */
#include "pages_internal.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/map.h"
#include "cluster/otp/node_loader.h"
#include "cluster/otp/process_state.h"
#include "codec/term/term_pairs.h"

extern const struct node_module beamgate_pages;

enum { RETRY_US = 250000, TROUBLE_RETRY_US = 1000000, START_US = 60000000, REASON_SHOWN = 150 };

static const struct pages_options *options_of(const struct page_node *n)
{
    return &n->app->all->o;
}

static void retry_in(struct page_node *n, uint64_t us)
{
    timer_arm_in(options_of(n)->timers, &n->retry, us);
}

bool page_node_is_ready(const struct page_node *n)
{
    return n->state == LISTENER_READY && app_node_takes_clients(n->hosted);
}

bool page_node_is_sound(const struct page_node *n)
{
    return page_node_is_ready(n) && app_node_is_sound(n->hosted);
}

struct page_node *page_node_choose(struct page_app *app, const struct page_node *avoid)
{
    struct page_node *best = NULL;
    uint64_t least = UINT64_MAX;
    hosted_rank_nodes(app->all->o.hosted, app->index);
    list_each (n, struct page_node, of_app, &app->nodes) {
        if (!page_node_is_ready(n))
            continue;
        uint32_t working = n->busy_count - n->answered_count; /* A stream that has begun mostly waits. */
        uint64_t load = (uint64_t)(APP_NODE_RANKS * (n == avoid) + app_node_rank(n->hosted)) << 32 | working;
        if (load < least) {
            least = load;
            best = n;
        }
    }
    if (best) {
        app_node_chosen(best->hosted);
        list_remove(&best->of_app);
        list_append(&app->nodes, &best->of_app);
    }
    return best;
}

/* ---- the end of a listener ---- */

/* The owner ends with the process. Requests that are under way may still be answered. */
static void stop_listener(struct page_node *n)
{
    const struct pages_options *o = options_of(n);
    remote_call_cancel(o->calls, n->call);
    process_end_atom(o->processes, n->pid, "shutdown");
    n->call = n->pid = HANDLE_NONE;
    n->state = LISTENER_NONE;
    n->port = 0;
    pool_close_idle(n);
    list_each (u, struct upstream, link, &n->busy) {
        u->orphan = true;
        page_orphaned(u->page);
    }
    retry_in(n, RETRY_US);
}

void page_node_free(struct page_node *n)
{
    stop_listener(n);
    timer_disarm(options_of(n)->timers, &n->retry);
    buf_fini(&n->owner);
    list_remove(&n->of_app);
    free(n);
}

void page_node_drained(struct page_node *n)
{
    if (!n->hosted)
        page_node_free(n);
    else if (n->state == LISTENER_LEAVING)
        stop_listener(n);
}

static void leave(struct page_node *n)
{
    log_info("pages", "a node is leaving, and gets no new pages", "node=%s in_flight=%u", n->name, n->busy_count);
    n->state = LISTENER_LEAVING;
    pool_close_idle(n);
    hosted_hasten(options_of(n)->hosted, n->app->index);
    if (n->busy_count == 0)
        stop_listener(n);
}

void page_node_announce_stop(struct page_node *n)
{
    struct dist_link *link = n->hosted && n->port ? app_node_info(n->hosted).link : NULL;
    struct buf *message = &n->app->all->text;
    buf_reset(message);
    term_put_atom(message, "node_stops");
    if (link && buf_ok(message) && buf_ok(&n->owner) &&
        process_send_pid(options_of(n)->processes, n->pid, link, buf_slice(&n->owner), buf_slice(message)) != BG_OK)
        log_info("pages", "cannot notify a node's running pages of the shutdown", "node=%s", n->name);
}

/* ---- its port ---- */

static void become_ready(struct page_node *n)
{
    n->state = LISTENER_READY;
    n->trouble = (struct log_repeat){0};
    timer_arm_in(options_of(n)->timers, &n->app->retry, 0);
    log_info("pages", "the application is ready for pages", "node=%s address=%s port=%u", n->name, n->address, n->port);
    if (!n->secret[0])
        log_warning("pages", "the endpoint does not use Bandit, so pages go to its own port",
                    "node=%s hint=\"it sees the gateway's address and plain HTTP, so guards by address may admit "
                    "everybody: read X-Forwarded-For and X-Forwarded-Proto, or a trusted proxy's own headers, "
                    "before every guard\"",
                    n->name);
}

/* The first failure of a ready listener is not logged: its node has probably died, and the link is about to say so. */
void page_node_reached(struct page_node *n, const char *why)
{
    if (n->state == LISTENER_READY && why) {
        n->state = LISTENER_UNCHECKED;
        pool_close_idle(n);
        retry_in(n, RETRY_US);
    } else if (n->state == LISTENER_UNCHECKED && !why) {
        become_ready(n);
    } else if (n->state == LISTENER_UNCHECKED) {
        if (log_repeat_pass(&n->trouble, why))
            log_warning("pages", "cannot reach a node's port for pages",
                        "node=%s address=%s port=%u reason=\"%s\" hint=\"open it in the firewall; "
                        "applications[].pages_ports sets the range\"",
                        n->name, n->address, n->port, why);
        retry_in(n, TROUBLE_RETRY_US);
    }
}

/* ---- its owner ---- */

static void fail_start(struct page_node *n, struct slice reason)
{
    char why[sizeof(n->trouble.reason)];
    slice_cstr(reason, why, sizeof(why));
    stop_listener(n);
    if (log_repeat_pass(&n->trouble, why))
        log_warning("pages", "a node cannot take pages", "node=%s reason=%s", n->name, log_long_text(slice_str(why)));
    retry_in(n, TROUBLE_RETRY_US);
}

static void refuse_endpoint(struct page_node *n)
{
    char why[sizeof(n->trouble.reason)];
    snprintf(why, sizeof(why),
             "applications[%u] does not use Bandit, so every visitor would pass for localhost: use Bandit, or set "
             "conn.remote_ip before every guard, and then listen.visitors_as_loopback",
             n->app->index);
    fail_start(n, slice_str(why));
}

static bool take_listener(struct page_node *n, struct dist_link *link, struct term_reader r)
{
    struct slice owner, secret, reloads, reuses;
    int64_t port;
    if (term_skip(&r, &owner) != BG_OK || term_read_int(&r, &port) != BG_OK || port < 1 || port > UINT16_MAX ||
        term_read_binary(&r, &secret) != BG_OK || secret.len > PAGE_SECRET_MAX ||
        term_read_int(&r, &n->started_ms) != BG_OK || term_skip(&r, &reloads) != BG_OK ||
        term_skip(&r, &reuses) != BG_OK)
        return false;
    if (!term_is_atom(reuses, "true") && secret.len)
        log_warning("pages", "a node's Bandit has failed the check for shared connections, so each page gets its own",
                    "node=%s hint=\"that is safe, but costs CPU; a newer beamgate may know this Bandit\"", n->name);
    buf_reset(&n->owner);
    buf_add_slice(&n->owner, owner);
    n->identity = (hash_bytes(n->name, strlen(n->name)) + 2ULL * dist_link_creation(link)) | 1;
    n->reloads_code = term_is_atom(reloads, "true");
    slice_cstr(secret, n->secret, sizeof(n->secret));
    n->port = (uint16_t)port;
    return strspn(n->secret, "0123456789ABCDEF") == secret.len &&
           process_monitor(options_of(n)->processes, n->pid, link, owner) != HANDLE_NONE;
}

static void on_message(void *owner, handle_t self, struct dist_link *from, struct slice msg)
{
    struct page_node *n = owner;
    struct term_reader r = term_reader(msg);
    (void)self;
    if (from != app_node_info(n->hosted).link)
        return;
    if (term_is_atom(msg, "leaving")) {
        leave(n);
    } else if (n->state == LISTENER_STARTING && term_read_tagged_of(&r, "listening", 7)) {
        n->state = LISTENER_UNCHECKED;
        if (!take_listener(n, from, r))
            fail_start(n, SLICE_LIT("its listener cannot be watched"));
        else if (!n->secret[0] && options_of(n)->requires_bandit)
            refuse_endpoint(n);
        else
            pool_check(n);
    }
}

static void on_down(void *owner, handle_t self, handle_t monitor, struct slice reason)
{
    (void)self;
    (void)monitor;
    (void)reason;
    stop_listener(owner);
}

static void put_row(void *owner, handle_t self, struct process_row *row)
{
    const struct page_node *n = owner;
    (void)self;
    row->group = slice_str(n->name);
    row->waiting = n->busy_count;
    process_row_about(row, row->group);
}

static const struct process_ops owner_ops = {
    .kind = "pages", .exit = process_stay, .message = on_message, .down = on_down, .row = put_row};

/* The listener's owner reports success itself, so that `leaving` cannot overtake it. */
static void on_started(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct page_node *n = owner;
    struct buf *text = &n->app->all->text;
    struct slice why;
    (void)tag;
    n->call = HANDLE_NONE;
    if (n->state != LISTENER_STARTING || (outcome == CALL_RETURN && term_is_atom(value, "ok")))
        return;
    if (!value.len || term_is_atom(value, "stopping")) {
        stop_listener(n);
    } else if (term_as_pair(value, "error", &why) && term_as_binary(why, &why)) {
        fail_start(n, why);
    } else {
        buf_reset(text);
        buf_puts(text, "the gateway's module has failed there: ");
        term_inspect_as(TERM_SHOWN_SHAPE, value, text, REASON_SHOWN);
        fail_start(n, buf_slice(text));
    }
}

/* The link's statistics have its address as "192.0.2.1:4711" or "[2001:db8::1]:4711". */
static void take_address(struct page_node *n, const struct dist_link *link)
{
    struct dist_link_stats stats;
    dist_link_stats(link, &stats);
    const char *colon = strrchr(stats.address, ':');
    size_t bracket = stats.address[0] == '[', len = colon ? (size_t)(colon - stats.address) - 2 * bracket : 0;
    slice_cstr(slice_make(stats.address + bracket, len), n->address, sizeof(n->address));
}

static void put_arguments(const struct page_node *n, struct slice endpoint, struct buf *out)
{
    const char *ports = n->app->set->pages_ports;
    uint8_t room[PROCESS_PID_MAX];
    unsigned first, last;
    if (!ports || !config_port_range(ports, &first, &last))
        first = last = 0;
    term_put_raw(out, process_pid(options_of(n)->processes, n->pid, room));
    term_put_atom_slice(out, endpoint);
    term_put_map(out, 2);
    pair_text(out, "address", n->address);
    pair_key(out, "ports");
    term_put_tuple(out, 2);
    term_put_int(out, first);
    term_put_int(out, last);
}

static void on_loaded(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct page_node *n = owner;
    const struct pages_options *o = options_of(n);
    const struct app_node_info info = app_node_info(n->hosted);
    if (outcome != CALL_RETURN) {
        on_started(owner, tag, outcome, value);
        return;
    }
    n->call = HANDLE_NONE;
    n->pid = info.link ? process_start(o->processes, &owner_ops, n) : HANDLE_NONE;
    struct buf *out = n->pid == HANDLE_NONE
                          ? NULL
                          : remote_call_begin(o->calls, info.name, CALL_REX, slice_str(beamgate_pages.name),
                                              SLICE_LIT("start"), 3, &outcome);
    if (out) {
        take_address(n, info.link);
        put_arguments(n, info.endpoint, out);
        n->call = remote_call_commit(o->calls, START_US, on_started, n, 0);
    }
    if (n->call == HANDLE_NONE)
        stop_listener(n);
}

static void on_retry(struct timer *t)
{
    struct page_node *n = container_of(t, struct page_node, retry);
    if (n->state == LISTENER_UNCHECKED && list_empty(&n->settling))
        pool_check(n);
    if (n->state != LISTENER_NONE || !n->hosted)
        return;
    if (app_node_takes_clients(n->hosted))
        n->call = node_load(options_of(n)->calls, slice_str(n->name), &beamgate_pages, START_US, on_loaded, n, 0);
    if (n->call != HANDLE_NONE)
        n->state = LISTENER_STARTING;
    else
        retry_in(n, RETRY_US);
}

/* ---- the application's nodes ---- */

static struct page_node *node_new(struct page_app *app, struct app_node *hosted)
{
    struct page_node *n = malloc(sizeof(*n));
    if (!n)
        return NULL;
    *n = (struct page_node){.app = app, .hosted = hosted, .retry = {.fn = on_retry}};
    slice_cstr(app_node_info(hosted).name, n->name, sizeof(n->name));
    list_init(&n->busy);
    list_init(&n->settling);
    list_init(&n->idle);
    list_append(&app->nodes, &n->of_app);
    return n;
}

void page_nodes_event(void *pages, struct app_node *hosted, enum hosted_node_event event)
{
    struct page_app *app = &((struct pages *)pages)->apps[app_node_info(hosted).application];
    struct page_node *n = NULL;
    list_each (it, struct page_node, of_app, &app->nodes)
        n = it->hosted == hosted ? it : n;
    if (event == HOSTED_NODE_READY && is_on(app->set->pages) && (n || (n = node_new(app, hosted)))) {
        retry_in(n, 0);
    } else if (event == HOSTED_NODE_GONE && n) {
        n->hosted = NULL;
        stop_listener(n);
        if (n->busy_count == 0)
            page_node_free(n);
    }
}
