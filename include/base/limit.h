/*
 * limit.h: the one table of what a client may cost: every limit with its option, its counter and what happens at it.
 * Whoever finds a limit reached asks limit_refuse(), which counts, logs and says whether to act; so all limits have a
 * counter, a log line and a dry run, and nobody decides for himself. The console and health name the same setting
 * (O-2500). docs/reference/limits.md has a row for each (test_limit checks it).
 */
#ifndef BEAMGATE_LIMIT_H
#define BEAMGATE_LIMIT_H

#include "base/log.h"
#include "base/metrics.h"
#include "base/token_bucket.h"

struct shared_clients;

/* Who learns of a hit. Each level includes those before it. */
enum limit_notice {
    LIMIT_LOGS,  /* a delay, the usual end of a connection, or a refusal that its own part reports */
    LIMIT_LISTS, /* a row in the console, and an error in health if most clients are hit */
    LIMIT_WARNS  /* a warning at the first hit, since an application's own port would take the client */
};

/* X(id and counter, option, default, what happens, notice). A default of 0: the value is kept by whoever enforces it.
 * In a dry run the largest value that the option may have holds instead. */
#define LIMIT_ROWS(X)                                                                                                  \
    X(CONNECTIONS, "limits.max_connections", 50000, "503", LISTS)                                                      \
    X(ADDRESS_CONNECTIONS, "limits.max_connections_per_address", 1000, "429", WARNS)                                   \
    X(ADDRESS_CONNECTS, "limits.connects_per_s_per_address", 100, "429", WARNS)                                        \
    X(ADDRESS_REQUESTS, "limits.max_requests_per_address", 1000, "429", WARNS)                                         \
    X(CONNECTS, "limits.connects_per_s", 5000, "accepting waits", LOGS)                                                \
    X(PENDING, "listen.max_pending", 4096, "the oldest is dropped", WARNS)                                             \
    X(HANDSHAKE, "listen.handshake_timeout_ms", 10000, "dropped", LOGS)                                                \
    X(HEAD_BYTES, "listen.max_head_bytes", 524288, "431", LISTS)                                                       \
    X(HEADERS, "listen.max_headers", 100, "431", LISTS)                                                                \
    X(USER_CONNECTIONS, "limits.max_connections_per_user", 100, "429", WARNS)                                          \
    X(MESSAGES, "limits.messages_per_s", 500, "delayed", LOGS)                                                         \
    X(BYTES, "limits.bytes_per_s", 4194304, "delayed", LOGS)                                                           \
    X(ADDRESS_BYTES, "limits.bytes_per_s_per_address", 16777216, "delayed", LOGS)                                      \
    X(FLOOD, "limits.flood_ms", 10000, "closed with 1008", WARNS)                                                      \
    X(JOINS, "limits.joins_per_s", 100, "join refused", LOGS)                                                          \
    X(CHANNELS, "sockets[].max_channels", 0, "join refused", LOGS)                                                     \
    X(TOPIC_BYTES, "sockets[].max_topic_bytes", 0, "join refused", LOGS)                                               \
    X(MESSAGE_BYTES, "sockets[].max_frame_bytes", 0, "closed with 1009", WARNS)                                        \
    X(MESSAGE_TIME, "limits.message_timeout_ms", 60000, "closed with 1008", LISTS)                                     \
    X(DEPTH, "requests.max_depth", 0, "closed with 1011", LISTS)                                                       \
    X(KEYS, "requests.max_keys", 0, "closed with 1011", LISTS)                                                         \
    X(IDLE, "sockets[].timeout_ms", 0, "closed with 1002", LOGS)                                                       \
    X(IN_FLIGHT, "requests.max_in_flight", 0, "request refused", LOGS)                                                 \
    X(KEPT_BYTES, "requests.max_kept_bytes", 0, "request refused", LOGS)                                               \
    X(CLIENT_IN_FLIGHT, "requests.max_in_flight_per_client", 1000, "request refused", LOGS)                            \
    X(SPEC_ARGUMENTS, "requests.spec_arguments", 0, "request refused", LOGS)                                           \
    X(BUFFERED, "limits.max_buffered_bytes", 0, "dropped, or closed with 1008", LISTS)                                 \
    X(UNSENT, "limits.max_unsent_bytes", 0, "dropped, or closed with 1008", LISTS)                                     \
    X(UNREAD, "limits.max_unread_ms", 0, "dropped, or closed with 1008", LISTS)

/* The limits that limits.dry_run cannot name: settings of an application, options of the links, and fixed bounds.
 * X(id, the limit whose counter and dry run it shares or OTHER, setting, what happens, notice, remedy). */
#define LIMIT_OTHER_ROWS(X)                                                                                            \
    X(SLOW_HEAD, HANDSHAKE, "listen.handshake_timeout_ms", "dropped", LISTS, NULL)                                     \
    X(URL_BYTES, OTHER, "10,000 bytes for a URL", "414", LISTS, "Send the data in a header or a body.")                \
    X(HEADER_BYTES, HEAD_BYTES, "96 KiB for a header", "431", LISTS, "Send the data in a body.")                       \
    X(RESETS, OTHER, "200 cancelled requests of an HTTP/2 connection", "closed", WARNS,                                \
      "Have the client cancel fewer.")                                                                                 \
    X(MEMORY, OTHER, "a share of 512 MiB for unfinished messages", "turned away", WARNS, "Add workers or gateways.")   \
    X(FRAME_SIZE, MESSAGE_BYTES, "max_frame_size", "closed with 1009", LISTS,                                          \
      "Raise it in the options of the application's socket.")                                                          \
    X(FRAME_CEILING, MESSAGE_BYTES, "32 MiB for a socket without max_frame_size", "closed with 1009", WARNS,           \
      "Set max_frame_size in the options of the application's socket.")                                                \
    X(FRAGMENTS, MESSAGE_BYTES, "max_fragmented_message_size", "closed with 1009", LISTS,                              \
      "Raise it in the endpoint's websocket_options.")                                                                 \
    X(INFLATE_RATIO, MESSAGE_BYTES, "max_inflate_ratio", "closed with 1009", LISTS,                                    \
      "Raise it in the endpoint's websocket_options.")                                                                 \
    X(POLL_BYTES, MESSAGE_BYTES, "Phoenix's 8,000,000 bytes for the body of a poll", "413", LISTS,                     \
      "Send smaller messages.")                                                                                        \
    X(BODY_BYTES, MESSAGE_BYTES, "the size of an HTTP body", "413", WARNS,                                             \
      "A call may have twice requests.max_payload_bytes, and no more than sockets[].max_frame_bytes.")                 \
    X(BODY_DEPTH, DEPTH, "requests.max_depth", "400", LISTS, NULL)                                                     \
    X(BODY_KEYS, KEYS, "requests.max_keys", "400", LISTS, NULL)                                                        \
    X(POLL_REQUESTS, OTHER, "16 requests of a long-polling session", "503", WARNS, "Update the client's phoenix.js.")  \
    X(PACKET_BYTES, OTHER, "node.max_packet_bytes", "closed with 1011, or 500", WARNS,                                 \
      "Raise it to 8 MiB above the largest message that the application sends.")                                       \
    X(OUTPUT_BYTES, OTHER, "node.max_output_bytes", "closed with 1013", WARNS,                                         \
      "Raise it, or check the node's load and network.")                                                               \
    X(HELD_BYTES, OTHER, "16 MiB of messages that wait for a node", "closed with 1013", WARNS, "Check the nodes.")     \
    X(CONNECT_QUEUE, OTHER, "128 connects at a time on a node", "503", WARNS, "Make connect/3 faster, or add nodes.")  \
    X(CONNECT_TIME, OTHER, "60 s for connect/3", "503", WARNS, "Make it faster.")                                      \
    X(UPGRADE_HEADERS, OTHER, "16 KiB for the headers of a 101", "500", WARNS, "Have the application send fewer.")     \
    X(POLL_HEADERS, OTHER, "64 KiB for the headers of a socket's response", "500", WARNS,                              \
      "Have the application send fewer.")                                                                              \
    X(PAGE_SHARE, OTHER, "an address's share of limits.max_connections", "429", LISTS, "Raise that option.")           \
    X(OPEN_FILES, OTHER, "ulimit -n", "503", LISTS, "Raise it, or LimitNOFILE.")                                       \
    X(PAGE_HEADERS, OTHER, "256 KiB for the headers of a page", "502", WARNS, "Have the application send fewer.")

#define X(id, ...) LIMIT_##id,
enum limit {
    LIMIT_ROWS(X) LIMIT_COUNT, /* the number of those with an option; also stands for no limit */
    LIMIT_OTHER = LIMIT_COUNT,
    LIMIT_OTHER_ROWS(X) LIMIT_END
};
#undef X

struct limit_row {
    const char *option;
    uint32_t fallback;
    enum metric counter;
    const char *answer;
    enum limit dry_run; /* the limit whose dry run holds for this one, or LIMIT_OTHER */
    enum limit_notice notice;
    const char *remedy; /* NULL for an option that can be raised */
};
/* The row LIMIT_COUNT is empty. */
extern const struct limit_row limit_rows[LIMIT_END];

/* Clients have more bits, so that their count can exceed every count of those refused. */
enum { LIMIT_ADDRESS_BITS = 4096, LIMIT_CLIENT_BITS = 65536 };

/* The different addresses in a window of the health checks, and in the one before. */
struct limit_window {
    uint64_t start_us;
    uint32_t addresses, addresses_before;
};

/* Whom a limit has refused lately. */
struct limit_refusals {
    uint64_t last_us; /* time of the last refusal, or 0 */
    uint64_t count;   /* refusals since the last long pause */
    struct limit_window window;
    uint8_t seen[LIMIT_ADDRESS_BITS / 8]; /* a bit for each address of the window, by its hash */
    char subject[64];                     /* that of the last refusal */
};

/* Held by the server, read by all who enforce: a changed value counts from the next time that it is looked at. */
struct client_limits {
    struct metrics *metrics;
    struct shared_clients *shared;       /* what the other workers count; NULL without workers */
    uint32_t value[LIMIT_COUNT];         /* 0 where somebody else keeps it */
    struct token_rate rate[LIMIT_COUNT]; /* of those that are rates: limit_ready() */
    uint32_t descriptors;                /* Clients and their pages may hold so many together; 0 means any number. */
    bool dry_run[LIMIT_COUNT];
    bool users_are_ids; /* whether an application's id/1 counts against LIMIT_USER_CONNECTIONS */
    struct log_limit log[LIMIT_END];
    struct limit_refusals refusals[LIMIT_END];
    struct limit_window clients;                 /* all that have come, refused or not */
    uint8_t clients_seen[LIMIT_CLIENT_BITS / 8]; /* a bit for each of them, by its hash */
};

/* In place of LIMIT_HANDSHAKE in a dry run, for who has gone beyond it: the longest that can be configured. */
#define LIMIT_HANDSHAKE_DRY_US UINT64_C(600000000)

/* Seconds' worth of a rate that may come at once. */
enum { LIMIT_BURST_S = 2, LIMIT_ADDRESS_BURST_S = 5 };

/* Every limit at its default, no dry run. metrics is borrowed. */
void limit_init(struct client_limits *l, struct metrics *m);
/* After a change of value: makes the rates of them. */
void limit_ready(struct client_limits *l);
/* The limit that an option's name, as written above, or its last part, stands for; LIMIT_COUNT: none. */
enum limit limit_by_option(struct slice option);
/* A limit is reached, by the connection conn (0: none yet) of the client peer (an address; may be empty). Counts and
 * logs it. True: do what the table says; false in a dry run: let it be. */
bool limit_refuse(struct client_limits *l, enum limit which, uint32_t conn, struct slice peer) MUST_CHECK;

struct limit_hit {
    uint32_t conn;
    struct slice peer;
    uint64_t address;     /* a hash of the client's address, for want of peer */
    struct slice subject; /* a socket's path or the like, which holds no secret; may be empty */
};

/* As limit_refuse(), with more to say. A caller that refuses in a dry run too ignores the result. */
bool limit_report(struct client_limits *l, enum limit which, const struct limit_hit *hit);

/* Counts the address as one of the window's clients, against which limit_judge() measures a limit's refusals. */
void limit_note_client(struct client_limits *l, struct slice peer);

struct limit_verdict {
    uint64_t count;
    uint32_t addresses; /* different ones in a window, at least */
    bool hits_most;     /* whether they are many, and about as many as the gateway had in that window */
    const char *subject;
};

/* Returns false if the limit has refused nobody in the last three windows, or only logs. */
bool limit_judge(const struct client_limits *l, enum limit which, struct limit_verdict *to);

#endif
