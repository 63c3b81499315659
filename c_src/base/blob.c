/* blob.c: immutable bytes with a reference count. */
#include "base/blob.h"

#include <stdlib.h>

struct blob *blob_take(struct buf *b)
{
    struct blob *blob = buf_ok(b) ? malloc(sizeof(*blob)) : NULL;
    if (!blob)
        return NULL;
    *blob = (struct blob){.bytes = buf_slice(b), .refs = 1};
    buf_init(b, b->limit);
    return blob;
}

bool blob_has(const struct blob *b, struct slice part)
{
    if (!b || part.len > b->bytes.len)
        return false;
    return (uintptr_t)part.ptr - (uintptr_t)b->bytes.ptr <= b->bytes.len - part.len;
}

struct blob *blob_keep(struct blob *b, struct slice *part)
{
    if (blob_has(b, *part)) {
        b->refs++;
        return b;
    }
    struct buf copy;
    buf_init(&copy, part->len);
    buf_add_slice(&copy, *part);
    struct blob *blob = blob_take(&copy);
    buf_fini(&copy);
    if (blob)
        *part = blob->bytes;
    return blob;
}

void blob_unref(struct blob *b)
{
    if (!b || --b->refs > 0)
        return;
    free((void *)b->bytes.ptr);
    free(b);
}
