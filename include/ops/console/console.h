/* console.h: the console page at /, with the script and the list of functions that it loads. */
#ifndef BEAMGATE_CONSOLE_H
#define BEAMGATE_CONSOLE_H

#include "edge/auth/socket_config.h"
#include "edge/http/http_routes.h"

struct function_docs;

/* The console makes its curl lines from this. */
struct console_http_api {
    const char *path;   /* NULL if there is no HTTP API */
    const char *socket; /* socket whose authentication applies to callers; NULL: the first */
    bool (*offers)(const void *ctx, const struct fun_config *fc);
    const void *ctx;
};

/* The caller fills in all members but script. They are borrowed. */
struct console {
    bool admin_only;        /* served only on ports for operators */
    const char *phoenix_js; /* file that the page loads; NULL: a small built-in client */
    struct config_db *db;
    struct function_docs *docs; /* NULL: no descriptions */
    const struct socket_config *sockets;
    uint32_t sockets_count;
    uint16_t port; /* the port of clients, which copied code uses */
    bool tls;      /* whether that port has TLS */
    struct console_http_api http_api;
    struct buf script;
};

/* Reads phoenix_js and registers the pages. Returns BG_OK, or an error with a text for the operator. */
int console_start(struct console *c, struct http_routes *routes, struct err *e) MUST_CHECK;
/* Frees the script, also after a start that failed or never happened. */
void console_fini(struct console *c);

#endif
