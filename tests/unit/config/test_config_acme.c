/* test_config_acme.c: what the section `acme` and the flag --https stand for, and what is refused beside them. */
#include "unit.h"

#include "config/flag_config.h"

#define SOCKETS "\nsockets: [{path: /socket, auth: [{type: none}], channels: [{topic: a}]}]\n"
#define ACME "acme: {hosts: a.test}\n"

/* The report must contain `said`, or be empty for NULL. */
static struct server_config *parse(const char *text, const char *said)
{
    struct config_report report;
    config_report_init(&report);
    struct server_config *c = config_parse("f", slice_str(text), &report);
    buf_putc(&report.text, '\0');
    if (said ? !strstr((const char *)report.text.data, said) : report.text.len > 1)
        fail_msg("%s gives: %s", text, report.text.data);
    config_report_fini(&report);
    return c;
}

/* Frees the configuration. */
static void assert_ports(struct server_config *c, const char *expected)
{
    char ports[128];
    assert_non_null(c);
    assert_int_equal(c->listeners_count, 1);
    (void)snprintf(ports, sizeof(ports), "%s %u, %s %u to %u", c->listen.address, c->listen.port, c->listeners->address,
                   c->listeners->port, c->listeners->https_redirect);
    assert_string_equal(ports, expected);
    config_free(c);
}

static void one_line_or_flag_gives_both_ports(void **state)
{
    struct flags flags = {.given = {{FLAG_HTTPS, "a.test"}, {FLAG_APPLICATION, "app@127.0.0.1"}, {FLAG_ENDPOINT, "E"}},
                          .count = 3};
    struct config_report report;
    (void)state;
    setenv("STATE_DIRECTORY", "/one:/two", 1);
    struct server_config *c = parse("acme: {hosts: [A.test, b.test, a.TEST]}" SOCKETS, NULL);
    assert_int_equal(c->acme.hosts_count, 2);
    assert_string_equal(c->acme.hosts[0], "a.test");
    assert_string_equal(c->acme.certificate_file, "/one/acme/acme-v02.api.letsencrypt.org-XnbTFRfs/certificate.pem");
    assert_ports(c, ":: 443, :: 80 to 443");
    config_report_init(&report);
    assert_ports(flags_config(&flags, &report), ":: 443, :: 80 to 443");
    flags.count = 1;
    setenv("PORT", "4000", 1);
    assert_ports(flags_run_config(&flags, NULL, &report), ":: 443, :: 80 to 443");
    flags.given[flags.count].kind = FLAG_CA_URL;
    flags.given[flags.count++].value = "https://staging.test/";
    flags.given[flags.count].kind = FLAG_REDIRECT_HOST;
    flags.given[flags.count++].value = "www.a.test";
    c = flags_run_config(&flags, NULL, &report);
    assert_string_equal(c->acme.url, "https://staging.test/");
    assert_string_equal(c->listen.redirect_hosts[0], "www.a.test");
    config_free(c);
    config_report_fini(&report);
}

static void stated_ports_and_addresses_win(void **state)
{
    (void)state;
    assert_ports(parse(ACME "listen: {address: 192.0.2.1}" SOCKETS, NULL), "192.0.2.1 443, 192.0.2.1 80 to 443");
    assert_ports(
        parse(ACME "listen: {port: 8443}\nlisteners: [{address: '::', port: 8080, https_redirect: 443}]" SOCKETS, NULL),
        ":: 8443, :: 8080 to 443");
}

static void no_port_serves_the_site_unencrypted_in_silence(void **state)
{
    (void)state;
    assert_ports(parse(ACME "listeners: [{address: '::', port: 80}]" SOCKETS, NULL), ":: 443, :: 80 to 443");
    config_free(parse(ACME "listen: {address: 0.0.0.0}\nlisteners: [{address: '::', port: 443}]" SOCKETS, "no TLS"));
}

static void what_cannot_work_is_refused_with_its_remedy(void **state)
{
    static const char *const cases[][2] = {
        {"acme: {hosts: '*.a.test'}" SOCKETS, "list each name"},
        {"acme: {hosts: 192.0.2.1}" SOCKETS, "give a DNS name"},
        {"acme: {hosts: 'a.test,b.test'}" SOCKETS, "write a list"},
        {"acme: {hosts: 'https://a.test'}" SOCKETS, "not a host name"},
        {"acme: {hosts: a..test}" SOCKETS, "not a host name"},
        {"acme: {hosts: []}" SOCKETS, "is an empty list"},
        {"acme: {}" SOCKETS, "\"hosts\" is missing"},
        {"acme:" SOCKETS, "has no value"},
        {"acme: {hosts: a.test, url: 'http://ca.test'}" SOCKETS, "not an https:// URL"},
        {"fleet: one\n" ACME SOCKETS, "f:2: acme: does not go with fleet"},
        {ACME "listen: {tls_certificate: a}" SOCKETS, "tls_key is missing"},
        {ACME "listen: {acme_webroot: a}" SOCKETS, "remove listen.acme_webroot"},
        {ACME "listen: {port: 80}" SOCKETS, "remove listen.port"},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
        assert_null(parse(cases[i][0], cases[i][1]));
}

static void challenges_only_on_loopback_get_a_warning(void **state)
{
    (void)state;
    config_free(parse(ACME "listen: {address: 127.0.0.1, port: 4000}" SOCKETS, "port 80 is open only on 127"));
#define PUBLIC "listen: {address: 0.0.0.0, port: 443, acme_webroot: a}\n"
    config_free(parse(PUBLIC "listeners: [{port: 80}]" SOCKETS, "warning: listeners: port 80 is open only on 127"));
    config_free(parse(PUBLIC "listeners: [{port: 80, address: 0.0.0.0}]" SOCKETS, NULL));
    config_free(parse("listen: {port: 443, acme_webroot: a}\nlisteners: [{port: 80}]" SOCKETS, NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_line_or_flag_gives_both_ports),
        cmocka_unit_test(stated_ports_and_addresses_win),
        cmocka_unit_test(no_port_serves_the_site_unencrypted_in_silence),
        cmocka_unit_test(what_cannot_work_is_refused_with_its_remedy),
        cmocka_unit_test(challenges_only_on_loopback_get_a_warning),
    };
    return cmocka_run_group_tests_name("config_acme", tests, NULL, NULL);
}
