/*
 * ctl_table.h: what `beamgate ctl` can do, as one const table for both of its ends, which are in one binary: the
 * gateway runs a command's step function, the client parses its arguments and prints what comes back. ctl.h has the
 * wire.
 */
#ifndef BEAMGATE_CTL_TABLE_H
#define BEAMGATE_CTL_TABLE_H

#include "base/buf.h"

struct ctl_job;

enum { CTL_ARGS_MAX = 8, CTL_OPTIONS_MAX = 8 };

enum ctl_step {
    CTL_MORE, /* call again in the next turn */
    CTL_WAIT, /* the rest comes by ctl_tell() */
    CTL_DONE,
    CTL_FAILED /* job->error says why */
};

/* Appends whole lines to out. Bounded work; it is called again only when out has been written. */
typedef enum ctl_step ctl_step_fn(struct ctl_job *job, struct buf *out);

enum ctl_view {
    VIEW_TREE,     /* one value, as indented keys and values */
    VIEW_TABLE,    /* the table of facts that has the command's name, by its key */
    VIEW_RANKING,  /* the same in the order in which it comes */
    VIEW_LINES,    /* rows as they come, one a line */
    VIEW_TEXT,     /* rows have whole lines of text */
    VIEW_RESPONSES /* rows are Responses: results as they come, errors to standard error */
};

struct ctl_command {
    const char *name;
    const char *usage;   /* arguments, as in "SERVICE TYPE" */
    const char *summary; /* one line */
    const char *help;    /* more, or NULL */
    unsigned min_args, max_args;
    const char *const *options; /* pairs: "version=V" or "all", then what it means; NULL ends. NULL: none */
    enum ctl_view view;
    ctl_step_fn *step;
    const char *function; /* of PhoenixGenApi.Diagnostics, which answers it; NULL: it is made here */
    bool changes; /* something: not for the members of control.group */
};

extern const struct ctl_command ctl_commands[];
extern const size_t ctl_commands_count;
const struct ctl_command *ctl_find(struct slice name);

/* A heading of `beamgate ctl --help` and its commands, which NULL ends. Every command is in exactly one group. */
struct ctl_group {
    const char *title;
    const char *commands[10];
};

extern const struct ctl_group ctl_groups[];
extern const size_t ctl_groups_count;

/* The name of the command that somebody who typed this word probably meant, or NULL if none is near. */
const char *ctl_suggest(const char *word);

#endif
