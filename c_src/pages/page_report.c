/* page_report.c: tells metrics, health, the console and the access log how pages end. */
#include "base/recent_failures.h"
#include "base/text.h"
#include "page.h"

#include <stdio.h>

enum { STATUS_CLIENT_LEFT = 499, OVERDUE_LATES = 4 };

#define SLOWEST_KEPT_US UINT64_C(3600000000)

static bool names_file(struct slice path)
{
    while (path.len && path.ptr[path.len - 1] != '/' && path.ptr[path.len - 1] != '.')
        path.len--;
    return path.len && path.ptr[path.len - 1] == '.';
}

void page_count(struct page *p, struct attempt_end end)
{
    struct pages *all = part_of(p);
    if (p->counted)
        return;
    p->counted = true;
    end.client = p->client;
    end.node = p->upstream ? p->upstream->node->name : NULL;
    end.begun_us = p->begun_us;
    end.took_us = p->status ? p->head_us : all->o.timers->now_us - p->begun_us;
    end.is_static = end.is_static || (!p->has_route && (p->status == 404 || names_file(page_head_path(&p->head))));
    hosted_count_page(all->o.hosted, p->app->index, p->upstream ? p->upstream->node->hosted : NULL, &end);
    if (p->route.len)
        hosted_count_route(all->o.hosted, p->app->index, buf_slice(&p->route), &end);
}

void page_list_failure(const struct page *p, const char *class, const char *reason, struct slice request_id)
{
    struct slice method = page_head_method(&p->head), path = page_head_path(&p->head);
    char request[sizeof(((struct recent_failure *)0)->function)];
    (void)snprintf(request, sizeof(request), "%.*s %.*s", (int)method.len, method.ptr, (int)path.len, path.ptr);
    const struct failure_texts texts = {.class = slice_str(class),
                                        .function = slice_str(request),
                                        .node = slice_str(p->upstream ? p->upstream->node->name : ""),
                                        .request_id = request_id,
                                        .reason = slice_str(reason)};
    recent_failure_add(part_of(p)->o.metrics->failures, &texts);
}

/* force_ssl sends a client in circles if its proxy has ended TLS and does not say so. */
static bool is_redirect_loop(const struct page *p, struct slice headers)
{
    if (!p->scheme_unknown || (p->status != 301 && p->status != 307 && p->status != 308))
        return false;
    struct slice url = http_line_value(headers, SLICE_LIT("location")), path = page_head_path(&p->head);
    url = slice_split(&url, '?');
    return slice_is(slice_split(&url, ':'), "https") && url.len > path.len &&
           slice_eq(slice_drop(url, url.len - path.len), path);
}

static bool shows_credentials(const struct page *p)
{
    const struct slice lines = page_head_lines(&p->head);
    return p->head.has_certificate || http_line_value(lines, SLICE_LIT("cookie")).len ||
           http_line_value(lines, SLICE_LIT("authorization")).len;
}

/* A cookie is not enough: scripts ask whether a visitor is logged in, and most are not. */
static bool rejects_token(const struct page *p)
{
    return p->status == 401 && http_line_value(page_head_lines(&p->head), SLICE_LIT("authorization")).len;
}

/* A page that was answered is no measure of a hang, however long it took. */
static void note_slow_answer(struct page *p)
{
    struct page_app *app = p->app;
    uint64_t now_us = part_of(p)->o.timers->now_us, took_us = now_us - p->asked_us;
    if (2 * took_us < app->slowest_us && now_us - app->slowest_at_us < SLOWEST_KEPT_US)
        return;
    app->slowest_us = took_us > app->slowest_us || 2 * took_us < app->slowest_us ? took_us : app->slowest_us;
    app->slowest_at_us = now_us;
}

static void count_route(struct page *p, struct attempt_end end)
{
    if (!p->has_route)
        return;
    end.client = end.how == OUTCOME_ABANDONED && p->reads_only ? 0 : p->client; /* The route may be a long poll. */
    end.node = p->upstream->node->name;
    end.took_us = p->head_us;
    hosted_count_route(part_of(p)->o.hosted, p->app->index, p->reply.route, &end);
}

static void count_bad_response(struct page *p, struct slice headers)
{
    char reason[64];
    const struct attempt_end end = {.how = p->status < 500 ? OUTCOME_REFUSED : OUTCOME_FAILED, .reason = reason};
    if (p->status < 500 && !shows_credentials(p)) { /* Crawlers and scanners are refused all day. */
        page_count(p, (struct attempt_end){.how = OUTCOME_OK, .is_static = true});
        return;
    }
    (void)snprintf(reason, sizeof(reason), "the application answers with status %u", p->status);
    count_route(p, end);
    page_count(p, end);
    if (p->status >= 500)
        page_list_failure(p, "internal", reason, http_line_value(headers, SLICE_LIT("x-request-id")));
}

/* Any other response is counted at its end, because it may break off. A stream of events may have none. */
void page_count_response(struct page *p, struct slice headers, bool is_whole)
{
    static const char loop[] = "a redirect to the same page by HTTPS; let the proxy send X-Forwarded-Proto";
    p->has_route = p->reply.route.len > 0;
    p->upstream->answered = true;
    p->upstream->node->answered_count++;
    if (p->status >= 500 || p->status == 403 || p->status == 429 || rejects_token(p)) {
        count_bad_response(p, headers);
        return;
    }
    if (p->head_us >= OUTCOME_STEP_US)
        note_slow_answer(p);
    if (is_whole || p->counted)
        count_route(p, (struct attempt_end){.how = OUTCOME_OK});
    else if (p->has_route)
        buf_add(&p->route, p->reply.route.ptr, p->reply.route.len);
    if (is_redirect_loop(p, headers))
        page_count(p, (struct attempt_end){.how = OUTCOME_REFUSED, .reason = loop});
    else if (p->reply.is_event_stream)
        page_count(p, (struct attempt_end){.how = OUTCOME_OK});
}

/* Pages that take long by design, such as long polls, set the measure of a hang. */
static uint64_t slowest_us(const struct page_app *app)
{
    return app->all->o.timers->now_us - app->slowest_at_us < SLOWEST_KEPT_US ? app->slowest_us : 0;
}

static uint64_t overdue_us(const struct page_app *app)
{
    const uint64_t least_us = OVERDUE_LATES * outcome_late_us(app->all->o.metrics->outcomes);
    return 2 * slowest_us(app) > least_us ? 2 * slowest_us(app) : least_us;
}

void page_note_departure(struct page *p)
{
    const struct pages_options *o = &part_of(p)->o;
    if (p->status)
        return;
    metric_inc(o->metrics, METRIC_PAGES_ABANDONED);
    p->was_awaited =
        page_body_has_ended(p) && o->timers->now_us - p->asked_us >= outcome_patience_us(o->metrics->outcomes);
    if (p->was_awaited)
        page_list_failure(p, "timeout", "the client has left after a long wait", SLICE_NONE);
}

static void count_unanswered(struct page *p)
{
    const struct pages_options *o = &part_of(p)->o;
    const uint64_t wait_us = o->timers->now_us - p->asked_us;
    const bool hangs = wait_us >= outcome_late_us(o->metrics->outcomes) && wait_us > slowest_us(p->app);
    if (hangs || p->was_awaited)
        page_count(p, (struct attempt_end){.how = hangs ? OUTCOME_FAILED : OUTCOME_ABANDONED,
                                           .reason = "the application has not answered"});
}

/* An upload that breaks off makes the application raise. Whoever leaves a long poll without news has lost nothing. */
void page_count_abandoned(struct page *p, unsigned status, struct slice headers)
{
    const struct pages_options *o = &part_of(p)->o;
    const bool is_lost = p->was_awaited && !(p->reads_only && (status == 204 || status == 304));
    const struct attempt_end end = {.how = is_lost ? OUTCOME_ABANDONED : OUTCOME_OK,
                                    .reason = "the application answers too late"};
    if (p->status || !page_body_has_ended(p))
        return;
    if (!status) {
        count_unanswered(p);
        return;
    }
    p->has_route = p->reply.route.len > 0;
    p->status = status;
    p->head_us = o->timers->now_us - p->begun_us;
    histogram_add(&o->metrics->time[TIME_PAGE], p->head_us);
    if (status >= 500) {
        metric_inc(o->metrics, METRIC_PAGES_5XX);
        count_bad_response(p, headers);
    } else {
        note_slow_answer(p);
        count_route(p, end);
        page_count(p, end);
    }
    p->status = 0; /* The client has got none. */
}

static uint64_t waited_us(const struct page *p, const struct page_app *app)
{
    return p->app != app || p->status || !p->upstream ? 0 : app->all->o.timers->now_us - p->asked_us;
}

/* A page may be slow by design, so its wait is a failure only if no page at all has succeeded for a window (O-2750). */
void pages_review(struct pages *all, uint32_t application)
{
    static const char reason[] = "the application answers no page";
    const struct page_app *app = &all->apps[application];
    const struct outcomes *o = all->o.metrics->outcomes;
    bool is_silent = false;
    list_each (p, struct page, of_all, &all->requests) {
        if (!page_body_has_ended(p))
            p->asked_us = all->o.timers->now_us;
        if (!o || waited_us(p, app) < outcome_late_us(o))
            continue;
        if (p->response == PAGE_ABANDONED && waited_us(p, app) >= overdue_us(app))
            count_unanswered(p);
        is_silent = is_silent || waited_us(p, app) >= OUTCOME_STEPS * o->step_us;
        if (!p->is_late && p->upstream->node->hosted)
            hosted_note_late_page(p->upstream->node->hosted, p->client, p->begun_us);
        p->is_late = true;
    }
    if (!is_silent || hosted_pages_succeed(all->o.hosted, application))
        return;
    list_each (p, struct page, of_all, &all->requests) {
        if (p->counted || waited_us(p, app) < outcome_late_us(o))
            continue;
        page_count(p, (struct attempt_end){.how = OUTCOME_FAILED, .reason = reason, .late = true});
        page_list_failure(p, "timeout", reason, SLICE_NONE);
    }
}

bool pages_find_overdue(struct pages *all, uint32_t application, struct overdue_pages *to)
{
    const struct page_app *app = &all->apps[application];
    *to = (struct overdue_pages){.after_us = overdue_us(app)};
    list_each (p, struct page, of_all, &all->requests) {
        if (waited_us(p, app) < to->after_us || to->count++)
            continue;
        to->method = page_head_method(&p->head);
        to->path = page_head_path(&p->head);
        to->node = p->upstream->node->name;
    }
    return to->count > 0;
}

void pages_each(const struct pages *all, uint32_t max, shown_page_fn *fn, void *ctx)
{
    if (!all)
        return;
    list_each (p, const struct page, of_all, &all->requests) {
        if (max-- == 0)
            return;
        fn(ctx, &(struct shown_page){.exchange = p->exchange,
                                     .method = page_head_method(&p->head),
                                     .path = page_head_path(&p->head),
                                     .peer = p->peer,
                                     .node = p->upstream ? p->upstream->node->name : NULL,
                                     .begun_us = p->begun_us});
    }
}

void page_note_status(struct page *p, unsigned status)
{
    static const enum metric counters[] = {METRIC_PAGES_2XX, METRIC_PAGES_3XX, METRIC_PAGES_4XX, METRIC_PAGES_5XX};
    const struct pages_options *o = &part_of(p)->o;
    p->status = status;
    metric_inc(o->metrics, counters[status < 600 ? status / 100 - 2 : 3]);
    p->head_us = o->timers->now_us - p->begun_us;
    histogram_add(&o->metrics->time[TIME_PAGE], p->head_us);
}

/* A trusted proxy may be an nginx that follows the header. */
static void warn_of_accel_redirect(const struct page *p, struct slice headers)
{
    if (!http_line_value(headers, SLICE_LIT("x-accel-redirect")).ptr)
        return;
    const struct client_source *from = http_exchange_source(part_of(p)->edge.http, p->exchange);
    if (from && !from->forwarded)
        log_limited(LOG_WARNING, "pages", "a response has X-Accel-Redirect, which only nginx follows",
                    "path=%s hint=\"send the file with Plug.Conn.send_file\"", log_text(page_head_path(&p->head)));
}

void page_note_response(struct page *p, struct slice headers)
{
    warn_of_accel_redirect(p, headers);
    if (!is_on(p->app->set->access_log))
        return;
    struct slice id = http_line_value(headers, SLICE_LIT("x-request-id"));
    buf_printf(&p->logged, "node=%s", p->upstream->node->name);
    if (id.len)
        buf_printf(&p->logged, " request_id=%s", log_long_text(id));
}

void page_log_access(struct page *p)
{
    struct slice method = page_head_method(&p->head);
    const char *source = p->asset.role == ASSET_READS ? "cache" : "none";
    if (!p->logged.len)
        buf_printf(&p->logged, "node=%s", p->upstream ? p->upstream->node->name : source);
    buf_printf(&p->logged, " host=%s", log_text(http_line_value(page_head_lines(&p->head), SLICE_LIT("host"))));
    log_info("pages", "page", "peer=%s method=%.*s path=%s status=%u bytes=%llu duration_ms=%llu %.*s", p->peer,
             (int)method.len, method.ptr, log_long_text(page_head_path(&p->head)),
             p->status ? p->status : STATUS_CLIENT_LEFT, (unsigned long long)p->bytes,
             (unsigned long long)(part_of(p)->o.timers->now_us - p->begun_us) / 1000, (int)p->logged.len,
             (const char *)p->logged.data);
}
