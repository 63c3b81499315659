/* page_report.c: tells metrics, health, the console and the access log how pages end. */
#include "base/recent_failures.h"
#include "base/text.h"
#include "page.h"

#include <stdio.h>

enum { STATUS_CLIENT_LEFT = 499 };

void page_count(struct page *p, struct attempt_end end)
{
    struct pages *all = part_of(p);
    if (p->counted)
        return;
    p->counted = true;
    end.client = p->client;
    end.took_us = p->status ? p->head_us : all->o.timers->now_us - p->begun_us;
    hosted_count_page(all->o.hosted, p->app->index, p->upstream ? p->upstream->node->hosted : NULL, &end);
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

static struct slice header_in(struct slice headers, const char *name)
{
    while (headers.len) {
        struct slice line = slice_split(&headers, '\n');
        if (slice_eq_nocase(slice_split(&line, ':'), slice_str(name)))
            return http_trim(slice_make(line.ptr, line.len ? line.len - 1 : 0));
    }
    return SLICE_NONE;
}

/* force_ssl sends a client in circles if its proxy has ended TLS and does not say so. */
static bool is_redirect_loop(const struct page *p, struct slice headers)
{
    if (!p->scheme_unknown || (p->status != 301 && p->status != 307 && p->status != 308))
        return false;
    struct slice url = header_in(headers, "location"), path = page_head_path(&p->head);
    url = slice_split(&url, '?');
    return slice_is(slice_split(&url, ':'), "https") && url.len > path.len &&
           slice_eq(slice_drop(url, url.len - path.len), path);
}

/* Any other response is counted at its end, because it may break off. A stream of events may have none. */
void page_count_response(struct page *p, struct slice headers)
{
    static const char loop[] = "a redirect to the same page by HTTPS; let the proxy send X-Forwarded-Proto";
    char reason[64];
    if (is_redirect_loop(p, headers))
        page_count(p, (struct attempt_end){.how = OUTCOME_REFUSED, .reason = loop});
    if (p->status < 500 && p->status != 403 && p->status != 429) {
        if (p->reply.is_event_stream)
            page_count(p, (struct attempt_end){.how = OUTCOME_OK});
        return;
    }
    (void)snprintf(reason, sizeof(reason), "the application answers with status %u", p->status);
    page_count(p, (struct attempt_end){.how = p->status < 500 ? OUTCOME_REFUSED : OUTCOME_FAILED, .reason = reason});
    if (p->status >= 500)
        page_list_failure(p, "internal", reason, header_in(headers, "x-request-id"));
}

void pages_review(struct pages *all)
{
    static const char reason[] = "the application does not answer";
    if (!all)
        return;
    list_each (p, struct page, of_all, &all->requests) {
        if (!page_body_has_ended(p))
            p->asked_us = all->o.timers->now_us;
        if (p->status || p->counted || !p->upstream ||
            all->o.timers->now_us - p->asked_us < outcome_late_us(all->o.metrics->outcomes))
            continue;
        page_count(p, (struct attempt_end){.how = OUTCOME_FAILED, .reason = reason, .late = true});
        page_list_failure(p, "timeout", reason, SLICE_NONE);
        log_limited(LOG_WARNING, "pages", "a page still has no answer", "path=%s node=%s waited_ms=%llu",
                    log_text(page_head_path(&p->head)), p->upstream->node->name,
                    (unsigned long long)(all->o.timers->now_us - p->asked_us) / 1000);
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

void page_log_access(const struct page *p)
{
    struct slice method = page_head_method(&p->head);
    const char *source = p->response == PAGE_CACHED ? "cache" : "none";
    log_info("pages", "page", "peer=%s method=%.*s path=%s status=%u bytes=%llu duration_ms=%llu node=%s", p->peer,
             (int)method.len, method.ptr, log_long_text(page_head_path(&p->head)),
             p->status ? p->status : STATUS_CLIENT_LEFT, (unsigned long long)p->bytes,
             (unsigned long long)(part_of(p)->o.timers->now_us - p->begun_us) / 1000,
             p->upstream ? p->upstream->node->name : source);
}
