/* socket_auth.h: the methods by which each socket identifies its clients, with their keys, through reloads. */
#ifndef BEAMGATE_SOCKET_AUTH_H
#define BEAMGATE_SOCKET_AUTH_H

#include "../server_state.h"

/* Gives each of s->sockets its methods, and starts to follow their keys. On failure e says why, and socket_auth_end()
 * is called all the same. */
int socket_auth_start(struct server *s, struct err *e) MUST_CHECK;
void socket_auth_end(struct server *s);
/* Returns the methods that a socket uses now; s->sockets has their number. */
struct auth_method *socket_auth_methods(const struct server *s, uint32_t socket);

/* Sets now->auth_waits, before a reload compares the configurations. */
void socket_auth_decide(struct server *s, struct server_config *now);
/* The three steps of a struct reload_part. */
int socket_auth_prepare(struct server *s, const struct server_config *now, struct config_report *report);
void socket_auth_apply(struct server *s, const struct server_config *before, const struct server_config *now);
void socket_auth_drop(struct server *s);
/* Between the first two: reports the methods that change, and each secret_file with a new content. */
void socket_auth_report(const struct server *s, struct reload_report *report);

#endif
