/* acme_state.h: all that the ACME client remembers, and its stored form. Times are seconds since 1970. */
#ifndef BEAMGATE_ACME_STATE_H
#define BEAMGATE_ACME_STATE_H

#include "base/buf.h"

enum {
    ACME_HOSTS_MAX = 100,
    ACME_URL_SIZE = 1024,
    ACME_KEY_SIZE = 512,
    ACME_TOKEN_SIZE = 256,
    ACME_DIGEST_SIZE = 44,
    ACME_CHAIN_SIZE = 32 * 1024,
    ACME_HOST_SIZE = 254,
    ACME_REASON_SIZE = 400, /* part of the stored form */
    ACME_NAME_REASON_SIZE = 1024,
    ACME_HOURLY_FAILURES = 5 /* the failed validations of a name that Let's Encrypt allows at once */
};

/* Which certificate is wanted, and from whom. */
struct acme_target {
    const char *url;    /* the authority's directory */
    char *const *hosts; /* distinct names in lower case */
    uint32_t hosts_count;
};

/* The certificate in use. */
struct acme_certificate {
    char target[ACME_DIGEST_SIZE]; /* acme_target_digest() of its order */
    char key[ACME_KEY_SIZE];
    char chain[ACME_CHAIN_SIZE];
    int64_t ordered_at, not_before, not_after;
};

/* The attempts that the operator has brought forward. They neither lengthen nor restart the automatic pause. */
struct acme_retries {
    int64_t count;
    int64_t pause_began_at; /* the time of the last automatic attempt; 0 if no retry has followed it */
};

/* The attempts in a row that have failed for a reason that concerns no single name. */
struct acme_attempts {
    char target[ACME_DIGEST_SIZE];
    int64_t count;
    struct acme_retries retries;   /* those among count */
    int64_t last_at;               /* the last one's start, and then its end */
    int64_t retry_after_s;         /* the pause that the authority has asked for */
    char reason[ACME_REASON_SIZE]; /* the cause of the last failure, in printable ASCII */
    bool is_hurried;               /* whether the operator has asked for the next one; not stored */
};

/* A listed name. */
struct acme_name {
    char host[ACME_HOST_SIZE];
    int64_t failures;                        /* the failed validations since its last certificate */
    int64_t failed_at[ACME_HOURLY_FAILURES]; /* the times of the last ones, newest first; all are stored */
    struct acme_retries retries;             /* those among failures */
    int64_t forgiven_at;                     /* when the authority's hourly limit will have forgotten all failures */
    int64_t retry_after_s;                   /* the pause that the authority has asked for with the last one */
    char reason[ACME_NAME_REASON_SIZE];      /* why the authority has refused it; empty for a sound name */
    bool is_certified;                       /* whether the state's certificate has it; not stored */
    bool is_hurried;                         /* whether the operator has asked for its next trial; not stored */
};

/* The order that is open. A later attempt finishes it, since authorities ration certificates. */
struct acme_order {
    char url[ACME_URL_SIZE];
    char key[ACME_KEY_SIZE];
    int64_t ordered_at;
    char token[ACME_TOKEN_SIZE];                    /* the name of the current challenge */
    char proof[ACME_TOKEN_SIZE + ACME_DIGEST_SIZE]; /* its answer */
};

/* All zero at first. Keys and certificates are PEM, and what does not exist is empty. */
struct acme_state {
    char account_key[ACME_KEY_SIZE];
    struct acme_certificate certificate;
    struct acme_attempts attempts;
    struct acme_order order;
    struct acme_name names[ACME_HOSTS_MAX];
    uint32_t names_count;
    bool names_were_damaged;       /* whether acme_names_decode() has begun anew; not stored */
    char target[ACME_DIGEST_SIZE]; /* acme_target_digest() of all listed names; not stored */
};

/* Writes a text that identifies the authority and the hosts, in whatever order they are listed. */
void acme_target_digest(const struct acme_target *t, char digest[ACME_DIGEST_SIZE]);
/* Appends the state without its names and retries as JSON. Without memory, out fails. */
void acme_state_encode(const struct acme_state *s, struct buf *out);
/* Returns BG_OK, or BG_EINVAL with a reason if the text is damaged or of another version. *s is then all zero. */
int acme_state_decode(struct slice text, struct acme_state *s, struct err *e) MUST_CHECK;
/* Appends the names and retries as JSON: the names' document, a file of its own. Without memory, out fails. */
void acme_names_encode(const struct acme_state *s, struct buf *out);
/* Replaces the names and retries of s. A damaged text gives none, since it has only counters. Returns BG_OK, or
 * BG_EINVAL with a reason if the text is of a later version. */
int acme_names_decode(struct slice text, struct acme_state *s, struct err *e) MUST_CHECK;

#endif
