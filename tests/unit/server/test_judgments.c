/*
 * The table of troubles and healthy uses, with health's judgment of each (O-162, O-2750, O-2752, O-2753, O-2754,
 * O-2755). Each row runs at a small site's traffic and at a hundred times that. Findings that count no attempts, such
 * as a refused reload, are in troubles.test.js.
 */
#include "site_rig.h"

#include <fnmatch.h>

enum { FLOWS = 5, FOUND_S = 36, WATCHED_S = 25, CURED_S = 22 };

struct row {
    const char *name;
    const char *finding; /* pattern of the only finding of its check, at each look; NULL: never any finding */
    struct flow flows[FLOWS];
    const char *large; /* the large site's finding, if that differs */
    unsigned later;    /* further seconds that the finding takes to come, and to go */
};

#define ROW(title, pattern, ...)                                                                                       \
    {                                                                                                                  \
        .name = title, .finding = pattern, .flows = { __VA_ARGS__ }                                                    \
    }
#define SLOW_ROW(seconds, title, pattern, ...)                                                                         \
    {                                                                                                                  \
        .name = title, .finding = pattern, .flows = {__VA_ARGS__}, .later = seconds                                    \
    }
#define HEALTHY(title, ...) ROW(title, NULL, __VA_ARGS__)
#define EACH_MINUTE(count, what, ...)                                                                                  \
    {                                                                                                                  \
        .a_minute = count, .fn = what, .name = __VA_ARGS__                                                             \
    }
#define PRESENT(count, what, ...)                                                                                      \
    {                                                                                                                  \
        .present = count, .fn = what, .name = __VA_ARGS__                                                              \
    }
#define PROBES EACH_MINUTE(120, page, "GET /")
#define STALLS .takes = 15, .leaves = 10, .status = 500
#define FAILS(why) .how = OUTCOME_FAILED, .failure.kind = FAILURE_##why
#define REFUSED(why) .how = OUTCOME_REFUSED, .failure.kind = FAILURE_##why
#define ENDS(what, end) .kind = ATTEMPT_##what, .how = OUTCOME_##end

static const struct row rows[] = {
    /* ---- pages ---- */
    ROW("every page raises", "failures error: 100 % of the pages of shop fail*500. This affects*",
        EACH_MINUTE(60, page, NULL, .status = 500)),
    ROW("the application answers 503", "failures error: *pages of shop fail*503*",
        EACH_MINUTE(60, page, NULL, .status = 503)),
    ROW("35 % of the pages fail", "failures error: 3? % of the pages*", EACH_MINUTE(70, page, NULL, .status = 500),
        EACH_MINUTE(130, page, NULL)),
    ROW("one route always fails", "failures error: 100 % of the requests for `PUT /basket` fail*500. This affects*",
        EACH_MINUTE(60, page, "PUT /basket", .status = 500), PROBES),
    ROW("a route outside ASCII fails", "failures error: *`GET /über/注文` fail*",
        EACH_MINUTE(60, page, "GET /über/注文", .status = 500), EACH_MINUTE(600, page, "GET /über/商品")),
    ROW("a route with controls and half a character fails", "failures error: *`GET /[?][?][?][?]` fail*say why.",
        EACH_MINUTE(60, page, "GET /\x1b\xc2\x9b\xe6", .status = 500)),
    ROW("every route fails, but the probes succeed", "failures error: *pages of shop fail*",
        EACH_MINUTE(30, page, "GET /a", .status = 500), EACH_MINUTE(30, page, "GET /b", .status = 500),
        EACH_MINUTE(30, page, "GET /c", .status = 500), EACH_MINUTE(30, page, "GET /d", .status = 500), PROBES),
    ROW("a download always breaks off", "failures error: 100 % *`GET /export` fail*",
        EACH_MINUTE(60, page, "GET /export", .breaks_off = true), PROBES),
    ROW("a route fails on one node", "failures *`POST /pay` fail*on the node b@h.*",
        EACH_MINUTE(30, page, "POST /pay", .status = 500, .node = 2), EACH_MINUTE(30, page, "POST /pay", .node = 1),
        EACH_MINUTE(540, page, "GET /")),
    ROW("one node of many answers 500", "failures error: 100 % of the pages on the node c@h*",
        EACH_MINUTE(60, page, NULL, .status = 500, .node = 3), EACH_MINUTE(300, page, NULL)),
    ROW("a route stalls, and its clients wait", "failures error: 100 % *`POST /pay` fail*",
        EACH_MINUTE(60, page, "POST /pay", .takes = 15, .status = 500), PROBES),
    ROW("a route stalls, and its clients leave", "failures error: 100 % *`POST /pay` fail*",
        EACH_MINUTE(60, page, "POST /pay", STALLS), PROBES),
    ROW("a route stalls, and its clients leave at once", "failures error: 100 % *`POST /pay` fail*",
        EACH_MINUTE(60, page, "POST /pay", .takes = 15, .leaves = 1, .status = 500), PROBES),
    ROW("three quarters of the pages stall", "failures error: 75 % of the pages of shop fail*",
        EACH_MINUTE(360, page, NULL, STALLS), PROBES),
    ROW("the same on Cowboy", "failures error: 75 % of the pages of shop fail*",
        EACH_MINUTE(360, page, NULL, STALLS, .on_cowboy = true), PROBES),
    ROW("a route answers after its clients have left", "failures error: 100 % *`POST /pay` are abandoned*",
        EACH_MINUTE(60, page, "POST /pay", .takes = 12, .leaves = 10), PROBES),
    ROW("most pages, of many routes, come after their clients have left",
        "failures error: 8? % of the pages of shop are abandoned*",
        EACH_MINUTE(100, page, NULL, .takes = 14, .leaves = 10), EACH_MINUTE(20, page, "GET /")),
    ROW("all leave a long poll that answers 200", "failures warning: *`GET /poll` are abandoned*",
        EACH_MINUTE(120, page, "GET /poll", .takes = 25, .leaves = 10), PROBES),
    ROW("every page hangs, and its clients leave", "failures error: 100 % of the pages of shop*",
        EACH_MINUTE(60, page, NULL, .takes = SITE_NEVER, .leaves = 5)),
    ROW("every page hangs, and its clients wait", "failures error: *answers no page*",
        EACH_MINUTE(60, page, NULL, .takes = SITE_NEVER)),
    SLOW_ROW(10, "most pages hang, and their clients leave", "failures error: *pages of shop fail*not answered*",
             EACH_MINUTE(240, page, NULL, .takes = SITE_NEVER, .leaves = 10), PROBES),
    ROW("a page hangs, and its client waits", "page_wait warning: *", PRESENT(1, page, NULL, .takes = SITE_NEVER),
        PROBES),
    ROW("every token gets 401", "refusals error: *`GET /orders` are refused*401*",
        EACH_MINUTE(60, page, "GET /orders", .status = 401, .header = "authorization: old"), PROBES),
    ROW("all members get 403", "refusals error: *`GET /club` are refused*",
        EACH_MINUTE(60, page, "GET /club", .status = 403, .header = "cookie: a=1"), PROBES),
    ROW("a proxy does not tell force_ssl the scheme", "refusals error: *X-Forwarded-Proto*",
        EACH_MINUTE(60, page, NULL, .status = 301, .behind_proxy = true)),
    ROW("a monitor polls a route that says 503", "failures warning: *`GET /up`*1 user or address.*",
        EACH_MINUTE(30, page, "GET /up", .status = 503, .clients = 1), PROBES),
    {.name = "a rare route always fails",
     .large = "failures error: 100 % *`POST /hook`*",
     .flows = {EACH_MINUTE(5, page, "POST /hook", .status = 500), PROBES}},
    HEALTHY("scanners", EACH_MINUTE(300, page, NULL, .status = 404)),
    HEALTHY("strangers get 401 and 403", EACH_MINUTE(60, page, "GET /club", .status = 403),
            EACH_MINUTE(60, page, "GET /orders", .status = 401, .header = "cookie: consent=1")),
    HEALTHY("visitors click on at once", EACH_MINUTE(120, page, "GET /", .takes = 2, .leaves = 1)),
    HEALTHY("the same, while a few pages fail", EACH_MINUTE(300, page, "GET /", .takes = 2, .leaves = 1),
            EACH_MINUTE(30, page, "GET /", .takes = 2, .leaves = 1, .status = 500)),
    HEALTHY("uploads are aborted", EACH_MINUTE(60, page, "PUT /file", STALLS, .uploads = true)),
    HEALTHY("pages are slow by design", EACH_MINUTE(60, page, "GET /report", .takes = 15)),
    HEALTHY("half leave a slow page", EACH_MINUTE(60, page, "GET /report", .takes = 15),
            EACH_MINUTE(60, page, "GET /report", .takes = 15, .leaves = 10)),
    HEALTHY("all leave a long poll without news",
            EACH_MINUTE(120, page, "GET /poll", .takes = 25, .leaves = 10, .status = 204), PROBES),
    HEALTHY("a deploy fails pages for a moment", PRESENT(100, page, "GET /", .takes = 5, .status = 502), PROBES),

    /* ---- calls ---- */
    ROW("a function raises", "failures error: 100 % of the calls of `shop/f` fail*Error. This affects*",
        EACH_MINUTE(60, call, "f", FAILS(INTERNAL))),
    ROW("a function times out", "failures error: 100 % *`shop/f` fail*",
        EACH_MINUTE(60, call, "f", FAILS(TIMEOUT), .takes = 5)),
    ROW("a result cannot be sent", "failures error: *`shop/f` fail*result*", EACH_MINUTE(60, call, "f", FAILS(RESULT))),
    ROW("a function has no node", "failures error: *`shop/f` fail*unavailable*",
        EACH_MINUTE(60, call, "f", FAILS(UNAVAILABLE))),
    ROW("a hook or callback raises", "failures error: *`shop/f` fail*callback*",
        EACH_MINUTE(60, call, "f", FAILS(NO_USER), .failure.what = "callback failed")),
    ROW("35 % of the calls fail", "failures error: 3? % of the calls*", EACH_MINUTE(70, call, "f", FAILS(INTERNAL)),
        EACH_MINUTE(130, call, "f")),
    ROW("a function fails on one node", "failures error: 50 % *`shop/f` fail*on the node b@h.*",
        EACH_MINUTE(60, call, "f", FAILS(INTERNAL), .node = 2), EACH_MINUTE(60, call, "f", .node = 1),
        EACH_MINUTE(600, call, "g")),
    ROW("a function stalls, and its clients leave", "failures error: 100 % *`shop/f` are abandoned*",
        EACH_MINUTE(60, call, "f", STALLS), EACH_MINUTE(120, call, "g")),
    ROW("the same, but one in five waits", "failures error: 80 % *`shop/f` are abandoned*",
        EACH_MINUTE(240, call, "f", STALLS), EACH_MINUTE(60, call, "f", FAILS(INTERNAL), .takes = 15)),
    ROW("the same in ordered lines, whose calls run on", "failures error: 100 % *`shop/f` are abandoned*",
        EACH_MINUTE(60, call, "f", .takes = 8, .leaves = 4, .runs_on = true), EACH_MINUTE(120, call, "g")),
    ROW("a function misses its callers' deadline", "failures error: 100 % *`shop/f` fail*Connect-Timeout-Ms*",
        EACH_MINUTE(60, call, "f", .takes = 2, .leaves = 1, .has_deadline = true), EACH_MINUTE(120, call, "g")),
    ROW("the same with an Idempotency-Key", "failures error: 100 % *`shop/f` fail*Connect-Timeout-Ms*",
        EACH_MINUTE(60, call, "f", .takes = 2, .leaves = 1, .has_deadline = true, .runs_on = true)),
    ROW("calls wait in their line until phoenix.js gives up", "failures error: 100 % *`shop/f` fail*in_order*",
        EACH_MINUTE(180, call, "f", .takes = 4, .in_line = 10)),
    ROW("the same for a function that answers {:error, :not_found}", "failures error: 100 % *`shop/f` fail*in_order*",
        EACH_MINUTE(180, call, "f", FAILS(INTERNAL), .failure.answer = ANSWER_EXPECTED, .in_line = 12)),
    HEALTHY("calls wait in their line for some seconds", EACH_MINUTE(180, call, "f", .takes = 1, .in_line = 6)),
    HEALTHY("clients send in order, and leave at once",
            EACH_MINUTE(180, call, "f", .takes = 8, .leaves = 1, .runs_on = true)),
    HEALTHY("one call in ten misses its caller's deadline", EACH_MINUTE(270, call, "f"),
            EACH_MINUTE(30, call, "f", .takes = 2, .leaves = 1, .has_deadline = true)),
    ROW("everybody is rate-limited", "refusals error: *`shop/f` are refused*Rate limit*",
        EACH_MINUTE(60, call, "f", REFUSED(LIMITED))),
    ROW("all call functions that have gone", "refusals error: *requests are refused*unsupported*",
        EACH_MINUTE(60, call, NULL, REFUSED(UNSUPPORTED))),
    ROW("one client crashes a function", "failures warning: *1 user or address.*",
        EACH_MINUTE(6000, call, "f", FAILS(INTERNAL), .clients = 1), EACH_MINUTE(60, call, "f")),
    ROW("two scrapers are rate-limited", "refusals warning: *2 users or addresses*",
        EACH_MINUTE(600, call, "f", REFUSED(LIMITED), .clients = 2)),
    ROW("all poll for {:error, :pending}", "refusals warning: *",
        EACH_MINUTE(120, call, "f", REFUSED(INTERNAL), .failure.answer = ANSWER_UNKNOWN)),
    HEALTHY("a function answers {:error, :not_found}",
            EACH_MINUTE(120, call, "f", FAILS(INTERNAL), .failure.answer = ANSWER_EXPECTED)),
    HEALTHY("one call in ten fails", EACH_MINUTE(30, call, "f", FAILS(INTERNAL)), EACH_MINUTE(270, call, "f")),
    HEALTHY("some clients use old names", EACH_MINUTE(60, call, NULL, REFUSED(UNSUPPORTED)),
            EACH_MINUTE(300, call, "f")),
    HEALTHY("half leave a slow call", EACH_MINUTE(60, call, "f", .takes = 12),
            EACH_MINUTE(60, call, "f", .takes = 15, .leaves = 10)),

    /* ---- connects and sockets ---- */
    ROW("connect/3 raises", "failures error: *connects to /app fail*500*",
        EACH_MINUTE(60, admission, NULL, .status = 500)),
    ROW("connect/3 refuses all", "refusals error: *connects to /app are refused*",
        EACH_MINUTE(60, admission, NULL, .status = 403)),
    ROW("connect/3 hangs", "failures error: *connects to /app fail*not return*",
        EACH_MINUTE(60, admission, NULL, .takes = SITE_NEVER)),
    ROW("a wrong PHX_HOST", "refusals error: *Origin*",
        EACH_MINUTE(60, admission, NULL, .status = 403, .anonymous = true, .reason = "the Origin")),
    ROW("three forgotten tabs", "refusals warning: *3 users or addresses*",
        EACH_MINUTE(60, admission, NULL, .status = 403, .clients = 3)),
    ROW("a connect function raises", "failures error: *connects to /own fail*",
        EACH_MINUTE(60, at_edge, "/own", ENDS(CONNECT, FAILED))),
    ROW("a join function raises", "failures error: *joins of `asked`*",
        EACH_MINUTE(60, at_edge, "asked", ENDS(JOIN, FAILED))),
    ROW("a wrong salt, secret, clock or Origin", "refusals error: *connects to /own are refused*",
        EACH_MINUTE(60, at_edge, "/own", ENDS(CONNECT, REFUSED))),
    ROW("all reject the certificate", "refusals error: *new TLS connections*",
        EACH_MINUTE(60, at_edge, "", ENDS(HANDSHAKE, REFUSED))),
    ROW("a balancer sends PROXY headers", "refusals error: *new connections*",
        EACH_MINUTE(60, at_edge, "", ENDS(CONNECTION, REFUSED))),
    ROW("a proxy fills its address", "refusals warning: *new connections*",
        EACH_MINUTE(600, at_edge, "", ENDS(CONNECTION, REFUSED), .clients = 1)),
    ROW("a socket's handler raises on one node", "failures error: *sockets on /app end with a crash*node a@h*",
        PRESENT(20, web_socket, NULL, .crash_every = 3, .end = TRANSPORT_CRASHED, .node = 1)),
    ROW("all sockets crash every 11 s", "failures error: *sockets on /app end with a crash*in bursts*",
        PRESENT(20, web_socket, NULL, .crash_every = 11, .end = TRANSPORT_CRASHED)),
    ROW("every client is closed with 1009", "refusals error: *closed by the gateway*1009*",
        PRESENT(20, web_socket, NULL, .crash_every = 5, .end = TRANSPORT_FRAME_TOO_BIG)),
    ROW("every message crashes, beside idle sockets", "failures warning: 1? % of the sockets*crash*",
        PRESENT(100, web_socket, NULL),
        EACH_MINUTE(60, web_socket, NULL, .takes = 1, .leaves = 1, .end = TRANSPORT_CRASHED)),
    ROW("every message is too large, beside idle sockets", "refusals warning: 1? % of the sockets*1009*",
        PRESENT(100, web_socket, NULL),
        EACH_MINUTE(60, web_socket, NULL, .takes = 1, .leaves = 1, .end = TRANSPORT_FRAME_TOO_BIG)),
    HEALTHY("a few of many sockets crash or are closed", PRESENT(300, web_socket, NULL),
            EACH_MINUTE(40, web_socket, NULL, .takes = 1, .end = TRANSPORT_CRASHED),
            EACH_MINUTE(40, web_socket, NULL, .takes = 1, .end = TRANSPORT_BAD_TEXT)),
    HEALTHY("connects without credentials", EACH_MINUTE(120, admission, NULL, .status = 403, .anonymous = true)),
    HEALTHY("two in three tokens have expired", EACH_MINUTE(120, admission, NULL, .status = 403),
            EACH_MINUTE(60, admission, NULL)),
    HEALTHY("balancers check the TLS port", EACH_MINUTE(120, at_edge, "", ENDS(HANDSHAKE, REFUSED), .clients = 3)),

    /* ---- channels and LiveViews ---- */
    ROW("join/3 or mount/3 raises", "failures error: 100 % of the joins of*crashed*",
        EACH_MINUTE(60, channel, "lv:1", .reason = "join crashed")),
    ROW("join/3 hangs", "failures error: *joins of*no reply*",
        EACH_MINUTE(60, channel, "room:1", .takes = SITE_NEVER, .leaves = 10)),
    ROW("the clients' topic is unknown", "refusals error: *joins on /app are refused*",
        EACH_MINUTE(60, channel, "old:1", .reason = "unmatched topic")),
    ROW("one client crashes its joins", "failures warning: *1 user or address.*",
        EACH_MINUTE(600, channel, "room:1", .reason = "join crashed", .clients = 1)),
    ROW("handle_in/3 raises", "failures error: 100 % of the channels of `room:*after an event*",
        EACH_MINUTE(60, channel, "room:1", .saves = true, .takes = 5, .leaves = 6)),
    ROW("handle_in/3 always replies with an error", "refusals warning: *events of `room:*",
        PRESENT(20, channel, "room:1", .event_every = 10, .gets_errors = true)),
    ROW("a button crashes, which one in five presses", "failures error: 100 % of the channels of `lv:*that get events*",
        EACH_MINUTE(36, channel, "lv:1", .saves = true, .takes = 5, .leaves = 8),
        EACH_MINUTE(144, channel, "lv:1", .leaves = 8)),
    ROW("every save crashes after other events", "failures error: 8? % *after an event*",
        EACH_MINUTE(60, channel, "lv:1", .event_every = 1, .saves = true, .takes = 5, .leaves = 8)),
    ROW("every save stalls, and then crashes", "failures error: *after an event*",
        EACH_MINUTE(60, channel, "lv:1", .saves = true, .takes = 20, .leaves = 22), PRESENT(100, channel, "lv:1")),
    ROW("every save stalls, and its client leaves", "failures error: 100 % of the events of `lv:*abandoned*",
        EACH_MINUTE(60, channel, "lv:1", .saves = true, .leaves = 15)),
    ROW("a LiveView crashes on a timer's message", "failures error: *without an event*",
        EACH_MINUTE(60, channel, "lv:1", .crash_every = 2, .leaves = 5)),
    ROW("all channels crash every 11 s",
        "failures error: 100 % of the channels of `room:*in bursts*client. This affects*",
        PRESENT(20, channel, "room:1", .crash_every = 11)),
    SLOW_ROW(150, "all channels crash every minute", "failures error: 100 % of the channels of `room:*in bursts*",
             PRESENT(20, channel, "room:1", .crash_every = 60)),
    ROW("one of 150 users keeps crashing its LiveView", "failures warning: *that get events*1 user or address.*",
        PRESENT(1, channel, "lv:1", .saves = true, .crash_every = 5, .clients = 1), PRESENT(150, channel, "lv:1")),
    ROW("a node has another secret_key_base", "failures error: *joins of LiveViews*node b@h*secret_key_base*",
        EACH_MINUTE(60, channel, "lv:1", .reason = "stale", .node = 2), EACH_MINUTE(120, channel, "lv:1", .leaves = 1)),
    ROW("a proxy drops all cookies", "refusals error: *joins of LiveViews*no cookie*",
        EACH_MINUTE(60, channel, "lv:1", .reason = "stale", .anonymous = true)),
    ROW("every new LiveView crashes, beside older ones", "failures warning: 1? % of the channels*without an event*",
        PRESENT(130, channel, "lv:1"), EACH_MINUTE(60, channel, "lv:1", .crash_every = 1, .leaves = 2)),
    ROW("every save crashes, and all LiveViews ping", "failures warning: 1? % *that get events*",
        PRESENT(100, channel, "lv:1", .event_every = 15),
        EACH_MINUTE(60, channel, "lv:1", .saves = true, .takes = 5, .leaves = 6)),
    ROW("every save stalls, and is pressed thrice", "failures error: 100 % of the events*abandoned*",
        EACH_MINUTE(60, channel, "lv:1", .saves = true, .insists = true, .leaves = 15)),
    ROW("15 of 40 channels keep crashing", "failures error: 37 % of the channels*", PRESENT(25, channel, "room:1"),
        PRESENT(15, channel, "room:1", .crash_every = 7)),
    HEALTHY("one LiveView of 30 keeps crashing by itself", PRESENT(29, channel, "lv:1"),
            PRESENT(1, channel, "lv:1", .crash_every = 1)),
    HEALTHY("LiveViews with one id get equal replies",
            EACH_MINUTE(60, channel, "lv:chat", .event_every = 20, .leaves = 20, .shares_frames = true)),
    HEALTHY("a few of 600 crash after an event", PRESENT(600, channel, "room:1", .event_every = 18),
            EACH_MINUTE(40, channel, "room:1", .saves = true, .takes = 5)),
    HEALTHY("a few of many listeners crash", PRESENT(300, channel, "room:1"),
            EACH_MINUTE(40, channel, "room:1", .takes = 1)),
    HEALTHY("all channels crash once", PRESENT(20, channel, "room:1", .takes = 11)),
    HEALTHY(
        "a deploy crashes the channels of each node in turn", PRESENT(20, channel, "room:1", .takes = 11, .node = 1),
        PRESENT(20, channel, "room:1", .takes = 22, .node = 2), PRESENT(20, channel, "room:1", .takes = 33, .node = 3),
        PRESENT(20, channel, "room:1", .takes = 44, .node = 4)),
    HEALTHY("a channel does not reply to events", EACH_MINUTE(60, channel, "room:1", .saves = true, .leaves = 15)),
    HEALTHY("some tabs are stale", EACH_MINUTE(20, channel, "lv:1", .reason = "stale"),
            EACH_MINUTE(120, channel, "lv:1", .leaves = 1)),
    HEALTHY("a crawler runs scripts without cookies", PRESENT(30, channel, "lv:1"),
            EACH_MINUTE(60, channel, "lv:1", .reason = "stale", .anonymous = true, .clients = 2)),
    HEALTHY("links lead to another live_session",
            EACH_MINUTE(60, channel, "lv:1", .reason = "unauthorized", .navigates = true)),
};

struct look {
    const char *wanted;
    unsigned scale, second, fitting;
    bool is_due;
};

static void check_finding(void *ctx, const struct finding *f)
{
    struct look *l = ctx;
    char text[sizeof(*f)];
    (void)snprintf(text, sizeof(text), "%s %s: %s", f->check, f->is_error ? "error" : "warning", f->text);
    const bool fits = l->wanted && fnmatch(l->wanted, text, 0) == 0;
    const bool may_come = l->wanted && (!l->is_due || strcmp(f->check, "page_wait") == 0) &&
                          !(f->is_error && strstr(l->wanted, "warning:"));
    if (!fits && !may_come)
        fail_msg("at %u times the traffic, after %u s: %s", l->scale, l->second, text);
    l->fitting += fits;
}

static void let_arrive(const struct row *row, unsigned scale, unsigned second, unsigned *arrived)
{
    for (unsigned i = 0; i < FLOWS && row->flows[i].fn; i++) {
        const struct flow *f = &row->flows[i];
        while (arrived[i] < (f->clients ? 1 : scale) * (60 * f->present + f->a_minute * (second + 1)) / 60)
            site_arrive(f, arrived[i]++, (i + UINT64_C(1)) << 24);
    }
}

static void run_row(const struct row *row, unsigned scale, const char *wanted)
{
    unsigned arrived[FLOWS] = {0}, second = 0;
    site_begin();
    for (; second < FOUND_S + WATCHED_S + 2 * row->later; second++) {
        struct look l = {wanted, scale, second, 0, wanted && second >= FOUND_S + row->later};
        let_arrive(row, scale, second, arrived);
        site_pass_second();
        health_each(site.health, check_finding, &l);
        if (l.is_due && l.fitting != 1)
            fail_msg("at %u times the traffic, after %u s: %u findings", scale, second, l.fitting);
    }
    site_end_visits();
    site.server.timers.now_us += (uint64_t)(CURED_S + row->later) * SITE_SECOND_US;
    health_each(site.health, check_finding, &(struct look){.scale = scale, .second = second + CURED_S + row->later});
    site_end();
}

static void has_its_judgment(void **state)
{
    const struct row *row = *(const struct row **)*state;
    run_row(row, 1, row->finding);
    run_row(row, 100, row->large ? row->large : row->finding);
}

int main(void)
{
    const struct row *states[ARRAY_SIZE(rows)];
    struct CMUnitTest tests[ARRAY_SIZE(rows)];
    log_set_level(LOG_ERROR);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        states[i] = &rows[i];
        tests[i] =
            (struct CMUnitTest){.name = rows[i].name, .test_func = has_its_judgment, .initial_state = &states[i]};
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
