/* test_node_address.c: what names a node, wherever one is named. */
#include "unit.h"

#include "cluster/dist/node_identity.h"

static void a_node_is_named_with_and_without_a_port(void **state)
{
    static const struct {
        const char *text, *name;
        uint16_t port;
    } good[] = {
        {"svc@127.0.0.1", "svc@127.0.0.1", 0},
        {"svc@db-1.example.com:9100", "svc@db-1.example.com", 9100},
        {"my.svc_1-a@host", "my.svc_1-a@host", 0},
        {"svc@::1", "svc@::1", 0},
        {"svc@fdaa:0:33b5::3", "svc@fdaa:0:33b5::3", 0},
        {"svc@[fdaa:0:33b5::3]:9100", "svc@fdaa:0:33b5::3", 9100},
        {"svc@[::1]", "svc@::1", 0},
        {"svc@fe80::1%eth0", "svc@fe80::1%eth0", 0},
    };
    static const char *const bad[] = {"", "svc", "@", "svc@", "@host", "a@b@c", "a b@host", "svc@host:", "svc@host:0", "svc@host:65536",
                                      "svc@host:99999999999", "svc@host:9x", "svc@[::1", "svc@[::1]9100", "svc@[::1]:", "svc@[]:1",
                                      "svc@[]", "s/vc@host", "svc@ho/st", "svc@:9100", "svc@h\xc3\xb6st"};
    struct node_address a;
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(good); i++) {
        if (node_address_parse(slice_str(good[i].text), &a) != BG_OK)
            fail_msg("refused: %s", good[i].text);
        assert_string_equal(a.name, good[i].name);
        assert_int_equal(a.port, good[i].port);
    }
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        if (node_address_parse(slice_str(bad[i]), &a) != BG_EINVAL)
            fail_msg("taken: %s", bad[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_node_is_named_with_and_without_a_port)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
