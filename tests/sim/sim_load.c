/*
 * sim_load.c: what the simulated world says: FunConfigs of every kind, requests right and wrong, answers of functions, hooks
 * and callbacks, words of streams. Weights are chosen so that most requests get far.
 */
#include <stdio.h>
#include <stdlib.h>

#include "sim.h"
#include "term_text.h"

#define PICK(s, list) ((list)[sim_random(s, ARRAY_SIZE(list))])

enum { TEXT_MAX = 2048 };

/* For texts of any length. */
#define X10 "xxxxxxxxxx"
#define X100 X10 X10 X10 X10 X10 X10 X10 X10 X10 X10
#define X1000 X100 X100 X100 X100 X100 X100 X100 X100 X100 X100
static const char long_text[] = X1000 X1000 X1000;

uint32_t load_length(struct sim *s)
{
    static const uint32_t most[] = {1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 12, 100, 600, 1100, 3000};
    return sim_random(s, PICK(s, most));
}

static const char *fun_version(uint32_t fun)
{
    return fun % 3 == 2 ? "1.0.0" : NULL;
}

/* ---- functions ---- */

static int node_list(struct sim *s, char *text, size_t size)
{
    if (sim_chance(s, 5))
        return snprintf(text, size, "nodes: {:erlang, :nodes, []}");
    if (sim_chance(s, 10))
        return snprintf(text, size, "nodes: {C, :nodes_of, [%u]}", sim_random(s, 3));
    int n = snprintf(text, size, "nodes: [");
    uint32_t count = 1 + sim_random(s, 3), first = sim_random(s, SIM_NODES);
    for (uint32_t i = 0; i < count; i++)
        n += snprintf(text + n, size - (size_t)n, ":%s, ",
                      sim_chance(s, 4) ? "ghost@h" : sim_node_name((first + i) % SIM_NODES));
    return n + snprintf(text + n, size - (size_t)n, "]");
}

static uint64_t draw_shape(struct sim *s)
{
    return sim_random(s, UINT32_MAX);
}

/* The text of a FunConfig in which everything but its name is chance. The same shape gives the same but for the nodes. */
static void config_text(struct sim *s, uint32_t fun, uint64_t shape, char *text, size_t size)
{
    static const char *const rest[][6] = {
        {", choose_node_mode: :random", ", choose_node_mode: :hash", ", choose_node_mode: {:hash, \"k\"}",
         ", choose_node_mode: :round_robin", ", choose_node_mode: {:sticky, \"user_id\"}", ""},
        {", timeout: 100", ", timeout: 1000", ", timeout: 1000", ", timeout: 5000", ", timeout: 20000", ", timeout: :infinity"},
        {", response_type: :sync", "", ", response_type: :async", ", response_type: :stream", ", response_type: :stream",
         ", response_type: :none"},
        {", request_info: true", ", request_info: true", "", "", "", ""},
        {", check_permission: :any_authenticated", ", check_permission: {:arg, \"k\"}", ", check_permission: {:role, [\"admin\"]}",
         ", check_permission: {:callback, {P, :check, []}}", ", check_permission: false", ""},
        {", permission_callback: {P, :check, []}", ", permission_callback: {P, :check, [1]}", "", "", "", ""},
        {", retry: 1", ", retry: {:same_node, 2}", ", retry: {:all_nodes, 3}", "", "", ""},
        {", before_execute: {H, :before}, hook_timeout: 300", ", before_execute: {H, :before, [:x, 1]}", "", "", "", ""},
        {", after_execute: {H, :after}, hook_timeout: 300", ", after_execute: {H, :after, [2]}", "", "", "", ""},
        {", result_encoder: {E, :public, [1]}", "", "", "", "", ""},
        {", arg_types: %{\"k\" => :string}, arg_orders: [\"k\"]", ", arg_types: %{\"k\" => :num}, arg_orders: [\"k\"]",
         ", arg_types: %{\"k\" => :string, \"l\" => :list_num}, arg_orders: :map", "", "", ""},
        {", disabled: true", "", "", "", "", ""},
    };
    char nodes[128];
    (void)node_list(s, nodes, sizeof(nodes));
    uint64_t random = s->random;
    s->random = shape;
    int n = snprintf(text, size, "%%{request_type: \"f%u\", service: \"svc\", mfa: {M, :run, [%s]}, %s", fun,
                     sim_chance(s, 20) ? "\"own\", 2" : "", nodes);
    if (fun_version(fun))
        n += snprintf(text + n, size - (size_t)n, ", version: \"%s\"", fun_version(fun));
    for (size_t i = 0; i < ARRAY_SIZE(rest); i++)
        n += snprintf(text + n, size - (size_t)n, "%s", PICK(s, rest[i]));
    snprintf(text + n, size - (size_t)n, "}");
    s->random = random;
}

static struct fun_config *config_new(struct sim *s, const char *text)
{
    struct fun_config_reasons why = {0};
    struct fun_config *fc = fun_config_from_term(term_of(&s->term, text), SLICE_NONE, &why);
    sim_rule(s, fc, "the simulator's own FunConfig was refused: %s", why.text[0]);
    sim_rule(s, fun_config_set_origin(fc, slice_str(sim_node_name(sim_random(s, SIM_NODES)))) == BG_OK, "no memory");
    return fc;
}

static void store_config(struct sim *s, uint32_t fun)
{
    char text[TEXT_MAX];
    config_text(s, fun, s->shape[fun], text, sizeof(text));
    struct fun_config *fc = config_new(s, text);
    sim_trace(s, "config %s", text);
    sim_rule(s, config_db_put(s->db, fc, SLICE_LIT("svc")) == BG_OK, "a FunConfig could not be stored");
    s->config = sim_grow(s->config, s->configs, sizeof(*s->config));
    s->config[s->configs++] = fc;
}

void load_config(struct sim *s, uint32_t fun)
{
    s->shape[fun] = draw_shape(s);
    s->revision[fun]++;
    store_config(s, fun);
}

/* A deploy of the same code: each function is what it was, on other nodes. */
static void replace_node(struct sim *s)
{
    for (uint32_t fun = 0; fun < SIM_FUNS; fun++)
        store_config(s, fun);
    sim_node_down(s, sim_random(s, SIM_NODES));
}

static void config_offer(struct sim *s)
{
    sim_trace(s, "the service offers half of its functions");
    uint64_t mark = config_db_mark(s->db, SLICE_LIT("svc"));
    for (uint32_t i = 0; i < SIM_FUNS; i++)
        if (sim_chance(s, 50))
            load_config(s, i);
    config_db_sweep_some(s->db, SLICE_LIT("svc"), mark, SIZE_MAX);
}

void load_config_event(struct sim *s)
{
    uint32_t fun = sim_random(s, SIM_FUNS);
    char name[16];
    snprintf(name, sizeof(name), "f%u", fun);
    bool disable = sim_chance(s, 40);
    switch (sim_random(s, 11)) {
    case 0:
        config_offer(s);
        break;
    case 8:
    case 9:
    case 10:
        replace_node(s);
        break;
    case 1:
        sim_trace(s, "config %s is deleted", name);
        config_db_delete(s->db, SLICE_LIT("svc"), slice_str(name), SLICE_NONE);
        break;
    case 2:
        sim_trace(s, "config %s: disabled is %d", name, disable);
        config_db_set_disabled(s->db, SLICE_LIT("svc"), slice_str(name), SLICE_NONE, disable);
        break;
    default:
        load_config(s, fun);
    }
}

/* ---- requests ---- */

/* Payloads that must be refused as they are: %u is the request's number. */
static const struct {
    const char *payload; /* NULL: a binary frame */
    bool anonymous;
    const char *type_name;
} refused[] = {
    {NULL, true, ""},
    {"[%u]", true, ""},
    {"null", true, ""},
    {"{}", true, ""},
    {"{\"service\":\"svc\",\"request_type\":\"f0\",\"request_id\":[%u]}", false, "f0"},
    {"{\"service\":\"svc\",\"request_type\":\"f0\",\"request_id\":\"\"}", true, "f0"},
    {"{\"service\":\"svc\",\"request_id\":\"r%u\"}", false, ""},
    {"{\"service\":\"svc\",\"request_type\":{\"a\":1},\"request_id\":\"r%u\"}", false, ""},
    {"{\"service\":\"svc\",\"request_type\":\"nope\",\"request_id\":\"r%u\"}", false, "nope"},
    {"{\"service\":7,\"request_type\":\"f0\",\"request_id\":\"r%u\"}", false, "f0"},
    {"{\"service\":\"svc\",\"request_type\":\"f0\",\"request_id\":\"r%u\",\"version\":\"9.9.9\"}", false, "f0"},
    {"{\"service\":\"svc\",\"request_type\":\"f0\",\"request_id\":\"r%u\",\"version\":[]}", false, "f0"},
};

static void put_args(struct sim *s, struct buf *b)
{
    static const char *const args[] = {"{\"k\":\"u1\"}", "{\"k\":\"u1\"}", "{\"k\":\"other\"}", "{\"k\":7}", "{\"k\":7}", "{}",
                                       "{\"k\":\"u1\",\"l\":[1,2]}", "{\"k\":\"u1\",\"l\":\"no list\"}", "{\"k\":null}",
                                       "{\"k\":\"u1\",\"extra\":1}", "[1]", "null"};
    buf_printf(b, ",\"args\":%s", PICK(s, args));
}

/* "r12xxxx", or 12: all that is asked for bears its number. */
static char *numbered(struct sim *s, const struct sim_request *q, const char *letter, uint32_t numbers_percent)
{
    struct buf b;
    buf_init(&b, 0);
    if (sim_chance(s, numbers_percent))
        buf_printf(&b, "%u", q->number);
    else
        buf_printf(&b, "\"%s%u%.*s\"", letter, q->number, (int)load_length(s), long_text);
    buf_putc(&b, '\0');
    return (char *)b.data;
}

/* A payload that may be served, or, now and then, names a function that is not there. */
static void put_payload(struct sim *s, struct sim_request *q, uint32_t fun, struct buf *b)
{
    static const char *const users[] = {"", "", ",\"user_id\":\"mallory\"", ",\"user_id\":null", ",\"user_id\":5"};
    struct buf name;
    buf_init(&name, 0);
    buf_printf(&name, "f%u%.*s", fun, sim_chance(s, 3) ? (int)load_length(s) : 0, long_text);
    buf_putc(&name, '\0');
    q->type_name = (char *)name.data;
    q->raw_id = numbered(s, q, "r", 10);
    buf_printf(b, "{\"service\":\"svc\",\"request_type\":\"%s\",\"request_id\":%s", q->type_name, q->raw_id);
    put_args(s, b);
    if (sim_chance(s, 30))
        buf_printf(b, ",\"version\":\"%s\"", fun_version(fun) && sim_chance(s, 70) ? fun_version(fun) : "0.0.0");
    buf_puts(b, PICK(s, users));
    if (sim_chance(s, 80))
        buf_printf(b, ",\"device_id\":\"d%.*s\"", (int)load_length(s), long_text);
    buf_printf(b, ",\"padding\":\"%.*s\"}", (int)load_length(s), long_text);
}

/* What the store holds decides what may come; the rest of the way may still refuse it. */
int load_type_of(const struct sim *s, const struct sim_request *q)
{
    struct fun_config *fc;
    enum config_lookup found =
        config_db_find(s->db, SLICE_LIT("svc"), slice_str(q->type_name), q->exact ? SLICE_LIT("1.0.0") : SLICE_NONE, &fc);
    return found == CONFIG_FOUND ? (int)fc->response_type : -1;
}

static bool only_reads(struct slice name)
{
    return name.len == 2 && name.ptr[1] < '0' + SIM_FUNS / 2;
}

bool load_is_read_only(void *ctx, const struct fun_config *fc)
{
    (void)ctx;
    return only_reads(fc->request_type);
}

static void send_request(struct sim *s, struct sim_client *c, struct sim_request *q, struct slice payload)
{
    char *ref = numbered(s, q, "", 50);
    sim_trace(s, "client %u asks, ref %s: %.*s", q->client, ref, payload.ptr ? (int)payload.len : 13,
              payload.ptr ? payload.ptr : "(binary frame)");
    s->current = q;
    q->arriving = true;
    q->is_read = c->rules.orders_only_writes && q->type >= 0 && only_reads(slice_str(q->type_name));
    struct json_reader r = json_reader(payload);
    struct json_members members = {0};
    bool found = payload.ptr && sim_chance(s, 60) && json_value_members(&r, &json_limits_default, &payload, &members, NULL) == BG_OK;
    gateway_request(s->gw, c->handle, &c->channel->waiting, &c->session, &c->rules, slice_str(ref), payload,
                    found ? &members : NULL);
    s->current = NULL;
    q->arriving = false;
    free(ref);
}

void load_request(struct sim *s)
{
    struct sim_client *c = sim_client_pick(s);
    if (!c)
        return;
    struct sim_request *q = sim_request_new(s, (uint32_t)(c - s->client));
    struct buf b;
    buf_init(&b, 0);
    uint32_t fun = sim_random(s, SIM_FUNS), bad = sim_random(s, ARRAY_SIZE(refused) * 12);
    q->type = -1;
    if (bad < ARRAY_SIZE(refused)) {
        q->anonymous = refused[bad].anonymous;
        q->type_name = strdup(refused[bad].type_name);
        if (refused[bad].payload) {
            const char *hole = strstr(refused[bad].payload, "%u");
            size_t head = hole ? (size_t)(hole - refused[bad].payload) : strlen(refused[bad].payload);
            buf_add(&b, refused[bad].payload, head);
            if (hole)
                buf_printf(&b, "%u%s", q->number, hole + 2);
        }
    } else {
        put_payload(s, q, fun, &b);
        q->fun = fun;
        q->revision = s->revision[fun];
        q->exact = memmem(b.data, b.len, "\"1.0.0\"", 7) != NULL;
        q->type = load_type_of(s, q);
    }
    send_request(s, c, q, b.len ? buf_slice(&b) : SLICE_NONE);
    buf_fini(&b);
}

/* ---- answers ---- */

struct answer {
    uint32_t weight;
    enum call_outcome outcome;
    const char *term; /* %u is the serial, which then is what the client must see */
    bool ok;          /* main: a value for the client; else: the request may go on */
};

static const struct answer main_answers[] = {
    {30, CALL_RETURN, "{:ok, %u}", true},
    {15, CALL_RETURN, "%u", true},
    {12, CALL_RETURN, "{:ok, %{__struct__: App.User, id: %u}}", true},
    {5, CALL_RETURN, "{:ok, %{__struct__: App.User, name: \"PAD\"}}", true},
    {3, CALL_RETURN, "nil", true},
    {3, CALL_RETURN, "%{list: [1, 2.5, :a], \"k\" => \"v\"}", true},
    {5, CALL_RETURN, "\"PAD\"", true},
    {6, CALL_RETURN, "{:error, :not_found}", false},
    {3, CALL_RETURN, "{:error, \"PAD\"}", false},
    {2, CALL_RETURN, "{:error, :a, :b}", false},
    {2, CALL_RETURN, "{:weird, 1, 2, 3}", false},
    {1, CALL_RETURN, "{}", false},
    {2, CALL_RETURN, "{:ok, {:a, :b}}", false},
    {2, CALL_RETURN, "{:EXIT, :boom}", false},
    {2, CALL_RETURN, "[{:a, 1}]", false},
    {1, CALL_RETURN, "[1 | 2]", false},
    {1, CALL_RETURN, "%{{1} => 2}", false},
    {4, CALL_EXIT, "{:undef, []}", false},
    {8, CALL_EXIT, "UNKNOWN", false},
    {4, CALL_EXIT, "{\"PAD\", []}", false},
    {4, CALL_BADRPC, ":enomem", false},
    {5, CALL_NODEDOWN, NULL, false},
    {2, CALL_TIMEOUT, NULL, false},
    {2, CALL_UNREAD, ":system_limit", false},
};

static const struct answer permit_answers[] = {
    {70, CALL_RETURN, "true", true}, {8, CALL_RETURN, "false", false},  {5, CALL_RETURN, ":ok", false},
    {5, CALL_RETURN, "{:ok, true}", false}, {5, CALL_EXIT, ":boom", false},   {5, CALL_NODEDOWN, NULL, false},
    {5, CALL_BADRPC, ":x", false},
};

static const struct answer nodes_answers[] = {
    {40, CALL_RETURN, "[:n0@h, \"n1@h\"]", true}, {20, CALL_RETURN, "[:n3@h, nil, 5, :ghost@h, :n2@h]", true},
    {5, CALL_RETURN, "[]", true},              {5, CALL_RETURN, "[5]", true},
    {5, CALL_RETURN, "'abc'", false},           {5, CALL_RETURN, "{:error, :x}", false},
    {5, CALL_EXIT, ":boom", false},             {5, CALL_NODEDOWN, NULL, false},
};

/* A node that has just come up is asked whether it has the module, and any node for the exports of a hook's. */
static const struct answer module_answers[] = {
    {30, CALL_RETURN, "[{:public, 2}, {:after, 3}]", true},
    {30, CALL_RETURN, "{:module, M}", true}, {10, CALL_RETURN, "{:error, :nofile}", false},
    {2, CALL_RETURN, ":what", false},        {2, CALL_EXIT, ":boom", false},
    {2, CALL_TIMEOUT, NULL, false},          {2, CALL_NODEDOWN, NULL, false},
};

static const struct answer before_answers[] = {
    {30, CALL_RETURN, ":whatever", true},
    {4, CALL_RETURN, "{:error, :not_today}", false},
    {4, CALL_RETURN, "{:error, \"PAD\"}", false},
    {4, CALL_EXIT, "{%{__struct__: RuntimeError, __exception__: true, message: \"boom\"}, []}", false},
    {3, CALL_EXIT, ":boom", false},
    {3, CALL_EXIT, "{:undef, [{H, :before, 2, []}]}", false},
    {3, CALL_EXIT, "{:nocatch, \"PAD\"}", false},
    {3, CALL_NODEDOWN, NULL, false},
    {40, CALL_RETURN, "REPLACE", true},
    {4, CALL_RETURN, "{:ok, %{}, :garbage}", false},
    {3, CALL_RETURN, "{:ok, 1, 2}", false},
};

#define A_RESPONSE "%{__struct__: PhoenixGenApi.Structs.Response, "
static const struct answer after_answers[] = {
    {50, CALL_RETURN, ":ok", true},
    {5, CALL_RETURN, "nil", false},
    {10, CALL_EXIT, "\"PAD\"", false},
    {10, CALL_NODEDOWN, NULL, false},
    {15, CALL_RETURN, A_RESPONSE "success: true, result: %u}", true},
    {5, CALL_RETURN, A_RESPONSE "success: true, result: %{__struct__: App.User, id: %u}}", true},
    {10, CALL_RETURN, A_RESPONSE "success: false, error: \"changed\"}", false},
    {5, CALL_RETURN, A_RESPONSE "success: false, error: \"PAD\"}", false},
    {5, CALL_RETURN, A_RESPONSE "success: false}", false},
};

static const struct answer encoder_answers[] = {
    {40, CALL_RETURN, "%u", true},          {10, CALL_RETURN, "{:ok, %{__struct__: App.User, id: %u}}", true},
    {10, CALL_RETURN, "{:error, 1}", false}, {5, CALL_RETURN, "{:a}", false},
    {10, CALL_EXIT, ":boom", false},         {5, CALL_NODEDOWN, NULL, false},
};

static const struct answer structs_answers[] = {
    {60, CALL_RETURN, "JSON", true}, {15, CALL_EXIT, "{:undef, []}", false}, {4, CALL_RETURN, "\"[]\"", false},
    {4, CALL_RETURN, "\"[1\"", false}, {4, CALL_RETURN, ":ok", false},       {5, CALL_NODEDOWN, NULL, false},
};

static const struct answer *answer_pick(struct sim *s, const struct answer *list, size_t n)
{
    uint32_t sum = 0;
    for (size_t i = 0; i < n; i++)
        sum += list[i].weight;
    uint32_t at = sim_random(s, sum);
    for (size_t i = 0;; i++) {
        if (at < list[i].weight)
            return &list[i];
        at -= list[i].weight;
    }
}

/* Puts a text of any length where PAD stands. */
static void put_padded(struct sim *s, struct buf *b, const char *text)
{
    const char *pad = strstr(text, "PAD");
    if (pad)
        buf_printf(b, "%.*s%.*s", (int)(pad - text), text, (int)load_length(s), long_text);
    buf_puts(b, pad ? pad + 3 : text);
}

/* What the hook was shown, where the store still has it, or another. */
static void put_hook_config(struct sim *s, struct sim_call *call, struct buf *out)
{
    char text[TEXT_MAX];
    struct fun_config *fc = NULL;
    if (sim_chance(s, 40) && call->q &&
        config_db_find(s->db, SLICE_LIT("svc"), slice_str(call->q->type_name), SLICE_NONE, &fc) == CONFIG_FOUND) {
        fun_config_ref(fc);
    } else {
        uint32_t fun = sim_random(s, SIM_FUNS);
        config_text(s, fun, draw_shape(s), text, sizeof(text));
        fc = config_new(s, text);
        sim_trace(s, "  (the hook's config: %s)", text);
    }
    call->new_type = (int)fc->response_type;
    term_put_raw(out, fc->term);
    fun_config_unref(fc);
}

/* {:ok, Request, FunConfig}: the function stays what it was, or becomes another (E-042). */
static struct slice replacement(struct sim *s, struct sim_call *call)
{
    static const char *const requests[] = {
        "%{request_type: \"f0\", request_id: \"another\", service: \"svc\", user_id: \"u9\", args: %{\"k\" => \"u9\"}}",
        "%{request_type: \"f1\", service: \"svc\", user_id: \"u1\", user_roles: [\"admin\"], device_id: \"PAD\", args: %{\"k\" => \"u1\"}}",
        "%{request_type: \"f0\", request_id: 1, service: \"svc\", args: %{\"k\" => 1, \"l\" => [1]}}", "%{}",
        "%{args: {1, 2}}"};
    struct buf text, config, request;
    buf_init(&config, 0);
    buf_init(&text, 0);
    put_hook_config(s, call, &config);
    put_padded(s, &text, PICK(s, requests));
    buf_putc(&text, '\0');
    buf_init(&request, 0);
    (void)term_of(&request, (const char *)text.data);
    buf_reset(&s->term);
    term_put_tuple(&s->term, 3);
    term_put_atom(&s->term, "ok");
    term_put_raw(&s->term, buf_slice(&request));
    term_put_raw(&s->term, buf_slice(&config));
    buf_fini(&text);
    buf_fini(&config);
    buf_fini(&request);
    return buf_slice(&s->term);
}

static struct slice user_pid(struct sim *s, const struct sim_call *call)
{
    struct term_pid pid = {slice_str(sim_node_name(call->node)), 5, 0, 7};
    buf_reset(&s->term);
    if (sim_chance(s, 85))
        term_put_pid(&s->term, &pid);
    else
        term_put_atom(&s->term, "undefined");
    return buf_slice(&s->term);
}

/* What the application's encoder makes of the one struct that was asked about: its number. */
static struct slice struct_json(struct sim *s, const struct sim_call *call)
{
    const struct sim_request *q = call->q;
    char text[16];
    snprintf(text, sizeof(text), "[%u]", q->nested && q->fifo_count ? q->fifo[0].serial : q->serial);
    buf_reset(&s->term);
    term_put_text(&s->term, text);
    return buf_slice(&s->term);
}

/* The frame of a function that is not there has its arity or its arguments. */
static void put_unknown(struct sim *s, const struct sim_call *call, struct buf *text)
{
    if (sim_chance(s, 50)) {
        buf_printf(text, "{:undef, [{M, :run, %u, []}]}", call->nargs);
        return;
    }
    buf_puts(text, "{:undef, [{M, :run, [");
    for (uint32_t i = 0; i < call->nargs; i++)
        buf_puts(text, ":a, ");
    buf_puts(text, "], []}]}");
}

static struct slice answer_term(struct sim *s, struct sim_call *call, const struct answer *a)
{
    struct buf text;
    if (call->asks == ASKS_USER)
        return user_pid(s, call);
    if (!a->term)
        return SLICE_NONE;
    if (strcmp(a->term, "JSON") == 0)
        return struct_json(s, call);
    if (strcmp(a->term, "REPLACE") == 0)
        return replacement(s, call);
    const char *hole = strstr(a->term, "%u");
    buf_init(&text, 0);
    if (strcmp(a->term, "UNKNOWN") == 0) {
        put_unknown(s, call, &text);
    } else if (hole) {
        call->serial = ++s->serial;
        buf_printf(&text, "%.*s%u%s", (int)(hole - a->term), a->term, call->serial, hole + 2);
    } else {
        put_padded(s, &text, a->term);
    }
    buf_putc(&text, '\0');
    struct slice term = term_of(&s->term, (const char *)text.data);
    buf_fini(&text);
    return term;
}

void load_answer(struct sim *s, struct sim_call *call)
{
    static const struct {
        const struct answer *list;
        size_t count;
    } answers[] = {
        [ASKS_MAIN] = {main_answers, ARRAY_SIZE(main_answers)},       [ASKS_BEFORE] = {before_answers, ARRAY_SIZE(before_answers)},
        [ASKS_AFTER] = {after_answers, ARRAY_SIZE(after_answers)},    [ASKS_PERMIT] = {permit_answers, ARRAY_SIZE(permit_answers)},
        [ASKS_NODES] = {nodes_answers, ARRAY_SIZE(nodes_answers)},    [ASKS_ENCODER] = {encoder_answers, ARRAY_SIZE(encoder_answers)},
        [ASKS_STRUCTS] = {structs_answers, ARRAY_SIZE(structs_answers)},
        [ASKS_USER] = {after_answers, 1},
        [ASKS_ALIVE] = {after_answers, ARRAY_SIZE(after_answers)},
        [ASKS_MODULE] = {module_answers, ARRAY_SIZE(module_answers)},
    };
    const struct answer *a = answer_pick(s, answers[call->asks].list, answers[call->asks].count);
    enum call_outcome outcome = a->outcome;
    if (s->way != WAY_OWN) /* what nodes do not say */
        outcome = outcome == CALL_TIMEOUT ? CALL_NODEDOWN : outcome == CALL_UNREAD ? CALL_BADRPC : outcome;
    call->serial = 0; /* An answer that was drawn before the call had reached its runner was never sent. */
    call->new_type = -1;
    struct slice term = answer_term(s, call, a);
    call->ok = a->ok;
    call->changes = a->term && strncmp(a->term, A_RESPONSE, sizeof(A_RESPONSE) - 1) == 0;
    call->unexpected = a->term && (strcmp(a->term, "{:weird, 1, 2, 3}") == 0 || strcmp(a->term, "{}") == 0);
    call->unknown = a->term && strcmp(a->term, "UNKNOWN") == 0;
    sim_trace(s, "answer%s to call %u: %s", call->state == CALL_OPEN ? "" : " too late", call->index, a->term ? a->term : "none");
    sim_call_answer(s, call, outcome, term);
    buf_shrink(&s->term, 65536);
}

/* ---- streams ---- */

struct sim_stream *load_stream_pick(struct sim *s, bool open)
{
    for (uint32_t tries = 0; s->streams && tries < 8; tries++) {
        uint32_t back = sim_random(s, s->streams < 16 ? s->streams : 16);
        if (s->stream[s->streams - 1 - back].open == open)
            return &s->stream[s->streams - 1 - back];
    }
    return NULL;
}

/* More than a stream may keep back before its call has returned. */
static struct slice huge_message(struct sim *s)
{
    enum { HUGE_BYTES = 1100 * 1024 };
    buf_reset(&s->term);
    term_put_tuple(&s->term, 2);
    term_put_atom(&s->term, "noise");
    char *bytes = calloc(1, HUGE_BYTES);
    term_put_binary(&s->term, slice_make(bytes, HUGE_BYTES));
    free(bytes);
    return buf_slice(&s->term);
}

void load_stream_message(struct sim *s)
{
    static const struct {
        uint32_t weight;
        enum sim_word word; /* WORD_COUNT: nothing that a stream says */
        const char *term;
    } words[] = {{45, WORD_RESULT, "{:result, %u}"},     {15, WORD_RESULT, "{:result, %{__struct__: App.User, id: %u}}"}, {8, WORD_LAST, "{:last_result, %u}"}, {4, WORD_LAST, "{:last_result, %{__struct__: App.User, id: %u}}"}, {5, WORD_COMPLETE, ":complete"},
                 {4, WORD_ERROR, "{:error, :disk_full}"}, {2, WORD_UNSENDABLE, "{:result, {1, 2}}"},
                 {4, WORD_COUNT, ":noise"},               {3, WORD_COUNT, "{:result}"},         {3, WORD_COUNT, "{:result, 1, 2}"},
                 {3, WORD_COUNT, "{:last_result}"},       {3, WORD_COUNT, "[:complete]"},       {1, WORD_COUNT, "HUGE"}};
    struct sim_stream *st = load_stream_pick(s, sim_chance(s, 85));
    char text[64];
    if (!st || !st->q->called || st->q->fifo_count >= SIM_FIFO - 1)
        return;
    uint32_t at = sim_random(s, 100), i = 0;
    for (; at >= words[i].weight; i++)
        at -= words[i].weight;
    const char *hole = strstr(words[i].term, "%u");
    uint32_t serial = hole ? ++s->serial : 0;
    snprintf(text, sizeof(text), "%.*s%.0u%s", hole ? (int)(hole - words[i].term) : 0, words[i].term, serial,
             hole ? hole + 2 : words[i].term);
    bool huge = strcmp(words[i].term, "HUGE") == 0;
    struct slice term = huge ? huge_message(s) : term_of(&s->term, text);
    sim_trace(s, "stream of request %u%s says %s", st->q->number, st->open ? "" : " (dead)", text);
    if (huge)
        oracle_stream_overflow(st);
    if (words[i].word != WORD_COUNT)
        oracle_stream_word(s, st, words[i].word, serial);
    if (st->open || st->q->over) /* the pid of an earlier try reaches nobody */
        gateway_stream_message(s->gw, st->tag, term);
    buf_shrink(&s->term, 65536);
}

/* Stops a request that waits for earlier ones, whatever it names. */
static void stop_in_line(struct sim *s)
{
    for (uint32_t i = s->requests; i-- > 0;) {
        struct sim_request *q = s->request[i];
        if (!q->in_line || q->stamp != s->step - 1 || q->lost || !q->raw_id || q->stopping)
            continue;
        sim_trace(s, "client %u stops %s before its turn", q->client, q->raw_id);
        q->stopping = true;
        bool stopped = gateway_stream_stop(&s->client[q->client].channel->waiting, slice_str(q->raw_id));
        sim_rule(s, stopped == (q->type == RESPONSE_STREAM), "only streams, and all of them, can be stopped");
        return;
    }
}

void load_stream_stop(struct sim *s)
{
    if (sim_chance(s, 30)) {
        stop_in_line(s);
        return;
    }
    struct sim_stream *st = load_stream_pick(s, sim_chance(s, 85));
    if (!st || (!st->open && !st->q->over)) /* of an earlier try */
        return;
    const struct sim_client *c = &s->client[st->q->client];
    if (!c->channel)
        return;
    bool there = st->open && c->handle == st->q->channel;
    sim_trace(s, "client %u stops stream %s", st->q->client, st->q->raw_id);
    st->q->stopping = there;
    bool stopped = gateway_stream_stop(&c->channel->waiting, slice_str(st->q->raw_id));
    sim_rule(s, there == stopped, "a stream was stopped that is not there, or was not that is");
}

void load_producer_down(struct sim *s, struct sim_stream *st)
{
    if (!st->q->called)
        return;
    sim_trace(s, "the producer of request %u's stream ends", st->q->number);
    st->q->producer_gone = st->q->producer_gone || st->open;
    if (st->open || st->q->over)
        gateway_stream_down(s->gw, st->tag, "the producer has ended");
}

void load_stream_down(struct sim *s)
{
    struct sim_stream *st = load_stream_pick(s, sim_chance(s, 85));
    if (st)
        load_producer_down(s, st);
}
