/*
 * node_json.c: asks a node for JSON, and has the module that makes it loaded when the node lacks it.
 */
#include "functions/rules/node_json.h"

#include "base/node_code.h"
#include "codec/json/json.h"
#include "codec/term/term.h"

extern const struct node_module beamgate_json, beamgate_docs;

/* A node that has to compile must load the compiler first. */
#define LOAD_US UINT64_C(10000000)

handle_t node_json_ask(const struct call_ops *ops, struct slice node, const struct node_json_call *call,
                       enum node_json_step *step)
{
    static const char *const kinds[] = {[NODE_JSON_PAYLOAD] = "payload",
                                        [NODE_JSON_RESULT] = "result",
                                        [NODE_JSON_DOCS] = "docs",
                                        [NODE_JSON_ARGUMENTS] = "arguments"};
    const struct node_module *m = call->kind >= NODE_JSON_DOCS ? &beamgate_docs : &beamgate_json;
    enum call_outcome why;
    struct buf *out = *step == NODE_JSON_LOADING
                          ? NULL
                          : ops->begin(ops->ctx, node, slice_str(m->name), SLICE_LIT("encode"), 2, &why);
    /* A function that was undefined a moment ago cannot be called, so a refusal also leads to the loader. */
    if (!out && *step != NODE_JSON_LOADED) {
        *step = NODE_JSON_LOADING;
        return ops->load(ops->ctx, node, m, call->timeout_us + LOAD_US, call->done, call->owner, call->tag);
    }
    if (!out)
        return HANDLE_NONE;
    term_put_atom(out, kinds[call->kind]);
    if (call->kind == NODE_JSON_RESULT)
        term_put_list(out, call->count);
    buf_add_slice(out, call->terms);
    if (call->kind == NODE_JSON_RESULT && call->count > 0)
        term_put_nil(out);
    return ops->commit(ops->ctx, call->timeout_us, call->done, call->owner, call->tag);
}

/* The module returns a binary of JSON, or {:error, reason}. */
static int read_answer(struct slice value, struct slice *json, struct err *e)
{
    struct term_reader answer = term_reader(value);
    struct slice text;
    if (term_read_tagged_of(&answer, "error", 2) && term_read_binary(&answer, &text) == BG_OK) {
        char reason[sizeof(e->text)];
        return err_set(e, BG_EINVAL, 0, "%s", slice_cstr(text, reason, sizeof(reason)));
    }
    if (term_read_binary(&answer, &text) == BG_OK) {
        struct json_reader reader = json_reader(text);
        if (json_value(&reader, &json_limits_checked, json, NULL) == BG_OK && json_finish(&reader, NULL) == BG_OK)
            return BG_OK;
    }
    return err_set(e, BG_EINVAL, 0, "the node's JSON library did not return valid JSON");
}

/* The loader has not seen the application's values, so its reason has none. */
static int cannot_load(struct slice reason, struct err *e)
{
    char shown[60];
    struct buf text;
    buf_init(&text, 0);
    term_inspect(reason, &text, sizeof(shown));
    slice_cstr(buf_slice(&text), shown, sizeof(shown));
    buf_fini(&text);
    return err_set(e, BG_EINVAL, 0, "the node cannot load the module for structs and documentation: %s", shown);
}

int node_json_read(enum call_outcome outcome, struct slice value, enum node_json_step *step, struct slice *json,
                   struct err *e)
{
    bool failed = outcome == CALL_EXIT || outcome == CALL_ABSENT;
    if ((*step == NODE_JSON_FIRST && failed) || (*step == NODE_JSON_LOADING && outcome == CALL_RETURN)) {
        *step = failed ? NODE_JSON_LOADING : NODE_JSON_LOADED;
        return BG_EMORE;
    }
    if (*step == NODE_JSON_LOADING && (failed || outcome == CALL_BADRPC))
        return cannot_load(value, e);
    if (failed)
        return err_set(e, BG_EINVAL, 0, "the gateway's module has failed on the node");
    if (outcome != CALL_RETURN)
        return err_set(e, BG_EINVAL, 0, "the node has not answered");
    return read_answer(value, json, e);
}
