/*
 * request_held.c: see request_held.h. A held value counts against the memory quota of the request's client.
 *
 * Large results are converted to JSON on another thread. A conversion takes some milliseconds for each megabyte, and
 * only reads bytes that never change, so it can safely leave the event loop. That thread also builds the frames
 * for the client.
 *
 * Only one job runs at a time, which limits the memory for its output. The waiting values count against their clients'
 * quotas, and the clients are served round-robin.
 *
 * Invariants: a job is either in conversions.queue or is conversions.running. While it runs, the other thread touches
 * only its `work` member, and the event loop only the other members. If its request or even the gateway ends meanwhile,
 * the job is freed when it is done.
 */
#include "request_held.h"

#include <stdlib.h>

#include "../quotas/request_pace.h"
#include "../quotas/request_share.h"
#include "../record/request_state.h"
#include "base/blob.h"
#include "request_backlog.h"
#include "request_structs.h"

struct large {
    struct blob *blob;
    struct slice value;
    struct conversion *job; /* the value's conversion, while that is queued or running; otherwise NULL */
};

/* All conversions. */
struct conversions {
    struct list queue;
    struct conversion *running; /* the one on the other thread; NULL: none */
};

/* The part of a conversion that the other thread reads and writes. */
struct work {
    struct response resp;
    struct buf request_id;
    struct push_form form;
    struct term_structs structs;
    unsigned overrides;   /* the result for structs.overridden, looked up in advance on the event loop */
    bool overrides_asked; /* whether the conversion has used `overrides` */
    struct buf text;
    size_t json_bytes;
    void *frames;
    int rc;
    struct err error;
};

struct conversion {
    struct offloaded offloaded;
    struct list queue;
    struct gateway *gw;      /* NULL once the gateway has been freed */
    struct request *request; /* NULL once the request has ended */
    uint64_t round;          /* the round in which the job runs; each client has one job in each round */
    struct blob *value;
    struct blob *texts; /* the structs' JSON from the node, when the value is converted for the second time */
    bool finished;
    struct work work;
};

/* ---- the other thread ---- */

static unsigned overridden(void *ctx)
{
    struct work *w = ctx;
    w->overrides_asked = true;
    return w->overrides;
}

/* Writes the Response as JSON. In the first chunk of a stream, the result is itself a whole Response, which is written
 * first (E-146). */
static int put_response(struct work *w)
{
    const struct response nested = {.result_term = w->resp.nested_term};
    struct response resp = w->resp;
    struct buf json;
    int rc = BG_OK;
    buf_init(&json, w->text.limit);
    if (nested.result_term.len)
        rc = response_put(&json, buf_slice(&w->request_id), &nested, &w->structs, &w->error);
    resp.result_json = buf_slice(&json);
    if (rc == BG_OK)
        rc = response_put(&w->text, buf_slice(&w->request_id), &resp, &w->structs, &w->error);
    buf_fini(&json);
    return rc;
}

static int put_frames(struct work *w)
{
    buf_add_slice(&w->text, buf_slice(&w->form.head));
    int rc = put_response(w);
    if (rc != BG_OK)
        return rc;
    w->json_bytes = w->text.len - w->form.head.len;
    buf_add_slice(&w->text, buf_slice(&w->form.tail));
    w->frames = buf_ok(&w->text) ? w->form.pack(&w->form, buf_slice(&w->text)) : NULL;
    return w->frames ? BG_OK : err_set(&w->error, BG_ELIMIT, 0, "it is more than the client has room for");
}

static int put_result(struct work *w)
{
    const struct term_to_json_options options = {.structs = &w->structs};
    int rc = term_to_json(w->resp.nested_term.len ? w->resp.nested_term : w->resp.result_term, &w->text, &options,
                          &w->error);
    w->json_bytes = w->text.len;
    return rc;
}

static void convert(struct offloaded *offloaded)
{
    struct work *w = &container_of(offloaded, struct conversion, offloaded)->work;
    w->rc = w->form.pack ? put_frames(w) : put_result(w);
    if (!buf_ok(&w->text) && w->rc != BG_EMORE)
        w->rc = err_set(&w->error, BG_ELIMIT, 0, "it is larger than requests.max_result_bytes");
    if (w->form.pack || w->rc != BG_OK)
        buf_fini(&w->text);
}

/* ---- the queue ---- */

static void conversion_free(struct conversion *c)
{
    struct work *w = &c->work;
    struct buf *const bufs[] = {&w->request_id, &w->form.head, &w->form.tail, &w->structs.found, &w->text};
    for (size_t i = 0; i < ARRAY_SIZE(bufs); i++)
        buf_fini(bufs[i]);
    free(w->frames);
    blob_unref(c->value);
    blob_unref(c->texts);
    list_remove(&c->queue);
    free(c);
}

static void run_next(struct gateway *gw)
{
    if (gw->conversions->running || list_empty(&gw->conversions->queue))
        return;
    gw->conversions->running = container_of(list_pop(&gw->conversions->queue), struct conversion, queue);
    gw->o.large.offload(gw->o.large.ctx, &gw->conversions->running->offloaded);
}

static void leave_job(struct request *r);

/* Takes results off the front of the queue if their client has meanwhile fallen behind with reading. They wait for the
 * client, and are converted later (E-013). */
static void put_off_for_full_clients(struct gateway *gw)
{
    while (!list_empty(&gw->conversions->queue)) {
        struct request *r = container_of(gw->conversions->queue.next, struct conversion, queue)->request;
        if (r->held.kind != HELD_RESULT || !pace_is_full(r))
            return;
        if (!pace_wait(r, r->go_on))
            return;
        leave_job(r);
    }
}

static void on_converted(struct offloaded *offloaded)
{
    struct conversion *c = container_of(offloaded, struct conversion, offloaded);
    struct gateway *gw = c->gw;
    c->finished = true;
    if (c->request)
        c->request->go_on(c->request, NULL);
    assert_always(!c->request); /* By now the request has either taken the output or ended. */
    conversion_free(c);
    if (!gw)
        return;
    gw->conversions->running = NULL;
    put_off_for_full_clients(gw);
    run_next(gw);
}

/* Queues the job so that clients take turns. It belongs to the round after its client's last job, and goes behind all
 * other jobs of that round. */
static void enqueue(struct gateway *gw, struct conversion *c)
{
    struct list *before = &gw->conversions->queue;
    const struct conversion *running = gw->conversions->running;
    if (running)
        c->round = running->round + (running->request && running->request->asker == c->request->asker);
    for (struct list *it = gw->conversions->queue.next; it != &gw->conversions->queue; it = it->next) {
        const struct conversion *other = container_of(it, struct conversion, queue);
        if (other->request->asker == c->request->asker)
            c->round = other->round + 1;
    }
    while (before->prev != &gw->conversions->queue &&
           container_of(before->prev, struct conversion, queue)->round > c->round)
        before = before->prev;
    list_append(before, &c->queue);
    run_next(gw);
}

/* ---- the value ---- */

/* Stores a large value in request.large, without a copy where large_blob() allows that. Returns false without memory.
 */
static bool large_keep(struct request *r, struct slice bytes)
{
    struct blob *blob = large_blob(r->gw, &bytes);
    r->large = blob ? malloc(sizeof(*r->large)) : NULL;
    if (!r->large) {
        blob_unref(blob);
        return false;
    }
    *r->large = (struct large){.blob = blob, .value = bytes};
    share_attach(r, 0, blob->bytes.len);
    return true;
}

/* Returns the value that large_keep() has stored. */
static struct slice large_value(const struct request *r)
{
    return r->large->value;
}

bool large_is_converting(const struct request *r)
{
    return r->large && r->large->job;
}

static void leave_job(struct request *r)
{
    struct conversion *c = r->large->job;
    r->large->job = NULL;
    wait_end_if(r, AWAITS_CONVERSION);
    if (c && c == r->gw->conversions->running)
        c->request = NULL;
    else if (c)
        conversion_free(c);
}

void large_forget(struct request *r)
{
    if (!r->large)
        return;
    leave_job(r);
    share_attach(r, r->large->blob->bytes.len, 0);
    blob_unref(r->large->blob);
    free(r->large);
    r->large = NULL;
}

bool held_keep_large(struct request *r, enum held_kind kind, struct slice bytes)
{
    assert_always(!answer_is_held(r));
    if (!share_has_memory(r, bytes.len) || !large_keep(r, bytes))
        return false;
    r->held.kind = kind;
    share_weigh(r);
    return true;
}

bool held_keep(struct request *r, enum held_kind kind, struct slice bytes)
{
    assert_always(!answer_is_held(r));
    if (large_is(r->gw, bytes) && held_keep_large(r, kind, bytes))
        return true;
    if (!share_has_memory(r, bytes.len))
        return false;
    /* Reserve one byte more, so that even an empty value has an address. A Response whose error pointer is NULL counts
     * as a success, so an error with an empty text would otherwise turn into one. */
    if (!buf_reserve(&r->held.bytes, bytes.len + 1)) {
        buf_fini(&r->held.bytes);
        return false;
    }
    buf_add_slice(&r->held.bytes, bytes);
    r->held.kind = kind;
    share_weigh(r);
    return true;
}

bool held_keep_response(struct request *r, const struct response *resp)
{
    if (!resp->error.ptr)
        return held_keep(r, HELD_RESULT, resp->result_term);
    r->held.failure = resp->failure;
    r->held.can_retry = resp->can_retry;
    return held_keep(r, HELD_ERROR, resp->error);
}

struct slice held_value(const struct request *r)
{
    return r->large ? large_value(r) : buf_slice(&r->held.bytes);
}

struct response held_response(const struct request *r)
{
    if (r->held.kind == HELD_RESULT)
        return (struct response){.result_term = held_value(r)};
    return (struct response){.error = held_value(r), .can_retry = r->held.can_retry, .failure = r->held.failure};
}

void held_forget(struct request *r)
{
    r->held.kind = HELD_NOTHING;
    buf_fini(&r->held.bytes);
    large_forget(r);
    share_weigh(r);
}

/* ---- pushing ---- */

/* Gives the job what it needs to write structs. In the second pass, the structs' JSON lies in the packet that is being
 * delivered, so the job must keep a reference to it. Returns false without memory. */
static bool take_structs(struct conversion *c, struct request *r)
{
    const struct term_structs *structs = structs_of(r->gw);
    struct work *w = &c->work;
    w->structs = (struct term_structs){
        .known = structs->known, .overridden = overridden, .ctx = w, .plain_decimals = structs->plain_decimals};
    w->overrides = structs->overridden(structs->ctx);
    if (!structs->known)
        return true;
    struct slice texts = structs_json(r->gw);
    c->texts = large_blob(r->gw, &texts);
    json_iter_init(&w->structs.text, texts);
    return c->texts != NULL;
}

static int begin(struct request *r, const struct response *resp, struct slice term)
{
    struct gateway *gw = r->gw;
    struct conversion *c = malloc(sizeof(*c));
    if (!c)
        return BG_EGONE;
    *c = (struct conversion){.offloaded = {convert, on_converted}, .gw = gw, .request = r, .work.resp = *resp};
    struct work *w = &c->work;
    list_init(&c->queue);
    c->value = blob_keep(r->large->blob, &term);
    buf_add_slice(&w->request_id, request_text(r, r->request_id));
    if (!gw->o.client.push_form(gw->o.client.ctx, r->channel, &w->form) || !buf_ok(&w->request_id) ||
        !buf_ok(&w->form.head) || !buf_ok(&w->form.tail) || !take_structs(c, r)) {
        structs_need_no_overrides(r);
        conversion_free(c);
        return BG_EGONE;
    }
    buf_init(&w->text, w->form.head.len + gw->o.set.max_result_bytes + w->form.tail.len);
    r->large->job = c;
    wait_begin(r, AWAITS_CONVERSION, NULL);
    enqueue(gw, c);
    return PUSH_LATER;
}

/* Moves the structs that the first pass has found to structs_of(), where structs_ask() expects them after a
 * conversion on the event loop. */
static void give_structs(struct gateway *gw, struct work *w)
{
    buf_fini(&structs_of(gw)->found);
    structs_of(gw)->found = w->structs.found;
    structs_of(gw)->count = w->structs.count;
    buf_init(&w->structs.found, 0);
}

static int deliver(struct request *r, struct work *w, struct err *e)
{
    const struct client_ops *client = &r->gw->o.client;
    if (!w->overrides_asked)
        structs_need_no_overrides(r);
    if (w->rc == BG_EMORE)
        give_structs(r->gw, w);
    if (w->rc != BG_OK)
        return err_set(e, w->rc, 0, "%s", w->error.text);
    if (w->frames) {
        client->push_packed(client->ctx, r->channel, w->frames);
        w->frames = NULL;
        return BG_OK;
    }
    struct response resp = {.result_json = buf_slice(&w->text), .async = w->resp.async, .has_more = w->resp.has_more};
    resp.large = blob_take(&w->text);
    int rc = client->take(client->ctx, r->channel, buf_slice(&w->request_id), &resp, NULL);
    blob_unref(resp.large);
    return rc == BG_OK || rc == BG_EGONE ? BG_OK : err_set(e, rc, 0, "it is more than the client has room for");
}

int large_push(struct request *r, const struct response *resp, size_t *bytes, struct err *e)
{
    struct slice term = resp->nested_term.len ? resp->nested_term : resp->result_term;
    struct conversion *c = r->large->job;
    if (!term.len || !blob_has(r->large->blob, term) || !r->gw->o.client.push_form)
        return BG_EGONE;
    if (!c)
        return structs_have_failed(r) ? BG_EMORE : begin(r, resp, term);
    assert_always(c->finished);
    leave_job(r);
    *bytes = c->work.json_bytes;
    return deliver(r, &c->work, e);
}

bool conversions_init(struct gateway *gw)
{
    struct conversions *all = calloc(1, sizeof(*all));
    if (!all)
        return false;
    list_init(&all->queue);
    gw->conversions = all;
    return true;
}

void conversions_fini(struct gateway *gw)
{
    if (gw->conversions->running) /* It frees itself when it is done. */
        gw->conversions->running->gw = NULL;
    free(gw->conversions);
}
