/* route_rig.h: fake_world.h with a store of offers, and the nodes a@h to d@h, of which a is the oldest. */
#ifndef BEAMGATE_ROUTE_RIG_H
#define BEAMGATE_ROUTE_RIG_H

#include "unit.h"

#include "fake_world.h"
#include "functions/offers/offer_events.h"

enum { RIG_NODES = 4 };
static const char *const rig_names[RIG_NODES] = {"a@h", "b@h", "c@h", "d@h"};

static struct fake_world world;
static struct offer_store store;
static struct offer_service *service;
static struct node_state states[RIG_NODES];

static inline struct node_state rig_state(void *ctx, struct slice node)
{
    (void)ctx;
    for (unsigned i = 0; i < RIG_NODES; i++)
        if (slice_is(node, rig_names[i]))
            return states[i];
    return (struct node_state){.rank = NODE_RANK_AWAY};
}

static inline enum node_rank rig_rank(void *ctx, struct slice node)
{
    return rig_state(ctx, node).rank;
}

static inline bool rig_is_ready(void *ctx, struct slice node)
{
    return rig_rank(ctx, node) == NODE_RANK_READY;
}

static inline void rig_on_offers(void *ctx, struct slice name, bool has_other_functions)
{
    (void)ctx, (void)has_other_functions;
    gateway_offers_changed(world.gw, name);
}

static inline void rig_adjust(struct gateway_options *o)
{
    o->call.node_state = rig_state;
    o->call.node_rank = rig_rank;
    o->call.node_ready = rig_is_ready;
    o->offers = &store;
    store = (struct offer_store){.call = o->call,
                                 .db = o->db,
                                 .failed = config_failed_new(10),
                                 .metrics = o->metrics,
                                 .timers = o->timers,
                                 .mode = OFFERS_OWN,
                                 .changed = rig_on_offers};
}

static inline void pass_ms(uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i++)
        timers_run(&world.timers, world.timers.now_us + 1000, 0);
}

static inline void set_state(char node, struct node_state state)
{
    unsigned up = 0;
    states[node - 'a'] = state;
    memset(world.up, 0, sizeof(world.up));
    for (unsigned i = 0; i < RIG_NODES; i++)
        if (states[i].is_connected)
            world.up[up++] = rig_names[i];
    offer_store_note(&store, slice_str(rig_names[node - 'a']), false);
}

static inline void set_linked(char node, enum node_rank rank)
{
    set_state(node, (struct node_state){rank, 1, (uint64_t)node, .is_connected = true, .is_known = true,
                                        .has_started = true});
}

/* The node offers the function f with these fields, as part of that release. */
static inline void offers(char node, int release, const char *fields)
{
    char text[1024];
    struct buf term = {0};
    struct slice name = slice_str(rig_names[node - 'a']);
    struct offer_reader reader = {.service = service, .source = CONFIG_PULL, .sender = name};
    (void)snprintf(text, sizeof(text),
                   "[%%{__struct__: PhoenixGenApi.Structs.FunConfig, service: \"svc\", request_type: \"f\", "
                   "mfa: {M, :f, [%d]}, arg_types: %%{\"k\" => :num}, arg_orders: [\"k\"], %s}]",
                   release, fields);
    assert_int_equal(offer_reader_begin(&reader, term_of(&term, text)), BG_OK);
    assert_true(offer_reader_step(&reader, true));
    if (reader.stored != 1)
        fail_msg("%s", reader.first_reason);
    assert_true(offer_answered(service, name, &(struct offer_answer){.list = reader.list, .creation = 1}));
    offer_list_unref(reader.list);
    buf_fini(&term);
    offer_service_review(service);
}

static inline void ask_for(unsigned key)
{
    char payload[128];
    (void)snprintf(payload, sizeof(payload),
                   "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":1,\"args\":{\"k\":%u}}", key);
    fake_request(&world, "1", payload);
}

static inline bool is_open_call(uint32_t n, const char *function)
{
    const struct fake_call *c = &world.call[n % FAKE_CALLS];
    return n + FAKE_CALLS >= world.calls && c->open && strstr(c->function, function);
}

/* Returns the nodes on which calls of the function are open, as letters in the order of the calls. */
static inline const char *open_on(const char *function)
{
    static char letters[FAKE_CALLS + 1];
    unsigned count = 0;
    for (uint32_t i = 0; i < world.calls; i++)
        if (is_open_call(i, function))
            letters[count++] = world.call[i % FAKE_CALLS].node[0];
    letters[count] = '\0';
    return letters;
}

/* Ends the node's oldest open call of the function. */
static inline void ends(char node, const char *function, enum call_outcome outcome, const char *term)
{
    uint32_t i = 0;
    while (i < world.calls && !(is_open_call(i, function) && world.call[i % FAKE_CALLS].node[0] == node))
        i++;
    fake_answer(&world, i, outcome, term);
}

static inline unsigned refusals(void)
{
    unsigned count = 0;
    for (uint32_t i = 0; i < world.frames; i++)
        count += strstr(world.frame[i], "\"can_retry\":true") != NULL;
    return count;
}

static inline int rig_setup(void **state)
{
    (void)state;
    fake_world_init(&world, rig_adjust);
    world.tells_exports = true;
    service = offer_service_open(&store, SLICE_LIT("svc"));
    for (const char *node = "abcd"; *node; node++)
        set_linked(*node, NODE_RANK_READY);
    return 0;
}

static inline int rig_teardown(void **state)
{
    (void)state;
    gateway_channel_closed(world.gw, &world.waiting);
    offer_service_close(service);
    offer_store_fini(&store);
    config_failed_free(store.failed);
    fake_world_fini(&world);
    return 0;
}

#define RIG_TEST(fn) cmocka_unit_test_setup_teardown(fn, rig_setup, rig_teardown)

#endif
