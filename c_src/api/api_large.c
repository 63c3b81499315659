/*
 * api_large.c: formats large items and results on the thread pool. MCP escapes a result or converts it to TOON, which
 * takes milliseconds for each megabyte. One job runs at a time, which bounds the memory of outputs.
 */
#include "api_internal.h"

#include <stdlib.h>
#include <uv.h>

#include "base/blob.h"

struct api_job {
    uv_work_t work;
    uv_sem_t finished;
    struct api_call *call; /* NULL once the API has been freed */
    bool ends_stream;
    struct buf out;
};

static void on_thread(uv_work_t *work)
{
    struct api_job *job = work->data;
    struct api_call *c = job->call;
    if (c->item)
        api_call_put_item(c, c->item->bytes, &job->out);
    else
        (job->ends_stream ? c->format->end : c->format->result)(c, &c->outcome, &job->out);
    uv_sem_post(&job->finished);
}

static void run_next(struct api *api);

static void on_formatted(uv_work_t *work, int status)
{
    struct api_job *job = work->data;
    struct api_call *c = job->call;
    (void)status; /* Nobody cancels it. */
    if (c) {
        c->text = job->out.len ? blob_take(&job->out) : NULL;
        c->done = 0;
        c->out.failed |= !c->text && (job->out.len || !buf_ok(&job->out));
        blob_unref(c->item);
        c->item = NULL;
        api_call_send(c);
        c->endpoint->api->job = NULL;
        run_next(c->endpoint->api);
    }
    uv_sem_destroy(&job->finished);
    buf_fini(&job->out);
    free(job);
}

/* What the call has not sent yet goes before the large text. */
static void run_next(struct api *api)
{
    while (!api->job && !list_empty(&api->unformatted)) {
        struct api_call *c = container_of(list_pop(&api->unformatted), struct api_call, unformatted);
        struct api_job *job = malloc(sizeof(*job));
        if (!job) {
            c->out.failed = true;
            api_call_send(c);
            continue;
        }
        *job = (struct api_job){.call = c, .ends_stream = api_call_ends_stream(c, &c->outcome), .out = c->out};
        buf_init(&c->out, 0);
        job->work.data = api->job = job;
        assert_always(uv_sem_init(&job->finished, 0) == 0);
        assert_always(uv_queue_work(api->o.loop, &job->work, on_thread, on_formatted) == 0);
    }
}

void api_large_format(struct api_call *c)
{
    list_append(&c->endpoint->api->unformatted, &c->unformatted);
    run_next(c->endpoint->api);
}

bool api_large_has(const struct api_call *c)
{
    const struct api_job *job = c->endpoint->api->job;
    return list_linked(&c->unformatted) || (job && job->call == c);
}

void api_large_fini(struct api *api)
{
    if (!api->job)
        return;
    uv_sem_wait(&api->job->finished);
    api->job->call = NULL;
    api->job = NULL;
}
