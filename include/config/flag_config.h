/* flag_config.h: the configuration that flags stand for when there is no file (N-068, N-069). */
#ifndef BEAMGATE_FLAG_CONFIG_H
#define BEAMGATE_FLAG_CONFIG_H

#include "config/config.h"

enum flag {
    FLAG_APPLICATION,
    FLAG_ENDPOINT,
    FLAG_PAGES,
    FLAG_PAGES_PORTS,
    FLAG_ACCESS_LOG,
    FLAG_ASSET_CACHE,
    FLAG_PREFER_LISTED,
    FLAG_SERVICE,
    FLAG_SERVICE_ARG,
    FLAG_SERVICE_NODE,
    FLAG_AUTH,
    FLAG_TOPIC,
    FLAG_ADDRESS,
    FLAG_PORT,
    FLAG_HTTPS,
    FLAG_CA_URL,
    FLAG_REDIRECT_HOST,
    FLAG_TRUSTED_PROXY,
    FLAG_CLIENT_ADDRESS_HEADER,
    FLAG_DRAIN_TIMEOUT_MS,
    FLAG_DRAIN_DELAY_MS,
    FLAG_LOG_FORMAT,
    FLAG_ADMIN_ADDRESS,
    FLAG_ADMIN_PORT,
    FLAG_WORKERS,
    FLAG_KINDS
};

enum { FLAGS_MAX = 256 };

/* The value of BEAMGATE_NODE until the child of `beamgate run` has told its name. */
#define RUN_NODE_UNKNOWN "application@127.0.0.1"

/* The flags in the order of the command line. The values are borrowed. */
struct flags {
    struct {
        enum flag kind;
        const char *value;
    } given[FLAGS_MAX];
    unsigned count;
};

/* Returns the flag's name without the dashes. */
const char *flag_name(enum flag kind);
/* Tells whether the flag takes no value. Its entry in struct flags then has the value "true". */
bool flag_is_switch(enum flag kind);

/* Returns "--application" or "--service", which messages use in place of a file's name. Returns NULL if neither was
 * given, so that a file is needed. */
const char *flags_source(const struct flags *f);

/* Completes a node name without a host in room, as --sname does, with this machine's name up to the first dot. Returns
 * any other text as it is. The first call may block. */
const char *flags_whole_name(const char *text, char *room, size_t size);

/* Checks that the flags go with each other, and with the file, which may be NULL. Returns BG_OK, or BG_EINVAL with a
 * text for the user. */
int flags_check(const struct flags *f, const char *file, struct err *e) MUST_CHECK;

/* The same for the flags beside --import. */
int flags_check_import(const struct flags *f, struct err *e) MUST_CHECK;

/* The same for those of `beamgate run`, which all go with a file. */
int flags_check_run(const struct flags *f, struct err *e) MUST_CHECK;

/* Returns the configuration of `beamgate run`: the flags win over the file, which may be NULL, and that over what the
 * environment says about PORT and the child (erl_src/node/beamgate_run.erl).
 * Otherwise like flags_config(). */
struct server_config *flags_run_config(const struct flags *f, const char *file, struct config_report *report);
/* Tells whether these flags or the file state listen.address. */
bool flags_run_state_address(const struct flags *f, const char *file);

/* Returns the configuration for flags that have passed flags_check() and have a source, or NULL with the problems in
 * the report. It reads RELEASE_COOKIE, DNS_CLUSTER_QUERY and SECRET_KEY_BASE.
 * The caller frees the result with config_free(). */
struct server_config *flags_config(const struct flags *f, struct config_report *report);

#endif
