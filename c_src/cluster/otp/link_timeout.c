/*
 * link_timeout.c: see link_timeout.h. It takes two calls on each link: os:type/0, because the number of a raw socket
 * option means something else on each system, and then net_kernel:setopts/2. Then the guard is started.
 */
#include "cluster/otp/link_timeout.h"

#include "base/log.h"
#include "codec/term_pairs.h"

enum {
    LINUX_IPPROTO_TCP = 6,
    LINUX_TCP_USER_TIMEOUT = 18,
    USER_TIMEOUT_MS = 5000,
    SEND_TIMEOUT_MS = 4000, /* OTP 25 waits twice as long on a TLS link */
    REASON_SHOWN = 200
};
#define CALL_US UINT64_C(30000000)

/*
 * The guard ends the node's own attempts to reach a lost gateway as soon as they suspend a sender, which a send with
 * nosuspend reveals. Only its stack tells such an attempt from the handshake of a gateway that comes back. The guard
 * looks every 10 ms, and ends when the link is back or after 1,000 looks that found nothing to do.
 */
static const char GUARD[] = "Abort = fun() ->"
                            "  {ok, pending} = net_kernel:node_info(Gateway, state),"
                            "  nosuspend = erlang:send({beamgate_guard, Gateway}, probe, [nosuspend, noconnect]),"
                            "  {ok, Owner} = net_kernel:node_info(Gateway, owner),"
                            "  {backtrace, Stack} = erlang:process_info(Owner, backtrace),"
                            "  {_, _} = binary:match(Stack, [<<\":do_setup\">>, <<\":handshake_we_started\">>]),"
                            "  erlang:exit(Owner, shutdown)"
                            "end,"
                            "Watch = fun Look(Idle) ->"
                            "  receive after 10 -> ok end,"
                            "  case Idle >= 1000 orelse lists:member(Gateway, erlang:nodes(connected)) of"
                            "    true -> ok;"
                            "    false -> Look(try Abort() of _ -> 0 catch error:_ -> Idle + 1 end)"
                            "  end "
                            "end,"
                            "erlang:monitor_node(Gateway, true),"
                            "receive {nodedown, Gateway} -> Watch(0) end.";

static void warn(const struct dist_link *l, const char *why, struct slice value)
{
    struct buf text;
    buf_init(&text, 0);
    if (value.len)
        term_inspect(value, &text, REASON_SHOWN);
    log_limited(LOG_WARNING, "cluster", "cannot set a timeout on the node's side of the link",
                "node=%s reason=\"%s\" value=%s hint=\"%s\"", log_text(dist_link_node(l)), why,
                log_text(buf_slice(&text)), "if this gateway freezes or loses its network, that node may stall");
    buf_fini(&text);
}

static void call(struct link_timeout *t, const struct dist_link *l, const char *module, const char *function,
                 const struct buf *args, call_done_fn *done)
{
    if (!buf_ok(args) || remote_call(t->calls, dist_link_node(l), CALL_REX, module, function, buf_slice(args), CALL_US,
                                     done, t, dist_link_handle(l)) == HANDLE_NONE)
        warn(l, "no room for the call", SLICE_NONE);
}

static void put_bindings(const struct remote_script *s, struct buf *out)
{
    term_put_list(out, 1);
    prop_atom(out, "Gateway", container_of(s, struct link_timeout, guard)->self->name);
    term_put_nil(out);
}

static void on_set(void *owner, uint64_t link, enum call_outcome outcome, struct slice value)
{
    struct link_timeout *t = owner;
    const struct dist_link *l = cluster_link_by_handle(t->cluster, link);
    struct term_reader reason = term_reader(value);
    /* Another gateway has no such function, and never waits for a link. */
    if (!l || outcome == CALL_NODEDOWN || (outcome == CALL_EXIT && term_read_tagged_of(&reason, "undef", 2)))
        return;
    if (outcome == CALL_RETURN && term_is_atom(value, "ok"))
        remote_script_start(&t->guard, l);
    else if (outcome == CALL_TIMEOUT)
        link_timeout_set(t, l);
    else
        warn(l, "net_kernel:setopts/2 has failed", value);
}

/* Linux ends the connection when data stays unacknowledged, or the window closed, for this long. Any progress restarts
 * that time, so a slow gateway keeps its link. */
static void put_user_timeout(struct buf *out)
{
    /* This is little-endian. A big-endian kernel reads a negative number, which it refuses. */
    static const uint8_t ms[4] = {USER_TIMEOUT_MS & 0xff, USER_TIMEOUT_MS >> 8};
    term_put_list(out, 1);
    term_put_tagged(out, "raw", 4);
    term_put_uint(out, LINUX_IPPROTO_TCP);
    term_put_uint(out, LINUX_TCP_USER_TIMEOUT);
    term_put_binary(out, slice_make(ms, sizeof(ms)));
    term_put_nil(out);
}

/* The BEAM itself closes the socket when one write waits for this long. */
static void put_send_timeout(struct buf *out)
{
    term_put_list(out, 2);
    prop_key(out, "send_timeout");
    term_put_uint(out, SEND_TIMEOUT_MS);
    prop_atom(out, "send_timeout_close", "true");
    term_put_nil(out);
}

static bool is_linux(struct slice os_type)
{
    struct term_reader r = term_reader(os_type);
    return term_read_tagged_of(&r, "unix", 2) && term_read_is_atom(&r, "linux");
}

static void on_os_type(void *owner, uint64_t link, enum call_outcome outcome, struct slice value)
{
    struct link_timeout *t = owner;
    const struct dist_link *l = cluster_link_by_handle(t->cluster, link);
    if (l && outcome == CALL_TIMEOUT)
        link_timeout_set(t, l);
    if (!l || outcome != CALL_RETURN) /* A gateway of 0.1.0 may lack this function. */
        return;
    struct buf args;
    buf_init(&args, 0);
    term_put_list(&args, 2);
    term_put_atom(&args, t->self->name);
    if (is_linux(value))
        put_user_timeout(&args);
    else
        put_send_timeout(&args);
    term_put_nil(&args);
    call(t, l, "net_kernel", "setopts", &args, on_set);
    buf_fini(&args);
}

void link_timeout_set(struct link_timeout *t, const struct dist_link *l)
{
    struct dist_link_stats stats;
    t->guard = (struct remote_script){t->cluster, t->calls, GUARD, put_bindings, warn};
    dist_link_stats(l, &stats);
    if (dist_link_is_hidden(l) && !stats.outgoing)
        return;
    struct buf args;
    buf_init(&args, 0);
    term_put_nil(&args);
    call(t, l, "os", "type", &args, on_os_type);
    buf_fini(&args);
}
