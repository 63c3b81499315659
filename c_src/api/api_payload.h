/* api_payload.h: the payload of a call by HTTP or MCP, as a client on a channel would send it. */
#ifndef BEAMGATE_API_PAYLOAD_H
#define BEAMGATE_API_PAYLOAD_H

#include "api_internal.h"

enum { API_CONFIGS_MAX = 8 };

/* Appends the payload, with the arguments as order->fc reads them. */
void api_payload_put(struct buf *out, const struct api_visit *v, const struct api_order *order);
/* Finds the FunConfigs that the nodes have of the order's function. Returns how many, which is 0 unless they differ. */
uint32_t api_payload_configs(const struct api *api, const struct api_order *order,
                             const struct fun_config *out[API_CONFIGS_MAX]);
/* Appends channel_rules.readings, unless each of those FunConfigs makes this same payload of the order. */
void api_payload_put_readings(struct buf *out, const struct api_visit *v, const struct api_order *order,
                              struct slice payload);

#endif
