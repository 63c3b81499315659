/* socket_config.h: the settings of sockets, of their channels and of their authentication, ready for use. */
#ifndef BEAMGATE_SOCKET_CONFIG_H
#define BEAMGATE_SOCKET_CONFIG_H

#include "auth/jwt.h"
#include "auth/phoenix_token.h"
#include "functions/request/request.h"

/* A function of the services that decides about clients. Its texts are borrowed. */
struct remote_function {
    const char *module;
    const char *function;
    const struct node_set *nodes; /* The connected ones are tried in turn. Without one the client is refused. */
    uint32_t timeout_ms;
    uint32_t cache_ms; /* An approval of the same arguments is cached for so long; 0 turns that off. */
};

struct channel_config {
    const char *topic; /* The first channel whose pattern matches is taken (P-050). */
    const char *event; /* The default is phoenix_gen_api. */
    struct channel_rules rules;
    /* The next members say who may join. Each refuses with unauthorized. */
    bool require_user;
    char *const *roles; /* The client needs one of these, if there are any. */
    uint32_t roles_count;
    struct remote_function join; /* It is asked last, unless its module is NULL. */
    const char *join_roles_path; /* Its assigns have the roles there. NULL stands for "roles". */
    bool broadcasts;             /* Its clients receive the broadcasts on their topic. */
    const char *relay_group;     /* Its clients join this group, if it is set. It may hold {topic_rest}. */
    const char *relay_create;    /* A missing group is created with this type; NULL refuses the join. */
    uint32_t history_size;       /* So many messages are kept for clients that reconnect (B-200). */
    uint32_t history_ttl_s;      /* They are kept for so long. */
    bool history_last_only;      /* A client needs only the last of them (B-209). */
};

/* The answer to a client whose connect function returned {error, Reason} with this reason (P-007). */
struct refusal {
    const char *reason; /* It is the text of an atom or a string. */
    uint32_t status;
    const char *body; /* It may be NULL. */
};

enum auth_type {
    AUTH_PHOENIX_TOKEN,     /* A Phoenix application has signed the token. */
    AUTH_PHOENIX_ENCRYPTED, /* A Phoenix application has encrypted the token. */
    AUTH_JWT,
    AUTH_REMOTE, /* A function of the services decides, as UserSocket.connect/3 does. */
    AUTH_PARAM,  /* A connect parameter names the user; a proxy in front has checked it. */
    AUTH_NONE    /* The client is anonymous. */
};

/* The issuer from which a jwt method's keys are fetched. */
struct key_source {
    void (*refresh)(struct key_source *source); /* Has the keys fetched as soon as that is allowed. */
    bool awaited;                               /* A fetch is due or under way, and clients should wait for it. */
    const char *url;                            /* This is jwks_url, or else the issuer. */
};

/* One way to identify a client. Its files have been read and its keys derived. */
struct auth_method {
    enum auth_type type;
    const char *param;          /* This parameter, if any, has the token, or for AUTH_PARAM the user. */
    const char *user_id_path;   /* token_find() finds the user here; NULL takes the data itself. */
    const char *roles_path;     /* A role or a list of roles is here; with NULL there are none. */
    const char *device_id_path; /* The device is here; with NULL each request names it. */
    uint32_t max_age_s;
    struct phoenix_key key;
    struct jwt_keys *jwt_keys;     /* The server owns them, and may replace them between turns of the loop. */
    struct key_source *key_source; /* It is NULL unless the keys come from a URL. */
    struct jwt_rules jwt_rules;
    struct remote_function remote;
};

/* How the Origin is checked (P-009). The first way is the default. */
enum origin_check {
    ORIGIN_SAME_HOST,  /* Its host is socket_config.host, or without that the request's Host. */
    ORIGIN_LIST,       /* It is one of socket_config.origins. */
    ORIGIN_CONNECTION, /* It has the scheme, host and port of the request. */
    ORIGIN_FUNCTION,   /* socket_config.origin_function returns true for it. */
    ORIGIN_ANY
};

struct socket_config {
    const char *path;               /* The path /socket serves /socket/websocket (P-002). */
    const char *user_id_param;      /* Without auth, this parameter names the user. It may be NULL. */
    const struct auth_method *auth; /* The methods are tried in this order. */
    uint32_t auth_count;
    const struct refusal *refusals; /* Any other reason gets 403 without a body. */
    uint32_t refusals_count;
    uint32_t timeout_ms;      /* An idle client is closed after this time (P-043). */
    uint32_t poll_ms;         /* A poll waits for so long (L-041); 0 turns long polling off. */
    bool toon;                /* Text frames are the TOON of V2 frames. */
    uint32_t max_channels;    /* A client may join so many channels (P-012). */
    uint32_t max_frame_bytes; /* A message may be so long (P-075). */
    uint32_t max_topic_bytes; /* A topic may be so long (P-151). */
    const char *id;           /* The id of a user's sockets is made from this template, if it is set (P-010). */
    bool compress;            /* A client that offers permessage-deflate gets it (W-018). */
    bool keeps_claims;        /* Functions are told the claims of a client's token, */
    bool keeps_assigns;       /* and the assigns of its connect and join functions (E-1321). */
    enum origin_check origin_check;
    const char *host;     /* Clients know the gateway by this name; NULL trusts their Host header. */
    char *const *origins; /* They are patterns for origin_parse_pattern(). */
    uint32_t origins_count;
    struct remote_function origin_function;
    struct slice origin_args; /* These terms follow the URI as arguments. */
    uint32_t origin_args_count;
    const struct channel_config *channels;
    uint32_t channels_count;
};

/* These two fill in the defaults (P-150). */
void socket_config_default(struct socket_config *c);
void channel_config_default(struct channel_config *c);

#endif
