/*
 * route_decision.h: decides whether a request has enough nodes to go on, must wait for the answer of a nodes function,
 * or is refused (E-9505). The decision is a pure function, and is made again after each wait.
 */
#ifndef BEAMGATE_ROUTE_DECISION_H
#define BEAMGATE_ROUTE_DECISION_H

#include "functions/routes/nodes_cache.h"
#include "functions/routes/route.h"

enum { ROUTE_RELEASES_MAX = 8 };

/* What is known about the nodes function of one release. */
struct release_facts {
    struct nodes_state cached;
    bool has_sound_node;
    bool has_common_answer; /* whether an answer is cached from the time when all nodes ran one release */
    bool was_asked; /* whether the request has just called this release's function, and must not call it again */
};

/* Why the request needs an answer of a nodes function. */
enum route_need {
    NEED_NODES,       /* The request has no nodes yet. */
    NEED_BETTER_NODE, /* A node that is missing from the request's list would suit it better. */
    NEED_USABLE_NODE  /* No node in the request's list can take it. */
};

struct route_facts {
    const struct release_facts *releases; /* sorted so that the release that has run longest comes first */
    uint32_t releases_count;
    bool has_lists;         /* whether the request also has nodes from a fixed list, apart from the nodes functions */
    bool oldest_keeps_keys; /* whether the longest running release picks its nodes by a hash or sticky key */
    enum route_need need;
    struct route_search search;
    uint64_t now_us;
};

enum route_verdict {
    ROUTE_CALL,         /* Go on with the nodes that are known. */
    ROUTE_ASK,          /* Call the release's nodes function, and decide again. */
    ROUTE_AWAIT_ANSWER, /* Wait for the release's nodes function. */
    ROUTE_REFUSE
};

struct route_decision {
    enum route_verdict verdict;
    uint32_t release;  /* index of the release to ask or to wait for */
    uint64_t until_us; /* when to decide again at the latest; never after the request's deadline */
};

/* Returns what the request does next. */
struct route_decision route_decide(const struct route_facts *facts);

#endif
