/*
 * request_admit.c: see request_admit.h. A call needs a place of its function and one of each bound that it fits. It
 * takes all of them or none, so a request that waits for a narrow bound holds nothing of a wide one.
 */
#include "request_admit.h"

#include "request_function.h"
#include "request_queue.h"
#include "request_share.h"
#include "request_wait.h"

enum { WAIT_ONE_IN = 10 /* the part of its timeout for which a call waits */ };

static const struct failure no_memory = {.ending = ENDING_REFUSED, .what = "no memory to count a call"};

static bool is_ruled(const struct request *r)
{
    return is_on(r->gw->o.set.auto_limit) && request_response_type(r) == RESPONSE_SYNC;
}

static void give_back(const struct function_load *f, uint16_t count)
{
    for (uint16_t i = 0; i < count; i++)
        places_give(f->places[i]);
}

/* Takes all places and returns true, or else sets *full to the index of those that have none for the request. */
static bool take_all(struct request *r, bool lets_others_first, uint16_t *full)
{
    const struct function_load *f = r->admission.function;
    for (uint16_t i = 0; i < f->places_count; i++) {
        struct places *p = f->places[i];
        if ((lets_others_first && p->waiting > 0) || !places_take(p)) {
            give_back(f, i);
            *full = i;
            return false;
        }
    }
    r->admission.state = ADMISSION_HOLDS;
    r->admission.held = f->places_count;
    return true;
}

static struct places *awaited(const struct request *r)
{
    return r->admission.function->places[r->admission.awaited];
}

static void stop_waiting(struct request *r)
{
    places_leave(awaited(r), r);
    wait_end_if(r, AWAITS_BOUND);
    r->admission.state = ADMISSION_NONE;
}

static bool wait_for(struct request *r, uint16_t index)
{
    r->admission.awaited = index;
    if (!places_wait(awaited(r), r))
        return false;
    r->admission.state = ADMISSION_WAITS;
    return true;
}

static void refuse(struct request *r)
{
    static const struct failure overloaded = {.ending = ENDING_REFUSED,
                                              .what = "the function is overloaded",
                                              .words = "it runs as many calls as its automatic limit allows"};
    static const struct failure bounded = {.ending = ENDING_REFUSED,
                                           .what = "the function is busy",
                                           .words = "as many calls run as functions[].max_running allows"};
    struct function_load *f = r->admission.function;
    bool is_own = awaited(r) == &f->own;
    places_refuse(awaited(r));
    if (is_own) {
        overload_refused(&f->overload, r->gw->o.timers->now_us);
        function_follow_limit(f);
    }
    r->go_on(r, is_own ? &overloaded : &bounded);
}

/* By now an HTTP caller may have had its 202. */
static void on_waited_too_long(struct timer *t)
{
    struct request *r = waiter_of_timer(t);
    if (request_is_promised(r))
        return;
    stop_waiting(r);
    refuse(r);
}

/* Is gateway.on_turn. A request that lacks other places goes to their queue. */
static bool on_turn(struct request *r)
{
    struct places *p = awaited(r);
    uint16_t full = 0;
    bool has_all = take_all(r, false, &full);
    if (!has_all && full == r->admission.awaited)
        return false;
    (void)queue_next(&p->queue); /* Its asker has had its turn. */
    places_leave(p, r);
    if (has_all) {
        wait_resume(r);
        return true;
    }
    r->admission.state = ADMISSION_NONE;
    if (!wait_for(r, full))
        r->go_on(r, &no_memory);
    return true;
}

void admit_init(struct gateway *gw)
{
    gw->on_turn = on_turn;
}

bool admit_would_wait(const struct request *r)
{
    const struct function_load *f = r->gw->bounds_count > 0 ? function_of(r->gw, r->fc) : NULL;
    for (uint16_t i = 0; f && i < f->places_count; i++)
        if (f->places[i]->waiting > 0 || f->places[i]->taken >= f->places[i]->max)
            return true;
    return false;
}

/* The time counts from the request's arrival, so that an ordered line does not grow behind it. */
static void begin_wait(struct request *r, uint16_t full)
{
    struct timers *timers = r->gw->o.timers;
    uint64_t timeout_ms = r->fc->timeout_ms ? r->fc->timeout_ms : TIMEOUT_INFINITY_MS;
    uint64_t until_us = r->since_us + timeout_ms * 1000 / WAIT_ONE_IN;
    r->admission.awaited = full;
    if (until_us <= timers->now_us && !request_is_promised(r))
        refuse(r);
    else if (!wait_until(r, AWAITS_BOUND, NULL, until_us, on_waited_too_long) || !wait_for(r, full))
        r->go_on(r, &no_memory);
    else
        share_step_back(r);
}

/* A request that has begun again may have its places already. */
void admit_start(struct request *r, go_on_fn *go_on)
{
    struct request_admission *a = &r->admission;
    uint16_t full = 0;
    if (!a->function && (a->function = function_of(r->gw, r->fc)) != NULL)
        a->function->requests++;
    r->go_on = go_on;
    if (!a->function)
        go_on(r, &no_memory);
    else if (a->state == ADMISSION_HOLDS || take_all(r, true, &full))
        go_on(r, NULL);
    else
        begin_wait(r, full);
}

bool admit_is_crowded(const struct request *r)
{
    const struct function_load *f = r->admission.function;
    for (uint16_t i = 0; i < f->places_count; i++)
        if (f->places[i]->waiting > 0 || f->places[i]->taken > f->places[i]->max)
            return true;
    return is_ruled(r) && overload_is_sinking(&f->overload);
}

bool admit_holds_bound(const struct request *r)
{
    return r->admission.state == ADMISSION_HOLDS && r->admission.held > 1; /* The first is the function's own. */
}

bool admit_retry(struct request *r)
{
    uint16_t full = 0;
    return take_all(r, true, &full);
}

void admit_release(struct request *r)
{
    if (r->admission.state != ADMISSION_HOLDS)
        return;
    r->admission.state = ADMISSION_NONE;
    give_back(r->admission.function, r->admission.held);
}

void admit_forget(struct request *r)
{
    if (r->admission.state == ADMISSION_WAITS)
        stop_waiting(r);
    admit_release(r);
    if (r->admission.function)
        r->admission.function->requests--;
    r->admission = (struct request_admission){0};
}

void admit_note_sent(struct request *r)
{
    struct function_load *f = r->admission.function;
    r->admission.is_watched = is_ruled(r);
    if (!r->admission.is_watched)
        return;
    overload_sent(&f->overload, r->gw->o.timers->now_us);
    function_follow_limit(f);
}

void admit_note_end(struct request *r, enum overload_end end)
{
    struct function_load *f = r->admission.function;
    if (!r->admission.is_watched)
        return;
    const struct overload_call call = {end, r->tries.called_us, asker_client(r->asker)};
    overload_ended(&f->overload, &call, r->gw->o.timers->now_us);
    r->admission.is_watched = false;
    function_follow_limit(f);
}
