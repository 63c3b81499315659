/* test_reload_options.c: a reload leaves the gateway as a start with the options that it reports would (N-9600). */
#include "unit.h"

#include <stdio.h>
#include <stdlib.h>

#include "c_src/cluster/dist/cluster_internal.h"
#include "c_src/functions/services/config_pull.h"
#include "c_src/functions/services/config_receiver_internal.h"
#include "c_src/hosted/app.h"
#include "c_src/server/server_state.h"
#include "functions/request/request_load.h"
#include "ops/facts/health.h"

/* ---- files ---- */

/* One of two texts, which stands in FORM at `<section>`, or at the place that comes before a `>` in its path. */
struct choice {
    const char *path; /* without indices; with `!`, the change needs a restart */
    const char *texts[2];
};

#define NODE(name) "\"" name "@127.0.0.1:9\""
#define SET(section, key, value)                                                                                       \
    {                                                                                                                  \
        section "." key,                                                                                               \
        {                                                                                                              \
            "", key ": " value ","                                                                                     \
        }                                                                                                              \
    }
#define CHANGE(section, key, from, to)                                                                                 \
    {                                                                                                                  \
        section "." key,                                                                                               \
        {                                                                                                              \
            key ": " from ",", key ": " to ","                                                                         \
        }                                                                                                              \
    }
#define RESTART(section, from, to)                                                                                     \
    {                                                                                                                  \
        section ".!",                                                                                                  \
        {                                                                                                              \
            from, to                                                                                                   \
        }                                                                                                              \
    }
#define OTHER_SOCKET                                                                                                   \
    "{path: /o, channels: [{topic: b, functions: [o/*], join_module: J, join_function: f, "                            \
    "join_nodes: " NODE("oj") "}], auth: [{type: remote, module: A, function: f, nodes: " NODE("oa") "}]},"
#define OTHER_CHANNEL "{topic: c, functions: [c/*], join_module: J, join_function: f, join_nodes: " NODE("cj") "},"
#define OTHER_APPLICATION "{endpoint: O, hosts: [o.test], nodes: " NODE("op") "},"

static const char FORM[] =
    "node: {name: r@127.0.0.1, listen_address: 127.0.0.1, epmd: false, <node>}\n"
    "discovery: {<discovery>}\nlisten: {port: 0, <listen>}\n"
    "sockets: [<first socket> {path: /s, check_origin: remote, origin_module: O, <sockets>\n"
    "  auth: [{type: phoenix_token, salt: s, <token>}, <more auth> {type: remote, module: A, <sockets.auth>}],\n"
    "  channels: [<first channel> {topic: a, join_module: J, <sockets.channels>}, <last channel> {topic: h, functions: "
    "[h/*]}]}, <last socket>]\n"
    "applications: [<first application> {hosts: [a.test], <applications>}, <last application>]\n"
    "services: [{<services>}, {<otp_app> nodes: " NODE(
        "i") "}]\n"
             "pull: {<pull>}\npush: {<push> allow: [{<push.allow>}]}\npubsub: {<pubsub>}\nsecurity: {<security>}\n"
             "requests: {<requests>}\nlimits: {<limits>}\nfunctions: [{<functions>}]\n"
             "rate_limiter: {<rate_limiter> global_limits: [{<rate_limiter.global_limits>}],\n"
             "  api_limits: [{<rate_limiter.api_limits>}]}\n"
             "http_api: {path: /api, socket: /s, channel: h, <http_api> openapi: {<http_api.openapi>}}\n"
             "mcp: {path: /mcp, socket: /s, channel: h, <mcp>}\nlog: {<log>}\ndrain: {<drain>}\n";

static const struct choice choices[] = {
    SET("node", "gateways", "[" NODE("g") "]"),
    SET("node", "connect_services", "true"),
    SET("discovery", "dns", "[localhost]"),
    SET("discovery", "nodes", NODE("seed")),
    CHANGE("discovery", "port", "9", "10"),
    SET("discovery", "interval_ms", "700"),
    SET("discovery", "prefer_listed", "true"),
    SET("listen", "handshake_timeout_ms", "700"),
    SET("listen", "max_pending", "7"),
    SET("listen", "max_head_bytes", "700"),
    SET("listen", "max_headers", "7"),
    CHANGE("sockets", "origin_nodes", NODE("o1"), NODE("o2")),
    CHANGE("sockets.auth", "nodes", NODE("a1"), "[" NODE("a2") ", \"a*@*\"]"),
    CHANGE("sockets.channels", "functions", "[a/*]", "[b/*, c/d]"),
    CHANGE("sockets.channels", "join_nodes", NODE("j1"), NODE("j2")),
    CHANGE("applications", "nodes", "[" NODE("p1") ", " NODE("p") "]", "[" NODE("p") ", " NODE("p2") "]"),
    CHANGE("services", "service", "s1", "s2"),
    CHANGE("services", "nodes", NODE("s1"), NODE("s2")),
    CHANGE("services", "nodes_module", "N1", "N2"),
    CHANGE("services", "nodes_function", "n1", "n2"),
    SET("services", "nodes_args", "[1]"),
    CHANGE("services", "module", "M1", "M2"),
    CHANGE("services", "function", "f1", "f2"),
    SET("services", "args", "[1]"),
    CHANGE("services", "version_module", "V1", "V2"),
    CHANGE("services", "version_function", "v1", "v2"),
    SET("services", "version_args", "[1]"),
    SET("services", "required", "true"),
    SET("pull", "timeout_ms", "700"),
    SET("pull", "interval_ms", "7000"),
    SET("pull", "node_allowlist", "[\"s*@*\"]"),
    SET("push", "token", "a-token-of-some-length-for-pushes"),
    SET("push", "max_services", "7"),
    SET("push", "reject_downgrades", "true"),
    CHANGE("push.allow", "service", "a", "b"),
    CHANGE("push.allow", "nodes", "\"a@*\"", "\"b@*\""),
    SET("pubsub", "nodes", NODE("ps")),
    SET("security", "mfa_allowlist", "[A, J, O]"), /* It has no supporter. */
    SET("requests", "max_in_flight_per_client", "7"),
    SET("requests", "code_nodes", "[" NODE("code") "]"),
    SET("rate_limiter", "cleanup_interval_ms", "7000"),
    CHANGE("rate_limiter.global_limits", "key", "user_id", "device_id"),
    CHANGE("rate_limiter.global_limits", "max_requests", "1", "2"),
    CHANGE("rate_limiter.global_limits", "window_ms", "1000", "2000"),
    SET("rate_limiter.global_limits", "dry_run", "true"),
    CHANGE("rate_limiter.api_limits", "service", "a", "b"),
    CHANGE("rate_limiter.api_limits", "request_type", "a", "b"),
    CHANGE("rate_limiter.api_limits", "key", "user_id", "device_id"),
    CHANGE("rate_limiter.api_limits", "max_requests", "1", "2"),
    CHANGE("rate_limiter.api_limits", "window_ms", "1000", "2000"),
    SET("rate_limiter.api_limits", "dry_run", "true"),
    SET("limits", "max_connections_per_address", "7"),
    SET("limits", "max_requests_per_address", "7"),
    SET("limits", "max_connections_per_user", "7"),
    SET("limits", "connects_per_s", "7"),
    SET("limits", "connects_per_s_per_address", "7"),
    SET("limits", "messages_per_s", "7"),
    SET("limits", "bytes_per_s", "7000"),
    SET("limits", "bytes_per_s_per_address", "7000"),
    SET("limits", "message_timeout_ms", "7000"),
    SET("limits", "flood_ms", "7000"),
    SET("limits", "joins_per_s", "7"),
    SET("limits", "dry_run", "[joins_per_s]"),
    SET("limits", "max_unsent_bytes", "7000000"),
    CHANGE("functions", "match", "a/*", "\"*/*\""),
    SET("functions", "except", "a/b"),
    SET("functions", "read_only", "true"),
    SET("functions", "description", "text"),
    CHANGE("functions", "max_running", "1", "2"),
    SET("functions", "max_running_per_node", "1"),
    SET("http_api", "functions", "[a/*]"),
    SET("http_api.openapi", "title", "text"),
    SET("http_api.openapi", "version", "v7"),
    SET("http_api.openapi", "server", "\"https://a.test\""),
    CHANGE("mcp", "functions", "[a/*]", "[b/*]"),
    CHANGE("log", "level", "error", "warning"),
    SET("log", "format", "json"),
    SET("log", "slow_ms", "7"),
    SET("log", "access", "true"),
    SET("drain", "delay_ms", "7"),
    SET("drain", "batch", "7"),
    SET("drain", "interval_ms", "7"),
    SET("drain", "timeout_ms", "7000"),
    SET("drain", "stream_timeout_ms", "7"),
    /* These have places of their own. */
    {"otp_app>services.otp_app", {"otp_app: a1,", "otp_app: [a2, a3],"}},
    {"token>sockets.auth.secret",
     {"secret: the-first-secret-of-some-length", "secret: the-other-secret-of-some-length"}},
    RESTART("sockets", "origin_function: f,", "origin_function: g,"),
    RESTART("sockets.auth", "function: f,", "function: g,"),
    RESTART("sockets.channels", "join_function: f,", "join_function: g,"),
    RESTART("applications", "endpoint: E,", "endpoint: F,"),
    RESTART("rate_limiter", "", "enabled: false,"),
    RESTART("limits", "", "max_functions: 7,"),
    RESTART("more auth", "", "{type: remote, module: A, function: h, nodes: " NODE("ah") "},"),
    RESTART("first socket", "", OTHER_SOCKET),
    RESTART("first channel", "", OTHER_CHANNEL),
    RESTART("first application", "", OTHER_APPLICATION),
};
enum { CHOICES = ARRAY_SIZE(choices) };

/* These are read from the newest configuration whenever they are needed, so no part has a copy to compare. */
static const char *const READ_IN_PLACE[] = {"node.connect_services",
                                            "discovery.dns",
                                            "discovery.prefer_listed",
                                            "functions.read_only",
                                            "functions.description",
                                            "http_api.",
                                            "mcp.",
                                            "drain.",
                                            "log.format"};

struct file {
    bool is_second[CHOICES];
};

static const char *option_of(const struct choice *choice)
{
    const char *place_end = strchr(choice->path, '>');
    return place_end ? place_end + 1 : choice->path;
}

static bool needs_restart(size_t choice)
{
    return strchr(choices[choice].path, '!') != NULL;
}

static bool stands_at(const struct choice *choice, struct slice place)
{
    const char *end = strchr(choice->path, '>') ? strchr(choice->path, '>') : strrchr(choice->path, '.');
    return slice_eq(slice_make(choice->path, (size_t)(end - choice->path)), place);
}

/* What does not come first comes last, so that the lists change their order and keep their length. */
static void put_place(const struct file *f, struct slice place, struct buf *out)
{
    for (size_t i = 0; i < CHOICES; i++) {
        const char *path = choices[i].path;
        if (stands_at(&choices[i], place))
            buf_puts(out, choices[i].texts[f->is_second[i]]);
        else if (slice_begins(place, SLICE_LIT("last ")) && strncmp(path, "first ", 6) == 0 && !f->is_second[i] &&
                 slice_begins(slice_str(path + 6), slice_drop(place, 5)))
            buf_puts(out, choices[i].texts[1]);
    }
}

static struct server_config *load(void *file, struct config_report *report)
{
    struct buf text = {0};
    for (struct slice rest = slice_str(FORM); rest.len > 0;) {
        buf_add_slice(&text, slice_split(&rest, '<'));
        if (rest.len > 0)
            put_place(file, slice_split(&rest, '>'), &text);
    }
    struct server_config *c = config_parse("FILE", buf_slice(&text), report);
    if (!c)
        fail_msg("%.*s", SLICE_ARGS(buf_slice(&report->text)));
    buf_fini(&text);
    return c;
}

/* ---- what a gateway runs with, as lines in any order ---- */

static void put_node_set(const char *owner, const struct node_set *set, struct buf *out)
{
    for (uint32_t i = 0; i < set->count; i++)
        buf_printf(out, "%s has the node %.*s\n", owner, SLICE_ARGS(set->nodes[i]));
    for (uint32_t i = 0; i < set->patterns_count; i++)
        buf_printf(out, "%s has the pattern %s\n", owner, set->patterns[i]);
}

static void put_nodes(const struct server *s, struct buf *out)
{
    struct slice name;
    list_each (set, const struct node_set, link, &s->nodes.sets)
        put_node_set(set->name, set, out);
    for (size_t pos = 0; map_next(&s->cluster->peers, &pos, &name);)
        buf_printf(out, "dials %.*s\n", SLICE_ARGS(name));
    buf_printf(out, "at port %u, each %u ms\n", s->cluster->default_port, s->hosted->o.round_ms);
    for (uint32_t i = 0; i < s->config->applications_count; i++)
        put_node_set(s->config->applications[i].endpoint, s->hosted->apps[i].members, out);
}

static void put_function_nodes(const char *owner, const struct remote_function *fn, struct buf *out)
{
    char name[64];
    snprintf(name, sizeof(name), "%s %s:%s", owner, fn->module, fn->function);
    put_node_set(name, fn->nodes, out);
}

static void put_sockets(const struct server *s, struct buf *out)
{
    for (const struct socket_config *k = s->sockets; k < s->sockets + s->config->sockets_count; k++) {
        if (k->origin_function.nodes)
            put_function_nodes(k->path, &k->origin_function, out);
        for (const struct auth_method *m = k->auth; m < k->auth + k->auth_count; m++) {
            if (m->type == AUTH_REMOTE)
                put_function_nodes(k->path, &m->remote, out);
            else
                buf_printf(out, "%s has the key %llx\n", k->path, (unsigned long long)m->secret_hash);
        }
        for (const struct channel_config *ch = k->channels; ch < k->channels + k->channels_count; ch++) {
            if (ch->join.nodes)
                put_function_nodes(ch->topic, &ch->join, out);
            for (uint32_t i = 0; i < ch->functions.count; i++)
                buf_printf(out, "%s offers %s\n", ch->topic, ch->functions.patterns[i]);
        }
    }
}

static void put_hash(struct buf *out, struct slice term)
{
    buf_printf(out, " %llx", term.len ? (unsigned long long)hash_bytes(term.ptr, term.len) : 0);
}

static void put_services(const struct server *s, struct buf *out)
{
    const struct config_puller_options *o = &s->puller->o;
    buf_printf(out, "pulls %u %u %s\n", o->pull_timeout_ms, o->pull_interval_ms,
               o->allowed_nodes_count ? o->allowed_nodes[0] : "");
    for (uint32_t i = 0; i < s->puller->count; i++) {
        const struct service_config *c = &s->puller->services[i]->config;
        const struct slice parts[] = {c->module,           c->function,     c->args,           c->version_module,
                                      c->version_function, c->version_args, c->nodes_function, c->otp_apps};
        buf_printf(out, "service %.*s %d", SLICE_ARGS(c->service), c->required);
        for (size_t k = 0; k < ARRAY_SIZE(parts); k++)
            put_hash(out, parts[k]);
        buf_putc(out, '\n');
    }
}

static void put_access(const struct server *s, struct buf *out)
{
    const struct config_receiver *r = s->receiver;
    buf_printf(out, "pushes %s %u %d %.*s %.*s\n", r->token ? r->token : "", r->o.max_services, r->o.rejects_downgrades,
               SLICE_ARGS(r->o.allow[0].service), SLICE_ARGS(r->o.allow[0].nodes[0]));
    buf_printf(out, "may call %d\n", mfa_rules_allow(s->offers.rules, SLICE_LIT("Elixir.B"), SLICE_LIT("f")));
}

static void put_limits(const struct server *s, struct buf *out)
{
    struct rate_limit_view rate;
    struct running_view bound;
    for (size_t i = 0; i < LIMIT_COUNT; i++)
        buf_printf(out, "limit %zu: %u %d\n", i, s->limits.value[i], s->limits.dry_run[i]);
    for (size_t pos = 0; s->limiter && rate_limiter_next_limit(s->limiter, &pos, &rate);)
        buf_printf(out, "rate %.*s/%.*s %d %u %llu %d\n", SLICE_ARGS(rate.limit->scope.service),
                   SLICE_ARGS(rate.limit->scope.request_type), (int)rate.limit->key.kind, rate.limit->max_requests,
                   (unsigned long long)rate.limit->window_ms, rate.limit->dry_run);
    if (s->limiter)
        buf_printf(out, "cleanup %llu\n", (unsigned long long)(s->cleanup_timer.deadline_us - s->timers.now_us));
    for (struct load_walk walk = {0}; gateway_next_running(s->gateway, &walk, &bound);)
        buf_printf(out, "bound %.*s %d %u\n", SLICE_ARGS(bound.name), bound.is_per_node, bound.limit);
    buf_printf(out, "log %d %llu\n", log_level_now(), (unsigned long long)log_requests_from_us);
}

/* The options of a part that is off are shown as the file has them. */
static void put_option(void *out, struct slice path, struct slice value, bool is_default)
{
    if (!is_default && !slice_begins(path, SLICE_LIT("rate_limiter.")))
        buf_printf(out, "option %.*s: %.*s\n", SLICE_ARGS(path), SLICE_ARGS(value));
}

struct state {
    struct buf parts;   /* what the parts work with */
    struct buf options; /* what `ctl config` shows */
};

static struct state state_of(const struct server *s)
{
    struct state state = {0};
    put_nodes(s, &state.parts);
    put_sockets(s, &state.parts);
    put_services(s, &state.parts);
    put_access(s, &state.parts);
    put_limits(s, &state.parts);
    for (size_t at = 0, item = 0; config_next_values(s->config, s->live, &at, &item, put_option, &state.options);)
        continue;
    return state;
}

static void state_fini(struct state *state)
{
    buf_fini(&state->parts);
    buf_fini(&state->options);
}

static bool has_line(const struct buf *lines, struct slice line)
{
    for (struct slice rest = buf_slice(lines); rest.len > 0;)
        if (slice_eq(slice_split(&rest, '\n'), line))
            return true;
    return false;
}

/* Returns a line of a that b lacks, or an empty slice. */
static struct slice surplus(const struct buf *a, const struct buf *b)
{
    for (struct slice rest = buf_slice(a); rest.len > 0;) {
        const struct slice line = slice_split(&rest, '\n');
        if (!has_line(b, line))
            return line;
    }
    return SLICE_LIT("");
}

static void expect_same(const struct buf *reloaded, const struct buf *fresh, const char *name)
{
    const struct slice extra = surplus(reloaded, fresh);
    const struct slice missing = surplus(fresh, reloaded);
    if (extra.len > 0 || missing.len > 0)
        fail_msg("%s: only after the reload: \"%.*s\"; only after a start: \"%.*s\"", name, SLICE_ARGS(extra),
                 SLICE_ARGS(missing));
}

/* ---- gateways ---- */

struct gateway_under_test {
    struct server_config *config;
    struct server *server;
};

static struct gateway_under_test start(struct file *f)
{
    struct config_report report;
    struct err e = {0};
    config_report_init(&report);
    struct gateway_under_test g = {.config = load(f, &report)};
    config_report_fini(&report);
    server_apply_log(NULL, &g.config->log);
    g.server = server_new(g.config, "cookie", false, &e);
    if (!g.server)
        fail_msg("%s", e.text);
    return g;
}

/* A removed service stays until each otp_app has been asked for it (S-8003). */
static struct state end(struct gateway_under_test *g)
{
    for (uint32_t i = 0; i < g->server->puller->count; i++)
        g->server->puller->services[i]->tried_once = true;
    pull_index_review(g->server->puller);
    const struct state state = state_of(g->server);
    server_free(g->server);
    config_free(g->config);
    return state;
}

static void put_without_indices(struct slice paths, struct buf *out)
{
    for (; paths.len > 0; (void)slice_split(&paths, ']'))
        buf_add_slice(out, slice_split(&paths, '['));
}

static bool reports(const struct reload_report *report, size_t choice)
{
    struct buf paths = {0};
    put_without_indices(buf_slice(&report->changed), &paths);
    const bool found = has_line(&paths, slice_str(option_of(&choices[choice])));
    buf_fini(&paths);
    return found;
}

/* Reloads `next`, and moves the changes that the gateway reports into `in_force`. Returns false if it refuses. */
static bool reload(struct server *s, struct file *next, struct file *in_force, const char *name)
{
    struct reload_report report;
    unsigned made = 0;
    reload_report_init(&report);
    server_set_source(s, &(struct settings_source){load, next});
    const bool is_taken = server_reload(s, &report) == BG_OK;
    assert_true(is_taken || report.messages.errors > 0);
    for (size_t i = 0; is_taken && i < CHOICES; i++) {
        if (!reports(&report, i))
            continue;
        made += in_force->is_second[i] != next->is_second[i];
        in_force->is_second[i] = next->is_second[i];
    }
    if (is_taken && made != report.changed_count)
        fail_msg("%s: %u changes, but reported:\n%.*s", name, made, SLICE_ARGS(buf_slice(&report.changed)));
    reload_report_fini(&report);
    return is_taken;
}

/* Starts with the first file, and reloads the others. Returns the file that the reloads claim to have put in force,
 * after comparing the gateway with one that starts with it. */
static struct file play(struct file *files, size_t count, const char *name)
{
    struct file in_force = files[0];
    struct gateway_under_test g = start(&files[0]);
    for (size_t i = 1; i < count; i++)
        (void)reload(g.server, &files[i], &in_force, name);
    struct state reloaded = end(&g);
    g = start(&in_force);
    struct state fresh = end(&g);
    expect_same(&reloaded.parts, &fresh.parts, name);
    expect_same(&reloaded.options, &fresh.options, name);
    state_fini(&reloaded);
    state_fini(&fresh);
    return in_force;
}

/* ---- tests ---- */

static bool begins_with_any(const char *path, const char *const *beginnings, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (slice_begins(slice_str(path), slice_str(beginnings[i])))
            return true;
    return false;
}

static bool has_choice(const char *path)
{
    for (size_t i = 0; i < CHOICES; i++)
        if (strcmp(option_of(&choices[i]), path) == 0)
            return true;
    return strcmp(path, "push.token_file") == 0; /* Only the program reads that file: see watched_files.test.js. */
}

static void each_live_option_has_a_choice(void **state)
{
    struct config_option o;
    (void)state;
    for (size_t pos = 0; config_next_option(&pos, &o);) {
        struct buf path = {0};
        put_without_indices(slice_str(o.path), &path);
        buf_putc(&path, '\0');
        if (o.live && !strstr(o.kind, "section") && !has_choice((const char *)path.data))
            fail_msg("%s is live: give it a row in choices[]", o.path);
        buf_fini(&path);
    }
}

static void the_comparison_sees_each_option(void **state)
{
    (void)state;
    struct gateway_under_test g = start(&(struct file){0});
    struct state plain = end(&g);
    for (size_t i = 0; i < CHOICES && !needs_restart(i); i++) {
        struct file f = {0};
        f.is_second[i] = true;
        g = start(&f);
        struct state other = end(&g);
        const bool is_in_place = begins_with_any(option_of(&choices[i]), READ_IN_PLACE, ARRAY_SIZE(READ_IN_PLACE));
        if (surplus(is_in_place ? &other.options : &other.parts, is_in_place ? &plain.options : &plain.parts).len == 0)
            fail_msg("%s changes nothing that state_of() reads", choices[i].path);
        state_fini(&other);
    }
    state_fini(&plain);
}

/* Each option goes one way among the first texts of the others, and back among their second ones. */
static void each_option_changes_alone(void **state)
{
    (void)state;
    for (size_t n = 0; n < 2 * (size_t)CHOICES; n++) {
        const size_t choice = n / 2;
        struct file files[2] = {0};
        for (size_t i = 0; i < CHOICES; i++)
            files[0].is_second[i] = files[1].is_second[i] = n % 2 && (i == choice || !needs_restart(i));
        files[1].is_second[choice] = !files[0].is_second[choice];
        const struct file in_force = play(files, 2, choices[choice].path);
        if (memcmp(&in_force, &files[!needs_restart(choice)], sizeof(in_force)) != 0)
            fail_msg("%s: the reload has not reported just that change", choices[choice].path);
    }
}

/* Each reload changes a third of the live options. In two of three rounds, others need a restart. */
static void drawn_reloads_make_what_they_report(void **state)
{
    (void)state;
    for (unsigned round = 0; round < 150; round++) {
        struct file files[4];
        char name[32];
        const bool has_restarts = round % 3 > 0;
        const size_t count = 2 + unit_random() % 3;
        for (size_t i = 0; i < CHOICES; i++) {
            files[0].is_second[i] = (has_restarts || !needs_restart(i)) && unit_random() % 2;
            for (size_t k = 1; k < count; k++) {
                const bool flips = needs_restart(i) ? has_restarts && unit_random() % 6 == 0 : unit_random() % 3 == 0;
                files[k].is_second[i] = files[k - 1].is_second[i] != flips;
            }
        }
        snprintf(name, sizeof(name), "round %u", round);
        const struct file in_force = play(files, count, name);
        if (!has_restarts && memcmp(&in_force, &files[count - 1], sizeof(in_force)) != 0)
            fail_msg("%s: a change was not reported", name);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_live_option_has_a_choice),
        cmocka_unit_test(the_comparison_sees_each_option),
        cmocka_unit_test(each_option_changes_alone),
        cmocka_unit_test(drawn_reloads_make_what_they_report),
    };
    return cmocka_run_group_tests_name("reload options", tests, NULL, NULL);
}
