/*
 * fuzz_pubsub.c: what another node may say to the parts that hear many nodes: the scopes of pg, the member of Phoenix.PubSub,
 * the other gateways' part; and how it may answer what they ask. The input is a sequence of deeds: a byte that says which, then
 * its terms, each a byte that picks a known one, or a raw term behind its length.
 *
 * Properties: what is sent is well-formed; what goes to clients is JSON; a broadcast that a service asked for has a payload
 * that Phoenix can encode (B-022).
 */
#include <stdlib.h>

#include "messaging/pubsub/broadcasts.h"
#include "fuzz.h"
#include "fuzz_link.h"
#include "cluster/otp/gen_call.h"
#include "base/log.h"
#include "codec/term/transcode.h"

enum { MAX_DEEDS = 100 };

static struct {
    struct node_identity self;
    struct metrics metrics;
    struct timers timers;
    struct process_table *processes;
    struct remote_calls *calls;
    struct gateways *gateways;
    struct pubsub *pubsub;
    struct broadcasts *broadcasts;
    struct rpc_table rpc;
} node;

/* ---- the edge ---- */

static struct history_limits some_history(void *ctx, struct slice topic)
{
    (void)ctx;
    (void)topic;
    return (struct history_limits){1, 1};
}

static struct topics topics = {.limits = some_history};

bool topics_has(struct topics *ts, struct slice topic)
{
    (void)ts;
    return topic.len < 8;
}

int topics_broadcast(struct topics *ts, struct slice topic, struct slice event, struct slice payload, bool binary)
{
    struct json_reader r = json_reader(payload);
    struct slice raw;
    (void)ts;
    (void)topic;
    (void)event;
    assert_always(binary || (json_value(&r, &json_limits_checked, &raw, NULL) == BG_OK && json_finish(&r, NULL) == BG_OK &&
                             json_kind(raw) == JSON_OBJECT));
    return BG_OK;
}

uint32_t edge_disconnect(struct edge *ed, struct slice id)
{
    (void)ed;
    (void)id;
    return 0;
}

uint32_t edge_disconnect_clients(struct edge *ed, struct slice user, uint32_t conn)
{
    (void)conn;
    return edge_disconnect(ed, user);
}

uint32_t edge_disconnect_by_broadcast(struct edge *ed, struct slice id, bool on_pubsub)
{
    (void)on_pubsub;
    return edge_disconnect(ed, id);
}

void histories_gap(struct histories *all)
{
    (void)all;
}

void histories_heard(struct histories *all, uint64_t until_us)
{
    (void)all;
    (void)until_us;
}

struct position histories_now(struct histories *all)
{
    (void)all;
    return (struct position){0};
}

void histories_compare(struct histories *all, const struct position *theirs, uint64_t asked_us)
{
    (void)all;
    (void)theirs;
    (void)asked_us;
}

void topics_lose_all(struct topics *ts)
{
    (void)ts;
}

void topics_gap(struct topics *ts, struct slice topic)
{
    (void)ts;
    (void)topic;
}

/* ---- the node ---- */

static void world_new(void)
{
    static char name[] = "A", *names[] = {name};
    static const struct pubsub_settings set = {.names = names, .names_count = 1, .max_broadcast_bytes = 1024};
    static const struct process_ops calls_ops = {.kind = "calls"};
    memset(&node, 0, sizeof(node));
    memcpy(node.self.name, "gw@127.0.0.1", sizeof("gw@127.0.0.1"));
    node.self.creation = 77;
    svc_link_up();
    buf_init(&svc_link->out, 0);
    timers_init(&node.timers, 2000000);
    node.processes = process_table_new(&node.self, &cluster, &node.metrics, 1000);
    node.calls = remote_calls_new(&node.self, &cluster, &node.timers, &node.metrics, 1000);
    assert_always(node.processes && node.calls);
    remote_calls_set_pid(node.calls, process_start(node.processes, &calls_ops, NULL));
    const struct gateways_options go = {
        .self = &node.self, .cluster = &cluster, .processes = node.processes, .timers = &node.timers, .calls = node.calls};
    const struct pubsub_options po = {&set, &node.self, &cluster, node.processes, &node.timers, node.calls, NULL, NULL, NULL};
    node.gateways = gateways_new(&go, NULL);
    node.pubsub = pubsub_new(&po, NULL);
    const struct broadcasts_options bo = {&set, NULL, node.pubsub, node.gateways,
                                          &cluster, &node.timers, node.calls, &node.metrics,
                                          &topics, NULL};
    node.broadcasts = broadcasts_new(&bo, NULL);
    assert_always(node.broadcasts);
    const struct rpc_group group = rpc_broadcasts(node.broadcasts);
    assert_always(rpc_table_join(&node.rpc, &group, 1) == BG_OK);
    pubsub_link_up(node.pubsub, svc_link);
    gateways_link_up(node.gateways, svc_link);
}

static void world_free(void)
{
    svc_link->up = false;
    process_link_down(node.processes, svc_link);
    remote_call_on_link_down(node.calls, svc_link);
    pubsub_free(node.pubsub);
    gateways_free(node.gateways);
    broadcasts_free(node.broadcasts);
    rpc_table_fini(&node.rpc);
    remote_calls_free(node.calls);
    process_table_free(node.processes);
    timers_fini(&node.timers);
    buf_fini(&svc_link->out);
}

/* ---- deeds ---- */

struct input {
    const uint8_t *p, *end;
};

static uint8_t next_byte(struct input *in)
{
    return in->p < in->end ? *in->p++ : 0;
}

static void put_pid(struct buf *b, uint32_t id)
{
    term_put_pid(b, &(struct term_pid){.node = SLICE_LIT("svc@h"), .id = id, .serial = 1, .creation = 1});
}

static void put_broadcast(struct buf *b, struct slice payload)
{
    term_put_map(b, 3);
    term_put_atom(b, "__struct__");
    term_put_atom(b, "Elixir.Phoenix.Socket.Broadcast");
    term_put_atom(b, "event");
    term_put_text(b, "e");
    term_put_atom(b, "payload");
    buf_add_slice(b, payload);
}

/* A known term, or one of the input, alone or as a broadcast's payload. */
static void put_term(struct buf *b, struct input *in)
{
    static const char *const atoms[] = {"Elixir.A.Adapter", "Elixir.A.Adapter_2", "broadcasts", "true", "gw2@h", "binary"};
    uint8_t what = next_byte(in);
    size_t used, len = what & 0x3f;
    if (what < ARRAY_SIZE(atoms)) {
        term_put_atom(b, atoms[what]);
    } else if (what < 10) {
        put_pid(b, what);
    } else if (what < 12) {
        term_put_text(b, what & 1 ? "t" : "long topic");
    } else if (what < 14) {
        term_put_list(b, 1);
        put_pid(b, what);
        term_put_nil(b);
    } else if (what >= 0x40) {
        len = len < (size_t)(in->end - in->p) ? len : (size_t)(in->end - in->p);
        struct slice raw = term_check(in->p, len, TERM_DEPTH_DEFAULT, &used, NULL) == BG_OK ? slice_make(in->p, used)
                                                                                           : SLICE_LIT("t\0\0\0\0");
        in->p += len;
        if (what >= 0x80)
            put_broadcast(b, raw);
        else
            buf_add_slice(b, raw);
    } else {
        term_put_nil(b);
    }
}

static void put_tuple(struct buf *b, const char *tag, unsigned n, struct input *in)
{
    term_put_tuple(b, n + 1);
    term_put_atom(b, tag);
    for (unsigned i = 0; i < n; i++)
        put_term(b, in);
}

/* Of each scope and part, that nobody has to guess. */
static handle_t receiver(uint8_t which)
{
    static const char *const names[] = {"Elixir.Phoenix.PubSub", "Elixir.Beamgate", "Elixir.A.Adapter"};
    if (which % 4 < ARRAY_SIZE(names))
        return process_whereis(node.processes, slice_str(names[which % 4]));
    uint32_t pos = 0;
    for (handle_t h; (h = process_next(node.processes, &pos)) != HANDLE_NONE;)
        if (strcmp(process_info(node.processes, h).kind, "gateways") == 0)
            return h;
    return HANDLE_NONE;
}

static void send_message(struct input *in, uint8_t shape)
{
    struct buf b;
    buf_init(&b, 0);
    handle_t to = receiver(next_byte(in));
    if (shape == 0)
        put_tuple(&b, "discover", 1 + next_byte(in) % 2, in);
    else if (shape == 1 && next_byte(in) % 2)
        put_tuple(&b, "local_data", 3, in);
    else if (shape == 2 && next_byte(in) % 2)
        put_tuple(&b, "update", 2, in);
    else if (shape == 1)
        put_tuple(&b, "sync", 2, in);
    else if (shape == 2)
        put_tuple(&b, "join", 3, in);
    else if (shape == 3)
        put_tuple(&b, "leave", 3, in);
    else if (shape == 4)
        put_tuple(&b, "forward_to_local", 3, in);
    else
        put_term(&b, in);
    process_deliver(node.processes, svc_link, SLICE_NONE, to, buf_slice(&b));
    buf_fini(&b);
}

/* {Tag, Value} to the call that was sent last, if that is the last that was sent at all. */
static void answer_call(struct input *in)
{
    struct dist_message m;
    struct gen_call call;
    struct buf b;
    struct err e;
    if (!svc_link->out.len || dist_message_parse(buf_slice(&svc_link->out), &m, &e) != BG_OK ||
        !gen_call_read(m.payload, &call))
        return;
    buf_init(&b, 0);
    term_put_tuple(&b, 2);
    term_put_raw(&b, call.tag);
    put_term(&b, in);
    (void)remote_call_on_message(node.calls, svc_link, SLICE_NONE, buf_slice(&b));
    buf_fini(&b);
}

/* Of the packet that went out last: {forward_to_local, Topic, Message, Dispatcher} or {Topic, Message}. */
static void check_payload(void)
{
    struct dist_message m;
    struct slice topic, message, payload;
    struct buf json;
    struct err e;
    uint32_t n;
    if (!svc_link->out.len || dist_message_parse(buf_slice(&svc_link->out), &m, &e) != BG_OK || !m.payload.len)
        return;
    struct term_reader r = term_reader(m.payload);
    if (term_read_tagged(&r, "forward_to_local", &n) != BG_OK && term_read_tuple(&r, &n) != BG_OK)
        return;
    if (term_read_binary(&r, &topic) != BG_OK || term_skip(&r, &message) != BG_OK || !term_map_get(message, "payload", &payload))
        return;
    buf_init(&json, 0);
    r = term_reader(payload);
    assert_always(term_read_tagged(&r, "binary", &n) == BG_OK ||
                  (term_kind(payload) == TERM_MAP && term_to_json(payload, &json, NULL, &e) == BG_OK));
    buf_fini(&json);
}

static void broadcast_by_rpc(struct input *in)
{
    struct buf args, out;
    struct rpc_call call = {.module = SLICE_LIT("Elixir.Beamgate"), .function = SLICE_LIT("broadcast")};
    bool known;
    size_t used;
    buf_init(&args, 0);
    buf_init(&out, 0);
    term_put_list(&args, 3);
    for (unsigned i = 0; i < 3; i++)
        put_term(&args, in);
    term_put_nil(&args);
    (void)rpc_run(&node.rpc, &call, buf_slice(&args), &out, &known);
    assert_always(known && (!out.len || (term_check(out.data, out.len, TERM_DEPTH_MAX, &used, NULL) == BG_OK && used == out.len)));
    check_payload();
    buf_fini(&args);
    buf_fini(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct input in = {data, data + size};
    log_set_level(LOG_ERROR);
    world_new();
    for (unsigned i = 0; i < MAX_DEEDS && in.p < in.end; i++) {
        uint8_t deed = next_byte(&in) % 10;
        if (deed < 6)
            send_message(&in, deed);
        else if (deed == 6)
            answer_call(&in);
        else if (deed == 7)
            broadcast_by_rpc(&in);
        else
            timers_run(&node.timers, node.timers.now_us + next_byte(&in) * UINT64_C(200000), 0);
    }
    world_free();
    return 0;
}
