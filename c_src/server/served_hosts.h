/* served_hosts.h: the host names by which clients reach the gateway, as far as it knows them. */
#ifndef BEAMGATE_SERVED_HOSTS_H
#define BEAMGATE_SERVED_HOSTS_H

#include "server_state.h"

struct served_host {
    struct slice name; /* a name or a wildcard, valid until the loop turns */
    uint32_t port;     /* the only port on which it is served, or 0 */
    bool is_learned;   /* whether it comes from an endpoint's URL */
};

/* Gives host number n, of listen.host, acme.hosts, each application's hosts or URL, and listen.redirect_hosts. Returns
 * false after the last. */
bool served_host_at(const struct server *s, uint32_t n, struct served_host *host);
/* Returns the host for a redirect: `asked` if it is served or on a certificate, else the first such name that is no
 * wildcard. It is empty if the gateway knows none. */
struct slice served_host_for_redirect(void *server, struct slice asked);
/* Tells whether listen.redirect_hosts has the host. */
bool served_host_is_redirected(const struct server *s, struct slice host);
/* Returns the host to which a name of listen.redirect_hosts leads (W-2805). It is empty for any other name, and while
 * the gateway knows no other host. */
struct slice served_host_target(const struct server *s, struct slice asked);
/* The same, as the edge calls it. */
struct slice served_host_moved_to(void *server, struct slice asked);

#endif
