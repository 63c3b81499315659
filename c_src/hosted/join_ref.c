/* join_ref.c: see join_ref.h. */
#include "hosted/join_ref.h"

enum { NAMED_HEAD = 5, BROADCAST_HEAD = 3, NAME_BYTES_MAX = 255 };

static void put_rest(struct buf *out, struct slice frame, size_t from)
{
    buf_add(out, frame.ptr + from, frame.len - from);
}

static bool put_text(struct buf *out, enum serializer v, struct slice frame, struct slice join_ref)
{
    static const struct json_limits head_only = {.max_depth = JSON_DEPTH_MAX, .max_payload = 1};
    struct channel_frame f;
    if (channel_frame_parse(v, false, frame, &head_only, &f, NULL) != BG_OK)
        return false;
    size_t at = (uintptr_t)f.join_ref.ptr - (uintptr_t)frame.ptr;
    if (at >= frame.len) /* V1 may lack the member. */
        return false;
    buf_add(out, frame.ptr, at);
    buf_add_slice(out, join_ref);
    put_rest(out, frame, at + f.join_ref.len);
    return true;
}

/* A binary frame has the bytes of a string, and none for null. */
static bool read_bare(struct slice join_ref, struct slice *bare)
{
    bool is_plain_string = json_kind(join_ref) == JSON_STRING && !memchr(join_ref.ptr, '\\', join_ref.len);
    *bare = is_plain_string ? json_unquoted(join_ref) : SLICE_LIT("");
    return (is_plain_string || json_kind(join_ref) == JSON_NULL) && bare->len <= NAME_BYTES_MAX;
}

static bool put_binary(struct buf *out, struct slice frame, struct slice join_ref)
{
    const uint8_t *head = (const uint8_t *)frame.ptr;
    struct slice bare;
    if (frame.len < BROADCAST_HEAD || head[0] > BINARY_KIND_BROADCAST || !read_bare(join_ref, &bare))
        return false;
    if (head[0] == BINARY_KIND_BROADCAST) {
        const uint8_t push[] = {BINARY_KIND_PUSH, (uint8_t)bare.len, head[1], head[2]};
        buf_add(out, push, sizeof(push));
        buf_add_slice(out, bare);
        put_rest(out, frame, BROADCAST_HEAD);
        return true;
    }
    if (frame.len < (size_t)NAMED_HEAD + head[1])
        return false;
    const uint8_t named[NAMED_HEAD] = {head[0], (uint8_t)bare.len, head[2], head[3], head[4]};
    buf_add(out, named, sizeof(named));
    buf_add_slice(out, bare);
    put_rest(out, frame, (size_t)NAMED_HEAD + head[1]);
    return true;
}

bool join_ref_put(struct buf *out, enum serializer v, bool binary, struct slice frame, struct slice join_ref)
{
    return binary && v == SERIALIZER_V2 ? put_binary(out, frame, join_ref) : put_text(out, v, frame, join_ref);
}
