/*
 * relay_calls.h: relay groups as functions: for clients, as requests to a service of the gateway's own; and as
 * terms, for other nodes.
 */
#ifndef BEAMGATE_RELAY_CALLS_H
#define BEAMGATE_RELAY_CALLS_H

#include "functions/request/request.h"
#include "messaging/relay/relay_groups.h"

struct relay_calls;

/* The functions that the settings allow. NULL without memory. */
struct relay_calls *relay_calls_new(struct relay_groups *rg, const struct relay_groups_settings *set) MUST_CHECK;
/* No request may use them any more. NULL is fine. */
void relay_calls_free(struct relay_calls *rc);
/* For gateway_set_native(): valid as long as rc. */
const struct native_ops *relay_calls_ops(const struct relay_calls *rc);

/* #{group_id, group_type, members => #{User => #{roles, status, joined_at, monitor_ref}}} (R-002, R-012), in two parts: up to
 * the map of members, and a pair of it. for_client: without monitor_ref. */
void relay_put_info_head(const struct relay_group *g, struct buf *out);
void relay_put_member(const struct relay_member *m, bool for_client, struct buf *out);
/* The result for a sender. */
void relay_put_sent(uint32_t recipients, struct buf *out);

#endif
