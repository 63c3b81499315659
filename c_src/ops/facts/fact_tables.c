/*
 * fact_tables.c: see fact_tables.h. A table is its columns and a step, which looks at the next thing and gives a row
 * for it.
 *
 * Invariant: a step looks at one thing, however many there are, so that whoever reads decides how long a turn takes.
 */
#include "ops/facts/fact_tables.h"

#include "base/text.h"
#include "cluster/discovery/seen_nodes.h"
#include "cluster/discovery/unlisted_nodes.h"
#include "cluster/otp/node_loader.h"
#include "fleet/fleet.h"
#include "functions/offers/offer_report.h"
#include "functions/request/request_load.h"
#include "functions/rules/breaker.h"
#include "functions/rules/function_times.h"
#include "functions/routes/sticky_records.h"
#include "ops/facts/facts.h"
#include "ops/facts/health.h"

struct fact_walk {
    const struct facts *f;
    struct fact_position pos;
    uint32_t left; /* things that may still be looked at */
    fact_row_fn *fn;
    void *ctx;
};

/* Gives a row; the cells stand in the order of the columns. */
#define GIVE(w, columns, ...)                                                                              \
    do {                                                                                                   \
        const struct fact_cell row_[] = {__VA_ARGS__};                                                     \
        _Static_assert(ARRAY_SIZE(row_) == ARRAY_SIZE(columns), "a cell for each column");                 \
        (w)->fn((w)->ctx, row_);                                                                           \
    } while (0)
#define TEXT(s) {.text = (s)}
#define WORD(s) {.text = slice_str(s)}
#define NUMBER(n) {.number = (n)}
#define TEXTS(list, n) {.texts = (list), .number = (n)}

static uint64_t age_ms(const struct facts *f, uint64_t at_us)
{
    return f->timers->now_us > at_us ? (f->timers->now_us - at_us) / 1000 : 0;
}

/* ---- functions ----------------------------------------------------------------------------------------- */

static const struct fact_column flow_columns[] = {
    FACT_COLUMN("service", TEXT, "SERVICE", SAME),
    FACT_COLUMN("request_type", TEXT, "TYPE", SAME),
    FACT_COLUMN("version", TEXT, "VERSION", SAME),
    FACT_COLUMN("config", TERM, NULL, SAME),
    FACT_COLUMN("response", ATOM, "RESPONSE", SAME),
    FACT_COLUMN("state", ATOM, "STATE", SAME),
    FACT_COLUMN("nodes", TEXTS, "NODES", SAME),
    FACT_COLUMN("module", ATOM, NULL, SAME),
    FACT_COLUMN("function", ATOM, NULL, SAME),
    FACT_COLUMN("timeout_ms", DURATION_MS, NULL, SAME),
    FACT_COLUMN("permission", TEXT, "PERMISSION", SAME),
};

static bool step_flows(struct fact_walk *w)
{
    static const struct slice asked = SLICE_LIT("(asked when needed)");
    const struct fun_config *fc = config_db_next(w->f->db, &w->pos.at);
    if (!fc)
        return false;
    bool ask = fc->nodes_kind == NODES_MFA;
    struct buf permission = {0};
    offer_put_permissions(w->f->offers, fc, &permission);
    GIVE(w, flow_columns, TEXT(fc->service), TEXT(fc->request_type), TEXT(fc->version), TEXT(fc->term),
         WORD(response_type_name(fc->response_type)), WORD(fc->disabled ? "disabled" : "enabled"),
         TEXTS(ask ? &asked : fc->nodes, ask ? 1 : fc->nodes_count), TEXT(fc->mfa.module), TEXT(fc->mfa.function),
         NUMBER(fc->timeout_ms), TEXT(buf_slice(&permission)));
    buf_fini(&permission);
    return true;
}

static uint64_t flows_size(const struct facts *f)
{
    return config_db_count(f->db);
}

/* The configs as they came and their records; what is compiled from them is about as large again. */
static uint64_t flows_bytes(const struct facts *f)
{
    const struct fun_config *fc;
    uint64_t sum = 0;
    for (size_t pos = 0; (fc = config_db_next(f->db, &pos)) != NULL;)
        sum += sizeof(*fc) + 2 * fc->term.len;
    return sum;
}

/* ---- refused ones --------------------------------------------------------------------------------------- */

static const struct fact_column failed_columns[] = {
    FACT_COLUMN("id", NUMBER, NULL, SAME),
    FACT_COLUMN("service", TEXT, "SERVICE", SAME),
    FACT_COLUMN("request_type", TEXT, "TYPE", SAME),
    FACT_COLUMN("version", TEXT, "VERSION", SAME),
    FACT_COLUMN("reasons", TEXTS, "", SAME),
    FACT_COLUMN("config", TERM, NULL, SAME),
    FACT_COLUMN("source", ATOM, "SOURCE", SAME),
    FACT_COLUMN("node", ATOM, NULL, SAME),
    FACT_COLUMN("times", NUMBER, "TIMES", SAME),
    FACT_COLUMN("failed_ms_ago", DURATION_MS, "LAST", SAME),
};

static bool step_failed(struct fact_walk *w)
{
    struct slice reasons[FUN_CONFIG_REASONS];
    struct config_failed_entry e;
    int64_t now = clock_wall_ms();
    if (w->pos.at == 0)
        config_failed_cleanup(w->f->failed, now);
    if (!config_failed_next(w->f->failed, &w->pos.at, &e))
        return false;
    for (uint32_t i = 0; i < e.reasons_count; i++)
        reasons[i] = slice_str(e.reasons[i]);
    GIVE(w, failed_columns, NUMBER(e.id), TEXT(e.service), TEXT(e.request_type), TEXT(e.version),
         TEXTS(reasons, e.reasons_count), TEXT(e.term.len ? e.term : SLICE_NONE),
         WORD(e.source == CONFIG_PULL ? "pull" : "push"), TEXT(e.node), NUMBER(e.times),
         NUMBER(now > e.inserted_at_ms ? (uint64_t)(now - e.inserted_at_ms) : 0));
    return true;
}

static uint64_t failed_size(const struct facts *f)
{
    return config_failed_count(f->failed);
}

static uint64_t failed_bytes(const struct facts *f)
{
    struct config_failed_entry e;
    uint64_t sum = 0;
    for (size_t pos = 0; config_failed_next(f->failed, &pos, &e);)
        sum += sizeof(e) + e.term.len;
    return sum;
}

/* ---- functions that FunConfigs name and nodes lack ------------------------------------------------------- */

static const struct fact_column missing_columns[] = {
    FACT_COLUMN("service", TEXT, "SERVICE", SAME),
    FACT_COLUMN("field", ATOM, "FIELD", SAME),
    FACT_COLUMN("function", TEXT, "FUNCTION", SAME),
    FACT_COLUMN("node", ATOM, "NODE", SAME),
    FACT_COLUMN("request_type", TEXT, "TYPE", SAME),
    FACT_COLUMN("configs", NUMBER, "CONFIGS", SAME),
};

static bool step_missing_functions(struct fact_walk *w)
{
    const struct missing_function *m = function_checks_missing(w->f->checks, w->pos.at++);
    if (m)
        GIVE(w, missing_columns, TEXT(m->service), WORD(m->field), TEXT(m->name), TEXT(m->node), TEXT(m->request_type),
             NUMBER(m->configs));
    return m != NULL;
}

/* ---- services: those that are pulled, then those that are only pushed ------------------------------------ */

static const struct fact_column service_columns[] = {
    FACT_COLUMN("service", TEXT, "SERVICE", SAME),
    FACT_COLUMN("source", TEXT, "SOURCE", SAME),
    FACT_COLUMN("functions", NUMBER, "FUNCTIONS", SAME),
    FACT_COLUMN("refused", NUMBER, "REFUSED", SAME),
    FACT_COLUMN("failures", NUMBER, "FAILURES", SAME),
    FACT_COLUMN("pulled_ms_ago", DURATION_MS, "PULLED", SAME),
    FACT_COLUMN("node", ATOM, "NODE", SAME),
    FACT_COLUMN("last_error", TEXT, "LAST ERROR", SAME),
    FACT_COLUMN("nodes", TEXTS, NULL, SAME),
    FACT_COLUMN("version", TEXT, NULL, SAME),
    FACT_COLUMN("releases", TEXTS, "RELEASES", SAME),
    FACT_COLUMN("troubles", TEXTS, "", SAME),
    FACT_COLUMN("ready_nodes", TEXTS, "READY NODES", SAME),
    FACT_COLUMN("borrowers", TEXTS, "BORROWERS", SAME),
};

/* The cells that a service's offers fill, and their memory. */
struct offer_cells {
    struct fact_cell releases;
    struct fact_cell troubles;
    struct fact_cell ready_nodes;
    struct fact_cell borrowers;
    struct slice release_list[OFFER_RELEASES_SHOWN];
    struct slice trouble_list[OFFER_TROUBLES_SHOWN];
    struct buf release_text;
    struct buf trouble_text;
    struct buf ready_list;
    struct buf borrower_list;
};

static void offer_cells_fill(struct offer_cells *c, const struct offer_service *s)
{
    *c = (struct offer_cells){.releases.texts = c->release_list, .troubles.texts = c->trouble_list};
    c->releases.number = offer_put_releases(s, &c->release_text, c->release_list);
    c->troubles.number = offer_put_troubles(s, &c->trouble_text, c->trouble_list);
    c->ready_nodes.number = offer_put_ready_nodes(s, &c->ready_list);
    c->ready_nodes.texts = (const void *)c->ready_list.data;
    c->borrowers.number = offer_put_borrowers(s, &c->borrower_list);
    c->borrowers.texts = (const void *)c->borrower_list.data;
}

static void offer_cells_fini(struct offer_cells *c)
{
    buf_fini(&c->release_text);
    buf_fini(&c->trouble_text);
    buf_fini(&c->ready_list);
    buf_fini(&c->borrower_list);
}

static bool step_pushed(struct fact_walk *w)
{
    struct offer_cells c;
    struct config_receiver_status p;
    if (!w->f->receiver || !config_receiver_next_shown(w->f->receiver, &w->pos.then, &p))
        return false;
    if (p.pulled)
        return true;
    offer_cells_fill(&c, p.offers);
    GIVE(w, service_columns, TEXT(p.service), WORD("pushed"), NUMBER(p.functions), NUMBER(FACT_UNKNOWN),
         NUMBER(FACT_UNKNOWN), NUMBER(FACT_UNKNOWN), TEXT(SLICE_NONE), TEXT(SLICE_NONE), TEXTS(NULL, 0),
         TEXT(p.version), c.releases, c.troubles, c.ready_nodes, c.borrowers);
    offer_cells_fini(&c);
    return true;
}

static bool step_services(struct fact_walk *w)
{
    static const char *const from[] = {[PULL_CONFIGURED] = "configured",
                                       [PULL_RELOADED] = "configured",
                                       [PULL_ADDED] = "added",
                                       [PULL_PUSHED] = "pushed, pulled"};
    struct offer_cells c;
    struct config_puller_status p;
    if (!config_puller_next(w->f->puller, &w->pos.at, &p))
        return step_pushed(w);
    offer_cells_fill(&c, p.offers);
    GIVE(w, service_columns, TEXT(p.config->service), WORD(from[p.config->start]),
         NUMBER(config_db_source_count(w->f->db, p.config->service)), NUMBER(p.refused), NUMBER(p.failures),
         NUMBER(p.pulled_at_us ? age_ms(w->f, p.pulled_at_us) : FACT_UNKNOWN), TEXT(p.node.len ? p.node : SLICE_NONE),
         WORD(p.last_error_in_full), TEXTS(p.nodes->nodes, p.nodes->count), TEXT(SLICE_NONE), c.releases, c.troubles,
         c.ready_nodes, c.borrowers);
    offer_cells_fini(&c);
    return true;
}

/* ---- clients ------------------------------------------------------------------------------------------- */

static const struct fact_column client_columns[] = {
    FACT_COLUMN("id", NUMBER, "ID", EACH),
    FACT_COLUMN("user", TEXT, "USER", EACH),
    FACT_COLUMN("address", TEXT, "ADDRESS", EACH),
    FACT_COLUMN("socket", TEXT, "SOCKET", EACH),
    FACT_COLUMN("channels", NUMBER, "CHANNELS", EACH),
    FACT_COLUMN("unsent_bytes", BYTES, "UNSENT", EACH),
    FACT_COLUMN("node", ATOM, "NODE", EACH),
    FACT_COLUMN("transport", ATOM, "TRANSPORT", EACH),
};

static void give_client(void *ctx, const struct edge_client *c)
{
    struct fact_walk *w = ctx;
    w->pos.id = c->id;
    GIVE(w, client_columns, NUMBER(c->id), TEXT(c->user_id.len ? c->user_id : SLICE_NONE), TEXT(c->ip_address),
         WORD(c->path), NUMBER(c->channels), NUMBER(c->unsent_bytes),
         TEXT(c->node.len ? c->node : SLICE_NONE), WORD(c->transport));
}

/* The edge looks for where to go on, so all that may be had are taken at once. */
static bool step_clients(struct fact_walk *w)
{
    uint32_t max = w->left;
    w->left = 1;
    return edge_next_clients(w->f->edge, w->pos.id, max, give_client, w) == max;
}

static uint64_t clients_size(const struct facts *f)
{
    return f->metrics->value[METRIC_CLIENT_CONNECTED];
}

/* ---- links to other nodes ------------------------------------------------------------------------------- */

static const struct fact_column link_columns[] = {
    FACT_COLUMN("node", ATOM, "NODE", KEY),
    FACT_COLUMN("address", TEXT, "ADDRESS", WORST),
    FACT_COLUMN("up_ms", DURATION_MS, "UP", SMALLEST),
    FACT_COLUMN("bytes_in", BYTES, "IN", SUM),
    FACT_COLUMN("bytes_out", BYTES, "OUT", SUM),
    FACT_COLUMN("unsent_bytes", BYTES, "UNSENT", SUM),
};

static bool step_links(struct fact_walk *w)
{
    struct dist_link_stats s;
    const struct dist_link *l = cluster_next_link(w->f->cluster, &w->pos.id);
    if (!l)
        return false;
    dist_link_stats(l, &s);
    GIVE(w, link_columns, TEXT(dist_link_node(l)), WORD(s.address), NUMBER(age_ms(w->f, s.up_since_us)),
         NUMBER(s.bytes_in), NUMBER(s.bytes_out), NUMBER(s.queued_bytes));
    return true;
}

/* ---- nodes: those that are connected, those that should be, and those that fit no pattern --- */

static const struct fact_column node_columns[] = {
    FACT_COLUMN("node", ATOM, "NODE", KEY),
    FACT_COLUMN("up", FLAG, "UP", WORST),
    FACT_COLUMN("since_ms", DURATION_MS, "SINCE", WORST),
    FACT_COLUMN("address", TEXT, "ADDRESS", WORST),
    FACT_COLUMN("opened_by", ATOM, "OPENED BY", WORST),
    FACT_COLUMN("tls", FLAG, "TLS", WORST),
    FACT_COLUMN("calls", NUMBER, "IN FLIGHT", SUM),
    FACT_COLUMN("reason", TEXT, "LAST ERROR", WORST),
    FACT_COLUMN("found_by", ATOM, "FOUND BY", WORST),
    FACT_COLUMN("code", TEXTS, "", WORST),
};

/* N-054. They are neither up nor down, so they are in no metric. */
static bool step_unfit(struct fact_walk *w)
{
    w->pos.counter = 1;
    const struct seen_node *n = seen_nodes_next_unfit(w->f->seen, &w->pos.then);
    char reason[sizeof(n->refusal) + 32] = "fits no pattern";
    if (n && n->refusal[0])
        snprintf(reason, sizeof(reason), "refuses the gateway: %s", n->refusal);
    if (n && !cluster_link(w->f->cluster, slice_str(n->name)))
        GIVE(w, node_columns, WORD(n->name), NUMBER(FACT_UNKNOWN), NUMBER(FACT_UNKNOWN), WORD(n->address),
             TEXT(SLICE_NONE), NUMBER(FACT_UNKNOWN), NUMBER(FACT_UNKNOWN), WORD(reason), WORD(n->source),
             TEXTS(NULL, 0));
    return n != NULL;
}

static struct slice found_by(const struct facts *f, struct slice node)
{
    const char *source = seen_nodes_source(f->seen, node);
    return source[0] ? slice_str(source) : SLICE_NONE;
}

static bool step_missing(struct fact_walk *w)
{
    struct missing_node m;
    if (w->pos.counter || !cluster_next_missing(w->f->cluster, &w->pos.at, &m))
        return step_unfit(w);
    if (m.has_left)
        return true;
    GIVE(w, node_columns, TEXT(m.node), NUMBER(0), NUMBER(m.down_us ? age_ms(w->f, m.down_us) : FACT_UNKNOWN),
         TEXT(SLICE_NONE), TEXT(SLICE_NONE), NUMBER(FACT_UNKNOWN), NUMBER(0),
         WORD(m.doubts_cookie ? "closed by peer, which likely has another cookie" : m.reason),
         TEXT(found_by(w->f, m.node)), TEXTS(NULL, 0));
    return true;
}

static bool step_nodes(struct fact_walk *w)
{
    struct dist_link_stats s;
    const struct dist_link *l = w->pos.at || w->pos.counter ? NULL : cluster_next_link(w->f->cluster, &w->pos.id);
    if (!l)
        return step_missing(w);
    struct slice code[64];
    uint32_t count = w->f->calls ? node_code_names(w->f->calls, dist_link_handle(l), code, ARRAY_SIZE(code)) : 0;
    dist_link_stats(l, &s);
    GIVE(w, node_columns, TEXT(dist_link_node(l)), NUMBER(1), NUMBER(age_ms(w->f, s.up_since_us)), WORD(s.address),
         WORD(s.outgoing ? "us" : "them"), NUMBER(w->f->config && w->f->config->node.tls_certificate),
         NUMBER(w->f->calls ? remote_calls_on(w->f->calls, dist_link_handle(l)) : 0), WORD(""),
         TEXT(found_by(w->f, dist_link_node(l))), TEXTS(code, count));
    return true;
}

/* ---- functions by what they take: since the start ------------------------------------------------------------ */

static const struct fact_column top_columns[] = {
    FACT_COLUMN("service", TEXT, "SERVICE", KEY),
    FACT_COLUMN("request_type", TEXT, "TYPE", KEY),
    FACT_COLUMN("requests", NUMBER, "REQUESTS", SUM),
    FACT_COLUMN("errors", NUMBER, "ERRORS", SUM),
    FACT_COLUMN("time_ms", DURATION_MS, "TIME", SUM),
    FACT_COLUMN("mean_us", NUMBER, "MEAN US", MEAN),
    FACT_COLUMN("p99_us", NUMBER, "P99 US", LARGEST),
};

static bool step_top(struct fact_walk *w)
{
    struct histogram all = {0};
    const struct timed_function *f = function_times_next(gateway_times(w->f->gateway), &w->pos.at);
    if (!f)
        return false;
    uint64_t errors = function_times_sum(f, &all), n = histogram_count(&all);
    GIVE(w, top_columns, TEXT(f->service), TEXT(f->request_type), NUMBER(n), NUMBER(errors), NUMBER(all.sum_us / 1000),
         NUMBER(n ? all.sum_us / n : 0), NUMBER(histogram_percentile_us(&all, 99)));
    return true;
}

/* ---- the configuration that is in force ----------------------------------------------------------------------- */

static const struct fact_column config_columns[] = {
    FACT_COLUMN("option", TEXT, "OPTION", SAME),
    FACT_COLUMN("value", TEXT, "VALUE", SAME),
    FACT_COLUMN("default", FLAG, "DEFAULT", SAME),
};

static void give_value(void *ctx, struct slice path, struct slice value, bool is_default)
{
    struct fact_walk *w = ctx;
    GIVE(w, config_columns, TEXT(path), TEXT(value.len ? value : SLICE_NONE), NUMBER(is_default));
}

static bool step_config(struct fact_walk *w)
{
    return config_next_values(w->f->config, w->f->live, &w->pos.at, &w->pos.then, give_value, w);
}

/* ---- applications -------------------------------------------------------------------------------------- */

static const struct fact_column application_columns[] = {
    FACT_COLUMN("node", ATOM, "NODE", KEY),
    FACT_COLUMN("state", ATOM, "STATE", WORST),
    FACT_COLUMN("endpoint", ATOM, "ENDPOINT", WORST),
    FACT_COLUMN("clients", NUMBER, "CLIENTS", SUM),
    FACT_COLUMN("asked", NUMBER, "ASKED", SUM),
    FACT_COLUMN("sockets", TEXT, "SOCKETS", WORST),
    FACT_COLUMN("phoenix", TEXT, "PHOENIX", WORST),
    FACT_COLUMN("plug", TEXT, "PLUG", WORST),
    FACT_COLUMN("application", NUMBER, "", KEY),
    FACT_COLUMN("pages", NUMBER, "PAGES", SUM),
    FACT_COLUMN("page_failures", NUMBER, "FAILED", SUM),
    FACT_COLUMN("pages_in_flight", NUMBER, "IN FLIGHT", SUM),
    FACT_COLUMN("reason", TEXT, "REASON", WORST),
    FACT_COLUMN("why_no_notice", TEXT, "WHY NO NOTICE", WORST),
};

/* Why the node does not get its share of new clients. The result may point into text. */
static struct slice why_not_in_use(const struct hosted_node *n, char *text, size_t size)
{
    if (n->cordoned)
        return SLICE_LIT("an operator has taken it out of service");
    if (!n->avoided_percent)
        return n->trouble ? slice_str(n->trouble) : SLICE_NONE;
    snprintf(text, size, "%u %% of its attempts failed", n->avoided_percent);
    return slice_str(text);
}

static const char *why_no_pages(const struct pages *pages, struct slice node)
{
    struct pages_trouble t;
    for (size_t pos = 0; pages_next_trouble(pages, &pos, &t);)
        if (slice_eq(t.node, node))
            return t.port ? "its port for pages cannot be reached" : t.reason;
    return "its port for pages has not answered yet";
}

/* Operators stop the old node once the new one is `ready`, so that state needs more than taking sockets (N-7607). */
static void qualify_ready(const struct facts *f, struct hosted_node *n)
{
    if (strcmp(n->state, "ready") != 0)
        return;
    const bool has_pages = f->pages && is_on(f->config->applications[n->application].pages);
    if (has_pages && !pages_node_is_ready(f->pages, n->application, n->name)) {
        n->state = "no_pages";
        n->trouble = why_no_pages(f->pages, n->name);
    } else if (f->nodes && node_is_unlisted(f->nodes, n->name)) {
        n->state = "unlisted";
        n->trouble = "DNS does not list it";
    }
}

static bool step_applications(struct fact_walk *w)
{
    struct hosted_node n;
    char reason[48];
    if (!hosted_next_node(w->f->hosted, &w->pos.at, &n))
        return false;
    qualify_ready(w->f, &n);
    GIVE(w, application_columns, TEXT(n.name), WORD(n.state), TEXT(n.endpoint.len ? n.endpoint : SLICE_NONE), NUMBER(n.clients),
         NUMBER(n.asked), TEXT(n.paths.len ? n.paths : SLICE_NONE), TEXT(n.phoenix), TEXT(n.plug),
         NUMBER(n.application), NUMBER(histogram_count(&n.traffic->pages)), NUMBER(n.traffic->page_failures),
         NUMBER(pages_in_flight_on(w->f->pages, n.application, n.name)), TEXT(why_not_in_use(&n, reason, sizeof(reason))),
         TEXT(n.why_no_notice));
    return true;
}

/* What their nodes have told of their sockets. */
static const struct fact_column socket_columns[] = {
    FACT_COLUMN("node", ATOM, "NODE", SAME),
    FACT_COLUMN("path", TEXT, "PATH", SAME),
    FACT_COLUMN("module", ATOM, "MODULE", SAME),
    FACT_COLUMN("timeout_ms", MAX_MS, "TIMEOUT", SAME),
    FACT_COLUMN("max_frame_bytes", MAX_BYTES, "MAX FRAME", SAME),
    FACT_COLUMN("origins", TEXT, "ORIGINS", SAME),
    FACT_COLUMN("connect_info", TEXT, "CONNECT INFO", SAME),
};

static bool step_sockets(struct fact_walk *w)
{
    struct hosted_socket s;
    if (!hosted_next_socket(w->f->hosted, &w->pos.at, &w->pos.then, &s))
        return false;
    for (uint32_t i = 0; w->f->config && i < w->f->config->sockets_count; i++) {
        const struct socket_settings *own = &w->f->config->sockets[i];
        if (slice_is(s.path, own->path)) { /* The gateway's socket has the connection, so its limits hold. */
            s.timeout_ms = own->timeout_ms;
            s.max_frame_bytes = own->max_frame_bytes;
        }
    }
    GIVE(w, socket_columns, TEXT(s.node), TEXT(s.path), TEXT(s.module), NUMBER(s.timeout_ms),
         NUMBER(s.max_frame_bytes), TEXT(s.origins), TEXT(s.connect_info.len ? s.connect_info : SLICE_NONE));
    return true;
}

static const struct fact_column asset_columns[] = {
    FACT_COLUMN("url", TEXT, "URL", EACH),
    FACT_COLUMN("number", NUMBER, NULL, EACH),
    FACT_COLUMN("bytes", BYTES, "SIZE", EACH),
    FACT_COLUMN("hits", NUMBER, "HITS", EACH),
    FACT_COLUMN("age_ms", DURATION_MS, "AGE", EACH),
    FACT_COLUMN("encoding", TEXT, "ENCODING", EACH),
    FACT_COLUMN("application", NUMBER, "APPLICATION", EACH),
};

static bool step_assets(struct fact_walk *w)
{
    struct cached_asset a;
    if (!pages_next_asset(w->f->pages, &w->pos.at, &a))
        return false;
    GIVE(w, asset_columns, TEXT(a.url), NUMBER(a.number), NUMBER(a.bytes), NUMBER(a.hits), NUMBER(a.age_ms),
         TEXT(a.encoding), NUMBER(a.application));
    return true;
}

static const struct fact_column channel_columns[] = {
    FACT_COLUMN("client", NUMBER, "CLIENT", EACH),
    FACT_COLUMN("topic", TEXT, "TOPIC", EACH),
    FACT_COLUMN("state", ATOM, "STATE", EACH),
    FACT_COLUMN("node", ATOM, "NODE", EACH),
    FACT_COLUMN("live_view", TEXT, "LIVEVIEW", EACH),
};

static bool step_channels(struct fact_walk *w)
{
    struct hosted_topic t;
    if (!hosted_next_topic(w->f->hosted, &w->pos.id, &t))
        return false;
    GIVE(w, channel_columns, NUMBER(t.client), TEXT(t.topic), WORD(t.state), TEXT(t.node.len ? t.node : SLICE_NONE),
         TEXT(t.view ? slice_str(t.view) : SLICE_NONE));
    return true;
}

static uint64_t channels_size(const struct facts *f)
{
    return hosted_topics(f->hosted);
}

/* ---- breakers, and requests beside their channel ---------------------------------------------------------- */

static const struct fact_column breaker_columns[] = {
    FACT_COLUMN("node", ATOM, "NODE", KEY),
    FACT_COLUMN("state", ATOM, "STATE", WORST),
    FACT_COLUMN("failures", NUMBER, "FAILURES", SUM),
};

static bool step_breakers(struct fact_walk *w)
{
    static const char *const states[] = {
        [BREAKER_CLOSED] = "closed", [BREAKER_OPEN] = "open", [BREAKER_TRYING] = "trying"};
    struct breaker_info b;
    if (!breakers_next(gateway_breakers(w->f->gateway), &w->pos.at, &b))
        return false;
    GIVE(w, breaker_columns, TEXT(b.node), WORD(states[b.state]), NUMBER(b.failures));
    return true;
}

static const struct fact_column pool_columns[] = {
    FACT_COLUMN("pool", ATOM, "POOL", KEY),
    FACT_COLUMN("running", NUMBER, "RUNNING", SUM),
    FACT_COLUMN("waiting", NUMBER, "WAITING", SUM),
    FACT_COLUMN("free", NUMBER, "FREE", SUM),
    FACT_COLUMN("executed", NUMBER, "EXECUTED", SUM),
    FACT_COLUMN("failed", NUMBER, "FAILED", SUM),
};

static bool step_pools(struct fact_walk *w)
{
    static const char *const names[] = {"async", "stream"};
    uint32_t idle;
    if (w->pos.at == ARRAY_SIZE(names))
        return false;
    const struct gateway_pool p = gateway_pool(w->f->gateway, w->pos.at == 1, &idle);
    GIVE(w, pool_columns, WORD(names[w->pos.at]), NUMBER(p.running), NUMBER(p.queued), NUMBER(idle), NUMBER(p.executed),
         NUMBER(p.failed));
    w->pos.at++;
    return true;
}

/* ---- running calls, and the nodes that they avoid -------------------------------------------------------- */

static const struct fact_column running_columns[] = {
    FACT_COLUMN("name", TEXT, "NAME", KEY),
    FACT_COLUMN("kind", ATOM, "KIND", KEY),
    FACT_COLUMN("running", NUMBER, "RUNNING", SUM),
    FACT_COLUMN("max_running", NUMBER, "MAX", SAME),
    FACT_COLUMN("auto_limit", NUMBER, "AUTO LIMIT", SUM),
    FACT_COLUMN("waiting", NUMBER, "WAITING", SUM),
    FACT_COLUMN("refused", NUMBER, "REFUSED", SUM),
};

static uint64_t known_if(bool is_known, uint64_t number)
{
    return is_known ? number : FACT_UNKNOWN;
}

static bool step_running(struct fact_walk *w)
{
    struct running_view v;
    struct load_walk walk = {w->pos.at, w->pos.then};
    if (!gateway_next_running(w->f->gateway, &walk, &v))
        return false;
    w->pos.at = walk.part;
    w->pos.then = walk.at;
    const char *bound = v.is_per_node ? "node_bound" : "bound";
    GIVE(w, running_columns, TEXT(v.name), WORD(v.is_bound ? bound : "function"), NUMBER(v.running),
         NUMBER(known_if(v.is_bound, v.limit)), NUMBER(known_if(!v.is_bound && v.limit > 0, v.limit)),
         NUMBER(known_if(v.limit > 0, v.waiting)), NUMBER(known_if(v.limit > 0 || v.refused > 0, v.refused)));
    return true;
}

static const struct fact_column avoided_columns[] = {
    FACT_COLUMN("function", TEXT, "FUNCTION", KEY),
    FACT_COLUMN("node", ATOM, "NODE", KEY),
    FACT_COLUMN("failed_percent", NUMBER, "FAILED %", LARGEST),
    FACT_COLUMN("workers", NUMBER, "WORKERS", SUM),
};

static bool step_avoided(struct fact_walk *w)
{
    struct avoided_view v;
    struct load_walk walk = {w->pos.at, w->pos.then};
    if (!gateway_next_avoided(w->f->gateway, &walk, &v))
        return false;
    w->pos.at = walk.part;
    w->pos.then = walk.at;
    GIVE(w, avoided_columns, TEXT(v.function), TEXT(v.node), NUMBER(v.percent), NUMBER(1));
    return true;
}

/* ---- sticky nodes: who sticks is kept as hashes ---------------------------------------------------------- */

static const struct fact_column sticky_columns[] = {
    FACT_COLUMN("service", NUMBER, "SERVICE", EACH),
    FACT_COLUMN("request_type", NUMBER, "TYPE", EACH),
    FACT_COLUMN("value", NUMBER, "VALUE", EACH),
    FACT_COLUMN("node", ATOM, "NODE", EACH),
    FACT_COLUMN("used_ms_ago", DURATION_MS, "USED", EACH),
};

/* Of the node's name, too, only the hash is kept: it has one while it is connected. */
static struct slice node_of_hash(const struct facts *f, uint64_t hash)
{
    struct dist_link *l;
    for (uint32_t pos = 0; f->cluster && (l = cluster_next_link(f->cluster, &pos)) != NULL;)
        if (sticky_node_id(gateway_sticky_records(f->gateway), dist_link_node(l)) == hash)
            return dist_link_node(l);
    return SLICE_NONE;
}

static bool step_sticky(struct fact_walk *w)
{
    struct sticky_view v;
    if (!sticky_records_next(gateway_sticky_records(w->f->gateway), &w->pos.at, &v))
        return false;
    enum { HIDDEN_BITS = 11 }; /* Readers of JSON refuse or round larger numbers. */
    GIVE(w, sticky_columns, NUMBER(v.service >> HIDDEN_BITS), NUMBER(v.request_type >> HIDDEN_BITS),
         NUMBER(v.value >> HIDDEN_BITS), TEXT(node_of_hash(w->f, v.node)), NUMBER(age_ms(w->f, v.used_us)));
    return true;
}

static uint64_t sticky_size(const struct facts *f)
{
    return sticky_records_count(gateway_sticky_records(f->gateway));
}

static uint64_t sticky_bytes(const struct facts *f)
{
    return sticky_size(f) * STICKY_RECORD_BYTES;
}

/* ---- rate limits, and what they count ---------------------------------------------------------------------- */

static const struct fact_column limit_columns[] = {
    FACT_COLUMN("service", TEXT, "SERVICE", KEY),
    FACT_COLUMN("request_type", TEXT, "TYPE", KEY),
    FACT_COLUMN("key", TEXT, "KEY", KEY),
    FACT_COLUMN("window_ms", DURATION_MS, "WINDOW", KEY),
    FACT_COLUMN("max_requests", NUMBER, "MAX", KEY),
    FACT_COLUMN("dry_run", FLAG, "DRY RUN", KEY),
    FACT_COLUMN("values", NUMBER, "VALUES", SUM),
    FACT_COLUMN("refused", NUMBER, "REFUSED", SUM),
};

static bool is_global(const struct rate_limit *l)
{
    return l->scope.service.len == 0;
}

static bool step_limits(struct fact_walk *w)
{
    static const struct slice any = SLICE_LIT("*");
    struct rate_limit_view v;
    char key[RATE_KEY_TEXT_MAX];
    if (!rate_limiter_next_limit(w->f->limiter, &w->pos.at, &v))
        return false;
    rate_key_print(&v.limit->key, key, sizeof(key));
    GIVE(w, limit_columns, TEXT(is_global(v.limit) ? any : v.limit->scope.service),
         TEXT(is_global(v.limit) ? any : v.limit->scope.request_type), WORD(key), NUMBER(v.limit->window_ms),
         NUMBER(v.limit->max_requests), NUMBER(v.limit->dry_run), NUMBER(v.values), NUMBER(v.refused));
    return true;
}

/* The library has a table for each kind; here the counters of both lie in one. */
static const struct fact_column counter_columns[] = {
    FACT_COLUMN("service", TEXT, "SERVICE", KEY),
    FACT_COLUMN("request_type", TEXT, "TYPE", KEY),
    FACT_COLUMN("key", TEXT, "KEY", KEY),
    FACT_COLUMN("value", TEXT, "VALUE", KEY),
    FACT_COLUMN("requests", NUMBER, "REQUESTS", SUM),
    FACT_COLUMN("max_requests", NUMBER, "MAX", KEY),
    FACT_COLUMN("window_ms", DURATION_MS, "WINDOW", KEY),
    FACT_COLUMN("last_ms_ago", DURATION_MS, "LAST", SMALLEST),
};
enum { OF_FUNCTION = 2 }; /* columns that a global limit does without */

static bool step_counters(struct fact_walk *w, bool global)
{
    struct rate_value_view v;
    char key[RATE_KEY_TEXT_MAX];
    if (!rate_limiter_next_value(w->f->limiter, w->f->timers->now_us, &w->pos.counter, &v))
        return false;
    if (is_global(v.limit) != global)
        return true;
    rate_key_print(&v.limit->key, key, sizeof(key));
    const struct fact_cell row[] = {TEXT(v.limit->scope.service), TEXT(v.limit->scope.request_type), WORD(key),
                                    TEXT(v.value), NUMBER(v.requests), NUMBER(v.limit->max_requests),
                                    NUMBER(v.limit->window_ms), NUMBER(v.age_ms)};
    _Static_assert(ARRAY_SIZE(row) == ARRAY_SIZE(counter_columns), "a cell for each column");
    w->fn(w->ctx, global ? row + OF_FUNCTION : row);
    return true;
}

static bool step_global_counters(struct fact_walk *w)
{
    return step_counters(w, true);
}

static bool step_function_counters(struct fact_walk *w)
{
    return step_counters(w, false);
}

/* Counted is how many there are of each limit. */
static uint64_t counters_size(const struct facts *f, bool global)
{
    struct rate_limit_view v;
    uint64_t sum = 0;
    for (size_t pos = 0; rate_limiter_next_limit(f->limiter, &pos, &v);)
        if (is_global(v.limit) == global)
            sum += v.values;
    return sum;
}

static uint64_t global_size(const struct facts *f)
{
    return counters_size(f, true);
}

static uint64_t function_size(const struct facts *f)
{
    return counters_size(f, false);
}

/* The share of the memory that belongs to so many of all values. */
static uint64_t counters_share(const struct facts *f, uint64_t values)
{
    uint64_t all = rate_limiter_values(f->limiter);
    return all ? rate_limiter_bytes(f->limiter) * values / all : 0;
}

static uint64_t global_bytes(const struct facts *f)
{
    return counters_share(f, global_size(f));
}

static uint64_t function_bytes(const struct facts *f)
{
    return counters_share(f, function_size(f));
}

/* ---- relay groups -------------------------------------------------------------------------------------- */

static const struct fact_column group_columns[] = {
    FACT_COLUMN("group", TEXT, "GROUP", SAME),
    FACT_COLUMN("type", ATOM, "TYPE", SAME),
    FACT_COLUMN("members", NUMBER, "MEMBERS", SAME),
    FACT_COLUMN("active", NUMBER, "ACTIVE", SAME),
    FACT_COLUMN("connections", NUMBER, "CONNECTIONS", SAME),
};

static bool step_groups(struct fact_walk *w)
{
    const struct relay_group *g = relay_next_group(w->f->relay, &w->pos.id);
    if (!g)
        return false;
    GIVE(w, group_columns, TEXT(relay_group_id(g)), WORD(relay_type_names[g->type]), NUMBER(g->members), NUMBER(g->active),
         NUMBER(g->ends));
    return true;
}

static uint64_t groups_size(const struct facts *f)
{
    return f->relay->count;
}

/* ---- the fleet ----------------------------------------------------------------------------------------- */

static const struct fact_column member_columns[] = {
    FACT_COLUMN("member", TEXT, "MEMBER", SAME),
    FACT_COLUMN("state", ATOM, "STATE", SAME),
    FACT_COLUMN("version", TEXT, "VERSION", SAME),
    FACT_COLUMN("clients", NUMBER, "CLIENTS", SAME),
    FACT_COLUMN("requests_per_s", NUMBER, "REQUESTS/S", SAME),
    FACT_COLUMN("errors", NUMBER, "ERRORS", SAME),
    FACT_COLUMN("warnings", NUMBER, "WARNINGS", SAME),
    FACT_COLUMN("differs_in", TEXT, "DIFFERS IN", SAME),
    FACT_COLUMN("findings", TEXTS, "", SAME),
};

static bool step_members(struct fact_walk *w)
{
    struct fleet_member m;
    struct slice findings[5];
    size_t n = 0;
    if (!fleet_next_member(w->f->fleet, &w->pos.at, &m))
        return false;
    for (struct slice rest = m.report.findings; m.is_heard && rest.len > 0 && n < ARRAY_SIZE(findings);)
        findings[n++] = slice_split(&rest, '\n');
    uint64_t unknown = m.is_heard ? 0 : FACT_UNKNOWN;
    GIVE(w, member_columns, TEXT(m.name), WORD(m.state), TEXT(m.version), NUMBER(m.report.clients | unknown),
         NUMBER(m.report.requests_per_s | unknown), NUMBER(m.report.errors | unknown), NUMBER(m.report.warnings | unknown),
         TEXT(m.other_service), TEXTS(findings, n));
    return true;
}

/* ---- findings ------------------------------------------------------------------------------------------ */

static const struct fact_column finding_columns[] = {
    FACT_COLUMN("number", NUMBER, NULL, SAME),
    FACT_COLUMN("severity", ATOM, "SEVERITY", SAME),
    FACT_COLUMN("check", ATOM, "CHECK", SAME),
    FACT_COLUMN("text", TEXT, "", SAME),
};

static void give_finding(void *walk, const struct finding *f)
{
    struct fact_walk *w = walk;
    GIVE(w, finding_columns, NUMBER(++w->pos.counter), WORD(f->is_error ? "error" : "warning"), WORD(f->check),
         WORD(f->text));
}

/* The findings are few, and one run of the checks gives them all. */
static bool step_findings(struct fact_walk *w)
{
    health_each(w->f->health, give_finding, w);
    return false;
}

/* ---- all of them ---------------------------------------------------------------------------------------- */

#define COLUMNS(columns) columns, ARRAY_SIZE(columns)
#define PART(member) offsetof(struct facts, member)

/* The names in ets are the library's where it has such a table. */
const struct fact_table fact_tables[] = {
    {"flows", "Elixir.PhoenixGenApi.ConfigDb", COLUMNS(flow_columns), 3, 4, PART(db), step_flows, flows_size, flows_bytes},
    {"failed", "Elixir.PhoenixGenApi.ConfigFailed", COLUMNS(failed_columns), 1, 6, PART(failed), step_failed, failed_size,
     failed_bytes},
    {"sticky", "phoenix_gen_api_sticky_nodes", COLUMNS(sticky_columns), 3, 5, PART(gateway), step_sticky, sticky_size,
     sticky_bytes},
    {"global-counters", "rate_limiter_global", counter_columns + OF_FUNCTION, ARRAY_SIZE(counter_columns) - OF_FUNCTION, 2, 6,
     PART(limiter), step_global_counters, global_size, global_bytes},
    {"counters", "rate_limiter_api", COLUMNS(counter_columns), 4, 8, PART(limiter), step_function_counters, function_size,
     function_bytes},
    {"limits", "beamgate_limits", COLUMNS(limit_columns), 4, 8, PART(limiter), step_limits, NULL, NULL},
    {"services", "beamgate_services", COLUMNS(service_columns), 1, 10, PART(puller), step_services, NULL, NULL},
    {"missing", "beamgate_missing", COLUMNS(missing_columns), 4, 6, PART(checks), step_missing_functions, NULL, NULL},
    {"clients", "beamgate_clients", COLUMNS(client_columns), 1, 6, PART(edge), step_clients, clients_size, NULL},
    {"links", "beamgate_links", COLUMNS(link_columns), 1, 6, PART(cluster), step_links, NULL, NULL},
    {"applications", "beamgate_applications", COLUMNS(application_columns), 1, 6, PART(hosted), step_applications, NULL, NULL},
    {"sockets", "beamgate_sockets", COLUMNS(socket_columns), 2, 7, PART(hosted), step_sockets, NULL, NULL},
    {"channels", "beamgate_channels", COLUMNS(channel_columns), 2, 4, PART(hosted), step_channels, channels_size, NULL},
    {"assets", "beamgate_assets", COLUMNS(asset_columns), 2, 5, PART(pages), step_assets, NULL, NULL},
    {"breakers", "beamgate_breakers", COLUMNS(breaker_columns), 1, 3, PART(gateway), step_breakers, NULL, NULL},
    {"groups", "phoenix_gen_api_relay_groups", COLUMNS(group_columns), 1, 5, PART(relay), step_groups, groups_size, NULL},
    {"pools", "beamgate_pools", COLUMNS(pool_columns), 1, 6, PART(gateway), step_pools, NULL, NULL},
    {"running", "beamgate_running", COLUMNS(running_columns), 2, 7, PART(gateway), step_running, NULL, NULL},
    {"avoided", "beamgate_avoided", COLUMNS(avoided_columns), 2, 4, PART(gateway), step_avoided, NULL, NULL},
    {"nodes", "beamgate_nodes", COLUMNS(node_columns), 1, 8, PART(cluster), step_nodes, NULL, NULL},
    {"top", "beamgate_functions", COLUMNS(top_columns), 2, 7, PART(gateway), step_top, NULL, NULL},
    {"fleet", "beamgate_fleet", COLUMNS(member_columns), 1, 7, PART(fleet), step_members, NULL, NULL},
    {"findings", "beamgate_findings", COLUMNS(finding_columns), 1, 4, PART(health), step_findings, NULL, NULL},
    {"config", "beamgate_config", COLUMNS(config_columns), 1, 3, PART(live), step_config, NULL, NULL},
};
const size_t fact_tables_count = ARRAY_SIZE(fact_tables);

bool fact_table_exists(const struct fact_table *t, const struct facts *f)
{
    void *part;
    memcpy(&part, (const char *)f + t->part, sizeof(part));
    return part != NULL;
}

bool fact_table_read(const struct fact_table *t, const struct facts *f, struct fact_position *pos, uint32_t max,
                     fact_row_fn *fn, void *ctx)
{
    struct fact_walk w = {.f = f, .pos = *pos, .left = max, .fn = fn, .ctx = ctx};
    bool more = true;
    for (; more && w.left > 0; w.left--)
        more = t->step(&w);
    *pos = w.pos;
    return more;
}

static void count_row(void *ctx, const struct fact_cell *row)
{
    uint64_t *n = ctx;
    (void)row;
    ++*n;
}

uint64_t fact_table_size(const struct fact_table *t, const struct facts *f)
{
    enum { COUNTED_MAX = 10000 };
    struct fact_position pos = {0};
    uint64_t n = 0;
    if (t->size)
        return t->size(f);
    (void)fact_table_read(t, f, &pos, COUNTED_MAX, count_row, &n);
    return n;
}

uint64_t fact_table_bytes(const struct fact_table *t, const struct facts *f)
{
    return t->bytes ? t->bytes(f) : 0;
}

const struct fact_table *fact_table_find(struct slice name)
{
    for (size_t i = 0; i < fact_tables_count; i++)
        if (slice_is(name, fact_tables[i].name))
            return &fact_tables[i];
    return NULL;
}

const struct fact_table *fact_table_find_ets(struct slice name)
{
    for (size_t i = 0; i < fact_tables_count; i++)
        if (slice_is(name, fact_tables[i].ets_name))
            return &fact_tables[i];
    return NULL;
}
