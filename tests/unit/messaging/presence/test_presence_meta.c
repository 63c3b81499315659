/*
 * test_presence_meta.c: the placeholders of presence[].meta (T-9800, T-9801).
 */
#include "term_text.h"

#include "base/log.h"
#include "codec/json/json.h"
#include "codec/term/term_pairs.h"
#include "codec/term/transcode.h"
#include "messaging/presence/presence_meta.h"

static void put_configured(struct buf *out, const char *text)
{
    term_put_map(out, 1);
    pair_binary(out, "v", slice_str(text));
}

static void expect_meta(const char *text, struct slice assigns, const char *want)
{
    const struct presence_member who = {SLICE_LIT("ann"), SLICE_LIT("\"d\\u0031\""), assigns};
    struct buf configured = {0}, meta = {0}, json = {0};
    put_configured(&configured, text);
    presence_put_meta(buf_slice(&configured), &who, &meta);
    assert_int_equal(term_to_json(buf_slice(&meta), &json, NULL, NULL), BG_OK);
    const struct slice got = json_member(buf_slice(&json), SLICE_LIT("v"));
    if (!slice_is(got, want))
        fail_msg("%s gives %.*s, not %s", text, (int)got.len, got.ptr, want);
    buf_fini(&configured);
    buf_fini(&meta);
    buf_fini(&json);
}

static void placeholders_become_the_members_values(void **state)
{
    static const char *const rows[][3] = {
        {"{join.role}", "%{role: :driver, roles: 1, secret: 2}", "\"driver\""},
        {"{join.role}", "%{\"role\" => 7}", "7"},
        {"{join.role}", "%{roles: 1, rol: 2}", "null"},
        {"{join.user.name}", "%{user: %{name: \"Ann\", hash: \"secret\"}}", "\"Ann\""},
        {"{join.user.name}", "%{user: %{__struct__: My.User, name: \"Ann\"}}", "\"Ann\""},
        {"{join.user.name}", "%{user: 1}", "null"},
        {"{join.user}", "%{user: %{tags: [1, true]}}", "{\"tags\":[1,true]}"},
        {"{join.day}", "%{day: %{__struct__: Date, calendar: Calendar.ISO, year: 2024, month: 1, day: 2}}",
         "\"2024-01-02\""},
        {"{join.user}", "%{user: %{__struct__: My.User, hash: \"secret\"}}", "null"},
        {"{join.user}", "%{user: [%{at: {1, 2}}]}", "null"},
        {"{join.name}", "%{name: \"\xff\"}", "null"},
        {"{join.name}", "%{name: \"{user_id}\"}", "\"{user_id}\""},
        {"{join.}", "%{secret: 1}", "\"{join.}\""},
        {"{join}", "%{secret: 1}", "\"{join}\""},
        {"a {join.role}", "%{role: 1}", "\"a {join.role}\""},
        {"{join.a}{join.b}", "%{a: 1, b: 2}", "\"{join.a}{join.b}\""},
        {"{user_id} on {device_id}", "%{}", "\"ann on d1\""},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct buf assigns = {0};
        term_of(&assigns, rows[i][1]);
        expect_meta(rows[i][0], buf_slice(&assigns), rows[i][2]);
        buf_fini(&assigns);
    }
    expect_meta("{join.role}", SLICE_NONE, "null");
}

static void a_value_that_is_too_large_or_deep_is_nil(void **state)
{
    static char long_name[16 * 1024];
    struct buf assigns = {0};
    (void)state;
    memset(long_name, 'a', sizeof(long_name));
    term_put_map(&assigns, 2);
    pair_binary(&assigns, "long", slice_make(long_name, sizeof(long_name)));
    pair_key(&assigns, "deep");
    for (int i = 1; i < TERM_DEPTH_DEFAULT; i++) {
        term_put_map(&assigns, 1);
        pair_key(&assigns, "k");
    }
    term_put_int(&assigns, 1);
    expect_meta("{join.long}", buf_slice(&assigns), "null");
    expect_meta("{join.deep}", buf_slice(&assigns), "null");
    buf_fini(&assigns);
}

static void unknown_placeholders_are_found(void **state)
{
    static const char *const rows[][2] = {
        {"{roles}", "{roles}"},
        {"{user_id} is {role}", "{role}"},
        {"{ user_id }", "{ user_id }"},
        {"at {joined_at}", "{joined_at}"},
        {"a {join.role}", "{join.role}"},
        {"{join.}", "{join.}"},
        {"{join.user.name}", ""},
        {"{joined_at}", ""},
        {"{user_id}/{device_id}", ""},
        {"{\"json\": {}} {", ""},
        {"", ""},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct buf configured = {0};
        put_configured(&configured, rows[i][0]);
        const struct slice got = presence_unknown_placeholder(buf_slice(&configured));
        if (!slice_is(got, rows[i][1]))
            fail_msg("in %s it finds '%.*s'", rows[i][0], (int)got.len, got.ptr);
        buf_fini(&configured);
    }
    assert_int_equal(presence_unknown_placeholder(SLICE_NONE).len, 0);
}

/* All guests would otherwise be shown under one key. */
static void a_key_needs_each_of_its_parts(void **state)
{
    (void)state;
    for (unsigned has = 0; has < 4; has++) {
        const struct presence_member who = {slice_str(has & 1 ? "ann" : ""), slice_str(has & 2 ? "\"phone\"" : ""),
                                            SLICE_NONE};
        struct buf key = {0};
        assert_int_equal(presence_expand(SLICE_LIT("{user_id}/{device_id}"), &who, &key), has == 3);
        buf_fini(&key);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(placeholders_become_the_members_values),
        cmocka_unit_test(a_value_that_is_too_large_or_deep_is_nil),
        cmocka_unit_test(unknown_placeholders_are_found),
        cmocka_unit_test(a_key_needs_each_of_its_parts),
    };
    log_set_level(LOG_ERROR);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
