/*
 * member_watch.c: see member_watch.h.
 */
#include "member_watch.h"

#include "base/log.h"
#include "codec/term_pairs.h"

enum { REASON_SHOWN = 200 };

/*
 * The watcher reports the members that there are, and then each one that joins. Hidden members are gateways. While it
 * cannot subscribe, because the scope is not running or OTP 25.0 lacks the function, it looks every 100 ms.
 */
static const char WATCHER[] =
    "erlang:monitor(process, Gateway),"
    "Tell = fun(Members) ->"
    "  Skipped = [node() | erlang:nodes(hidden)],"
    "  [erlang:send(Gateway, {member, G, node(P)}, [noconnect])"
    "   || {G, P} <- Members, not lists:member(node(P), Skipped)] "
    "end,"
    "All = fun() ->"
    "  try [{G, P} || G <- pg:which_groups(Scope), P <- pg:get_members(Scope, G)] catch error:_ -> [] end "
    "end,"
    "Listen = fun Next() ->"
    "  receive"
    "    {'DOWN', _, _, Gateway, _} -> exit(normal);"
    "    {'DOWN', _, _, _, _} -> ok;"
    "    {_, join, Group, Pids} -> Tell([{Group, P} || P <- Pids]), Next();"
    "    _ -> Next()"
    "  end "
    "end,"
    "Watch = fun Look(Known) ->"
    "  Monitor = erlang:monitor(process, Scope),"
    "  Subscribed = try pg:monitor_scope(Scope) of _ -> true catch _:_ -> false end,"
    "  Now = All(),"
    "  Tell(Now -- Known),"
    "  Subscribed andalso Listen(),"
    "  erlang:demonitor(Monitor, [flush]),"
    "  receive {'DOWN', _, _, Gateway, _} -> ok after 100 -> Look(Now) end "
    "end,"
    "Watch([]).";

static void put_bindings(const struct remote_script *s, struct buf *out)
{
    const struct member_watch *w = container_of(s, struct member_watch, script);
    term_put_list(out, 2);
    prop_key(out, "Gateway");
    node_put_pid(w->self, out, w->receiver);
    prop_atom(out, "Scope", w->scope);
    term_put_nil(out);
}

static void warn(const struct dist_link *l, const char *why, struct slice value)
{
    struct buf text;
    buf_init(&text, 0);
    if (value.len)
        term_inspect(value, &text, REASON_SHOWN);
    log_limited(LOG_WARNING, "server", "a node cannot report new members of PubSub",
                "node=%s reason=\"%s\" value=%s hint=\"%s\"", log_text(dist_link_node(l)), why,
                log_text(buf_slice(&text)), "broadcasts of a node that lives for under a second may be lost unnoticed");
    buf_fini(&text);
}

void member_watch_init(struct member_watch *w, struct cluster *cluster, struct remote_calls *calls)
{
    w->script = (struct remote_script){cluster, calls, WATCHER, put_bindings, warn};
    buf_init(&w->links, 0);
}

void member_watch_fini(struct member_watch *w)
{
    remote_calls_forget(w->script.calls, &w->script);
    buf_fini(&w->links);
}

void member_watch_start(struct member_watch *w, const struct dist_link *l)
{
    const handle_t link = dist_link_handle(l);
    size_t unused = w->links.len; /* The place of a link that has ended is taken again. */
    for (size_t at = 0; at < w->links.len; at += sizeof(link)) {
        handle_t other;
        memcpy(&other, w->links.data + at, sizeof(other));
        if (other == link)
            return;
        if (!cluster_link_by_handle(w->script.cluster, other))
            unused = at;
    }
    if (unused < w->links.len)
        memcpy(w->links.data + unused, &link, sizeof(link));
    else
        buf_add(&w->links, &link, sizeof(link));
    if (unused < w->links.len)
        remote_script_start(&w->script, l);
    else
        warn(l, "no memory", SLICE_NONE);
}

bool member_watch_read(struct slice msg, struct slice *group, struct slice *node)
{
    struct term_reader r = term_reader(msg);
    uint32_t arity;
    return term_read_tagged(&r, "member", &arity) == BG_OK && arity == 3 && term_read_atom(&r, group) == BG_OK &&
           term_read_atom(&r, node) == BG_OK;
}
