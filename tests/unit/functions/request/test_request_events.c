/* test_request_events.c: each event from outside, against each kind of call in each of its states (E-218). */
#include "unit.h"

#include "fake_world.h"
#include "functions/request/request_load.h"

#define ASK(type, id) "{\"service\":\"svc\",\"request_type\":\"" type "\",\"request_id\":\"" id "\"}"
#define NODE "svc@localhost"
#define LARGE "\"0123456789012345678901234567890123456789012345678901234567890123456789\""

enum kind { SYNC, ASYNC, NONE, STREAM, KINDS };
static const char *const kinds[KINDS] = {"sync", "async", "none", "stream"};

static struct fake_world world;
static struct asker asker;
static struct offloaded *job;
static bool is_full;
static bool is_stopped;
static char fields[256];
static char play_name[128];

#define expect(condition)                                                                                              \
    do {                                                                                                               \
        if (!(condition))                                                                                              \
            fail_msg("%s: %s", play_name, #condition);                                                                 \
    } while (0)

/* ---- the world ---- */

static bool client_is_full(void *ctx, handle_t channel)
{
    (void)ctx, (void)channel;
    return is_full && !world.gone;
}

static void *pack(const struct push_form *form, struct slice text)
{
    (void)form;
    return slice_dup(text);
}

static bool push_form(void *ctx, handle_t channel, struct push_form *form)
{
    (void)ctx, (void)channel;
    form->pack = pack;
    return !world.gone;
}

static void push_packed(void *ctx, handle_t channel, void *frames)
{
    (void)ctx, (void)channel;
    world.frame[world.frames++] = frames;
}

static void offload(void *ctx, struct offloaded *next)
{
    (void)ctx;
    job = next;
}

static void adjust(struct gateway_options *o)
{
    o->calls_run_on = true;
    o->call.node_state = fake_node_state;
    o->set.async_limit = 2; /* One asker gets one place. */
    o->set.before_hook_ok = TOGGLE_ON;
    o->client.is_full = o->client.is_behind = client_is_full;
    o->client.push_form = push_form;
    o->client.push_packed = push_packed;
    o->large = (struct large_ops){.from_bytes = 60, .offload = offload};
}

static void pass_ms(uint64_t ms)
{
    timers_run(&world.timers, world.timers.now_us + ms * 1000, 0);
}

static void producer_says(const char *text)
{
    struct buf b = {0};
    gateway_stream_message(world.gw, world.stream_tag, term_of(&b, text));
    buf_fini(&b);
}

/* Ends the open calls whose function has this text. Returns how many. */
static unsigned answer(const char *function, enum call_outcome outcome, const char *term)
{
    unsigned count = 0;
    for (uint32_t i = 0, calls = world.calls; i < calls; i++) {
        if (world.call[i].open && strstr(world.call[i].function, function)) {
            fake_answer(&world, i, outcome, term);
            count++;
        }
    }
    return count;
}

static unsigned frames_with(const char *text, const char *other)
{
    unsigned count = 0;
    for (uint32_t i = 0; i < world.frames; i++)
        count += strstr(world.frame[i], text) && strstr(world.frame[i], other);
    return count;
}

static unsigned runs(void)
{
    unsigned count = 0;
    for (uint32_t i = 0; i < world.calls; i++)
        count += strcmp(world.call[i].function, "Elixir.M:f") == 0;
    return count;
}

static void let_everything_end(void)
{
    is_full = false;
    world.busy = world.coming = NULL;
    world.up[0] = NODE;
    gateway_links_changed(world.gw);
    for (int round = 0; round < 12; round++) {
        answer(":nodes", CALL_RETURN, "[:" NODE "]");
        answer(":before", CALL_RETURN, ":ok");
        answer(":after", CALL_RETURN, ":ok");
        answer("Elixir.M", CALL_RETURN, "true");
        struct offloaded *running = job;
        job = NULL;
        if (running) {
            running->run(running);
            running->done(running);
        }
        producer_says(":complete");
        pass_ms(100);
    }
}

/* ---- the ways into each state ---- */

static void asks(void)
{
    fake_request(&world, "77", ASK("f", "it"));
}

static void waits_in_line(void)
{
    world.rules.in_order = true;
    fake_request(&world, "1", ASK("other_sync", "other"));
    asks();
}

static void is_held_back(void)
{
    is_full = true;
    asks();
}

static void waits_for_link(void)
{
    world.up[0] = NULL;
    world.coming = NODE;
    asks();
}

static void waits_for_bound(void)
{
    assert_true(gateway_set_bounds(world.gw, &(struct bound_settings){.functions.match = "svc/*", .max = 1}, 1));
    fake_request(&world, "1", ASK("other_sync", "other"));
    asks();
}

static void waits_for_pool(void)
{
    fake_request(&world, "1", ASK("other_none", "other"));
    asks();
}

static void waits_for_room(void)
{
    world.busy = NODE;
    asks();
}

static void has_ended(enum call_outcome outcome, const char *term)
{
    asks();
    expect(answer("M:f", outcome, term) == 1);
}

static void waits_for_retry(void)
{
    has_ended(CALL_EXIT, ":oops");
}

static void has_returned(void)
{
    has_ended(CALL_RETURN, "1");
}

static void is_converted(void)
{
    has_ended(CALL_RETURN, LARGE);
    answer(":after", CALL_RETURN, ":ok");
}

static void waits_for_client(void)
{
    asks();
    is_full = true;
    expect(answer("M:f", CALL_RETURN, "1") == 1);
    answer(":after", CALL_RETURN, ":ok");
    producer_says("{:result, 2}");
}

static const struct situation {
    const char *name;
    void (*reach)(void);
    const char *fields;
    unsigned failed_runs;
    const char *wait; /* the name of the wait of a sync or a none call; NULL: it runs */
} situations[] = {
    {"in line", waits_in_line, "", 0, "in_order"},
    {"held back", is_held_back, "", 0, "slow_client"},
    {"asking for nodes", asks, ", nodes: {N, :nodes, []}", 0, "nodes_function"},
    {"in its before hook", asks, ", before_execute: {H, :before}", 0, "hook"},
    {"in its callback", asks, ", permission_callback: {M, :may, []}", 0, "hook"},
    {"waiting for a link", waits_for_link, "", 0, "link"},
    {"waiting for a bound", waits_for_bound, "", 0, "bound"},
    {"waiting for its pool", waits_for_pool, "", 0, "async_limit"},
    {"waiting for room on its node", waits_for_room, ", retry: 2", 0, "busy_node"},
    {"running", asks, "", 0, NULL},
    {"waiting for a retry", waits_for_retry, ", retry: 2", 1, "retry"},
    {"in its encoder", has_returned, ", result_encoder: {M, :encode, []}", 0, "hook"},
    {"in its after hook, or streaming", has_returned, "", 0, "hook"},
    {"being converted", is_converted, "", 0, "conversion"},
    {"waiting for its client", waits_for_client, "", 0, "slow_client"},
};

/* ---- the events ---- */

static void token_expires(void)
{
    gateway_streams_expire(&world.waiting);
}

static void application_stops(void)
{
    gateway_streams_down(world.gw, "the application stops");
}

static void client_stops_it(void)
{
    (void)gateway_stream_stop(&world.waiting, SLICE_LIT("\"it\""));
}

static void is_reloaded(void)
{
    assert_true(gateway_set_bounds(world.gw, NULL, 0));
    fake_function(&world, "f", fields);
    gateway_offers_changed(world.gw, SLICE_LIT("svc"));
}

static void client_leaves(void)
{
    (void)gateway_channel_left(world.gw, &world.waiting, &(struct line_owner){0});
    gateway_channel_closed(world.gw, &world.waiting);
    world.gone = true;
}

static void node_is_lost(void)
{
    world.up[0] = world.coming = NULL;
    answer("", CALL_NODEDOWN, NULL);
    gateway_node_down(world.gw, SLICE_LIT(NODE));
    gateway_links_changed(world.gw);
}

static void gateway_stops(void)
{
    client_leaves();
    (void)gateway_lines_end(world.gw);
    is_stopped = true;
}

static const struct event {
    const char *name;
    void (*happen)(void);
    bool spares_calls; /* whether all but streams end as they would have without it */
} events[] = {
    {"the token expires", token_expires, true},     {"the application stops", application_stops, true},
    {"the client stops it", client_stops_it, true}, {"a reload", is_reloaded, true},
    {"the client leaves", client_leaves, false},    {"the node is lost", node_is_lost, false},
    {"the gateway stops", gateway_stops, false},
};

/* ---- a play ---- */

/* The records that the play takes from the pool have been those of streams. */
static void begin(const struct situation *s, enum kind kind)
{
    fake_world_init(&world, adjust);
    asker_init(&asker, 1, true);
    world.waiting.asker = &asker;
    is_stopped = false;
    (void)snprintf(fields, sizeof(fields), ", response_type: :%s, timeout: 60000, after_execute: {M, :after}%s",
                   kinds[kind], s->fields);
    fake_function(&world, "f", fields);
    fake_function(&world, "other_sync", ", mfa: {M, :other, []}");
    fake_function(&world, "other_none", ", mfa: {M, :other, []}, response_type: :none");
    fake_function(&world, "earlier", ", mfa: {M, :other, []}, response_type: :stream, timeout: 100");
    for (int i = 0; i < 2; i++) {
        fake_request(&world, "1", ASK("earlier", "other"));
        answer(":other", CALL_RETURN, "1");
    }
    pass_ms(100);
    assert_int_equal(gateway_in_flight(world.gw), 0);
}

static void judge(const struct situation *s, enum kind kind, const struct event *e, bool was_promised,
                  unsigned runs_before)
{
    unsigned last_frames = frames_with("\"it\"", "") - frames_with("\"it\"", "\"has_more\":true");
    bool is_refused = frames_with("\"it\"", "\"success\":false") > 0;
    bool is_acknowledged = frames_with("\"it\"", "\"async\":true") > 0;
    if (!world.gone) {
        expect(frames_with("reply 7 77 ", "") == 1);
        expect(last_frames == (kind == NONE ? is_refused : 1u + (kind == ASYNC && is_acknowledged)));
    }
    if (e->spares_calls && kind != STREAM) {
        expect(!is_refused);
        expect(runs() == 1 + s->failed_runs);
    }
    if (kind == STREAM && e->happen == client_stops_it)
        expect(runs() == runs_before);
    if (was_promised && world.gone && !is_stopped)
        expect(runs() == 1 + s->failed_runs);
    if (was_promised)
        expect(runs() > 0 || world.metrics.value[METRIC_REQUESTS_ACKNOWLEDGED_LOST] > 0);
    expect(gateway_in_flight(world.gw) == 0);
    for (int common = 0; common < COMMON_KINDS; common++)
        expect(asker.held[common] == 0);
}

static void play(const struct situation *s, enum kind kind, const struct event *e)
{
    (void)snprintf(play_name, sizeof(play_name), "%s, %s, %s", kinds[kind], s->name, e->name);
    begin(s, kind);
    s->reach();
    bool was_promised = (kind == ASYNC || kind == NONE) && frames_with("reply 7 77 ok", "") > 0;
    unsigned runs_before = runs();
    for (int time = 0; time < 2; time++) {
        e->happen();
        pass_ms(1);
    }
    let_everything_end();
    judge(s, kind, e, was_promised, runs_before);
    fake_world_fini(&world);
}

static void plays_against_every_call(void **state)
{
    for (size_t i = 0; i < ARRAY_SIZE(situations); i++)
        for (enum kind kind = SYNC; kind < KINDS; kind++)
            play(&situations[i], kind, *state);
}

/* P-086, N-3000 */
static void expiry_and_stop_end_a_stream_whose_function_still_runs(void **state)
{
    (void)state;
    static const char *const texts[] = {"Authentication required", "Stream producer is gone"};
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        begin(&situations[0], STREAM);
        asks();
        for (int time = 0; time < 2; time++) {
            events[i].happen();
            pass_ms(1);
            assert_int_equal(frames_with("\"it\"", texts[i]), 1);
        }
        let_everything_end();
        fake_world_fini(&world);
    }
}

/* O-170. The waits for nodes and specs are in test_request_node_queue.c and test_request_spec.c. */
static void each_wait_counts_under_its_name(void **state)
{
    (void)state;
    for (const struct situation *s = situations; s < situations + ARRAY_SIZE(situations); s++) {
        (void)snprintf(play_name, sizeof(play_name), "%s", s->name);
        begin(s, s->reach == waits_for_pool || s->reach == waits_for_room ? NONE : SYNC);
        s->reach();
        pass_ms(10);
        if (!s->wait)
            expect(answer("M:f", CALL_RETURN, "1") == 1 && fake_waited_us(&world, "hook") == 0);
        let_everything_end();
        expect(!s->wait || fake_waited_us(&world, s->wait) >= 10000);
        fake_world_fini(&world);
    }
}

int main(void)
{
    struct CMUnitTest tests[2 + ARRAY_SIZE(events)] = {
        cmocka_unit_test(each_wait_counts_under_its_name),
        cmocka_unit_test(expiry_and_stop_end_a_stream_whose_function_still_runs)};
    for (size_t i = 0; i < ARRAY_SIZE(events); i++)
        tests[2 + i] =
            (struct CMUnitTest){events[i].name, plays_against_every_call, .initial_state = (void *)&events[i]};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
