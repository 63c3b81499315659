/*
 * hosted_learn.c: what a node tells of its application (H-010..H-017): its endpoint, the sockets with their options,
 * and which Phoenix it has. Questions are asked one after another, each time that the node is connected: a deploy may
 * have changed every answer.
 *
 * What it looks at is checked term by term; what it only hands back later (options, structs) stays bytes.
 */
#include "hosted_internal.h"

#include <stdlib.h>

enum { CODE_MAX = 4 * 1024 * 1024, NAMES_MAX = 64 * 1024, OPTIONS_MAX = 256 * 1024, SOCKETS_MAX = 32, LEARN_MS = 5000 };

struct learning {
    struct app_node *node;
    struct learnt *learnt;
    handle_t call;
    unsigned step;
    uint32_t item;              /* questions of this step that have been answered */
    struct node_socket *socket; /* of which the next question is, in steps about each */
    struct buf names;           /* registered ones, each behind its length */
    size_t name_at;
    struct buf check_origin, url; /* the endpoint's own */
    struct buf kept;              /* between the questions of one step */
};

static void node_socket_free(struct node_socket *s)
{
    free(s->module);
    options_fini(&s->websocket);
    options_fini(&s->longpoll);
    free(s);
}

void learnt_forget_topics(struct learnt *l)
{
    struct known_topic *t;
    for (size_t pos = 0; (t = map_next(&l->topics, &pos, NULL)) != NULL;) {
        buf_fini(&t->assigns);
        free(t);
    }
    map_fini(&l->topics);
    map_init(&l->topics);
}

void learnt_forget_channels(struct learnt *l)
{
    learnt_forget_topics(l);
    for (struct channel_kind *k = l->kinds, *next; k; k = next) {
        next = k->next;
        buf_fini(&k->spec);
        free(k);
    }
    l->kinds = NULL;
}

void learnt_free(struct learnt *l)
{
    if (!l)
        return;
    learnt_forget_channels(l);
    for (struct node_socket *s = l->sockets, *next; s; s = next) {
        next = s->next;
        node_socket_free(s);
    }
    free(l->endpoint);
    buf_fini(&l->message);
    buf_fini(&l->conn);
    free(l);
}

/* ---- the endpoint ---- */

/* Every question of a step: false when it has no more to ask; *out is NULL when the node takes none. */
typedef bool ask_fn(struct learning *l, struct buf **out);
/* Its answer; empty: the function failed. NULL, or why the application cannot be hosted now. */
typedef const char *take_fn(struct learning *l, struct slice value);

static bool ask_names(struct learning *l, struct buf **out)
{
    if (l->learnt->endpoint || l->item > 0)
        return false;
    *out = node_call(l->node, "erlang", "registered", 0);
    return true;
}

/* Modules of Elixir only: an endpoint is registered under its own name (H-015). */
static const char *take_names(struct learning *l, struct slice value)
{
    struct term_reader r = term_reader(value);
    struct slice name;
    uint32_t n;
    if (term_read_list(&r, &n) != BG_OK)
        return "its registered names cannot be read";
    while (n-- > 0 && term_read_atom(&r, &name) == BG_OK) {
        if (name.len <= 7 || memcmp(name.ptr, "Elixir.", 7) != 0)
            continue;
        buf_putc(&l->names, (int)name.len);
        buf_add_slice(&l->names, name);
    }
    return NULL;
}

static struct slice name_at(const struct learning *l)
{
    const uint8_t *at = l->names.data + l->name_at;
    return slice_make(at + 1, *at);
}

static bool ask_endpoint(struct learning *l, struct buf **out)
{
    if (l->name_at >= l->names.len)
        return false;
    *out = node_call(l->node, "erlang", "function_exported", 3);
    if (*out) {
        term_put_atom_slice(*out, name_at(l));
        term_put_atom(*out, "__sockets__");
        term_put_int(*out, 0);
    }
    return true;
}

static const char *take_endpoint(struct learning *l, struct slice value)
{
    struct slice name = name_at(l);
    l->name_at += 1 + name.len;
    if (!term_is_atom(value, "true"))
        return NULL;
    if (l->learnt->endpoint) {
        l->node->bystander = false; /* the operator has to know */
        return "it has several endpoints: name one in applications[].endpoint";
    }
    l->learnt->endpoint = slice_dup(name);
    return l->learnt->endpoint ? NULL : "no memory";
}

/* ---- sockets ---- */

static bool ask_sockets(struct learning *l, struct buf **out)
{
    if (l->item > 0)
        return false;
    *out = l->learnt->endpoint ? node_call(l->node, l->learnt->endpoint, "__sockets__", 0) : NULL;
    return true;
}

static bool is_wanted(const struct application_settings *set, struct slice path)
{
    for (uint32_t i = 0; i < set->paths_count; i++)
        if (slice_is(path, set->paths[i]))
            return true;
    return set->paths_count == 0;
}

/* One with elements. */
static bool is_list(struct slice term)
{
    struct term_reader r = term_reader(term);
    return term_peek(&r) == TERM_LIST;
}

/* {Path, Module, Options}. */
static bool take_socket(struct learning *l, struct slice element)
{
    struct term_reader r = term_reader(element);
    struct slice path, module, options, websocket = SLICE_NONE, longpoll;
    uint32_t arity;
    if (term_read_tuple(&r, &arity) != BG_OK || arity != 3 || term_read_binary(&r, &path) != BG_OK ||
        term_read_atom(&r, &module) != BG_OK || term_skip(&r, &options) != BG_OK)
        return false;
    if (!is_wanted(l->node->app->set, path) ||
        (option_get(options, "websocket", &websocket) && term_is_atom(websocket, "false")))
        return true;
    struct node_socket *s = calloc(1, sizeof(*s));
    if (!s)
        return false;
    options_init(&s->websocket);
    options_init(&s->longpoll);
    s->module = slice_dup(module);
    s->host = host_need(l->node->app, path);
    options_begin(&s->websocket, options, websocket);
    if (option_get(options, "longpoll", &longpoll) && is_list(longpoll))
        options_begin(&s->longpoll, options, longpoll);
    if (!s->module || !s->host || !options_ok(&s->websocket) || !options_ok(&s->longpoll)) {
        node_socket_free(s);
        return false;
    }
    s->next = l->learnt->sockets;
    l->learnt->sockets = s;
    return true;
}

static const char *take_sockets(struct learning *l, struct slice value)
{
    struct term_reader r = term_reader(value);
    struct slice element;
    uint32_t n;
    if (term_read_list(&r, &n) != BG_OK || n > SOCKETS_MAX)
        return "its sockets cannot be read";
    while (n-- > 0)
        if (term_skip(&r, &element) != BG_OK || !take_socket(l, element))
            return "one of its sockets cannot be read";
    return l->learnt->sockets ? NULL : "it has no socket for WebSockets on these paths";
}

/* Of each socket in turn. */
static bool ask_module(struct learning *l, struct buf **out)
{
    if (!l->socket)
        return false;
    *out = node_call(l->node, l->socket->module, "module_info", 1);
    if (*out)
        term_put_atom(*out, "exports");
    return true;
}

/* [{Function, Arity}]. */
static bool exports(struct slice list, const char *function, int64_t arity)
{
    struct term_reader r = term_reader(list);
    struct slice element;
    uint32_t n, size;
    int64_t has;
    if (term_read_list(&r, &n) != BG_OK)
        return false;
    while (n-- > 0 && term_skip(&r, &element) == BG_OK) {
        struct term_reader e = term_reader(element);
        if (term_read_tagged(&e, function, &size) == BG_OK && size == 2 && term_read_int(&e, &has) == BG_OK &&
            has == arity)
            return true;
    }
    return false;
}

/* False: it was the last one. */
static bool drop_socket(struct learning *l, struct node_socket *s)
{
    struct node_socket **at = &l->learnt->sockets;
    while (*at != s)
        at = &(*at)->next;
    *at = s->next;
    node_socket_free(s);
    return l->learnt->sockets != NULL;
}

/* H-016: what keeps its state in the transport cannot be moved away from it. */
static const char *take_module(struct learning *l, struct slice value)
{
    struct node_socket *s = l->socket;
    l->socket = s->next;
    if (exports(value, "__channel__", 1))
        return NULL;
    log_warning("hosted", "a socket without channels cannot be hosted: it stays with its application",
                "path=%s module=%s node=%s", s->host->path, s->module, l->node->at.name);
    return drop_socket(l, s) ? NULL : "none of its sockets can be hosted";
}

/* Those for WebSockets, then those for polling if it has any. */
static struct socket_options *next_options(struct node_socket *s)
{
    return s->websocket.connect.len ? &s->longpoll : &s->websocket;
}

static bool ask_options(struct learning *l, struct buf **out)
{
    if (!l->socket)
        return false;
    const struct socket_options *o = next_options(l->socket);
    *out = node_call(l->node, "Elixir.Phoenix.Socket.Transport", "load_config", 2);
    if (*out) {
        term_put_raw(*out, buf_slice(&o->all));
        term_put_atom(*out, o == &l->socket->longpoll ? "Elixir.Phoenix.Transports.LongPoll"
                                                      : "Elixir.Phoenix.Transports.WebSocket");
    }
    return true;
}

/* H-057. [{Module, Versions}]. */
static void warn_of_serializers(const struct learning *l, struct slice list)
{
    const struct node_socket *s = l->socket;
    struct term_reader r = term_reader(list);
    struct slice module, versions;
    uint32_t n, arity;
    if (term_read_list(&r, &n) != BG_OK)
        return;
    while (n-- > 0 && term_read_tuple(&r, &arity) == BG_OK && arity == 2 && term_read_atom(&r, &module) == BG_OK &&
           term_skip(&r, &versions) == BG_OK)
        if (serializer_of(module) == SERIALIZER_OWN)
            log_warning("hosted",
                        "a socket has a serializer of its own: each message of its clients is decoded on their node",
                        "path=%s serializer=%s node=%s", s->host->path, log_text(module), l->node->at.name);
}

static const char *take_options(struct learning *l, struct slice value)
{
    struct node_socket *s = l->socket;
    struct socket_options *o = next_options(s);
    struct slice serializers;
    if (!option_get(value, "serializer", &serializers))
        return "the options of a socket cannot be read";
    if (o == &s->websocket)
        warn_of_serializers(l, serializers);
    options_take(o, value);
    if (o == &s->longpoll || !s->longpoll.all.len)
        l->socket = s->next;
    return options_ok(o) ? NULL : "the options of a socket are too long";
}

/* ---- which Phoenix it is ---- */

static bool ask_exports_of(struct learning *l, const char *module, struct buf **out)
{
    if (l->item > 0)
        return false;
    *out = node_call(l->node, module, "module_info", 1);
    if (*out)
        term_put_atom(*out, "exports");
    return true;
}

static bool ask_start(struct learning *l, struct buf **out)
{
    return ask_exports_of(l, "Elixir.Phoenix.Socket.PoolSupervisor", out);
}

static const char *take_start(struct learning *l, struct slice value)
{
    l->learnt->start_child_4 = exports(value, "start_child", 4);
    return l->learnt->start_child_4 || exports(value, "start_child", 3) ? NULL : "it has no Phoenix from 1.5 on";
}

static bool ask_info(struct learning *l, struct buf **out)
{
    return ask_exports_of(l, "Elixir.Phoenix.Socket.Transport", out);
}

static const char *take_info(struct learning *l, struct slice value)
{
    l->learnt->connect_info_4 = exports(value, "connect_info", 4);
    return NULL;
}

/* The default values of a struct, so that fields that we do not know are there (H-002). */
static bool ask_struct(struct learning *l, const char *module, struct buf **out)
{
    if (l->item > 0)
        return false;
    *out = node_call(l->node, module, "__struct__", 0);
    return true;
}

static bool ask_message(struct learning *l, struct buf **out)
{
    return ask_struct(l, "Elixir.Phoenix.Socket.Message", out);
}

static const char *take_message(struct learning *l, struct slice value)
{
    static const char *const own[] = {"topic", "event", "payload", "ref", "join_ref"};
    l->learnt->message_pairs = pairs_without(&l->learnt->message, value, own, ARRAY_SIZE(own));
    return l->learnt->message_pairs > 0 ? NULL : "it has no Phoenix.Socket.Message";
}

static bool ask_conn(struct learning *l, struct buf **out)
{
    return ask_struct(l, "Elixir.Plug.Conn", out);
}

/* Without Plug there are no sessions either. */
static const char *take_conn(struct learning *l, struct slice value)
{
    static const char *const own[] = {"method", "scheme",    "host",        "port",    "request_path", "query_string",
                                      "params", "remote_ip", "req_headers", "adapter", "owner"};
    l->learnt->conn_pairs = pairs_without(&l->learnt->conn, value, own, ARRAY_SIZE(own));
    return NULL;
}

/* ---- the endpoint's configuration ---- */

static bool ask_config(struct learning *l, const char *key, struct buf **out)
{
    if (l->item > 0)
        return false;
    *out = node_call(l->node, l->learnt->endpoint, "config", 1);
    if (*out)
        term_put_atom(*out, key);
    return true;
}

static bool ask_check_origin(struct learning *l, struct buf **out)
{
    return ask_config(l, "check_origin", out);
}

static const char *take_check_origin(struct learning *l, struct slice value)
{
    term_put_raw(&l->check_origin, value);
    return NULL;
}

static bool ask_url(struct learning *l, struct buf **out)
{
    return ask_config(l, "url", out);
}

static const char *take_url(struct learning *l, struct slice value)
{
    term_put_raw(&l->url, value);
    return NULL;
}

static bool ask_pubsub(struct learning *l, struct buf **out)
{
    return ask_config(l, "pubsub_server", out);
}

static const char *take_pubsub(struct learning *l, struct slice value)
{
    struct term_reader r = term_reader(value);
    struct slice name;
    if (!term_is_nil(value) && term_read_atom(&r, &name) == BG_OK)
        app_hear(l->node->app, name);
    return NULL;
}

/* ---- whether a node that only fits a pattern serves clients (N-046) ---- */

/* The broadcasts of a worker are heard all the same. */
static bool ask_worker_pubsub(struct learning *l, struct buf **out)
{
    return l->node->bystander && ask_pubsub(l, out);
}

static bool ask_flame(struct learning *l, struct buf **out)
{
    static const struct slice name = SLICE_LIT("k\0\14FLAME_PARENT"); /* STRING_EXT */
    if (!l->node->bystander || l->item > 0)
        return false;
    *out = node_call(l->node, "os", "getenv", 1);
    if (*out)
        term_put_raw(*out, name);
    return true;
}

static const char *take_flame(struct learning *l, struct slice value)
{
    (void)l;
    return value.len && !term_is_atom(value, "false") ? "it is a FLAME runner" : NULL;
}

/* N-029: the endpoint's otp_app, then Phoenix.Endpoint.server?/2. */
static bool ask_server(struct learning *l, struct buf **out)
{
    if (!l->node->bystander)
        return false;
    if (l->item == 0)
        return ask_config(l, "otp_app", out);
    *out = node_call(l->node, "Elixir.Phoenix.Endpoint", "server?", 2);
    if (*out) {
        term_put_raw(*out, buf_slice(&l->kept));
        term_put_atom(*out, l->learnt->endpoint);
    }
    return true;
}

static const char *take_server(struct learning *l, struct slice value)
{
    if (l->item == 0) {
        buf_add_slice(&l->kept, value);
        return l->kept.len ? NULL : "its endpoint does not run";
    }
    buf_fini(&l->kept);
    l->node->bystander = term_is_atom(value, "false");
    return l->node->bystander ? "its endpoint has server: false" : NULL;
}

/* ---- what the configuration wants ---- */

static bool ask_transport(struct learning *l, struct buf **out)
{
    return strcmp(l->node->app->set->transport, "node") == 0 && transport_ask(l->node, &l->kept, l->item, out);
}

static const char *take_transport(struct learning *l, struct slice value)
{
    return transport_take(&l->kept, l->item, value);
}

/* Of each socket its module's code, then that taken apart. */
static bool ask_callbacks(struct learning *l, struct buf **out)
{
    if (!l->socket)
        return false;
    if (l->kept.len) {
        *out = node_call(l->node, "beam_disasm", "file", 1);
        if (*out)
            term_put_raw(*out, buf_slice(&l->kept));
    } else {
        *out = node_call(l->node, "code", "get_object_code", 1);
        if (*out)
            term_put_atom(*out, l->socket->module);
    }
    return true;
}

/* Whether a function's code calls that one of Phoenix.Socket. */
static bool calls_phoenix(struct slice code, const char *function)
{
    struct term_reader r = term_reader(code);
    struct slice text, leaf;
    uint32_t n;
    bool module = false;
    while (!term_at_end(&r)) {
        enum term_kind kind = term_peek(&r);
        if (kind == TERM_ATOM) {
            if (term_read_atom(&r, &text) != BG_OK || (module && slice_is(text, function)))
                return module;
            module = slice_is(text, "Elixir.Phoenix.Socket");
            continue;
        }
        module = false;
        if ((kind == TERM_TUPLE  ? term_read_tuple(&r, &n)
             : kind == TERM_LIST ? term_read_list(&r, &n)
             : kind == TERM_MAP  ? term_read_map(&r, &n)
                                 : term_skip(&r, &leaf)) != BG_OK)
            return false;
    }
    return false;
}

/* The callback that the module has in place of Phoenix' own (H-016); NULL: none.
 * functions: [{function, Name, Arity, Entry, Code}]. */
static const char *replaced_callback(struct slice functions)
{
    static const struct {
        const char *name, *phoenix;
        int64_t arity;
    } callbacks[] = {{"init", "__init__", 1},
                     {"handle_in", "__in__", 2},
                     {"handle_info", "__info__", 2},
                     {"terminate", "__terminate__", 2}};
    struct term_reader r = term_reader(functions);
    struct slice function, name, entry, code;
    uint32_t n, size;
    int64_t arity;
    if (term_read_list(&r, &n) != BG_OK)
        return NULL;
    while (n-- > 0 && term_skip(&r, &function) == BG_OK) {
        struct term_reader f = term_reader(function);
        if (term_read_tagged(&f, "function", &size) != BG_OK || size != 5 || term_read_atom(&f, &name) != BG_OK ||
            term_read_int(&f, &arity) != BG_OK || term_skip(&f, &entry) != BG_OK || term_skip(&f, &code) != BG_OK)
            return NULL;
        for (size_t i = 0; i < ARRAY_SIZE(callbacks); i++)
            if (arity == callbacks[i].arity && slice_is(name, callbacks[i].name) &&
                !calls_phoenix(code, callbacks[i].phoenix))
                return callbacks[i].name;
    }
    return NULL;
}

/* {Module, Code, File}, then {beam_file, Module, Exports, Attributes, CompileInfo, Functions}. Without code or tools
 * there, as where it runs from memory, there is nothing to be found. */
static const char *take_callbacks(struct learning *l, struct slice value)
{
    struct node_socket *s = l->socket;
    struct term_reader r = term_reader(value);
    struct slice part;
    uint32_t arity;
    if (!l->kept.len && term_read_tuple(&r, &arity) == BG_OK && arity == 3 && term_skip(&r, &part) == BG_OK &&
        term_skip(&r, &part) == BG_OK) {
        term_put_raw(&l->kept, part);
        if (buf_ok(&l->kept))
            return NULL;
    }
    buf_fini(&l->kept);
    l->socket = s->next;
    r = term_reader(value);
    bool whole = term_read_tagged(&r, "beam_file", &arity) == BG_OK && arity == 6;
    for (int i = 0; i < 5 && whole; i++)
        whole = term_skip(&r, &part) == BG_OK;
    const char *replaced = whole ? replaced_callback(part) : NULL;
    if (!replaced)
        return NULL;
    bool ignore = is_on(l->node->app->set->ignore_callbacks);
    log_warning("hosted",
                ignore ? "a callback of a socket does not run here"
                       : "a socket is not served: a callback of its own would not run here",
                "path=%s module=%s callback=%s hint=\"applications[].ignore_callbacks serves it all the same\"",
                s->host->path, s->module, replaced);
    return ignore || drop_socket(l, s) ? NULL : "none of its sockets can be hosted";
}

/* ---- who ends with the connection ---- */

/* Until its join a channel watches the process that its child spec names, so that none waits for ever for one who has gone.
 * That process is on the channel's own node, which spares the node two messages a join. It waits for an answer of ours that
 * never comes, and so ends with n->pid. */
static bool ask_watch(struct learning *l, struct buf **out)
{
    struct app_node *n = l->node;
    uint8_t room[PROCESS_PID_MAX];
    if (n->watch.len || l->item > 0)
        return false;
    *out = node_call(n, "erlang", "spawn", 3);
    if (*out) {
        term_put_atom(*out, "gen_server");
        term_put_atom(*out, "call");
        term_put_list(*out, 3);
        term_put_raw(*out, process_pid(n->app->h->o.processes, n->pid, room));
        term_put_atom(*out, WATCH);
        term_put_atom(*out, "infinity");
        term_put_nil(*out);
    }
    return true;
}

static const char *take_watch(struct learning *l, struct slice value)
{
    (void)node_watch(l->node, value);
    return NULL;
}

/* ---- one after another ---- */

static const struct {
    ask_fn *ask;
    take_fn *take;
} steps[] = {
    {ask_names, take_names},
    {ask_endpoint, take_endpoint},
    {ask_sockets, take_sockets},
    {ask_worker_pubsub, take_pubsub},
    {ask_flame, take_flame},
    {ask_server, take_server},
    {ask_module, take_module},
    {ask_options, take_options},
    {ask_start, take_start},
    {ask_info, take_info},
    {ask_message, take_message},
    {ask_conn, take_conn},
    {ask_check_origin, take_check_origin},
    {ask_url, take_url},
    {ask_pubsub, take_pubsub},
    {ask_callbacks, take_callbacks},
    {ask_transport, take_transport},
    {ask_watch, take_watch}, /* the last: it leaves a process there */
};

static void learning_free(struct learning *l)
{
    if (!l)
        return;
    learnt_free(l->learnt);
    buf_fini(&l->names);
    buf_fini(&l->check_origin);
    buf_fini(&l->url);
    buf_fini(&l->kept);
    free(l);
}

/* The only way out; why: NULL when all is known. */
static void finish(struct learning *l, const char *why)
{
    struct app_node *n = l->node;
    struct learnt *learnt = l->learnt;
    for (struct node_socket *s = learnt->sockets; !why && s; s = s->next)
        host_configure(s->host, buf_slice(&s->websocket.all), buf_slice(&l->check_origin), buf_slice(&l->url));
    n->learning = NULL;
    l->learnt = NULL;
    learning_free(l);
    if (why)
        learnt_free(learnt);
    node_learnt(n, why ? NULL : learnt, why);
}

static call_done_fn on_answer;

static void go_on(struct learning *l)
{
    struct buf *out = NULL;
    while (l->step < ARRAY_SIZE(steps) && !steps[l->step].ask(l, &out)) {
        l->step++;
        l->item = 0;
        l->socket = l->learnt->sockets;
    }
    if (l->step == ARRAY_SIZE(steps)) {
        finish(l, NULL);
        return;
    }
    l->call = out ? node_commit(l->node, LEARN_MS, on_answer, l->node, 0) : HANDLE_NONE;
    if (l->call == HANDLE_NONE)
        finish(l, l->learnt->endpoint ? "it takes no calls" : "no endpoint runs there");
}

static void on_answer(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct learning *l = ((struct app_node *)owner)->learning;
    (void)tag;
    if (outcome == CALL_TIMEOUT || outcome == CALL_NODEDOWN || outcome == CALL_BUSY) {
        finish(l, remote_outcome_text(outcome));
        return;
    }
    const char *why = steps[l->step].take(l, outcome == CALL_RETURN ? value : SLICE_NONE);
    l->item++;
    if (why)
        finish(l, why);
    else
        go_on(l);
}

void learn_begin(struct app_node *n)
{
    const char *endpoint = n->app->set->endpoint;
    struct learning *l = calloc(1, sizeof(*l));
    if (l)
        l->learnt = calloc(1, sizeof(*l->learnt));
    if (!l || !l->learnt) {
        free(l);
        return; /* the next look at the node tries again */
    }
    l->node = n;
    n->bystander = node_by_pattern(n);
    n->learning = l;
    buf_init(&l->names, NAMES_MAX);
    buf_init(&l->check_origin, OPTIONS_MAX);
    buf_init(&l->url, OPTIONS_MAX);
    buf_init(&l->kept, CODE_MAX);
    map_init(&l->learnt->topics);
    buf_init(&l->learnt->message, OPTIONS_MAX);
    buf_init(&l->learnt->conn, OPTIONS_MAX);
    if (endpoint)
        l->learnt->endpoint = slice_dup(slice_str(endpoint));
    go_on(l);
}

void learn_stop(struct app_node *n)
{
    struct learning *l = n->learning;
    n->learning = NULL;
    if (l)
        n->app->h->o.call.cancel(n->app->h->o.call.ctx, l->call);
    learning_free(l);
}
