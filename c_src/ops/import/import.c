/*
 * import.c: runs `beamgate --import`. The process is a hidden node for one call of erl_src/node/beamgate_import.erl,
 * which does the work.
 */
#include "ops/import/import.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/exit_code.h"
#include "cluster/otp/dist_dispatch.h"
#include "cluster/otp/node_loader.h"
#include "config/tls_setup.h"

extern const struct node_script beamgate_import_run;

enum { ANSWER_S = 60, PROCESSES_MAX = 64, CALLS_MAX = 16 };

/* Only the `node` of a file is used, so this supplies what else a configuration must have. */
#define UNUSED_OPTIONS "{listen: {port: 1}, applications: [{nodes: [a@b], require_endpoint: false}]}"

struct import {
    struct node_address peer;
    struct buf flags; /* the script's argument */
    uv_loop_t loop;
    struct timers timers;
    struct metrics metrics;
    struct node_identity self;
    struct rpc_table rpc; /* empty */
    struct tls_context *tls;
    struct cluster *cluster;
    struct process_table *processes;
    struct remote_calls *calls;
    struct dist_dispatch *dispatch;
    bool done, stopped;
    int exit_code;
};

static void fail(struct import *im, struct slice why, const char *hint)
{
    if (!im->done)
        fprintf(stderr, "beamgate: cannot import from %s: %.*s%s\n", im->peer.name, (int)why.len, why.ptr, hint);
    im->done = true;
}

static void print_result(struct import *im, struct slice yaml, struct slice notes)
{
    if (fwrite(yaml.ptr, 1, yaml.len, stdout) != yaml.len || fflush(stdout) != 0) {
        fail(im, SLICE_LIT("the file cannot be written"), "");
        return;
    }
    if (notes.len)
        fprintf(stderr, "Left to do (see docs/moving.md):\n%.*s", (int)notes.len, notes.ptr);
    im->done = true;
    im->exit_code = EXIT_STOPPED;
}

/* The reason of a crash is not shown, because it may hold secrets. */
static void on_answer(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct term_reader r = term_reader(value);
    struct slice yaml, notes, why;
    uint32_t arity;
    (void)tag;
    if (outcome == CALL_TIMEOUT)
        fail(owner, SLICE_LIT("it has not answered for a minute"), "");
    else if (outcome == CALL_NODEDOWN)
        fail(owner, SLICE_LIT("the connection was lost"), "");
    else if (outcome == CALL_RETURN && term_read_tagged(&r, "ok", &arity) == BG_OK && arity == 3 &&
             term_read_binary(&r, &yaml) == BG_OK && term_read_binary(&r, &notes) == BG_OK)
        print_result(owner, yaml, notes);
    else if (outcome == CALL_RETURN && term_as_pair(value, "error", &why) && term_text(why, &why))
        fail(owner, why, "");
    else
        fail(owner, SLICE_LIT("it cannot evaluate Erlang, so it is not a PhoenixGenApi gateway"), "");
}

static void on_packet(void *ctx, struct dist_link *l, struct slice packet)
{
    const struct import *im = ctx;
    dist_dispatch_packet(im->dispatch, l, packet);
}

static void on_packet_head(void *ctx, struct dist_link *l, struct slice head)
{
    const struct import *im = ctx;
    dist_dispatch_head(im->dispatch, l, head);
}

static void on_link_up(void *ctx, struct dist_link *l)
{
    struct import *im = ctx;
    dist_dispatch_link_up(im->dispatch, l);
    if (slice_is(dist_link_node(l), im->peer.name) &&
        node_script_call(im->calls, dist_link_node(l), &beamgate_import_run, buf_slice(&im->flags),
                         ANSWER_S * UINT64_C(1000000), on_answer, im, 0) == HANDLE_NONE)
        fail(im, SLICE_LIT("there is no memory"), "");
}

static void on_link_down(void *ctx, struct dist_link *l, const char *reason)
{
    const struct import *im = ctx;
    (void)reason;
    dist_dispatch_link_down(im->dispatch, l);
}

static void on_stopped(void *ctx)
{
    ((struct import *)ctx)->stopped = true;
}

static const char *hint_for(const struct import *im, const struct missing_node *m)
{
    if (m->doubts_cookie)
        return "\nIs the cookie the node's? Give it by --cookie-file, BEAMGATE_COOKIE or RELEASE_COOKIE.";
    return im->tls ? "\nIs the node running with TLS under this name? If the nodes share one certificate, set "
                     "node.tls_check_host: false. Without epmd, write NODE:PORT."
                   : "\nIs the node running, and is this its name as node() prints it there? Without epmd, write "
                     "NODE:PORT.\nIf it uses TLS, give --config a file with node.tls_certificate, tls_key and tls_ca.";
}

/* The first attempt to connect decides. */
static void check_link(struct import *im)
{
    struct missing_node m;
    size_t pos = 0;
    if (cluster_next_missing(im->cluster, &pos, &m) && m.reason[0])
        fail(im, slice_str(m.reason), hint_for(im, &m));
}

static void run_until(struct import *im, const bool *end)
{
    while (!*end) {
        timers_run(&im->timers, clock_now_us(), 0);
        cluster_flush(im->cluster);
        uv_run(&im->loop, UV_RUN_NOWAIT);
        check_link(im);
        uv_sleep(1);
    }
}

static int start(struct import *im, const char *node, const struct server_config *c, const char *cookie, struct err *e)
{
    char name[2 * NODE_NAME_MAX];
    struct cluster_options o;
    snprintf(name, sizeof(name), "import%d%s", (int)getpid(), strchr(im->peer.name, '@'));
    if (node_identity_init(&im->self, slice_str(name), slice_str(cookie), e) != BG_OK)
        return BG_EINVAL;
    const struct tls_options tls = c->node.tls_certificate ? tls_node_options(&c->node) : (struct tls_options){0};
    if (tls.certificate && !(im->tls = tls_context_new(&tls, e)))
        return BG_EINVAL;
    cluster_options_default(&o);
    o.loop = &im->loop;
    o.timers = &im->timers;
    o.metrics = &im->metrics;
    o.self = &im->self;
    o.events = (struct cluster_events){on_packet, on_packet_head, on_link_up, on_link_down, im, NULL, NULL, NULL};
    o.listen_address = "127.0.0.1";
    o.tls = im->tls;
    o.tls_check_host = c->node.tls_check_host != TOGGLE_OFF;
    if (!(im->cluster = cluster_new(&o, e)))
        return BG_ESYS;
    im->processes = process_table_new(&im->self, im->cluster, &im->metrics, PROCESSES_MAX);
    im->calls = remote_calls_new(&im->self, im->cluster, &im->timers, &im->metrics, CALLS_MAX);
    if (im->processes && im->calls)
        im->dispatch = dist_dispatch_new(&im->self, im->processes, im->calls, &im->rpc, &im->metrics);
    if (!im->dispatch || !buf_ok(&im->flags) || cluster_add_peer(im->cluster, slice_str(node)) != BG_OK)
        return err_set(e, BG_ENOMEM, 0, "there is no memory");
    return BG_OK;
}

static void stop(struct import *im)
{
    if (im->processes)
        process_end_all(im->processes, "shutdown");
    if (im->cluster) {
        cluster_stop(im->cluster, on_stopped, im);
        run_until(im, &im->stopped);
    }
    dist_dispatch_free(im->dispatch);
    remote_calls_free(im->calls);
    process_table_free(im->processes);
    cluster_free(im->cluster);
    uv_run(&im->loop, UV_RUN_DEFAULT);
    uv_loop_close(&im->loop);
    tls_context_free(im->tls);
    node_identity_fini(&im->self);
    timers_fini(&im->timers);
    buf_fini(&im->flags);
}

static void put_flag(struct buf *out, const char *name, const char *value)
{
    if (!value)
        return;
    term_put_list(out, 1);
    term_put_tagged(out, name, 2);
    term_put_binary(out, slice_str(value));
}

/* The new file takes its cookie from where this command has found it. */
static int find_cookie(struct import *im, const struct import_request *r, const struct server_config *c, char *cookie,
                       struct config_report *report)
{
    struct config_overrides with = *r->with;
    const char *release = getenv("RELEASE_COOKIE"), *file = with.cookie_file;
    if (!file && !with.cookie)
        file = c->node.cookie_file;
    if (!file && !with.cookie && !c->node.cookie && release && release[0]) {
        with.cookie = release;
        put_flag(&im->flags, "cookie_variable", "RELEASE_COOKIE");
    } else if (!file && !with.cookie && !c->node.cookie) {
        file = with.default_cookie_file;
    }
    char *path = file ? realpath(file, NULL) : NULL;
    put_flag(&im->flags, "cookie_file", path);
    free(path);
    return config_cookie(c, &with, "--import", cookie, NODE_COOKIE_MAX + 1, report);
}

static void ask(struct import *im, const struct import_request *r, const struct server_config *c, const char *cookie)
{
    struct err e = {0};
    char directory[PATH_MAX];
    for (unsigned i = 0; i < r->flags->count; i++)
        put_flag(&im->flags, flag_name(r->flags->given[i].kind), r->flags->given[i].value);
    put_flag(&im->flags, "name", r->with->name);
    put_flag(&im->flags, "directory", getcwd(directory, sizeof(directory)));
    term_put_nil(&im->flags);
    im->exit_code = EXIT_FAILED;
    if (start(im, r->node, c, cookie, &e) == BG_OK)
        run_until(im, &im->done);
    else
        fail(im, slice_str(e.text), "");
}

int import_run(const struct import_request *r)
{
    static const struct server_config no_file;
    static struct import im = {.exit_code = EXIT_BADCONF};
    char cookie[NODE_COOKIE_MAX + 1] = "", room[NODE_NAME_MAX + 1];
    struct import_request whole = *r;
    whole.node = flags_whole_name(r->node, room, sizeof(room));
    r = &whole;
    struct config_report report;
    if (strchr(r->node, '*') || node_address_parse(slice_str(r->node), &im.peer) != BG_OK) {
        fputs("beamgate: write --import as in gateway@10.0.0.4\n", stderr);
        return EXIT_USAGE;
    }
    if (uv_loop_init(&im.loop) != 0)
        return EXIT_FAILED;
    if (!r->with->log_level)
        log_set_level(LOG_ERROR);
    timers_init(&im.timers, clock_now_us());
    config_report_init(&report);
    struct server_config *loaded =
        r->file ? config_load_between(r->file, SLICE_LIT(UNUSED_OPTIONS), SLICE_LIT("{}"), &report) : NULL;
    const struct server_config *c = r->file ? loaded : &no_file;
    if (c && find_cookie(&im, r, c, cookie, &report) == BG_OK)
        ask(&im, r, c, cookie);
    else
        fwrite(report.text.data ? (const char *)report.text.data : "", 1, report.text.len, stderr);
    stop(&im);
    config_free(loaded);
    config_report_fini(&report);
    explicit_bzero(cookie, sizeof(cookie));
    return im.exit_code;
}
