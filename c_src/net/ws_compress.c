/*
 * ws_compress.c: compresses the frames of a client as they leave. It knows no socket.
 *
 * Frames wait in their plain form, and each is compressed by itself. So a shared frame is compressed once for all its
 * receivers, also behind a head that differs for each of them (W-022), and a long message is compressed a piece at a
 * time (W-021).
 */
#include "ws_internal.h"

enum {
    COMPRESS_MIN = 512, /* shortest message to compress; a shorter one saves too little (W-017) */
    PIECE = CLIENT_BUF_CHUNK,
    FINAL = 0x80,
    OPCODE = 0x0f,
    CONTROL = 0x08
};

bool ws_codec_start(struct ws_codec *codec)
{
    if (!codec->deflater)
        codec->deflater = deflater_new();
    if (!codec->small_deflater)
        codec->small_deflater = deflater_new_small();
    return codec->deflater && codec->small_deflater;
}

void ws_codec_fini(struct ws_codec *codec)
{
    deflater_free(codec->deflater);
    deflater_free(codec->small_deflater);
    inflater_free(codec->inflater);
    buf_fini(&codec->payload);
    buf_fini(&codec->frames);
}

/* The answer is the same for all frames of a message, because a message in several frames is always compressed. */
static bool is_to_compress(const struct queued_frame *f)
{
    if (f->first & CONTROL)
        return false;
    return (f->first & OPCODE) == FRAME_CONTINUATION || !(f->first & FINAL) || f->payload.len >= COMPRESS_MIN;
}

/* Appends a frame with this first byte. A whole message that would not shrink stays as it is. */
static void put_compressed(struct ws_codec *codec, struct buf *out, unsigned first, struct slice payload)
{
    bool begins = (first & OPCODE) != FRAME_CONTINUATION;
    bool ends = (first & FINAL) != 0;
    buf_reset(&codec->payload);
    deflater_put(codec->small_window ? codec->small_deflater : codec->deflater, &codec->payload, payload, ends);
    codec->work += payload.len;
    if (!buf_ok(&codec->payload))
        out->failed = true;
    else if (begins && ends && codec->payload.len >= payload.len)
        frame_put(out, first, payload);
    else
        frame_put(out, first | (begins ? WS_RSV1 : 0), buf_slice(&codec->payload));
}

static void put_shared(struct ws_codec *codec, const struct queued_frame *f)
{
    struct slice ready = shared_frames_compressed(f->shared, f->index);
    if (ready.len) {
        buf_add_slice(&codec->frames, ready);
        return;
    }
    size_t from = codec->frames.len;
    put_compressed(codec, &codec->frames, f->first, f->payload);
    if (buf_ok(&codec->frames))
        shared_frames_keep_compressed(f->shared, f->index,
                                      slice_make(codec->frames.data + from, codec->frames.len - from));
}

/* Appends the next piece of one of the client's own frames. Returns true if it was the last. */
static bool put_piece(struct ws_codec *codec, struct client_buf *out, const struct queued_frame *f)
{
    size_t from = out->compressed;
    bool last = f->payload.len - from <= PIECE;
    size_t len = last ? f->payload.len - from : PIECE;
    unsigned first = (from ? FRAME_CONTINUATION : f->first & OPCODE) | (last ? f->first & FINAL : 0);
    put_compressed(codec, &codec->frames, first, slice_make(f->payload.ptr + from, len));
    out->compressed = last ? 0 : from + len;
    return last;
}

struct slice ws_compress_next(struct ws_codec *codec, struct client_buf *out)
{
    buf_reset(&codec->frames);
    while (client_buf_left(out) && codec->frames.len < CLIENT_BUF_CHUNK / 2 && codec->work < WS_COMPRESS_AT_ONCE) {
        const struct queued_frame f = client_buf_peek(out);
        if (!is_to_compress(&f))
            buf_add_slice(&codec->frames, f.whole);
        else if (f.shared && !codec->small_window)
            put_shared(codec, &f);
        else if (!put_piece(codec, out, &f))
            continue;
        client_buf_sent(out, f.whole.len);
    }
    return buf_ok(&codec->frames) ? buf_slice(&codec->frames) : SLICE_NONE;
}
