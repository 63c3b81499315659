/*
 * fuzz_typed_error.c: any checked term as what a function returns or raises, with typed_errors. The client gets one
 * Response, which is valid JSON and has a code if it is an error.
 */
#include "unit.h"

#include "base/log.h"
#include "fake_world.h"
#include "fuzz.h"

static struct fake_world world;

static void typed(struct gateway_options *o)
{
    o->set.typed_errors = TOGGLE_ON;
}

static void run(enum call_outcome outcome, struct slice value)
{
    struct slice json;
    fake_world_init(&world, typed);
    fake_function(&world, "f", "");
    fake_request(&world, "\"1\"", "{\"service\":\"svc\",\"request_type\":\"f\",\"request_id\":\"r\"}");
    world.call[0].open = false;
    world.call[0].done(world.call[0].owner, world.call[0].tag, outcome, value);
    for (uint32_t i = 1; i < world.calls; i++)
        fake_answer(&world, i, CALL_RETURN, "\"[404]\"");
    assert_always(world.frames == 2);
    struct json_reader reader = json_reader(slice_str(strchr(world.frame[0], '{')));
    assert_always(json_value(&reader, &json_limits_checked, &json, NULL) == BG_OK);
    assert_always(json_kind(json_member(json, SLICE_LIT("error"))) == JSON_NULL ||
                  json_kind(json_member(json, SLICE_LIT("code"))) == JSON_STRING);
    fake_world_fini(&world);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t used;
    if (term_check(data, size, TERM_DEPTH_DEFAULT, &used, NULL) != BG_OK)
        return 0;
    log_set_level(LOG_ERROR);
    run(CALL_RETURN, slice_make(data, used));
    run(CALL_EXIT, slice_make(data, used));
    return 0;
}
