/* api.h: the HTTP API and MCP. Each translates a request into one for the pipeline, and the answer back. */
#ifndef BEAMGATE_API_H
#define BEAMGATE_API_H

#include "config/config.h"
#include "edge/edge.h"

struct api;
struct config_puller;
struct executor;
struct fun_config;
struct function_docs;
struct key_sharing;
struct shared_memory;
struct offer_store;
struct uv_loop_s;

/* Everything is borrowed until api_free(). */
struct api_options {
    const struct server_config *config;      /* the configuration of the start */
    const struct server_config *const *live; /* where the newest one is found */
    const struct socket_config *sockets;     /* one for each of config->sockets */
    struct edge *edge;
    struct executor *executor;
    const struct config_db *db;
    const struct config_puller *puller;
    const struct offer_store *offers; /* NULL: the FunConfigs of the db hold for all nodes */
    struct function_docs *docs;
    const struct shared_memory *memory; /* for the idempotency keys of the HTTP API */
    const struct key_sharing *sharing;  /* for these keys; NULL without a fleet */
    struct uv_loop_s *loop;
    struct timers *timers;
    struct metrics *metrics;
    struct client_limits *limits;
    struct gather *gather;
    struct json_limits json;
};

/* Adds the routes that are configured to the edge. Returns NULL and sets e on failure. */
struct api *api_new(const struct api_options *o, struct err *e) MUST_CHECK;
/* Tells whether mcp.functions lists the function. api may be NULL. */
bool api_offers_tool(const struct api *api, const struct fun_config *fc);
/* Returns what functions[].read_only and the function's @expose say together (F-8650). */
enum toggle api_read_only(const struct server_config *c, const struct fun_config *fc);
/* Ends the subscriptions, and closes each connection after its answer from here on. NULL is allowed. */
void api_drain(struct api *api);
/* Enters idempotency keys of another member; rows may be any bytes. Returns false if a key has found no room. Without
 * the HTTP API, or with NULL, this and the next do nothing. */
bool api_take_keys(const struct api *api, struct slice rows);
/* Appends such rows from cursor on, which is 0 at first. Returns the next cursor, or 0 at the end. */
uint32_t api_put_keys(const struct api *api, uint32_t cursor, struct buf *rows);
/* Drops all calls. Call it before edge_free(), with no turn of the loop in between. NULL is allowed. */
void api_free(struct api *api);

#endif
