/* test_config_forms.c: a configuration as people and tools write it gives the same result as a clean one. */
#include "unit.h"

#include <stdio.h>
#include <unistd.h>

#include "config/config.h"
#include "config/config_files.h"

#define PORT "listen: {port: 1}\n"
#define APP "applications: [{nodes: [a@b], endpoint: E}]\n"
#define BASE PORT APP
#define SOCKET(keys) PORT "sockets: [{path: /s, channels: [{topic: a}], " keys "}]\n"
#define AUTH(keys) SOCKET("auth: [{type: phoenix_token, salt: s, " keys "}]")
#define SERVICE(keys) BASE "services:\n- module: M\n  function: f\n  " keys "\n"
#define ARGS(list) SERVICE("service: s\n  nodes: [a@b]\n  args: " list)
#define SECRET "topsecret-topsecret-topsecret"

static struct config_report report;

static const char *messages(void)
{
    buf_putc(&report.text, '\0');
    report.text.len--;
    return (const char *)report.text.data;
}

static struct server_config *parse(struct slice text)
{
    config_report_fini(&report);
    config_report_init(&report);
    return config_parse("F", text, &report);
}

static void on_difference(void *ctx, const char *path, bool live)
{
    (void)live;
    fail_msg("%s differs in:\n%s", path, (const char *)ctx);
}

static void assert_same(struct slice written, const char *clean)
{
    struct server_config *b = parse(slice_str(clean)), *a = b ? parse(written) : NULL;
    if (!a)
        fail_msg("%s\n%s", b ? written.ptr : clean, messages());
    config_diff(a, b, on_difference, (void *)written.ptr);
    config_free(a);
    config_free(b);
}

static void assert_refused(const char *text, const char *message)
{
    if (parse(slice_str(text)) || !strstr(messages(), message) || strstr(messages(), "topsecret"))
        fail_msg("%s\ngot  %s\nwant %s", text, messages(), message);
}

#define EACH_SAME(rows)                                                                                                \
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)                                                                      \
    assert_same(slice_str((rows)[i][0]), (rows)[i][1])
#define EACH_REFUSED(rows)                                                                                             \
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)                                                                      \
    assert_refused((rows)[i][0], (rows)[i][1])

/* N-060 */
static void variables_are_replaced_in_values(void **state)
{
    static const char *const rows[][2] = {
        {APP "listen:\n  port: ${T_ONE} # ${T_UNSET}\n", BASE},
        {APP "listen: {port: \"${T_UNSET:-1}\"}\n", BASE},
        {APP "listen: {port: \"${T_EMPTY:-1}\"}\n", BASE},
        {APP "listen: {port: \"${T_ONE:-2}\"}\n", BASE},
        {BASE "node:\n  name: gw${T_ONE}@10.0.0.${T_ONE}\n", BASE "node: {name: gw1@10.0.0.1}\n"},
        {BASE "log: {access: \"${T_UNSET:-true}\"}\n", BASE "log: {access: true}\n"},
        {AUTH("secret: \"${T_SECRET}\""), AUTH("secret: " SECRET)},
        {BASE "node:\n  cookie: ${T_YAML}\n", BASE "node: {cookie: \"[a: $${T_ONE}] # x\"}\n"},
        {BASE "node:\n  cookie: ${T_NULL}\n", BASE "node: {cookie: \"null\"}\n"},
        {SOCKET("id: \"${T_UNSET:-u:{user_id}}\""), SOCKET("id: \"u:{user_id}\"")},
        {ARGS("\n  - ${T_ONE}\n  - \"${T_ONE}\""), ARGS("[1, \"1\"]")},
    };
    (void)state;
    EACH_SAME(rows);
    struct server_config *c = parse(SLICE_LIT(BASE "node: {cookie: \"$${T_ONE} $T_ONE $$ $\"}\n"));
    assert_string_equal(c->node.cookie, "${T_ONE} $T_ONE $$ $");
    config_free(c);
}

/* N-061 */
static void a_variable_that_cannot_be_replaced_is_an_error(void **state)
{
    static const char *const rows[][2] = {
        {BASE "node:\n  cookie: topsecret${T_UNSET}\n", "F:4: node.cookie: the variable T_UNSET is not set"},
        {BASE "node:\n  cookie: ${T_EMPTY}\n", "F:4: node.cookie: is empty"},
        {BASE "node:\n  cookie: ${T_LATIN}\n", "F:4: node.cookie: the variable T_LATIN does not hold UTF-8"},
        {BASE "node:\n  cookie: ${T_ONE-topsecret}\n", "F:4: node.cookie: ${ must begin ${NAME}"},
        {BASE "node:\n  cookie: ${topsecret\n", "write $${ for a plain ${"},
        {BASE "node:\n  cookie: ${T_UNSET:-${T_ONE}}\n", "without nesting"},
        {BASE "node:\n  cookie: ${}\n", "${ must begin"},
        {BASE "${T_ONE}: 1\n", "unknown key \"${T_ONE}\""},
        {APP "listen: {port: ${T_ONE}}\n", "${NAME} needs quotes"},
        {APP "listen: {port: \"${T_CR}\"}\n",
         "\"4000\\r\" is not a whole number; allowed are 0 to 65535 (from the variable T_CR)"},
        {APP "push: {token: \"${T_EMPTY}\"}\n", "(from the variable T_EMPTY)"},
        {APP "listen: {port: \"${T_NULL}\"}\n", "F:2: listen.port: \"null\" is not a whole number"},
    };
    (void)state;
    EACH_REFUSED(rows);
}

/* N-061, N-066 */
static void only_a_doubtful_secret_gets_a_warning(void **state)
{
    static const char *const rows[][2] = {
        {AUTH("secret: \"${T_SECRET}\"") "node: {cookie: \"${T_SECRET}\"}\npush: {token: \"${T_SECRET}\"}\n", NULL},
        {AUTH("secret: \"${T_UNSET:-" SECRET "}\""), "whoever reads this file can sign tokens"},
        {AUTH("secret: \"${T_ONE}\""), "sockets[0].auth[0]: warning: the secret is shorter than 20 bytes"},
        {AUTH("secret: \"${T_SECRET} \""), "auth[0].secret: begins or ends with white space"},
        {SOCKET("auth: [{type: phoenix_token, secret: \"${T_SECRET}\", salt: \"user\xc2\xa0socket\"}]"),
         "auth[0].salt: holds a no-break space"},
        {BASE "node: {cookie: !vault \"${T_SECRET}\"}\n", "F:3: warning: a tag (!name) has no effect"},
        {BASE "push: {token: $PUSH_TOKEN}\n", "a variable is written ${NAME}"},
        {BASE "push: {token: System.get_env(\"PUSH_TOKEN\")}\n", "a variable is written ${NAME}"},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct server_config *c = parse(slice_str(rows[i][0]));
        assert_non_null(c);
        assert_int_equal(config_check_files(c, &report), BG_OK);
        if (report.warnings != (rows[i][1] != NULL) || (rows[i][1] && !strstr(messages(), rows[i][1])))
            fail_msg("%s\n%s", rows[i][0], messages());
        assert_null(strstr(messages(), "topsecret"));
        config_free(c);
    }
}

/* N-062 */
static void an_empty_value_is_the_default_unless_that_opens_something(void **state)
{
    static const char *const same[][2] = {
        {BASE "services: []\nlimits: null\npubsub:\n  # names: [A]\nsockets:\nlog: {level: ~}\n", BASE},
        {APP "listen: {port: 1, trusted_proxies: [], max_pending: }\ndrain: {}\n", BASE},
        {BASE "limits: []\npubsub: []\n", BASE},
    };
    static const char *const refused[][2] = {
        {BASE "limits: [1]\n", "a group of keys"},
        {SOCKET("auth: []"), "F:2: sockets[0].auth: is an empty list"},
        {SOCKET("origins: "), "sockets[0].origins: has no value"},
        {AUTH("secret: null"), "auth[0].secret: has no value"},
        {PORT "sockets: [{path: /s, channels: [{topic: a, roles: []}]}]\n", "roles: is an empty list"},
        {BASE "push: {allow: []}\n", "push.allow: is an empty list"},
        {BASE "push: {token: }\n", "push.token: has no value"},
        {BASE "admin: {token_file: ~}\n", "admin.token_file: has no value"},
        {BASE "node: {tls_ca: null}\n", "node.tls_ca: has no value"},
        {PORT "sockets: []\napplications:\n", "the key \"sockets\" is missing"},
    };
    (void)state;
    EACH_SAME(same);
    EACH_REFUSED(refused);
}

/* N-063 */
static void aliases_and_merge_keys_are_resolved(void **state)
{
    static const char *const same[][2] = {
        {PORT "applications: [{nodes: &id001 [a@b], endpoint: E}]\npubsub: {nodes: *id001}\n",
         BASE "pubsub: {nodes: [a@b]}\n"},
        {PORT "applications: [&a {nodes: [a@b], endpoint: E, rejoin_rate: 5}, {rejoin_rate: 6, <<: *a}]\n", PORT
         "applications: [{nodes: [a@b], endpoint: E, rejoin_rate: 5}, {nodes: [a@b], endpoint: E, rejoin_rate: 6}]\n"},
        {BASE "x-a: &a {batch: 1}\nx-b: &b {<<: *a, delay_ms: 2}\nx-c: &c {batch: 9, interval_ms: 3}\n"
              "drain: {<<: [*b, *c]}\n",
         BASE "drain: {batch: 1, delay_ms: 2, interval_ms: 3}\n"},
        {APP "x-a: &n 2\nx-b: &n 1\nlisten: {port: *n}\n", BASE},
        {ARGS("[!!str 5, !!int \"5\"]"), ARGS("[\"5\", 5]")},
    };
    static const char *const refused[][2] = {
        {BASE "drain: *nowhere\n", "F:3: this alias (*name) has no complete anchor"},
        {BASE "drain: &d {<<: *d}\n", "F:3: this alias (*name) has no complete anchor"},
        {BASE "drain: {<<: 5}\n", "F:3: << needs a group of keys"},
        {BASE "drain: {<<: {}, <<: {}}\n", "F:3: << is given twice"},
        {BASE "drain: {<<: {batch: 1, batch: 2}}\n", "drain.batch: is given twice"},
        {BASE "drain: {x-a: 1}\n", "unknown key \"x-a\" in drain"},
        {BASE "x-a: [[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[", "F:3: lists and groups are nested more than 32 deep"},
    };
    (void)state;
    EACH_SAME(same);
    EACH_REFUSED(refused);
}

/* N-063 */
static void aliases_beyond_the_limit_are_refused_at_once(void **state)
{
    struct buf text;
    (void)state;
    buf_init(&text, 0);
    buf_puts(&text, BASE "x-0: &a0 [x, x]\n");
    for (int i = 1; i < 80; i++) {
        buf_printf(&text, "x-%d: &a%d [*a%d, *a%d]\n", i, i, i - 1, i - 1);
        if (i == 14)
            assert_same(buf_slice(&text), BASE);
    }
    assert_null(parse(buf_slice(&text)));
    assert_string_equal(messages(), "F:18: aliases and merge keys expand to more than 4 MiB; use fewer of them\n");
    buf_fini(&text);
}

/* N-064 */
static void numbers_switches_and_atoms_have_several_spellings(void **state)
{
    static const char *const same[][2] = {
        {AUTH("secret: x, max_age_s: 1.2096e+06"), AUTH("secret: x, max_age_s: 1209600")},
        {BASE "drain: {batch: 4_000, delay_ms: 1e3, interval_ms: 20.0}\n",
         BASE "drain: {batch: 4000, delay_ms: 1000, interval_ms: 20}\n"},
        {BASE "log: {access: True}\nnode: {tls_check_host: no}\n",
         BASE "log: {access: true}\nnode: {tls_check_host: false}\n"},
        {SOCKET("check_origin: False"), SOCKET("check_origin: false")},
        {BASE "log:\n  level: :debug\nnode:\n  call_way: :spawn\n  name: :\"g@h\"\n",
         BASE "log: {level: debug}\nnode: {call_way: spawn, name: g@h}\n"},
        {SERVICE("service: :chat\n  nodes:\n  - :\"a@b\"\n  - :c@d"), SERVICE("service: chat\n  nodes: [a@b, c@d]")},
        {BASE "push:\n  allow:\n  - service: s\n    nodes:\n    - :a@b\n",
         BASE "push: {allow: [{service: s, nodes: [a@b]}]}\n"},
        {ARGS("[True, ':\"a@b\"', 1e+06, yes]"), ARGS("[true, \":a@b\", 1000000.0, \"yes\"]")},
        {BASE "push:\n  token: |\n    abc\n", BASE "push: {token: abc}\n"},
    };
    static const char *const refused[][2] = {
        {BASE "drain: {batch: 4.000}\n", "\"4.000\" is not a whole number"},
        {BASE "drain: {batch: 1.25e1}\n", "is not a whole number"},
        {BASE "drain: {batch: 1e999}\n", "is not a whole number"},
        {BASE "drain: {batch: 4__0}\n", "is not a whole number"},
        {BASE "drain: {batch: 1e6}\n", "1000000 is out of range"},
        {BASE "pubsub: {nodes: [:\"a@b\"]}\n", "a value that begins with a colon needs quotes"},
        {APP "listen:\n  port: 1\n  address: ::\n", "\"::\" needs quotes"},
        {APP "listen: {port: 1, address: all}\n", "\"::\", in quotes,"},
    };
    (void)state;
    EACH_SAME(same);
    EACH_REFUSED(refused);
}

static void put_utf16(struct buf *out, const char *ascii, bool big_endian)
{
    buf_puts(out, big_endian ? "\xfe\xff" : "\xff\xfe");
    for (const char *p = ascii; *p; p++)
        buf_add(out, big_endian ? (char[]){0, *p} : (char[]){*p, 0}, 2);
}

/* N-065 */
static void the_encodings_of_windows_are_read(void **state)
{
    static const char *const same[][2] = {
        {"\xef\xbb\xbf" BASE, BASE},
        {"# gr\xc3\xbc\xc3\x9f\r\n" BASE "# \xc3\xa9", BASE},
        {"---\n# Source: chart\n---\n" BASE "---\n", BASE},
    };
    (void)state;
    EACH_SAME(same);
    for (int big_endian = 0; big_endian < 2; big_endian++) {
        struct buf text = {0};
        put_utf16(&text, BASE, big_endian);
        assert_same(buf_slice(&text), BASE);
        buf_fini(&text);
    }
    assert_refused(BASE "node: {cookie: topsecret\xfc}\n",
                   "F:3: not YAML: invalid leading UTF-8 octet (save the file as UTF-8)");
    assert_refused("# gr\xfc\xdf\r\n" BASE, "F:1: not YAML: invalid leading UTF-8 octet (save the file as UTF-8)");
    assert_refused(BASE "log:\n  level:\xc2\xa0info\n  format: json\n", "no-break space");
    assert_refused(BASE "\x01", "F:3: not YAML: control characters");
}

/* Reads the bytes as a cookie file and as a secret file. */
static void assert_secret(struct slice bytes, const char *want, unsigned warnings)
{
    char path[] = "/tmp/beamgate_secret_XXXXXX", cookie[64];
    struct buf secret = {0};
    int fd = mkstemp(path);
    assert_int_equal(write(fd, bytes.ptr, bytes.len), bytes.len);
    close(fd);
    struct server_config *c = parse(SLICE_LIT(BASE));
    const struct config_overrides o = {.cookie_file = path};
    assert_int_equal(config_cookie(c, &o, "F", cookie, sizeof(cookie), &report), BG_OK);
    assert_int_equal(config_secret_file(path, &secret, &report), BG_OK);
    unlink(path);
    assert_string_equal(cookie, want);
    assert_slice_is(buf_slice(&secret), want);
    assert_int_equal(report.warnings, 2 * warnings);
    assert_true(!warnings || strstr(messages(), path));
    buf_fini(&secret);
    config_free(c);
}

/* N-066 */
static void unseen_bytes_of_a_secret_file_are_dropped_or_named(void **state)
{
    (void)state;
    assert_secret(SLICE_LIT("\xef\xbb\xbfxyz\r\n"), "xyz", 0);
    assert_secret(SLICE_LIT("xyz\n   \n\t"), "xyz", 0);
    assert_secret(SLICE_LIT("xyz \n"), "xyz ", 1);
    assert_secret(SLICE_LIT(" xyz"), " xyz", 1);
    assert_secret(SLICE_LIT("gr\xc3\xbcn\n"), "gr\xc3\xbcn", 0);
}

static void assert_secret_refused(struct slice bytes)
{
    char path[] = "/tmp/beamgate_secret_XXXXXX", cookie[64];
    struct buf secret = {0};
    int fd = mkstemp(path);
    assert_int_equal(write(fd, bytes.ptr, bytes.len), bytes.len);
    close(fd);
    struct server_config *c = parse(SLICE_LIT(BASE));
    const struct config_overrides o = {.cookie_file = path};
    assert_int_equal(config_cookie(c, &o, "F", cookie, sizeof(cookie), &report), BG_EINVAL);
    assert_int_equal(config_secret_file(path, &secret, &report), BG_EINVAL);
    unlink(path);
    assert_non_null(strstr(messages(), path));
    assert_non_null(strstr(messages(), "save it as UTF-8"));
    buf_fini(&secret);
    config_free(c);
}

/* N-066: read as bytes, such a file would be another secret than its owner sees. */
static void a_secret_file_in_another_encoding_is_refused(void **state)
{
    (void)state;
    assert_secret_refused(SLICE_LIT("gr\xfcn\n"));
    assert_secret_refused(SLICE_LIT("x\0y\0z\0"));
    for (int big_endian = 0; big_endian < 2; big_endian++) {
        struct buf text = {0};
        put_utf16(&text, "xyz\r\n", big_endian);
        assert_secret_refused(buf_slice(&text));
        buf_fini(&text);
    }
}

static int set_variables(void **state)
{
    (void)state;
    config_report_init(&report);
    return setenv("T_ONE", "1", 1) || setenv("T_EMPTY", "", 1) || setenv("T_SECRET", SECRET, 1) ||
           setenv("T_YAML", "[a: ${T_ONE}] # x", 1) || setenv("T_NULL", "null", 1) || setenv("T_LATIN", "\xfc", 1) ||
           setenv("T_CR", "4000\r", 1) || unsetenv("T_UNSET");
}

static int free_report(void **state)
{
    (void)state;
    config_report_fini(&report);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(variables_are_replaced_in_values),
        cmocka_unit_test(a_variable_that_cannot_be_replaced_is_an_error),
        cmocka_unit_test(only_a_doubtful_secret_gets_a_warning),
        cmocka_unit_test(an_empty_value_is_the_default_unless_that_opens_something),
        cmocka_unit_test(aliases_and_merge_keys_are_resolved),
        cmocka_unit_test(aliases_beyond_the_limit_are_refused_at_once),
        cmocka_unit_test(numbers_switches_and_atoms_have_several_spellings),
        cmocka_unit_test(the_encodings_of_windows_are_read),
        cmocka_unit_test(unseen_bytes_of_a_secret_file_are_dropped_or_named),
        cmocka_unit_test(a_secret_file_in_another_encoding_is_refused),
    };
    return cmocka_run_group_tests_name("config_forms", tests, set_variables, free_report);
}
