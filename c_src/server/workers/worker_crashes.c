/* worker_crashes.c: counts crashes in the parent, and carries the count to the workers. */
#include "worker_crashes.h"

#include "worker_board.h"

/* The message has the count and the time, both big-endian. A later release may append more. */
enum { COUNT_AT = 0, TIME_AT = 4, MESSAGE_BYTES = 12 };

void worker_crashes_add(struct worker_crashes *crashes, uint64_t now_us)
{
    bool begins_series = now_us - crashes->last_us >= WORKER_CRASH_RECENT_US;
    crashes->count = begins_series ? 1 : crashes->count + 1;
    crashes->last_us = now_us;
}

void worker_crashes_send(const struct worker_crashes *crashes, int channel)
{
    uint8_t message[MESSAGE_BYTES];
    if (!crashes->count)
        return;
    put_be32(message + COUNT_AT, crashes->count);
    put_be64(message + TIME_AT, crashes->last_us);
    worker_send_text(channel, WORKER_CRASHES, slice_make(message, sizeof(message)));
}

void worker_crashes_receive(struct worker_crashes *crashes, int fd)
{
    struct buf message = {0};
    if (worker_read_text(fd, &message) && message.len >= MESSAGE_BYTES) {
        crashes->count = get_be32(message.data + COUNT_AT);
        crashes->last_us = get_be64(message.data + TIME_AT);
    }
    buf_fini(&message);
}
