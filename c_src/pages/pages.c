/* pages.c: says which requests are pages, and starts and ends that part. pages_internal.h lists the other files. */
#include "pages_internal.h"

#include <stdlib.h>

#include "codec/text/text_file.h"

struct page_app *pages_application(struct pages *all, const struct http_head *h, uint16_t port)
{
    int index = hosted_application_for(all->o.hosted, h, port);
    return index < 0 ? NULL : &all->apps[index];
}

bool pages_is_socket(const struct page_app *app, struct slice path)
{
    struct pages *all = app->all;
    if (hosted_is_socket_route(all->o.hosted, app->index, path))
        return true;
    if (!memchr(path.ptr, '%', path.len))
        return false;
    buf_reset(&all->text);
    http_path_decode(path, &all->text);
    return !buf_ok(&all->text) || hosted_is_socket_route(all->o.hosted, app->index, buf_slice(&all->text));
}

static bool takes(void *pages, const struct http_head *h, uint16_t port)
{
    const struct page_app *app = pages_application(pages, h, port);
    return app && !pages_is_socket(app, h->path);
}

bool pages_are_lacking(const struct pages *all, uint32_t application)
{
    if (!all || !is_on(all->apps[application].set->pages))
        return false;
    list_each (n, struct page_node, of_app, &all->apps[application].nodes)
        if (page_node_is_ready(n))
            return false;
    return true;
}

bool pages_node_is_ready(const struct pages *all, uint32_t application, struct slice node)
{
    if (!all)
        return false;
    list_each (n, struct page_node, of_app, &all->apps[application].nodes)
        if (slice_is(node, n->name) && page_node_is_ready(n))
            return true;
    return false;
}

uint32_t pages_in_flight_on(const struct pages *all, uint32_t application, struct slice node)
{
    uint32_t count = 0;
    if (!all)
        return 0;
    list_each (n, struct page_node, of_app, &all->apps[application].nodes)
        count += slice_is(node, n->name) ? n->busy_count : 0;
    return count;
}

bool pages_next_trouble(const struct pages *all, size_t *pos, struct pages_trouble *to)
{
    size_t skip = (*pos)++;
    for (uint32_t i = 0; all && i < all->o.applications_count; i++) {
        list_each (n, struct page_node, of_app, &all->apps[i].nodes) {
            if (!n->trouble.reason[0] || !n->hosted || !app_node_takes_clients(n->hosted) || skip-- > 0)
                continue;
            *to = (struct pages_trouble){slice_str(n->name), n->address, n->port, n->trouble.reason};
            return true;
        }
    }
    return false;
}

bool pages_next_asset(const struct pages *all, size_t *pos, struct cached_asset *to)
{
    return all && asset_cache_next(all->assets, pos, to);
}

uint32_t pages_clear_assets(struct pages *all)
{
    return all ? asset_cache_clear(all->assets) : 0;
}

static void read_down_page(struct page_app *app)
{
    struct buf page = {0};
    struct err why = {.text = "it is empty"};
    if (text_file_read(app->set->down_page, CONFIG_DOWN_PAGE_MAX, &page, NULL, &why) != BG_OK || !page.len) {
        log_error("pages", "down_page not read, the old one stays", "file=%s reason=\"%s\"",
                  log_text(slice_str(app->set->down_page)), why.text);
        buf_fini(&page);
        return;
    }
    buf_fini(&app->down_page);
    app->down_page = page;
}

void pages_read_down_pages(struct pages *all)
{
    for (uint32_t i = 0; all && i < all->o.applications_count; i++)
        if (all->apps[i].set->down_page)
            read_down_page(&all->apps[i]);
}

struct pages *pages_new(const struct pages_options *o)
{
    struct pages *all = calloc(1, sizeof(*all));
    struct page_app *apps = calloc(o->applications_count, sizeof(*apps));
    struct asset_cache *assets = asset_cache_new(o->timers, o->metrics);
    if (!all || !apps || !assets) {
        asset_cache_free(assets);
        free(all);
        free(apps);
        return NULL;
    }
    *all = (struct pages){.o = *o, .ops = {.ctx = all, .takes = takes, .begin = page_begin}, .apps = apps};
    all->assets = assets;
    all->stalls.fn = pool_find_stalls;
    all->checked.fn = page_asset_resume;
    all->compressed.fn = page_gzip_resume;
    list_init(&all->awaiting_gzip);
    list_init(&all->requests);
    list_init(&all->awaiting_checks);
    lasting_init(&all->shares, o->limits->value[LIMIT_CONNECTIONS]);
    for (uint32_t i = 0; i < o->applications_count; i++) {
        apps[i] =
            (struct page_app){.all = all, .set = &o->applications[i], .index = i, .retry = {.fn = page_retry_waiting}};
        list_init(&apps[i].nodes);
        list_init(&apps[i].waiting);
    }
    pages_read_down_pages(all);
    all->edge = edge_set_pages(o->edge, &all->ops);
    hosted_watch(o->hosted, &(struct hosted_watcher){.ctx = all, .event = page_nodes_event});
    return all;
}

void pages_drain(struct pages *all, uint32_t after_ms)
{
    if (!all)
        return;
    all->drain.fn = page_end_event_streams;
    timer_arm_in(all->o.timers, &all->drain, (uint64_t)after_ms * 1000);
}

void pages_announce_stop(struct pages *all)
{
    for (uint32_t i = 0; all && i < all->o.applications_count; i++)
        list_each (n, struct page_node, of_app, &all->apps[i].nodes)
            page_node_announce_stop(n);
}

void pages_give_up(struct pages *all)
{
    if (all)
        page_end_all(all);
}

void pages_free(struct pages *all)
{
    if (!all)
        return;
    hosted_watch(all->o.hosted, NULL);
    edge_set_pages(all->o.edge, NULL);
    page_end_all(all);
    page_gzip_end(all);
    timer_disarm(all->o.timers, &all->audits);
    timer_disarm(all->o.timers, &all->drain);
    timer_disarm(all->o.timers, &all->stalls);
    timer_disarm(all->o.timers, &all->checked);
    for (uint32_t i = 0; i < all->o.applications_count; i++) {
        timer_disarm(all->o.timers, &all->apps[i].retry);
        buf_fini(&all->apps[i].down_page);
        while (!list_empty(&all->apps[i].nodes))
            page_node_free(container_of(list_pop(&all->apps[i].nodes), struct page_node, of_app));
    }
    asset_cache_free(all->assets);
    lasting_fini(&all->shares);
    buf_fini(&all->text);
    buf_fini(&all->room);
    free(all->apps);
    free(all);
}
