/*
 * deflate.h: permessage-deflate (RFC 7692) without context takeover, on zlib. It knows no socket.
 *
 * No message refers to an earlier one, so a connection has no state between messages, and all receivers of a message
 * can be sent the same bytes (W-018, W-022).
 */
#ifndef BEAMGATE_DEFLATE_H
#define BEAMGATE_DEFLATE_H

#include "base/buf.h"

struct http_head;

/* What a client offers that we can accept. */
enum deflate_offer {
    DEFLATE_NONE,
    DEFLATE_OFFERED,
    DEFLATE_WINDOW_NAMED, /* with server_max_window_bits=15, which the answer must repeat */
    DEFLATE_SMALL_WINDOW  /* with a smaller window; the answer names the smallest, of 256 bytes */
};

/* Returns the first acceptable offer of the request. An offer is passed over if it has an unknown, repeated or invalid
 * parameter. One that asks us for a window below 32 KiB comes after all others (W-021). */
enum deflate_offer deflate_offer_of(const struct http_head *h);

struct deflater;

/* Returns NULL if out of memory. One deflater serves any number of connections. */
struct deflater *deflater_new(void) MUST_CHECK;
/* The same for the clients of DEFLATE_SMALL_WINDOW. */
struct deflater *deflater_new_small(void) MUST_CHECK;
/* NULL is allowed. */
void deflater_free(struct deflater *d);
/* Appends a part of a message, of less than 1 GiB, in compressed form; last says that the message ends with it. Parts
 * are independent of each other, so they can be compressed in any order and shared. A lack of room fails out. */
void deflater_put(struct deflater *d, struct buf *out, struct slice part, bool last);

struct inflater;

enum { INFLATER_BYTES = 40 * 1024 }; /* memory of one inflater */

/* Returns NULL if out of memory. An inflater reads one message at a time. */
struct inflater *inflater_new(void) MUST_CHECK;
/* NULL is allowed. */
void inflater_free(struct inflater *z);
/* Forgets the message that was being read. */
void inflater_reset(struct inflater *z);
/* Returns how many bytes the blocks that have been read of that message count as, since even an empty one takes time.
 * The first few are free (W-021). */
size_t inflater_surcharge(const struct inflater *z);
/* Appends what the next piece of a message, of less than 1 GiB, inflates to; last says that the message ends with it.
 * Returns BG_OK; BG_ELIMIT as soon as out would be longer than max_len; BG_EINVAL if the data is invalid, ends too
 * early or has far more blocks than its content needs; or BG_ENOMEM. After the last piece and after an error, the
 * inflater must be reset. */
int inflater_take(struct inflater *z, struct buf *out, size_t max_len, struct slice piece, bool last) MUST_CHECK;

#endif
