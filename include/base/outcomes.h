/*
 * outcomes.h: how the recent attempts of clients have ended, for each thing that they try (O-162), and the one rule
 * that judges them. Each worker counts in a page of its own, and a verdict covers the pages of all workers.
 *
 * A row lasts only while it has attempts in the window, so the table is bounded. Its names must come from the
 * configuration or from nodes, never from a client.
 *
 * The window has ten steps, and a worker has 2,048 rows. The number of a row's clients is estimated from 256 bits, of
 * which each client sets one. So 10 may read as 9, and more than 1,000 cannot be told apart. For tests, the variable
 * BEAMGATE_TEST_HEALTH_STEP_MS shortens the step, and the checks' delays with it.
 */
#ifndef BEAMGATE_OUTCOMES_H
#define BEAMGATE_OUTCOMES_H

#include "base/buf.h"
#include "base/timers.h"

enum outcome {
    OUTCOME_OK,
    OUTCOME_REFUSED,
    OUTCOME_FAILED,
    OUTCOME_ABANDONED, /* the client has left after outcome_patience_us() without an answer */
    OUTCOME_COUNT
};

/* Releases share these numbers during an upgrade, so a new kind goes to the end. */
enum attempt_kind {
    ATTEMPT_CONNECTION,     /* new connections and requests at the ports */
    ATTEMPT_CONNECT,        /* name: the socket's path */
    ATTEMPT_CALLER,         /* admission to the HTTP API or MCP; name: the socket's path */
    ATTEMPT_POLL,           /* name: the socket's path */
    ATTEMPT_TOPIC,          /* whether a join names a known topic; name: the socket's path */
    ATTEMPT_JOIN,           /* name: the pattern, or a LiveView's module; scope: the socket's path */
    ATTEMPT_EVENT,          /* the same */
    ATTEMPT_REQUEST,        /* whether a request names a known function */
    ATTEMPT_CALL,           /* name: the function; scope: its service */
    ATTEMPT_PAGE,           /* name: the application */
    ATTEMPT_CALL_ON_NODE,   /* name: the node */
    ATTEMPT_PAGE_ON_NODE,   /* name: the node; scope: the application */
    ATTEMPT_SOCKET_ON_NODE, /* the same */
    ATTEMPT_ROUTE,          /* name: the method and the route's pattern; scope: the application */
    ATTEMPT_FILE,           /* a request for a static file; name: the application */
    ATTEMPT_CHANNEL,        /* whether a joined channel is free of a crash; name and scope: as for joins */
    ATTEMPT_SOCKET,         /* whether a socket is free of a crash, and of a close for an error; name: its path */
    ATTEMPT_HANDSHAKE,      /* whether a connection that has begun TLS brings a request */
    ATTEMPT_SESSION,        /* whether LiveView accepts the signed session of a join; name: the socket's path */
    ATTEMPT_CHANNEL_IN_USE  /* whether a channel that gets events survives them; name and scope: as for joins */
};

enum { OUTCOME_NAME_BYTES = 128, OUTCOME_REASON_BYTES = 240, OUTCOME_STEPS = 10 };

#define OUTCOME_STEP_US UINT64_C(2000000)

struct attempt {
    enum attempt_kind kind;
    struct slice name, scope;
    uint64_t key;      /* cached result of attempt_key(), or 0 */
    uint64_t client;   /* hash of the user or network, equal in all workers; 0 if it must cause no error */
    struct slice node; /* its node, or empty; read only for a failure */
};

/* Returns the hash of kind, name and scope, which is never 0. */
uint64_t attempt_key(const struct attempt *a);

struct outcome_page;

struct outcomes {
    const struct timers *timers;
    uint64_t step_us;           /* a tenth of the window */
    struct outcome_page *pages; /* one for each worker, zeroed at first */
    uint32_t pages_count;
    uint32_t own; /* index of this worker's page */
    /* attempts of this process that no metric counts, by outcome, for the console's charts; may be NULL */
    uint64_t *socket_totals;
};

/* Returns the bytes of so many pages. Those that no row has touched cost no memory. */
size_t outcome_pages_size(uint32_t count);
/* Counts an attempt that has ended. The reason is a phrase without values that the log would hide; it is cut, and
 * ignored for OUTCOME_OK. Does nothing if o is NULL, or if the table has no room. */
void outcome_add(const struct outcomes *o, const struct attempt *a, enum outcome how, const char *reason);
/* The same for an attempt whose duration is known. */
void outcome_add_timed(const struct outcomes *o, const struct attempt *a, enum outcome how, const char *reason,
                       uint64_t took_us);

/* A channel or socket outlasts the window, and counts once in it. Its mark tells where it was counted last, and is 0 at
 * first. */
typedef uint8_t outcome_mark;

/* Counts such an attempt in place of the outcome that its mark stands for. After a bad outcome, the mark keeps
 * successes from being counted for a window, so a retry that inherits the mark is no further attempt. o may be NULL. */
void outcome_renew(const struct outcomes *o, const struct attempt *a, enum outcome how, const char *reason,
                   outcome_mark *mark);

/* The state of a walk that renews all lasting attempts twice in each window. */
struct outcome_walk {
    uint64_t at_us;
    uint32_t pos;
};

/* Returns how many of `count` things have become due since the last call. o may be NULL. */
uint32_t outcome_walk_due(const struct outcomes *o, struct outcome_walk *walk, uint32_t count);
/* Counts the refusal of a connect without any credentials: in the charts, but in no row. o may be NULL. */
void outcome_add_anonymous(const struct outcomes *o);
/* Returns after how many microseconds a connect or join without an answer has failed. o may be NULL. */
uint64_t outcome_late_us(const struct outcomes *o);
/* Returns how long a client must have waited for its leaving to count as OUTCOME_ABANDONED. o may be NULL. */
uint64_t outcome_patience_us(const struct outcomes *o);
/* Returns how long phoenix.js waits for a reply. o may be NULL. */
uint64_t outcome_push_timeout_us(const struct outcomes *o);

enum { OUTCOME_MANY_CLIENTS = 10, OUTCOME_CLIENTS_MAX = 1000 };

/* A row of which too many attempts fail, are refused or are abandoned. Its names have no control
 * characters, but may be invalid UTF-8. */
struct outcome_verdict {
    uint64_t key;
    enum attempt_kind kind;
    bool is_lasting;      /* false if it comes in bursts; the figures are then those of the last */
    bool is_error;        /* whether the same share of the row's clients is hit, and these are many */
    uint32_t clients;     /* estimate of how many are hit, at most OUTCOME_CLIENTS_MAX */
    uint64_t bad, total;  /* attempts in the window: those with the outcome that was asked for, and all */
    uint64_t since_us;    /* start of the trouble, or of the window */
    uint64_t burst_us;    /* start of the last step with a large part of the bad attempts, or 0 */
    uint64_t burst_nodes; /* a bit for each node with a failure in that step */
    char name[OUTCOME_NAME_BYTES], scope[OUTCOME_NAME_BYTES];
    char node[OUTCOME_NAME_BYTES];     /* the node with most of the failures, or empty */
    char reason[OUTCOME_REASON_BYTES]; /* the most frequent one */
};

/* Appends to `out`, which is empty, the verdicts of the troubles that last or keep coming back. They are for an outcome
 * other than OUTCOME_OK, and of rows in which this worker has counted it. Call it at least once in each step. */
void outcome_find_troubles(const struct outcomes *o, enum outcome how, struct buf *out);

/* What all workers have counted for one row in the window. */
struct outcome_row {
    enum attempt_kind kind;
    uint64_t counts[OUTCOME_COUNT];
    uint64_t timed, took_us; /* attempts whose duration is known, and the sum of these durations */
    char name[OUTCOME_NAME_BYTES], scope[OUTCOME_NAME_BYTES];
};

/* Walks the rows of all workers whose kind has its bit in `kinds`, each once. Start with *pos = 0. Returns false at the
 * end. */
bool outcome_next_row(const struct outcomes *o, uint32_t kinds, uint32_t *pos, struct outcome_row *to);
/* Tells whether any worker has counted a success in that row within the window. */
bool outcome_has_success(const struct outcomes *o, const struct attempt *a);
/* Returns the time that the counts of such a row cover at this moment. */
uint64_t outcome_window_us(const struct outcomes *o);

#endif
