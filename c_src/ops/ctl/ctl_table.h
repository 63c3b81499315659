/*
 * ctl_table.h: what `beamgate ctl` can do, as one const table for both of its ends, which are in one binary: the
 * gateway runs a command's step function, the client parses its arguments and prints what comes back. ctl.h has the
 * wire.
 */
#ifndef BEAMGATE_CTL_TABLE_H
#define BEAMGATE_CTL_TABLE_H

#include "base/buf.h"

struct ctl_job;
struct fact_column;
struct fact_table;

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
    VIEW_WORKERS,  /* one value with the list of workers: a table on a terminal, else a tree */
    VIEW_LINES,    /* rows as they come, one a line */
    VIEW_TEXT,     /* rows have whole lines of text */
    VIEW_RESPONSES /* rows are Responses: results as they come, errors to standard error */
};

enum ctl_group {
    CTL_GROUP_STATUS,
    CTL_GROUP_FUNCTIONS,
    CTL_GROUP_CLIENTS,
    CTL_GROUP_APPLICATIONS,
    CTL_GROUP_CLUSTER,
    CTL_GROUP_LIMITS,
    CTL_GROUP_CONTROL,
    CTL_GROUPS
};

/* The workers that are asked. */
enum ctl_whom {
    CTL_ASK_ONE,      /* any one, a ready one if possible */
    CTL_ASK_STAYING,  /* those that answer and are not being replaced */
    CTL_ASK_RUNNING,  /* those that answer */
    CTL_ASK_EVERYBODY /* also those that start or are silent */
};

/* How a gateway with workers answers a command; ctl_merge.h applies it. */
struct ctl_way {
    ctl_step_fn *parent; /* the parent's own answer; NULL: it asks workers */
    enum ctl_whom whom;
    bool by_key;          /* rows are merged by the rules of their columns; else they are passed on as they come */
    bool ready_needs_all; /* a merged row has the state `ready` only if every worker says so */
    const struct fact_column *fields; /* the fields of a value that are merged, with their rules, or NULL */
    uint32_t fields_count;
    const char *object; /* the member of the value that has these fields; NULL: the value itself */
};

struct ctl_command {
    const char *name;
    const char *usage;    /* arguments, as in "SERVICE TYPE" */
    const char *summary;  /* one line */
    const char *help;     /* more, or NULL */
    enum ctl_group group; /* heading in --help */
    struct ctl_way workers;
    unsigned min_args, max_args;
    const char *const *options; /* pairs: "version=V" or "all", then what it means; NULL ends. NULL: none */
    enum ctl_view view;
    const struct fact_table *table; /* the columns of VIEW_TABLE; NULL: those of the facts with this name */
    ctl_step_fn *step;
    const char *function;        /* of PhoenixGenApi.Diagnostics, which answers it; NULL: it is made here */
    bool changes;                /* something: not for the members of control.group */
    const char *changing_option; /* an option with which it changes something, or NULL */
};

extern const struct ctl_command ctl_commands[];
extern const size_t ctl_commands_count;
const struct ctl_command *ctl_find(struct slice name);

extern const char *const ctl_group_titles[CTL_GROUPS];

/* The name of the command that somebody who typed this word probably meant, or NULL if none is near. */
const char *ctl_suggest(const char *word);

#endif
