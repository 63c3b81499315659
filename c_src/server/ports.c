/*
 * ports.c: keeps the ports that the configuration names from being given away while the gateway starts.
 *
 * The kernel chooses the port for nodes, that of a listener on port 0 and those of outgoing connections from a range in
 * which a named port may lie. It passes over a port that is bound. Sockets with SO_REUSEADDR may share a port as long
 * as only one of them listens, so the listener opens its port as if nobody held it. That is so on Linux only.
 */
#include "ports.h"

#include <stdlib.h>
#include <unistd.h>
#include <uv.h>

#include "system/system.h"

static void hold(struct held_ports *held, const char *address, uint16_t port)
{
    struct sockaddr_storage at = {0};
    const int on = 1;
    if (port == 0 || (uv_ip4_addr(address, port, (struct sockaddr_in *)&at) != 0 &&
                      uv_ip6_addr(address, port, (struct sockaddr_in6 *)&at) != 0))
        return;
    int fd = system_socket(at.ss_family, SOCK_STREAM, SOCKET_BLOCKING);
    if (fd < 0)
        return;
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
        bind(fd, (struct sockaddr *)&at, sizeof(at)) == 0)
        held->fds[held->count++] = fd;
    else
        close(fd);
}

struct held_ports ports_hold(const struct server_config *c)
{
    struct held_ports held = {.fds = calloc((size_t)c->listeners_count + 2, sizeof(int))};
    if (!held.fds || !this_system.shares_bound_ports)
        return held;
    for (uint32_t i = 0; i <= c->listeners_count; i++)
        hold(&held, config_listener(c, i).address, config_listener(c, i).port);
    hold(&held, c->admin.address, c->admin.port);
    return held;
}

void ports_release(struct held_ports *held)
{
    while (held->count > 0)
        close(held->fds[--held->count]);
    free(held->fds);
    held->fds = NULL;
}
