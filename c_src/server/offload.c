/* offload.c: runs the conversions of large results on libuv's thread pool. */
#include "offload.h"

#include "server_state.h"

static void on_thread(uv_work_t *work)
{
    struct offloaded *job = work->data;
    job->run(job);
}

static void on_loop(uv_work_t *work, int status)
{
    struct offloaded *job = work->data;
    (void)status; /* Nobody cancels it. */
    job->done(job);
}

/* libuv refuses only a job without a function. */
static void offload(void *ctx, struct offloaded *job)
{
    struct server *s = ctx;
    s->conversion.data = job;
    assert_always(uv_queue_work(&s->loop, &s->conversion, on_thread, on_loop) == 0);
}

static struct blob *packet(void *ctx)
{
    const struct server *s = ctx;
    return cluster_large_packet(s->cluster);
}

struct large_ops offload_ops(struct server *s)
{
    return (struct large_ops){.ctx = s, .from_bytes = LARGE_PACKET_BYTES, .offload = offload, .packet = packet};
}
