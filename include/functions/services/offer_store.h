/*
 * offer_store.h: the one way by which a service's list of FunConfigs, pulled or pushed, gets into the store, and the
 * one rule for when those functions have lost their node.
 */
#ifndef BEAMGATE_OFFER_STORE_H
#define BEAMGATE_OFFER_STORE_H

#include "base/call.h"
#include "base/timers.h"
#include "functions/rules/config_offer.h"

struct function_checks;
struct telemetry;

/* So many FunConfigs are checked, stored or removed in one turn of the loop. That takes about a millisecond. */
enum { OFFER_SLICE = 100 };

/* What the puller and the receiver share. Its owner fills it, and keeps it and all that it points to. */
struct offer_store {
    struct call_ops call;
    struct config_db *db;
    struct config_failed *failed;
    struct metrics *metrics;
    const struct mfa_rules *rules;  /* NULL: the deny list alone */
    struct telemetry *telemetry;    /* NULL: no events */
    struct function_checks *checks; /* NULL: no check that the functions exist */
};

/* Begins an offer whose service, source and origin are set. config_offer_step() continues it. It returns what
 * config_offer_begin() does. */
int offer_store_begin(const struct offer_store *store, struct config_offer *offer, struct slice list) MUST_CHECK;
/* Ends an offer that has been taken: it evicts surplus versions and tells telemetry. With has_changed, the functions
 * that the service names are looked for on its nodes. */
void offer_store_end(const struct offer_store *store, const struct config_offer *offer, bool has_changed);

/* Returns whether the node is connected and not stopping. If it is not connected, it is dialled. */
bool offer_store_node_serves(const struct offer_store *store, struct slice node);

/* Returns whether the node is known to be away. A node that nobody has dialled yet is not. */
typedef bool node_away_fn(const void *ctx, struct slice node);
/* Returns whether the FunConfig lists its nodes, and all of them are away. */
bool offer_lacks_node(const struct fun_config *fc, node_away_fn *is_away, const void *ctx);

#endif
