/* page_dispatch.c: gives a page a connection to a node, or lets it wait until a node is ready (U-011). */
#include "page.h"

#include <errno.h>

enum { WAITING_LOOK_US = 50000 };

static bool is_own_lack(int error)
{
    return error == EMFILE || error == ENFILE || error == ENOMEM || error == ENOBUFS || error == EADDRNOTAVAIL;
}

static struct page_node *choose_node(struct page *p)
{
    struct page_node *n = page_asset_node(p);
    return n ? n : page_node_choose(p->app, p->failed);
}

/* The sub-path and the sockets are not known before the first node is. Returns false if the path is a socket's. */
static bool review_path(struct page *p)
{
    struct slice path = page_head_path(&p->head), rest = path;
    if (!p->head.is_below_base && hosted_take_base(part_of(p)->o.hosted, p->app->index, &rest))
        page_head_strip(&p->head, (uint32_t)(path.len - rest.len));
    return !pages_is_socket(p->app, page_head_path(&p->head));
}

/* Returns false if no node is ready. Otherwise p may have ended. */
static bool try_nodes(struct page *p, bool waited)
{
    struct page_node *n;
    while ((n = choose_node(p))) {
        list_remove(&p->waiting);
        if (waited && !review_path(p)) {
            page_refuse(p, 503);
        } else if (!p->head.has_certificate && app_node_info(n->hosted).demands_certificate) { /* */
            log_limited(LOG_WARNING, "pages", "the endpoint demands a client certificate, refusing",
                        "node=%s hint=\"set listen.tls_client_ca\"", n->name);
            page_refuse(p, 403);
        } else if ((p->upstream = pool_take(n, p, p->tries > 0, !p->reads_only))) {
            p->tries++;
            if (!p->upstream->connecting)
                page_send_request(p);
        } else if (is_own_lack(errno)) {
            page_fail(p, 503, errno == EMFILE ? "no file descriptor is free" : strerror(errno));
        } else {
            page_node_reached(n, strerror(errno));
            continue;
        }
        return true;
    }
    return false;
}

static void wait_for_node(struct page *p)
{
    const struct pages_options *o = &part_of(p)->o;
    struct page_app *app = p->app;
    if (!p->wait_until_us)
        p->wait_until_us = o->timers->now_us + (uint64_t)app->set->wait_ms * 1000;
    if (o->timers->now_us >= p->wait_until_us ||
        (!timer_armed(&app->retry) && timer_arm_in(o->timers, &app->retry, WAITING_LOOK_US) != BG_OK))
        page_fail(p, 503, "no node is ready");
    else
        list_append(&app->waiting, &p->waiting);
}

void page_dispatch(struct page *p)
{
    struct page_app *app = p->app;
    if (try_nodes(p, false))
        return;
    hosted_hasten(app->all->o.hosted, app->index);
    if (!page_asset_turns_away(p, NULL))
        wait_for_node(p);
}

void page_retry_waiting(struct timer *t)
{
    enum { BATCH = 128 };
    struct page_app *app = container_of(t, struct page_app, retry);
    struct timers *timers = app->all->o.timers;
    unsigned done = 0;
    for (; done < BATCH && !list_empty(&app->waiting); done++) {
        struct page *p = container_of(app->waiting.next, struct page, waiting);
        if (try_nodes(p, true))
            continue;
        if (timers->now_us < p->wait_until_us) {
            if (!list_linked(&p->waiting))
                list_append(&app->waiting, &p->waiting);
            hosted_hasten(app->all->o.hosted, app->index);
            break;
        }
        page_fail(p, 503, "no node is ready");
    }
    if (!list_empty(&app->waiting))
        timer_arm_in(timers, t, done == BATCH ? 0 : WAITING_LOOK_US);
}
