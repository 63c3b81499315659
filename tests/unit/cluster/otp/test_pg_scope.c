/*
 * test_pg_scope.c: a scope among those of other nodes (G-001 to G-011): who is told what, who is known, and that nothing
 * goes out of which a BEAM's pg would die (K-026, D-24).
 */
#define _GNU_SOURCE /* pipe2 */
#include "dist_world.h"

#include "caught_log.h"
#include "cluster/otp/pg_scope.h"
#include "vectors.h"

#define PEER "<svc@h:9.1>"
#define WORKER "<svc@h:20.0>"
#define OTHER_WORKER "<svc@h:21.0>"

static char events[512]; /* " +GROUP@NODE" and " -GROUP@NODE" */
static char us[64];      /* the scope's pid, as others know it */
static handle_t member;

static const struct process_ops member_ops = {.kind = "member"};

static void on_changed(void *ctx, struct slice node, struct slice group, bool joined)
{
    size_t at = strlen(events);
    (void)ctx;
    snprintf(events + at, sizeof(events) - at, " %c%.*s@%.*s", joined ? '+' : '-', (int)group.len, group.ptr, (int)node.len,
             node.ptr);
}

#define expect_events(want)                 \
    do {                                    \
        assert_string_equal(events, want);  \
        events[0] = '\0';                   \
    } while (0)

static bool is_not_odd(void *ctx, struct slice group)
{
    (void)ctx;
    return !slice_is(group, "odd");
}

static struct pg_scope *new_scope(void)
{
    struct err e = {0};
    const struct pg_options o = {.self = &fake_self,
                                 .cluster = &fake_cluster,
                                 .processes = world.pt,
                                 .timers = &world.timers,
                                 .scope = "Elixir.P",
                                 .changed = on_changed,
                                 .wanted = is_not_odd};
    struct pg_scope *pg = pg_scope_new(&o, &e);
    if (!pg)
        fail_msg("%s", e.text);
    events[0] = '\0';
    snprintf(us, sizeof(us), "%s", pid_text(process_whereis(world.pt, SLICE_LIT("Elixir.P"))));
    member = process_start(world.pt, &member_ops, NULL);
    assert_true(member != HANDLE_NONE);
    return pg;
}

/* What it takes to meet a node: {19, Us, Scope, Ref}, which the caller frees, and {discover, Us}. */
static char *expect_hello(struct dist_link *l)
{
    char *monitor = fake_sent(l), *discover = fake_sent(l);
    assert_true(monitor && discover);
    assert_non_null(strstr(monitor, "{19,"));
    assert_non_null(strstr(monitor, "'Elixir.P'"));
    assert_non_null(strstr(discover, textf("'Elixir.P'} | {discover,%s}", us)));
    free(discover);
    return monitor;
}

/* To the scope's process, as a message. */
static void to_scope(const char *message)
{
    feed(textf("{2,'',%s}", us), message);
}

static struct pg_scope *new_scope_with_link(void)
{
    struct pg_scope *pg = new_scope();
    pg_scope_link_up(pg, world.l);
    free(expect_hello(world.l));
    expect_nothing(world.l);
    return pg;
}

/* One that the scope of svc@h knows, member being in group g. */
static struct pg_scope *new_scope_known(void)
{
    struct pg_scope *pg = new_scope_with_link();
    assert_int_equal(pg_scope_join(pg, SLICE_LIT("g"), member), BG_OK);
    expect_nothing(world.l);
    to_scope("{discover," PEER "}");
    expect_sent(world.l, textf("{2,'',%s} | {'$gen_cast',{sync,%s,[{g,[%s]}]}}", PEER, us, pid_text(member)));
    return pg;
}

/* ---- what others are told ------------------------------------------------------------------------------ */

static void a_discover_is_answered_with_our_members(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope_with_link();
    handle_t second = process_start(world.pt, &member_ops, NULL);
    to_scope("{discover," PEER "}");
    expect_sent(world.l, textf("{2,'',%s} | {'$gen_cast',{sync,%s,[]}}", PEER, us));
    assert_int_equal(pg_scope_join(pg, SLICE_LIT("a"), member), BG_OK);
    assert_int_equal(pg_scope_join(pg, SLICE_LIT("b"), member), BG_OK);
    assert_int_equal(pg_scope_join(pg, SLICE_LIT("a"), second), BG_OK);
    for (int i = 0; i < 3; i++)
        free(fake_sent(world.l)); /* the joins */
    to_scope("{discover," PEER ",0}"); /* G-008 */
    expect_sent(world.l, textf("{2,'',%s} | {'$gen_cast',{sync,%s,[{a,[%s,%s]},{b,[%s]}]}}", PEER, us, pid_text(member),
                               pid_text(second), pid_text(member)));
    expect_nothing(world.l);
    pg_scope_free(pg);
}

static void a_join_is_told_once(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope_known();
    for (int i = 0; i < 2; i++)
        assert_int_equal(pg_scope_join(pg, SLICE_LIT("h"), member), BG_OK);
    expect_sent(world.l, textf("{2,'',%s} | {join,%s,h,%s}", PEER, us, pid_text(member)));
    expect_nothing(world.l);
    pg_scope_free(pg);
}

static unsigned count_peers(const struct pg_scope *pg)
{
    struct slice node;
    unsigned n = 0;
    for (size_t pos = 0; pg_scope_next_node(pg, &pos, &node);)
        n++;
    return n;
}

static void wait_us(uint64_t us_)
{
    timers_run(&world.timers, world.timers.now_us + us_, 0);
}

/* G-007: the scope there has missed a join, so it hears of no other before it has all members. */
static void a_join_that_did_not_get_through_is_made_good_by_all_members(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope_known();
    world.l->refuse = true;
    assert_int_equal(pg_scope_join(pg, SLICE_LIT("h"), member), BG_OK);
    world.l->refuse = false;
    assert_int_equal(pg_scope_join(pg, SLICE_LIT("i"), member), BG_OK);
    expect_nothing(world.l);
    wait_us(500000);
    const char *pid = pid_text(member);
    expect_sent(world.l, textf("{2,'',%s} | {'$gen_cast',{sync,%s,[{g,[%s]},{h,[%s]},{i,[%s]}]}}", PEER, us, pid, pid, pid));
    wait_us(120000000);
    expect_nothing(world.l);
    pg_scope_free(pg);
}

static void nothing_else_is_ever_answered(void **state)
{
    (void)state;
    static const char *const odd[] = {"bogus",
                                      "{discover}",
                                      "{discover,17}",
                                      "{discover,<other@h:9.1>}",
                                      "{discover," PEER ",1,2}",
                                      "{'$gen_cast',{sync," PEER ",[{g,[" PEER "]}]}}",
                                      "{'$gen_cast',{sync,x}}",
                                      "{'$gen_cast',x}",
                                      "{join," PEER ",g," PEER "}",
                                      "{leave," PEER "," PEER ",[g]}",
                                      "[]",
                                      "#{}",
                                      "{}"};
    struct pg_scope *pg = new_scope_with_link();
    for (size_t i = 0; i < ARRAY_SIZE(odd); i++) {
        to_scope(odd[i]);
        char *sent = fake_sent(world.l);
        if (sent)
            fail_msg("%s was answered with %s", odd[i], sent);
    }
    pg_scope_free(pg);
}

/* ---- who is known -------------------------------------------------------------------------------------- */

static void members_of_others_are_known_from_sync_join_and_leave(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope_known();
    to_scope("{'$gen_cast',{sync," PEER ",[{a,[" WORKER "]},{{not,an,atom},[" WORKER "]},{odd,[" WORKER "]},{b,[]}]}}");
    expect_events(" +a@svc@h");
    to_scope("{join," PEER ",b,[" WORKER "," OTHER_WORKER "]}");
    to_scope("{join," PEER ",b," WORKER "}");
    to_scope("{join," PEER ",odd," WORKER "}");
    expect_events(" +b@svc@h");
    assert_true(pg_scope_has(pg, SLICE_LIT("svc@h"), SLICE_LIT("a")));
    assert_false(pg_scope_has(pg, SLICE_LIT("svc@h"), SLICE_LIT("odd")));
    assert_false(pg_scope_has(pg, SLICE_LIT("other@h"), SLICE_LIT("a")));
    to_scope("{leave," PEER "," WORKER ",[a,b,b,odd]}"); /* G-006 */
    expect_events(" -a@svc@h");
    to_scope("{leave," PEER ",[" OTHER_WORKER "," WORKER "],[b]}");
    expect_events(" -b@svc@h");
    to_scope("{leave," PEER "," WORKER ",[a]}");
    expect_events("");
    expect_nothing(world.l);
    pg_scope_free(pg);
}

static void a_sync_replaces_what_was_known_and_moves_nobody_who_stays(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope_known();
    to_scope("{'$gen_cast',{sync," PEER ",[{a,[" WORKER "]},{b,[" WORKER "]}]}}");
    expect_events(" +a@svc@h +b@svc@h");
    to_scope("{'$gen_cast',{sync," PEER ",[{a,[" OTHER_WORKER "]},{c,[" WORKER "]}]}}");
    expect_events(" +c@svc@h -b@svc@h");
    assert_int_equal(pg_scope_send(pg, SLICE_LIT("a"), SLICE_LIT("w\2hi")), 1);
    expect_sent(world.l, "{2,''," OTHER_WORKER "} | hi");
    pg_scope_free(pg);
}

/* Nobody may speak for another node, nor a process for the scope. */
static void only_the_scope_of_a_node_is_believed_about_its_processes(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope_known();
    to_scope("{'$gen_cast',{sync," PEER ",[{a,[<other@h:1.0>]}]}}");
    to_scope("{join," OTHER_WORKER ",a," WORKER "}");
    to_scope("{join,<other@h:9.1>,a," WORKER "}");
    expect_events("");
    pg_scope_free(pg);
}

static void one_member_on_each_node_is_sent_to(void **state)
{
    (void)state;
    struct dist_link *two = fake_link_up(1, "two@h");
    struct pg_scope *pg = new_scope_known();
    to_scope("{'$gen_cast',{sync," PEER ",[{a,[" WORKER "," OTHER_WORKER "]}]}}");
    feed_from(two, textf("{2,'',%s}", us), "{discover,<two@h:1.0>}"); /* it has found us, and is asked back */
    free(fake_sent(two));
    free(expect_hello(two));
    feed_from(two, textf("{2,'',%s}", us), "{'$gen_cast',{sync,<two@h:1.0>,[{a,[<two@h:2.0>]}]}}");
    assert_int_equal(pg_scope_send(pg, SLICE_LIT("a"), SLICE_LIT("w\2hi")), 2);
    expect_sent(world.l, "{2,''," WORKER "} | hi");
    expect_sent(two, "{2,'',<two@h:2.0>} | hi");
    assert_true(pg_scope_send_to(pg, SLICE_LIT("two@h"), SLICE_LIT("a"), LINK_DATA, SLICE_LIT("w\2yo")));
    expect_sent(two, "{2,'',<two@h:2.0>} | yo");
    assert_false(pg_scope_send_to(pg, SLICE_LIT("two@h"), SLICE_LIT("b"), LINK_DATA, SLICE_LIT("w\2yo")));
    two->refuse = true;
    assert_int_equal(pg_scope_send(pg, SLICE_LIT("a"), SLICE_LIT("w\2hi")), 1);
    size_t pos = 0;
    struct slice node;
    unsigned nodes = 0;
    while (pg_scope_next_node(pg, &pos, &node))
        nodes++;
    assert_int_equal(nodes, 2);
    pg_scope_free(pg);
}

static void members_are_bounded_for_each_node(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope_known();
    for (int i = 0; i < 300; i++)
        to_scope(textf("{join," PEER ",g%d," WORKER "}", i));
    assert_true(pg_scope_has(pg, SLICE_LIT("svc@h"), SLICE_LIT("g255")));
    assert_false(pg_scope_has(pg, SLICE_LIT("svc@h"), SLICE_LIT("g256")));
    pg_scope_free(pg);
}

/* Recorded from a real node. */
static void feed_recorded(struct dist_link *l, const char *name)
{
    size_t len;
    uint8_t *message = vector_hex("tests/data/pubsub", name, &len);
    struct buf b;
    buf_init(&b, 0);
    fake_packet(&b, textf("{2,'',%s}", us), NULL);
    buf_add(&b, message, len);
    feed_bytes(l, buf_slice(&b));
    buf_fini(&b);
    free(message);
}

static void what_a_real_scope_says_is_understood(void **state)
{
    (void)state;
    struct dist_link *a = fake_link_up(1, "a@127.0.0.1");
    struct pg_scope *pg = new_scope();
    pg_scope_link_up(pg, a);
    feed_recorded(a, "g02_sync");
    expect_events(" +Elixir.MyApp.PubSub.Adapter@a@127.0.0.1");
    feed_recorded(a, "g03_join");
    expect_events(" +other@a@127.0.0.1");
    feed_recorded(a, "g05_leave");
    expect_events(" -other@a@127.0.0.1");
    feed_recorded(a, "g04_join_list");
    feed_recorded(a, "g06_leave_all");
    expect_events(" +other@a@127.0.0.1 -other@a@127.0.0.1");
    pg_scope_free(pg);
}

/* ---- nodes that come and go ---------------------------------------------------------------------------- */

static void a_node_that_goes_is_forgotten(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope_known();
    to_scope("{'$gen_cast',{sync," PEER ",[{a,[" WORKER "]}]}}");
    assert_int_equal(count_peers(pg), 1);
    link_down(world.l);
    expect_events(" +a@svc@h -a@svc@h");
    assert_int_equal(count_peers(pg), 0);
    pg_scope_free(pg);
}

/* The scope there has ended, or was never there: our monitor fires, by the reference with which it was set. */
static void scope_ends(struct dist_link *l, const char *monitor, const char *reason)
{
    const char *ref = strrchr(monitor, '&');
    char what[96];
    assert_non_null(ref);
    slice_cstr(slice_make(ref, strcspn(ref, "}")), what, sizeof(what));
    feed_from(l, textf("{21,'Elixir.P',%s,%s,%s}", us, what, reason), NULL);
}

static void a_scope_that_is_not_there_is_asked_ever_more_rarely(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope();
    pg_scope_link_up(pg, world.l);
    for (uint64_t pause = 500000, all = 0; all < 120000000; all += pause, pause = pause * 2 < 30000000 ? pause * 2 : 30000000) {
        char *monitor = expect_hello(world.l);
        scope_ends(world.l, monitor, "noproc");
        free(monitor);
        wait_us(pause - 1);
        expect_nothing(world.l);
        wait_us(1);
    }
    free(expect_hello(world.l));
    pg_scope_free(pg);
}

/* Else a node without the scope whose link comes and goes would be asked once more at each of its returns, for ever. */
static void a_node_that_is_back_before_it_was_asked_again_is_known_once(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope();
    pg_scope_link_up(pg, world.l);
    for (int i = 0; i < 3; i++) {
        char *monitor = expect_hello(world.l);
        scope_ends(world.l, monitor, "noproc");
        free(monitor);
        link_down(world.l);
        world.l = fake_link_up(0, "svc@h");
        pg_scope_link_up(pg, world.l);
        assert_int_equal(count_peers(pg), 1);
    }
    free(expect_hello(world.l));
    wait_us(120000000);
    expect_nothing(world.l);
    pg_scope_free(pg);
}

static void a_node_that_is_gone_when_it_is_to_be_asked_again_is_forgotten(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope();
    pg_scope_link_up(pg, world.l);
    char *monitor = expect_hello(world.l);
    scope_ends(world.l, monitor, "noproc");
    free(monitor);
    link_down(world.l);
    assert_int_equal(count_peers(pg), 1);
    wait_us(500000);
    assert_int_equal(count_peers(pg), 0);
    pg_scope_free(pg);
}

/* The wait that grew while there was no scope is not held against the one that came. */
static void a_scope_that_answered_and_ended_is_asked_again_soon(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope();
    pg_scope_link_up(pg, world.l);
    char *monitor = expect_hello(world.l);
    for (int i = 0; i < 5; i++) {
        scope_ends(world.l, monitor, "noproc");
        free(monitor);
        wait_us(30000000);
        monitor = expect_hello(world.l);
    }
    to_scope("{discover," PEER "}");
    free(fake_sent(world.l)); /* the sync */
    to_scope("{'$gen_cast',{sync," PEER ",[{a,[" WORKER "]}]}}");
    scope_ends(world.l, monitor, "shutdown");
    expect_events(" +a@svc@h -a@svc@h");
    free(monitor);
    wait_us(500000);
    free(expect_hello(world.l));
    pg_scope_free(pg);
}

static void a_node_of_otp_29_hears_version_1_alone(void **state) /* G-012 */
{
    (void)state;
    struct pg_scope *pg = new_scope();
    assert_int_equal(pg_scope_join(pg, SLICE_LIT("g"), member), BG_OK);
    world.l->otp_29 = true;
    pg_scope_link_up(pg, world.l);
    free(fake_sent(world.l)); /* the monitor */
    expect_sent(world.l, textf("{6,%s,'','Elixir.P'} | {discover,%s,1}", us, us));
    to_scope("{discover," PEER ",1}");
    expect_sent(world.l, textf("{2,'',%s} | {'$gen_cast',{local_data,%s,1,#{g=>[%s]}}}", PEER, us, pid_text(member)));
    assert_int_equal(pg_scope_join(pg, SLICE_LIT("h"), member), BG_OK);
    expect_sent(world.l, textf("{2,'',%s} | {update,%s,[{h,[%s],[]}]}", PEER, us, pid_text(member)));
    expect_nothing(world.l);
    pg_scope_free(pg);
}

static void members_of_others_are_known_from_version_1(void **state) /* G-012 */
{
    (void)state;
    struct pg_scope *pg = new_scope_with_link();
    to_scope("{'$gen_cast',{local_data," PEER ",1,#{{no,atom}=>[" WORKER "],a=>[" WORKER "],odd=>[" WORKER "]}}}");
    expect_events(" +a@svc@h");
    to_scope("{update," PEER ",[{odd,[" WORKER "],[]},{b,[" WORKER "," OTHER_WORKER "],[]},{a,[],[" WORKER "]}]}");
    expect_events(" +b@svc@h -a@svc@h");
    to_scope("{update," PEER ",[{b,[],[" WORKER "]},{c,[<other@h:1.0>],[]},{d,x}]}");
    expect_events("");
    to_scope("{'$gen_cast',{local_data," PEER ",1,#{}}}");
    expect_events(" -b@svc@h");
    pg_scope_free(pg);
}

/* The scope crashes so long after the greeting, which it has answered or not. Returns whether it is greeted again. */
static bool is_greeted_after_a_crash(struct pg_scope *pg, bool answers, uint64_t after_us)
{
    pg_scope_link_up(pg, world.l);
    char *monitor = expect_hello(world.l);
    if (answers) {
        to_scope("{discover," PEER "}");
        free(fake_sent(world.l)); /* the sync */
    }
    wait_us(after_us);
    scope_ends(world.l, monitor, "{badarg,[]}");
    free(monitor);
    wait_us(120000000);
    return world.l->count > 0;
}

static void a_scope_that_dies_of_the_greeting_is_left_alone_until_the_next_link(void **state) /* G-013 */
{
    (void)state;
    struct pg_scope *pg = new_scope();
    log_catch(LOG_ERROR);
    assert_false(is_greeted_after_a_crash(pg, false, 20000000));
    const char *line = strstr(log_caught(), "crashed right after our greeting");
    assert_true(line && strstr(line, "svc@h") && strstr(line, "badarg"));
    assert_false(is_greeted_after_a_crash(pg, true, 1000));
    assert_true(is_greeted_after_a_crash(pg, true, 20000000));
    free(expect_hello(world.l));
    pg_scope_free(pg);
}

static void a_link_that_takes_no_more_is_tried_again(void **state)
{
    (void)state;
    world.l->refuse = true;
    struct pg_scope *pg = new_scope();
    pg_scope_link_up(pg, world.l);
    expect_nothing(world.l);
    world.l->refuse = false;
    wait_us(500000);
    free(expect_hello(world.l));
    pg_scope_free(pg);
}

static void a_scope_whose_name_is_taken_is_an_error_with_a_text(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope();
    const struct pg_options o = {&fake_self, &fake_cluster, world.pt, &world.timers, "Elixir.P", NULL, NULL, NULL};
    uint32_t before = process_count(world.pt);
    struct err e = {0};
    assert_null(pg_scope_new(&o, &e));
    assert_int_equal(e.code, BG_EEXIST);
    assert_non_null(strstr(e.text, "Elixir.P"));
    assert_int_equal(process_count(world.pt), before);
    pg_scope_free(pg);
}

static void an_exit_signal_does_not_end_the_scope(void **state)
{
    (void)state;
    struct pg_scope *pg = new_scope_known();
    uint32_t before = process_count(world.pt);
    feed(textf("{8," PEER ",%s,kill}", us), NULL);
    assert_int_equal(process_count(world.pt), before);
    pg_scope_free(pg);
}

/* ---- whatever happens, a BEAM's scope survives it (G-301) ---------------------------------------------- */

enum { GROUPS = 3, MEMBERS = 2, STEPS = 300, RUNS = 200 };

/* A scope on svc@h as pg.erl has it: what it would die of fails the test. */
struct beam_scope {
    bool knows_us;
    bool in[GROUPS][MEMBERS];
    char monitor[256]; /* the last that was set on it; empty: it has fired */
};

static struct beam_scope beam;
static handle_t members[MEMBERS];

static bool *beam_place(const char *group, const char *pid)
{
    for (unsigned g = 0; g < GROUPS; g++)
        for (unsigned m = 0; m < MEMBERS; m++)
            if (strcmp(group, textf("g%u", g)) == 0 && strcmp(pid, pid_text(members[m])) == 0)
                return &beam.in[g][m];
    fail_msg("%s in %s is nobody of ours", pid, group);
    return NULL;
}

/* [{g0,[Pid,Pid]},{g1,[Pid]}] */
static void beam_sync(const char *at)
{
    char group[8], pid[64];
    memset(beam.in, 0, sizeof(beam.in));
    beam.knows_us = true;
    assert_true(*at++ == '[');
    while (*at == '{') {
        assert_int_equal(sscanf(at, "{%7[^,],[", group), 1);
        at += strlen(group) + 3;
        for (; *at != ']'; at += *at == ',') {
            assert_int_equal(sscanf(at, "%63[^],]", pid), 1);
            bool *in = beam_place(group, pid);
            assert_false(*in);
            *in = true;
            at += strlen(pid);
        }
        at += 2;
        at += *at == ',';
    }
    assert_string_equal(at, "]}}");
}

static void beam_hears(const char *message)
{
    char scope[64] = "", group[8], pid[64], end;
    const char *sync = textf("{'$gen_cast',{sync,%s,", us);
    if (strncmp(message, sync, strlen(sync)) == 0) {
        beam_sync(message + strlen(sync));
    } else if (sscanf(message, "{join,%63[^,],%7[^,],%63[^}]}%c", scope, group, pid, &end) == 3) {
        assert_string_equal(scope, us);
        assert_true(beam.knows_us && !*beam_place(group, pid));
        *beam_place(group, pid) = true;
    } else if (sscanf(message, "{leave,%63[^,],%63[^,],[%7[^]]]}%c", scope, pid, group, &end) == 3) {
        assert_string_equal(scope, us);
        assert_true(beam.knows_us && *beam_place(group, pid));
        *beam_place(group, pid) = false;
    } else {
        assert_string_equal(message, textf("{discover,%s}", us));
    }
}

static void beam_takes_what_was_sent(void)
{
    for (char *sent; (sent = fake_sent(world.l)); free(sent)) {
        char *message = strstr(sent, " | ");
        if (strncmp(sent, "{19,", 4) == 0)
            snprintf(beam.monitor, sizeof(beam.monitor), "%s", sent);
        else if (strncmp(sent, "{20,", 4) != 0 && !strstr(sent, WORKER))
            beam_hears(message ? message + 3 : "nothing");
    }
}

/* The scope there ends, or its node's connection does. */
static void beam_ends(struct pg_scope *pg, bool link)
{
    if (link) {
        link_down(world.l);
        for (char *lost; (lost = fake_sent(world.l));)
            free(lost);
        world.l = fake_link_up(0, "svc@h");
    } else if (beam.monitor[0]) {
        scope_ends(world.l, beam.monitor, "killed");
    }
    beam = (struct beam_scope){0};
    if (link)
        pg_scope_link_up(pg, world.l);
}

static void something_happens(struct pg_scope *pg, unsigned *seed)
{
    static const char *const said[] = {"{discover," PEER "}", "{'$gen_cast',{sync," PEER ",[{g0,[" WORKER "]}]}}",
                                       "{join," PEER ",g1," WORKER "}", "{leave," PEER "," WORKER ",[g1,g0]}",
                                       "{discover,[]}", "{'$gen_cast',{sync," PEER ",[x|y]}}", "{leave," PEER ",7,g}", "x"};
    struct slice group = slice_str(textf("g%d", rand_r(seed) % GROUPS));
    handle_t who = members[rand_r(seed) % MEMBERS];
    switch (rand_r(seed) % 12) {
    case 0:
    case 1:
    case 2:
        assert_int_equal(pg_scope_join(pg, group, who), BG_OK);
        break;
    case 5:
        world.l->refuse = !world.l->refuse;
        break;
    case 6:
        wait_us((uint64_t)rand_r(seed) % 40000000);
        break;
    case 7:
        beam_ends(pg, rand_r(seed) % 2);
        break;
    case 8:
        pg_scope_send(pg, group, SLICE_LIT("w\2hi"));
        break;
    default:
        to_scope(said[(unsigned)rand_r(seed) % ARRAY_SIZE(said)]);
    }
}

static void a_scope_of_a_beam_survives_whatever_happens(void **state)
{
    for (unsigned run = 0; run < RUNS; run++) {
        unsigned seed = run;
        struct pg_scope *pg = new_scope();
        beam = (struct beam_scope){0};
        for (unsigned m = 0; m < MEMBERS; m++)
            members[m] = process_start(world.pt, &member_ops, NULL);
        pg_scope_link_up(pg, world.l);
        for (unsigned i = 0; i < STEPS; i++) {
            beam_takes_what_was_sent();
            something_happens(pg, &seed);
        }
        pg_scope_free(pg);
        world_teardown(state);
        world_setup(state);
    }
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, world_setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_discover_is_answered_with_our_members),
        TEST(a_join_is_told_once),
        TEST(a_join_that_did_not_get_through_is_made_good_by_all_members),
        TEST(nothing_else_is_ever_answered),
        TEST(members_of_others_are_known_from_sync_join_and_leave),
        TEST(a_sync_replaces_what_was_known_and_moves_nobody_who_stays),
        TEST(only_the_scope_of_a_node_is_believed_about_its_processes),
        TEST(one_member_on_each_node_is_sent_to),
        TEST(members_are_bounded_for_each_node),
        TEST(what_a_real_scope_says_is_understood),
        TEST(a_node_that_goes_is_forgotten),
        TEST(a_scope_that_is_not_there_is_asked_ever_more_rarely),
        TEST(a_node_that_is_back_before_it_was_asked_again_is_known_once),
        TEST(a_node_that_is_gone_when_it_is_to_be_asked_again_is_forgotten),
        TEST(a_scope_that_answered_and_ended_is_asked_again_soon),
        TEST(a_node_of_otp_29_hears_version_1_alone),
        TEST(members_of_others_are_known_from_version_1),
        TEST(a_scope_that_dies_of_the_greeting_is_left_alone_until_the_next_link),
        TEST(a_link_that_takes_no_more_is_tried_again),
        TEST(a_scope_whose_name_is_taken_is_an_error_with_a_text),
        TEST(an_exit_signal_does_not_end_the_scope),
        TEST(a_scope_of_a_beam_survives_whatever_happens),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
