/*
 * node_json.c: see node_json.h.
 */
#include "functions/rules/node_json.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/map.h"
#include "codec/json.h"
#include "codec/term.h"

/* The text of node_docs_source goes on with that of node_json_source, whose encoders it needs. */
__asm__(".pushsection .rodata\n"
        ".global node_docs_source\n"
        "node_docs_source:\n"
        ".incbin \"erl_src/node_docs.exs\"\n"
        ".global node_json_source\n"
        "node_json_source:\n"
        ".incbin \"erl_src/node_json.exs\"\n"
        ".byte 0\n"
        ".popsection\n");
extern const char node_json_source[], node_docs_source[];

/* A node that has never compiled anything must load the compiler first. */
#define COMPILE_US UINT64_C(10000000)

/* The agent makes calls that arrive together wait for one compilation. */
static const char loader[] =
    "Agent.start(fn -> nil end, name: name, hibernate_after: 1000)\n"
    "source = String.replace(source, [\"Beamgate.NodeJson\", \"Beamgate.NodeDocs\"], inspect(name))\n"
    "load = fn _ -> :erlang.module_loaded(name) or Code.compile_string(source, \"node_json.exs\") != [] end\n"
    "Agent.update(name, load, :infinity)\n"
    "name.encode(kind, value)\n";

static const char *source_of(const struct node_json_call *call)
{
    return call->kind == NODE_JSON_DOCS ? node_docs_source : node_json_source;
}

static struct slice module_name(const struct node_json_call *call)
{
    static const uint64_t key[2] = {0, 0};
    static char names[2][64];
    bool docs = call->kind == NODE_JSON_DOCS;
    char *name = names[docs];
    if (!name[0]) {
        uint64_t hash = hash_keyed(key, source_of(call), strlen(source_of(call)));
        (void)snprintf(name, sizeof(names[0]), "Elixir.Beamgate.Node%s.V%016" PRIx64, docs ? "Docs" : "Json", hash);
    }
    return slice_str(name);
}

static void put_kind(struct buf *out, const struct node_json_call *call)
{
    static const char *const kinds[] = {
        [NODE_JSON_PAYLOAD] = "payload", [NODE_JSON_RESULT] = "result", [NODE_JSON_DOCS] = "docs"};
    term_put_atom(out, kinds[call->kind]);
}

static void put_value(struct buf *out, const struct node_json_call *call)
{
    if (call->kind == NODE_JSON_RESULT)
        term_put_list(out, call->count);
    buf_add_slice(out, call->terms);
    if (call->kind == NODE_JSON_RESULT && call->count > 0)
        term_put_nil(out);
}

static void put_variable(struct buf *out, const char *name)
{
    term_put_tagged(out, name, 2);
}

/* These are the arguments of Code.eval_string/2. */
static void put_loader(struct buf *out, const struct node_json_call *call)
{
    term_put_text(out, loader);
    term_put_list(out, 4);
    put_variable(out, "kind");
    put_kind(out, call);
    put_variable(out, "value");
    put_value(out, call);
    put_variable(out, "name");
    term_put_atom_slice(out, module_name(call));
    put_variable(out, "source");
    term_put_text(out, source_of(call));
    term_put_nil(out);
}

handle_t node_json_ask(const struct call_ops *ops, struct slice node, const struct node_json_call *call,
                       bool *with_source)
{
    enum call_outcome why;
    struct buf *out = *with_source ? NULL : ops->begin(ops->ctx, node, module_name(call), SLICE_LIT("encode"), 2, &why);
    if (out) {
        put_kind(out, call);
        put_value(out, call);
        return ops->commit(ops->ctx, call->timeout_us, call->done, call->owner, call->tag);
    }
    /* A function that was undefined a moment ago cannot be called, so a refusal also leads here. */
    out = ops->begin(ops->ctx, node, SLICE_LIT("Elixir.Code"), SLICE_LIT("eval_string"), 2, &why);
    if (!out)
        return HANDLE_NONE;
    *with_source = true;
    put_loader(out, call);
    return ops->commit(ops->ctx, call->timeout_us + COMPILE_US, call->done, call->owner, call->tag);
}

/* The module returns a binary of JSON, or {:error, reason}. */
static int read_answer(struct term_reader *answer, struct slice *json, struct err *e)
{
    struct slice text;
    if (term_read_tagged_of(answer, "error", 2) && term_read_binary(answer, &text) == BG_OK) {
        char reason[sizeof(e->text)];
        return err_set(e, BG_EINVAL, 0, "%s", slice_cstr(text, reason, sizeof(reason)));
    }
    if (term_read_binary(answer, &text) == BG_OK) {
        struct json_reader reader = json_reader(text);
        if (json_value(&reader, &json_limits_checked, json, NULL) == BG_OK && json_finish(&reader, NULL) == BG_OK)
            return BG_OK;
    }
    return err_set(e, BG_EINVAL, 0, "the node's JSON library did not return valid JSON");
}

int node_json_read(enum call_outcome outcome, struct slice value, bool *with_source, struct slice *json, struct err *e)
{
    struct term_reader answer = term_reader(value);
    bool failed = outcome == CALL_EXIT || outcome == CALL_ABSENT;
    if (failed && !*with_source) {
        *with_source = true;
        return BG_EMORE;
    }
    if (failed)
        return err_set(e, BG_EINVAL, 0, "the node cannot encode structs: it must run Elixir and have its compiler");
    if (outcome != CALL_RETURN)
        return err_set(e, BG_EINVAL, 0, "the node was asked to encode structs and has not answered");
    /* Code.eval_string/2 returns {value, binding}. */
    if (*with_source && !term_read_tuple_of(&answer, 2))
        return err_set(e, BG_EINVAL, 0, "the node's answer about structs cannot be read");
    return read_answer(&answer, json, e);
}
