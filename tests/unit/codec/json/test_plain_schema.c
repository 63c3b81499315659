/* test_plain_schema.c: the forms of the OpenAPI document. The texts have ' for ", and @X for a reference to X. */
#include "unit.h"

#include "codec/json/plain_schema.h"

#define NUL "{'type':'null'}"
#define TEXT "{'type':'string'}"
#define INTEGER "{'type':'integer'}"
#define INT64 "{'type':'integer','format':'int64'}"
#define WORD(w) "{'type':'string','enum':['" w "']}"
#define ANY_OF(list) "{'anyOf':[" list "]}"
#define ARRAY(items) "{'type':'array','items':" items "}"
#define EXACTLY(list) "'anyOf':[" list "],'allOf':[" ANY_OF(list) "]"
#define MAP "{'type':'object','additionalProperties':true}"
#define CAT "{'type':'object','properties':{'is':" WORD("cat") ",'friend':" ANY_OF("@C,@D") "},'required':['is']}"
#define DOG "{'type':'object','properties':{'is':" WORD("dog") ",'age':" INTEGER "},'required':['is','age']}"

#define MAYBE ANY_OF("@D," NUL)
#define LIST ARRAY(ANY_OF("@L," ARRAY(TEXT)))

static const char named[] = "{'C':" CAT ",'D':" DOG ",'R':" WORD("admin") ",'M':" MAYBE ",'L':" LIST "}";

static void put_json(struct buf *out, const char *text)
{
    for (; *text; text++) {
        if (*text == '@')
            buf_printf(out, "{\"$ref\":\"#/components/schemas/%c\"}", *++text);
        else
            buf_putc(out, *text == '\'' ? '"' : *text);
    }
}

static struct slice find(const void *ctx, struct slice name)
{
    return json_member(buf_slice(ctx), name);
}

/* With NULL the schema must stay as it is. */
static void expect_of(bool is_named, const char *schema, const char *plain)
{
    struct buf names = {0}, input = {0}, wanted = {0}, got = {0};
    put_json(&names, named);
    put_json(&input, schema);
    put_json(&wanted, plain ? plain : schema);
    if (is_named)
        plain_schema_put_named(&got, buf_slice(&input), &(struct schema_names){find, &names});
    else
        plain_schema_put(&got, buf_slice(&input), &(struct schema_names){find, &names});
    buf_putc(&wanted, '\0');
    buf_putc(&got, '\0');
    assert_string_equal(got.data, wanted.data);
    buf_fini(&names);
    buf_fini(&input);
    buf_fini(&wanted);
    buf_fini(&got);
}

static void expect(const char *schema, const char *plain)
{
    expect_of(false, schema, plain);
}

static void numbers_have_a_format(void **state)
{
    (void)state;
    expect(ARRAY(INTEGER), ARRAY(INT64));
    expect("{'type':['number','null']}", "{'type':['number','null'],'format':'double'}");
    expect("{'type':'integer','minimum':1,'maximum':99}",
           "{'type':'integer','minimum':1,'maximum':99,'format':'int32'}");
    expect("{'type':'integer','minimum':0,'maximum':2147483648}",
           "{'type':'integer','minimum':0,'maximum':2147483648,'format':'int64'}");
}

static void null_is_a_second_type(void **state)
{
    (void)state;
    expect("{'anyOf':[" TEXT "," NUL "],'default':'a'}", "{'type':['string','null'],'default':'a'}");
    expect(ANY_OF(NUL "," WORD("a")), "{'type':['string','null'],'enum':['a',null]}");
    expect(ANY_OF(ARRAY(INTEGER) "," NUL), "{'type':['array','null'],'items':" INT64 "}");
    expect(ANY_OF("@C," NUL), "{'oneOf':[@C," NUL "]}");
    expect(ANY_OF("@M," NUL), "@M");
}

static void alternatives_of_one_kind_are_merged(void **state)
{
    (void)state;
    expect(ANY_OF("@R," WORD("guest")), "{'type':'string','enum':['admin','guest']}");
    expect(ANY_OF("{'type':'string','format':'date'}," WORD("never")), TEXT);
    expect(ANY_OF(INTEGER ",{'type':'number'}"), "{'type':'number','format':'double'}");
    expect(ANY_OF(ARRAY(TEXT) "," ARRAY(NUL)), ARRAY("{'type':['string','null']}"));
}

static void several_kinds_are_one_of_with_the_string_first(void **state)
{
    (void)state;
    expect(ANY_OF(NUL "," INTEGER "," TEXT), "{'oneOf':[" TEXT "," INT64 "," NUL "]}");
    expect("{'type':['boolean','string']}", "{'oneOf':[" TEXT ",{'type':'boolean'}]}");
    expect(ANY_OF(TEXT ",@D"), "{'oneOf':[@D," TEXT "]}");
}

static void objects_list_their_properties_also_if_they_are_recursive(void **state)
{
    (void)state;
    expect(ANY_OF("@C,@D"), "{'type':'object','properties':{'is':{'type':'string','enum':['cat','dog']},'friend':{},"
                            "'age':" INT64 "},'required':['is']," EXACTLY("@C,@D") "}");
    expect(ANY_OF("@M," MAP), "{'oneOf':[{'type':'object','properties':{'is':{},'age':{}},'required':[],"
                              "'additionalProperties':true," EXACTLY("@M," MAP) "}," NUL "]}");
}

static void data_and_what_has_no_plainer_form_stay(void **state)
{
    (void)state;
    expect("{'type':'object','properties':{'anyOf':" TEXT ",'type':{}},'default':" ANY_OF(INTEGER "," NUL) "}", NULL);
    expect(ANY_OF("@L," ARRAY(TEXT)), NULL);
    expect(ANY_OF("@X," TEXT), NULL);
    expect("{'type':['array','object']}", NULL);
}

static void a_component_is_one_of_only_with_a_scalar_first(void **state)
{
    (void)state;
    expect_of(true, ANY_OF("@C,@D," NUL), NULL);
    expect_of(true, ANY_OF("@C," NUL), NULL);
    expect_of(true, ANY_OF(MAP "," TEXT), NULL);
    expect_of(true, ANY_OF(WORD("a") "," INTEGER), ANY_OF(WORD("a") "," INT64));
    expect_of(true, ANY_OF(ARRAY(TEXT) "," INTEGER), ANY_OF(ARRAY(TEXT) "," INT64));
    expect_of(true, ANY_OF(INTEGER "," TEXT), "{'oneOf':[" TEXT "," INT64 "]}");
    expect_of(true, ARRAY(ANY_OF("@C," NUL)), ARRAY("{'oneOf':[@C," NUL "]}"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(numbers_have_a_format),
        cmocka_unit_test(null_is_a_second_type),
        cmocka_unit_test(alternatives_of_one_kind_are_merged),
        cmocka_unit_test(several_kinds_are_one_of_with_the_string_first),
        cmocka_unit_test(objects_list_their_properties_also_if_they_are_recursive),
        cmocka_unit_test(a_component_is_one_of_only_with_a_scalar_first),
        cmocka_unit_test(data_and_what_has_no_plainer_form_stay),
    };
    return cmocka_run_group_tests_name("plain_schema", tests, NULL, NULL);
}
