/*
 * dashboard.h: answers Phoenix LiveDashboard with what Observer is told (docs/observer.md). The dashboard calls a
 * private module of its own on the chosen node, so the gateway has that module.
 */
#ifndef BEAMGATE_DASHBOARD_H
#define BEAMGATE_DASHBOARD_H

#include "cluster/otp/rpc_later.h"
#include "ops/observer/observer.h"

struct dashboard;

/* Both are borrowed, and must be there whenever the loop turns. NULL without memory. */
struct dashboard *dashboard_new(struct observer *o, struct rpc_later *later) MUST_CHECK;
/* Drops the lists that are under way without an answer. Before the timers go. NULL is fine. */
void dashboard_free(struct dashboard *d);

/* The functions that LiveDashboard calls. */
struct rpc_group rpc_dashboard(struct dashboard *d);
/* For rpc_table.on_undef: logs, once each, the functions of the dashboard's module that the gateway lacks. */
void dashboard_on_undef(void *dashboard, struct slice module, struct slice function, unsigned arity);

#endif
