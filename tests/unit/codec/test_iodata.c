/*
 * test_iodata.c: frames as Phoenix applications send them, recorded with two JSON libraries (H-053), and what is no iodata.
 */
#include "unit.h"

#include "codec/iodata.h"
#include "codec/term_pairs.h"
#include "vectors.h"

/* The term of a recording: the hex digits behind "etf: 83". */
static struct slice recorded(const char *name, uint8_t *room, size_t size)
{
    char *text = vector_text("tests/data/hosted", name, ".txt");
    assert_non_null(text);
    const char *hex = strstr(text, "\netf: 83") + strlen("\netf: 83");
    size_t n = 0, used;
    unsigned byte;
    for (; sscanf(hex, "%2x", &byte) == 1 && n < size; hex += 2)
        room[n++] = (uint8_t)byte;
    free(text);
    assert_int_equal(term_check(room, n, TERM_DEPTH_DEFAULT, &used, NULL), BG_OK);
    assert_int_equal(used, n);
    return slice_make(room, n);
}

static void frames_of_json_libraries_are_flattened(void **state)
{
    (void)state;
    static const struct {
        const char *name, *frame;
    } cases[] = {
        {"17-push", "[\"3\",null,\"room:1\",\"hello\",{\"from\":\"server\"}]"},
        {"18-broadcast", "[null,null,\"room:1\",\"entered\",{\"user\":\"ann\"}]"},
        {"34-elixir-json", "[null,null,\"room:1\",\"entered\",{\"user\":\"an\\\"n\\n\"}]"},
        {"42-reply-with-structs-encoded", "[\"3\",\"3\",\"room:1\",\"phx_reply\",{\"status\":\"ok\",\"response\":"
                                          "{\"at\":\"2026-01-02T03:04:05Z\",\"day\":\"2026-01-02\"}}]"},
    };
    uint8_t room[4096];
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct term_reader r = term_reader(recorded(cases[i].name, room, sizeof(room)));
        struct slice type, data;
        uint32_t arity;
        assert_int_equal(term_read_tagged(&r, "socket_push", &arity), BG_OK);
        assert_int_equal(term_read_atom(&r, &type), BG_OK);
        assert_int_equal(term_read_last(&r, &data), BG_OK);
        for (size_t bound = strlen(cases[i].frame) - 1; bound < strlen(cases[i].frame) + 40; bound++) {
            struct buf out;
            buf_init(&out, bound);
            assert_int_equal(iodata_flatten(data, &out), BG_OK);
            assert_int_equal(buf_ok(&out), bound >= strlen(cases[i].frame));
            if (buf_ok(&out))
                assert_slice_is(buf_slice(&out), cases[i].frame);
            buf_fini(&out);
        }
    }
}

static void what_is_no_iodata_is_refused(void **state)
{
    (void)state;
    static const struct slice bad[] = {
        SLICE_LIT("b\0\0\1\0"),                     /* 256 */
        SLICE_LIT("w\2ok"),                         /* an atom */
        SLICE_LIT("l\0\0\0\2a\1h\0j"),              /* [1, {}] */
        SLICE_LIT("m\0\0\0\5ab"),                   /* cut short */
        SLICE_LIT("k\0\5ab"),
        SLICE_LIT("l\0\0"),
        SLICE_LIT("a"),
    };
    struct buf out;
    buf_init(&out, 0);
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_int_equal(iodata_flatten(bad[i], &out), BG_EINVAL);
    buf_reset(&out);
    assert_int_equal(iodata_flatten(SLICE_LIT("l\0\0\0\3a\101k\0\2BCm\0\0\0\1Dm\0\0\0\1E"), &out), BG_OK); /* an improper tail */
    assert_slice_is(buf_slice(&out), "ABCDE");
    buf_fini(&out);
}

/* The socket in a recorded join without what changes from join to join (H-002). */
static void a_map_is_copied_without_some_of_its_keys(void **state)
{
    (void)state;
    static const char *const keys[] = {"topic", "channel", "join_ref", "transport_pid", "assigns"};
    uint8_t room[4096];
    struct term_reader r = term_reader(recorded("15-join-message", room, sizeof(room)));
    struct slice element, value;
    struct buf map, pairs;
    uint32_t arity;
    assert_int_equal(term_read_tuple(&r, &arity), BG_OK);
    for (uint32_t i = 0; i < arity; i++)
        assert_int_equal(term_skip(&r, &element), BG_OK);
    buf_init(&pairs, 0);
    buf_init(&map, 0);
    uint32_t n = pairs_without(&pairs, element, keys, ARRAY_SIZE(keys));
    assert_int_equal(n, 11);
    term_put_map(&map, n);
    term_put_raw(&map, buf_slice(&pairs));
    assert_true(term_map_get(buf_slice(&map), "handler", &value));
    assert_true(term_is_atom(value, "Elixir.DemoWeb.UserSocket"));
    assert_false(term_map_get(buf_slice(&map), "topic", &value));
    assert_int_equal(pairs_without(&pairs, SLICE_LIT("w\2ok"), keys, ARRAY_SIZE(keys)), 0);
    buf_fini(&pairs);
    buf_fini(&map);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(frames_of_json_libraries_are_flattened),
        cmocka_unit_test(what_is_no_iodata_is_refused),
        cmocka_unit_test(a_map_is_copied_without_some_of_its_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
