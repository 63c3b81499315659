/* test_failure.c: every way in which a request fails: its log line, telemetry and the client's answer agree (O-150),
 * and the manual for clients has its text. */
#define _GNU_SOURCE
#include "unit.h"

#include "caught_log.h"
#include "functions/rules/failure.h"
#include "fake_world.h"
#include "functions/rules/rate_limiter.h"
#include "functions/rules/telemetry.h"

#define STREAM ", response_type: :stream, timeout: 1000"
#define CALLBACK ", permission_callback: {P, :ask, []}"

static struct telemetry telemetry;
static struct rate_limiter *limiter;
static char told[32]; /* the last failure_class in an event; empty: none */

static void on_event(void *ctx, enum telemetry_event event, struct slice terms)
{
    struct term_reader t = term_reader(terms);
    struct slice name, measurements, metadata, class;
    (void)ctx;
    (void)event;
    assert_true(term_skip(&t, &name) == BG_OK && term_skip(&t, &measurements) == BG_OK &&
                term_skip(&t, &metadata) == BG_OK);
    if (term_map_get(metadata, "failure_class", &class)) {
        t = term_reader(class);
        assert_int_equal(term_read_atom(&t, &class), BG_OK);
        slice_cstr(class, told, sizeof(told));
    }
}

static void adjust(struct gateway_options *o)
{
    static const struct rate_limit limit = {{{"svc", 3}, {"few", 3}}, {RATE_KEY_USER_ID, SLICE_NONE}, 1, 90000, false};
    const struct rate_limiter_options lo = {o->metrics, RATE_BYTES_MIN, false};
    limiter = rate_limiter_new(&lo);
    assert_true(limiter && rate_limiter_set_api(limiter, &limit, 1, NULL) == BG_OK);
    o->limiter = limiter;
    telemetry_init(&telemetry, o->metrics, on_event, NULL);
    telemetry.wanted = TELEMETRY_BIT(TELEMETRY_EVENTS) - 1;
    o->telemetry = &telemetry;
}

/* What happens before the request, or while it waits. */

static void no_node(struct fake_world *w)
{
    w->up[0] = NULL;
}

static struct fun_config *find_none(void *ctx, const struct config_db *db, struct slice service, struct slice type)
{
    (void)ctx, (void)db, (void)service, (void)type;
    return NULL;
}

static const char *refuse_size(void *ctx, const struct native_call *call, struct buf *result)
{
    (void)ctx, (void)call, (void)result;
    return "Message too large";
}

static void relay_refuses_size(struct fake_world *w)
{
    static const struct native_ops relay = {.find = find_none, .run = refuse_size};
    gateway_set_native(w->gw, &relay);
}

static void no_user(struct fake_world *w)
{
    w->session.user_id = SLICE_NONE;
}

static void disabled(struct fake_world *w)
{
    assert_int_equal(config_db_set_disabled(w->db, SLICE_LIT("svc"), SLICE_LIT("f"), SLICE_NONE, true), BG_OK);
}

static void no_room_for_values(struct fake_world *w)
{
    char user[32];
    struct rate_subject s = {.function = {{"svc", 3}, {"few", 3}}, .user_id = {user, 0}};
    struct rate_result res;
    unsigned n = 0;
    do
        s.user_id.len = (size_t)snprintf(user, sizeof(user), "user-%u", n++);
    while (rate_limiter_check(limiter, w->timers.now_us, &s, &res) == RATE_ALLOWED);
}

static void used_up(struct fake_world *w)
{
    struct rate_result res;
    const struct rate_subject s = {.function = {{"svc", 3}, {"few", 3}}, .user_id = w->session.user_id};
    assert_int_equal(rate_limiter_check(limiter, w->timers.now_us, &s, &res), RATE_ALLOWED);
}

static void time_passes(struct fake_world *w)
{
    timers_run(&w->timers, w->timers.now_us + 2000000, 0);
}

static void node_goes(struct fake_world *w)
{
    gateway_node_down(w->gw, SLICE_LIT("svc@localhost"));
}

static void producer_fails(struct fake_world *w)
{
    struct buf b;
    buf_init(&b, 0);
    gateway_stream_message(w->gw, w->stream_tag, term_of(&b, "{:error, :disk_full}"));
    buf_fini(&b);
}

static const struct {
    const char *class;
    bool can_retry;
} expected[FAILURE_KINDS] = {
    [FAILURE_INTERNAL] = {"internal", false},
    [FAILURE_TIMEOUT] = {"timeout", false},
    [FAILURE_NODE_LOST] = {"unavailable", false},
    [FAILURE_RETRIES] = {"unavailable", false},
    [FAILURE_RESULT] = {"internal", false},
    [FAILURE_ENCODER] = {"internal", false},
    [FAILURE_RESULT_SIZE] = {"internal", false},
    [FAILURE_STREAM_TIMEOUT] = {"timeout", false},
    [FAILURE_PRODUCER_GONE] = {"internal", false},
    [FAILURE_UNAVAILABLE] = {"unavailable", true},
    [FAILURE_LIMITED] = {"rate_limited", true},
    [FAILURE_LIMITER_FULL] = {"unavailable", true},
    [FAILURE_UNDECODED] = {"invalid_request", false},
    [FAILURE_ARGUMENTS] = {"invalid_request", false},
    [FAILURE_MESSAGE_SIZE] = {"invalid_request", false},
    [FAILURE_UNSUPPORTED] = {"invalid_request", false},
    [FAILURE_DISABLED] = {"invalid_request", false},
    [FAILURE_NO_USER] = {"permission_denied", false},
    [FAILURE_DENIED] = {"permission_denied", false},
    [FAILURE_UNDECIDED] = {"unavailable", true},
    [FAILURE_REJECTED] = {"permission_denied", false},
    [FAILURE_HOOK_LOST] = {"unavailable", true},
    [FAILURE_CALLBACK_CRASHED] = {"internal", false},
    [FAILURE_HOOK_CRASHED] = {"internal", false},
};

static const struct way {
    const char *name;
    enum failure_kind kind;
    const char *fields;        /* of the function */
    enum call_outcome outcome; /* of each call, */
    const char *value;
    bool in_telemetry; /* an event has the class, too */
    const char *type;  /* of the request; NULL: f */
    void (*before)(struct fake_world *w);
    void (*after)(struct fake_world *w); /* the calls */
} ways[] = {
    {"a function that raises", FAILURE_INTERNAL, "", CALL_EXIT, .value = "{:boom, []}"},
    {"a returned error", FAILURE_INTERNAL, "", CALL_RETURN, .value = "{:error, :no}"},
    {"no JSON", FAILURE_INTERNAL, "", CALL_RETURN, .value = "[{1, 2}]"},
    {"an answer that is too large", FAILURE_RESULT_SIZE, "", CALL_UNREAD, .value = NULL},
    {"a tuple", FAILURE_RESULT, "", CALL_RETURN, .value = "{:maybe, 1}"},
    {"a call that times out", FAILURE_TIMEOUT, "", CALL_TIMEOUT, .value = NULL},
    {"an async one", FAILURE_TIMEOUT, ", response_type: :async", CALL_TIMEOUT, .value = NULL},
    {"a lost node", FAILURE_NODE_LOST, "", CALL_NODEDOWN, .value = NULL},
    {"no node", FAILURE_UNAVAILABLE, "", CALL_RETURN, .before = no_node},
    {"retry in vain", FAILURE_RETRIES, ", retry: {:same_node, 1}", CALL_TIMEOUT, .value = NULL},
    {"an encoder's error", FAILURE_ENCODER, ", result_encoder: {E, :public}", CALL_RETURN, .value = "{:error, 1}"},
    {"a stream whose call times out", FAILURE_TIMEOUT, STREAM, CALL_TIMEOUT, .in_telemetry = true},
    {"a stream whose node is lost", FAILURE_NODE_LOST, STREAM, CALL_NODEDOWN, .in_telemetry = true},
    {"a stream without end", FAILURE_STREAM_TIMEOUT, STREAM, CALL_RETURN, "1", true, .after = time_passes},
    {"a stream without producer", FAILURE_PRODUCER_GONE, STREAM, CALL_RETURN, "1", true, .after = node_goes},
    {"a stream's error", FAILURE_INTERNAL, STREAM, CALL_RETURN, "1", true, .after = producer_fails},
    {"a limit", FAILURE_LIMITED, "", CALL_RETURN, .type = "few", .before = used_up},
    {"a full limiter", FAILURE_LIMITER_FULL, "", CALL_RETURN, .type = "few", .before = no_room_for_values},
    {"no function", FAILURE_UNSUPPORTED, "", CALL_RETURN, .type = "other"},
    {"a disabled one", FAILURE_DISABLED, "", CALL_RETURN, .before = disabled},
    {"not decodable", FAILURE_UNDECODED, "", CALL_RETURN, .in_telemetry = true, .type = ""},
    {"a missing argument", FAILURE_ARGUMENTS, ", arg_types: %{\"a\" => :string}, arg_orders: [\"a\"]", CALL_RETURN,
     .value = NULL},
    {"a large relay message", FAILURE_MESSAGE_SIZE, ", mfa: {Beamgate.Relay, :send, []}", CALL_RETURN,
     .before = relay_refuses_size},
    {"no user", FAILURE_NO_USER, "", CALL_RETURN, .before = no_user},
    {"a role", FAILURE_DENIED, ", check_permission: {:role, [\"admin\"]}", CALL_RETURN, .value = NULL},
    {"a callback's no", FAILURE_DENIED, CALLBACK, CALL_RETURN, .value = "false"},
    {"a callback that raises", FAILURE_CALLBACK_CRASHED, CALLBACK, CALL_EXIT, "1", .in_telemetry = true},
    {"a callback's silence", FAILURE_UNDECIDED, CALLBACK, CALL_TIMEOUT, .in_telemetry = true},
    {"a callback's lost runner", FAILURE_UNDECIDED, CALLBACK, CALL_BADRPC, ":call_runner_ended", .in_telemetry = true},
    {"a callback's own badrpc", FAILURE_CALLBACK_CRASHED, CALLBACK, CALL_BADRPC, ":timeout", .in_telemetry = true},
    {"a hook's lost runner", FAILURE_HOOK_LOST, ", before_execute: {H, :b}", CALL_BADRPC, .value = ":call_runner_ended"},
    {"a hook's no", FAILURE_REJECTED, ", before_execute: {H, :b}", CALL_RETURN, .value = "{:error, :no}"},
    {"a hook that raises", FAILURE_HOOK_CRASHED, ", before_execute: {H, :b}", CALL_EXIT, .value = "{:boom, []}"},
    {"a hook's silence", FAILURE_HOOK_LOST, ", before_execute: {H, :b}", CALL_TIMEOUT, .value = NULL},
};

/* Of the encoder's question the outcome is an error; what it is asked about is a result. */
static void answer_all(struct fake_world *w, const struct way *way)
{
    for (int turn = 0; turn < 4; turn++) {
        for (uint32_t i = 0; i < w->calls; i++)
            if (w->call[i].open)
                fake_answer(w, i, way->outcome, way->kind == FAILURE_ENCODER && i == 0 ? "1" : way->value);
        if (way->kind == FAILURE_RETRIES)
            time_passes(w);
    }
}

/* The one Response with an error. */
static const char *error_frame(const struct fake_world *w, const char *name)
{
    const char *found = NULL;
    for (uint32_t i = 0; i < w->frames; i++) {
        if (!strstr(w->frame[i], "\"success\":false"))
            continue;
        if (found)
            fail_msg("%s: two errors", name);
        found = w->frame[i];
    }
    if (!found)
        fail_msg("%s: no error", name);
    return found;
}

static void check_way(const struct way *way)
{
    static struct fake_world w;
    char payload[128], want[160];
    fake_world_init(&w, adjust);
    fake_function(&w, "f", way->fields);
    fake_function(&w, "few", "");
    w.timers.now_us += 1;
    told[0] = '\0';
    const char *key = way->type && !*way->type ? "other" : "request_type";
    snprintf(payload, sizeof(payload), "{\"service\":\"svc\",\"request_id\":\"r\",\"%s\":\"%s\"}", key,
             way->type ? way->type : "f");
    if (way->before)
        way->before(&w);
    log_catch(LOG_INFO);
    fake_request(&w, "1", payload);
    answer_all(&w, way);
    if (way->after)
        way->after(&w);
    const char *said = log_caught(), *line = strstr(said, " class="), *frame = error_frame(&w, way->name);
    snprintf(want, sizeof(want), " class=%s request_id=\"r\" ", expected[way->kind].class);
    if (!line || strncmp(line, want, strlen(want)) != 0 || strstr(line + 1, " class="))
        fail_msg("%s: want one line with%s, got %s", way->name, want, said);
    if (strcmp(told, way->in_telemetry ? expected[way->kind].class : "") != 0)
        fail_msg("%s: telemetry says \"%s\"", way->name, told);
    snprintf(want, sizeof(want), "\"can_retry\":%s", expected[way->kind].can_retry ? "true" : "false");
    assert_non_null(strstr(frame, want));
    snprintf(want, sizeof(want), "\"error\":\"%s",
             way->kind == FAILURE_TIMEOUT ? "Call timed out" : failure_rows[way->kind].text);
    if (way->kind == FAILURE_ARGUMENTS) /* The text names the argument. */
        snprintf(want, sizeof(want), "\"code\":\"invalid_argument\"");
    if (!strstr(frame, want))
        fail_msg("%s: want %s, got %s", way->name, want, frame);
    fake_world_fini(&w);
    telemetry_fini(&telemetry);
    rate_limiter_free(limiter);
}

/* O-150 */
static void log_telemetry_and_answer_agree_on_every_way_to_fail(void **state)
{
    bool seen[FAILURE_KINDS] = {false};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(ways); i++) {
        check_way(&ways[i]);
        seen[ways[i].kind] = true;
    }
    for (unsigned i = 0; i < FAILURE_KINDS; i++)
        if (!seen[i])
            fail_msg("no way leads to \"%s\" of class %s", failure_rows[i].text, failure_class(i));
}

/* | `TEXT...`, `TEXT...` | `can_retry` | what to do | */
static void every_text_has_its_row_in_the_manual_for_clients(void **state)
{
    static char text[65536];
    FILE *f = fopen("docs/reference/protocols.md", "rb");
    (void)state;
    assert_non_null(f);
    text[fread(text, 1, sizeof(text) - 1, f)] = '\0';
    fclose(f);
    for (unsigned i = 0; i < FAILURE_KINDS; i++) {
        char begin[80], line[400];
        snprintf(begin, sizeof(begin), " `%s", failure_rows[i].text);
        const char *row = strstr(strstr(text, "\n| `error` | `can_retry` |"), begin), *can_retry = failure_rows[i].can_retry ? "`true`" : "`false`";
        if (!row)
            fail_msg("docs/reference/protocols.md lacks a row for `%s`", failure_rows[i].text);
        slice_cstr(slice_make(row + 1, strcspn(row + 1, "\n")), line, sizeof(line));
        if (!strstr(line, can_retry))
            fail_msg("docs/reference/protocols.md: `%s` may have can_retry %s", failure_rows[i].text, can_retry);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(log_telemetry_and_answer_agree_on_every_way_to_fail),
        cmocka_unit_test(every_text_has_its_row_in_the_manual_for_clients),
    };
    return cmocka_run_group_tests_name("failure", tests, NULL, NULL);
}
