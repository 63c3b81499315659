/*
 * fun_config.h: one function that clients may call, compiled from a FunConfig term (F-001..F-067):
 * a C struct for the request path and the term it came as, for hooks and diagnostics. Counted:
 * a request in flight keeps its config alive when a new one takes its place.
 */
#ifndef BEAMGATE_FUN_CONFIG_H
#define BEAMGATE_FUN_CONFIG_H

#include "base/arena.h"
#include "base/log.h"
#include "base/option_members.h"
#include "codec/term/term.h"

enum response_type { RESPONSE_SYNC, RESPONSE_ASYNC, RESPONSE_STREAM, RESPONSE_NONE };
enum nodes_kind { NODES_LIST, NODES_LOCAL, NODES_MFA };
enum choose_node_mode { CHOOSE_RANDOM, CHOOSE_HASH, CHOOSE_HASH_KEY, CHOOSE_ROUND_ROBIN, CHOOSE_STICKY };
enum permission_kind { PERMIT_ALL, PERMIT_AUTHENTICATED, PERMIT_ARG, PERMIT_ROLE };
enum retry_mode { RETRY_NONE, RETRY_SAME_NODE, RETRY_ALL_NODES };
/* Whether @expose has written a FunConfig, and whether it says `allow: :anyone` (F-208). */
enum exposure { NOT_EXPOSED, EXPOSED_TO_ANYONE, EXPOSED_RESTRICTED };
enum arg_type {
#define ARG_TYPE(id, name, takes, check, query, declared, json_type, keywords) id,
#include "functions/rules/arg_types.def"
#undef ARG_TYPE
};

/* In a limit 0 is the default of the gateway's configuration (F-067), and this a limit of nothing. */
#define ARG_LIMIT_NOTHING UINT64_MAX

struct arg_spec {
    struct slice name;
    enum arg_type type;
    uint64_t max_bytes;
    uint64_t max_items;
    uint64_t max_item_bytes;
    bool allow_nil;
    bool checked_map;          /* a map spec with options: E-127 applies */
    struct slice default_term; /* ptr NULL: none */
    struct slice *required;    /* keys, map only */
    uint32_t required_count;
    struct slice *accept;
    uint32_t accept_count;
};

struct mfa {
    struct slice module;
    struct slice function;
    struct slice args; /* the encoded elements, one after another, without list head */
    uint32_t args_count;
    bool present;
};

/* What a sticky function is to the records of its values, as hashes. sticky_groups.c writes it. */
struct sticky_identity {
    uint64_t generation; /* of the config_db for which it holds, plus one; 0: none yet */
    uint64_t service;
    uint64_t key;      /* of the service and the name of its key */
    uint64_t function; /* of those and its request type */
    uint64_t group;    /* of those and the present `nodes` of its latest version */
    uint64_t version_group; /* the same for this version */
};

struct fun_config {
    uint32_t refs;
    struct slice request_type;
    struct slice service; /* text of the atom or binary (E-036 want) */
    struct slice version; /* ptr NULL: nil */
    enum nodes_kind nodes_kind;
    struct slice *nodes; /* node names, as configured, NODES_LIST */
    uint32_t nodes_count;
    struct mfa nodes_mfa;
    enum choose_node_mode choose_node_mode;
    struct slice choose_key;
    uint32_t timeout_ms; /* 0: infinity */
    struct mfa mfa;
    bool is_native; /* it runs on this gateway, whatever nodes says */
    struct arg_spec *args; /* in byte order of their names (E-102) */
    uint32_t args_count;
    uint32_t *order; /* indices into args in call order; order_count == 0 with order_map false: see E-104 */
    uint32_t order_count;
    bool order_map;
    enum response_type response_type;
    bool request_info;
    enum exposure exposure;
    bool has_precheck;     /* only its node can tell whether arguments fit (E-8651) */
    enum toggle read_only; /* what its @expose says (F-8650) */
    enum permission_kind permission;
    struct slice permission_arg;
    struct slice *roles;
    uint32_t roles_count;
    struct mfa permission_callback;
    bool callback_of_args; /* it is called with the request type and the arguments, not with the Request (K-031) */
    bool disabled;
    enum retry_mode retry_mode;
    uint32_t retry_count;
    struct mfa before_execute;
    struct mfa after_execute;
    struct mfa result_encoder; /* E-0441 */
    uint32_t hook_timeout_ms;
    struct slice unknown; /* names of the fields that this version does not know and that are not nil (F-020), with blanks
                           * between; they stay in term */
    struct slice term;      /* the struct as received, with all 18 keys, service enforced and version normalised */
    struct slice origin;   /* the node that delivered it; empty: not known */
    uint64_t digest;       /* of its definition among the offers; 0: not from an offer */
    uint64_t hooked_digest; /* that of the FunConfig in which a hook has named other nodes, to make this one; or 0 */
    uint64_t given_digest; /* of a hook's FunConfig: hook_config_digest() of the one that the hook was given; else 0 */
    struct fun_config *given; /* of a hook's FunConfig: a reference to the one that the hook was given; else NULL */
    struct slice term_head; /* private: term without its last value, which is that of `disabled` */
    struct arena memory;    /* private: owns every slice above */

    /* What requests have learned. */
    struct log_limit log_limit; /* of lines about its requests */
    struct log_limit slow_log_limit; /* of lines about its slow requests */
    struct log_limit report_limit; /* of reports of its exceptions */
    struct log_limit dry_run_log_limit; /* of lines about calls that its @spec would refuse */
    uint16_t timed_at;          /* its place in function_times.c; 0: none yet */
    uint8_t encoding_calls_left; /* calls that will still ask their node to encode structs (E-236) */
    uint32_t checked_epoch;     /* the epoch of the offers in which its nodes were found to offer it */
    uint64_t checked_list;      /* the node_list.serial of those nodes */
    int32_t credit_us;          /* the time by which its recent calls were quick (E-1631); negative: slow */
    handle_t load;              /* its function's record in request_function.c; HANDLE_NONE: none yet */
    struct sticky_identity sticky;
    uint64_t attempt_key;     /* its key in outcomes.h; 0: none yet */
    struct arg_shapes *shapes;  /* its arguments as a @spec narrows them; NULL: none yet */
    uint64_t shapes_digest;     /* the hash of the node's answer from which they were made */
    uint64_t lacked_since_us; /* when all its nodes first said that they do not have it; 0: one has */
    uint64_t before_lacked_since_us, callback_lacked_since_us; /* the same for before_execute and permission_callback */
};

/* Bounds on what a service may send. */
enum {
    FUN_CONFIG_TERM_MAX = 256 * 1024,
    FUN_CONFIG_NAME_MAX = 512, /* bytes of a request type, service or version */
    FUN_CONFIG_ARGS_MAX = 255, /* arguments, and arguments of an MFA */
    FUN_CONFIG_LIST_MAX = 1024 /* nodes, roles, keys of a map argument */
};

/* Most reasons one config can collect: the texts of F-030..F-045, some followed by one that says more. */
enum { FUN_CONFIG_REASONS = 26, FUN_CONFIG_REASON_MAX = 200 };
struct fun_config_reasons {
    uint32_t count;
    uint32_t broken; /* rules of the library itself among them, F-030..F-045; the others are this gateway's bounds */
    char text[FUN_CONFIG_REASONS][FUN_CONFIG_REASON_MAX];
};
/* Adds a text, cut where it is too long; what does not fit any more is dropped. */
void fun_config_reason(struct fun_config_reasons *why, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Compiles a FunConfig struct or plain map with atom or binary keys; term has passed term_check(). Missing keys take
 * their defaults (F-019, F-020), unknown keys stay in the term. service, when given (ptr not NULL), overrides the config's
 * (S-057). Returns a config with one reference, or NULL with every failing rule in *why, in the order of F-030..F-045.
 */
struct fun_config *fun_config_from_term(struct slice term, struct slice service,
                                        struct fun_config_reasons *why) MUST_CHECK;
/* Says whether nodes: :local is accepted from here on, because the process has code nodes (E-180). At first it is not. */
void fun_config_accept_local(bool accept);
/* One more reference; returns fc. */
struct fun_config *fun_config_ref(struct fun_config *fc);
/* Remembers the node that delivered it, copied. BG_ENOMEM. */
int fun_config_set_origin(struct fun_config *fc, struct slice node) MUST_CHECK;
/* NULL is fine. */
void fun_config_unref(struct fun_config *fc);
/* Appends the struct as it holds now: fc->term with fc->disabled. */
void fun_config_put_term(const struct fun_config *fc, struct buf *out);
/* The value under one of the 18 keys, as atom or binary, of a map that need not be valid: what to show of a refused
 * one. */
bool fun_config_field(struct slice term, const char *key, struct slice *value);
/* The text of such a value, an atom's or a binary's; ptr NULL when it is missing, nil or no text. */
struct slice fun_config_field_text(struct slice term, const char *key);
/* Whether two FunConfigs have equal values under one of the 18 keys. */
bool fun_config_same_field(const struct fun_config *a, const struct fun_config *b, const char *key);
/* The elements of a proper list of at most FUN_CONFIG_ARGS_MAX terms, one after another without list head: they stay in
 * the list, or come from a when it is a STRING_EXT. 0, BG_EINVAL, BG_ENOMEM. */
int fun_config_args(struct arena *a, struct slice list, struct slice *args, uint32_t *count) MUST_CHECK;
/* As a FunConfig writes them: "list_string", "async". Constants. */
const char *arg_type_name(enum arg_type type);
const char *response_type_name(enum response_type type);
/* Whether its nodes function is {erlang, nodes, []} or the like, which the gateway answers itself (E-9506). */
bool fun_config_names_connected(const struct fun_config *fc);
/* Whether it is a stream with a result_encoder, which no chunk passes (F-213). */
static inline bool fun_config_skips_encoder(const struct fun_config *fc)
{
    return fc->response_type == RESPONSE_STREAM && fc->result_encoder.present;
}
/* The argument called name, or NULL. *index may be NULL. */
const struct arg_spec *fun_config_arg(const struct fun_config *fc, struct slice name, uint32_t *index);
/* The argument that a raw key of checked JSON names, or NULL. */
const struct arg_spec *fun_config_arg_of_key(const struct fun_config *fc, struct slice raw_key, uint32_t *index);

#endif
