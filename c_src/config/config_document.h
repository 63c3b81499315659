/*
 * config_document.h: a YAML text as a tree in which aliases and merge keys are resolved. The tree knows no options.
 */
#ifndef BEAMGATE_CONFIG_DOCUMENT_H
#define BEAMGATE_CONFIG_DOCUMENT_H

#include "config/config.h"

enum node_kind { NODE_SCALAR, NODE_LIST, NODE_MAPPING };

struct config_node {
    enum node_kind kind;
    bool plain; /* a scalar without quotes, and without a tag that makes it a text */
    bool block; /* a scalar written with | or > */
    size_t line;
    struct slice text;             /* of a scalar; followed by a zero byte */
    struct config_node *first;     /* first child; in a mapping, keys and values alternate */
    struct config_node *next;      /* next child of the same parent */
    size_t count;                  /* number of children */
    size_t size;                   /* cost of a copy of the node and its children, towards the limit */
    struct config_node *allocated; /* chain of all nodes of the document */
};

struct config_document {
    const struct config_node *root; /* NULL if the text is empty or cannot be parsed */
    struct config_node *allocated;
};

/* Returns whether a node is YAML's null: nothing, ~ or null without quotes. */
bool config_node_is_null(const struct config_node *node);

/* Parses text, which name stands for in messages. If the root is NULL, the report says why. The caller frees the result
 * with config_document_fini() in either case. */
struct config_document config_document_parse(const char *name, struct slice text, struct config_report *report);

/* Tells whether the document has this key at its top. */
bool config_document_has(const struct config_document *document, const char *key);

/* Puts the document between two texts of our own. Groups of keys are merged, and so are the entries of `applications`;
 * otherwise the higher value wins unless it is empty. above may be SLICE_NONE. */
void config_document_lay_between(struct config_document *document, struct slice below, struct slice above,
                                 struct config_report *report);

/* Frees all nodes. */
void config_document_fini(struct config_document *document);

#endif
