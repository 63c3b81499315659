/*
 * test_relay.c: relay groups: the cases of R-080..R-0993 as scripts, and several gateways that must end with the same
 * records, in whatever order they hear of changes (R-100..R-106).
 */
#define _GNU_SOURCE
#include "unit.h"
#include "thresholds.h"

#include "c_src/messaging/relay/relay_internal.h"
#include "messaging/relay/relay.h"

enum { GATEWAYS = 3, WORDS = 8 };

/* One gateway. A connection is a bit in member->ends: nobody is really connected. */
struct node {
    struct relay relay;
    struct metrics metrics;
    uint32_t dropped; /* connections that were taken away */
    struct buf queue[GATEWAYS]; /* what it has told each other one and has not arrived: lengths and lists */
};

struct world {
    struct timers timers;
    struct node node[GATEWAYS];
};

static void on_settled(void *ctx, struct relay_member *m)
{
    struct node *n = ctx;
    if (m->own > 0)
        return;
    m->ends = NULL;
    n->dropped++;
}

static void on_ended(void *ctx, struct relay_group *g)
{
    (void)ctx;
    (void)g;
}

static const char *const names[GATEWAYS] = {"gw1@h", "gw2@h", "gw3@h"};

static void world_init(struct world *w, const struct relay_options *like, unsigned gateways)
{
    timers_init(&w->timers, 1000000);
    for (unsigned i = 0; i < gateways; i++) {
        struct node *n = &w->node[i];
        struct relay_options o = *like;
        *n = (struct node){.dropped = 0};
        o.self = slice_str(names[i]);
        o.timers = &w->timers;
        o.metrics = &n->metrics;
        o.settled = on_settled;
        o.ended = on_ended;
        o.ctx = n;
        if (!o.max_groups)
            o.max_groups = 1000;
        if (!o.max_members)
            o.max_members = 100000;
        assert_int_equal(relay_init(&n->relay, &o), BG_OK);
        n->relay.tells = gateways > 1;
        for (unsigned k = 0; k < GATEWAYS; k++)
            buf_init(&n->queue[k], 0);
    }
}

static void world_fini(struct world *w, unsigned gateways)
{
    for (unsigned i = 0; i < gateways; i++) {
        while (relay_work(&w->node[i].relay, 100))
            ;
        relay_fini(&w->node[i].relay);
        for (unsigned k = 0; k < GATEWAYS; k++)
            buf_fini(&w->node[i].queue[k]);
    }
    timers_fini(&w->timers);
}

/* ---- scripts ---- */

static enum relay_type type_of(const char *word)
{
    enum relay_type t = RELAY_PUBLIC;
    while (strcmp(relay_type_names[t], word) != 0)
        assert_true(++t < RELAY_TYPES);
    return t;
}

static enum relay_end end_of(const char *word)
{
    if (!word)
        return RELAY_END_HERE;
    return strcmp(word, "nil") == 0 ? RELAY_END_NONE : strcmp(word, "away") == 0 ? RELAY_END_AWAY : RELAY_END_KNOWN;
}

static const char *connected(enum relay_answer a, struct relay_member **m, enum relay_end end)
{
    if (!relay_is_error(a) && (end == RELAY_END_HERE || end == RELAY_END_AWAY))
        (*m)->ends = *m;
    return relay_words[a];
}

static const char *member_text(const struct relay *r, char *const *w, char *text, size_t size)
{
    const struct relay_group *g = relay_group(r, slice_str(w[1]));
    const struct relay_member *m = g ? relay_member(g, slice_str(w[2])) : NULL;
    if (!m)
        return "none";
    snprintf(text, size, "%s%s", relay_status_names[m->said.status], m->said.admin ? " admin" : "");
    return text;
}

static const char *send_text(const struct relay *r, char *const *w, char *text, size_t size)
{
    struct relay_group *g = NULL;
    const char *no = relay_refusal(r, slice_str(w[1]), slice_str(w[2]), w[3] ? (size_t)atoi(w[3]) : 1, &g);
    snprintf(text, size, "%u", g ? g->ends : 0);
    return no ? no : text;
}

static const char *lose_connection(struct relay *r, char *const *w)
{
    struct relay_group *g = relay_group(r, slice_str(w[1]));
    struct relay_member *m = g ? relay_member(g, slice_str(w[2])) : NULL;
    if (!m)
        return "none";
    if (m->own == 1)
        m->ends = NULL;
    relay_end_lost(r, m);
    return "ok";
}

/* A line: what is done, with the words of relay.h. */
static const char *run(struct relay *r, const char *line, char *text, size_t size)
{
    char copy[200], *w[WORDS] = {0}, *save = NULL;
    struct relay_member *m = NULL;
    snprintf(copy, sizeof(copy), "%s", line);
    for (unsigned i = 0; i < WORDS && (w[i] = strtok_r(i ? NULL : copy, " ", &save)) != NULL;)
        i++;
    struct slice g = slice_str(w[1]), a = w[2] ? slice_str(w[2]) : SLICE_NONE, b = w[3] ? slice_str(w[3]) : SLICE_NONE;
    static const char *const creates[RELAY_ORIGINS] = {"create", "request", "open"};
    for (enum relay_origin by = 0; by < RELAY_ORIGINS; by++) { /* create GROUP USER TYPE [END] */
        if (strcmp(w[0], creates[by]) != 0)
            continue;
        const struct relay_new new = {.type = type_of(w[3]), .origin = by};
        return connected(relay_create(r, g, &new, a, end_of(w[4]), &m), &m, end_of(w[4]));
    }
    if (strcmp(w[0], "join") == 0)
        return connected(relay_join(r, g, a, end_of(w[3]), &m), &m, end_of(w[3]));
    if (strcmp(w[0], "leave") == 0)
        return relay_words[relay_leave(r, g, a)];
    if (strcmp(w[0], "delete") == 0)
        return relay_words[relay_delete(r, g, a)];
    if (strcmp(w[0], "accept") == 0)
        return relay_words[relay_accept(r, g, a, b)];
    if (strcmp(w[0], "mute") == 0)
        return relay_words[relay_mute(r, g, a, b)];
    if (strcmp(w[0], "unmute") == 0)
        return relay_words[relay_unmute(r, g, a, b)];
    if (strcmp(w[0], "send") == 0)
        return send_text(r, w, text, size);
    if (strcmp(w[0], "dies") == 0)
        return lose_connection(r, w);
    assert_string_equal(w[0], "is");
    return member_text(r, w, text, size);
}

struct script {
    const char *about;
    struct relay_options o;
    struct {
        const char *does, *says;
    } step[24];
};

static const struct script scripts[] = {
    {"R-080..R-082, R-093 public: whoever joins may speak and hears",
     {.strict = false},
     {{"create g a public", "ok"}, {"create g b private", "already_exists"}, {"join g b", "active"}, {"send g b", "2"},
      {"is g a", "active admin"}, {"is g b", "active"}, {"join g b known", "already_member"}, {"accept g a b", "user_not_pending"},
      {"send g x", "Not a member of this group"}, {"send h a", "Group not found"}, {"join h a", "not_found"}}},
    {"R-083..R-085, R-094, R-096 private: any active member accepts",
     {.strict = false},
     {{"create g a private", "ok"}, {"join g b", "pending"}, {"join g c", "pending"}, {"join g b known", "already_member"},
      {"send g c", "Pending membership: wait for acceptance"}, {"send g a", "1"}, {"accept g b c", "not_admin"},
      {"accept g x c", "user_not_in_group"}, {"accept g a x", "user_not_in_group"}, {"accept g a b", "ok"},
      {"accept g a b", "user_not_pending"}, {"accept g b c", "ok"}, {"send g c", "3"}, {"mute g a b", "not_strict_private"},
      {"unmute g a b", "not_strict_private"}, {"accept h a b", "not_found"}, {"mute h a b", "not_found"}}},
    {"R-084, R-086..R-088 strict_private: only admins accept and mute",
     {.strict = false},
     {{"create g a strict_private", "ok"}, {"join g b", "pending"}, {"accept g a b", "ok"}, {"join g c", "pending"},
      {"accept g b c", "not_admin"}, {"mute g a c", "cannot_mute"}, {"mute g b a", "not_admin"}, {"mute g x a", "user_not_in_group"},
      {"mute g a x", "user_not_in_group"}, {"unmute g a b", "not_muted"}, {"mute g a b", "ok"}, {"mute g a b", "cannot_mute"},
      {"send g b", "You are muted and cannot send messages"}, {"send g a", "2"}, {"accept g a b", "user_not_pending"},
      {"unmute g a b", "ok"}, {"send g b", "2"}}},
    {"R-032, R-097 a mute outlasts another join",
     {.strict = false},
     {{"create g a strict_private", "ok"}, {"join g b", "pending"}, {"accept g a b", "ok"}, {"mute g a b", "ok"},
      {"join g b", "pending"}, {"join g b known", "pending"}, {"is g b", "muted"}, {"accept g a b", "user_not_pending"},
      {"is g b", "muted"}}},
    {"R-034..R-036 a muted member decides nothing, and does not get round the mute by leaving",
     {.strict = false},
     {{"create g a strict_private", "ok"}, {"join g b", "pending"}, {"join g c", "pending"}, {"accept g a b", "ok"},
      {"accept g a c", "ok"}, {"mute g b c", "not_admin"}, {"mute g a b", "ok"}, {"unmute g b b", "not_admin"},
      {"unmute g c b", "not_admin"}, {"leave g b", "ok"}, {"join g b", "pending"}, {"unmute g a b", "not_muted"},
      {"send g b", "Pending membership: wait for acceptance"}}},
    {"R-011, R-034 an admin is one only in that group, under that whole name, and until leaving",
     {.strict = true},
     {{"create g ann strict_private", "ok"}, {"create g2 anna strict_private", "ok"}, {"join g anna", "pending"},
      {"accept g anna anna", "not_admin"}, {"delete g anna", "not_admin"}, {"accept g an anna", "user_not_in_group"},
      {"send g2 ann", "Not a member of this group"}, {"leave g ann", "ok"}, {"accept g ann anna", "user_not_in_group"},
      {"delete g ann", "user_not_in_group"}, {"send g ann", "Not a member of this group"}, {"join g ann", "pending"},
      {"is g ann", "pending"}, {"delete g ann", "not_admin"}}},
    {"R-035, R-095 the last active admin cannot be muted", {.strict = false}, {{"create g a strict_private", "ok"}, {"mute g a a", "cannot_mute"}}},
    {"R-033 several connections of a user",
     {.strict = false},
     {{"create g a public", "ok"}, {"join g a", "active"}, {"join g b", "active"}, {"send g a", "3"}, {"dies g a", "ok"},
      {"is g a", "active admin"}, {"send g b", "2"}, {"dies g a", "ok"}, {"is g a", "none"}, {"send g b", "1"}}},
    {"R-037, R-060, R-089, R-090 leaving, and the end of the connection",
     {.strict = false},
     {{"create g a public", "ok"}, {"join g b", "active"}, {"leave g b", "ok"}, {"leave g b", "user_not_in_group"}, {"join g b", "active"},
      {"dies g b", "ok"}, {"is g b", "none"}, {"send g a", "1"}, {"leave g a", "ok"}, {"join g c", "active"}, {"is g c", "active"},
      {"leave h c", "not_found"}}},
    {"R-064, R-098 a group deleted and created again is another",
     {.strict = false},
     {{"create g a public", "ok"}, {"join g b", "active"}, {"delete g", "ok"}, {"delete g", "not_found"}, {"is g b", "none"},
      {"create g b private", "ok"}, {"is g b", "active admin"}, {"is g a", "none"}, {"join g a", "pending"}, {"send g b", "1"}}},
    {"R-107 the application's group replaces one that a join has created, and no other",
     {.max_groups = 2},
     {{"open g eve public", "ok"}, {"request h eve public", "ok"}, {"request g x private", "already_exists"},
      {"create g boss strict_private nil", "ok"}, {"is g eve", "none"}, {"join g eve", "pending"},
      {"open g eve public", "already_exists"}, {"create g x public", "already_exists"}, {"create h boss private", "already_exists"},
      {"delete g", "ok"}, {"join g eve", "not_found"}, {"open g eve public", "ok"}, {"is g boss", "none"}}},
    {"R-110, R-111 members without a connection",
     {.strict = false},
     {{"create g bot public nil", "ok"}, {"is g bot", "active admin"}, {"join g bot nil", "already_member"}, {"join g b nil", "active"},
      {"join g b nil", "already_member"}, {"join g b", "active"}, {"dies g b", "ok"}, {"is g b", "active"}, {"send g b", "0"},
      {"leave g b", "ok"}, {"is g b", "none"}}},
    {"R-024, R-063, R-0992 limits",
     {.max_group_size = 2, .max_message_bytes = 3, .max_recipients = 1},
     {{"create g a public", "ok"}, {"send g a 3", "1"}, {"send g a 4", "Message too large"}, {"join g b", "active"},
      {"join g c", "group_full"}, {"join g b", "active"}, {"send g a 3", "Too many recipients"}}},
    {"R-063 max_groups and max_members",
     {.max_groups = 2, .max_members = 3},
     {{"create g a public", "ok"}, {"create h a public", "ok"}, {"create i a public", "too_many_groups"}, {"join g b", "active"},
      {"join g c", "group_full"}, {"delete h", "ok"}, {"create i a public", "ok"}}},
    {"R-011, R-0993 strict",
     {.strict = true},
     {{"create g a public", "ok"}, {"join g b", "active"}, {"join g c away", "remote_pid_not_allowed"},
      {"create h c public away", "remote_pid_not_allowed"}, {"delete g", "actor_required"}, {"delete g b", "not_admin"},
      {"delete g x", "user_not_in_group"}, {"delete g a", "ok"}, {"delete g a", "not_found"}}},
    {"R-037 groups that end with their last member",
     {.delete_empty = true},
     {{"create g a public", "ok"}, {"join g b", "active"}, {"leave g a", "ok"}, {"is g b", "active"}, {"dies g b", "ok"},
      {"join g b", "not_found"}, {"create g b private", "ok"}, {"join g a", "pending"}}},
};

static void the_librarys_cases(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(scripts); i++) {
        const struct script *s = &scripts[i];
        struct world w;
        world_init(&w, &s->o, 1);
        for (size_t k = 0; k < ARRAY_SIZE(s->step) && s->step[k].does; k++) {
            char text[64];
            const char *got = run(&w.node[0].relay, s->step[k].does, text, sizeof(text));
            if (strcmp(got, s->step[k].says) != 0)
                fail_msg("%s: step %zu, %s: got \"%s\", want \"%s\"", s->about, k, s->step[k].does, got, s->step[k].says);
        }
        world_fini(&w, 1);
    }
}

/* Whoever is away is forgotten, and nothing is left of his groups. */
static void what_has_gone_takes_no_memory(void **state)
{
    struct world w;
    struct relay *r = &w.node[0].relay;
    char text[64], line[64];
    (void)state;
    world_init(&w, &(struct relay_options){.delete_empty = true}, 1);
    for (unsigned i = 0; i < 500; i++) {
        snprintf(line, sizeof(line), "create g%u u public", i);
        assert_string_equal(run(r, line, text, sizeof(text)), "ok");
        snprintf(line, sizeof(line), i % 2 ? "dies g%u u" : "delete g%u", i);
        assert_string_equal(run(r, line, text, sizeof(text)), "ok");
    }
    assert_int_equal(r->count, 0);
    assert_int_equal(r->joined, 0);
    relay_look(r);
    while (relay_work(r, 7))
        ;
    assert_int_equal(r->members.count, 0);
    assert_int_equal(r->groups.count, 0);
    world_fini(&w, 1);
}

/* a gateway that has met no other yet may be cut off from members of the group. */
static void a_lone_gateway_remembers_its_last_message(void **state)
{
    struct world w;
    struct relay *r = &w.node[0].relay;
    char text[64];
    (void)state;
    world_init(&w, &(struct relay_options){.delete_empty = true}, 1);
    assert_string_equal(run(r, "create g a public", text, sizeof(text)), "ok");
    w.timers.now_us += 3600 * UINT64_C(1000000); /* The time counts from the group's end. */
    relay_group(r, SLICE_LIT("g"))->sent_us = w.timers.now_us;
    assert_string_equal(run(r, "dies g a", text, sizeof(text)), "ok");
    for (unsigned s = 0; s <= RELAY_FORGET_S; s += 60) {
        relay_look(r);
        while (relay_work(r, 100))
            ;
        assert_int_equal(r->members.count, 0);
        assert_int_equal(r->groups.count, s < RELAY_FORGET_S);
        timers_run(&w.timers, w.timers.now_us + 60000000, 0);
    }
    world_fini(&w, 1);
}

/* */
static void a_lone_gateway_remembers_few_groups(void **state)
{
    struct world w;
    struct relay *r = &w.node[0].relay;
    char text[64], line[64];
    (void)state;
    world_init(&w, &(struct relay_options){.delete_empty = true, .max_groups = 10000, .max_members = 10000}, 1);
    for (unsigned i = 0; i < 5000; i++) {
        snprintf(line, sizeof(line), "create g%u a public", i);
        assert_string_equal(run(r, line, text, sizeof(text)), "ok");
        snprintf(line, sizeof(line), "g%u", i);
        relay_group(r, slice_str(line))->sent_us = w.timers.now_us;
        snprintf(line, sizeof(line), "dies g%u a", i);
        assert_string_equal(run(r, line, text, sizeof(text)), "ok");
    }
    relay_look(r);
    while (relay_work(r, 100))
        ;
    assert_int_equal(r->groups.count, 1024);
    world_fini(&w, 1);
}

/* Lasting groups and their members lie side by side in the tables. Either table may be the one that fills. */
static void room_is_found_behind_lasting_groups(void **state)
{
    static const struct relay_options limits[] = {{.delete_empty = true, .max_groups = 2000, .max_members = 20000},
                                                  {.delete_empty = true, .max_groups = 20000, .max_members = 2000}};
    struct world w;
    char text[64], line[64];
    (void)state;
    for (unsigned k = 0; k < 2; k++) {
        world_init(&w, &limits[k], 2);
        w.node[0].relay.tells = true;
        for (unsigned i = 0; i < 12000; i++) {
            snprintf(line, sizeof(line), "create g%u u%u public", i, i);
            assert_string_equal(run(&w.node[0].relay, line, text, sizeof(text)), "ok");
            snprintf(line, sizeof(line), "dies g%u u%u", i, i);
            if (i >= 1900)
                assert_string_equal(run(&w.node[0].relay, line, text, sizeof(text)), "ok");
        }
        world_fini(&w, 2);
    }
}

/* Other gateways have to hear who has gone, but rooms that clients open and leave keep nobody out. */
static void what_has_gone_makes_room(void **state)
{
    struct world w;
    char text[64], line[64];
    (void)state;
    world_init(&w, &(struct relay_options){.delete_empty = true, .max_groups = 10, .max_members = 10}, 2);
    w.node[0].relay.tells = true;
    for (unsigned i = 0; i < 5000; i++) {
        snprintf(line, sizeof(line), "create g%u u%u public", i, i);
        assert_string_equal(run(&w.node[0].relay, line, text, sizeof(text)), "ok");
        snprintf(line, sizeof(line), "dies g%u u%u", i, i);
        assert_string_equal(run(&w.node[0].relay, line, text, sizeof(text)), "ok");
    }
    world_fini(&w, 2);
}

/* So many users come to a new group, and go. */
static void come_and_go(struct relay *r, const char *group, size_t users)
{
    char text[64], line[64];
    for (size_t i = 0; i < users; i++) {
        snprintf(line, sizeof(line), i ? "join %s u%zu" : "create %s u%zu public", group, i);
        assert_string_equal(run(r, line, text, sizeof(text)), i ? "active" : "ok");
    }
    for (size_t i = 0; i < users; i++) {
        snprintf(line, sizeof(line), "dies %s u%zu", group, i);
        assert_string_equal(run(r, line, text, sizeof(text)), "ok");
    }
}

/* A full table forgets an ended group at once only if that is little work. A larger one goes when its time is over. */
static void a_small_ended_group_makes_room_and_a_large_one_goes_in_its_time(void **state)
{
    const size_t few = threshold("c_src/messaging/relay/relay_store.c", "FEW");
    struct world w;
    struct relay *r = &w.node[0].relay;
    char id[16];
    (void)state;
    world_init(&w, &(struct relay_options){.delete_empty = true, .max_groups = 10}, 2);
    come_and_go(r, "small", few);
    come_and_go(r, "large", few + 1);
    for (unsigned i = 0; i < 3 * r->groups.limit; i++) {
        snprintf(id, sizeof(id), "g%u", i);
        come_and_go(r, id, 1);
    }
    const struct relay_group *large = relay_find(r, SLICE_LIT("large"), RELAY_BY_APPLICATION);
    assert_null(relay_find(r, SLICE_LIT("small"), RELAY_BY_APPLICATION));
    assert_true(large && !large->there && large->users.count == few + 1);
    assert_int_equal(r->members.count, r->groups.count + few); /* Each other group has its one member. */
    come_and_go(r, "small", 2);
    come_and_go(r, "large", 2);
    timers_run(&w.timers, w.timers.now_us + RELAY_FORGET_S * UINT64_C(1000000), 0);
    relay_look(r);
    while (relay_work(r, 100))
        ;
    assert_int_equal(r->members.count + r->groups.count + r->count + r->joined, 0);
    world_fini(&w, 2);
}

/* A client's groups are his share: half of what there may be, when he is alone. */
static void a_client_has_a_share_of_the_groups(void **state)
{
    struct world w;
    struct relay *r = &w.node[0].relay;
    struct relay_member *m;
    unsigned made = 0, others = 0;
    char id[16];
    (void)state;
    world_init(&w, &(struct relay_options){.max_groups = 100}, 1);
    const struct relay_new greedy = {.client = 1}, modest = {.client = 2};
    for (unsigned i = 0; i < 100; i++) {
        snprintf(id, sizeof(id), "g%u", i);
        made += relay_create(r, slice_str(id), &greedy, SLICE_LIT("a"), RELAY_END_NONE, &m) == RELAY_OK;
    }
    assert_int_equal(made, 50);
    for (unsigned i = 0; i < 100; i++) {
        snprintf(id, sizeof(id), "h%u", i);
        others += relay_create(r, slice_str(id), &modest, SLICE_LIT("b"), RELAY_END_NONE, &m) == RELAY_OK;
    }
    assert_int_equal(others, 25);
    assert_int_equal(relay_delete(r, SLICE_LIT("g0"), SLICE_NONE), RELAY_OK);
    assert_int_equal(relay_create(r, SLICE_LIT("h99"), &modest, SLICE_LIT("b"), RELAY_END_NONE, &m), RELAY_OK);
    world_fini(&w, 1);
}

/* ---- several gateways ---- */

/* What a gateway has to tell goes to all others, in order, and arrives there some time. */
static void tell(struct world *w, unsigned from)
{
    struct relay *r = &w->node[from].relay;
    struct buf msg;
    if (r->news_count == 0)
        return;
    buf_init(&msg, 0);
    term_put_list(&msg, r->news_count);
    buf_add_slice(&msg, buf_slice(&r->news));
    term_put_nil(&msg);
    buf_reset(&r->news);
    r->news_count = 0;
    for (unsigned to = 0; to < GATEWAYS; to++) {
        uint32_t len = (uint32_t)msg.len;
        if (to == from)
            continue;
        buf_add(&w->node[from].queue[to], &len, sizeof(len));
        buf_add_slice(&w->node[from].queue[to], buf_slice(&msg));
    }
    assert_true(buf_ok(&msg));
    buf_fini(&msg);
}

/* The oldest message from one to another. False: there is none. */
static bool deliver(struct world *w, unsigned from, unsigned to)
{
    struct buf *q = &w->node[from].queue[to];
    uint32_t len;
    if (q->len == 0)
        return false;
    memcpy(&len, q->data, sizeof(len));
    assert_int_equal(relay_take(&w->node[to].relay, slice_str(names[from]), slice_make(q->data + sizeof(len), len)), BG_OK);
    buf_consume(q, sizeof(len) + len);
    tell(w, to);
    return true;
}

static void deliver_all(struct world *w)
{
    for (bool more = true; more;) {
        more = false;
        for (unsigned from = 0; from < GATEWAYS; from++)
            for (unsigned to = 0; to < GATEWAYS; to++)
                more = (from != to && deliver(w, from, to)) || more;
    }
}

static void work_all(struct world *w)
{
    for (unsigned i = 0; i < GATEWAYS; i++) {
        while (relay_work(&w->node[i].relay, 3))
            ;
        tell(w, i);
    }
}

static int compare_lines(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Groups, types, members, roles and connections as text, in one order. */
static char *show(const struct relay *r)
{
    static char text[GATEWAYS][65536];
    static unsigned next;
    char *lines[1000], *out = text[next++ % GATEWAYS];
    const struct relay_group *g;
    const struct relay_member *m;
    size_t n = 0, used = 0;
    for (uint32_t pos = 0; (g = relay_next_group(r, &pos)) != NULL;)
        for (size_t at = 0; (m = map_next(&g->users, &at, NULL)) != NULL;)
            if (m->there && n < ARRAY_SIZE(lines))
                assert_true(asprintf(&lines[n++], "%s %s (%u %u %u %u): %.*s %s %u %d", g->id,
                                     relay_type_names[g->type], g->members, g->active, g->admins, g->ends, (int)m->len, m->user,
                                     relay_status_names[m->said.status], m->all, m->said.admin) > 0);
    qsort(lines, n, sizeof(lines[0]), compare_lines);
    out[0] = '\0';
    for (size_t i = 0; i < n; free(lines[i++]))
        used += (size_t)snprintf(out + used, 65536 - used, "%s\n", lines[i]);
    return out;
}

static void expect_equal(struct world *w, unsigned seed)
{
    const char *first = show(&w->node[0].relay);
    for (unsigned i = 1; i < GATEWAYS; i++) {
        const char *other = show(&w->node[i].relay);
        if (strcmp(first, other) != 0)
            fail_msg("seed %u: gateways differ\n-- %s\n%s-- %s\n%s", seed, names[0], first, names[i], other);
    }
}

static unsigned pick(unsigned *state, unsigned below)
{
    *state = *state * 1103515245u + 12345u;
    return (*state >> 16) % below;
}

static void do_something(struct world *w, unsigned *state)
{
    static const struct {
        const char *does, *more;
        bool other;
    } what[] = {{"create", " public", false}, {"create", " private", false}, {"create", " strict_private", false},
                {"join", "", false}, {"join", "", false}, {"join", " nil", false}, {"leave", "", false}, {"dies", "", false},
                {"dies", "", false}, {"accept", "", true}, {"mute", "", true}, {"unmute", "", true}, {"delete", "", false},
                {"open", " public", false}, {"request", " private", false}};
    unsigned at = pick(state, GATEWAYS), do_what = pick(state, ARRAY_SIZE(what));
    struct relay *r = &w->node[at].relay;
    char group[] = {'g', (char)('0' + pick(state, 3)), 0}, user[] = {'u', (char)('0' + pick(state, 4)), 0}, line[64], text[64];
    struct relay_group *g = relay_group(r, slice_str(group));
    struct relay_member *m = g ? relay_member(g, slice_str(user)) : NULL;
    if (strcmp(what[do_what].does, "dies") == 0 && (!m || m->own == 0))
        return; /* connections die where they are */
    snprintf(line, sizeof(line), "%s %s %s%s", what[do_what].does, group, user, what[do_what].more);
    if (what[do_what].other)
        snprintf(line, sizeof(line), "%s %s u%u %s", what[do_what].does, group, pick(state, 4), user);
    run(r, line, text, sizeof(text));
    tell(w, at);
}

/* his group was deleted and made anew, and nobody has looked at him since. */
static void a_member_of_a_deleted_group_joins_as_anybody(void **state)
{
    struct world w;
    char text[64];
    (void)state;
    world_init(&w, &(struct relay_options){0}, GATEWAYS);
    struct relay *one = &w.node[0].relay, *two = &w.node[1].relay, *three = &w.node[2].relay;
    assert_string_equal(run(one, "create g a public", text, sizeof(text)), "ok");
    tell(&w, 0);
    deliver(&w, 0, 1); /* the third has not heard of it */
    assert_string_equal(run(two, "join g b", text, sizeof(text)), "active");
    usleep(5000); /* stamps go by the clock */
    assert_string_equal(run(one, "delete g a", text, sizeof(text)), "ok");
    tell(&w, 0);
    usleep(5000);
    assert_string_equal(run(three, "create g c public", text, sizeof(text)), "ok");
    tell(&w, 2);
    deliver(&w, 2, 1);
    deliver(&w, 0, 1);
    assert_string_equal(run(two, "join g b", text, sizeof(text)), "active");
    const struct relay_member *b = relay_member(relay_group(two, SLICE_LIT("g")), SLICE_LIT("b"));
    assert_non_null(b);
    assert_int_equal(b->own, 1);
    world_fini(&w, GATEWAYS);
}

/* */
static void gateways_end_with_the_same(void **state)
{
    (void)state;
    for (unsigned n = 1; n <= 301; n++) {
        unsigned seed = n <= 300 ? n : 15898, random = seed; /* the last one met a member who was heard of too late */
        struct world w;
        world_init(&w, &(struct relay_options){.delete_empty = seed % 2}, GATEWAYS);
        for (unsigned i = 0; i < 150; i++) {
            do_something(&w, &random);
            for (unsigned k = pick(&random, 4); k > 0; k--)
                deliver(&w, pick(&random, GATEWAYS), pick(&random, GATEWAYS));
            if (pick(&random, 10) == 0)
                relay_work(&w.node[pick(&random, GATEWAYS)].relay, 2);
        }
        deliver_all(&w);
        work_all(&w);
        deliver_all(&w);
        expect_equal(&w, seed);
        world_fini(&w, GATEWAYS);
    }
}

static void report_to(struct world *w, unsigned from, unsigned to)
{
    struct relay_report at = {0};
    struct buf piece;
    buf_init(&piece, 0);
    relay_report_begins(&w->node[to].relay, slice_str(names[from]));
    for (bool more = true; more;) {
        buf_reset(&piece);
        more = relay_report(&w->node[from].relay, &at, 2, &piece);
        assert_int_equal(relay_take(&w->node[to].relay, slice_str(names[from]), buf_slice(&piece)), BG_OK);
    }
    relay_report_ends(&w->node[to].relay, slice_str(names[from]));
    buf_fini(&piece);
}

static void forget_queues(struct world *w)
{
    for (unsigned i = 0; i < GATEWAYS; i++)
        for (unsigned k = 0; k < GATEWAYS; k++)
            buf_reset(&w->node[i].queue[k]);
}

/* parted, changed on all sides, joined again: each tells the others all it has. */
static void parted_gateways_agree_again(void **state)
{
    (void)state;
    for (unsigned seed = 1; seed <= 300; seed++) {
        unsigned random = seed;
        struct world w;
        world_init(&w, &(struct relay_options){.strict = false}, GATEWAYS);
        for (unsigned i = 0; i < 40; i++)
            do_something(&w, &random);
        deliver_all(&w);
        for (unsigned i = 0; i < 40; i++)
            do_something(&w, &random);
        forget_queues(&w);
        for (unsigned i = 0; seed % 2 && i < GATEWAYS; i++) /* it was long enough */
            for (unsigned k = 0; k < GATEWAYS; k++)
                if (i != k)
                    relay_gateway_lost(&w.node[i].relay, slice_str(names[k]));
        work_all(&w);
        forget_queues(&w);
        for (unsigned i = 0; i < GATEWAYS; i++)
            for (unsigned k = 0; k < GATEWAYS; k++)
                if (i != k)
                    report_to(&w, i, k);
        work_all(&w);
        deliver_all(&w);
        work_all(&w);
        expect_equal(&w, seed);
        world_fini(&w, GATEWAYS);
    }
}

/* who was connected only there is no member any more; who is connected elsewhere, too, still is. */
static void a_lost_gateway_takes_its_connections_along(void **state)
{
    struct world w;
    struct relay *r = &w.node[0].relay;
    char text[64];
    (void)state;
    world_init(&w, &(struct relay_options){.strict = false}, GATEWAYS);
    assert_string_equal(run(r, "create g a public", text, sizeof(text)), "ok");
    tell(&w, 0);
    deliver_all(&w);
    assert_string_equal(run(&w.node[1].relay, "join g a", text, sizeof(text)), "active");
    assert_string_equal(run(&w.node[1].relay, "join g b", text, sizeof(text)), "active");
    tell(&w, 1);
    deliver_all(&w);
    assert_string_equal(run(r, "send g a", text, sizeof(text)), "3");
    relay_gateway_lost(r, slice_str(names[1]));
    while (relay_work(r, 10))
        ;
    assert_string_equal(run(r, "send g a", text, sizeof(text)), "1");
    assert_string_equal(run(r, "is g b", text, sizeof(text)), "none");
    report_to(&w, 1, 0); /* it was only away */
    while (relay_work(r, 10))
        ;
    assert_string_equal(run(r, "send g b", text, sizeof(text)), "3");
    world_fini(&w, GATEWAYS);
}

static void expect(struct world *w, unsigned at, const char *does, const char *says)
{
    char text[64];
    assert_string_equal(run(&w->node[at].relay, does, text, sizeof(text)), says);
}

static void look_all(struct world *w)
{
    for (unsigned i = 0; i < GATEWAYS; i++) {
        relay_look(&w->node[i].relay);
        while (relay_work(&w->node[i].relay, 10))
            ;
    }
}

/* the second gateway comes back without its member, and the third has started meanwhile. */
static void members_of_a_restarted_gateway_stay_for_their_time(void **state)
{
    (void)state;
    for (unsigned restarted = 0; restarted < 2; restarted++) {
        struct world w;
        struct relay *first = &w.node[0].relay;
        world_init(&w, &(struct relay_options){.strict = false}, GATEWAYS);
        expect(&w, 1, "create g a private", "ok");
        expect(&w, 1, "join g b", "pending");
        expect(&w, 1, "accept g a b", "ok");
        report_to(&w, 1, 0);
        relay_gateway_away(first, slice_str(names[1]));
        w.timers.now_us += 10 * UINT64_C(1000000);
        relay_gateway_back(first, slice_str(names[1]), restarted);
        relay_report_begins(first, slice_str(names[1]));
        relay_report_ends(first, slice_str(names[1]));
        look_all(&w);
        report_to(&w, 0, 2);
        expect(&w, 0, "is g b", restarted ? "active" : "none");
        expect(&w, 2, "join g b", restarted ? "active" : "pending");
        w.timers.now_us += 19 * UINT64_C(1000000);
        look_all(&w);
        expect(&w, 0, "is g a", restarted ? "active admin" : "none");
        w.timers.now_us += UINT64_C(1000000);
        look_all(&w);
        expect(&w, 0, "is g a", "none");
        expect(&w, 2, "is g a", "none");
        world_fini(&w, GATEWAYS);
    }
}

/* whichever was first, and whatever the client did with its group. */
static void the_applications_group_wins_when_gateways_meet(void **state)
{
    (void)state;
    for (unsigned way = 0; way < 16; way++) {
        struct world w;
        world_init(&w, &(struct relay_options){.delete_empty = way & 1}, GATEWAYS);
        w.node[way & 2 ? 0 : 1].relay.clock = (uint64_t)clock_wall_ms() + 60000;
        expect(&w, 0, "create g boss strict_private nil", "ok");
        expect(&w, 0, "join g eve", "pending");
        expect(&w, 1, way & 4 ? "open g eve public" : "request g eve public", "ok");
        expect(&w, 1, "join g boss", "active");
        expect(&w, 1, way & 8 ? "delete g eve" : "leave g boss", "ok");
        for (unsigned i = 0; i < GATEWAYS; i++)
            tell(&w, i);
        deliver_all(&w);
        work_all(&w);
        deliver_all(&w);
        for (unsigned i = 0; i < GATEWAYS; i++) {
            expect(&w, i, "is g boss", "active admin");
            expect(&w, i, "is g eve", "pending");
            expect(&w, i, "join g x", "pending");
            assert_int_equal(w.node[i].relay.count, 1);
        }
        world_fini(&w, GATEWAYS);
    }
}

/* the ten minutes count from the removal, however old the record is. */
static void an_outdated_gateway_brings_back_no_member_or_group_for_ten_minutes(void **state)
{
    static const char *const removals[] = {"leave g eve", "delete g"};
    (void)state;
    for (size_t i = 0; i < 2 * ARRAY_SIZE(removals); i++) {
        struct world w;
        const bool is_forgotten = i % 2;
        world_init(&w, &(struct relay_options){.strict = false}, GATEWAYS);
        expect(&w, 0, "create g eve private nil", "ok");
        report_to(&w, 0, 1);
        w.timers.now_us += 3600 * UINT64_C(1000000);
        expect(&w, 0, removals[i / 2], "ok");
        w.timers.now_us += (599 + is_forgotten) * UINT64_C(1000000);
        look_all(&w);
        report_to(&w, 1, 0);
        expect(&w, 0, "is g eve", is_forgotten ? "active admin" : "none");
        world_fini(&w, GATEWAYS);
    }
}

/* a group has two admins if two gateways have created it. */
static void a_muted_admin_decides_nothing(void **state)
{
    struct world w;
    (void)state;
    world_init(&w, &(struct relay_options){.strict = true}, GATEWAYS);
    expect(&w, 0, "create g ann strict_private nil", "ok");
    expect(&w, 1, "create g eve strict_private nil", "ok");
    report_to(&w, 1, 0);
    expect(&w, 0, "mute g ann eve", "ok");
    expect(&w, 0, "is g eve", "muted admin");
    expect(&w, 0, "unmute g eve eve", "not_admin");
    expect(&w, 0, "delete g eve", "not_admin");
    world_fini(&w, GATEWAYS);
}

/* What other nodes send is checked: nothing of it may do harm. */
static void malformed_records_are_refused(void **state)
{
    static const struct slice bad[] = {
        SLICE_LIT("w\2ok"), SLICE_LIT("l\0\0\0\2a\0h\6w\5groupa\1a\1a\1a\1a\1j"),
        SLICE_LIT("l\0\0\0\2a\0h\6w\5groupm\0\0\0\1ga\7a\0h\2a\1m\0\0\0\1xh\2a\1m\0\0\0\1xj"),
        SLICE_LIT("l\0\0\0\2a\0h\6w\5groupm\0\0\0\1ga\0a\0h\2n\7\0\1\1\1\1\1\1\1m\0\0\0\1xh\2a\1m\0\0\0\1xj")};
    struct world w;
    (void)state;
    world_init(&w, &(struct relay_options){.strict = false}, 1);
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_int_equal(relay_take(&w.node[0].relay, SLICE_LIT("gw2@h"), bad[i]), BG_EINVAL);
    assert_int_equal(w.node[0].relay.count, 0);
    world_fini(&w, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_librarys_cases),
        cmocka_unit_test(what_has_gone_takes_no_memory),
        cmocka_unit_test(a_lone_gateway_remembers_its_last_message),
        cmocka_unit_test(a_lone_gateway_remembers_few_groups),
        cmocka_unit_test(room_is_found_behind_lasting_groups),
        cmocka_unit_test(what_has_gone_makes_room),
        cmocka_unit_test(a_small_ended_group_makes_room_and_a_large_one_goes_in_its_time),
        cmocka_unit_test(a_member_of_a_deleted_group_joins_as_anybody),
        cmocka_unit_test(a_client_has_a_share_of_the_groups),
        cmocka_unit_test(gateways_end_with_the_same),
        cmocka_unit_test(parted_gateways_agree_again),
        cmocka_unit_test(a_lost_gateway_takes_its_connections_along),
        cmocka_unit_test(members_of_a_restarted_gateway_stay_for_their_time),
        cmocka_unit_test(the_applications_group_wins_when_gateways_meet),
        cmocka_unit_test(malformed_records_are_refused),
        cmocka_unit_test(an_outdated_gateway_brings_back_no_member_or_group_for_ten_minutes),
        cmocka_unit_test(a_muted_admin_decides_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
