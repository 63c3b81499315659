/* stray_calls.c: see stray_calls.h. People mistype a module once or twice, but a library repeats its calls. */
#include "ops/rpc/stray_calls.h"

#include "base/log.h"
#include "base/text.h"
#include "cluster/dist/dist_link.h"

enum { WARNING_AT = 5, WINDOW_US = 600 * 1000 * 1000 };

static bool has_module(const struct rpc_table *table, struct slice module)
{
    for (size_t i = 0; i < table->count; i++)
        if (slice_is(module, table->entries[i].module))
            return true;
    return false;
}

/* LiveDashboard asks the node that it shows for its repos, whenever the page for Ecto is opened. */
static bool is_of_dashboard(const struct rpc_call *call)
{
    return slice_is(call->module, "Elixir.Ecto.Repo") && slice_is(call->function, "all_running");
}

/* Observer and remote shells are hidden nodes, or probe for Erlang modules. A function that is missing from one of the
 * gateway's own modules was meant for the gateway. */
static bool is_stray(const struct rpc_table *table, const struct rpc_call *call)
{
    const bool is_from_visible_node = call->link && !dist_link_is_hidden(call->link);
    const bool is_foreign = slice_begins(call->module, SLICE_LIT("Elixir.")) && !has_module(table, call->module);
    return is_from_visible_node && is_foreign && !is_of_dashboard(call);
}

void stray_calls_note(struct stray_calls *stray, const struct rpc_table *table, const struct rpc_call *call,
                      uint64_t now_us)
{
    if (!is_stray(table, call))
        return;
    if (stray->count == 0 || now_us - stray->since_us > WINDOW_US)
        *stray = (struct stray_calls){.since_us = now_us};
    if (++stray->count == WARNING_AT)
        log_warning("cluster", "a node keeps calling a module that a gateway does not have, and those calls fail",
                    "node=%s module=%s hint=\"%s\"", log_text(dist_link_node(call->link)), log_text(call->module),
                    "a library may take the gateway for one of your nodes; see docs/cluster.md");
}
