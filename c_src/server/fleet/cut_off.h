/*
 * cut_off.h: tells a gateway that is cut off from the cluster from one whose nodes are down for everybody (N-2900).
 * Only the former helps its clients by sending them to the other gateways.
 */
#ifndef BEAMGATE_CUT_OFF_H
#define BEAMGATE_CUT_OFF_H

#include "cluster/dist/dist_link.h"

struct server;
struct cut_off;

/* Answers other gateways' questions, and watches this one and sets s->facts.is_cut_off. It
 * needs s->gateways. Returns BG_OK, or BG_ENOMEM with *e. */
int server_start_cut_off(struct server *s, struct err *e) MUST_CHECK;
/* Lets clients in, unless the gateway stands aside or has not caught up with its fleet (W-2650). */
void cut_off_admit_clients(const struct cut_off *c);
/* Frees s->cut_off, which may be NULL. No message of a gateway may be delivered afterwards. */
void server_stop_cut_off(struct server *s);
/* Notes the end of a link, before the process table hears of it. c may be NULL. */
void cut_off_link_down(struct cut_off *c, const struct dist_link *l);
/* Returns the gateway that reaches a node which this one has lost, or NULL if no gateway answers at all. Only
 * meaningful while s->facts.is_cut_off. */
const char *cut_off_witness(const struct cut_off *c);

#endif
