/*
 * poll_numbers.h: the numbers by which long polling survives a lost request or answer (L-090 to L-094).
 *
 * Each side counts its messages from 1. A POST names the number of its first message, and a GET that of the last one
 * which its client has received. The gateway follows these rules as the server of its clients, and as the client of an
 * application's node (A-7100).
 */
#ifndef BEAMGATE_POLL_NUMBERS_H
#define BEAMGATE_POLL_NUMBERS_H

#include "base/buf.h"

enum { POLL_REPEATS_MAX = 16 }; /* how often one answer is sent again */

enum poll_method { POLL_GET, POLL_POST };

/* What a request's query says. All zero stands for a client that does not number its messages. */
struct poll_number {
    uint64_t value; /* phx:ack of a GET, or phx:seq of a POST */
    bool is_given;
    bool resumes; /* phx:resume: the GET follows one that has failed, and is not to wait for messages */
};

/* Reads the number of a request from its query. Returns false if it is there, but malformed. */
bool poll_number_read(struct slice query, enum poll_method method, struct poll_number *number) MUST_CHECK;
/* Returns the number with these decimal digits. If the text is anything else, the number is not given. */
struct poll_number poll_number_of(struct slice digits);
/* Appends the parameters that poll_number_read() takes, each behind a '&'. Appends nothing if it is not given. */
void poll_number_put(struct buf *query, enum poll_method method, struct poll_number number);
/* Tells whether a client numbers its messages, or resumes a session, by the parameter with this undecoded name. */
bool poll_numbers_has_key(struct slice key);
/* Appends the query without those parameters. */
void poll_numbers_strip(struct buf *out, struct slice query);

/* Ends the list of messages in the answer to a GET, and the answer. If `last` is given, the answer names it. */
void poll_answer_end(struct buf *answer, struct poll_number last);

/* One side's counts of a session. They begin at zero. */
struct poll_counts {
    uint64_t received;     /* the other side's messages that have been taken */
    uint64_t sent;         /* our messages; the owner adds to it */
    uint64_t acknowledged; /* our messages in the answers that have arrived */
    uint8_t repeats;       /* GETs that have asked again for those behind them */
};

enum poll_order {
    POLL_NEXT, /* The message is to be taken, and has been counted. */
    POLL_COPY, /* It has been taken before. */
    POLL_GAP   /* Earlier ones are missing, so the session must end. */
};

/* Judges the other side's message with this number. */
enum poll_order poll_counts_receive(struct poll_counts *counts, uint64_t number);

enum poll_receipt {
    POLL_ARRIVED,       /* The client has all that was sent. */
    POLL_MISSED,        /* It lacks the last answer, which is to be sent again. */
    POLL_KEEPS_MISSING, /* It has asked for that answer too often, so the session must end. */
    POLL_STRAY          /* The GET was overtaken by a later one, or names a message that was never sent. */
};

/* Judges the phx:ack of a GET. A server sends no new answer before the last one has arrived. */
enum poll_receipt poll_counts_acknowledge(struct poll_counts *counts, uint64_t ack);

#endif
