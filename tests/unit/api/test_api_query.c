/* test_api_query.c: a query gives the arguments that a body would, or says why it is ambiguous. */
#include "unit.h"

#include "c_src/api/api_query.h"
#include "c_src/api/api_request.h"
#include "term_text.h"

static const char types[] =
    "%{\"s\" => :string, \"n\" => :num, \"b\" => :boolean, \"ids\" => :list_num, \"tags\" => :list_string, "
    "\"m\" => :map, \"any\" => :any, \"token\" => :string, \"user\" => :string}";

/* An expectation that is no object is a part of the message. */
static void expect(const struct socket_config *socket, const char *query, const char *expected)
{
    struct buf term = {0};
    struct buf out = {0};
    struct fun_config_reasons why;
    struct err e;
    struct slice config =
        config_term(&term, "arg_types", types, "arg_orders", ":map", "check_permission", "{:arg, \"user\"}", NULL);
    struct fun_config *fc = fun_config_from_term(config, SLICE_NONE, &why);
    assert_non_null(fc);
    int rc = api_query_read(slice_str(query), fc, socket, &out, &e);
    buf_putc(&out, '\0');
    if (expected[0] == '{' ? rc != BG_OK || strcmp((const char *)out.data, expected) != 0
                           : rc != BG_EINVAL || !strstr(e.text, expected))
        fail_msg("%s gives %s", query, rc == BG_OK ? (const char *)out.data : e.text);
    fun_config_unref(fc);
    buf_fini(&term);
    buf_fini(&out);
}

static void values_are_read_by_their_types(void **state)
{
    static const char *const cases[][2] = {
        {"", "{}"},
        {"&&s=&", "{\"s\":\"\"}"},
        {"s=007&n=-1.5e3&b=true", "{\"s\":\"007\",\"n\":-1.5e3,\"b\":true}"},
        {"%73=a+b%2B%22%C3%A9%0A=", "{\"s\":\"a b+\\\"\xc3\xa9\\n=\"}"},
        {"s=null&n=null", "{\"s\":\"null\",\"n\":null}"},
        {"n=007&b=yes", "{\"n\":\"007\",\"b\":\"yes\"}"},
        {"n=1,\"s\":2", "{\"n\":\"1,\\\"s\\\":2\"}"},
        {"ids=1&s=x&ids[]=2&tags=a,b&ids%5B%5D=3", "{\"ids\":[1,2,3],\"s\":\"x\",\"tags\":[\"a,b\"]}"},
        {"ids=[]&tags[]=[]", "{\"ids\":[],\"tags\":[\"[]\"]}"},
        {"tags=[a]", "{\"tags\":[\"[a]\"]}"},
        {"m={\"a\":[1]}&any=\"1\"", "{\"m\":{\"a\":[1]},\"any\":\"1\"}"},
        {"other=1", "{\"other\":\"1\"}"},
        {"version=1.0.0&traceparent=x&user=42", "{}"},
        {"token=secret&args.token=mine&args.n=1", "{\"token\":\"mine\",\"n\":1}"},
        {"s=a&s=a", "s is ambiguous: it comes more than once"},
        {"n=1&args.n=2", "n is ambiguous"},
        {"token=secret", "token is ambiguous: the gateway reads it too"},
        {"tags=[\"a\"]", "tags is ambiguous"},
        {"ids=[]&ids=1", "ids is ambiguous"},
        {"ids=1&ids=[]", "ids is ambiguous"},
        {"m[a]=1", "m[a] has brackets"},
        {"s[]=1", "s[] has brackets"},
        {"ids=1&ids[0]=1", "ids[0] has brackets"},
        {"any=word", "any must be JSON"},
        {"b", "b has no equals sign"},
        {"s=%ff", "s is not percent-encoded UTF-8"},
        {"ids=1&s=100%", "s is not percent-encoded UTF-8"},
    };
    const struct auth_method method = {.type = AUTH_JWT, .param = "token"};
    const struct socket_config socket = {.user_id_param = "user", .auth = &method, .auth_count = 1};
    (void)state;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
        expect(&socket, cases[i][0], cases[i][1]);
}

static void other_names_belong_to_a_connect_function(void **state)
{
    const struct auth_method method = {.type = AUTH_REMOTE};
    (void)state;
    expect(&(struct socket_config){.auth = &method, .auth_count = 1}, "api_key=k&n=1", "{\"n\":1}");
}

static void entity_tags_are_compared_weakly(void **state)
{
    (void)state;
    assert_true(api_has_etag(SLICE_LIT("\"a\", W/\"b\""), SLICE_LIT("\"b\"")));
    assert_true(api_has_etag(SLICE_LIT("*"), SLICE_LIT("\"b\"")));
    assert_false(api_has_etag(SLICE_LIT("\"bb\", b"), SLICE_LIT("\"b\"")));
    assert_false(api_has_etag(SLICE_NONE, SLICE_LIT("\"b\"")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_are_read_by_their_types),
        cmocka_unit_test(other_names_belong_to_a_connect_function),
        cmocka_unit_test(entity_tags_are_compared_weakly),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
