/*
 * page_gzip.c: compresses the text files of the cache, once each and in a thread (U-2801).
 *
 * A page waits for its file to be compressed, so what a client gets does not depend on who came first. One file is
 * compressed at a time, which leaves the other threads to DNS and to large results.
 */
#include "page.h"

#include <stdlib.h>

#include "base/text.h"
#include "codec/http/gzip.h"

enum { RESUMED_MAX = 32 }; /* pages that go on in one turn */

struct gzip_job {
    uv_work_t work;
    struct pages *all;       /* NULL once the part has ended */
    struct asset_body *body; /* held */
    struct buf plain;        /* a copy, since the cache may end before the thread does */
    struct buf packed;
};

static void compress_in_thread(uv_work_t *work)
{
    struct gzip_job *job = container_of(work, struct gzip_job, work);
    if (buf_ok(&job->plain))
        gzip_compress(buf_slice(&job->plain), &job->packed);
    buf_fini(&job->plain);
}

static void on_compressed(uv_work_t *work, int status)
{
    struct gzip_job *job = container_of(work, struct gzip_job, work);
    (void)status;
    if (job->all) {
        asset_body_set_gzip(job->body, &job->packed);
        asset_body_release(job->body);
        job->all->gzip_job = NULL;
        timer_arm_in(job->all->o.timers, &job->all->compressed, 0);
    }
    buf_fini(&job->packed);
    free(job);
}

static void start_job(struct pages *all, struct asset_body *body)
{
    struct gzip_job *job = all->gzip_job = malloc(sizeof(*job));
    if (!job) {
        asset_body_set_gzip(body, &(struct buf){0});
        return;
    }
    *job = (struct gzip_job){.all = all, .body = asset_body_hold(body)};
    buf_add_slice(&job->plain, asset_body_bytes(body));
    assert_always(uv_queue_work(all->o.loop, &job->work, compress_in_thread, on_compressed) == 0);
}

void page_gzip_consider(struct page *p, struct slice lines, size_t length)
{
    if (p->asset.coding != ASSET_GZIP_ACCEPTED || !asset_is_compressible(lines, length))
        return;
    buf_add_slice(&p->asset.withheld_lines, lines);
    if (buf_ok(&p->asset.withheld_lines))
        p->asset.coding = ASSET_GZIP_AWAITED;
}

/* Without Vary, a CDN would give the plain answer to all. */
struct slice page_gzip_plain_lines(const struct page *p, size_t length)
{
    struct buf *lines = &part_of(p)->text;
    bool has_variant = asset_is_compressible(buf_slice(lines), length);
    if (has_variant && !slice_begins_nocase(http_line_value(buf_slice(lines), SLICE_LIT("vary")), "accept-encoding"))
        buf_puts(lines, "vary: accept-encoding\r\n");
    return buf_slice(lines);
}

/* Returns false if the page must wait. Otherwise it may be gone. */
static bool try_to_respond(struct page *p)
{
    struct pages *all = part_of(p);
    struct slice lines = buf_slice(&p->asset.withheld_lines);
    if (!asset_body_tried_gzip(p->asset.body) && !all->gzip_job)
        start_job(all, p->asset.body);
    if (!asset_body_tried_gzip(p->asset.body))
        return false;
    list_remove(&p->waiting);
    buf_reset(&all->text);
    asset_put_gzip_lines(lines, &all->text);
    bool has_gzip = asset_body_gzip(p->asset.body).len > 0 && buf_ok(&all->text);
    p->asset.coding = has_gzip ? ASSET_GZIP : ASSET_UNCHANGED;
    page_respond_kept(p, has_gzip ? buf_slice(&all->text) : lines);
    return true;
}

void page_gzip_respond(struct page *p)
{
    if (!try_to_respond(p))
        list_append(&part_of(p)->awaiting_gzip, &p->waiting);
}

void page_gzip_resume(struct timer *t)
{
    struct pages *all = container_of(t, struct pages, compressed);
    struct list *it, *next;
    unsigned resumed = 0;
    list_each_safe (it, next, &all->awaiting_gzip) {
        resumed += try_to_respond(container_of(it, struct page, waiting));
        if (resumed == RESUMED_MAX) {
            timer_arm_in(all->o.timers, t, 0);
            return;
        }
    }
}

void page_gzip_end(struct pages *all)
{
    timer_disarm(all->o.timers, &all->compressed);
    if (!all->gzip_job)
        return;
    asset_body_release(all->gzip_job->body);
    all->gzip_job->all = NULL;
}
