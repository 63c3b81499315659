/*
 * server.h: the whole gateway as one object: everything that runs belongs to it, and it alone starts and ends it.
 * There may be several in one process (tests); only the signals and the file limit belong to the process.
 */
#ifndef BEAMGATE_SERVER_H
#define BEAMGATE_SERVER_H

#include "base/exit_code.h"
#include "config/config.h"

struct server;
struct worker;

/* Those that mean something to the gateway. */
enum { SERVER_SIGNALS = 4 };
extern const int server_signals[SERVER_SIGNALS];

/* Starts everything: listens on both ports, begins to register and to connect. config must outlive the server;
 * cookie is copied. handle_signals: server_signals belong to this server, which
 * unblocks them once it can take them.
 * NULL with *e when it cannot start; nothing is left then. */
struct server *server_new(const struct server_config *config, const char *cookie, bool handle_signals,
                          struct err *e) MUST_CHECK;
/* The same, with signals, for a process that may be one of several workers. worker may be NULL, and must outlive the
 * server. */
struct server *server_new_process(const struct server_config *config, const char *cookie, struct worker *worker,
                                  struct err *e) MUST_CHECK;
/* Serves until it is stopped. Returns the exit code. */
int server_run(struct server *s);
/* As SIGTERM: clients are closed with 1012 in batches, then the node leaves the cluster, then server_run() returns.
 * Asking again changes nothing; only a second signal cuts the stop short. */
void server_stop(struct server *s);
void server_free(struct server *s);

/* Where the configuration comes from, for a reload: load() as at the start, with every secret in place. NULL: report
 * says why. It and ctx must outlive the server. Without it there is no reload. */
struct settings_source {
    struct server_config *(*load)(void *ctx, struct config_report *report);
    void *ctx;
};
void server_set_source(struct server *s, const struct settings_source *source);

/* As SIGHUP: reads the file again. BG_OK when it was taken; else nothing has changed and messages say why. r has been
 * initialised and is the caller's; the log is told too. Not from within a callback of a part. */
int server_reload(struct server *s, struct reload_report *r);

/* What the log is like: of the whole process. before: the settings that were applied last; NULL: none. */
void server_apply_log(const struct log_settings *before, const struct log_settings *now);
/* Logs the warnings about the configuration that the gateway starts with. */
void server_log_warnings(const struct config_report *report);

/* The port for clients, when the kernel chose it. */
uint16_t server_port(const struct server *s);

#endif
