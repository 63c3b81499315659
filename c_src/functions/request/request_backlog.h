/* request_backlog.h: the messages of a stream that wait for their turn, or for the client. */
#ifndef BEAMGATE_REQUEST_BACKLOG_H
#define BEAMGATE_REQUEST_BACKLOG_H

#include "request_record.h"

/* Whom a backlog calls. Both may end the request. */
struct backlog_ops {
    void (*pass_on)(struct request *r, struct slice msg);
    go_on_fn *done; /* All has been passed on, or it cannot be. */
};

void backlogs_init(struct gateway *gw);
/* Whether a message of the stream may be passed on now, without waiting in the backlog. */
bool backlog_is_clear(const struct request *r);
/* Keeps a message until its turn comes; last: the stream ends with it. Returns NULL, or for the log why it cannot. */
const char *backlog_add(struct request *r, struct slice msg, bool last, const struct backlog_ops *ops) MUST_CHECK;
/* Returns the bytes of memory that it takes. There must be one. */
size_t backlog_weight(const struct request *r);
/* Whether so many bytes more would leave half of its limit free, and half of its asker's share. */
bool backlog_has_room(const struct request *r, size_t bytes);
/* Whether it holds the stream's last message. */
bool backlog_has_end(const struct request *r);
/* Passes on some of what waits, and the rest later. The request may have ended afterwards. */
void backlog_send(struct request *r);
void backlog_forget(struct request *r);

#endif
