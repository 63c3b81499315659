/*
 * fuzz_arg_shape.c: the input is a JSON array of a node's shape and a client's value. With each declared type, the
 * schema is valid JSON, and terms that have passed the check are whole and pass it again unchanged.
 */
#include "unit.h"

#include "fake_world.h"
#include "functions/rules/arg_shape.h"
#include "functions/rules/json_schema.h"
#include "fuzz.h"

static const struct args_limits limits = {3000, 1000, 1000, {.max_depth = 64}};

static bool is_json(struct slice text)
{
    struct json_reader reader = json_reader(text);
    return json_value(&reader, &json_limits_checked, &text, NULL) == BG_OK && json_finish(&reader, NULL) == BG_OK;
}

static void on_place(void *ctx, struct slice path, struct slice words)
{
    (void)ctx;
    assert_always(path.len > 1 && words.len > 0);
}

static void check(const struct fun_config *fc, struct slice parameters, struct slice args)
{
    struct buf schema = {0}, terms = {0}, again = {0}, message = {0}, details = {0};
    struct arg_shapes *shapes = arg_shapes_new(fc, parameters);
    struct slice wrong;
    uint32_t count;
    size_t used;
    json_schema_put_args(&schema, fc, parameters, &limits, false);
    assert_always(is_json(buf_slice(&schema)));
    buf_reset(&schema);
    json_schema_put_tool_args(&schema, fc, parameters);
    assert_always(is_json(buf_slice(&schema)));
    assert_always(!shapes->of[0].shape || arg_shape_each_place(shapes->of[0].shape, SLICE_LIT("a"), on_place, NULL));
    if (args_build(fc, args, &limits, &terms, &count, &message) == BG_OK) {
        if (arg_shapes_check(shapes, fc, args.len % 2 == 1, &terms, &message, &wrong, &details) == BG_OK) {
            assert_always(term_check(terms.data, terms.len, TERM_DEPTH_DEFAULT, &used, NULL) == BG_OK &&
                          used == terms.len);
            buf_add_slice(&again, buf_slice(&terms));
            assert_always(arg_shapes_check(shapes, fc, false, &again, &message, &wrong, NULL) == BG_OK);
            assert_always(slice_eq(buf_slice(&again), buf_slice(&terms)));
        } else {
            assert_always(message.len > 0 && is_json(buf_slice(&details)));
        }
    }
    struct buf *const all[] = {&schema, &terms, &again, &message, &details};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++)
        buf_fini(all[i]);
    arg_shapes_free(shapes);
}

static const struct config_db *functions(void)
{
    static const char *const types[] = {":any",
                                        ":num",
                                        ":string",
                                        ":list",
                                        ":list_map",
                                        ":list_string",
                                        ":map",
                                        "[type: :any, allow_nil?: true, default_value: [1, 2]]",
                                        "[type: :map, required: [\"a\"], accept: [\"a\", \"b\"]]"};
    static struct fake_world world;
    char name[8], fields[128];
    if (world.db)
        return world.db;
    fake_world_init(&world, NULL);
    for (unsigned i = 0; i < 2 * ARRAY_SIZE(types); i++) {
        (void)snprintf(name, sizeof(name), "f%u", i);
        (void)snprintf(fields, sizeof(fields), ", arg_types: %%{\"a\" => %s}, arg_orders: %s", types[i / 2],
                       i % 2 ? ":map" : "[\"a\"]");
        fake_function(&world, name, fields);
    }
    return world.db;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct json_reader reader = json_reader(slice_make(data, size));
    struct json_iter it;
    struct slice both, key, shape, value;
    struct buf args = {0};
    const struct fun_config *fc;
    if (json_value(&reader, &(struct json_limits){.max_depth = 32}, &both, NULL) != BG_OK ||
        json_kind(both) != JSON_ARRAY)
        return 0;
    json_iter_init(&it, both);
    if (!json_iter_next(&it, &key, &shape) || !json_iter_next(&it, &key, &value))
        return 0;
    buf_printf(&args, "{\"a\":%.*s}", (int)value.len, value.ptr);
    for (size_t pos = 0; (fc = config_db_next(functions(), &pos)) != NULL;)
        check(fc, both, buf_slice(&args));
    buf_fini(&args);
    return 0;
}
