/* outcome_health.c: puts the verdicts on clients' attempts into words (O-162). */
#include "outcome_health.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/outcomes.h"

static const struct {
    const char *what, *before_scope, *remedy;
} words[] = {
    [ATTEMPT_CONNECTION] = {"new connections", "", "The log names their addresses."},
    [ATTEMPT_CONNECT] = {"connects to ", "", "The console lists them."},
    [ATTEMPT_CALLER] = {"requests by HTTP or MCP for the socket ", "", "The console lists them."},
    [ATTEMPT_POLL] = {"polls of ", "", "Check the log and the load balancer."},
    [ATTEMPT_TOPIC] = {"joins on ", "", "Compare the clients' topics with the socket's channels."},
    [ATTEMPT_JOIN] = {"joins of ", " on ", "The console lists them."},
    [ATTEMPT_EVENT] = {"events of ", " on ", "Check the application's log."},
    [ATTEMPT_REQUEST] = {"requests", "", "`beamgate ctl flows` shows what can be called."},
    [ATTEMPT_CALL] = {"calls of ", " of the service ", "The log has their request ids."},
    [ATTEMPT_PAGE] = {"pages of ", "", "The console lists them, and the application's log may say why."},
    [ATTEMPT_CALL_ON_NODE] = {"calls on the node ", "", "Check that node's log."},
    [ATTEMPT_PAGE_ON_NODE] = {"pages on the node ", " of ", "Check that node's log."},
    [ATTEMPT_SOCKET_ON_NODE] = {"connects and joins on the node ", " of ", "Check that node's log."},
};

static bool is_of_node(const struct outcome_verdict *v)
{
    return v->kind >= ATTEMPT_CALL_ON_NODE && v->kind <= ATTEMPT_SOCKET_ON_NODE;
}

static unsigned percent_of(const struct outcome_verdict *v)
{
    return (unsigned)(100 * v->bad / v->total);
}

/* A node is not to blame for what goes as badly on all nodes. */
static bool is_explained(const struct outcomes *all, enum outcome how, const struct outcome_verdict *node)
{
    enum { MARGIN_PERCENT = 20 };
    struct outcome_verdict v;
    for (uint32_t pos = 0; outcome_next_verdict(all, how, &pos, &v);)
        if (!is_of_node(&v) && strcmp(v.reason, node->reason) == 0 && (v.is_error || !node->is_error) &&
            percent_of(&v) + MARGIN_PERCENT >= percent_of(node))
            return true;
    return false;
}

static void report(struct health *h, enum outcome how, const struct outcome_verdict *v)
{
    const struct slice subject = slice_make(&v->key, sizeof(v->key));
    char since[sizeof("00:00:00")] = "";
    struct tm tm;
    time_t since_s = health_wall_s(health_since(h, subject, v->since_us));
    if (gmtime_r(&since_s, &tm))
        (void)strftime(since, sizeof(since), "%H:%M:%S", &tm);
    (v->is_error ? health_error : health_warning)(
        h, subject, "%u %% of the %s%s%s%s %s (%" PRIu64 " of the last %" PRIu64 "), since %s UTC. Most often: %s. %s",
        percent_of(v), words[v->kind].what, v->name, v->scope[0] ? words[v->kind].before_scope : "", v->scope,
        how == OUTCOME_FAILED ? "fail" : "are refused", v->bad, v->total, since, v->reason, words[v->kind].remedy);
}

static void check_outcomes(const struct server *s, struct health *h, enum outcome how)
{
    const struct outcomes *all = s->metrics.outcomes;
    struct outcome_verdict v;
    for (uint32_t pos = 0; all && outcome_next_verdict(all, how, &pos, &v);)
        if (!is_of_node(&v) || !is_explained(all, how, &v))
            report(h, how, &v);
}

void check_failures(const struct server *s, struct health *h)
{
    hosted_review(s->hosted);
    pages_review(s->pages);
    check_outcomes(s, h, OUTCOME_FAILED);
}

void check_refusals(const struct server *s, struct health *h)
{
    check_outcomes(s, h, OUTCOME_REFUSED);
}
