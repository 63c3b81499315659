/*
 * route_decision.h: whether a request knows its nodes, must wait for a nodes function, or is refused (E-160). The
 * decision is a pure function, and is made again after each wait.
 */
#ifndef BEAMGATE_ROUTE_DECISION_H
#define BEAMGATE_ROUTE_DECISION_H

#include "functions/routes/nodes_cache.h"
#include "functions/routes/route.h"

enum { ROUTE_RELEASES_MAX = 8 };

/* The nodes function of one release. */
struct release_facts {
    struct nodes_state cached;
    bool has_sound_node;
    bool has_common_answer; /* whether an answer is cached from the time when all nodes ran one release */
    bool was_asked;         /* whether the request has just asked this release */
};

/* Why the request needs an answer of a nodes function. */
enum route_need {
    NEED_NODES,       /* The request has no nodes yet. */
    NEED_BETTER_NODE, /* A node that its list lacks would suit the request better. */
    NEED_USABLE_NODE  /* No node of its list can take the request. */
};

struct route_facts {
    const struct release_facts *releases; /* the longest running first */
    uint32_t releases_count;
    bool has_lists;         /* whether the request has nodes beside those of the nodes functions */
    bool oldest_keeps_keys; /* whether the first of the releases chooses by a key */
    enum route_need need;
    struct route_search search;
    uint64_t now_us;
};

enum route_verdict {
    ROUTE_CALL,         /* Take the nodes that are known. */
    ROUTE_ASK,          /* Ask the release's nodes function, and decide again. */
    ROUTE_AWAIT_ANSWER, /* Wait for the release's nodes function. */
    ROUTE_REFUSE
};

struct route_decision {
    enum route_verdict verdict;
    uint32_t release;  /* index of the release to ask or to wait for */
    uint64_t until_us; /* the latest end of a wait, never after the deadline */
};

/* Returns what the request does next. */
struct route_decision route_decide(const struct route_facts *facts);

#endif
