/*
 * limit_setup.c: the limits as the configuration wants them, put in place at the start and again whenever it has
 * changed: whoever enforces one reads it from there. What a limit means is in limit.h.
 */
#include <stdlib.h>

#include "functions/request/request_load.h"
#include "reload.h"

static const struct {
    enum limit limit;
    size_t offset;
} values[] = {
#define AT(which, member) {LIMIT_##which, offsetof(struct server_config, member)}
    AT(PENDING, listen.max_pending),
    AT(HANDSHAKE, listen.handshake_timeout_ms),
    AT(HEAD_BYTES, listen.max_head_bytes),
    AT(HEADERS, listen.max_headers),
    AT(ADDRESS_CONNECTIONS, limits.max_connections_per_address),
    AT(ADDRESS_REQUESTS, limits.max_requests_per_address),
    AT(USER_CONNECTIONS, limits.max_connections_per_user),
    AT(CONNECTS, limits.connects_per_s),
    AT(ADDRESS_CONNECTS, limits.connects_per_s_per_address),
    AT(MESSAGES, limits.messages_per_s),
    AT(BYTES, limits.bytes_per_s),
    AT(ADDRESS_BYTES, limits.bytes_per_s_per_address),
    AT(MESSAGE_TIME, limits.message_timeout_ms),
    AT(FLOOD, limits.flood_ms),
    AT(JOINS, limits.joins_per_s),
    AT(CLIENT_IN_FLIGHT, requests.max_in_flight_per_client),
    AT(UNSENT, limits.max_unsent_bytes),
#undef AT
};

void server_apply_limits(struct server *s, const struct server_config *c)
{
    struct client_limits *l = &s->limits;
    l->value[LIMIT_CONNECTIONS] = s->facts.max_connections;
    for (size_t i = 0; i < ARRAY_SIZE(values); i++)
        l->value[values[i].limit] = *(const uint32_t *)(const void *)((const char *)c + values[i].offset);
    l->users_are_ids = l->value[LIMIT_USER_CONNECTIONS] != 0;
    if (!l->users_are_ids)
        l->value[LIMIT_USER_CONNECTIONS] = limit_rows[LIMIT_USER_CONNECTIONS].fallback;
    memset(l->dry_run, 0, sizeof(l->dry_run));
    for (uint32_t i = 0; i < c->limits.dry_run_count; i++)
        l->dry_run[limit_by_option(slice_str(c->limits.dry_run[i]))] = true; /* config_check() knows the name */
    limit_ready(l);
}

bool server_apply_bounds(struct server *s, const struct server_config *c)
{
    struct bound_settings *bounds = calloc(2 * (size_t)c->functions_count + 1, sizeof(*bounds));
    uint32_t count = 0;
    for (uint32_t i = 0; bounds && i < c->functions_count; i++) {
        const struct function_settings *f = &c->functions[i];
        const struct function_filter filter = {f->match, f->except, f->except_count};
        if (f->max_running > 0)
            bounds[count++] = (struct bound_settings){filter, f->max_running, .is_per_node = false};
        if (f->max_running_per_node > 0)
            bounds[count++] = (struct bound_settings){filter, f->max_running_per_node, .is_per_node = true};
    }
    bool is_applied = bounds && gateway_set_bounds(s->gateway, bounds, count);
    free(bounds);
    return is_applied;
}

void limits_reload(struct server *s, const struct server_config *before, const struct server_config *now)
{
    (void)before;
    server_apply_limits(s, now);
    if (!server_apply_bounds(s, now))
        reload_falls_short(s, "no memory for functions[].max_running");
}
