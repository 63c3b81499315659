/*
 * rpc_json_config.c: PhoenixGenApi.JsonConfig over rpc (F-140..F-144): example requests of the registered functions, as
 * FunConfig structs, as a map, or as JSON for an API client to import.
 *
 * Options that are functions cannot run here. They are refused with the library's message for an invalid option.
 */
#include "ops/rpc/rpc_api.h"

#include <stdlib.h>

#include "codec/term/term_pairs.h"
#include "codec/term/transcode.h"
#include "rpc_request.h"

/* More examples than these would hold the loop too long. */
enum { EXAMPLES_MAX = 2000 };

/* ArgumentError "WHAT: inspect(term)" (F-143). */
static enum rpc_outcome refuse(struct buf *out, const char *what, struct slice term)
{
    enum { SHOWN = 1000 };
    struct buf text;
    buf_init(&text, 0);
    buf_printf(&text, "invalid %s: ", what);
    term_inspect(term, &text, SHOWN);
    enum rpc_outcome outcome = rpc_argument_error(out, buf_slice(&text));
    buf_fini(&text);
    return outcome;
}

/* RPC_RETURN when the options can be used, else how the function ends. They may be empty. */
static enum rpc_outcome check_options(struct slice options, struct buf *out)
{
    struct slice value;
    if (!rpc_option(options, "descriptions", &value))
        return RPC_ERROR;
    if (value.ptr && term_kind(value) != TERM_MAP && !term_is_nil(value))
        return refuse(out, "descriptions option", value);
    if (rpc_option(options, "arg_values", &value) && value.ptr && term_kind(value) != TERM_MAP && !term_is_nil(value))
        return refuse(out, "arg_values option", value);
    return RPC_RETURN;
}

/* What the map under an option has for a request type; ptr NULL: nothing. */
static struct slice option_for(struct slice options, const char *option, struct slice request_type)
{
    struct slice map, key, value, text;
    uint32_t n;
    if (!rpc_option(options, option, &map) || !map.ptr)
        return SLICE_NONE;
    struct term_reader r = term_reader(map);
    if (term_read_map(&r, &n) != BG_OK)
        return SLICE_NONE;
    for (; n > 0 && term_skip(&r, &key) == BG_OK && term_skip(&r, &value) == BG_OK; n--)
        if (term_kind(key) == TERM_BINARY && term_text(key, &text) && slice_eq(text, request_type))
            return value;
    return SLICE_NONE;
}

/* ---- one example --------------------------------------------------------------------------------------- */

/* Each declared argument has its default unless that is nil or false, else "" (F-141). Several arguments without an
 * order cannot be passed, so there are none (F-054). */
static void put_args(struct buf *out, const struct fun_config *fc)
{
    bool ordered = fc->order_map || fc->order_count > 0 || fc->args_count == 1;
    term_put_map(out, ordered ? fc->args_count : 0);
    for (uint32_t i = 0; ordered && i < fc->args_count; i++) {
        struct slice fallback = fc->args[i].default_term;
        term_put_binary(out, fc->args[i].name);
        if (fallback.ptr && !term_is_nil(fallback) && !term_is_atom(fallback, "false"))
            term_put_raw(out, fallback);
        else
            term_put_text(out, "");
    }
}

/* "key" => the option of that name. */
static void put_option(struct buf *out, struct slice options, const char *key, const char *fallback)
{
    struct slice value;
    term_put_text(out, key);
    if (rpc_option(options, key, &value) && value.ptr)
        term_put_raw(out, value);
    else
        term_put_text(out, fallback);
}

/* Appends two terms: the key "get_user - Description", and the example. */
static void put_example(struct buf *out, const struct fun_config *fc, struct slice options)
{
    struct slice given = option_for(options, "descriptions", fc->request_type), description;
    struct slice args = option_for(options, "arg_values", fc->request_type);
    struct buf key;
    buf_init(&key, 0);
    buf_add_slice(&key, fc->request_type);
    buf_puts(&key, " - ");
    buf_add_slice(&key, given.ptr && term_text(given, &description) ? description : fc->request_type);
    term_put_binary(out, buf_slice(&key));
    buf_fini(&key);

    term_put_map(out, 2);
    put_option(out, options, "event", "phoenix_gen_api");
    term_put_text(out, "data");
    term_put_map(out, 7);
    put_option(out, options, "user_id", "user_1");
    put_option(out, options, "device_id", "device_1");
    put_option(out, options, "request_id", "request_1");
    term_put_text(out, "request_type");
    term_put_binary(out, fc->request_type);
    term_put_text(out, "service");
    term_put_binary(out, fc->service);
    term_put_text(out, "version");
    term_put_optional(out, fc->version);
    term_put_text(out, "args");
    if (args.ptr)
        term_put_raw(out, args);
    else
        put_args(out, fc);
}

static enum rpc_outcome export_single(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct slice options = call->argc > 1 ? call->argv[1] : SLICE_NONE;
    enum rpc_outcome outcome = check_options(options, out);
    (void)ctx;
    if (outcome != RPC_RETURN)
        return outcome;
    struct fun_config *fc = rpc_read_fun_config(call->argv[0], out);
    if (!fc)
        return RPC_ERROR;
    term_put_tuple(out, 2);
    put_example(out, fc, options);
    fun_config_unref(fc);
    return RPC_RETURN;
}

/* ---- many ---------------------------------------------------------------------------------------------- */

/* The configs come sorted by service, type and version. This keeps the last version of each type (F-142) if it is
 * enabled and of a wanted service, and returns how many these are. wanted ptr NULL: all services. */
static size_t keep_wanted(struct fun_config **all, size_t count, struct slice wanted)
{
    size_t n = 0;
    for (size_t i = 0; i < count; i++) {
        bool last = i + 1 == count || !slice_eq(all[i]->service, all[i + 1]->service) ||
                    !slice_eq(all[i]->request_type, all[i + 1]->request_type);
        if (last && !all[i]->disabled && (!wanted.ptr || rpc_names_service(wanted, all[i]->service)))
            all[n++] = all[i];
    }
    return n;
}

/* Two services may have types of one name. A map has the later one. */
static void put_examples(struct buf *out, struct fun_config **all, size_t count, struct slice options)
{
    struct term_list_mark m = term_map_open(out);
    for (size_t i = 0; i < count; i++) {
        size_t later = i + 1;
        while (later < count && !slice_eq(all[i]->request_type, all[later]->request_type))
            later++;
        if (later < count)
            continue;
        put_example(out, all[i], options);
        m.count++;
    }
    term_map_close(out, &m);
}

static enum rpc_outcome put_json(struct buf *out, struct fun_config **all, size_t count, struct slice options)
{
    struct buf map, json;
    struct err e = {0};
    enum rpc_outcome outcome = RPC_RETURN;
    buf_init(&map, 0);
    buf_init(&json, 0);
    put_examples(&map, all, count, options);
    if (buf_ok(&map) && term_to_json(buf_slice(&map), &json, NULL, &e) == BG_OK)
        term_put_binary(out, buf_slice(&json));
    else
        outcome = rpc_argument_error(out, slice_str(e.text[0] ? e.text : "out of memory"));
    buf_fini(&map);
    buf_fini(&json);
    return outcome;
}

static enum rpc_outcome export_wanted(const struct config_api *a, struct slice wanted, struct slice options,
                                      struct buf *out)
{
    struct slice format;
    size_t count;
    enum rpc_outcome outcome = check_options(options, out);
    if (outcome != RPC_RETURN || !rpc_option(options, "format", &format))
        return outcome;
    struct fun_config **all = config_db_sorted(a->db, SLICE_NONE, &count);
    count = all ? keep_wanted(all, count, wanted) : 0;
    if (!format.ptr || term_is_atom(format, "structs")) {
        struct term_list_mark m = term_list_open(out);
        for (; m.count < count; m.count++)
            fun_config_put_term(all[m.count], out);
        term_list_close(out, &m);
    } else if (count > EXAMPLES_MAX) {
        outcome = rpc_argument_error(out, SLICE_LIT("more than 2000 functions: ask for one service at a time"));
    } else if (term_is_atom(format, "map")) {
        put_examples(out, all, count, options);
    } else {
        outcome = term_is_atom(format, "json") ? put_json(out, all, count, options) : refuse(out, "format", format);
    }
    free((void *)all);
    return outcome;
}

/* export_service/1,2 take a service; generate/1,2 also take a list of them. */
static enum rpc_outcome export_services(void *ctx, const struct rpc_call *call, struct buf *out)
{
    struct term_reader r = term_reader(call->argv[0]);
    struct slice text;
    uint32_t n;
    if (!term_text(call->argv[0], &text) && !(slice_is(call->function, "generate") && term_read_list(&r, &n) == BG_OK))
        return RPC_ERROR;
    return export_wanted(ctx, call->argv[0], call->argc > 1 ? call->argv[1] : SLICE_NONE, out);
}

static enum rpc_outcome export_all(void *ctx, const struct rpc_call *call, struct buf *out)
{
    return export_wanted(ctx, SLICE_NONE, call->argc > 0 ? call->argv[0] : SLICE_NONE, out);
}

#define JSON_CONFIG "Elixir.PhoenixGenApi.JsonConfig"

struct rpc_group rpc_json_config(struct config_api *a)
{
    static const struct rpc_entry entries[] = {
        {JSON_CONFIG, "generate", 1, export_services},       {JSON_CONFIG, "generate", 2, export_services},
        {JSON_CONFIG, "export_service", 1, export_services}, {JSON_CONFIG, "export_service", 2, export_services},
        {JSON_CONFIG, "export_single", 1, export_single},    {JSON_CONFIG, "export_single", 2, export_single},
        {JSON_CONFIG, "export_all", 0, export_all},          {JSON_CONFIG, "export_all", 1, export_all},
    };
    return (struct rpc_group){entries, ARRAY_SIZE(entries), a};
}
