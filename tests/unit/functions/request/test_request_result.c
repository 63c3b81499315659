/*
 * test_request_result.c: what the service has to say between a function's return and the client's frame: its
 * result_encoder, its after hook, and the JSON of its structs.
 */
#define _GNU_SOURCE
#include "unit.h"

#include "caught_log.h"
#include "fake_world.h"
#include "functions/request/request_load.h"

#define PUSH(id, fields) "push 7 {" fields ",\"request_id\":\"" id "\",\"can_retry\":false,\"has_more\":"
#define OK_PUSH(result) PUSH("r", "\"error\":null,\"async\":false,\"success\":true,\"result\":" result) "false}"
#define CHUNK(result) PUSH("r", "\"error\":null,\"async\":true,\"success\":true,\"result\":" result) "true}"
#define LAST(result) PUSH("r", "\"error\":null,\"async\":true,\"success\":true,\"result\":" result) "false}"
#define ERROR_PUSH(code, text) \
    PUSH("r", "\"error\":\"" text "\",\"code\":\"" code "\",\"async\":false,\"success\":false,\"result\":null") "false}"
#define ASK(type) "{\"service\":\"svc\",\"request_type\":\"" type "\",\"request_id\":\"r\"}"
#define USER(id) "%{__struct__: App.User, id: " id ", password_hash: \"secret\"}"
#define SHOWN_USER(id) "%App.User{id: " id ", password_hash: \"secret\"}"
#define RESPONSE(fields) "%{__struct__: PhoenixGenApi.Structs.Response, request_id: \"other\", " fields "}"
#define NODE_JSON "beamgate_json_" /* A hash of its source follows. */
#define INTERNAL "Internal Server Error"

static struct fake_world world;

static int setup(void **state)
{
    *state = &world;
    fake_world_init(&world, NULL);
    return 0;
}

static int teardown(void **state)
{
    fake_world_fini(*state);
    return 0;
}

/* The newest call must be this question. */
static uint32_t asked(struct fake_world *w, const char *function, const char *args)
{
    assert_true(w->calls > 0);
    assert_memory_equal(w->call[(w->calls - 1) % FAKE_CALLS].function, function, strlen(function) + !strstr(function, NODE_JSON));
    assert_string_equal(w->call[(w->calls - 1) % FAKE_CALLS].node, "svc@localhost");
    if (args)
        assert_call_args(w, w->calls - 1, args);
    return w->calls - 1;
}

/* The newest call, to an encoder, returns this JSON. */
static void encodes(struct fake_world *w, const char *json)
{
    struct fake_call *c = &w->call[(w->calls - 1) % FAKE_CALLS];
    struct buf b;
    assert_true(c->open);
    c->open = false;
    buf_init(&b, 0);
    term_put_text(&b, json);
    c->done(c->owner, c->tag, CALL_RETURN, buf_slice(&b));
    buf_fini(&b);
}

static void calls(struct fake_world *w, const char *type, const char *fields, const char *returned)
{
    fake_function(w, type, fields);
    char payload[200];
    snprintf(payload, sizeof(payload), ASK("%s"), type);
    fake_request(w, "1", payload);
    fake_answer(w, w->calls - 1, CALL_RETURN, returned);
}

/* ---- structs (E-231) ---- */

/* At every depth, in the order in which they stand in the JSON, and not those within others. */
static void structs_are_encoded_by_their_application(void **state)
{
    struct fake_world *w = *state;
    static const struct {
        const char *returned, *found, *texts, *result;
    } rows[] = {
        {"{:ok, " USER("1") "}", "[:result, [%App.User{id: 1, password_hash: \"secret\"}]]", "[{\"id\":1}]", "{\"id\":1}"},
        {"[1, " USER("1") ", [" USER("2") "]]", NULL, "[{\"id\":1},{\"id\":2}]", "[1,{\"id\":1},[{\"id\":2}]]"},
        {"%{a: " USER("1") ", \"b\" => 5}", NULL, "[\"ann\"]", "{\"a\":\"ann\",\"b\":5}"},
        {"%{__struct__: App.Team, lead: " USER("1") "}", "[:result, [%App.Team{lead: %App.User{id: 1, password_hash: \"secret\"}}]]",
         "[{}]", "{}"},
        {RESPONSE("success: true, result: " USER("3")), "[:result, [%App.User{id: 3, password_hash: \"secret\"}]]", "[3]",
         "{\"error\":null,\"async\":false,\"success\":true,\"result\":3,\"request_id\":\"other\",\"can_retry\":false,"
         "\"has_more\":false}"},
    };
    for (uint32_t i = 0; i < ARRAY_SIZE(rows); i++) {
        char want[400];
        calls(w, "get", "", rows[i].returned);
        assert_int_equal(w->frames, 2 * i);
        asked(w, NODE_JSON, rows[i].found);
        encodes(w, rows[i].texts);
        snprintf(want, sizeof(want), OK_PUSH("%s"), rows[i].result);
        assert_frame(w, 2 * i, want);
        assert_frame(w, 2 * i + 1, "reply 7 1 ok \"get\"");
    }
}

static void a_node_without_the_module_gets_it_and_is_asked_again(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", "", USER("1"));
    fake_answer(w, asked(w, NODE_JSON, NULL), CALL_EXIT, "{:undef, []}");
    fake_answer(w, asked(w, "load:" NODE_JSON, NULL), CALL_RETURN, ":module");
    fake_answer(w, asked(w, NODE_JSON, NULL), CALL_RETURN, "\"[1]\"");
    assert_frame(w, 0, OK_PUSH("1"));
    calls(w, "get", "", USER("2"));
    fake_answer(w, asked(w, NODE_JSON, NULL), CALL_RETURN, "\"[2]\"");
    assert_frame(w, 2, OK_PUSH("2"));
}

#define DATE "%{__struct__: Date, calendar: Calendar.ISO, year: 2026, month: 3, day: 1}"
#define OVERRIDES "code:ensure_modules_loaded"
#define NO_DATE_OVERRIDE "{:error, [{Nestru.Encoder.Date, :nofile}]}"

/* E-2311: the answer is cached for ten seconds, and until the node goes down. */
static void a_node_is_asked_whether_it_encodes_dates_itself(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", "", DATE);
    fake_answer(w, asked(w, OVERRIDES, NULL), CALL_RETURN, NO_DATE_OVERRIDE);
    assert_frame(w, 0, OK_PUSH("\"2026-03-01\""));
    calls(w, "get", "", DATE);
    assert_frame(w, 2, OK_PUSH("\"2026-03-01\""));
    w->timers.now_us += 10000000;
    calls(w, "get", "", DATE);
    fake_answer(w, asked(w, OVERRIDES, NULL), CALL_TIMEOUT, NULL);
    assert_frame(w, 4, OK_PUSH("\"2026-03-01\""));
    gateway_node_down(w->gw, SLICE_LIT("svc@localhost"));
    calls(w, "get", "", DATE);
    fake_answer(w, asked(w, OVERRIDES, NULL), CALL_RETURN, ":ok");
    fake_answer(w, asked(w, NODE_JSON, NULL), CALL_RETURN, "\"[2026]\"");
    assert_frame(w, 6, OK_PUSH("2026"));
}

static void structs_in_a_set_are_encoded_by_their_application(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", "", "%{__struct__: MapSet, map: %{" USER("1") " => []}}");
    fake_answer(w, asked(w, OVERRIDES, NULL), CALL_RETURN, "{:error, [{Nestru.Encoder.MapSet, :nofile}]}");
    asked(w, NODE_JSON, "[:result, [%App.User{id: 1, password_hash: \"secret\"}]]");
    encodes(w, "[7]");
    assert_frame(w, 0, OK_PUSH("[7]"));
}

static void a_date_is_not_sent_when_its_node_has_never_answered(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", "", DATE);
    fake_answer(w, asked(w, OVERRIDES, NULL), CALL_TIMEOUT, NULL);
    assert_frame(w, 0, ERROR_PUSH("internal", INTERNAL));
}

/* E-227 */
static void structs_as_keys_become_their_text(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", "", "%{" DATE " => 1, " USER("1") " => 2}");
    asked(w, NODE_JSON, "[:result, [key: %App.User{id: 1, password_hash: \"secret\"}]]");
    encodes(w, "[\"ann\"]");
    assert_frame(w, 0, OK_PUSH("{\"2026-03-01\":1,\"ann\":2}"));
    calls(w, "get", "", "%{" USER("1") " => 2}");
    encodes(w, "[5]");
    assert_frame(w, 2, ERROR_PUSH("internal", INTERNAL));
}

/* Nothing of the struct gets out, to the client or into the log; the log says what went wrong. */
static void a_struct_without_json_is_an_error(void **state)
{
    struct fake_world *w = *state;
    static const struct {
        enum call_outcome outcome;
        const char *value;
        const char *logged;
    } rows[] = {
        {CALL_RETURN, "{:error, \"Jason.Encoder is not implemented for App.User\"}", "not implemented for App.User"},
        {CALL_EXIT, "{:badarg, " USER("1") "}", "module has failed"},
        {CALL_BADRPC, "{:missing, :compile}", "cannot load the module for structs and documentation: {:missing, :compile}"},
        {CALL_TIMEOUT, NULL, "has not answered"},
        {CALL_NODEDOWN, NULL, "has not answered"},
        {CALL_RETURN, "\"[1,2]\"", "one value for each struct"},
        {CALL_RETURN, "\"[]\"", "one value for each struct"},
        {CALL_RETURN, "\"[1\"", "valid JSON"},
        {CALL_RETURN, "\"{}\"", "one value for each struct"},
        {CALL_RETURN, "{:ok, \"[1]\"}", "valid JSON"},
    };
    for (uint32_t i = 0; i < ARRAY_SIZE(rows); i++) {
        config_db_clear(w->db); /* One function gets only five lines in the log. */
        log_catch(LOG_INFO);
        calls(w, "get", "", "[" USER("1") "]");
        if (rows[i].outcome == CALL_EXIT || rows[i].outcome == CALL_BADRPC)
            fake_answer(w, asked(w, NODE_JSON, NULL), CALL_EXIT, "{:undef, []}");
        if (rows[i].outcome == CALL_EXIT)
            fake_answer(w, asked(w, "load:" NODE_JSON, NULL), CALL_RETURN, ":module");
        fake_answer(w, w->calls - 1, rows[i].outcome, rows[i].value);
        const char *said = log_caught();
        assert_frame(w, 2 * i, ERROR_PUSH("internal", INTERNAL));
        assert_frame(w, 2 * i + 1, "reply 7 1 ok \"get\"");
        assert_non_null(strstr(said, rows[i].logged));
        assert_non_null(strstr(said, "request_id=\"r\""));
        assert_null(strstr(said, "secret"));
    }
}

/* The function's own answer is what is wrong: nobody is asked. */
static void what_else_is_wrong_with_a_result_is_said_first(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", "", "[" USER("1") ", {:a}]");
    assert_int_equal(w->calls, 1);
    assert_frame(w, 0, ERROR_PUSH("internal", INTERNAL));
}

static void structs_of_async_results_are_encoded(void **state)
{
    struct fake_world *w = *state;
    calls(w, "later", ", response_type: :async", USER("1"));
    assert_int_equal(w->frames, 2);
    fake_answer(w, asked(w, NODE_JSON, NULL), CALL_RETURN, "\"[1]\"");
    assert_frame(w, 2, OK_PUSH("1"));
    calls(w, "nobody", ", response_type: :none", USER("1"));
    asked(w, "Elixir.M:f", NULL);
}

static void client_leaves_while_a_struct_is_encoded(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", "", USER("1"));
    gateway_channel_closed(w->gw, &w->waiting);
    assert_int_equal(w->cancelled, 1);
    assert_int_equal(gateway_in_flight(w->gw), 0);
}

/* ---- streams ---- */

static void sends(struct fake_world *w, const char *message)
{
    struct buf b;
    buf_init(&b, 0);
    gateway_stream_message(w->gw, w->stream_tag, term_of(&b, message));
    buf_fini(&b);
}

/* Pieces keep their order, whichever of them needs the application. */
static void pieces_of_a_stream_keep_their_order(void **state)
{
    struct fake_world *w = *state;
    fake_function(w, "feed", ", response_type: :stream, request_info: true");
    fake_request(w, "1", ASK("feed"));
    sends(w, "{:result, " USER("1") "}");
    sends(w, "{:result, 2}");
    fake_answer(w, 0, CALL_RETURN, USER("0"));
    sends(w, "{:result, 3}");
    assert_int_equal(w->frames, 2);
    uint32_t first = asked(w, NODE_JSON, "[:result, [" SHOWN_USER("0") ", " SHOWN_USER("1") "]]");
    sends(w, "{:last_result, " USER("4") "}");
    gateway_stream_down(w->gw, w->stream_tag, "its producer has ended");
    fake_answer(w, first, CALL_RETURN, "\"[0,1]\"");
    assert_non_null(strstr(w->frame[2], "\"result\":0,\"request_id\":\"r\""));
    assert_frame(w, 3, CHUNK("1"));
    assert_frame(w, 4, CHUNK("2"));
    assert_frame(w, 5, CHUNK("3"));
    assert_int_equal(w->frames, 6);
    fake_answer(w, asked(w, NODE_JSON, "[:result, [" SHOWN_USER("4") "]]"), CALL_RETURN, "\"[4]\"");
    assert_frame(w, 6, LAST("4"));
    assert_int_equal(w->frames, 7);
}

/* E-154: a piece whose JSON depends on another question ends a batch. */
static void pieces_that_wait_are_encoded_in_one_call(void **state)
{
    struct fake_world *w = *state;
    calls(w, "feed", ", response_type: :stream", "1");
    sends(w, "{:result, " USER("1") "}");
    sends(w, "{:result, [" USER("2") ", " USER("3") "]}");
    sends(w, "{:noise, " USER("9") "}");
    sends(w, "{:result, 4}");
    sends(w, "{:result, %{a: " USER("5") "}}");
    sends(w, "{:result, [" USER("6") ", " DATE "]}");
    sends(w, "{:last_result, " USER("7") "}");
    encodes(w, "[1]");
    asked(w, NODE_JSON, "[:result, [" SHOWN_USER("2") ", " SHOWN_USER("3") ", " SHOWN_USER("5") "]]");
    encodes(w, "[2,{\"x\":[3]},5]");
    assert_frame(w, 4, CHUNK("[2,{\"x\":[3]}]"));
    assert_frame(w, 5, CHUNK("4"));
    assert_frame(w, 6, CHUNK("{\"a\":5}"));
    fake_answer(w, asked(w, OVERRIDES, NULL), CALL_RETURN, NO_DATE_OVERRIDE);
    asked(w, NODE_JSON, "[:result, [" SHOWN_USER("6") ", " SHOWN_USER("7") "]]");
    encodes(w, "[6,7]");
    assert_frame(w, 7, CHUNK("[6,\"2026-03-01\"]"));
    assert_frame(w, 8, LAST("7"));
}

static void a_piece_without_json_does_not_cost_the_pieces_before_it(void **state)
{
    struct fake_world *w = *state;
    calls(w, "feed", ", response_type: :stream", "1");
    sends(w, "{:result, " USER("1") "}");
    sends(w, "{:result, " USER("2") "}");
    sends(w, "{:result, " USER("3") "}");
    encodes(w, "[1]");
    fake_answer(w, asked(w, NODE_JSON, "[:result, [" SHOWN_USER("2") ", " SHOWN_USER("3") "]]"), CALL_RETURN,
                "{:error, \"no\"}");
    asked(w, NODE_JSON, "[:result, [" SHOWN_USER("2") "]]");
    encodes(w, "[2]");
    assert_frame(w, 4, CHUNK("2"));
    fake_answer(w, asked(w, NODE_JSON, "[:result, [" SHOWN_USER("3") "]]"), CALL_RETURN,
                "{:error, \"no\"}");
    assert_frame(w, 5, ERROR_PUSH("internal", INTERNAL));
    assert_int_equal(w->streams, 0);
}

static void a_stream_ends_where_a_piece_has_no_json(void **state)
{
    struct fake_world *w = *state;
    calls(w, "feed", ", response_type: :stream", "1");
    sends(w, "{:result, " USER("1") "}");
    sends(w, "{:result, 2}");
    fake_answer(w, asked(w, NODE_JSON, NULL), CALL_TIMEOUT, NULL);
    assert_frame(w, 3, ERROR_PUSH("internal", INTERNAL));
    assert_int_equal(w->frames, 4);
    assert_int_equal(w->streams, 0);
}

static void a_batch_stands_for_its_messages(void **state) /* E-7601 */
{
    struct fake_world *w = *state;
    calls(w, "feed", ", response_type: :stream", "1");
    sends(w, "{:\"$batch\", []}");
    sends(w, "{:\"$batch\", :no_list}");
    sends(w, "{:\"$batch\", [{:\"$batch\", [{:result, 0}]}, :noise]}");
    assert_int_equal(w->frames, 3);
    sends(w, "{:\"$batch\", [{:result, 2}, {:result, 3}, {:result, {:no, :json}}, {:result, 5}]}");
    assert_frame(w, 5, ERROR_PUSH("internal", INTERNAL));
    assert_int_equal(w->frames, 6);
    assert_int_equal(w->streams, 0);
}

static bool is_queue_short, is_client_behind;

static bool tell_behind(void *ctx, handle_t channel)
{
    (void)ctx;
    (void)channel;
    return is_client_behind;
}

static void sweep_twice(struct fake_world *w)
{
    for (int i = 0; i < 2; i++)
        timers_run(&w->timers, w->timers.now_us + 2000000, 100);
}

static void note_queue(void *ctx, handle_t channel, bool is_short)
{
    (void)ctx;
    (void)channel;
    is_queue_short = is_short;
}

static void with_short_queue(struct gateway_options *o)
{
    o->client.shorten_queue = note_queue;
    o->client.is_behind = tell_behind;
}

static void the_queue_is_short_only_during_an_export(void **state) /* E-7602 */
{
    struct fake_world *w = *state;
    fake_world_fini(w);
    fake_world_init(w, with_short_queue);
    const char *credit = "{:\"$credit\", :relay, 131072}";
    calls(w, "feed", ", response_type: :stream, timeout: 60000", "1");
    sends(w, credit);
    sweep_twice(w);
    sends(w, credit);
    assert_false(is_queue_short); /* a subscription asks rarely */
    sends(w, credit);
    assert_true(is_queue_short);
    is_client_behind = true;
    sends(w, "{:result, 2}");
    sweep_twice(w);
    assert_true(is_queue_short); /* an export waits for its client */
    is_client_behind = false;
    sweep_twice(w);
    assert_false(is_queue_short); /* it rests */
    sends(w, credit);
    sends(w, credit);
    assert_true(is_queue_short);
    sends(w, ":complete");
    assert_false(is_queue_short);
}

static void short_backlog(struct gateway_options *o)
{
    o->set.max_stream_backlog_bytes = 1024 * 1024;
}

static void a_stream_that_outruns_its_encoder_ends(void **state)
{
    struct fake_world *w = *state;
    fake_world_fini(w);
    fake_world_init(w, short_backlog);
    calls(w, "feed", ", response_type: :stream", "1");
    sends(w, "{:result, " USER("1") "}");
    char *big = malloc(100100);
    assert_non_null(big);
    memset(big, 'x', 100100);
    memcpy(big, "{:result, \"", 11);
    memcpy(big + 100000, "\"}", 3);
    for (int i = 0; i < 12; i++)
        sends(w, big);
    free(big);
    assert_frame(w, 3, ERROR_PUSH("internal", INTERNAL));
    assert_int_equal(w->cancelled, 1);
}

static void keep_little(struct gateway_options *o)
{
    o->set.max_kept_bytes = 10000;
}

/* Without room to keep a piece while its application is asked, nothing overtakes it: the stream ends, and so does the question. */
static void a_stream_ends_where_a_piece_cannot_be_kept(void **state)
{
    struct fake_world *w = *state;
    char big[9100];
    fake_world_fini(w);
    fake_world_init(w, keep_little);
    calls(w, "feed", ", response_type: :stream", "1");
    snprintf(big, sizeof(big), "{:result, %%{__struct__: App.User, name: \"%09000d\"}}", 0);
    sends(w, big);
    assert_frame(w, 3, ERROR_PUSH("internal", INTERNAL));
    assert_int_equal(w->cancelled, 1);
    sends(w, "{:result, 2}");
    assert_int_equal(w->frames, 4);
    assert_int_equal(w->streams, 0);
}

/* ---- result_encoder (E-0441) ---- */

static void a_result_encoder_makes_what_the_client_gets(void **state)
{
    struct fake_world *w = *state;
    static const struct {
        const char *returned, *args, *encoded, *push;
    } rows[] = {
        {"{:ok, %{id: 1, email: \"e\"}}", "[%{id: 1, email: \"e\"}, [:id]]", "%{id: 1}", OK_PUSH("{\"id\":1}")},
        {"%{id: 1}", "[%{id: 1}, [:id]]", "{:ok, 5}", OK_PUSH("5")},
        {"1", NULL, "{:error, :no}", ERROR_PUSH("internal", "result encoding failed")},
        {"1", NULL, "{:a, :b}", ERROR_PUSH("internal", INTERNAL)},
    };
    for (uint32_t i = 0; i < ARRAY_SIZE(rows); i++) {
        calls(w, "get", ", result_encoder: {E, :public, [[:id]]}", rows[i].returned);
        assert_int_equal(w->frames, 2 * i);
        fake_answer(w, asked(w, "Elixir.E:public", rows[i].args), CALL_RETURN, rows[i].encoded);
        assert_frame(w, 2 * i, rows[i].push);
    }
    uint32_t before = w->calls;
    calls(w, "get", ", result_encoder: {E, :public, [[:id]]}", "{:error, :not_found}");
    assert_int_equal(w->calls, before + 1);
}

/* What it was there to change is never sent instead. */
static void a_result_encoder_that_fails_is_an_error(void **state)
{
    struct fake_world *w = *state;
    static const enum call_outcome how[] = {CALL_EXIT, CALL_TIMEOUT, CALL_NODEDOWN};
    for (uint32_t i = 0; i < ARRAY_SIZE(how); i++) {
        calls(w, "get", ", result_encoder: {E, :public}", "\"secret\"");
        fake_answer(w, asked(w, "Elixir.E:public", "[\"secret\"]"), how[i], how[i] == CALL_EXIT ? "{:undef, []}" : NULL);
        assert_frame(w, 2 * i, ERROR_PUSH("internal", "result encoding failed"));
    }
    fake_function(w, "get", ", result_encoder: {E, :public}");
    fake_request(w, "1", ASK("get"));
    w->busy = "svc@localhost";
    fake_answer(w, w->calls - 1, CALL_RETURN, "\"secret\"");
    assert_frame(w, 6, ERROR_PUSH("internal", "result encoding failed"));
}

static void a_bare_atom_skips_the_encoder_unless_the_function_is_exposed(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", ", result_encoder: {E, :public}", ":ok");
    assert_frame(w, 0, OK_PUSH("\"ok\""));
    calls(w, "get", ", result_encoder: {E, :public}", "{:ok, :ok}");
    fake_answer(w, asked(w, "Elixir.E:public", "[:ok]"), CALL_RETURN, "1");
    calls(w, "get", ", result_encoder: {E, :public}, beamgate_expose: :anyone", "nil");
    asked(w, "Elixir.E:public", "[nil]");
}

static void a_streams_first_value_passes_the_encoder(void **state)
{
    struct fake_world *w = *state;
    calls(w, "feed", ", response_type: :stream, result_encoder: {E, :public}", "{:ok, \"secret\"}");
    sends(w, "{:last_result, 2}");
    assert_int_equal(w->frames, 2);
    fake_answer(w, asked(w, "Elixir.E:public", "[\"secret\"]"), CALL_RETURN, "1");
    assert_non_null(strstr(w->frame[2], "\"result\":1,"));
    assert_frame(w, 3, LAST("2"));

    calls(w, "feed", ", response_type: :stream, result_encoder: {E, :public}", "{:ok, \"secret\"}");
    sends(w, "{:result, 2}");
    fake_answer(w, asked(w, "Elixir.E:public", NULL), CALL_EXIT, ":boom");
    assert_frame(w, 6, ERROR_PUSH("internal", "result encoding failed"));
    assert_int_equal(w->streams, 0);
}

/* The encoder may run on a code node, which outlives the stream's. */
static void a_stream_learns_of_a_node_that_went_while_its_encoder_ran(void **state)
{
    struct fake_world *w = *state;
    calls(w, "feed", ", response_type: :stream, timeout: :infinity, result_encoder: {E, :public}", "1");
    w->up[0] = NULL;
    gateway_node_down(w->gw, SLICE_LIT("svc@localhost"));
    fake_answer(w, w->calls - 1, CALL_RETURN, "1");
    assert_non_null(strstr(w->frame[3], "Stream producer is gone"));
    assert_int_equal(w->streams, 0);
}

/* E-8653: only the module's first call waits for the node's exports. */
static void a_call_whose_answer_could_not_be_sent_does_not_run(void **state)
{
    struct fake_world *w = *state;
    static const struct {
        const char *fields;
        bool runs;
    } rows[] = {{", result_encoder: {H, :lacked}", false},
                {", result_encoder: {H, :lacked}, response_type: :async", false},
                {", result_encoder: {H, :lacked}, response_type: :stream", false},
                {", result_encoder: {H, :lacked}, response_type: :none", true},
                {", result_encoder: {H, :public}, after_execute: {H, :after}", true},
                {", after_execute: {H, :after, [1]}", false},
                {", after_execute: {H, :lacked}, before_execute: {H, :before}", false},
                {", after_execute: {H, :lacked}, response_type: :async", true}};
    w->tells_exports = true;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const uint32_t frames = w->frames;
        bool has_run = false;
        fake_function(w, "get", rows[i].fields);
        uint32_t next = w->calls;
        fake_request(w, "1", ASK("get"));
        if (i == 0) {
            fake_answer(w, asked(w, "code:ensure_loaded", NULL), CALL_RETURN, "{:module, H}");
            timers_run(&w->timers, w->timers.now_us, 100);
            fake_answer(w, asked(w, "Elixir.H:module_info", NULL), CALL_RETURN, "[{:public, 1}, {:after, 3}]");
            timers_run(&w->timers, w->timers.now_us, 100);
            next = w->calls;
        }
        for (; next < w->calls; next++) {
            const char *function = w->call[next % FAKE_CALLS].function;
            assert_string_not_equal(function, "Elixir.H:before");
            has_run = has_run || strcmp(function, "Elixir.M:f") == 0;
            if (strncmp(function, "Elixir.H:", 9) == 0)
                fake_answer(w, next, CALL_ABSENT, "{:undef, []}");
        }
        assert_int_equal(has_run, rows[i].runs);
        assert_true(rows[i].runs || strstr(w->frame[frames], "\"can_retry\":true"));
        gateway_channel_closed(w->gw, &w->waiting);
    }
}

/* ---- after_execute (E-044) ---- */

/* E-8652 */
static void only_a_response_or_ok_lets_the_services_answer_out(void **state)
{
    struct fake_world *w = *state;
    static const char *const kinds[] = {", after_execute: {H, :after}",
                                        ", after_execute: {H, :after}, beamgate_expose: :anyone"};
    static const char *const returns[] = {"1", "{:error, :not_found}"};
    static const struct {
        enum call_outcome outcome;
        const char *value;
    } rows[] = {{CALL_RETURN, "nil"},
                {CALL_RETURN, "false"},
                {CALL_RETURN, ":error"},
                {CALL_RETURN, "{:error, :db_down}"},
                {CALL_RETURN, "{:ok, %{id: 7}}"},
                {CALL_RETURN, "{:ok, :no_response}"},
                {CALL_RETURN, "%{result: 5, success: true}"},
                {CALL_RETURN, "{:ok, " RESPONSE("success: true, result: 2") "}"},
                {CALL_EXIT, "{:badarg, []}"},
                {CALL_NODEDOWN, NULL},
                {CALL_TIMEOUT, NULL}};
    for (size_t i = 0; i < 4 * ARRAY_SIZE(rows); i++) {
        fake_world_fini(w);
        fake_world_init(w, NULL);
        log_catch(LOG_WARNING);
        calls(w, "get", kinds[i % 2], returns[i / 2 % 2]);
        fake_answer(w, asked(w, "Elixir.H:after", NULL), rows[i / 4].outcome, rows[i / 4].value);
        const char *said = strstr(log_caught(), "the answer is withheld");
        assert_frame(w, 0, ERROR_PUSH("internal", INTERNAL));
        assert_true(said && strstr(said, "hook=\"Elixir.H:after\"") && strstr(said, "return the response"));
        assert_int_equal(w->metrics.value[METRIC_AFTER_HOOKS_DROPPED], rows[i / 4].outcome != CALL_RETURN); /* E-047 */
    }
}

static void a_failed_after_hook_withholds_a_rejection_but_not_the_gateways_own_error(void **state)
{
    struct fake_world *w = *state;
    fake_function(w, "get", ", before_execute: {H, :before}, after_execute: {H, :after}");
    fake_request(w, "1", ASK("get"));
    fake_answer(w, asked(w, "Elixir.H:before", NULL), CALL_RETURN, "{:error, :secret}");
    fake_answer(w, asked(w, "Elixir.H:after", NULL), CALL_NODEDOWN, NULL);
    assert_frame(w, 0, ERROR_PUSH("internal", INTERNAL));
    fake_function(w, "get", ", after_execute: {H, :after}");
    fake_request(w, "1", ASK("get"));
    fake_answer(w, asked(w, "Elixir.M:f", NULL), CALL_TIMEOUT, NULL);
    fake_answer(w, asked(w, "Elixir.H:after", NULL), CALL_TIMEOUT, NULL);
    assert_non_null(strstr(w->frame[2], "Call timed out"));
}

static void the_after_hook_of_a_none_call_runs(void **state)
{
    struct fake_world *w = *state;
    fake_function(w, "get", ", after_execute: {H, :after}, response_type: :none");
    fake_request(w, "1", ASK("get"));
    assert_string_equal(w->call[0].function, "Elixir.H:after");
    assert_non_null(memmem(w->call[0].terms.data, w->call[0].terms.len, "no_response", 11));
    asked(w, "Elixir.M:f", NULL);
    assert_frame(w, 0, "reply 7 1 ok \"get\"");
}

static void the_response_that_an_after_hook_returns_is_the_answer(void **state)
{
    struct fake_world *w = *state;
    static const struct {
        enum call_outcome outcome;
        const char *value, *push;
    } rows[] = {
        {CALL_RETURN, RESPONSE("success: true, result: 2"), OK_PUSH("2")},
        {CALL_RETURN, RESPONSE("success: true, async: true, has_more: true, result: nil"), OK_PUSH("null")},
        {CALL_RETURN, RESPONSE("success: false, error: \"no\", result: 1"), ERROR_PUSH("internal", "no")},
        {CALL_RETURN, RESPONSE("success: false, error: nil"), ERROR_PUSH("internal", INTERNAL)},
        {CALL_RETURN, ":ok", OK_PUSH("1")},
    };
    for (uint32_t i = 0; i < ARRAY_SIZE(rows); i++) {
        calls(w, "get", ", after_execute: {H, :after}", "1");
        assert_int_equal(w->frames, 2 * i);
        fake_answer(w, asked(w, "Elixir.H:after", NULL), rows[i].outcome, rows[i].value);
        assert_frame(w, 2 * i, rows[i].push);
        assert_frame(w, 2 * i + 1, "reply 7 1 ok \"get\"");
    }
}

static void with_limits(struct gateway_options *o)
{
    static struct client_limits limits;
    limit_init(&limits, o->metrics);
    o->limits = &limits;
}

/* E-3104: a full bound refuses before the callback is asked. */
static void an_after_hook_answers_only_a_caller_who_has_the_permission(void **state)
{
    struct fake_world *w = *state;
    static const struct {
        const char *fields;
        bool is_replaced;
    } rows[] = {{", after_execute: {H, :after}", true},
                {", after_execute: {H, :after}, permission_callback: {H, :allow, []}", false},
                {", after_execute: {H, :after}, before_execute: {H, :before}", false}};
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        fake_world_fini(w);
        fake_world_init(w, with_limits);
        assert_true(gateway_set_bounds(w->gw, &(struct bound_settings){{.match = "svc/*"}, 1, false}, 1));
        fake_function(w, "slow", ", timeout: 100000");
        fake_function(w, "get", rows[i].fields);
        fake_request(w, "1", ASK("slow"));
        fake_request(w, "2", ASK("get"));
        timers_run(&w->timers, w->timers.now_us + 3000000, 100);
        fake_answer(w, asked(w, "Elixir.H:after", NULL), CALL_RETURN, RESPONSE("success: true, result: \"private\""));
        assert_int_equal(strstr(w->frame[0], "private") != NULL, rows[i].is_replaced);
        assert_int_equal(strstr(w->frame[0], "temporarily unavailable") == NULL, rows[i].is_replaced);
    }
}

static void it_may_mask_any_rejection_but_makes_no_success(void **state)
{
    struct fake_world *w = *state;
    static const struct {
        const char *permission, *answer, *heard;
    } rows[] = {{":any_authenticated", RESPONSE("success: true, result: \"cached\""), "hook rejected"},
                {"{:role, [\"root\"]}", RESPONSE("success: true, result: \"cached\""), "hook rejected"},
                {"{:role, [\"root\"]}", RESPONSE("success: false, error: \"masked\""), "masked"}};
    char fields[160];
    for (uint32_t i = 0; i < ARRAY_SIZE(rows); i++) {
        snprintf(fields, sizeof(fields), ", before_execute: {H, :before}, after_execute: {H, :after}, check_permission: %s",
                 rows[i].permission);
        fake_function(w, "get", fields);
        fake_request(w, "1", ASK("get"));
        fake_answer(w, asked(w, "Elixir.H:before", NULL), CALL_RETURN, "{:error, :maintenance}");
        fake_answer(w, asked(w, "Elixir.H:after", NULL), CALL_RETURN, rows[i].answer);
        assert_non_null(strstr(w->frame[2 * i], rows[i].heard));
    }
}

static void an_after_hook_answers_no_rejected_caller(void **state)
{
    struct fake_world *w = *state;
    fake_function(w, "get", ", before_execute: {H, :before}, after_execute: {H, :after}");
    fake_request(w, "1", ASK("get"));
    fake_answer(w, asked(w, "Elixir.H:before", NULL), CALL_RETURN, "{:error, :forbidden}");
    fake_answer(w, asked(w, "Elixir.H:after", NULL), CALL_RETURN, RESPONSE("success: true, result: 1"));
    assert_frame(w, 0, ERROR_PUSH("permission_denied", "hook rejected: :forbidden"));
}

/* E-047 */
static void a_hook_that_is_missing_for_a_minute_is_not_worth_another_try(void **state)
{
    struct fake_world *w = *state;
    static const char *const fields[] = {", before_execute: {H, :before}", ", permission_callback: {H, :allow, []}"};
    for (size_t i = 0; i < ARRAY_SIZE(fields); i++) {
        fake_function(w, "get", fields[i]);
        for (int seconds = 0; seconds <= 60; seconds += 30) {
            fake_request(w, "1", ASK("get"));
            fake_answer(w, w->calls - 1, CALL_ABSENT, "{:undef, []}");
            assert_non_null(strstr(w->frame[w->frames - 2], seconds < 60 ? "\"can_retry\":true" : "\"can_retry\":false"));
            timers_run(&w->timers, w->timers.now_us + 30000000, 0);
        }
    }
}

static void an_after_hook_may_change_errors_but_no_denial(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", ", after_execute: {H, :after}", "{:error, :x}");
    fake_answer(w, asked(w, "Elixir.H:after", NULL), CALL_RETURN, RESPONSE("success: false, error: \"shown\""));
    assert_frame(w, 0, ERROR_PUSH("internal", "shown"));
    fake_function(w, "denied", ", after_execute: {H, :after}, check_permission: {:role, [\"admin\"]}");
    fake_request(w, "1", ASK("denied"));
    assert_frame(w, 2, ERROR_PUSH("permission_denied", "Permission denied"));
    fake_answer(w, asked(w, "Elixir.H:after", NULL), CALL_RETURN, RESPONSE("success: true, result: 1"));
    assert_int_equal(w->frames, 4);
}

/* It may keep records: whoever leaves does not end it. */
static void an_after_hook_ends_its_work_when_the_client_leaves(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", ", after_execute: {H, :after}", "1");
    gateway_channel_closed(w->gw, &w->waiting);
    assert_int_equal(w->cancelled, 0);
    fake_answer(w, asked(w, "Elixir.H:after", NULL), CALL_RETURN, ":ok");
    assert_int_equal(w->frames, 0);
}

/* One after the other: encoder, hook, and last the structs, which the others may return. */
static void all_three_have_their_say_in_order(void **state)
{
    struct fake_world *w = *state;
    calls(w, "get", ", after_execute: {H, :after}, result_encoder: {E, :public}", USER("1"));
    fake_answer(w, asked(w, "Elixir.E:public", NULL), CALL_RETURN, USER("2"));
    fake_answer(w, asked(w, "Elixir.H:after", NULL), CALL_RETURN, RESPONSE("success: true, result: [" USER("3") "]"));
    assert_int_equal(w->frames, 0);
    fake_answer(w, asked(w, NODE_JSON, "[:result, [%App.User{id: 3, password_hash: \"secret\"}]]"), CALL_RETURN, "\"[3]\"");
    assert_frame(w, 0, OK_PUSH("[3]"));
    assert_frame(w, 1, "reply 7 1 ok \"get\"");
    assert_int_equal(w->frames, 2);
}

/* ---- what errors show ---- */

static void show_details(struct gateway_options *o)
{
    o->set.detail_error = o->set.pass_error_reason = TOGGLE_ON;
}

/* Errors that are passed on show no fields of a struct either (E-201, E-042). */
static void errors_show_no_fields_of_structs(void **state)
{
    struct fake_world *w = *state;
    fake_world_fini(w);
    fake_world_init(w, show_details);
    calls(w, "get", "", "{:error, " USER("1") "}");
    assert_frame(w, 0, ERROR_PUSH("internal", INTERNAL ": {:error, %App.User{...}}"));
    fake_function(w, "hooked", ", before_execute: {H, :before}");
    fake_request(w, "1", ASK("hooked"));
    fake_answer(w, w->calls - 1, CALL_RETURN, "{:error, " USER("1") "}");
    assert_frame(w, 2, ERROR_PUSH("permission_denied", "hook rejected: %App.User{...}"));
}

/* At info and above a line has the shape of what a service said, at debug all of it. */
/* With typed errors, a changeset is an answer and no failure. */
static void without_typed_errors(struct gateway_options *o)
{
    o->set.typed_errors = TOGGLE_OFF;
}

static void the_log_shows_shapes_and_whose_request_it_was(void **state)
{
    struct fake_world *w = *state;
    fake_world_fini(w);
    fake_world_init(w, without_typed_errors);
    static const char changeset[] = "{:error, %{__struct__: Ecto.Changeset, changes: %{email: \"a@b\", password: \"hunter2\"}, "
                                    "params: %{\"ann\" => 5}, valid?: false}}";
    static const char stack[] = "{{:badmatch, \"hunter2\"}, [{App.Users, :get, [\"hunter2\", 1], [file: 'lib/users.ex', line: 12]}]}";
    log_catch(LOG_INFO);
    w->timers.now_us += 1000;
    fake_function(w, "get", "");
    fake_request(w, "1", ASK("get"));
    w->timers.now_us += 12300;
    fake_answer(w, w->calls - 1, CALL_RETURN, changeset);
    calls(w, "get", "", "1");
    fake_request(w, "1", ASK("get"));
    fake_answer(w, w->calls - 1, CALL_EXIT, stack);
    fake_request(w, "1", ASK("get"));
    fake_answer(w, w->calls - 1, CALL_TIMEOUT, NULL);
    const char *said = log_caught();
    assert_non_null(strstr(
        said, "msg=\"call timed out\" class=timeout request_id=\"r\" user=\"u1\" conn=0 service=\"svc\" request_type=\"get\" "
              "node=\"svc@localhost\" duration_ms="));
    assert_non_null(strstr(said, "request_id=\"r\" user=\"u1\" conn=0 service=\"svc\" request_type=\"get\" node=\"svc@localhost\" "
                                 "duration_ms=12.3 reason=\"{:error, %Ecto.Changeset{changes: %{email: _, password: _}, "
                                 "params: %{_ => _}, valid?: false}}\""));
    assert_non_null(strstr(said, "reason=\"{{:badmatch, _}, [App.Users.get/2 (lib/users.ex:12)]}\""));
    assert_null(strstr(said, "hunter2"));
    assert_null(strstr(said, "ann"));
    log_catch(LOG_DEBUG);
    calls(w, "get", "", changeset);
    said = log_caught();
    log_set_level(LOG_INFO);
    assert_non_null(strstr(said, "hunter2"));
}

int main(void)
{
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(structs_are_encoded_by_their_application),
        TEST(a_node_without_the_module_gets_it_and_is_asked_again),
        TEST(a_node_is_asked_whether_it_encodes_dates_itself),
        TEST(structs_in_a_set_are_encoded_by_their_application),
        TEST(a_date_is_not_sent_when_its_node_has_never_answered),
        TEST(structs_as_keys_become_their_text),
        TEST(a_struct_without_json_is_an_error),
        TEST(what_else_is_wrong_with_a_result_is_said_first),
        TEST(structs_of_async_results_are_encoded),
        TEST(client_leaves_while_a_struct_is_encoded),
        TEST(pieces_of_a_stream_keep_their_order),
        TEST(pieces_that_wait_are_encoded_in_one_call),
        TEST(a_piece_without_json_does_not_cost_the_pieces_before_it),
        TEST(a_stream_ends_where_a_piece_has_no_json),
        TEST(a_batch_stands_for_its_messages),
        TEST(the_queue_is_short_only_during_an_export),
        TEST(a_stream_that_outruns_its_encoder_ends),
        TEST(a_stream_ends_where_a_piece_cannot_be_kept),
        TEST(a_result_encoder_makes_what_the_client_gets),
        TEST(a_result_encoder_that_fails_is_an_error),
        TEST(the_response_that_an_after_hook_returns_is_the_answer),
        TEST(a_bare_atom_skips_the_encoder_unless_the_function_is_exposed),
        TEST(a_streams_first_value_passes_the_encoder),
        TEST(a_stream_learns_of_a_node_that_went_while_its_encoder_ran),
        TEST(a_call_whose_answer_could_not_be_sent_does_not_run),
        TEST(only_a_response_or_ok_lets_the_services_answer_out),
        TEST(a_failed_after_hook_withholds_a_rejection_but_not_the_gateways_own_error),
        TEST(the_after_hook_of_a_none_call_runs),
        TEST(an_after_hook_answers_only_a_caller_who_has_the_permission),
        TEST(an_after_hook_answers_no_rejected_caller),
        TEST(it_may_mask_any_rejection_but_makes_no_success),
        TEST(an_after_hook_may_change_errors_but_no_denial),
        TEST(a_hook_that_is_missing_for_a_minute_is_not_worth_another_try),
        TEST(an_after_hook_ends_its_work_when_the_client_leaves),
        TEST(all_three_have_their_say_in_order),
        TEST(errors_show_no_fields_of_structs),
        TEST(the_log_shows_shapes_and_whose_request_it_was),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
