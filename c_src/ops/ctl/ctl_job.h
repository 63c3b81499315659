/*
 * ctl_job.h: the gateway's side of a command: its request, and the job that answers it.
 */
#ifndef BEAMGATE_CTL_JOB_H
#define BEAMGATE_CTL_JOB_H

#include "base/timers.h"
#include "ctl_table.h"
#include "ops/ctl/ctl.h"
#include "ops/facts/fact_tables.h"

enum {
    CTL_REQUEST_MAX =
        2 * 1024 * 1024, /* bytes of a request: a payload of requests.max_payload_bytes and what is around */
    CTL_LATER_MAX = 8 * 1024 * 1024, /* of what is kept for a reader that is slow */
    CTL_ROWS_A_STEP = 200            /* what is looked at in one turn of the loop: well under a millisecond */
};

struct ctl_option {
    struct slice name;
    struct slice value; /* text; "" for a flag */
};

/* Slices are of text. */
struct ctl_request {
    struct buf text;
    struct slice command;
    struct slice args[CTL_ARGS_MAX];
    unsigned argc;
    struct ctl_option options[CTL_OPTIONS_MAX];
    unsigned options_count;
};

/* One line without its end, any bytes. BG_EINVAL, BG_ELIMIT, BG_ENOMEM with a text. Afterwards r is the caller's to
 * ctl_request_fini(), also on failure. */
int ctl_request_parse(struct slice line, struct ctl_request *r, struct err *e) MUST_CHECK;
void ctl_request_fini(struct ctl_request *r);
/* The value of an option; ptr NULL: not given. */
struct slice ctl_request_option(const struct ctl_request *r, const char *name);
/* The same as a number; fallback where it is not given. BG_EINVAL for what is none or is above max. */
int ctl_request_number(const struct ctl_request *r, const char *name, uint64_t fallback, uint64_t max,
                       uint64_t *value) MUST_CHECK;

/* A command that is being answered. */
struct ctl_job {
    const struct ctl_options *o;
    const struct ctl_command *command;
    struct ctl_request request;
    struct err error;
    /* Called before the job goes, however it ends; NULL: nothing is to be ended. */
    void (*end)(struct ctl_job *job);
    bool waits; /* it has said CTL_WAIT: then lines that have come since, and whether these are all */
    bool over;
    struct buf later;
    /* The step function's own; all zero before the first step. */
    struct fact_position pos;
    struct cluster_view *view;
    struct ctl_top *top;
    struct ctl_types *types;
    struct ctl_specs *specs;
    struct ctl_fanout *fanout;
    handle_t run;
    struct timer timer;
    uint32_t trace;
    uint32_t asked; /* So many nodes have yet to answer. */
    uint64_t lost;
    uint32_t looks; /* times that it has waited for something under way */
    int64_t began_wall_ms;
};

/* job->later or job->over has changed. */
void ctl_tell(struct ctl_job *job);
/* The end of a job that waits; error NULL: it went well. The first error is the one that is told. */
void ctl_end(struct ctl_job *job, const char *error);

ctl_step_fn ctl_step_call;  /* ctl_call.c */
ctl_step_fn ctl_step_pull;  /* ctl_pull.c */
ctl_step_fn ctl_step_top;   /* ctl_top.c */
ctl_step_fn ctl_step_trace; /* ctl_trace.c */
ctl_step_fn ctl_step_types; /* ctl_types.c */
ctl_step_fn ctl_step_specs; /* ctl_specs.c, whose rows are those of: */
extern const struct fact_table ctl_specs_table;
ctl_step_fn ctl_step_certificates; /* ctl_certificates.c, likewise: */
extern const struct fact_table ctl_certificates_table;
ctl_step_fn ctl_step_workers; /* ctl_workers.c; in the parent of workers it answers every command */
/* The commands that the parent answers itself. */
ctl_step_fn ctl_parent_workers, ctl_parent_upgrade, ctl_parent_drain, ctl_parent_undrain;

struct config_failed_entry;
struct config_puller_status;
/* Appends why a service's last pull has failed, with its values (ctl_pull.c). */
void ctl_put_pull_error(const struct facts *f, const struct config_puller_status *s, struct buf *out);
/* Appends the reasons for which a FunConfig was refused, as one line of text (ctl_pull.c). */
void ctl_put_reasons(const struct config_failed_entry *e, struct buf *out);

/* Appends any checked term as JSON (ctl_json.c): atoms as strings, tuples and lists as arrays, what JSON cannot hold as
 * the text that inspect gives. */
void ctl_put_term(struct slice term, struct buf *out);

#endif
