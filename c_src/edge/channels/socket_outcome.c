/* socket_outcome.c: counts the sockets that are open or have ended, for the rule of the health checks (O-162). */
#include "phoenix_internal.h"

void socket_count(struct phoenix_socket *s)
{
    static const char *const reasons[] = {
        [TRANSPORT_CRASHED] = "its process in the application has crashed",
        [TRANSPORT_REFUSED] = "the client breaks the protocol or a limit",
        [TRANSPORT_BAD_TEXT] = "code 1007, a text is not UTF-8",
        [TRANSPORT_FRAME_TOO_BIG] = "code 1009, a message is too large",
        [TRANSPORT_FRAGMENTS_TOO_BIG] = "code 1009, a message is too large",
        [TRANSPORT_INFLATES_TOO_MUCH] = "code 1009, a message inflates too much",
    };
    const struct transport *t = s->transport;
    const char *reason = t->end < ARRAY_SIZE(reasons) ? reasons[t->end] : NULL;
    struct edge_client shown = {0};
    if (reason && client_guest(s))
        s->px->guests->show(client_guest(s), &shown);
    const struct attempt a = {.kind = ATTEMPT_SOCKET,
                              .name = slice_str(s->config->path[0] ? s->config->path : "the router's paths"),
                              .client = t->asker ? asker_client(t->asker) : 0,
                              .node = shown.node};
    const enum outcome bad = t->end == TRANSPORT_CRASHED ? OUTCOME_FAILED : OUTCOME_REFUSED;
    outcome_renew(s->px->metrics->outcomes, &a, reason ? bad : OUTCOME_OK, reason, &s->mark);
}

void phoenix_count_open(struct phoenix *px)
{
    for (uint32_t due = outcome_walk_due(px->metrics->outcomes, &px->walk, process_count(px->processes) + 1); due;
         due--) {
        const handle_t process = process_next(px->processes, &px->walk.pos);
        struct phoenix_socket *s = socket_by_handle(px, process);
        if (process == HANDLE_NONE)
            px->walk.pos = 0;
        else if (s && s->transport->state == TRANSPORT_OPEN)
            socket_count(s);
    }
}
