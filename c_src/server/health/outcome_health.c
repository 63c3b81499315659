/*
 * outcome_health.c: puts the verdicts on clients' attempts into words (O-162).
 *
 * A node is named only if most of its attempts fail, and if no function, route or application fails about as often for
 * the same reason: within 20 points, or three standard deviations.
 */
#include "outcome_health.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/outcomes.h"
#include "codec/json/json.h"
#include "load_health.h"

/* A row is called: what, its name, before_scope, its scope. */
static const struct {
    const char *what, *before_scope, *remedy;
    bool is_code; /* whether the name stands in backticks */
} words[] = {
    [ATTEMPT_CONNECTION] = {"new connections", "", "The log names their addresses.", false},
    [ATTEMPT_CONNECT] = {"connects to ", "", "The console lists them.", false},
    [ATTEMPT_CALLER] = {"requests by HTTP or MCP for the socket ", "", "The console lists them.", false},
    [ATTEMPT_POLL] = {"polls of ", "", "Check the log and the load balancer.", false},
    [ATTEMPT_TOPIC] = {"joins on ", "", "Compare the clients' topics with the socket's channels.", false},
    [ATTEMPT_JOIN] = {"joins of ", " on ", "The console lists them.", true},
    [ATTEMPT_EVENT] = {"events of ", " on ", "Check the application's log.", true},
    [ATTEMPT_REQUEST] = {"requests", "", "`beamgate ctl flows` shows what can be called.", false},
    [ATTEMPT_CALL] = {"calls of ", "", "The log has their request ids.", true},
    [ATTEMPT_PAGE] = {"pages of ", "", "The console lists them, and the application's log may say why.", false},
    [ATTEMPT_CALL_ON_NODE] = {"calls on the node ", "", "Check that node's log.", false},
    [ATTEMPT_PAGE_ON_NODE] = {"pages on the node ", " of ", "Check that node's log.", false},
    [ATTEMPT_SOCKET_ON_NODE] = {"connects and joins on the node ", " of ", "Check that node's log.", false},
    [ATTEMPT_ROUTE] = {"requests for ", " of ", "The console lists them, and the application's log may say why.", true},
    [ATTEMPT_FILE] = {"static files of ", "", "The console lists them, and the application's log may say why.", false},
    [ATTEMPT_CHANNEL] = {"channels of ", " on ", "The application's log has the exceptions.", true},
    [ATTEMPT_SOCKET] = {"sockets on ", "", "The log of the gateway or the application says more.", false},
    [ATTEMPT_HANDSHAKE] = {"new TLS connections", "", "Check the certificate's names, dates and chain.", false},
    [ATTEMPT_SESSION] = {"joins of LiveViews on ", "",
                         "Check that all nodes have one secret_key_base, and that cookie and CSRF token arrive.",
                         false},
    [ATTEMPT_CHANNEL_IN_USE] = {"channels of ", " on ", "The application's log has the exceptions.", true},
};

/* A function's own errors have no client. The console shows them as refused or as failed, by their code. */
static const char *verb_of(enum outcome how, const struct outcome_verdict *v)
{
    const enum attempt_kind kind = v->kind;
    const bool is_of_calls = kind == ATTEMPT_CALL || kind == ATTEMPT_CALL_ON_NODE;
    if (is_of_calls && how == OUTCOME_REFUSED && v->clients == 0)
        return "end with an error";
    if (kind == ATTEMPT_CHANNEL_IN_USE)
        return "that get events end with a crash";
    if (kind == ATTEMPT_CHANNEL || (kind == ATTEMPT_SOCKET && how == OUTCOME_FAILED))
        return "end with a crash";
    if (kind == ATTEMPT_SOCKET)
        return "are closed by the gateway";
    if (how == OUTCOME_ABANDONED)
        return "are abandoned by their clients";
    return how == OUTCOME_FAILED ? "fail" : "are refused";
}

static unsigned percent_of(const struct outcome_verdict *v)
{
    return (unsigned)(100 * v->bad / v->total);
}

/* ---- which verdicts are told ---- */

struct verdicts {
    const struct outcome_verdict *begin, *end;
};

static bool is_of_node(const struct outcome_verdict *v)
{
    return v->kind >= ATTEMPT_CALL_ON_NODE && v->kind <= ATTEMPT_SOCKET_ON_NODE;
}

/* Tells whether the node's share exceeds the other by a margin, and by more than three standard deviations. */
static bool is_worse(const struct outcome_verdict *node, const struct outcome_verdict *other)
{
    enum { MARGIN_PERCENT = 20 };
    double share = (double)other->bad / (double)other->total, expected = share * (double)node->total;
    double excess = (double)node->bad - expected;
    return percent_of(node) > percent_of(other) + MARGIN_PERCENT && excess * excess > 9 * expected * (1 - share);
}

/* A node is not to blame for what goes as badly on all nodes. */
static bool is_to_blame(struct verdicts all, const struct outcome_verdict *node)
{
    for (const struct outcome_verdict *v = all.begin; v < all.end; v++)
        if (!is_of_node(v) && strcmp(v->reason, node->reason) == 0 && (v->is_error || !node->is_error) &&
            !is_worse(node, v))
            return false;
    return percent_of(node) > 50;
}

/* A few broken routes are named. When many are broken, the application is named in their place. */
static bool are_routes_named(struct verdicts all, const char *application)
{
    enum { ROUTES_NAMED = 3 };
    const struct outcome_verdict *whole = NULL;
    uint64_t routes = 0, bad = 0;
    bool is_error = false;
    for (const struct outcome_verdict *v = all.begin; v < all.end; v++) {
        whole = v->kind == ATTEMPT_PAGE && strcmp(v->name, application) == 0 ? v : whole;
        if (v->kind != ATTEMPT_ROUTE || strcmp(v->scope, application) != 0)
            continue;
        routes++;
        bad += v->bad;
        is_error = is_error || v->is_error;
    }
    return !whole || (routes <= ROUTES_NAMED && 2 * bad > whole->bad && (is_error || !whole->is_error));
}

/* A crash after an event counts in two rows, of which one is told: that of all channels, if it adds something. */
static bool has_better_twin(struct verdicts all, const struct outcome_verdict *v)
{
    const bool is_whole = v->kind == ATTEMPT_CHANNEL;
    for (const struct outcome_verdict *twin = all.begin; twin < all.end; twin++) {
        const struct outcome_verdict *whole = is_whole ? v : twin, *part = is_whole ? twin : v;
        if (whole->kind == ATTEMPT_CHANNEL && part->kind == ATTEMPT_CHANNEL_IN_USE &&
            strcmp(v->name, twin->name) == 0 && strcmp(v->scope, twin->scope) == 0)
            return is_whole != (whole->is_error == part->is_error ? whole->bad > 2 * part->bad : whole->is_error);
    }
    return false;
}

/* Load balancers check a port by a handshake without a request, and crawlers join LiveViews without a cookie. So a few
 * such clients are no finding. */
static bool is_told(struct verdicts all, enum outcome how, const struct outcome_verdict *v)
{
    if (v->kind == ATTEMPT_ROUTE)
        return are_routes_named(all, v->scope);
    if (v->kind == ATTEMPT_PAGE)
        return !are_routes_named(all, v->name);
    if (v->kind == ATTEMPT_HANDSHAKE)
        return v->is_error;
    if (v->kind == ATTEMPT_SESSION && how == OUTCOME_REFUSED)
        return v->clients >= OUTCOME_MANY_CLIENTS / 2;
    if (v->kind == ATTEMPT_CHANNEL || v->kind == ATTEMPT_CHANNEL_IN_USE)
        return !has_better_twin(all, v);
    return !is_of_node(v) || is_to_blame(all, v);
}

/* ---- the words ---- */

static void put_subject(const struct server *s, const struct outcome_verdict *v, struct buf *out)
{
    const char *mark = words[v->kind].is_code ? "`" : "";
    bool has_scope = v->scope[0] && (v->kind != ATTEMPT_ROUTE || s->config->applications_count > 1);
    buf_puts(out, words[v->kind].what);
    if (v->kind == ATTEMPT_CALL)
        buf_printf(out, "`%s/%s`", v->scope, v->name);
    else
        buf_printf(out, "%s%s%s%s%s", mark, v->name, mark, has_scope ? words[v->kind].before_scope : "",
                   has_scope ? v->scope : "");
}

static void put_clients(uint32_t clients, struct buf *out)
{
    const char *about = clients >= OUTCOME_CLIENTS_MAX ? "more than " : clients >= OUTCOME_MANY_CLIENTS ? "about " : "";
    if (clients)
        buf_printf(out, " This affects %s%u %s.", about, clients,
                   clients > 1 ? "users or addresses" : "user or address");
}

static void report(const struct server *s, struct health *h, enum outcome how, const struct outcome_verdict *v)
{
    const uint64_t key = v->key + (how == OUTCOME_ABANDONED);
    const struct slice subject = slice_make(&key, sizeof(key));
    char since[sizeof("00:00:00")] = "";
    struct buf text = {0}, valid = {0};
    struct tm tm;
    time_t since_s = health_wall_s(health_since(h, subject, v->since_us));
    if (gmtime_r(&since_s, &tm))
        (void)strftime(since, sizeof(since), "%H:%M:%S", &tm);
    buf_printf(&text, "%u %% of the ", percent_of(v));
    put_subject(s, v, &text);
    buf_printf(&text, " %s (%" PRIu64 " of the last %" PRIu64 "), %ssince %s UTC.", verb_of(how, v), v->bad, v->total,
               v->is_lasting ? "" : "in bursts ", since);
    if (v->reason[0])
        buf_printf(&text, " Most often: %s.", v->reason);
    if (v->node[0] && !is_of_node(v))
        buf_printf(&text, " Most of these are on the node %s.", v->node);
    put_clients(v->clients, &text);
    if (v->kind == ATTEMPT_CALL && how != OUTCOME_REFUSED)
        load_put_advice(s, v, &text);
    for (struct slice rest = buf_slice(&text); rest.len > 0;)
        buf_add_slice(&valid, utf8_take_piece(&rest, SLICE_LIT("?")));
    (v->is_error ? health_error : health_warning)(h, subject, "%.*s %s", SLICE_ARGS(buf_slice(&valid)),
                                                  words[v->kind].remedy);
    buf_fini(&valid);
    buf_fini(&text);
}

/* Errors come first, since a check shows only so many findings. */
static void check_outcomes(const struct server *s, struct health *h, enum outcome how)
{
    struct buf found = {0};
    if (s->metrics.outcomes)
        outcome_find_troubles(s->metrics.outcomes, how, &found);
    if (found.len) {
        const struct outcome_verdict *first = (const void *)found.data;
        const struct verdicts all = {first, first + found.len / sizeof(*first)};
        for (int errors = 1; errors >= 0; errors--)
            for (const struct outcome_verdict *v = all.begin; v < all.end; v++)
                if (v->kind < ARRAY_SIZE(words) && v->is_error == (errors == 1) && is_told(all, how, v))
                    report(s, h, how, v);
    }
    buf_fini(&found);
}

void check_failures(const struct server *s, struct health *h)
{
    hosted_review(s->hosted);
    edge_count_open_sockets(s->edge);
    for (uint32_t i = 0; s->pages && i < s->config->applications_count; i++)
        pages_review(s->pages, i);
    check_outcomes(s, h, OUTCOME_FAILED);
    check_outcomes(s, h, OUTCOME_ABANDONED);
}

void check_waiting_pages(const struct server *s, struct health *h)
{
    struct overdue_pages late;
    for (uint32_t i = 0; s->pages && i < s->config->applications_count; i++)
        if (pages_find_overdue(s->pages, i, &late))
            health_warning(h, slice_make(&i, sizeof(i)),
                           "%u page%s of applications[%u] %s had no answer for more than %" PRIu64
                           " s. The oldest is %.*s %s on the node %s. Check that node's log.",
                           late.count, late.count > 1 ? "s" : "", i, late.count > 1 ? "have" : "has",
                           late.after_us / 1000000, SLICE_ARGS(late.method), log_text(late.path), late.node);
}

void check_refusals(const struct server *s, struct health *h)
{
    check_outcomes(s, h, OUTCOME_REFUSED);
}
