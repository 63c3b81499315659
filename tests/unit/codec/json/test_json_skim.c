/* test_json_skim.c: the request id in a payload that is too long to be read (E-020). */
#include "codec/json/json_skim.h"
#include "term_text.h"

static void the_member_is_found_or_not(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        const char *value; /* NULL: none */
    } rows[] = {
        {"{\"id\":\"r1\"}]", "\"r1\""},
        {" { \"a\" : 1 , \"id\" : 17 , \"id\": 18}", "17"},
        {"{\"a\":{\"id\":1},\"b\":[\"id\",{}],\"id\":2}", "2"},
        {"{\"a\":\"}\\\",\\\"id\\\":1\\\\\",\"id\":2}", "2"},
        {"{\"\\u0069d\":3}", "3"},
        {"{\"a key that is longer than any id\":1,\"id\":4", "4"},
        {"{\"a\":no JSON,\"id\":5}", "5"},
        {"{\"a\":1},{\"b\":0,\"id\":1}", NULL},
        {"{\"a\":\"id\"}", NULL},
        {"{\"id\":\"\xff\"}", NULL},
        {"{\"id\":\"cut", NULL},
        {"{\"id\" 1}", NULL},
        {"{\"id\":", NULL},
        {"{\"a\":\"\\", NULL},
        {"[\"id\",1]", NULL},
        {"", NULL},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct slice found = json_skim(slice_str(rows[i].text), SLICE_LIT("id"));
        if (rows[i].value ? !slice_is(found, rows[i].value) : found.ptr != NULL)
            fail_msg("%s gives %.*s", rows[i].text, (int)found.len, found.ptr ? found.ptr : "");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_member_is_found_or_not)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
