/* test_edge_broadcast.c: broadcasts to real WebSocket clients: frames, order, slow readers, what was missed. */
#include "edge_harness.h"
#include "edge/topics/topics.h"
#include "edge/topics/fanout.h"

#define V1 "vsn=1.0.0&user_id=u1"

static void rig_with_broadcasts(struct rig *r)
{
    rig_init(r);
    r->channels[0].broadcasts = true;
    r->channels[0].history_size = 3;
    r->channels[0].history_ttl_s = 60;
    rig_start(r);
}

static int say(struct rig *r, const char *topic, const char *payload)
{
    return topics_broadcast(edge_topics(r->edge), slice_str(topic), SLICE_LIT("msg"), slice_str(payload), false);
}

static void everybody_on_the_topic_gets_the_frame_of_his_version(void **state)
{
    (void)state; /* B-008 */
    struct rig r;
    rig_with_broadcasts(&r);
    int two = ws_open(&r, V2), one = ws_open(&r, V1), elsewhere = ws_open(&r, V2), deaf = ws_open(&r, V2);
    join_as(&r, two, "room:a", "1", OK_REPLY);
    ws_text(&r, one, "{\"topic\":\"room:a\",\"event\":\"phx_join\",\"payload\":{},\"ref\":\"1\"}");
    expect_text(&r, one, "{\"ref\":\"1\",\"event\":\"phx_reply\",\"payload\":" OK_REPLY ",\"topic\":\"room:a\"}");
    join_as(&r, elsewhere, "room:b", "1", OK_REPLY);
    join_as(&r, deaf, "lobby", "1", OK_REPLY); /* its channel has no broadcasts */
    assert_true(topics_has(edge_topics(r.edge), SLICE_LIT("room:a")));
    assert_false(topics_has(edge_topics(r.edge), SLICE_LIT("lobby")));
    assert_int_equal(say(&r, "room:c", "1"), BG_OK); /* for those who come from another gateway */
    assert_int_equal(say(&r, "lobby", "1"), BG_EGONE);
    assert_int_equal(say(&r, "room:a", "{\"n\":1}"), BG_OK);
    assert_int_equal(say(&r, "room:a", "2"), BG_OK);
    expect_text(&r, two, "[null,null,\"room:a\",\"msg\",{\"n\":1}]");
    expect_text(&r, two, "[null,null,\"room:a\",\"msg\",2]");
    expect_text(&r, one, "{\"ref\":null,\"event\":\"msg\",\"payload\":{\"n\":1},\"topic\":\"room:a\"}");
    expect_text(&r, one, "{\"ref\":null,\"event\":\"msg\",\"payload\":2,\"topic\":\"room:a\"}");
    expect_heartbeat(&r, elsewhere, false);
    expect_heartbeat(&r, deaf, false);
    ws_text(&r, two, "[\"1\",\"2\",\"room:a\",\"phx_leave\",{}]");
    expect_text(&r, two, "[\"1\",\"2\",\"room:a\",\"phx_reply\"," OK_REPLY "]");
    expect_text(&r, two, "[\"1\",\"1\",\"room:a\",\"phx_close\",{}]");
    assert_int_equal(say(&r, "room:a", "3"), BG_OK);
    expect_text(&r, one, "{\"ref\":null,\"event\":\"msg\",\"payload\":3,\"topic\":\"room:a\"}");
    expect_heartbeat(&r, two, false);
    for (int i = 0; i < 4; i++)
        close((int[]){one, two, elsewhere, deaf}[i]);
    rig_stop(&r);
}

static void bytes_go_to_those_who_can_read_them(void **state)
{
    (void)state; /* P-033 */
    struct rig r;
    rig_with_broadcasts(&r);
    int two = ws_open(&r, V2), one = ws_open(&r, V1);
    join_as(&r, two, "room:a", "1", OK_REPLY);
    ws_text(&r, one, "{\"topic\":\"room:a\",\"event\":\"phx_join\",\"payload\":{},\"ref\":\"1\"}");
    expect_text(&r, one, "{\"ref\":\"1\",\"event\":\"phx_reply\",\"payload\":" OK_REPLY ",\"topic\":\"room:a\"}");
    assert_int_equal(topics_broadcast(edge_topics(r.edge), SLICE_LIT("room:a"), SLICE_LIT("msg"), SLICE_LIT("\1\2\377"), true), BG_OK);
    expect_frame(&r, two, 0x82, "\2\6\3room:amsg\1\2\377", 15);
    expect_text(&r, one,
                "{\"ref\":\"1\",\"event\":\"phx_error\",\"payload\":{\"reason\":\"channel_crash\"},\"topic\":\"room:a\"}");
    expect_heartbeat(&r, one, true);
    close(two);
    close(one);
    rig_stop(&r);
}

/* Reads the fragments of one message; pings are answered between them. */
static size_t read_message(struct rig *r, int fd, char *to, size_t size, unsigned *fragments)
{
    size_t len = 0, n;
    int first;
    *fragments = 0;
    do {
        first = ws_recv(r, fd, to + len, size - len, &n);
        assert_int_equal(first & 0x7f, *fragments ? 0 : 1);
        len += n;
        ++*fragments;
    } while (!(first & 0x80));
    return len;
}

static void long_messages_come_in_fragments(void **state)
{
    (void)state; /* RFC 6455 section 5.4 */
    enum { LEN = 300000 };
    static char payload[LEN + 3], got[LEN + 100];
    struct rig r;
    unsigned fragments;
    rig_with_broadcasts(&r);
    int fd = ws_open(&r, V2);
    join_as(&r, fd, "room:a", "1", OK_REPLY);
    memset(payload, 'x', LEN + 2);
    payload[0] = payload[LEN + 1] = '"';
    assert_int_equal(say(&r, "room:a", payload), BG_OK);
    assert_int_equal(say(&r, "room:a", "1"), BG_OK);
    size_t len = read_message(&r, fd, got, sizeof(got), &fragments);
    assert_int_equal(fragments, 5);
    assert_int_equal(len, LEN + 2 + strlen("[null,null,\"room:a\",\"msg\",]"));
    assert_memory_equal(got + 26, payload, LEN + 2);
    expect_text(&r, fd, "[null,null,\"room:a\",\"msg\",1]");
    close(fd);
    rig_stop(&r);
}

static void who_does_not_read_is_closed_and_others_are_served(void **state)
{
    (void)state;
    enum { MESSAGES = 400, LEN = 30000 };
    static char payload[LEN + 3], got[LEN + 100];
    struct rig r;
    rig_init(&r);
    r.channels[0].broadcasts = true;
    r.options.max_buffered_bytes = 1024 * 1024;
    rig_start(&r);
    int slow = ws_open_narrow(&r), fast = ws_open(&r, V2);
    join_as(&r, fast, "room:a", "1", OK_REPLY);
    memset(payload, 'x', LEN + 2);
    payload[0] = payload[LEN + 1] = '"';
    size_t most = 0;
    for (int i = 0; i < MESSAGES; i++) {
        size_t len;
        assert_int_equal(say(&r, "room:a", payload), BG_OK);
        assert_int_equal(ws_recv(&r, fast, got, sizeof(got), &len), 0x81);
        if (r.metrics.value[METRIC_CLIENT_BUFFERED_BYTES] > most)
            most = r.metrics.value[METRIC_CLIENT_BUFFERED_BYTES];
    }
    assert_int_equal(r.metrics.value[METRIC_CLIENT_SLOW_CLOSED], 1);
    assert_true(most < 1400000); /* its messages, once */
    expect_heartbeat(&r, fast, false);
    close(slow);
    close(fast);
    rig_stop(&r);
}

/* B-8700 */
static void who_misses_a_message_because_too_many_wait_is_told(void **state)
{
    (void)state;
    enum { LEN = 30000 };
    static char payload[LEN + 3];
    struct rig r;
    rig_init(&r);
    r.channels[0].broadcasts = true;
    r.options.max_held_bytes = 1024 * 1024;
    rig_start(&r);
    int fd = ws_open(&r, V2), elsewhere = ws_open(&r, V2);
    join_as(&r, fd, "room:a", "1", OK_REPLY);
    join_as(&r, elsewhere, "room:b", "1", OK_REPLY);
    memset(payload, 'x', LEN + 2);
    payload[0] = payload[LEN + 1] = '"';
    while (say(&r, "room:a", payload) == BG_OK)
        continue;
    expect_text(&r, fd, "[\"1\",\"1\",\"room:a\",\"phx_error\",{\"reason\":\"channel_crash\"}]");
    expect_heartbeat(&r, elsewhere, false);
    topics_lose_all(edge_topics(r.edge));
    expect_text(&r, elsewhere, "[\"1\",\"1\",\"room:b\",\"phx_error\",{\"reason\":\"channel_crash\"}]");
    close(fd);
    close(elsewhere);
    rig_stop(&r);
}

/* ---- relay groups: each member gets the message with the join_ref of his own channel (R-051) ----------- */

enum { GROUP = 6 };

static struct {
    struct audience members;
    struct member places[GROUP];
} group;

static void on_group_joined(void *ctx, handle_t channel, const struct channel_config *config, const struct session *who,
                            struct slice topic, struct slice join_assigns)
{
    (void)ctx;
    (void)config;
    (void)who;
    (void)topic;
    (void)join_assigns;
    audience_join(&group.members, &group.places[group.members.count], channel);
}

static void rig_with_group(struct rig *r)
{
    static const struct channel_watch watch = {.joined = on_group_joined};
    rig_init(r);
    r->options.max_buffered_bytes = 16 * 1024 * 1024;
    rig_start(r);
    audience_init(&group.members, edge_fanout(r->edge));
    edge_watch_channels(r->edge, &watch);
}

static void rig_with_group_stop(struct rig *r)
{
    while (group.members.count)
        audience_leave(&group.places[group.members.count - 1]);
    audience_fini(&group.members);
    rig_stop(r);
}

static void relay(struct rig *r, const char *payload)
{
    struct message *m =
        message_new(edge_fanout(r->edge), MESSAGE_PUSH, SLICE_NONE, SLICE_NONE, slice_str(payload));
    assert_non_null(m);
    assert_int_equal(audience_send(&group.members, m), BG_OK);
    message_unref(m);
}

static void expect_relayed(struct rig *r, int fd, int join_ref, const char *payload)
{
    static char got[70000];
    char head[64];
    unsigned fragments;
    int n = snprintf(head, sizeof(head), "[\"%d\",null,\"room:a\",\"api\",", join_ref);
    size_t len = read_message(r, fd, got, sizeof(got), &fragments);
    assert_int_equal(fragments, strlen(payload) < 1024 ? 1 : 2);
    assert_int_equal(len, (size_t)n + strlen(payload) + 1);
    assert_memory_equal(got, head, n);
    assert_memory_equal(got + n, payload, strlen(payload));
    assert_int_equal(got[len - 1], ']');
}

static void a_group_keeps_a_message_once_for_all_who_read_slowly(void **state)
{
    (void)state;
    enum { MESSAGES = 300, LEN = 30000 };
    static char payload[LEN + 3];
    int fd[GROUP];
    struct rig r;
    rig_with_group(&r);
    for (int i = 0; i < GROUP; i++) {
        char ref[16];
        snprintf(ref, sizeof(ref), "%d", i);
        fd[i] = ws_open(&r, V2);
        join_as(&r, fd[i], "room:a", ref, OK_REPLY);
    }
    memset(payload, 'x', LEN + 2);
    payload[0] = payload[LEN + 1] = '"';
    for (int m = 0; m < MESSAGES; m++) {
        relay(&r, payload);
        relay(&r, "\"small\"");
        expect_relayed(&r, fd[0], 0, payload); /* the others do not read */
        expect_relayed(&r, fd[0], 0, "\"small\"");
    }
    WAIT_FOR(&r, !group.members.first);
    /* What the kernel has not taken of them, about the same of each. */
    assert_in_range(r.metrics.value[METRIC_CLIENT_BUFFERED_BYTES], LEN, MESSAGES * (LEN + 1000));
    for (int i = 1; i < GROUP; i++)
        for (int m = 0; m < MESSAGES; m++) {
            expect_relayed(&r, fd[i], i, payload);
            expect_relayed(&r, fd[i], i, "\"small\"");
        }
    for (int i = 0; i < GROUP; i++) {
        expect_heartbeat(&r, fd[i], false);
        close(fd[i]);
    }
    WAIT_FOR(&r, edge_connections(r.edge) == 0);
    assert_int_equal(r.metrics.value[METRIC_CLIENT_BUFFERED_BYTES], 0);
    rig_with_group_stop(&r);
}

/* In V1 the topic stands behind the payload, so each gets a frame of its own. */
static void a_group_has_members_of_both_versions(void **state)
{
    (void)state;
    char payload[2003] = {0}, frame[2100];
    struct rig r;
    rig_with_group(&r);
    int two = ws_open(&r, V2), one = ws_open(&r, V1);
    join_as(&r, two, "room:a", "7", OK_REPLY);
    ws_text(&r, one, "{\"topic\":\"room:a\",\"event\":\"phx_join\",\"payload\":{},\"ref\":\"1\"}");
    expect_text(&r, one, "{\"ref\":\"1\",\"event\":\"phx_reply\",\"payload\":" OK_REPLY ",\"topic\":\"room:a\"}");
    memset(payload, 'x', sizeof(payload) - 1);
    payload[0] = payload[sizeof(payload) - 2] = '"';
    relay(&r, payload);
    expect_relayed(&r, two, 7, payload);
    snprintf(frame, sizeof(frame), "{\"ref\":null,\"event\":\"api\",\"payload\":%s,\"topic\":\"room:a\"}", payload);
    expect_text(&r, one, frame);
    close(one);
    close(two);
    rig_with_group_stop(&r);
}

/* Joins room:a with this as recover; answer: the rest of the response behind the position, which is returned. */
static void rejoin(struct rig *r, int fd, const char *recover, const char *rest, char position[64])
{
    char text[256], got[256];
    size_t len;
    snprintf(text, sizeof(text), "[\"1\",\"1\",\"room:a\",\"phx_join\",{\"x\":[1],\"recover\":\"%s\"}]", recover);
    ws_text(r, fd, text);
    assert_int_equal(ws_recv(r, fd, got, sizeof(got), &len), 0x81);
    static const char head[] = "[\"1\",\"1\",\"room:a\",\"phx_reply\",{\"status\":\"ok\",\"response\":{\"position\":\"";
    if (strncmp(got, head, sizeof(head) - 1) != 0)
        fail_msg("%s", got);
    const char *at = got + sizeof(head) - 1;
    slice_cstr(slice_make(at, strcspn(at, "\"")), position, 64);
    snprintf(text, sizeof(text), "\"%s}}]", rest);
    assert_string_equal(at + strlen(position), text);
}

/* The next message, whose position is returned. */
static void expect_positioned(struct rig *r, int fd, const char *payload, char position[64])
{
    char want[256], got[256];
    size_t len;
    assert_int_equal(ws_recv(r, fd, got, sizeof(got), &len), 0x81);
    assert_int_equal(strncmp(got, "[null,\"", 7), 0);
    slice_cstr(slice_make(got + 7, strcspn(got + 7, "\"")), position, 64);
    snprintf(want, sizeof(want), "[null,\"%s\",\"room:a\",\"msg\",%s]", position, payload);
    assert_string_equal(got, want);
}

static void who_comes_back_gets_what_was_missed(void **state)
{
    (void)state; /* B-200..B-205 */
    struct rig r;
    char begin[64], position[64], later[64];
    rig_with_broadcasts(&r);
    int first = ws_open(&r, V2), other = ws_open(&r, V2);
    rejoin(&r, first, "", "", begin);
    join_as(&r, other, "room:a", "1", OK_REPLY);
    say(&r, "room:a", "1");
    expect_positioned(&r, first, "1", position);
    expect_text(&r, other, "[null,null,\"room:a\",\"msg\",1]"); /* nobody else sees any of it */
    close(first);
    WAIT_FOR(&r, edge_connections(r.edge) == 1);
    say(&r, "room:a", "2");
    say(&r, "room:a", "3");
    first = ws_open(&r, V2);
    rejoin(&r, first, position, ",\"recovered\":true", later);
    expect_positioned(&r, first, "2", position);
    expect_positioned(&r, first, "3", position);
    rejoin(&r, first, later, ",\"recovered\":true", position); /* as if they had not come */
    say(&r, "room:a", "4");
    expect_positioned(&r, first, "2", position);
    expect_positioned(&r, first, "3", position);
    expect_text(&r, first, "[\"1\",\"1\",\"room:a\",\"phx_close\",{}]");
    expect_positioned(&r, first, "4", position);
    assert_int_equal(r.metrics.value[METRIC_RECOVERIES], 2);
    /* A second join of the topic; more than three have been missed since the beginning. */
    rejoin(&r, first, begin, ",\"recovered\":false", later);
    expect_text(&r, first, "[\"1\",\"1\",\"room:a\",\"phx_close\",{}]");
    rejoin(&r, first, "garbage:1", ",\"recovered\":false", later);
    expect_text(&r, first, "[\"1\",\"1\",\"room:a\",\"phx_close\",{}]");
    /* Nothing is certain any more. */
    histories_gap(&edge_topics(r.edge)->histories);
    say(&r, "room:a", "5"); /* B-210: its position lies behind the gap */
    expect_text(&r, first, "[\"1\",\"1\",\"room:a\",\"phx_error\",{\"reason\":\"channel_crash\"}]");
    rejoin(&r, first, later, ",\"recovered\":false", position);
    assert_string_not_equal(position, later);
    expect_heartbeat(&r, first, false);
    close(first);
    close(other);
    WAIT_FOR(&r, edge_connections(r.edge) == 0);
    assert_int_equal(r.metrics.value[METRIC_CLIENT_BUFFERED_BYTES], 0); /* what a history keeps is no client's */
    rig_stop(&r);
}

/* A join gets the first few at once. Before the next turn of the loop, newer messages push the rest out. */
static void a_replay_whose_rest_is_forgotten_ends_the_channel(void **state)
{
    (void)state;
    enum { KEPT = 100 };
    struct rig r;
    char begin[64], position[64], text[256];
    size_t len;
    rig_init(&r);
    r.channels[0].broadcasts = true;
    r.channels[0].history_size = KEPT;
    r.channels[0].history_ttl_s = 3600;
    rig_start(&r);
    int fd = ws_open(&r, V2);
    rejoin(&r, fd, "", "", begin);
    close(fd);
    WAIT_FOR(&r, edge_connections(r.edge) == 0);
    for (int i = 0; i < KEPT; i++)
        assert_int_equal(say(&r, "room:a", "1"), BG_OK);
    fd = ws_open(&r, V2);
    snprintf(text, sizeof(text), "[\"1\",\"1\",\"room:a\",\"phx_join\",{\"recover\":\"%s\"}]", begin);
    ws_text(&r, fd, text);
    WAIT_FOR(&r, r.metrics.value[METRIC_RECOVERIES] == 1);
    for (int i = 0; i < KEPT; i++)
        assert_int_equal(say(&r, "room:a", "2"), BG_OK);
    assert_int_equal(ws_recv(&r, fd, text, sizeof(text), &len), 0x81);
    assert_non_null(strstr(text, "\"recovered\":true"));
    expect_positioned(&r, fd, "1", position);
    do
        assert_int_equal(ws_recv(&r, fd, text, sizeof(text), &len), 0x81);
    while (strstr(text, "\"msg\",1]"));
    assert_string_equal(text, "[\"1\",\"1\",\"room:a\",\"phx_error\",{\"reason\":\"channel_crash\"}]");
    rejoin(&r, fd, position, ",\"recovered\":false", begin);
    close(fd);
    WAIT_FOR(&r, edge_connections(r.edge) == 0);
    rig_stop(&r);
}

static void a_history_ends_with_its_time(void **state)
{
    (void)state;
    struct rig r;
    char begin[64], position[64], later[64];
    rig_with_broadcasts(&r);
    int fd = ws_open(&r, V2);
    rejoin(&r, fd, "", "", begin);
    for (int again = 0; again < 2; again++) {
        for (unsigned i = 1; i <= 2 && !again; i++)
            say(&r, "room:a", i == 1 ? "1" : "2");
        expect_positioned(&r, fd, "1", later);
        expect_positioned(&r, fd, "2", later);
        close(fd);
        WAIT_FOR(&r, edge_connections(r.edge) == 0);
        r.skew_us += 59 * UINT64_C(1000000);
        fd = ws_open(&r, V2);
        rejoin(&r, fd, begin, again ? ",\"recovered\":false" : ",\"recovered\":true", position);
    }
    close(fd);
    rig_stop(&r);
}

/* B-208: there is room for two topics, but for one message. */
static void the_topic_that_was_not_used_forgets_first(void **state)
{
    (void)state;
    struct rig r;
    char position[64], later[64], payload[103] = {0};
    memset(payload, 'x', sizeof(payload) - 1);
    payload[0] = payload[sizeof(payload) - 2] = '"';
    rig_init(&r);
    r.channels[0].broadcasts = true;
    r.channels[0].history_size = 3;
    r.channels[0].history_ttl_s = 60;
    r.options.max_history_bytes = 2 * 512 + 400;
    rig_start(&r);
    int fd = ws_open(&r, V2), other = ws_open(&r, V2);
    join_as(&r, other, "room:b", "1", OK_REPLY);
    rejoin(&r, fd, "", "", position);
    for (int used = 0; used < 2; used++) {
        close(fd);
        WAIT_FOR(&r, edge_connections(r.edge) == 1);
        assert_int_equal(say(&r, used ? "room:b" : "room:a", payload), BG_OK);
        fd = ws_open(&r, V2);
        rejoin(&r, fd, position, used ? ",\"recovered\":false" : ",\"recovered\":true", later);
    }
    close(fd);
    close(other);
    WAIT_FOR(&r, edge_connections(r.edge) == 0);
    rig_stop(&r);
}

/* ---- those who watch ----------------------------------------------------------------------------------- */

static char seen[256];

static bool on_joining(void *ctx, handle_t channel, const struct channel_config *config, const struct session *who,
                       struct slice topic, struct buf *reason)
{
    (void)ctx;
    (void)channel;
    (void)config;
    strcat(seen, "joining ");
    if (!slice_is(topic, "room:no"))
        return true;
    json_put_text(reason, who->user_id);
    return false;
}

static void on_joined(void *ctx, handle_t channel, const struct channel_config *config, const struct session *who,
                      struct slice topic, struct slice join_assigns)
{
    (void)ctx;
    (void)channel;
    (void)config;
    (void)who;
    (void)join_assigns;
    assert_true(slice_is(topic, "room:\"a\""));
    strcat(seen, "joined ");
}

static void on_ended(void *ctx, handle_t channel, bool missed)
{
    (void)ctx;
    (void)missed;
    (void)channel;
    strcat(seen, "ended ");
}

static void others_can_watch_and_refuse_joins(void **state)
{
    (void)state;
    struct rig r;
    rig_with_broadcasts(&r);
    const struct channel_watch watch = {NULL, on_joining, on_joined, on_ended};
    seen[0] = '\0';
    edge_watch_channels(r.edge, &watch);
    int fd = ws_open(&r, V2);
    join_as(&r, fd, "room:no", "1", "{\"status\":\"error\",\"response\":{\"reason\":\"u1\"}}");
    assert_string_equal(seen, "joining ended ");
    assert_int_equal(say(&r, "room:no", "1"), BG_OK); /* its history stays a while */
    seen[0] = '\0';
    join_as(&r, fd, "room:\\\"a\\\"", "2", OK_REPLY);
    assert_string_equal(seen, "joining joined ");
    assert_int_equal(say(&r, "room:\"a\"", "1"), BG_OK);
    expect_text(&r, fd, "[null,null,\"room:\\\"a\\\"\",\"msg\",1]");
    close(fd);
    WAIT_FOR(&r, edge_connections(r.edge) == 0);
    assert_string_equal(seen, "joining joined ended ");
    rig_stop(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(everybody_on_the_topic_gets_the_frame_of_his_version),
        cmocka_unit_test(bytes_go_to_those_who_can_read_them),
        cmocka_unit_test(long_messages_come_in_fragments),
        cmocka_unit_test(who_does_not_read_is_closed_and_others_are_served),
        cmocka_unit_test(who_misses_a_message_because_too_many_wait_is_told),
        cmocka_unit_test(a_group_keeps_a_message_once_for_all_who_read_slowly),
        cmocka_unit_test(a_group_has_members_of_both_versions),
        cmocka_unit_test(who_comes_back_gets_what_was_missed),
        cmocka_unit_test(a_replay_whose_rest_is_forgotten_ends_the_channel),
        cmocka_unit_test(a_history_ends_with_its_time),
        cmocka_unit_test(the_topic_that_was_not_used_forgets_first),
        cmocka_unit_test(others_can_watch_and_refuse_joins),
    };
    return cmocka_run_group_tests_name("edge broadcasts", tests, rig_quiet, NULL);
}
