/*
 * openapi.h: serves the OpenAPI 3.1 document of the HTTP API. It describes the latest version of each function. The
 * document is made when somebody asks, a piece in each turn of the loop, and is kept until a function or its
 * documentation changes.
 */
#ifndef BEAMGATE_OPENAPI_H
#define BEAMGATE_OPENAPI_H

#include "config/config.h"
#include "edge/http/http_routes.h"
#include "functions/rules/args.h"
#include "functions/services/function_docs.h"

struct openapi;
struct socket_config;

/* What the members point to is borrowed. */
struct openapi_options {
    const char *path;                   /* http_api.path */
    bool admin_only;                    /* served only on ports for operators */
    bool is_public;                     /* readable by pages of any origin */
    bool compressed;                    /* whether the server may compress it, which makes its ETag weak */
    const struct socket_config *socket; /* the socket whose credentials are no arguments of a GET */
    /* Tells whether the first functions have yet to come. */
    bool (*is_loading)(void *ctx);
    void *ctx;
    const struct config_db *db;
    struct function_docs *docs;
    struct timers *timers;
    struct args_limits limits;
    const struct server_config *const *live; /* where the newest configuration is found */
};

/* Registers PATH/openapi.json, which must happen before the API registers its own route. Returns NULL without memory.
 */
struct openapi *openapi_new(const struct openapi_options *o, struct http_routes *routes) MUST_CHECK;
/* Drops the clients that still wait, so the HTTP server must still exist. NULL is allowed. */
void openapi_free(struct openapi *api);
/* Tells whether the HTTP API offers a function now. The first argument is a struct openapi. */
bool openapi_offers(const void *openapi, const struct fun_config *fc);

#endif
