/*
 * offer_list.h: a list of FunConfigs that a node has pushed, or returned to a pull. To save memory and time, FunConfigs
 * that differ only in their list of nodes are compiled once for each service, and equal lists are stored once (S-200).
 */
#ifndef BEAMGATE_OFFER_LIST_H
#define BEAMGATE_OFFER_LIST_H

#include "base/list.h"
#include "functions/rules/config_failed.h"

struct offer_service;

enum { OFFER_LIST_MAX = 65536 };
#define OFFER_NAMES_SENDER UINT32_MAX /* a value of offer_item.nodes_at that means `nodes: [node()]` */

/* One FunConfig apart from its list of nodes. All offers that contain it share this record. */
struct definition {
    struct list link;
    uint64_t digest;
    struct slice type;
    struct slice version; /* the function's version; ptr is NULL if it has none */
    /* The compiled FunConfig, with the nodes that it last had in the config_db; NULL if it is invalid. */
    struct fun_config *fc;
    uint32_t refs;
    uint32_t bytes;
    bool is_disabled; /* whether the service has offered it as disabled */
    bool is_deleted;  /* whether an operator has deleted it from the config_db */
};

struct offer_item {
    struct definition *definition;
    uint32_t nodes_at; /* offset of its `nodes` term in offer_list.nodes, or OFFER_NAMES_SENDER */
    uint16_t position;
    bool is_refused;
};

struct offer_list {
    struct list link;
    struct offer_service *service;
    uint32_t refs;
    uint32_t count;
    uint64_t release;       /* digest of the FunConfigs without their nodes; equal for all nodes of one release */
    uint64_t digest;        /* digest that also covers the nodes, and the other fields of the PushConfig */
    struct buf nodes;       /* the FunConfigs' distinct `nodes` terms, each preceded by its length */
    struct kept_push *push; /* the PushConfig that brought the list, freed together with it; NULL if it was pulled */
    size_t push_bytes;
    struct slice version;    /* the config_version; points into `push` */
    struct slice push_nodes; /* the PushConfig's nodes, also in `push`; empty if it lists only the sender */
    bool has_refused;
    bool is_partly_refused;    /* whether some function has both a refused and a valid FunConfig */
    bool names_sender;         /* whether some FunConfig has `nodes: [node()]` */
    bool names_nodes;          /* whether some FunConfig has any other list of nodes */
    bool asks_for_nodes;       /* whether some FunConfig has no list, but a nodes function or :local */
    bool calls_nodes_function; /* whether some FunConfig has a nodes function that must be called on a node */
    uint64_t accepted;         /* timestamp of the last accepted push of this list, or 0 */
    struct offer_item items[]; /* sorted by request type, then by version */
};

/* Parses an Erlang list of FunConfigs into a struct offer_list, and records those that are refused. */
struct offer_reader {
    /* The caller fills in these fields. */
    struct offer_service *service;
    enum config_source source;
    struct slice sender;
    uint64_t salt; /* digest of anything else that makes this list distinct, such as its PushConfig */
    /* Checks that the node has a module; may be NULL. */
    bool (*has_module)(void *ctx, struct slice module, struct fun_config_reasons *why);
    void *ctx;
    /* These fields hold the result. */
    /* The caller owns this reference. If it is NULL after the last step, memory has run out. */
    struct offer_list *list;
    uint32_t stored;
    uint32_t refused;
    uint32_t denied;       /* refused FunConfigs that are valid, but forbidden or beyond the limit of functions */
    uint64_t refused_hash; /* digest of the refusals and their reasons */
    char first_type[64];
    char first_reason[FUN_CONFIG_REASON_MAX];
    /* The remaining fields are private to the reader. */
    struct term_reader r;
    uint32_t left;
    uint32_t added;
    char other_service[128]; /* the first name of a different service in a FunConfig, or empty */
};

/* Begins to read the list, a validated Erlang term that must stay in memory until reading ends. Returns BG_OK,
 * BG_EINVAL, BG_ELIMIT or BG_ENOMEM. */
int offer_reader_begin(struct offer_reader *o, struct slice list) MUST_CHECK;
/* Reads the next batch of FunConfigs, or all of them with at_once. Returns true when reading has finished, and the
 * result fields are set. */
bool offer_reader_step(struct offer_reader *o, bool at_once);
/* offer_list_ref() adds a reference and returns the list, and offer_list_unref() drops one. Both accept NULL. */
struct offer_list *offer_list_ref(struct offer_list *list);
void offer_list_unref(struct offer_list *list);
/* Returns the first of the list's items that have this request type, and sets *count to their number. The list may be
 * NULL. */
const struct offer_item *offer_list_find(const struct offer_list *list, struct slice type, uint32_t *count);
/* Like offer_list_find(), for the items that also have this version. They are in the order in which the node sent
 * them. */
const struct offer_item *offer_list_find_version(const struct offer_list *list, struct slice type, struct slice version,
                                                 uint32_t *count);
/* Attaches the PushConfig to a pushed list, which takes ownership of it. `version` and `nodes` must point into that
 * PushConfig. */
void offer_list_keep_push(struct offer_list *list, struct kept_push *push, size_t bytes, struct slice version,
                          struct slice nodes);
/* Returns whether any FunConfig lists the node. Lists of the form `[node()]`, with only the sender, are not
 * considered. */
bool offer_list_names(const struct offer_list *list, struct slice node);
/* Calls fn for each node that a FunConfig or the PushConfig lists, apart from `[node()]`. A node may be reported more
 * than once. The list may be NULL. */
void offer_list_each_node(const struct offer_list *list, void (*fn)(void *ctx, struct slice node), void *ctx);
/* Compares the list with `configs`, a validated Erlang list of FunConfigs. Appends an Erlang list of the request types
 * in `list` whose FunConfigs are different or missing in `configs`. */
void offer_list_put_changed(const struct offer_list *list, struct slice configs, struct buf *out);
/* Returns the service's definition with this digest, or NULL. */
struct definition *offer_definition_find(const struct offer_service *s, uint64_t digest);
/* Returns the item's `nodes` as an Erlang term, or SLICE_NONE if the FunConfig lists only the node that sent it. */
struct slice offer_item_nodes(const struct offer_list *list, const struct offer_item *item);

/* Reads the module from the `mfa` field of a FunConfig term, which need not be valid otherwise. Returns false if there
 * is none. */
bool config_term_module(struct slice config, struct slice *module);
/* Appends a copy of the FunConfig term in which `nodes` is replaced. The term must be a map that has this field. */
void config_term_put_with_nodes(struct slice config, struct slice nodes, struct buf *out);
/* Returns whether the Erlang term is a list that contains only this node. */
bool nodes_term_is(struct slice nodes, struct slice node);
/* Returns whether the Erlang term is a list that contains this node. */
bool nodes_term_has(struct slice nodes, struct slice node);
/* Appends an Erlang list that contains only this node. */
void nodes_term_put(struct slice node, struct buf *out);

#endif
