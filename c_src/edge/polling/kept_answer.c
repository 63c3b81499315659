/* kept_answer.c: see kept_answer.h. The body is shared with the connection that sends it, so nothing is copied. */
#include "kept_answer.h"

#include <stdlib.h>

/* Fewer bytes are more than SIZE_MAX, and the sums come out right. */
static void count_bytes(const struct transport *t, size_t more)
{
    client_bufs_keep(&t->shared->bufs, more);
    if (t->asker)
        t->asker->held[COMMON_MESSAGE_BYTES] += (uint32_t)more;
}

struct kept_answer *kept_answer_new(struct transport *t, struct blob *body, const struct unsent_ops *ops)
{
    struct kept_answer *kept = body ? malloc(sizeof(*kept)) : NULL;
    if (!kept)
        return NULL;
    *kept = (struct kept_answer){.of = t, .body = body};
    body->refs++;
    count_bytes(t, body->bytes.len);
    unsent_watch(&t->shared->bufs.unsent, &kept->reader, body->bytes.len, body->bytes.len, ops);
    return kept;
}

void kept_answer_drop(struct kept_answer **slot)
{
    struct kept_answer *kept = *slot;
    *slot = NULL;
    if (!kept)
        return;
    unsent_forget(&kept->of->shared->bufs.unsent, &kept->reader);
    count_bytes(kept->of, 0 - kept->body->bytes.len);
    blob_unref(kept->body);
    free(kept);
}
