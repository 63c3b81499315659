/*
 * hosted_transport.c: a client's process on the application's node (H-066), for applications whose code treats the
 * transport as a process of its own node. It passes on what it gets; the client's own process stays the one that asks
 * to join.
 *
 * Its module is compiled by the node itself, from transport.erl, so that it fits every release of OTP.
 */
#include "cluster/dist/dist_send.h"
#include "hosted_internal.h"

extern const char transport_erl_start[], transport_erl_end[];

enum { START_MS = 600000 }; /* joins do not wait so long, but a process that was started must be known, to be ended */

bool transport_wanted(const struct guest *g)
{
    return strcmp(g->host->app->set->transport, "node") == 0;
}

/* ---- its module ---- */

/* Form i of the source: a line that does not begin with %. Empty: there are no more. */
static struct slice form(uint32_t i)
{
    const char *at = transport_erl_start;
    while (at < transport_erl_end) {
        const char *nl = memchr(at, '\n', (size_t)(transport_erl_end - at));
        struct slice line = slice_make(at, (size_t)((nl ? nl : transport_erl_end) - at));
        at = nl ? nl + 1 : transport_erl_end;
        if (line.len && line.ptr[0] != '%' && i-- == 0)
            return line;
    }
    return SLICE_NONE;
}

static uint32_t forms(void)
{
    uint32_t n = 0;
    while (form(n).len)
        n++;
    return n;
}

/* kept: the forms that have been read, then the tokens of the next one, or the module's code; each a term. */
struct kept {
    struct slice last;
    size_t before; /* where it begins */
};

static struct kept last_kept(const struct buf *kept)
{
    struct term_reader r = term_reader(buf_slice(kept));
    struct kept k = {SLICE_NONE, 0};
    while (!term_at_end(&r)) {
        k.before = kept->len - (size_t)(r.end - r.p);
        if (term_skip(&r, &k.last) != BG_OK)
            break;
    }
    return k;
}

/* For each form erl_scan:string(Text), then erl_parse:parse_form(Tokens); compile:forms(Forms); code:load_binary(...).
 */
bool transport_ask(struct app_node *n, struct buf *kept, uint32_t item, struct buf **out)
{
    uint32_t count = forms();
    char text[2048];
    if (item >= 2 * count + 2)
        return false;
    if (item < 2 * count && item % 2 == 0) {
        if ((*out = node_call(n, "erl_scan", "string", 1)))
            term_put_string(*out, slice_cstr(form(item / 2), text, sizeof(text)));
    } else if (item < 2 * count) {
        if ((*out = node_call(n, "erl_parse", "parse_form", 1)))
            term_put_raw(*out, last_kept(kept).last);
    } else if (item == 2 * count) {
        if ((*out = node_call(n, "compile", "forms", 1))) {
            term_put_list(*out, count);
            term_put_raw(*out, buf_slice(kept));
            term_put_nil(*out);
        }
    } else if ((*out = node_call(n, "code", "load_binary", 3))) {
        term_put_atom(*out, "beamgate_transport");
        term_put_string(*out, "beamgate_transport.erl");
        term_put_raw(*out, last_kept(kept).last);
    }
    return true;
}

/* {ok, Tokens, Line}, {ok, Form}, {ok, Module, Binary}, {module, Module}. */
const char *transport_take(struct buf *kept, uint32_t item, struct slice value)
{
    static const char cannot[] = "it cannot load the module that transport: node needs";
    uint32_t count = forms(), arity;
    struct term_reader r = term_reader(value);
    struct slice result;
    if (item == 2 * count + 1)
        return term_read_tagged(&r, "module", &arity) == BG_OK ? NULL : cannot;
    if (term_read_tagged(&r, "ok", &arity) != BG_OK || term_skip(&r, &result) != BG_OK)
        return cannot;
    if (item % 2 == 1)
        buf_truncate(kept, last_kept(kept).before); /* its tokens */
    if (item == 2 * count) {
        buf_reset(kept);
        if (term_skip(&r, &result) != BG_OK)
            return cannot;
    }
    term_put_raw(kept, result);
    return buf_ok(kept) ? NULL : cannot;
}

/* ---- its processes ---- */

struct slice transport_pid(const struct guest *g, uint8_t *room)
{
    struct buf out;
    if (!g->transport_pid.creation)
        return process_pid(g->h->o.processes, g->process, room);
    buf_init(&out, PROCESS_PID_MAX);
    guest_put_pid(&out, g, g->transport_pid);
    memcpy(room, out.data, out.len);
    size_t n = out.len;
    buf_fini(&out);
    return slice_make(room, n);
}

void transport_forget(struct guest *g)
{
    process_demonitor(g->h->o.processes, g->transport_monitor);
    g->transport_monitor = g->transport_call = HANDLE_NONE; /* the answer may be a process that has to be ended */
    g->transport_pid = (struct remote_pid){0};
}

static void on_started(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    struct app_node *n = owner;
    struct hosted *h = n->app->h;
    struct guest *g = slots_get(&h->guests, tag);
    struct term_reader r = term_reader(value);
    struct term_pid pid;
    if (!g || g->node != n || g->lost || g->transport_call == HANDLE_NONE) {
        if (outcome == CALL_RETURN)
            pid_exit(h, value, exit_kill);
        return;
    }
    g->transport_call = HANDLE_NONE;
    if (outcome == CALL_RETURN && term_read_pid(&r, &pid) == BG_OK) {
        g->transport_pid = (struct remote_pid){pid.id, pid.serial, pid.creation};
        g->transport_monitor = process_monitor(h->o.processes, g->process, node_link(g->node), value);
    }
    if (g->transport_monitor != HANDLE_NONE)
        hosted_joins_start(g);
    else
        guest_move(g);
}

void transport_start(struct guest *g)
{
    uint8_t room[PROCESS_PID_MAX];
    if (g->transport_call != HANDLE_NONE)
        return;
    struct buf *out = node_call(g->node, "erlang", "spawn", 3);
    if (out) {
        term_put_atom(out, "beamgate_transport");
        term_put_atom(out, "start");
        term_put_list(out, 1);
        term_put_raw(out, process_pid(g->h->o.processes, g->process, room));
        term_put_nil(out);
        g->transport_call = node_commit(g->node, START_MS, on_started, g->node, g->self);
    }
    if (g->transport_call == HANDLE_NONE)
        guest_move(g);
}

void transport_end(const struct guest *g)
{
    uint8_t room[PROCESS_PID_MAX];
    if (g->transport_pid.creation)
        pid_exit(g->h, transport_pid(g, room), exit_kill); /* it traps all others */
}

bool transport_watch(struct guest *g, struct slice channel)
{
    uint8_t room[PROCESS_PID_MAX];
    struct buf message;
    buf_init(&message, 0);
    term_put_tuple(&message, 2);
    term_put_atom(&message, "$monitor");
    term_put_raw(&message, channel);
    int rc = BG_ENOMEM;
    if (buf_ok(&message))
        rc = dist_send_pid(node_link(g->node), LINK_DATA, transport_pid(g, room), buf_slice(&message));
    buf_fini(&message);
    return rc == BG_OK;
}
