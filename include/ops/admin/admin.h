/*
 * admin.h: what the port for operators (config: admin) serves besides the edge's own pages: /metrics, and what the console
 * shows there. And who may see anything there but the probes, where a token is asked for.
 */
#ifndef BEAMGATE_ADMIN_H
#define BEAMGATE_ADMIN_H

#include "edge/http/http_routes.h"

struct admin;
struct admin_settings;
struct facts;

/* facts are borrowed; they need not be complete before the loop turns. Reads the token's file: NULL with a text for the
 * operator. Registers its route, whose token also guards the routes that are registered later. */
struct admin *admin_new(const struct admin_settings *s, const struct facts *f, struct timers *timers, struct metrics *m,
                        struct http_routes *routes, struct err *e) MUST_CHECK;

/* For one of several workers, whose /metrics shows the sum of all. */
struct admin_sharing {
    bool (*ask)(void *ctx); /* It asks for the sum, which comes by admin_answer_metrics(); false says that it cannot. */
    void (*made)(void *ctx, struct slice page); /* It gets this worker's own page, unless memory has run out. */
    void *ctx;
};
/* *s is copied. */
void admin_share_metrics(struct admin *a, const struct admin_sharing *s);
/* Makes the own page for made(): in pieces, or with at_once before it returns. */
void admin_make_metrics(struct admin *a, bool at_once);
/* Answers all who wait for /metrics with this page of metrics_sum_write(). */
void admin_answer_metrics(struct admin *a, struct slice page);

/* Before the edge. NULL is fine. */
void admin_free(struct admin *a);

/* Replaces the token of admin.token_file by one that is not empty, whose bytes it takes over. */
void admin_set_token(struct admin *a, struct buf *token);

#endif
