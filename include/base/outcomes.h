/*
 * outcomes.h: how the recent attempts of clients have ended, for each thing that they try (O-162), and the one rule
 * that judges them. Each worker counts in a page of its own, and a verdict covers the pages of all workers.
 *
 * A row lasts only while it has attempts in the window, so the table is bounded. Its names must come from the
 * configuration or from nodes, never from a client.
 */
#ifndef BEAMGATE_OUTCOMES_H
#define BEAMGATE_OUTCOMES_H

#include "base/timers.h"

/* An attempt that has no end in time has failed. */
enum outcome { OUTCOME_OK, OUTCOME_REFUSED, OUTCOME_FAILED, OUTCOME_COUNT };

/* Releases share these numbers during an upgrade, so a new kind goes to the end. */
enum attempt_kind {
    ATTEMPT_CONNECTION,    /* new connections and requests at the ports */
    ATTEMPT_CONNECT,       /* name: the socket's path */
    ATTEMPT_CALLER,        /* admission to the HTTP API or MCP; name: the socket's path */
    ATTEMPT_POLL,          /* name: the socket's path */
    ATTEMPT_TOPIC,         /* whether a join names a known topic; name: the socket's path */
    ATTEMPT_JOIN,          /* name: the pattern; scope: the socket's path */
    ATTEMPT_EVENT,         /* the same */
    ATTEMPT_REQUEST,       /* whether a request names a known function */
    ATTEMPT_CALL,          /* name: the function; scope: its service */
    ATTEMPT_PAGE,          /* name: the application */
    ATTEMPT_CALL_ON_NODE,  /* name: the node */
    ATTEMPT_PAGE_ON_NODE,  /* name: the node; scope: the application */
    ATTEMPT_SOCKET_ON_NODE /* the same */
};

enum { OUTCOME_NAME_BYTES = 128, OUTCOME_REASON_BYTES = 240, OUTCOME_STEPS = 10 };

#define OUTCOME_STEP_US UINT64_C(2000000)

struct attempt {
    enum attempt_kind kind;
    struct slice name, scope;
    uint64_t key;    /* cached result of attempt_key(), or 0 */
    uint64_t client; /* hash of the user or network, equal in all workers; 0 for no client */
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
    /* connects and joins of this process by outcome, with refused connections and crashed events; may be NULL */
    uint64_t *socket_totals;
};

/* Returns the bytes of so many pages. Those that no row has touched cost no memory. */
size_t outcome_pages_size(uint32_t count);
/* Counts an attempt that has ended. The reason is a phrase without values that the log would hide; it is cut, and
 * ignored for OUTCOME_OK. Does nothing if o is NULL, or if the table has no room. */
void outcome_add(const struct outcomes *o, const struct attempt *a, enum outcome how, const char *reason);
/* Returns after how many microseconds a page, connect or join without an answer has failed. o may be NULL. */
uint64_t outcome_late_us(const struct outcomes *o);

/* A row of which most attempts fail, or nearly all are refused. */
struct outcome_verdict {
    uint64_t key;
    enum attempt_kind kind;
    bool is_error;
    uint64_t bad, total; /* attempts in the window: those with the outcome that was asked for, and all */
    uint64_t since_us;   /* start of the trouble, or of the window */
    char name[OUTCOME_NAME_BYTES], scope[OUTCOME_NAME_BYTES];
    char reason[OUTCOME_REASON_BYTES]; /* the most frequent one */
};

/* Walks the verdicts for OUTCOME_FAILED or OUTCOME_REFUSED, on the rows in which this worker has counted such an
 * outcome. Start with *pos = 0. Returns false at the end. */
bool outcome_next_verdict(const struct outcomes *o, enum outcome how, uint32_t *pos, struct outcome_verdict *to);

#endif
