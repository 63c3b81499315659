/*
 * facts.h: what the gateway knows of itself. Whoever tells about it (Observer, Diagnostics, `beamgate ctl`, /ready, the
 * log) reads it here, so that all say the same.
 */
#ifndef BEAMGATE_FACTS_H
#define BEAMGATE_FACTS_H

#include "base/loop_meter.h"
#include "cluster/dist/cluster.h"
#include "cluster/otp/process_table.h"
#include "cluster/otp/remote_call.h"
#include "config/config.h"
#include "edge/edge.h"
#include "functions/request/request.h"
#include "functions/rules/config_db.h"
#include "functions/rules/config_failed.h"
#include "functions/rules/rate_limiter.h"
#include "functions/services/config_puller.h"
#include "functions/services/config_receiver.h"
#include "functions/services/function_check.h"
#include "hosted/hosted.h"
#include "messaging/relay/relay.h"
#include "pages/pages.h"

/* The parts, for reading. Until the gateway has started some are NULL; so are those that a test does without. */
struct facts {
    const struct server_config *config; /* of the start */
    const struct server_config *live;   /* the newest, for options that a reload can change */
    const struct node_identity *self;
    const struct metrics *metrics;
    const struct loop_meter *loop_meter;
    const struct timers *timers;
    struct cluster *cluster;
    const struct seen_nodes *seen; /* what discovery has seen */
    struct process_table *processes;
    struct remote_calls *calls;
    struct edge *edge;
    struct fleet *fleet; /* NULL: the gateway is in none */
    struct health *health;
    const struct activity *activity;
    struct hosted *hosted; /* NULL: no application is configured */
    struct pages *pages;   /* NULL: none of them has `pages` */
    struct gateway *gateway;
    const struct node_registry *nodes;
    struct rate_limiter *limiter; /* NULL: switched off */
    struct config_db *db;
    struct config_failed *failed;
    const struct function_checks *checks;
    struct config_puller *puller;
    struct config_receiver *receiver;
    const struct offer_store *offers;
    const struct relay *relay;
    uint64_t started_us;
    uint64_t started_wall_ms; /* the same since 1970 */
    uint32_t max_connections; /* as configured, or fewer by the limit of open files */
    bool ready;               /* it was, so it stays so until it drains or stands aside */
    bool is_dialling;         /* whether a new gateway's first round of dials still lasts (N-8950) */
    bool draining;
    bool is_cut_off; /* no way to nodes that may be sound; see server/fleet/cut_off.h */
    bool misses_logouts; /* the nodes have more PubSubs than the gateway joins by itself (B-8701) */
};

uint64_t facts_uptime_us(const struct facts *f);

/* Whether there is something to serve. reason: what is missing, also when it is ready without it; "" when nothing is.
 * NULL: nobody wants to know. */
bool facts_ready(const struct facts *f, char *reason, size_t size);
/* Returns why other gateways would serve this one's clients better, or NULL: it is cut off, or another has its name. */
const char *facts_stands_aside(const struct facts *f);
/* Appends to such a reason why a pattern has no node, if one has none and the cause is known. What does not fit is cut.
 * The text may name a node, so it is for operators only. */
void facts_add_cause(const struct facts *f, char *reason, size_t size);
/* The services of the configuration that were never loaded, by name, appended to text; what does not fit is cut.
 * Returns how many. */
uint32_t facts_missing_services(const struct facts *f, char *text, size_t size);
/* Whether clients are refused for want of nodes: an application has none that is ready, or a list of nodes has nothing but
 * patterns that no node matches. The reason of facts_ready() says which. */
bool facts_lacks_nodes(const struct facts *f);
/* Whether a node of the set is not connected, and likely has another cookie. */
bool facts_doubts_cookie(const struct facts *f, const struct node_set *nodes);
/* After a start some patience is due, for epmd and for services that are slow to answer. */
bool facts_patient(const struct facts *f);

#endif
