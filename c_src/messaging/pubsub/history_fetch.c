/*
 * history_fetch.c: fetches another gateway's histories at the start, and serves our own. One question is under way at a
 * time. A copy fills the time before our last gap, so it begins again if a new gap comes up meanwhile, as when another
 * node is met.
 */
#include "messaging/pubsub/history_fetch.h"

#include <stdlib.h>

#include "base/log.h"
#include "edge/topics/history_copy.h"

#define PART "history" /* among gateways; only those with histories have it */
#define LOOK_US UINT64_C(100000)
#define ANSWER_US UINT64_C(1000000)
#define PATIENCE_US UINT64_C(5000000)

struct history_fetch {
    struct history_fetch_options o;
    struct timer timer;
    uint64_t started_us;
    uint64_t asked_us; /* 0: no question is under way */
    uint64_t gap;      /* that the pages so far have filled */
    bool over;
    char from[NODE_NAME_MAX + 1]; /* the gateway that is asked */
};

static void finish(struct history_fetch *f)
{
    f->over = true;
    f->asked_us = 0;
    timer_disarm(f->o.timers, &f->timer);
}

/* Messages are {Tag, Term}. The tag of an answer is that of its question: the time when it was asked. */
static void begin_message(struct buf *out, uint64_t tag)
{
    buf_init(out, 0);
    term_put_tuple(out, 2);
    term_put_int(out, (int64_t)tag);
}

static void ask(struct history_fetch *f, uint64_t cursor)
{
    struct buf out;
    begin_message(&out, f->o.timers->now_us);
    history_copy_ask(f->o.topics, cursor, &out);
    f->gap = f->o.topics->histories.gap;
    bool sent = buf_ok(&out) && gateways_send_to(f->o.gateways, slice_str(f->from), PART, buf_slice(&out));
    f->asked_us = sent ? f->o.timers->now_us : 0;
    buf_fini(&out);
}

static void on_page(struct history_fetch *f, struct slice page)
{
    uint64_t cursor = 0;
    enum history_page result = history_copy_take(f->o.topics, page, f->asked_us, &cursor);
    f->asked_us = 0;
    if (f->gap != f->o.topics->histories.gap)
        return;
    if (result == PAGE_MORE) {
        ask(f, cursor);
    } else if (result == PAGE_LAST) {
        log_info("server", "histories fetched from another gateway", "node=%s bytes=%zu", f->from,
                 f->o.topics->histories.used);
        finish(f);
    }
}

static void answer(struct history_fetch *f, struct slice node, uint64_t tag, struct slice question)
{
    struct buf out;
    begin_message(&out, tag);
    if (history_copy_answer(f->o.topics, question, &out) && buf_ok(&out))
        (void)gateways_send_to(f->o.gateways, node, PART, buf_slice(&out)); /* it asks again */
    buf_fini(&out);
}

static void on_message(void *ctx, struct slice node, struct slice msg)
{
    struct history_fetch *f = ctx;
    struct term_reader r = term_reader(msg);
    struct slice term;
    uint32_t arity;
    int64_t tag;
    if (term_read_tuple(&r, &arity) != BG_OK || arity != 2 || term_read_int(&r, &tag) != BG_OK ||
        term_read_last(&r, &term) != BG_OK)
        return;
    r = term_reader(term);
    if (term_read_tagged(&r, "fetch", &arity) == BG_OK)
        answer(f, node, (uint64_t)tag, term);
    else if (f->asked_us && f->asked_us == (uint64_t)tag && slice_is(node, f->from))
        on_page(f, term);
}

/* Picks any gateway with histories, so that one that cannot help is not asked again and again. */
static bool choose_gateway(struct history_fetch *f)
{
    struct slice node;
    uint32_t seen = 0;
    for (size_t pos = 0; gateways_next_node(f->o.gateways, &pos, &node);)
        if (gateways_has(f->o.gateways, node, PART) && random_u64() % ++seen == 0)
            slice_cstr(node, f->from, sizeof(f->from));
    return seen > 0;
}

static void on_timer(struct timer *t)
{
    struct history_fetch *f = container_of(t, struct history_fetch, timer);
    uint64_t now = f->o.timers->now_us;
    if (now - f->started_us > PATIENCE_US || timer_arm_in(f->o.timers, t, LOOK_US) != BG_OK) {
        if (f->from[0])
            log_info("server", "starting without all histories of other gateways", "asked=%s", f->from);
        finish(f);
    } else if (!f->asked_us || now - f->asked_us > ANSWER_US) {
        if (choose_gateway(f))
            ask(f, 0);
        else if (gateways_none_to_come(f->o.gateways, f->o.nodes, WAIT_FOR_FIRST_ATTEMPT))
            finish(f);
    }
}

struct history_fetch *history_fetch_new(const struct history_fetch_options *o, struct err *e)
{
    struct history_fetch *f = calloc(1, sizeof(*f));
    if (f) {
        f->o = *o;
        f->started_us = o->timers->now_us;
        f->timer.fn = on_timer;
    }
    if (f && timer_arm_in(o->timers, &f->timer, LOOK_US) == BG_OK &&
        gateways_listen(o->gateways, PART, on_message, NULL, f) == BG_OK)
        return f;
    err_set(e, BG_ENOMEM, 0, "no memory to fetch histories");
    history_fetch_free(f);
    return NULL;
}

void history_fetch_free(struct history_fetch *f)
{
    if (f)
        timer_disarm(f->o.timers, &f->timer);
    free(f);
}

bool history_fetch_is_over(const struct history_fetch *f)
{
    return !f || f->over;
}
