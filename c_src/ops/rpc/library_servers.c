/*
 * library_servers.c: the processes that an Elixir gateway registers (S-101), for those who speak to them as to a
 * GenServer: each request is a function of the rpc table, and is answered with its value.
 *
 * Where a request makes the function raise, the library's process would die and its caller exit; here the caller gets
 * {error, Reason} and the process stays. What no row knows is {error, notsup}, so that no caller hangs (D-13). They
 * cannot be killed from outside.
 */
#include "cluster/otp/gen_call.h"
#include "ops/rpc/rpc_api.h"

#define LIBRARY "Elixir.PhoenixGenApi"

static const struct library_server {
    const char *name;
    const char *module; /* of the functions that its requests are */
} servers[] = {
    {LIBRARY ".ConfigDb", LIBRARY ".ConfigDb"},
    {LIBRARY ".ConfigPuller", LIBRARY ".ConfigPuller"},
    {LIBRARY ".ConfigReceiver", LIBRARY ".ConfigReceiver"},
    {LIBRARY ".RelayServer", LIBRARY ".RelayServer"},
    {"rate_limiter_instance_0", LIBRARY ".RateLimiter"},
    {"async_pool", LIBRARY ".WorkerPool"},
    {"stream_pool", LIBRARY ".WorkerPool"},
};

/* How a request comes, and how its elements become arguments. */
enum request_kind {
    CALL,        /* {tag, A, B}: tag(A, B) */
    CALL_TUPLE,  /* {tag, {A, B, C}}: tag(A, B, C) */
    CALL_FORCE,  /* {push, Config, Force}: push(Config, [{force, Force}]) */
    CALL_NAME,   /* tag: tag(name of the process) */
    CALL_DIRECT, /* check_rate_limit(A, B, C) under another tag */
    CAST         /* as CALL, but nobody waits */
};

enum { REQUEST_ARGS_MAX = 4 };

static const struct request_row {
    const char *module;
    const char *tag;
    uint32_t elements; /* beside the tag; 0: the bare atom */
    enum request_kind kind;
} rows[] = {
    {LIBRARY ".ConfigDb", "delete", 1, CALL_TUPLE},
    {LIBRARY ".ConfigDb", "disable", 1, CALL_TUPLE},
    {LIBRARY ".ConfigDb", "enable", 1, CALL_TUPLE},
    {LIBRARY ".ConfigDb", "clear", 0, CALL},
    {LIBRARY ".ConfigPuller", "get_services", 0, CALL},
    {LIBRARY ".ConfigPuller", "get_api_list", 1, CALL},
    {LIBRARY ".ConfigPuller", "get_service_version", 1, CALL},
    {LIBRARY ".ConfigPuller", "get_all_versions", 0, CALL},
    {LIBRARY ".ConfigPuller", "status", 0, CALL},
    {LIBRARY ".ConfigPuller", "add", 1, CAST},
    {LIBRARY ".ConfigPuller", "delete", 1, CAST},
    {LIBRARY ".ConfigPuller", "pull", 0, CAST},
    {LIBRARY ".ConfigPuller", "force_pull", 0, CAST},
    {LIBRARY ".ConfigReceiver", "push", 2, CALL_FORCE},
    {LIBRARY ".ConfigReceiver", "verify", 2, CALL},
    {LIBRARY ".ConfigReceiver", "get_pushed_config", 1, CALL},
    {LIBRARY ".ConfigReceiver", "get_all_pushed_services", 0, CALL},
    {LIBRARY ".ConfigReceiver", "delete_pushed_service", 1, CALL},
    {LIBRARY ".ConfigReceiver", "status", 0, CALL},
    {LIBRARY ".RateLimiter", "check_rate_limit", 1, CALL},
    {LIBRARY ".RateLimiter", "check_rate_limit_direct", 3, CALL_DIRECT},
    {LIBRARY ".RateLimiter", "reset_rate_limit", 3, CALL},
    {LIBRARY ".RateLimiter", "get_rate_limit_status", 3, CALL},
    {LIBRARY ".RateLimiter", "get_configured_limits", 0, CALL},
    {LIBRARY ".RateLimiter", "get_global_limits", 0, CALL},
    {LIBRARY ".RateLimiter", "set_global_limits", 1, CALL},
    {LIBRARY ".RateLimiter", "add_global_limit", 1, CALL},
    {LIBRARY ".RateLimiter", "remove_global_limit", 1, CALL},
    {LIBRARY ".RateLimiter", "update_config", 1, CALL},
    {LIBRARY ".RateLimiter", "clear", 0, CALL},
    {LIBRARY ".RateLimiter", "status", 0, CALL},
    {LIBRARY ".RelayServer", "create_group", 4, CALL},
    {LIBRARY ".RelayServer", "delete_group", 1, CALL},
    {LIBRARY ".RelayServer", "delete_group", 2, CALL},
    {LIBRARY ".RelayServer", "get_group_info", 1, CALL},
    {LIBRARY ".RelayServer", "join_group", 3, CALL},
    {LIBRARY ".RelayServer", "leave_group", 2, CALL},
    {LIBRARY ".RelayServer", "accept_member", 3, CALL},
    {LIBRARY ".RelayServer", "mute_member", 3, CALL},
    {LIBRARY ".RelayServer", "unmute_member", 3, CALL},
    {LIBRARY ".RelayServer", "handle_relay", 2, CALL},
    {LIBRARY ".RelayServer", "status", 0, CALL},
    {LIBRARY ".WorkerPool", "status", 0, CALL_NAME},
};

/* ---- a request ----------------------------------------------------------------------------------------- */

/* The function's name and arguments. */
struct request_parts {
    struct slice tag;
    struct slice argv[REQUEST_ARGS_MAX];
    uint32_t argc;
    struct buf made; /* what the request does not hold itself */
};

/* The rest of a tuple as arguments. */
static bool read_args(struct request_parts *p, struct term_reader *r, uint32_t count)
{
    if (count > REQUEST_ARGS_MAX)
        return false;
    for (p->argc = 0; p->argc < count; p->argc++)
        if (term_skip(r, &p->argv[p->argc]) != BG_OK)
            return false;
    return true;
}

static bool read_request(struct request_parts *p, struct slice request)
{
    struct term_reader r = term_reader(request);
    uint32_t arity;
    if (term_read_atom(&r, &p->tag) == BG_OK)
        return true;
    return term_read_tuple(&r, &arity) == BG_OK && arity > 0 && term_read_atom(&r, &p->tag) == BG_OK &&
           read_args(p, &r, arity - 1);
}

static const struct request_row *find_row(const struct library_server *ls, const struct request_parts *p, bool cast)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (strcmp(rows[i].module, ls->module) == 0 && slice_is(p->tag, rows[i].tag) && rows[i].elements == p->argc &&
            (rows[i].kind == CAST) == cast)
            return &rows[i];
    return NULL;
}

static bool make_args(const struct library_server *ls, enum request_kind kind, struct request_parts *p)
{
    struct term_reader r;
    uint32_t arity;
    switch (kind) {
    case CALL:
    case CAST: break;
    case CALL_TUPLE:
        r = term_reader(p->argv[0]);
        return term_read_tuple(&r, &arity) == BG_OK && read_args(p, &r, arity);
    case CALL_FORCE:
        term_put_list(&p->made, 1);
        term_put_tagged(&p->made, "force", 2);
        term_put_raw(&p->made, p->argv[1]);
        term_put_nil(&p->made);
        p->argv[1] = buf_slice(&p->made);
        break;
    case CALL_NAME:
        term_put_atom(&p->made, ls->name);
        p->argv[p->argc++] = buf_slice(&p->made);
        break;
    case CALL_DIRECT: p->tag = SLICE_LIT("check_rate_limit"); break;
    }
    return buf_ok(&p->made);
}

/* Runs it; false when no row knows it. The answer goes to out, which stays empty when it comes later. */
static bool run(const struct library_servers *s, const struct library_server *ls, struct dist_link *from,
                const struct gen_call *c, bool cast, struct buf *out)
{
    struct request_parts p = {.argc = 0};
    buf_init(&p.made, 0);
    const struct request_row *row = read_request(&p, c->request) ? find_row(ls, &p, cast) : NULL;
    bool known = row && make_args(ls, row->kind, &p);
    metric_inc(s->metrics, METRIC_RPC_IN);
    if (known) {
        const struct rpc_call call = {.module = slice_str(row->module),
                                      .function = p.tag,
                                      .argv = p.argv,
                                      .argc = p.argc,
                                      .caller_node = dist_link_node(from),
                                      .caller = c->pid,
                                      .link = from,
                                      .shape = cast ? RPC_SHAPE_NOW : RPC_SHAPE_SERVER,
                                      .ref = c->tag};
        struct buf value;
        buf_init(&value, 0);
        enum rpc_outcome outcome = rpc_ask(s->table, &call, &value);
        if (outcome != RPC_LATER)
            rpc_put_reply(out, outcome, buf_slice(&value));
        known = buf_ok(&value) && buf_ok(out);
        buf_fini(&value);
    }
    buf_fini(&p.made);
    return known;
}

/* ---- the processes ------------------------------------------------------------------------------------- */

static const struct library_server *server_of(const struct library_servers *s, handle_t self)
{
    struct slice name = process_info(s->processes, self).name;
    size_t i = 0;
    while (i < ARRAY_SIZE(servers) - 1 && !slice_is(name, servers[i].name))
        i++;
    return &servers[i];
}

static void on_call(void *owner, handle_t self, struct dist_link *from, const struct gen_call *call)
{
    const struct library_servers *s = owner;
    uint8_t pid[PROCESS_PID_MAX];
    struct slice me = process_pid(s->processes, self, pid);
    struct buf out;
    buf_init(&out, 0);
    if (!run(s, server_of(s, self), from, call, false, &out))
        gen_reply_notsup(from, me, call);
    else if (out.len > 0)
        gen_reply(from, me, call, buf_slice(&out));
    buf_fini(&out);
}

static void on_message(void *owner, handle_t self, struct dist_link *from, struct slice msg)
{
    const struct library_servers *s = owner;
    struct gen_call c = {.system = false};
    struct buf out;
    buf_init(&out, 0);
    if (gen_cast_read(msg, &c.request))
        (void)run(s, server_of(s, self), from, &c, true, &out);
    buf_fini(&out);
}

int library_servers_start(struct library_servers *s)
{
    static const struct process_ops ops = {.kind = "server", .message = on_message, .exit = process_stay, .call = on_call};
    for (size_t i = 0; i < ARRAY_SIZE(servers); i++) {
        handle_t p = process_start(s->processes, &ops, s);
        int rc = p == HANDLE_NONE ? BG_ELIMIT : process_register(s->processes, p, slice_str(servers[i].name));
        if (rc != BG_OK)
            return rc;
    }
    return BG_OK;
}
