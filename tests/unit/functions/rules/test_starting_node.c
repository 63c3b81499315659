/* test_starting_node.c: what is called on a node that has just come up (E-9512). */
#include "unit.h"

#include "fake_world.h"

#define ASK(type) "{\"service\":\"svc\",\"request_type\":\"" type "\",\"request_id\":\"r\"}"
#define NODE "new@h"

static struct fake_world world;

static int setup(void **state)
{
    *state = &world;
    fake_world_init(&world, NULL);
    world.tells_exports = true;
    world.up[0] = NODE;
    gateway_node_up(world.gw, SLICE_LIT(NODE));
    return 0;
}

static int teardown(void **state)
{
    fake_world_fini(*state);
    return 0;
}

static void pass_ms(struct fake_world *w, uint64_t ms)
{
    timers_run(&w->timers, w->timers.now_us + ms * 1000, 0);
}

static void last_frame_has(const struct fake_world *w, const char *what)
{
    for (uint32_t i = w->frames; i-- > 0;)
        if (strstr(w->frame[i], what))
            return;
    fail_msg("no frame has %s; the last is %s", what, w->frames ? w->frame[w->frames - 1] : "none");
}

static const char *const functions[] = {
    ", nodes: [:new@h]",
    ", nodes: [:new@h], response_type: :stream, request_info: true",
    ", nodes: [:new@h], mfa: {X, :f, []}, permission_callback: {M, :check, []}",
    ", nodes: [:new@h], mfa: {X, :f, []}, before_execute: {M, :check}",
};

/* However many call it, the node is asked once for the module, and called when it has said yes. */
static void one_question_stands_for_all_calls_of_a_module(void **state)
{
    struct fake_world *w = *state;
    for (uint32_t i = 0; i < ARRAY_SIZE(functions); i++) {
        uint32_t before = w->calls;
        gateway_node_up(w->gw, SLICE_LIT(NODE));
        fake_function(w, "f", functions[i]);
        for (int n = 0; n < 5; n++)
            fake_request(w, "1", ASK("f"));
        assert_int_equal(w->calls, before + 1);
        assert_string_equal(w->call[before % FAKE_CALLS].function, "code:ensure_loaded");
        fake_answer(w, before, CALL_RETURN, "{:module, M}");
        assert_int_equal(w->calls, before + 6);
        gateway_channel_closed(w->gw, &w->waiting);
    }
}

/* The first node may answer before or after the second has said that it lacks the function. */
static void a_first_call_goes_back_to_the_node_that_it_has_passed_over(void **state)
{
    struct fake_world *w = *state;
    w->up[1] = "old@h";
    fake_function(w, "f", ", nodes: [:new@h, :old@h], choose_node_mode: :round_robin");
    for (int round = 0; round < 4; round++) {
        const bool answers_first = round / 2;
        const uint32_t first = w->calls;
        gateway_node_up(w->gw, SLICE_LIT(NODE));
        fake_request(w, "1", ASK("f"));
        for (uint32_t i = first; i < w->calls; i++) {
            const struct fake_call *c = &w->call[i % FAKE_CALLS];
            const struct fake_call *next = &w->call[(i + 1) % FAKE_CALLS];
            const bool is_question = strcmp(c->function, "code:ensure_loaded") == 0;
            if (is_question && !answers_first && i + 1 < w->calls && next->open)
                fake_answer(w, i + 1, CALL_EXIT, "{:undef, [{M, :f, 0, []}]}");
            if (is_question)
                fake_answer(w, i, CALL_RETURN, "{:module, M}");
            else if (c->open && strcmp(c->node, NODE) == 0)
                fake_answer(w, i, CALL_RETURN, "1");
            else if (c->open)
                fake_answer(w, i, CALL_EXIT, "{:undef, [{M, :f, 0, []}]}");
        }
        assert_int_equal(gateway_in_flight(w->gw), 0);
        assert_non_null(strstr(w->frame[w->frames - 2], "\"success\":true"));
    }
}

/* A node that lacks a module is asked again once a second, for as long as it takes; nobody waits for that. */
static void a_module_that_the_node_lacks_is_not_called(void **state)
{
    struct fake_world *w = *state;
    fake_function(w, "f", functions[0]);
    for (uint32_t asked = 1; asked < 4; asked++) {
        fake_request(w, "1", ASK("f"));
        assert_int_equal(w->calls, asked);
        fake_answer(w, asked - 1, CALL_RETURN, "{:error, :nofile}");
        assert_int_equal(gateway_in_flight(w->gw), 0);
        last_frame_has(w, asked < 3 ? "\"can_retry\":true" : "\"can_retry\":false"); /* E-185: after a minute it is no start */
        pass_ms(w, 999);
        fake_request(w, "1", ASK("f"));
        assert_int_equal(w->calls, asked);
        pass_ms(w, asked == 2 ? 70000 : 1);
    }
    fake_request(w, "1", ASK("f"));
    fake_answer(w, 3, CALL_RETURN, "{:module, M}");
    fake_request(w, "1", ASK("f"));
    assert_string_equal(w->call[4].function, "Elixir.M:f");
}

/* The pause begins with the answer and grows with the search, or a slow node would do nothing else. */
static void a_node_that_searches_slowly_gets_longer_pauses(void **state)
{
    static const struct {
        uint64_t search_ms, pause_ms;
    } cases[] = {{100, 1000}, {1500, 6000}, {9000, 10000}};
    struct fake_world *w = *state;
    fake_function(w, "f", functions[0]);
    fake_request(w, "1", ASK("f"));
    for (uint32_t i = 0; i < ARRAY_SIZE(cases); i++) {
        pass_ms(w, cases[i].search_ms);
        fake_answer(w, i, CALL_RETURN, "{:error, :nofile}");
        pass_ms(w, cases[i].pause_ms - 1);
        fake_request(w, "1", ASK("f"));
        assert_int_equal(w->calls, i + 1);
        pass_ms(w, 1);
        fake_request(w, "1", ASK("f"));
        assert_int_equal(w->calls, i + 2);
    }
}

static void another_node_is_called_meanwhile(void **state)
{
    struct fake_world *w = *state;
    w->up[1] = "old@h";
    fake_function(w, "f", ", nodes: [:new@h, :old@h], choose_node_mode: :round_robin");
    fake_request(w, "1", ASK("f"));
    fake_request(w, "1", ASK("f"));
    assert_int_equal(w->calls, 3);
    for (uint32_t i = 0; i < w->calls; i++)
        assert_string_equal(w->call[i].node, strcmp(w->call[i].function, "Elixir.M:f") == 0 ? "old@h" : "new@h");
}

/* Returns the node that got the call of the function, or NULL. */
static const char *called_node(const struct fake_world *w, uint32_t from)
{
    for (uint32_t i = from; i < w->calls; i++)
        if (strcmp(w->call[i].function, "Elixir.M:f") == 0)
            return w->call[i].node;
    return NULL;
}

static void a_call_that_belongs_to_a_node_waits_for_its_answer(void **state)
{
    static const char *const modes[] = {":hash", "{:hash, \"k\"}", "{:sticky, \"k\"}"};
    static const char ask[] = "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":\"r\",\"args\":{\"k\":\"v\"}}";
    struct fake_world *w = *state;
    char text[200];
    w->up[1] = "old@h";
    for (uint32_t i = 0; i < ARRAY_SIZE(modes); i++) {
        char own[32];
        snprintf(text, sizeof(text),
                 ", nodes: [:new@h, :old@h], arg_types: %%{\"k\" => :string}, choose_node_mode: %s", modes[i]);
        fake_function(w, "f", text);
        pass_ms(w, 61000);
        uint32_t from = w->calls;
        fake_request(w, "1", ask);
        snprintf(own, sizeof(own), "%s", called_node(w, from));
        for (int answers = 0; answers < 2; answers++) {
            gateway_node_up(w->gw, slice_str(own));
            from = w->calls;
            fake_request(w, "1", ask);
            assert_null(called_node(w, from));
            if (answers)
                fake_answer(w, from, CALL_RETURN, "{:module, M}");
            else
                pass_ms(w, i == 0 ? 2000 : 5000); /* The first has no key. */
            assert_non_null(called_node(w, from));
            assert_int_equal(strcmp(called_node(w, from), own) == 0, answers);
        }
        gateway_channel_closed(w->gw, &w->waiting);
    }
}

/* After its first minute, after a question that it could not answer, and when it is no BEAM, it is called as any other. */
static void a_node_is_not_doubted_for_ever(void **state)
{
    struct fake_world *w = *state;
    fake_function(w, "f", functions[0]);
    fake_request(w, "1", ASK("f"));
    fake_answer(w, 0, CALL_EXIT, "{:undef, []}");
    assert_string_equal(w->call[1].function, "Elixir.M:f");
    gateway_node_up(w->gw, SLICE_LIT(NODE));
    fake_request(w, "1", ASK("f"));
    assert_string_equal(w->call[2].function, "code:ensure_loaded");
    fake_answer(w, 2, CALL_TIMEOUT, NULL);
    assert_string_equal(w->call[3].function, "code:ensure_loaded");
    pass_ms(w, 60000);
    fake_request(w, "1", ASK("f"));
    assert_string_equal(w->call[4].function, "Elixir.M:f");
}

static void a_node_that_goes_takes_its_questions_along(void **state)
{
    struct fake_world *w = *state;
    fake_function(w, "f", functions[0]);
    fake_request(w, "1", ASK("f"));
    w->up[0] = NULL;
    gateway_node_down(w->gw, SLICE_LIT(NODE));
    assert_false(w->call[0].open);
    pass_ms(w, 2000);
    assert_int_equal(timers_next(&w->timers), UINT64_MAX);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(one_question_stands_for_all_calls_of_a_module),
        TEST(a_first_call_goes_back_to_the_node_that_it_has_passed_over),
        TEST(a_module_that_the_node_lacks_is_not_called),
        TEST(a_node_that_searches_slowly_gets_longer_pauses),
        TEST(another_node_is_called_meanwhile),
        TEST(a_call_that_belongs_to_a_node_waits_for_its_answer),
        TEST(a_node_is_not_doubted_for_ever),
        TEST(a_node_that_goes_takes_its_questions_along),
    };
    return cmocka_run_group_tests_name("starting_node", tests, NULL, NULL);
}
