/*
 * node_set.h: a named, changing set of nodes, and the one way to choose among them.
 *
 * Services, applications, PubSub, gateways and the connect, join and Origin functions each keep their nodes in a set.
 * A set has entries, which are names and patterns, and members. A named node is always a member. A node that only fits
 * a pattern is a member while it is connected (N-040).
 *
 * A visitor, such as a shell or an Observer, fits no pattern (N-059). That is a hidden node which has dialled the
 * gateway, unless discovery has found it or a set names it. A node that has pushed is named by its service's set.
 *
 * The registry knows all sets. It keeps the gateway connected to a node while any set names it, and it tells a set's
 * owner when a member is added or removed, comes up or goes down. The module does no I/O.
 */
#ifndef BEAMGATE_NODE_SET_H
#define BEAMGATE_NODE_SET_H

#include "base/base.h"
#include "base/list.h"
#include "base/map.h"

struct dist_link;

/* Keeps a connection to name@host or name@host:port from now on. It may be told the same node again. */
typedef int node_connect_fn(void *ctx, struct slice address);
/* Stops that, because no set names the node any more. */
typedef void node_release_fn(void *ctx, struct slice node);

struct node_registry {
    node_connect_fn *connect;
    node_release_fn *release;
    bool (*is_gateway)(const struct dist_link *link);              /* may be set later; NULL: no node is one */
    bool (*is_uninvited)(void *ctx, const struct dist_link *link); /* likewise; see cluster_is_uninvited() */
    void *ctx;
    struct list sets;
    struct list connected; /* the nodes that are up, for patterns that come later */
    struct map connected_by_name;
    bool has_unlisted;   /* whether the last review has found an unlisted node; see unlisted_nodes.h */
    struct map cordoned; /* names that an operator has taken out of service, each with its allocated copy */
};

/* The node at this index has come up or gone down. The link is valid during the call. */
typedef void node_event_fn(void *owner, uint32_t index, bool up, struct dist_link *link);

/* A member was appended at this index, or the one at this index is about to be removed, and those behind it will move
 * up. A member that is added while it is connected is told as up next. A removed one is told as down before only if
 * its link has ended: after node_set_replace() it may still be connected. */
typedef void node_member_fn(void *owner, uint32_t index, bool added);

/* How many of the usable nodes that serve a set DNS lists, and how many it lacks; see unlisted_nodes.h. */
struct dns_coverage {
    uint32_t listed;
    uint32_t unlisted;
};

/* Owners read name, nodes (the members) and count.
 * The names have no port, end with a zero byte, and stay until they are removed or the entries are replaced. */
struct node_set {
    const char *name;
    struct slice *nodes;
    uint32_t count;
    char **patterns;
    uint32_t patterns_count;
    bool of_gateways; /* whether gateways fit its patterns; they fit no other set's (N-056) */
    bool is_pushed;   /* names from a push, which do not prove that the nodes still belong to us (N-055) */
    struct node_registry *registry; /* NULL until node_set_start() */
    struct list link;
    node_event_fn *event;
    node_member_fn *member;
    bool (*serves)(void *owner, struct slice node); /* whether a member is of use, for N-059; NULL: each is */
    /* Walks the members that are of use: start with *pos = 0; false at the end. Only an owner that gives them work sets
     * it. */
    bool (*next_serving)(void *owner, uint32_t *pos, struct slice *node);
    void *owner;
    struct dns_coverage coverage;
};

/* Makes a registry without sets. Either function may be NULL. */
void node_registry_init(struct node_registry *r, node_connect_fn *connect, node_release_fn *release, void *ctx);
/* Frees the sets that nobody has freed, and releases no node. */
void node_registry_fini(struct node_registry *r);
/* Passes the event to the owner of every set that has the node, and adds or removes the node where it only fits a
 * pattern. The link must stay valid until it is told as down. An owner must not free or change a set from there. */
void node_registry_notify(struct node_registry *r, struct slice node, bool up, struct dist_link *link);
/* Returns whether the node is a connected visitor, and stands in for no node of a set. */
bool node_registry_is_visitor(const struct node_registry *r, struct slice node);
/* Returns whether a connected node that is no gateway belongs in {Node, :list, []}. */
bool node_registry_lists(const struct node_registry *r, struct slice node);
/* Adds or removes the nodes that may be visitors where they fit patterns. Returns whether there are any: the call is
 * then due again soon, since sets and discovery change. Not from an owner's callback. */
bool node_registry_review_visitors(struct node_registry *r);
/* Returns the link of the node, or NULL if it is not connected. */
struct dist_link *node_registry_link(const struct node_registry *r, struct slice node);
/* Returns whether an operator has taken the node out of service. */
bool node_registry_is_cordoned(const struct node_registry *r, struct slice node);
/* Returns whether any set has the node by its name. */
bool node_registry_names(const struct node_registry *r, struct slice node);
/* Returns the same, but leaves out the sets of pushes. */
bool node_registry_configures(const struct node_registry *r, struct slice node);
/* Returns whether the node is a member of a set that gives work. */
bool node_registry_gives_work(const struct node_registry *r, struct slice node);
/* Returns whether any set has a pattern. */
bool node_registry_has_patterns(const struct node_registry *r);
/* Returns whether the node fits a pattern of any set. */
bool node_registry_fits(const struct node_registry *r, struct slice node);
/* Returns whether a node could fit that has this part before the @. */
bool node_registry_fits_alive(const struct node_registry *r, struct slice alive);

typedef bool node_usable_fn(void *ctx, struct slice node);
/* Returns whether the node fits a pattern that no usable member of its set fits. */
bool node_registry_misses(const struct node_registry *r, struct slice node, node_usable_fn *is_usable, void *ctx);

typedef void node_unmatched_fn(void *ctx, const struct node_set *set, const char *pattern);
/* Counts the patterns that no connected node fits (N-054), once for each set, and passes each to fn unless that is
 * NULL. */
uint32_t node_registry_unmatched(const struct node_registry *r, node_unmatched_fn *fn, void *ctx);

/* Returns an empty set, or NULL without memory. The name is copied; it says in messages whose nodes these are. */
struct node_set *node_set_new(struct slice name) MUST_CHECK;
/* Releases the nodes that no other set has. NULL is allowed. */
void node_set_free(struct node_set *set);
/* Appends name@host or name@host:port, unless the set has that node. A started set connects to it, and keeps it also if
 * that is refused. A * has no meaning here, so that other nodes cannot bring in patterns. The owner hears of the new
 * member, but not that it is up already. Returns BG_OK or BG_ENOMEM. */
int node_set_add(struct node_set *set, struct slice address) MUST_CHECK;
/* Gives the set these names and patterns in place of its entries (N-053). Members that stay keep their order, and the
 * owner hears of all others. Returns BG_OK, or BG_ENOMEM if some entries are missing. */
int node_set_replace(struct node_set *set, char *const *entries, uint32_t count) MUST_CHECK;
/* Returns whether only a pattern makes the node at this index a member (N-046). */
bool node_set_by_pattern(const struct node_set *set, uint32_t index);
/* Returns whether the set belongs to a service, an application or a function, unlike those of PubSub or the seeds. */
bool node_set_gives_work(const struct node_set *set);
/* Removes the node at this index. Those behind it move up. */
void node_set_remove(struct node_set *set, uint32_t index);
/* Returns the index of the node, or the count of the set if it is not there. */
uint32_t node_set_find(const struct node_set *set, struct slice node);
/* Enters the set into the registry and connects to its nodes. If a node is refused, the set is started
 * all the same, and the result and *e (which may be NULL) tell of that node. */
int node_set_start(struct node_set *set, struct node_registry *r, struct err *e);
/* Tells the owner of the events that come after this call. */
void node_set_watch(struct node_set *set, node_event_fn *event, void *owner);
/* Tells the same owner of the members that are added or removed after this call, except by node_set_free(). */
void node_set_watch_members(struct node_set *set, node_member_fn *member);
/* Returns a started set of the entries that an option lists, or NULL with *e. The registry frees it at its end. */
struct node_set *node_set_of(struct node_registry *r, const char *name, char *const *entries, uint32_t count,
                             struct err *e) MUST_CHECK;

/* A search goes once around the set, beginning at first. It can be continued after a node has failed later. */
struct node_search {
    uint32_t first;
    uint32_t passed;
};

/* Returns what it costs to use the node at this index. A cost of 0 ends the search, so that the function may begin to
 * use the node at once. */
typedef uint64_t node_cost_fn(void *ctx, uint32_t index);
#define NODE_UNUSABLE UINT64_MAX

/* Moves the search to the cheapest node that it has not passed, and to the earliest among equals. Returns false, with
 * all nodes passed, if none is usable. */
bool node_set_choose(const struct node_set *set, struct node_search *search, node_cost_fn *cost, void *ctx);

/* Returns the index at which the search stands. The set must not be empty. */
static inline uint32_t node_search_index(const struct node_set *set, const struct node_search *search)
{
    return (search->first + search->passed) % set->count;
}

#endif
