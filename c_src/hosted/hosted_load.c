/*
 * hosted_load.c: has the gateway's module loaded into a node of an application, and starts a collector there.
 */
#include "cluster/otp/node_loader.h"
#include "node.h"

extern const struct node_module beamgate_host;
extern const struct node_script beamgate_start_collector;

enum { BATCH_OVERHEAD = 8 * 1024 * 1024, LOAD_US = 30000000 };

/* The script answers by a message. Without one, the node is asked again after a while. */
static void on_spawned(void *owner, uint64_t tag, enum call_outcome outcome, struct slice value)
{
    (void)owner, (void)tag, (void)outcome, (void)value;
}

static void on_loaded(void *owner, uint64_t pid, enum call_outcome outcome, struct slice value)
{
    struct app_node *n = owner;
    const struct hosted_options *o = &n->app->h->o;
    uint8_t room[PROCESS_PID_MAX];
    struct buf args;
    if (pid != n->pid || !value.len)
        return;
    buf_init(&args, 0);
    term_put_raw(&args, process_pid(o->processes, n->pid, room));
    term_put_tagged(&args, outcome == CALL_RETURN ? "ok" : "error", 2);
    term_put_raw(&args, value);
    term_put_uint(&args, o->max_packet_bytes > 2 * BATCH_OVERHEAD ? o->max_packet_bytes - BATCH_OVERHEAD
                                                                  : o->max_packet_bytes / 2);
    if (buf_ok(&args))
        node_script_spawn(o->calls, slice_str(n->at.name), &beamgate_start_collector, buf_slice(&args), LOAD_US,
                          on_spawned, owner, 0);
    buf_fini(&args);
}

void load_begin(struct app_node *n, const struct dist_link *l)
{
    node_load(n->app->h->o.calls, dist_link_node(l), &beamgate_host, LOAD_US, on_loaded, n, n->pid);
}
