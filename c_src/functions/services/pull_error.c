/* pull_error.c: explains to the operator why pulling the FunConfigs from a node has failed. */
#include "config_pull.h"

#include "base/text.h"
#include "functions/rules/function_name.h"

#include <stdio.h>

/* Appends why a call failed, as the library prints the reason of a badrpc. */
static void inspect_outcome(enum term_shown how, enum call_outcome outcome, struct slice value, struct buf *out)
{
    static const char *const constant[] = {
        [CALL_TIMEOUT] = ":timeout", [CALL_NODEDOWN] = ":nodedown",   [CALL_UNREAD] = ":unread",
        [CALL_BUSY] = ":busy",       [CALL_CONNECTING] = ":nodedown", [CALL_ABSENT] = ":undef"};
    if ((size_t)outcome < ARRAY_SIZE(constant) && constant[outcome]) {
        buf_puts(out, constant[outcome]);
        return;
    }
    if (outcome == CALL_EXIT)
        buf_puts(out, "{:EXIT, ");
    if (value.len > 0)
        term_inspect_as(how, value, out, PULL_INSPECT_MAX);
    if (outcome == CALL_EXIT)
        buf_putc(out, '}');
}

/* If the value is {error, Text} from Beamgate.Service, sets *text and returns true. Such a text only names code and
 * holds no secret, so it may be shown in full (F-200). */
static bool read_expose_fault(struct slice value, struct slice *text)
{
    struct term_reader r = term_reader(value);
    return term_read_tagged_of(&r, "error", 2) && term_read_binary(&r, text) == BG_OK &&
           slice_begins(*text, SLICE_LIT("@expose: "));
}

/* Returns whether the call failed because the supporter, the function that returns the FunConfigs, does not exist. The
 * reason is then {undef, [{Module, Function, _, _} | _]}. The names are compared, because the supporter may itself have
 * called something that is undefined. */
static bool is_supporter_undefined(const struct service_config *c, enum call_outcome outcome, struct slice reason)
{
    struct term_reader r = term_reader(reason);
    struct slice module, function;
    uint32_t frames = 0;
    if (outcome != CALL_EXIT || !term_read_tagged_of(&r, "undef", 2) || term_read_list(&r, &frames) != BG_OK ||
        frames == 0)
        return false;
    bool is_frame =
        term_read_tuple_of(&r, 4) && term_read_atom(&r, &module) == BG_OK && term_read_atom(&r, &function) == BG_OK;
    return is_frame && slice_eq(module, c->module) && slice_eq(function, c->function);
}

static struct export_query supporter_of(const struct node_pull *p)
{
    const struct service_config *c = &p->s->config;
    return (struct export_query){
        .node = p->node, .module = c->module, .function = c->function, .arity = (int)p->args.count};
}

/* Fetches the exports of the supporter's module in the background, to find out whether it has another arity. No pull
 * waits for them. They are in the cache by the time the retry fails, half a second later. */
static void fetch_supporter_exports(struct export_waiter *waiter)
{
    const struct node_pull *p = container_of(waiter, struct node_pull, supporter_waiter);
    struct export_query q = supporter_of(p);
    waiter->fn = fetch_supporter_exports;
    q.waiter = waiter;
    (void)node_exports_find(p->s->o->exports, &q);
}

/* Appends the reason for a failed pull. If the supporter function exists with another arity, the text says so, and how
 * to fix the configuration (S-7100). */
static void put_reason(const struct node_pull *p, enum term_shown how, struct slice value, struct buf *out)
{
    const struct export_query q = supporter_of(p);
    const int arity = p->s->supporter_arity;
    if (!p->s->has_wrong_arity) {
        inspect_outcome(how, p->s->error_kind, value, out);
        return;
    }
    function_name_put(out, q.module, q.function);
    buf_printf(out, "/%d does not exist, but %.*s/%d does; give the service's args %d value%s", q.arity,
               (int)q.function.len, q.function.ptr, arity, arity, arity == 1 ? "" : "s");
}

static void put_error(const struct node_pull *p, const char *what, enum term_shown how, struct slice value,
                      char error[PULL_ERROR_MAX])
{
    struct slice text;
    if (p->s->error_kind == CALL_RETURN && value.len > 0 && read_expose_fault(value, &text)) {
        snprintf(error, PULL_ERROR_MAX, "%.*s: %.*s", (int)p->node.len, p->node.ptr, (int)text.len, text.ptr);
        return;
    }
    struct buf b;
    buf_init(&b, PULL_ERROR_MAX - 1);
    buf_printf(&b, "%.*s: %s", (int)p->node.len, p->node.ptr, what);
    put_reason(p, how, value, &b);
    slice_cstr(buf_slice(&b), error, PULL_ERROR_MAX);
    buf_fini(&b);
}

void pull_fail(struct node_pull *p, const char *what, enum call_outcome outcome, struct slice value)
{
    struct pulled_service *s = p->s;
    const struct export_query supporter = supporter_of(p);
    bool is_undefined = is_supporter_undefined(&s->config, outcome, value);
    if (!s->error[0] || !pull_is_away(outcome) || pull_is_away(s->error_kind)) {
        s->error_kind = outcome;
        s->has_wrong_arity =
            is_undefined && node_exports_has_other_arity(s->o->exports, &supporter, &s->supporter_arity);
        put_error(p, what, TERM_SHOWN, value, s->error);
        put_error(p, what, TERM_SHOWN_SHAPE, value, s->logged_error);
    }
    if (is_undefined)
        fetch_supporter_exports(&p->supporter_waiter);
    pull_end(p, PULL_FAILED);
}

const char *pull_hint(const struct pulled_service *s)
{
    switch (s->error_kind) {
    case CALL_RETURN:
        if (s->config.otp_apps.len)
            return "is its application still starting? Else correct what the reason names, or otp_app and nodes";
        return "the function must return {:ok, list of FunConfig}, and not too many";
    case CALL_EXIT:
    case CALL_ABSENT:
        if (s->has_wrong_arity)
            return "correct services[].args, and run beamgate ctl reload";
        return "is its application still starting? Else the function does not exist or raised: check module, function "
               "and args. The log hides an exception's message; beamgate ctl services shows it";
    case CALL_TIMEOUT:
        return "the function took longer than the pull timeout";
    case CALL_NODEDOWN:
    case CALL_CONNECTING:
        if (s->nodes_function && s->nodes->count == 0)
            return "a connected node must have the nodes function, and see the service's nodes: see "
                   "discovery.nodes and node.connect_services";
        if (s->supporters.listed->patterns_count > 0)
            return "no connected node both matches and has the supporter: see beamgate ctl nodes, and "
                   "check module and function";
        return "start the node or correct its name; it is asked at once when it comes up";
    case CALL_BUSY:
        return "the call did not reach the node: the link was lost or is full, or the node is at its process limit";
    case CALL_UNREAD:
        return "the node's answer was too large or could not be read";
    default:
        return "the node answered with an error of its own";
    }
}
