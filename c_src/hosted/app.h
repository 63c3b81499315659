/* app.h: the applications, with their lists of nodes (hosted_members.c) and their socket paths (hosted_paths.c). */
#ifndef BEAMGATE_HOSTED_APP_H
#define BEAMGATE_HOSTED_APP_H

#include "base/log.h"
#include "base/outliers.h"
#include "edge/app_clients.h"
#include "hosted/hosted_nodes.h"
#include "hosted/move_pace.h"
#include "replies_due.h"

struct hosted {
    struct hosted_options o;
    struct app_ops ops;
    struct hosted_watcher watcher;
    struct replies_due replies;
    struct app *apps;
    struct slots exchanges; /* by the Id under which a node knows the request */
    struct slots asked;     /* exchanges whose client waits at the edge */
    struct slots topics;
    struct map sessions;      /* the applications' long-polling sessions, by token */
    struct buf joining;       /* handles of the channels whose join may have had no reply yet */
    struct outcome_walk walk; /* over the topics */
    struct buf text, names;   /* scratch space */
    bool applications_stop;   /* see hosted_announce_stop() */
    const char *closing_node; /* as given there, or NULL */
};

enum { TOPIC_PATTERNS_MAX = 16, TOPIC_PATTERN_BYTES = 40 };

/* How fast the clients of a socket leave in a drain. Only hosted_drain.c writes it. */
struct drain_pace {
    uint64_t batch;       /* channels that leave at a time */
    uint64_t interval_us; /* 0: no pace */
    uint64_t begun_us;
    uint64_t channels; /* those that were there at the beginning */
    uint64_t left;     /* those that have had their turn */
};

/* A socket path of an application. It stays, whatever nodes come and go. */
struct hosted_path {
    struct socket_config config;
    struct app *app;
    struct hosted_path *next;
    struct drain_pace drain;
    bool listed;                                            /* named in applications[].paths */
    bool warned;                                            /* a clash with another application has been logged */
    char patterns[TOPIC_PATTERNS_MAX][TOPIC_PATTERN_BYTES]; /* prefixes of the topics that it has accepted */
    char path[];
};

enum { PUBSUBS_MAX = 4 };

enum { ENDPOINT_BYTES = 256 };

/* The names are empty until there is one. */
struct endpoint_choice {
    char served[ENDPOINT_BYTES];
    char seen[2][ENDPOINT_BYTES]; /* the first two different answers, each with one name or several */
    uint64_t since_us;            /* time of the first offer */
};

struct app {
    struct hosted *h;
    const struct application_settings *set;
    struct node_set *members;
    struct app_node **nodes; /* the members in their order, then former ones that are still in use */
    uint32_t nodes_count;
    struct outliers outliers;
    uint64_t pages_key, files_key; /* cached attempt_key() of its rows, or 0 */
    struct buf views;              /* modules of the LiveViews that its nodes have named; see hosted_views.c */
    char name[sizeof("applications[4294967295]")];
    struct timer sweep;  /* timer that frees former members */
    struct timer hasten; /* see app_hasten() */
    bool described;      /* whether a node has told its paths */
    bool has_pubsub;
    bool warned_of_path;       /* whether the log has named strip_url_path */
    uint64_t warned_obstacles; /* hash of the reasons against a notice that the log has named last */
    bool delays;               /* whether the edge holds requests until a node is ready */
    uint64_t grace_until_us;   /* end of the wait for a successor of the node that was lost last */
    char *joined[PUBSUBS_MAX]; /* PubSubs that the gateway has joined; a deploy may rename one */
    char url_host[256];
    char base[256]; /* path of its URL, as in "/shop"; empty without one, or unless it is stripped */
    struct endpoint_choice choice;
    struct hosted_path *hosts;
    struct hosted_path *router; /* with `pages`: the host that takes the WebSockets on all other paths */
    struct list waiting;        /* exchanges that wait for a node with room */
    struct timer give;
    struct list closing; /* clients that have lost their node and are about to be closed */
    struct move_pace pace;
    struct timer moves; /* see app_pace_moves() */
};

/* Returns BG_OK, BG_ENOMEM, or BG_EINVAL with *e. app_members_fini() is due in any case. */
int app_members_init(struct app *app, struct err *e);
void app_members_fini(struct app *app);
/* Returns its node of that name, which may be a former member, or NULL. */
struct app_node *node_named(const struct app *app, struct slice name);
/* Tells whether one of its nodes takes clients. */
bool app_is_available(const struct app *app);
/* Tells whether it has no such node, but is likely to have one in a moment. */
bool app_expects_node(const struct app *app);
/* Gives out the free places for admissions in the next turn of the loop. */
void app_give_soon(struct app *app);
/* Lets the clients go on that wait for a node, since one may take them now. */
void app_wake_clients(struct app *app);
/* Looks for its nodes and asks them without the usual pauses, while clients wait or a node drains. */
void app_hasten(struct app *app);
/* Tells whether only a pattern makes it a member (N-046). */
bool node_by_pattern(const struct app_node *n);

/* Returns the record of a path, which the first call makes. Returns NULL without memory, or if there are too many. */
struct hosted_path *host_need(struct app *app, struct slice path);
/* Implements app_ops.find. */
struct hosted_path *host_find(void *hosted, const struct http_head *h, uint16_t port,
                              const struct socket_config **config);
/* Implements app_ops.find_base. */
struct slice host_find_base(void *hosted, const struct http_head *h, uint16_t port, struct slice *rest);
/* Implements app_ops.find_router. */
struct hosted_path *host_find_router(void *hosted, const struct http_head *h, uint16_t port,
                                     const struct socket_config **config);
/* Tells whether the path is one of the socket's own routes, and so cannot be a page. */
bool host_has_route(const struct hosted_path *host, struct slice path);
bool any_host_has_route(const struct hosted *h, struct slice path);
/* Tells whether a node has that socket, or may get requests for that path without one. */
bool host_is_on(const struct hosted_path *host, const struct app_node *n);
/* Warns if nothing tells the clients of this path from those of another application. */
void host_check_taken(struct hosted_path *host);

#endif
