/*
 * rpc_api.h: the functions that other nodes may call here by the names they have on an Elixir gateway (S-008), in
 * groups: each gets what it works with, and nothing else. What it gets must outlive the table that it is joined to.
 *
 * To add a function: write it in the file of its module and add a row there. A function given arguments of a wrong kind
 * answers as the BEAM does: error:function_clause. Nothing here may wait: what takes longer is started and answered
 * with ok, or answered later (rpc_later.h).
 */
#ifndef BEAMGATE_RPC_API_H
#define BEAMGATE_RPC_API_H

#include "base/list.h"
#include "cluster/otp/process_table.h"
#include "cluster/otp/rpc_later.h"
#include "config/config.h"
#include "functions/rules/rate_limiter.h"
#include "functions/services/config_receiver.h"

/* The store of functions and what fills it. */
struct config_api {
    struct config_db *db;
    struct config_failed *failed;
    struct config_puller *puller;
    struct config_receiver *receiver;
    const struct mfa_rules *rules; /* NULL: the deny list alone */
    struct telemetry *telemetry;   /* NULL: no events are made */
    struct rpc_later *later;       /* for large pushes */
    struct offer_store *offers;    /* NULL: none */
    bool refuses_pushes;           /* push.enabled is false */
};
struct rpc_group rpc_config_db(struct config_api *a);
struct rpc_group rpc_config_failed(struct config_api *a);
struct rpc_group rpc_config_puller(struct config_api *a);
struct rpc_group rpc_config_receiver(struct config_api *a);
struct rpc_group rpc_json_config(struct config_api *a);

struct limiter_api {
    struct rate_limiter *limiter; /* NULL: switched off */
    const struct timers *timers;
    struct telemetry *telemetry;        /* NULL: no events are made */
    const struct server_config *config; /* says who may change limits */
    const struct server_config *const *live;
};
struct rpc_group rpc_rate_limiter(struct limiter_api *a);

struct relay_groups;

struct relay_api {
    struct relay_groups *groups;
    const struct server_config *config; /* says whether nodes may speak without being members */
    struct timers *timers;
    struct rpc_later *later;
    struct list infos; /* private: of large groups, which are still being written */
};
struct rpc_group rpc_relay(struct relay_api *a);
/* Before rpc_later_free(). Who still waits is forgotten. */
void rpc_relay_end(struct relay_api *a);

/* Text for the caller's screen, made of what functions of the table answer. */
struct print_api {
    const struct rpc_table *table;
    const struct node_identity *self;
    struct cluster *cluster;
    struct process_table *processes;
    struct timers *timers;
    struct rpc_later *later;
    struct remote_calls *calls;      /* reaches a screen through the caller's node */
    struct diagnostics *diagnostics; /* asks the other nodes */
    struct list waiting;             /* private: pages that wait to be made, or for a screen */
};
struct rpc_group rpc_print(struct print_api *a);
/* Before rpc_later_free(). Who still waits is forgotten. */
void rpc_print_end(struct print_api *a);

/* The node itself, and what can be asked about its modules and functions. */
struct node_api {
    const struct node_identity *self;
    const struct cluster *cluster;
    const struct process_table *processes;
    const struct rpc_table *table;
};
struct rpc_group rpc_node(struct node_api *a);

struct facts;

/* The time, the host, and the numbers and switches of the configuration. */
struct rpc_group rpc_system(struct facts *f);

/* The rules that requests go through, for a Request and a FunConfig that the caller hands over. */
struct rules_api {
    const struct facts *facts;
    const struct mfa_rules *rules;
};
struct rpc_group rpc_rules(struct rules_api *a);

/* library_servers.c: the processes that an Elixir gateway registers, which pass requests on to the table. */
struct library_servers {
    const struct rpc_table *table;
    struct process_table *processes;
    struct metrics *metrics;
};
/* They end with the process table. BG_ELIMIT, BG_EEXIST or BG_ENOMEM. */
int library_servers_start(struct library_servers *s) MUST_CHECK;

#endif
