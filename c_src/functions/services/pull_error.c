/* pull_error.c: says in words why a node could not be pulled from. */
#include "config_pull.h"

#include "base/text.h"

#include <stdio.h>

void pull_inspect_outcome(enum term_shown how, enum call_outcome outcome, struct slice value, struct buf *out)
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

/* Reads {error, Text} if Beamgate.Service has written the text, which names code and holds no secret (F-200). */
static bool read_expose_fault(struct slice value, struct slice *text)
{
    struct term_reader r = term_reader(value);
    return term_read_tagged_of(&r, "error", 2) && term_read_binary(&r, text) == BG_OK &&
           slice_begins(*text, SLICE_LIT("@expose: "));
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
    pull_inspect_outcome(how, p->s->error_kind, value, &b);
    slice_cstr(buf_slice(&b), error, PULL_ERROR_MAX);
    buf_fini(&b);
}

void pull_fail(struct node_pull *p, const char *what, enum call_outcome outcome, struct slice value)
{
    struct pulled_service *s = p->s;
    if (!s->error[0] || !pull_is_away(outcome) || pull_is_away(s->error_kind)) {
        s->error_kind = outcome;
        put_error(p, what, TERM_SHOWN, value, s->error);
        put_error(p, what, TERM_SHOWN_SHAPE, value, s->logged_error);
    }
    pull_end(p, PULL_FAILED);
}

const char *pull_hint(const struct pulled_service *s)
{
    switch (s->error_kind) {
    case CALL_RETURN:
        return "the function must return {:ok, list of FunConfig}, and not too many";
    case CALL_EXIT:
    case CALL_ABSENT:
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
