/*
 * ports.h: the ports that the configuration names are taken before the kernel is asked for any free one.
 */
#ifndef BEAMGATE_PORTS_H
#define BEAMGATE_PORTS_H

#include "config/config.h"

struct held_ports {
    int *fds;
    uint32_t count;
};

/* Binds the named ports of all listeners and of the admin pages, without listening. A port that cannot be had is left
 * out: its listener either gets it from systemd or reports the error. */
struct held_ports ports_hold(const struct server_config *c);
/* Closes what ports_hold() has opened. Call it when the listeners are open, or the start has failed. */
void ports_release(struct held_ports *held);

#endif
