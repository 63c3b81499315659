/*
 * site_rig.h: made-up visitors of one application and one service, on a held clock. The real code counts their pages,
 * calls, sockets and channels, and the real checks judge these. Nothing is connected.
 */
#ifndef BEAMGATE_SITE_RIG_H
#define BEAMGATE_SITE_RIG_H

#include "unit.h"

#include "c_src/edge/channels/phoenix_internal.h"
#include "c_src/edge/edge_internal.h"
#include "c_src/functions/request/report/request_report.h"
#include "c_src/hosted/frames.h"
#include "c_src/hosted/outcome.h"
#include "c_src/pages/page.h"
#include "c_src/server/health/outcome_health.h"

enum { SITE_NODES_MAX = 4, SITE_NEVER = 1000, SITE_SECOND_US = 1000000 };

struct visit;
/* Does what the visitor does in this second of its visit. Returns false when that is over. */
typedef bool visit_fn(struct visit *v);

/* Visitors who do the same. Times are in seconds from a visitor's arrival, and 0 mostly means never. */
struct flow {
    visit_fn *fn;
    const char *name;       /* route, function or topic; NULL for a page without a route */
    unsigned a_minute;      /* arrivals at a small site */
    unsigned present;       /* visitors who are there from the start */
    unsigned clients;       /* so many clients make all visits, at a site of any size; 0: each visit has its own */
    unsigned node;          /* the number of their node, from 1; 0: the first two in turn */
    unsigned takes, leaves; /* times of the answer or the crash, and of the client's leaving */
    unsigned in_line;       /* seconds that a call waits for earlier ones of its channel */
    unsigned status;
    unsigned event_every, crash_every;
    const char *header; /* a line of a page's request */
    const char *reason; /* of a refused join, or of an attempt that the edge judges itself */
    struct failure failure;
    enum transport_end end;
    enum attempt_kind kind;
    enum outcome how;
    bool anonymous, breaks_off, uploads, on_cowboy, behind_proxy, navigates, saves, gets_errors, shares_frames, insists;
    bool runs_on;      /* whether a call goes on after its client has left */
    bool has_deadline; /* whether that client gets 504 instead */
};

struct visit {
    struct list link;
    const struct flow *flow;
    unsigned number, age, node;
    struct asker asker;
    struct page page;
    struct upstream upstream;
    struct transport transport;
    struct hosted_client client;
    struct extra extra;
};

static struct site {
    struct server server;
    struct server_config config;
    struct outcomes outcomes;
    struct health_page findings;
    struct health *health;
    struct node_identity self;
    struct edge edge;
    struct app_ops app_ops;
    struct gateway gateway;
    struct hosted hosted;
    struct app app;
    struct application_settings settings;
    struct hosted_path *host;
    struct app_node nodes[SITE_NODES_MAX];
    struct pages pages;
    struct page_app page_app;
    struct page_node page_nodes[SITE_NODES_MAX];
    struct list visits;
} site;

static inline bool is_time(const struct visit *v, unsigned at)
{
    return at && v->age == at;
}

/* ---- pages ---- */

static inline void ask_for_page(struct visit *v)
{
    const struct flow *f = v->flow;
    struct page *p = &v->page;
    v->upstream.node = &site.page_nodes[v->node];
    *p = (struct page){.app = &site.page_app, .upstream = &v->upstream, .client = v->asker.id};
    p->reads_only = !f->name || f->name[0] == 'G';
    p->request = f->uploads ? PAGE_STREAMING : PAGE_SENT;
    p->scheme_unknown = f->behind_proxy;
    p->begun_us = p->asked_us = site.server.timers.now_us;
    p->head = (struct page_head){.method_len = 3, .path_len = 2, .lines_at = 6};
    buf_printf(&p->head.text, "GET /p%s\r\n", f->header ? f->header : "accept: */*");
    p->head.client_at = (uint32_t)p->head.text.len;
    list_append(&site.pages.requests, &p->of_all);
}

static inline void answer_page(struct visit *v)
{
    const struct slice headers = SLICE_LIT("location: https://shop.test/p\r\n");
    const struct flow *f = v->flow;
    const unsigned status = f->status ? f->status : 200;
    struct page *p = &v->page;
    p->reply.route = f->name ? slice_str(f->name) : SLICE_NONE;
    if (p->response == PAGE_ABANDONED) {
        page_count_abandoned(p, status, headers);
        return;
    }
    page_note_status(p, status);
    page_count_response(p, headers, !f->breaks_off);
    page_count(p, (struct attempt_end){.how = f->breaks_off ? OUTCOME_FAILED : OUTCOME_OK, .reason = "it broke"});
}

static inline bool page(struct visit *v)
{
    const struct flow *f = v->flow;
    if (v->age == 0)
        ask_for_page(v);
    if (is_time(v, f->leaves)) {
        page_note_departure(&v->page);
        v->page.response = PAGE_ABANDONED;
    }
    if (v->age == f->takes)
        answer_page(v);
    else if (f->leaves && v->age == f->leaves + (f->on_cowboy ? 0 : 60))
        page_count_abandoned(&v->page, 0, SLICE_NONE);
    else
        return true;
    return false;
}

/* ---- calls, connects, and what the edge judges itself ---- */

static inline bool call(struct visit *v)
{
    const struct flow *f = v->flow;
    bool is_over = v->age == f->takes;
    if (!is_over && (f->runs_on || !is_time(v, f->leaves)))
        return true;
    struct slice node = slice_str(site.nodes[v->node].at.name);
    struct fun_config fc = {.service = SLICE_LIT("shop"), .nodes = &node, .nodes_count = 1};
    struct request_list channel = {0};
    struct request r = {.gw = &site.gateway, .asker = &v->asker, .waiting = &channel, .route.count = 1};
    r.tries.was_sent = f->how != OUTCOME_REFUSED;
    if (f->name) {
        fc.request_type = slice_str(f->name);
        r.fc = &fc;
    }
    r.since_us = site.server.timers.now_us - (uint64_t)f->in_line * SITE_SECOND_US;
    request_note_turn(&r);
    r.since_us = site.server.timers.now_us - (uint64_t)f->leaves * SITE_SECOND_US;
    if (f->leaves && v->age >= f->leaves)
        request_note_unanswered(&r, f->has_deadline ? UNANSWERED_DEADLINE : UNANSWERED_LEFT);
    r.result = is_over ? RESULT_OK : RESULT_DROPPED;
    if (f->how != OUTCOME_OK && is_over)
        request_count_failure(&r, &f->failure);
    else
        request_count_end(&r);
    return false;
}

static inline bool admission(struct visit *v)
{
    struct exchange *x = &v->client.x;
    x->node = &site.nodes[v->node];
    if (v->flow->takes)
        count_late_connect(x);
    else if (v->flow->status)
        admit_note_refusal(x, x->node, v->flow->status, v->flow->reason);
    else
        count_connect(x, x->node, 101, NULL);
    return false;
}

static inline bool at_edge(struct visit *v)
{
    const struct flow *f = v->flow;
    outcome_add(&site.outcomes, &(struct attempt){.kind = f->kind, .name = slice_str(f->name), .client = v->asker.id},
                f->how, f->reason ? f->reason : "");
    return false;
}

/* ---- sockets and channels ---- */

static inline void open_socket(struct visit *v)
{
    static const struct identity nobody;
    struct phoenix_socket *s = calloc(1, phoenix_socket_size(&site.host->config, &nobody, SLICE_NONE));
    assert_always(s);
    v->transport =
        (struct transport){.shared = &site.edge.transports, .socket = s, .asker = &v->asker, .state = TRANSPORT_OPEN};
    assert_always(phoenix_socket_init(&site.edge.phoenix, &v->transport, &site.host->config, SERIALIZER_V2, &nobody,
                                      SLICE_NONE) == BG_OK);
    v->extra.guest = &v->client;
    s->extra = &v->extra;
    phoenix_socket_seat(s, &(struct client_source){0}, NULL);
}

static inline void close_socket(struct visit *v)
{
    while (v->client.channels)
        channel_forget(v->client.channels);
    socket_count(v->transport.socket);
    process_end(site.edge.phoenix.processes, v->transport.socket->process, channel_exit_reason(EXIT_TRANSPORT));
    free(v->transport.socket);
}

static inline bool crashes_now(const struct visit *v)
{
    return is_time(v, v->flow->takes) || (v->flow->crash_every && v->age && v->age % v->flow->crash_every == 0);
}

/* The client connects again after a bad end. */
static inline bool web_socket(struct visit *v)
{
    if (crashes_now(v)) {
        v->transport.end = v->flow->end;
        close_socket(v);
    }
    if (v->age == 0 || crashes_now(v))
        open_socket(v);
    return !is_time(v, v->flow->leaves);
}

static inline void exchange_frame(struct visit *v, bool is_clients, const char *event, const char *payload)
{
    char text[160];
    struct channel_frame f;
    (void)snprintf(text, sizeof(text), "[\"1\",\"1\",\"%s\",\"%s\",%s]", v->flow->name, event, payload);
    site.edge.transports.fans_out = v->flow->shares_frames;
    v->transport.state = TRANSPORT_CLOSING; /* Nothing is written. */
    if (!is_clients)
        frames_to_client(&v->client, FRAME_TEXT, slice_str(text), NULL, topics_may_end(slice_str(text)), true);
    else if (topics_read_head(&v->client, false, slice_str(text), &f))
        topics_note(&v->client, &f, slice_str(text));
    v->transport.state = TRANSPORT_OPEN;
    v->client.unwritten = 0;
    assert_false(v->client.opaque);
}

static inline void reply_with(struct visit *v, const char *reason)
{
    char text[96] = "{\"status\":\"ok\",\"response\":{}}";
    if (reason)
        (void)snprintf(text, sizeof(text), "{\"status\":\"error\",\"response\":{\"reason\":\"%s\"}}", reason);
    exchange_frame(v, false, "phx_reply", text);
}

/* A visitor who saves does so in its fifth second, and gets no reply. After a crash it joins again. */
static inline bool channel(struct visit *v)
{
    const struct flow *f = v->flow;
    if (v->age == 0)
        open_socket(v);
    if (f->saves &&
        (v->age == 5 || (f->insists && (v->age == 7 || v->age == 9)) || (f->crash_every && crashes_now(v)))) {
        exchange_frame(v, true, "save", "{}");
    } else if (f->event_every && v->age && (v->age + v->number) % f->event_every == 0) {
        exchange_frame(v, true, "click", "{}");
        reply_with(v, f->gets_errors ? "invalid" : NULL);
    }
    if (crashes_now(v))
        exchange_frame(v, false, "phx_error", "{}");
    if (v->age == 0 || crashes_now(v)) {
        exchange_frame(v, true, "phx_join", f->navigates ? "{\"redirect\":\"/\"}" : "{}");
        if (f->takes != SITE_NEVER)
            reply_with(v, f->reason);
    }
    return !f->reason && !is_time(v, f->leaves);
}

/* ---- the site ---- */

static inline void site_arrive(const struct flow *f, unsigned number, uint64_t first_client)
{
    struct visit *v = calloc(1, sizeof(*v));
    assert_always(v);
    v->flow = f;
    v->number = number;
    v->node = f->node ? f->node - 1 : number % 2;
    const uint64_t client = first_client + (f->clients ? number % f->clients : number);
    v->asker.id = attempt_key(&(struct attempt){.name = slice_make(&client, sizeof(client))}); /* any fixed hash */
    v->client =
        (struct hosted_client){.node = &site.nodes[v->node], .transport = &v->transport, .serializer = SERIALIZER_V2};
    v->client.x = (struct exchange){
        .host = site.host, .address = v->asker.id, .anonymous = f->anonymous, .lacks_cookie = f->anonymous};
    list_append(&site.visits, &v->link);
}

static inline void end_visit(struct visit *v)
{
    if (v->transport.socket)
        close_socket(v);
    if (v->page.app)
        list_remove(&v->page.of_all);
    buf_fini(&v->page.head.text);
    buf_fini(&v->page.route);
    list_remove(&v->link);
    free(v);
}

static inline void site_pass_second(void)
{
    struct list *it, *next;
    list_each_safe (it, next, &site.visits) {
        struct visit *v = container_of(it, struct visit, link);
        if (v->flow->fn(v))
            v->age++;
        else
            end_visit(v);
    }
    site.server.timers.now_us += SITE_SECOND_US;
}

static inline void site_end_visits(void)
{
    while (!list_empty(&site.visits))
        end_visit(container_of(list_pop(&site.visits), struct visit, link));
}

static inline void run_checks(void *server, struct health *h)
{
    health_begin(h, "failures", 0);
    check_failures(server, h);
    health_begin(h, "refusals", 0);
    check_refusals(server, h);
    health_begin(h, "page_wait", 0);
    check_waiting_pages(server, h);
}

static inline void begin_application(void)
{
    static const char path[] = "/app";
    struct server *s = &site.server;
    site.hosted = (struct hosted){.o = {.timers = &s->timers, .metrics = &s->metrics, .applications_count = 1},
                                  .apps = &site.app};
    site.app = (struct app){.h = &site.hosted, .set = &site.settings, .name = "shop"};
    slots_init(&site.hosted.topics, UINT32_MAX / 2);
    list_init(&site.app.outliers.nodes);
    site.host = calloc(1, sizeof(*site.host) + sizeof(path));
    assert_always(site.host);
    site.host->app = &site.app;
    site.host->config.path = memcpy(site.host->path, path, sizeof(path));
    site.pages = (struct pages){.o = {.timers = &s->timers, .metrics = &s->metrics, .hosted = &site.hosted},
                                .apps = &site.page_app};
    site.page_app.all = &site.pages;
    list_init(&site.pages.requests);
    for (int i = 0; i < SITE_NODES_MAX; i++) {
        site.nodes[i] = (struct app_node){.app = &site.app, .at.name = {(char)('a' + i), '@', 'h'}};
        site.page_nodes[i] = (struct page_node){.hosted = &site.nodes[i], .name = {(char)('a' + i), '@', 'h'}};
    }
}

static inline void site_begin(void)
{
    struct server *s = &site.server;
    memset(&site, 0, sizeof(site));
    list_init(&site.visits);
    timers_init(&s->timers, UINT64_C(5000) * SITE_SECOND_US);
    site.outcomes = (struct outcomes){&s->timers, OUTCOME_STEP_US, calloc(1, outcome_pages_size(1)), 1, 0, NULL};
    s->metrics.outcomes = &site.outcomes;
    s->config = &site.config;
    s->hosted = &site.hosted;
    s->pages = &site.pages;
    s->edge = &site.edge;
    site.config.applications_count = 1;
    site.app_ops.show = client_show;
    site.gateway.o.metrics = &s->metrics;
    site.gateway.o.timers = &s->timers;
    site.edge.phoenix = (struct phoenix){.metrics = &s->metrics, .guests = &site.app_ops};
    site.edge.phoenix.processes = process_table_new(&site.self, NULL, &s->metrics, 1 << 20);
    site.health =
        health_new(&(struct health_options){&s->timers, &s->metrics, &site.findings, 1, 0, run_checks, s, NULL});
    assert_always(site.outcomes.pages && site.edge.phoenix.processes && site.health);
    begin_application();
}

static inline void site_end(void)
{
    site_end_visits();
    health_free(site.health);
    process_table_free(site.edge.phoenix.processes);
    slots_fini(&site.hosted.topics);
    buf_fini(&site.hosted.joining);
    buf_fini(&site.hosted.names);
    free(site.host);
    free(site.outcomes.pages);
}

#endif
