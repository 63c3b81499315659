/*
 * route_decision.c: see route_decision.h. A request waits at most twice for each release's nodes function: once for any
 * answer, and once for an answer that was requested after the request arrived. So calls that later requests trigger
 * cannot prolong its wait.
 */
#include "functions/routes/route_decision.h"

enum { SLOW_US = 500000 /* how long a request waits for one release's answer if another release has answered */ };

static bool has_joined_question(const struct route_facts *f, const struct release_facts *r)
{
    return r->cached.question != QUESTION_NONE && r->cached.question_tick <= f->search.asked_tick;
}

static bool has_sound_release(const struct route_facts *f)
{
    for (uint32_t i = 0; i < f->releases_count; i++)
        if (f->releases[i].has_sound_node)
            return true;
    return f->has_lists;
}

/* Returns whether the request needs a new answer from this release. A release whose nodes are all down or unresponsive
 * is asked only if no other release has a healthy node. */
static bool wants_answer(const struct route_facts *f, const struct release_facts *r)
{
    if (r->cached.is_own || (!r->has_sound_node && has_sound_release(f)))
        return false;
    bool has_ended_since = r->cached.ended_tick > f->search.began_tick;
    if (f->need == NEED_NODES)
        return !has_ended_since && (!r->cached.is_fresh || has_joined_question(f, r));
    bool was_asked_since = r->cached.asked_tick > f->search.began_tick;
    bool has_failed_since = has_ended_since && r->cached.failure != NODES_NO_FAILURE;
    return !was_asked_since && !has_failed_since;
}

static bool expects_answer(const struct route_facts *f, const struct release_facts *r)
{
    return r->cached.question != QUESTION_NONE && wants_answer(f, r);
}

/* Returns whether the request must wait for the oldest release's answer. If that release keeps state by a key, a
 * request that went on without its nodes would miss the state. After one timeout waiting no longer helps, because the
 * requests that waited then have already gone elsewhere. */
static bool lacks_oldest(const struct route_facts *f)
{
    const struct release_facts *oldest = &f->releases[0];
    bool is_wait_over = oldest->cached.list || oldest->has_common_answer || oldest->cached.has_failed_keys;
    return f->oldest_keeps_keys && oldest->has_sound_node && !is_wait_over;
}

static bool can_do_without_slow_releases(const struct route_facts *f)
{
    if (f->has_lists)
        return true;
    for (const struct release_facts *r = f->releases; r < f->releases + f->releases_count; r++)
        if (r->has_sound_node && r->cached.list && !expects_answer(f, r))
            return !lacks_oldest(f);
    return false;
}

static bool is_slow(const struct route_facts *f, const struct release_facts *r)
{
    return f->now_us >= r->cached.question_us + SLOW_US;
}

static bool is_awaited_although_slow(const struct route_facts *f, const struct release_facts *r)
{
    if (!expects_answer(f, r))
        return false;
    bool is_only_hope = f->need == NEED_USABLE_NODE && r->cached.question != QUESTION_OVERDUE;
    return is_only_hope || !can_do_without_slow_releases(f);
}

/* A request can wait for only one answer at a time. So the wait is limited to SLOW_US, after which the request checks
 * whether another release has answered. */
static struct route_decision await_answer(const struct route_facts *f, uint32_t release)
{
    const struct release_facts *r = &f->releases[release];
    uint64_t from_us = is_slow(f, r) ? f->now_us : r->cached.question_us;
    uint64_t until_us = from_us + SLOW_US < f->search.deadline_us ? from_us + SLOW_US : f->search.deadline_us;
    return (struct route_decision){ROUTE_AWAIT_ANSWER, release, until_us};
}

static bool knows_nodes(const struct route_facts *f)
{
    for (uint32_t i = 0; i < f->releases_count; i++)
        if (f->releases[i].cached.list || f->releases[i].has_common_answer)
            return true;
    return f->has_lists;
}

struct route_decision route_decide(const struct route_facts *f)
{
    bool has_time = f->now_us < f->search.deadline_us;
    for (uint32_t i = 0; has_time && i < f->releases_count; i++)
        if (wants_answer(f, &f->releases[i]) && !f->releases[i].was_asked)
            return (struct route_decision){.verdict = ROUTE_ASK, .release = i};
    for (uint32_t i = 0; has_time && i < f->releases_count; i++)
        if (expects_answer(f, &f->releases[i]) && !is_slow(f, &f->releases[i]))
            return await_answer(f, i);
    for (uint32_t i = 0; has_time && i < f->releases_count; i++)
        if (is_awaited_although_slow(f, &f->releases[i]))
            return await_answer(f, i);
    return (struct route_decision){.verdict = knows_nodes(f) ? ROUTE_CALL : ROUTE_REFUSE};
}
