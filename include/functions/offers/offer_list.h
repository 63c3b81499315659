/*
 * offer_list.h: a list of FunConfigs as a node has pushed or answered it. FunConfigs that are equal apart from their
 * list of nodes are compiled once for a service, and equal lists are kept once (S-200).
 */
#ifndef BEAMGATE_OFFER_LIST_H
#define BEAMGATE_OFFER_LIST_H

#include "base/list.h"
#include "functions/rules/config_failed.h"

struct offer_service;

enum { OFFER_LIST_MAX = 65536 };
#define OFFER_NAMES_SENDER UINT32_MAX /* in place of an offset: `nodes: [node()]` */

/* A FunConfig without its list of nodes. */
struct definition {
    struct list link;
    uint64_t digest;
    struct slice type;
    struct slice version;  /* ptr NULL: none */
    struct fun_config *fc; /* with the nodes that it last served on; NULL if it is invalid */
    uint32_t refs;
    uint32_t bytes;
    bool is_disabled; /* the service's own word */
    bool is_deleted;  /* an operator's word */
};

struct offer_item {
    struct definition *definition;
    uint32_t nodes_at; /* offset in the list's nodes, or OFFER_NAMES_SENDER */
    uint16_t position;
    bool is_refused;
};

struct offer_list {
    struct list link;
    struct offer_service *service;
    uint32_t refs;
    uint32_t count;
    uint64_t release;       /* digest without the nodes */
    uint64_t digest;        /* digest with the nodes, and with the rest of a PushConfig */
    struct buf nodes;       /* the distinct terms, each behind its length */
    struct kept_push *push; /* the receiver's block of memory, freed with the list; NULL if pulled */
    size_t push_bytes;
    struct slice version;    /* the config_version, in that block */
    struct slice push_nodes; /* the PushConfig's nodes, likewise; empty if they are just the sender */
    bool has_refused;
    bool is_partly_refused;    /* whether some function has both a refused and a sound FunConfig */
    bool names_sender;         /* whether some FunConfig has `nodes: [node()]` */
    bool names_nodes;          /* another list */
    bool asks_for_nodes;       /* no list */
    bool calls_nodes_function; /* a function that runs on a node, which is a kind of that */
    uint64_t accepted;         /* stamp of its last accepted push, or 0 */
    struct offer_item items[]; /* sorted by request type, then by version */
};

/* Turns a term into a list, and records the FunConfigs that are refused. */
struct offer_reader {
    /* the caller's part */
    struct offer_service *service;
    enum config_source source;
    struct slice sender;
    uint64_t salt; /* digest of what else distinguishes the list */
    bool (*has_module)(void *ctx, struct slice module, struct fun_config_reasons *why); /* NULL: no check */
    void *ctx;
    /* the result */
    struct offer_list *list; /* a reference of the caller's; NULL after the last step if memory was out */
    uint32_t stored;
    uint32_t refused;
    uint32_t denied;       /* refused ones that are valid, but not allowed or without room */
    uint64_t refused_hash; /* digest of the refusals and their reasons */
    char first_type[64];
    char first_reason[FUN_CONFIG_REASON_MAX];
    /* private */
    struct term_reader r;
    uint32_t left;
    uint32_t added;
    char other_service[128]; /* the first other service that a FunConfig names, or empty */
};

/* Begins to read a checked list, which must stay until the end. Returns BG_OK, BG_EINVAL, BG_ELIMIT or BG_ENOMEM. */
int offer_reader_begin(struct offer_reader *o, struct slice list) MUST_CHECK;
/* Reads as much as this turn of the loop allows, or with at_once all. Returns whether the result stands. */
bool offer_reader_step(struct offer_reader *o, bool at_once);
/* Returns the list with one more reference. NULL is allowed in both. */
struct offer_list *offer_list_ref(struct offer_list *list);
void offer_list_unref(struct offer_list *list);
/* Returns the items of a request type, and sets *count. The list may be NULL. */
const struct offer_item *offer_list_find(const struct offer_list *list, struct slice type, uint32_t *count);
/* Returns those of them that have this version, in their order in the list. */
const struct offer_item *offer_list_find_version(const struct offer_list *list, struct slice type, struct slice version,
                                                 uint32_t *count);
/* Gives a pushed list the receiver's block of memory, which has the other slices. */
void offer_list_keep_push(struct offer_list *list, struct kept_push *push, size_t bytes, struct slice version,
                          struct slice nodes);
/* Returns whether a FunConfig has the node in a list that is not just the sender. */
bool offer_list_names(const struct offer_list *list, struct slice node);
/* Calls fn for the nodes of such lists and of the PushConfig, for some more than once. The list may be NULL. */
void offer_list_each_node(const struct offer_list *list, void (*fn)(void *ctx, struct slice node), void *ctx);
/* Appends a list of the request types whose FunConfigs are not the same in a checked list of other FunConfigs. */
void offer_list_put_changed(const struct offer_list *list, struct slice configs, struct buf *out);
/* Returns the service's definition with this digest, or NULL. */
struct definition *offer_definition_find(const struct offer_service *s, uint64_t digest);
/* Returns the item's term for nodes, or SLICE_NONE if that names only the sender. */
struct slice offer_item_nodes(const struct offer_list *list, const struct offer_item *item);

/* Reads the module of the MFA of what need not be a valid FunConfig. */
bool config_term_module(struct slice config, struct slice *module);
/* Appends a FunConfig, which must be a map, with another term for its nodes. */
void config_term_put_with_nodes(struct slice config, struct slice nodes, struct buf *out);
/* Returns whether the term is a list of just this node. */
bool nodes_term_is(struct slice nodes, struct slice node);
/* Returns whether the term is a list with this node. */
bool nodes_term_has(struct slice nodes, struct slice node);
/* Appends a list of just this node. */
void nodes_term_put(struct slice node, struct buf *out);

#endif
