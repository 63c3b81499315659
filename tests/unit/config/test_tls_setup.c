/* test_tls_setup.c: what the file demands of a peer reaches the options of TLS, for nodes and for each port. */
#include "unit.h"

#include "config/tls_setup.h"

#define PAIR "tls_certificate: /a.crt, tls_key: /a.key"
#define REST "sockets: [{path: /s, user_id_param: u, channels: [{topic: a}]}]\n"
#define PORT "listen: {port: 1}\n"
#define NODE(more) "node: {name: gw@127.0.0.1, " PAIR ", tls_ca: /nodes.crt, " more "}\n"

static struct server_config *parsed(const char *text)
{
    struct config_report report;
    config_report_init(&report);
    struct server_config *config = config_parse("test", slice_str(text), &report);
    config_report_fini(&report);
    assert_non_null(config);
    return config;
}

static void a_node_must_show_a_certificate_unless_the_file_says_otherwise(void **state)
{
    static const struct {
        const char *text;
        bool is_optional;
        enum tls_version version;
    } rows[] = {
        {NODE("") REST PORT, false, TLS_1_2},
        {NODE("tls_require_certificate: true, tls_check_host: false, tls_min_version: '1.3'") REST PORT, false,
         TLS_1_3},
        {NODE("tls_require_certificate: false") REST PORT, true, TLS_1_2},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct server_config *config = parsed(rows[i].text);
        const struct tls_options o = tls_node_options(&config->node);
        assert_string_equal(o.ca, "/nodes.crt");
        assert_int_equal(o.peer_optional, rows[i].is_optional);
        assert_int_equal(o.min_version, rows[i].version);
        config_free(config);
    }
}

static void each_certificate_of_a_port_has_that_ports_demands(void **state)
{
    static const char text[] =
        NODE("tls_require_certificate: false") REST "listen: {port: 1, " PAIR "}\nlisteners: [{port: 2, " PAIR ", "
                                                    "tls_certificates: [{certificate: /b.crt, key: /b.key}], "
                                                    "tls_client_ca: /clients.crt, tls_min_version: '1.3'}]\n";
    struct server_config *config = parsed(text);
    const struct listener_settings open = config_listener(config, 0), mutual = config_listener(config, 1);
    (void)state;
    assert_null(tls_listener_options(config, &open).ca);
    for (uint32_t i = 0; i < 2; i++) {
        const struct tls_options o = tls_certificate_options(config, &mutual, i);
        assert_string_equal(o.ca, "/clients.crt");
        assert_true(!o.peer_optional && !o.may_renegotiate && o.min_version == TLS_1_3);
    }
    config_free(config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_must_show_a_certificate_unless_the_file_says_otherwise),
        cmocka_unit_test(each_certificate_of_a_port_has_that_ports_demands),
    };
    return cmocka_run_group_tests_name("tls_setup", tests, NULL, NULL);
}
