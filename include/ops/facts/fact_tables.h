/*
 * fact_tables.h: what the gateway keeps or serves, as tables: functions, clients, links, limits and their like. A table
 * is made here once; who shows it only prints cells: `beamgate ctl` as JSON, Observer as the objects of an ets table,
 * SIGUSR1 as lines of the log.
 *
 * To add a table: its columns, a step and a row in fact_tables.c, and a row in ctl_commands.c.
 */
#ifndef BEAMGATE_FACT_TABLES_H
#define BEAMGATE_FACT_TABLES_H

#include "base/base.h"

struct facts;

enum fact_kind {
    FACT_TEXT,
    FACT_ATOM, /* a text that may be an atom, since no client has chosen it */
    FACT_NUMBER,
    FACT_BYTES,
    FACT_DURATION_MS,
    FACT_MAX_BYTES, /* bytes, where 0 is no limit */
    FACT_MAX_MS,    /* a duration, where 0 is no limit */
    FACT_FLAG,
    FACT_TEXTS,
    FACT_TERM /* for nodes only */
};

/* What `beamgate ctl` makes of the values that the workers have in a column. */
enum fact_merge {
    FACT_MERGE_EACH,  /* nothing: each worker's rows are shown, with its number */
    FACT_MERGE_SAME,  /* all workers have the same value, so any one's is shown */
    FACT_MERGE_KEY,   /* rows become one if they agree in all columns with this rule */
    FACT_MERGE_WORST, /* the value of the worker whose row has the worst state */
    FACT_MERGE_SUM,
    FACT_MERGE_LARGEST,
    FACT_MERGE_SMALLEST,
    FACT_MERGE_MEAN /* the mean, weighted by the table's first column that is summed */
};

struct fact_column {
    enum fact_merge merge; /* comes first, so that a column in braces that lacks it does not compile */
    const char *name;
    enum fact_kind kind;
    const char *title; /* in a list for people; NULL: not there. "" in a line of its own, under the others */
};

/* Declares a column, as in FACT_COLUMN("bytes_in", BYTES, "IN", SUM). */
#define FACT_COLUMN(name, kind, title, merge) {FACT_MERGE_##merge, (name), FACT_##kind, (title)}

enum { FACT_COLUMNS_MAX = 16 };
#define FACT_UNKNOWN UINT64_MAX

struct fact_cell {
    struct slice text;         /* text, atom or encoded term; ptr NULL: none */
    uint64_t number;           /* also a flag, or how many texts there are; FACT_UNKNOWN: none */
    const struct slice *texts; /* NULL: none */
};

struct fact_walk;

struct fact_table {
    const char *name;
    const char *ets_name;
    const struct fact_column *columns;
    uint32_t columns_count;
    uint32_t keys;   /* so many of the columns, the first, are the key in ets, and the order of a list */
    uint32_t object; /* and so many, with these, an object of the ets table */
    size_t part;     /* the member of struct facts without which there is no table */
    bool (*step)(struct fact_walk *w);
    uint64_t (*size)(const struct facts *f);  /* NULL: it is small, its rows are counted */
    uint64_t (*bytes)(const struct facts *f); /* NULL: it takes no memory of its own */
};

extern const struct fact_table fact_tables[];
extern const size_t fact_tables_count;

/* Whether the part is there that it tells about. */
bool fact_table_exists(const struct fact_table *t, const struct facts *f);
uint64_t fact_table_size(const struct fact_table *t, const struct facts *f);
uint64_t fact_table_bytes(const struct fact_table *t, const struct facts *f);
/* The table of this name, or of this name in ets; NULL: there is none. */
const struct fact_table *fact_table_find(struct slice name);
const struct fact_table *fact_table_find_ets(struct slice name);

/* Where a walk stands; all zero is the beginning. What its members mean is the table's affair. */
struct fact_position {
    size_t at;
    size_t then;
    uint64_t counter;
    uint32_t id;
};

/* row: as many cells as the table has columns; valid during the call. */
typedef void fact_row_fn(void *ctx, const struct fact_cell *row);
/* Calls fn for the next rows, and looks at no more than max things for it; false: these were all. When the table
 * changes between two calls, a row may come twice or not at all. The table must exist. */
bool fact_table_read(const struct fact_table *t, const struct facts *f, struct fact_position *pos, uint32_t max,
                     fact_row_fn *fn, void *ctx);

#endif
