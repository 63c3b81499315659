/* test_node_selector.c: on which node to call (E-160..E-169). */
#include "unit.h"

#include "codec/json/json.h"
#include "functions/routes/node_selector.h"
#include "codec/term/phash2.h"
#include "term_text.h"

enum { MAX = 8 };

struct fixture {
    struct metrics metrics;
    struct config_db *db;
    struct sticky_records *records;
    struct node_selector *s;
    struct node_key_source source;
    struct node_order result;
    struct fun_config *fc;
    struct node_choice choice;
    const char *version; /* of the next function */
    const char *down; /* a node that is down, or NULL */
    unsigned asked;   /* how often whether one is up */
    uint64_t next_random;
    uint16_t order[MAX];
    uint32_t count;
};

static uint64_t counting_random(void *ctx)
{
    return ((struct fixture *)ctx)->next_random++;
}

static bool node_up(void *ctx, struct slice node)
{
    struct fixture *f = ctx;
    f->asked++;
    return !f->down || !slice_is(node, f->down);
}

static void remember(struct fixture *f, size_t max)
{
    node_selector_free(f->s);
    sticky_records_close(f->records);
    f->records = sticky_records_open(NULL, f->db, &f->metrics, max, NULL);
    f->s = node_selector_new(f->records);
    node_selector_set_random(f->s, counting_random, f);
}

static uint32_t order_of(struct fixture *f, uint16_t *order, uint32_t max)
{
    struct node_key key = node_selector_key(f->s, f->fc, &f->source);
    struct node_choice choice = f->choice;
    choice.key = &key;
    f->result = node_selector_choose(f->s, f->fc, &choice, order, max);
    return f->result.count;
}

static int setup(void **state)
{
    static struct fixture f;
    f = (struct fixture){.version = "nil"};
    f.db = config_db_new(&f.metrics, 100);
    remember(&f, STICKY_MAX);
    f.choice.node_up = node_up;
    f.choice.ctx = &f;
    *state = &f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    node_selector_free(f->s);
    sticky_records_close(f->records);
    config_db_free(f->db);
    fun_config_unref(f->fc);
    return 0;
}

static void use(struct fixture *f, const char *mode, const char *nodes, const char *type)
{
    static struct fun_config_reasons why;
    struct buf b;
    char request_type[64];
    buf_init(&b, 0);
    snprintf(request_type, sizeof(request_type), "\"%s\"", type);
    fun_config_unref(f->fc);
    f->fc = fun_config_from_term(
        config_term(&b, "choose_node_mode", mode, "nodes", nodes, "request_type", request_type, "version", f->version, NULL),
        SLICE_NONE, &why);
    assert_non_null(f->fc);
    assert_int_equal(config_db_put(f->db, f->fc, f->fc->service), BG_OK);
    buf_fini(&b);
}

static const char three[] = "[:a@h, :b@h, :c@h]";

/* The order as letters, "abc". */
static const char *choose(struct fixture *f, const char *request_id, const char *args)
{
    static char letters[MAX + 1];
    f->source.request_id = request_id ? slice_str(request_id) : SLICE_NONE;
    f->source.args = args ? slice_str(args) : SLICE_NONE;
    f->count = order_of(f, f->order, MAX);
    for (uint32_t i = 0; i < f->count; i++)
        letters[i] = (char)('a' + f->order[i]);
    letters[f->count] = '\0';
    return letters;
}

/* E-164: the chosen one of three, then the others as listed. */
static const char *by_hash(uint32_t hash)
{
    static const char *const orders[] = {"abc", "bac", "cab"};
    return orders[hash % 3];
}

/* splitmix64, for a test of evenness that always runs the same. */
static uint64_t even_random(void *ctx)
{
    uint64_t z = ((struct fixture *)ctx)->next_random += 0x9e3779b97f4a7c15u;
    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
    z = (z ^ z >> 27) * 0x94d049bb133111ebu;
    return z ^ z >> 31;
}

/* E-163. */
static void random_gives_every_order_alike(void **state)
{
    struct fixture *f = *state;
    use(f, ":random", three, "t");
    node_selector_set_random(f->s, even_random, f);
    unsigned seen[26 * 26 * 26] = {0}, orders = 0;
    for (int i = 0; i < 6000; i++) {
        const char *o = choose(f, "\"r\"", "{}");
        assert_int_equal(f->count, 3);
        assert_true(o[0] != o[1] && o[1] != o[2] && o[0] != o[2]);
        orders += seen[(o[0] - 'a') * 676 + (o[1] - 'a') * 26 + o[2] - 'a']++ == 0;
    }
    assert_int_equal(orders, 6);
    for (size_t i = 0; i < ARRAY_SIZE(seen); i++)
        assert_true(seen[i] == 0 || (seen[i] > 800 && seen[i] < 1200));
}

/* E-164, E-169: phash2(request_id, 3). */
static void hash_of_the_request_id_then_list_order(void **state)
{
    struct fixture *f = *state;
    use(f, ":hash", three, "t");
    assert_string_equal(choose(f, "\"\"", NULL), "bac");
    assert_string_equal(choose(f, "\"a\"", NULL), "abc");
    assert_string_equal(choose(f, "\"user_1\"", NULL), "cab");
    assert_string_equal(choose(f, "\"user\\u005f1\"", NULL), "cab");
    assert_string_equal(choose(f, "42", NULL), by_hash(701417368));
}

/* E-165, E-169: any JSON value is hashed as the term it becomes. */
static void hash_of_an_argument(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *value;
        uint32_t hash;
    } values[] = {{"\"user_2\"", 2935089883},
                  {"1", 539485162},
                  {"1.0", 3029937084},
                  {"1.5", 2023646235},
                  {"true", 506293},
                  {"false", 7111573},
                  {"[]", 3468870702},
                  {"[1]", 2768963718},
                  {"[\"a\",\"b\"]", 3761191278},
                  {"{}", 844985373},
                  {"{\"b\":2, \"a\":1}", 3023248076},
                  {"123456789012345678901234567890", 3353369072}};
    use(f, "{:hash, \"key\"}", three, "t");
    for (size_t i = 0; i < ARRAY_SIZE(values); i++) {
        char args[128];
        snprintf(args, sizeof(args), "{\"x\":0,\"key\":%s,\"key\":7}", values[i].value);
        assert_string_equal(choose(f, "\"r\"", args), by_hash(values[i].hash));
    }
    /* nil: random */
    bool seen[3] = {false};
    for (int i = 0; i < 60; i++)
        seen[choose(f, "\"r\"", i % 2 ? "{\"key\":null}" : "{}")[0] - 'a'] = true;
    assert_true(seen[0] && seen[1] && seen[2]);
}

/* E-166: one counter for all functions; a single node does not count. */
static void round_robin_rotates_over_all_functions(void **state)
{
    struct fixture *f = *state;
    use(f, ":round_robin", three, "t");
    assert_string_equal(choose(f, "1", NULL), "abc");
    assert_string_equal(choose(f, "1", NULL), "bca");
    use(f, ":round_robin", three, "other");
    assert_string_equal(choose(f, "1", NULL), "cab");
    use(f, ":round_robin", "[:a@h]", "single");
    assert_string_equal(choose(f, "1", NULL), "a");
    use(f, ":round_robin", "[:a@h, :b@h]", "two");
    assert_string_equal(choose(f, "1", NULL), "ba");
}

/* The order for a user as an argument. */
static const char *choose_user(struct fixture *f, const char *raw)
{
    char args[64];
    snprintf(args, sizeof(args), "{\"user\":%s}", raw);
    return choose(f, "1", args);
}

/* Where each of so many users is: his first node. */
static void see_users(struct fixture *f, char *at, int users)
{
    for (int i = 0; i < users; i++) {
        char raw[16];
        snprintf(raw, sizeof(raw), "%d", i);
        at[i] = choose_user(f, raw)[0];
    }
    at[users] = '\0';
}

/* E-167. */
static void sticky_keeps_its_node_for_an_hour_after_its_last_use(void **state)
{
    struct fixture *f = *state;
    const uint64_t hour_us = (uint64_t)STICKY_AGE_MS * 1000;
    use(f, "{:sticky, \"user\"}", three, "t");
    char first = choose_user(f, "\"u1\"")[0];
    choose_user(f, "\"u2\"");
    assert_int_equal(choose_user(f, "\"\\u0075\\u0031\"")[0], first);
    assert_int_equal(sticky_records_count(f->records), 2);
    choose_user(f, "1"); /* the number 1 and the string "1" are two */
    choose_user(f, "\"1\"");
    assert_int_equal(sticky_records_count(f->records), 4);
    f->choice.now_us = hour_us - 1;
    assert_int_equal(choose_user(f, "\"u1\"")[0], first);
    f->choice.now_us = hour_us;
    assert_int_equal(sticky_records_clean(f->records, f->choice.now_us), 3);
    f->choice.now_us = 2 * hour_us - 2;
    assert_int_equal(sticky_records_clean(f->records, f->choice.now_us), 0);
    assert_int_equal(sticky_records_clean(f->records, f->choice.now_us + 1), 1);
}

/* Whoever fills the memory: a value that was forgotten finds its node again, and the counter tells of it. */
static void strangers_move_nobody_to_another_node(void **state)
{
    enum { USERS = 40, STRANGERS = 1000 };
    struct fixture *f = *state;
    char before[USERS + 1], after[USERS + 1];
    use(f, "{:sticky, \"user\"}", three, "t");
    node_selector_set_random(f->s, even_random, f);
    remember(f, 100);
    see_users(f, before, USERS);
    assert_true(strchr(before, 'a') && strchr(before, 'b') && strchr(before, 'c'));
    for (int i = 0; i < STRANGERS; i++) {
        char raw[32];
        f->choice.asker = (uint64_t)i + 1;
        snprintf(raw, sizeof(raw), "\"stranger %d\"", i);
        choose_user(f, raw);
    }
    assert_int_equal(f->metrics.value[METRIC_STICKY_FORGOTTEN], USERS + STRANGERS - 100);
    see_users(f, after, USERS);
    assert_string_equal(before, after);
}

/* What is remembered does not move, and of the rest only what the new node gets. */
static void a_new_node_moves_no_value_that_is_remembered(void **state)
{
    enum { USERS = 60 };
    struct fixture *f = *state;
    char before[USERS + 1], after[USERS + 1], anew[USERS + 1];
    use(f, "{:sticky, \"user\"}", three, "t");
    see_users(f, before, USERS);
    use(f, "{:sticky, \"user\"}", "[:a@h, :b@h, :c@h, :d@h]", "t");
    see_users(f, after, USERS);
    assert_string_equal(before, after);
    sticky_records_clean(f->records, (uint64_t)STICKY_AGE_MS * 1000);
    see_users(f, anew, USERS);
    assert_non_null(strchr(anew, 'd'));
    for (int i = 0; i < USERS; i++)
        assert_true(anew[i] == before[i] || anew[i] == 'd');
}

static void sticky_choices_can_be_walked(void **state)
{
    struct fixture *f = *state;
    struct sticky_view v;
    size_t pos = 0, n = 0;
    use(f, "{:sticky, \"user_id\"}", three, "t");
    f->choice.now_us = 7000;
    choose(f, NULL, "{\"user_id\":\"u1\"}");
    choose(f, NULL, "{\"user_id\":\"u2\"}");
    for (; sticky_records_next(f->records, &pos, &v); n++) {
        assert_int_equal(v.used_us, 7000);
        assert_true(v.node == sticky_node_id(f->records, f->fc->nodes[0]) || v.node == sticky_node_id(f->records, f->fc->nodes[1]) ||
                    v.node == sticky_node_id(f->records, f->fc->nodes[2]));
    }
    assert_int_equal(n, 2);
}

/* E-9507 want: a choice holds for the functions with the same key and nodes, and says nothing about others. */
static void sticky_is_shared_by_functions_with_the_same_key_and_nodes(void **state)
{
    enum { USERS = 60 };
    struct fixture *f = *state;
    char put[USERS + 1], got[USERS + 1], searched[USERS + 1];
    use(f, "{:sticky, \"user\"}", "[:a@h, :b@h]", "search");
    see_users(f, searched, USERS);
    use(f, "{:sticky, \"user\"}", three, "put");
    see_users(f, put, USERS);
    assert_non_null(strchr(put, 'c'));
    use(f, "{:sticky, \"user\"}", three, "get");
    see_users(f, got, USERS);
    assert_string_equal(got, put);
}

static void see_function(struct fixture *f, const char *type, const char *nodes, char *out, int users)
{
    use(f, "{:sticky, \"user\"}", nodes, type);
    see_users(f, out, users);
}

static void sticky_stays_when_its_list_grows_whatever_other_functions_list(void **state)
{
    enum { USERS = 60 };
    struct fixture *f = *state;
    char put[USERS + 1], now[USERS + 1];
    see_function(f, "wide", "[:a@h, :b@h, :c@h, :d@h]", now, USERS);
    see_function(f, "put", "[:a@h, :b@h]", put, USERS);
    see_function(f, "narrow", "[:a@h, :b@h]", now, USERS);
    see_function(f, "put", three, now, USERS);
    assert_string_equal(now, put);
    see_function(f, "put", "[:c@h, :d@h]", now, USERS);
    see_function(f, "narrow", "[:a@h, :b@h, :x@h]", now, USERS);
    assert_string_equal(now, put);
}

static void sticky_is_taken_over_by_a_function_that_is_first_called_after_the_list_grew(void **state)
{
    enum { USERS = 60 };
    struct fixture *f = *state;
    char put[USERS + 1], got[USERS + 1];
    see_function(f, "put", "[:a@h, :b@h]", put, USERS);
    see_function(f, "put", three, put, USERS);
    see_function(f, "get", three, got, USERS);
    assert_string_equal(got, put);
}

/* A list from a nodes function differs by function and by moment. */
static void see_answer(struct fixture *f, const char *type, uint32_t nodes_count, char *out, int users)
{
    static const struct slice nodes[] = {SLICE_LIT("a@h"), SLICE_LIT("b@h"), SLICE_LIT("c@h"), SLICE_LIT("d@h")};
    f->choice.nodes = nodes;
    f->choice.nodes_count = nodes_count;
    see_function(f, type, "{:m, :nodes, []}", out, users);
}

/* E-167 */
static void a_list_of_one_is_remembered(void **state)
{
    enum { USERS = 60 };
    struct fixture *f = *state;
    char put[USERS + 1], got[USERS + 1];
    see_answer(f, "put", 1, put, USERS);
    see_answer(f, "get", 2, got, USERS);
    assert_string_equal(got, put);
}

static void sticky_values_stay_on_the_node_that_was_left_when_the_other_returns(void **state)
{
    enum { USERS = 60 };
    struct fixture *f = *state;
    char put[USERS + 1], got[USERS + 1];
    see_answer(f, "put", 2, put, USERS);
    assert_non_null(strchr(put, 'b'));
    see_answer(f, "put", 1, put, USERS);
    see_answer(f, "get", 2, got, USERS);
    assert_string_equal(got, put);
}

/* E-167: the invariant. Each function is called for some users with some list, in any order. */
static void a_value_has_one_node_in_all_functions_while_that_is_listed(void **state)
{
    enum { USERS = 24, FUNCTIONS = 3, STEPS = 400 };
    static const char *const types[FUNCTIONS] = {"put", "get", "search"};
    struct fixture *f = *state;
    char last[USERS + 1] = {0};
    char now[USERS + 1];
    for (int step = 0; step < STEPS; step++) {
        uint32_t type = (uint32_t)(unit_random() % FUNCTIONS);
        uint32_t nodes_count = 2 + (uint32_t)(unit_random() % 3);
        int users = 1 + (int)(unit_random() % USERS);
        see_answer(f, types[type], nodes_count, now, users);
        for (int user = 0; user < users; user++) {
            bool is_still_listed = last[user] && (uint32_t)(last[user] - 'a') < nodes_count;
            if (is_still_listed)
                assert_int_equal(now[user], last[user]);
            last[user] = now[user];
        }
    }
}

/* S-200: another process has not seen this one's calls, and must come to the same first choice. */
static void without_records_each_choice_is_the_hash(void **state)
{
    enum { USERS = 60 };
    struct fixture *f = *state;
    char hashed[USERS + 1], now[USERS + 1];
    remember(f, 0);
    see_answer(f, "put", 3, hashed, USERS);
    sticky_records_clean(f->records, (uint64_t)STICKY_AGE_MS * 1000);
    see_answer(f, "search", 2, now, USERS);
    see_answer(f, "put", 1, now, USERS);
    see_answer(f, "put", 3, now, USERS);
    assert_string_equal(now, hashed);
}

/* E-9507: another worker has had a newer answer of the nodes function, or a canary alone has the function. */
static void an_older_or_partial_list_replaces_no_node(void **state)
{
    enum { USERS = 60 };
    struct fixture *f = *state;
    char put[USERS + 1], now[USERS + 1];
    f->choice.listed_us = 20;
    see_answer(f, "put", 3, put, USERS);
    f->choice.listed_us = 10;
    see_answer(f, "get", 2, now, (int)(strchr(put, 'c') - put) + 1);
    assert_int_equal(f->result.doubt, CHOICE_LIST_OUTDATED);
    f->choice.listed_us = 30;
    f->choice.is_partial = true;
    see_answer(f, "further", 2, now, USERS);
    see_answer(f, "get", 3, now, USERS);
    assert_string_equal(now, put);
}

static void a_version_with_other_nodes_moves_no_value_of_the_latest(void **state)
{
    enum { USERS = 60 };
    struct fixture *f = *state;
    char put[USERS + 1], now[USERS + 1];
    f->version = "\"2.0.0\"";
    see_function(f, "get", three, put, USERS);
    f->version = "\"1.0.0\"";
    f->source.version = slice_str(f->version);
    see_function(f, "get", "[:a@h, :b@h]", now, USERS);
    f->source.version = SLICE_NONE;
    see_function(f, "put", three, now, USERS);
    assert_string_equal(now, put);
}

/* E-9507: a node is known by its name; one that has left the list is chosen anew. */
static void sticky_follows_the_list_of_nodes(void **state)
{
    struct fixture *f = *state;
    use(f, "{:sticky, \"user\"}", three, "t");
    f->down = "a@h";
    char first = choose_user(f, "7")[0];
    f->down = NULL;
    use(f, "{:sticky, \"user\"}", "[:c@h, :b@h, :a@h]", "t");
    assert_int_equal(choose_user(f, "7")[0], first == 'b' ? 'b' : 'a'); /* c@h is first now */
    use(f, "{:sticky, \"user\"}", "[:a@h, :x@h]", "t");
    assert_int_equal(strlen(choose_user(f, "7")), 2);
    assert_int_equal(sticky_records_count(f->records), 1);
}

/* E-167, E-002: fields of the request serve too, the user of the session before the payload's. */
static void sticky_by_a_field_of_the_request(void **state)
{
    struct fixture *f = *state;
    use(f, "{:sticky, \"user_id\"}", three, "t");
    f->source.user_id = SLICE_LIT("\"u1\"");
    choose(f, "1", "{}");
    f->source.user_id = SLICE_LIT("\"somebody\"");
    f->source.session_user = SLICE_LIT("u1");
    choose(f, "1", NULL);
    choose(f, "1", "{\"user_id\":\"u1\"}");
    assert_int_equal(sticky_records_count(f->records), 1);
    f->source.session_user = f->source.user_id = SLICE_NONE;
    choose(f, "1", "{}"); /* nothing to stick to: random, nothing stored */
    assert_int_equal(sticky_records_count(f->records), 1);
}

static bool is_remembered(struct fixture *f, const char *user)
{
    struct sticky_view v;
    for (size_t pos = 0; sticky_records_next(f->records, &pos, &v);)
        if (v.value == sticky_value_id(f->records, f->fc, false, JSON_STRING, slice_str(user)))
            return true;
    return false;
}

static void the_sticky_choice_used_longest_ago_makes_room(void **state)
{
    struct fixture *f = *state;
    use(f, "{:sticky, \"user\"}", three, "t");
    remember(f, 3);
    static const char *const users[] = {"\"old\"", "\"older\"", "\"new\"", "\"old\"", "\"newer\""};
    for (size_t i = 0; i < ARRAY_SIZE(users); i++) {
        f->choice.asker = f->choice.now_us = i;
        choose_user(f, users[i]);
    }
    assert_int_equal(sticky_records_count(f->records), 3);
    assert_true(is_remembered(f, "old") && is_remembered(f, "new") && is_remembered(f, "newer"));
}

static void who_has_his_share_of_sticky_choices_pushes_out_nobody(void **state)
{
    struct fixture *f = *state;
    use(f, "{:sticky, \"user\"}", three, "t");
    remember(f, 20);
    choose_user(f, "\"first\"");
    f->choice.asker = 1;
    for (int i = 0; i < 100; i++) {
        char raw[32];
        snprintf(raw, sizeof(raw), "%d", i);
        choose_user(f, raw);
    }
    assert_int_equal(sticky_records_count(f->records), 1 + 10);
    assert_int_equal(f->metrics.value[METRIC_STICKY_FORGOTTEN], 90);
    assert_true(is_remembered(f, "first"));
    f->choice.asker = 2;
    choose_user(f, "\"another\"");
    assert_true(is_remembered(f, "another"));
    assert_int_equal(sticky_records_clean(f->records, (uint64_t)STICKY_AGE_MS * 1000), 12);
    f->choice.asker = 1;
    choose_user(f, "\"later\"");
    assert_true(is_remembered(f, "later"));
}

/* Nodes known to be down are tried last, the others keep their order; a fresh sticky choice avoids them. */
static void nodes_that_are_down_go_last(void **state)
{
    struct fixture *f = *state;
    use(f, ":hash", three, "t");
    f->down = "c@h";
    assert_string_equal(choose(f, "\"user_1\"", NULL), "abc"); /* "cab" while it is up */
    f->down = "a@h";
    assert_string_equal(choose(f, "\"user_1\"", NULL), "cba");
    use(f, "{:sticky, \"user\"}", three, "t");
    for (int i = 0; i < 20; i++) {
        char args[32];
        snprintf(args, sizeof(args), "{\"user\":%d}", i);
        assert_true(choose(f, "1", args)[0] != 'a');
    }
    f->down = NULL;
    char letters[4], name[] = "a@h";
    strcpy(letters, choose_user(f, "99"));
    name[0] = letters[0];
    f->down = name; /* it keeps its node, and has another while that is away */
    assert_int_equal(choose_user(f, "99")[0], letters[1]);
    assert_int_equal(f->order[2], letters[0] - 'a');
    f->down = NULL;
    assert_string_equal(choose_user(f, "99"), letters);
}

/* The time of a choice is that of looking at nodes, of which there may be hundreds. */
static void many_nodes_cost_no_more_than_a_few(void **state)
{
    enum { NODES = 200, CHOICES = 100 };
    static const char *const modes[] = {":random", ":hash", "{:hash, \"user\"}", ":round_robin", "{:sticky, \"user\"}"};
    static char text[NODES * 12];
    struct fixture *f = *state;
    uint16_t order[32];
    size_t len = 0;
    for (int i = 0; i < NODES; i++)
        len += (size_t)snprintf(text + len, sizeof(text) - len, "%s:n%d@h", i ? ", " : "[", i);
    snprintf(text + len, sizeof(text) - len, "]");
    f->source.args = SLICE_LIT("{\"user\":\"u\"}");
    f->source.request_id = SLICE_LIT("\"r\"");
    for (size_t m = 0; m < ARRAY_SIZE(modes); m++) {
        use(f, modes[m], text, "t");
        f->asked = 0;
        for (int i = 0; i < CHOICES; i++) {
            assert_int_equal(order_of(f, order, ARRAY_SIZE(order)), ARRAY_SIZE(order));
            for (size_t a = 0; a < ARRAY_SIZE(order); a++)
                for (size_t b = 0; b < a; b++)
                    assert_int_not_equal(order[a], order[b]);
        }
        assert_true(f->asked <= CHOICES * 8 + NODES);
    }
}

/* E-160: nodes that an MFA gave; E-161: none at all; and the caller's bound. */
static void dynamic_nodes_and_bounds(void **state)
{
    struct fixture *f = *state;
    struct slice nodes[2] = {SLICE_LIT("x@h"), SLICE_LIT("y@h")};
    use(f, ":round_robin", "{ClusterHelper, :get_nodes, [:user]}", "t");
    assert_string_equal(choose(f, "1", NULL), "");
    f->choice.nodes = nodes;
    f->choice.nodes_count = 2;
    assert_string_equal(choose(f, "1", NULL), "ab");
    assert_string_equal(choose(f, "1", NULL), "ba");
    uint16_t order[2];
    assert_int_equal(order_of(f, order, 1), 1);
    assert_int_equal(order[0], 0);
    assert_int_equal(order_of(f, order, 0), 0);
}

/* ---- E-1631 ---- */

static void note_calls(struct fixture *f, int calls, bool has_succeeded, uint32_t took_us)
{
    while (calls-- > 0)
        node_selector_note_call(f->fc, has_succeeded, took_us);
}

/* A quick function on the nodes PREFIX0@h to PREFIX29@h. */
static void use_thirty(struct fixture *f, const char *mode, char prefix, const char *type)
{
    char text[512];
    size_t len = 0;
    for (int i = 0; i < 30; i++)
        len += (size_t)snprintf(text + len, sizeof(text) - len, "%s:%c%d@h%s", i ? ", " : "[", prefix, i, i == 29 ? "]" : "");
    use(f, mode, text, type);
    node_selector_set_random(f->s, even_random, f);
    note_calls(f, 8, true, 1000);
}

static unsigned first_node(struct fixture *f)
{
    choose(f, NULL, NULL);
    return f->order[0];
}

/* How many nodes that many calls reach. */
static int nodes_reached(struct fixture *f, uint64_t loop_turn, int calls)
{
    unsigned seen = 0;
    f->choice.loop_turn = loop_turn;
    while (calls-- > 0)
        seen |= 1u << first_node(f);
    return __builtin_popcount(seen);
}

static void a_draw_serves_sixteen_calls_of_one_turn(void **state)
{
    struct fixture *f = *state;
    unsigned seen = 0;
    use_thirty(f, ":random", 'n', "t");
    assert_int_equal(nodes_reached(f, 1, 16), 1);
    assert_int_equal(nodes_reached(f, 2, 17), 2);
    assert_true(nodes_reached(f, 0, 16) > 8);
    for (f->choice.loop_turn = 3; f->choice.loop_turn < 3 + 16; f->choice.loop_turn++)
        seen |= 1u << first_node(f);
    assert_true(__builtin_popcount(seen) > 8);
}

static void functions_with_the_same_nodes_share_a_draw(void **state)
{
    struct fixture *f = *state;
    unsigned seen[2] = {0};
    f->choice.loop_turn = 1;
    for (int i = 0; i < 32; i++) {
        use_thirty(f, ":random", "nm"[i % 2], (char[]){(char)('a' + i / 2), 0});
        seen[i % 2] |= 1u << first_node(f);
    }
    assert_int_equal(__builtin_popcount(seen[0]), 1);
    assert_int_equal(__builtin_popcount(seen[1]), 1);
}

static void only_a_function_known_to_be_quick_shares(void **state)
{
    struct fixture *f = *state;
    use_thirty(f, ":random", 'n', "t");
    note_calls(f, 1000000, true, 100);
    note_calls(f, 1, true, 30000);
    assert_int_equal(nodes_reached(f, 1, 16), 1);
    note_calls(f, 16, true, 8000);
    assert_true(nodes_reached(f, 2, 16) > 8);
    note_calls(f, 16, true, 300000);
    note_calls(f, 500, true, 100);
    note_calls(f, 5000, false, 100);
    assert_true(nodes_reached(f, 3, 16) > 8);
    note_calls(f, 3, false, UINT32_MAX);
    note_calls(f, 2000, true, 100);
    assert_true(nodes_reached(f, 4, 16) > 8);
    note_calls(f, 100, true, 100);
    assert_int_equal(nodes_reached(f, 5, 16), 1);
}

static void a_function_with_a_callback_is_never_quick(void **state)
{
    struct fixture *f = *state;
    for (unsigned i = 0; i < 3; i++) {
        use(f, ":random", three, "t");
        struct mfa *callbacks[] = {&f->fc->before_execute, &f->fc->after_execute, &f->fc->permission_callback};
        callbacks[i]->present = true;
        note_calls(f, 100, true, 100);
        assert_int_equal(nodes_reached(f, i + 1, 16), 3);
    }
}

/* Without their value, these modes choose at random too. */
static void other_modes_share_nothing(void **state)
{
    static const char *const modes[] = {":hash", "{:hash, \"k\"}", "{:sticky, \"k\"}", ":round_robin"};
    struct fixture *f = *state;
    for (size_t m = 0; m < ARRAY_SIZE(modes); m++) {
        use_thirty(f, modes[m], 'n', "t");
        assert_true(nodes_reached(f, m + 1, 16) > 8);
    }
}

static void a_drawn_node_that_leaves_gets_no_further_call(void **state)
{
    struct fixture *f = *state;
    static char name[16];
    use_thirty(f, ":random", 'n', "t");
    f->choice.loop_turn = 1;
    unsigned drawn = first_node(f);
    snprintf(name, sizeof(name), "n%u@h", drawn);
    f->down = name;
    for (int i = 0; i < 100; i++)
        assert_int_not_equal(first_node(f), drawn);
}

static void shared_draws_give_thirty_nodes_even_shares(void **state)
{
    enum { CALLS = 1000000, EVEN = CALLS / 30 };
    struct fixture *f = *state;
    unsigned calls[30] = {0};
    use_thirty(f, ":random", 'n', "t");
    for (unsigned i = 0; i < CALLS; i++) {
        f->choice.loop_turn = 1 + i / 64;
        calls[first_node(f)]++;
    }
    for (size_t i = 0; i < ARRAY_SIZE(calls); i++)
        assert_in_range(calls[i], EVEN - EVEN / 10, EVEN + EVEN / 10);
}

#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(random_gives_every_order_alike),
        TEST(hash_of_the_request_id_then_list_order),
        TEST(hash_of_an_argument),
        TEST(round_robin_rotates_over_all_functions),
        TEST(sticky_keeps_its_node_for_an_hour_after_its_last_use),
        TEST(strangers_move_nobody_to_another_node),
        TEST(a_new_node_moves_no_value_that_is_remembered),
        TEST(sticky_choices_can_be_walked),
        TEST(sticky_is_shared_by_functions_with_the_same_key_and_nodes),
        TEST(sticky_stays_when_its_list_grows_whatever_other_functions_list),
        TEST(sticky_is_taken_over_by_a_function_that_is_first_called_after_the_list_grew),
        TEST(a_list_of_one_is_remembered),
        TEST(sticky_values_stay_on_the_node_that_was_left_when_the_other_returns),
        TEST(a_value_has_one_node_in_all_functions_while_that_is_listed),
        TEST(without_records_each_choice_is_the_hash),
        TEST(an_older_or_partial_list_replaces_no_node),
        TEST(a_version_with_other_nodes_moves_no_value_of_the_latest),
        TEST(sticky_follows_the_list_of_nodes),
        TEST(sticky_by_a_field_of_the_request),
        TEST(the_sticky_choice_used_longest_ago_makes_room),
        TEST(who_has_his_share_of_sticky_choices_pushes_out_nobody),
        TEST(nodes_that_are_down_go_last),
        TEST(many_nodes_cost_no_more_than_a_few),
        TEST(dynamic_nodes_and_bounds),
        TEST(a_draw_serves_sixteen_calls_of_one_turn),
        TEST(functions_with_the_same_nodes_share_a_draw),
        TEST(only_a_function_known_to_be_quick_shares),
        TEST(a_function_with_a_callback_is_never_quick),
        TEST(other_modes_share_nothing),
        TEST(a_drawn_node_that_leaves_gets_no_further_call),
        TEST(shared_draws_give_thirty_nodes_even_shares),
    };
    return cmocka_run_group_tests_name("node_selector", tests, NULL, NULL);
}
